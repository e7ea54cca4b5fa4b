//! RIFL (Lee et al., SOSP '15), section 3: identities of operations are never used again.

use crate::claim::Claim;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that a gateway never reuses an incarnation number.
pub fn incarnations_grow<W: AnyModel>() -> Property<W> {
    Claim::IncarnationsGrow.always(|_, state: &W::State| state.system.history.starts_grow())
}
