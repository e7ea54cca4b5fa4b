//! Papadimitriou, "The Serializability of Concurrent Database Updates", JACM 1979.

use crate::chain::world::{Sight, World};
use crate::claim::of_batches::SERIALIZABLE;
use stateright::Property;

/// Some order of the batches, in which each takes effect between its invocation and its return,
/// with its commands in the order sent, explains every reply. Both keys are one object.
pub fn serializable<W: World>() -> Property<W> {
    Property::always(SERIALIZABLE, |_, state| W::system(state).history().is_linearizable())
}
