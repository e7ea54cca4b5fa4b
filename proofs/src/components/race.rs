//! A model of [`chainring_model::ring::promises`]: two gateways of a healthy ring create one key,
//! on replicas whose version floors are far apart.
//!
//! The requests of the first ballots reach the replicas in any order. Those of the second, and all
//! answers, arrive at once. A backoff ends only when the network is empty, and all replicas answer
//! before a wait for them ends.

use super::System;
use super::steps::{self, Sent};
use crate::sorted::VecSet;
use chainring_model::kv::{Op, OpId, Outcome, Refusal};
use chainring_model::ring::msg::{Accept, Invoke, Prepare};
use chainring_model::ring::promises::{Arrival, Promises, Rule};
use chainring_model::ring::{Floors, Gateway, Key, Msg, Node, RECENT, Ring, RingActor, RingState};
use chainring_model::ring::{Row, Timeouts, Timer, View};
use chainring_model::store::{MapStore, Store};
use chainring_model::{Without, shipped::RingActors};
use stateright::{Model, Property};
use std::time::Duration;

type Disk = MapStore<Key, Row>;

const REPLICAS: usize = 3;
const GATEWAYS: [usize; 2] = [3, 4];
const CLIENT: usize = 5;

const KNOWN: &str = "no outcome is unknown";

pub(super) fn system() -> System {
    System::new(
        "race",
        "3 replicas of a ring with different version floors; 2 gateways create 1 key, with 2 \
         ballots each",
        1_509,
        Race,
        &[("a quorum gives an absent key's version", Rule::AllAwaited, KNOWN)],
    )
}

struct Race(Option<Rule>);

#[derive(Clone, Debug, Hash)]
struct World {
    states: Vec<RingState<Disk>>,
    held: [Promises<Sent<Msg>>; 2],
    requests: VecSet<Sent<Msg>>,
    outcomes: Vec<Outcome>,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Sent<Msg>>),
    Retry(usize),
}

fn actor(id: usize) -> RingActor<Disk, Without> {
    let build = RingActors::new(Timeouts::default(), RECENT, Without(None)).attempts(2);
    match id {
        0..REPLICAS => RingActor::Node(build.node(None)),
        _ => RingActor::Gateway(build.gateway(vec![CLIENT.into()])),
    }
}

impl World {
    fn deliver(&mut self, sent: Sent<Msg>) {
        let dst = sent.1;
        steps::deliver(&actor(dst), &mut self.states[dst], sent)
            .into_iter()
            .for_each(|it| self.send(it));
    }

    fn send(&mut self, sent: Sent<Msg>) {
        let (src, dst, now) = (sent.0, sent.1, Duration::ZERO);
        if let Msg::Return(it) = sent.2 {
            self.outcomes.push(it.outcome);
        } else if dst < REPLICAS {
            self.requests.insert(sent);
        } else if let Some(arrival) = Arrival::of(&self.states[dst], &sent.2) {
            let held = &mut self.held[dst - REPLICAS];
            let passed = held.hold(src.into(), arrival, sent, now);
            let all =
                Vec::from_iter(passed.into_iter().chain(std::iter::from_fn(|| held.release(now))));
            all.into_iter().for_each(|sent| self.deliver(sent));
        } else {
            self.deliver(sent);
        }
    }
}

impl Model for Race {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let start = |id| {
            let (mut disk, view) =
                (Disk::default(), View::stable(1, Ring::of((0..REPLICAS).map(Into::into))));
            if id < REPLICAS {
                Node::init(&mut disk, view);
                disk.put(
                    Key::Floors,
                    Row::Floors(Floors { version: 100 * id as u64, ..Floors::default() }),
                );
            } else {
                Gateway::init(&mut disk, view);
            }
            steps::start(&actor(id), id, disk)
        };
        let (states, held) =
            ((0..CLIENT).map(start).collect(), GATEWAYS.map(|_| Promises::new(self.0)));
        let mut world = World { states, held, requests: VecSet::new(), outcomes: Vec::new() };
        for gateway in GATEWAYS {
            let id = OpId { gateway: gateway.into(), incarnation: 1, lane: 0, seq: 1 };
            world.send((
                CLIENT,
                gateway,
                Msg::Invoke(Invoke { id, key: "lock".into(), op: Op::Create("x".into()) }),
            ));
        }
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let is_second = |sent: &&Sent<Msg>| match &sent.2 {
            Msg::Prepare(Prepare { ballot, .. }) | Msg::Accept(Accept { ballot, .. }) => {
                ballot.n > 1
            }
            _ => false,
        };
        if let Some(sent) = world.requests.iter().find(is_second) {
            actions.push(Action::Deliver(Box::new(sent.clone())));
        } else if world.outcomes.len() < 2 {
            actions
                .extend(world.requests.iter().map(|sent| Action::Deliver(Box::new(sent.clone()))));
            actions.extend(
                GATEWAYS.map(Action::Retry).into_iter().filter(|_| world.requests.is_empty()),
            );
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Deliver(sent) => {
                world.requests.remove(&sent);
                world.deliver(*sent);
            }
            Action::Retry(id) => {
                let sent = steps::fire(&actor(id), &mut world.states[id], id, &Timer::Backoff(0));
                sent.into_iter().for_each(|sent| world.send(sent));
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(KNOWN, |_, it| !it.outcomes.contains(&Outcome::Unknown)),
            always("one client gets the key", |_, it| {
                it.outcomes != [Outcome::Done, Outcome::Done]
            }),
            sometimes("the other is refused", |_, it| {
                it.outcomes == [Outcome::Done, Outcome::Refused(Refusal::Exists)]
            }),
        ]
    }
}
