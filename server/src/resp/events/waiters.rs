//! The clients of a node that wait in a blocking command, by the keys that they wait for.
//!
//! A wake-up is only a hint to retry the blocking command. A write to a key wakes the client that
//! has waited longest. That client's pop is itself a write, so it wakes the next client if elements
//! remain. A client that pops another key, or fails, passes the wake-up on. Waiters also retry
//! periodically.
//!
//! A write to a stream wakes one worker of each consumer group. Reading in a group does not write
//! the key, so a worker that was served wakes the next ones itself.
//!
//! The order in which clients are served does not depend on wake-ups: before a client pops, the
//! clients that have waited longer for one of its keys retry first. See [`Waiter::turn`].

use crate::mutex::lock;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use tokio::sync::{Notify, watch};

/// The waiters of each key, in arrival order, indexed by the key's storage key (`main_row`).
type ByRow = HashMap<Vec<u8>, BTreeMap<u64, Arc<WaiterState>>>;

/// The registry of a node's clients in blocking commands. Clones share their state.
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
    /// Reads a stream in the consumer group with this hash. A delete of the key ends the command.
    ReadInGroup(u64),
}

/// The reply with which `CLIENT UNBLOCK` ends a command.
#[derive(Clone, Copy)]
pub(in crate::resp) enum Unblock {
    Timeout,
    Error,
}

#[derive(Default)]
struct WaiterState {
    /// The id of the waiting client.
    client: u64,
    purpose: Purpose,
    /// For a blocking move such as `BLMOVE`, the storage key of the destination list.
    destination: Option<Vec<u8>>,
    woken: Notify,
    /// Whether the command has no attempt in flight and has not been woken since its last attempt.
    is_idle: AtomicBool,
    /// Whether the command has been attempted and found no data, so that the client is blocked.
    is_blocked: AtomicBool,
    /// Whether a write has woken this waiter because it was first in line for the key.
    is_offered: AtomicBool,
    /// Whether one of its keys was written since its last attempt began.
    has_news: AtomicBool,
    /// The keys for which no other pop was woken, since its last attempt that found no data.
    offers: Mutex<Vec<Vec<u8>>>,
    unblock: OnceLock<Unblock>,
    tries: watch::Sender<Tries>,
}

/// Tracks a waiter's attempts to execute its blocking command. Attempts are numbered from 0.
#[derive(Default)]
struct Tries {
    begun: u64,
    /// The sequence number of the last attempt that found no data.
    failed: u64,
    has_left: bool,
}

/// A client's registration as a waiter on keys. Dropping it unregisters the client.
pub(in crate::resp) struct Waiter {
    all: Waiters,
    ticket: u64,
    rows: Vec<Vec<u8>>,
    state: Arc<WaiterState>,
}

/// A sequence of blocked moves (such as `BLMOVE`), where each move's source list is the previous
/// move's destination.
pub(in crate::resp) struct Moves(Vec<Arc<WaiterState>>);

/// Maximum number of chained blocking moves (such as `BLMOVE`) that the reply to a list push waits
/// for.
const MAX_MOVES: usize = 4;

/// How many workers of its group a served worker wakes. With two, a burst of entries reaches all
/// workers in a logarithmic number of rounds.
const NEXT_WORKERS: usize = 2;

impl Moves {
    /// Waits until all the blocked moves have completed, or one of them finds its source list
    /// empty.
    pub async fn made(self) {
        for state in self.0 {
            if !state.leaves().await {
                break;
            }
        }
    }
}

impl WaiterState {
    /// Wakes the waiter, so that the next wake-up goes to another one.
    fn wake(&self) {
        self.is_idle.store(false, Relaxed);
        self.woken.notify_one();
    }

    /// Wakes a pop as the only one for this key.
    fn offer(&self, row: Vec<u8>) {
        lock(&self.offers).push(row);
        self.wake();
    }

    /// Wakes the waiter. Returns `true` once its command ends, or `false` once a new attempt finds
    /// no data.
    async fn leaves(&self) -> bool {
        let mut tries = self.tries.subscribe();
        let begun = tries.borrow().begun;
        self.woken.notify_one();
        let tried = tries.wait_for(|it| it.has_left || it.failed > begun).await;
        tried.is_ok_and(|tries| tries.has_left)
    }
}

impl Waiters {
    /// Registers a client as a waiter, before the first attempt of its blocking command.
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

    /// Wakes the clients that wait for the written keys. `rows` yields each storage key and whether
    /// the key still exists.
    pub(in crate::resp) fn wake<'a>(&self, rows: impl Iterator<Item = (&'a [u8], bool)>) {
        let by_row = self.by_row();
        if by_row.is_empty() {
            return;
        }
        for (row, is_there) in rows {
            let (mut is_offered, mut groups) = (is_there, BTreeSet::new());
            for state in by_row.get(row).into_iter().flat_map(BTreeMap::values) {
                state.has_news.fetch_or(is_there, Relaxed);
                match state.purpose {
                    // An attempt that is in flight may have read the key before this write.
                    _ if is_there && !state.is_idle.load(Relaxed) => state.woken.notify_one(),
                    Purpose::Read => state.woken.notify_one(),
                    Purpose::ReadInGroup(group) if !is_there || groups.insert(group) => {
                        state.wake()
                    }
                    Purpose::Pop if std::mem::take(&mut is_offered) => {
                        state.is_offered.store(true, Relaxed);
                        state.offer(row.to_vec());
                    }
                    Purpose::ReadInGroup(_) | Purpose::Pop => {}
                }
            }
        }
    }

    /// Has the clients of one key, or of all, try again, although no element may have come.
    pub fn retry(&self, row: Option<&[u8]>) {
        let by_row = self.by_row();
        let notify = |states: &BTreeMap<u64, Arc<WaiterState>>| {
            states.values().for_each(|state| state.woken.notify_one());
        };
        match row {
            Some(row) => by_row.get(row).into_iter().for_each(notify),
            None => by_row.values().for_each(notify),
        }
    }

    /// Returns the number of clients whose blocking command has found no data and is waiting.
    pub fn blocked(&self) -> usize {
        self.0.blocked.load(Relaxed)
    }

    /// Returns the number of keys that clients are blocked on, and how many of these keys would
    /// unblock a client if deleted.
    pub fn keys(&self) -> (usize, usize) {
        let by_row = self.by_row();
        let count = |test: fn(&WaiterState) -> bool| {
            let is_meant = |state: &Arc<WaiterState>| state.is_blocked.load(Relaxed) && test(state);
            by_row.values().filter(|states| states.values().any(is_meant)).count()
        };
        (count(|_| true), count(|state| matches!(state.purpose, Purpose::ReadInGroup(_))))
    }

    /// Ends a client's blocked command, unless an attempt in flight completes it first. Returns
    /// whether the client was blocked.
    pub fn unblock(&self, client: u64, how: Unblock) -> bool {
        let by_row = self.by_row();
        let mut states = by_row.values().flat_map(BTreeMap::values);
        states.find(|state| state.client == client).is_some_and(|state| {
            let is_first = state.is_blocked.load(Relaxed) && state.unblock.set(how).is_ok();
            state.woken.notify_one();
            is_first
        })
    }

    /// Returns the blocked moves (such as `BLMOVE`) that an element pushed to the list at `row`
    /// would pass through.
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

    /// Returns the longest-waiting blocked pop on the key `row`, among the waiters that registered
    /// before `ticket`.
    fn first_before(&self, row: &[u8], ticket: u64) -> Option<Arc<WaiterState>> {
        let by_row = self.by_row();
        let mut earlier = by_row.get(row)?.range(..ticket).map(|(_, state)| state);
        earlier
            .find(|state| state.purpose == Purpose::Pop && state.is_blocked.load(Relaxed))
            .cloned()
    }

    fn by_row(&self) -> MutexGuard<'_, ByRow> {
        lock(&self.0.by_row)
    }
}

impl Waiter {
    /// Records that an attempt found no data. The returned future completes when the command should
    /// be retried.
    pub fn rest(&self) -> impl Future<Output = ()> + use<> {
        if !self.state.is_blocked.swap(true, Relaxed) {
            self.all.0.blocked.fetch_add(1, Relaxed);
        }
        lock(&self.state.offers).clear();
        self.state.is_idle.store(true, Relaxed);
        self.state.tries.send_modify(|tries| tries.failed = tries.begun);
        let state = Arc::clone(&self.state);
        async move { state.woken.notified().await }
    }

    /// Wakes the next pop of each key for which this one was woken, and which it has not popped.
    pub fn pass_on(&self) {
        let offers = std::mem::take(&mut *lock(&self.state.offers));
        for row in offers {
            let by_row = self.all.by_row();
            let mut later = by_row.get(&row).into_iter().flat_map(|it| it.range(self.ticket + 1..));
            let next = later.find(|(_, it)| it.purpose == Purpose::Pop && it.is_idle.load(Relaxed));
            next.inspect(|(_, next)| next.offer(row.clone()));
        }
    }

    /// Ends the wait for the next attempt.
    pub fn interrupt(&self) {
        self.state.woken.notify_one();
    }

    /// Returns the main rows of the keys that this waits for.
    pub fn rows(&self) -> &[Vec<u8>] {
        &self.rows
    }

    /// Records the start of an attempt. Returns whether a write has made an element available and
    /// this waiter is first in line for it.
    pub fn begin_try(&self) -> bool {
        self.state.is_idle.store(false, Relaxed);
        self.state.has_news.store(false, Relaxed);
        self.state.tries.send_modify(|tries| tries.begun += 1);
        self.state.is_offered.swap(false, Relaxed) && !self.is_behind()
    }

    /// Returns whether one of its keys was written since its last attempt began.
    pub fn has_news(&self) -> bool {
        self.state.has_news.load(Relaxed)
    }

    /// Returns whether this is a pop, and another client has waited longer for one of its keys.
    pub fn is_behind(&self) -> bool {
        self.state.purpose == Purpose::Pop
            && self.all.blocked() > 0
            && self.rows.iter().any(|row| self.all.first_before(row, self.ticket).is_some())
    }

    /// Returns whether this reads in a group, and for each of its streams an earlier worker of that
    /// group waits, whose retries would find any new entry.
    pub fn is_later_worker(&self) -> bool {
        let is_later = |row| self.all.by_row().get(row).is_some_and(|it| self.has_earlier_peer(it));
        matches!(self.state.purpose, Purpose::ReadInGroup(_)) && self.rows.iter().all(is_later)
    }

    fn has_earlier_peer(&self, waiters: &BTreeMap<u64, Arc<WaiterState>>) -> bool {
        let mut earlier = waiters.range(..self.ticket);
        earlier.any(|(_, it)| it.purpose == self.state.purpose && it.is_blocked.load(Relaxed))
    }

    /// Lets the clients that have waited longer retry first. The future completes when, for each of
    /// this waiter's keys, all earlier waiters have finished or the oldest has found no data. A
    /// waiter never waits for a later waiter.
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

    /// Unregisters the waiter without retrying its command, and passes an unused wake-up to the
    /// next waiter.
    pub fn give_up(self) {
        let (all, was_woken) = (self.all.clone(), !self.state.is_idle.load(Relaxed));
        let rows = if was_woken { self.rows.clone() } else { Vec::new() };
        lock(&self.state.offers).clear();
        drop(self);
        all.wake(rows.iter().map(|row| (&row[..], true)));
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        // A served pop has taken from its first key if that had an element.
        lock(&self.state.offers).retain(|row| Some(row) != self.rows.first());
        self.pass_on();
        self.all.0.blocked.fetch_sub(self.state.is_blocked.load(Relaxed).into(), Relaxed);
        let WaiterState { purpose, is_blocked, is_idle, .. } = &*self.state;
        let mut by_row = self.all.by_row();
        for row in &self.rows {
            let Some(waiters) = by_row.get_mut(row) else { continue };
            waiters.remove(&self.ticket);
            // The first worker of a group also passes on the duty to retry often.
            if matches!(purpose, Purpose::ReadInGroup(_))
                && is_blocked.load(Relaxed)
                && !(is_idle.load(Relaxed) && self.has_earlier_peer(waiters))
            {
                let group = waiters.values().filter(|it| it.purpose == *purpose);
                let idle = group.filter(|it| it.is_idle.load(Relaxed));
                let count = if is_idle.load(Relaxed) { 1 } else { NEXT_WORKERS };
                idle.take(count).for_each(|it| it.wake());
            }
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
    fn a_pop_that_may_have_left_its_element_wakes_the_next_one() {
        let is_next_woken = |keys: &[&[u8]], fails: bool| {
            let all = Waiters::default();
            let enter = |keys: &[&[u8]]| {
                all.enter(1, keys.iter().map(|key| key.to_vec()).collect(), Purpose::Pop, None)
            };
            let (first, next) = (enter(keys), enter(&[b"bulk"]));
            let (_resting, woken) = (first.rest(), next.rest());
            all.wake([(&b"bulk"[..], true)].into_iter());
            fails.then(|| first.pass_on());
            drop(first);
            woken.now_or_never().is_some()
        };
        assert!(is_next_woken(&[b"urgent", b"bulk"], false) && is_next_woken(&[b"bulk"], true));
        assert!(!is_next_woken(&[b"bulk", b"later"], false));
    }

    #[test]
    fn a_write_wakes_one_worker_of_each_group_and_a_served_worker_the_next_two() {
        let all = Waiters::default();
        let enter = |group| all.enter(1, vec![b"k".to_vec()], Purpose::ReadInGroup(group), None);
        let mut workers = Vec::from([7, 7, 8, 8, 7, 7, 7].map(enter));
        let woken = |workers: &[Waiter]| {
            Vec::from_iter(workers.iter().map(|it| u8::from(it.rest().now_or_never().is_some())))
        };
        assert_eq!(woken(&workers), [0; 7]);
        all.wake([(&b"k"[..], true)].into_iter());
        assert_eq!(woken(&workers), [1, 0, 1, 0, 0, 0, 0]);
        workers.remove(0).begin_try();
        assert_eq!(woken(&workers), [1, 0, 0, 1, 0, 0]);
        workers.remove(5).give_up();
        assert_eq!(woken(&workers), [0; 5], "a later worker has nothing to pass on");
        assert!(!workers[1].is_later_worker() && workers[2].is_later_worker());
        workers.remove(1).give_up();
        assert_eq!(woken(&workers), [0, 1, 0, 0], "the next one has to retry often");
        all.wake([(&b"k"[..], false)].into_iter());
        assert_eq!(woken(&workers), [1; 4]);
        workers.remove(0).give_up();
        assert_eq!(woken(&workers), [0, 1, 0], "a timeout wakes only one");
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
