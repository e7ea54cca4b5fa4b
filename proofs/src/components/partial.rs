//! Models of a chain whose links or disks fail in part, on the actors of feature level 4.

pub(crate) mod disk;
mod learner;
pub(crate) mod links;
pub(crate) mod relay;

use super::System;
use super::steps::{self, Sent};
use crate::refinement::{Call, Event};
use chainring_model::chain::{Actor, ActorState, Gateway, Key, Message, Nested, Replica, Row};
use chainring_model::chain::{Timeouts, Timer, View};
use chainring_model::coordinator::Coordinator;
use chainring_model::internal::{Mutable, PARTIAL_FAILURES, Rule, shaped};
use chainring_model::shipped::ChainActors;
use chainring_model::{Without, store::MapStore};
use stateright::actor::{Actor as _, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

type Disk = MapStore<Key, Row>;

pub(super) fn systems() -> Vec<System> {
    let mut all = vec![relay::system(), links::system(), disk::system()];
    all.extend(learner::systems());
    all
}

fn builder(copies: usize) -> ChainActors<Without> {
    shaped(ChainActors::new(Timeouts::default(), copies, 0, Without(None)), 1)
}

fn view(members: &[usize], coordinators: &[usize]) -> View {
    let ids = |list: &[usize]| list.iter().copied().map(Id::from).collect();
    View::new(1, ids(members)).decided_by(ids(coordinators))
}

/// A function that is shown each call of a handler.
pub(crate) type Watcher = fn(&Call<'_, Actor<Disk, Without>>);

/// The actors of a model, by their ids. Messages to any other id are lost.
struct Cast {
    actors: BTreeMap<usize, Actor<Disk, Without>>,
    watcher: Watcher,
}

type States = BTreeMap<usize, ActorState<Disk>>;

impl Cast {
    fn new(
        actors: impl IntoIterator<Item = (usize, Actor<Disk, Without>)>,
        lacks: Option<Rule>,
    ) -> Self {
        let actors = actors.into_iter().map(|(id, actor)| (id, actor.keeping(lacks.into())));
        Cast { actors: actors.collect(), watcher: |_| {} }
    }

    /// Starts all actors in a view, and tells them the feature level, as their nodes do.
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
        let mut states = self.actors.iter().map(start).collect();
        for &id in self.actors.keys() {
            self.deliver(&mut states, (id, id, Message::Level(PARTIAL_FAILURES)));
        }
        states
    }

    fn deliver(&self, states: &mut States, (src, dst, msg): Sent<Message>) -> Vec<Sent<Message>> {
        self.handle(states, dst, Event::Deliver(src.into(), &msg))
    }

    fn fire(&self, states: &mut States, id: usize, timer: Timer) -> Vec<Sent<Message>> {
        self.handle(states, id, Event::Timeout(&timer))
    }

    fn handle(
        &self,
        states: &mut States,
        receiver: usize,
        event: Event<'_, Actor<Disk, Without>>,
    ) -> Vec<Sent<Message>> {
        let Some((actor, before)) = self.actors.get(&receiver).zip(states.get(&receiver)) else {
            return Vec::new();
        };
        let id = Id::from(receiver);
        let mut after = Cow::Borrowed(before);
        let mut out = Out::new();
        match event {
            Event::Deliver(src, msg) => actor.on_msg(id, &mut after, src, msg.clone(), &mut out),
            Event::Timeout(timer) => actor.on_timeout(id, &mut after, timer, &mut out),
            Event::Start(_) => unreachable!("no actor restarts"),
        }
        (self.watcher)(&Call { actor, id, event, before, after: &after, out: &out });
        if let Cow::Owned(after) = after {
            states.insert(receiver, after);
        }
        steps::sent(receiver, out)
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
