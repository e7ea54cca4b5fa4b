use super::*;
use crate::ring::gateway::groups::tests::*;
use crate::ring::msg::Promise;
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
fn a_late_replica_is_not_awaited_until_it_answers_a_newest_operation() {
    let mut gateway = creating();
    for (replica, key) in [(0, 0), (1, 0), (0, 1)] {
        proposed(&mut gateway, replica, absent(key, 0));
    }
    let sent = gateway.fires(Timer::Resend(0));
    assert!(sent.iter().all(|(_, msg)| msg.proposals().len() == 1), "`y` has no quorum");
    assert_eq!(proposed(&mut gateway, 1, absent(1, 0)), [1]);

    let of_an_earlier_one = Promise { id: OpId { seq: 0, ..id(0) }, ..absent(0, 0) };
    assert!(gateway.ignores(2, Message::Promise(of_an_earlier_one)));
    for in_time in [Message::Promise(absent(0, 0)), promises(vec![promise(0, None, None)], true)] {
        let before = gateway.state.clone();
        assert_eq!((gateway.hears(2, in_time), late(&gateway)), (vec![], vec![]));
        gateway.state = before;
    }
}
