//! What properties of coordinators by themselves look at.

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

/// A coordinator's store in proofs.
pub type ProofStore = MapStore<Key, Row<View>>;

/// A coordinator as it is checked.
pub type ProofActor = Coordinator<View, ProofStore, Without>;

/// A model of coordinators by themselves.
pub type CoordinatorsModel = Checked<ProofActor, Decisions>;

/// A state of it.
pub type State = CheckedState<ProofActor, Decisions>;

/// The coordinators that are up.
pub fn states(state: &State) -> impl Iterator<Item = &StateOf<View, ProofStore>> {
    state.system.up().map(|(_, state)| state)
}

/// Whether a coordinator's grants to a member are waited for: by a vote for what it proposes, or
/// for one of the views that it is asked to vote for. A grant that ends matters to votes only, so
/// in a model it may as well end then. A vote for an epoch after the next counts, too: that it is
/// not given is to be shown.
pub fn awaits_end<'a, S>(
    state: &StateOf<View, S>,
    member: Id,
    mut asked: impl Iterator<Item = &'a View>,
) -> bool {
    let waits = |view: &View| view.epoch > state.decided.epoch && !view.chain.contains(&member);
    let proposed = state.proposal.as_ref().and_then(|proposal| proposal.view.as_ref());
    proposed.is_some_and(waits) || asked.any(waits)
}

/// The newest view that a coordinator has saved to be decided.
fn decided(saved: &Option<Interned<ProofStore>>) -> Option<&View> {
    match saved.as_ref()?.row(&Key::Decided) {
        Some(Row::Decided(view)) => Some(view),
        _ => None,
    }
}

/// Whether a disk has another view than before. Without that a step does nothing to views.
static MOVES: Remembered<Saves<ProofStore>, bool> =
    Remembered::new(|[before, after]| decided(&before) != decided(&after));

/// What a step does to views.
pub fn witness<Msg>(
    before: &System<ProofActor, Decisions>,
    _: Option<&ActorModelAction<Msg, Timer, ()>>,
    after: &System<ProofActor, Decisions>,
) -> Option<Decisions> {
    if !after.saved_since(before).any(|saves| MOVES.of(saves)) {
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

/// Reading a vote from a store.
pub trait Votes {
    /// The ballot that is promised, and the vote that is given, if one is.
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
