//! van Renesse & Guerraoui, "Replication Techniques for Availability" (2010), section 5: a
//! superseded configuration never becomes active again.

use crate::claim::Claim;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that no node or coordinator returns to an older view, even after a crash.
pub fn epochs_advance<W: AnyModel>() -> Property<W> {
    Claim::EpochsAdvance.always(|_, state: &W::State| state.system.history.decisions().advance())
}
