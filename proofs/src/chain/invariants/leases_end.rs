//! Gray & Cheriton, "Leases", SOSP '89: what a lease covers changes only after the lease has ended.

use crate::chain::access::{World, replicas, views};
use crate::claim::Claim;
use stateright::Property;

/// Checks that a lease holder is in every decided view that any actor has saved, from its own
/// installed view onwards. Reads rely on no other property of leases.
///
/// Applies only to models that begin by starting their actors. In a state taken from a real
/// cluster, a paused process may not have noticed yet that its lease expired.
pub fn leases_end<W: World>() -> Property<W> {
    Claim::LeasesEnd.always(|_, state| {
        let system = W::system(state);
        let views = views(system);
        replicas(system).filter(|(_, replica)| replica.lease.is_live()).all(|(id, replica)| {
            let mut later = views.iter().filter(|view| view.epoch >= replica.view.epoch);
            later.all(|view| view.chain.contains(&id))
        })
    })
}
