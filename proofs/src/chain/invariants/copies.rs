//! An acknowledged update is on the configured number of disks.
//!
//! Disks of members that are down count. Those of removed nodes do not, since such nodes resync or
//! never return. [`held`](super::held()) checks that every member has an update; this checks that
//! there are enough members. Models that lose disks permanently omit it.

use crate::chain::access::{SystemAccess, World, chain, newest};
use crate::claim::Claim;
use chainring_model::chain::Actor;
use stateright::Property;

/// Checks that enough members of the newest chain have applied or logged each acknowledged update.
/// "Enough" is the configured number of copies, or fewer if an operator allowed that in the view.
/// The operator's exception ends when the chain grows again, which is tracked independently by
/// [`Decisions::regrow`](crate::history::Decisions::regrow).
pub fn copies<W: World>() -> Property<W> {
    Claim::Copies.always(|world, state| {
        let system = W::system(state);
        let Some(newest) = newest(system) else { return true };
        let kept = world.actors().iter().find_map(|actor| match actor {
            Actor::Replica(replica) => Some(replica.copies_bound()),
            _ => None,
        });
        let (kept, regrown) = (kept.unwrap_or(1), system.history().decisions().regrown());
        let enough = newest.enough(kept).max(kept.min(regrown));
        let chain = chain(system);
        system.history().acknowledged().iter().all(|id| {
            let mut holders = 0;
            for member in chain.iter() {
                holders += usize::from(member.has_applied(id) || member.has_logged(id));
            }
            holders >= enough
        })
    })
}
