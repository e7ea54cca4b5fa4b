//! Recovery of the data of a chain's last surviving replica.
//!
//! A chain that has permanently lost a majority of its coordinators gets no more views or leases.
//! Its data is still on the remaining disks, and an operator copies it from one of them to another
//! cluster.
//!
//! Every member has each acknowledged update in its data or log (the property *held*). It may not
//! know which log entries are committed, and there is no head to ask. So all of them are treated as
//! committed, as in a re-bootstrap. The result has every acknowledged write, and perhaps
//! unacknowledged ones.

use super::{PART_ROWS, Replica, State};
use crate::chain::{ActorState, Key, Row};
use crate::coordinator;
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::ops::Bound;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Opens a store and commits its whole log. Returns the resulting state and the number of
    /// entries that were not known to be committed, or `None` if it is not a replica's store.
    ///
    /// Never save the returned state: a member of a chain may not commit entries by itself.
    pub fn rescued(&self, id: Id, store: S) -> Option<(State<S>, u64)> {
        let Some(Row::Committed { index: known, .. }) = store.get(&Key::Committed) else {
            return None;
        };
        let mut out = Out::new(); // discarded
        let ActorState::Replica(mut state) = self.on_start(id, &Some(store), &mut out) else {
            return None;
        };
        self.commit_log(id, &mut state, u64::MAX, &mut out);
        let unsure = state.committed - known;
        Some((state, unsure))
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns all keys of `Table::Plain` with their values, in order. Reads one page at a time.
    pub fn into_pairs(self) -> impl Iterator<Item = (kv::Key, kv::Value)> {
        let (first, end) = (Key::Data("".into()), Key::Views(coordinator::Key::Decided));
        let mut after: Option<Key> = None;
        let parts = std::iter::from_fn(move || {
            let from = after.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let part = self.page(from, Bound::Excluded(&end), PART_ROWS);
            after = Some(part.last()?.0.clone());
            Some(part)
        });
        parts.flatten().filter_map(|(key, row)| match (key, row) {
            (Key::Data(key), Row::Data { value, .. }) => Some((key, value)),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::replica::tests::Ours;
    use crate::chain::{Cursor, Entry, Timeouts, Transfer, View};
    use crate::kv::{Op, OpId};

    /// Returns a store with two keys, and three entries that are not known to be committed.
    fn store() -> Ours {
        let entry = |seq, key: &str, op| {
            let id = OpId { gateway: Id::from(4), incarnation: 1, lane: 0, seq };
            (Key::Log(seq), Row::Entry(Entry { id, key: key.into(), op }))
        };
        let data = |index, key: &str, value: &str| {
            (Key::Data(key.into()), Row::Data { index, value: value.into() })
        };
        let members = (0..3).map(Id::from).collect();
        let mut store = Ours::default();
        Replica::init(&mut store, View::new(5, members).decided_by(vec![Id::from(9)]));
        for (key, row) in [
            (Key::Committed, Row::Committed { index: 3, keys: 2 }),
            data(2, "a", "1"),
            data(3, "b", "x"),
            entry(3, "b", Op::Put("x".into())),
            entry(4, "a", Op::Increment(1)),
            entry(5, "b", Op::Delete),
            entry(6, "c", Op::Put("new".into())),
        ] {
            store.put(key, row);
        }
        store
    }

    fn rescued(id: usize, store: Ours) -> (Vec<(kv::Key, kv::Value)>, u64) {
        let replica = Replica::new(Timeouts::default());
        let (state, unsure) = replica.rescued(Id::from(id), store).expect("it starts");
        let keys = state.keys as usize;
        let pairs: Vec<_> = state.into_pairs().collect();
        assert_eq!(pairs.len(), keys);
        (pairs, unsure)
    }

    fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> Vec<(kv::Key, kv::Value)> {
        pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect()
    }

    #[test]
    fn whatever_a_member_has_received_is_rescued() {
        for id in 0..3 {
            assert_eq!(rescued(id, store()), (pairs([("a", "2"), ("c", "new")]), 3), "{id}");
        }
        let store = Ours::default();
        assert!(Replica::new(Timeouts::default()).rescued(Id::from(0), store).is_none());
    }

    /// A learner that was deleting its old data may have only part of its log left, so the log must
    /// not be replayed.
    #[test]
    fn the_log_of_a_learner_that_was_removing_what_it_held_does_not_count() {
        let mut store = store();
        let transfer = Transfer::Learning { since: 6, place: Cursor::Emptying };
        store.put(Key::Transfer, Row::Transfer(transfer));
        assert_eq!(rescued(3, store), (pairs([("a", "1"), ("b", "x")]), 0));
    }
}
