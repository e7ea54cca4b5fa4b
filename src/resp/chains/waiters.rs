//! The clients of a node that wait in a blocking command, by the keys that they wait for.
//!
//! A wake-up only says that another try is worthwhile. A write of a key wakes the client that has
//! waited longest. If its pop leaves elements, that is another write, which wakes the next one. A
//! missed wake-up costs time and nothing else, since waiters also try at intervals.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// For the main row of each key, its waiters in the order in which they came.
type ByRow = HashMap<Vec<u8>, BTreeMap<u64, Arc<Bell>>>;

/// All waiters of a node. Clones are the same.
#[derive(Clone, Default)]
pub(in crate::resp) struct Waiters(Arc<Inner>);

#[derive(Default)]
struct Inner {
    by_row: Mutex<ByRow>,
    tickets: AtomicU64,
    blocked: AtomicUsize,
}

#[derive(Default)]
struct Bell {
    rung: Notify,
    /// Whether its client has no try under way, and was not woken since its last one.
    is_idle: AtomicBool,
    /// Whether it reads a stream: every write and delete wakes it, and others, too.
    hears_all: bool,
}

/// A client's place among the waiters, until this is dropped.
pub(in crate::resp) struct Waiter {
    all: Waiters,
    ticket: u64,
    rows: Vec<Vec<u8>>,
    bell: Arc<Bell>,
    is_blocked: bool,
}

impl Waiters {
    /// A place for a client that is about to try for the first time.
    pub fn enter(&self, rows: Vec<Vec<u8>>, hears_all: bool) -> Waiter {
        let ticket = self.0.tickets.fetch_add(1, Relaxed);
        let bell = Arc::new(Bell { hears_all, ..Bell::default() });
        let mut by_row = self.by_row();
        for row in &rows {
            by_row.entry(row.clone()).or_default().insert(ticket, Arc::clone(&bell));
        }
        Waiter { all: self.clone(), ticket, rows, bell, is_blocked: false }
    }

    /// These main rows were written; for each, whether it is still there.
    pub(super) fn wake<'a>(&self, rows: impl Iterator<Item = (&'a [u8], bool)>) {
        let by_row = self.by_row();
        if by_row.is_empty() {
            return;
        }
        for (row, is_there) in rows {
            let mut is_offered = is_there;
            for bell in by_row.get(row).into_iter().flat_map(BTreeMap::values) {
                // A try that is under way may have come too early.
                if bell.hears_all || is_there && !bell.is_idle.load(Relaxed) {
                    bell.rung.notify_one();
                } else if std::mem::take(&mut is_offered) {
                    bell.is_idle.store(false, Relaxed);
                    bell.rung.notify_one();
                }
            }
        }
    }

    /// How many clients have found nothing, and wait.
    pub fn blocked(&self) -> usize {
        self.0.blocked.load(Relaxed)
    }

    fn by_row(&self) -> MutexGuard<'_, ByRow> {
        // No code that holds this lock can panic half way through a change.
        self.0.by_row.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiter {
    /// Its try has found nothing. The future ends when another one is worthwhile.
    pub fn rest(&mut self) -> impl Future<Output = ()> + use<> {
        if !std::mem::replace(&mut self.is_blocked, true) {
            self.all.0.blocked.fetch_add(1, Relaxed);
        }
        self.bell.is_idle.store(true, Relaxed);
        let bell = Arc::clone(&self.bell);
        async move { bell.rung.notified().await }
    }

    /// It tries again.
    pub fn stir(&self) {
        self.bell.is_idle.store(false, Relaxed);
    }

    /// It leaves without a try. If it was woken, the next waiter is.
    pub fn give_up(self) {
        let (all, was_woken) = (self.all.clone(), !self.bell.is_idle.load(Relaxed));
        let rows = if was_woken { self.rows.clone() } else { Vec::new() };
        drop(self);
        all.wake(rows.iter().map(|row| (&row[..], true)));
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.all.0.blocked.fetch_sub(self.is_blocked.into(), Relaxed);
        let mut by_row = self.all.by_row();
        for row in &self.rows {
            let Some(waiters) = by_row.get_mut(row) else { continue };
            waiters.remove(&self.ticket);
            if waiters.is_empty() {
                by_row.remove(row);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_write_wakes_the_first_pop_and_every_reader_of_a_stream() {
        let all = Waiters::default();
        let mut waiters = [false, false, true].map(|hears| all.enter(vec![b"k".to_vec()], hears));
        let [mut first, mut second, mut reader] = waiters.each_mut().map(|it| it.rest().boxed());
        all.wake([(&b"other"[..], true), (b"k", true)].into_iter());
        let woken = [&mut first, &mut second, &mut reader].map(|it| it.now_or_never().is_some());
        assert_eq!((woken, all.blocked()), ([true, false, true], 3));
        let [first, others @ ..] = waiters;
        first.give_up();
        assert!(second.now_or_never().is_some(), "the wake-up is passed on");
        drop(others);
        assert!(all.by_row().is_empty() && all.blocked() == 0);
    }
}
