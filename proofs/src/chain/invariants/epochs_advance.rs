//! van Renesse & Guerraoui, "Replication Techniques for Availability" (2010), section 5: a
//! superseded configuration never becomes active again.

use crate::chain::access::{SystemAccess, World};
use crate::claim::Claim;
use stateright::Property;

/// Checks that no replica or coordinator returns to an older view, even after a crash.
pub fn epochs_advance<W: World>() -> Property<W> {
    Claim::EpochsAdvance.always(|_, state| W::system(state).history().decisions().advance())
}
