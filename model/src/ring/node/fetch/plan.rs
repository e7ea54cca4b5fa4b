//! Decides which rows a new replica keeps in a new view, and which nodes it fetches from.
//!
//! Rows from before a stable view are dropped, since their tombstones may have been purged. Rows
//! from the current rebalancing are kept. If an operator then force-removes most old replicas,
//! those rows may be the last copies of acknowledged writes. So the new replicas of such a span
//! also fetch from each other, and wait for every source.

use crate::coordinator::RECOVERY_GAP;
use crate::ring::place::is_majority;
use crate::ring::{Span, View};
use stateright::actor::Id;
use std::collections::BTreeSet;

/// Returns the nodes from which the token range at position `at` is fetched.
pub(super) fn sources(view: &View, at: u64) -> Vec<Id> {
    if has_lost_majority(view, at) {
        view.replicas(at).into_iter().collect()
    } else {
        view.old_replicas(at)
    }
}

/// Returns whether node `id` has fetched enough, once the sources in `done` have sent all rows.
pub(super) fn is_complete(view: &View, at: u64, id: Id, done: &BTreeSet<Id>) -> bool {
    if has_lost_majority(view, at) {
        return sources(view, at).iter().all(|source| *source == id || done.contains(source));
    }
    // The majority that acknowledged a write may have included force-removed replicas.
    is_majority(&view.old_replicas(at), |source| done.contains(&source))
        && !is_majority(&view.old.replicas(at), |source| !done.contains(&source))
}

/// Returns whether rows that were fetched in `last` are kept in `view`.
///
/// If this node skipped a view, that view may have been stable and purged tombstones. The rows are
/// then kept only if an operator has already given up linearizability, by running `recover` or by
/// force-removing most replicas.
pub(super) fn continues_move(last: &View, view: &View, at: u64) -> bool {
    let epochs = view.epoch - last.epoch;
    let is_recovered = epochs >= RECOVERY_GAP && view.coordinators != last.coordinators;
    view.old == last.old && (epochs == 1 || is_recovered || has_lost_majority(view, at))
}

/// Returns the parts of `span` outside `kept`, which is sorted and has no overlaps.
pub(super) fn subtract(span: Span, kept: &[Span]) -> Vec<Span> {
    let (mut rest, mut from) = (Vec::new(), span.from);
    for part in kept.iter().filter(|part| part.from <= span.upto && span.from <= part.upto) {
        if from < part.from {
            rest.push(Span { from, upto: part.from - 1 });
        }
        if part.upto >= span.upto {
            return rest;
        }
        from = part.upto + 1;
    }
    rest.push(Span { from, ..span });
    rest
}

fn has_lost_majority(view: &View, at: u64) -> bool {
    is_majority(&view.old.replicas(at), |id| view.lost.contains(&id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::Ring;

    fn ids<C: FromIterator<Id>>(numbers: &[usize]) -> C {
        numbers.iter().copied().map(Id::from).collect()
    }

    /// Returns a view that moves every key from the nodes `0..old` to the nodes 7 and 8.
    fn view(epoch: u64, old: usize, lost: &[usize]) -> View {
        let [old, new] = [0..old, 7..9].map(|nodes| Ring::with(nodes.map(Id::from), 1, 5));
        View { lost: ids(lost), ..View::joint(epoch, old, new) }
    }

    #[test]
    fn new_replicas_are_sources_only_if_most_old_ones_are_lost() {
        for (lost, expected) in [(&[0][..], &[1, 2][..]), (&[0, 1], &[2, 7, 8])] {
            assert_eq!(BTreeSet::from_iter(sources(&view(2, 3, lost), 0)), ids(expected));
        }
    }

    #[test]
    fn a_fetch_ends_when_no_surviving_write_can_be_missing() {
        for (old, lost, done, expected) in [
            (3, &[][..], &[0, 1][..], true),
            (4, &[], &[0, 1], false),
            (5, &[0, 1], &[2, 3], false),
            (5, &[0, 1], &[2, 3, 4], true),
            (3, &[0, 1], &[2], false),
            (3, &[0, 1], &[8], false),
            (3, &[0, 1], &[2, 8], true),
        ] {
            let found = is_complete(&view(2, old, lost), 0, Id::from(7), &ids(done));
            assert_eq!(found, expected, "{old} {lost:?} {done:?}");
        }
    }

    #[test]
    fn a_skipped_view_ends_a_move_unless_an_operator_has_used_force() {
        let imposed = |epochs| view(5 + epochs, 3, &[]).decided_by(ids(&[9]));
        for (next, expected) in [
            (view(6, 3, &[]), true),
            (view(7, 3, &[0]), false),
            (view(7, 3, &[0, 1]), true),
            (view(7, 2, &[0, 1]), false),
            (view(5 + RECOVERY_GAP, 3, &[]), false),
            (imposed(RECOVERY_GAP - 1), false),
            (imposed(RECOVERY_GAP), true),
            (imposed(RECOVERY_GAP + 1), true),
        ] {
            assert_eq!(continues_move(&view(5, 3, &[]), &next, 0), expected, "{next:?}");
        }
    }

    #[test]
    fn a_subtraction_leaves_exactly_the_positions_that_are_not_kept() {
        let kept = [(2, 3), (4, 4), (7, 8)].map(|(from, upto)| Span { from, upto });
        for (from, upto) in (0..12).flat_map(|from| (from..12).map(move |upto| (from, upto))) {
            let rest = subtract(Span { from, upto }, &kept);
            assert!(rest.iter().all(|span| span.from <= span.upto), "{rest:?}");
            let expected = (from..=upto).filter(|at| ![2, 3, 4, 7, 8].contains(at));
            assert!(rest.iter().flat_map(|span| span.from..=span.upto).eq(expected), "{rest:?}");
        }
    }
}
