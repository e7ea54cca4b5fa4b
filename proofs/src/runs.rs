//! Single runs of models: following one, and showing it.
//!
//! A check counts the steps of a run as it takes them, and takes several steps of actors together.
//! A picture has each of them; so have schedules, and the pages of `chainring explore`.

use crate::catalogue::{Entry, Lack, Question};
use crate::checker::explore::Sight;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::schedule::{Followed, follow};
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::mutants;
use crate::picture::{Ending, Picture};
use crate::rules::Breach;
use chainring_model::Mechanism;
use chainring_model::prune::Prune;

/// What there is to be seen of a path.
struct Draw<'a> {
    path: &'a str,
}

impl Question for Draw<'_> {
    type Answer = Result<Picture, String>;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        _: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool,
    ) -> Result<Picture, String>
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        model().picture(self.path)
    }
}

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

/// What there is to be seen where a path ends.
struct Look<'a> {
    path: &'a str,
}

impl Question for Look<'_> {
    type Answer = Option<Sight>;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        _: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool,
    ) -> Option<Sight>
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        model().look(self.path)
    }
}

/// The names of the actors.
struct Cast;

impl Question for Cast {
    type Answer = Vec<String>;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        _: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool,
    ) -> Vec<String>
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        let model = model();
        model.names().into_iter().take(model.actors().len()).collect()
    }
}

impl Entry {
    /// What the actors of this configuration are called, by id.
    pub fn cast(&self) -> Vec<String> {
        self.ask_of(None, Pruning::Steps, Cast)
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
        let followed = self.follow(lacks, steps, until);
        match followed.stuck {
            None => followed,
            Some(_) => {
                let question = Follow { schedule: steps, until, is_bounded: false };
                self.ask_of(lacks, Pruning::Steps, question)
            }
        }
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
        let mut about = vec![format!("{}: {}", self.about, self.configuration())];
        let mut title = self.name.to_string();
        if let Some(lacks) = lacks {
            title += &format!(", {}", lacks.mutant());
            about.push(mutants::introduced(lacks));
        }
        let ending = shows.map(Ending::of);
        let pruning = self.reductions_of_path(lacks);
        Ok(Picture { title, about, ending, ..self.ask_of(lacks, pruning, Draw { path })? })
    }

    /// The reductions with which a check, or a mutant's schedule, counts the steps of a run.
    pub fn reductions_of_path(&self, lacks: Option<Mechanism>) -> Pruning {
        let mutant = lacks.map(mutants::of).filter(|mutant| mutant.entry.name == self.name);
        let is_followed = mutant.is_some_and(|mutant| mutant.schedule.is_some());
        if is_followed { Pruning::Steps } else { self.reductions() }
    }

    /// What there is to be seen where a path ends, of the protocol as it is or without a mechanism.
    /// Every step of an actor is a step here: see [`Self::single_steps`]. Nothing if there is no
    /// such path.
    pub fn look(&self, lacks: Option<Mechanism>, path: &str) -> Option<Sight> {
        self.ask_of(lacks, Pruning::Steps, Look { path })
    }

    /// A path that a check has printed, as one of single steps.
    ///
    /// # Errors
    /// When there is no such path; a sentence.
    pub fn single_steps(&self, lacks: Option<Mechanism>, path: &str) -> Result<String, String> {
        let picture = self.picture(lacks, path, None)?;
        let steps = picture.steps().collect::<Vec<_>>().join("\n");
        let Followed { stuck, trace, .. } = self.follow(lacks, &steps, None);
        stuck.map_or(Ok(trace.path), Err)
    }
}

impl Breach {
    /// The counterexample of this mutant, as a picture.
    ///
    /// # Errors
    /// When the mutant is not caught.
    pub fn picture(&self) -> Result<Picture, String> {
        let Breach { rule, entry, falls, schedule } = self;
        let report = self.hunt(None).report;
        let trace = report.verdict(*falls).and_then(|verdict| verdict.trace.as_ref());
        let trace = trace.ok_or_else(|| format!("`{}` is not caught", rule.mutant()))?;
        let pruning = if schedule.is_some() { Pruning::Steps } else { entry.reductions() };
        let about = vec![
            format!("{}: {}", entry.about, entry.configuration()),
            format!("Here the protocol breaks this rule. {}", rule.sentence()),
        ];
        let title = format!("{}, {}", entry.name, rule.mutant());
        let drawn = entry.ask_of(Lack::from(*rule), pruning, Draw { path: &trace.path })?;
        Ok(Picture { title, about, ending: Some(Ending::of(falls.name())), ..drawn })
    }
}
