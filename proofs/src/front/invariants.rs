//! The safety properties of the `front-*` models.
//!
//! | property | says |
//! |---|---|
//! | linearizable | some order of the commands explains all replies; `SET … GET` is atomic |
//! | in the order sent | a connection's commands on one key take effect in order, except those with an unknown outcome |
//! | no dead end | in a terminal state, every command is answered |

use super::world::{FrontModel, State, finished};
use crate::claim::Claim;
use stateright::Property;

/// Returns the properties that all `front-*` models check.
pub fn of_front_doors() -> Vec<Property<FrontModel>> {
    vec![
        Claim::Linearizable
            .always(|_: &FrontModel, state: &State| state.system.history.is_linearizable()),
        Claim::InOrderSent
            .always(|_: &FrontModel, state: &State| !state.system.history.is_overtaken),
        Claim::NoDeadEnd.eventually(|_: &FrontModel, state: &State| finished(state)),
    ]
}
