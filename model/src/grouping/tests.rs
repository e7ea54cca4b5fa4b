//! Tests of a gateway's groups of writes. The tests of nodes' groups use these fixtures, too.

use super::*;
use crate::kv::{Op, OpId, Outcome};
use crate::ring::group::{KeyPrepare, KeyPromise, MAX_VALUE_BYTES, PromiseKeys};
use crate::ring::msg::{Accept, Accepted, Invoke, Prepare, Refuse, Return};
use crate::ring::place::position;
use crate::ring::{Ballot, Content, Register, Ring, Timeouts, View};
use crate::store::MapStore;
use crate::tests::{Sent, Solo};

pub type Disk = MapStore<Key, Row>;
pub type Lone = Solo<Grouping<Disk>>;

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

/// Starts node 0, which has these registers.
pub fn node(held: &[(usize, Register)]) -> Lone {
    let mut store = Disk::default();
    Node::init(&mut store, view());
    held.iter().for_each(|(key, it)| Node::plant(&mut store, &KEYS[*key].into(), it.clone()));
    let actor = RingActor::Node(Node::new(16, Timeouts::default()).rewriting(CLIENT.into()));
    Solo::start(Grouping { actor, own: 0.into(), without: None }, 0, store)
}

/// Starts a gateway on the node of the replica `own`, and has it create `x` and `y`. Their
/// ballots are 1 and 2.
pub fn writing(own: usize, view: View) -> (Lone, Sent<Grouping<Disk>>) {
    let mut store = Disk::default();
    Gateway::init(&mut store, view);
    let timeouts = Timeouts { keep: None, ..Timeouts::default() };
    let actor = RingActor::Gateway(Gateway::new(vec![CLIENT.into()], 16, timeouts));
    let mut gateway =
        Solo::start(Grouping { actor, own: own.into(), without: None }, GATEWAY, store);
    let sent = gateway.hears(CLIENT, invokes());
    (gateway, sent)
}

pub fn invokes() -> Packet<Msg> {
    let invoke =
        |key: usize| Invoke { id: id(key), key: KEYS[key].into(), op: Op::Create("w".into()) };
    Packet::Extension(Extension::InvokeKeys(vec![invoke(0), invoke(1)]))
}

/// Returns the promise to [`writing`] for a key whose register has accepted this ballot, if any.
pub fn promise(key: usize, accepted: Option<u64>, content: Option<Content>) -> KeyPromise {
    let accepted = accepted.map(|n| Ballot { gateway: 0.into(), ..ballot(n) }).unwrap_or_default();
    KeyPromise { id: id(key), ballot: ballot(key as u64 + 1), accepted, voted: false, content }
}

pub fn promises(promises: Vec<KeyPromise>, is_synced: bool) -> Packet<Msg> {
    Packet::Extension(Extension::PromiseKeys(PromiseKeys { promises, is_synced, delayed: vec![] }))
}

fn prepares(known: &[(usize, Option<Ballot>)]) -> Packet<Msg> {
    let part = |&(key, known)| KeyPrepare { prepare: prepare(key, key as u64 + 1), known };
    Packet::Extension(Extension::PrepareKeys(known.iter().map(part).collect()))
}

fn to<const N: usize>(replicas: [usize; N], msg: Packet<Msg>) -> Sent<Grouping<Disk>> {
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
    assert_eq!(sent, to([0, 1, 2], Packet::Extension(Extension::AcceptKeys(accepts))));

    let votes = vec![Accepted { id: id(1), ballot: ballot(2) }];
    let votes = Packet::Extension(Extension::AcceptedKeys(votes));
    assert_eq!(gateway.hears(1, votes.clone()), []);
    let done = Msg::Return(Return { id: id(1), outcome: Outcome::Done });
    assert_eq!(gateway.hears(2, votes), [(CLIENT, Packet::Released(done))]);
    assert!(
        gateway.timer(&Timer::Resend(0)).is_some() && gateway.timer(&Timer::Resend(1)).is_none()
    );
}

#[test]
fn the_others_are_asked_once_when_the_own_disk_delays_a_promise() {
    let (mut gateway, late) = (writing(0, view()).0, promise(0, Some(0), Some(content(1))));
    let delayed = vec![(id(0), ballot(1)), (id(1), ballot(9))];
    let notice = PromiseKeys { promises: Vec::new(), is_synced: true, delayed };
    let notice = Packet::Extension(Extension::PromiseKeys(notice));
    assert!(gateway.ignores(1, notice.clone()));
    assert_eq!(gateway.hears(0, notice), to([1, 2], prepares(&[(0, None)])));
    assert_eq!(gateway.hears(0, promises(vec![late], false)), []);
    assert_eq!(gateway.hears(1, promises(vec![promise(1, None, Some(content(1)))], true)), []);
}

#[test]
fn a_large_content_travels_alone() {
    let (mut gateway, single) =
        (writing(0, view()).0, Packet::Released(Msg::Prepare(prepare(0, 1))));
    assert_eq!(
        gateway.hears(0, promises(vec![promise(0, Some(0), None)], true)),
        to([0, 1, 2], single)
    );
    let large = promise(0, Some(0), Some(content(MAX_VALUE_BYTES + 1)));
    gateway.hears(0, Packet::Released(Msg::Promise(large.into_promise(Content::default))));
    let sent = gateway.hears(1, promises(vec![promise(0, Some(0), None)], true));
    assert!(matches!(&sent[..], [(0, Packet::Released(Msg::Accept(_))), _, _]), "{sent:?}");
}

#[test]
fn a_group_of_too_many_keys_is_ignored() {
    for (keys, is_ignored) in [(MAX_KEYS, false), (MAX_KEYS + 1, true)] {
        let all = vec![KeyPrepare { prepare: prepare(0, 1), known: None }; keys];
        let msg = Packet::Extension(Extension::PrepareKeys(all));
        assert_eq!(node(&[]).ignores(GATEWAY, msg), is_ignored);
        let (promises, delayed) =
            (vec![promise(1, None, None); 2], vec![(id(0), ballot(1)); keys - 2]);
        let msg = Extension::PromiseKeys(PromiseKeys { promises, is_synced: true, delayed });
        assert_eq!(writing(0, view()).0.ignores(0, Packet::Extension(msg)), is_ignored);
    }
}

#[test]
fn the_wrapped_actor_keeps_its_timers() {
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
        assert_eq!(gateway.hears(2, Packet::Released(Msg::Refuse(refuse))), []);
        assert!(matches!(&gateway.state.ring, RingState::Gateway(state) if state.n == next));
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
