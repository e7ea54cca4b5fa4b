//! Durability, as for the chain (van Renesse & Schneider, OSDI '04, section 3.2): a write is
//! acknowledged only once every quorum would find it.

use super::{content_verdicts, newest_view, quorums};
use crate::claim::Claim;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use stateright::Property;
use std::collections::BTreeSet;

/// Checks that reading any quorum of the newest stable view finds every acknowledged write.
pub fn held<W: AnyModel, const RECENT: usize>() -> Property<W> {
    Claim::Held.always(|_, state: &W::State| content_verdicts(&state.system, RECENT).held)
}

/// Returns whether, for every quorum of the newest stable view, the register with the highest
/// ballot lists each acknowledged write among its recent operations, unless the record may have
/// been evicted or purged.
pub fn is_held(system: &impl Access, recent: usize) -> bool {
    let nodes = system.nodes();
    let Some(view) = newest_view(&nodes) else { return true };
    if !view.is_stable() || system.history().acknowledged().is_empty() {
        return true;
    }
    let keys: BTreeSet<_> = nodes.iter().flat_map(|node| node.registers.keys()).collect();
    let mut effective = system.history().acknowledged().iter();
    effective.all(|id| {
        nodes.iter().any(|node| node.floors.version > 0)
            || keys.iter().any(|key| {
                quorums(&view.new, key).iter().all(|quorum| {
                    let members = nodes.iter().filter(|node| quorum.contains(&node.id));
                    let highest = members
                        .map(|node| node.register(key))
                        .max_by_key(|register| (register.accepted, register.content.version));
                    highest.is_some_and(|register| {
                        register.content.outcome(id).is_some()
                            || register.content.recent.len() >= recent
                    })
                })
            })
    })
}
