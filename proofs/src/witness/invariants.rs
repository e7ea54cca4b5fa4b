//! The safety properties of the rollback detector.
//!
//! | property | says |
//! |---|---|
//! | older copies do not serve | a node does not serve with a peer that has seen more of its disk than it now has |
//! | what was seen stays seen | a peer's record of a disk's progress never goes backwards |
//! | only older copies are refused | a node is refused only if its disk was rolled back |
//! | durable | a detector's memory matches its saved state |

use super::world::{State, WitnessModel, first, serves};
use crate::claim::Claim;
use chainring_model::witness::Verdict;
use stateright::Property;

/// Returns the rollback detector's safety properties. If the detector does not wait for
/// unresponsive peers (`impatient`), a rolled-back node may serve, but must ignore the peers that
/// have seen records that it has lost.
pub fn of_witnesses(impatient: bool) -> Vec<Property<WitnessModel>> {
    let first =
        if impatient { rolled_back_node_ignores_peer() } else { older_copies_do_not_serve() };
    vec![first, seen_stays_seen(), only_older_copies_are_refused(), durable()]
}

/// Checks that a node ignores at least one peer if it has lost records that a peer has seen. With
/// two nodes, the ignored peer must be the one that saw the records.
fn rolled_back_node_ignores_peer() -> Property<WitnessModel> {
    Claim::OlderCopiesDoNotServe.always(|model: &WitnessModel, state: &State| {
        let (seen, witness) = (&state.system.history.at_start, &model.actors()[0].witness);
        first(state)
            .is_none_or(|node| !node.disk.lacks(seen) || !witness.ignored(&node.witness).is_empty())
    })
}

/// Checks that a node serves only if its disk has every record that peers had seen when the node
/// started.
pub fn older_copies_do_not_serve() -> Property<WitnessModel> {
    Claim::OlderCopiesDoNotServe.always(|_, state: &State| {
        let seen = &state.system.history.at_start;
        first(state).is_none_or(|node| !serves(node) || !node.disk.lacks(seen))
    })
}

/// Checks that a rolled-back node cannot make a peer forget records that the peer has seen on the
/// node's disk.
pub fn seen_stays_seen() -> Property<WitnessModel> {
    Claim::SeenStaysSeen.always(|_, state: &State| !state.system.history.is_forgotten)
}

/// Checks that a node is barred from serving only if its disk was rolled back.
pub fn only_older_copies_are_refused() -> Property<WitnessModel> {
    Claim::OnlyOlderCopiesAreRefused.always(|_, state: &State| {
        state.system.up().all(|(_, node)| {
            node.disk.went_back || !matches!(node.witness.verdict, Verdict::WentBack { .. })
        })
    })
}

/// Checks that each detector's memory matches its saved state.
pub fn durable() -> Property<WitnessModel> {
    Claim::Durable.always(|_, state: &State| {
        let mut whole = state.system.up().filter(|(id, _)| !state.is_mid_step(*id));
        whole.all(|(id, node)| {
            let saved = state.system.actor_storages[usize::from(id)];
            saved.is_some_and(|saved| saved.memory == node.witness.memory)
        })
    })
}
