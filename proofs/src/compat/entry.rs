//! The methods of the released [`Entry`], which run the model that it converts to.

use super::catalogue::Entry;
use crate::certificate::Certificate;
use crate::checker::explore::Sight;
use crate::checker::liveness;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report};
use crate::checker::schedule::Followed;
use crate::models::{ActorSystem, HasSystem};
use crate::picture::Picture;
use crate::runs::{AnyMutant, Variant};
use chainring_model::Mechanism;
use chainring_model::internal::Rule;

impl Entry {
    /// Checks the model, or its mutant without the mechanism `lacks`.
    pub fn run(&self, lacks: Option<Mechanism>, options: &Options) -> Report {
        self.system().run(lacks.map(Rule::from), options)
    }

    /// Explores this configuration with stateright's own checker, breadth first. That checker keeps
    /// no graph, so it does not check that every state can reach a state with no work left.
    ///
    /// # Errors
    /// When the model has only liveness properties.
    pub fn run_in_stateright(&self, options: &Options) -> Result<Report, String> {
        self.system().run_in_stateright(options)
    }

    /// Lists the node features that this model disables. Returns `None` unless it models a chain or
    /// a ring.
    pub fn switched_off(&self) -> Option<Vec<&'static str>> {
        self.system().switched_off()
    }

    /// Checks the liveness properties of the model, or of its mutant without the mechanism `lacks`.
    pub fn endings(&self, lacks: Option<Mechanism>, options: &Options) -> liveness::Report {
        self.system().endings(lacks.map(Rule::from), options)
    }

    /// Exports the state graph of the liveness check, for an independent checker.
    pub fn export(&self, lacks: Option<Mechanism>) -> liveness::Exported {
        self.system().export(lacks.map(Rule::from))
    }

    /// Returns the names of the model's properties, including its reachability goals.
    pub fn claims(&self) -> Vec<&'static str> {
        self.system().claims()
    }

    /// Describes the model's actors and bounds.
    pub fn configuration(&self) -> String {
        self.system().configuration()
    }

    /// Returns the state-space reductions that apply by default when this model is checked. The
    /// words `unreduced` and `stepwise` in a name select fewer.
    #[doc(hidden)]
    pub fn reductions(&self) -> Pruning {
        self.system().reductions()
    }

    /// Returns the names of the model's actors, by id.
    pub fn cast(&self) -> Vec<String> {
        self.system().cast()
    }

    /// Follows a [`schedule`](mod@crate::checker::schedule) until the property `until` is violated.
    /// `lacks` is the mechanism to disable, if any.
    pub fn follow(
        &self,
        lacks: Option<Mechanism>,
        schedule: &str,
        until: Option<&str>,
    ) -> Followed {
        self.system().follow(lacks.map(Rule::from), schedule, until)
    }

    /// Replays the steps of a diagram. A search may slightly exceed the model's bounds (see
    /// [`reduce`](mod@crate::checker::reduce), "Eager sending"), so if a step is impossible within
    /// the bounds, the replay is repeated without bounds.
    pub fn retrace(&self, lacks: Option<Mechanism>, steps: &str, until: Option<&str>) -> Followed {
        self.variant(lacks).retrace(steps, until)
    }

    /// Draws the run given by `path`, the action indices that a check printed. `lacks` is the
    /// mechanism to disable, if any, and `shows` names the property that the run violates or
    /// reaches.
    ///
    /// # Errors
    /// When there is no such run.
    pub fn picture(
        &self,
        lacks: Option<Mechanism>,
        path: &str,
        shows: Option<&str>,
    ) -> Result<Picture, String> {
        self.variant(lacks).picture(path, shows)
    }

    /// Returns the reductions needed to replay a printed path of action indices: `Pruning::Steps`
    /// if the mutant has a scripted counterexample, and otherwise the model's default reductions.
    pub fn reductions_of_path(&self, lacks: Option<Mechanism>) -> Pruning {
        self.variant(lacks).reductions_of_path()
    }

    /// Describes the state at the end of a path of [single steps](Self::single_steps), or returns
    /// `None` if there is no such path. `lacks` is the mechanism to disable, if any.
    pub fn look(&self, lacks: Option<Mechanism>, path: &str) -> Option<Sight> {
        self.system().look(lacks.map(Rule::from), path)
    }

    /// Expands a path that a check printed, in which reductions merge steps, into a path that lists
    /// each actor step separately.
    ///
    /// # Errors
    /// When the model has no such path.
    pub fn single_steps(&self, lacks: Option<Mechanism>, path: &str) -> Result<String, String> {
        let variant = self.variant(lacks);
        variant.single_steps(&variant.picture(path, None)?)
    }

    fn system(&self) -> ActorSystem {
        self.into()
    }

    fn variant(&self, lacks: Option<Mechanism>) -> Variant {
        self.system().variant(lacks.map(AnyMutant::from))
    }
}

impl Variant {
    /// Pairs a model with a mutant, or with `None` for the real protocol.
    pub fn new(entry: Entry, mutant: Option<AnyMutant>) -> Self {
        let mut variant = entry.system().variant(mutant);
        variant.released = Entry { steps: variant.system().steps, ..entry }.into();
        variant
    }

    /// Returns the model.
    pub fn entry(&self) -> &Entry {
        self.released.get_or_init(|| self.system().clone().into())
    }
}

impl Certificate {
    /// Builds a certificate by visiting all states of a model. Properties are not checked here; a
    /// violation makes verification fail.
    ///
    /// # Errors
    /// When the model checks liveness, which is a property of runs.
    pub fn of(entry: &Entry) -> Result<Certificate, String> {
        entry.system().certificate()
    }
}

/// Checks that a model can have a certificate.
///
/// # Errors
/// When the model checks liveness, which is a property of runs.
pub fn is_possible(entry: &Entry) -> Result<(), String> {
    entry.system().check_is_certifiable()
}
