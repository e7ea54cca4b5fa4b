//! A purge turns a tombstone into a vote that the key is absent, so the delete must be chosen.

use super::contents;
use crate::ring::world::{RingModel, Sight, State};
use stateright::Property;

/// The property's name.
pub const PURGED_IS_CHOSEN: &str = "purged is chosen";

/// Every ballot above a purged tombstone builds on the delete. This is for systems of one key: only
/// there do the floors tell which tombstone a node has purged.
pub fn purged_is_chosen<const RECENT: usize>() -> Property<RingModel> {
    Property::always(PURGED_IS_CHOSEN, |_, state: &State| is_purged_chosen(&state.system, RECENT))
}

/// Whether every content above a node's floor of ballots is the tombstone, or has a later version.
pub fn is_purged_chosen(system: &impl Sight, recent: usize) -> bool {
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
