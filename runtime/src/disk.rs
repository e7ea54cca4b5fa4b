//! Where an actor's `Storage` becomes durable.
//!
//! stateright's `Out::save` takes a whole `Storage` and says nothing about disks. The driver hands
//! the newest one of each batch to a [`Disk`], on the disk thread, and lets no message that rests
//! on it leave before the disk says that it is safe. Two disks come with this crate:
//! [`WholeDisk`](crate::whole::WholeDisk) for an ordinary actor whose storage is a serde value, and
//! [`LmdbDisk`](crate::store::LmdbDisk) for one whose storage is a cheap snapshot of a large store.
//! Tests have a [`MemoryDisk`], or a disk of their own that is slow, or fails.
//!
//! # The contract
//!
//! 1. A store comes into being by an explicit act (`init`), never by being looked for and not
//!    found. What is missing, truncated or unreadable is an error. An actor that is given an empty
//!    storage in place of a lost one forgets its promises, and then breaks them.
//! 2. [`Disk::commit`] returns `Ok` only when the save would survive the loss of power at that
//!    moment.
//! 3. After an error of [`Disk::commit`] the actor ends. Nothing is tried again: a page cache that
//!    failed to write may call the same pages clean next time.

use std::error::Error;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Where an actor's `Storage` becomes durable. The module's documentation states the contract.
pub trait Disk: Send + 'static {
    /// What the actor saves.
    type Storage: Send;

    /// What the last run left; `None` only for a store that was just initialised with nothing in
    /// it.
    fn load(&mut self) -> Result<Option<Self::Storage>, DiskError>;

    /// Makes this save durable before it returns.
    ///
    /// Called from the disk thread, one call at a time, in order. A save contains everything that
    /// the saves before it contained, so the driver passes only the newest one that is at hand. An
    /// error ends the actor with nothing sent, and is never retried.
    fn commit(&mut self, save: Self::Storage) -> Result<(), DiskError>;

    /// Looks after the store; an error ends the actor as one of [`commit`](Self::commit) does.
    ///
    /// Called from the disk thread about twice a second, whether there is something to commit or
    /// not.
    fn tend(&mut self) -> Result<(), DiskError> {
        Ok(())
    }
}

/// Where the storages of several actors become durable together: those of one driver.
///
/// The contract is that of [`Disk`], for all of them: one error ends them all. A list of disks is
/// one, and commits to each in turn.
pub trait Disks: Send + 'static {
    /// What each of the actors saves.
    type Storage: Send;

    /// What the last run of the actor at this place left; places are those of the actors in their
    /// driver.
    fn load(&mut self, place: usize) -> Result<Option<Self::Storage>, DiskError>;

    /// Makes all of these durable before it returns; each is the newest save of the actor at its
    /// place.
    ///
    /// Takes them out of the list, so that the caller can fill it again.
    fn commit(&mut self, saves: &mut Vec<(usize, Self::Storage)>) -> Result<(), DiskError>;

    /// Looks after the stores, as [`Disk::tend`] does.
    fn tend(&mut self) -> Result<(), DiskError>;
}

impl<D: Disk> Disks for Vec<D> {
    type Storage = D::Storage;

    fn load(&mut self, place: usize) -> Result<Option<D::Storage>, DiskError> {
        self.get_mut(place).ok_or(DiskError::NoDisk)?.load()
    }

    fn commit(&mut self, saves: &mut Vec<(usize, D::Storage)>) -> Result<(), DiskError> {
        saves.drain(..).try_for_each(|(place, save)| self[place].commit(save))
    }

    fn tend(&mut self) -> Result<(), DiskError> {
        self.iter_mut().try_for_each(Disk::tend)
    }
}

/// A store failed under a handler, which has no way to say so: the payload of the unwinding that
/// ends the handler.
///
/// Nothing of that handler may be sent, and its actor must not go on.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the store at {} could not {doing}: {why}. The actor was stopped before it sent anything that \
     depends on this; fix the disk and start again",
    path.display()
)]
pub struct Failed {
    /// Where the store is; "memory" for one that has no disk.
    pub path: PathBuf,
    /// What was asked of it, as a verb and an object.
    pub doing: String,
    /// What went wrong.
    pub why: String,
}

/// Keeps the newest save in memory and calls that durable: for tests, and for actors that never
/// save.
#[derive(Debug)]
pub struct MemoryDisk<S>(Option<S>);

impl<S> MemoryDisk<S> {
    /// A disk with nothing on it.
    pub fn new() -> Self {
        Self(None)
    }

    /// A disk on which an earlier run left `storage`.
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
    /// When there is no store where one should be.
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

    /// When a driver has more actors than disks.
    #[error("it was given no disk: a driver needs one for each of its actors, in the same order")]
    NoDisk,

    /// When `init` finds a store already there.
    #[error("there is a store at {} already. Use it, or choose another directory; it was not changed", path.display())]
    Exists {
        /// Where the store is.
        path: PathBuf,
    },

    /// When the file of a store in use was removed, moved or replaced.
    #[error(
        "the store at {} was removed, moved or replaced while it was in use. Only that file has \
         the latest acknowledged writes: put it back before you start again",
        path.display()
    )]
    Gone {
        /// Where the store was.
        path: PathBuf,
    },

    /// When a store is there and its bytes make no sense.
    #[error(
        "the store at {} is damaged: {what}. Do not start with it, or with an older copy, which \
         lacks data that other nodes rely on: keep it for inspection, and restore the original \
         disk",
        path.display()
    )]
    Damaged {
        /// Where the store is.
        path: PathBuf,
        /// What is wrong with it.
        what: String,
    },

    /// When a store is good and belongs to something else, or was written by another version.
    #[error("the store at {} cannot be used here: {what}", path.display())]
    Foreign {
        /// Where the store is.
        path: PathBuf,
        /// What does not fit, and what would.
        what: String,
    },

    /// When the disk or its quota is full.
    #[error("there is no space left for the store at {}: {what}. Free some space, then start again", path.display())]
    Full {
        /// Where the store is.
        path: PathBuf,
        /// What did not fit.
        what: String,
    },

    /// When a save is larger than this kind of store takes.
    #[error("a save is too large for the store at {}: {what}", path.display())]
    TooLarge {
        /// Where the store is.
        path: PathBuf,
        /// How large it is and what is allowed.
        what: String,
    },

    /// When the operating system refuses a file operation.
    #[error("could not {what} {}: {source}. Check the disk and the permissions, then try again", path.display())]
    Io {
        /// What was tried, as a verb: "write", "sync", "rename".
        what: &'static str,
        /// On which file.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },

    /// When the engine behind the store refuses.
    #[error("could not {what} the store at {}: {source}", path.display())]
    Engine {
        /// What was tried, as a verb.
        what: &'static str,
        /// Where the store is.
        path: PathBuf,
        /// What the engine said.
        source: Box<dyn Error + Send + Sync>,
    },
}

impl DiskError {
    /// The error for a refused file operation; a full disk is told apart.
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

/// An error if a path leads to another file than this one, or to none.
pub(crate) fn is_at_its_place(file: &File, path: &Path) -> Result<(), DiskError> {
    let look = |why| DiskError::io("inspect", path, why);
    let ours = inode::of(file).map_err(look)?;
    match inode::at(path) {
        Ok(there) if there == ours => Ok(()),
        Err(why) if !is_absence(&why) => Err(look(why)),
        _ => Err(DiskError::Gone { path: path.to_path_buf() }),
    }
}

fn is_absence(why: &io::Error) -> bool {
    matches!(why.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Which file it is: numbers that no other file has at the same time.
///
/// Linux is not asked for a file's times. Where a program has seen them, the next write changes
/// them, however soon it comes; and then a sync may have the inode to write, beside the data.
#[cfg(any(target_os = "linux", target_os = "android"))]
mod inode {
    use rustix::fs::{AtFlags, CWD, Statx, StatxFlags, statx};
    use std::fs::File;
    use std::io;
    use std::path::Path;

    pub fn of(file: &File) -> io::Result<(u32, u32, u64)> {
        Ok(numbers(statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::INO)?))
    }

    pub fn at(path: &Path) -> io::Result<(u32, u32, u64)> {
        Ok(numbers(statx(CWD, path, AtFlags::empty(), StatxFlags::INO)?))
    }

    fn numbers(found: Statx) -> (u32, u32, u64) {
        (found.stx_dev_major, found.stx_dev_minor, found.stx_ino)
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
mod inode {
    use std::fs::{File, Metadata, metadata};
    use std::io;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;

    pub fn of(file: &File) -> io::Result<(u64, u64)> {
        file.metadata().map(numbers)
    }

    pub fn at(path: &Path) -> io::Result<(u64, u64)> {
        metadata(path).map(numbers)
    }

    fn numbers(found: Metadata) -> (u64, u64) {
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
        let loaded = [0, 1, 2].map(|place| Disks::load(&mut disks, place).unwrap());
        assert_eq!(loaded, [Some('a'), Some('b'), Some('c')]);
    }
}
