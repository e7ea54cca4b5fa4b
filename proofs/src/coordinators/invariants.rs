//! The safety properties of the coordinators' consensus on views.
//!
//! | property | source |
//! |---|---|
//! | [`one_view`] | Lamport, "Paxos Made Simple" (2001) |
//! | [`epochs_advance`] | van Renesse & Guerraoui, "Replication Techniques for Availability" (2010), section 5 |
//! | [`durable`] | Lamport, "Paxos Made Simple", section 2.5: acceptors answer from stable storage |

use super::world::{CoordinatorsModel, ProofActor, State, Votes};
use crate::checker::memo::Remembered;
use crate::checker::state::Mind;
use crate::claim::Claim;
use stateright::Property;

/// Returns the safety properties of the coordinators.
pub fn of_coordinators() -> Vec<Property<CoordinatorsModel>> {
    vec![one_view(), epochs_advance(), durable()]
}

/// Checks that one view is decided per epoch, which is one instance of Paxos (Lamport, "Paxos Made
/// Simple", 2001).
pub fn one_view() -> Property<CoordinatorsModel> {
    Claim::OneView.always(|_, state: &State| state.system.history.are_unique())
}

/// Checks that no coordinator returns to an older view, even after a crash.
pub fn epochs_advance() -> Property<CoordinatorsModel> {
    Claim::EpochsAdvance.always(|_, state: &State| state.system.history.advance())
}

/// Checks that each coordinator's promise and vote match its saved store.
pub fn durable() -> Property<CoordinatorsModel> {
    Claim::Durable.always(|_, state: &State| {
        state.system.minds().all(|mind| state.is_mid_step(mind.0) || IS_DURABLE.of(mind))
    })
}

static IS_DURABLE: Remembered<Mind<ProofActor>, bool> = Remembered::new(|(_, state, saved)| {
    let Some(state) = &*state else { return true };
    let vote = match state.store.get_vote() {
        Some((promised, accepted)) => (Some(promised), accepted),
        None => (None, None),
    };
    saved.as_deref() == Some(&state.store) && vote == (state.promised, state.accepted.clone())
});
