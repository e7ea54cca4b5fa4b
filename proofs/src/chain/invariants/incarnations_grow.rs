//! RIFL, SOSP '15, section 3: an identifier is never assigned to two operations.

use crate::chain::access::{SystemAccess, World};
use crate::claim::Claim;
use stateright::Property;

/// Checks that a gateway announces a higher incarnation number each time it starts, so that no two
/// operations share an id.
pub fn incarnations_grow<W: World>() -> Property<W> {
    Claim::IncarnationsGrow.always(|_, state| W::system(state).history().starts_grow())
}
