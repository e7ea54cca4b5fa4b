//! Tests of reports, suspicions, rejoin delays and automatic force-removal.

use super::*;
use crate::chain::{Report, View as Chain};
use crate::coordinator::MsgOf;
use crate::coordinator::msg::{Install, Prepare};
use crate::coordinator::tests::*;
use crate::ring;
use crate::store::MapStore;
use crate::tests::Solo;

/// Returns the notice of coordinator `by` in epoch 1 that it does not hear `member`.
fn unheard(member: usize, by: usize, beside: usize, n: u64) -> MsgOf<Chain> {
    let [member, by, beside] = [member, by, beside].map(Id::from);
    Msg::Unheard(Unheard { member, by, beside: Some(beside), epoch: 1, n })
}

/// Returns coordinator 0, on the head's node, after its first notice that the removed tail is
/// silent.
fn missing_the_tail() -> One {
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default()).beside(HEAD.into());
    let mut this = solo(coordinator, 0, view(0, &ALL));
    this.hears(1, install(view(1, &[HEAD, MIDDLE])));
    assert_eq!(this.fires(suspect(TAIL)), to_others(unheard(TAIL, 0, HEAD, 0)));
    this
}

#[test]
fn a_later_coordinator_leaves_a_report_to_the_first_one_for_a_while() {
    let mut this = coordinator(1, &ALL);
    grants(&mut this, HEAD, 1);
    assert!(this.ignores(HEAD, Msg::Report(Report::Silent { epoch: 0 })), "it is out of date");
    assert_eq!(this.hears(NEWCOMER, JOIN), []);
    assert!(drives(&this));
    assert!(this.ignores(NEWCOMER, JOIN), "a repeated report does not put the proposal off");
}

#[test]
fn a_learner_is_proposed_only_once_a_member_is_heard() {
    let mut this = coordinator(0, &ALL);
    assert_eq!(this.hears(NEWCOMER, JOIN), []);
    assert_eq!(this.timer(&Timer::Drive), None);
    grants(&mut this, TAIL, 1);
    assert_eq!(this.fires(Timer::Drive), to_others(prepare(ballot(1, 0), view(1, &ALL))));
}

#[test]
fn a_suspected_member_is_no_source_for_a_learner() {
    let mut this = coordinator(0, &ALL);
    this.actor = this.actor.copies(3);
    grants(&mut this, TAIL, 1);
    this.fires(suspect(TAIL));
    assert_eq!(this.hears(NEWCOMER, JOIN), []);
}

#[test]
fn a_ballot_that_has_backed_off_is_repeated_soon_when_a_suspect_returns() {
    let mut this = coordinator(0, &ALL);
    assert!(grants(&mut this, HEAD, 1) && grants(&mut this, TAIL, 1));
    this.fires(suspect(TAIL));
    (0..20).for_each(|_| drop(this.fires(Timer::Drive)));
    assert!(grants(&mut this, HEAD, 2) && !drives(&this));
    assert!(grants(&mut this, TAIL, 2) && drives(&this));
}

#[test]
fn a_report_that_changes_no_wish_sets_no_timer() {
    let mut this = coordinator(1, &[HEAD]);
    this.hears(0, install(teaching(2, &[HEAD])));
    this.hears(TAIL, JOIN);
    assert_eq!(this.timer(&Timer::Drive), None, "there is one learner at a time");
}

#[test]
fn a_member_that_reports_is_still_awaited() {
    let mut this = coordinator(0, &ALL);
    this.hears(HEAD, Msg::Report(Report::Silent { epoch: 1 }));
    assert!(this.timer(&suspect(HEAD)).is_some());
}

/// Any other report would be delayed here for three reasons: its sender is a dropped learner,
/// another coordinator cannot hear the sender, and this coordinator is not first in the view's
/// list.
#[test]
fn a_rebootstrap_request_is_never_delayed() {
    let mut this = solo(Coordinator::new(Vec::new(), Timeouts::default()), 1, teaching(0, &[HEAD]));
    this.hears(2, install(view(1, &[HEAD])));
    this.fires(suspect(HEAD));
    this.hears(2, unheard(NEWCOMER, 2, TAIL, 0));
    let proposal = [0, 2].map(|dst| (dst, prepare(ballot(1, 1), view(1, &[HEAD]))));
    assert_eq!(this.hears(NEWCOMER, BEGIN_ANEW), proposal);
}

#[test]
fn a_rebootstrap_request_is_not_kept_for_a_later_pause_of_the_member() {
    let mut this = coordinator(0, &[HEAD]);
    assert!(this.ignores(NEWCOMER, BEGIN_ANEW), "the member is no suspect");
    this.fires(suspect(HEAD));
    this.hears(NEWCOMER, BEGIN_ANEW);
    this.hears(HEAD, heartbeat(1, 1));
    this.fires(suspect(HEAD));
    assert_eq!(this.fires(Timer::Drive), []);
}

#[test]
fn a_member_that_was_left_out_is_missed_until_it_reports_or_is_let_in() {
    let mut this = missing_the_tail();
    assert_eq!(this.fires(suspect(TAIL)), to_others(unheard(TAIL, 0, HEAD, 1)));
    this.hears(TAIL, JOIN);
    assert_eq!(this.timer(&suspect(TAIL)), None);
    assert!(known(&this).unheard.is_empty());

    let mut this = missing_the_tail();
    this.hears(1, install(view(3, &ALL)));
    assert!(known(&this).unheard.is_empty());
}

#[test]
fn a_coordinator_ignores_what_it_said_itself_before_a_crash() {
    let mut this = missing_the_tail();
    this.restart();
    assert!(this.ignores(1, unheard(TAIL, 0, HEAD, 0)));
}

#[test]
fn a_wish_to_join_is_dropped_when_another_coordinator_misses_the_node() {
    let mut this = coordinator(1, &[HEAD]);
    grants(&mut this, HEAD, 1);
    this.hears(TAIL, JOIN);
    this.hears(2, unheard(TAIL, 2, HEAD, 0));
    assert_eq!(this.fires(Timer::Drive), []);
}

#[test]
fn a_direct_notice_is_relayed_by_a_coordinator_that_hears_the_member() {
    let mut this = coordinator(0, &ALL);
    // The notice is relayed whichever replica shares the sender's node, even the silent member.
    for (n, beside) in (0..).zip(ALL) {
        let notice = unheard(MIDDLE, 2, beside, n);
        assert_eq!(this.hears(2, notice.clone()), to_others(notice));
    }
    assert_eq!(this.hears(1, unheard(MIDDLE, 2, TAIL, 3)), [], "it comes at second hand");
    this.fires(suspect(MIDDLE));
    assert_eq!(this.hears(2, unheard(MIDDLE, 2, TAIL, 4)), []);
}

#[test]
fn a_relayed_notice_restarts_the_suspicion_timer_of_a_member_only() {
    let mut this = coordinator(0, &[HEAD, MIDDLE]);
    this.fires(suspect(MIDDLE));
    this.hears(1, unheard(NEWCOMER, 2, MIDDLE, 0));
    assert!(this.timer(&suspect(MIDDLE)).is_some());
    this.hears(2, unheard(NEWCOMER, 1, TAIL, 0));
    assert_eq!(this.timer(&suspect(TAIL)), None);
}

/// Models set `pause` and `doublings` to 0. Any leftover state about a dropped learner would
/// enlarge their state space.
#[test]
fn without_pause_and_doublings_nothing_is_left_of_a_dropped_learner() {
    let timeouts = Timeouts { pause: 0, doublings: 0, ..Timeouts::default() };
    let coordinator = Coordinator::new(Vec::new(), timeouts);
    let mut this = solo(coordinator.clone(), 0, teaching(1, &ALL));
    this.hears(NEWCOMER, heartbeat(1, 1));
    this.fires(suspect(NEWCOMER));
    this.hears(NEWCOMER, heartbeat(2, 1));
    this.hears(1, install(view(2, &ALL)));
    assert_eq!(this.timer(&suspect(NEWCOMER)), None);
    assert_eq!(this.state, solo(coordinator, 0, view(2, &ALL)).state);
}

/// Each round removes the node, counts its ignored requests, and lets it join and stay for a while.
#[test]
fn a_live_member_that_is_removed_again_and_again_waits_longer_each_time() {
    let mut this = coordinator(1, &[HEAD, NEWCOMER]);
    let (mut epoch, mut n) = (1, STARTUP_HEARTBEATS + 1);
    this.hears(NEWCOMER, heartbeat(n, epoch));
    let long = STABLE_HEARTBEATS + 1;
    for (ignored, heartbeats) in [(0, 1), (20, 1), (40, long - 1), (80, long), (0, 1), (20, 1)] {
        this.hears(0, install(view(epoch + 1, &[HEAD])));
        let is_heeded = |_: &usize| {
            this.hears(NEWCOMER, JOIN);
            known(&this).reports.contains_key(&NEWCOMER.into())
        };
        assert_eq!((0..200).find(is_heeded), Some(ignored));
        this.hears(0, install(teaching(epoch + 2, &[HEAD])));
        for _ in 0..2 * long {
            n += 1;
            this.hears(NEWCOMER, heartbeat(n, epoch + 2));
        }
        epoch += 3;
        this.hears(0, install(view(epoch, &[HEAD, NEWCOMER])));
        for _ in 0..heartbeats {
            n += 1;
            this.hears(NEWCOMER, heartbeat(n, epoch));
        }
    }
}

#[test]
fn coordinators_suspect_one_after_the_other() {
    let Timeouts { suspect: silence, stagger, .. } = Timeouts::default();
    for (id, later) in [(0, Duration::ZERO), (1, stagger), (2, stagger * 2)] {
        let mut this = coordinator(id, &ALL);
        this.hears(HEAD, heartbeat(1, 1));
        assert_eq!(this.timer(&suspect(HEAD)), Some(silence.start + later..silence.end + later));
    }
}

#[test]
fn one_suspect_of_two_members_is_no_reason_to_wait_again() {
    let (mut this, gather) = (coordinator(0, &[HEAD, TAIL]), Timeouts::default().gather);
    this.fires(suspect(TAIL));
    assert_eq!(this.timer(&Timer::Drive), Some(gather..gather));
}

#[test]
fn a_member_that_a_view_keeps_is_no_cause_for_doubt() {
    let mut this = coordinator(0, &ALL);
    this.hears(HEAD, heartbeat(STARTUP_HEARTBEATS + 1, 1));
    this.hears(1, install(view(2, &[HEAD, MIDDLE])));
    this.hears(HEAD, heartbeat(STARTUP_HEARTBEATS + 2, 2));
    assert_eq!(known(&this).doubt, SuspicionBackoff::default());
}

#[test]
fn a_member_that_was_left_out_for_the_silence_of_an_earlier_start_is_no_cause_for_doubt() {
    for (beside, n, is_suspected, wrong) in [
        (HEAD, STARTUP_HEARTBEATS, false, 0),
        (HEAD, STARTUP_HEARTBEATS + 1, false, 1),
        (TAIL, STARTUP_HEARTBEATS + 1, false, 0),
        (TAIL, 1, true, 1),
    ] {
        let coordinator = Coordinator::new(Vec::new(), Timeouts::default()).beside(beside.into());
        let mut this = solo(coordinator, 0, view(1, &ALL));
        this.hears(TAIL, heartbeat(n, 1));
        if is_suspected {
            this.fires(suspect(TAIL));
        }
        this.hears(1, install(view(2, &[HEAD, MIDDLE])));
        this.hears(1, install(view(4, &ALL)));
        this.hears(TAIL, heartbeat(n + 1, 4));
        assert_eq!(known(&this).doubt.wrong, wrong, "{beside} {n} {is_suspected}");
    }
}

#[test]
fn calm_is_counted_from_the_newest_false_suspicion() {
    let (mut this, mut n) = (coordinator(0, &[HEAD]), 0);
    let mut level_after = |this: &mut One, heartbeats| {
        for _ in 0..heartbeats {
            n += 1;
            this.hears(HEAD, heartbeat(n, 1));
        }
        known(this).doubt.level
    };
    assert_eq!(level_after(&mut this, STABLE_HEARTBEATS), 0);
    for level in [1, 2] {
        this.fires(suspect(HEAD));
        assert_eq!(level_after(&mut this, 1), level);
        assert_eq!(level_after(&mut this, STABLE_HEARTBEATS - 1), level);
    }
    assert_eq!(level_after(&mut this, 1), 1);
}

type OfRing = Coordinator<ring::View, MapStore<Key, Row<ring::View>>>;

const PATIENCE: Duration = Duration::from_secs(60);

fn ring_view(epoch: u64) -> ring::View {
    ring::View::stable(epoch, ring::Ring::of(Id::vec_from(3..6))).decided_by(Id::vec_from(0..3))
}

fn gone(nodes: &[usize]) -> MsgOf<ring::View> {
    Msg::Report(ring::Report::Members { gone: nodes.iter().copied().map(Id::from).collect() })
}

fn give_up(nodes: &[usize]) -> MsgOf<ring::View> {
    let lost = nodes.iter().copied().map(Id::from).collect();
    Msg::Report(ring::Report::GiveUp { epoch: 1, lost })
}

/// Returns coordinator 0 of a ring with nodes 3, 4 and 5, after a report that nodes 4 and 5 have
/// failed.
fn without_a_majority() -> Solo<OfRing> {
    let mut store = MapStore::default();
    OfRing::init(&mut store, ring_view(1));
    let timeouts = Timeouts { give_up: Some(PATIENCE), ..Timeouts::default() };
    let mut this = Solo::start(OfRing::new(Vec::new(), timeouts), 0, store);
    assert_eq!(this.hears(3, gone(&[4])), []);
    assert_eq!(this.timer(&Timer::GiveUp), None, "two of three serve");
    assert_eq!(this.hears(3, gone(&[4, 5])), []);
    assert_eq!(this.timer(&Timer::GiveUp), Some(PATIENCE..PATIENCE));
    this
}

#[test]
fn a_coordinator_proposes_a_force_removal_when_its_consent_makes_a_majority() {
    let mut this = without_a_majority();
    assert_eq!(this.hears(1, give_up(&[4, 5])), []);
    let prepare = Msg::Prepare(Prepare { decided: ring_view(1), ballot: ballot(1, 0) });
    assert_eq!(this.fires(Timer::GiveUp), [give_up(&[4, 5]), prepare].map(to_others).concat());
}

#[test]
fn consent_to_a_force_removal_is_repeated_and_withdrawn_when_all_data_is_served() {
    let mut this = without_a_majority();
    for _ in 0..2 {
        assert_eq!(this.fires(Timer::GiveUp), to_others(give_up(&[4, 5])));
    }
    assert_eq!(this.hears(3, gone(&[4])), to_others(give_up(&[])));
    assert_eq!(this.timer(&Timer::GiveUp), None);
    this.hears(3, gone(&[4, 5]));
    assert_eq!(this.hears(1, give_up(&[4, 5])), [], "its own word counts no more");
}

#[test]
fn the_give_up_timer_restarts_with_each_view_that_leaves_data_unserved() {
    let mut this = without_a_majority();
    this.fires(Timer::GiveUp);
    this.hears(1, Msg::Install(Install { view: ring_view(2) }));
    assert_eq!(this.timer(&Timer::GiveUp), Some(PATIENCE..PATIENCE));
    let view = ring::View::stable(4, ring::Ring::of([Id::from(3)])).decided_by(Id::vec_from(0..3));
    this.hears(1, Msg::Install(Install { view }));
    assert_eq!(this.timer(&Timer::GiveUp), None);
}

#[test]
fn a_ring_forgets_the_failures_of_a_newcomer_once_it_is_a_full_member() {
    use crate::ring::{Nested, Ring, View};
    let ring = |size: usize| Ring::of((10..10 + size).map(Id::from));
    let view =
        |epoch, old, new| View::joint(epoch, ring(old), ring(new)).decided_by(vec![0.into()]);
    let mut store = Nested(crate::store::MapStore::default());
    Coordinator::init(&mut store, view(1, 3, 4));
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let mut this = crate::tests::Solo::start(coordinator.clone(), 0, store).state.expect("a state");
    for (epoch, old, new, failures) in [(2, 3, 3, 1), (3, 3, 4, 1), (4, 4, 4, 0), (5, 3, 3, 0)] {
        coordinator.note_failed(&mut this, &view(epoch, old, new));
        this.decided = view(epoch, old, new);
        assert_eq!(this.failed.len(), failures, "in epoch {epoch}");
    }
}

#[test]
fn a_chain_that_lacks_copies_makes_a_node_wait_only_as_after_its_first_failure() {
    for (silent, ignored) in [(None, 80), (Some(TAIL), 20)] {
        let mut this = coordinator(1, &[HEAD, TAIL]);
        this.actor = this.actor.clone().copies(2);
        this.state.as_mut().expect("a state").failed.insert(NEWCOMER.into(), (3, 80));
        silent.inspect(|member| drop(this.fires(suspect(*member))));
        let is_heeded = |_: &usize| {
            this.hears(NEWCOMER, JOIN);
            known(&this).reports.contains_key(&NEWCOMER.into())
        };
        assert_eq!((0..200).find(is_heeded), Some(ignored));
    }
}

#[test]
fn a_members_report_counts_although_it_has_failed_before() {
    let mut this = coordinator(1, &ALL);
    this.state.as_mut().expect("a state").failed.insert(HEAD.into(), (1, 50));
    this.hears(HEAD, Msg::Report(crate::chain::Report::Silent { epoch: 1 }));
    assert!(known(&this).reports.contains_key(&HEAD.into()));
}

#[test]
fn a_ring_lets_a_failed_newcomer_wait_its_whole_time() {
    use crate::ring::{Nested, Report, Ring, View};
    let view = View::stable(1, Ring::of((10..13).map(Id::from))).decided_by(Id::vec_from(0..3));
    let mut store = Nested(crate::store::MapStore::default());
    Coordinator::init(&mut store, view);
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let mut this = crate::tests::Solo::start(coordinator, 1, store);
    this.state.as_mut().expect("a state").failed.insert(NEWCOMER.into(), (3, 80));
    let is_heeded = |_: &usize| {
        this.hears(NEWCOMER, Msg::Report(Report::Join));
        !this.state.as_ref().expect("a state").reports.is_empty()
    };
    assert_eq!((0..200).find(is_heeded), Some(80));
}
