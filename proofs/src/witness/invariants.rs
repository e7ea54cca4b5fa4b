//! What must hold of witnesses.
//!
//! | property | says |
//! |---|---|
//! | older copies do not serve | a node does not serve together with another one that had saved more of its disk than there is |
//! | what was seen stays seen | a witness gives up no mark for one that lacks something of it |
//! | only older copies are refused | a node is refused only if its disk went back |
//! | durable | what a witness goes by is what it has saved |

use super::world::{State, WitnessModel, first, serves};
use crate::claim::Claim;
use chainring_model::witness::Verdict;
use stateright::Property;

/// Every property of witnesses. Those that do not wait for silent ones may let an older copy serve,
/// but not listen to a node that knows better.
pub fn of_witnesses(impatient: bool) -> Vec<Property<WitnessModel>> {
    let first = if impatient { older_copies_hear_nobody() } else { older_copies_do_not_serve() };
    vec![first, seen_stays_seen(), only_older_copies_are_refused(), durable()]
}

/// A node that lacks what another one had saved of its disk ignores some node. (Of two nodes, that
/// is the one.)
fn older_copies_hear_nobody() -> Property<WitnessModel> {
    Claim::OlderCopiesDoNotServe.always(|model: &WitnessModel, state: &State| {
        let (seen, witness) = (&state.system.history.at_start, &model.actors()[0].witness);
        first(state)
            .is_none_or(|node| !node.disk.lacks(seen) || !witness.ignored(&node.witness).is_empty())
    })
}

/// What another node had saved of a disk when its node started is there, or the node does not
/// serve.
pub fn older_copies_do_not_serve() -> Property<WitnessModel> {
    Claim::OlderCopiesDoNotServe.always(|_, state: &State| {
        let seen = &state.system.history.at_start;
        first(state).is_none_or(|node| !serves(node) || !node.disk.lacks(seen))
    })
}

/// A disk talks no witness out of what it has seen.
pub fn seen_stays_seen() -> Property<WitnessModel> {
    Claim::SeenStaysSeen.always(|_, state: &State| !state.system.history.is_forgotten)
}

/// A node whose disk kept what was synced is never refused.
pub fn only_older_copies_are_refused() -> Property<WitnessModel> {
    Claim::OnlyOlderCopiesAreRefused.always(|_, state: &State| {
        state.system.up().all(|(_, node)| {
            node.disk.went_back || !matches!(node.witness.verdict, Verdict::WentBack { .. })
        })
    })
}

/// What a witness answers is what it has saved.
pub fn durable() -> Property<WitnessModel> {
    Claim::Durable.always(|_, state: &State| {
        let mut whole = state.system.up().filter(|(id, _)| !state.is_mid_step(*id));
        whole.all(|(id, node)| {
            let saved = state.system.actor_storages[usize::from(id)];
            saved.is_some_and(|saved| saved.memory == node.witness.memory)
        })
    })
}
