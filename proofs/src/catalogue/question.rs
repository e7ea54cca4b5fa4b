//! Dispatches a generic operation to a model of any protocol.

use super::lack::{self, Lack};
use super::{Entry, Subject};
use crate::checker::entry::Steps;
use crate::checker::explore::Erased;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::{front, membership, ring, witness};
use chainring_model::prune::Prune;

/// An operation that is generic over a model's actor and history types.
pub(crate) trait Question {
    /// The operation's result.
    type Answer;

    /// Runs the operation. `model` builds a fresh model, and `finished` identifies the states with
    /// no work left.
    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        finished: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool + Send + Sync + 'static,
    ) -> Self::Answer
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static;
}

/// The operation that converts a model to the type-erased `Erased`.
struct Erase;

impl Question for Erase {
    type Answer = Erased;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        finished: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool + Send + Sync + 'static,
    ) -> Erased
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        Erased::new(model(), finished)
    }
}

impl Entry {
    /// Builds the model with the reductions `pruning`, and erases its actor and history types.
    pub(crate) fn erased(&self, lacks: Lack, pruning: Pruning) -> Erased {
        self.ask_of(lacks, pruning, Erase)
    }

    /// Runs `question` on the model with its default state-space reductions. `lacks` is the defect
    /// to inject, if any.
    pub(crate) fn ask<Q: Question>(&self, lacks: impl Into<Lack>, question: Q) -> Q::Answer {
        self.ask_of(lacks, self.reductions(), question)
    }

    /// Runs `question` on the model with the given reductions.
    pub(crate) fn ask_of<Q: Question>(
        &self,
        lacks: impl Into<Lack>,
        pruning: Pruning,
        question: Q,
    ) -> Q::Answer {
        let lacks: Lack = lacks.into();
        let mechanisms = lacks.mechanisms();
        macro_rules! model_of {
            ($setup:expr) => {
                model_of!($setup.model(mechanisms, pruning), $setup.fair(mechanisms))
            };
            ($model:expr, $fair:expr) => {
                match self.steps {
                    Steps::Fair => $fair.0.pruning(pruning),
                    Steps::Whole | Steps::Graph => $model,
                    Steps::CrashPoints(order) => $model.crash_points(order),
                }
            };
        }
        match &self.subject {
            Subject::Chain(setup) => {
                let owned = setup.clone();
                let finished = move |model: &_, state: &_| owned.is_finished(model, state);
                let model = || {
                    model_of!(setup.node_model(mechanisms, pruning), setup.node_fair(mechanisms))
                };
                question.ask(|| lacks.apply(model(), lack::break_in_chain), finished)
            }
            Subject::Ring(setup) => {
                let traffic = self.traffic(setup);
                let model = || {
                    model_of!(
                        setup.node_model(traffic, mechanisms, pruning),
                        setup.node_fair(traffic, mechanisms)
                    )
                };
                question.ask(
                    || lacks.apply(model(), lack::break_in_ring),
                    ring::world::access::finished,
                )
            }
            Subject::Coordinators(setup) => {
                let owned = setup.clone();
                let finished = move |_: &_, state: &_| owned.is_finished(state);
                question.ask(|| model_of!(setup), finished)
            }
            Subject::Membership(setup) => {
                let finished = |_: &_, state: &_| membership::agree(state);
                question.ask(|| model_of!(setup), finished)
            }
            Subject::Witnesses(setup) => {
                let finished = |_: &_, state: &_| witness::are_judged(state);
                question.ask(|| lacks.apply(model_of!(setup), lack::break_in_witness), finished)
            }
            Subject::Front(setup) => {
                let finished = |_: &_, state: &_| front::finished(state);
                question.ask(|| model_of!(setup), finished)
            }
        }
    }

    /// Returns the state-space reductions that apply by default when this model is checked. The
    /// words `unreduced` and `stepwise` in a name select fewer, since `Entry` can gain no field.
    #[doc(hidden)]
    pub fn reductions(&self) -> Pruning {
        let is_named = |word| self.name.split('-').any(|part| part == word);
        match self.steps {
            Steps::Whole if self.subject.is_unbounded() || is_named("unreduced") => Pruning::Off,
            Steps::Whole if is_named("stepwise") => Pruning::Steps,
            Steps::Whole | Steps::Graph => Pruning::On,
            Steps::Fair => Pruning::Senders,
            Steps::CrashPoints(_) => Pruning::Off,
        }
    }
}
