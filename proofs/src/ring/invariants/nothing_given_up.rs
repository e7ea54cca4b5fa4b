//! A majority decides each view (Lamport, "Paxos Made Simple"), including one that force-removes
//! nodes.

use crate::claim::Claim;
use crate::ring::world::access::AnyModel;
use crate::ring::world::{Access, decided};
use stateright::Property;

/// Checks that no saved view force-removes a node, in models where only a minority of coordinators
/// are configured to force-remove nodes.
pub fn nothing_given_up<W: AnyModel>() -> Property<W> {
    Claim::NothingGivenUp.always(|_, state: &W::State| {
        let mut stores = state.system.actor_storages.iter().flatten();
        let decided_none = stores.all(|store| decided(store).is_none_or(|it| it.lost.is_empty()));
        decided_none && state.system.nodes().iter().all(|node| node.view.lost.is_empty())
    })
}
