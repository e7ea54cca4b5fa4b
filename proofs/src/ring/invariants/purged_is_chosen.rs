//! After purging a tombstone, a node in effect votes that the key is absent. So the delete must be
//! chosen, in the Paxos sense, before the purge.

use super::contents;
use crate::claim::PURGED_IS_CHOSEN;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use stateright::Property;

/// Checks that every ballot above a purged tombstone builds on the delete. Applies to one-key
/// systems, since a node records only the highest ballot and version purged across all keys.
pub fn purged_is_chosen<W: AnyModel, const RECENT: usize>() -> Property<W> {
    Property::always(PURGED_IS_CHOSEN, |_, state: &W::State| {
        is_purged_chosen(&state.system, RECENT)
    })
}

/// Returns whether every value with a ballot above a node's highest purged ballot is the purged
/// tombstone or a later version.
pub fn is_purged_chosen(system: &impl Access, recent: usize) -> bool {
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
