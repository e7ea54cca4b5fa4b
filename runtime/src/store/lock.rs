//! Where LMDB's lock file goes.
//!
//! LMDB maps `lock.mdb` and writes to it in every transaction. Where the file system has no space
//! for such a write, the process gets SIGBUS. So the file's space is reserved first. Where that
//! fails, or reserves nothing because every write is a copy, the file is made in memory instead:
//! LMDB is given a directory in `/dev/shm` with a link to the data file, which is removed as soon
//! as both are open. Nothing in the lock file outlives a process, and no other process needs it,
//! as a store has one owner.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

use super::DATA;
use super::identity::Identity;
use crate::disk::DiskError;
use crate::filesystem::{Kind, kind};

const LOCK: &str = "lock.mdb";
/// Enough for all readers, which take 64 bytes each, and the header.
const LENGTH: usize = 68 << 10;

/// The directory that LMDB is to open for the store in another. The caller owns the store.
pub(super) enum Directory<'a> {
    /// When it is the store's own.
    Own(&'a Path),
    /// When it is in memory, until this is dropped.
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
        let path = PathBuf::from(format!("/dev/shm/chainring-{}", Identity::draw()?));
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
            // What stays takes some kilobytes until the machine restarts.
            let _ = fs::remove_dir_all(path);
        }
    }
}

/// Fills the lock file with zeros. The first process that opens it writes its content anyway.
fn reserve(dir: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(false).mode(0o600).open(dir.join(LOCK))?;
    file.write_all_at(&vec![0; LENGTH], 0)
}
