//! Types and accessors for the coordinators' properties.

use crate::checker::intern::Interned;
use crate::checker::memo::Remembered;
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, Saves, System};
use crate::history::Decisions;
use chainring_model::Without;
use chainring_model::chain::View;
use chainring_model::coordinator::{self, Coordinator, Key, Row, StateOf, Timer};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{ActorModelAction, Id};

/// The epoch of the view that models begin with.
pub(super) const FIRST_EPOCH: u64 = 1;

/// A coordinator's in-memory store.
pub type ProofStore = MapStore<Key, Row<View>>;

/// A coordinator with an in-memory store, whose protocol mechanisms can be disabled for mutation
/// testing.
pub type ProofActor = Coordinator<View, ProofStore, Without>;

/// A model with only coordinators.
pub type CoordinatorsModel = Checked<ProofActor, Decisions>;

/// A state of a [`CoordinatorsModel`].
pub type State = CheckedState<ProofActor, Decisions>;

/// Returns the states of the running coordinators.
pub fn states(state: &State) -> impl Iterator<Item = &StateOf<View, ProofStore>> {
    state.system.up().map(|(_, state)| state)
}

/// Returns whether the coordinator must wait for its lease grant to `member` to expire before it
/// can vote for its own proposal or for a view in `asked`. Expiry affects only votes, so a model
/// can postpone it until a vote needs it. Views beyond the next epoch count too, to check that they
/// get no vote.
pub fn awaits_end<'a, S>(
    state: &StateOf<View, S>,
    member: Id,
    mut asked: impl Iterator<Item = &'a View>,
) -> bool {
    let waits = |view: &View| view.epoch > state.decided.epoch && !view.chain.contains(&member);
    let proposed = state.proposal.as_ref().and_then(|proposal| proposal.view.as_ref());
    proposed.is_some_and(waits) || asked.any(waits)
}

/// Returns the newest decided view in a coordinator's saved store.
fn decided(saved: &Option<Interned<ProofStore>>) -> Option<&View> {
    match saved.as_ref()?.row(&Key::Decided) {
        Some(Row::Decided(view)) => Some(view),
        _ => None,
    }
}

/// Memoizes whether a store write changed the decided view. Only such steps are recorded in the
/// history.
static CHANGES_VIEW: Remembered<Saves<ProofStore>, bool> =
    Remembered::new(|[before, after]| decided(&before) != decided(&after));

/// Records a step's view decisions in the history.
pub fn witness<Msg>(
    before: &System<ProofActor, Decisions>,
    _: Option<&ActorModelAction<Msg, Timer, ()>>,
    after: &System<ProofActor, Decisions>,
) -> Option<Decisions> {
    if !after.saved_since(before).any(|saves| CHANGES_VIEW.of(saves)) {
        return None;
    }
    let mut decisions = after.history.clone();
    for (before, after) in before.actor_storages.iter().zip(&after.actor_storages) {
        if before != after
            && let (Some(before), Some(after)) = (decided(before), decided(after))
        {
            decisions.decide(before, after);
        }
    }
    let epochs = after.actor_storages.iter().filter_map(|saved| Some(decided(saved)?.epoch));
    decisions.forget(|| epochs.min().unwrap_or(0));
    (decisions != after.history).then_some(decisions)
}

/// Access to the Paxos vote in a coordinator's store.
pub trait Votes {
    /// Returns the promised ballot, and the accepted ballot and view if there are any.
    fn get_vote(&self) -> Option<(coordinator::Ballot, Option<(coordinator::Ballot, View)>)>;
}

impl Votes for ProofStore {
    fn get_vote(&self) -> Option<(coordinator::Ballot, Option<(coordinator::Ballot, View)>)> {
        match self.get(&Key::Vote) {
            Some(Row::Vote { promised, accepted }) => Some((promised, accepted)),
            _ => None,
        }
    }
}
