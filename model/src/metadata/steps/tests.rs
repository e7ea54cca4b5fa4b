use super::*;
use crate::metadata::operations::tests::{after, begin, ids, leave, seat};

/// A settled chain 2 in epoch 5, of which two members must stay.
fn group(members: &[usize], coordinators: &[usize]) -> Group {
    Group {
        chain: 2,
        epoch: 5,
        coordinators: ids(coordinators),
        members: ids(members),
        in_view: ids(members),
        least: 2,
        is_settled: true,
        ..Group::default()
    }
}

fn silent(nodes: &[usize], group: Group) -> Group {
    Group { silent: ids(nodes), ..group }
}

fn unsteady(nodes: &[usize], group: Group) -> Group {
    Group { unsteady: ids(nodes), ..group }
}

fn told(group: Group) -> Group {
    Group { is_leaving: true, ..group }
}

/// Begins operations in chain 2. The one with this index is in `stage`.
fn running(goals: &[Goal], (index, stage): (usize, Stage)) -> Operations {
    let updates = (0..).zip(goals).map(|(id, goal)| begin(id, 2, 5, goal.clone()));
    let mut operations = after(&Vec::from_iter(updates));
    operations.running[index].stage = stage;
    operations
}

/// Describes what node 1 does.
fn next(operations: &Operations, group: &Group) -> String {
    let Next { updates, orders } = operations.next_steps(1.into(), group, &[2.into()]);
    let updates = updates.into_iter().map(|update| match update {
        Update::Advance(_, Basis { change: Some(change), .. }, _) => {
            format!("{:?}", Vec::from_iter(change.into_iter().map(usize::from)))
        }
        Update::Advance(_, basis, step) => {
            assert_eq!(basis, group.basis());
            format!("{step:?}")
        }
        other => panic!("{other:?}"),
    });
    Vec::from_iter(orders.iter().map(|order| format!("{order:?}")).chain(updates)).join("; ")
}

#[test]
fn an_order_without_an_operation_is_withdrawn_if_it_holds_up_a_chain() {
    let (two, three) = (|| group(&[1, 2], &[2]), || group(&[1, 2, 3], &[2]));
    let withdraw = "Belong(true)";
    for (group, expected) in [
        (told(two()), withdraw),
        (two(), ""),
        (told(three()), ""),
        (told(silent(&[2, 3], three())), ""),
        (told(group(&[2], &[2])), ""),
        (Group { serves_while_leaving: true, ..told(two()) }, ""),
    ] {
        assert_eq!(next(&Operations::default(), &group), expected, "{group:?}");
    }
    let of = |node| running(&[leave(node)], (0, Stage::Told));
    assert_eq!(next(&of(2), &told(two())), withdraw);
    assert_eq!(next(&of(1), &told(two())), "Enter(Withdrawing)");
}

#[test]
fn a_node_is_told_to_leave_only_if_enough_others_run_and_stay() {
    let four = || group(&[1, 2, 3, 4], &[2]);
    let (tell, refuse) = ("Belong(false)", "Enter(Withdrawing)");
    let learner = Group { in_view: ids(&[1, 2]), ..group(&[2], &[2]) };
    for (goals, group, expected) in [
        (vec![leave(2), leave(1), leave(3)], four(), tell),
        (vec![leave(2), leave(3), leave(1)], four(), refuse),
        (vec![Goal::Stay(2.into()), leave(3), leave(1)], four(), tell),
        (vec![leave(1)], silent(&[2], four()), tell),
        (vec![leave(1)], silent(&[2, 3], four()), refuse),
        (vec![leave(1)], told(four()), "Enter(Told)"),
        (vec![leave(1)], learner, tell),
        (vec![leave(1)], group(&[2], &[2]), tell),
        (vec![leave(1)], Group { chain: 3, ..four() }, ""),
        (vec![leave(1)], Group { epoch: 4, ..four() }, ""),
    ] {
        assert_eq!(next(&running(&goals, (0, Stage::Begun)), &group), expected, "{goals:?}");
    }
    let withdrawing = running(&[leave(2), leave(3), leave(1)], (0, Stage::Withdrawing));
    assert_eq!(next(&withdrawing, &four()), tell);
}

#[test]
fn a_node_that_was_told_leaves_or_takes_the_order_back() {
    for (stage, group, expected) in [
        (Stage::Told, told(silent(&[2, 3], group(&[1, 2, 3], &[1]))), ""),
        (Stage::Told, told(group(&[1, 2], &[2])), "Enter(Withdrawing)"),
        (Stage::Told, told(group(&[2, 3], &[2])), "End(Done)"),
        (Stage::Told, group(&[2, 3], &[2]), "End(Replaced)"),
        (Stage::Withdrawing, told(group(&[2, 3], &[2])), "Belong(true)"),
        (Stage::Withdrawing, group(&[1, 2], &[2]), "Belong(true); End(Needed)"),
    ] {
        assert_eq!(next(&running(&[leave(1)], (0, stage)), &group), expected, "{group:?}");
    }
    let stay = running(&[Goal::Stay(1.into())], (0, Stage::Begun));
    assert_eq!(next(&stay, &group(&[2], &[2])), "Belong(true); End(Done)");
}

#[test]
fn a_role_goes_to_a_running_member_and_the_coordinators_stay_an_odd_number() {
    for (others, group, expected) in [
        (vec![], group(&[2, 3, 4, 5], &[1, 3, 5]), "[2, 3, 5]"),
        (vec![leave(2)], group(&[2, 3, 4, 5], &[1, 3, 5]), "[3, 4, 5]"),
        (vec![], silent(&[2], group(&[2, 3, 4, 5], &[1, 3, 5])), "[3, 4, 5]"),
        (vec![], silent(&[5], group(&[2, 3, 4], &[1, 3, 5])), "[2, 3, 5]"),
        (vec![], silent(&[5], group(&[2, 3], &[1, 3, 5])), "[2, 3, 5]"),
        (vec![], silent(&[5], group(&[3], &[1, 3, 5])), "[1, 3]"),
        (vec![], silent(&[4, 5], group(&[2, 3, 6], &[1, 4, 5])), "[1, 2, 5]"),
        (vec![], silent(&[6, 7], group(&[2, 3, 4], &[1, 2, 3, 6, 7])), "[2, 3, 4, 6, 7]"),
        (vec![], silent(&[5], group(&[2, 3], &[1, 5])), "[1, 2]"),
        (vec![], group(&[3, 5], &[1, 3, 5]), "[1, 3]"),
        (vec![], group(&[3, 4], &[1, 2, 3, 4]), "[2, 3, 4]"),
        (vec![], group(&[3], &[1, 2, 3]), "[1, 3]"),
        (vec![], group(&[3, 5], &[1, 5]), "[5]"),
        (vec![], unsteady(&[4], group(&[3, 5], &[1, 3, 5])), ""),
        (vec![], unsteady(&[4], silent(&[4], group(&[3, 4, 5], &[1, 3, 5]))), ""),
        (vec![], unsteady(&[1, 2, 3], group(&[3], &[1, 2, 3])), "[1, 3]"),
        (vec![], unsteady(&[1, 3, 5], group(&[3, 5], &[1, 3, 5])), "[1, 3]"),
        (vec![], unsteady(&[4], group(&[3, 5], &[1])), "[3]"),
        (vec![], unsteady(&[2], silent(&[4, 5], group(&[2], &[1, 4, 5]))), "[1, 2, 5]"),
        (vec![], unsteady(&[1], silent(&[1], group(&[3, 5], &[1, 3, 5]))), "[1, 3]"),
        (vec![], unsteady(&[3], silent(&[3], group(&[3], &[1]))), ""),
        (vec![seat(&[1, 3, 5], &[])], unsteady(&[1], group(&[3], &[1])), "End(Unfit(Id(1)))"),
        (vec![], group(&[3, 5], &[1]), "[3]"),
        (vec![], silent(&[3], group(&[3], &[1])), "End(NoSuccessor)"),
        (vec![], Group { is_settled: false, ..group(&[3, 5], &[1]) }, ""),
        (vec![seat(&[5], &[5])], group(&[3, 5], &[1]), "[5]"),
        (vec![seat(&[1, 3, 5], &[])], group(&[3, 5], &[1]), "End(Unfit(Id(1)))"),
    ] {
        let operations = running(&[vec![leave(1)], others].concat(), (0, Stage::Told));
        assert_eq!(next(&operations, &told(group.clone())), expected, "{group:?}");
    }
    assert_eq!([0, 1, 2, 3, 4].map(odd), [0, 1, 1, 3, 3]);
}

#[test]
fn coordinators_change_one_at_a_time_and_only_to_nodes_that_are_fit() {
    let all = || group(&[1, 2, 3, 4], &[1, 2, 3]);
    for (goal, group, expected) in [
        (seat(&[1, 2, 3], &[]), silent(&[3], all()), "End(Done)"),
        (seat(&[4], &[4]), all(), "[2, 3, 4]"),
        (seat(&[4], &[4]), silent(&[3], all()), "[1, 2, 4]"),
        (seat(&[1, 2, 3, 4, 5], &[]), all(), "[1, 2, 3, 4]"),
        (seat(&[5], &[]), all(), "[2, 3, 5]"),
        (seat(&[5], &[5]), all(), "End(Unfit(Id(5)))"),
        (seat(&[3], &[3]), group(&[1, 2], &[1, 3]), "[3]"),
        (seat(&[4], &[4]), silent(&[4], all()), "End(Unfit(Id(4)))"),
        (seat(&[4], &[4]), group(&[1, 4], &[2]), ""),
        (seat(&[4], &[4]), unsteady(&[4], silent(&[4], all())), ""),
    ] {
        assert_eq!(next(&running(&[goal], (0, Stage::Begun)), &group), expected, "{group:?}");
    }
}

#[test]
fn an_agreed_change_is_requested_in_its_view_alone() {
    let mut operations = running(&[seat(&[2], &[])], (0, Stage::Begun));
    let first = group(&[1, 2], &[1]);
    let update = operations.next_steps(1.into(), &first, &[]).updates.remove(0);
    operations.apply(&update, &BTreeSet::new());
    assert_eq!(next(&operations, &first), "Coordinators(5, {Id(2)})");
    assert_eq!(next(&operations, &group(&[1, 7], &[7])), "");
    assert_eq!(next(&operations, &Group { epoch: 6, ..first }), "[2]");
}

#[test]
fn an_operation_of_chain_1_ends_once_the_voters_have_followed() {
    let mut operations = after(&[begin(0, 1, 5, leave(1))]);
    operations.running[0].stage = Stage::Told;
    for (coordinator, expected) in [(2, "End(Done)"), (3, "")] {
        let group = Group { chain: 1, ..told(group(&[2, 3], &[coordinator])) };
        assert_eq!(next(&operations, &group), expected);
    }
    let operations = running(&[leave(1)], (0, Stage::Told));
    assert_eq!(next(&operations, &told(group(&[2, 3], &[3]))), "End(Done)");
}

#[test]
fn a_ring_keeps_as_many_members_as_a_key_has_replicas_if_it_has_them() {
    let rings = [(4, false), (4, true), (3, true), (2, true)];
    assert_eq!(rings.map(|(members, spares)| least_of_ring(members, 3, spares)), [4, 3, 3, 1]);
}
