//! Which keys of a node's replica are due, so that they are deleted although nobody reads them.
//!
//! The store has no index of deadlines. The circle is cut into [`ARCS`] equal arcs, and the node
//! remembers the earliest deadline in each, from the messages that bring registers. When that has
//! passed, it reads the arc, which also tells the next deadline there. After a start it reads all
//! arcs once. These are hints: a wrong one costs time, and changes no answer.

use crate::node::ring::machine::named;
use chainring_model::kv::{self, Value};
use chainring_model::ring::place::position;
use chainring_model::ring::{Content, Key, Msg, Row, View};
use chainring_model::store::Store;
use stateright::actor::Id;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

const ARC_BITS: u32 = 16;

const ARCS: usize = 1 << ARC_BITS;

/// For how many milliseconds each replica of a key leaves the delete to the one before it, so that
/// they do not compete. A delete that has failed is tried again after as long.
const GRACE: i64 = 5_000;

/// How many registers are read at a time.
const READ: usize = 16;

/// How much is read in one step of the replica. A register counts 1, and 1 for each KiB, and so
/// does the start of a read.
const WORK: usize = 1024;

/// Due keys with their databases, and whether further arcs are due.
type Found = (Vec<(u8, kv::Key)>, bool);

/// The earliest deadlines in a replica's store. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deadlines(Arc<Mutex<Arcs>>);

#[derive(Debug, Default)]
struct Arcs {
    /// The time at which each arc is to be read. Empty until the first search.
    earliest: Vec<i64>,
    /// No arc is to be read before this.
    first: i64,
    /// The arc with which the search goes on.
    next: usize,
    /// The unread rest of the current arcs: a lower bound on keys, and the last position.
    reading: Option<(Bound<Key>, u64)>,
    /// The pending search: its time, and the channel for the keys that are due by then.
    question: Option<(i64, oneshot::Sender<Found>)>,
}

/// Returns the registers with a deadline that a message brings to a replica.
pub(super) fn brought(msg: &Msg) -> impl Iterator<Item = (&kv::Key, i64)> {
    let (accepted, copies) = match msg {
        Msg::Accept(accept) => (Some((&accept.key, &accept.content)), &[][..]),
        Msg::Rows(fetched) => (None, &fetched.rows[..]),
        Msg::Copies(repaired) => (None, &repaired.rows[..]),
        _ => (None, &[][..]),
    };
    let all = accepted.into_iter().chain(copies.iter().map(|copy| (&copy.key, &copy.content)));
    all.filter_map(|(key, content)| Some((key, content.value.as_ref()?.deadline()?)))
}

impl Deadlines {
    /// Asks for keys that are due by `now`, if there may be any. The replica's next step answers.
    pub(crate) fn ask(&self, now: i64) -> Option<oneshot::Receiver<Found>> {
        let mut arcs = self.arcs();
        if arcs.earliest.is_empty() {
            (arcs.earliest, arcs.first) = (vec![i64::MIN; ARCS], i64::MIN);
        }
        (arcs.first < now).then(|| {
            let (tell, told) = oneshot::channel();
            arcs.question = Some((now, tell));
            told
        })
    }

    /// Notes the deadlines in the message that replica `id` has handled, and answers a pending
    /// search.
    pub(super) fn observe(
        &self,
        id: Id,
        view: &View,
        store: &impl Store<Key, Row>,
        msg: Option<&Msg>,
    ) {
        let mut arcs = self.arcs();
        for (key, deadline) in msg.into_iter().flat_map(brought) {
            arcs.note(position(key), deadline);
        }
        if let Some((now, tell)) = arcs.question.take() {
            // If nobody waits any more, the keys are found again after the grace.
            let _ = tell.send(arcs.search(id, view, store, now));
        }
    }

    fn arcs(&self) -> MutexGuard<'_, Arcs> {
        // A panic in here is the store's, and ends the node.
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

    /// Returns the next adjacent arcs that are due, and forgets their deadlines until they are
    /// read.
    fn next_arcs(&mut self, now: i64) -> Option<(Bound<Key>, u64)> {
        let first = self.next + self.earliest[self.next..].iter().position(|time| *time < now)?;
        let due = self.earliest[first..].iter_mut().take_while(|time| **time < now);
        self.next = first + due.map(|time| *time = i64::MAX).count();
        let start = |arc: usize| (arc as u64).wrapping_shl(64 - ARC_BITS);
        let from = Bound::Included(Key::Register(start(first), "".into()));
        Some((from, start(self.next).wrapping_sub(1)))
    }
}

/// Returns the time after which this replica is to delete a value, if ever.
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
            while let Some(mut told) = deadlines.ask(now) {
                deadlines.observe(id, &view, store, None);
                count += told.try_recv().expect("the step answers").0.len();
            }
            count
        };
        assert_eq!([10, 11, 12].map(|now| due(&store, now)), [0, 1000, 0]);
        assert!(deadlines.ask(90).is_none(), "nothing is read while nothing is due");
        plant(&mut store, "new", Some(20));
        let (accepted, content) = (Default::default(), content(Some(20)));
        let rows = vec![Copied { key: "new".into(), accepted, voted: true, content }];
        let copies = Msg::Copies(Copies { epoch: 1, rows, rest: Vec::new(), then: None });
        deadlines.observe(id, &view, &store, Some(&copies));
        assert_eq!(due(&store, 21), 1);
        assert_eq!(due(&store, 100 + GRACE), 2001, "what is still there is found again");
    }
}
