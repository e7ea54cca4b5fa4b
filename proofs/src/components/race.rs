//! Two gateways of a healthy ring create one key, on replicas whose version floors are far apart.
//!
//! The requests of the first ballots reach the replicas in any order. Those of the second, and all
//! answers, arrive at once. A backoff ends only when the network is empty, and all replicas answer
//! before a wait for them ends.

use super::System;
use super::steps::{self, Sent};
use crate::sorted::VecSet;
use chainring_model::kv::{Op, OpId, Outcome, Refusal};
use chainring_model::ring::msg::{Accept, Invoke, Prepare};
use chainring_model::ring::{self, ActorState, Floors, Gateway, Key, Message, Node, RECENT, Ring};
use chainring_model::ring::{Row, Timeouts, Timer, View};
use chainring_model::store::{MapStore, Store};
use chainring_model::{Without, shipped::Feature, shipped::RingActors};
use stateright::{Model, Property};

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
        Race,
        &[("a quorum gives an absent key's version", Feature::AwaitedPromises, KNOWN)],
    )
}

struct Race(Option<Feature>);

#[derive(Clone, Debug, Hash)]
struct World {
    states: Vec<ActorState<Disk>>,
    without: Option<Feature>,
    requests: VecSet<Sent<Message>>,
    outcomes: Vec<Outcome>,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Sent<Message>>),
    Retry(usize),
}

fn actor(id: usize, without: Option<Feature>) -> ring::Actor<Disk, Without> {
    let build = RingActors::new(Timeouts::default(), RECENT, Without(None)).attempts(2);
    let build = without.into_iter().fold(build, RingActors::without);
    match id {
        0..REPLICAS => ring::Actor::Node(build.node(None)),
        _ => ring::Actor::Gateway(build.gateway(vec![CLIENT.into()])),
    }
}

impl World {
    fn deliver(&mut self, sent: Sent<Message>) {
        let dst = sent.1;
        steps::deliver(&actor(dst, self.without), &mut self.states[dst], sent)
            .into_iter()
            .for_each(|it| self.send(it));
    }

    fn send(&mut self, sent: Sent<Message>) {
        if let Message::Return(it) = sent.2 {
            self.outcomes.push(it.outcome);
        } else if sent.1 < REPLICAS {
            self.requests.insert(sent);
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
            steps::start(&actor(id, self.0), id, disk)
        };
        let states = (0..CLIENT).map(start).collect();
        let mut world =
            World { states, without: self.0, requests: VecSet::new(), outcomes: Vec::new() };
        for gateway in GATEWAYS {
            let id = OpId { gateway: gateway.into(), incarnation: 1, lane: 0, seq: 1 };
            world.send((
                CLIENT,
                gateway,
                Message::Invoke(Invoke { id, key: "lock".into(), op: Op::Create("x".into()) }),
            ));
        }
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let is_second = |sent: &&Sent<Message>| match &sent.2 {
            Message::Prepare(Prepare { ballot, .. }) | Message::Accept(Accept { ballot, .. }) => {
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
                let sent =
                    steps::fire(&actor(id, self.0), &mut world.states[id], id, &Timer::Backoff(0));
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
