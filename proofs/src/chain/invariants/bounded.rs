//! A replica's uncommitted log must stay bounded, because memory and disk are finite.

use crate::chain::access::{World, members};
use crate::claim::Claim;
use chainring_model::chain::Actor;
use stateright::Property;

/// Checks that no replica has more uncommitted log entries than its configured maximum.
pub fn bounded<W: World>() -> Property<W> {
    Claim::Bounded.always(|world, state| {
        members(W::system(state)).iter().all(|member| {
            match &world.actors()[usize::from(member.id)] {
                Actor::Replica(replica) => member.log.len() <= replica.window_bound(),
                _ => true,
            }
        })
    })
}
