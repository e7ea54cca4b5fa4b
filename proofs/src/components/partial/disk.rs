//! A removed replica times its disk, which is always fast or always slow. One of the two remaining
//! members may die. Messages arrive at once, and time passes in heartbeat intervals.

use super::{Cast, States, builder, view};
use crate::components::System;
use crate::components::steps::Sent;
use chainring_model::chain::{Actor, Message, Timer, View};
use chainring_model::coordinator;
use chainring_model::coordinator::msg::{Heartbeat, Install};
use chainring_model::internal::Rule;
use stateright::{Model, Property};

const REMOVED: usize = 2;
const COORDINATOR: usize = 3;

/// The number of intervals that a slow sync takes at least. A fast one takes fewer than `FAST`.
const SLOW: u32 = 5;
const FAST: u32 = 4;

const OUT: &str = "a replica with a slow disk joins only a chain that lacks copies";
const JOINS: &str = "a removed replica joins if its disk is fast, or it is needed";

pub(super) fn system() -> System {
    System::new(
        "partial-disk",
        "1 removed replica with a fast or a slow disk, 1 coordinator; 1 of 2 members may die",
        SlowDisk::new,
        &[
            ("a removed replica rejoins at once", Rule::DiskChecked, OUT),
            ("a slow replica never rejoins", Rule::NeededJoins, JOINS),
        ],
    )
}

/// Returns the model, with a function that sees each call of a handler.
pub(crate) fn watched(watcher: super::Watcher) -> impl Model<State: std::hash::Hash> {
    SlowDisk(Cast { watcher, ..SlowDisk::new(None).0 })
}

struct SlowDisk(Cast);

#[derive(Clone, Debug, Hash)]
struct World {
    states: States,
    is_slow: bool,
    is_needed: bool,
    /// The number of intervals for which a sync has been running.
    syncing: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Tick,
    EndSync,
    Kill,
}

impl World {
    fn has_joined(&self) -> bool {
        self.states[&COORDINATOR].view().is_some_and(|view| view.learner.is_some())
    }

    fn may_end_sync(&self) -> bool {
        self.syncing.is_some_and(|time| !self.is_slow || time >= SLOW)
    }
}

impl SlowDisk {
    fn new(lacks: Option<Rule>) -> Self {
        let replica = Actor::Replica(builder(2).replica());
        let coordinator = Actor::Coordinator(builder(2).coordinator(Vec::new(), None, 2));
        SlowDisk(Cast::new([(REMOVED, replica), (COORDINATOR, coordinator)], lacks))
    }

    fn send(&self, world: &mut World, sent: Vec<Sent<Message>>) {
        if !self.0.run(&mut world.states, sent, |sent| sent.2 == Message::DiskProbe).is_empty() {
            world.syncing = Some(0);
        }
    }

    fn take(&self, world: &mut World, action: Action) {
        let sent = match action {
            Action::Tick => {
                world.syncing = world.syncing.map(|time| SLOW.min(time + 1));
                self.0.fire(&mut world.states, REMOVED, Timer::Heartbeat)
            }
            Action::EndSync => {
                world.syncing = None;
                self.0.deliver(&mut world.states, (REMOVED, REMOVED, Message::DiskProbe))
            }
            Action::Kill => {
                world.is_needed = true;
                let timer = Timer::Views(coordinator::Timer::Suspect(1.into()));
                self.0.fire(&mut world.states, COORDINATOR, timer)
            }
        };
        self.send(world, sent);
    }

    /// Returns whether the replica is admitted within one interval, after a fast disk's syncs.
    fn joins(&self, mut world: World) -> bool {
        while !world.is_slow && world.may_end_sync() {
            self.take(&mut world, Action::EndSync);
        }
        self.take(&mut world, Action::Tick);
        world.has_joined()
    }
}

impl Model for SlowDisk {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let start = |is_slow| {
            let states = self.0.start(&view(&[0, 1, REMOVED], &[COORDINATOR]));
            let mut world = World { states, is_slow, is_needed: false, syncing: None };
            let heartbeat = coordinator::Msg::Heartbeat(Heartbeat { boot: 1, n: 1, epoch: 1 });
            self.send(&mut world, vec![(0, COORDINATOR, Message::Views(heartbeat))]);
            let view = View { epoch: 2, ..view(&[0, 1], &[COORDINATOR]) };
            let install = Message::Views(coordinator::Msg::Install(Install { view }));
            let installs = [COORDINATOR, REMOVED].map(|dst| (COORDINATOR, dst, install.clone()));
            self.send(&mut world, installs.into());
            world
        };
        [false, true].map(start).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if !world.has_joined() {
            let must_end_sync = !world.is_slow && world.syncing == Some(FAST - 1);
            actions.extend((!must_end_sync).then_some(Action::Tick));
            actions.extend(world.may_end_sync().then_some(Action::EndSync));
            actions.extend((!world.is_needed).then_some(Action::Kill));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        self.take(&mut world, action);
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(OUT, |_, it| !it.has_joined() || !it.is_slow || it.is_needed),
            Property::<Self>::always(JOINS, |model, it| {
                it.is_slow && !it.is_needed || model.joins(it.clone())
            }),
            Property::<Self>::sometimes("a slow replica is admitted", |_, it| {
                it.is_slow && it.has_joined()
            }),
        ]
    }
}
