//! How the answers of nodes become a page of a listing.
//!
//! A page is a stretch of the circle. All members of a view are asked for their registers behind
//! the page's beginning (`node/list.rs`). The page ends where the first of those that have answered
//! ends, and is complete when every range in it has answers of a quorum, in a joint view of its old
//! and of its new replicas: so one of three may be away, and is not waited for. Of each key the
//! highest ballot says whether it is there, if a quorum of its replicas has it. Otherwise an
//! operation may have been given up half-way, and what became of it is open: such a key has to be
//! read. In a joint view that is so also where all of a majority of the old replicas agree: the new
//! ones may go on without what these have accepted.

mod mutants;

use super::place::position;
use super::{Ballot, Listed, View};
use crate::kv::Key;
use crate::mechanism::{Keeps, Mechanism, Mechanisms};
use stateright::actor::Id;
use std::collections::BTreeMap;

/// A place on the circle: a position, and one of the keys there.
pub type At = (u64, Key);

/// What a node has told of a part of the circle.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Page {
    /// In which epoch.
    pub epoch: u64,
    /// The registers.
    pub rows: Vec<Listed>,
    /// How far it has looked; `None` to the end.
    pub upto: Option<At>,
}

/// Keys, each with whether its replicas agree that it is there, or have to be asked; and the one
/// behind which the next page begins.
pub type Found = (Vec<(Key, bool)>, Option<Key>);

/// What the answers come to, if they are enough: answers of members of this view, in its epoch, to
/// the question what comes after a place.
pub fn merge(
    view: &View,
    after: Option<&At>,
    answers: &BTreeMap<Id, Page>,
    limit: usize,
    mechanisms: &impl Mechanisms,
) -> Option<Found> {
    let has = |id: Id| answers.contains_key(&id);
    let is_enough = |at: u64| {
        if !mechanisms.keeps(Mechanism::ListQuorum) {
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
    // Of each key the newest ballot, whether it is there by that, and which replicas have it.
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
        let is_agreed = if !mechanisms.keeps(Mechanism::QuorumJoint) {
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

    /// What a node of this view says that holds these keys with these ballots; deleted ones have
    /// odd ones.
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
            // Where the one behind is one of only two that answer, what they tell is a majority all
            // the same.
            assert_eq!(listed.len(), there.len(), "each once");
            assert_eq!(listed.iter().collect::<BTreeSet<_>>(), there);
        }
    }

    /// A ring of three has gone on to three others, which have taken a write, and neither the
    /// client nor the old ones have heard of it: what these tell is no page.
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

    /// A delete that was given up when one replica had it: the others are a majority, and what they
    /// say of the key is what a client reads. The listing has to ask.
    #[test]
    fn a_key_of_which_replicas_say_different_things_is_asked_for() {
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

    /// Node 3 takes the place of node 0. If it has fetched before the delete came, it and node 2
    /// go on without the delete.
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

    /// One of two replicas has accepted a delete. A third node tells of it, too.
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

    /// Node 0 is the only replica of the positions 11 to 20. Node 1 has the others, and is away.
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
