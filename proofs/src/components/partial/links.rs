//! One of three coordinators loses its links to some of five members, and members die. Pings are
//! answered before the coordinator proposes a view.

use super::{Cast, States, builder, view};
use crate::components::System;
use crate::components::steps::Sent;
use chainring_model::chain::{Actor, ActorState, Message, Timer};
use chainring_model::coordinator::{self, msg::Heartbeat, msg::Lease};
use chainring_model::internal::Rule;
use stateright::actor::Id;
use stateright::{Model, Property};

const MEMBERS: [usize; 5] = [0, 1, 2, 3, 4];
const COORDINATORS: [usize; 3] = [5, 6, 7];

/// The coordinator whose links fail. Member 0 is on its node, and member 1 stays sound.
const FIRST: usize = COORDINATORS[0];

/// The number of timeouts after which a dead member must be suspected.
const TIMEOUTS: usize = 3;

const ONE: &str = "a coordinator suspects at most one member behind a cut link";
const DEAD: &str = "a dead member is suspected within three timeouts";

pub(super) fn system() -> System {
    System::new(
        "partial-links",
        "5 replicas, 3 coordinators; links from 1 coordinator to 3 members are cut, 1 may be lossy \
         instead, and those members may die",
        Links::new,
        &[("a coordinator trusts only its own links", Rule::LinksTested, ONE)],
    )
}

/// Returns the model, with a function that sees each call of a handler.
pub(crate) fn watched(watcher: super::Watcher) -> impl Model<State: std::hash::Hash> {
    Links(Cast { watcher, ..Links::new(None).0 })
}

struct Links(Cast);

#[derive(Clone, Debug, Hash)]
struct World {
    /// A dead member has no state.
    states: States,
    /// Whether the first coordinator's link to each member has failed.
    has_failed: [bool; MEMBERS.len()],
    /// Whether it has failed by a cut.
    is_cut: [bool; MEMBERS.len()],
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Cut(usize),
    /// A few heartbeats arrive after gaps, and then nothing does.
    Lose(usize),
    Kill(usize),
    Timeout(usize),
}

impl World {
    fn suspects(&self, member: usize) -> bool {
        let ActorState::Coordinator(state, _) = &self.states[&FIRST] else { return false };
        state.suspects.contains(&Id::from(member))
    }

    fn is_alive(&self, member: usize) -> bool {
        self.states.contains_key(&member)
    }
}

fn heartbeat(member: usize, n: u64) -> Sent<Message> {
    (member, FIRST, Message::Views(coordinator::Msg::Heartbeat(Heartbeat { boot: 1, n, epoch: 1 })))
}

impl Links {
    fn new(lacks: Option<Rule>) -> Self {
        let replicas = MEMBERS.map(|id| (id, Actor::Replica(builder(2).replica())));
        let coordinators = COORDINATORS.map(|id| {
            let beside = Some(Id::from(id - FIRST));
            (id, Actor::Coordinator(builder(2).coordinator(Vec::new(), beside, 2)))
        });
        Links(Cast::new(replicas.into_iter().chain(coordinators), lacks))
    }

    fn time_out(&self, world: &mut World, member: usize) {
        let timer = Timer::Views(coordinator::Timer::Suspect(member.into()));
        let pings = self.0.fire(&mut world.states, FIRST, timer);
        self.0.run(&mut world.states, pings, |sent| (sent.0, sent.1) == (FIRST, member));
    }
}

impl Model for Links {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let mut states = self.0.start(&view(&MEMBERS, &COORDINATORS));
        let grant = Message::Views(coordinator::Msg::Lease(Lease { boot: 1, n: 1 }));
        for member in MEMBERS {
            let grants = COORDINATORS.map(|src| (src, member, grant.clone()));
            self.0.run(&mut states, grants.into(), |_| false);
            self.0.deliver(&mut states, heartbeat(member, 1));
        }
        vec![World { states, has_failed: Default::default(), is_cut: Default::default() }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for member in MEMBERS.into_iter().skip(2) {
            if !world.has_failed[member] {
                actions.push(Action::Cut(member));
                actions.extend((member == 2).then_some(Action::Lose(member)));
            } else if !world.suspects(member) {
                actions.push(Action::Timeout(member));
            }
            actions.push(Action::Kill(member));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Cut(member) => {
                world.has_failed[member] = true;
                world.is_cut[member] = true;
            }
            Action::Lose(member) => {
                world.has_failed[member] = true;
                for n in [6, 11, 16] {
                    self.0.deliver(&mut world.states, heartbeat(member, n));
                }
            }
            Action::Kill(member) => {
                world.has_failed[member] = true;
                world.states.remove(&member)?;
            }
            Action::Timeout(member) => self.time_out(&mut world, member),
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(ONE, |_, it| {
                let cut = MEMBERS.into_iter().filter(|id| it.is_cut[*id] && it.is_alive(*id));
                cut.filter(|id| it.suspects(*id)).count() <= 1
            }),
            Property::<Self>::always(DEAD, |model, it| {
                MEMBERS.into_iter().filter(|id| !it.is_alive(*id)).all(|dead| {
                    let mut later = it.clone();
                    (0..TIMEOUTS).for_each(|_| model.time_out(&mut later, dead));
                    later.suspects(dead)
                })
            }),
            Property::<Self>::sometimes("a member behind one cut link is suspected", |_, it| {
                MEMBERS.iter().any(|id| it.is_cut[*id] && it.is_alive(*id) && it.suspects(*id))
            }),
            Property::<Self>::sometimes("a coordinator ignores its own member", |model, it| {
                model.0.deliver(&mut it.states.clone(), heartbeat(0, 2)).is_empty()
            }),
        ]
    }
}
