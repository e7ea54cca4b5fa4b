//! Mutants: protocols that lack one mechanism, each with the property that it must violate.

use crate::catalogue::{self, Entry, Lack, Steps};
use crate::checker::crash_points::Order;
use crate::checker::run::{Options, Report, Search, Watcher};
use crate::checker::schedule::Followed;
use crate::claim::Claim;
use crate::ring::mutants as ring;
use chainring_model::Mechanism;
use serde::Serialize;
use std::time::Instant;

// An alias for compatibility with earlier releases.
pub use self::MutantResult as Catch;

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

/// The result of an attempt to catch a mutant.
#[derive(Clone, Debug, Serialize)]
pub struct MutantResult {
    /// The mutant's name.
    pub mutant: &'static str,
    /// The model that catches the mutant.
    pub model: &'static str,
    /// The property that the mutant must violate.
    pub property: &'static str,
    /// Whether the property was violated.
    pub caught: bool,
    /// An error message if a step of the mutant's scripted counterexample was not enabled.
    pub stuck: Option<String>,
    /// The number of steps in the counterexample: the shortest one found, or the scripted one.
    pub length: usize,
    /// The number of distinct states found before the search stopped.
    pub states: usize,
    /// The full report, with the counterexample.
    pub report: Report,
}

impl Mutant {
    /// Searches for the shortest violation of the mutant's property, or replays the mutant's
    /// scripted counterexample if it has one.
    pub fn hunt(&self) -> MutantResult {
        self.hunt_watched(None)
    }

    /// Runs [`Self::hunt`] with a progress callback.
    pub fn hunt_watched(&self, progress: Option<Watcher>) -> MutantResult {
        let Mutant { lacks, ref entry, falls, schedule } = *self;
        let falls = falls.name();
        MutantSearch { name: lacks.mutant(), lacks: Some(lacks).into(), entry, falls, schedule }
            .run(progress)
    }
}

/// The search for a counterexample in a mutant that lacks a `Mechanism` or a `Rule`.
pub(crate) struct MutantSearch<'a> {
    pub name: &'static str,
    pub lacks: Lack,
    pub entry: &'a Entry,
    pub falls: &'static str,
    pub schedule: Option<&'static str>,
}

impl MutantSearch<'_> {
    pub fn run(&self, progress: Option<Watcher>) -> MutantResult {
        if let Some(schedule) = self.schedule {
            return self.follow(schedule);
        }
        let options = Options {
            search: Search::Breadth,
            threads: 1, // so that lengths and counts are the same every time
            until: Some(self.falls),
            progress,
            most: None,
        };
        let report = self.entry.run_lacking(self.lacks, &options);
        let verdict = report.verdict(self.falls);
        let trace = verdict.and_then(|verdict| verdict.trace.as_ref());
        MutantResult {
            mutant: self.name,
            model: self.entry.name,
            property: self.falls,
            caught: verdict.is_some_and(|verdict| !verdict.stands),
            stuck: None,
            length: trace.map_or(0, |trace| trace.steps.len()),
            states: report.unique_states,
            report,
        }
    }

    fn follow(&self, schedule: &str) -> MutantResult {
        let start = Instant::now();
        let Followed { fell, stuck, trace } =
            self.entry.follow_lacking(self.lacks, schedule, Some(self.falls));
        let length = trace.steps.len();
        let caught = fell.is_some();
        let report = Report {
            name: self.entry.name.to_string(),
            configuration: self.entry.configuration(),
            exhaustive: false,
            unique_states: length,
            states: length,
            depth: length,
            seconds: start.elapsed().as_secs_f64(),
            properties: fell.into_iter().collect(),
        };
        let (mutant, model, property) = (self.name, self.entry.name, self.falls);
        MutantResult { mutant, model, property, caught, stuck, length, states: length, report }
    }
}

/// The model and property that catch the mutant lacking a given mechanism.
struct Control {
    /// The model that catches the mutant.
    model: &'static str,
    /// The property that the mutant must violate.
    falls: Claim,
    /// A scripted counterexample, if a search would take too long.
    schedule: Option<&'static str>,
}

/// Maps each [`Mechanism`] to a model, the property that the model violates without the mechanism,
/// and optionally a scripted counterexample. Expands to a `match` without a wildcard, so a missing
/// mechanism is a compile error.
macro_rules! controls {
    ($($lacks:ident => $model:literal, $falls:ident $(, schedule $schedule:path)?;)+) => {
        fn control(lacks: Mechanism) -> Control {
            match lacks {
                $(Mechanism::$lacks => Control {
                    model: $model,
                    falls: Claim::$falls,
                    schedule: controls!(@ $($schedule)?),
                },)+
            }
        }
    };
    (@ $schedule:path) => { Some($schedule) };
    (@) => { None };
}

controls! {
    // Mechanisms of the chain.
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

    // Mechanisms of the coordinators.
    PromiseSaved => "coordinators", OneView;
    NewestVote => "coordinators-votes", OneView;
    VotesInOrder => "coordinators-late", OneView;
    DecidedAnswers => "coordinators", OneView;
    ViewsByMajority => "coordinators", OneView;
    MissedWait => "coordinators-return", MissedWait;

    // Mechanisms of the failure detector.
    NewerRowsOnly => "members-stale", DeadStayDead;
    TombstonesOfMembers => "members-stale", DeadStayDead;
    Refutation => "members-two", SaidIsRefuted;
    RefutationSaved => "members-crash", RestartIsNewLife;
    LivesCounted => "members-crash", RestartIsNewLife;
    DeadSought => "members-lossy", CanFinish;

    // Mechanisms of the rollback detector.
    WitnessesAsked => "disks-two", OlderCopiesDoNotServe;
    MarksKept => "disks-two", OlderCopiesDoNotServe;
    MarksSaved => "disks-two", Durable;
    StoresCompared => "disks-new", OlderCopiesDoNotServe;
    StartsCompared => "disks-silent", SeenStaysSeen;
    StartsKept => "disks-again", SeenStaysSeen;
    AnswersOfStart => "disks-two", OlderCopiesDoNotServe;

    // Mechanisms of client connections.
    KeysInTurn => "front-order", InOrderSent;
    ExchangeRepeats => "front-exchange", Linearizable;
    UnknownEndsExchange => "front-exchange", Linearizable;

    // Mechanisms of the ring.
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
    BallotFloor => "ring-purge", Linearizable, schedule ring::BALLOT_FLOOR;
    VersionFloor => "ring-purge-again", Linearizable;
    FloorsFetched => "ring-move-purged", Linearizable, schedule ring::FLOORS_FETCHED;
    BallotEpoch => "ring-move-epoch", OneLineage, schedule ring::BALLOT_EPOCH;
    RingEpochCheck => "ring-move-epoch", Linearizable, schedule ring::EPOCH_CHECK;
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

    // Mechanisms needed only for liveness.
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
    let Control { model, falls, schedule } = control(lacks);
    let mut entry = catalogue::find(model).expect("a test holds that controls name models");
    if lacks == Mechanism::SaveThenSend {
        entry.steps = Steps::CrashPoints(Order::SendFirst);
    }
    Mutant { lacks, entry, falls, schedule }
}
