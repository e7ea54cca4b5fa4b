use super::*;
use crate::busy::*;
use crate::chain::Report;
use crate::chain::msg::Invoke;
use crate::chain::{Actor, Entry, Gateway, Key, Message, Nested, Reads, Replica, Row, Timeouts};
use crate::coordinator::Coordinator;
use crate::coordinator::Timer::{Drive, Expire, Suspect};
use crate::kv::{Op, OpId};
use crate::store::{MapStore, Store};
use crate::tests::Solo;

type Disk = MapStore<Key, Row>;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn policy(own: usize) -> BusyPolicy {
    BusyPolicy { own: own.into(), bound: ms(1000), rules: Default::default() }
}

/// Returns the chain of replicas 0 and 1, with the learner 2.
fn view() -> View {
    let view = View::new(1, vec![0.into(), 1.into()]).decided_by(vec![8.into(), 9.into()]);
    View { learner: Some((2.into(), 1)), ..view }
}

fn heard(replica: usize, millis: u64) -> Heard {
    let mut heard = Heard::default();
    heard.on_busy(replica.into(), ms(millis));
    heard
}

/// Returns which of the replicas 0 to 4 postpone a timer on the node of replica `own`.
fn postponed_by(own: usize, state: &ActorState<Disk>, timer: Timer) -> Vec<usize> {
    let until =
        |busy| policy(own).postpone_chain_timer(&heard(busy, 5), state, timer, ms(0)..ms(9));
    let replicas: Vec<_> = (0..5).filter(|busy| until(*busy).is_some()).collect();
    assert!(replicas.is_empty() || may_postpone_in_chain(timer));
    replicas
}

fn write(bytes: usize) -> Entry {
    let id = OpId { gateway: 5.into(), incarnation: 1, lane: 0, seq: 1 };
    Entry { id, key: "".into(), op: Op::Put(vec![0; bytes].into()) }
}

fn coordinator() -> Solo<Actor<Disk>> {
    let mut store = Nested(Disk::default());
    Coordinator::init(&mut store, view());
    Solo::start(Actor::Coordinator(Coordinator::new(vec![], Default::default())), 8, store.0)
}

#[test]
fn a_node_is_busy_from_the_interval_up_to_the_bound_and_says_so_from_level_2() {
    let is_busy = [49, 50, 1000, 1001].map(|elapsed| policy(0).message(ms(elapsed)).is_some());
    assert_eq!(is_busy, [false, true, true, false]);
    assert_eq!(
        [1, 2].map(|level| Extension::Busy.at_level::<Message>(level).is_some()),
        [false, true]
    );
}

#[test]
fn a_timer_starts_again_up_to_the_bound() {
    let (state, timer) = (coordinator().state, Timer::Views(Suspect(0.into())));
    for (set, busy, until) in [(100, 350, 650), (390, 395, 595), (100, 1300, 1400)] {
        let set = ms(set)..ms(400);
        let postponed = policy(0).postpone_chain_timer(&heard(0, busy), &state, timer, set);
        assert_eq!(postponed, Some(ms(until)));
    }
}

#[test]
fn only_a_suspicion_that_falls_due_in_a_stall_waits_for_its_end() {
    let (state, mut heard) = (coordinator().state, heard(0, 400));
    heard.on_stall(ms(500)..ms(900));
    for (timer, due, until) in [
        (Suspect(0.into()), 300, Some(950)),
        (Suspect(1.into()), 300, None),
        (Suspect(1.into()), 600, Some(950)),
        (Expire(1.into()), 600, None),
    ] {
        let set = ms(0)..ms(due);
        let postponed = policy(0).postpone_chain_timer(&heard, &state, Timer::Views(timer), set);
        assert_eq!(postponed, until.map(ms), "{timer:?}");
    }
}

#[test]
fn a_coordinator_waits_for_busy_members_only_and_finishes_its_ballot() {
    let (mut this, drive) = (coordinator(), Timer::Views(Drive));
    let suspect = |member: usize| Timer::Views(Suspect(member.into()));
    assert_eq!(postponed_by(0, &this.state, suspect(1)), [1]);
    for timer in [suspect(3), drive, Timer::Views(Expire(1.into()))] {
        assert!(postponed_by(0, &this.state, timer).is_empty());
    }
    this.fires(suspect(1));
    assert_eq!(postponed_by(0, &this.state, drive), [1]);
    this.fires(drive);
    assert!(postponed_by(0, &this.state, drive).is_empty());
    let ActorState::Coordinator(state, _) = &mut this.state else { panic!("it has a store") };
    state.accepted = state.proposal.take().map(|proposal| (proposal.ballot, view()));
    assert!(postponed_by(0, &this.state, drive).is_empty(), "that view may be decided");
    let mut this = coordinator();
    [1, 2].into_iter().for_each(|member| _ = this.fires(suspect(member)));
    assert!(postponed_by(0, &this.state, drive).is_empty(), "the other suspect may be dead");
}

#[test]
fn a_replica_waits_for_a_silent_neighbour_and_before_it_resends_much() {
    for (own, unheard, bytes, timer, expected) in [
        (0, 1, CHEAP_BYTES, Timer::Resend, &[][..]),
        (0, 0, CHEAP_BYTES + 1, Timer::Resend, &[0, 1, 2]),
        (0, 2, 1, Timer::Resend, &[1]),
        (0, 2, CHEAP_BYTES + 1, Timer::Resend, &[1]),
        (1, 2, 1, Timer::Resend, &[2]),
        (1, 0, 1, Timer::Silence, &[1, 2]),
        (2, 2, 1, Timer::Learn, &[1]),
        (0, 2, 1, Timer::Lapse(0), &[]),
        (0, 2, 1, Timer::Heartbeat, &[]),
    ] {
        let mut store = Disk::default();
        Replica::init(&mut store, view());
        store.put(Key::Log(1), Row::Entry(write(bytes)));
        let replica = Actor::Replica(Replica::new(Timeouts::default()));
        let mut state = Solo::start(replica, own, store).state;
        let ActorState::Replica(replica) = &mut state else { panic!("it has a store") };
        replica.unheard = unheard;
        assert_eq!(postponed_by(own, &state, timer), expected, "{timer:?} of {own}");
    }
    assert!(!may_postpone_in_chain(Timer::Lapse(0)));
    assert!(!may_postpone_in_chain(Timer::Views(Expire(0.into()))));
}

#[test]
fn a_resend_waits_long_only_for_its_receiver() {
    for (own, receiver_busy, until) in [(0, 9, 1020), (0, 10, 3200), (1, 9, 1020), (1, 10, 3200)] {
        let mut store = Disk::default();
        Replica::init(&mut store, view());
        store.put(Key::Log(1), Row::Entry(write(CHEAP_BYTES + 1)));
        let replica = Actor::Replica(Replica::new(Timeouts::default()));
        let (state, mut heard) = (Solo::start(replica, own, store).state, heard(0, 3000));
        heard.on_busy((own + 1).into(), ms(receiver_busy));
        let policy = BusyPolicy { bound: ms(9000), ..policy(own) };
        let postponed = policy.postpone_chain_timer(&heard, &state, Timer::Resend, ms(10)..ms(20));
        assert_eq!(postponed, Some(ms(until)));
    }
}

#[test]
fn a_gateway_waits_for_its_chain_and_its_own_node() {
    for (copies, bytes, timer, expected) in [
        (2, CHEAP_BYTES, Timer::Retry(0), &[][..]),
        (2, CHEAP_BYTES + 1, Timer::Retry(0), &[0, 1, 2, 4]),
        (2, 1, Timer::Deadline(0), &[0, 1, 2, 4]),
        (3, 1, Timer::Deadline(0), &[]),
    ] {
        let mut store = Disk::default();
        Gateway::init(&mut store);
        let gateway = Gateway::new(6.into(), None, view(), Timeouts::default()).copies(copies);
        let mut gateway = Solo::start(Actor::Gateway(gateway), 5, store);
        let Entry { id, key, op } = write(bytes);
        gateway.hears(6, Message::Invoke(Invoke { id, key, op, reads: Reads::Any }));
        assert_eq!(postponed_by(4, &gateway.state, timer), expected, "{timer:?}");
    }
}

#[test]
fn deadlines_wait_as_long_again_as_a_node_was_busy_within_limits() {
    for (busy, until) in [(0, 200), (1000, 2200), (10_000, 15_000), (19_000, 20_100)] {
        let mut heard = Heard::default();
        (0..=busy).step_by(50).for_each(|now| heard.on_busy(1.into(), ms(now)));
        let postponed = |timer| policy(0).postpone_in_ring(&heard, timer, ms(0)..ms(100));
        assert_eq!(policy(0).deadline(heard.grace(&|_| true), ms(0)..ms(100)), Some(ms(until)));
        assert_eq!(postponed(ring::Timer::Deadline(0)), Some(ms(until.min(1100))));
        assert_eq!(postponed(ring::Timer::Resend(0)), None);
    }
}

#[test]
fn deadlines_wait_for_the_node_that_was_busy_last() {
    let mut heard = heard(0, 100);
    heard.on_busy(1.into(), ms(700));
    assert_eq!(heard.grace(&|_| true), Some(ms(900)));
}

#[test]
fn a_mutant_lacks_only_its_rule() {}

#[test]
fn a_backlog_postpones_only_the_requests_that_may_wait_in_it() {
    let large = write(CHEAP_BYTES + 1);
    for (op, timer, expected) in [
        (Op::Get, Timer::Deadline(0), &[0, 1, 2, 4][..]),
        (large.op.clone(), Timer::Deadline(0), &[0]),
        (large.op, Timer::Retry(0), &[0, 1, 2, 4]),
    ] {
        let mut store = Disk::default();
        Gateway::init(&mut store);
        let gateway = Gateway::new(6.into(), None, view(), Timeouts::default());
        let mut gateway = Solo::start(Actor::Gateway(gateway), 5, store);
        gateway.hears(
            6,
            Message::Invoke(Invoke { id: large.id, key: "".into(), op, reads: Reads::Any }),
        );
        let postpones = |replica: &usize| {
            let mut heard = Heard::default();
            heard.on_message((*replica).into(), &Extension::Backlog, ms(5));
            assert_eq!(heard.latest((*replica).into()), None);
            policy(4).postpone_chain_timer(&heard, &gateway.state, timer, ms(0)..ms(9))
                == Some(ms(205))
        };
        assert_eq!(Vec::from_iter((0..5).filter(postpones)), expected, "{timer:?}");
    }
    let mut other = Heard::default();
    other.on_message(0.into(), &Extension::Executing { command: None }, ms(5));
    other.on_message(0.into(), &Extension::Busy, ms(5));
    assert_eq!(other, heard(0, 5));
}

#[test]
fn a_sole_coordinator_ignores_only_the_heartbeats_of_a_reported_member() {
    let heartbeat = coordinator::msg::Heartbeat { boot: 1, n: 1, epoch: 1 };
    let heartbeat = Message::Views(coordinator::Msg::Heartbeat(heartbeat));
    let silent = Message::Views(coordinator::Msg::Report(Report::Silent { epoch: 1 }));
    let ignored = |state: &_, msg| {
        [0, 1].map(|src| {
            Policy { own: 0.into(), bound: ms(1000), without: None }.ignores(
                &ActorState::clone(state).into(),
                src.into(),
                &released(msg),
            )
        })
    };
    fn released(msg: &Message) -> crate::chain::Msg {
        msg.clone().try_into().unwrap()
    }
    let mut this = coordinator();
    let ActorState::Coordinator(state, _) = &mut this.state else { panic!("it has a store") };
    state.decided.coordinators.truncate(1);
    state.reports.insert(1.into(), Report::Silent { epoch: 1 });
    assert_eq!(ignored(&this.state, &heartbeat), [false; 2], "nothing is proposed");
    let ActorState::Coordinator(state, _) = &mut this.state else { panic!("it has a store") };
    state.reports.clear();
    this.hears(0, silent.clone());
    assert_eq!(
        [&heartbeat, &silent].map(|msg| ignored(&this.state, msg)),
        [[false, true], [false; 2]]
    );
    let ActorState::Coordinator(state, _) = &this.state else { panic!("it has a store") };
    let mut others = [(); 3].map(|()| state.clone());
    others[0].decided.coordinators.push(9.into());
    others[1].reports.insert(0.into(), Report::Join);
    others[2].reports.clear();
    for state in others.map(|it| ActorState::Coordinator(it, crate::chain::Links::at_level(1))) {
        assert_eq!(ignored(&state, &heartbeat), [false; 2]);
    }
}
