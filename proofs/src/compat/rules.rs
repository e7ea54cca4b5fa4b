//! The released description of a mutant that breaks a [`Rule`].

use super::catalogue::Entry;
use super::mutants::{described, without};
use crate::checker::run::Watcher;
use crate::claim::{Claim, of_batches};
use crate::mutants::MutantResult;
use crate::picture::Picture;
use crate::runs::{AnyMutant, Variant};
use chainring_model::Rule;

// An alias for compatibility with earlier releases.
pub use self::RuleMutant as Breach;

/// A protocol that breaks one rule, with the model and property that catch it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RuleMutant {
    /// The broken rule.
    pub rule: Rule,
    /// The model that catches the mutant.
    pub entry: Entry,
    /// The property that the mutant must violate. Properties of command batches have no [`Claim`]
    /// variant, so for them this is the most similar variant; [`violates`](Self::violates) returns
    /// the exact name.
    pub falls: Claim,
    /// A scripted counterexample, if a search would take too long.
    pub schedule: Option<&'static str>,
}

/// Each property of batches, with the `Claim` that is most similar to it.
const SIMILAR: [(&str, Claim); 5] = [
    (of_batches::ON_PREFIX, Claim::Agreement),
    (of_batches::SERIALIZABLE, Claim::Linearizable),
    (of_batches::TOLD_COMMITTED, Claim::Held),
    (of_batches::SMALL_CHANGES, Claim::Bounded),
    (of_batches::ONE_MOMENT, Claim::Agreement),
];

/// Returns every mutant that breaks a rule.
pub fn all() -> Vec<RuleMutant> {
    let describe = |rule: Rule| {
        let mutant = without(rule.into());
        let property = mutant.violates();
        let similar = SIMILAR.iter().find(|(name, _)| *name == property).map(|(_, claim)| *claim);
        let falls = Claim::named(property).or(similar).expect("a known property");
        RuleMutant { rule, entry: mutant.entry().clone(), falls, schedule: mutant.schedule() }
    };
    Rule::ALL.iter().copied().map(describe).collect()
}

impl RuleMutant {
    /// Returns the name of the property that must be violated.
    pub fn violates(&self) -> &'static str {
        let property = without(self.rule.into()).violates();
        if Claim::named(property).is_some() { self.falls.name() } else { property }
    }

    /// Searches for the shortest violation of the mutant's property, or replays the mutant's
    /// scripted counterexample if it has one.
    pub fn hunt(&self, progress: Option<Watcher>) -> MutantResult {
        AnyMutant::from(self.clone()).hunt(progress)
    }

    /// Draws this mutant's counterexample.
    ///
    /// # Errors
    /// When the mutant is not caught.
    pub fn picture(&self) -> Result<Picture, String> {
        Variant::from(AnyMutant::from(self.clone())).search(None, None)
    }
}

impl From<RuleMutant> for AnyMutant {
    fn from(mutant: RuleMutant) -> Self {
        described(mutant.rule.into(), &mutant.entry, mutant.violates(), mutant.schedule)
    }
}
