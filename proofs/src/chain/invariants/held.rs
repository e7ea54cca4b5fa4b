//! Durability, van Renesse & Schneider, OSDI '04, section 3.2: replies are only sent for what every
//! member has.

use crate::chain::access::{SystemAccess, World, chain};
use crate::claim::Claim;
use stateright::Property;

/// Checks that every member of the newest chain has applied or logged every acknowledged update.
pub fn held<W: World>() -> Property<W> {
    Claim::Held.always(|_, state| {
        let system = W::system(state);
        let chain = chain(system);
        system
            .history()
            .acknowledged()
            .iter()
            .all(|id| chain.iter().all(|member| member.has_applied(id) || member.has_logged(id)))
    })
}
