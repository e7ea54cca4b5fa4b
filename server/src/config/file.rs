//! Cluster files on disk.

use crate::files::{Access, Output};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Writes a cluster file, whole or not at all: a program that reads it at any moment, a crash of
/// this machine included, finds the old text or the new one. See [`Output`].
///
/// # Errors
/// What the operating system says; or that the file has other hard links, which would keep the old
/// text.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    write_as(path, text, Access::Usual)
}

/// Like [`write()`], with a choice of who may read the file.
pub(super) fn write_as(path: &Path, text: &str, access: Access) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|old| old.is_file() && old.nlink() > 1) {
        return Err(io::Error::other(
            "it has another hard link, which would keep the old contents: replace that link with \
             a symbolic link or a copy",
        ));
    }
    let mut output = Output::create(path, access)?;
    output.write_all(text.as_bytes())?;
    output.finish()
}
