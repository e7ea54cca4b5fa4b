//! Finds the replica's expired keys, so that they are deleted even if no client reads them.
//!
//! The store has no index of expiry times. Instead, the hash ring is divided into [`ARCS`] equal
//! token ranges (arcs), and the node tracks the earliest expiry time in each by watching incoming
//! values. When that time passes, the node scans the arc, which also yields its next expiry time.
//! All arcs are scanned once after startup. The tracked times are only hints: an error affects
//! performance, but never a reply.

use crate::node::ring::machine::named;
use chainring_model::kv::{self, Value};
use chainring_model::ring::place::position;
use chainring_model::ring::{Content, Key, Message, Row, View};
use chainring_model::store::Store;
use stateright::actor::Id;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

const ARC_BITS: u32 = 16;

const ARCS: usize = 1 << ARC_BITS;

/// Delay in milliseconds between successive replicas' attempts to delete an expired key, so that
/// they do not conflict. A failed delete is retried after the same delay.
const GRACE: i64 = 5_000;

/// How many registers are read at a time.
const READ: usize = 16;

/// Work budget for finding expired keys in one step of the replica. Each store scan, each register
/// and each KiB read costs one unit.
const WORK: usize = 1024;

/// Expired keys with their database numbers, and whether the search has more to scan.
type Found = (Vec<(u8, kv::Key)>, bool);

/// The earliest expiry time in each token range of a replica's store. Clones share this state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deadlines(Arc<Mutex<Arcs>>);

#[derive(Debug, Default)]
struct Arcs {
    /// For each arc (token range), the time at which to scan it for expired keys. Empty until the
    /// first search.
    earliest: Vec<i64>,
    /// A lower bound on all times in `earliest`.
    first: i64,
    /// The index of the arc (token range) at which the search for expired keys resumes.
    next: usize,
    /// The remainder of the range being scanned: its lower key bound and its last ring position.
    reading: Option<(Bound<Key>, u64)>,
    /// The pending request for expired keys: the cutoff time, and the channel for the result.
    question: Option<(i64, oneshot::Sender<Found>)>,
}

/// Returns the key and expiry time of each expiring value that `msg` carries to a replica.
pub(super) fn brought(msg: &Message) -> impl Iterator<Item = (&kv::Key, i64)> {
    let copies = match msg {
        Message::Rows(fetched) => &fetched.rows[..],
        Message::Copies(repaired) => &repaired.rows[..],
        _ => &[],
    };
    let accepted = msg.proposals().iter().map(|accept| (&accept.key, &accept.content));
    let all = accepted.chain(copies.iter().map(|copy| (&copy.key, &copy.content)));
    all.filter_map(|(key, content)| Some((key, content.value.as_ref()?.deadline()?)))
}

impl Deadlines {
    /// Requests the keys that have expired by `now`. The result is sent after the replica's next
    /// step. Returns `None` if no key can have expired.
    pub(crate) fn ask(&self, now: i64) -> Option<oneshot::Receiver<Found>> {
        let mut arcs = self.arcs();
        if arcs.earliest.is_empty() {
            (arcs.earliest, arcs.first) = (vec![i64::MIN; ARCS], i64::MIN);
        }
        (arcs.first < now).then(|| {
            let (sender, receiver) = oneshot::channel();
            arcs.question = Some((now, sender));
            receiver
        })
    }

    /// Records the expiry times in the message that replica `id` has handled, and answers any
    /// pending request for expired keys.
    pub(super) fn observe(
        &self,
        id: Id,
        view: &View,
        store: &impl Store<Key, Row>,
        msg: Option<&Message>,
    ) {
        let mut arcs = self.arcs();
        for (key, deadline) in msg.into_iter().flat_map(brought) {
            arcs.note(position(key), deadline);
        }
        if let Some((now, sender)) = arcs.question.take() {
            // If the requester has stopped waiting, the expired keys are found again after `GRACE`.
            let _ = sender.send(arcs.search(id, view, store, now));
        }
    }

    fn arcs(&self) -> MutexGuard<'_, Arcs> {
        // Poisoning is harmless: only the store can panic under this lock, which stops the node.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Arcs {
    fn note(&mut self, at: u64, time: i64) {
        if let Some(earliest) = self.earliest.get_mut((at >> (64 - ARC_BITS)) as usize) {
            (*earliest, self.first) = (time.min(*earliest), time.min(self.first));
        }
    }

    fn search(&mut self, id: Id, view: &View, store: &impl Store<Key, Row>, now: i64) -> Found {
        let (mut due, mut work) = (Vec::new(), 0);
        while work < WORK {
            let Some((from, upto)) = self.reading.take().or_else(|| self.next_arcs(now)) else {
                self.next = 0;
                self.first = self.earliest.iter().copied().min().unwrap_or(i64::MAX);
                return (due, false);
            };
            let end = upto.checked_add(1).map(|end| Key::Register(end, "".into()));
            let end = end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
            let rows = store.scan(from.as_ref(), end, READ);
            self.reading =
                rows.get(READ - 1).map(|(last, _)| (Bound::Excluded(last.clone()), upto));
            work += 1;
            for row in rows {
                let (Key::Register(at, key), Row::Register(register)) = row else { continue };
                work += 1 + register.content.bytes() / 1024;
                let Content { value: Some(value), .. } = register.content else { continue };
                let Some(time) = turn(id, view, at, &value) else { continue };
                if time < now {
                    let (db, name) = named(&key, &value);
                    due.push((db, name.into()));
                }
                self.note(at, if time < now { now.saturating_add(GRACE) } else { time });
            }
        }
        (due, true)
    }

    /// Returns the next contiguous token range that may hold expired keys. Clears its tracked
    /// expiry times, which the scan then recomputes.
    fn next_arcs(&mut self, now: i64) -> Option<(Bound<Key>, u64)> {
        let first = self.next + self.earliest[self.next..].iter().position(|time| *time < now)?;
        let due = self.earliest[first..].iter_mut().take_while(|time| **time < now);
        self.next = first + due.map(|time| *time = i64::MAX).count();
        let start = |arc: usize| (arc as u64).wrapping_shl(64 - ARC_BITS);
        let from = Bound::Included(Key::Register(start(first), "".into()));
        Some((from, start(self.next).wrapping_sub(1)))
    }
}

/// Returns the time after which replica `id` should delete an expired value, or `None` if the value
/// never expires or `id` is not one of its replicas.
fn turn(id: Id, view: &View, at: u64, value: &Value) -> Option<i64> {
    let deadline = value.deadline()?;
    let mut replicas = view.old_replicas(at).into_iter().chain(view.new.replicas(at));
    let place = replicas.position(|replica| replica == id)?;
    Some(deadline.saturating_add(GRACE * place as i64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::ring::msg::Copies;
    use chainring_model::ring::{Copied, Floors, Node, Register, Ring};
    use chainring_model::store::MapStore;

    #[test]
    fn due_keys_are_found_after_a_start_and_later_by_their_messages() {
        let (id, mut store) = (Id::from(0), MapStore::default());
        let view = View::stable(1, Ring::of([id]));
        let content = |deadline| Content {
            value: Some(Value::from("v").annotated(deadline, None)),
            ..Content::default()
        };
        let plant = |store: &mut _, key: &str, deadline| {
            let missing = Register::missing(&Floors::default());
            Node::plant(store, &key.into(), Register { content: content(deadline), ..missing });
        };
        for number in 0..3000 {
            plant(&mut store, &number.to_string(), [None, Some(10), Some(90)][number % 3]);
        }
        let deadlines = Deadlines::default();
        let due = |store: &MapStore<_, _>, now| {
            let mut count = 0;
            while let Some(mut receiver) = deadlines.ask(now) {
                deadlines.observe(id, &view, store, None);
                count += receiver.try_recv().expect("the step answers").0.len();
            }
            count
        };
        assert_eq!([10, 11, 12].map(|now| due(&store, now)), [0, 1000, 0]);
        assert!(deadlines.ask(90).is_none(), "nothing is read while nothing is due");
        plant(&mut store, "new", Some(20));
        let (accepted, content) = (Default::default(), content(Some(20)));
        let rows = vec![Copied { key: "new".into(), accepted, voted: true, content }];
        let copies = Message::Copies(Copies { epoch: 1, rows, rest: Vec::new(), then: None });
        deadlines.observe(id, &view, &store, Some(&copies));
        assert_eq!(due(&store, 21), 1);
        assert_eq!(due(&store, 100 + GRACE), 2001, "what is still there is found again");
    }
}
