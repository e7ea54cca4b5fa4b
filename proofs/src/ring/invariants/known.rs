//! RIFL (Lee et al., SOSP '15): a retry is answered from the recorded outcome, for as long as the
//! register keeps it.

use crate::claim::Claim;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that no client gets an unknown outcome. Applies to models whose registers record enough
/// recent operations to recognize every retry.
pub fn known<W: AnyModel>() -> Property<W> {
    Claim::UnknownWhenItMustBe
        .always(|_, state: &W::State| state.system.history.unknown().is_empty())
}
