//! Papadimitriou, "The Serializability of Concurrent Database Updates", JACM 1979.

use crate::chain::access::{SystemAccess, World};
use crate::claim::of_batches::SERIALIZABLE;
use stateright::Property;

/// Checks that some order of the batches explains every reply, with each batch taking effect
/// between its invocation and its return, and its commands in order. The model's two keys count as
/// one object.
pub fn serializable<W: World>() -> Property<W> {
    Property::always(SERIALIZABLE, |_, state| W::system(state).history().is_linearizable())
}
