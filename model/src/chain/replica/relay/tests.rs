use super::*;
use crate::chain::replica::tests::*;

fn relay() -> Message {
    let Message::Request(request) = request(entry(1)) else { unreachable!() };
    Message::Relay(request)
}

fn member(own: usize) -> Tested {
    started(replica(), own, view(5, &[0, 1, 2, 3], None), [])
}

#[test]
fn a_write_goes_from_member_to_member_and_reaches_the_head_as_a_request() {
    assert_eq!(member(3).hears(GATEWAY, relay()), [(2, relay())]);
    assert_eq!(member(2).hears(3, relay()), [(1, relay())]);
    assert_eq!(member(1).hears(2, relay()), [(0, request(entry(1)))]);
    assert!(member(2).ignores(1, relay()));
    assert!(relay().leaves_at_once(2.into()) && !relay().leaves_at_once(GATEWAY.into()));
}

#[test]
fn a_read_is_not_relayed() {
    let Message::Relay(write) = relay() else { unreachable!() };
    assert!(
        member(1).ignores(GATEWAY, Message::Relay(Request { op: crate::kv::Op::Get, ..write }))
    );
}

#[test]
fn the_head_and_a_stranger_to_the_view_redirect_a_relayed_write() {
    let redirect = Message::Redirect(Redirect { view: view(5, &[0, 1, 2, 3], None) });
    for own in [0, STRANGER] {
        assert_eq!(member(own).hears(GATEWAY, relay()), [(GATEWAY, redirect.clone())]);
    }
}

#[test]
fn a_member_answers_a_write_only_once_it_has_committed_it() {
    let mut middle = member(1);
    middle.hears(0, update(TERM, 1));
    assert_eq!(middle.hears(GATEWAY, relay()), [(0, request(entry(1)))]);
    middle.hears(2, ack(1));
    assert_eq!(middle.hears(GATEWAY, relay()), [(GATEWAY, done(1))]);
}

#[test]
fn a_ping_is_answered_the_way_it_came() {
    let (mut this, origin, target) = (member(1), STRANGER.into(), 1.into());
    assert!(this.ignores(COORDINATOR, Message::Ping(Ping { origin, target: 2.into() })));
    for has_lease in [false, true] {
        let ping = Message::Ping(Ping { origin, target });
        let pong = Message::Pong(Pong { origin, target, has_lease });
        assert!(ping.leaves_at_once(origin) && pong.leaves_at_once(target));
        assert_eq!(this.hears(COORDINATOR, ping), [(COORDINATOR, pong)]);
        this.gets_grant_of(COORDINATOR);
    }
}
