//! Tests of a gateway's groups of writes. The tests of nodes' groups use these fixtures, too.

use super::*;
use crate::kv::{Op, OpId, Outcome};
use crate::release::Release;
use crate::ring::group::MAX_KEYS;
use crate::ring::group::{KeyPrepare, KeyPromise, MAX_VALUE_BYTES, PromiseKeys};
use crate::ring::msg::{Accept, Accepted, Invoke, Prepare, Refuse, Return};
use crate::ring::place::position;
use crate::ring::{ActorState, Node, Timer};
use crate::ring::{Ballot, Content, Register, Ring, Timeouts, View};
use crate::store::MapStore;
use crate::tests::{Sent, Solo};
use stateright::actor::{Actor as _, Command};

pub type Disk = MapStore<Key, Row>;
pub type Lone = Solo<Actor<Disk>>;

pub const GATEWAY: usize = 4;
pub const CLIENT: usize = 5;
pub const KEYS: [&str; 3] = ["x", "y", "z"];

pub fn view() -> View {
    View::stable(1, Ring::of([0, 1, 2].map(Id::from)))
}

/// Returns the id of the operation on the key with this number.
pub fn id(key: usize) -> OpId {
    OpId { gateway: GATEWAY.into(), incarnation: 1, lane: key as u32, seq: 1 }
}

pub fn ballot(n: u64) -> Ballot {
    Ballot { epoch: 1, n, gateway: GATEWAY.into(), incarnation: 1 }
}

pub fn content(bytes: usize) -> Content {
    Content { version: 1, value: Some(vec![b'v'; bytes].into()), recent: Vec::new() }
}

pub fn prepare(key: usize, n: u64) -> Prepare {
    Prepare { id: id(key), key: KEYS[key].into(), ballot: ballot(n) }
}

/// Starts node 0, which has these registers, and has just learned that it may use groups.
pub fn node(held: &[(usize, Register)]) -> Lone {
    node_at(GROUPS, held)
}

pub fn node_at(level: u32, held: &[(usize, Register)]) -> Lone {
    let mut store = Disk::default();
    Node::init(&mut store, view());
    held.iter().for_each(|(key, it)| Node::plant(&mut store, &KEYS[*key].into(), it.clone()));
    let actor = Actor::Node(Node::new(16, Timeouts::default()).rewriting(CLIENT.into()));
    let mut node = Solo::start(actor, 0, store);
    node.hears(CLIENT, Message::Level(level));
    node
}

/// Starts a gateway on the node of the replica `own`, and has it create `x` and `y`. Their
/// ballots are 1 and 2.
pub fn writing(own: usize, view: View) -> (Lone, Sent<Actor<Disk>>) {
    let mut gateway = gateway(own, view, Gateway::awaiting_only_a_quorum);
    gateway.hears(CLIENT, Message::Level(GROUPS));
    let sent = gateway.hears(CLIENT, invokes());
    (gateway, sent)
}

pub fn gateway(own: usize, view: View, change: fn(Gateway<Disk>) -> Gateway<Disk>) -> Lone {
    let mut store = Disk::default();
    Gateway::init(&mut store, view);
    let timeouts = Timeouts { keep: None, ..Timeouts::default() };
    let actor = Gateway::new(vec![CLIENT.into()], 16, timeouts).beside(own.into());
    Solo::start(Actor::Gateway(change(actor)), GATEWAY, store)
}

pub fn invokes() -> Message {
    let invoke =
        |key: usize| Invoke { id: id(key), key: KEYS[key].into(), op: Op::Create("w".into()) };
    Message::InvokeKeys(vec![invoke(0), invoke(1)])
}

/// Returns the promise to [`writing`] for a key whose register has accepted this ballot, if any.
pub fn promise(key: usize, accepted: Option<u64>, content: Option<Content>) -> KeyPromise {
    let accepted = accepted.map(|n| Ballot { gateway: 0.into(), ..ballot(n) }).unwrap_or_default();
    KeyPromise { id: id(key), ballot: ballot(key as u64 + 1), accepted, voted: false, content }
}

pub fn promises(promises: Vec<KeyPromise>, is_synced: bool) -> Message {
    Message::PromiseKeys(PromiseKeys { promises, is_synced, delayed: vec![] })
}

fn prepares(known: &[(usize, Option<Ballot>)]) -> Message {
    let part = |&(key, known)| KeyPrepare { prepare: prepare(key, key as u64 + 1), known };
    Message::PrepareKeys(known.iter().map(part).collect())
}

fn to<const N: usize>(replicas: [usize; N], msg: Message) -> Sent<Actor<Disk>> {
    replicas.map(|replica| (replica, msg.clone())).into()
}

#[test]
fn a_gateway_asks_its_own_replica_first_unless_that_may_not_answer() {
    let both = prepares(&[(0, None), (1, None)]);
    assert_eq!(writing(1, view()).1, to([1], both.clone()));
    assert_eq!(writing(7, view()).1, to([0, 1, 2], both.clone()));
    let joint = View::joint(1, view().old, Ring::of([1, 2, 3].map(Id::from)));
    let (mut gateway, sent) = writing(3, joint);
    assert_eq!(sent, to([0, 1, 2, 3], both));
    assert_eq!(gateway.hears(3, promises(vec![promise(0, None, Some(content(1)))], true)), []);
}

#[test]
fn a_group_is_written_on_the_contents_of_the_gateways_own_replica() {
    let (mut gateway, held) = (writing(0, view()).0, promise(0, Some(0), Some(content(1))));
    let (known, missing) = (Some(held.accepted), promise(1, None, Some(Content::default())));
    let own = promises(vec![held, missing.clone()], true);
    assert_eq!(gateway.hears(0, own.clone()), to([1, 2], prepares(&[(0, known), (1, None)])));
    assert!(gateway.ignores(0, own));

    let sent = gateway.hears(2, promises(vec![promise(0, Some(0), None), missing], true));
    let created = Content::default().after(Some("w".into()), id(1), Outcome::Done, 16);
    let accept = |(key, content): (usize, Content)| Accept {
        id: id(key),
        key: KEYS[key].into(),
        ballot: ballot(key as u64 + 1),
        content,
        rider: None,
    };
    let accepts = [(0, content(1)), (1, created)].map(accept).into();
    assert_eq!(sent, to([0, 1, 2], Message::AcceptKeys(accepts)));

    let votes = vec![Accepted { id: id(1), ballot: ballot(2) }];
    let votes = Message::AcceptedKeys(votes);
    assert_eq!(gateway.hears(1, votes.clone()), []);
    let done = Message::Return(Return { id: id(1), outcome: Outcome::Done });
    assert_eq!(gateway.hears(2, votes), [(CLIENT, done)]);
    assert!(
        gateway.timer(&Timer::Resend(0)).is_some() && gateway.timer(&Timer::Resend(1)).is_none()
    );
}

#[test]
fn the_others_are_asked_once_when_the_own_disk_delays_a_promise() {
    let (mut gateway, late) = (writing(0, view()).0, promise(0, Some(0), Some(content(1))));
    let delayed = vec![(id(0), ballot(1)), (id(1), ballot(9))];
    let notice = PromiseKeys { promises: Vec::new(), is_synced: true, delayed };
    let notice = Message::PromiseKeys(notice);
    assert!(gateway.ignores(1, notice.clone()));
    assert_eq!(gateway.hears(0, notice), to([1, 2], prepares(&[(0, None)])));
    assert_eq!(gateway.hears(0, promises(vec![late], false)), []);
    assert_eq!(gateway.hears(1, promises(vec![promise(1, None, Some(content(1)))], true)), []);
}

#[test]
fn a_large_content_travels_alone() {
    let (mut gateway, single) = (writing(0, view()).0, Message::Prepare(prepare(0, 1)));
    assert_eq!(
        gateway.hears(0, promises(vec![promise(0, Some(0), None)], true)),
        to([0, 1, 2], single)
    );
    let large = promise(0, Some(0), Some(content(MAX_VALUE_BYTES + 1)));
    gateway.hears(0, Message::Promise(large.into_promise(Content::default)));
    let sent = gateway.hears(1, promises(vec![promise(0, Some(0), None)], true));
    assert!(matches!(&sent[..], [(0, Message::Accept(_)), _, _]), "{sent:?}");
}

#[test]
fn a_group_of_too_many_keys_is_ignored() {
    for (keys, is_ignored) in [(MAX_KEYS, false), (MAX_KEYS + 1, true)] {
        let all = vec![KeyPrepare { prepare: prepare(0, 1), known: None }; keys];
        let msg = Message::PrepareKeys(all);
        assert_eq!(node(&[]).ignores(GATEWAY, msg), is_ignored);
        let (promises, delayed) =
            (vec![promise(1, None, None); 2], vec![(id(0), ballot(1)); keys - 2]);
        let msg = Message::PromiseKeys(PromiseKeys { promises, is_synced: true, delayed });
        assert_eq!(writing(0, view()).0.ignores(0, msg), is_ignored);
    }
}

#[test]
fn a_step_adds_to_the_commands_that_it_is_given() {
    let Solo { actor, disk, .. } = node(&[]);
    assert!(actor.waits_for_company(&Timer::Follow) && !actor.waits_for_company(&Timer::Sweep));
    let mut out = Out::new();
    let state = actor.on_start(0.into(), &disk, &mut out);
    actor.on_timeout(0.into(), &mut Cow::Owned(state), &Timer::Sweep, &mut out);
    let timers = out.iter().map(|command| match command {
        Command::SetTimer(timer, _) => Some(*timer),
        _ => None,
    });
    assert!(timers.eq([Timer::Sweep, Timer::Repair, Timer::Sweep].map(Some)));
    assert_eq!(actor.name(), "node");
}

#[test]
fn a_gateway_skips_the_ballots_of_a_refusal_that_comes_after_its_operation() {
    let mut gateway = writing(0, view()).0;
    for (refused, next) in [(500, 500), (400, 500), (u64::MAX, 500)] {
        let refuse = Refuse { id: id(2), ballot: ballot(1), promised: ballot(refused) };
        assert_eq!(gateway.hears(2, Message::Refuse(refuse)), []);
        assert!(matches!(&gateway.state, ActorState::Gateway(state) if state.n == next));
    }
}

#[test]
fn a_gateway_asks_all_replicas_of_the_keys_that_its_node_lacks() {
    let view = View::stable(1, Ring::of((10..20).map(Id::from)));
    let replicas = [0, 1].map(|key| view.replicas(position(KEYS[key].as_bytes())));
    let own = *replicas[0].iter().find(|it| !replicas[1].contains(it)).unwrap();
    let mut expected = vec![(own.into(), prepares(&[(0, None)]))];
    expected.extend(replicas[1].iter().map(|it| (usize::from(*it), prepares(&[(1, None)]))));
    expected.sort_by_key(|it| it.0);
    assert_eq!(writing(own.into(), view).1, expected);
}

#[test]
fn a_step_keeps_a_state_that_it_owns() {
    let mut lone = node(&[]);
    let (mut state, msg) = (Cow::Owned(lone.state.clone()), prepares(&[(0, None)]));
    lone.actor.on_msg(0.into(), &mut state, GATEWAY.into(), msg.clone(), &mut Out::new());
    lone.hears(GATEWAY, msg);
    assert_eq!(*state, lone.state);
}

#[test]
fn below_the_level_of_groups_their_keys_go_alone() {
    let mut gateway = gateway(0, view(), |it| it);
    gateway.hears(CLIENT, Message::Level(GROUPS - 1));
    assert!(gateway.ignores(CLIENT, Message::Level(1)), "the level only grows");
    let sent = gateway.hears(CLIENT, invokes());
    assert!(sent.len() == 6 && sent.iter().all(|(_, msg)| matches!(msg, Message::Prepare(_))));
}

#[test]
fn a_message_has_no_more_keys_than_a_group_may() {
    let mut votes = Outgoing::new();
    (0..=MAX_KEYS).for_each(|_| votes.push(0.into(), Accepted { id: id(0), ballot: ballot(1) }));
    let mut out = Out::<Actor<Disk>>::new();
    votes.send(Message::AcceptedKeys, &mut out);
    let sizes = out.iter().map(|command| match command {
        Command::Send(_, Message::AcceptedKeys(votes)) => votes.len(),
        _ => 0,
    });
    assert!(sizes.eq([MAX_KEYS, 1]));
}
