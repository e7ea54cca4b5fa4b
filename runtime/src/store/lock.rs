//! Chooses the location of LMDB's lock file.
//!
//! LMDB maps `lock.mdb` and writes to it in every transaction, which raises SIGBUS on a full disk.
//! So the file is preallocated. If that fails, or is useless because the file system is
//! copy-on-write, LMDB instead gets a directory in `/dev/shm` with a link to the data file. The
//! directory is removed once both files are open. This is safe because a store has only one owner,
//! and the lock file holds nothing that outlives the owner.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

use super::DATA;
use super::identity::Identity;
use crate::disk::DiskError;
use crate::filesystem::{Kind, kind};

const LOCK: &str = "lock.mdb";
/// Size of the lock file: its header, and 64 bytes for each reader.
const LENGTH: usize = 68 << 10;

/// The directory that is passed to LMDB. The caller must hold the store's owner lock.
pub(super) enum Directory<'a> {
    /// The store's own directory.
    Own(&'a Path),
    /// A temporary directory in `/dev/shm`, removed on drop.
    InMemory(PathBuf),
}

impl<'a> Directory<'a> {
    pub fn of(dir: &'a Path) -> Result<Self, DiskError> {
        if kind(dir) == Some(Kind::CopyOnWrite)
            && let Ok(in_memory) = Self::in_memory(dir)
        {
            return Ok(in_memory);
        }
        let reserved = reserve(dir).map(|()| Directory::Own(dir));
        reserved.or_else(|why| match DiskError::io("write", &dir.join(LOCK), why) {
            full @ DiskError::Full { .. } => Self::in_memory(dir).map_err(|_| full),
            other => Err(other),
        })
    }

    pub fn path(&self) -> &Path {
        match self {
            Directory::Own(path) => path,
            Directory::InMemory(path) => path,
        }
    }

    fn in_memory(dir: &Path) -> io::Result<Self> {
        let path = PathBuf::from(format!("/dev/shm/chainring-{}", Identity::generate()?));
        DirBuilder::new().mode(0o700).create(&path)?;
        let made = Directory::InMemory(path);
        symlink(dir.canonicalize()?.join(DATA), made.path().join(DATA))?;
        reserve(made.path())?;
        Ok(made)
    }
}

impl Drop for Directory<'_> {
    fn drop(&mut self) {
        if let Directory::InMemory(path) = self {
            // A failure only leaks a few kilobytes until the next reboot.
            let _ = fs::remove_dir_all(path);
        }
    }
}

/// Fills the lock file with zeros to allocate its blocks. Overwriting it is safe, because LMDB
/// reinitialises it anyway.
fn reserve(dir: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(false).mode(0o600).open(dir.join(LOCK))?;
    file.write_all_at(&vec![0; LENGTH], 0)
}
