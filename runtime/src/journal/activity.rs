//! Tells other threads when commits may be slow because of a large save.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The size in bytes from which a commit's saves are large.
const LARGE_BYTES: usize = 1 << 20;

/// How long after a large save other commits may be slow because of its checkpoint.
const AFTERMATH: Duration = Duration::from_secs(15);

/// A live view of what a journal is doing.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Activity(Arc<Mutex<LargeSave>>);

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

    /// Runs a commit of this many bytes.
    pub(super) fn during<T>(&self, bytes: usize, commit: impl FnOnce() -> T) -> T {
        if bytes < LARGE_BYTES {
            return commit();
        }
        *self.lock() = LargeSave::Committing;
        let result = commit();
        *self.lock() = LargeSave::Committed(Instant::now());
        result
    }

    fn lock(&self) -> MutexGuard<'_, LargeSave> {
        // Poisoning is harmless, since each change is one assignment.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
