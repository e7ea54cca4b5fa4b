//! The clients of a node that wait in a blocking command, by the keys that they wait for.
//!
//! A wake-up only says that another try is worthwhile. A write of a key wakes the client that has
//! waited longest. If its pop leaves elements, that is another write, which wakes the next one. A
//! missed wake-up costs time and nothing else, since waiters also try at intervals.
//!
//! The order of service does not depend on wake-ups: before a waiter pops, those that have waited
//! longer for one of its keys get a try. See [`Waiter::turn`].

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::{Notify, watch};

/// For the main row of each key, its waiters in the order in which they came.
type ByRow = HashMap<Vec<u8>, BTreeMap<u64, Arc<WaiterState>>>;

/// All waiters of a node. Clones share their state.
#[derive(Clone, Default)]
pub(in crate::resp) struct Waiters(Arc<Inner>);

#[derive(Default)]
struct Inner {
    by_row: Mutex<ByRow>,
    tickets: AtomicU64,
    blocked: AtomicUsize,
}

/// How a blocking command uses the keys that it waits for.
#[derive(Clone, Copy, Default, Eq, PartialEq)]
pub(in crate::resp) enum Purpose {
    /// Takes an element, which no other waiter gets.
    #[default]
    Pop,
    /// Reads a stream. Every write wakes all such waiters.
    Read,
    /// Reads a stream in a consumer group, so a delete of the key ends the command.
    ReadInGroup,
}

/// The reply with which `CLIENT UNBLOCK` ends a command.
#[derive(Clone, Copy)]
pub(in crate::resp) enum Unblock {
    Timeout,
    Error,
}

#[derive(Default)]
struct WaiterState {
    /// The number of its client.
    client: u64,
    purpose: Purpose,
    /// For a blocking move, the main row of its destination.
    destination: Option<Vec<u8>>,
    woken: Notify,
    /// Whether its client has no try under way, and was not woken since its last one.
    is_idle: AtomicBool,
    /// Whether a try has found nothing.
    is_blocked: AtomicBool,
    /// Whether a write has woken it as the first in line.
    is_offered: AtomicBool,
    unblock: OnceLock<Unblock>,
    tries: watch::Sender<Tries>,
}

/// The tries of a waiter, which are numbered from 0.
#[derive(Default)]
struct Tries {
    begun: u64,
    /// The number of the last try that found nothing.
    failed: u64,
    has_left: bool,
}

/// A client's place among the waiters, until this is dropped.
pub(in crate::resp) struct Waiter {
    all: Waiters,
    ticket: u64,
    rows: Vec<Vec<u8>>,
    state: Arc<WaiterState>,
}

/// Blocked moves, of which each waits for the destination of the one before it.
pub(in crate::resp) struct Moves(Vec<Arc<WaiterState>>);

/// How many moves in a row a push waits for.
const MAX_MOVES: usize = 4;

impl Moves {
    /// Waits until the moves have passed an element on, or one of them has found nothing.
    pub async fn made(self) {
        for state in self.0 {
            if !state.leaves().await {
                break;
            }
        }
    }
}

impl WaiterState {
    /// Wakes the waiter. Returns `true` when it leaves, or `false` when a new try finds nothing.
    async fn leaves(&self) -> bool {
        let mut tries = self.tries.subscribe();
        let begun = tries.borrow().begun;
        self.woken.notify_one();
        let tried = tries.wait_for(|it| it.has_left || it.failed > begun).await;
        tried.is_ok_and(|tries| tries.has_left)
    }
}

impl Waiters {
    /// Registers a client before its first try.
    pub fn enter(
        &self,
        client: u64,
        rows: Vec<Vec<u8>>,
        purpose: Purpose,
        destination: Option<Vec<u8>>,
    ) -> Waiter {
        let ticket = self.0.tickets.fetch_add(1, Relaxed);
        let state =
            Arc::new(WaiterState { client, purpose, destination, ..WaiterState::default() });
        let mut by_row = self.by_row();
        for row in &rows {
            by_row.entry(row.clone()).or_default().insert(ticket, Arc::clone(&state));
        }
        Waiter { all: self.clone(), ticket, rows, state }
    }

    /// Wakes the waiters of written main rows. Each row comes with whether it still exists.
    pub(super) fn wake<'a>(&self, rows: impl Iterator<Item = (&'a [u8], bool)>) {
        let by_row = self.by_row();
        if by_row.is_empty() {
            return;
        }
        for (row, is_there) in rows {
            let mut is_offered = is_there;
            for state in by_row.get(row).into_iter().flat_map(BTreeMap::values) {
                // A try in flight may have read the row before this write.
                if state.purpose != Purpose::Pop || is_there && !state.is_idle.load(Relaxed) {
                    state.woken.notify_one();
                } else if std::mem::take(&mut is_offered) {
                    state.is_idle.store(false, Relaxed);
                    state.is_offered.store(true, Relaxed);
                    state.woken.notify_one();
                }
            }
        }
    }

    /// Counts the clients that have found nothing, and wait.
    pub fn blocked(&self) -> usize {
        self.0.blocked.load(Relaxed)
    }

    /// Counts the keys that clients wait for, and those whose deletion would end a command.
    pub fn keys(&self) -> (usize, usize) {
        let by_row = self.by_row();
        let count = |test: fn(&WaiterState) -> bool| {
            let is_meant = |state: &Arc<WaiterState>| state.is_blocked.load(Relaxed) && test(state);
            by_row.values().filter(|states| states.values().any(is_meant)).count()
        };
        (count(|_| true), count(|state| state.purpose == Purpose::ReadInGroup))
    }

    /// Ends a client's blocked command, unless a try in flight does. Returns whether it had one.
    pub fn unblock(&self, client: u64, how: Unblock) -> bool {
        let by_row = self.by_row();
        let mut states = by_row.values().flat_map(BTreeMap::values);
        states.find(|state| state.client == client).is_some_and(|state| {
            let is_first = state.is_blocked.load(Relaxed) && state.unblock.set(how).is_ok();
            state.woken.notify_one();
            is_first
        })
    }

    /// Returns the blocked moves that an element pushed to this row would pass through.
    pub fn moves_from(&self, row: Vec<u8>) -> Option<Moves> {
        let (mut moves, mut row) = (Vec::new(), row);
        while moves.len() < MAX_MOVES
            && let Some(first) = self.first_before(&row, u64::MAX)
            && let Some(destination) = &first.destination
        {
            row.clone_from(destination);
            moves.push(first);
        }
        (!moves.is_empty()).then_some(Moves(moves))
    }

    /// Returns the blocked pop that has waited longest for a row, among those before `ticket`.
    fn first_before(&self, row: &[u8], ticket: u64) -> Option<Arc<WaiterState>> {
        let by_row = self.by_row();
        let mut earlier = by_row.get(row)?.range(..ticket).map(|(_, state)| state);
        earlier
            .find(|state| state.purpose == Purpose::Pop && state.is_blocked.load(Relaxed))
            .cloned()
    }

    fn by_row(&self) -> MutexGuard<'_, ByRow> {
        // No code that holds this lock can panic half way through a change.
        self.0.by_row.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiter {
    /// Records that a try found nothing. The future ends when another try is worthwhile.
    pub fn rest(&self) -> impl Future<Output = ()> + use<> {
        if !self.state.is_blocked.swap(true, Relaxed) {
            self.all.0.blocked.fetch_add(1, Relaxed);
        }
        self.state.is_idle.store(true, Relaxed);
        self.state.tries.send_modify(|tries| tries.failed = tries.begun);
        let state = Arc::clone(&self.state);
        async move { state.woken.notified().await }
    }

    /// Records a new try. Returns whether a write has left an element, and this waiter is first.
    pub fn begin_try(&self) -> bool {
        self.state.is_idle.store(false, Relaxed);
        self.state.tries.send_modify(|tries| tries.begun += 1);
        self.state.is_offered.swap(false, Relaxed) && !self.is_behind()
    }

    /// Returns whether this is a pop, and another client has waited longer for one of its keys.
    pub fn is_behind(&self) -> bool {
        self.state.purpose == Purpose::Pop
            && self.all.blocked() > 0
            && self.rows.iter().any(|row| self.all.first_before(row, self.ticket).is_some())
    }

    /// Gives those that have waited longer a try. The future ends when, for each of its keys, all
    /// of them have left or the first has found nothing. None of them waits for a later one.
    pub fn turn(&self) -> impl Future<Output = ()> + use<> {
        let (all, rows, ticket) = (self.all.clone(), self.rows.clone(), self.ticket);
        async move {
            for row in rows {
                while let Some(first) = all.first_before(&row, ticket) {
                    if !first.leaves().await {
                        break;
                    }
                }
            }
        }
    }

    /// Returns the mode of the `CLIENT UNBLOCK` that named this waiter, if one did.
    pub fn unblocked(&self) -> Option<Unblock> {
        self.state.unblock.get().copied()
    }

    /// Leaves without another try, and passes an unused wake-up to the next waiter.
    pub fn give_up(self) {
        let (all, was_woken) = (self.all.clone(), !self.state.is_idle.load(Relaxed));
        let rows = if was_woken { self.rows.clone() } else { Vec::new() };
        drop(self);
        all.wake(rows.iter().map(|row| (&row[..], true)));
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.all.0.blocked.fetch_sub(self.state.is_blocked.load(Relaxed).into(), Relaxed);
        let mut by_row = self.all.by_row();
        for row in &self.rows {
            let Some(waiters) = by_row.get_mut(row) else { continue };
            waiters.remove(&self.ticket);
            if waiters.is_empty() {
                by_row.remove(row);
            }
        }
        self.state.tries.send_modify(|tries| tries.has_left = true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_write_wakes_the_first_pop_and_every_reader_of_a_stream() {
        let all = Waiters::default();
        let purposes = [Purpose::Pop, Purpose::Pop, Purpose::Read];
        let waiters = purposes.map(|purpose| all.enter(1, vec![b"k".to_vec()], purpose, None));
        let [mut first, mut second, mut reader] = waiters.each_ref().map(|it| it.rest().boxed());
        all.wake([(&b"other"[..], true), (b"k", true)].into_iter());
        let woken = [&mut first, &mut second, &mut reader].map(|it| it.now_or_never().is_some());
        assert_eq!((woken, all.blocked()), ([true, false, true], 3));
        let [first, others @ ..] = waiters;
        first.give_up();
        assert!(second.now_or_never().is_some(), "the wake-up is passed on");
        drop(others);
        assert!(all.by_row().is_empty() && all.blocked() == 0);
    }

    #[test]
    fn a_turn_comes_when_earlier_waiters_have_left_or_found_nothing_in_a_new_try() {
        let all = Waiters::default();
        let [first, second, last] =
            [1, 2, 3].map(|it| all.enter(it, vec![vec![]], Purpose::Pop, None));
        assert!(!last.is_behind(), "only those count that have found nothing");
        let _resting = (first.rest(), second.rest());
        assert!(last.is_behind() && !first.is_behind());
        second.begin_try();
        let mut turn = last.turn().boxed();
        assert!((&mut turn).now_or_never().is_none());
        drop(first);
        assert!((&mut turn).now_or_never().is_none());
        assert!(second.rest().now_or_never().is_some(), "it is asked to try");
        assert!((&mut turn).now_or_never().is_none(), "its last try began too early");
        second.begin_try();
        let _resting = second.rest();
        assert!(turn.now_or_never().is_some());
    }
}
