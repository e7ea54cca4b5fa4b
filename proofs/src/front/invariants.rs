//! The safety properties of the `front-*` models.
//!
//! | property | says |
//! |---|---|
//! | linearizable | some order of the commands explains what every client saw; an exchange is one |
//! | in the order sent | the commands of a connection on one key take effect in the order in which they were sent, but for those answered as unknown |
//! | no dead end | where nothing can happen any more, every command is answered |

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
