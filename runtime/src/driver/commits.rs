//! The disk thread, which makes all pending saves durable in one group commit.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::inbox::Shared;
use super::{AtomicCounters, DriverError, message_of};
use crate::disk::Disks;

/// Interval of the stores' periodic maintenance.
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);

/// The queue between the event loop and the disk thread.
///
/// Each submitted batch of saves is a *commit*, numbered from 1. The disk thread passes all pending
/// commits to one call of [`Disks::commit`].
pub(super) struct Commits<Storage> {
    queue: Mutex<CommitQueue<Storage>>,
    /// Signals new saves, a finished commit, or shutdown.
    changed: Condvar,
    /// Number of the last durable commit. All earlier commits are durable too.
    durable: AtomicU64,
}

struct CommitQueue<Storage> {
    /// Pending saves with their actors' indexes, oldest first.
    saves: Vec<(usize, Storage)>,
    /// Number of the last submitted commit.
    newest: u64,
    /// Number of threads that wait on the condition variable.
    waiting: usize,
    /// Whether the event loop has closed the queue and will submit no more saves.
    closed: bool,
    /// Whether the disk thread has ended.
    ended: bool,
    /// The error that stopped the disk thread.
    failed: Option<DriverError>,
}

impl<Storage> Commits<Storage> {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            queue: Mutex::new(CommitQueue {
                saves: Vec::new(),
                newest: 0,
                waiting: 0,
                closed: false,
                ended: false,
                failed: None,
            }),
            changed: Condvar::new(),
            durable: AtomicU64::new(0),
        })
    }

    /// Returns the number of the last durable commit.
    pub fn durable(&self) -> u64 {
        self.durable.load(Ordering::Acquire)
    }

    /// Queues `saves` for the disk thread as commit `number`.
    pub fn submit(&self, number: u64, saves: &mut Vec<(usize, Storage)>) {
        let mut queue = self.lock();
        queue.saves.append(saves);
        queue.newest = number;
        self.notify(queue);
    }

    /// Waits until a commit is durable. Returns `false` if the disk thread stops first.
    pub fn wait(&self, number: u64) -> bool {
        let mut queue = self.lock();
        while self.durable() < number && !queue.ended {
            queue.waiting += 1;
            queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
            queue.waiting -= 1;
        }
        self.durable() >= number
    }

    /// Takes the error that stopped the disk thread, if any.
    pub fn failure(&self) -> Option<DriverError> {
        self.lock().failed.take()
    }

    /// Tells the disk thread to exit after committing the pending saves.
    pub fn close(&self) {
        let mut queue = self.lock();
        queue.closed = true;
        self.notify(queue);
    }

    /// Marks all commits up to `newest` as durable.
    fn mark_durable(&self, newest: u64) {
        // Update under the lock, so that the event loop cannot miss the wake-up.
        let queue = self.lock();
        self.durable.store(newest, Ordering::Release);
        self.notify(queue);
    }

    /// Unlocks the queue and wakes any waiting threads. Under load no thread is waiting, so the
    /// system call is skipped.
    fn notify(&self, queue: MutexGuard<'_, CommitQueue<Storage>>) {
        let is_awaited = queue.waiting > 0;
        drop(queue);
        if is_awaited {
            self.changed.notify_all();
        }
    }

    /// Locks the queue, ignoring poisoning, since no update can panic halfway.
    fn lock(&self) -> MutexGuard<'_, CommitQueue<Storage>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until saves are pending or the deadline passes, and moves them into `saves`, which
    /// must be empty. Returns the number of the last submitted commit, or `None` once the queue is
    /// closed and drained.
    fn next(&self, saves: &mut Vec<(usize, Storage)>, until: Instant) -> Option<u64> {
        let mut queue = self.lock();
        while queue.saves.is_empty() {
            let left = until.saturating_duration_since(Instant::now());
            if queue.closed {
                return None;
            }
            if left.is_zero() {
                break;
            }
            queue.waiting += 1;
            queue =
                (self.changed.wait_timeout(queue, left)).unwrap_or_else(PoisonError::into_inner).0;
            queue.waiting -= 1;
        }
        std::mem::swap(saves, &mut queue.saves);
        Some(queue.newest)
    }
}

/// The disk thread.
pub(super) struct Committer<D: Disks, Msg> {
    pub disks: D,
    pub commits: Arc<Commits<D::Storage>>,
    pub inbox: Arc<Shared<Msg>>,
    pub counters: Arc<AtomicCounters>,
}

impl<D: Disks, Msg> Committer<D, Msg> {
    /// Commits saves until the queue is closed or a commit fails.
    pub fn run(mut self) {
        let result = catch_unwind(AssertUnwindSafe(|| self.commit_all()));
        let failed = result.unwrap_or_else(|panic| {
            Err(DriverError::Panicked { place: "its disk", what: message_of(&*panic) })
        });
        let mut queue = self.commits.lock();
        queue.ended = true;
        queue.failed = failed.err();
        self.commits.notify(queue);
        self.inbox.wake();
    }

    fn commit_all(&mut self) -> Result<(), DriverError> {
        let mut saves = Vec::new();
        let mut tended = Instant::now();
        while let Some(newest) = self.commits.next(&mut saves, tended + MAINTENANCE_INTERVAL) {
            if !saves.is_empty() {
                keep_newest(&mut saves);
                self.disks.commit(&mut saves).map_err(DriverError::Commit)?;
                self.counters.commits.fetch_add(1, Ordering::Relaxed);
                self.commits.mark_durable(newest);
                self.inbox.wake();
                saves.clear();
            }
            if tended.elapsed() >= MAINTENANCE_INTERVAL {
                self.disks.tend().map_err(DriverError::Store)?;
                tended = Instant::now();
            }
        }
        Ok(())
    }
}

/// Keeps the newest save of each actor: it contains the earlier ones.
fn keep_newest<Storage>(saves: &mut Vec<(usize, Storage)>) {
    let mut kept = Vec::with_capacity(4);
    for (index, save) in saves.drain(..).rev() {
        if kept.iter().all(|(other, _)| *other != index) {
            kept.push((index, save));
        }
    }
    *saves = kept;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_several_saves_of_an_actor_the_newest_is_kept() {
        let mut saves = vec![(0, 'a'), (1, 'b'), (0, 'c'), (2, 'd'), (1, 'e')];
        keep_newest(&mut saves);
        saves.sort();
        assert_eq!(saves, [(0, 'c'), (1, 'e'), (2, 'd')]);
    }
}
