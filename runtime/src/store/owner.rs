//! File locks that keep a store from being opened twice.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Write as _};
use std::path::Path;

use rustix::io::Errno;

use crate::disk::{DiskError, check_not_moved};

/// Name of the file that a process locks while it has the store open.
const OWNER: &str = "owner.lock";

/// The locked files of a store that this process has open.
pub(super) struct Owner {
    /// The data file; `None` while the store is being created.
    data: Option<File>,
    lock: File,
}

impl Owner {
    /// Locks the data file too, because the lock on `owner.lock` no longer excludes other processes
    /// if that file is deleted.
    pub(super) fn and_data(mut self, path: &Path) -> Result<Self, DiskError> {
        let data = File::open(path).map_err(|why| DiskError::io("open", path, why))?;
        match data.try_lock() {
            Ok(()) => {
                self.data = Some(data);
                Ok(self)
            }
            Err(TryLockError::WouldBlock) => Err(DiskError::Foreign {
                path: path.to_path_buf(),
                what: "another process has it open, and only one may. Stop that process first"
                    .to_string(),
            }),
            Err(TryLockError::Error(why)) => Err(not_locked(path, why)),
        }
    }

    /// Returns the data file of an open store.
    pub(super) fn data(&self) -> &File {
        self.data.as_ref().unwrap_or(&self.lock)
    }

    /// Fails if `path` no longer refers to the locked data file.
    pub(super) fn is_at(&self, path: &Path) -> Result<(), DiskError> {
        check_not_moved(self.data(), path)
    }
}

/// Keeps other processes, and this one, from opening the store a second time.
pub(super) fn own(dir: &Path) -> Result<Owner, DiskError> {
    let path = dir.join(OWNER);
    let mut options = OpenOptions::new();
    let options = options.read(true).write(true).create(true).truncate(false);
    let mut owner = options.open(&path).map_err(|why| DiskError::io("open", &path, why))?;
    match owner.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut holder = String::new();
            // The owner's pid is only for the error message, and may not be written yet.
            let _ = owner.read_to_string(&mut holder);
            let holder = match holder.trim() {
                "" => "another process",
                number => &format!("process {number}"),
            };
            return Err(DiskError::Foreign {
                path: dir.to_path_buf(),
                what: format!(
                    "{holder} has it open, and only one process may. Stop that process first"
                ),
            });
        }
        Err(TryLockError::Error(why)) => return Err(not_locked(&path, why)),
    }
    // The pid is used only in error messages, so ignore a failed write, for example on a full disk.
    // Overwrite the old pid before truncating, so that no new disk block is needed.
    let number = format!("{}\n", std::process::id());
    let written = owner.write_all(number.as_bytes()).map_or(0, |()| number.len());
    let _ = owner.set_len(written as u64);
    Ok(Owner { data: None, lock: owner })
}

/// Converts a failure to lock a file into a descriptive error. NFS may not support locks, or may
/// refuse exclusive locks on read-only descriptors.
fn not_locked(path: &Path, why: io::Error) -> DiskError {
    match Errno::from_io_error(&why) {
        Some(Errno::BADF | Errno::NOLCK | Errno::OPNOTSUPP | Errno::NOSYS) => DiskError::Foreign {
            path: path.to_path_buf(),
            what: format!(
                "its file system does not lock files as a local one does ({why}). Put the store on \
                 a local disk: NFS and other network file systems are not supported"
            ),
        },
        _ => DiskError::io("lock", path, why),
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        // Unlock explicitly: a freshly forked child shares the descriptor until its `exec`. If this
        // fails, closing the file still releases the lock.
        let _ = self.data.as_ref().map(File::unlock);
        let _ = self.lock.unlock();
    }
}
