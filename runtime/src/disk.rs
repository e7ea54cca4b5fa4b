//! The interface for making an actor's `Storage` durable.
//!
//! stateright's `Out::save` takes a whole `Storage`. The driver passes the newest save from each
//! batch of steps to a [`Disk`] on the disk thread, and holds back dependent messages until it is
//! durable. [`WholeDisk`](crate::whole::WholeDisk) stores a serde value, and
//! [`LmdbDisk`](crate::store::LmdbDisk) a cheap snapshot of a large store. Tests use a
//! [`MemoryDisk`], or their own slow or failing disk.
//!
//! # The contract
//!
//! 1. Only an explicit `init` creates a store. A missing, truncated or unreadable one is an error,
//!    because an actor with an empty replacement would break its earlier promises.
//! 2. [`Disk::commit`] returns `Ok` only when the save would survive the loss of power at that
//!    moment.
//! 3. An error of [`Disk::commit`] stops the actor, without a retry: after a failed write, the page
//!    cache may report the lost pages as clean.

use std::error::Error;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Makes an actor's `Storage` durable. The module's documentation states the contract.
pub trait Disk: Send + 'static {
    /// What the actor saves.
    type Storage: Send;

    /// Makes sure that no other process uses the storage, if opening it has not done so.
    ///
    /// Called once, before [`load`](Self::load). An error keeps the actor from starting. A disk
    /// that wraps another one must pass the call on.
    fn claim(&mut self) -> Result<(), DiskError> {
        Ok(())
    }

    /// Loads the last committed save. Returns `None` only for a new store that has never been saved
    /// to.
    fn load(&mut self) -> Result<Option<Self::Storage>, DiskError>;

    /// Makes this save durable before it returns.
    ///
    /// Called from the disk thread, one call at a time, in order. A save contains everything that
    /// the saves before it contained, so the driver passes only the newest pending save. An error
    /// stops the actor without sending its pending messages, and the commit is never retried.
    fn commit(&mut self, save: Self::Storage) -> Result<(), DiskError>;

    /// Does periodic maintenance. An error stops the actor, as for [`commit`](Self::commit).
    ///
    /// Called from the disk thread about twice a second, whether there is something to commit or
    /// not.
    fn tend(&mut self) -> Result<(), DiskError> {
        Ok(())
    }
}

/// Makes the saves of all actors of a driver durable together.
///
/// The contract is that of [`Disk`], and one error stops all actors. A `Vec` of disks implements
/// this by committing to each in turn.
pub trait Disks: Send + 'static {
    /// What each of the actors saves.
    type Storage: Send;

    /// Loads the last committed save of the actor with index `index` in its driver.
    fn load(&mut self, index: usize) -> Result<Option<Self::Storage>, DiskError>;

    /// Makes the saves durable before it returns. Each entry is an actor's index and its newest
    /// save.
    ///
    /// Drains `saves`, so that the caller can reuse it.
    fn commit(&mut self, saves: &mut Vec<(usize, Self::Storage)>) -> Result<(), DiskError>;

    /// Does periodic maintenance, like [`Disk::tend`].
    fn tend(&mut self) -> Result<(), DiskError>;
}

impl<D: Disk> Disks for Vec<D> {
    type Storage = D::Storage;

    fn load(&mut self, index: usize) -> Result<Option<D::Storage>, DiskError> {
        let disk = self.get_mut(index).ok_or(DiskError::NoDisk)?;
        disk.claim()?;
        disk.load()
    }

    fn commit(&mut self, saves: &mut Vec<(usize, D::Storage)>) -> Result<(), DiskError> {
        saves.drain(..).try_for_each(|(index, save)| self[index].commit(save))
    }

    fn tend(&mut self) -> Result<(), DiskError> {
        self.iter_mut().try_for_each(Disk::tend)
    }
}

/// The panic payload for a store failure inside a handler, which cannot return an error.
///
/// The handler's messages must not be sent, and its actor must stop.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the store at {} could not {doing}: {why}. The actor was stopped before it sent anything that \
     depends on this; fix the disk and start again",
    path.display()
)]
pub struct Failed {
    /// Path of the store, or "memory" for an in-memory store.
    pub path: PathBuf,
    /// The failed operation, such as "scan its rows".
    pub doing: String,
    /// What went wrong.
    pub why: String,
}

/// Keeps the newest save only in memory: for tests, and for actors that never save.
#[derive(Debug)]
pub struct MemoryDisk<S>(Option<S>);

impl<S> MemoryDisk<S> {
    /// Creates an empty disk.
    pub fn new() -> Self {
        Self(None)
    }

    /// Creates a disk that already contains `storage`.
    pub fn holding(storage: S) -> Self {
        Self(Some(storage))
    }
}

impl<S> Default for MemoryDisk<S> {
    fn default() -> Self {
        Self::new()
    }
}

impl<S: Clone + Send + 'static> Disk for MemoryDisk<S> {
    type Storage = S;

    fn load(&mut self) -> Result<Option<S>, DiskError> {
        Ok(self.0.clone())
    }

    fn commit(&mut self, save: S) -> Result<(), DiskError> {
        self.0 = Some(save);
        Ok(())
    }
}

/// Why a store could not be opened, read or written. Each message says what, where, and what to do.
#[derive(Debug, Error)]
pub enum DiskError {
    /// No store exists at the expected path.
    #[error(
        "there is no store at {}. If this actor is new, initialise its store first. If it has run \
         before, its disk is lost: restore the original disk, because an empty store or an older \
         copy lacks data that other nodes rely on",
        path.display()
    )]
    Missing {
        /// Where the store should have been.
        path: PathBuf,
    },

    /// A driver has more actors than disks.
    #[error("it was given no disk: a driver needs one for each of its actors, in the same order")]
    NoDisk,

    /// `init` was called on a path that already has a store.
    #[error("there is a store at {} already. Use it, or choose another directory; it was not changed", path.display())]
    Exists {
        /// Where the store is.
        path: PathBuf,
    },

    /// The file of a store in use was removed, moved or replaced.
    #[error(
        "the store at {} was removed, moved or replaced while it was in use. Only that file has \
         the latest acknowledged writes: put it back before you start again",
        path.display()
    )]
    Gone {
        /// Where the store was.
        path: PathBuf,
    },

    /// The store is corrupt.
    #[error(
        "the store at {} is damaged: {what}. Do not start with it, or with an older copy, which \
         lacks data that other nodes rely on: keep it for inspection, and restore the original \
         disk",
        path.display()
    )]
    Damaged {
        /// Where the store is.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },

    /// The store is intact, but belongs to another owner, such as another cluster, or has an
    /// unsupported format version.
    #[error("the store at {} cannot be used here: {what}", path.display())]
    Foreign {
        /// Where the store is.
        path: PathBuf,
        /// The mismatch, and how to resolve it.
        what: String,
    },

    /// The disk or its quota is full.
    #[error("there is no space left for the store at {}: {what}. Free some space, then start again", path.display())]
    Full {
        /// Where the store is.
        path: PathBuf,
        /// The operation that ran out of space.
        what: String,
    },

    /// A save exceeds the store's size limit.
    #[error("a save is too large for the store at {}: {what}", path.display())]
    TooLarge {
        /// Where the store is.
        path: PathBuf,
        /// The save's size and the limit.
        what: String,
    },

    /// A file operation failed.
    #[error("could not {what} {}: {source}. Check the disk and the permissions, then try again", path.display())]
    Io {
        /// The failed operation: "write", "sync" or "rename", for example.
        what: &'static str,
        /// The affected file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },

    /// The storage engine reports an error.
    #[error("could not {what} the store at {}: {source}", path.display())]
    Engine {
        /// The failed operation, such as "read".
        what: &'static str,
        /// Where the store is.
        path: PathBuf,
        /// The engine's error.
        source: Box<dyn Error + Send + Sync>,
    },
}

impl DiskError {
    /// Wraps an I/O error, as [`Full`](Self::Full) if the disk or quota is exhausted.
    pub fn io(what: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_path_buf();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Self::Full { path, what: format!("could not {what}: {source}") }
            }
            _ => Self::Io { what, path, source },
        }
    }
}

/// Fails if `path` no longer refers to `file`.
pub(crate) fn check_not_moved(file: &File, path: &Path) -> Result<(), DiskError> {
    Inode::of(file, path)?.check_at(path)
}

/// The identity of an open file.
#[derive(Clone, Copy)]
pub(crate) struct Inode(inode::Numbers);

impl Inode {
    pub fn of(file: &File, path: &Path) -> Result<Self, DiskError> {
        inode::of(file).map(Inode).map_err(|why| DiskError::io("inspect", path, why))
    }

    /// Fails if `path` no longer refers to this file.
    pub fn check_at(self, path: &Path) -> Result<(), DiskError> {
        match inode::at(path) {
            Ok(there) if there == self.0 => Ok(()),
            Err(why) if !is_absence(&why) => Err(DiskError::io("inspect", path, why)),
            _ => Err(DiskError::Gone { path: path.to_path_buf() }),
        }
    }
}

fn is_absence(why: &io::Error) -> bool {
    matches!(why.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Identifies a file by its device and inode numbers.
///
/// This avoids reading the file's timestamps. Once they have been read, Linux updates them at the
/// next write, and a sync may then have to write the inode too.
#[cfg(any(target_os = "linux", target_os = "android"))]
mod inode {
    use rustix::fs::{AtFlags, CWD, Statx, StatxFlags, statx};
    use std::fs::File;
    use std::io;
    use std::path::Path;

    pub type Numbers = (u32, u32, u64);

    pub fn of(file: &File) -> io::Result<Numbers> {
        Ok(numbers(statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::INO)?))
    }

    pub fn at(path: &Path) -> io::Result<Numbers> {
        Ok(numbers(statx(CWD, path, AtFlags::empty(), StatxFlags::INO)?))
    }

    fn numbers(found: Statx) -> Numbers {
        (found.stx_dev_major, found.stx_dev_minor, found.stx_ino)
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
mod inode {
    use std::fs::{File, Metadata, metadata};
    use std::io;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;

    pub type Numbers = (u64, u64);

    pub fn of(file: &File) -> io::Result<Numbers> {
        file.metadata().map(numbers)
    }

    pub fn at(path: &Path) -> io::Result<Numbers> {
        metadata(path).map(numbers)
    }

    fn numbers(found: Metadata) -> Numbers {
        (found.dev(), found.ino())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_disks_commits_to_each() {
        let mut disks = vec![MemoryDisk::new(), MemoryDisk::holding('b'), MemoryDisk::new()];
        let mut saves = vec![(2, 'c'), (0, 'a')];
        disks.commit(&mut saves).unwrap();
        assert_eq!(saves, []);
        let loaded = [0, 1, 2].map(|index| Disks::load(&mut disks, index).unwrap());
        assert_eq!(loaded, [Some('a'), Some('b'), Some('c')]);
    }
}
