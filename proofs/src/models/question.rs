//! Dispatches a generic operation to a model of any protocol.

use super::lack;
use super::system::{ActorSystem, Config};
use crate::checker::entry::Steps;
use crate::checker::explore::Erased;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::{front, membership, ring, witness};
use chainring_model::internal::{Rule, mechanisms_without};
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

impl ActorSystem {
    /// Builds the model with the reductions `pruning`, and erases its actor and history types.
    pub(crate) fn erased(&self, lacks: Option<Rule>, pruning: Pruning) -> Erased {
        self.ask_of(lacks, pruning, Erase)
    }

    /// Runs `question` on the model with its default state-space reductions. `lacks` is the defect
    /// to inject, if any.
    pub(crate) fn ask<Q: Question>(&self, lacks: Option<Rule>, question: Q) -> Q::Answer {
        self.ask_of(lacks, self.reductions(), question)
    }

    /// Runs `question` on the model with the given reductions.
    pub(crate) fn ask_of<Q: Question>(
        &self,
        lacks: Option<Rule>,
        pruning: Pruning,
        question: Q,
    ) -> Q::Answer {
        let mechanisms = mechanisms_without(lacks);
        macro_rules! model_of {
            ($config:expr) => {
                model_of!($config.model(mechanisms, pruning), $config.fair(mechanisms))
            };
            ($model:expr, $fair:expr) => {
                match self.steps {
                    Steps::Fair => $fair.0.pruning(pruning),
                    Steps::Whole | Steps::Graph => $model,
                    Steps::CrashPoints(order) => $model.crash_points(order),
                }
            };
        }
        match &self.config {
            Config::Chain(config) => {
                let owned = config.clone();
                let finished = move |model: &_, state: &_| owned.is_finished(model, state);
                let model = || {
                    model_of!(config.node_model(mechanisms, pruning), config.node_fair(mechanisms))
                };
                question.ask(|| lack::apply(lacks, model(), lack::break_in_chain), finished)
            }
            Config::Ring(config) => {
                let model = || {
                    model_of!(config.node_model(mechanisms, pruning), config.node_fair(mechanisms))
                };
                question.ask(
                    || lack::apply(lacks, model(), lack::break_in_ring),
                    ring::world::access::finished,
                )
            }
            Config::Coordinators(config) => {
                let owned = config.clone();
                let finished = move |_: &_, state: &_| owned.is_finished(state);
                let model = || lack::apply(lacks, model_of!(config), lack::break_in_coordinators);
                question.ask(model, finished)
            }
            Config::Membership(config) => {
                let finished = |_: &_, state: &_| membership::agree(state);
                question.ask(|| model_of!(config), finished)
            }
            Config::Witnesses(config) => {
                let finished = |_: &_, state: &_| witness::are_judged(state);
                question
                    .ask(|| lack::apply(lacks, model_of!(config), lack::break_in_witness), finished)
            }
            Config::Front(config) => {
                let finished = |_: &_, state: &_| front::finished(state);
                question.ask(|| model_of!(config), finished)
            }
        }
    }

    /// Returns the state-space reductions that apply by default when this model is checked.
    pub fn reductions(&self) -> Pruning {
        match (self.steps, &self.config) {
            (Steps::Whole, Config::Chain(config)) => config.pruning,
            (Steps::Whole, Config::Ring(config)) => config.pruning,
            (Steps::Whole, _) => named_pruning(self.name, Pruning::On),
            (Steps::Graph, _) => Pruning::On,
            (Steps::Fair, _) => Pruning::Senders,
            (Steps::CrashPoints(_), _) => Pruning::Off,
        }
    }
}

/// Returns the reductions that a word in a model's name selects, or else the `usual` ones. A
/// released `Setup` can gain no field for them.
pub(crate) fn named_pruning(name: &str, usual: Pruning) -> Pruning {
    let is_named = |word| name.split('-').any(|part| part == word);
    match usual {
        _ if is_named("unreduced") => Pruning::Off,
        Pruning::On if is_named("stepwise") => Pruning::Steps,
        _ => usual,
    }
}
