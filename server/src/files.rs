//! Files that people name: [reading](read_text) them as editors save them, and [writing](Output)
//! them whole or not at all.
//!
//! An edited text file is written as UTF-8. A cluster file or key file with a second hard link is
//! refused, because the other name would keep the old contents. A replaced file keeps its ACL too.
//! A killed command may leave a file named `.chainring-unfinished-…`, which the next write to that
//! directory removes.

mod output;
mod replace;
mod text;

pub use output::{Output, real_path};
pub use text::{decode, read_text};

use std::path::{Path, PathBuf};

/// Who may read a file, and whether it may take the place of another.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Access {
    /// As the umask says, or as the file that it replaces.
    Usual,
    /// The owner of its directory alone; or the owner and the group of the file that it replaces.
    Secret,
    /// Its owner alone. It replaces no file: that is [`std::io::ErrorKind::AlreadyExists`].
    PrivateAndNew,
}

/// Where a path leads that is relative to the directory `base`.
///
/// A leading `~` is the home directory, since no shell expands it in a file, in a variable or after
/// `--flag=`. Where `base` has an entry called `~`, that entry is meant.
pub fn resolve(base: &Path, path: &Path) -> PathBuf {
    let in_home = path.strip_prefix("~").ok().filter(|_| !base.join("~").exists());
    match in_home.zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest).components().collect(),
        None => base.join(path),
    }
}

/// The directory that a file is in.
fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tilde_is_the_home_directory_unless_there_is_a_directory_of_that_name() {
        let base = tempfile::tempdir().unwrap();
        let at = |path: &str| resolve(base.path(), Path::new(path));
        assert_eq!(at("~/data"), std::env::home_dir().unwrap().join("data"));
        assert_eq!(at("~data"), base.path().join("~data"));
        assert_eq!(at("/data"), Path::new("/data"));
        std::fs::create_dir(base.path().join("~")).unwrap();
        assert_eq!(at("~/data"), base.path().join("~/data"));
    }
}
