//! Tells other threads which commit is being written, how large the saves have been, and what
//! a checkpoint is writing.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::pressure::Pressure;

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
    pressure: Pressure,
    large: Mutex<LargeSave>,
    /// Counts the starts and ends of commits, and so is odd during one.
    edges: AtomicU64,
    large_bytes: AtomicU64,
    commit_bytes: AtomicU64,
    /// The longest recent commit of small saves, in microseconds.
    slowest: AtomicU64,
    /// The bytes of the checkpoint's current write, and when it began.
    slice: Mutex<Option<(u64, Instant)>>,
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

    /// Returns how many commits have ended.
    pub fn commits(&self) -> u64 {
        self.0.edges.load(Relaxed) / 2
    }

    /// Returns the bytes of the large saves whose commits have begun since the last call.
    pub fn take_large_bytes(&self) -> u64 {
        self.0.large_bytes.swap(0, Relaxed)
    }

    /// Returns a live view of whether new writes should wait for a checkpoint.
    pub fn pressure(&self) -> &Pressure {
        &self.0.pressure
    }

    /// Returns the bytes of the latest commit.
    pub fn commit_bytes(&self) -> u64 {
        self.0.commit_bytes.load(Relaxed)
    }

    /// Returns the bytes that a checkpoint is writing now, and for how long it has been.
    pub fn slice(&self) -> Option<(u64, Duration)> {
        let slice = *self.0.slice.lock().unwrap_or_else(PoisonError::into_inner);
        slice.map(|(bytes, began)| (bytes, began.elapsed()))
    }

    /// Notes that a checkpoint begins to write so many bytes, or has stopped writing.
    pub(super) fn set_slice(&self, bytes: Option<usize>) {
        *self.0.slice.lock().unwrap_or_else(PoisonError::into_inner) =
            bytes.map(|bytes| (bytes as u64, Instant::now()));
    }

    /// Corrects the bytes of the checkpoint's current write.
    pub(super) fn resize_slice(&self, bytes: usize) {
        if let Some(slice) = &mut *self.0.slice.lock().unwrap_or_else(PoisonError::into_inner) {
            slice.0 = bytes as u64;
        }
    }

    /// Returns the longest time that a commit of small saves has taken since the last call.
    pub(super) fn take_slowest(&self) -> Duration {
        Duration::from_micros(self.0.slowest.swap(0, Relaxed))
    }

    /// Runs a commit of this many bytes.
    pub(super) fn during<T>(&self, bytes: usize, commit: impl FnOnce() -> T) -> T {
        let (is_large, began) = (bytes >= LARGE_BYTES, Instant::now());
        self.0.commit_bytes.store(bytes as u64, Relaxed);
        if is_large {
            self.0.large_bytes.fetch_add(bytes as u64, Relaxed);
            *self.lock() = LargeSave::Committing;
        }
        self.0.edges.fetch_add(1, Relaxed);
        let result = commit();
        self.0.edges.fetch_add(1, Relaxed);
        if is_large {
            *self.lock() = LargeSave::Committed(Instant::now());
        } else {
            self.0.slowest.fetch_max(began.elapsed().as_micros() as u64, Relaxed);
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
