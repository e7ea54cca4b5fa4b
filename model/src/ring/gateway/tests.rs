//! Tests of a single gateway. The tests act as its client and the nodes 0, 1 and 2. The tests of
//! piggybacked prepares share these fixtures.

use super::*;
use crate::ring::{MAX_KEY_BYTES, Ring};
use crate::store::MapStore;
use crate::tests::{Sent, Solo};

pub(super) type Tested = Actor<MapStore<Key, Row>>;

pub(super) const OWN: usize = 4;
pub(super) const CLIENT: usize = 5;
/// The id of a competing gateway.
pub(super) const RIVAL: usize = 6;
/// Number of operations that a register remembers in these tests.
const REMEMBERED: u64 = 2;

fn ring(nodes: [usize; 3]) -> Ring {
    Ring::of(nodes.map(Id::from))
}

pub(super) fn view(epoch: u64) -> View {
    View::stable(epoch, ring([0, 1, 2]))
}

pub(super) fn started_with(view: View, attempts: Option<u32>, timeouts: Timeouts) -> Solo<Tested> {
    let mut store = MapStore::default();
    Gateway::init(&mut store, view);
    let gateway =
        Gateway::with(vec![CLIENT.into()], REMEMBERED as usize, attempts, timeouts, Intact);
    Solo::start(Actor::Gateway(gateway.awaiting_only_a_quorum()), OWN, store)
}

pub(super) fn started() -> Solo<Tested> {
    started_with(view(1), None, Timeouts::default())
}

/// Returns a gateway that has begun its first operation.
fn doing(op: Op) -> Solo<Tested> {
    let mut gateway = started();
    gateway.hears(CLIENT, invoke(op));
    gateway
}

/// Returns a gateway whose read got three conflicting answers, and has therefore sent a `Prepare`.
fn completing() -> Solo<Tested> {
    let mut gateway = doing(Op::Get);
    for node in 0..3 {
        gateway.hears(node, Message::Vote(vote(node as u64)));
    }
    gateway
}

/// Returns the id of the first operation.
pub(super) fn id() -> OpId {
    OpId { gateway: OWN.into(), incarnation: 1, lane: 0, seq: 1 }
}

pub(super) fn put() -> Op {
    Op::Put("new".into())
}

fn invoke(op: Op) -> Message {
    Message::Invoke(Invoke { id: id(), key: "k".into(), op })
}

pub(super) fn own(n: u64) -> Ballot {
    Ballot { epoch: 1, n, gateway: OWN.into(), incarnation: 1 }
}

pub(super) fn rival(n: u64) -> Ballot {
    Ballot { gateway: RIVAL.into(), ..own(n) }
}

/// Returns a read answer from a replica that has accepted the competing gateway's ballot `n`.
pub(super) fn vote(n: u64) -> Vote {
    Vote { epoch: 1, id: id(), accepted: rival(n), voted: true, value: Some("old".into()) }
}

/// Returns a register content with the value `old` and the given version.
pub(super) fn old(version: u64) -> Content {
    Content { version, value: Some("old".into()), recent: Vec::new() }
}

pub(super) fn to_all(msg: Message) -> Sent<Tested> {
    (0..3).map(|node| (node, msg.clone())).collect()
}

fn prepares(ballot: Ballot) -> Sent<Tested> {
    to_all(Message::Prepare(Prepare { id: id(), key: "k".into(), ballot }))
}

fn returns(outcome: Outcome) -> (usize, Message) {
    (CLIENT, Message::Return(Return { id: id(), outcome }))
}

fn returns_old() -> (usize, Message) {
    returns(Outcome::Value("old".into()))
}

fn behind(node: usize) -> (usize, Message) {
    (node, Message::Behind(Behind { epoch: 1, key: "k".into() }))
}

/// Returns the content of the `Accept` messages in `sent`.
#[track_caller]
fn proposed(sent: Sent<Tested>) -> Content {
    let [(0, Message::Accept(accept)), _, _] = &sent[..] else { panic!("no proposal: {sent:?}") };
    accept.content.clone()
}

fn pending(gateway: &Solo<Tested>) -> &Pending {
    let ActorState::Gateway(state) = &gateway.state else { panic!("it has a store") };
    state.pending(&id()).expect("the operation is under way")
}

/// Returns the ballot of the current attempt.
fn ballot(gateway: &Solo<Tested>) -> Ballot {
    match pending(gateway).phase {
        Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. } => ballot,
        Phase::Reading { .. } | Phase::Waiting => panic!("no attempt is under way"),
    }
}

/// The registers that the nodes 0 and 1 show in their promises.
#[derive(Clone, Copy, Debug)]
enum Shown {
    /// Both nodes have voted for the content in the same ballot.
    Chosen,
    /// Node 0 has voted for the content, and node 1 lacks the key.
    HalfDone,
    /// Both nodes have voted for the content, in different ballots.
    InTwoBallots,
    /// The given node has only copied the content, and the other node has voted for it.
    CopiedBy(usize),
    /// Both nodes lack the key, and report the version that they assume for missing registers.
    Missing,
}

/// Makes the nodes 0 and 1 promise the current ballot.
fn promise(gateway: &mut Solo<Tested>, shown: Shown, content: Content) -> Sent<Tested> {
    let ballot = ballot(gateway);
    let mut sent = Vec::new();
    for node in 0..2 {
        let (accepted, content) = match (shown, node) {
            (Shown::HalfDone, 1) => (Ballot::default(), Content::default()),
            (Shown::InTwoBallots, 1) => (own(0), content.clone()),
            (Shown::Missing, _) => (Ballot::default(), content.clone()),
            _ => (rival(ballot.n - 1), content.clone()),
        };
        let voted = !matches!(shown, Shown::CopiedBy(copier) if copier == node);
        let promise = Promise { id: id(), ballot, accepted, voted, content };
        sent.extend(gateway.hears(node, Message::Promise(promise)));
    }
    sent
}

/// Makes the nodes 0 and 1 accept the current ballot.
fn accept(gateway: &mut Solo<Tested>) -> Sent<Tested> {
    let accepted = Message::Accepted(Accepted { id: id(), ballot: ballot(gateway) });
    assert_eq!(gateway.hears(0, accepted.clone()), []);
    gateway.hears(1, accepted)
}

/// Makes node 2 refuse the current ballot, because it has promised a competing ballot that is
/// higher by 10.
fn refuse(gateway: &mut Solo<Tested>) -> Sent<Tested> {
    let ballot = ballot(gateway);
    gateway.hears(2, Message::Refuse(Refuse { id: id(), ballot, promised: rival(ballot.n + 10) }))
}

/// Refuses the current attempt, and ends the backoff before the next one.
fn retry(gateway: &mut Solo<Tested>) {
    refuse(gateway);
    gateway.fires(Timer::Backoff(0));
}

#[test]
fn a_gateway_serves_only_its_own_clients_and_only_in_its_own_name() {
    let gateway = started();
    assert!(!gateway.ignores(CLIENT, invoke(Op::Get)));
    assert!(gateway.ignores(RIVAL, invoke(Op::Get)));
    let id = OpId { gateway: RIVAL.into(), ..id() };
    assert!(gateway.ignores(CLIENT, Message::Invoke(Invoke { id, key: "k".into(), op: Op::Get })));
}

#[test]
fn oversized_operations_are_refused() {
    let get =
        |bytes| Message::Invoke(Invoke { id: id(), key: vec![b'k'; bytes].into(), op: Op::Get });
    let mut gateway = started();
    let refused = returns(Outcome::Refused(Refusal::TooLarge));
    assert_eq!(gateway.hears(CLIENT, get(MAX_KEY_BYTES + 1)), [refused]);
    assert!(gateway.ignores(CLIENT, get(MAX_KEY_BYTES + 1)), "a call is answered once");
    assert!(matches!(started().hears(CLIENT, get(MAX_KEY_BYTES))[0], (0, Message::Read(_))));
}

#[test]
fn a_refusal_cannot_use_up_the_ballots() {
    let refuse = Refuse { id: id(), ballot: own(1), promised: rival(u64::MAX) };
    assert!(doing(put()).ignores(0, Message::Refuse(refuse)));
}

#[test]
fn replicas_are_given_time_for_large_values() {
    let usual = Timeouts::default().resend;
    for (bytes, times) in [(1000, 1), (BYTES_PER_TIMEOUT, 2), (kv::MAX_VALUE_BYTES, 9)] {
        let longer = Some(usual.start * times..usual.end * times);
        let value = Value::from(vec![0; bytes]);
        let mut reader = doing(Op::Get);
        reader.hears(0, Message::Vote(Vote { value: Some(value.clone()), ..vote(1) }));
        assert_eq!(reader.timer(&Timer::Resend(0)), longer);
        let mut writer = doing(Op::Put(value));
        promise(&mut writer, Shown::Missing, Content::default());
        assert_eq!(writer.timer(&Timer::Resend(0)), longer);
    }
}

#[test]
fn a_quorum_that_disagrees_on_a_large_value_prepares_well_before_the_deadline() {
    let large = Vote { value: Some(Value::from(vec![0; 4 << 20])), ..vote(2) };
    let (copy, old) = (Vote { voted: false, ..large.clone() }, vote(1));
    for votes in [[&large, &copy], [&large, &old], [&old, &large]] {
        let mut reader = doing(Op::Get);
        (0..2).for_each(|node| drop(reader.hears(node, Message::Vote(votes[node].clone()))));
        let wait = Timeouts::default().deadline.expect("it has one") / 8;
        assert_eq!(reader.timer(&Timer::Resend(0)), Some(wait..wait));
        assert!(matches!(reader.fires(Timer::Resend(0))[0], (_, Message::Prepare(_))));
    }
}

#[test]
fn a_small_vote_does_not_put_off_asking_again() {
    let mut gateway = doing(Op::Get);
    gateway.cancel(&Timer::Resend(0));
    gateway.hears(0, Message::Vote(vote(1)));
    assert_eq!(gateway.timer(&Timer::Resend(0)), None);
}

#[test]
fn only_silent_replicas_are_asked_again() {
    let mut gateway = doing(Op::Get);
    gateway.hears(1, Message::Vote(vote(1)));
    let read = Message::Read(Read { epoch: 1, id: id(), key: "k".into() });
    assert_eq!(gateway.fires(Timer::Resend(0)), [(0, read.clone()), (2, read)]);
}

#[test]
fn a_read_prepares_as_soon_as_all_replicas_have_voted_without_agreement() {
    let mut gateway = doing(Op::Get);
    assert_eq!(gateway.hears(0, Message::Vote(vote(1))), []);
    assert_eq!(gateway.hears(1, Message::Vote(vote(2))), []);
    assert!(gateway.ignores(3, Message::Vote(vote(2))), "node 3 is no replica");
    assert_eq!(gateway.hears(2, Message::Vote(vote(3))), prepares(own(1)));
}

#[test]
fn a_read_tells_a_replica_once_that_it_is_behind() {
    let mut gateway = doing(Op::Get);
    gateway.hears(0, Message::Vote(vote(1)));
    gateway.hears(1, Message::Vote(vote(2)));
    assert_eq!(gateway.hears(2, Message::Vote(vote(2))), [behind(0), returns_old()]);
    assert!(gateway.ignores(0, Message::Vote(vote(1))));
}

#[test]
fn a_replica_that_votes_late_is_told_if_it_is_behind() {
    let mut gateway = doing(Op::Get);
    gateway.hears(0, Message::Vote(vote(2)));
    assert_eq!(gateway.hears(1, Message::Vote(vote(2))), [returns_old()]);
    assert!(
        gateway.ignores(2, Message::Vote(vote(2))) && gateway.ignores(2, Message::Vote(vote(3)))
    );
    assert!(gateway.ignores(3, Message::Vote(vote(1))), "node 3 is no replica");
    let earlier = Vote { id: OpId { seq: 0, ..id() }, ..vote(1) };
    assert!(gateway.ignores(2, Message::Vote(earlier)), "that read may have been of another key");
    assert_eq!(gateway.hears(2, Message::Vote(vote(1))), [behind(2)]);
    gateway.hears(0, install(&view(2)));
    assert!(gateway.ignores(2, Message::Vote(vote(1))), "its epoch is over");
}

#[test]
fn a_read_repairs_nothing_in_a_joint_view_or_where_repairs_are_off() {
    let joint = View::joint(1, ring([0, 1, 2]), ring([1, 2, 3]));
    let off = Timeouts { repair: None, ..Timeouts::default() };
    for (view, timeouts) in [(joint, Timeouts::default()), (view(1), off)] {
        let mut gateway = started_with(view, None, timeouts);
        gateway.hears(CLIENT, invoke(Op::Get));
        gateway.hears(0, Message::Vote(vote(1)));
        gateway.hears(1, Message::Vote(vote(2)));
        assert_eq!(gateway.hears(2, Message::Vote(vote(2))), [returns_old()]);
    }
}

/// Returns two gateways in the prepare phase, each with its expected reply. The first runs a read,
/// and the second a `Create` that will fail because the key exists.
fn changing_nothing() -> [(Solo<Tested>, (usize, Message)); 2] {
    let exists = returns(Outcome::Refused(Refusal::Exists));
    [(completing(), returns_old()), (doing(Op::Create("new".into())), exists)]
}

#[test]
fn a_chosen_content_answers_reads_and_refusals_at_once() {
    for (mut gateway, answer) in changing_nothing() {
        assert_eq!(promise(&mut gateway, Shown::Chosen, old(1)), [answer]);
    }
}

#[test]
fn a_content_in_doubt_is_accepted_unchanged_before_it_answers_reads_and_refusals() {
    for shown in [Shown::HalfDone, Shown::InTwoBallots, Shown::CopiedBy(0), Shown::CopiedBy(1)] {
        for (mut gateway, answer) in changing_nothing() {
            assert_eq!(proposed(promise(&mut gateway, shown, old(1))), old(1), "{shown:?}");
            assert_eq!(accept(&mut gateway), [answer]);
        }
    }
}

#[test]
fn a_write_that_was_proposed_is_refused_only_when_its_proposal_is_outranked() {
    let mut gateway = doing(Op::Create("new".into()));
    proposed(promise(&mut gateway, Shown::HalfDone, Content { value: None, ..old(2) }));
    retry(&mut gateway);
    assert_eq!(proposed(promise(&mut gateway, Shown::Chosen, old(1))), old(1));
    assert_eq!(accept(&mut gateway), [returns(Outcome::Refused(Refusal::Exists))]);
}

#[test]
fn a_write_that_finds_itself_chosen_ends_at_once() {
    let mut gateway = doing(put());
    let content = proposed(promise(&mut gateway, Shown::Chosen, old(1)));
    retry(&mut gateway);
    assert_eq!(promise(&mut gateway, Shown::Chosen, content), [returns(Outcome::Done)]);
}

/// Makes three attempts at one write, and returns the messages of the third. The attempts find the
/// register at versions 0, `REMEMBERED` and `REMEMBERED + 1`. `second` selects what the promises
/// report in the second attempt.
fn third_attempt(second: Shown) -> Sent<Tested> {
    let mut gateway = doing(put());
    proposed(promise(&mut gateway, Shown::Missing, Content::default()));
    retry(&mut gateway);
    proposed(promise(&mut gateway, second, Content { version: REMEMBERED, ..Content::default() }));
    retry(&mut gateway);
    promise(&mut gateway, Shown::Chosen, old(REMEMBERED + 1))
}

#[test]
fn a_write_that_the_register_may_have_forgotten_is_unknown() {
    assert_eq!(third_attempt(Shown::HalfDone), [returns(Outcome::Unknown)]);
    assert_eq!(third_attempt(Shown::Missing), [returns(Outcome::Unknown)], "no floor is chosen");
}

#[test]
fn a_write_that_was_never_proposed_is_not_unknown() {
    let mut gateway = doing(Op::Delete);
    proposed(promise(&mut gateway, Shown::Missing, Content::default()));
    retry(&mut gateway);
    assert_eq!(proposed(promise(&mut gateway, Shown::HalfDone, old(90))).version, 91);
    assert_eq!(pending(&gateway).base, Some(90));
}

#[test]
fn a_content_that_was_chosen_without_a_write_settles_its_earlier_attempts() {
    assert_eq!(proposed(third_attempt(Shown::Chosen)).value, Some("new".into()));
}

#[test]
fn a_read_is_answered_however_much_was_written_between_its_attempts() {
    let mut gateway = completing();
    promise(&mut gateway, Shown::HalfDone, old(1));
    retry(&mut gateway);
    assert_eq!(promise(&mut gateway, Shown::Chosen, old(100)), [returns_old()]);
}

#[test]
fn answers_to_an_earlier_proposal_do_not_count() {
    let mut gateway = doing(put());
    promise(&mut gateway, Shown::Chosen, old(1));
    retry(&mut gateway);
    proposed(promise(&mut gateway, Shown::Chosen, old(2)));
    let (id, ballot) = (id(), own(1));
    assert!(gateway.ignores(0, Message::Accepted(Accepted { id, ballot })));
    assert!(gateway.ignores(2, Message::Refuse(Refuse { id, ballot, promised: rival(11) })));
}

#[test]
fn a_gateway_catches_up_at_the_first_refusal_and_waits_and_leaps_at_the_second() {
    let mut gateway = doing(put());
    assert_eq!(refuse(&mut gateway), prepares(own(12)));
    assert_eq!(refuse(&mut gateway), []);
    assert_eq!(gateway.timer(&Timer::Resend(0)), None);
    assert_eq!(gateway.fires(Timer::Backoff(0)), prepares(own(23 + STRIDE)));
}

#[test]
fn the_wait_doubles_up_to_a_bound_and_is_short_once_the_write_was_proposed() {
    let Range { start, end } = Timeouts::default().backoff;
    let mut gateway = started_with(view(1), None, Timeouts { doublings: 3, ..Timeouts::default() });
    gateway.hears(CLIENT, invoke(put()));
    refuse(&mut gateway);
    for times in [2, 4, 8, 8] {
        refuse(&mut gateway);
        assert_eq!(gateway.timer(&Timer::Backoff(0)), Some(start..end * times));
        gateway.fires(Timer::Backoff(0));
    }
    promise(&mut gateway, Shown::Chosen, old(1));
    refuse(&mut gateway);
    assert_eq!(gateway.timer(&Timer::Backoff(0)), Some(start..end));
}

#[test]
fn an_operation_is_given_up_when_its_last_attempt_is_refused() {
    let is_given_up = |solo: &Solo<Tested>| {
        let Actor::Gateway(gateway) = &solo.actor else { panic!("it is a gateway") };
        gateway.is_given_up(pending(solo))
    };
    for attempts in 1..=3 {
        let mut gateway = started_with(view(1), Some(attempts), Timeouts::default());
        gateway.hears(CLIENT, invoke(put()));
        for _ in 1..attempts {
            promise(&mut gateway, Shown::Chosen, old(1));
            refuse(&mut gateway);
            assert!(!is_given_up(&gateway), "an attempt is left");
            gateway.fires(Timer::Backoff(0));
        }
        assert!(!is_given_up(&gateway), "the last attempt is under way");
        assert_eq!(refuse(&mut gateway), []);
        assert!(is_given_up(&gateway));
        assert_eq!(gateway.timer(&Timer::Resend(0)), None);
        assert_eq!(gateway.timer(&Timer::Backoff(0)), None);
    }
}

#[test]
fn a_write_is_unknown_at_its_deadline_only_if_it_was_proposed() {
    let unavailable = returns(Outcome::Refused(Refusal::Unavailable));
    assert_eq!(doing(put()).fires(Timer::Deadline(0)), [unavailable]);
    let mut gateway = doing(put());
    promise(&mut gateway, Shown::Chosen, old(1));
    assert_eq!(gateway.fires(Timer::Deadline(0)), [returns(Outcome::Unknown)]);
}

#[test]
fn an_idle_gateway_without_coordinators_has_no_timer() {
    let mut gateway = doing(put());
    promise(&mut gateway, Shown::Chosen, old(1));
    assert_eq!(accept(&mut gateway), [returns(Outcome::Done)]);
    for timer in [Timer::Resend(0), Timer::Backoff(0), Timer::Deadline(0), Timer::Follow] {
        assert_eq!(gateway.timer(&timer), None, "{timer:?}");
    }
}

#[test]
fn a_new_view_ends_the_wait_for_a_rival() {
    let mut gateway = doing(put());
    refuse(&mut gateway);
    refuse(&mut gateway);
    let sent = gateway.hears(0, install(&view(2)));
    assert_eq!(sent, prepares(Ballot { epoch: 2, ..ballot(&gateway) }));
    assert_eq!(gateway.timer(&Timer::Backoff(0)), None);
}

#[test]
fn a_gateway_keeps_its_view_across_a_crash_and_tells_it_to_nodes_that_lag() {
    let ask = |epoch| Message::Views(coordinator::Msg::Ask(Ask { epoch }));
    let mut gateway = started();
    gateway.hears(0, install(&view(2)));
    gateway.restart();
    assert_eq!(gateway.hears(1, ask(1)), [(1, install(&view(2)))]);
    assert!(gateway.ignores(1, ask(2)) && gateway.ignores(1, ask(3)));
}

/// Unless it is accepted again, the tombstone has a lower ballot than the refused write's promise,
/// and cannot be purged.
#[test]
fn a_refused_write_has_a_chosen_tombstone_accepted_again_where_tombstones_are_purged() {
    let tombstone = Content { value: None, ..old(1) };
    let refused = || returns(Outcome::Refused(Refusal::Absent));
    let mut gateway = doing(Op::Delete);
    assert_eq!(proposed(promise(&mut gateway, Shown::Chosen, tombstone.clone())), tombstone);
    assert_eq!(accept(&mut gateway), [refused()]);

    let mut gateway = started_with(view(1), None, Timeouts { sweep: None, ..Timeouts::default() });
    gateway.hears(CLIENT, invoke(Op::Delete));
    assert_eq!(promise(&mut gateway, Shown::Chosen, tombstone), [refused()]);
}

#[test]
fn an_operation_that_keeps_losing_skips_ever_more_ballots() {
    let mut gateway = doing(put());
    refuse(&mut gateway);
    let strides = [(); 14].map(|()| {
        let before = ballot(&gateway).n;
        retry(&mut gateway);
        (ballot(&gateway).n - before) / STRIDE
    });
    assert_eq!(strides[..3], [1, 2, 4]);
    assert_eq!(strides[11..], [2048, 4096, 4096]);
}
