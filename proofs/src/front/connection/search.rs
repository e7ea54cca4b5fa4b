//! Wraps the pipelining and pub/sub models in one stateright model type.

use super::events::Event;
use super::{Clients, commands, kinds, messages};
use chainring_model::internal::Rules;
use stateright::{Model, Property};

pub(super) struct Searched {
    setup: commands::Setup,
    starts: Vec<World>,
    properties: Vec<Event>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct State {
    world: World,
    /// The events of the last step.
    events: Vec<Event>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
enum World {
    Commands(Box<commands::World>),
    Messages(messages::World),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Commands(commands::Action),
    Messages(messages::Action),
}

impl AsRef<[Event]> for State {
    fn as_ref(&self) -> &[Event] {
        &self.events
    }
}

impl Searched {
    pub(super) fn new(clients: Clients, reaches: &[Event], rules: Rules) -> Self {
        let setup = commands::Setup::new(clients, rules);
        let start = |pipelines: &[&[_]]| World::Commands(Box::new(setup.start(pipelines)));
        let (starts, forbidden) = match clients {
            Clients::Fixed(pipelines) => (vec![start(pipelines)], commands::FORBIDDEN),
            Clients::AnyPipeline => {
                (kinds::pipelines().iter().map(|it| start(&[it])).collect(), commands::FORBIDDEN)
            }
            Clients::Subscriber => {
                (vec![World::Messages(messages::World::new(rules))], messages::FORBIDDEN)
            }
        };
        Searched { setup, starts, properties: [forbidden, reaches].concat() }
    }
}

impl Model for Searched {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        self.starts.iter().map(|world| State { world: world.clone(), events: Vec::new() }).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        match &state.world {
            World::Commands(it) => {
                actions.extend(it.actions(&self.setup).into_iter().map(Action::Commands))
            }
            World::Messages(it) => actions.extend(it.actions().map(Action::Messages)),
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut world = state.world.clone();
        let events = match (&mut world, action) {
            (World::Commands(world), Action::Commands(action)) => world.step(&self.setup, action),
            (World::Messages(world), Action::Messages(action)) => world.step(action),
            _ => return None,
        };
        Some(State { world, events })
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Commands(action) => action.to_string(),
            Action::Messages(action) => action.text().into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.properties.iter().map(|event| event.property()).collect()
    }
}
