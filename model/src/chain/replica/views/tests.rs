use super::*;
use crate::chain::Cursor;
use crate::chain::Term;
use crate::chain::replica::tests::*;

/// Returns the view that re-bootstraps the chain from replica 1.
fn begun(epoch: u64) -> View {
    View { allowed: Some(0), ..view(epoch, &[1], None) }
}

/// A removed member re-bootstraps the chain. It commits its log, moves its log index far beyond the
/// lost history, retains no old entries, and accepts no writes until it has a lease.
#[test]
fn a_history_that_begins_anew_shares_no_index_with_the_lost_one() {
    let replica = retaining(8).alone_with_lease();
    let mut removed = started(replica, 1, view(5, &[0, 1], None), history(3, [3, 4]));
    for next in [view(6, &[0], None), view(7, &[0], Some((2, 7)))] {
        removed.installs(next);
        assert!(removed.knows().is_whole() && removed.knows().committed == 3, "it keeps all");
    }
    removed.installs(begun(8));
    let (state, first) = (removed.knows(), 8 << 40);
    assert_eq!((state.committed, state.keys, state.last()), (first, 1, first));
    assert_eq!((removed.log(), state.retained, state.held.bytes), (vec![], first + 1, 0));
    assert!(removed.ignores(GATEWAY, request(entry(5))), "it has no lease yet");
    removed.gets_grant_of(COORDINATOR);
    removed.writes(entry(5));
    removed.installs(View { learner: Some((Id::from(2), 9)), ..begun(9) });
    assert_eq!(removed.log(), [first + 1], "the history begins once");
}

#[test]
fn a_replica_without_coordinators_has_no_heartbeats() {
    let fixed = View { coordinators: Vec::new(), ..view(5, &[0], None) };
    assert_eq!(started(replica(), 0, fixed, []).timer(&Timer::Heartbeat), None);
}

#[test]
fn a_history_of_any_epoch_begins_at_an_index_that_learners_believe() {
    let mut removed = started(replica(), 1, view(5, &[0], None), []);
    removed.installs(begun(1 << 30));
    assert!(removed.knows().committed < u64::MAX / 2);
}

#[test]
fn a_replica_commits_nothing_when_another_one_begins_the_chain_anew() {
    let mut removed = started(replica(), 2, view(5, &[0], None), history(3, [4]));
    removed.installs(begun(6));
    assert_eq!((removed.knows().committed, removed.log()), (3, vec![4]));
}

#[test]
fn a_learner_that_finds_itself_the_only_member_goes_on_with_its_history() {
    let rows = history(3, [3]).into_iter().chain([learning(Cursor::Done)]);
    let mut learner = started(retaining(8), 1, view(5, &[0], Some((1, 5))), rows);
    learner.installs(view(7, &[1], None));
    assert_eq!((learner.knows().committed, learner.log()), (3, vec![3]));
    assert!(learner.knows().is_whole());
    assert_eq!((learner.saved(Key::Transfer), learner.timer(&Timer::Learn)), (None, None));
}

/// A removed replica forwards an operator's re-bootstrap request to the coordinators only if the
/// request names the replica's current epoch and the replica's data is complete.
#[test]
fn an_operators_word_is_passed_on_from_a_whole_copy_alone() {
    for (own, place, epoch, is_told) in [
        (1, None, 6, true),
        (1, None, 5, false),
        (1, Some(Cursor::After(None)), 6, false),
        (1, Some(Cursor::Resuming), 6, true),
        (0, None, 6, false),
        (2, Some(Cursor::Resuming), 6, true),
        (2, Some(Cursor::After(None)), 6, false),
    ] {
        let rows = place.clone().map(learning);
        let mut asked = started(replica(), own, view(6, &[0], Some((2, 6))), rows);
        let report = report(Report::BeginAnew { epoch });
        let told =
            asked.hears(STRANGER, Message::Rebootstrap(epoch)).contains(&(COORDINATOR, report));
        assert_eq!(told, is_told, "{own} {place:?} {epoch}");
    }
}

#[test]
fn a_head_sends_its_window_to_a_new_successor_at_once() {
    let mut head = started(replica(), 0, view(5, &[0, 1, 2], None), []);
    head.gets_grant_of(COORDINATOR);
    head.writes(entry(1));
    let term = Term { epoch: 6, last: 1, ..TERM };
    assert_eq!(
        head.installs(view(6, &[0, 2], None)),
        [(2, update(term, 1)), (2, durable(term, 1))]
    );
}

#[test]
fn a_tail_is_in_doubt_after_an_install_exactly_if_another_replica_was_the_last() {
    for (before, row, is_in_doubt) in [
        (view(5, &[0, 1, 2], None), None, true),
        (view(5, &[0, 1], Some((2, 5))), Some(HANDED_OVER), true),
        (view(5, &[0, 1], Some((2, 5))), None, false),
    ] {
        let mut member = started(replica(), 1, before.clone(), row);
        member.hears(0, update(TERM, 1));
        member.installs(view(6, &[0, 1], None));
        assert_eq!(member.knows().is_in_doubt(), is_in_doubt, "{before:?}");
    }
}

#[test]
fn a_handover_lasts_as_long_as_its_teaching() {
    for (learner, lasts) in [(Some((2, 5)), true), (Some((2, 7)), false), (None, false)] {
        let mut tail = started(replica(), 1, view(5, &[0, 1], Some((2, 5))), [HANDED_OVER]);
        tail.installs(view(7, &[1], learner));
        assert_eq!(tail.saved(Key::Transfer).is_some(), lasts, "{learner:?}");
    }
}

#[test]
fn what_was_retained_for_a_learner_that_is_gone_goes_a_part_at_a_time() {
    let mut tail = started(replica().parts(2), 0, view(5, &[0], Some((1, 5))), history(5, 1..=5));
    tail.gets_grant_of(COORDINATOR);
    tail.installs(view(6, &[0], None));
    assert_eq!(tail.log(), [3, 4, 5]);
    for left in [&[5][..], &[]] {
        tail.fires(Timer::Heartbeat);
        assert_eq!(tail.log(), left);
    }
}

#[test]
fn a_member_removes_the_tombstones_that_its_scan_has_left() {
    let rows = [tombstone("a", 1), tombstone("b", 1)];
    let mut member = started(replica().parts(1), 0, view(5, &[0], None), rows.clone());
    member.fires(Timer::Heartbeat);
    assert_eq!(rows.map(|(key, _)| member.saved(key)), [None, None]);
}

#[test]
fn members_and_learners_send_heartbeats_again_and_again_and_save_nothing_for_it() {
    for (own, retained, log) in [(0, 0, None), (0, 1, Some(1)), (2, 0, None)] {
        let mut idle =
            started(retaining(retained), own, view(5, &[0, 1], Some((2, 5))), history(1, log));
        idle.disk = None;
        for n in [2, 3] {
            let heartbeat = coordinator::msg::Heartbeat { boot: 1, n, epoch: 5 };
            let heartbeat = Message::Views(coordinator::Msg::Heartbeat(heartbeat));
            assert_eq!(idle.fires(Timer::Heartbeat), [(COORDINATOR, heartbeat)]);
        }
        assert!(idle.disk.is_none());
    }
}

#[test]
fn a_removed_member_asks_for_views_and_to_join_at_once_and_again() {
    let mut removed = started(replica(), 1, view(5, &[0, 1], None), []);
    let ask = Message::Views(coordinator::Msg::Ask(Ask { epoch: 6 }));
    let asks = [(COORDINATOR, ask), (COORDINATOR, report(Report::Join))];
    assert_eq!(removed.installs(view(6, &[0], None)), asks);
    assert_eq!(removed.fires(Timer::Heartbeat), asks);
}

/// Removal cancels a member's lease timers, so a lease from a late grant would never expire.
#[test]
fn a_late_grant_gives_a_removed_member_no_lease() {
    let mut removed = started(replica(), 1, view(5, &[0, 1], None), []);
    removed.installs(view(6, &[0], None));
    assert_eq!(removed.timer(&Timer::Lapse(0)), None);
    removed.gets_grant_of(COORDINATOR);
    assert!(!removed.knows().lease.is_live());
}

#[test]
fn a_lease_takes_the_grants_of_most_coordinators() {
    let view = view(5, &[0], None).decided_by([9, 10, 11].map(Id::from).into());
    let mut member = started(replica(), 0, view, []);
    member.gets_grant_of(9);
    assert!(!member.knows().lease.is_live());
    member.gets_grant_of(11);
    assert!(member.knows().lease.is_live());
}

#[test]
fn a_view_counts_from_an_old_or_a_new_coordinator_and_a_grant_from_a_current_one() {
    let mut member = started(replica(), 0, view(5, &[0, 1], None), []);
    let view = view(6, &[0, 1], None).decided_by(vec![Id::from(8)]);
    let install = Message::Views(coordinator::Msg::Install(Install { view }));
    let ignored = [COORDINATOR, 8, STRANGER].map(|src| member.ignores(src, install.clone()));
    assert_eq!(ignored, [false, false, true]);
    member.gets_grant_of(8);
    assert!(!member.knows().lease.is_live());
}
