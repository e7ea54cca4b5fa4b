//! Deadlock freedom: the system never gets stuck while a client still has work to do.

use crate::claim::Claim;
use crate::ring::world::{ProofActor, System};
use crate::ring::world::{RingModel, State};
use crate::ring::world::{finished, pending};
use stateright::Property;

/// Checks that in each state without successors every client has finished, or an operation has run
/// out of attempts.
///
/// stateright evaluates `eventually` only in terminal states, so this is not a liveness check.
pub fn finish() -> Property<RingModel> {
    Claim::NoDeadEnd.eventually(|model: &RingModel, state: &State| {
        finished(model, state) || gave_up(model, &state.system)
    })
}

/// Returns whether some operation has run out of attempts.
fn gave_up(model: &RingModel, system: &System) -> bool {
    let mut pending = pending(system);
    pending.any(|(id, pending)| match &model.actors()[usize::from(id.gateway)] {
        ProofActor::Gateway(gateway) => gateway.is_given_up(pending),
        _ => false,
    })
}
