//! Rystsov, "CASPaxos", arXiv 1802.07000, on how records are deleted.

use crate::claim::Claim;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use chainring_model::ring::Ballot;
use stateright::Property;

/// Checks that a purge never resurrects a value: no node holds the model's one key at a ballot
/// below that of a purged tombstone.
pub fn gone_for_good<W: AnyModel>() -> Property<W> {
    Claim::GoneForGood.always(|_, state: &W::State| is_gone_for_good(&state.system))
}

/// Returns whether every accepted ballot is at least the highest ballot of any purged tombstone.
pub fn is_gone_for_good(system: &impl Access) -> bool {
    let nodes = system.nodes();
    let floor = nodes.iter().map(|node| node.floors.ballot).max().unwrap_or_default();
    let mut registers = nodes.iter().flat_map(|node| node.registers.values());
    registers.all(|it| it.accepted == Ballot::default() || it.accepted >= floor)
}
