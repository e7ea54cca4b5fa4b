//! Tests of piggybacked prepares, at a gateway and at a node.

use super::*;
use crate::kv::{self, Op, Outcome, Refusal};
use crate::ring::gateway::STRIDE;
use crate::ring::gateway::tests::*;
use crate::ring::msg::{Accept, Accepted, Invoke, Prepare, Promise, Refuse, Return, Vote};
use crate::ring::node::install;
use crate::ring::register::RIDER_BYTES;
use crate::ring::{ActorState, Message, Node, Register, Timeouts};
use crate::store::MapStore;
use crate::tests::{Sent, Solo};
use stateright::actor::Id;

fn nth(seq: u64) -> OpId {
    OpId { seq, ..id() }
}

fn call(gateway: &mut Solo<Tested>, id: OpId, key: &str, op: Op) -> Sent<Tested> {
    gateway.hears(CLIENT, Message::Invoke(Invoke { id, key: key.into(), op }))
}

#[track_caller]
fn proposal(sent: Sent<Tested>) -> Accept {
    let [(0, Message::Accept(accept)), _, _] = &sent[..] else { panic!("no proposal: {sent:?}") };
    accept.clone()
}

fn is_prepare(sent: &Sent<Tested>) -> bool {
    matches!(sent[..], [(0, Message::Prepare(_)), _, _])
}

/// Makes nodes 0 and 1 answer a `Prepare` with the same content, and returns the gateway's
/// proposal.
#[track_caller]
fn promised(gateway: &mut Solo<Tested>, sent: Sent<Tested>, content: Content) -> Accept {
    let (0, Message::Prepare(Prepare { id, ballot, .. })) = sent[0] else { panic!("{sent:?}") };
    let promise =
        Message::Promise(Promise { id, ballot, accepted: rival(0), voted: true, content });
    gateway.hears(0, promise.clone());
    proposal(gateway.hears(1, promise))
}

/// Makes the nodes 0 and 1 accept a proposal.
fn accepted(gateway: &mut Solo<Tested>, &Accept { id, ballot, .. }: &Accept) -> Sent<Tested> {
    gateway.hears(0, Message::Accepted(Accepted { id, ballot }));
    gateway.hears(1, Message::Accepted(Accepted { id, ballot }))
}

/// Runs a two-round write on top of this content, and returns its proposal.
fn written(gateway: &mut Solo<Tested>, id: OpId, key: &str, op: Op, content: Content) -> Accept {
    let sent = call(gateway, id, key, op);
    let accept = promised(gateway, sent, content);
    accepted(gateway, &accept);
    accept
}

/// Returns a gateway that has written version 8 of `k` in ballot 1, and has prepared ballot 2 for
/// its next write.
fn keeping() -> Solo<Tested> {
    let mut gateway = started();
    assert_eq!(written(&mut gateway, nth(1), "k", put(), old(7)).rider, Some(own(2)));
    gateway
}

fn outbids(key: &str, rider: Ballot) -> Message {
    Message::Outbid(Outbid { key: key.into(), rider })
}

#[test]
fn each_further_write_of_a_key_takes_one_round() {
    let mut gateway = keeping();
    for n in 2..5 {
        let accept = proposal(call(&mut gateway, nth(n), "k", put()));
        assert_eq!((accept.ballot, accept.rider), (own(n), Some(own(n + 1))));
        assert_eq!(accept.content.version, 7 + n);
        let done = Message::Return(Return { id: nth(n), outcome: Outcome::Done });
        assert_eq!(accepted(&mut gateway, &accept), [(CLIENT, done)]);
    }
    assert!(is_prepare(&call(&mut gateway, nth(5), "other", put())));
}

#[test]
fn a_kept_content_answers_no_read_and_no_refusal() {
    let mut gateway = keeping();
    assert!(matches!(call(&mut gateway, nth(2), "k", Op::Get)[0], (0, Message::Read(_))));
    gateway.fires(Timer::Deadline(0));
    proposal(call(&mut gateway, nth(3), "k", put()));
    assert!(is_prepare(&call(&mut keeping(), nth(2), "k", Op::Create("new".into()))));
}

#[test]
fn a_read_that_prepares_ends_the_rider_of_its_key() {
    let mut gateway = keeping();
    call(&mut gateway, nth(2), "k", Op::Get);
    for node in 0..3 {
        gateway.hears(node, Message::Vote(Vote { id: nth(2), ..vote(node as u64) }));
    }
    let unavailable = Return { id: nth(2), outcome: Outcome::Refused(Refusal::Unavailable) };
    assert_eq!(gateway.fires(Timer::Deadline(0)), [(CLIENT, Message::Return(unavailable))]);
    assert!(is_prepare(&call(&mut gateway, nth(3), "k", put())));
}

#[test]
fn a_refused_write_in_one_round_leaps_and_prepares_at_once() {
    let mut gateway = keeping();
    call(&mut gateway, nth(2), "k", put());
    let refuse = |ballot, promised| Message::Refuse(Refuse { id: nth(2), ballot, promised });
    let ballot = own(11 + STRIDE);
    let prepare = Message::Prepare(Prepare { id: nth(2), key: "k".into(), ballot });
    assert_eq!(gateway.hears(2, refuse(own(2), rival(10))), to_all(prepare));
    assert_eq!(gateway.hears(2, refuse(ballot, rival(2 * STRIDE))), [], "a rival: it waits");
}

#[test]
fn a_late_prepare_that_meets_its_own_rider_ends_no_attempt() {
    let mut gateway = started();
    let sent = call(&mut gateway, nth(1), "k", put());
    promised(&mut gateway, sent, old(1));
    let refuse = |promised| Message::Refuse(Refuse { id: nth(1), ballot: own(1), promised });
    assert!(gateway.ignores(2, refuse(own(2))));
    assert!(!gateway.ignores(2, refuse(rival(2))));
}

#[test]
fn no_rider_goes_with_a_tombstone_a_shared_key_or_a_large_value() {
    let rider = |op, content| written(&mut started(), nth(1), "k", op, content).rider;
    assert_eq!(rider(Op::Delete, old(1)), None);
    let by = |gateway: usize| {
        let id = OpId { gateway: gateway.into(), ..nth(0) };
        Content { recent: vec![(id, Outcome::Done)], ..old(1) }
    };
    assert_eq!((rider(put(), by(RIVAL)), rider(put(), by(OWN))), (None, Some(own(2))));
    let of = |bytes: usize| Op::Put(vec![0; bytes - 32].into()); // an outcome adds 32 bytes
    assert_eq!(
        (rider(of(RIDER_BYTES + 1), old(1)), rider(of(RIDER_BYTES), old(1))),
        (None, Some(own(2)))
    );
}

#[test]
fn no_rider_is_named_where_none_is_kept() {
    let mut gateway = started_with(view(1), None, Timeouts { keep: None, ..Timeouts::default() });
    assert_eq!(written(&mut gateway, nth(1), "k", put(), old(1)).rider, None);
    assert_eq!(gateway.timer(&Timer::Forget), None);
}

#[test]
fn riders_are_kept_for_a_bounded_number_of_keys() {
    let mut gateway = started();
    let ActorState::Gateway(state) = &mut gateway.state else { panic!("it has a store") };
    let kept = PiggybackedPrepare::Named(own(0));
    let key = |number: usize| kv::Key::from(number.to_string().as_str());
    state.kept.extend((1..KEYS).map(|number| (key(number), kept.clone())));
    assert!(written(&mut gateway, nth(1), "k", put(), old(1)).rider.is_some());
    assert!(written(&mut gateway, nth(2), "other", put(), old(1)).rider.is_none());
    assert!(proposal(call(&mut gateway, nth(3), "k", put())).rider.is_some(), "it has a place");
}

#[test]
fn the_oldest_rider_says_when_all_are_forgotten() {
    let mut gateway = keeping();
    let keep = Timeouts::default().keep;
    assert_eq!(gateway.timer(&Timer::Forget), keep.map(|keep| keep..keep));
    gateway.fires(Timer::Forget);
    written(&mut gateway, nth(2), "k", put(), old(8));
    gateway.cancel(&Timer::Forget);
    written(&mut gateway, nth(3), "other", put(), old(1));
    assert_eq!(gateway.timer(&Timer::Forget), None);
}

#[test]
fn a_new_view_ends_all_riders() {
    let mut gateway = keeping();
    gateway.hears(0, install(&view(2)));
    assert!(is_prepare(&call(&mut gateway, nth(2), "k", put())));
}

#[test]
fn a_rider_that_was_outbid_is_forgotten_also_before_its_quorum() {
    let mut gateway = keeping();
    assert!(gateway.ignores(0, outbids("k", own(1))) && gateway.ignores(0, outbids("x", own(2))));
    gateway.hears(0, outbids("k", own(2)));
    assert!(gateway.ignores(1, outbids("k", own(2))));
    let sent = call(&mut gateway, nth(2), "k", put());
    gateway.fires(Timer::Forget);
    let accept = promised(&mut gateway, sent, old(9));
    gateway.hears(0, outbids("k", own(4)));
    accepted(&mut gateway, &accept);
    assert!(is_prepare(&call(&mut gateway, nth(3), "k", put())));
}

#[test]
fn a_key_whose_rider_had_a_rival_gets_no_other_one_for_a_while() {
    let (mut told, mut refused) = (keeping(), keeping());
    told.hears(0, outbids("k", own(2)));
    call(&mut refused, nth(2), "k", put());
    refused.hears(2, Message::Refuse(Refuse { id: nth(2), ballot: own(2), promised: rival(10) }));
    refused.fires(Timer::Deadline(0));
    for mut gateway in [told, refused] {
        assert_eq!(written(&mut gateway, nth(3), "k", put(), old(9)).rider, None);
        gateway.fires(Timer::Forget);
        assert!(written(&mut gateway, nth(4), "k", put(), old(10)).rider.is_some());
    }
}

#[test]
fn a_content_is_not_kept_with_the_rider_of_another_lane() {
    let mut gateway = started();
    let proposals = [0, 1].map(|lane| {
        let sent = call(&mut gateway, OpId { lane, ..id() }, "k", put());
        promised(&mut gateway, sent, old(1))
    });
    accepted(&mut gateway, &proposals[0]);
    assert!(is_prepare(&call(&mut gateway, nth(2), "k", put())));
}

/// Starts a node with this register for the key `k`.
fn node(timeouts: Timeouts, held: Option<Register>) -> Solo<Tested> {
    let mut store = MapStore::default();
    Node::init(&mut store, view(1));
    if let Some(register) = held {
        Node::plant(&mut store, &"k".into(), register);
    }
    Solo::start(Actor::Node(Node::new(2, timeouts)), 0, store)
}

/// Returns the proposal of ballot 1, with this piggybacked ballot.
fn riding(rider: Option<Ballot>) -> Message {
    let content = old(1).after(Some("new".into()), id(), Outcome::Done, 2);
    Message::Accept(Accept { id: id(), key: "k".into(), ballot: own(1), content, rider })
}

fn prepare(ballot: Ballot) -> Message {
    Message::Prepare(Prepare { id: id(), key: "k".into(), ballot })
}

#[test]
fn a_node_that_says_accepted_has_promised_the_rider() {
    // A new replica may have fetched the proposed value before the `Accept` arrives.
    let fetched = Register { promised: own(1), accepted: own(1), voted: true, content: old(1) };
    for held in [None, Some(fetched)] {
        let mut node = node(Timeouts::default(), held);
        let accepted = [(OWN, Message::Accepted(Accepted { id: id(), ballot: own(1) }))];
        assert_eq!(node.hears(OWN, riding(Some(own(3)))), accepted);
        assert_eq!(node.hears(OWN, riding(Some(own(3)))), accepted, "a duplicate");
        node.restart();
        let refuse = Message::Refuse(Refuse { id: id(), ballot: rival(2), promised: own(3) });
        assert_eq!(node.hears(RIVAL, prepare(rival(2))), [(RIVAL, refuse)]);
    }
}

#[test]
fn a_node_tells_a_gateway_once_that_a_rival_has_outbid_its_rider() {
    let told = |timeouts, rider, ballots: &[Ballot]| {
        let mut node = node(timeouts, None);
        node.hears(OWN, riding(rider));
        let sent = ballots.iter().flat_map(|ballot| node.hears(RIVAL, prepare(*ballot)));
        sent.filter(|(_, msg)| !matches!(msg, Message::Promise(_))).collect::<Vec<_>>()
    };
    let (on, rider) = (Timeouts::default, Some(own(2)));
    let third = Ballot { gateway: Id::from(7), ..own(4) };
    assert_eq!(told(on(), rider, &[rival(3), rival(3), third]), [(OWN, outbids("k", own(2)))]);
    assert_eq!(told(on(), rider, &[own(3)]), [], "its own gateway knows");
    assert_eq!(told(on(), None, &[rival(3)]), []);
    assert_eq!(told(Timeouts { keep: None, ..on() }, rider, &[rival(3)]), []);
}

#[test]
fn a_node_tells_nothing_of_a_key_that_gateways_share() {
    let content = old(1).after(Some("new".into()), id(), Outcome::Done, 2);
    let held = Register { promised: rival(2), accepted: own(1), voted: true, content };
    let sent = node(Timeouts::default(), Some(held)).hears(OWN, prepare(own(3)));
    assert!(matches!(sent[..], [(OWN, Message::Promise(_))]), "{sent:?}");
}

#[test]
fn a_rider_that_no_gateway_names_is_not_listened_to() {
    let node = node(Timeouts::default(), None);
    assert!(!node.ignores(OWN, riding(Some(own(2)))));
    for mad in [own(u64::MAX), Ballot { epoch: 2, ..own(2) }] {
        assert!(node.ignores(OWN, riding(Some(mad))), "{mad:?}");
    }
}
