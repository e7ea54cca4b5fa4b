//! The released enums of rules. Each names some variants of the one [`rule::Rule`].

use crate::chain::Replica;
use crate::coordinator::Coordinator;
use crate::mechanism::Without;
use crate::ring::{Gateway, Node};
use crate::rule::{self, Mutable, Rules};
use crate::witness::RollbackDetector;

/// Declares a released enum. `Old = New` is a variant whose rule has another name now.
macro_rules! released {
    ($(#[$attribute:meta])+ $name:ident: $($variant:ident $(= $rule:ident)?,)+) => {
        $(#[$attribute])+
        #[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        pub enum $name {
            $(#[doc = released!(@doc $($rule)? $variant)] $variant,)+
        }

        impl From<$name> for $crate::rule::Rule {
            fn from(released: $name) -> Self {
                match released {
                    $($name::$variant => released!(@rule $($rule)? $variant),)+
                }
            }
        }
    };
    (@doc $rule:ident $($old:ident)?) => { $crate::rule::doc_of_rule!($rule) };
    (@rule $rule:ident $($old:ident)?) => { $crate::rule::Rule::$rule };
}

/// Declares a released enum whose variants have the mutants of systems of actors.
macro_rules! with_mutants {
    ($(#[$attribute:meta])+ $name:ident: $($variant:ident,)+) => {
        released!($(#[$attribute])+ $name: $($variant,)+);

        impl $name {
            /// All variants, in the order of their declaration.
            pub const ALL: &[$name] = &[$($name::$variant,)+];

            /// Returns the name of the mutant that disables this variant, as `chainring check
            /// --mutants` prints it.
            pub fn mutant(self) -> &'static str {
                rule::Rule::from(self).mutant().expect("a released rule has a mutant")
            }

            /// Returns the variant's doc comment, which describes it in one or two sentences.
            pub fn sentence(self) -> &'static str {
                rule::Rule::from(self).sentence()
            }
        }
    };
}

with_mutants! {
    /// A protocol mechanism that a mutant can disable.
    Mechanism:
    Deduplication, LogAdmission, IncarnationCheck, LanesApart, IncarnationGrows, FifoCheck,
    TailReplies, DirtyForwarded, DirtyToAll, StretchClean, ApplyThenAcknowledge, OwnAcknowledgement,
    DurableEverywhere, OwnSynced, SyncedThenSaid, Terms, TermOrder, TermRecovered, DurableOfTerm,
    SaidAgain, SyncedAgain, RestCut, SameStays, LostCut, HeadAsked, AcksStay, StartSynced,
    InstallSynced, HandoverSynced, DoubtOnStart, DoubtOnInstall, DoubtEndsFirst, NewTailWaits,
    LearnerRecovers, LogBeforeChanges, SaveThenSend, LogRecovery, ResumeAfterRestart, WindowBound,
    SilenceReported, Retransmission, UnknownIsUnknown, SentRemembered, Retry, RecordedOutcome,
    ResendOnInstall, AloneCommitsLog, LeaseForReads, LeaseFromSending, LeaseShorter, LapseEach,
    BootCheck, LeaseWait, GrantsTimed, EveryVoteWaits, VoteEndsGrants, GrantsAssumed,
    GrantsRemembered, GrantsInView, CopiesKept, CopiesVoted, UnusualVotedLast, CopiesAwaited,
    AloneWithLease, EpochCheck, JoinsByLearning, LearnerEmptied, RowsNotOperations,
    LanesTransferred, TableWhole, TombstonesKept, RowsOfThisSince, CaughtOfThisSince, ReportsHeeded,
    PartsOnce, ChangesOnce, ChangesWhole, RowsByAge, LanesByAge, TeachingGoesOn, LogDropped,
    WholePrefix, ResumeWithin, PrefixOfThisHistory, RetainedRecovered, ScanBeforeChanges,
    PlaceDurable, HandoverDurable, HandoverEnds, ReadyWhenCaughtUp, TrimWhenCaughtUp,
    LearnerCommits, HandedOverWaits, LearnerSilent, StoreRequired, PromiseSaved, NewestVote,
    VotesInOrder, DecidedAnswers, MissedWait, QuorumMajority, ReadQuorum, PromiseKept,
    PromiseDurable, BallotPerAttempt, BallotIncarnation, Recent, SmallestBase, FoundAccepted,
    RefusalAccepted, RefusalOfAll, RiderPromised, RiderFresh, RiderQuorum, RiderOfContent,
    RiderOnce, RiderRefusesNothing, RiderBase, RiderProposed, RiderOfView, PurgeAll, PurgePromise,
    BallotFloor, VersionFloor, FloorsFetched, BallotEpoch, RingEpochCheck, QuorumJoint,
    FetchThenVote, FetchMajority, FetchForgets, FetchEachView, CopyIsNoVote, RepairIsNoVote,
    RepairNewer, RepairFloor, ListQuorum, ViewsByMajority, GiveUpByMajority, ReportsAwaited,
    NewerRowsOnly, TombstonesOfMembers, Refutation, RefutationSaved, LivesCounted, DeadSought,
    GatewaysFollow, RetryInEachLane, OldHeartbeatsAnswered, JoinsAgain, LearnsAgain, ProposesAgain,
    VotesFinished, SaidOnce, AsksAgain, AsksInEachLane, ReadsComplete, BackoffEnds, FetchesAgain,
    NodesFollow, WishTakenBack, WitnessesAsked, MarksKept, MarksSaved, StoresCompared,
    StartsCompared, StartsKept, AnswersOfStart, JoinedTold, WitnessesAskedAgain, KeysInTurn,
    ExchangeRepeats, UnknownEndsExchange,
}

with_mutants! {
    /// A protocol rule that a mutant can break. Unlike [`Mechanism`], this enum may gain variants.
    #[non_exhaustive]
    Rule:
    TeachesInDoubt, ReadyWithLog, TailMissed, RollbackStops, OlderHeadRefused, MembersProbed,
    DivergedStaysOut, SilentIgnored, HeldAsVote, ListedAsVote, ListedJointly, ListingWaitsInDoubt,
    VoteSynced, PromiseSynced, FloorRaised, WindowOverlaid, OlderTermsOverlaid, OperationsAwaited,
    RepliesWait, AppliedWhole, EveryRowChecked, RangesChecked, ToldWhenCommitted, ReplacedRowsLeft,
    WholeAfterParts, WholeAfterChanges, DueNeedsWrite, ExpiredDeleted, SweepChecksDeadline,
    WatchEndsEntry, StandbyAbstains, ChangeEndsGrants, GrantsInEpoch, GrantsInherited,
    GrantsAfterGap, GrantsOfOneSet, BatchRecalled, RepliesOfProposal, UnchangedChosen,
    FollowerBound, FetchedKept, SurvivorsFetch, PagesFresh,
}

pub mod busy {
    released! {
        /// A rule for busy nodes that a mutant can disable.
        Rule:
        Suspicion = BusyNotSuspected, OwnStall = OwnStallExcuses, Proposal = BusyNotRemoved,
        Silence = BusyNotReported, Deadline = BusyAwaited, SenderBound = BusySenderBound,
        ReceiverBound = BusyReceiverBound, LeaseEnds = BusyLeaseEnds, BacklogApart, SaveExcuses,
        CreditSpent, CommitBound, SliceExcuses, SliceBound, DiskBound, PeerHeard, DeafIsSilent,
        ReportedIsIgnored,
    }
}

pub mod clocks {
    released! {
        /// A rule of clock agreement that a mutant can disable.
        Rule:
        TwoClocks, Majority = MajorityOfClocks, RoundTrip = RoundTripCounted, Fresh = ReadingsFresh,
        NarrowStart, Holdover = OffsetHeld, StepBack = TimeStepsBack, Spread = ClocksClose,
        Alone = OwnClockIfAlone, OneChain = ClocksOfOneChain, Adoption = TimeAdopted, AdoptionBound,
        NoSecondVote,
    }
}

pub mod fatal {
    released! {
        /// A rule for fatal commands that a mutant can disable.
        Rule:
        Named = CommandNamed, Withdrawn = NameWithdrawn, ReadAwaitsSilence,
    }
}

pub mod front {
    released! {
        /// A rule of command queueing, resending or pub/sub delivery that a mutant can disable.
        #[non_exhaustive]
        Rule:
        OneRunInFlight, OnePolicy, RetryStaysFirst, PartsStayFirst, UnknownReported, PopPersists,
        PopGoesAlone, CancelWaits, UnknownNotResent, OversizeRefused, GapCloses, SkipCloses,
        RemovalCloses, LapseTolerated, BarrierAwaitsLog, BarrierNeedsLease, BarrierFilters,
        MapStays, SwitchWaits,
    }
}

pub mod group {
    released! {
        /// A rule of groups of reads that a mutant can disable.
        Rule:
        OwnAnswers, OneBallot, Majority = MajorityOfVotes, ValueAwaited,
    }
}

pub mod memory {
    released! {
        /// A rule of promises in memory that a mutant can disable.
        Rule:
        AcceptFenced, PurgeFenced, CopyFenced, CeilingSynced, RegisterSynced, SavedAtStop,
    }
}

pub mod shaping {
    released! {
        /// A rule of traffic shaping that a mutant can disable.
        Rule:
        PagesOnce, FreshPages = PagesFresh, ChangesWait,
    }
}

impl Mechanism {
    /// Returns the mechanism that names a rule, if any. For a constant, this compiles to one.
    #[inline]
    pub(crate) fn of(rule: rule::Rule) -> Option<Mechanism> {
        // The table begins with these, in the same order.
        Mechanism::ALL.get(rule as usize).copied()
    }
}

impl Rules {
    /// Returns the rules of the mutant that lacks `rule`.
    pub fn without(rule: front::Rule) -> Self {
        Rules::lacking(Some(rule))
    }
}

impl<S> Replica<S, Without> {
    /// Returns the mutant of this replica that breaks `rule`.
    pub fn breaking(self, rule: Rule) -> Self {
        self.keeping(Rules::lacking(Some(rule)))
    }
}

impl<S> Node<S, Without> {
    /// Returns the mutant of this node that breaks `rule`.
    pub fn breaking(self, rule: Rule) -> Self {
        self.keeping(Rules::lacking(Some(rule)))
    }
}

impl<S> Gateway<S, Without> {
    /// Returns the mutant of this gateway that breaks `rule`.
    pub fn breaking(self, rule: Rule) -> Self {
        self.keeping(Rules::lacking(Some(rule)))
    }
}

impl RollbackDetector<Without> {
    /// Returns the mutant of this detector that breaks `rule`.
    pub fn breaking(self, rule: Rule) -> Self {
        self.keeping(Rules::lacking(Some(rule)))
    }
}

impl<V, S, M> Coordinator<V, S, M> {
    /// Returns the mutant of this coordinator that breaks `rule`.
    pub fn breaking(self, rule: Rule) -> Self {
        self.keeping(Rules::lacking(Some(rule)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_a_mechanism_only_under_its_own_name() {
        for rule in rule::Rule::ALL {
            let named = Mechanism::ALL.iter().find(|it| rule::Rule::from(**it) == *rule);
            assert_eq!(Mechanism::of(*rule), named.copied(), "add new rules below these");
        }
    }
}
