//! The merging of nodes' answers into one page of a key listing.
//!
//! A page is a range of the hash ring. All members are asked for their registers after the page's
//! start (`node/list.rs`). The page ends where the shortest answer ends. It is complete when each
//! span in it has answers from a quorum, so one of three replicas may be down. A key's highest
//! ballot says whether it exists, if a quorum has that ballot. Otherwise a write may have been
//! abandoned halfway, and the key has to be read. In a joint view a majority of the old replicas is
//! not enough for either, because the new replicas may proceed without a write that the old
//! replicas accepted.

mod mutants;

use super::place::position;
use super::{Ballot, Listed, View};
use crate::kv::Key;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use stateright::actor::Id;
use std::collections::BTreeMap;

/// A cursor on the hash ring: a position, and a key to break ties between hash collisions.
pub type At = (u64, Key);

/// One node's answer to a scan.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Page {
    /// The node's epoch.
    pub epoch: u64,
    /// The node's registers, in ring order.
    pub rows: Vec<Listed>,
    /// The last register scanned, or `None` if the scan reached the end of the ring.
    pub upto: Option<At>,
}

/// A merged page, and the key after which the next page begins. Each key's flag is true if a quorum
/// agrees that it exists, and false if it has to be read.
pub type Found = (Vec<(Key, bool)>, Option<Key>);

/// Merges answers into a page of up to `limit` keys, or returns `None` while a quorum is missing.
/// The answers must come from members of `view`, in its epoch, for a scan from `after`.
pub fn merge(
    view: &View,
    after: Option<&At>,
    answers: &BTreeMap<Id, Page>,
    limit: usize,
    mechanisms: &impl Mechanisms,
) -> Option<Found> {
    let has = |id: Id| answers.contains_key(&id);
    let is_enough = |at: u64| {
        if !mechanisms.keeps(Rule::ListQuorum) {
            return mutants::has_any_replica(view, at, has);
        }
        view.is_quorum(at, has)
    };
    let end = answers.values().filter_map(|page| page.upto.as_ref()).min();
    let is_covered = view.spans().into_iter().all(|span| {
        after.is_some_and(|(at, _)| span.upto < *at)
            || end.is_some_and(|(at, _)| span.from > *at)
            || is_enough(span.upto)
    });
    if !is_covered {
        return None;
    }
    // For each key: its highest ballot, whether the key exists at that ballot, and the replicas
    // that report that ballot.
    let mut newest: BTreeMap<At, (Ballot, bool, Vec<Id>)> = BTreeMap::new();
    for (id, page) in answers {
        for Listed { key, accepted, is_live } in &page.rows {
            let cursor = (position(key), key.clone());
            let is_past = end.is_some_and(|end| cursor > *end);
            if is_past || !view.old_replicas(cursor.0).contains(id) {
                continue;
            }
            let (ballot, live, holders) = newest.entry(cursor).or_default();
            if *accepted > *ballot || holders.is_empty() {
                (*ballot, *live, *holders) = (*accepted, *is_live, vec![*id]);
            } else if *accepted == *ballot {
                holders.push(*id);
            }
        }
    }
    let found = newest.into_iter().filter_map(|((at, key), (_, is_live, holders))| {
        let is_agreed = if !mechanisms.keeps(Rule::QuorumJoint) {
            mutants::is_majority_of_old_ring(view, at, &holders)
        } else {
            view.is_quorum(at, |id| holders.contains(&id))
        };
        (is_live || !is_agreed).then_some((key, is_agreed))
    });
    let mut keys: Vec<_> = found.collect();
    let end = end.map(|(_, key)| key.clone());
    if keys.len() <= limit {
        return Some((keys, end));
    }
    keys.truncate(limit);
    let last = keys.last().map(|(key, _)| key.clone());
    Some((keys, last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mechanism::Intact;
    use crate::ring::Ring;
    use std::collections::BTreeSet;
    use std::sync::Arc;

    fn ballot(n: u64) -> Ballot {
        Ballot { epoch: 1, n, gateway: Id::from(50), incarnation: 1 }
    }

    /// Returns the answer of a node that holds these keys and ballots. Odd ballots are deletes.
    fn page(
        view: &View,
        id: Id,
        held: &BTreeMap<At, u64>,
        after: Option<&At>,
        limit: usize,
    ) -> Page {
        let own = held.iter().filter(|((at, _), _)| view.old_replicas(*at).contains(&id));
        let mut rest = own.filter(|(at, _)| after.is_none_or(|after| *at > after)).peekable();
        let (mut rows, mut upto) = (Vec::new(), None);
        while let Some((at, n)) = rest.next() {
            rows.push(Listed { key: at.1.clone(), accepted: ballot(*n), is_live: n % 2 == 0 });
            if rows.len() == limit {
                upto = rest.peek().is_some().then(|| at.clone());
                break;
            }
        }
        Page { epoch: 1, rows, upto }
    }

    #[test]
    fn every_live_key_is_listed_once_with_any_one_node_away_and_behind() {
        let ids = || (0..7).map(Id::from);
        let view = View::stable(1, Ring::with(ids(), 8, 3));
        let keys = (0..500).map(|n| Key::from(format!("key:{n}").as_str()));
        let newest: BTreeMap<At, u64> =
            keys.enumerate().map(|(n, key)| ((position(&key), key), 2 + n as u64 % 4)).collect();
        // One node has missed the last writes, and still holds what was deleted.
        let older: BTreeMap<At, u64> = newest.keys().map(|at| (at.clone(), 0)).collect();
        let there: BTreeSet<&Key> =
            newest.iter().filter(|(_, n)| **n % 2 == 0).map(|((_, key), _)| key).collect();
        for away in ids() {
            let behind = Id::from((usize::from(away) + 1) % 7);
            let (mut after, mut listed) = (None, Vec::new());
            assert_eq!(
                merge(&view, None, &BTreeMap::new(), 30, &Intact),
                None,
                "no node has answered"
            );
            loop {
                let mut answers = BTreeMap::new();
                for id in ids().filter(|id| *id != away && *id != behind) {
                    answers.insert(id, page(&view, id, &newest, after.as_ref(), 20));
                }
                answers.insert(behind, page(&view, behind, &older, after.as_ref(), 20));
                let merged = merge(&view, after.as_ref(), &answers, 30, &Intact);
                let (keys, next) = merged.expect("one may be away");
                assert!(keys.len() <= 30);
                let is_there = |(key, is_agreed): &(Key, bool)| *is_agreed || there.contains(key);
                listed.extend(keys.into_iter().filter(is_there).map(|(key, _)| key));
                match next {
                    Some(key) => after = Some((position(&key), key)),
                    None => break,
                }
            }
            // Two answers are a majority even if one comes from the node that is behind.
            assert_eq!(listed.len(), there.len(), "each once");
            assert_eq!(listed.iter().collect::<BTreeSet<_>>(), there);
        }
    }

    /// The ring has moved to three other nodes, which have accepted a write. Neither the client nor
    /// the old nodes know that, so the old nodes' answers alone must not complete a page.
    #[test]
    fn old_replicas_that_have_not_heard_of_the_next_ring_are_not_enough() {
        let ring = |ids: std::ops::Range<usize>| Ring::with(ids.map(Id::from), 8, 3);
        let view = View::joint(1, ring(0..3), ring(3..6));
        let nothing = BTreeMap::new();
        let answer = |id: usize| (Id::from(id), page(&view, Id::from(id), &nothing, None, 20));
        let merged = |ids: &[usize]| {
            merge(&view, None, &ids.iter().map(|id| answer(*id)).collect(), 30, &Intact)
        };
        assert_eq!(merged(&[0, 1, 2]), None, "they may be behind");
        assert_eq!(merged(&[0, 3, 4, 5]), None, "one of the old ones may be behind");
        assert_eq!(merged(&[0, 1, 3]), None, "one of the new ones may be the only one behind");
        assert_eq!(merged(&[0, 1, 3, 4]), Some((Vec::new(), None)));
    }

    /// A delete was abandoned after reaching one replica. The other two are a majority, from which
    /// a client may still read the key. So the listing has to read it too.
    #[test]
    fn a_key_on_which_replicas_disagree_has_to_be_read() {
        let view = View::stable(1, Ring::with((0..3).map(Id::from), 8, 3));
        let key = Key::from("k");
        let held = |n| BTreeMap::from([((position(&key), key.clone()), n)]);
        let merged = |ballots: &[u64]| {
            let ids = (0..3).map(Id::from);
            let answers = ids.zip(ballots).map(|(id, n)| (id, page(&view, id, &held(*n), None, 9)));
            merge(&view, None, &answers.collect(), 30, &Intact).unwrap().0
        };
        assert_eq!(merged(&[2, 2, 2]), [(key.clone(), true)]);
        assert_eq!(merged(&[3, 2, 2]), [(key.clone(), false)]);
        assert_eq!(merged(&[4, 2]), [(key.clone(), false)]);
        assert_eq!(merged(&[3, 3, 2]), [], "it is deleted");
        assert_eq!(merged(&[2, 3, 3]), [], "whichever replica has missed the delete");
    }

    /// Node 3 replaces node 0. If node 3 fetched the key before the delete arrived, nodes 2 and 3
    /// form a new majority that lacks the delete.
    #[test]
    fn in_a_joint_view_agreement_takes_a_majority_of_the_new_replicas_too() {
        let ring = |ids: std::ops::Range<usize>| Ring::with(ids.map(Id::from), 8, 3);
        let view = View::joint(1, ring(0..3), ring(1..4));
        let merged = |ballots: [u64; 3]| {
            let held = |n| BTreeMap::from([((position(b"k"), "k".into()), n)]);
            let ids = (0..3).map(Id::from);
            let answers = ids.zip(ballots).map(|(id, n)| (id, page(&view, id, &held(n), None, 9)));
            merge(&view, None, &answers.collect(), 30, &Intact).unwrap().0
        };
        assert_eq!(merged([3, 3, 2]), [("k".into(), false)]);
        assert_eq!(merged([2, 3, 3]), [], "it is deleted");
    }

    /// One of two replicas has accepted a delete. A node outside the ring reports it too.
    #[test]
    fn agreement_takes_more_than_half_of_the_replicas_and_no_other_node_counts() {
        let view = View::stable(1, Ring::with((0..2).map(Id::from), 8, 3));
        let answers = [(0, 2), (1, 3), (2, 3)].map(|(id, n)| {
            let held = BTreeMap::from([((position(b"k"), "k".into()), n)]);
            (Id::from(id), page(&view, Id::from(0), &held, None, 9))
        });
        let merged = merge(&view, None, &answers.into(), 30, &Intact);
        assert_eq!(merged, Some((vec![("k".into(), false)], None)));
    }

    /// Node 0 is the only replica of the positions 11 to 20. Node 1 has all other positions, and is
    /// down.
    #[test]
    fn a_page_needs_quorums_of_exactly_the_spans_that_it_touches() {
        let tokens = Arc::new([(10, Id::from(1)), (20, Id::from(0))].into());
        let view = View::stable(1, Ring { tokens, replicas: 1 });
        let is_complete = |first, last| {
            let page = Page { epoch: 1, rows: Vec::new(), upto: Some((last, "z".into())) };
            let answers = BTreeMap::from([(Id::from(0), page)]);
            merge(&view, Some(&(first, "a".into())), &answers, 30, &Intact).is_some()
        };
        assert!(is_complete(11, 20));
        assert!(!is_complete(10, 20));
        assert!(!is_complete(11, 21));
    }

    #[test]
    fn a_page_with_too_many_keys_is_cut_and_the_next_one_begins_there() {
        let id = Id::from(0);
        let view = View::stable(1, Ring::with([id], 8, 3));
        let held = ["a", "b", "c"].map(Key::from).map(|key| ((position(&key), key), 2));
        let held = BTreeMap::from(held);
        let keys: Vec<_> = held.keys().map(|(_, key)| (key.clone(), true)).collect();
        let answers = BTreeMap::from([(id, page(&view, id, &held, None, 9))]);
        let merged = |limit| merge(&view, None, &answers, limit, &Intact);
        assert_eq!(merged(2), Some((keys[..2].to_vec(), Some(keys[1].0.clone()))));
        assert_eq!(merged(3), Some((keys, None)));
    }
}
