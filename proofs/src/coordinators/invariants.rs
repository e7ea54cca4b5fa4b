//! What must hold of coordinators by themselves: of one instance of consensus, one view is decided.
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

/// Every property of coordinators by themselves.
pub fn of_coordinators() -> Vec<Property<CoordinatorsModel>> {
    vec![one_view(), epochs_advance(), durable()]
}

/// Lamport, "Paxos Made Simple" (2001): of one instance, one value is chosen; an epoch is an
/// instance.
pub fn one_view() -> Property<CoordinatorsModel> {
    Claim::OneView.always(|_, state: &State| state.system.history.are_unique())
}

/// No coordinator goes back to an older view, also not by a crash.
pub fn epochs_advance() -> Property<CoordinatorsModel> {
    Claim::EpochsAdvance.always(|_, state: &State| state.system.history.advance())
}

/// What a coordinator promised, and what it voted for, is what it has saved.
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
