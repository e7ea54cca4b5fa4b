//! Deadlock freedom: the system never gets stuck while a client still has work to do.

use crate::claim::Claim;
use crate::ring::actor::NodeActor;
use crate::ring::world::Access;
use crate::ring::world::access::{AnyActor, AnyModel, finished, pending};
use stateright::Property;

/// Checks that in each state without successors every client has finished, or an operation has run
/// out of attempts.
///
/// stateright evaluates `eventually` only in terminal states, so this is not a liveness check.
pub fn finish<W: AnyModel>() -> Property<W> {
    Claim::NoDeadEnd.eventually(|model: &W, state: &W::State| {
        finished(model, state) || gave_up(model.all_actors(), &state.system)
    })
}

/// Returns whether some operation has run out of attempts.
fn gave_up(actors: &[impl AnyActor], system: &impl Access) -> bool {
    let mut pending = pending(system);
    pending.any(|(id, pending)| match &*actors[usize::from(id.gateway)].role() {
        NodeActor::Gateway(gateway) => gateway.is_given_up(pending),
        _ => false,
    })
}
