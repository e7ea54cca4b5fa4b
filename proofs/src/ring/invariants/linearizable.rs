//! Herlihy & Wing, "Linearizability", TOPLAS 1990.

use crate::claim::Claim;
use crate::ring::world::{RingModel, State};
use stateright::Property;

/// Checks that some order of the operations explains what every client saw.
pub fn linearizable() -> Property<RingModel> {
    Claim::Linearizable.always(|_, state: &State| state.system.history.is_linearizable())
}
