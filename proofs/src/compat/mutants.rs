//! The released description of a mutant that lacks a [`Mechanism`].

use super::catalogue::Entry;
use crate::checker::run::Watcher;
use crate::claim::Claim;
use crate::models::ActorSystem;
use crate::mutants::MutantResult;
use crate::runs::AnyMutant;
use chainring_model::Mechanism;
use chainring_model::internal::Rule;

/// A protocol that lacks one mechanism, with the model and property that catch it.
#[derive(Clone, Debug)]
pub struct Mutant {
    /// The missing mechanism.
    pub lacks: Mechanism,
    /// The model that catches the mutant.
    pub entry: Entry,
    /// The property that the mutant must violate.
    pub falls: Claim,
    /// A scripted counterexample that replaces the search: see
    /// [`schedule`](mod@crate::checker::schedule).
    pub schedule: Option<&'static str>,
}

impl Mutant {
    /// Searches for the shortest violation of the mutant's property, or replays the mutant's
    /// scripted counterexample if it has one.
    pub fn hunt(&self) -> MutantResult {
        self.hunt_watched(None)
    }

    /// Runs [`Self::hunt`] with a progress callback.
    pub fn hunt_watched(&self, progress: Option<Watcher>) -> MutantResult {
        described(self.lacks.into(), &self.entry, self.falls.name(), self.schedule).hunt(progress)
    }
}

impl AnyMutant {
    /// Returns the model that catches the mutant.
    pub fn entry(&self) -> &Entry {
        self.released.get_or_init(|| self.system.clone().into())
    }
}

impl From<Mechanism> for AnyMutant {
    fn from(lacks: Mechanism) -> Self {
        without(lacks.into())
    }
}

/// Returns every mutant, in the order of [`Mechanism::ALL`].
pub fn all() -> Vec<Mutant> {
    Mechanism::ALL.iter().map(|lacks| of(*lacks)).collect()
}

/// Returns the sentence that introduces a mutant in a diagram or page.
pub fn introduced(lacks: Mechanism) -> String {
    let sentence = lacks.sentence();
    let sentence = sentence.strip_prefix("Ring: ").unwrap_or(sentence);
    format!("This mutant lacks the following rule: {sentence}")
}

/// Returns the mutant that lacks this mechanism.
pub fn of(lacks: Mechanism) -> Mutant {
    let mutant = AnyMutant::from(lacks);
    let falls = Claim::named(mutant.violates()).expect("a mechanism's property is a `Claim`");
    Mutant { lacks, entry: mutant.entry().clone(), falls, schedule: mutant.schedule() }
}

pub(super) fn without(rule: Rule) -> AnyMutant {
    AnyMutant::without(rule).expect("a released rule has a mutant")
}

/// Returns the mutant with the public fields of a released description, which a program may change.
pub(super) fn described(
    rule: Rule,
    entry: &Entry,
    property: &'static str,
    schedule: Option<&'static str>,
) -> AnyMutant {
    let mutant = without(rule).caught_by(ActorSystem::from(entry), property, schedule);
    AnyMutant { released: entry.clone().into(), ..mutant }
}
