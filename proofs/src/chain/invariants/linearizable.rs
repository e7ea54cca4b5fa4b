//! Herlihy & Wing, "Linearizability: A Correctness Condition for Concurrent Objects", TOPLAS 1990.

use crate::chain::access::{SystemAccess, World};
use crate::claim::Claim;
use stateright::Property;

/// Checks that some order of the operations explains every reply, with each taking effect between
/// its invocation and its return. An operation with an unknown outcome may take effect later or
/// never.
pub fn linearizable<W: World>() -> Property<W> {
    Claim::Linearizable.always(|_, state| W::system(state).history().is_linearizable())
}
