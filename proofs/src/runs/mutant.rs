//! A common type for mutants that lack a [`Mechanism`] and mutants that break a [`Rule`].

use crate::catalogue::{Entry, Lack};
use crate::checker::run::Watcher;
use crate::mutants::{self, Catch, Mutant};
use crate::rules::{self, Breach};
use chainring_model::{Mechanism, Rule};

/// A protocol with one deliberate bug, and the model and property that catch it.
#[derive(Clone, Debug)]
pub struct AnyMutant(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Mechanism(Mutant),
    Rule(Breach),
}

impl AnyMutant {
    /// Returns every mutant.
    pub fn all() -> Vec<Self> {
        let mechanisms = mutants::all().into_iter().map(Kind::Mechanism);
        mechanisms.chain(rules::all().into_iter().map(Kind::Rule)).map(AnyMutant).collect()
    }

    /// Returns the name of every mutant.
    pub fn names() -> impl Iterator<Item = &'static str> {
        let mechanisms = Mechanism::ALL.iter().map(|lacks| lacks.mutant());
        mechanisms.chain(Rule::ALL.iter().map(|rule| rule.mutant()))
    }

    /// Returns the mutant of this name.
    pub fn named(name: &str) -> Option<Self> {
        match Mechanism::ALL.iter().find(|lacks| lacks.mutant() == name) {
            Some(lacks) => Some(AnyMutant::from(*lacks)),
            None => rules::all().into_iter().find(|it| it.rule.mutant() == name).map(Self::from),
        }
    }

    /// Returns the mutant's name, as `chainring check --mutants --list` prints it.
    pub fn name(&self) -> &'static str {
        match &self.0 {
            Kind::Mechanism(mutant) => mutant.lacks.mutant(),
            Kind::Rule(breach) => breach.rule.mutant(),
        }
    }

    /// Describes the rule that the real protocol keeps and this mutant breaks.
    pub fn rule(&self) -> String {
        let sentence = match &self.0 {
            Kind::Mechanism(mutant) => mutant.lacks.sentence(),
            Kind::Rule(breach) => breach.rule.sentence(),
        };
        let mut letters = sentence.strip_prefix("Ring: ").unwrap_or(sentence).chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
    }

    /// Returns the caption that introduces the mutant in a diagram or page.
    pub fn caption(&self) -> String {
        format!(
            "The mutant “{}” is the protocol with one deliberate bug. It does not keep this rule: \
             {}",
            self.name(),
            self.rule()
        )
    }

    /// Returns the model that catches the mutant.
    pub fn entry(&self) -> &Entry {
        match &self.0 {
            Kind::Mechanism(Mutant { entry, .. }) | Kind::Rule(Breach { entry, .. }) => entry,
        }
    }

    /// Returns the name of the property that the mutant violates in its model.
    pub fn violates(&self) -> &'static str {
        match &self.0 {
            Kind::Mechanism(mutant) => mutant.falls.name(),
            Kind::Rule(breach) => breach.violates(),
        }
    }

    /// Searches the mutant's model for the shortest counterexample, or replays the mutant's
    /// scripted counterexample if it has one.
    pub fn hunt(&self, progress: Option<Watcher>) -> Catch {
        match &self.0 {
            Kind::Mechanism(mutant) => mutant.hunt_watched(progress),
            Kind::Rule(breach) => breach.hunt(progress),
        }
    }

    /// Returns the scripted counterexample, for a mutant whose search would take too long.
    pub(super) fn schedule(&self) -> Option<&'static str> {
        match &self.0 {
            Kind::Mechanism(Mutant { schedule, .. }) | Kind::Rule(Breach { schedule, .. }) => {
                *schedule
            }
        }
    }

    pub(crate) fn lack(&self) -> Lack {
        match &self.0 {
            Kind::Mechanism(mutant) => Some(mutant.lacks).into(),
            Kind::Rule(breach) => Lack(Some(breach.rule.into())),
        }
    }
}

impl From<Mechanism> for AnyMutant {
    fn from(lacks: Mechanism) -> Self {
        AnyMutant(Kind::Mechanism(mutants::of(lacks)))
    }
}

impl From<Breach> for AnyMutant {
    fn from(breach: Breach) -> Self {
        AnyMutant(Kind::Rule(breach))
    }
}
