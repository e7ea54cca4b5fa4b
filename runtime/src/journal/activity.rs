//! Tells other threads which commit is being written, and how large the saves have been.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The size in bytes from which a commit's saves are large.
const LARGE_BYTES: usize = 1 << 20;

/// How long after a large save other commits may be slow because of its checkpoint.
const AFTERMATH: Duration = Duration::from_secs(15);

/// A live view of what a journal is doing.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Activity(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    large: Mutex<LargeSave>,
    /// Counts the starts and ends of commits, and so is odd during one.
    edges: AtomicU64,
    large_bytes: AtomicU64,
}

/// The state of the latest large save.
#[derive(Debug, Default)]
enum LargeSave {
    #[default]
    Never,
    Committing,
    Committed(Instant),
}

impl Activity {
    /// Returns whether a large save is being committed, or may be on its way into its store.
    pub fn is_writing_large(&self) -> bool {
        match *self.lock() {
            LargeSave::Never => false,
            LargeSave::Committing => true,
            LargeSave::Committed(at) => at.elapsed() < AFTERMATH,
        }
    }

    /// Returns a number that identifies the commit that is being written, if there is one.
    pub fn commit(&self) -> Option<u64> {
        Some(self.0.edges.load(Relaxed)).filter(|edges| edges % 2 == 1)
    }

    /// Returns the bytes of the large saves whose commits have begun since the last call.
    pub fn take_large_bytes(&self) -> u64 {
        self.0.large_bytes.swap(0, Relaxed)
    }

    /// Runs a commit of this many bytes.
    pub(super) fn during<T>(&self, bytes: usize, commit: impl FnOnce() -> T) -> T {
        let is_large = bytes >= LARGE_BYTES;
        if is_large {
            self.0.large_bytes.fetch_add(bytes as u64, Relaxed);
            *self.lock() = LargeSave::Committing;
        }
        self.0.edges.fetch_add(1, Relaxed);
        let result = commit();
        self.0.edges.fetch_add(1, Relaxed);
        if is_large {
            *self.lock() = LargeSave::Committed(Instant::now());
        }
        result
    }

    fn lock(&self) -> MutexGuard<'_, LargeSave> {
        // Poisoning is harmless, since each change is one assignment.
        self.0.large.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_save_explains_its_own_commit_and_those_soon_after() {
        let activity = Activity::default();
        let is_explained = |bytes| activity.during(bytes, || activity.is_writing_large());
        assert_eq!([LARGE_BYTES - 1, LARGE_BYTES, 1].map(is_explained), [false, true, true]);
        *activity.lock() = LargeSave::Committed(Instant::now() - AFTERMATH);
        assert!(!is_explained(1));
    }
}
