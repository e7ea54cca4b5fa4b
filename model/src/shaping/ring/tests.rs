use super::*;
use crate::busy::may_postpone_in_ring;
use crate::coordinator::Coordinator;
use crate::kv::{Op, OpId};
use crate::ring::gateway::groups::tests as fixtures;
use crate::ring::group::KeyPrepare;
use crate::ring::msg::{Accept, Fetch, Invoke, Prepare, Rows};
use crate::ring::{self, Actor, Ballot, Content, Copied, Gateway, Nested, Ring, Span, View};
use crate::shaping::Incoming;
use crate::shaping::link::tests::ms;
use crate::store::MapStore;
use crate::tests::Solo;

type Disk = MapStore<ring::Key, ring::Row>;
type State = ActorState<Disk>;
type Tested = RingShaper<Incoming<Message>>;

const FAR: [u64; 4] = [40; 4];
const OWN: usize = 4;

fn view() -> View {
    View::stable(1, Ring::of([0, 1, 2].map(Id::from)))
}

fn id() -> OpId {
    OpId { gateway: OWN.into(), incarnation: 1, lane: 0, seq: 1 }
}

fn invoke(op: Op) -> Message {
    Message::Invoke(Invoke { id: id(), key: "k".into(), op })
}

fn ballot(gateway: usize, n: u64) -> Ballot {
    Ballot { epoch: 1, n, gateway: gateway.into(), incarnation: 1 }
}

fn rivals_prepare(n: u64) -> Message {
    Message::Prepare(Prepare { id: id(), key: "k".into(), ballot: ballot(3, n) })
}

/// Returns a gateway that has begun a write.
fn gateway() -> State {
    let mut store = Disk::default();
    Gateway::init(&mut store, view());
    let actor = Gateway::new(vec![5.into()], 16, ring::Timeouts::default());
    let mut gateway = Solo::start(Actor::Gateway(actor), OWN, store);
    gateway.hears(5, invoke(Op::Delete));
    gateway.state
}

impl Tested {
    fn passes(&mut self, msg: Message, round_trip: u64, now: u64) -> bool {
        let sent = Envelope { src: 0.into(), dst: OWN.into(), msg: Box::new(msg) };
        self.hold(&gateway(), sent, &[round_trip; 4], ms(now)).is_some()
    }

    /// Returns whether a message is released, and when the next may be.
    fn releases(&mut self, now: u64) -> (bool, Option<Duration>) {
        let released = self.release(&|_| None::<&State>, &FAR, ms(now));
        (released.is_some(), Shaper::<State, _, _, _>::due(self))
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
    let mut this = Tested::default();
    assert!(this.passes(rivals_prepare(1), 4, 0) && this.passes(invoke(Op::Delete), 40, 0));
    assert!(this.passes(rivals_prepare(1), 5, 0) && this.passes(invoke(Op::Get), 40, 0));
    assert!(!this.passes(invoke(Op::Delete), 40, 0));
    assert_eq!([4, 5].map(|now| this.releases(now)), [(false, Some(ms(5))), (false, Some(ms(10)))]);
    let (key, content) = ("k".into(), Content::default());
    let accept = Accept { id: id(), key, ballot: ballot(3, 1), content, rider: None };
    assert!(this.passes(Message::Accept(accept.clone()), 4, 10));
    assert_eq!(this.releases(10), (false, Some(ms(15))));
    assert!(this.passes(Message::Accept(accept), 5, 15));
    assert_eq!(this.releases(15), (true, None));
    assert!(this.passes(rivals_prepare(2), 40, 20) && !this.passes(invoke(Op::Delete), 40, 20));
    this.passes(rivals_prepare(3), 40, 1000);
    assert_eq!([1015, 1020].map(|now| this.releases(now).0), [false, true]);
}

#[test]
fn resends_and_backoff_follow_the_round_trip() {
    let (mut this, state) = (Tested::default(), gateway());
    assert_eq!(this.until(&state, Timer::Resend(0), 80), Some(300));
    assert_eq!(this.until(&state, Timer::Forget, 80), None);
    assert!(!may_postpone_in_ring(Timer::Forget));
    let backoffs = [4, 5, 400].map(|round_trip| this.until(&state, Timer::Backoff(0), round_trip));
    assert_eq!(backoffs, [None, Some(109), Some(820)]);
    assert_eq!(this.until(&state, Timer::Backoff(0), 1000), Some(1100));
}

/// Returns whether replica 0's refusal passes at once. The rival's ballot is `ahead` by so much.
fn refusal_passes(this: &mut Tested, ahead: u64, [replica, rival]: [u64; 2], now: u64) -> bool {
    let refuse = Refuse { id: id(), ballot: ballot(OWN, 7), promised: ballot(3, 7 + ahead) };
    let sent = Envelope { src: 0.into(), dst: OWN.into(), msg: Box::new(Message::Refuse(refuse)) };
    this.hold(&gateway(), sent, &[replica, replica, replica, rival], ms(now)).is_some()
}

#[test]
fn the_earlier_of_a_held_write_and_a_held_refusal_is_due() {
    let mut this = Tested::default();
    assert!(this.passes(rivals_prepare(1), 40, 0) && !this.passes(invoke(Op::Delete), 40, 0));
    assert!(!refusal_passes(&mut this, STRIDE, [10, 70], 0));
    assert_eq!(this.releases(0), (false, Some(ms(5))));
}

#[test]
fn a_refusal_waits_for_a_distant_rival_that_has_lost_before() {
    let mut this = Tested::default();
    assert!(refusal_passes(&mut this, STRIDE / 2 - 1, [10, 80], 0));
    assert!(refusal_passes(&mut this, STRIDE, [10, 14], 0));
    for (round_trips, now) in [([10, 70], 0), ([10, 2000], 1), ([10, 15], 2)] {
        assert!(!refusal_passes(&mut this, STRIDE / 2, round_trips, now));
    }
    let released = [10, 89, 90, 1001].map(|now| this.releases(now));
    let due = |time| Some(ms(time));
    assert_eq!(released, [(true, due(90)), (false, due(90)), (true, due(1001)), (true, None)]);
    let first = (0..2000).position(|_| refusal_passes(&mut this, STRIDE, [10, 80], 0));
    assert_eq!(first, Some(1024));
}

#[test]
fn a_coordinators_ballot_follows_the_round_trip() {
    let mut store = Nested(Disk::default());
    Coordinator::init(&mut store, view().decided_by(vec![OWN.into(), 3.into()]));
    let actor = Actor::Coordinator(Coordinator::new(vec![], Default::default()));
    let mut state = Solo::start(actor, OWN, store.0).state;
    let ActorState::Coordinator(it) = &mut state else { panic!("it has a store") };
    it.accepted = Some((coordinator::Ballot { round: 1, proposer: 3.into() }, view()));
    let drive = Timer::Views(coordinator::Timer::Drive);
    assert_eq!(Tested::default().until(&state, drive, 80), Some(241));
}

#[test]
fn an_absent_key_waits_longer_for_a_replica_that_is_neither_late_nor_slow() {
    let mut gateway = fixtures::gateway(7, view(), |it| it);
    gateway.hears(5, invoke(Op::Delete));
    let promise = fixtures::promise(0, None, None);
    let single = Message::Promise(promise.clone().into_promise(Content::default));
    for replica in [0, 1] {
        gateway.hears(replica, single.clone());
    }
    for slow in [single, fixtures::promises(vec![promise], true)] {
        let mut this = Tested::default();
        assert_eq!(this.until(&gateway.state, Timer::Resend(0), 1), Some(200));
        let sent = Envelope { src: 2.into(), dst: OWN.into(), msg: Box::new(slow) };
        assert!(this.hold(&gateway.state, sent, &[1; 4], ms(1100)).is_some());
        assert_eq!(this.until(&gateway.state, Timer::Resend(0), 1), None);
    }
    let ActorState::Gateway(state) = &mut gateway.state else { panic!("it has a store") };
    state.late.insert(2.into());
    assert_eq!(Tested::default().until(&gateway.state, Timer::Resend(0), 1), None);
}

#[test]
fn an_absent_key_waits_no_longer_for_a_replica_that_fetches_its_range() {
    let ring = |members: &[usize]| Ring::of(members.iter().copied().map(Id::from));
    let joint = View::joint(1, ring(&[0, 1, 2]), ring(&[0, 1, 3]));
    let mut gateway = fixtures::gateway(7, joint, |it| it);
    gateway.hears(5, invoke(Op::Delete));
    let promise = fixtures::promise(0, None, None).into_promise(Content::default);
    gateway.hears(0, Message::Promise(promise.clone()));
    for (replica, until) in [(1, Some(200)), (2, None)] {
        gateway.hears(replica, Message::Promise(promise.clone()));
        assert_eq!(Tested::default().until(&gateway.state, Timer::Resend(0), 1), until);
    }
}

#[test]
fn a_page_is_not_fetched_again_while_it_is_on_its_way() {
    let (mut this, span) = (Tested::default(), |upto| Span { from: 0, upto });
    for (epoch, upto) in [(1, 8), (2, 8), (2, 9)] {
        let content = Content { value: Some(vec![0; 4750].into()), ..Content::default() };
        let (accepted, voted, floors) = Default::default();
        let rows = vec![Copied { key: vec![0; 250].into(), accepted, voted, content }];
        let page = Rows { epoch, span: span(upto), after: None, rows, more: true, floors };
        let sent = Envelope { src: OWN.into(), dst: 0.into(), msg: &Message::Rows(page) };
        Shaper::<State, _, _, _>::on_send(&mut this, sent, ms(0));
    }
    let passed = [(1, 8, 0), (2, 7, 0), (2, 8, 139), (2, 8, 140)].map(|(epoch, upto, now)| {
        this.passes(Message::Fetch(Fetch { epoch, span: span(upto), after: None }), 40, now)
    });
    assert_eq!(passed, [true, true, false, true]);
}

#[test]
fn a_key_stays_out_of_groups_while_a_distant_rival_writes_it() {
    let prepare = Prepare { id: id(), key: "x".into(), ballot: ballot(3, 1) };
    let content = Content::default();
    let accept = Accept { id: id(), key: "x".into(), ballot: ballot(3, 1), content, rider: None };
    for (round_trip, waits) in [(4, false), (5, true)] {
        let mut this = Tested::default();
        let may_delay =
            |this: &Tested, key: &str| this.rivals.may_delay(&key.into(), OWN.into(), &FAR);
        let prepares = vec![KeyPrepare { prepare: prepare.clone(), known: None }];
        assert!(this.passes(Message::PrepareKeys(prepares), round_trip, 0));
        assert_eq!(["x", "y"].map(|key| may_delay(&this, key)), [waits, false]);
        assert!(this.passes(fixtures::invokes(), 40, 0), "a group is not taken apart");
        assert!(this.passes(Message::AcceptKeys(vec![accept.clone()]), round_trip, 5));
        assert!(!may_delay(&this, "x"));
    }
}

#[test]
fn a_group_of_reads_waits_two_round_trips_longer() {
    let mut gateway = fixtures::gateway(0, view(), |it| it.at_level(ring::wire::GROUPS));
    let reads = vec![Invoke { id: id(), key: "k".into(), op: Op::Get }];
    let group = ring::group::InvokeReads { id: fixtures::id(7), reads, spare: BTreeSet::new() };
    gateway.hears(fixtures::CLIENT, Message::InvokeReads(group));
    let until = [7, 8].map(|lane| Tested::default().until(&gateway.state, Timer::Resend(lane), 40));
    assert_eq!(until, [Some(181), None]);
}
