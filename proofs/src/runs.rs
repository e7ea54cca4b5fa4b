//! Single runs of models: following one, and showing it.
//!
//! A check counts the steps of a run as it takes them, and takes several steps of actors together.
//! A picture has each of them; so have schedules, and the pages of `chainring explore`.

mod mutant;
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

/// What comes of following a schedule, until a property falls.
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
    /// What the actors of this configuration are called, by id.
    pub fn cast(&self) -> Vec<String> {
        self.erased(None.into(), Pruning::Steps).stepper.actor_names()
    }

    /// Takes this configuration through a schedule, of the protocol as it is or without a
    /// mechanism, until a property falls; see [`schedule`](mod@crate::checker::schedule).
    pub fn follow(
        &self,
        lacks: Option<Mechanism>,
        schedule: &str,
        until: Option<&str>,
    ) -> Followed {
        self.follow_lacking(lacks.into(), schedule, until)
    }

    /// The same, where the protocol may break a rule.
    pub(crate) fn follow_lacking(
        &self,
        lacks: Lack,
        schedule: &str,
        until: Option<&str>,
    ) -> Followed {
        self.ask_of(lacks, Pruning::Steps, Follow { schedule, until, is_bounded: true })
    }

    /// Takes this configuration through the steps that a picture shows, one after the other. A
    /// check may go a little beyond the model's bounds (see [`reduce`](mod@crate::checker::reduce),
    /// "Eager sending"): steps that are not possible within them are tried without.
    pub fn retrace(&self, lacks: Option<Mechanism>, steps: &str, until: Option<&str>) -> Followed {
        self.variant(lacks).retrace(steps, until)
    }

    /// What there is to be seen of a run that a check has printed, of the protocol as it is or
    /// without a mechanism; and what it shows: the name of a property.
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

    /// The reductions with which a check, or a mutant's schedule, counts the steps of a run.
    pub fn reductions_of_path(&self, lacks: Option<Mechanism>) -> Pruning {
        self.variant(lacks).reductions_of_path()
    }

    /// What there is to be seen where a path ends, of the protocol as it is or without a mechanism.
    /// Every step of an actor is a step here: see [`Self::single_steps`]. Nothing if there is no
    /// such path.
    pub fn look(&self, lacks: Option<Mechanism>, path: &str) -> Option<Sight> {
        self.variant(lacks).stepper().sight(path)
    }

    /// A path that a check has printed, as one of single steps.
    ///
    /// # Errors
    /// When there is no such path; a sentence.
    pub fn single_steps(&self, lacks: Option<Mechanism>, path: &str) -> Result<String, String> {
        let variant = self.variant(lacks);
        variant.single_steps(&variant.picture(path, None)?)
    }

    fn variant(&self, lacks: Option<Mechanism>) -> Variant {
        Variant { entry: self.clone(), mutant: lacks.map(AnyMutant::from) }
    }
}

impl Breach {
    /// The counterexample of this mutant, as a picture.
    ///
    /// # Errors
    /// When the mutant is not caught.
    pub fn picture(&self) -> Result<Picture, String> {
        Variant::from(AnyMutant::from(self.clone())).search(None, None)
    }
}
