//! A replica of a chain.
//!
//! The protocol is van Renesse & Schneider's (OSDI '04): updates enter at the head, each replica
//! passes them on to its successor in the order of its log, the tail commits, and acknowledgements
//! travel back. Reads of *clean* keys are answered by every replica (Terrace & Freedman, ATC '09):
//! a key is clean when no entry above `committed` touches it. A committed update has passed every
//! replica, so each replica has either applied it or still holds it as uncommitted. In the second
//! case the key is dirty and the read goes to the tail. A dirty key is never answered locally.
//!
//! The main design decisions:
//!
//! - **Entries apply when they commit, never before.** An entry is an operation, or the effects of
//!   a batch. A replica's data is the outcome of a prefix of one history, so no replica ever rolls
//!   data back, and an outcome is the same everywhere.
//! - **Exactly once.** An operation's id is `(gateway, incarnation, lane, seq)`. The head admits it
//!   only if its `(incarnation, seq)` exceeds that of the newest operation of its lane (the
//!   gateway's request slot), in both the log and the deduplication table. A committed duplicate
//!   gets its recorded outcome. A logged one will get its reply later, and any other is stale.
//!   (Lanes are compared separately and never forgotten. So an operation of an older incarnation
//!   may still be admitted once, in a lane that the newer one has not used. Its client was told
//!   that the outcome is unknown.)
//! - **Updates are forwarded before they are synced.** An entry is passed on before the disk has
//!   it, and is committed when the disks of all members have it. So a write waits for one sync, the
//!   slowest, and not for the syncs of all replicas one after the other.
//! - **Links lose, duplicate and reorder.** An update is accepted only at the next index. A replica
//!   asks its predecessor once for the missing entries when a gap appears, and once for the dropped
//!   updates when the gap is filled. It acknowledges a duplicate with its *own* `committed`. While
//!   the successor is silent, a timer resends the window at growing intervals. So any message may
//!   be lost.
//! - **The window is bounded.** The *window* is the uncommitted part of the log. A head whose
//!   window is full logs no more writes. So a tail that is down for a day cannot cause a disk to
//!   fill up.
//! - **Writes need enough copies.** A head logs nothing while its chain has fewer members than
//!   [`min-copies`](Replica::copies), so each acknowledged write is on that many disks.
//!   (Coordinators decide such a view only if the chain began with fewer members, or an operator
//!   has allowed fewer.)
//!
//! Some guards are *defensive*: no property needs them if all actors are configured correctly. They
//! check whether an `Update` is from the predecessor, a `Missing` from the successor, a `Durable`
//! or a `CommitQuery` from a replica of the view, and `Rows` and `Changes` from the tail. They keep
//! a node with a wrong cluster file from changing a replica.
//!
//! The other handlers are in `replica/`. `updates` logs, forwards and commits entries, `reads`
//! chooses the replica that answers a read, and `views` installs views. `batches` runs a
//! [`Machine`] on the rows of `overlay`. `teach` and `learn` are the tail's and the learner's side
//! of a state transfer, `pace` lets a slow learner catch up, and `outage` extends a transfer to a
//! chain with a member down. `relay` serves gateways behind cut links. `leave` takes a member out,
//! and `disk` keeps one with a slow disk out. `rollback` and `resync` deal with a rolled-back disk
//! and with diverged data, and `rescue` reads the last surviving replica. `compat` has the requests
//! that nodes no longer send. `mutants` has the deliberate bugs that the model checker must catch:
//! skip calls into it as you read.
//!
//! A replica's *successor* is the next member of the chain. A tail that has handed over to a
//! learner has the learner as its successor, and is the learner's *predecessor*. The replica
//! without a successor is the *last replica*: it commits, and replies.

mod batches;
mod compat;
mod disk;
mod learn;
mod leave;
mod mutants;
mod outage;
mod overlay;
mod pace;
mod reads;
mod relay;
mod rescue;
mod resync;
mod rollback;
mod teach;
mod updates;
pub(crate) mod views;

pub use compat::SCAN_KEYS;
pub(crate) use disk::DiskCheck;
pub use learn::Cursor;
pub(crate) use pace::Pace;

use super::encoding;
use super::term::Progress;
use super::{Actor, ActorState, Entry, Key, Lease, Message, Row, Timeouts, Timer, View, Window};
use crate::chain::msg::{Redirect, Reply, Request, Scan, ScanFor, Update};
use crate::coordinator;
use crate::kv::{self, Op, OpId, Outcome};
use crate::machine::Machine;
use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::rule::{Keeps, Rule, Rules};
use crate::store::Store;
use serde::{Deserialize, Serialize};
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::marker::PhantomData;
use std::ops::Bound;

/// Maximum number of entries in one resend, so that a long window does not flood the link.
const RESEND_ENTRIES: usize = 256;

/// Soft limit on the bytes of keys and values in one resend. The last entry may exceed it.
const RESEND_BYTES: usize = 256 << 10;

/// Maximum number of old log entries that each commit deletes while the retained log exceeds its
/// size limit.
const TRIM_ROWS: usize = 2;

/// A committed entry whose values total at most this many bytes is retained in the log unchanged. A
/// larger entry is rewritten without its values.
const KEPT_BYTES: usize = 256;

/// Approximate size of a stored row in bytes, without its key.
const ROW_BYTES: usize = 64;

/// Number of segments into which a full retained log is divided for size accounting.
const SEGMENTS: usize = 256;

/// Maximum number of rows that a tail sends, or a learner deletes, in one step.
const PART_ROWS: usize = 4096;

/// Soft limit on the bytes in one state-transfer page. The last row may exceed it.
const PART_BYTES: usize = 256 << 10;

/// Default limit on the number of uncommitted entries in a log.
const WINDOW_ENTRIES: usize = 4096;

/// Bytes of keys and values at which a window is full. Until then it takes an entry of any size.
const WINDOW_BYTES: usize = 64 << 20;

/// The configuration of a chain's replica actor. Its state is a [`State`].
#[derive(Clone, Debug)]
pub struct Replica<S, M = Intact> {
    pub(super) timeouts: Timeouts,
    window_entries: usize,
    window_bytes: usize,
    part_rows: usize,
    changes_bytes: usize,
    retain_bytes: usize,
    copies: usize,
    alone_with_lease: bool,
    pub(super) probes: bool,
    pub(crate) reads_ahead: bool,
    level: u32,
    machine: Option<&'static dyn Machine>,
    listener: Option<Id>,
    mechanisms: M,
    rules: Rules,
    store: PhantomData<S>,
}

impl_keeps!(Replica<S, M>);

/// The state of a chain's replica.
#[derive(Clone, Debug, Hash, PartialEq)]
#[non_exhaustive]
pub struct State<S> {
    /// The durable state. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// The installed view. Mirrors [`Key::View`]. Invariant: its epoch never decreases.
    pub view: View,
    /// The commit index, up to which entries are applied to the data. Mirrors [`Key::Committed`]. A
    /// crash may take it back to its last synced value; the entries are then still in the log.
    pub committed: u64,
    /// Number of client keys. Mirrors [`Key::Committed`].
    pub keys: u64,
    /// In-memory copy of the log entries above `committed`. Invariants: it has no gaps, and
    /// contains every entry that the successor lacks.
    pub window: Window,
    /// Lowest index of the *retained* log, or `committed + 1` if that is empty. Committed entries
    /// are retained for the learner and for returning members, and are deleted gradually.
    /// Invariant: the log has every committed entry that the learner lacks.
    pub retained: u64,
    /// Size of the retained log.
    pub held: RetainedLog,
    /// This replica's role in a state transfer, if any. Mirrors [`Key::Transfer`].
    pub transfer: Option<Transfer>,
    /// How far the log matches the head's in the current term, and how far it is synced.
    pub progress: Progress,
    /// The last log index at the most recent restart or view change. Entries up to this index may
    /// have been acknowledged to clients without this replica's knowledge, so the replica is *in
    /// doubt* until `committed` reaches it.
    pub doubt: u64,
    /// Highest log index received out of order since this replica reported a gap to its
    /// predecessor, or 0 if there is no gap.
    pub early: u64,
    /// Number of consecutive resends without progress, up to [`Timeouts::resend_doublings`].
    pub resent: u32,
    /// Number of consecutive resends without any message from the successor, up to
    /// [`Timeouts::unheard`]. A learner counts its unanswered requests to the tail.
    pub unheard: u32,
    /// The right to answer reads.
    pub lease: Lease,
    /// The feature level that the replica was last told of. Not saved.
    pub level: u32,
    /// What a removed replica has found out about its disk. Not saved.
    pub(crate) disk: DiskCheck,
    /// The limit on a tail's commits while its learner catches up. Not saved.
    pub(crate) pace: Option<Pace>,
}

/// The size and extent of the committed entries that a replica keeps in its log.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct RetainedLog {
    /// Total size in bytes, as [`retained_bytes`] counts it.
    pub bytes: usize,
    /// Index from which the retained log has no gap. Gaps arise while retention is switched off.
    whole: u64,
    /// Last index and size in bytes of each segment, oldest first. With these, trimming needs to
    /// read no rows.
    segments: VecDeque<(u64, usize)>,
}

/// Returns the bytes that one key of a committed entry adds towards `retain-bytes`: its length,
/// plus an estimate of the store's overhead.
pub fn retained_bytes(key: &kv::Key) -> usize {
    ROW_BYTES + key.len()
}

/// Returns the bytes that a log entry with these keys counts towards `retain-bytes`. An entry
/// without keys still counts as one row.
fn weight<'a>(keys: impl Iterator<Item = &'a kv::Key>) -> usize {
    keys.map(retained_bytes).sum::<usize>().max(ROW_BYTES)
}

/// A replica's role in the state transfer that extends its chain.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Transfer {
    /// The tail has handed over to its learner, and commits only what the learner acknowledges.
    HandedOver,
    /// The replica is a learner, which copies the tail's data.
    Learning {
        /// The epoch in which the state transfer began, which identifies the transfer.
        since: u64,
        /// Progress of the copy.
        place: Cursor,
    },
}

/// The result of the head's check for a duplicate write.
pub(super) enum Admission {
    /// The write is new, and may be logged.
    Fresh,
    /// The write is in the log, and will be answered when it commits.
    Logged,
    /// The write was committed with this outcome.
    Committed(Outcome),
    /// The gateway's request slot already has a newer operation, so no client waits for this write.
    Stale,
}

impl<S: Store<Key, Row>> Replica<S> {
    /// Creates a replica. The view in its store says which chain it belongs to.
    pub fn new(timeouts: Timeouts) -> Self {
        Self::with(timeouts, Intact)
    }

    /// Initializes a new store with its first view. Call this only once for a store.
    pub fn init(store: &mut S, view: View) {
        store.put(Key::View, Row::View(view));
        store.put(Key::Committed, Row::Committed { index: 0, keys: 0 });
    }
}

impl<S, M> Replica<S, M> {
    /// Sets whether a tail sends pages before it is asked, and a learner refuses stale ones.
    pub(crate) fn reading_ahead(self, reads_ahead: bool) -> Self {
        Replica { reads_ahead, ..self }
    }

    /// Sets the feature level with which the replica starts.
    pub(crate) fn at_level(self, level: u32) -> Self {
        Replica { level, ..self }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Creates a replica with the given protocol mechanisms enabled. A mutant disables one of them.
    pub fn with(timeouts: Timeouts, mechanisms: M) -> Self {
        Replica {
            timeouts,
            window_entries: WINDOW_ENTRIES,
            window_bytes: WINDOW_BYTES,
            part_rows: PART_ROWS,
            changes_bytes: PART_BYTES,
            retain_bytes: 0,
            copies: 1,
            alone_with_lease: false,
            probes: false,
            reads_ahead: false,
            level: 1,
            machine: None,
            listener: None,
            mechanisms,
            rules: Rules::default(),
            store: PhantomData,
        }
    }

    /// Limits the number of uncommitted entries. Give all replicas of a chain the same limit:
    /// updates that do not fit at a replica with a lower limit have to be resent.
    pub fn window(mut self, entries: usize) -> Self {
        self.window_entries = entries;
        self
    }

    /// Sets the bytes at which the window is full, so that a model can have a larger entry.
    #[doc(hidden)]
    pub fn window_bytes(self, window_bytes: usize) -> Self {
        Replica { window_bytes, ..self }
    }

    /// Sets the soft limit on the bytes of changes that a learner gets in one round trip.
    #[doc(hidden)]
    pub fn changes_bytes(self, changes_bytes: usize) -> Self {
        Replica { changes_bytes, ..self }
    }

    /// Sets the maximum number of rows that a state transfer sends or deletes in one step.
    pub fn parts(mut self, rows: usize) -> Self {
        self.part_rows = rows;
        self
    }

    /// Sets how many bytes of committed entries are kept for returning members; see
    /// [`retained_bytes`].
    pub fn retaining(mut self, bytes: usize) -> Self {
        self.retain_bytes = bytes;
        self
    }

    /// Sets `min-copies`. The head of a chain with fewer members accepts no new writes.
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies;
        self
    }

    /// Makes a chain's only member accept and acknowledge writes only while it holds a lease. Nodes
    /// always set this, because a chain can be re-bootstrapped without its only member. Models
    /// without a re-bootstrap leave it out, since there it has the same effect as lost messages.
    pub fn alone_with_lease(mut self) -> Self {
        self.alone_with_lease = true;
        self
    }

    /// Makes members exchange their commit indexes after a start, to detect a rolled-back disk.
    /// Nodes always set this. Most models leave it out, because the messages multiply their states.
    pub fn probing(mut self) -> Self {
        self.probes = true;
        self
    }

    /// Sets the state machine that executes batches. A replica without one ignores batches.
    pub fn executing(mut self, machine: &'static dyn Machine) -> Self {
        self.machine = Some(machine);
        self
    }

    /// Makes the replica send each committed batch to an actor of its own process, as a
    /// [`CommitNotice`](Message::CommitNotice). That is how a node learns of published
    /// [messages](kv::Effects::messages) and changed keys.
    pub fn telling(mut self, listener: Id) -> Self {
        self.listener = Some(listener);
        self
    }

    /// Recovers the replica's state from its store. Without a store the replica refuses to run: it
    /// cannot tell a new disk from a wiped one, and would wrongly report lost keys as absent.
    pub(super) fn on_start(
        &self,
        id: Id,
        storage: &Option<S>,
        out: &mut Out<Actor<S, M>>,
    ) -> ActorState<S> {
        let Some(mut store) = storage.clone() else {
            return ActorState::Stopped;
        };
        let (Some(Row::View(view)), Some(Row::Committed { index: committed, keys })) =
            (store.get(&Key::View), store.get(&Key::Committed))
        else {
            return ActorState::Stopped;
        };
        let transfer = match store.get(&Key::Transfer) {
            Some(Row::Transfer(transfer)) => Some(transfer),
            _ => None,
        };
        let started = match store.get(&Key::Started) {
            Some(Row::Incarnation(started)) => started,
            _ => 0,
        };
        let lease = Lease { boot: started + 1, ..Lease::default() };
        store.put(Key::Started, Row::Incarnation(lease.boot));
        let mut state = State {
            store,
            view,
            committed,
            keys,
            window: Window::default(),
            retained: committed + 1,
            held: RetainedLog::default(),
            transfer,
            progress: Progress::default(),
            doubt: 0,
            early: 0,
            resent: 0,
            unheard: 0,
            lease,
            level: self.level,
            disk: DiskCheck::default(),
            pace: None,
        };
        if self.keeps(Rule::LogRecovery) {
            let resumes_learning = self.keeps(Rule::LearnerRecovers);
            state.recover_log(self.retain_bytes, resumes_learning);
        }
        if !self.keeps(Rule::RetainedRecovered) {
            (state.retained, state.held) = (state.committed + 1, RetainedLog::default());
        }
        self.begin_doubt(id, &mut state);
        self.begin_term(id, &mut state, out);
        mutants::after_start(self, &mut state);
        if !state.window.is_empty() && self.keeps(Rule::ResumeAfterRestart) {
            out.set_timer(Timer::Resend, self.timeouts.resend.clone());
        }
        self.recover_transfer(id, &mut state, out);
        self.await_learner(id, &state, out);
        out.save(state.store.clone());
        self.on_heartbeat_due(id, &mut state, out);
        ActorState::Replica(state)
    }

    pub(super) fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.ignores_while_diverged(id, state, &msg) {
            return;
        }
        if self.is_of_older_head(id, state, &msg) {
            return self.send_committed_to_head(state, out);
        }
        outage::note_tail(id, state, src);
        match msg {
            Message::Request(it) if !it.op.is_read() => self.on_write(id, state, it, out),
            Message::Request(it) if it.op.batch().is_some() => {
                self.on_read_batch(id, state, &it, out)
            }
            Message::Request(it) => self.on_read(id, state, it, out),
            Message::Relay(it) if !it.op.is_read() => self.on_relay(id, state, src, it, out),
            Message::Ping(ping) if ping.target == id => Self::on_ping(state, src, ping, out),
            Message::DiskProbe if src == id => self.on_disk_probe(id, state, out),
            Message::Update(update) => self.on_update(id, state, src, update, out),
            Message::Synced(synced) if src == id => self.on_synced(id, state, synced, out),
            Message::Durable(durable) => self.on_durable(id, state, src, durable, out),
            // This tail's log is frozen until the next view: see `outage`.
            Message::Ack(_) if state.is_in_final_term() && state.has_handed_over(id) => {}
            Message::Ack(ack) => self.on_ack(id, state, src, ack, out),
            Message::Missing(missing) => self.on_missing(id, state, src, missing, out),
            Message::CommitQuery(it) => self.on_commit_query(id, state, src, it.epoch, out),
            // This message only serves rollback detection, which `detects_rollback` has already
            // done.
            Message::Committed(_) => {}
            Message::Fetch(fetch) => self.on_fetch(id, state, src, fetch, out),
            Message::ReadAhead(next) if src == id => self.on_read_ahead(id, state, next, out),
            Message::Rows(rows) => self.on_rows(id, state, src, rows, out),
            Message::Caught(caught) => self.on_caught(id, state, src, caught, out),
            Message::Changes(changes) => self.on_changes(id, state, src, changes, out),
            Message::Resume(resume) => self.on_resume(id, state, src, resume, out),
            Message::Resumed(resumed) => self.on_resumed(id, state, src, resumed, out),
            Message::DataDiverged(epoch) if src == id => self.on_diverged(id, state, epoch, out),
            Message::Views(coordinator::Msg::Install(install)) => {
                self.on_install(id, state, src, install, out)
            }
            Message::Views(coordinator::Msg::Lease(lease)) => self.on_lease(state, src, lease, out),
            Message::Join => Self::on_join(state.to_mut(), out),
            Message::Leave => Self::on_leave(state.to_mut(), out),
            Message::Rebootstrap(epoch) => self.on_rebootstrap(id, state, epoch, out),
            Message::Scan(Scan { ticket, after, limit }) => {
                self.on_scan(id, state, ScanFor { client: src, ticket, after, limit }, out)
            }
            Message::ScanFor(scan) => self.on_scan(id, state, scan, out),
            Message::Level(level) if level > state.level => state.to_mut().level = level,
            _ => {} // not for replicas, or not from this sender
        }
    }

    /// Executes and logs a gateway's write at the head, unless it is a duplicate (OSDI '04, section
    /// 3).
    fn on_write(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        Request { id: op_id, key, op, .. }: Request,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.view.head() != Some(id) {
            let view = state.view.clone();
            return out.send(op_id.gateway, Message::Redirect(Redirect { view }));
        }
        if !self.may_acknowledge(id, state) {
            return; // the gateway retries
        }
        match self.admission(state, &op_id) {
            Admission::Stale | Admission::Logged => return,
            Admission::Committed(outcome) => {
                if self.keeps(Rule::RecordedOutcome) {
                    out.send(op_id.gateway, Message::Reply(Reply { id: op_id, outcome }));
                }
                return;
            }
            Admission::Fresh => {}
        }
        let awaits = self.keeps(Rule::CopiesAwaited);
        if self.is_full(&state.window) || awaits && !state.view.has_copies(self.copies) {
            return; // the gateway retries
        }
        let Some(op) = self.execute(state, op) else { return }; // the gateway retries
        let index = state.last() + 1;
        self.take(id, state.to_mut(), index, Entry { id: op_id, key, op }, out);
    }

    pub(super) fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        timer: &Timer,
        out: &mut Out<Actor<S, M>>,
    ) {
        match timer {
            Timer::Heartbeat => self.on_heartbeat_due(id, state.to_mut(), out),
            Timer::Resend | Timer::Silence if state.awaits_removal(id) => {}
            Timer::Resend => self.on_resend(id, state, out),
            Timer::Learn => self.on_learner_waits(id, state, out),
            Timer::Silence => self.on_silence(id, state, out),
            Timer::Lapse(slot) => state.to_mut().lease.lapse(*slot),
            // Timers of other actors.
            Timer::Retry(_) | Timer::Deadline(_) | Timer::Follow | Timer::Views(_) => {}
        }
    }

    fn on_heartbeat_due(&self, id: Id, state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        if state.awaits_removal(id) {
            return self.ask_for_removal(state, out);
        }
        self.probe(id, state, out);
        self.keep_committing(id, state, out);
        self.heartbeat(id, state, out);
    }

    fn is_of_another_epoch(&self, state: &State<S>, epoch: u64) -> bool {
        epoch != state.view.epoch && self.keeps(Rule::EpochCheck)
    }

    /// Returns the next member of the chain, or the learner if this tail has handed over.
    pub(super) fn successor(&self, id: Id, state: &State<S>) -> Option<Id> {
        let commits = self.keeps(Rule::LearnerCommits);
        let handed_over = || state.has_handed_over(id) && commits;
        let learner = || handed_over().then(|| state.view.learner()).flatten();
        state.view.successor(id).or_else(learner)
    }

    /// Returns the previous member of the chain, or the tail if this learner accepts updates.
    fn predecessor(&self, id: Id, state: &State<S>) -> Option<Id> {
        let tail = || self.takes_updates(id, state).then(|| state.view.tail()).flatten();
        state.view.predecessor(id).or_else(tail)
    }

    /// Applies a committed entry, and returns its outcome. The entry stays in the log if a learner
    /// or a returning member may need it. Old entries are trimmed, unless there is a learner.
    fn commit(
        &self,
        id: Id,
        state: &mut State<S>,
        (index, entry): (u64, Entry),
        out: &mut Out<Actor<S, M>>,
    ) -> Outcome {
        mutants::before_applying(self, state, index, &entry, out);
        let outcome = state.apply(index, &entry, self.lane(&entry.id));
        let returns = self.retain_bytes > 0;
        if returns || self.has_learner(id, state) && !state.has_handed_over(id) {
            if entry.op.bytes() > KEPT_BYTES && self.keeps(Rule::RowsNotOperations) {
                state.store.put(Key::Log(index), entry.without_values());
            }
            state.retain(index, weight(entry.keys()), self.retain_bytes);
        } else {
            state.forget(index);
        }
        if returns && !self.has_learner(id, state) {
            state.trim(index, self.retain_bytes, TRIM_ROWS);
        }
        if let Some(listener) = self.listener.filter(|_| !entry.op.is_plain()) {
            let term = state.progress.term;
            out.send(listener, Message::CommitNotice(Update { term, index, entry }));
        }
        outcome
    }

    /// Returns whether this is a tail that has a learner.
    fn has_learner(&self, id: Id, state: &State<S>) -> bool {
        state.view.tail() == Some(id) && state.view.learner.is_some()
    }

    /// Returns the configured `min-copies`.
    pub fn copies_bound(&self) -> usize {
        self.copies
    }

    /// Returns the limit on the number of uncommitted entries.
    pub fn window_bound(&self) -> usize {
        self.window_entries
    }

    fn is_full(&self, window: &Window) -> bool {
        (window.len() >= self.window_entries || window.bytes() >= self.window_bytes)
            && self.keeps(Rule::WindowBound)
    }

    /// Returns the deduplication table's key for the request slot that an operation uses.
    fn lane(&self, id: &OpId) -> Key {
        let apart = self.keeps(Rule::LanesApart);
        Key::Lane(id.gateway, if apart { id.lane } else { 0 })
    }

    /// Checks an operation against the log and the deduplication table for duplicates.
    pub(super) fn admission(&self, state: &State<S>, id: &OpId) -> Admission {
        if !self.keeps(Rule::Deduplication) {
            return Admission::Fresh;
        }
        let with_incarnation = self.keeps(Rule::IncarnationCheck);
        let number = |incarnation, seq| (if with_incarnation { incarnation } else { 0 }, seq);
        let newest = |logged: OpId| number(logged.incarnation, logged.seq);
        let this = newest(*id);
        let logged =
            if self.keeps(Rule::LogAdmission) { state.window.newest(id).map(newest) } else { None };
        if logged == Some(this) {
            return Admission::Logged;
        }
        let applied = match state.store.get(&self.lane(id)) {
            Some(Row::Lane { incarnation, seq, outcome }) => {
                let newest = number(incarnation, seq);
                if newest == this {
                    return Admission::Committed(outcome);
                }
                Some(newest)
            }
            _ => None,
        };
        if Some(this) <= logged.max(applied) {
            return Admission::Stale;
        }
        Admission::Fresh
    }
}

impl RetainedLog {
    /// Adds an entry's `bytes` to the size of the retained log. `max` is the limit for the whole
    /// retained log.
    fn add(&mut self, index: u64, bytes: usize, max: usize) {
        self.bytes += bytes;
        match self.segments.back_mut() {
            Some((last, size)) if *last + 1 == index && *size < max / SEGMENTS => {
                (*last, *size) = (index, *size + bytes);
            }
            last => {
                if last.is_none_or(|(last, _)| *last + 1 != index) {
                    self.whole = index;
                }
                self.segments.push_back((index, bytes));
            }
        }
    }

    /// Drops the log segments that end at or before index `upto`, and subtracts their sizes from
    /// the total.
    fn remove(&mut self, upto: u64) {
        while let Some((last, bytes)) = self.segments.front().copied()
            && last <= upto
        {
            self.segments.pop_front();
            self.bytes -= bytes;
        }
    }

    /// Returns whether all entries in `from..=upto` are retained, where `upto` is the commit index.
    fn has(&self, from: u64, upto: u64) -> bool {
        let is_last = self.segments.back().is_some_and(|(last, _)| *last == upto);
        from >= self.whole && is_last || from > upto
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns whether the data is the result of a prefix of the log, and not a partial copy.
    pub fn is_whole(&self) -> bool {
        match &self.transfer {
            None | Some(Transfer::HandedOver) => true,
            Some(Transfer::Learning { place, .. }) => {
                *place == Cursor::Resuming && self.committed >= encoding::consistent_at(&self.store)
            }
        }
    }

    /// Returns the index of the newest entry received.
    pub fn last(&self) -> u64 {
        self.window.last().unwrap_or(self.committed)
    }

    /// Evaluates an operation on the committed data, without changing it.
    fn peek(&self, key: &kv::Key, op: &Op) -> (Option<kv::Value>, Outcome) {
        op.apply(self.value(key).as_ref())
    }

    /// Returns the committed value of a key.
    pub fn value(&self, key: &kv::Key) -> Option<kv::Value> {
        match self.store.get(&Key::Data(key.clone())) {
            Some(Row::Data { value, .. }) => Some(value),
            _ => None,
        }
    }

    /// Rebuilds the retained log and the uncommitted entries from the store. Does nothing for a
    /// learner that was deleting its old data, since its log is partly gone.
    fn recover_log(&mut self, max: usize, resumes_learning: bool) {
        if matches!(self.transfer, Some(Transfer::Learning { place: Cursor::Emptying, .. })) {
            return;
        }
        let (first, own) = (Key::Log(0), Key::Log(self.committed));
        let mut from = Bound::Included(first.clone());
        loop {
            let page = self.store.scan(from.as_ref(), Bound::Included(&own), PART_ROWS);
            let Some((last, _)) = page.last() else { break };
            from = Bound::Excluded(last.clone());
            for (key, row) in &page {
                if let (Key::Log(index), Some(_)) = (key, row.touched()) {
                    if self.held.bytes == 0 {
                        self.retained = *index;
                    }
                    self.held.add(*index, weight(row.keys()), max);
                }
            }
        }
        let learns = matches!(self.transfer, Some(Transfer::Learning { .. }));
        if learns && !resumes_learning {
            return;
        }
        let last = Key::Log(u64::MAX); // the uncommitted log is bounded
        for row in self.store.scan(Bound::Excluded(&own), Bound::Included(&last), usize::MAX) {
            if let (Key::Log(index), Row::Entry(entry)) = row {
                self.window.push(index, entry);
            }
        }
    }

    /// Applies an entry to the data, and records its outcome in the deduplication table, under the
    /// key `lane`. The caller advances `committed`.
    fn apply(&mut self, index: u64, entry: &Entry, lane: Key) -> Outcome {
        let outcome = match entry.op.effects() {
            Some(effects) => self.apply_effects(index, effects),
            None => self.apply_operation(index, entry),
        };
        let OpId { incarnation, seq, .. } = entry.id;
        self.store.put(lane, Row::Lane { incarnation, seq, outcome: outcome.clone() });
        outcome
    }

    /// Advances the commit index to `index`, and counts that entry's `bytes` as retained.
    fn retain(&mut self, index: u64, bytes: usize, max: usize) {
        if self.held.bytes == 0 {
            self.retained = index;
        }
        self.held.add(index, bytes, max);
        self.has_committed(index);
    }

    /// Advances the commit index to `index`, and deletes that entry from the log.
    fn forget(&mut self, index: u64) {
        self.store.delete(&Key::Log(index));
        if self.retained > self.committed {
            self.retained = index + 1;
        }
        self.has_committed(index);
    }

    /// Sets the commit index. Clears `doubt` once all entries of unknown commit status are
    /// committed.
    pub(super) fn has_committed(&mut self, index: u64) {
        self.committed = index;
        self.progress.commit(index);
        if index >= self.doubt {
            self.doubt = 0;
        }
    }

    /// Writes the commit index and the key count, and saves the store.
    fn save_committed<M: Mechanisms>(&mut self, out: &mut Out<Actor<S, M>>) {
        let row = Row::Committed { index: self.committed, keys: self.keys };
        self.store.put(Key::Committed, row);
        out.save(self.store.clone());
    }
}

#[cfg(test)]
pub(crate) mod tests;
