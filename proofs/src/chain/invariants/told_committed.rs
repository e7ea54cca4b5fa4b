//! A message that was delivered cannot be taken back.

use crate::chain::world::{Sight, World, chain};
use crate::claim::of_batches::TOLD_COMMITTED;
use stateright::Property;

/// Each entry that a listener was told of is in the table or the log of every member, on its disk.
/// All listeners are told the same entry for an index, and each by ascending indexes.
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
