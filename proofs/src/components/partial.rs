//! Models of a chain whose links or disks fail in part, on the actors of feature level 4.

mod disk;
mod learner;
mod links;
mod relay;

use super::System;
use super::steps::{self, Sent};
use chainring_model::chain::{Actor, ActorState, Gateway, Key, Message, Nested, Replica, Row};
use chainring_model::chain::{Timeouts, Timer, View};
use chainring_model::coordinator::Coordinator;
use chainring_model::internal::{Mutable, PARTIAL_FAILURES, Rule, shaped};
use chainring_model::shipped::ChainActors;
use chainring_model::{Without, store::MapStore};
use stateright::actor::Id;
use std::collections::{BTreeMap, VecDeque};

type Disk = MapStore<Key, Row>;

pub(super) fn systems() -> [System; 4] {
    [relay::system(), links::system(), disk::system(), learner::system()]
}

fn builder(copies: usize) -> ChainActors<Without> {
    shaped(ChainActors::new(Timeouts::default(), copies, 0, Without(None)), PARTIAL_FAILURES)
}

fn view(members: &[usize], coordinators: &[usize]) -> View {
    let ids = |list: &[usize]| list.iter().copied().map(Id::from).collect();
    View::new(1, ids(members)).decided_by(ids(coordinators))
}

/// The actors of a model, by their ids. Messages to any other id are lost.
struct Cast(BTreeMap<usize, Actor<Disk, Without>>);

type States = BTreeMap<usize, ActorState<Disk>>;

impl Cast {
    fn new(
        actors: impl IntoIterator<Item = (usize, Actor<Disk, Without>)>,
        lacks: Option<Rule>,
    ) -> Self {
        Cast(actors.into_iter().map(|(id, actor)| (id, actor.keeping(lacks.into()))).collect())
    }

    /// Starts all actors in a view.
    fn start(&self, view: &View) -> States {
        let start = |(&id, actor): (&usize, &Actor<Disk, Without>)| {
            let mut disk = Nested(Disk::default());
            match actor {
                Actor::Replica(_) => Replica::init(&mut disk.0, view.clone()),
                Actor::Coordinator(_) => Coordinator::init(&mut disk, view.clone()),
                _ => Gateway::init(&mut disk.0),
            }
            (id, steps::start(actor, id, disk.0))
        };
        self.0.iter().map(start).collect()
    }

    fn deliver(&self, states: &mut States, sent: Sent<Message>) -> Vec<Sent<Message>> {
        let receiver = self.0.get(&sent.1).zip(states.get_mut(&sent.1));
        receiver.map_or(Vec::new(), |(actor, state)| steps::deliver(actor, state, sent))
    }

    fn fire(&self, states: &mut States, id: usize, timer: Timer) -> Vec<Sent<Message>> {
        let fire = |state| steps::fire(&self.0[&id], state, id, &timer);
        states.get_mut(&id).map_or(Vec::new(), fire)
    }

    /// Delivers messages in order, and then their answers. Returns those that it `keeps` back.
    fn run(
        &self,
        states: &mut States,
        first: Vec<Sent<Message>>,
        keeps: impl Fn(&Sent<Message>) -> bool,
    ) -> Vec<Sent<Message>> {
        let mut queue = VecDeque::from(first);
        let mut kept = Vec::new();
        while let Some(sent) = queue.pop_front() {
            if keeps(&sent) {
                kept.push(sent);
            } else {
                queue.extend(self.deliver(states, sent));
            }
        }
        kept
    }
}
