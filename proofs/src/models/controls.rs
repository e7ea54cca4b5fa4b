//! For each rule of the protocols, the model and the property that catch its mutant.

use crate::claim::Claim::*;
use crate::claim::SOURCE_HEARD;
use crate::claim::of_batches::*;
use crate::ring::mutants as schedules;
use chainring_model::internal::Rule;

/// A mutant, and what catches it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Control {
    /// The rule that the mutant lacks.
    pub rule: Rule,
    /// The mutant's name.
    pub name: &'static str,
    /// The name of the model that catches the mutant.
    pub model: &'static str,
    /// The property that the mutant must violate.
    pub property: &'static str,
    /// A scripted counterexample, if a search would take too long.
    pub schedule: Option<&'static str>,
}

/// Returns all mutants of systems of actors, in the order of their rules.
pub(crate) fn all() -> impl Iterator<Item = Control> {
    Rule::ALL.iter().filter_map(|rule| of(*rule))
}

/// Gives a property that is no `Claim` the same method.
trait Named {
    fn name(self) -> &'static str;
}

impl Named for &'static str {
    fn name(self) -> &'static str {
        self
    }
}

/// Takes rows of a rule, a model, a property and optionally a scripted counterexample.
macro_rules! controls {
    ($($rule:ident => $model:literal, $property:ident $(, $schedule:path)?;)+) => {
        /// Returns the mutant without a rule, or `None` if only components' models break that.
        pub(crate) fn of(rule: Rule) -> Option<Control> {
            let name = rule.mutant()?;
            let (model, property, schedule) = match rule {
                $(Rule::$rule => ($model, $property.name(), None$(.or(Some($schedule)))?),)+
                _ => panic!("the mutant `{name}` needs a row in proofs/src/models/controls.rs"),
            };
            Some(Control { rule, name, model, property, schedule })
        }
    };
}

controls! {
    // Rules of the chain.
    Deduplication => "chain-count", Linearizable;
    LogAdmission => "chain-crash", AtMostOnce;
    IncarnationCheck => "chain-count", Linearizable;
    LanesApart => "chain-lanes", Linearizable;
    ResumeAfterRestart => "chain-resume", CanFinish;
    WindowBound => "chain-full", Bounded;
    UnknownIsUnknown => "chain-unknown", RefusedIsRefused;
    SentRemembered => "copies-gateway", RefusedIsRefused;
    IncarnationGrows => "chain-count", IncarnationsGrow;
    FifoCheck => "chain-crash", InProcessRequests;
    TailReplies => "chain-keys", Held;
    DirtyForwarded => "chain-reads", Linearizable;
    DirtyToAll => "chain-keys", Linearizable;
    StretchClean => "chain-list", Linearizable;
    ApplyThenAcknowledge => "chain-reads", Held;
    OwnAcknowledgement => "chain-reads", Held;
    DurableEverywhere => "sync-two", Held;
    OwnSynced => "sync-two", Held;
    SyncedThenSaid => "sync-two", Vouched;
    Terms => "sync-two", Agreement;
    TermOrder => "sync-three", UpdatePropagation;
    TermRecovered => "sync-twice", Held;
    DurableOfTerm => "sync-twice", Held;
    SaidAgain => "sync-twice", Agreement;
    SyncedAgain => "sync-twice", Held;
    RestCut => "sync-twice", AtMostOnce;
    SameStays => "sync-three", Held;
    LostCut => "sync-lost", NoDeadEnd;
    HeadAsked => "sync-lossy", CanFinish;
    AcksStay => "sync-lossy", CanFinish;
    StartSynced => "sync-twice", Agreement;
    InstallSynced => "chain-views-crash", Held;
    HandoverSynced => "grow-crash", Handover;
    DoubtOnStart => "sync-two", Linearizable;
    DoubtOnInstall => "chain-views", Linearizable;
    DoubtEndsFirst => "sync-grow", Held;
    NewTailWaits => "chain-views-crash", Held;
    LearnerRecovers => "sync-grow", Linearizable;
    LogBeforeChanges => "sync-return", Agreement;
    SaveThenSend => "chain-torn", Vouched;
    LogRecovery => "chain-crash", Durable;
    SilenceReported => "chain-silent", NoDeadEnd;
    Retransmission => "chain-lossy", CanFinish;
    Retry => "chain-lossy", CanFinish;
    RecordedOutcome => "chain-lossy", CanFinish;
    ResendOnInstall => "chain-views", NoDeadEnd;
    AloneCommitsLog => "copies-reform", NoDeadEnd;
    LeaseForReads => "chain-lease", Linearizable;
    LeaseFromSending => "chain-lease", Linearizable;
    LeaseShorter => "chain-lease", Linearizable;
    LapseEach => "chain-lease", Linearizable;
    GrantsTimed => "chain-lease", Linearizable;
    BootCheck => "chain-lease-crash", Linearizable;
    LeaseWait => "chain-lease", Linearizable;
    EveryVoteWaits => "chain-lease-council", Linearizable;
    VoteEndsGrants => "chain-lease-council", LeasesEnd;
    GrantsAssumed => "chain-lease-crash", Linearizable;
    GrantsRemembered => "chain-views-leases", Linearizable;
    GrantsInView => "chain-lease-behind", Linearizable;
    CopiesKept => "copies", Copies;
    CopiesVoted => "copies-lax", Copies;
    UnusualVotedLast => "copies-lax", Passable;
    CopiesAwaited => "grow-copies", Copies;
    AloneWithLease => "chain-anew", Held;
    EpochCheck => "grow-late", Linearizable;
    JoinsByLearning => "grow-old", Held;
    LearnerEmptied => "grow-old", Agreement;
    RowsNotOperations => "grow-one", Linearizable;
    LanesTransferred => "grow-one", Agreement;
    TableWhole => "grow-lanes", Agreement;
    TombstonesKept => "grow-keys", Agreement;
    RowsOfThisSince => "grow-again", Retained;
    CaughtOfThisSince => "grow-again", Retained;
    ReportsHeeded => "grow-again", Stable;
    PartsOnce => "grow-keys", Agreement;
    ChangesOnce => "grow-keys", Agreement;
    ChangesWhole => "grow-batch", Agreement;
    RowsByAge => "grow-keys", Agreement;
    LanesByAge => "grow-one", Agreement;
    TeachingGoesOn => "grow-two", Retained;
    LogDropped => "return-away", AtMostOnce;
    WholePrefix => "return-learner", Agreement;
    ResumeWithin => "return-trimmed", Retained;
    PrefixOfThisHistory => "return-other", Agreement;
    RetainedRecovered => "grow-lossy", CanFinish;
    ScanBeforeChanges => "grow-empty", Retained;
    PlaceDurable => "grow-crash", Agreement;
    HandoverDurable => "grow-crash", Stable;
    HandoverEnds => "grow-again", Handover;
    ReadyWhenCaughtUp => "grow-one", Stable;
    TrimWhenCaughtUp => "grow-one", Retained;
    LearnerCommits => "grow-one", Linearizable;
    HandedOverWaits => "grow-one", Linearizable;
    LearnerSilent => "grow-stale", Linearizable;
    StoreRequired => "grow-disk", Held;
    ReadyWithLog => "copies-head", Held;
    OlderHeadRefused => "chain-older-head", Linearizable;
    DivergedStaysOut => "return-differs-late", Agreement;
    ListingWaitsInDoubt => "sync-list", Linearizable;
    PagesFresh => "grow-ahead", Agreement;
    FollowerBound => "sync-full", Bounded;

    // Rules of a chain's batches.
    WindowOverlaid => "batch-crash", ON_PREFIX;
    OlderTermsOverlaid => "batch-views", SERIALIZABLE;
    OperationsAwaited => "batch-mixed", SERIALIZABLE;
    RepliesWait => "batch-pop", SERIALIZABLE;
    AppliedWhole => "batch-torn", SERIALIZABLE;
    EveryRowChecked => "batch-reads", SERIALIZABLE;
    RangesChecked => "batch-range", SERIALIZABLE;
    ToldWhenCommitted => "batch-publish", TOLD_COMMITTED;
    ReplacedRowsLeft => "batch-return", SMALL_CHANGES;
    WholeAfterParts => "batch-grow", ONE_MOMENT;
    WholeAfterChanges => "batch-grow", ONE_MOMENT;
    DueNeedsWrite => "batch-expiry", SERIALIZABLE;
    ExpiredDeleted => "batch-expiry", SERIALIZABLE;
    SweepChecksDeadline => "batch-sweep", SERIALIZABLE;
    WatchEndsEntry => "batch-watch", SERIALIZABLE;

    // Rules of the coordinators.
    PromiseSaved => "coordinators", OneView;
    NewestVote => "coordinators-votes", OneView;
    VotesInOrder => "coordinators-late", OneView;
    DecidedAnswers => "coordinators", OneView;
    ViewsByMajority => "coordinators", OneView;
    MissedWait => "coordinators-return", MissedWait;
    SourceHeard => "coordinators-return", SOURCE_HEARD;
    VoteSynced => "sync-votes", OneView;
    StandbyAbstains => "change-removed", OneView;
    ChangeEndsGrants => "change-leases", LeasesEnd;
    GrantsInEpoch => "change-leases", LeasesEnd;
    GrantsInherited => "change-only", Linearizable;
    GrantsAfterGap => "change-back", LeasesEnd;
    GrantsOfOneSet => "change-shrink", LeasesEnd;

    // Rules of the failure detector.
    NewerRowsOnly => "members-stale", DeadStayDead;
    TombstonesOfMembers => "members-stale", DeadStayDead;
    Refutation => "members-two", SaidIsRefuted;
    RefutationSaved => "members-crash", RestartIsNewLife;
    LivesCounted => "members-crash", RestartIsNewLife;
    DeadSought => "members-lossy", CanFinish;

    // Rules of the rollback detector.
    WitnessesAsked => "disks-two", OlderCopiesDoNotServe;
    MarksKept => "disks-two", OlderCopiesDoNotServe;
    MarksSaved => "disks-two", Durable;
    StoresCompared => "disks-new", OlderCopiesDoNotServe;
    StartsCompared => "disks-silent", SeenStaysSeen;
    StartsKept => "disks-again", SeenStaysSeen;
    AnswersOfStart => "disks-two", OlderCopiesDoNotServe;
    SilentIgnored => "disks-silent", OlderCopiesDoNotServe;

    // Rules of client connections.
    KeysInTurn => "front-order", InOrderSent;
    ExchangeRepeats => "front-exchange", Linearizable;
    UnknownEndsExchange => "front-exchange", Linearizable;

    // Rules of the ring.
    QuorumMajority => "ring-write-read", Linearizable;
    ReadQuorum => "ring-read", Linearizable;
    PromiseKept => "ring-write", OneLineage;
    PromiseDurable => "ring-crash-write", OneLineage;
    BallotPerAttempt => "ring-lanes", OneValuePerBallot;
    BallotIncarnation => "ring-crash-gateway", OneValuePerBallot;
    Recent => "ring-recent-2", Linearizable;
    SmallestBase => "ring-recent-1", Linearizable;
    FoundAccepted => "ring-recent-2", Linearizable;
    RefusalAccepted => "ring-compete", Linearizable;
    RefusalOfAll => "ring-compete-again", Linearizable;
    RiderPromised => "ring-rider-again", OneLineage;
    RiderFresh => "ring-rider-delete", OneValuePerBallot;
    RiderQuorum => "ring-rider-unknown", OneLineage;
    RiderOfContent => "ring-rider-lanes", OneLineage;
    RiderOnce => "ring-rider-delete", OneValuePerBallot;
    RiderRefusesNothing => "ring-rider-swap", Linearizable;
    RiderBase => "ring-rider-recent", Linearizable;
    RiderProposed => "ring-rider-unknown", RefusedForGood;
    RiderOfView => "ends-ring-rider-move", OperationsEnd;
    PurgeAll => "ring-purge-missed", Linearizable;
    PurgePromise => "ring-purge-write", Linearizable;
    BallotFloor => "ring-purge", Linearizable, schedules::BALLOT_FLOOR;
    VersionFloor => "ring-purge-again", Linearizable;
    FloorsFetched => "ring-move-purged", Linearizable, schedules::FLOORS_FETCHED;
    BallotEpoch => "ring-move-epoch", OneLineage, schedules::BALLOT_EPOCH;
    RingEpochCheck => "ring-move-epoch", Linearizable, schedules::EPOCH_CHECK;
    QuorumJoint => "ring-pair-back", Linearizable;
    FetchThenVote => "ring-move", Linearizable;
    FetchMajority => "ring-move", Linearizable;
    FetchForgets => "ring-move-stale", Linearizable;
    FetchEachView => "ring-move-missed", Held;
    CopyIsNoVote => "ring-move-half", Linearizable;
    RepairIsNoVote => "ring-repair", OneLineage;
    RepairNewer => "ring-repair", Held;
    RepairFloor => "ring-repair-purge", GoneForGood;
    ListQuorum => "ring-list", ListingsCurrent;
    GiveUpByMajority => "ring-give-up-one", NothingGivenUp;
    ReportsAwaited => "ring-move", Linearizable;
    HeldAsVote => "ring-purge-copy", Linearizable, schedules::HELD_AS_VOTE;
    ListedAsVote => "ring-list-moved", Linearizable;
    ListedJointly => "ring-list-joint", Linearizable, schedules::LISTED_JOINTLY;
    PromiseSynced => "ring-sync-rivals", OneLineage;
    FloorRaised => "ring-purge-twice", Linearizable;
    FetchedKept => "ring-reform-move", Linearizable;
    SurvivorsFetch => "ring-reform-five", Linearizable;
    BatchRecalled => "ring-batch", AtMostOnce;
    RepliesOfProposal => "ring-batch-replies", Linearizable;
    UnchangedChosen => "ring-batch-unchanged", Linearizable;

    // Rules needed only for liveness.
    GatewaysFollow => "ends-chain-told", ViewsKnown;
    RetryInEachLane => "ends-chain-lanes", OperationsEnd;
    OldHeartbeatsAnswered => "ends-chain-told", ViewsKnown;
    JoinsAgain => "ends-grow-join", LearnersJoin;
    LearnsAgain => "ends-grow", LearnersJoin;
    ProposesAgain => "ends-council", SuspicionsEnd;
    VotesFinished => "ends-council-crash", VotesDecided;
    SaidOnce => "ends-council-return", WishesKnown;
    AsksAgain => "ends-ring", OperationsEnd;
    AsksInEachLane => "ends-ring-lanes", OperationsEnd;
    ReadsComplete => "ends-ring-read", OperationsEnd;
    BackoffEnds => "ends-ring-rivals", OperationsEnd;
    FetchesAgain => "ends-ring-joint-crash", JointViewsEnd;
    NodesFollow => "ends-ring-join", ViewsKnown;
    WishTakenBack => "ends-ring-stay", WishesKnown;
    WitnessesAskedAgain => "ends-disks", OlderCopiesFound;
    JoinedTold => "ends-disks-joined", DisksTold;
    TeachesInDoubt => "ends-copies-head", LearnersJoin;
    TailMissed => "ends-copies-tail", LearnersJoin;
    RollbackStops => "ends-older-tail", OlderCopiesFound;
    MembersProbed => "ends-older-head", OlderCopiesFound;
}
