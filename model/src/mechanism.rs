//! Mechanisms that can be switched off by name, so that each is shown to be needed.
//!
//! A protocol is as good as the checks that fail without it. An actor asks `self.keeps(…)` about a
//! [`Mechanism`] or a [`Rule`] before it acts by it; only a mutant gets the answer `false`. The
//! actors that run are made with [`Intact`], which keeps each mechanism as a constant, so that
//! the question compiles to nothing. A *mutant* is the same actor made [`Without`] one mechanism,
//! and the proofs hold, for each, which claim falls: their table of controls does not compile while
//! one is missing. The proofs make the protocol itself in the same way, with nothing taken away, so
//! that each model is compiled once.
//!
//! [`Mechanism`] is a closed enum, which programs may match on. Further mechanisms are [`Rule`]s.
//!
//! Two mechanisms are no actor's, but of the process around it, so only the proofs ask for them:
//! [`Mechanism::SaveThenSend`] (the order in which commands are carried out) and
//! [`Mechanism::StoreRequired`] (what a process does that finds no store).

use std::fmt::Debug;

/// Which mechanisms an actor has.
pub trait Mechanisms: Clone + Debug + Send + Sync + 'static {
    /// Whether `mechanism` is there.
    fn has(&self, mechanism: Mechanism) -> bool;

    /// Whether `mechanism` is not there. A branch behind this is a mutant's alone: the protocol
    /// never takes it.
    #[inline(always)]
    fn lacks(&self, mechanism: Mechanism) -> bool {
        !self.has(mechanism)
    }
}

/// All mechanisms: what runs in production, and what is claimed to be correct.
#[derive(Clone, Copy, Debug, Default)]
pub struct Intact;

/// All mechanisms except at most one. Models use it for both the protocol and its mutants.
#[derive(Clone, Copy, Debug)]
pub struct Without(pub Option<Mechanism>);

impl Mechanisms for Intact {
    #[inline(always)]
    fn has(&self, _: Mechanism) -> bool {
        true
    }
}

impl Mechanisms for Without {
    fn has(&self, mechanism: Mechanism) -> bool {
        self.0 != Some(mechanism)
    }
}

/// Which [`Rule`]s an actor keeps: all, unless it is a mutant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules(Option<Rule>);

impl Rules {
    /// Returns all rules except `rule`.
    pub(crate) fn without(rule: Rule) -> Self {
        Rules(Some(rule))
    }
}

/// The question that a handler asks about a [`Mechanism`] or a [`Rule`].
pub(crate) trait Keeps<R> {
    /// Returns `true`, except in the mutant that lacks `rule`.
    fn keeps(&self, rule: R) -> bool;
}

impl<M: Mechanisms> Keeps<Mechanism> for M {
    #[inline(always)]
    fn keeps(&self, mechanism: Mechanism) -> bool {
        self.has(mechanism)
    }
}

impl Keeps<Rule> for Rules {
    #[inline(always)]
    fn keeps(&self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }
}

/// Implements [`Keeps`] for an actor by its field `mechanisms`, and by `rules` if that is named.
macro_rules! impl_keeps {
    ($actor:ident<$($param:ident),+>) => {
        impl_keeps!($actor<$($param),+>, mechanisms: Mechanism);
    };
    ($actor:ident<$($param:ident),+>, rules) => {
        impl_keeps!($actor<$($param),+>);
        impl_keeps!($actor<$($param),+>, rules: Rule);
    };
    ($actor:ident<$($param:ident),+>, $field:ident: $kind:ident) => {
        impl<$($param),+> Keeps<$crate::mechanism::$kind> for $actor<$($param),+>
        where
            M: Mechanisms,
        {
            #[inline(always)]
            fn keeps(&self, rule: $crate::mechanism::$kind) -> bool {
                self.$field.keeps(rule)
            }
        }
    };
}

pub(crate) use impl_keeps;

macro_rules! mechanisms {
    (
        $(#[$attribute:meta])+ $name:ident:
        $($(#[doc = $doc:literal])+ $variant:ident = $mutant:literal,)+
    ) => {
        $(#[$attribute])+
        #[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        pub enum $name {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl $name {
            /// All variants, in the order of their declaration.
            pub const ALL: &[$name] = &[$($name::$variant,)+];

            /// The name of the mutant that lacks it, as `chainring check --mutants` prints it.
            pub fn mutant(self) -> &'static str {
                match self {
                    $($name::$variant => $mutant,)+
                }
            }

            /// Returns a description of one or two sentences.
            pub fn sentence(self) -> &'static str {
                match self {
                    $($name::$variant => concat!($($doc),+).trim_start(),)+
                }
            }
        }
    };
}

mechanisms! {
    /// One rule of a protocol that a mutant can break. Unlike [`Mechanism`], this enum grows.
    #[non_exhaustive]
    Rule:

    /// A tail that does not know whether its log is committed hands that log to its learner, if the
    /// head is silent and cannot be removed.
    TeachesInDoubt = "a tail in doubt waits for its head",
    /// A tail reports its learner ready only when that has every entry which may be committed.
    ReadyWithLog = "a learner is ready without the log",
    /// A learner reports a silent tail that cannot be removed, so that another member sends the
    /// data.
    TailMissed = "a learner waits for its tail",
    /// A member stops when it hears of a committed entry that it lacks.
    RollbackStops = "a member ignores that it lacks a committed entry",
    /// A member refuses a term that began without an entry which it has committed.
    OlderHeadRefused = "a head that lacks a committed entry is followed",
    /// A member that starts asks the others how far they have committed.
    MembersProbed = "a member starts without probing",
    /// A member whose rows differ installs no view in which it is still a member.
    DivergedStaysOut = "a member that differs stays in the next view",
    /// A node ignores each peer that has not checked its disk for a rollback since it started.
    SilentIgnored = "a node listens to one that may refuse its disk",
    /// Ring: a copy of a tombstone below a promise does not count as held.
    HeldAsVote = "a copy below a promise counts as held",
    /// Ring: a copy from an earlier epoch does not count as a vote in a listing.
    ListedAsVote = "a fetched copy counts as a vote in a listing",
    /// Ring: in a joint view, a listing believes what a majority of both replica sets has.
    ListedJointly = "a listing believes the old replicas alone",
    /// A tail that does not know whether its log is committed lists no key that the log touches.
    ListingWaitsInDoubt = "a tail in doubt answers a listing",
    /// A coordinator's vote leaves when its disk has it.
    VoteSynced = "a vote leaves before the sync",
    /// Ring: a node's promise leaves when its disk has it.
    PromiseSynced = "a promise leaves before the sync",
    /// Ring: a purge never lowers the floor of ballots.
    FloorRaised = "a purge lowers the floor of ballots",
    /// The head executes a batch against all that it has logged, committed or not.
    WindowOverlaid = "a batch sees committed rows only",
    /// The head also sees the entries that it had before its term began.
    OlderTermsOverlaid = "a new head has no overlay",
    /// The head executes no batch behind an operation that is not committed.
    OperationsAwaited = "a batch overtakes an operation",
    /// The reply to a batch leaves when its entry is committed, even if that writes nothing.
    RepliesWait = "a reply without writes leaves at once",
    /// All writes of an entry are applied in one save.
    AppliedWhole = "an entry is applied in two saves",
    /// A run is dirty if the window writes any row that it has read.
    EveryRowChecked = "only the first key of a read is checked",
    /// A run is dirty if the window adds a key to a range that it has read.
    RangesChecked = "a range is checked by the keys that it has",
    /// A listener is told of an entry when that is committed.
    ToldWhenCommitted = "a message is delivered before its commit",
    /// The changes that a learner gets for a batch omit the rows that a later entry has
    /// overwritten.
    ReplacedRowsLeft = "a change carries the rows of later entries",
    /// A learner's data is incomplete until it has committed the index at which its newest rows
    /// were read.
    WholeAfterParts = "a learner is whole with newer parts",
    /// A learner's data is incomplete until it has the later entries whose rows earlier changes
    /// omitted.
    WholeAfterChanges = "a learner is whole with half a batch",
    /// A read that finds a deadline passed does not answer: it needs a write.
    DueNeedsWrite = "a reader answers absent by its own clock",
    /// An execution that treats a key as expired deletes it in the same entry.
    ExpiredDeleted = "an expired key is hidden and not deleted",
    /// A sweep deletes a key only if the key's own row says that it is due.
    SweepChecksDeadline = "a sweep deletes a key that was renewed",
    /// A watch is the last command of its entry, so that the index of a row is a version.
    WatchEndsEntry = "a write behind a watch has the same version",
    /// A coordinator that its newest view does not name proposes nothing.
    StandbyAbstains = "a removed coordinator proposes",
    /// A coordinator that has voted for other coordinators grants no lease.
    ChangeEndsGrants = "grants go on after a vote for other coordinators",
    /// Where coordinators may change, a heartbeat of an older epoch gets no grant.
    GrantsInEpoch = "a heartbeat of an older epoch is granted",
    /// After a change of the coordinators, each assumes that every member has a lease.
    GrantsInherited = "new coordinators do not wait for old leases",
    /// A coordinator that skips an epoch assumes that every member has a lease.
    GrantsAfterGap = "a coordinator that missed two changes does not wait",
    /// A member counts no grants of an earlier set of coordinators towards a majority of a new one.
    GrantsOfOneSet = "grants of two sets of coordinators are added up",
    /// Ring: a batch that a register remembers is not executed again.
    BatchRecalled = "a batch that a rival built upon is executed again",
    /// Ring: a batch is answered with the replies of the proposal that took effect.
    RepliesOfProposal = "a batch gets the replies of its newest proposal",
    /// Ring: a batch without writes is answered only when the content that it read is chosen.
    UnchangedChosen = "a batch without writes is answered at once",
    /// A replica whose window is full takes no further entry from its predecessor.
    FollowerBound = "only the head bounds its window",
    /// Ring: a newcomer keeps the rows that it has fetched in earlier views of the same move.
    FetchedKept = "each joint view erases the fetched rows",
}

mechanisms! {
    /// One mechanism of a protocol.
    Mechanism:

    /// An operation that is in the log or in the operation table is not logged again.
    Deduplication = "no deduplication",
    /// Admission looks for the operation in the log too, not in the operation table alone.
    LogAdmission = "operation admitted by table alone",
    /// Operations of different incarnations of a gateway are different, and the older one is older.
    IncarnationCheck = "no incarnation check",
    /// Operations in different request slots of a gateway are never duplicates of each other.
    LanesApart = "lanes mixed up",
    /// A gateway's incarnation grows, durably, at each of its starts.
    IncarnationGrows = "incarnation reused after a restart",
    /// An update is taken only at the index after the last one.
    FifoCheck = "no FIFO check",
    /// Only the tail answers a write.
    TailReplies = "reply before the tail has it",
    /// A replica that is not the tail forwards a read of a dirty key.
    DirtyForwarded = "dirty key answered locally",
    /// A key is dirty to every reader, whichever gateway's update is pending.
    DirtyToAll = "a dirty key answered to gateways that do not write it",
    /// A replica that is not the tail lists no range of keys that has an uncommitted write.
    StretchClean = "a stretch listed with dirty keys in it",
    /// A replica acknowledges what it has applied, not what it has only received.
    ApplyThenAcknowledge = "acknowledge before applying",
    /// A duplicate update is acknowledged with the receiver's own `committed`.
    OwnAcknowledgement = "re-ack with the duplicate's index",
    /// The last replica commits what is durable at every member, not what it has received.
    DurableEverywhere = "commit on receipt",
    /// The last replica commits nothing that is not durable at itself.
    OwnSynced = "commit before the own log is durable",
    /// A replica calls its log durable when the disk has it.
    SyncedThenSaid = "durable said before the sync",
    /// Each update carries its term, which identifies one start of one head.
    Terms = "no terms",
    /// An update of an older term is not taken.
    TermOrder = "an older term goes on",
    /// Which term a replica has entered survives a crash.
    TermRecovered = "term forgotten in a crash",
    /// A Durable message counts only in its own term.
    DurableOfTerm = "durable of another term counts",
    /// In a new term, a logged entry counts only once the head has sent it again.
    SaidAgain = "old entries count in a new term",
    /// In a new term the log counts as durable only as far as it was synced in that term.
    SyncedAgain = "an old sync counts in a new term",
    /// An entry that replaces another one replaces all after it.
    RestCut = "entries after a replaced one kept",
    /// Receiving an entry that is already logged does not truncate the log.
    SameStays = "the log dropped in a new term",
    /// In a new term a replica drops the entries that the head did not have when the term began.
    LostCut = "entries that the head has lost kept",
    /// A replica that does not know whether its log is committed asks the head.
    HeadAsked = "nobody asks what becomes of a log",
    /// An Ack is not dropped in favour of a Durable that is sent with it.
    AcksStay = "an acknowledgement left out for word of the disks",
    /// A replica syncs its restart before it sends a message.
    StartSynced = "start not synced",
    /// A replica syncs a new view before it sends a message in it.
    InstallSynced = "install not synced",
    /// A tail syncs its handover before it sends a further message.
    HandoverSynced = "handover not synced",
    /// A tail that has started answers no dirty key before it has committed what it had logged.
    DoubtOnStart = "dirty keys answered after a restart",
    /// A replica that has become the tail by installing a view answers no dirty key before it has
    /// committed what it had logged.
    DoubtOnInstall = "dirty keys answered after an install",
    /// A tail that has not yet committed what it had logged hands over to no learner.
    DoubtEndsFirst = "a tail in doubt hands over",
    /// A new tail commits what is durable at every member, not its log.
    NewTailWaits = "a new tail commits its log",
    /// A learner that restarts resumes with the updates in its log.
    LearnerRecovers = "a learner forgets its log in a crash",
    /// A learner whose log holds entries commits them, and takes no changes meanwhile.
    LogBeforeChanges = "changes taken beside a log",
    /// A step's messages leave only after its save, except for updates.
    SaveThenSend = "send before save",
    /// A replica that recovers resumes from the log in its store.
    LogRecovery = "log forgotten in a crash",
    /// A replica that recovers with a log sends it again.
    ResumeAfterRestart = "no resend after a restart",
    /// The head logs no more than its window holds.
    WindowBound = "window without a bound",
    /// A replica reports a neighbour that it hears nothing from.
    SilenceReported = "silence is not reported",
    /// Entries that the successor has not acknowledged are sent again.
    Retransmission = "no retransmission",
    /// A write whose deadline has passed is unknown.
    UnknownIsUnknown = "timed-out write called refused",
    /// A gateway remembers from one view to the next what it has sent.
    SentRemembered = "a gateway forgets in a new view what it has sent",
    /// A gateway sends an operation again while no reply came.
    Retry = "no retry",
    /// The head answers an operation that is committed with its recorded outcome.
    RecordedOutcome = "no recorded outcome",
    /// On a new view, a replica with a successor sends it the log again.
    ResendOnInstall = "no resend on install",
    /// An only member commits its log when it starts, or installs its view.
    AloneCommitsLog = "an only member does not commit its log",
    /// A replica answers reads only while it has a lease.
    LeaseForReads = "reads without a lease",
    /// A lease is counted from when its heartbeat was sent.
    LeaseFromSending = "lease counted from receipt",
    /// A lease lasts less than its grant, by more than clocks differ.
    LeaseShorter = "a lease as long as its grant",
    /// Each heartbeat that may become the lease has a timer of its own.
    LapseEach = "one timer for all heartbeats",
    /// A grant counts only in the start of the replica that asked for it.
    BootCheck = "heartbeat without boot",
    /// A view that leaves a member out is voted for only when no grant to it may be live.
    LeaseWait = "no lease wait",
    /// A coordinator times each grant, also while an earlier one lives.
    GrantsTimed = "a grant is not timed while another one lives",
    /// Every acceptor waits for its own grants, not the proposer alone.
    EveryVoteWaits = "an acceptor votes while its own grant lives",
    /// A coordinator that voted for a view that leaves a member out grants that member nothing.
    VoteEndsGrants = "grants go on after the vote",
    /// A coordinator that starts assumes that it granted every member a lease at that moment.
    GrantsAssumed = "a restarted coordinator forgets its grants",
    /// A coordinator remembers what it granted from one view to the next.
    GrantsRemembered = "grants forgotten on an install",
    /// A coordinator grants nothing to a heartbeat of a newer view than it knows.
    GrantsInView = "a coordinator that is behind grants leases",
    /// No coordinator proposes or votes for a view with fewer members than min-copies.
    CopiesKept = "a chain shrinks as far as it is suspected",
    /// An acceptor enforces its own min-copies, whatever the proposer's setting.
    CopiesVoted = "an acceptor votes for fewer copies than it keeps",
    /// A proposer votes last for a view that the other coordinators' min-copies may forbid.
    UnusualVotedLast = "a proposer votes first for what others refuse",
    /// A head logs nothing new while its chain has fewer members than min-copies.
    CopiesAwaited = "updates are taken on fewer copies",
    /// An only member takes and acknowledges updates only while it has a lease.
    AloneWithLease = "an only member goes on without a lease",
    /// A replica takes updates and acknowledgements of its own epoch only.
    EpochCheck = "no epoch check",
    /// A member that returns learns what it lacks, before it says that it has everything.
    JoinsByLearning = "rejoin without joining",
    /// A learner removes what it held.
    LearnerEmptied = "a learner keeps what it held",
    /// A learner is sent rows, and updates only when its scan is done.
    RowsNotOperations = "operations instead of rows to a learner",
    /// The operation table is transferred, too.
    LanesTransferred = "operation table left out of the transfer",
    /// A scan ends behind the last operation of the table, also where there is no data.
    TableWhole = "a scan without data ends with its first part",
    /// A key that was deleted leaves a tombstone until the learner has taken the next part.
    TombstonesKept = "tombstone dropped during the scan",
    /// A learner accepts rows and changes only from the current state transfer.
    RowsOfThisSince = "rows of an earlier since accepted",
    /// A tail accepts its learner's progress reports only from the current state transfer.
    CaughtOfThisSince = "caught of an earlier since accepted",
    /// Coordinators forget reports that do not bear on the view that they follow.
    ReportsHeeded = "ready of an earlier since accepted",
    /// A learner takes each part of its scan once.
    PartsOnce = "a part taken twice",
    /// A learner takes each change once.
    ChangesOnce = "a change taken twice",
    /// A learner takes every change of a message, and then says that it has them.
    ChangesWhole = "the first of several changes taken for all of them",
    /// A learner keeps the newer of two rows of a key.
    RowsByAge = "an older row replaces a newer one",
    /// A learner keeps the newer of two operations in a request slot.
    LanesByAge = "an older operation replaces a newer one in the table",
    /// A state transfer continues in the next view if its tail and learner stay the same.
    TeachingGoesOn = "every view ends what is retained",
    /// A member that returns removes what it had received and did not know committed.
    LogDropped = "who returns keeps its uncommitted entries",
    /// A learner whose scan was incomplete when it left does a full resync.
    WholePrefix = "half a scan taken for a prefix",
    /// A tail allows a partial resync only if it retains every entry that the learner lacks.
    ResumeWithin = "a tail lets go on who lacks what it has trimmed",
    /// A tail allows a partial resync only if the learner's last operation matches its own log.
    PrefixOfThisHistory = "a prefix of another history taken for its own",
    /// A tail that starts resumes with what it retained.
    RetainedRecovered = "retained entries forgotten in a crash",
    /// A learner takes changes only after the first part has said where they begin.
    ScanBeforeChanges = "changes before the first part",
    /// A learner's place in its scan survives a crash.
    PlaceDurable = "scan place forgotten in a crash",
    /// A tail remembers its handover after a crash.
    HandoverDurable = "handover forgotten in a crash",
    /// A handover ends when the tail's learner changes.
    HandoverEnds = "handover kept for another since",
    /// A tail calls its learner ready when it has caught up with everything.
    ReadyWhenCaughtUp = "ready before the learner acknowledged everything",
    /// A tail retains an entry until its learner has caught up with it.
    TrimWhenCaughtUp = "tail trims retained entries early",
    /// A tail that has handed over commits what its learner has acknowledged, and nothing else.
    LearnerCommits = "tail commits on its own after the handover",
    /// A tail that has handed over does not answer reads of dirty keys.
    HandedOverWaits = "tail answers dirty keys after the handover",
    /// A learner answers no reads.
    LearnerSilent = "a learner answers reads",
    /// An actor that has lost its store does not start with a new one.
    StoreRequired = "start without a store taken for a fresh node",
    /// An acceptor's promise is saved before it is given.
    PromiseSaved = "an acceptor forgets its promise",
    /// Of the votes that a majority shows it, a proposer takes up the newest.
    NewestVote = "a proposer takes up the oldest vote that it is shown",
    /// An acceptor votes only for a view that may follow the one that it knows: a vote for a later
    /// epoch would be dropped when it hears of the one in between.
    VotesInOrder = "an acceptor votes for an epoch after the next",
    /// For an epoch that is decided, an acceptor answers with the view, and never promises or
    /// votes.
    DecidedAnswers = "an acceptor promises for a decided epoch",
    /// A node that was left out waits while a coordinator says that it does not hear the node.
    MissedWait = "a node is let in that a coordinator does not hear",
    /// Ring: answers count as a quorum when they are a majority of a replica set.
    QuorumMajority = "quorum of one",
    /// Ring: a read answers what a quorum has voted for, and completes anything else.
    ReadQuorum = "read answers the highest ballot seen",
    /// Ring: a node accepts no ballot below the one that it has promised.
    PromiseKept = "accept below the promise",
    /// Ring: a promise survives a crash.
    PromiseDurable = "promise forgotten across a crash",
    /// Ring: a ballot serves one attempt of one operation only.
    BallotPerAttempt = "ballot shared by two lanes",
    /// Ring: the ballots of a gateway's starts differ.
    BallotIncarnation = "ballot reused after a restart",
    /// Ring: an attempt looks for its operation among the recent ones.
    Recent = "no recent",
    /// Ring: a retry judges whether its operation took effect from the lowest version that any
    /// attempt saw.
    SmallestBase = "base version of the last attempt",
    /// Ring: an outcome found among the recent operations is returned only after a quorum has
    /// accepted it.
    FoundAccepted = "answer from recent without a quorum",
    /// Ring: a refusal is returned only after a quorum has accepted the content that caused it.
    RefusalAccepted = "refusal without a quorum",
    /// Ring: a refusal is told only when no earlier attempt of the operation can still take effect.
    RefusalOfAll = "refused while an earlier attempt is open",
    /// Ring: a node that accepts promises the rider, the ballot of the gateway's next write.
    RiderPromised = "rider not promised",
    /// Ring: a piggybacked prepare has a ballot that no other attempt has.
    RiderFresh = "rider not counted",
    /// Ring: a piggybacked prepare is used only after a quorum has promised it.
    RiderQuorum = "rider used before its quorum",
    /// Ring: a piggybacked prepare is cached with the content of the proposal that carried it.
    RiderOfContent = "rider kept with another lane's content",
    /// Ring: a piggybacked prepare is used for one write only.
    RiderOnce = "rider used twice",
    /// Ring: no operation is refused because of the content cached with a piggybacked prepare.
    RiderRefusesNothing = "refusal from a kept content",
    /// Ring: a one-round write records the cached version as its base.
    RiderBase = "write in one round without a base version",
    /// Ring: a one-round write counts as proposed, so its outcome is unknown after a timeout.
    RiderProposed = "write in one round called unavailable",
    /// Ring: a gateway drops its piggybacked prepares in a new view.
    RiderOfView = "rider kept in a new view",
    /// Ring: a tombstone is purged when all replicas hold it.
    PurgeAll = "purge before all hold it",
    /// Ring: a tombstone is purged when no higher ballot was promised.
    PurgePromise = "purge below a promise",
    /// Ring: a missing register counts as having promised the highest purged ballot.
    BallotFloor = "purge without ballot floor",
    /// Ring: a missing register has a version above those of all purged registers.
    VersionFloor = "purge without version floor",
    /// Ring: a newcomer fetches the floors too.
    FloorsFetched = "floors not fetched",
    /// Ring: the ballots of an epoch are higher than those of the one before.
    BallotEpoch = "ballot without epoch",
    /// Ring: a message is served in its own epoch only.
    RingEpochCheck = "no epoch check on the ring",
    /// Ring: in a joint view a quorum is a majority of both replica sets.
    QuorumJoint = "joint view with one majority only",
    /// Ring: a newcomer votes, and reports, when it has fetched everything.
    FetchThenVote = "newcomer votes before its fetch ends",
    /// Ring: a newcomer fetches from a majority of the old replicas.
    FetchMajority = "fetch from one old replica",
    /// Ring: a newcomer deletes the rows that it held before the current move.
    FetchForgets = "newcomer merges what it held before",
    /// Ring: a node that was a newcomer in the view before fetches again.
    FetchEachView = "newcomer does not fetch again",
    /// Ring: a register that was fetched does not count for a read.
    CopyIsNoVote = "a copy counts as a vote",
    /// Ring: a register that was copied from another replica does not count for a read.
    RepairIsNoVote = "a repaired copy counts as a vote",
    /// Ring: a register is copied from another replica only where it is newer.
    RepairNewer = "an older copy replaces a newer register",
    /// Ring: what was purged is not copied from another replica.
    RepairFloor = "a repaired copy brings back what was purged",
    /// Ring: a page of a listing is made of answers of a quorum of each key's replicas.
    ListQuorum = "a listing made of one answer",
    /// A view is decided by a majority of coordinators.
    ViewsByMajority = "suspicion removes without consensus",
    /// Ring: nodes that are gone are given up when a majority of the coordinators would do so.
    GiveUpByMajority = "one coordinator gives up for all",
    /// Ring: a new ring alone is decided when every newcomer has reported.
    ReportsAwaited = "stable view decided early",
    /// A row of a member is taken only if it is newer: by incarnation, then by status.
    NewerRowsOnly = "a stale table accepted",
    /// A dead member's row stays on the table.
    TombstonesOfMembers = "the dead forgotten at once",
    /// A member refutes a suspicion of itself by raising its incarnation.
    Refutation = "a suspicion not refuted",
    /// A member saves its raised incarnation before it announces it.
    RefutationSaved = "a refutation forgotten in a crash",
    /// A member's incarnation grows, durably, at each of its starts.
    LivesCounted = "a member restarts in its old incarnation",
    /// Members compare tables also with those that they hold dead.
    DeadSought = "no exchange with those held dead",
    /// A gateway of a chain asks the coordinators for views, again and again.
    GatewaysFollow = "a gateway does not ask for views",
    /// A gateway of a chain retries the operations in all its request slots.
    RetryInEachLane = "a gateway sends again in its first lane alone",
    /// A coordinator answers a heartbeat of an older epoch with the newest view.
    OldHeartbeatsAnswered = "a heartbeat of an older epoch gets no answer",
    /// A replica that is in no view asks to join, again and again.
    JoinsAgain = "a replica asks to join once",
    /// A learner that hears nothing asks again.
    LearnsAgain = "a learner asks once",
    /// A coordinator whose ballot gets nowhere begins another one.
    ProposesAgain = "a coordinator proposes once",
    /// An acceptor that hears of no decision proposes what it has voted for.
    VotesFinished = "an undecided vote is left undecided",
    /// Each report that a coordinator does not hear a node delays that node's join only once.
    SaidOnce = "an old word keeps a node out",
    /// Ring: a gateway that gets no answers asks again.
    AsksAgain = "a gateway of a ring asks once",
    /// Ring: a gateway that gets no answers retries in all its request slots.
    AsksInEachLane = "a gateway of a ring asks again in its first lane alone",
    /// Ring: a read with a quorum of votes that do not agree waits no longer for other votes.
    ReadsComplete = "a read waits for every replica",
    /// Ring: a gateway that was refused begins another attempt after a while.
    BackoffEnds = "a refused attempt is the last",
    /// Ring: a newcomer that hears nothing fetches, and reports, again.
    FetchesAgain = "a newcomer fetches once",
    /// Ring: nodes ask the coordinators for views, and to come or to go, again and again.
    NodesFollow = "a node asks for views once",
    /// Ring: a node withdraws its request to leave or join when an operator cancels it.
    WishTakenBack = "a wish is not taken back",
    /// A starting node waits for its peers to check its disk for a rollback.
    WitnessesAsked = "a node starts without asking",
    /// A witness keeps the highest position reported for a disk, and not the latest report.
    MarksKept = "a disk talks a witness out of its mark",
    /// A witness saves a mark before it says that it has seen it.
    MarksSaved = "a mark is answered before it is saved",
    /// A recreated store never passes for a node's earlier one, however many records it has.
    StoresCompared = "a new store passes for the old one",
    /// Records written after a start do not hide that the disk was rolled back before it.
    StartsCompared = "a disk that went back catches up by growing",
    /// A disk remembers the starts before the newest one, too.
    StartsKept = "a disk that went back catches up by starting once more",
    /// A node ignores witnesses' answers from before its last restart.
    AnswersOfStart = "an answer to an earlier start counts",
    /// A witness reports its disk's position to a node that joins, without waiting for a restart.
    JoinedTold = "a witness does not tell one that has joined",
    /// A witness asks again those that were silent when its node started.
    WitnessesAskedAgain = "a witness asks once",
    /// The commands of a connection on one key are carried out one after the other.
    KeysInTurn = "commands on a key overtake each other",
    /// An exchange begins again when another write came between its read and its write.
    ExchangeRepeats = "an exchange that lost answers as if it had written",
    /// An exchange ends when it is unknown what became of its write.
    UnknownEndsExchange = "an exchange goes on after an unknown write",
}
