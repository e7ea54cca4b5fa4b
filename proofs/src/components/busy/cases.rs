//! The timers of [`super::timers`], each with an actor's state and the replicas that it waits for.
//!
//! The chain has the members 0, 1 and 2, and the learner 3. Replicas 4 and 5 are outside the view.

use super::Disk;
use crate::components::steps;
use chainring_model::chain::msg::{Invoke, Request};
use chainring_model::chain::{Actor, ActorState, Gateway, Message, Nested, Reads, Replica};
use chainring_model::chain::{Report, Timeouts, Timer, View};
use chainring_model::coordinator::{self, Ballot, Coordinator, Proposal};
use chainring_model::kv::{Op, OpId};
use chainring_model::{Without, ring, shipped::ChainActors};
use stateright::actor::Id;

const COORDINATORS: [usize; 3] = [10, 11, 12];
const GATEWAY: usize = 20;
const CLIENT: usize = 21;

const VIEW: &[usize] = &[0, 1, 2, 3];
const VIEW_AND_OWN: &[usize] = &[0, 1, 2, 3, 4];
const ANY: &[usize] = &[0, 1, 2, 3, 4, 5];

/// The sizes of a value that is cheap to resend, and of one that is not.
const SMALL: usize = 1000;
const LARGE: usize = 100_000;

pub(super) struct Case {
    pub name: &'static str,
    pub owner: Owner,
    /// The replica of the timer's node.
    pub own: usize,
    /// The timer's length in ticks.
    pub length: u32,
    pub wait: Wait,
    /// The replicas whose busy messages postpone the timer, and those whose backlog does.
    pub busy: &'static [usize],
    pub backlog: &'static [usize],
}

pub(super) enum Owner {
    Chain(Box<ActorState<Disk>>, Timer),
    Ring(ring::Timer),
}

/// How a timer waits.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Wait {
    /// For any of its replicas.
    Plain,
    /// Also for the end of its own node's pause.
    Suspicion,
    /// Only while all of its replicas are busy.
    AllBusy,
    /// For a second at most, unless this receiver of the copies is busy.
    Copies(usize),
    /// For at most so many steps of the greatest length.
    Deadline(u32),
}

impl Case {
    fn new(name: &'static str, owner: Owner, own: usize, busy: &'static [usize]) -> Self {
        Case { name, owner, own, length: 6, wait: Wait::Plain, busy, backlog: &[] }
    }
}

fn view(coordinators: usize) -> View {
    let ids = |numbers: &[usize]| numbers.iter().copied().map(Id::from).collect();
    let view = View::new(1, ids(&VIEW[..3])).decided_by(ids(&COORDINATORS[..coordinators]));
    View { learner: Some((3.into(), 1)), ..view }
}

fn build(copies: usize) -> ChainActors<Without> {
    ChainActors::new(Timeouts::default(), copies, 0, Without(None))
}

fn request(op: Op) -> Request {
    let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq: 1 };
    Request { id, key: "x".into(), op, reads: Reads::Any }
}

fn put(bytes: usize) -> Op {
    Op::Put(vec![0; bytes].into())
}

/// How far a coordinator has come with a view without member 2.
#[derive(Clone, Copy, PartialEq)]
enum Change {
    None,
    Prepared,
    Proposed,
    /// It has voted for another coordinator's proposal.
    Voted,
}

fn coordinator(
    count: usize,
    (suspects, change, report): (&[usize], Change, Option<Report>),
    timer: coordinator::Timer,
) -> Owner {
    let (mut disk, id) = (Nested(Disk::default()), COORDINATORS[0]);
    Coordinator::init(&mut disk, view(count));
    let actor = Actor::Coordinator(build(1).coordinator(Vec::new(), None, 1));
    let mut state = steps::start(&actor, id, disk.0);
    if let ActorState::Coordinator(state, _) = &mut state {
        let mut next = View { epoch: 2, learner: Some((3.into(), 2)), ..view(count) };
        next.chain.pop();
        let ballot = Ballot { round: 1, proposer: id.into() };
        let view = (change == Change::Proposed).then(|| next.clone());
        let proposal = Proposal { ballot, promises: [].into(), view, votes: [].into() };
        state.proposal = matches!(change, Change::Prepared | Change::Proposed).then_some(proposal);
        state.accepted = (change == Change::Voted).then_some((ballot, next));
        state.suspects.extend(suspects.iter().copied().map(Id::from));
        // A node that waits to join has a report of its own.
        state.reports.extend(report.iter().map(|_| (4.into(), Report::Join)));
        state.reports.extend(report.map(|report| (1.into(), report)));
    }
    Owner::Chain(Box::new(state), Timer::Views(timer))
}

fn of_coordinators() -> Vec<Case> {
    use coordinator::Timer::{Drive, Expire, GiveUp, Suspect};
    let idle = |name, timer, busy| {
        Case::new(name, coordinator(3, (&[], Change::None, None), timer), 0, busy)
    };
    let suspicion = |name, member: usize, busy| Case {
        wait: Wait::Suspicion,
        ..idle(name, Suspect(member.into()), busy)
    };
    let drive = |name, count, state, busy| Case {
        length: 2,
        wait: Wait::AllBusy,
        ..Case::new(name, coordinator(count, state, Drive), 0, busy)
    };
    let silent = || Some(Report::Silent { epoch: 1 });
    vec![
        suspicion("suspicion of a member", 1, &[1]),
        suspicion("suspicion of the learner", 3, &[3]),
        suspicion("suspicion of a removed member", 4, &[]),
        idle("end of a grant", Expire(1.into()), &[]),
        idle("giving up", GiveUp, &[]),
        drive("ballot for one suspect", 3, (&[2], Change::None, None), &[2]),
        drive("ballot for two suspects", 3, (&[1, 2], Change::None, None), &[1, 2]),
        drive("ballot for a report", 1, (&[], Change::None, silent()), &[]),
        drive("ballot after a prepare", 1, (&[2], Change::Prepared, silent()), &[]),
        drive("ballot after a vote", 3, (&[2], Change::Voted, None), &[]),
        drive("ballot of one of three", 3, (&[], Change::Proposed, silent()), &[]),
        drive("sole ballot for a suspect", 1, (&[2], Change::Proposed, Some(Report::Join)), &[]),
        drive("sole ballot for a cut link", 1, (&[], Change::Proposed, silent()), &[]),
    ]
}

/// Describes the timer of a replica with one uncommitted entry, and so many unanswered resends.
fn replica(own: usize, bytes: usize, unheard: u32, timer: Timer) -> Owner {
    let (actor, mut disk) = (Actor::Replica(build(1).replica()), Disk::default());
    Replica::init(&mut disk, view(3));
    let [mut head, mut state] = [0, own].map(|id| steps::start(&actor, id, disk.clone()));
    steps::deliver(&actor, &mut head, (GATEWAY, 0, Message::Request(request(put(bytes)))));
    if let (ActorState::Replica(head), ActorState::Replica(state)) = (head, &mut state) {
        (state.window, state.unheard) = (head.window, unheard);
    }
    Owner::Chain(Box::new(state), timer)
}

fn of_replicas() -> Vec<Case> {
    let case = |name, (own, bytes, unheard), timer, busy| {
        Case::new(name, replica(own, bytes, unheard, timer), own, busy)
    };
    let resend = |name, state, busy| Case { length: 1, ..case(name, state, Timer::Resend, busy) };
    let copies = |name, state: (usize, _, _)| Case {
        wait: Wait::Copies(state.0 + 1),
        backlog: VIEW,
        ..resend(name, state, VIEW)
    };
    vec![
        resend("resend of a small entry", (0, SMALL, 1), &[]),
        resend("resend to a silent successor", (1, SMALL, 2), &[2]),
        resend("resend to a silent learner", (2, SMALL, 2), &[3]),
        resend("large resend to a silent successor", (0, LARGE, 2), &[1]),
        copies("large resend", (1, LARGE, 1)),
        copies("large resend to the learner", (2, LARGE, 0)),
        case("silence of the learner", (2, SMALL, 0), Timer::Silence, &[2, 3]),
        case("learner's request", (3, LARGE, 1), Timer::Learn, &[]),
        case("learner's request to a silent tail", (3, SMALL, 2), Timer::Learn, &[2]),
        case("heartbeat", (1, LARGE, 2), Timer::Heartbeat, &[]),
        case("end of a lease", (1, LARGE, 2), Timer::Lapse(0), &[]),
    ]
}

/// Describes the timer of a gateway on node 4 with one operation and this `min-copies`.
fn gateway(op: Op, copies: usize, timer: Timer) -> Owner {
    let actor = Actor::Gateway(build(copies).gateway(CLIENT.into(), None, view(3)));
    let (mut disk, Request { id, key, op, reads }) = (Disk::default(), request(op));
    Gateway::init(&mut disk);
    let mut state = steps::start(&actor, GATEWAY, disk);
    steps::deliver(
        &actor,
        &mut state,
        (CLIENT, GATEWAY, Message::Invoke(Invoke { id, key, op, reads })),
    );
    Owner::Chain(Box::new(state), timer)
}

fn of_gateways() -> Vec<Case> {
    let case = |name, owner, busy, backlog| Case { backlog, ..Case::new(name, owner, 4, busy) };
    let deadline = |name, owner, busy, backlog, steps| Case {
        wait: Wait::Deadline(steps),
        ..case(name, owner, busy, backlog)
    };
    let (retry, end) = (Timer::Retry(0), Timer::Deadline(0));
    vec![
        case("retry of a small write", gateway(put(SMALL), 1, retry), &[], &[]),
        case("retry of a large write", gateway(put(LARGE), 1, retry), VIEW_AND_OWN, VIEW_AND_OWN),
        case("poll for a view", gateway(put(LARGE), 1, Timer::Follow), &[], &[]),
        deadline("deadline of a write", gateway(put(SMALL), 1, end), VIEW_AND_OWN, &[0], 20),
        deadline("deadline of a read", gateway(Op::Get, 1, end), VIEW_AND_OWN, VIEW_AND_OWN, 20),
        case("deadline of an unsent write", gateway(put(SMALL), 4, end), &[], &[]),
        deadline("deadline in a ring", Owner::Ring(ring::Timer::Deadline(0)), ANY, ANY, 1),
        case("resend in a ring", Owner::Ring(ring::Timer::Resend(0)), &[], &[]),
    ]
}

pub(super) fn all() -> Vec<Case> {
    [of_coordinators(), of_replicas(), of_gateways()].into_iter().flatten().collect()
}
