//! Tests of the acceptor, the proposer, and the installation of a view.

use super::*;
use crate::chain::View as Chain;
use crate::coordinator::tests::*;
use crate::coordinator::{MsgOf, Timeouts};

fn promise(epoch: u64, ballot: Ballot, accepted: Option<(Ballot, Chain)>) -> MsgOf<Chain> {
    Msg::Promise(Promise { epoch, ballot, accepted })
}

fn accepted(epoch: u64, ballot: Ballot) -> MsgOf<Chain> {
    Msg::Accepted(Accepted { epoch, ballot })
}

fn without_tail() -> Chain {
    view(2, &[HEAD, MIDDLE])
}

/// Returns coordinator 0 in its first ballot to remove the tail, while its lease grants have not
/// yet expired.
fn proposer() -> One {
    let mut this = coordinator(0, &ALL);
    this.fires(suspect(TAIL));
    assert_eq!(this.fires(Timer::Drive), to_others(prepare(ballot(1, 0), view(1, &ALL))));
    this
}

/// Returns coordinator 0 after it has voted to add a learner, in round 2 of proposer 1, without
/// having seen a `Prepare`.
fn voter() -> One {
    let mut this = coordinator(0, &ALL);
    let sent = this.hears(1, accept(ballot(2, 1), teaching(2, &ALL)));
    assert_eq!(sent, [(1, accepted(2, ballot(2, 1)))]);
    this
}

#[test]
fn a_sender_that_is_behind_is_told_the_decided_view() {
    let mut this = coordinator(0, &ALL);
    this.hears(1, install(without_tail()));
    let told = [(2, install(without_tail()))];
    assert_eq!(this.hears(2, prepare(ballot(1, 2), view(1, &ALL))), told);
    assert_eq!(this.hears(2, accept(ballot(1, 2), teaching(2, &ALL))), told);
    assert_eq!(this.hears(2, Msg::Ask(Ask { epoch: 1 })), told);
    assert!(this.ignores(2, Msg::Ask(Ask { epoch: 2 })));
}

#[test]
fn a_view_that_is_not_new_drops_no_vote() {
    let this = voter();
    assert!(this.ignores(2, install(view(1, &ALL))));
    assert!(this.ignores(2, install(view(0, &ALL))));
}

#[test]
fn a_ballot_of_a_later_epoch_installs_its_view_and_is_promised_however_low() {
    let mut this = voter();
    let sent = this.hears(2, prepare(ballot(1, 2), teaching(2, &ALL)));
    assert_eq!(sent, [(2, promise(3, ballot(1, 2), None))]);
    assert_eq!(known(&this).decided, teaching(2, &ALL));
}

#[test]
fn a_promise_shuts_lower_ballots_out_also_after_a_crash() {
    let mut this = coordinator(0, &ALL);
    this.hears(2, prepare(ballot(1, 2), view(1, &ALL)));
    this.restart();
    assert!(this.ignores(1, prepare(ballot(1, 1), view(1, &ALL))));
    assert!(this.ignores(1, accept(ballot(1, 1), teaching(2, &ALL))));
    assert_eq!(this.timer(&Timer::Drive), None, "there is no vote to finish");
}

#[test]
fn a_vote_outlives_a_crash_and_yields_to_higher_ballots_alone() {
    let (mut this, voted) = (voter(), teaching(2, &ALL));
    this.restart();
    assert!(this.ignores(2, prepare(ballot(1, 2), view(1, &ALL))), "a vote is a promise, too");
    assert!(this.ignores(1, accept(ballot(2, 1), voted.clone())), "it votes once a ballot");
    let higher = ballot(2, 2);
    let shown = promise(2, higher, Some((ballot(2, 1), voted.clone())));
    assert_eq!(this.hears(2, prepare(higher, view(1, &ALL))), [(2, shown)]);
    assert_eq!(this.hears(2, accept(higher, voted)), [(2, accepted(2, higher))]);
}

#[test]
fn an_acceptor_that_hears_of_no_decision_proposes_its_vote() {
    let mut this = voter();
    assert!(drives(&this));
    this.restart();
    assert_eq!(this.fires(Timer::Drive), to_others(prepare(ballot(3, 0), view(1, &ALL))));
    let sent = this.hears(2, promise(2, ballot(3, 0), None));
    assert_eq!(sent, to_others(accept(ballot(3, 0), teaching(2, &ALL))));
}

#[test]
fn a_further_change_does_not_interrupt_a_ballot() {
    for mut this in [proposer(), voter()] {
        grants(&mut this, HEAD, 1);
        this.cancel(&Timer::Drive);
        assert_eq!(this.hears(NEWCOMER, JOIN), []);
        assert!(drives(&this));
        this.fires(suspect(MIDDLE));
        assert!(drives(&this));
    }
}

#[test]
fn a_majority_of_answers_to_the_newest_ballot_decides_and_all_are_told() {
    let (mut this, old, new) = (proposer(), ballot(1, 0), ballot(2, 0));
    this.fires(expire(TAIL));
    assert_eq!(this.fires(Timer::Drive), to_others(prepare(new, view(1, &ALL))));
    assert!(this.ignores(1, promise(2, old, None)));
    assert!(this.ignores(1, promise(1, new, None)), "each epoch has a ballot of this number");
    assert!(this.ignores(1, accepted(2, new)), "nothing is proposed yet");
    assert_eq!(this.hears(1, promise(2, new, None)), to_others(accept(new, without_tail())));
    assert!(this.ignores(1, accepted(2, old)));
    assert!(this.ignores(1, accepted(1, new)));
    let mut sent = this.hears(1, accepted(2, new));
    sent.retain(|(_, msg)| matches!(msg, Msg::Install(_)));
    assert_eq!(sent, [1, 2, HEAD, MIDDLE, TAIL].map(|dst| (dst, install(without_tail()))));
    assert_eq!(this.timer(&Timer::Drive), None, "no wish is left");
}

#[test]
fn a_proposer_saves_its_own_vote_once_when_its_grant_ends() {
    let mut this = proposer();
    this.hears(1, promise(2, ballot(1, 0), None));
    assert_eq!(known(&this).accepted, None);
    this.fires(expire(TAIL));
    let saved = this.disk.take();
    this.fires(expire(HEAD));
    assert_eq!(this.disk, None, "nothing is written again");
    this.disk = saved;
    this.restart();
    assert_eq!(known(&this).accepted, Some((ballot(1, 0), without_tail())));
}

#[test]
fn a_proposer_that_has_promised_a_higher_ballot_neither_proposes_nor_votes() {
    let rival = prepare(ballot(1, 2), view(1, &ALL));
    let mut this = proposer();
    this.hears(2, rival.clone());
    assert!(this.ignores(1, promise(2, ballot(1, 0), None)));
    assert!(this.ignores(1, promise(2, ballot(1, 2), None)), "that ballot is not its own");

    let mut this = proposer();
    this.hears(1, promise(2, ballot(1, 0), None));
    this.hears(2, rival);
    this.fires(expire(TAIL));
    assert_eq!(known(&this).accepted, None);
}

#[test]
fn a_ballot_whose_cause_has_passed_holds_up_no_other() {
    let mut this = proposer();
    this.hears(TAIL, heartbeat(1, 1));
    assert_eq!(this.hears(1, promise(2, ballot(1, 0), None)), []);
    assert_eq!(this.hears(NEWCOMER, JOIN), to_others(prepare(ballot(2, 0), view(1, &ALL))));
}

#[test]
fn a_proposer_that_takes_up_a_vote_ends_grants_and_keeps_its_copies() {
    for (copies, votes) in [(2, true), (3, false)] {
        let mut this = coordinator(0, &ALL);
        this.actor = this.actor.copies(copies);
        grants(&mut this, HEAD, 1);
        this.hears(NEWCOMER, JOIN);
        this.fires(Timer::Drive);
        let sent = this.hears(1, promise(2, ballot(2, 0), Some((ballot(1, 1), without_tail()))));
        assert_eq!(sent, to_others(accept(ballot(2, 0), without_tail())));
        assert!(!grants(&mut this, TAIL, 1));
        this.fires(expire(TAIL));
        assert_eq!(known(&this).accepted.is_some(), votes);
    }
}

#[test]
fn a_proposer_casts_the_last_vote_for_fewer_copies_than_usual() {
    let mut this = proposer();
    this.actor = this.actor.usual(3);
    this.fires(expire(TAIL));
    this.hears(1, promise(2, ballot(1, 0), None));
    assert_eq!(known(&this).accepted, None);
    this.hears(1, accepted(2, ballot(1, 0)));
    assert_eq!(known(&this).decided, without_tail());
}

#[test]
fn a_proposer_that_hears_the_member_after_all_does_not_vote_to_rebootstrap() {
    for (is_heard, member) in [(false, NEWCOMER), (true, HEAD)] {
        let mut this = coordinator(0, &[HEAD]);
        this.fires(suspect(HEAD));
        this.hears(NEWCOMER, BEGIN_ANEW);
        this.hears(1, promise(2, ballot(1, 0), None));
        if is_heard {
            this.hears(HEAD, heartbeat(1, 1));
        }
        this.fires(expire(HEAD));
        this.hears(1, accepted(2, ballot(1, 0)));
        assert_eq!(known(&this).decided.chain, [member.into()]);
    }
}

#[test]
fn a_suspicion_outlives_a_view_that_keeps_the_suspect() {
    let mut this = proposer();
    this.cancel(&Timer::Drive);
    this.hears(1, install(teaching(2, &ALL)));
    assert!(this.timer(&suspect(TAIL)).is_some());
    assert_eq!(this.fires(Timer::Drive), to_others(prepare(ballot(1, 0), teaching(2, &ALL))));
}

#[test]
fn a_member_in_a_new_role_is_awaited_as_that_role_asks() {
    let (mut this, timeouts) = (coordinator(0, &[HEAD]), Timeouts::default());
    this.hears(1, install(teaching(2, &[HEAD])));
    assert_eq!(this.timer(&suspect(NEWCOMER)), Some(timeouts.first_heartbeat.clone()));
    this.hears(NEWCOMER, heartbeat(1, 2));
    assert_eq!(this.timer(&suspect(NEWCOMER)), Some(timeouts.suspect_newcomer));
    this.hears(1, install(view(3, &[HEAD, NEWCOMER])));
    assert_eq!(this.timer(&suspect(NEWCOMER)), Some(timeouts.suspect));

    // The member is removed and added again, so the timeout for a first heartbeat applies.
    this.hears(1, install(view(4, &[HEAD])));
    this.hears(1, install(view(6, &[HEAD, NEWCOMER])));
    assert_eq!(this.timer(&suspect(NEWCOMER)), Some(timeouts.first_heartbeat));
}

#[test]
fn a_sole_coordinator_ends_the_grants_of_a_member_that_it_removes_and_still_hears() {
    let sole = |coordinators: &[usize]| {
        let first = view(1, &ALL).decided_by(coordinators.iter().map(|it| Id::from(*it)).collect());
        solo(Coordinator::new(Vec::new(), Timeouts::default()), 0, first)
    };
    let report = Msg::Report(crate::chain::Report::Silent { epoch: 1 });
    let mut this = sole(&[0]);
    this.hears(MIDDLE, report.clone());
    this.fires(Timer::Drive);
    assert_eq!([MIDDLE, TAIL].map(|member| grants(&mut this, member, 1)), [true, false]);
    this.fires(expire(TAIL));
    assert_eq!(known(&this).decided.chain, without_tail().chain);

    // A suspect that returns keeps its lease.
    let mut this = sole(&[0]);
    this.fires(suspect(TAIL));
    this.fires(Timer::Drive);
    assert!(grants(&mut this, TAIL, 1));

    // One of several leaves that to the others, which it asks for their votes.
    let mut this = sole(&[0, 1, 2]);
    this.hears(MIDDLE, report);
    this.fires(Timer::Drive);
    let own = known(&this).proposal.as_ref().expect("a ballot has begun").ballot;
    this.hears(1, promise(2, own, None));
    assert!(known(&this).proposal.as_ref().is_some_and(|it| it.view.is_some()));
    assert!(grants(&mut this, TAIL, 1));
}

#[test]
fn a_vote_of_a_late_round_is_finished_soon_when_a_suspect_returns() {
    let mut this = coordinator(0, &ALL);
    this.fires(suspect(TAIL));
    this.hears(1, accept(ballot(20, 1), teaching(2, &ALL)));
    assert!(!drives(&this));
    assert!(grants(&mut this, TAIL, 1) && drives(&this));
}
