use super::*;
use crate::chain::msg::{Invoke, Pong, Request};
use crate::chain::replica::tests::{GATEWAY, Ours, Tested, entry, op_id, view};
use crate::chain::{Reads, Timeouts, Timer, View};
use crate::kv::{Op, OpId};
use crate::tests::{Sent, Solo};

const CLIENT: usize = 5;

/// Returns a gateway with a write in flight.
fn writing(view: View, level: u32) -> Tested {
    let mut store = Ours::default();
    Gateway::init(&mut store);
    let gateway = Gateway::new(CLIENT.into(), None, view, Timeouts::default());
    let mut gateway = Solo::start(Actor::Gateway(gateway), GATEWAY, store);
    gateway.hears(CLIENT, Message::Level(level));
    let invoke = Invoke { id: op_id(1), key: "x".into(), op: entry(1).op, reads: Reads::Any };
    gateway.hears(CLIENT, Message::Invoke(invoke));
    gateway
}

fn pong(target: usize) -> Message {
    Message::Pong(Pong { origin: GATEWAY.into(), target: target.into(), has_lease: true })
}

fn pinged(sent: Sent<Actor<Ours>>) -> Vec<usize> {
    let ping = |dst: usize| Message::Ping(Ping { origin: GATEWAY.into(), target: dst.into() });
    sent.into_iter().filter(|(dst, msg)| *msg == ping(*dst)).map(|it| it.0).collect()
}

/// Returns a gateway that has given up on all members of `[0, 1, 2]` but these.
fn reaching(members: &[usize]) -> Tested {
    let mut gateway = writing(view(5, &[0, 1, 2], None), PARTIAL_FAILURES);
    gateway.fires(Timer::Retry(0));
    members.iter().for_each(|member| _ = gateway.hears(*member, pong(*member)));
    (0..3).for_each(|_| _ = gateway.fires(Timer::Follow));
    gateway
}

/// Returns who gets the retry of the write, and whether it is to be relayed.
fn retried(gateway: &mut Tested) -> (usize, bool) {
    let (dst, msg) = gateway.fires(Timer::Retry(0)).remove(0);
    (dst, matches!(msg, Message::Relay(_)))
}

#[test]
fn members_are_pinged_only_from_level_four_on_and_with_coordinators() {
    let (decided, fixed) = (view(5, &[0, 1], None), View::new(5, vec![0.into()]));
    for (view, level, members) in [(&decided, 3, &[][..]), (&decided, 4, &[0, 1]), (&fixed, 4, &[])]
    {
        let mut gateway = writing(view.clone(), level);
        assert!(gateway.ignores(CLIENT, Message::Level(level - 1)));
        assert_eq!(pinged(gateway.fires(Timer::Retry(0))), members);
    }
}

#[test]
fn a_write_is_relayed_after_three_unanswered_pings_until_the_head_answers() {
    let mut gateway = writing(view(5, &[0, 1, 2], None), PARTIAL_FAILURES);
    assert_eq!(pinged(gateway.fires(Timer::Follow)), [0; 0]);
    gateway.fires(Timer::Retry(0));
    gateway.hears(1, pong(1));
    assert_eq!(pinged(gateway.fires(Timer::Follow)), [0, 2]);
    assert_eq!(retried(&mut gateway), (0, false));
    gateway.fires(Timer::Follow);
    assert_eq!(retried(&mut gateway), (1, true));
    gateway.hears(1, pong(1));
    assert_eq!(pinged(gateway.fires(Timer::Retry(0))), [1], "the others still owe an answer");
    gateway.hears(0, pong(0));
    assert_eq!(retried(&mut gateway), (0, false));
}

#[test]
fn reads_go_to_the_last_member_that_answers() {
    for (members, last) in [(&[0, 1][..], 1), (&[], 2)] {
        for (lane, reads) in [(1, Reads::Any), (2, Reads::Tail)] {
            let (mut gateway, id) = (reaching(members), OpId { lane, ..op_id(1) });
            let invoke = Invoke { id, key: "x".into(), op: Op::Get, reads };
            let asked =
                (last, Message::Request(Request { id, key: "x".into(), op: Op::Get, reads }));
            assert_eq!(gateway.hears(CLIENT, Message::Invoke(invoke))[0], asked);
            assert_eq!(gateway.fires(Timer::Retry(lane))[0], asked);
        }
    }
}

#[test]
fn a_gateway_that_reaches_nobody_asks_the_head_and_forgets_removed_members() {
    let mut gateway = reaching(&[]);
    assert_eq!(retried(&mut gateway), (0, false));
    gateway.installs(view(6, &[1, 2], None));
    assert_eq!(pinged(gateway.fires(Timer::Follow)), [1, 2]);
}
