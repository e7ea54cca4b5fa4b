//! Reachability checks, which show that the invariants do not hold vacuously.

use super::setup::Setup;
use super::world::{CoordinatorsModel, FIRST_EPOCH, State, states};
use crate::checker::intern::Interned;
use chainring_model::chain::View;
use chainring_model::coordinator::Msg;
use chainring_model::coordinator::msg::Promise;
use stateright::Property;
use stateright::actor::Envelope;

impl Setup {
    /// Returns the reachability checks that apply to a model of this size.
    pub(super) fn reached(&self) -> Vec<Property<CoordinatorsModel>> {
        let decided = match self.epochs {
            1 => Property::sometimes("an epoch is decided, and known to all", all_know::<1>),
            _ => Property::sometimes("two epochs are decided, and known to all", all_know::<2>),
        };
        let mut reached = vec![
            decided,
            Property::sometimes("a proposer takes up another's vote", adopts_vote),
            Property::sometimes("a ballot is overtaken", is_overtaken),
        ];
        if self.rounds > 1 && self.proposers > 1 {
            reached.push(Property::sometimes("a majority shows two votes", shows_two_votes));
        }
        if self.crashes > 0 {
            let name = "the recovered have decided";
            reached.push(match self.epochs {
                1 => Property::sometimes(name, has_recovered::<1>),
                _ => Property::sometimes(name, has_recovered::<2>),
            });
        }
        reached
    }
}

/// Returns whether every running coordinator knows that `EPOCHS` epochs are decided.
fn all_know<const EPOCHS: u64>(_: &CoordinatorsModel, state: &State) -> bool {
    states(state).all(|coordinator| coordinator.decided.epoch >= FIRST_EPOCH + EPOCHS)
}

/// Returns whether a coordinator proposes a view that it adopted from another's vote.
fn adopts_vote(_: &CoordinatorsModel, state: &State) -> bool {
    states(state).any(|coordinator| {
        let proposed = coordinator.proposal.as_ref().and_then(|this| this.view.as_ref());
        proposed.is_some_and(|view| {
            coordinator.suspects.iter().all(|suspect| view.chain.contains(suspect))
        })
    })
}

/// Returns whether a coordinator that proposes has promised a higher ballot.
fn is_overtaken(_: &CoordinatorsModel, state: &State) -> bool {
    states(state).any(|coordinator| {
        let ballot = coordinator.proposal.as_ref().map(|proposal| proposal.ballot);
        ballot.is_some() && ballot < coordinator.promised
    })
}

/// Returns whether a proposer is about to see two different accepted views: one in a promise that
/// it holds, and another in the in-flight promise that completes its majority.
fn shows_two_votes(model: &CoordinatorsModel, state: &State) -> bool {
    let majority = model.actors().len() / 2 + 1;
    let actors = state.system.actor_states.iter();
    let proposers = actors.enumerate().filter_map(|(place, state)| {
        Some((place, Interned::get(*state).as_ref()?.proposal.as_ref()?))
    });
    let mut begun = proposers
        .filter(|(_, proposal)| proposal.view.is_none() && proposal.promises.len() + 1 == majority);
    begun.any(|(place, proposal)| {
        let differs = |other: &View| {
            let mut shown = proposal.promises.values().flatten();
            shown.any(|(_, view)| view != other)
        };
        state.system.network.iter().any(|Envelope { src, dst, msg }| {
            let Msg::Promise(Promise { ballot, accepted: Some((_, view)), .. }) = &**msg else {
                return false;
            };
            usize::from(*dst) == place
                && *ballot == proposal.ballot
                && !proposal.promises.contains_key(src)
                && differs(view)
        })
    })
}

/// Returns whether, after a crash, all coordinators are up and know that `EPOCHS` epochs are
/// decided.
fn has_recovered<const EPOCHS: u64>(model: &CoordinatorsModel, state: &State) -> bool {
    state.crashes > 0
        && state.system.crashed.iter().all(|crashed| !crashed)
        && all_know::<EPOCHS>(model, state)
}
