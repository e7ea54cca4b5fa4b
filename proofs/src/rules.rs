//! Mutants that break one [`Rule`], each with the property that it must violate.
//!
//! [`mutants`](crate::mutants) has the corresponding mutants that lack one `Mechanism`.

use crate::catalogue::{self, Entry, Lack};
use crate::checker::run::Watcher;
use crate::claim::Claim;
use crate::claim::of_batches::{
    ON_PREFIX, ONE_MOMENT, SERIALIZABLE, SMALL_CHANGES, TOLD_COMMITTED,
};
use crate::mutants::{MutantResult, MutantSearch};
use crate::ring::mutants as schedules;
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

/// For each rule: a model, the property that the model violates if the rule is broken, and
/// optionally a scripted counterexample. A test checks that no rule is missing.
const CONTROLS: &[(Rule, &str, Claim, Option<&str>)] = &[
    (Rule::TeachesInDoubt, "ends-copies-head", Claim::LearnersJoin, None),
    (Rule::ReadyWithLog, "copies-head", Claim::Held, None),
    (Rule::TailMissed, "ends-copies-tail", Claim::LearnersJoin, None),
    (Rule::RollbackStops, "ends-older-tail", Claim::OlderCopiesFound, None),
    (Rule::OlderHeadRefused, "chain-older-head", Claim::Linearizable, None),
    (Rule::MembersProbed, "ends-older-head", Claim::OlderCopiesFound, None),
    (Rule::DivergedStaysOut, "return-differs-late", Claim::Agreement, None),
    (Rule::SilentIgnored, "disks-silent", Claim::OlderCopiesDoNotServe, None),
    (Rule::HeldAsVote, "ring-purge-copy", Claim::Linearizable, Some(schedules::HELD_AS_VOTE)),
    (Rule::ListedAsVote, "ring-list-moved", Claim::Linearizable, None),
    (Rule::ListedJointly, "ring-list-joint", Claim::Linearizable, Some(schedules::LISTED_JOINTLY)),
    (Rule::ListingWaitsInDoubt, "sync-list", Claim::Linearizable, None),
    (Rule::VoteSynced, "sync-votes", Claim::OneView, None),
    (Rule::PromiseSynced, "ring-sync-rivals", Claim::OneLineage, None),
    (Rule::FloorRaised, "ring-purge-twice", Claim::Linearizable, None),
    (Rule::FetchedKept, "ring-reform-move", Claim::Linearizable, None),
    (Rule::SurvivorsFetch, "ring-reform-five", Claim::Linearizable, None),
    (Rule::StandbyAbstains, "change-removed", Claim::OneView, None),
    (Rule::ChangeEndsGrants, "change-leases", Claim::LeasesEnd, None),
    (Rule::GrantsInEpoch, "change-leases", Claim::LeasesEnd, None),
    (Rule::GrantsInherited, "change-only", Claim::Linearizable, None),
    (Rule::GrantsAfterGap, "change-back", Claim::LeasesEnd, None),
    (Rule::GrantsOfOneSet, "change-shrink", Claim::LeasesEnd, None),
    (Rule::BatchRecalled, "ring-batch", Claim::AtMostOnce, None),
    (Rule::RepliesOfProposal, "ring-batch-replies", Claim::Linearizable, None),
    (Rule::UnchangedChosen, "ring-batch-unchanged", Claim::Linearizable, None),
    (Rule::PagesFresh, "grow-ahead", Claim::Agreement, None),
    (Rule::FollowerBound, "sync-full", Claim::Bounded, None),
];

/// For each rule about command batches: a model, the property that the model violates if the rule
/// is broken, and the `Claim` variant most similar to that property.
const OF_BATCHES: &[(Rule, &str, &str, Claim)] = &[
    (Rule::WindowOverlaid, "batch-crash", ON_PREFIX, Claim::Agreement),
    (Rule::OlderTermsOverlaid, "batch-views", SERIALIZABLE, Claim::Linearizable),
    (Rule::OperationsAwaited, "batch-mixed", SERIALIZABLE, Claim::Linearizable),
    (Rule::RepliesWait, "batch-pop", SERIALIZABLE, Claim::Linearizable),
    (Rule::AppliedWhole, "batch-torn", SERIALIZABLE, Claim::Linearizable),
    (Rule::EveryRowChecked, "batch-reads", SERIALIZABLE, Claim::Linearizable),
    (Rule::RangesChecked, "batch-range", SERIALIZABLE, Claim::Linearizable),
    (Rule::ToldWhenCommitted, "batch-publish", TOLD_COMMITTED, Claim::Held),
    (Rule::ReplacedRowsLeft, "batch-return", SMALL_CHANGES, Claim::Bounded),
    (Rule::WholeAfterParts, "batch-grow", ONE_MOMENT, Claim::Agreement),
    (Rule::WholeAfterChanges, "batch-grow", ONE_MOMENT, Claim::Agreement),
    (Rule::DueNeedsWrite, "batch-expiry", SERIALIZABLE, Claim::Linearizable),
    (Rule::ExpiredDeleted, "batch-expiry", SERIALIZABLE, Claim::Linearizable),
    (Rule::SweepChecksDeadline, "batch-sweep", SERIALIZABLE, Claim::Linearizable),
    (Rule::WatchEndsEntry, "batch-watch", SERIALIZABLE, Claim::Linearizable),
];

/// Returns every mutant that breaks a rule.
pub fn all() -> Vec<RuleMutant> {
    let breach = |(rule, model, falls, schedule): (Rule, &str, Claim, _)| {
        let entry = catalogue::find(model).expect("a test holds that controls name models");
        RuleMutant { rule, entry, falls, schedule }
    };
    let of_batches = OF_BATCHES.iter().map(|&(rule, model, _, falls)| (rule, model, falls, None));
    CONTROLS.iter().copied().chain(of_batches).map(breach).collect()
}

impl RuleMutant {
    /// Returns the name of the property that must be violated.
    pub fn violates(&self) -> &'static str {
        let of_batches = OF_BATCHES.iter().find(|(rule, ..)| *rule == self.rule);
        of_batches.map_or(self.falls.name(), |(_, _, property, _)| property)
    }

    /// Searches for the shortest violation of the mutant's property, or replays the mutant's
    /// scripted counterexample if it has one.
    pub fn hunt(&self, progress: Option<Watcher>) -> MutantResult {
        let RuleMutant { rule, ref entry, schedule, .. } = *self;
        let falls = self.violates();
        MutantSearch { name: rule.mutant(), lacks: Lack(Some(rule.into())), entry, falls, schedule }
            .run(progress)
    }
}
