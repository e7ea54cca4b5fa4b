//! Replaying and drawing single runs of models.
//!
//! The checker's reductions merge several actor steps into one. Diagrams, schedules and
//! `chainring explore` show each step separately.

mod mutant;
#[doc(hidden)]
pub mod overview;
#[doc(hidden)]
pub mod refinement;
mod variant;

pub use mutant::AnyMutant;
pub use variant::{Inspection, Variant};

use crate::catalogue::{Entry, Lack, Question};
use crate::checker::explore::Sight;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::schedule::{Followed, follow};
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::picture::Picture;
use crate::rules::Breach;
use chainring_model::Mechanism;
use chainring_model::prune::Prune;

/// The operation that replays a schedule (a scripted run) until a given property is violated.
struct Follow<'a> {
    schedule: &'a str,
    until: Option<&'a str>,
    is_bounded: bool,
}

impl Question for Follow<'_> {
    type Answer = Followed;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        _: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool,
    ) -> Followed
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        let model = if self.is_bounded { model() } else { model().unbounded() };
        follow(&model, &model.names(), self.schedule, self.until)
    }
}

impl Entry {
    /// Returns the names of the model's actors, by id.
    pub fn cast(&self) -> Vec<String> {
        self.erased(None.into(), Pruning::Steps).stepper.actor_names()
    }

    /// Follows a [`schedule`](mod@crate::checker::schedule) until the property `until` is violated.
    /// `lacks` is the mechanism to disable, if any.
    pub fn follow(
        &self,
        lacks: Option<Mechanism>,
        schedule: &str,
        until: Option<&str>,
    ) -> Followed {
        self.follow_lacking(lacks.into(), schedule, until)
    }

    /// Replays a schedule like [`Self::follow`], but the mutant may lack either a `Mechanism` or a
    /// `Rule`.
    pub(crate) fn follow_lacking(
        &self,
        lacks: Lack,
        schedule: &str,
        until: Option<&str>,
    ) -> Followed {
        self.ask_of(lacks, Pruning::Steps, Follow { schedule, until, is_bounded: true })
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
        self.variant(lacks).stepper().sight(path)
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

    fn variant(&self, lacks: Option<Mechanism>) -> Variant {
        Variant { entry: self.clone(), mutant: lacks.map(AnyMutant::from) }
    }
}

impl Breach {
    /// Draws this mutant's counterexample.
    ///
    /// # Errors
    /// When the mutant is not caught.
    pub fn picture(&self) -> Result<Picture, String> {
        Variant::from(AnyMutant::from(self.clone())).search(None, None)
    }
}
