//! A commit notification cannot be retracted, so listeners must be notified only of committed
//! entries.

use crate::chain::access::{SystemAccess, World, chain};
use crate::claim::of_batches::TOLD_COMMITTED;
use stateright::Property;

/// Checks that each entry announced to a commit listener is on every member's disk, applied or in
/// the log. All listeners must get the same entry for an index, in ascending order.
pub fn told_committed<W: World>() -> Property<W> {
    Property::always(TOLD_COMMITTED, |_, state| {
        let system = W::system(state);
        let (told, chain) = (system.history().deliveries(), chain(system));
        !told.is_disordered
            && told.entries.iter().all(|(index, entry)| {
                chain.iter().all(|it| it.has_applied(&entry.id) || it.log.get(index) == Some(entry))
            })
    })
}
