//! A file lock that excludes other processes, and that the handles of one process share.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::fs::{Access, access};
use rustix::io::Errno;

/// A file's device and inode.
type FileId = (u64, u64);

/// The locked files, each with the number of its [`Lock`]s.
type Locked = BTreeMap<FileId, (File, usize)>;

/// One handle's share of a lock.
#[derive(Debug)]
pub(super) struct Lock {
    file: FileId,
    /// Whether this process did not have the lock before.
    pub is_first: bool,
}

fn locked() -> MutexGuard<'static, Locked> {
    static LOCKED: Mutex<Locked> = Mutex::new(BTreeMap::new());
    LOCKED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Opens or creates a lock file. Only a network file system needs it to be writable.
pub(super) fn open(path: &Path) -> io::Result<File> {
    let writable = OpenOptions::new().write(true).create(true).truncate(false).open(path);
    writable.or_else(|why| File::open(path).ok().filter(|_| path.is_file()).ok_or(why))
}

/// Returns whether an error says that the file system has no locks.
fn is_unsupported(why: &io::Error) -> bool {
    why.kind() == io::ErrorKind::Unsupported || Errno::from_io_error(why) == Some(Errno::NOLCK)
}

impl Lock {
    /// Takes the lock, or returns `None` if another process has it.
    pub fn take(path: &Path) -> io::Result<Option<Lock>> {
        let file = open(path)?;
        let metadata = file.metadata()?;
        let id = (metadata.dev(), metadata.ino());
        // No process can save to a read-only disk, so none needs to keep the others out.
        let is_read_only = access(path, Access::WRITE_OK) == Err(Errno::ROFS);
        let mut locked = locked();
        let (_, shares) = match locked.entry(id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => match if is_read_only { Ok(()) } else { file.try_lock() } {
                Err(TryLockError::WouldBlock) => return Ok(None),
                Err(TryLockError::Error(why)) if !is_unsupported(&why) => return Err(why),
                // A file system without locks is used without them.
                Ok(()) | Err(TryLockError::Error(_)) => new.insert((file, 0)),
            },
        };
        *shares += 1;
        Ok(Some(Lock { file: id, is_first: *shares == 1 }))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Entry::Occupied(mut known) = locked().entry(self.file) {
            known.get_mut().1 -= 1;
            if known.get().1 == 0 {
                // A child that was just forked has the file open too, so closing is not enough.
                _ = known.remove().0.unlock();
            }
        }
    }
}
