//! Type erasure: wraps a model of any actors in a single type that implements stateright's
//! [`Model`].
//!
//! Only the depth-first search is compiled for each family of actors. Breadth-first search, state
//! graphs and certificates run on [`Erased`], and are compiled once.

use super::stepper::{Position, Stepper, downcast};
use crate::checker::checked::Checked;
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use chainring_model::prune::Prune;
use stateright::{Model, Property};
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A model with its actor and history types erased.
pub(crate) struct Erased {
    pub stepper: Arc<dyn Stepper>,
    is_finished: Box<dyn Fn(&State) -> bool + Send + Sync>,
}

/// A state of an [`Erased`] model.
#[derive(Clone)]
pub(crate) struct State(Arc<dyn Position>);

/// The index of an action, and the state that it belongs to.
#[derive(Clone, PartialEq)]
pub(crate) struct Action(usize, State);

impl Erased {
    pub fn new<A, H>(
        model: Checked<A, H>,
        is_finished: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool + Send + Sync + 'static,
    ) -> Self
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        let is_finished = move |state: &State| {
            downcast(&*state.0).is_some_and(|(model, state)| is_finished(model, state))
        };
        Erased { stepper: Arc::new(model), is_finished: Box::new(is_finished) }
    }

    /// Returns whether no client or actor has work left in a state.
    pub fn is_finished(&self, state: &State) -> bool {
        (self.is_finished)(state)
    }
}

impl Model for Erased {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        Arc::clone(&self.stepper).first().into_iter().map(State).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend((0..state.0.actions()).map(|index| Action(index, state.clone())));
    }

    fn next_state(&self, last: &State, Action(index, _): Action) -> Option<State> {
        last.0.after(index).map(State)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties(&*self.stepper)
    }
}

/// Returns a stepper's properties, adapted to a model `W` whose states wrap the stepper's states.
pub(super) fn properties<W>(stepper: &dyn Stepper) -> Vec<Property<W>>
where
    W: Model<State: AsRef<dyn Position>>,
{
    // A property's condition is a function pointer and cannot capture the property's index, so
    // generate one function per index.
    macro_rules! conditions {
        ($($index:literal)+) => { [$(|_, state| state.as_ref().satisfies($index)),+] };
    }
    let conditions: [fn(&W, &W::State) -> bool; 64] = conditions!(
        0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33
        34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63
    );
    let claims = stepper.claims();
    assert!(claims.len() <= conditions.len(), "a model has over {} properties", conditions.len());
    let property = |((expectation, name), condition)| Property { expectation, name, condition };
    claims.into_iter().zip(conditions).map(property).collect()
}

impl AsRef<dyn Position> for State {
    fn as_ref(&self) -> &dyn Position {
        &*self.0
    }
}

impl Hash for State {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.0.hash_into(hasher);
    }
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.0.equals(&*other.0)
    }
}

impl Debug for State {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.snapshot())
    }
}

impl Debug for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Action(index, State(state)) = self;
        f.write_str(&state.action(*index))
    }
}
