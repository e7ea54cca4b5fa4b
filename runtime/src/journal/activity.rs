//! Tells other threads when a commit is slow because of a large save.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A live view of what a journal is doing.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Activity(Arc<Mutex<LargeSaves>>);

/// The size in bytes from which a commit's saves are large.
const LARGE_BYTES: usize = 1 << 20;

/// How long after a large save other commits may be slow because of its checkpoint.
const AFTERMATH: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
struct LargeSaves {
    /// When the running commit began, if it has a large save or follows one.
    began: Option<Instant>,
    /// When the last commit with a large save ended.
    ended: Option<Instant>,
}

impl Activity {
    /// Returns how long the running commit has taken, if a large save explains that. Otherwise
    /// returns zero: a slow commit then shows a failing disk.
    pub fn large_commit_time(&self) -> Duration {
        self.lock().began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Runs a commit of this many bytes.
    pub(super) fn during<T>(&self, bytes: usize, commit: impl FnOnce() -> T) -> T {
        let is_large = bytes >= LARGE_BYTES;
        if !is_large && self.lock().ended.is_none_or(|ended| ended.elapsed() > AFTERMATH) {
            return commit();
        }
        self.lock().began = Some(Instant::now());
        let result = commit();
        let mut saves = self.lock();
        *saves = LargeSaves { began: None, ended: is_large.then(Instant::now).or(saves.ended) };
        result
    }

    fn lock(&self) -> MutexGuard<'_, LargeSaves> {
        // Poisoning is harmless, since each change is one assignment.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_commit_and_those_after_it_are_timed() {
        let activity = Activity::default();
        let is_timed = || {
            std::thread::sleep(Duration::from_millis(1));
            !activity.large_commit_time().is_zero()
        };
        let timed = [LARGE_BYTES - 1, LARGE_BYTES, 1].map(|bytes| activity.during(bytes, is_timed));
        assert_eq!((timed, is_timed()), ([false, true, true], false));
    }
}
