//! A learner has all rows and lacks four entries. It gets one entry in each round trip, and clients
//! write up to two in that time. No message is lost. If the entries are long, the tail also has to
//! know how old they are, so one round trip may take over a second.

use super::{Cast, States, builder, view};
use crate::components::System;
use crate::components::steps::Sent;
use chainring_model::chain::msg::Request;
use chainring_model::chain::{Actor, ActorState, Message, Reads, Timer, View, replica};
use chainring_model::coordinator::{self, msg::Install};
use chainring_model::internal::Rule;
use chainring_model::kv::{Op, OpId, Value};
use chainring_model::shipped::Feature;
use stateright::{Model, Property};

const TAIL: usize = 0;
const LEARNER: usize = 1;
const GATEWAY: usize = 2;
const COORDINATOR: usize = 3;

/// The number of entries that the learner lacks at first.
const LAG: u32 = 4;

/// The number of round trips within which the tail must hand over.
const ROUND_TRIPS: u32 = 3 * LAG;

/// The length of a value that a tail hands over only to a learner that keeps up.
const LONG: usize = 5000;

/// The number of heartbeat intervals in a slow round trip, which make 1.2 s.
const SLOW: u32 = 20;

const YOUNG: &str = "a tail hands over no long entry that it committed over a second ago";
const CATCHES_UP: &str = "a learner that is slower than the clients catches up";
const SAME: &str = "a learner ends with the writes that waited for it";

pub(super) fn systems() -> [System; 2] {
    let mutants = [("a tail commits as fast as it can", Rule::WritesPaced, CATCHES_UP)];
    [
        System::new(
            "partial-learner",
            "1 member, and 1 learner that lacks 4 entries; up to 2 writes for each entry that it \
             gets",
            |lacks| SlowLearner::new(lacks, 1),
            &mutants,
        ),
        System::new(
            "partial-learner-long",
            "as partial-learner, with values of 5,000 bytes and 1 round trip of 1.2 s",
            |lacks| SlowLearner::new(lacks, LONG),
            &[],
        ),
    ]
}

struct SlowLearner {
    cast: Cast,
    /// The least length of a value. It is also the soft limit on a message of changes.
    bytes: usize,
}

#[derive(Clone, Debug, Hash)]
struct World {
    states: States,
    /// The messages that are on their way to the learner.
    link: Vec<Sent<Message>>,
    writes: u32,
    /// The number of writes in this round trip.
    recent: u32,
    round_trips: u32,
    /// The tail's commit index when the slow round trip began.
    old: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Write,
    RoundTrip,
    Delay,
}

impl World {
    fn replica(&self, id: usize) -> Option<&replica::State<super::Disk>> {
        if let ActorState::Replica(state) = &self.states[&id] { Some(state) } else { None }
    }

    fn committed(&self, id: usize) -> u64 {
        self.replica(id).map_or(0, |it| it.committed)
    }

    fn has_handed_over(&self) -> bool {
        self.replica(TAIL).is_some_and(|tail| tail.has_handed_over(TAIL.into()))
    }
}

impl SlowLearner {
    fn new(lacks: Option<Rule>, bytes: usize) -> Self {
        let builder = builder(1).without(Feature::LeaseWhenAlone);
        let replica = |id| (id, Actor::Replica(builder.replica().parts(2).changes_bytes(bytes)));
        SlowLearner { cast: Cast::new([TAIL, LEARNER].map(replica), lacks), bytes }
    }

    fn value(&self, write: u32) -> Value {
        format!("{write:0width$}", width = self.bytes).into_bytes().into()
    }

    fn send(&self, world: &mut World, sent: Vec<Sent<Message>>) {
        let slow =
            self.cast.run(&mut world.states, sent, |sent| (sent.0, sent.1) == (TAIL, LEARNER));
        world.link.extend(slow);
    }

    fn write(&self, world: &mut World) {
        world.writes += 1;
        let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: world.writes, seq: 1 };
        let op = Op::Put(self.value(world.writes));
        let request = Request { id, key: "x".into(), op, reads: Reads::Any };
        self.send(world, vec![(GATEWAY, TAIL, Message::Request(request))]);
    }

    /// Delivers all messages. The tail resends the updates that the learner had to drop, because
    /// they came before the last changes.
    fn finish(&self, mut world: World) -> World {
        for _ in 0..2 {
            let resent = self.cast.fire(&mut world.states, TAIL, Timer::Resend);
            self.send(&mut world, resent);
            while !world.link.is_empty() {
                self.round_trip(&mut world);
            }
        }
        world
    }

    fn round_trip(&self, world: &mut World) {
        for sent in std::mem::take(&mut world.link) {
            let answers = self.cast.deliver(&mut world.states, sent);
            self.send(world, answers);
        }
    }
}

impl Model for SlowLearner {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let first = view(&[TAIL], &[COORDINATOR]);
        let states = self.cast.start(&first);
        let mut world =
            World { states, link: Vec::new(), writes: 0, recent: 0, round_trips: 0, old: None };
        let view = View { epoch: 2, learner: Some((LEARNER.into(), 2)), ..first };
        let install = Message::Views(coordinator::Msg::Install(Install { view }));
        self.send(
            &mut world,
            [TAIL, LEARNER].map(|dst| (COORDINATOR, dst, install.clone())).into(),
        );
        (0..LAG).for_each(|_| self.write(&mut world));
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if !world.has_handed_over() && world.round_trips <= ROUND_TRIPS {
            actions.extend((world.recent < 2 && world.round_trips > 0).then_some(Action::Write));
            actions.push(Action::RoundTrip);
            actions.extend((self.bytes == LONG && world.old.is_none()).then_some(Action::Delay));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Write => {
                world.recent += 1;
                self.write(&mut world);
            }
            Action::RoundTrip => {
                world.recent = 0;
                world.round_trips += 1;
                self.round_trip(&mut world);
            }
            Action::Delay => {
                world.old = Some(world.committed(TAIL));
                for _ in 0..SLOW {
                    let sent = self.cast.fire(&mut world.states, TAIL, Timer::Heartbeat);
                    self.send(&mut world, sent);
                }
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::<Self>::always(CATCHES_UP, |_, it| {
                it.has_handed_over() || it.round_trips <= ROUND_TRIPS
            }),
            Property::<Self>::always(SAME, |model, it| {
                if !it.has_handed_over() {
                    return true;
                }
                let last = model.finish(it.clone());
                let value = Some(model.value(it.writes));
                let has_all =
                    |id| last.replica(id).is_some_and(|it| it.value(&"x".into()) == value);
                has_all(TAIL) && has_all(LEARNER)
            }),
            Property::<Self>::sometimes("a tail hands over while writes wait", |_, it| {
                it.has_handed_over() && it.replica(TAIL).is_some_and(|it| !it.window.is_empty())
            }),
        ];
        if self.bytes == LONG {
            properties.extend([
                Property::<Self>::always(YOUNG, |_, it| {
                    !it.has_handed_over() || it.old <= Some(it.committed(LEARNER))
                }),
                Property::<Self>::sometimes(
                    "a learner that keeps up lacks a long entry",
                    |_, it| it.has_handed_over() && it.committed(LEARNER) < it.committed(TAIL),
                ),
            ]);
        }
        properties
    }
}
