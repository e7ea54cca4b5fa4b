//! RIFL (Lee et al., SOSP '15), section 3: identities of operations are never used again.

use crate::claim::Claim;
use crate::ring::world::{RingModel, State};
use stateright::Property;

/// Checks that a gateway never reuses an incarnation number.
pub fn incarnations_grow() -> Property<RingModel> {
    Claim::IncarnationsGrow.always(|_, state: &State| state.system.history.starts_grow())
}
