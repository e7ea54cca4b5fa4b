use super::*;
use crate::kv::{Batch, Op};
use crate::ring::gateway::groups::tests::*;
use crate::ring::msg::{Invoke, Promise};
use crate::ring::wire::GROUPS;
use crate::ring::{ActorState, Content, Message, Timer};

/// Starts a gateway that has no replica on its node, and has it create `x` and `y`.
fn creating() -> Lone {
    let mut gateway = gateway(7, view(), |it| it.at_level(GROUPS));
    gateway.hears(CLIENT, invokes());
    gateway
}

/// Returns a replica's promise for an absent key.
fn absent(key: usize, version: u64) -> Promise {
    promise(key, None, None).into_promise(|| Content { version, ..Content::default() })
}

/// Delivers a promise, and returns the versions that the gateway proposes to replica 0.
fn proposed(gateway: &mut Lone, replica: usize, promise: Promise) -> Vec<u64> {
    let sent = gateway.hears(replica, Message::Promise(promise));
    let to_first = sent.iter().filter(|(dst, _)| *dst == 0);
    to_first.flat_map(|(_, msg)| msg.proposals()).map(|it| it.content.version).collect()
}

fn late(gateway: &Lone) -> Vec<usize> {
    let ActorState::Gateway(state) = &gateway.state else { panic!("it has a store") };
    state.late.iter().map(|id| usize::from(*id)).collect()
}

#[test]
fn an_absent_key_starts_from_the_highest_version_of_all_replicas() {
    let mut gateway = creating();
    assert_eq!(proposed(&mut gateway, 0, absent(0, 10)), [0; 0]);
    assert_ne!(gateway.timer(&Timer::Resend(0)), Some(WAIT..WAIT), "it has no quorum");
    assert_eq!(proposed(&mut gateway, 1, absent(0, 20)), [0; 0]);
    assert_eq!(gateway.timer(&Timer::Resend(0)), Some(WAIT..WAIT));
    assert_eq!(proposed(&mut gateway, 2, absent(0, 90)), [91]);
}

#[test]
fn a_key_that_a_replica_has_needs_only_a_quorum() {
    let mut gateway = creating();
    proposed(&mut gateway, 0, absent(0, 0));
    let held = promise(0, Some(0), Some(content(1))).into_promise(Content::default);
    assert_eq!(proposed(&mut gateway, 1, held), [1]);
}

#[test]
fn one_timeout_ends_all_waits_for_a_replica_and_their_proposals_share_a_message() {
    let mut gateway = creating();
    for (replica, key) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        proposed(&mut gateway, replica, absent(key, 0));
    }
    let sent = gateway.fires(Timer::Resend(1));
    assert!(sent.iter().map(|(_, msg)| msg.proposals().len()).eq([2, 2, 2]), "{sent:?}");
    assert_eq!(late(&gateway), [2]);
}

#[test]
fn a_batch_with_a_script_waits_for_its_own_timer() {
    for (scripts, proposals) in [(Vec::new(), 2), (vec!["return 1".into()], 1)] {
        let mut gateway = creating();
        for (replica, key) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            proposed(&mut gateway, replica, absent(key, 0));
        }
        let ActorState::Gateway(state) = &mut gateway.state else { panic!("it has a store") };
        let pending = state.pending_mut(&id(1)).expect("it is in flight");
        pending.op = Op::of_batch(Batch::writing(vec!["run".into()], scripts));
        let sent = gateway.fires(Timer::Resend(0));
        let to_first = sent.iter().filter(|(dst, _)| *dst == 0);
        assert_eq!(to_first.flat_map(|(_, msg)| msg.proposals()).count(), proposals);
    }
}

#[test]
fn an_attempt_that_awaits_another_replica_waits_on() {
    let mut gateway = creating();
    for (replica, key) in [(0, 0), (0, 1), (1, 0), (2, 1)] {
        proposed(&mut gateway, replica, absent(key, 0));
    }
    let sent = gateway.fires(Timer::Resend(0));
    assert!(sent.iter().map(|(_, msg)| msg.proposals().len()).eq([1, 1, 1]), "{sent:?}");
}

#[test]
fn a_timeout_proposes_once_for_a_key_and_begins_with_its_own_attempt() {
    let mut gateway = gateway(7, view(), |it| it.at_level(GROUPS));
    for lane in [0, 1] {
        let invoke = Invoke { id: id(lane), key: "x".into(), op: Op::Create("w".into()) };
        gateway.hears(CLIENT, Message::Invoke(invoke));
        for replica in [0, 1] {
            proposed(&mut gateway, replica, absent(lane, 0));
        }
    }
    for lane in [1, 0] {
        let sent = gateway.fires(Timer::Resend(lane as u32));
        let proposals = sent.iter().flat_map(|(_, msg)| msg.proposals());
        assert!(proposals.map(|it| it.id).eq([id(lane); 3]), "{sent:?}");
    }
}

/// Returns a gateway that has proposed `x` without replica 2, and has one promise for `y`.
fn without_the_third() -> Lone {
    let mut gateway = creating();
    for (replica, key) in [(0, 0), (1, 0), (0, 1)] {
        proposed(&mut gateway, replica, absent(key, 0));
    }
    let sent = gateway.fires(Timer::Resend(0));
    assert!(sent.iter().all(|(_, msg)| msg.proposals().len() == 1), "`y` has no quorum");
    gateway
}

#[test]
fn a_late_replica_is_not_awaited_until_that_is_forgotten() {
    let mut gateway = without_the_third();
    assert_eq!(proposed(&mut gateway, 1, absent(1, 0)), [1]);
    assert!(gateway.ignores(2, Message::Promise(absent(1, 0))));
    gateway.fires(Timer::Forget);
    assert!(late(&gateway).is_empty());
}

#[test]
fn a_replica_whose_promise_counts_is_no_longer_late() {
    let mut gateway = without_the_third();
    assert!(proposed(&mut gateway, 2, absent(1, 0)).is_empty(), "it waits for replica 1");
    assert!(late(&gateway).is_empty());
}

#[test]
fn neither_a_rider_nor_another_late_replica_puts_off_forgetting() {
    let riding = |_| Gateway::new(vec![CLIENT.into()], 16, Default::default()).at_level(GROUPS);
    let mut gateway = gateway(7, view(), riding);
    gateway.hears(CLIENT, invokes());
    for (replica, key) in [(0, 0), (1, 0), (0, 1)] {
        proposed(&mut gateway, replica, absent(key, 0));
    }
    let ActorState::Gateway(state) = &mut gateway.state else { panic!("it has a store") };
    state.late.insert(9.into());
    let sent = gateway.fires(Timer::Resend(0));
    assert!(sent[0].1.proposals()[0].rider.is_some(), "{sent:?}");
    assert_eq!(gateway.timer(&Timer::Forget), None);
}
