//! Recovery of a surviving node's data, which an operator copies to another cluster.
//!
//! For its own ranges a node has what it last accepted or copied. The others may have acknowledged
//! newer writes, and its own values may never have been chosen. Data left from ranges that it gave
//! up is older still. So such data is returned only by a node that has left the ring, and has no
//! ranges of its own.

use super::fetch::READ;
use super::{AcceptorState, Node};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::{ActorState, Key, Row, Transfer};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::ops::Bound;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Returns the state in which a node would start from this store, or `None` if it would refuse
    /// to start.
    pub fn rescued(&self, id: Id, store: S) -> Option<AcceptorState<S>> {
        let ActorState::Node(state) = self.on_start(id, &Some(store), &mut Out::new()) else {
            return None;
        };
        Some(state)
    }
}

impl<S: Store<Key, Row>> AcceptorState<S> {
    /// Returns this node's keys with their values, in ring order. Reads one page at a time.
    pub fn into_pairs(self, id: Id) -> impl Iterator<Item = (kv::Key, kv::Value)> {
        let is_member = self.view.members().contains(&id);
        let first = Key::Register(0, "".into());
        let mut after: Option<Key> = None;
        let parts = std::iter::from_fn(move || {
            let from = after.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let mut part = self.store.scan(from, Bound::Unbounded, READ);
            after = Some(part.last()?.0.clone());
            let counts = |at: u64| !is_member || self.holds(id, at);
            part.retain(|(key, _)| matches!(key, Key::Register(at, _) if counts(*at)));
            Some(part)
        });
        parts.flatten().filter_map(|(key, row)| match (key, row) {
            (Key::Register(_, key), Row::Register(register)) => {
                Some((key, register.content.value?))
            }
            _ => None,
        })
    }

    /// Returns whether this node replicates position `at` and is not still waiting to begin
    /// fetching it. Data that predates a fetch may be arbitrarily stale.
    fn holds(&self, id: Id, at: u64) -> bool {
        let is_old = |(upto, transfer): (&u64, &Transfer)| {
            transfer.from <= at && at <= *upto && !transfer.begun
        };
        self.view.replicas(at).contains(&id) && !self.transfers.iter().any(is_old)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Value;
    use crate::ring::place::position;
    use crate::ring::{Ballot, Content, Register, Ring, Timeouts, View};
    use crate::store::MapStore;

    /// A tenth node has left the ring, and still has its old data. All nodes have a tombstone.
    #[test]
    fn a_node_gives_the_keys_of_its_ranges_or_all_where_it_has_none() {
        let ring = Ring::of((0..9).map(Id::from));
        let accepted = Ballot { epoch: 1, n: 1, gateway: Id::from(99), incarnation: 1 };
        let mut store = MapStore::<Key, Row>::default();
        Node::init(&mut store, View::stable(2, ring.clone()));
        let mut keys: Vec<kv::Key> = (0..200).map(|n| format!("{n}").as_str().into()).collect();
        for key in &keys {
            let value = (**key != *b"7").then(|| Value::from("v"));
            let content = Content { version: 1, value, recent: Vec::new() };
            let register = Register { promised: accepted, accepted, voted: true, content };
            Node::plant(&mut store, key, register);
        }
        keys.retain(|key| **key != *b"7");
        keys.sort();
        for id in [0, 9].map(Id::from) {
            let node = Node::new(16, Timeouts::default());
            let state = node.rescued(id, store.clone()).expect("it starts");
            let mut found: Vec<_> = state.into_pairs(id).map(|(key, _)| key).collect();
            found.sort();
            let is_own = |key: &&kv::Key| ring.replicas(position(key)).contains(&id);
            let own: Vec<_> = keys.iter().filter(is_own).cloned().collect();
            assert_eq!(found, if own.is_empty() { keys.clone() } else { own });
        }
    }

    /// A new replica has begun to fetch positions 10 to 20, but not yet 30 to 40.
    #[test]
    fn a_newcomer_does_not_hold_a_span_before_it_has_begun_to_fetch_it() {
        let (id, ring) = (Id::from(2), |members| Ring::of((0..members).map(Id::from)));
        let mut store = MapStore::<Key, Row>::default();
        Node::init(&mut store, View::joint(2, ring(2), ring(3)));
        for (from, upto, begun) in [(10, 20, true), (30, 40, false)] {
            let transfer = Transfer { from, begun, ..Transfer::default() };
            store.put(Key::Transfer(upto), Row::Transfer(transfer));
        }
        let state = Node::new(16, Timeouts::default()).rescued(id, store).expect("it starts");
        let left_out: Vec<_> = (0..50).filter(|at| !state.holds(id, *at)).collect();
        assert_eq!(left_out, Vec::from_iter(30..=40));
    }
}
