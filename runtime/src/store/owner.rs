//! The locks of a store: one process has it open, once.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Write as _};
use std::path::Path;

use rustix::io::Errno;

use crate::disk::{DiskError, is_at_its_place};

/// The file whose lock says that a process has the store open.
const OWNER: &str = "owner.lock";

/// The locked files of a store that this process has open.
pub(super) struct Owner {
    /// Of a store that is being made there is none yet.
    data: Option<File>,
    lock: File,
}

impl Owner {
    /// Locks the data file too: `owner.lock` may be deleted, and then guards nothing.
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

    /// The file of a store that is open.
    pub(super) fn data(&self) -> &File {
        self.data.as_ref().unwrap_or(&self.lock)
    }

    /// An error if the path leads to another file than the one that is locked, or to none.
    pub(super) fn is_at(&self, path: &Path) -> Result<(), DiskError> {
        is_at_its_place(self.data(), path)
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
            // For the message only; an owner that has not written its number yet is "another".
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
    // For that message only, so a full disk does not keep the store shut. In place, as that takes
    // no new block.
    let number = format!("{}\n", std::process::id());
    let written = owner.write_all(number.as_bytes()).map_or(0, |()| number.len());
    let _ = owner.set_len(written as u64);
    Ok(Owner { data: None, lock: owner })
}

/// NFS refuses an exclusive lock on a file that is open for reading, or has no locks at all.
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
        // Closing the file is not enough: a child that this process is just starting has it open
        // too until its `exec`. If this fails, that close is what remains.
        let _ = self.data.as_ref().map(File::unlock);
        let _ = self.lock.unlock();
    }
}
