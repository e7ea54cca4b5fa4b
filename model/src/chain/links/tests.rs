use super::*;
use crate::chain::replica::tests::{Ours, Tested, report, view};
use crate::chain::{self, Actor, ActorState};
use crate::coordinator::msg::{Install, Unheard};
use crate::tests::{Sent, Solo};

/// The tested coordinator is on the node of member 0.
const OWN: usize = 7;
const OTHERS: [usize; 2] = [8, 9];
const ALL: [usize; 5] = [0, 1, 2, 3, 4];

fn of_epoch(epoch: u64, chain: &[usize]) -> View {
    view(epoch, chain, None).decided_by([OWN, 8, 9].map(Id::from).into())
}

fn at_level(level: u32, chain: &[usize]) -> Tested {
    let mut store = Nested(Ours::default());
    Coordinator::init(&mut store, of_epoch(1, chain));
    let actor = Coordinator::new(Vec::new(), coordinator::Timeouts::default());
    let mut this = Solo::start(Actor::Coordinator(actor.copies(2).beside(0.into())), OWN, store.0);
    this.hears(0, Message::Level(level));
    assert!(this.ignores(0, Message::Level(level - 1)));
    assert!(chain.iter().all(|member| grants(&mut this, *member, 1)));
    this
}

fn started(chain: &[usize]) -> Tested {
    at_level(PARTIAL_FAILURES, chain)
}

fn known(this: &Tested) -> &State<Ours> {
    let ActorState::Coordinator(state, _) = &this.state else { panic!("it has a store") };
    state
}

fn suspects(this: &Tested) -> Vec<usize> {
    known(this).suspects.iter().map(|id| usize::from(*id)).collect()
}

fn timer(replica: usize) -> chain::Timer {
    chain::Timer::Views(Timer::Suspect(replica.into()))
}

fn ping(origin: usize, target: usize) -> Message {
    Message::Ping(Ping { origin: origin.into(), target: target.into() })
}

fn pong(origin: usize, target: usize, has_lease: bool) -> Message {
    Message::Pong(Pong { origin: origin.into(), target: target.into(), has_lease })
}

fn beats(this: &mut Tested, member: usize, boot: u32, n: u64) -> bool {
    let heartbeat = Heartbeat { boot, n, epoch: known(this).decided.epoch };
    !this.hears(member, Message::Views(coordinator::Msg::Heartbeat(heartbeat))).is_empty()
}

/// Delivers a heartbeat, and returns whether it is answered.
fn grants(this: &mut Tested, member: usize, n: u64) -> bool {
    beats(this, member, 1, n)
}

/// Lets a replica's timeout pass, and has it answer through another coordinator.
fn is_cut(this: &mut Tested, replica: usize, has_lease: bool) -> Sent<Actor<Ours>> {
    let sent = this.fires(timer(replica));
    this.hears(OTHERS[0], pong(OWN, replica, has_lease));
    sent
}

/// Delivers heartbeats up to number 15, with which 8 more were lost than not. Returns whether the
/// last is answered.
fn loses(this: &mut Tested, member: usize) -> bool {
    assert!(grants(this, member, 6) && grants(this, member, 11));
    grants(this, member, 15)
}

fn installs(this: &mut Tested, view: View) {
    this.hears(OTHERS[0], Message::Views(coordinator::Msg::Install(Install { view })));
}

fn heeds(this: &mut Tested, replica: usize, msg: Message) -> bool {
    this.hears(replica, msg);
    known(this).reports.contains_key(&replica.into())
}

#[test]
fn a_silent_member_is_suspected_at_once_and_pinged_on_every_path() {
    let mut this = started(&ALL);
    assert_eq!(this.fires(timer(3)), [3, 8, 9].map(|dst| (dst, ping(OWN, 3))));
    assert_eq!(this.fires(timer(0)), []);
    assert_eq!(suspects(&this), [0, 3]);
    installs(&mut this, of_epoch(2, &[0, 1, 2, 4]));
    assert!(!this.fires(timer(3)).contains(&(3, ping(OWN, 3))));
}

#[test]
fn below_level_four_no_link_is_judged() {
    let mut this = at_level(3, &ALL);
    assert!(loses(&mut this, 1));
    assert_eq!(this.fires(timer(3)), []);
}

#[test]
fn only_the_pings_of_coordinators_are_forwarded_and_only_once() {
    let mut this = started(&ALL);
    assert_eq!(this.hears(8, ping(8, 3)), [(3, ping(8, 3))]);
    assert_eq!(this.hears(3, pong(8, 3, true)), [(8, pong(8, 3, true))]);
    for (src, msg) in [(9, ping(8, 3)), (9, pong(8, 3, true)), (2, ping(2, 3)), (8, Message::Join)]
    {
        assert!(this.ignores(src, msg));
    }
}

#[test]
fn a_member_behind_one_cut_link_gets_one_more_timeout() {
    let mut this = started(&ALL);
    is_cut(&mut this, 3, true);
    assert_eq!(suspects(&this), [0; 0]);
    is_cut(&mut this, 3, true);
    assert_eq!(suspects(&this), [3]);
    assert!(grants(&mut this, 0, 2));
}

#[test]
fn a_link_is_not_cut_if_the_member_has_no_lease_or_is_heard_directly() {
    let mut this = started(&ALL);
    is_cut(&mut this, 2, false);
    this.fires(timer(3));
    this.hears(3, pong(OWN, 3, true));
    assert!(this.ignores(8, pong(OWN, 3, true)));
    assert_eq!(suspects(&this), [2, 3]);
    grants(&mut this, 2, 2);
    assert!(this.ignores(8, pong(OWN, 2, true)) && this.ignores(5, pong(OWN, 5, true)));
}

#[test]
fn with_two_cut_links_a_coordinator_ignores_its_own_member_until_one_is_mended() {
    let mut this = started(&ALL);
    for member in [3, 3, 4, 3, 4, 3, 4] {
        is_cut(&mut this, member, true);
    }
    assert!(suspects(&this).is_empty() && !grants(&mut this, 0, 2) && grants(&mut this, 1, 2));
    this.fires(timer(0));
    installs(&mut this, of_epoch(2, &[1, 2, 3, 4]));
    assert!(this.ignores(0, Message::JoinIfNeeded(2)), "it keeps telling the others");
    assert!(!heeds(&mut this, 0, report(Report::Join)));
    grants(&mut this, 3, 2);
    assert!(heeds(&mut this, 0, report(Report::Join)));
}

#[test]
fn a_cut_link_counts_for_three_timeouts_after_the_last_lease() {
    let mut this = started(&ALL);
    for member in [3, 4, 3, 4] {
        is_cut(&mut this, member, true);
    }
    for expected in [&[][..], &[], &[3]] {
        is_cut(&mut this, 3, false);
        assert_eq!(suspects(&this), expected);
    }
}

#[test]
fn a_replica_that_was_removed_for_a_cut_link_may_rejoin_after_a_second_cut() {
    let is_notice = |sent: &(usize, Message)| matches!(sent.1, Message::Views(_));
    for heard in [report(Report::Join), Message::JoinIfNeeded(2)] {
        let mut this = started(&ALL);
        (0..2).for_each(|_| _ = is_cut(&mut this, 3, true));
        installs(&mut this, of_epoch(2, &[0, 1, 2, 4]));
        for _ in 0..4 {
            let sent = is_cut(&mut this, 3, false);
            assert!(sent.iter().any(is_notice) && sent.contains(&(8, ping(OWN, 3))));
        }
        is_cut(&mut this, 4, true);
        assert!(!is_cut(&mut this, 3, false).iter().any(is_notice) && !grants(&mut this, 0, 2));
        this.hears(3, heard);
        assert!(grants(&mut this, 0, 3));
    }
}

#[test]
fn a_member_that_loses_most_heartbeats_is_ignored_until_they_arrive_again() {
    let mut this = started(&ALL);
    assert!(!loses(&mut this, 3) && !grants(&mut this, 3, 15) && grants(&mut this, 3, 16));
    (1..9).for_each(|gap| _ = grants(&mut this, 3, 100 * gap));
    assert_eq!((801..820).position(|n| grants(&mut this, 3, n)), Some(8));
}

#[test]
fn one_outage_or_a_restart_makes_no_link_lossy() {
    let mut this = started(&ALL);
    assert!([1000, 2000, 2003].into_iter().all(|n| grants(&mut this, 3, n)));
    assert!(beats(&mut this, 3, 2, 3000));
}

#[test]
fn a_lossy_member_is_not_excused_and_its_losses_age() {
    let mut this = started(&ALL);
    loses(&mut this, 3);
    assert!(!grants(&mut this, 3, 20));
    is_cut(&mut this, 3, true);
    assert_eq!(suspects(&this), [3]);
    assert!(!grants(&mut this, 3, 22) && grants(&mut this, 3, 23));
}

#[test]
fn a_lossy_learner_is_heard() {
    let mut this = started(&ALL);
    loses(&mut this, 4);
    installs(&mut this, View { learner: Some((4.into(), 2)), ..of_epoch(2, &[0, 1, 2, 3]) });
    grants(&mut this, 4, 20);
    assert_eq!(known(&this).heard[&4.into()], (1, 20));
}

#[test]
fn a_coordinator_with_a_sound_link_blames_its_lossy_members() {
    let mut this = started(&ALL);
    assert!([2, 3, 4].into_iter().all(|member| !loses(&mut this, member)));
    assert!(grants(&mut this, 1, 5) && grants(&mut this, 0, 2));
}

#[test]
fn a_coordinator_without_a_sound_link_blames_its_own_node_but_for_a_dead_member() {
    let mut this = started(&ALL);
    assert!(grants(&mut this, 1, 6) && grants(&mut this, 2, 6) && grants(&mut this, 2, 11));
    this.fires(timer(2));
    this.fires(timer(3));
    assert!(grants(&mut this, 4, 6) && grants(&mut this, 0, 2), "no link is lossy yet");
    assert!(grants(&mut this, 4, 11) && grants(&mut this, 4, 16));
    assert!(suspects(&this) == [3] && !grants(&mut this, 0, 3));
    installs(&mut this, of_epoch(2, &[0, 1, 2]));
    assert!(grants(&mut this, 0, 4));
}

#[test]
fn a_bad_connection_excuses_the_members_with_unsound_links_and_no_learner() {
    let mut this = started(&ALL);
    assert!(grants(&mut this, 4, 6) && grants(&mut this, 4, 11));
    installs(&mut this, View { learner: Some((4.into(), 2)), ..of_epoch(2, &[0, 1, 2]) });
    assert!(grants(&mut this, 2, 6) && grants(&mut this, 2, 9));
    loses(&mut this, 1);
    this.fires(timer(2));
    this.fires(timer(4));
    assert_eq!(suspects(&this), [4]);
}

#[test]
fn one_lossy_link_is_a_bad_connection_if_all_other_members_are_silent() {
    let mut this = started(&[0, 1, 2]);
    this.fires(timer(2));
    loses(&mut this, 1);
    grants(&mut this, 1, 20);
    this.fires(timer(1));
    assert_eq!(suspects(&this), [2]);
}

#[test]
fn the_heartbeats_of_a_replica_outside_the_view_leave_no_record() {
    let mut this = started(&[0, 1]);
    grants(&mut this, 5, 1);
    let ActorState::Coordinator(_, links) = &this.state else { panic!("it has a store") };
    assert_eq!(Vec::from_iter(links.replicas.keys()), [&1.into()]);
}

#[test]
fn one_lossy_link_says_nothing_of_a_coordinator() {
    let mut this = started(&[0, 1]);
    loses(&mut this, 1);
    grants(&mut this, 1, 20);
    this.fires(timer(1));
    assert_eq!(suspects(&this), [1]);
}

#[test]
fn a_replica_that_checks_its_disk_still_waits_for_another_coordinator() {
    let mut this = started(&[0, 1]);
    let notice = Unheard { member: 2.into(), by: 8.into(), beside: None, epoch: 1, n: 0 };
    this.hears(8, Message::Views(coordinator::Msg::Unheard(notice)));
    this.hears(2, Message::JoinIfNeeded(1));
    assert_eq!(known(&this).unheard[&2.into()], (8.into(), 1));
}

#[test]
fn a_member_that_the_chain_needs_is_not_ignored() {
    let mut this = started(&[0, 1, 2]);
    [1, 2].into_iter().for_each(|member| _ = is_cut(&mut this, member, true));
    assert!(!grants(&mut this, 0, 2));
    installs(&mut this, of_epoch(2, &[0, 1]));
    assert!(grants(&mut this, 0, 3));
    assert!(loses(&mut started(&[0, 1]), 1));
    assert!(!loses(&mut started(&[0, 1, 2]), 1));
    let mut this = started(&[0, 1, 2]);
    this.fires(timer(0));
    assert!(loses(&mut this, 1));
}

#[test]
fn a_replica_with_a_slow_disk_is_heard_but_admitted_only_if_needed() {
    let mut this = started(&[0, 1, 2]);
    this.fires(timer(2));
    installs(&mut this, of_epoch(2, &[0, 1]));
    assert!(known(&this).unheard.contains_key(&2.into()));
    assert!(!heeds(&mut this, 2, Message::JoinIfNeeded(2)));
    assert!(known(&this).unheard.is_empty() && this.timer(&timer(2)).is_none());
    this.fires(timer(1));
    assert!(!heeds(&mut this, 2, Message::JoinIfNeeded(1)));
    assert!(heeds(&mut this, 2, Message::JoinIfNeeded(2)));
}
