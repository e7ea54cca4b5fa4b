//! Notices that another process has saved to a file, by the checksums that this one has seen.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// What this process knows of a file.
#[derive(Default)]
struct Known {
    checksum: Option<u32>,
    /// How often the file has had another checksum than the known one.
    mismatches: u64,
}

fn with<T>(path: &Path, change: impl FnOnce(&mut Known) -> T) -> T {
    static FILES: Mutex<BTreeMap<PathBuf, Known>> = Mutex::new(BTreeMap::new());
    change(FILES.lock().unwrap_or_else(PoisonError::into_inner).entry(path.into()).or_default())
}

/// Notes a checksum that was read. Returns a number that only another process's save changes.
pub(super) fn note_read(path: &Path, checksum: u32) -> u64 {
    with(path, |known| {
        known.mismatches += u64::from(known.checksum.replace(checksum) != Some(checksum));
        known.mismatches
    })
}

pub(super) fn note_save(path: &Path, checksum: u32) {
    with(path, |known| known.checksum = Some(checksum));
}
