use super::grouping::{Grouping, Single};
use super::*;
use crate::compat::adapter::pass_on;
use crate::extension::{Extension, Packet};
use crate::kv::Op;
use crate::ring::gateway::groups::tests::{self as real, CLIENT, Disk, GATEWAY, ballot, id};
use crate::ring::group::KeyPrepare;
use crate::ring::msg::{Behind, Invoke, Refuse};
use crate::ring::place::position;
use crate::ring::{Content, Memory, MemoryRule, Message};
use crate::session::Sessions;
use crate::tests::Solo;
use stateright::actor::{Actor as _, Command};

fn released(lone: real::Lone) -> Solo<RingActor<Disk>> {
    Solo::start(lone.actor.into(), lone.id.into(), lone.disk.unwrap())
}

fn grouping(lone: real::Lone, without: Option<MemoryRule>) -> Solo<Grouping<Disk>> {
    let actor = Grouping { actor: lone.actor.into(), own: 1.into(), without };
    Solo::start(actor, lone.id.into(), lone.disk.unwrap())
}

/// Returns a gateway that starts in its first incarnation when it is adapted.
fn new_gateway() -> real::Lone {
    let mut lone = real::gateway(7, real::view(), |it| it);
    Gateway::init(lone.disk.as_mut().unwrap(), real::view());
    lone
}

#[test]
fn the_released_replica_saves_each_promise_whether_it_owns_its_state_or_not() {
    let mut node = released(real::node(&[]));
    let prepare = Msg::Prepare(real::prepare(0, 2));
    let mut owned = Cow::Owned(node.state.clone());
    node.actor.on_msg(node.id, &mut owned, GATEWAY.into(), prepare.clone(), &mut Out::new());
    assert!(matches!(node.hears(GATEWAY, prepare.clone())[..], [(GATEWAY, Msg::Promise(_))]));
    assert_eq!(*owned, node.state);
    node.restart();
    node.fires(Timer::Sweep);
    assert!(node.timer(&Timer::Sweep).is_some());
    let RingState::Node(state) = &node.state else { panic!("it has a store") };
    assert_eq!(state.register(position(b"x"), &"x".into()).promised, ballot(2));
    assert!(state.is_wanted() && node.state.view() == Some(&real::view()));
    let RingActor::Node(actor) = &node.actor else { panic!("it is a node") };
    assert_eq!(actor.other_epoch(state, &prepare), None);
    assert_eq!(actor.rescue(node.id, state.store.clone()).as_ref(), Some(state));
    assert!(node.actor.waits_for_company(&Timer::Follow) && node.actor.name() == "node");
    assert!(!node.actor.waits_for_company(&Timer::Sweep));
    let mut left = state.clone();
    left.store.put(Key::Wanted, Row::Wanted(false));
    assert!(!left.is_wanted());
}

#[test]
fn an_adapter_passes_on_that_a_timer_is_cancelled() {
    let mut commands = Out::<Actor<Disk>>::new();
    commands.cancel_timer(Timer::Sweep);
    let mut out = Out::<RingActor<Disk>>::new();
    pass_on(commands, &mut out);
    assert!(matches!(out[..], [Command::CancelTimer(Timer::Sweep)]));
}

#[test]
fn a_replica_takes_only_a_message_of_another_epoch_for_one() {
    let node = real::node(&[]);
    for epoch in [1, 2] {
        let mut prepare = real::prepare(0, 2);
        prepare.ballot.epoch = epoch;
        let msg = Message::Prepare(prepare);
        assert_eq!(crate::internal::is_of_other_epoch(&node.actor, &node.state, &msg), epoch == 2);
    }
}

#[test]
fn the_released_gateway_proposes_with_a_quorum_and_ignores_late_refusals() {
    let mut gateway = released(new_gateway());
    gateway.hears(CLIENT, Msg::Invoke(Invoke { id: id(0), key: "x".into(), op: Op::Delete }));
    let RingState::Gateway(state) = &gateway.state else { panic!("it has a store") };
    assert!(state.pending(&id(0)).is_some() && state.newest(0) == Some((1, true)));
    assert!(state.pending(&crate::kv::OpId { seq: 2, ..id(0) }).is_none());
    let promise = Msg::Promise(real::promise(0, None, None).into_promise(Content::default));
    assert_eq!(promise.operation(), Some(id(0)));
    assert!(!gateway.actor.is_obsolete(gateway.id, &gateway.state, 0.into(), &promise));
    gateway.hears(0, promise.clone());
    assert!(matches!(gateway.hears(1, promise)[..], [(0, Msg::Accept(_)), _, _]));
    let late = Msg::Refuse(Refuse { id: id(0), ballot: ballot(7), promised: ballot(500) });
    assert!(gateway.ignores(2, late.clone()));
    assert!(gateway.actor.is_obsolete(gateway.id, &gateway.state, 2.into(), &late));
}

#[test]
fn a_grouping_replica_keeps_promises_in_memory_from_its_first_group() {
    let mut node = grouping(real::node_at(1, &[]), None);
    assert!(node.actor.waits_for_company(&Timer::Follow));
    assert!(!node.actor.waits_for_company(&Timer::Sweep));
    assert!(node.ignores(1, Packet::Extension(Extension::Busy)));
    node.hears(GATEWAY, Packet::Released(Msg::Prepare(real::prepare(1, 1))));
    assert_eq!(node.state.memory, Memory::default());
    let group = vec![KeyPrepare { prepare: real::prepare(0, 2), known: None }];
    let group = Packet::Extension(Extension::PrepareKeys(group));
    let before = node.state.clone();
    let sent = node.hears(GATEWAY, group.clone());
    assert!(node.state.memory.register(position(b"x"), &"x".into()).is_some());
    let waits =
        sent.iter().map(|(dst, msg)| !node.actor.leaves_at_once(node.id, (*dst).into(), msg));
    assert!(waits.eq([true, false, true]), "{sent:?}");
    let parts = Single::split(&before, Some(&group), sent.iter().map(|it| (it.0.into(), &it.1)));
    assert_eq!(parts[0].received, group.singles(|_| Content::default()).pop());
    assert!(matches!(parts[0].sent[..], [(_, Msg::Promise(_))]), "{parts:?}");
    node.fires(Timer::Sweep);
    assert!(node.state.memory.register(position(b"x"), &"x".into()).is_none());
}

#[test]
fn a_grouping_gateway_sends_groups_to_its_own_replica() {
    let sent = grouping(new_gateway(), None).hears(CLIENT, real::invokes().try_into().unwrap());
    assert!(matches!(sent[..], [(1, Packet::Extension(Extension::PrepareKeys(_)))]), "{sent:?}");
}

#[test]
fn a_request_for_a_rewrite_keeps_its_released_form() {
    let key = Behind { epoch: 1, key: "x".into() };
    assert_eq!(Msg::try_from(Message::Rewrite(key.clone())), Ok(Msg::Behind(key)));
    assert!([Message::Synced, Message::Wake].map(Msg::try_from).iter().all(Result::is_err));
}
