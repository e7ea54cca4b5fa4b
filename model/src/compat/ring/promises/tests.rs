use super::*;
use crate::kv::{Op, OpId};
use crate::ring::msg::{Invoke, Promise};
use crate::ring::{Content, Gateway, Ring, RingActor, Timeouts};
use crate::store::MapStore;
use crate::tests::Solo;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn view() -> View {
    View::stable(1, Ring::of([0, 1, 2].map(Id::from)))
}

fn released(this: &mut Promises<usize>, now: u64) -> Vec<usize> {
    std::iter::from_fn(|| this.release(ms(now))).collect()
}

/// Lets a replica answer attempt `n`, with its number as the version if the key `is_absent`.
/// Returns the replicas whose answers the gateway gets.
fn answer(
    this: &mut Promises<usize>,
    n: u64,
    replica: usize,
    is_absent: bool,
    now: u64,
) -> Vec<usize> {
    let view = &view();
    let (version, counted) = (replica as u64, &BTreeSet::new());
    let absent = is_absent.then_some(Absent { version, view, position: 0, counted });
    let arrival = Arrival { ballot: Ballot { n, ..Ballot::default() }, absent };
    let passed = this.hold(replica.into(), arrival, replica, ms(now));
    assert!(this.ready.is_empty() || this.due() == Some(Duration::ZERO));
    passed.into_iter().chain(released(this, now)).collect()
}

/// Lets the replicas 0 and 1 promise, and returns whether replica 2 is awaited.
fn waits(this: &mut Promises<usize>, now: u64) -> bool {
    assert!(answer(this, now, 0, true, now).is_empty());
    answer(this, now, 1, true, now).is_empty()
}

#[test]
fn the_highest_version_or_a_content_comes_first() {
    for is_absent in [true, false] {
        let mut this = Promises::new(None);
        assert!(waits(&mut this, 0));
        assert_eq!(answer(&mut this, 0, 2, is_absent, 5), [2, 1, 0]);
        assert_eq!(this, Promises::new(None));
    }
    assert!(!Promises::<()>::new(Some(Rule::AllAwaited)).keeps(Rule::AllAwaited));
}

#[test]
fn each_wait_ends() {
    let mut this = Promises::new(None);
    answer(&mut this, 1, 0, true, 10);
    assert_eq!((this.due(), released(&mut this, 210)), (Some(ms(210)), vec![0]));
    assert!(waits(&mut this, 300) && answer(&mut this, 300, 1, true, 349).is_empty());
    assert_eq!((released(&mut this, 350), this.due()), (vec![1, 0], None));
}

#[test]
fn a_dead_or_distant_replica_is_skipped_until_it_is_prompt() {
    let mut this = Promises::new(None);
    for start in [0, 100, 200] {
        assert!(waits(&mut this, start) && waits(&mut this, start + 10));
        released(&mut this, start + 60);
    }
    assert!(waits(&mut this, 300));
    answer(&mut this, 300, 2, true, 320);
    assert!(!waits(&mut this, 400));
    answer(&mut this, 300, 2, false, 401);
    answer(&mut this, 400, 2, false, 406);
    assert!(!waits(&mut this, 500));
    let mut other = this.clone();
    answer(&mut this, 500, 2, false, 505);
    answer(&mut other, 550, 2, true, 550);
    assert!(waits(&mut this, 600) && waits(&mut other, 600));
}

#[test]
fn late_replicas_still_make_up_a_quorum() {
    let mut this = Promises::new(None);
    let late = Lateness { cost: PATIENCE, ..Lateness::default() };
    this.late = [1, 2].map(|replica| (Id::from(replica), late.clone())).into();
    assert!(!waits(&mut this, 0));
}

#[test]
fn only_the_promises_of_an_absent_key_that_the_gateway_needs_are_held() {
    let mut store = MapStore::default();
    Gateway::init(&mut store, view());
    let actor = RingActor::Gateway(Gateway::new(vec![5.into()], 2, Timeouts::default()));
    let mut gateway = Solo::start(actor, 4, store);
    let id = OpId { gateway: 4.into(), incarnation: 1, lane: 0, seq: 1 };
    let sent = gateway.hears(5, Msg::Invoke(Invoke { id, key: "k".into(), op: Op::Delete }));
    let Msg::Prepare(prepare) = &sent[0].1 else { panic!("{sent:?}") };
    let (own, none) = (prepare.ballot, Ballot::default());
    let promise = |ballot, accepted| {
        Msg::Promise(Promise { id, ballot, accepted, voted: true, content: Content::default() })
    };
    let is_held = |state: &_, msg| Arrival::of(state, &msg).unwrap().absent.is_some();
    let all = [promise(own, none), promise(none, none), promise(own, own)];
    assert_eq!(all.map(|msg| is_held(&gateway.state, msg)), [true, false, false]);
    gateway.hears(0, promise(own, own));
    assert!(!is_held(&gateway.state, promise(own, none)));
    assert!(!is_held(&gateway.state, promise(own, own)));
}

#[test]
fn on_a_long_link_a_quarter_of_a_round_trip_is_prompt() {
    for (now, is_prompt) in [(20, true), (21, false)] {
        let mut this = Promises { round_trip: ms(80), ..Promises::new(None) };
        assert!(waits(&mut this, 0));
        answer(&mut this, 0, 2, true, now);
        assert_eq!(this.late.is_empty(), is_prompt);
    }
}
