//! The reachability properties of the `front-*` models, which keep them from passing vacuously.

use super::world::{FrontModel, State, connections, finished};
use chainring_model::front::Exchange;
use chainring_model::kv::Outcome;
use stateright::Property;

/// A reachability goal: a condition that some execution of a model must reach.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Reached {
    /// Every command is answered.
    Answered,
    /// Two commands of one connection are carried out at the same time.
    SideBySide,
    /// A `SET … GET` retries after losing a race with another write.
    Repeated,
    /// A client is told that the outcome of its command is unknown.
    Unknown,
}

impl Reached {
    /// Returns the property's name.
    pub fn name(self) -> &'static str {
        match self {
            Reached::Answered => "every command is answered",
            Reached::SideBySide => "two commands of a connection are under way",
            Reached::Repeated => "an exchange begins again",
            Reached::Unknown => "the outcome of a command is unknown",
        }
    }

    /// Returns the `sometimes` property for this reachability goal.
    pub fn property(self) -> Property<FrontModel> {
        let holds: fn(&FrontModel, &State) -> bool = match self {
            Reached::Answered => |_, state| finished(state),
            Reached::SideBySide => {
                |_, state| connections(&state.system).any(|(_, it)| it.running.len() > 1)
            }
            Reached::Repeated => |_, state| {
                let mut running =
                    connections(&state.system).flat_map(|(_, it)| it.running.values());
                running.any(|(count, last)| *count > 1 && *last == Exchange::FIRST)
            },
            Reached::Unknown => |_, state| {
                let mut answers =
                    connections(&state.system).flat_map(|(_, it)| it.answers.values());
                answers.any(|(_, outcome)| *outcome == Outcome::Unknown)
            },
        };
        Property::sometimes(self.name(), holds)
    }
}
