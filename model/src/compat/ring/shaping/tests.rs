use super::*;
use crate::kv::{Op, OpId};
use crate::ring::gateway::groups::tests::{self as fixtures, Disk, GATEWAY, view};
use crate::ring::msg::{Fetch, Invoke, Prepare, Rows};
use crate::ring::{Ballot, Content, Floors, Span};
use crate::shaping::link::tests::ms;

type State = GroupingState<Disk>;

const FAR: [u64; 4] = [40; 4];

fn packet(msg: Message) -> Packet<Msg> {
    msg.try_into().unwrap()
}

impl RingShaping {
    fn gets(&mut self, state: &State, src: usize, msg: Packet<Msg>) -> Option<Packet<Msg>> {
        let sent = Envelope { src: src.into(), dst: GATEWAY.into(), msg: Box::new(msg) };
        self.hold(state, sent, &FAR, ms(0)).map(|msg| *msg)
    }

    fn next(&mut self, now: u64) -> Option<(usize, Packet<Msg>)> {
        self.release(&|_| None::<&State>, &FAR, ms(now)).map(|it| (it.src.into(), *it.msg))
    }

    fn next_due(&self) -> Option<Duration> {
        Shaping::<State, _, _>::due(self)
    }
}

#[test]
fn the_promises_of_absent_keys_wait_for_each_other_and_stay_in_groups() {
    let mut this = RingShaping::default();
    let mut gateway = fixtures::writing(0, view()).0;
    let answer = |keys: &[(usize, u64)]| {
        let promise = |&(key, version)| {
            fixtures::promise(key, None, Some(Content { version, ..Content::default() }))
        };
        packet(fixtures::promises(keys.iter().map(promise).collect(), false))
    };
    let answers = [[(0, 1), (1, 1)], [(0, 5), (1, 2)], [(0, 3), (1, 4)]];
    for (src, keys) in answers.iter().enumerate() {
        let passed = this.gets(&gateway.state.clone().into(), src, answer(keys)).unwrap();
        assert_eq!(passed, answer(if src == 0 { keys } else { &[] }));
        gateway.hears(src, passed.try_into().unwrap());
    }
    for (src, keys) in [(1, &[(0, 5)][..]), (2, &[(0, 3), (1, 4)]), (1, &[(1, 2)])] {
        assert_eq!((this.next_due(), this.next(0)), (Some(ms(0)), Some((src, answer(keys)))));
    }
    assert_eq!((this.next(0), this.next_due()), (None, None));
}

#[test]
fn the_promises_of_a_key_that_exists_do_not_wait() {
    let state = fixtures::writing(7, view()).0.state.into();
    let promise = fixtures::promise(0, Some(0), Some(fixtures::content(1)));
    let answer = packet(fixtures::promises(vec![promise], false));
    assert_eq!(RingShaping::default().gets(&state, 0, answer.clone()), Some(answer));
}

#[test]
fn a_single_promise_waits_a_round_trip_longer_for_a_quorum() {
    let mut this = RingShaping::default();
    let state = fixtures::writing(7, view()).0.state.into();
    let promise =
        packet(Message::Promise(fixtures::promise(0, None, None).into_promise(Content::default)));
    assert_eq!(this.gets(&state, 0, promise.clone()), None);
    assert_eq!([239, 240].map(|now| this.next(now)), [None, Some((0, promise))]);
}

#[test]
fn turns_pages_and_timers_are_those_of_a_node() {
    let mut this = RingShaping::default();
    let state: State = fixtures::writing(7, view()).0.state.into();
    let ballot = Ballot { gateway: 3.into(), ..fixtures::ballot(9) };
    let rival = packet(Message::Prepare(Prepare { ballot, ..fixtures::prepare(2, 9) }));
    assert_eq!(this.gets(&state, 3, rival.clone()), Some(rival));
    let id = OpId { lane: 2, ..fixtures::id(2) };
    let write = packet(Message::Invoke(Invoke { id, key: "z".into(), op: Op::Delete }));
    assert_eq!((this.gets(&state, 5, write.clone()), this.next_due()), (None, Some(ms(5))));
    let promise = fixtures::promise(0, None, None).into_promise(Content::default);
    assert_eq!(this.gets(&state, 0, packet(Message::Promise(promise))), None);
    assert_eq!(this.next_due(), Some(ms(5)), "the promise is due later");
    assert_eq!(this.next(2000), Some((5, write)));

    let span = Span { from: 0, upto: 9 };
    let page =
        Rows { epoch: 1, span, after: None, rows: vec![], more: true, floors: Floors::default() };
    let sent = Envelope { src: GATEWAY.into(), dst: 3.into(), msg: &packet(Message::Rows(page)) };
    Shaping::<State, _, _>::on_send(&mut this, sent, ms(0));
    assert_eq!(
        this.gets(&state, 3, packet(Message::Fetch(Fetch { epoch: 1, span, after: None }))),
        None
    );

    let until =
        this.postpone((GATEWAY.into(), &state), Timer::Resend(0), ms(0)..ms(1), &FAR, ms(1));
    assert_eq!(until, Some(ms(120)));
    let busy = Packet::Extension(Extension::Busy);
    assert_eq!(this.gets(&state, 0, busy.clone()), Some(busy));
}

#[test]
fn a_write_that_waits_for_its_turn_leaves_its_group() {
    let mut this = RingShaping::default();
    let state: State = fixtures::writing(7, view()).0.state.into();
    let ballot = Ballot { gateway: 3.into(), ..fixtures::ballot(9) };
    this.gets(&state, 3, packet(Message::Prepare(Prepare { ballot, ..fixtures::prepare(2, 9) })));
    let write = |(lane, key): (usize, &str)| Invoke {
        id: fixtures::id(lane),
        key: key.into(),
        op: Op::Delete,
    };
    let [contended, other] = [(2, "z"), (3, "w")].map(write);
    let group = packet(Message::InvokeKeys(vec![contended.clone(), other.clone()]));
    assert_eq!(this.gets(&state, 5, group), Some(packet(Message::InvokeKeys(vec![other]))));
    assert_eq!(this.next(2000), Some((5, packet(Message::Invoke(contended)))));
}
