//! Replaying and drawing single runs of models.
//!
//! The checker's reductions merge several actor steps into one. Diagrams, schedules and
//! `chainring explore` show each step separately.

pub(crate) mod listed;
mod mutant;
#[doc(hidden)]
pub mod overview;
#[doc(hidden)]
pub mod refinement;
mod variant;

pub use mutant::AnyMutant;
pub use variant::{Inspection, Variant};

use crate::checker::explore::Sight;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::schedule::{Followed, follow};
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::models::{ActorSystem, Question};
use chainring_model::internal::Rule;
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

impl ActorSystem {
    /// Returns the names of the model's actors, by id.
    pub fn cast(&self) -> Vec<String> {
        self.erased(None, Pruning::Steps).stepper.actor_names()
    }

    /// Follows a [`schedule`](mod@crate::checker::schedule) until the property `until` is violated.
    /// `lacks` is the rule to disable, if any.
    pub fn follow(&self, lacks: Option<Rule>, schedule: &str, until: Option<&str>) -> Followed {
        self.ask_of(lacks, Pruning::Steps, Follow { schedule, until, is_bounded: true })
    }

    /// Describes the state at the end of a path of single steps, or returns `None` if there is no
    /// such path. `lacks` is the rule to disable, if any.
    pub fn look(&self, lacks: Option<Rule>, path: &str) -> Option<Sight> {
        self.erased(lacks, Pruning::Steps).stepper.sight(path)
    }
}
