//! A purge turns a tombstone into a vote that the key is absent, so the delete must be chosen.

use super::contents;
use crate::ring::world::{RingModel, State, SystemAccess};
use stateright::Property;

/// The property's name.
pub const PURGED_IS_CHOSEN: &str = "purged is chosen";

/// Checks that every ballot above a purged tombstone builds on the delete. Applies to one-key
/// systems, since only there do a node's floors identify the purged tombstone.
pub fn purged_is_chosen<const RECENT: usize>() -> Property<RingModel> {
    Property::always(PURGED_IS_CHOSEN, |_, state: &State| is_purged_chosen(&state.system, RECENT))
}

/// Returns whether every content above a node's ballot floor is the tombstone or a later version.
pub fn is_purged_chosen(system: &impl SystemAccess, recent: usize) -> bool {
    let nodes = system.nodes();
    nodes.iter().all(|node| {
        let Some(deleted) = node.floors.version.checked_sub(recent as u64) else { return true };
        contents(system, &nodes, |_, ballot, content| {
            ballot <= node.floors.ballot
                || content.version > deleted
                || content.version == deleted && content.value.is_none()
        })
    })
}
