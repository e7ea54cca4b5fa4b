//! *Update Propagation Invariant*: van Renesse & Schneider, OSDI '04, section 3.

use crate::chain::access::{World, believed, chain};
use crate::claim::Claim;
use stateright::Property;

/// Checks that neighbours in the same term have equal uncommitted entries, as far as both logs are
/// known to match the head's. Entries from an earlier term may differ until the head resends them.
/// `agreement` covers committed entries.
pub fn update_propagation<W: World>() -> Property<W> {
    Claim::UpdatePropagation.always(|_, state| {
        let system = W::system(state);
        chain(system).windows(2).all(|pair| {
            let [predecessor, successor] = [&pair[0], &pair[1]].map(|it| believed(system, it.id));
            let Some((predecessor, successor)) = predecessor.zip(successor) else { return true };
            if predecessor.progress.term != successor.progress.term {
                return true;
            }
            let committed = predecessor.committed.max(successor.committed);
            let said = predecessor.progress.said.min(successor.progress.said);
            (committed + 1..=said)
                .all(|index| predecessor.window.get(index) == successor.window.get(index))
        })
    })
}
