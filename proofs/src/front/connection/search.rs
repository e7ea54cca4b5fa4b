//! Wraps the pipelining and pub/sub models in one stateright model type.

use super::events::Event;
use super::{commands, messages};
use chainring_model::front::rules::Rules;
use stateright::{Model, Property};

pub(super) struct Searched {
    setup: commands::Setup,
    start: World,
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
    pub(super) fn new(clients: commands::Pipelines, reaches: &[Event], rules: Rules) -> Self {
        let setup = commands::Setup::new(clients, rules);
        let (start, forbidden) = match clients {
            [] => (World::Messages(messages::World::new(rules)), messages::FORBIDDEN),
            _ => (World::Commands(Box::new(setup.start())), commands::FORBIDDEN),
        };
        Searched { setup, start, properties: [forbidden, reaches].concat() }
    }
}

impl Model for Searched {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { world: self.start.clone(), events: Vec::new() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        match &state.world {
            World::Commands(it) => actions.extend(it.actions().into_iter().map(Action::Commands)),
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
