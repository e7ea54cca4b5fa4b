//! The guarantee of `SCAN`, `KEYS` and `DBSIZE`: see `docs/guarantees.md`, "Listing and flushing".

use crate::claim::Claim;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that a key listing acts as a separate existence check of each key, and reflects all
/// writes acknowledged before it began. *Linearizable* checks that later replies are consistent
/// with it.
pub fn listings_current<W: AnyModel>() -> Property<W> {
    Claim::ListingsCurrent.always(|_, state: &W::State| state.system.history.are_listings_current())
}
