//! Tests of a coordinator's behaviour that no model checks, and fixtures for its modules' tests.

use super::suspicion::STABLE_HEARTBEATS;
use super::*;
use crate::chain::{Key as ChainKey, Nested, Report, Row as ChainRow, View as Chain};
use crate::coordinator::msg::{Accept, Heartbeat, Install, Lease, Prepare, Promise, Unheard};
use crate::store::MapStore;
use crate::tests::Solo;
use stateright::actor::Command;
use std::collections::VecDeque;

type ChainStore = Nested<MapStore<ChainKey, ChainRow>>;

/// A chain's coordinator under test.
pub(super) type One = Solo<Coordinator<Chain, ChainStore>>;

pub(super) const HEAD: usize = 3;
pub(super) const MIDDLE: usize = 4;
pub(super) const TAIL: usize = 5;
pub(super) const NEWCOMER: usize = 6;
pub(super) const ALL: [usize; 3] = [HEAD, MIDDLE, TAIL];
pub(super) const JOIN: MsgOf<Chain> = Msg::Report(Report::Join);
pub(super) const BEGIN_ANEW: MsgOf<Chain> = Msg::Report(Report::BeginAnew { epoch: 1 });

/// Starts a coordinator from a new store with this view.
pub(super) fn solo(coordinator: Coordinator<Chain, ChainStore>, id: usize, first: Chain) -> One {
    let mut store = Nested(MapStore::default());
    Coordinator::init(&mut store, first);
    Solo::start(coordinator, id, store)
}

/// Returns the state of a coordinator that has started from a new store with this view.
fn started(
    coordinator: &Coordinator<Chain, ChainStore>,
    this: Id,
    first: Chain,
) -> Cow<'static, StateOf<Chain, ChainStore>> {
    Cow::Owned(solo(coordinator.clone(), this.into(), first).state.expect("it has a store"))
}

/// Starts one of the coordinators 0, 1 and 2, with the default configuration and these members in
/// epoch 1.
pub(super) fn coordinator(id: usize, members: &[usize]) -> One {
    solo(Coordinator::new(Vec::new(), Timeouts::default()), id, view(1, members))
}

pub(super) fn known(this: &One) -> &StateOf<Chain, ChainStore> {
    this.state.as_ref().expect("it has a store")
}

/// Returns a view with these members and the coordinators 0, 1 and 2.
pub(super) fn view(epoch: u64, members: &[usize]) -> Chain {
    Chain::new(epoch, Id::vec_from(members.to_vec())).decided_by(Id::vec_from(0..3))
}

/// Returns a view with these members and `NEWCOMER` as its learner.
pub(super) fn teaching(epoch: u64, members: &[usize]) -> Chain {
    Chain { learner: Some((NEWCOMER.into(), epoch)), ..view(epoch, members) }
}

pub(super) fn ballot(round: u32, proposer: usize) -> Ballot {
    Ballot { round, proposer: proposer.into() }
}

pub(super) fn prepare(ballot: Ballot, decided: Chain) -> MsgOf<Chain> {
    Msg::Prepare(Prepare { decided, ballot })
}

pub(super) fn accept(ballot: Ballot, view: Chain) -> MsgOf<Chain> {
    Msg::Accept(Accept { ballot, view })
}

pub(super) fn install(view: Chain) -> MsgOf<Chain> {
    Msg::Install(Install { view })
}

pub(super) fn heartbeat(n: u64, epoch: u64) -> MsgOf<Chain> {
    Msg::Heartbeat(Heartbeat { boot: 1, n, epoch })
}

pub(super) fn suspect(member: usize) -> Timer {
    Timer::Suspect(member.into())
}

pub(super) fn expire(member: usize) -> Timer {
    Timer::Expire(member.into())
}

/// Returns a broadcast from coordinator 0 to the other two.
pub(super) fn to_others<M: Clone>(msg: M) -> [(usize, M); 2] {
    [(1, msg.clone()), (2, msg)]
}

/// Returns whether the coordinator will propose after the usual random delay.
pub(super) fn drives(this: &One) -> bool {
    this.timer(&Timer::Drive) == Some(Timeouts::default().drive)
}

/// Delivers a member's heartbeat `n`, and returns whether it is granted a lease.
pub(super) fn grants(this: &mut One, member: usize, n: u64) -> bool {
    let sent = this.hears(member, heartbeat(n, known(this).decided.epoch));
    sent.contains(&(member, Msg::Lease(Lease { boot: 1, n })))
}

/// Another coordinator has voted to remove a live member, so no other view can be decided. This
/// coordinator must stop granting that member leases, and then vote too. If no proposer retries,
/// the grants resume.
#[test]
fn a_vote_that_others_insist_on_ends_grants() {
    let (this, other, third) = (Id::from(0), Id::from(1), Id::from(2));
    let (stays, leaves) = (Id::from(3), Id::from(4));
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let first = Chain::new(1, vec![stays, leaves]).decided_by(vec![this, other, third]);
    let mut state = started(&coordinator, this, first.clone());
    type State<'a> = Cow<'a, StateOf<Chain, ChainStore>>;
    let says = |state: &mut State<'_>, src, msg| {
        let mut out = Out::new();
        coordinator.receive(this, state, src, msg, &mut out);
        out
    };
    let is_granted = |state: &mut State<'_>, n| {
        let out = says(state, leaves, Msg::Heartbeat(Heartbeat { boot: 1, n, epoch: 1 }));
        out.iter().any(|command| matches!(command, Command::Send(_, Msg::Lease(_))))
    };
    let accept = |round| {
        let ballot = Ballot { round, proposer: other };
        let mut view = Chain { epoch: 2, ..first.clone() };
        view.chain.retain(|member| *member != leaves);
        Msg::Accept(Accept { ballot, view })
    };
    assert!(is_granted(&mut state, 1));
    says(&mut state, other, accept(1));
    assert!(state.accepted.is_none(), "its grant lives");
    assert!(!is_granted(&mut state, 2), "the grant is to end");
    coordinator.timeout(this, &mut state, &Timer::Drive, &mut Out::new());
    assert!(is_granted(&mut state, 3), "nobody insisted");
    says(&mut state, other, accept(2));
    coordinator.timeout(this, &mut state, &Timer::Expire(leaves), &mut Out::new());
    says(&mut state, other, accept(3));
    assert!(state.accepted.is_some() && !is_granted(&mut state, 4));
}

/// Two coordinators each propose to remove the member on the other's node, while this coordinator
/// hears from both members. The proposals alternate faster than a lease grant expires.
#[test]
fn proposers_that_disagree_do_not_keep_grants_alive() {
    let [this, other, third, stays] = [0, 1, 2, 3].map(Id::from);
    let members = [4, 5].map(Id::from);
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let first = Chain::new(1, vec![members[0], stays, members[1]]);
    let first = first.decided_by(vec![this, other, third]);
    let mut state = started(&coordinator, this, first.clone());
    for (round, proposer, member) in [(1, other, members[0]), (1, third, members[1])] {
        let mut view = Chain { epoch: 2, ..first.clone() };
        view.chain.retain(|id| *id != member);
        let accept = Msg::Accept(Accept { ballot: Ballot { round, proposer }, view });
        coordinator.receive(this, &mut state, proposer, accept, &mut Out::new());
    }
    let is_granted = |member: Id| {
        let mut out: Out<Coordinator<Chain, ChainStore>> = Out::new();
        let alive = Msg::Heartbeat(Heartbeat { boot: 1, n: 1, epoch: 1 });
        coordinator.receive(this, &mut state, member, alive, &mut out);
        out.iter().any(|command| matches!(command, Command::Send(_, Msg::Lease(_))))
    };
    assert_eq!([members[0], stays, members[1]].map(is_granted), [false, true, false]);
}

/// A learner waits longer to rejoin each time it is dropped. A member's heartbeat resets the delay.
#[test]
fn a_learner_that_keeps_failing_waits_longer_each_time() {
    let (this, member, newcomer) = (Id::from(0), Id::from(1), Id::from(2));
    let timeouts = Timeouts { pause: 3, ..Timeouts::default() };
    let coordinator = Coordinator::new(Vec::new(), timeouts);
    let mut state = started(&coordinator, this, Chain::new(1, vec![member]).decided_by(vec![this]));
    let out = &mut Out::new();
    coordinator.receive(this, &mut state, member, heartbeat(0, 1), out);
    let mut reports_until_named = |state: &mut Cow<'_, StateOf<Chain, _>>| {
        let named = |state: &StateOf<Chain, _>| state.decided.learner() == Some(newcomer);
        let mut reports = 0;
        while !named(state) && reports < 100 {
            reports += 1;
            let join = Msg::Report(Report::Join);
            coordinator.receive(this, state, newcomer, join, out);
        }
        reports
    };
    for expected in [1, 4, 7, 13] {
        assert_eq!(reports_until_named(&mut state), expected);
        coordinator.timeout(this, &mut state, &Timer::Suspect(newcomer), &mut Out::new());
        assert!(state.decided.learner().is_some(), "others may fall silent with it");
        coordinator.timeout(this, &mut state, &Timer::Drive, &mut Out::new());
        assert_eq!(state.decided.learner(), None, "it fell silent");
    }
    while state.decided.learner().is_none() {
        reports_until_named(&mut state);
    }
    let ready = Msg::Report(Report::Ready { since: state.decided.epoch });
    coordinator.receive(this, &mut state, member, ready, &mut Out::new());
    assert_eq!(state.decided.chain, [member, newcomer]);
    let alive = heartbeat(1, state.decided.epoch);
    coordinator.receive(this, &mut state, newcomer, alive, &mut Out::new());
    assert!(state.failed.is_empty());
}

/// Two members have died. The removal of one must not delay the suspicion of the other.
#[test]
fn silence_goes_on_when_somebody_else_is_left_out() {
    let (this, other) = (Id::from(0), Id::from(1));
    let members: Vec<_> = (2..5).map(Id::from).collect();
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let first = Chain::new(1, members.clone()).decided_by(vec![this, other]);
    let mut state = started(&coordinator, this, first.clone());
    for member in &members {
        let alive = Msg::Heartbeat(Heartbeat { boot: 1, n: 1, epoch: 1 });
        coordinator.receive(this, &mut state, *member, alive, &mut Out::new());
    }
    let mut view = Chain { epoch: 2, ..first };
    view.chain.pop();
    let mut out: Out<Coordinator<Chain, ChainStore>> = Out::new();
    coordinator.receive(this, &mut state, other, Msg::Install(Install { view }), &mut out);
    let touched = |member: Id| {
        out.iter().any(|command| match command {
            Command::SetTimer(timer, _) | Command::CancelTimer(timer) => {
                *timer == Timer::Suspect(member)
            }
            _ => false,
        })
    };
    // The removed member's suspicion timer keeps running too.
    assert!(!members.iter().any(|member| touched(*member)));
}

/// Each false suspicion doubles the timeout, up to eightfold, and timely heartbeats shorten it
/// again. A suspicion does not count as false if the member has restarted.
#[test]
fn false_suspicions_take_longer_each_time() {
    type Heard = Out<Coordinator<Chain, ChainStore>>;
    let this = Id::from(0);
    let members: Vec<_> = (2..5).map(Id::from).collect();
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default()).copies(2);
    let first = Chain::new(1, members.clone()).decided_by(vec![this]);
    let mut state = started(&coordinator, this, first);
    let mut n = 0;
    let mut alive = |state: &mut Cow<'_, StateOf<Chain, _>>, member: Id, boot| {
        n += 1;
        let epoch = state.decided.epoch;
        let mut out: Heard = Out::new();
        let heartbeat = Msg::Heartbeat(Heartbeat { boot, n, epoch });
        coordinator.receive(this, state, member, heartbeat, &mut out);
        let silence = out.iter().find_map(|command| match command {
            Command::SetTimer(Timer::Suspect(_), silence) => Some(silence.start.as_millis()),
            _ => None,
        });
        silence.expect("it is awaited")
    };
    let suspect = |state: &mut Cow<'_, StateOf<Chain, _>>, member: Id| {
        coordinator.timeout(this, state, &Timer::Suspect(member), &mut Out::new());
    };
    for member in &members {
        assert_eq!(alive(&mut state, *member, 1), 300);
    }
    for expected in [600, 1200, 2400, 2400] {
        suspect(&mut state, members[1]);
        assert_eq!(alive(&mut state, members[1], 1), expected);
    }
    assert_eq!(state.doubt.wrong, 4);
    suspect(&mut state, members[1]);
    assert_eq!(alive(&mut state, members[1], 2), 2400, "it had died");
    assert_eq!(state.doubt.wrong, 4);
    let heartbeats = (0..STABLE_HEARTBEATS).flat_map(|_| members.iter());
    let silences: Vec<_> = heartbeats.map(|member| alive(&mut state, *member, 2)).collect();
    assert_eq!(silences.last(), Some(&1200));

    // The member is removed, and returns without having restarted.
    state.to_mut().doubt.level = 0;
    suspect(&mut state, members[2]);
    for timer in [Timer::Drive, Timer::Expire(members[2])] {
        coordinator.timeout(this, &mut state, &timer, &mut Out::new());
    }
    assert_eq!(state.decided.chain, members[..2]);
    let join = Msg::Report(Report::Join);
    coordinator.receive(this, &mut state, members[2], join, &mut Out::new());
    alive(&mut state, members[2], 2);
    assert_eq!((state.doubt.level, state.doubt.wrong), (1, 5));
}

/// A coordinator that was stalled itself suspects all members before it reads their queued
/// heartbeats. So it waits for another suspicion timeout before proposing a removal.
#[test]
fn a_coordinator_that_suspects_most_members_waits_again() {
    type Told = Out<Coordinator<Chain, ChainStore>>;
    let this = Id::from(0);
    let members: Vec<_> = (2..5).map(Id::from).collect();
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let mut state =
        started(&coordinator, this, Chain::new(1, members.clone()).decided_by(vec![this]));
    let mut waits = |member: Id| {
        let mut out: Told = Out::new();
        coordinator.timeout(this, &mut state, &Timer::Suspect(member), &mut out);
        out.iter().find_map(|command| match command {
            Command::SetTimer(Timer::Drive, wait) => Some(wait.start.as_millis()),
            _ => None,
        })
    };
    assert_eq!(
        members.iter().map(|it| waits(*it)).collect::<Vec<_>>(),
        [Some(30), Some(300), None]
    );
}

/// An operator may be wrong about a lost member. A coordinator that hears the member does not vote
/// for a re-bootstrap without it, whoever proposes that.
#[test]
fn a_live_member_prevents_a_rebootstrap() {
    let (this, other, third) = (Id::from(0), Id::from(1), Id::from(2));
    let (member, removed) = (Id::from(3), Id::from(4));
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let first = Chain::new(1, vec![member]).decided_by(vec![this, other, third]);
    let mut state = started(&coordinator, this, first.clone());
    let anew = Chain { epoch: 2, chain: vec![removed], allowed: Some(0), ..first };
    let mut is_voted_for = |round, timers: &[Timer]| {
        for timer in timers {
            coordinator.timeout(this, &mut state, timer, &mut Out::new());
        }
        let ballot = Ballot { round, proposer: other };
        let accept = Msg::Accept(Accept { ballot, view: anew.clone() });
        coordinator.receive(this, &mut state, other, accept, &mut Out::new());
        state.accepted.is_some()
    };
    assert!(!is_voted_for(1, &[Timer::Expire(member)]), "it is not suspected");
    assert!(is_voted_for(2, &[Timer::Suspect(member)]));
}

/// The proposer may be alone in suspecting the only member. If it voted first, it could not
/// withdraw that vote, and the chain would be re-bootstrapped at the member's next pause, long
/// after the operator's request had failed.
#[test]
fn a_proposer_votes_last_for_a_rebootstrap() {
    let (this, other, third) = (Id::from(0), Id::from(1), Id::from(2));
    let (member, removed) = (Id::from(3), Id::from(4));
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let first = Chain::new(1, vec![member]).decided_by(vec![this, other, third]);
    let mut state = started(&coordinator, this, first);
    let out = &mut Out::new();
    for timer in [Timer::Expire(member), Timer::Suspect(member)] {
        coordinator.timeout(this, &mut state, &timer, out);
    }
    let notice = Msg::Report(Report::BeginAnew { epoch: 1 });
    coordinator.receive(this, &mut state, removed, notice, out);
    let ballot = state.promised.expect("it proposes");
    let promise = Promise { epoch: 2, ballot, accepted: None };
    coordinator.receive(this, &mut state, other, Msg::Promise(promise), out);
    let proposed = state.proposal.as_ref().and_then(|proposal| proposal.view.as_ref());
    assert_eq!(proposed.map(|view| &view.chain[..]), Some(&[removed][..]));
    assert_eq!(state.accepted, None, "another one has to vote first");
    // A heartbeat arrives after all, and the proposal is dropped without a trace.
    let alive = Msg::Heartbeat(Heartbeat { boot: 1, n: 1, epoch: 1 });
    coordinator.receive(this, &mut state, member, alive, out);
    coordinator.timeout(this, &mut state, &Timer::Drive, out);
    assert_eq!((&state.proposal, &state.accepted), (&None, &None));
}

/// The coordinator has missed a member's removal and return. It would forget any lease grant to
/// that member while catching up to the newest view.
#[test]
fn a_coordinator_that_is_behind_grants_nothing() {
    let (this, other, third) = (Id::from(0), Id::from(1), Id::from(2));
    let (stays, returns) = (Id::from(3), Id::from(4));
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let first = Chain::new(5, vec![stays, returns]).decided_by(vec![this, other, third]);
    let mut state = started(&coordinator, this, first);
    let grants = |state: &mut Cow<'_, _>, n, epoch| {
        let mut out: Out<Coordinator<Chain, ChainStore>> = Out::new();
        let heartbeat = Msg::Heartbeat(Heartbeat { boot: 1, n, epoch });
        coordinator.receive(this, state, returns, heartbeat, &mut out);
        out.iter().any(|command| matches!(command, Command::Send(_, Msg::Lease(_))))
    };
    assert!(grants(&mut state, 1, 5) && grants(&mut state, 2, 4));
    assert!(!grants(&mut state, 3, 8));
}

/// Three coordinators, whose messages to each other arrive at once or never.
struct Council {
    coordinator: Coordinator<Chain, ChainStore>,
    states: Vec<Cow<'static, StateOf<Chain, ChainStore>>>,
    /// The two coordinators between which all messages are dropped.
    cut: [Id; 2],
}

impl Council {
    /// Delivers a message to one coordinator, and then all messages that result.
    fn hears(&mut self, dst: Id, src: Id, msg: MsgOf<Chain>) {
        let mut said = VecDeque::from([(src, dst, msg)]);
        while let Some((src, dst, msg)) = said.pop_front() {
            // Messages to members are dropped.
            let Some(state) = self.states.get_mut(usize::from(dst)) else { continue };
            if self.cut.contains(&src) && self.cut.contains(&dst) {
                continue;
            }
            let mut out = Out::new();
            self.coordinator.receive(dst, state, src, msg, &mut out);
            said.extend(sent(dst, &out));
        }
    }

    /// Fires one coordinator's timer, and delivers the resulting messages.
    fn fires(&mut self, id: Id, timer: Timer) {
        let mut out = Out::new();
        self.coordinator.timeout(id, &mut self.states[usize::from(id)], &timer, &mut out);
        for (src, dst, msg) in sent(id, &out) {
            self.hears(dst, src, msg);
        }
    }

    /// Returns the members and the learner of one coordinator's decided view.
    fn view(&self, id: Id) -> (&[Id], Option<Id>) {
        let decided = &self.states[usize::from(id)].decided;
        (&decided.chain, decided.learner())
    }
}

/// Returns the messages of a step, each with its sender and receiver.
fn sent(src: Id, out: &Out<Coordinator<Chain, ChainStore>>) -> Vec<(Id, Id, MsgOf<Chain>)> {
    let sent = out.iter().filter_map(|command| match command {
        Command::Send(dst, msg) => Some((src, *dst, msg.clone())),
        _ => None,
    });
    sent.collect()
}

/// Cuts the link between the first and the last of three nodes, so that the last coordinator gets
/// the first node's replica removed from the chain.
fn without_a_member_that_two_hear() -> Council {
    let [first, middle, last, stays, member] = [0, 1, 2, 3, 4].map(Id::from);
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let view = Chain::new(1, vec![stays, member]).decided_by(vec![first, middle, last]);
    let states = [first, middle, last].map(|id| started(&coordinator, id, view.clone()));
    let mut council = Council { coordinator, states: states.into(), cut: [first, last] };
    let alive = |epoch| Msg::Heartbeat(Heartbeat { boot: 1, n: epoch, epoch });
    for dst in [first, middle, last] {
        council.hears(dst, stays, alive(1));
    }
    for dst in [first, middle] {
        council.hears(dst, member, alive(1));
    }
    for timer in [Timer::Expire(member), Timer::Suspect(member), Timer::Drive] {
        council.fires(last, timer);
    }
    assert_eq!(council.view(middle).0, [stays, member], "its grant lives");
    council.fires(middle, Timer::Expire(member));
    council.fires(last, Timer::Drive);
    council.hears(first, stays, alive(2));
    for id in [first, middle, last] {
        assert_eq!(council.view(id), (&[stays][..], None));
    }
    council
}

/// A member that rejoined while a link is still down would be removed again and again. The notice
/// that it is silent is relayed to the coordinator on the far side of the broken link.
#[test]
fn a_member_that_was_left_out_waits_until_every_coordinator_hears_it() {
    let [first, middle, last, stays, member] = [0, 1, 2, 3, 4].map(Id::from);
    let mut council = without_a_member_that_two_hear();
    for _ in 0..3 {
        for _ in 1..Timeouts::default().pause {
            council.hears(first, member, Msg::Report(Report::Join));
            council.hears(middle, member, Msg::Report(Report::Join));
        }
        council.fires(middle, Timer::Drive);
        assert_eq!(council.view(middle), (&[stays][..], None));
        council.fires(last, Timer::Suspect(member));
    }
    council.hears(last, member, Msg::Report(Report::Join));
    council.fires(last, Timer::Drive);
    assert_eq!(council.view(middle), (&[stays][..], Some(member)), "the link is whole");
    assert!(council.states[usize::from(last)].unheard.is_empty());
}

/// A dead or partitioned coordinator sends no more `Unheard` notices, so the removed member may
/// rejoin.
#[test]
fn a_coordinator_that_is_gone_keeps_no_node_out() {
    let [first, middle, stays, member] = [0, 1, 3, 4].map(Id::from);
    let mut council = without_a_member_that_two_hear();
    for _ in 0..Timeouts::default().pause {
        council.hears(first, member, Msg::Report(Report::Join));
        assert_eq!(council.view(first), (&[stays][..], None));
    }
    council.hears(first, member, Msg::Report(Report::Join));
    assert_eq!(council.view(middle), (&[stays][..], Some(member)));
}

/// Both nodes were removed, and each one's coordinator reports the other as silent. Without a
/// tie-break, neither could rejoin for as long as the link between them is cut.
#[test]
fn of_two_nodes_that_do_not_hear_each_other_one_is_let_in() {
    let [first, this, last, stays, node, other] = [0, 1, 2, 3, 4, 5].map(Id::from);
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let view = Chain::new(2, vec![stays]).decided_by(vec![first, this, last]);
    let mut state = started(&coordinator, this, view);
    let mut hears = |src, msg| coordinator.receive(this, &mut state, src, msg, &mut Out::new());
    for n in 0..2 * u64::from(Timeouts::default().pause) {
        for (by, beside, member) in [(last, other, node), (first, node, other)] {
            let unheard = Unheard { member, by, beside: Some(beside), epoch: 2, n };
            hears(by, Msg::Unheard(unheard));
            hears(member, Msg::Report(Report::Join));
        }
    }
    assert_eq!(state.reports.keys().collect::<Vec<_>>(), [&node]);
}

/// A coordinator that hears from fewer members than `min-copies` does not block any node from
/// rejoining.
#[test]
fn a_node_that_is_needed_is_let_in() {
    let (this, other) = (Id::from(0), Id::from(1));
    let members: Vec<_> = (2..5).map(Id::from).collect();
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default()).copies(2);
    let first = Chain::new(1, members.clone()).decided_by(vec![this, other]);
    let mut state = started(&coordinator, this, first.clone());
    let view = Chain { epoch: 2, chain: members[..2].to_vec(), ..first };
    coordinator.receive(this, &mut state, other, Msg::Install(Install { view }), &mut Out::new());
    let mut says_so = |silent: Id| {
        let mut out = Out::new();
        coordinator.timeout(this, &mut state, &Timer::Suspect(silent), &mut out);
        sent(this, &out).iter().any(|(_, _, msg)| matches!(msg, Msg::Unheard(_)))
    };
    assert!(says_so(members[2]), "it was left out");
    assert!(!says_so(members[1]), "it is a member");
    assert!(!says_so(members[2]), "one member is heard, and two are to be");
}

/// A relayed `Unheard` notice shows that its author's node is alive, which clears the suspicion of
/// that node's replica. Duplicate notices and those of an older epoch are ignored. Notices from a
/// suspected node do not delay a rejoin.
#[test]
fn a_relayed_notice_shows_that_its_node_is_alive() {
    let [this, between, speaker, stays, member, node] = [0, 1, 2, 3, 4, 5].map(Id::from);
    let coordinator = Coordinator::new(Vec::new(), Timeouts::default());
    let view = Chain::new(2, vec![stays, member]).decided_by(vec![this, between, speaker]);
    let mut state = started(&coordinator, this, view);
    let mut hears = |silent, src, epoch, n| {
        let out = &mut Out::new();
        coordinator.timeout(this, &mut state, &Timer::Suspect(silent), out);
        let unheard = Unheard { member: node, by: speaker, beside: Some(member), epoch, n };
        coordinator.receive(this, &mut state, src, Msg::Unheard(unheard), out);
        (state.suspects.contains(&member), state.unheard.get(&node).map(|(by, _)| *by))
    };
    assert_eq!(hears(member, between, 1, 9), (true, None), "of an older view");
    assert_eq!(hears(member, speaker, 2, 0), (true, Some(speaker)), "directly");
    assert_eq!(hears(member, between, 2, 0), (true, None), "once more");
    assert_eq!(hears(member, between, 2, 1), (false, Some(speaker)));
    assert_eq!(hears(node, speaker, 2, 2), (false, Some(this)), "this one misses the node, too");
    assert_eq!(hears(member, between, 2, 3), (true, Some(this)), "so the member is to be heard");
}

#[test]
fn a_coordinator_with_zones_considers_a_new_view_when_it_starts() {
    let plain = || Coordinator::new(Vec::new(), Timeouts::default());
    let zones = ALL.map(|member| (Id::from(member), member as u32)).into();
    assert!(drives(&solo(plain().spreading_over(zones), 0, view(1, &ALL))));
    assert!(!drives(&solo(plain(), 0, view(1, &ALL))));
}
