//! Tests of a ring's views, and of the choice of the next one.

use super::*;
use crate::coordinator::View as _;
use std::collections::BTreeMap;
use std::sync::Arc;

fn ids(ids: impl IntoIterator<Item = usize>) -> BTreeSet<Id> {
    ids.into_iter().map(Id::from).collect()
}

fn ring(members: impl IntoIterator<Item = usize>) -> Ring {
    Ring::of(ids(members))
}

fn reports<const N: usize>(reports: [(usize, Report); N]) -> BTreeMap<Id, Report> {
    reports.into_iter().map(|(src, report)| (Id::from(src), report)).collect()
}

fn gone(members: impl IntoIterator<Item = usize>) -> (usize, Report) {
    (99, Report::Members { gone: ids(members) })
}

/// Returns the view that these reports lead to, after checking that it is permitted.
fn next<const N: usize>(view: &View, said: [(usize, Report); N]) -> Option<View> {
    let next = view.next(&BTreeSet::new(), &reports(said));
    assert!(next.iter().all(|next| view.permits(next)), "{next:?} after {view:?}");
    next
}

fn members(view: Option<View>) -> Option<(BTreeSet<Id>, BTreeSet<Id>)> {
    view.map(|view| (view.old.members(), view.new.members()))
}

#[test]
fn a_majority_of_the_coordinators_gives_up_who_is_gone() {
    let view = View::stable(1, ring(0..3)).decided_by(ids(50..53).into_iter().collect());
    let vote = |lost| Report::GiveUp { epoch: 1, lost: ids(lost) };
    let (both, one) = (|| vote(vec![1, 2]), || vote(vec![2]));
    assert!(view.heeds(Id::from(50), &both()) && !view.heeds(Id::from(1), &both()));
    assert!(!view.heeds(Id::from(50), &Report::GiveUp { epoch: 2, lost: ids([1]) }));
    let lost = |view: Option<View>| view.map(|view| view.lost).unwrap_or_default();
    let two = [gone([1, 2]), (50, both()), (51, both())];
    assert_eq!(lost(next(&view, two)), ids([1, 2]));
    assert_eq!(lost(next(&view, [gone([1, 2]), (50, both()), (51, one())])), ids([2]));
    for none in [
        [gone([1, 2]), (50, both()), (51, vote(vec![]))],
        [gone([2]), (50, both()), (51, both())],
        [gone([]), (50, both()), (51, both())],
    ] {
        assert_eq!(lost(next(&view, none)), ids([]));
    }
}

/// `can_spare_one` must agree with what the coordinators decide.
#[test]
fn can_spare_one_agrees_with_the_coordinators() {
    for (members, spares) in [(1, false), (2, true), (3, false), (4, true), (5, true)] {
        let view = View::stable(1, ring(0..members));
        assert_eq!(view.can_spare_one(), spares, "of {members}");
        let decided = next(&view, [(0, Report::Leave)]);
        assert_eq!(decided.is_some(), spares, "of {members}");
        assert!(decided.is_none_or(|next| !next.new.has(Id::from(0))));
    }
    // The joining node replaces the leaving node.
    let decided = next(&View::stable(1, ring(0..3)), [(0, Report::Leave), (3, Report::Join)]);
    assert_eq!(members(decided).map(|(_, new)| new), Some(ids([1, 2, 3])));
}

#[test]
fn spans_cover_the_circle_and_agree_with_positions() {
    let view = View::joint(2, ring(0..4), ring(1..5));
    let spans = view.spans();
    assert_eq!(spans.first().map(|span| span.from), Some(0));
    assert_eq!(spans.last().map(|span| span.upto), Some(u64::MAX));
    assert!(spans.windows(2).all(|pair| pair[0].upto + 1 == pair[1].from));
    for span in spans {
        for at in [span.from, span.from + (span.upto - span.from) / 2] {
            assert_eq!(view.old.replicas(at), view.old.replicas(span.upto));
            assert_eq!(view.new.replicas(at), view.new.replicas(span.upto));
            assert_eq!(view.span_end(at), span.upto);
        }
    }
    assert!(view.newcomers().contains(&Id::from(4)));
}

#[test]
fn only_neighbours_that_share_a_ring_follow_each_other() {
    let [a, b, c] = [ring(0..3), ring(1..4), ring(2..5)];
    let joint = |epoch, old: &Ring, new: &Ring| View::joint(epoch, old.clone(), new.clone());
    let stable = |epoch, ring: &Ring| View::stable(epoch, ring.clone());
    let follows = |next: View, last: View, reported| next.may_follow(&last, reported, false);
    assert!(follows(joint(2, &a, &b), stable(1, &a), false));
    assert!(follows(joint(3, &a, &c), joint(2, &a, &b), false));
    assert!(follows(stable(3, &a), joint(2, &a, &b), false));
    assert!(follows(stable(3, &b), joint(2, &a, &b), true));
    assert!(!follows(stable(3, &b), joint(2, &a, &b), false));
    assert!(!follows(stable(2, &b), stable(1, &a), true));
    assert!(!follows(joint(3, &b, &c), joint(2, &a, &b), true));
    assert!(!follows(joint(2, &b, &c), stable(1, &a), true));
    assert!(!follows(joint(3, &a, &b), stable(1, &a), true));
    let given_up = View { lost: ids([0]), ..joint(2, &a, &b) };
    assert!(!follows(given_up.clone(), stable(1, &a), true));
    assert!(given_up.may_follow(&stable(1, &a), false, true));
    assert!(!follows(stable(3, &a), given_up, true), "its operations did not ask all of A");
}

/// For any two consecutive views without a force-removal, each quorum in one shares a node with
/// every quorum in the other, for every position.
#[test]
fn quorums_of_neighbours_intersect() {
    let rings = [ring(0..1), ring(0..3), ring(1..4), ring(0..4), ring([0, 2, 3, 4])];
    let mut views: Vec<_> = Vec::new();
    for epoch in [1, 2] {
        for old in &rings {
            views.extend(rings.iter().map(|new| View::joint(epoch, old.clone(), new.clone())));
        }
    }
    let sets: Vec<BTreeSet<Id>> =
        (0..1_u32 << 5).map(|set| ids((0..5).filter(|member| set & 1 << member != 0))).collect();
    let quorums = |view: &View, at| -> Vec<&BTreeSet<Id>> {
        let is_quorum = |set: &&BTreeSet<Id>| view.is_quorum(at, |id| set.contains(&id));
        sets.iter().filter(is_quorum).collect()
    };
    let mut pairs = 0;
    for last in &views {
        for next in views.iter().filter(|next| next.may_follow(last, true, false)) {
            pairs += 1;
            for at in (0..16).map(|part| part << 60) {
                let (before, after) = (quorums(last, at), quorums(next, at));
                let mut all = before.iter().flat_map(|one| after.iter().map(move |o| (one, o)));
                assert!(all.all(|(one, other)| !one.is_disjoint(other)), "{last:?} {next:?}");
            }
        }
    }
    assert!(pairs > 100, "{pairs}");
}

#[test]
fn a_ring_of_five_loses_two_at_once_and_stabilizes_without_them() {
    let view = View::stable(1, ring(0..5));
    let joint = next(&view, [gone([1, 3])]).expect("a joint view");
    assert_eq!(members(Some(joint.clone())), Some((ids(0..5), ids([0, 2, 4]))));
    assert_eq!(next(&joint, [gone([1, 3])]), None, "newcomers fetch");
    let done = |epoch| Report::Stabilized { epoch };
    assert_eq!(next(&joint, [gone([1, 3]), (0, done(2)), (2, done(2))]), None);
    let all = [gone([1, 3]), (0, done(2)), (2, done(2)), (4, done(2))];
    assert_eq!(next(&joint, all), Some(View::stable(3, ring([0, 2, 4]))));
    assert!(joint.heeds(Id::from(0), &done(2)) && !joint.heeds(Id::from(0), &done(1)));
}

#[test]
fn a_ring_is_not_made_smaller_than_its_replica_sets() {
    let view = View::stable(1, ring(0..3));
    assert_eq!(next(&view, [gone([2])]), None);
    assert_eq!(next(&view, [(2, Report::Leave)]), None);
    let swapped = next(&view, [gone([2]), (3, Report::Join)]);
    assert_eq!(members(swapped), Some((ids(0..3), ids([0, 1, 3]))));
    let four = View::stable(1, ring(0..4));
    assert_eq!(members(next(&four, [gone([1, 2])])), Some((ids(0..4), ids([0, 1, 3]))));
    let two = View::stable(1, ring(0..2));
    assert_eq!(next(&two, [gone([1])]), None);
    assert_eq!(members(next(&two, [(1, Report::Leave)])), Some((ids(0..2), ids([0]))));
    assert_eq!(next(&View::stable(1, ring([0])), [(0, Report::Leave)]), None);
}

/// In a ring of six with five replicas per key, two nodes fail permanently. One failed node must
/// stay in the ring to keep five members, and is assigned ranges that it will never fetch.
#[test]
fn a_newcomer_takes_the_place_of_one_that_will_never_fetch() {
    let view = View::stable(1, Ring { replicas: 5, ..ring(0..6) });
    let joint = next(&view, [gone([1, 2])]).expect("a joint view");
    assert!(joint.new.has(Id::from(1)) && joint.newcomers().contains(&Id::from(1)));
    assert_eq!(joint.without_majority(&ids([1, 2])), []);
    let relieved = next(&joint, [gone([1, 2]), (6, Report::Join)]).expect("a joint view");
    assert_eq!(members(Some(relieved.clone())), Some((ids(0..6), ids([0, 3, 4, 5, 6]))));
    // A second joiner still has to wait.
    assert_eq!(next(&relieved, [gone([1, 2]), (7, Report::Join)]), None);
}

#[test]
fn a_newcomer_waits_where_the_others_can_fetch_and_passes_one_that_was_given_up() {
    let five = |members| Ring { replicas: 5, ..ring(members) };
    let joint = next(&View::stable(1, five(0..5)), [gone([3, 4]), (5, Report::Join)]);
    assert_eq!(next(&joint.expect("a view"), [gone([3, 4]), (6, Report::Join)]), None);
    let reform = (98, Report::Reform { epoch: 1, lost: ids([1]) });
    let reformed = next(&View::stable(1, five(0..6)), [gone([1]), reform]).expect("a view");
    let relieved = next(&reformed, [gone([4]), (1, Report::Join), (6, Report::Join)]);
    assert_eq!(members(relieved).map(|(_, new)| new), Some(ids([0, 2, 3, 5, 6])));
}

#[test]
fn newcomers_come_one_at_a_time_and_leavers_go_after_the_gone() {
    let view = View::stable(1, ring(0..5));
    let joint = next(&view, [(6, Report::Join), (7, Report::Join)]).expect("a joint view");
    assert_eq!(joint.new.members(), ids([0, 1, 2, 3, 4, 6]));
    assert_eq!(next(&joint, [(7, Report::Join)]), None);
    let back = next(&joint, [gone([6])]);
    assert_eq!(back, Some(View::stable(3, ring(0..5))), "the newcomer is gone");
    let said = [gone([4]), (0, Report::Leave), (1, Report::Leave)];
    assert_eq!(members(next(&view, said)).map(|(_, new)| new), Some(ids(0..4)));
    let said = [(0, Report::Leave), (1, Report::Leave)];
    assert_eq!(members(next(&view, said)).map(|(_, new)| new), Some(ids(1..5)));
    // Another member fails during the first change.
    let joint = next(&view, [gone([4])]).expect("a joint view");
    assert_eq!(members(next(&joint, [gone([3, 4])])), Some((ids(0..5), ids(0..3))));
}

#[test]
fn an_operator_gives_up_who_is_gone() {
    let view = View::stable(1, ring(0..3));
    assert_eq!(next(&view, [gone([1, 2])]), None, "the range waits");
    let reform = |epoch, lost| (98, Report::Reform { epoch, lost });
    let reformed = next(&view, [gone([1, 2]), reform(1, ids([0, 1, 2]))]);
    let reformed = reformed.expect("a view of the survivors");
    assert_eq!((reformed.lost.clone(), reformed.new.members()), (ids([1, 2]), ids([0])));
    assert!(reformed.is_quorum(0, |id| id == Id::from(0)) && !reformed.is_stable());
    let fetched = || (0, Report::Stabilized { epoch: 2 });
    let done = next(&reformed, [gone([1, 2]), fetched()]).expect("the survivor has reported");
    assert_eq!(done, View::stable(3, ring([0])));
    let joins = next(&reformed, [gone([1, 2]), fetched(), (4, Report::Join)]);
    assert_eq!(joins, Some(done), "newcomers wait");
    let (operator, stale) = reform(0, ids([1, 2]));
    assert!(!view.heeds(Id::from(operator), &stale));
}

#[test]
fn survivors_fetch_although_no_node_joins_them() {
    let ring = |members| Ring::with(ids(0..members), 1, 5);
    let view = View { lost: ids([3, 4]), ..View::joint(2, ring(5), ring(3)) };
    assert_eq!(view.newcomers(), ids(0..3));
}

/// The ring still waits for a failed node that the operator did not name, so data that only this
/// node holds is not lost.
#[test]
fn an_operator_gives_up_some_of_those_who_are_gone() {
    let view = View::stable(1, ring(0..6));
    let reform = (98, Report::Reform { epoch: 1, lost: ids([1, 2, 5]) });
    let reformed = next(&view, [gone([1, 2, 3, 4]), reform]).expect("a view of the survivors");
    assert_eq!((reformed.lost.clone(), reformed.new.members()), (ids([1, 2]), ids([0, 5])));
    let lives = |id: Id| [0, 5].map(Id::from).contains(&id);
    let spans = reformed.spans();
    let waits = spans.iter().filter(|span| !reformed.is_quorum(span.upto, lives)).count();
    assert!((1..spans.len()).contains(&waits), "{waits} of {}", spans.len());
}

#[test]
fn a_view_is_read_as_it_was_written_and_equal_rings_become_one_in_memory() {
    let read = |old, new| {
        View::from(Written { epoch: 1, old, new, lost: ids([]), coordinators: Vec::new() })
    };
    assert_eq!(read(ring(0..3), ring(1..4)), View::joint(1, ring(0..3), ring(1..4)));
    let stable = read(ring(0..3), ring(0..3));
    assert!(Arc::ptr_eq(&stable.old.tokens, &stable.new.tokens));
}

#[test]
fn a_joint_view_asks_both_rings_and_has_the_node_that_comes_on_probation() {
    let view = View::joint(2, ring(0..3), ring(1..4));
    assert_eq!(view.replicas(0), ids(0..4));
    assert_eq!(view.on_probation(), [Id::from(3)]);
}

#[test]
fn a_node_is_a_replica_if_either_ring_makes_it_one() {
    let view = View::joint(2, ring(0..3), ring(1..4));
    let is_one = |view: &View| [0, 1, 3, 4].map(|id| view.is_replica(7, Id::from(id)));
    assert_eq!(is_one(&view), [true, true, true, false]);
    assert_eq!(is_one(&View::stable(1, ring(0..3))), [true, true, false, false]);
}

#[test]
fn a_node_that_stays_fetches_only_where_its_replica_set_changes_in_size() {
    // Nodes 0 and 1 may have acknowledged a write that node 2 lacks.
    assert_eq!(View::joint(2, ring(0..3), ring([2])).newcomers(), ids([2]));
    assert_eq!(View::joint(2, ring(0..3), ring(1..4)).newcomers(), ids([3]));
}

#[test]
fn a_newcomer_fetches_its_own_spans_and_as_one_where_they_meet_and_have_the_same_replicas() {
    let placed = |tokens: &[(u64, usize)]| {
        let tokens = tokens.iter().map(|(token, id)| (*token, Id::from(*id)));
        Ring { tokens: Arc::new(tokens.collect()), replicas: 1 }
    };
    let old = placed(&[(10, 0), (40, 0), (50, 1), (70, 0)]);
    let new = placed(&[(10, 0), (20, 2), (30, 2), (40, 0), (60, 2), (70, 0)]);
    let fetches = |new| -> Vec<_> {
        let spans = View::joint(2, old.clone(), new).fetches(Id::from(2));
        spans.iter().map(|span| span.from..=span.upto).collect()
    };
    assert_eq!(fetches(new), [11..=30, 41..=50, 51..=60], "from node 0, node 1 and node 0");
    let new = placed(&[(10, 0), (20, 2), (40, 0), (50, 1), (60, 2), (70, 0)]);
    assert_eq!(fetches(new), [11..=20, 51..=60], "both from node 0");
}

/// Returns a ring of four from which node 1 was force-removed. The others have yet to fetch.
fn reformed() -> View {
    View { lost: ids([1]), ..View::joint(2, ring(0..4), ring([0, 2, 3])) }
}

#[test]
fn acceptors_refuse_a_view_of_the_wrong_form() {
    let right = || View { epoch: 3, ..reformed() };
    assert!(reformed().permits(&right()));
    for (wrong, why) in [
        (View { old: ring(0..5), ..right() }, "another old ring"),
        (View { lost: ids([]), ..right() }, "the lost node counts again"),
        (View { new: ring(0..3), ..right() }, "the lost node is in the new ring"),
        (View { new: ring([]), ..right() }, "no node is left"),
        (View { new: Ring { replicas: 2, ..right().new }, ..right() }, "fewer replicas"),
        (right().decided_by(vec![Id::from(50)]), "other coordinators"),
    ] {
        assert!(!reformed().permits(&wrong), "{why}");
    }
}

#[test]
fn a_report_is_heeded_only_from_a_node_that_it_can_be_true_of() {
    let view = View::joint(2, ring(0..3), ring(1..4));
    let heeded = |report| ids((0..5).filter(|src| view.heeds(Id::from(*src), &report)));
    assert_eq!(heeded(Report::Stabilized { epoch: 2 }), ids([3]));
    assert_eq!(heeded(Report::Join), ids([0, 4]));
    assert_eq!(heeded(Report::Leave), ids(0..4));
}

#[test]
fn a_newcomer_that_leaves_goes_at_once_and_takes_no_turn_from_a_member() {
    let joint = View::joint(2, ring(1..5), ring(0..5));
    assert_eq!(next(&joint, [(0, Report::Leave)]), Some(View::stable(3, ring(1..5))));
    let both = next(&joint, [(0, Report::Leave), (1, Report::Leave)]);
    assert_eq!(members(both), Some((ids(1..5), ids(2..5))));
}

#[test]
fn a_node_that_is_gone_or_has_joined_keeps_no_other_from_joining() {
    let said = [gone([3]), (2, Report::Join), (3, Report::Join), (4, Report::Join)];
    let joint = next(&View::stable(1, ring(0..3)), said);
    assert_eq!(members(joint), Some((ids(0..3), ids([0, 1, 2, 4]))));
}

#[test]
fn a_member_that_comes_back_stops_its_removal_unless_another_change_is_under_way() {
    let joint = next(&View::stable(1, ring(0..4)), [gone([3])]).expect("a joint view");
    assert_eq!(next(&joint, [gone([])]), None);
    assert_eq!(next(&joint, [gone([3]), (3, Report::Join)]), None);
    assert_eq!(next(&joint, [gone([]), (3, Report::Leave)]), None);
    assert_eq!(next(&joint, [gone([]), (3, Report::Join)]), Some(View::stable(3, ring(0..4))));

    let replaced = View::joint(2, ring(0..4), ring([0, 1, 2, 4]));
    assert!(!replaced.needs_newcomers());
    assert_eq!(next(&replaced, [gone([]), (3, Report::Join)]), None);
}

#[test]
fn members_that_come_back_are_kept_where_a_range_has_lost_its_majority() {
    let stable = View::stable(1, ring(1..6));
    let joint = next(&stable, [gone([4, 5])]).expect("a joint view");
    assert_eq!(next(&joint, [gone([4]), (4, Report::Join)]), None);
    assert_eq!(next(&joint, [gone([]), (0, Report::Join), (1, Report::Join)]), None);
    assert_eq!(next(&joint, [gone([]), (4, Report::Join)]), Some(View::stable(3, stable.old)));

    let one_back = next(&joint, [gone([5]), (0, Report::Join), (4, Report::Join)]);
    assert_eq!(members(one_back.clone()), Some((ids(1..6), ids(1..5))));
    assert_eq!(next(&joint, [gone([5]), (4, Report::Leave)]), one_back);
}

#[test]
fn a_node_that_was_given_up_fills_no_gap_in_the_new_ring() {
    assert_eq!(next(&reformed(), [gone([1, 2])]), None, "node 2 stays");
    let reform = Report::Reform { epoch: 2, lost: ids([2]) };
    assert!(reformed().heeds(Id::from(98), &reform));
    let again = next(&reformed(), [gone([2]), (98, reform)]);
    assert_eq!(members(again), Some((ids(0..4), ids([0, 3]))), "although node 1 is back");
}

#[test]
fn a_reform_that_names_no_node_that_is_gone_changes_nothing() {
    let reform = (98, Report::Reform { epoch: 1, lost: ids([1]) });
    assert_eq!(next(&View::stable(1, ring(0..3)), [gone([2]), reform]), None);
}

#[test]
fn no_view_follows_where_all_nodes_are_gone() {
    let reform = (98, Report::Reform { epoch: 1, lost: ids(0..3) });
    assert_eq!(next(&View::stable(1, ring(0..3)), [gone(0..3), reform]), None);
    let replaced = View { lost: ids([0]), ..View::joint(2, ring([0]), ring([1])) };
    assert_eq!(next(&replaced, [gone([0, 1])]), None);
}
