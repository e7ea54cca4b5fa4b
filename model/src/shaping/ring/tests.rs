use super::*;
use crate::busy::may_postpone_in_ring;
use crate::coordinator::Coordinator;
use crate::grouping::tests as fixtures;
use crate::kv::{Op, OpId};
use crate::ring::group::KeyPrepare;
use crate::ring::msg::{Fetch, Promise, Rows};
use crate::ring::{self, Ballot, Content, Copied, Gateway, Nested, Ring, RingActor, Span, View};
use crate::shaping::link::tests::ms;
use crate::store::MapStore;
use crate::tests::Solo;

type Disk = MapStore<ring::Key, ring::Row>;
type State = GroupingState<Disk>;

const FAR: [u64; 4] = [40; 4];
const OWN: usize = 4;

fn view() -> View {
    View::stable(1, Ring::of([0, 1, 2].map(Id::from)))
}

fn id() -> OpId {
    OpId { gateway: OWN.into(), incarnation: 1, lane: 0, seq: 1 }
}

fn invoke(op: Op) -> Msg {
    Msg::Invoke(Invoke { id: id(), key: "k".into(), op })
}

fn ballot(gateway: usize, n: u64) -> Ballot {
    Ballot { epoch: 1, n, gateway: gateway.into(), incarnation: 1 }
}

fn rivals_prepare(n: u64) -> Msg {
    Msg::Prepare(Prepare { id: id(), key: "k".into(), ballot: ballot(3, n) })
}

/// Returns a gateway that has begun a write.
fn gateway() -> State {
    let mut store = Disk::default();
    Gateway::init(&mut store, view());
    let actor = Gateway::new(vec![5.into()], 16, ring::Timeouts::default());
    let mut gateway = Solo::start(RingActor::Gateway(actor), OWN, store);
    gateway.hears(5, invoke(Op::Delete));
    gateway.state.into()
}

impl RingShaping {
    fn passes(&mut self, msg: Msg, round_trip: u64, now: u64) -> bool {
        let sent =
            Envelope { src: 0.into(), dst: OWN.into(), msg: Box::new(Packet::Released(msg)) };
        self.hold(&gateway(), sent, &[round_trip; 4], ms(now)).is_some()
    }

    /// Returns whether a message is released, and when the next may be.
    fn releases(&mut self, now: u64) -> (bool, Option<Duration>) {
        let released = self.release(&|_| None::<&State>, &FAR, ms(now));
        (released.is_some(), Shaping::<State, _, _>::due(self))
    }

    fn until(&mut self, state: &State, timer: Timer, round_trip: u64) -> Option<u128> {
        let set = ms(100)..ms(101) + Duration::from_nanos(500);
        let until = self.postpone((OWN.into(), state), timer, set, &[round_trip; 4], ms(102))?;
        assert!(may_postpone_in_ring(timer), "a trace would not replay");
        Some(until.as_millis())
    }
}

#[test]
fn a_write_waits_for_a_distant_rivals_accept_but_not_for_ever() {
    let mut this = RingShaping::default();
    assert!(this.passes(rivals_prepare(1), 4, 0) && this.passes(invoke(Op::Delete), 40, 0));
    assert!(this.passes(rivals_prepare(1), 5, 0) && this.passes(invoke(Op::Get), 40, 0));
    assert!(!this.passes(invoke(Op::Delete), 40, 0));
    assert_eq!([4, 5].map(|now| this.releases(now)), [(false, Some(ms(5))), (false, Some(ms(10)))]);
    let (key, content) = ("k".into(), Content::default());
    let accept = Accept { id: id(), key, ballot: ballot(3, 1), content, rider: None };
    assert!(this.passes(Msg::Accept(accept), 40, 10));
    assert_eq!(this.releases(10), (true, None));
    assert!(this.passes(rivals_prepare(2), 40, 20) && !this.passes(invoke(Op::Delete), 40, 20));
    this.passes(rivals_prepare(3), 40, 1000);
    assert_eq!([1015, 1020].map(|now| this.releases(now).0), [false, true]);
}

#[test]
fn resends_and_backoff_follow_the_round_trip() {
    let (mut this, state) = (RingShaping::default(), gateway());
    assert_eq!(this.until(&state, Timer::Resend(0), 80), Some(300));
    assert_eq!(this.until(&state, Timer::Forget, 80), None);
    assert!(!may_postpone_in_ring(Timer::Forget));
    let backoffs = [4, 5, 400].map(|round_trip| this.until(&state, Timer::Backoff(0), round_trip));
    assert_eq!(backoffs, [None, Some(115), Some(1100)]);
    this.passes(rivals_prepare(1), 40, 23);
    assert_eq!(this.until(&state, Timer::Backoff(0), 40), Some(103));
}

#[test]
fn a_coordinators_ballot_follows_the_round_trip() {
    let mut store = Nested(Disk::default());
    Coordinator::init(&mut store, view().decided_by(vec![OWN.into(), 3.into()]));
    let actor = RingActor::Coordinator(Coordinator::new(vec![], Default::default()));
    let mut state = Solo::start(actor, OWN, store.0).state;
    let RingState::Coordinator(it) = &mut state else { panic!("it has a store") };
    it.accepted = Some((coordinator::Ballot { round: 1, proposer: 3.into() }, view()));
    let drive = Timer::Views(coordinator::Timer::Drive);
    assert_eq!(RingShaping::default().until(&state.into(), drive, 80), Some(241));
}

#[test]
fn a_promise_waits_a_round_trip_longer_for_a_quorum() {
    let (mut this, (accepted, voted, content)) = (RingShaping::default(), Default::default());
    let promise = Promise { id: id(), ballot: ballot(OWN, 1), accepted, voted, content };
    assert!(!this.passes(Msg::Promise(promise), 40, 0));
    assert!(this.passes(rivals_prepare(2), 40, 0) && !this.passes(invoke(Op::Delete), 40, 0));
    assert_eq!([0, 80].map(|now| this.releases(now).1), [Some(ms(5)), Some(ms(240))]);
    assert_eq!([239, 240].map(|now| this.releases(now)), [(false, Some(ms(240))), (true, None)]);
}

#[test]
fn a_page_is_not_fetched_again_while_it_is_on_its_way() {
    let (mut this, span) = (RingShaping::default(), |upto| Span { from: 0, upto });
    for (epoch, upto) in [(1, 8), (2, 8), (2, 9)] {
        let content = Content { value: Some(vec![0; 4750].into()), ..Content::default() };
        let (accepted, voted, floors) = Default::default();
        let rows = vec![Copied { key: vec![0; 250].into(), accepted, voted, content }];
        let page = Rows { epoch, span: span(upto), after: None, rows, more: true, floors };
        let sent =
            Envelope { src: OWN.into(), dst: 0.into(), msg: &Packet::Released(Msg::Rows(page)) };
        Shaping::<State, _, _>::on_send(&mut this, sent, ms(0));
    }
    let passed = [(1, 8, 0), (2, 7, 0), (2, 8, 139), (2, 8, 140)].map(|(epoch, upto, now)| {
        this.passes(Msg::Fetch(Fetch { epoch, span: span(upto), after: None }), 40, now)
    });
    assert_eq!(passed, [true, true, false, true]);
}

#[test]
fn a_write_leaves_its_group_to_wait_for_a_distant_rival() {
    let prepare = Prepare { id: id(), key: "x".into(), ballot: ballot(3, 1) };
    let (key, content) = ("x".into(), Content::default());
    let accept = Accept { id: id(), key, ballot: ballot(3, 1), content, rider: None };
    for (round_trip, left) in [(4, 2), (5, 1)] {
        let mut this = RingShaping::default();
        let mut keys_passed = |msg: Packet<Msg>, round_trip, now| {
            let sent = Envelope { src: 0.into(), dst: OWN.into(), msg: Box::new(msg) };
            let passed = this.hold(&gateway(), sent, &[round_trip; 4], ms(now));
            passed.unwrap().singles(|_| Content::default()).len()
        };
        let prepares = vec![KeyPrepare { prepare: prepare.clone(), known: None }];
        keys_passed(Packet::Extension(Extension::PrepareKeys(prepares)), round_trip, 0);
        assert_eq!(keys_passed(fixtures::invokes(), 40, 0), left);
        keys_passed(Packet::Extension(Extension::AcceptKeys(vec![accept.clone()])), round_trip, 5);
        assert_eq!(this.releases(5), (left == 1, None));
    }
}

#[test]
fn the_promises_of_absent_keys_wait_for_each_other_and_stay_in_groups() {
    let (mut this, mut gateway) = (RingShaping::default(), fixtures::writing(0, view()).0);
    let answer = |keys: &[(usize, u64)]| {
        let promise = |&(key, version)| {
            fixtures::promise(key, None, Some(Content { version, ..Content::default() }))
        };
        fixtures::promises(keys.iter().map(promise).collect(), false)
    };
    let answers = [[(0, 1), (1, 1)], [(0, 5), (1, 2)], [(0, 3), (1, 4)]];
    for (src, keys) in answers.iter().enumerate() {
        let sent = Envelope { src: src.into(), dst: OWN.into(), msg: Box::new(answer(keys)) };
        let passed = *this.hold(&gateway.state, sent, &FAR, ms(0)).unwrap();
        assert_eq!(passed, answer(if src == 0 { keys } else { &[] }));
        gateway.hears(src, passed);
    }
    let mut next = || {
        assert_eq!(Shaping::<State, _, _>::due(&this), Some(Duration::ZERO));
        this.release(&|_| None::<&State>, &FAR, ms(0))
            .map(|it| (usize::from(it.src), *it.msg))
            .unwrap()
    };
    assert_eq!(next(), (1, answer(&[(0, 5)])));
    assert_eq!(next(), (2, answer(&[(0, 3), (1, 4)])));
    assert_eq!(next(), (1, answer(&[(1, 2)])));
    assert_eq!(this.releases(0), (false, None));
}

#[test]
fn the_promises_of_a_key_that_exists_do_not_wait() {
    let (mut this, mut gateway) = (RingShaping::default(), fixtures::writing(7, view()).0);
    let promise = fixtures::promise(0, Some(0), Some(fixtures::content(1)));
    let answer = fixtures::promises(vec![promise], false);
    for src in [0, 1] {
        let sent = Envelope { src: src.into(), dst: OWN.into(), msg: Box::new(answer.clone()) };
        assert_eq!(this.hold(&gateway.state, sent, &FAR, ms(0)).as_deref(), Some(&answer));
        gateway.hears(src, answer.clone());
    }
}
