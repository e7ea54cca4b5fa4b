//! The list of all rules. A row has a description, a name and, if a system of actors catches the
//! rule's mutant, that mutant's name. The models of components name their own mutants.

macro_rules! rules {
    ($($(#[doc = $doc:literal])+ $rule:ident $(= $mutant:literal)?,)+) => {
        /// A rule of a protocol or a component that a mutant can break.
        #[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        #[non_exhaustive]
        pub enum Rule {
            $($(#[doc = $doc])+ $rule,)+
        }

        impl Rule {
            /// All rules, in the order of their declaration.
            pub const ALL: &[Rule] = &[$(Rule::$rule,)+];

            /// Returns the name of the mutant that breaks this rule in a system of actors.
            pub fn mutant(self) -> Option<&'static str> {
                match self {
                    $(Rule::$rule => None$(.or(Some($mutant)))?,)+
                }
            }

            /// Returns the rule's description, in one or two sentences.
            pub fn sentence(self) -> &'static str {
                match self {
                    $(Rule::$rule => concat!($($doc),+).trim_start(),)+
                }
            }
        }

        /// Expands to a rule's doc comment.
        macro_rules! doc_of_rule {
            $(($rule) => { concat!($($doc),+) };)+
        }

        pub(crate) use doc_of_rule;
    };
}

rules! {
    /// An operation that is in the log or in the deduplication table is not logged again.
    Deduplication = "no deduplication",
    /// The head looks for a duplicate operation in the log, not only in the deduplication table.
    LogAdmission = "operation admitted by table alone",
    /// Deduplication distinguishes and orders operations by their gateway's incarnation number.
    IncarnationCheck = "no incarnation check",
    /// Operations in different request slots of a gateway are never duplicates of each other.
    LanesApart = "lanes mixed up",
    /// A gateway increments and persists its incarnation number at each startup.
    IncarnationGrows = "incarnation reused after a restart",
    /// A replica accepts an update only if its index directly follows the last log entry.
    FifoCheck = "no FIFO check",
    /// Only the tail answers a write.
    TailReplies = "reply before the tail has it",
    /// A replica that is not the tail forwards a read to the tail if the key has an uncommitted
    /// write.
    DirtyForwarded = "dirty key answered locally",
    /// An uncommitted write makes its key dirty for all readers, not only for the writing gateway.
    DirtyToAll = "a dirty key answered to gateways that do not write it",
    /// A replica that is not the tail lists no range of keys that has an uncommitted write.
    StretchClean = "a stretch listed with dirty keys in it",
    /// A replica acknowledges an entry only after applying it, not on receipt.
    ApplyThenAcknowledge = "acknowledge before applying",
    /// A duplicate update is acknowledged with the receiver's commit index, not the update's index.
    OwnAcknowledgement = "re-ack with the duplicate's index",
    /// The last replica commits an entry only once it is durable at every member, not on receipt.
    DurableEverywhere = "commit on receipt",
    /// The last replica commits an entry only after syncing it to its own disk.
    OwnSynced = "commit before the own log is durable",
    /// A replica reports its log as durable only after syncing it to disk.
    SyncedThenSaid = "durable said before the sync",
    /// Each update carries a term, which changes whenever the head is replaced or restarts.
    Terms = "no terms",
    /// A replica rejects an update from an older term.
    TermOrder = "an older term goes on",
    /// A replica's current term survives a crash.
    TermRecovered = "term forgotten in a crash",
    /// A notice that entries are durable is valid only in the term in which it was sent.
    DurableOfTerm = "durable of another term counts",
    /// In a new term, a replica treats a logged entry as matching the head's log only once the head
    /// has resent it.
    SaidAgain = "old entries count in a new term",
    /// In a new term the log counts as durable only as far as it was synced in that term.
    SyncedAgain = "an old sync counts in a new term",
    /// When a replica overwrites a conflicting log entry, it also discards all later entries.
    RestCut = "entries after a replaced one kept",
    /// Receiving an entry that is already logged does not truncate the log.
    SameStays = "the log dropped in a new term",
    /// In a new term a replica drops the entries that the head did not have when the term began.
    LostCut = "entries that the head has lost kept",
    /// A replica that does not know which of its log entries are committed asks the head for its
    /// commit index.
    HeadAsked = "nobody asks what becomes of a log",
    /// When outgoing messages are coalesced, a durability notice never replaces an acknowledgement.
    AcksStay = "an acknowledgement left out for word of the disks",
    /// After a restart, a replica syncs its state to disk before it sends any message.
    StartSynced = "start not synced",
    /// A replica syncs a new view to disk before it sends any message in that view.
    InstallSynced = "install not synced",
    /// A tail that hands its role over to a learner syncs that to disk before it sends any further
    /// message.
    HandoverSynced = "handover not synced",
    /// After a restart, a tail answers no reads of dirty keys until it has committed the entries in
    /// its log.
    DoubtOnStart = "dirty keys answered after a restart",
    /// A replica that becomes the tail in a new view answers no reads of dirty keys until it has
    /// committed the entries in its log.
    DoubtOnInstall = "dirty keys answered after an install",
    /// A new or restarted tail does not hand its role over to a learner until it has committed the
    /// entries that were in its log.
    DoubtEndsFirst = "a tail in doubt hands over",
    /// A new tail commits only the entries that are durable at every member, not its whole log.
    NewTailWaits = "a new tail commits its log",
    /// A learner that restarts resumes with the updates in its log.
    LearnerRecovers = "a learner forgets its log in a crash",
    /// A learner commits the entries in its log before it accepts more changed rows from the tail.
    LogBeforeChanges = "changes taken beside a log",
    /// An actor saves its state before it sends a step's messages. Only log updates are sent
    /// earlier.
    SaveThenSend = "send before save",
    /// A replica that recovers resumes from the log in its store.
    LogRecovery = "log forgotten in a crash",
    /// After a restart, a replica resends its uncommitted log entries to its successor.
    ResumeAfterRestart = "no resend after a restart",
    /// The head stops appending to its log when it reaches the limit of uncommitted entries.
    WindowBound = "window without a bound",
    /// A replica reports an unresponsive chain neighbour to the coordinators.
    SilenceReported = "silence is not reported",
    /// Entries that the successor has not acknowledged are sent again.
    Retransmission = "no retransmission",
    /// A write that times out is reported as having an unknown outcome, not as refused.
    UnknownIsUnknown = "timed-out write called refused",
    /// A gateway remembers across view changes which operations it has already sent.
    SentRemembered = "a gateway forgets in a new view what it has sent",
    /// A gateway resends an operation until a reply arrives.
    Retry = "no retry",
    /// The head answers a retry of a committed operation with the recorded outcome.
    RecordedOutcome = "no recorded outcome",
    /// After installing a new view, a replica resends its log to its successor.
    ResendOnInstall = "no resend on install",
    /// The sole member of a chain commits its log at startup and when it installs a view.
    AloneCommitsLog = "an only member does not commit its log",
    /// A replica answers reads only while it has a lease.
    LeaseForReads = "reads without a lease",
    /// A lease period starts when the heartbeat is sent, not when the grant arrives.
    LeaseFromSending = "lease counted from receipt",
    /// A lease expires earlier at the replica than at the coordinators, by more than the maximum
    /// clock drift.
    LeaseShorter = "a lease as long as its grant",
    /// Each heartbeat that requests a lease has its own lease expiry timer.
    LapseEach = "one timer for all heartbeats",
    /// A replica ignores lease grants that it requested before its last restart.
    BootCheck = "heartbeat without boot",
    /// A coordinator votes to remove a member only after its lease grants to that member have
    /// expired.
    LeaseWait = "no lease wait",
    /// A coordinator sets an expiry timer for each lease grant, even if an earlier grant is still
    /// valid.
    GrantsTimed = "a grant is not timed while another one lives",
    /// Every acceptor, not only the proposer, waits for its own lease grants to expire before it
    /// votes to remove a member.
    EveryVoteWaits = "an acceptor votes while its own grant lives",
    /// After voting to remove a member, a coordinator grants that member no more leases.
    VoteEndsGrants = "grants go on after the vote",
    /// At startup, a coordinator assumes that it has just granted every member a lease.
    GrantsAssumed = "a restarted coordinator forgets its grants",
    /// A coordinator remembers its lease grants across view changes.
    GrantsRemembered = "grants forgotten on an install",
    /// A coordinator grants no lease for a heartbeat whose epoch is newer than its own.
    GrantsInView = "a coordinator that is behind grants leases",
    /// No coordinator proposes or votes for a view with fewer members than min-copies.
    CopiesKept = "a chain shrinks as far as it is suspected",
    /// An acceptor enforces its own min-copies, whatever the proposer's setting.
    CopiesVoted = "an acceptor votes for fewer copies than it keeps",
    /// If the other coordinators' min-copies setting may forbid a view, its proposer votes for it
    /// only after they have.
    UnusualVotedLast = "a proposer votes first for what others refuse",
    /// A head logs nothing new while its chain has fewer members than min-copies.
    CopiesAwaited = "updates are taken on fewer copies",
    /// The sole member of a chain accepts and acknowledges updates only while it has a lease.
    AloneWithLease = "an only member goes on without a lease",
    /// A replica accepts updates and acknowledgements only from its current epoch.
    EpochCheck = "no epoch check",
    /// A rejoining member copies the data that it missed before it reports that it has caught up.
    JoinsByLearning = "rejoin without joining",
    /// A learner deletes its old data before a full resync.
    LearnerEmptied = "a learner keeps what it held",
    /// Until a learner has finished copying the data, it is sent changed rows rather than
    /// operations to apply.
    RowsNotOperations = "operations instead of rows to a learner",
    /// A state transfer includes the deduplication table.
    LanesTransferred = "operation table left out of the transfer",
    /// A state transfer sends every page of the deduplication table, even if the store has no keys.
    TableWhole = "a scan without data ends with its first part",
    /// During a state transfer, a learner keeps a tombstone for each deleted key until the next
    /// page of rows arrives.
    TombstonesKept = "tombstone dropped during the scan",
    /// A learner accepts rows and changes only from the current state transfer.
    RowsOfThisSince = "rows of an earlier since accepted",
    /// A tail accepts its learner's progress reports only from the current state transfer.
    CaughtOfThisSince = "caught of an earlier since accepted",
    /// Coordinators discard reports that do not apply to their current view.
    ReportsHeeded = "ready of an earlier since accepted",
    /// A learner applies each page of a state transfer only once.
    PartsOnce = "a part taken twice",
    /// A learner applies each incremental change from the tail only once.
    ChangesOnce = "a change taken twice",
    /// A learner applies all the changes in a message before it acknowledges them.
    ChangesWhole = "the first of several changes taken for all of them",
    /// A learner that receives two versions of a row keeps the newer version.
    RowsByAge = "an older row replaces a newer one",
    /// A learner keeps the newer of two deduplication records for the same request slot.
    LanesByAge = "an older operation replaces a newer one in the table",
    /// A state transfer continues in the next view if its tail and learner stay the same.
    TeachingGoesOn = "every view ends what is retained",
    /// A rejoining member discards the log entries that it does not know to be committed.
    LogDropped = "who returns keeps its uncommitted entries",
    /// A learner that was removed partway through a state transfer does a full resync when it
    /// rejoins.
    WholePrefix = "half a scan taken for a prefix",
    /// A tail allows a partial resync only if it retains every entry that the learner lacks.
    ResumeWithin = "a tail lets go on who lacks what it has trimmed",
    /// A tail allows a partial resync only if the learner's last operation matches the tail's log.
    PrefixOfThisHistory = "a prefix of another history taken for its own",
    /// The log entries that a tail retains for a learner survive a restart of the tail.
    RetainedRecovered = "retained entries forgotten in a crash",
    /// A learner accepts incremental changes only after the first page of the state transfer has
    /// set their starting log index.
    ScanBeforeChanges = "changes before the first part",
    /// A learner's cursor in a state transfer survives a crash.
    PlaceDurable = "scan place forgotten in a crash",
    /// After a crash, a tail remembers that it has handed its role over to a learner.
    HandoverDurable = "handover forgotten in a crash",
    /// A tail cancels the handover of its role when its learner changes.
    HandoverEnds = "handover kept for another since",
    /// A tail reports its learner as ready only once the learner has fully caught up.
    ReadyWhenCaughtUp = "ready before the learner acknowledged everything",
    /// A tail retains a log entry until its learner has acknowledged the entry.
    TrimWhenCaughtUp = "tail trims retained entries early",
    /// After handing its role over to a learner, a tail commits only entries that the learner has
    /// acknowledged.
    LearnerCommits = "tail commits on its own after the handover",
    /// After handing its role over to a learner, a tail does not answer reads of dirty keys.
    HandedOverWaits = "tail answers dirty keys after the handover",
    /// A learner answers no reads.
    LearnerSilent = "a learner answers reads",
    /// An actor that has lost its store refuses to start, rather than starting with an empty store.
    StoreRequired = "start without a store taken for a fresh node",
    /// An acceptor saves its promise before sending it.
    PromiseSaved = "an acceptor forgets its promise",
    /// A proposer adopts the value with the highest ballot among the promises of a majority.
    NewestVote = "a proposer takes up the oldest vote that it is shown",
    /// An acceptor votes only for a valid successor of its current view. A vote for a later epoch
    /// would be lost when the acceptor installs an intermediate view.
    VotesInOrder = "an acceptor votes for an epoch after the next",
    /// For an epoch that is decided, an acceptor answers with the view, and never promises or
    /// votes.
    DecidedAnswers = "an acceptor promises for a decided epoch",
    /// A removed node may not rejoin while a coordinator reports it as unreachable.
    MissedWait = "a node is let in that a coordinator does not hear",
    /// Ring: answers count as a quorum when they are a majority of a replica set.
    QuorumMajority = "quorum of one",
    /// Ring: a read returns only a value that a quorum has accepted. If the replicas disagree, it
    /// first completes the unfinished write.
    ReadQuorum = "read answers the highest ballot seen",
    /// Ring: a node accepts no ballot below the one that it has promised.
    PromiseKept = "accept below the promise",
    /// Ring: a promise survives a crash.
    PromiseDurable = "promise forgotten across a crash",
    /// Ring: a ballot serves one attempt of one operation only.
    BallotPerAttempt = "ballot shared by two lanes",
    /// Ring: a gateway never reuses a ballot after a restart.
    BallotIncarnation = "ballot reused after a restart",
    /// Ring: a retry checks whether its operation is already among the register's recent
    /// operations.
    Recent = "no recent",
    /// Ring: to decide whether its operation may already have taken effect, a retry uses the lowest
    /// register version that any attempt saw.
    SmallestBase = "base version of the last attempt",
    /// Ring: an outcome found among a register's recent operations is returned only after a quorum
    /// has accepted it.
    FoundAccepted = "answer from recent without a quorum",
    /// Ring: an operation fails its precondition only after a quorum has accepted the value that it
    /// was checked against.
    RefusalAccepted = "refusal without a quorum",
    /// Ring: an operation is reported as refused only when none of its earlier attempts can still
    /// take effect.
    RefusalOfAll = "refused while an earlier attempt is open",
    /// Ring: a node that accepts a proposal also promises the piggybacked ballot for the gateway's
    /// next write.
    RiderPromised = "rider not promised",
    /// Ring: a piggybacked prepare has a ballot that no other attempt has.
    RiderFresh = "rider not counted",
    /// Ring: a piggybacked prepare is used only after a quorum has promised it.
    RiderQuorum = "rider used before its quorum",
    /// Ring: a piggybacked prepare is cached with the content of the proposal that carried it.
    RiderOfContent = "rider kept with another lane's content",
    /// Ring: a piggybacked prepare is used for one write only.
    RiderOnce = "rider used twice",
    /// Ring: an operation is never refused based on the possibly stale value that is cached with a
    /// piggybacked prepare.
    RiderRefusesNothing = "refusal from a kept content",
    /// Ring: a write that skips the prepare phase records the cached register version, so that a
    /// retry can tell whether the write may have taken effect.
    RiderBase = "write in one round without a base version",
    /// Ring: a write that skips the prepare phase counts as proposed, so its outcome is unknown
    /// after a timeout.
    RiderProposed = "write in one round called unavailable",
    /// Ring: a gateway drops its piggybacked prepares in a new view.
    RiderOfView = "rider kept in a new view",
    /// Ring: a tombstone is purged only when all replicas hold it.
    PurgeAll = "purge before all hold it",
    /// Ring: a node purges a tombstone only if it has promised no higher ballot for the key.
    PurgePromise = "purge below a promise",
    /// Ring: a missing register counts as having promised the highest purged ballot.
    BallotFloor = "purge without ballot floor",
    /// Ring: a missing register has a version above those of all purged registers.
    VersionFloor = "purge without version floor",
    /// Ring: a new replica also fetches the ballot and the version that stand in for purged
    /// tombstones.
    FloorsFetched = "floors not fetched",
    /// Ring: every ballot of an epoch is higher than all ballots of earlier epochs.
    BallotEpoch = "ballot without epoch",
    /// Ring: a node handles a request only if it is from the node's current epoch.
    RingEpochCheck = "no epoch check on the ring",
    /// Ring: in a joint view a quorum is a majority of both the old and the new replicas.
    QuorumJoint = "joint view with one majority only",
    /// Ring: a new replica votes, and reports that it is ready, only after it has fetched its data.
    FetchThenVote = "newcomer votes before its fetch ends",
    /// Ring: a new replica fetches its data from a majority of the old replicas.
    FetchMajority = "fetch from one old replica",
    /// Ring: before fetching a range, a new replica deletes any rows in it that predate the current
    /// rebalancing.
    FetchForgets = "newcomer merges what it held before",
    /// Ring: a new replica fetches its data again in each new joint view.
    FetchEachView = "newcomer does not fetch again",
    /// Ring: a register that a new replica has merely fetched does not count towards a read quorum.
    CopyIsNoVote = "a copy counts as a vote",
    /// Ring: a register that was copied by a repair does not count towards a read quorum.
    RepairIsNoVote = "a repaired copy counts as a vote",
    /// Ring: a repair copies another replica's register only if it is newer than the local
    /// register.
    RepairNewer = "an older copy replaces a newer register",
    /// Ring: a repair does not restore a key whose tombstone has been purged.
    RepairFloor = "a repaired copy brings back what was purged",
    /// Ring: each page of a key listing needs answers from a quorum of each key's replicas.
    ListQuorum = "a listing made of one answer",
    /// A view is decided by a majority of coordinators.
    ViewsByMajority = "suspicion removes without consensus",
    /// Ring: failed nodes are force-removed automatically only if a majority of the coordinators
    /// agrees.
    GiveUpByMajority = "one coordinator gives up for all",
    /// Ring: a joint view gives way to the new ring only after every new replica has reported that
    /// it has fetched its data.
    ReportsAwaited = "stable view decided early",
    /// A gossiped membership row is accepted only if it is newer, comparing first the incarnation
    /// and then the status.
    NewerRowsOnly = "a stale table accepted",
    /// A dead member's row stays in the membership table as a tombstone.
    TombstonesOfMembers = "the dead forgotten at once",
    /// A member refutes a suspicion of itself by raising its incarnation.
    Refutation = "a suspicion not refuted",
    /// A member saves its raised incarnation before it announces it.
    RefutationSaved = "a refutation forgotten in a crash",
    /// A gossip member increments and persists its incarnation number at each startup.
    LivesCounted = "a member restarts in its old incarnation",
    /// A gossip member also compares membership tables with members that it considers dead.
    DeadSought = "no exchange with those held dead",
    /// A chain's gateway periodically polls the coordinators for a newer view.
    GatewaysFollow = "a gateway does not ask for views",
    /// A gateway of a chain retries the operations in all its request slots.
    RetryInEachLane = "a gateway sends again in its first lane alone",
    /// A coordinator answers a heartbeat of an older epoch with the newest view.
    OldHeartbeatsAnswered = "a heartbeat of an older epoch gets no answer",
    /// A replica outside the current view keeps asking the coordinators to let it join.
    JoinsAgain = "a replica asks to join once",
    /// A learner resends its request for data if the tail does not answer.
    LearnsAgain = "a learner asks once",
    /// A coordinator whose proposal stalls retries with a new ballot.
    ProposesAgain = "a coordinator proposes once",
    /// If an acceptor has voted for a view but learns of no decision, it proposes that view itself.
    VotesFinished = "an undecided vote is left undecided",
    /// Each report that a node is unreachable from a coordinator delays the node's join only once.
    SaidOnce = "an old word keeps a node out",
    /// Ring: a gateway resends its request to the replicas that have not answered.
    AsksAgain = "a gateway of a ring asks once",
    /// Ring: a gateway that gets no answers retries in all its request slots.
    AsksInEachLane = "a gateway of a ring asks again in its first lane alone",
    /// Ring: if a quorum answers a read but disagrees, the gateway stops waiting for the other
    /// replicas after a timeout.
    ReadsComplete = "a read waits for every replica",
    /// Ring: a gateway whose ballot was refused retries after a backoff.
    BackoffEnds = "a refused attempt is the last",
    /// Ring: a new replica resends its fetch requests and its completion report until they are
    /// answered.
    FetchesAgain = "a newcomer fetches once",
    /// Ring: nodes periodically poll the coordinators for a newer view, and repeat any request to
    /// join or leave.
    NodesFollow = "a node asks for views once",
    /// Ring: a node withdraws its request to leave or join when an operator cancels it.
    WishTakenBack = "a wish is not taken back",
    /// A starting node waits for its peers to check its disk for a rollback.
    WitnessesAsked = "a node starts without asking",
    /// A rollback detector keeps the highest position reported for a peer's disk, not the latest.
    MarksKept = "a disk talks a witness out of its mark",
    /// A rollback detector saves a peer's disk position before acknowledging it.
    MarksSaved = "a mark is answered before it is saved",
    /// A recreated store is never mistaken for the node's previous store, however many records it
    /// has.
    StoresCompared = "a new store passes for the old one",
    /// Records written after a restart do not hide a disk rollback that preceded the restart.
    StartsCompared = "a disk that went back catches up by growing",
    /// A disk's history includes earlier startups, so that another restart does not hide a
    /// rollback.
    StartsKept = "a disk that went back catches up by starting once more",
    /// A node ignores answers to rollback checks that it requested before its last restart.
    AnswersOfStart = "an answer to an earlier start counts",
    /// A rollback detector reports its disk's position to a node that joins, without waiting for a
    /// restart.
    JoinedTold = "a witness does not tell one that has joined",
    /// A rollback detector keeps querying the peers that did not answer at startup.
    WitnessesAskedAgain = "a witness asks once",
    /// A connection's commands on the same key are executed one at a time, in order.
    KeysInTurn = "commands on a key overtake each other",
    /// A get-and-set restarts if another write intervenes between its read and its write.
    ExchangeRepeats = "an exchange that lost answers as if it had written",
    /// A get-and-set is not retried if the outcome of its write is unknown.
    UnknownEndsExchange = "an exchange goes on after an unknown write",
    /// If the head is unresponsive and cannot be removed, a tail sends its log to the learner even
    /// though it does not know which entries are committed.
    TeachesInDoubt = "a tail in doubt waits for its head",
    /// A tail reports its learner as ready only once the learner has every entry that may be
    /// committed.
    ReadyWithLog = "a learner is ready without the log",
    /// If the tail is unresponsive and cannot be removed, its learner reports that to the
    /// coordinators, so that another member sends the data.
    TailMissed = "a learner waits for its tail",
    /// A chain member stops when it learns that it lacks a committed entry.
    RollbackStops = "a member ignores that it lacks a committed entry",
    /// A chain member rejects a new term if the head lacks an entry that the member has committed.
    OlderHeadRefused = "a head that lacks a committed entry is followed",
    /// At startup, a chain member asks the other members for their commit indexes.
    MembersProbed = "a member starts without probing",
    /// A replica whose data has diverged installs only a view that removes it from the chain.
    DivergedStaysOut = "a member that differs stays in the next view",
    /// After startup, a node ignores each peer until that peer has checked the node's disk for a
    /// rollback.
    SilentIgnored = "a node listens to one that may refuse its disk",
    /// Ring: a replica does not confirm a tombstone for purging if it has only copied the tombstone
    /// and has promised a higher ballot.
    HeldAsVote = "a copy below a promise counts as held",
    /// Ring: a copied register with a ballot of an earlier epoch does not count towards a quorum in
    /// a key listing.
    ListedAsVote = "a fetched copy counts as a vote in a listing",
    /// Ring: in a joint view, a key listing trusts a key's state only if majorities of both the old
    /// and the new replicas agree on it.
    ListedJointly = "a listing believes the old replicas alone",
    /// A tail that does not know which of its log entries are committed does not list the keys that
    /// those entries write.
    ListingWaitsInDoubt = "a tail in doubt answers a listing",
    /// A coordinator syncs its vote to disk before sending it.
    VoteSynced = "a vote leaves before the sync",
    /// Ring: a node syncs its promise to disk before sending it.
    PromiseSynced = "a promise leaves before the sync",
    /// Ring: purging a tombstone never lowers the promised ballot that is assumed for missing keys.
    FloorRaised = "a purge lowers the floor of ballots",
    /// When the head executes a batch, it sees the writes of all logged entries, committed or not.
    WindowOverlaid = "a batch sees committed rows only",
    /// When the head executes a batch, it also sees the uncommitted entries of earlier terms.
    OlderTermsOverlaid = "a new head has no overlay",
    /// The head does not execute a batch while its log has an uncommitted single-key operation.
    OperationsAwaited = "a batch overtakes an operation",
    /// A batch is answered only once its log entry is committed, even if the entry writes nothing.
    RepliesWait = "a reply without writes leaves at once",
    /// All writes of a log entry are saved atomically.
    AppliedWhole = "an entry is applied in two saves",
    /// A read is dirty if an uncommitted entry writes any of the rows read, not just the first.
    EveryRowChecked = "only the first key of a read is checked",
    /// A range read is dirty if an uncommitted entry adds a key to the range.
    RangesChecked = "a range is checked by the keys that it has",
    /// The pub/sub messages in a log entry are delivered only once the entry is committed.
    ToldWhenCommitted = "a message is delivered before its commit",
    /// When a tail sends a batch's writes to a learner, it omits the rows that a later entry has
    /// overwritten.
    ReplacedRowsLeft = "a change carries the rows of later entries",
    /// A learner's data counts as incomplete until its commit index reaches the index at which the
    /// tail read the last rows that it sent.
    WholeAfterParts = "a learner is whole with newer parts",
    /// If the tail omitted rows that later entries overwrote, the learner's data counts as
    /// incomplete until it has received those entries.
    WholeAfterChanges = "a learner is whole with half a batch",
    /// A read that finds an expired key is retried as a write, instead of being answered locally.
    DueNeedsWrite = "a reader answers absent by its own clock",
    /// A command that treats a key as expired deletes the key in the same log entry.
    ExpiredDeleted = "an expired key is hidden and not deleted",
    /// Background expiry rechecks the expiry time in a key's own row before it deletes the key.
    SweepChecksDeadline = "a sweep deletes a key that was renewed",
    /// WATCH is the last command of its log entry, so that any later write to the watched key has a
    /// higher log index.
    WatchEndsEntry = "a write behind a watch has the same version",
    /// A coordinator makes no proposals unless its newest view lists it as a coordinator.
    StandbyAbstains = "a removed coordinator proposes",
    /// A coordinator grants no leases after voting to change the set of coordinators.
    ChangeEndsGrants = "grants go on after a vote for other coordinators",
    /// If the set of coordinators can change, a heartbeat from an older epoch is granted no lease.
    GrantsInEpoch = "a heartbeat of an older epoch is granted",
    /// After the set of coordinators changes, each coordinator assumes that every member has a
    /// lease.
    GrantsInherited = "new coordinators do not wait for old leases",
    /// A coordinator that skips an epoch assumes that every member has a lease.
    GrantsAfterGap = "a coordinator that missed two changes does not wait",
    /// Lease grants from an earlier set of coordinators do not count towards a majority of the
    /// current set.
    GrantsOfOneSet = "grants of two sets of coordinators are added up",
    /// Ring: a batch that is among a register's recent operations is not executed again.
    BatchRecalled = "a batch that a rival built upon is executed again",
    /// Ring: a batch is answered with the replies of the proposal that took effect.
    RepliesOfProposal = "a batch gets the replies of its newest proposal",
    /// Ring: a batch that writes nothing is answered only once the value that it read is chosen.
    UnchangedChosen = "a batch without writes is answered at once",
    /// A replica that has reached its limit of uncommitted entries accepts no more from its
    /// predecessor.
    FollowerBound = "only the head bounds its window",
    /// Ring: a new replica keeps the rows that it fetched in earlier views of the same rebalancing.
    FetchedKept = "each joint view erases the fetched rows",
    /// Ring: the survivors of a forced removal fetch from each other, also if no node joins them.
    SurvivorsFetch = "survivors of a forced removal fetch nothing",
    /// A learner refuses a page that the tail read before the learner's commit index.
    PagesFresh = "a learner takes a stale page",

    // A ring's promises in memory.

    /// No ballot below the fence is promised or accepted.
    AcceptFenced,
    /// No tombstone below the fence is purged.
    PurgeFenced,
    /// No copy below the fence counts as a vote.
    CopyFenced,
    /// A promise waits until the disk has its ceiling.
    CeilingSynced,
    /// A promise waits until the disk has the register that it reports.
    RegisterSynced,
    /// A node that stops saves its promises before it lowers its ceiling.
    SavedAtStop,

    // A ring's groups of reads.

    /// Only answers to this group's requests count.
    OwnAnswers,
    /// Votes count only if they are for one ballot.
    OneBallot,
    /// A value needs the votes of a majority.
    MajorityOfVotes,
    /// A key is decided only when a replica has sent its value.
    ValueAwaited,

    // The shaping of state transfers.

    /// A request for a page that is on its way is dropped.
    PagesOnce,
    /// Changes wait for a page that is as new as they are.
    ChangesWait,

    // Busy nodes.

    /// A busy member is not suspected.
    BusyNotSuspected,
    /// A coordinator that was stalled reads its messages before it suspects a member.
    OwnStallExcuses,
    /// The removal of a suspect that turns out to be busy is not proposed.
    BusyNotRemoved,
    /// A busy neighbour is not reported as silent.
    BusyNotReported,
    /// Operations wait for a busy member.
    BusyAwaited,
    /// A node that makes no progress stops saying that it is busy.
    BusySenderBound,
    /// A timer fires eventually, whatever messages arrive.
    BusyReceiverBound,
    /// A busy replica's lease ends on time.
    BusyLeaseEnds,
    /// A backlog excuses no silence.
    BacklogApart,
    /// A large save excuses slow commits.
    SaveExcuses,
    /// Slow commits use up the time that large saves have earned.
    CreditSpent,
    /// Earlier saves excuse only a short delay of each commit.
    CommitBound,
    /// A checkpoint's write excuses the commit that waits behind it.
    SliceExcuses,
    /// A checkpoint's write excuses a commit only for as long as a sound disk would take.
    SliceBound,
    /// Other work does not hide a disk that hangs.
    DiskBound,
    /// A node does not say that it is busy to a peer that it cannot hear.
    PeerHeard,
    /// A member that hears no peer stops its heartbeats.
    DeafIsSilent,
    /// A sole coordinator grants no lease to a member that it removes for a cut link.
    ReportedIsIgnored,

    // Commands that kill a node.

    /// A node names its long command.
    CommandNamed,
    /// A node withdraws the name of its long command when that has ended.
    NameWithdrawn,
    /// A read is refused only when its node has fallen silent, since two members may execute it.
    ReadAwaitsSilence,

    // The agreement on the time.

    /// A quorum has at least two clocks, even if a single coordinator is a majority.
    TwoClocks,
    /// A quorum is a majority of the clocks that answered in the last round.
    MajorityOfClocks,
    /// A peer may have read its clock at any point during the round trip.
    RoundTripCounted,
    /// A peer's clock reading expires after one round.
    ReadingsFresh,
    /// The initial time is accepted only if its lower and upper bounds are close together.
    NarrowStart,
    /// A node keeps its last agreed offset while the clocks disagree.
    OffsetHeld,
    /// The agreed time moves backward if a quorum of clocks is behind it.
    TimeStepsBack,
    /// Clocks that are far apart do not form a quorum.
    ClocksClose,
    /// A node falls back to its own clock only if it can accept writes without its peers.
    OwnClockIfAlone,
    /// Only the nodes of one chain vote.
    ClocksOfOneChain,
    /// A node without a time adopts a peer's.
    TimeAdopted,
    /// The round trips over which a time was adopted are short in sum.
    AdoptionBound,
    /// A node answers a clock query with its wall clock, and not with an adopted time.
    NoSecondVote,
    /// A node whose monotonic clock is slewed begins its next round early.
    SlewBeginsRound,

    // A connection's queues and subscriptions.

    /// A queue has at most one group of commands in flight.
    OneRunInFlight,
    /// Reads that are sent together have the same read policy.
    OnePolicy,
    /// A read that has to go through the log stays first in its queue.
    RetryStaysFirst,
    /// The parts of a split command take the original command's position in the queue.
    PartsStayFirst,
    /// If a request's outcome is unknown, each write in it is reported to the client as unknown.
    UnknownReported,
    /// A blocking pop that goes through the log has no deadline.
    PopPersists,
    /// A blocking pop goes through the log on its own, because other commands have a deadline.
    PopGoesAlone,
    /// A blocking command is not cancelled while an attempt to execute it is in flight.
    CancelWaits,
    /// Commands with an unknown outcome are not resent under a new operation id.
    UnknownNotResent,
    /// Commands that are skipped even though they are first in their batch are rejected as too
    /// large.
    OversizeRefused,
    /// Subscribers are disconnected when the replica commits a log entry out of sequence.
    GapCloses,
    /// Subscribers are disconnected when the replica has skipped log entries, even if no further
    /// entry is committed.
    SkipCloses,
    /// Subscribers are disconnected when the replica is not a member of the chain.
    RemovalCloses,
    /// Subscribers stay connected when the replica's lease expires.
    LapseTolerated,
    /// A subscription changes only after the entries that the replica had received are delivered.
    BarrierAwaitsLog,
    /// The log index that a subscription change waits for is read while the replica holds a lease.
    BarrierNeedsLease,
    /// A subscription that starts immediately gets no messages from entries already in the log.
    BarrierFilters,
    /// A connection with unanswered commands keeps its map of the keys.
    MapStays,
    /// Commands change their queues only while none is in flight.
    SwitchWaits,
    /// A gateway that has to retry pings the members, and avoids those that do not answer.
    MembersPinged,
    /// A member answers a relayed write that is committed.
    RelayAnswers,
    /// A coordinator pings a silent member through the other coordinators.
    LinksTested,
    /// A removed replica times its disk before it asks to join.
    DiskChecked,
    /// A replica with a slow disk asks to join a chain that lacks copies.
    NeededJoins,
    /// A tail commits more slowly than its learner catches up.
    WritesPaced,
    /// A coordinator proposes a learner only once it has heard a member, which can give it data.
    SourceHeard = "a learner is named before a member is heard",
}
