//! Herlihy & Wing, "Linearizability", TOPLAS 1990.

use crate::claim::Claim;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that some order of the operations explains what every client saw.
pub fn linearizable<W: AnyModel>() -> Property<W> {
    Claim::Linearizable.always(|_, state: &W::State| state.system.history.is_linearizable())
}
