//! Decisions about a cluster's list of nodes: how two lists merge, whether a node may serve, and
//! whether an operator may remove a node or bypass the coordinators.
//!
//! An unresponsive node may be rebooting or behind a firewall, and its disk may have the only copy
//! of a write. So each decision here relies only on the nodes that answer.
//!
//! | decision | rule |
//! |---|---|
//! | [`merge`] | A removal is final, the newer address wins, and a recorded store id is kept. |
//! | [`standing`] | A removed node stops. An unconfirmed store waits for all other nodes. |
//! | [`against_removal`] | The nodes that answer must hold every acknowledged write. |
//! | [`may_recover`] | Consensus is bypassed only if no majority of the coordinators answers. |
//!
//! Nodes and commands call these functions, and `chainring check roster` model-checks them.

pub(crate) mod numbers;

use crate::{chain, coordinator, ring};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// An entry in a cluster's list of nodes.
pub trait Entry: Clone {
    /// Returns the node's number in the cluster file. Two node lists may use the same number for
    /// different nodes.
    fn number(&self) -> u32;

    /// Returns the id of the node's replica, which no other node has.
    fn replica_id(&self) -> u32;

    /// Returns how often the node's addresses have changed.
    fn moves(&self) -> u32;

    /// Returns whether the identity of the node's store is recorded.
    fn has_store(&self) -> bool;

    /// Copies the addresses and their change counter from another entry for the same node.
    fn copy_addresses(&mut self, from: &Self);

    /// Copies the store's identity from another entry of this node.
    fn copy_store(&mut self, from: &Self);
}

/// Merges the second node list into the first. Each list is a pair of its nodes, sorted by number,
/// and the replica ids of the removed nodes.
pub fn merge<E: Entry>(
    (nodes, removed): (&mut Vec<E>, &mut BTreeSet<u32>),
    (other_nodes, other_removed): (&[E], &BTreeSet<u32>),
) {
    removed.extend(other_removed);
    nodes.retain(|node| !removed.contains(&node.replica_id()));
    for other in other_nodes.iter().filter(|node| !removed.contains(&node.replica_id())) {
        match nodes.binary_search_by_key(&other.number(), E::number) {
            Ok(index) => update(&mut nodes[index], other),
            Err(index) => nodes.insert(index, other.clone()),
        }
    }
}

fn update<E: Entry>(node: &mut E, other: &E) {
    if node.replica_id() != other.replica_id() {
        return;
    }
    if other.moves() > node.moves() {
        node.copy_addresses(other);
    }
    if !node.has_store() {
        node.copy_store(other);
    }
}

/// How the store id that a peer has recorded for this node compares with the node's current store.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Record {
    /// The peer has recorded no store id for this node, or has not answered.
    Missing,
    /// The peer has recorded the node's current store.
    Same,
    /// The peer has recorded an earlier store, which the node has lost.
    Other,
}

impl Record {
    /// Compares the store id that a peer has recorded for this node with the node's own store id.
    pub fn of<S: Eq>(recorded: Option<S>, own: S) -> Self {
        recorded.map_or(Record::Missing, |it| if it == own { Record::Same } else { Record::Other })
    }
}

/// Whether a node may serve.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Standing {
    /// The node may serve requests, and its store needs no further confirmation from peers.
    Serves,
    /// The node waits until these peers have recorded the id of its store.
    Waits(Vec<u32>),
    /// The node stops, because it was removed.
    Removed,
    /// The node stops, because the given peer knows it by a different store id, so its data was
    /// lost.
    LostStore(u32),
}

/// Decides whether a node may serve requests. `peers` has an entry for every other node in the
/// cluster, by node number.
///
/// A store is unconfirmed if it was created automatically because none existed, since it may be
/// replacing a lost store. The node serves only after every peer has recorded the store's id. So
/// any surviving peer can tell a replacement from the node's first store.
pub fn standing(is_removed: bool, is_confirmed: bool, peers: &BTreeMap<u32, Record>) -> Standing {
    if is_removed {
        return Standing::Removed;
    }
    if is_confirmed {
        return Standing::Serves;
    }
    let with = |wanted| peers.keys().copied().filter(move |peer| peers[peer] == wanted);
    if let Some(peer) = with(Record::Other).next() {
        return Standing::LostStore(peer);
    }
    let missing: Vec<_> = with(Record::Missing).collect();
    if missing.is_empty() { Standing::Serves } else { Standing::Waits(missing) }
}

/// A view that determines which replicas hold an acknowledged write.
pub trait Replicated: coordinator::View {
    /// Returns whether `replica` may hold an acknowledged write that no answering replica holds.
    fn may_need(&self, replica: Id, answering: &BTreeSet<Id>) -> bool;
}

impl Replicated for chain::View {
    /// Returns `true` only if no chain member answers, since each member has every write. In that
    /// case even a former member's data may be needed.
    fn may_need(&self, _: Id, answering: &BTreeSet<Id>) -> bool {
        !self.chain.iter().any(|member| answering.contains(member))
    }
}

impl Replicated for ring::View {
    /// Returns whether `replica` is part of an unreachable majority of some replica set in the old
    /// ring, which may be alone in holding a write. Force-removed replicas count as unreachable.
    fn may_need(&self, replica: Id, answering: &BTreeSet<Id>) -> bool {
        let is_absent = |id: &Id| self.lost.contains(id) || !answering.contains(id);
        let mut sets = self.old.tokens.keys().map(|token| self.old.replicas(*token));
        !self.lost.contains(&replica)
            && sets.any(|set| set.contains(&replica) && is_majority(&set, is_absent))
    }
}

/// A reason not to remove a node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Objection {
    /// The node is still running and answers requests.
    Running,
    /// No majority of the coordinators answers, so the view may be out of date.
    NoMajority,
    /// The node's disk may have the last copy of an acknowledged write.
    Needed,
}

/// Returns the reasons why `replace` or `forget` should not remove the node of `replica`.
/// `answering` has the replica and coordinator ids of the reachable nodes that are not removed.
pub fn against_removal(
    view: &impl Replicated,
    replica: Id,
    answering: &BTreeSet<Id>,
) -> Vec<Objection> {
    let objections = [
        answering.contains(&replica).then_some(Objection::Running),
        may_recover(view.coordinators(), answering).then_some(Objection::NoMajority),
        view.may_need(replica, answering).then_some(Objection::Needed),
    ];
    objections.into_iter().flatten().collect()
}

/// Returns whether an operator may replace these coordinators without their consent.
pub fn may_recover(coordinators: &[Id], answering: &BTreeSet<Id>) -> bool {
    !is_majority(coordinators, |id| answering.contains(id))
}

fn is_majority(set: &[Id], counts: impl Fn(&Id) -> bool) -> bool {
    set.iter().filter(|id| counts(id)).count() * 2 > set.len()
}

#[cfg(test)]
mod tests {
    use super::Objection::{Needed, NoMajority, Running};
    use super::Record::{Missing, Other, Same};
    use super::*;

    /// A node number, a replica id, an address with its change counter, and a store id.
    #[derive(Clone, Copy, Debug, PartialEq)]
    struct Node(u32, u32, (char, u32), Option<u8>);

    impl Entry for Node {
        fn number(&self) -> u32 {
            self.0
        }

        fn replica_id(&self) -> u32 {
            self.1
        }

        fn moves(&self) -> u32 {
            self.2.1
        }

        fn has_store(&self) -> bool {
            self.3.is_some()
        }

        fn copy_addresses(&mut self, from: &Self) {
            self.2 = from.2;
        }

        fn copy_store(&mut self, from: &Self) {
            self.3 = from.3;
        }
    }

    fn ids<C: FromIterator<Id>>(numbers: &[usize]) -> C {
        numbers.iter().copied().map(Id::from).collect()
    }

    #[test]
    fn a_removal_in_either_list_is_final() {
        let node = |number| Node(number, number * 10, ('a', 0), None);
        let (mut nodes, mut removed) = (vec![node(1), node(4)], BTreeSet::from([20]));
        merge((&mut nodes, &mut removed), (&[node(2), node(3)], &[10].into()));
        assert_eq!((nodes, removed), (vec![node(3), node(4)], [10, 20].into()));
    }

    #[test]
    fn the_newer_address_and_the_first_store_of_the_same_node_win() {
        for (store, other, expected) in [
            (None, Node(1, 10, ('b', 2), Some(8)), (('b', 2), Some(8))),
            (Some(7), Node(1, 10, ('b', 1), Some(8)), (('a', 1), Some(7))),
            (Some(7), Node(1, 10, ('b', 0), None), (('a', 1), Some(7))),
            (Some(7), Node(1, 10, ('b', 2), Some(8)), (('b', 2), Some(7))),
            (None, Node(1, 10, ('b', 0), Some(8)), (('a', 1), Some(8))),
            (None, Node(1, 11, ('b', 2), Some(8)), (('a', 1), None)),
            (None, Node(1, 9, ('b', 2), Some(8)), (('a', 1), None)),
        ] {
            let mut nodes = vec![Node(1, 10, ('a', 1), store)];
            merge((&mut nodes, &mut BTreeSet::new()), (&[other], &BTreeSet::new()));
            assert_eq!(nodes, [Node(1, 10, expected.0, expected.1)], "{other:?}");
        }
    }

    #[test]
    fn a_new_node_needs_a_number_above_all_others() {
        let node = |number, replica| Node(number, replica, ('a', 0), None);
        let list = (&[node(1, 10), node(5, 50)][..], &BTreeSet::from([20]));
        for (new, reused, overtaken) in [
            (node(1, 10), None, None),
            (node(2, 20), None, None),
            (node(3, 30), Some(3), Some(3)),
            (node(4, 40), None, Some(4)),
            (node(6, 60), None, None),
        ] {
            assert_eq!(numbers::reused(list, 3, &[new]), reused, "{new:?}");
            assert_eq!(numbers::overtaken(list, &[new]), overtaken, "{new:?}");
        }
    }

    #[test]
    fn an_unconfirmed_store_needs_every_peer_and_a_removed_node_stops() {
        assert_eq!(
            [None, Some(0), Some(1), Some(2)].map(|it| Record::of(it, 1)),
            [Missing, Other, Same, Other]
        );
        for (is_removed, is_confirmed, records, expected) in [
            (true, true, [Same, Same], Standing::Removed),
            (false, true, [Missing, Missing], Standing::Serves),
            (true, false, [Other, Missing], Standing::Removed),
            (false, true, [Other, Same], Standing::Serves),
            (false, false, [Missing, Missing], Standing::Waits(vec![2, 3])),
            (false, false, [Other, Other], Standing::LostStore(2)),
            (false, false, [Same, Same], Standing::Serves),
            (false, false, [Same, Missing], Standing::Waits(vec![3])),
            (false, false, [Missing, Other], Standing::LostStore(3)),
        ] {
            let peers = (2..).zip(records).collect();
            assert_eq!(standing(is_removed, is_confirmed, &peers), expected);
        }
    }

    #[test]
    fn a_removal_from_a_chain_needs_a_member_and_most_coordinators() {
        let view = chain::View::new(1, ids(&[1, 2])).decided_by(ids(&[11, 12, 13]));
        let against = |answering| against_removal(&view, Id::from(2), &ids(answering));
        assert_eq!(against(&[1, 11, 13]), []);
        assert_eq!(against(&[1, 2, 11, 12]), [Running]);
        assert_eq!(against(&[1, 11]), [NoMajority]);
        assert_eq!(against(&[3, 11, 13]), [Needed]);
        assert_eq!(against(&[2]), [Running, NoMajority]);
        assert_eq!(against(&[]), [NoMajority, Needed]);
    }

    #[test]
    fn a_ring_needs_a_replica_that_belongs_to_an_absent_majority() {
        let needs = |members: &[usize], copies, lost: &[usize], answering: &[usize]| {
            let ring = ring::Ring::with(ids::<Vec<_>>(members), 8, copies);
            let view = ring::View { lost: ids(lost), ..ring::View::stable(1, ring) };
            view.may_need(Id::from(1), &ids(answering))
        };
        assert!(!needs(&[1, 2, 3], 3, &[], &[2, 3]));
        assert!(needs(&[1, 2, 3, 4, 5], 3, &[], &[3, 4, 5]), "one range is enough");
        assert!(needs(&[1, 2, 3], 3, &[], &[2]));
        assert!(!needs(&[1, 2], 2, &[], &[2]), "each write is on both");
        assert!(!needs(&[1, 2, 3], 5, &[], &[2, 3]), "each write is on two of the three");
        assert!(needs(&[1, 2, 3], 5, &[], &[2]));
        assert!(needs(&[1, 2, 3], 1, &[], &[2, 3]));
        assert!(!needs(&[2, 3, 4], 3, &[], &[2]), "it is outside the ring");
        assert!(!needs(&[1, 2, 3], 3, &[1], &[2]), "it was force-removed");
        assert!(needs(&[1, 2, 3], 3, &[3], &[2, 3]), "the other copy was force-removed");
    }

    #[test]
    fn half_of_the_coordinators_are_no_majority() {
        let coordinators: Vec<_> = ids(&[1, 2, 3, 4]);
        assert!(may_recover(&coordinators, &ids(&[1, 2, 5])));
        assert!(!may_recover(&coordinators, &ids(&[1, 2, 3])));
    }
}
