//! A replica of a chain.
//!
//! The protocol is van Renesse & Schneider's (OSDI '04): updates enter at the head, each replica
//! passes them on to its successor in the order of its log, the tail commits, and acknowledgements
//! travel back. Reads of *clean* keys are answered by every replica (Terrace & Freedman, ATC '09):
//! a key is clean when no entry above `committed` touches it. A committed update has passed every
//! replica, so at each it is either applied already, or still in the window, and then the key is
//! dirty and the read goes to the tail. A dirty key is never answered locally.
//!
//! Six decisions to know before reading on:
//!
//! - **Entries apply when they commit, never before.** An entry is an operation, or the effects of
//!   a batch. A replica's data is the outcome of a prefix of one history, so no replica ever rolls
//!   data back, and an outcome is the same everywhere.
//! - **Exactly once.** An operation's identity is `(gateway, incarnation, lane, seq)`. The head
//!   admits it only if its `(incarnation, seq)` is greater than the newest of its lane in log *and*
//!   operation table. What is committed is answered with its recorded outcome; what is in the log
//!   is under way and needs nothing; all else is stale. (Lanes are compared one by one and are
//!   never forgotten, so an operation of an older incarnation in a lane that the newer one has not
//!   used may still be admitted, once. Its client was told that it is unknown, and so it is.)
//! - **Updates travel ahead of the disks.** An entry is passed on before the disk has it, and is
//!   committed when the disks of all members have it. So a write waits for one sync, the slowest,
//!   and not for the syncs of all replicas one after the other.
//! - **Links lose, duplicate and reorder.** Updates are taken at the next index only. A gap is
//!   asked for when it appears, and what came too early is asked for when the gap is filled, once
//!   each; a duplicate is acknowledged with the receiver's *own* `committed`; and a timer sends the
//!   window again, at growing intervals, while the successor is silent. Losing any one message
//!   loses nothing.
//! - **The window is bounded.** A head whose window is full logs nothing more. So a chain whose
//!   tail is away for a day has not filled a disk, and what did not fit has not happened.
//! - **Copies are awaited.** A head of fewer members than [copies](Replica::copies) are to be kept
//!   logs nothing new: what is acknowledged is on so many disks, and what would have been on fewer
//!   has not happened. (Coordinators decide a view with fewer members only if the chain began with
//!   fewer, or an operator has said that fewer suffice.)
//!
//! Some guards are *defensive*: no property needs them among honest actors. They ask whether an
//! `Update` is from the predecessor, a `Missing` from the successor, a `Durable` or a `CommitQuery`
//! from a replica of the view, and `Rows` and `Changes` from the tail. They keep a node with a
//! wrong cluster file from changing a replica.
//!
//! The rest of a replica is in `replica/`: `updates` has the way of an update from log to log, disk
//! to disk and back; `reads` says which replica answers a read; `views` says what happens when the
//! view changes; `teach` and `learn` say how a chain grows, at the tail and at the learner;
//! `outage` says how it grows while a member is down; `rollback` and `resync` say what a member
//! does whose disk went back, or whose rows differ; `rescue` says what one replica has where all
//! others are lost; `batches` says how a [`Machine`] is executed, and `overlay` which rows it sees.
//! `compat` has the requests that nodes no longer send.
//! `mutants` has the wrong code of mutants: skip calls into it as you read.
//!
//! A replica's *successor* is the next member of the chain. A tail that has handed over to a
//! learner has the learner as its successor, and is the learner's *predecessor*. The replica
//! without a successor is the *last replica*: it commits, and replies.

mod batches;
mod compat;
mod learn;
mod leave;
mod mutants;
mod outage;
mod overlay;
mod reads;
mod rescue;
mod resync;
mod rollback;
mod teach;
mod updates;
mod views;

pub use compat::SCAN_KEYS;
pub use learn::Cursor;
pub use leave::belong;

use super::encoding::{self, Message};
use super::term::Progress;
use super::{ChainActor, ChainState, Entry, Key, Lease, Msg, Row, Timeouts, Timer, View, Window};
use crate::chain::msg::{Redirect, Reply, Request, Scan, ScanFor};
use crate::kv::{self, Op, OpId, Outcome};
use crate::machine::Machine;
use crate::mechanism::{Intact, Keeps, Mechanism, Mechanisms, Rule, Rules, Without, impl_keeps};
use crate::store::Store;
use serde::{Deserialize, Serialize};
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::marker::PhantomData;
use std::ops::Bound;

/// How many entries are sent again at a time, so that a long window does not flood the link.
const RESEND_ENTRIES: usize = 256;

/// How many bytes of keys and values are sent again at a time, beyond the first entry's.
const RESEND_BYTES: usize = 256 << 10;

/// How many rows that were retained go with each that is committed, where there are too many.
const TRIM_ROWS: usize = 2;

/// Up to how many bytes of values an entry keeps when it is committed and retained: to leave its
/// row as it is costs nothing.
const KEPT_BYTES: usize = 256;

/// About how many bytes a store needs for a row, beside its key.
const ROW_BYTES: usize = 64;

/// Into how many stretches what is retained is divided.
const SEGMENTS: usize = 256;

/// How many rows a tail sends, and a learner removes, at a time.
const PART_ROWS: usize = 4096;

/// How many bytes of keys and values that is at the most, beyond the first row's.
const PART_BYTES: usize = 256 << 10;

/// How many entries a replica logs before the first of them is committed.
const WINDOW_ENTRIES: usize = 4096;

/// How many bytes of keys and values a replica logs before the first of them is committed.
const WINDOW_BYTES: usize = 64 << 20;

/// A replica of a chain, as a value: what it is configured with. Its state is a [`ReplicaState`].
#[derive(Clone, Debug)]
pub struct Replica<S, M = Intact> {
    pub(super) timeouts: Timeouts,
    window_entries: usize,
    part_rows: usize,
    retain_bytes: usize,
    copies: usize,
    alone_with_lease: bool,
    pub(super) probes: bool,
    machine: Option<&'static dyn Machine>,
    listener: Option<Id>,
    mechanisms: M,
    rules: Rules,
    store: PhantomData<S>,
}

impl_keeps!(Replica<S, M>, rules);

/// What a replica knows.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct ReplicaState<S> {
    /// All that survives a crash. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// Mirrors [`Key::View`]. Invariant: its epoch never goes back.
    pub view: View,
    /// Mirrors [`Key::Committed`]: the data is the outcome of the entries up to here. Invariants:
    /// never goes back; not greater than the successor's.
    pub committed: u64,
    /// Mirrors [`Key::Committed`]: how many client keys are present.
    pub keys: u64,
    /// Mirrors the log above `committed`. Invariants: no gaps; contains what the successor lacks.
    pub window: Window,
    /// The lowest index of the log that is *retained*: committed, but not known to be caught up
    /// with by the learner, or kept for a member that returns; `committed + 1` where there is none.
    /// Invariant: what the learner lacks of what is committed is in the log. (What no member needs
    /// is removed a part at a time.)
    pub retained: u64,
    /// How much that is.
    pub held: RetainedLog,
    /// Mirrors [`Key::Transfer`].
    pub transfer: Option<Transfer>,
    /// How far the log is that of the head's term, and on whose disks.
    pub progress: Progress,
    /// Where its log ended when it started, or installed its view, as long as some of that is
    /// neither committed nor dropped: clients may have been told of it. 0 afterwards.
    pub doubt: u64,
    /// The highest update that came too early since the predecessor was last asked; 0 for none.
    pub early: u64,
    /// How often in a row the window was sent again with nothing acknowledged, up to
    /// [`Timeouts::resend_doublings`].
    pub resent: u32,
    /// How often in a row the window was sent again with nothing heard from the successor, up to
    /// [`Timeouts::unheard`].
    pub unheard: u32,
    /// The right to answer reads.
    pub lease: Lease,
}

/// How much of what is committed a replica's log retains.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct RetainedLog {
    /// In bytes, as [`retained_bytes`] counts them.
    pub bytes: usize,
    /// From here on nothing is missing. (Something is before, where retaining was switched off for
    /// a while.)
    whole: u64,
    /// The last index of each stretch of the log, the oldest first, and how many bytes it takes: so
    /// that no row is read when it goes.
    segments: VecDeque<(u64, usize)>,
}

/// What an entry that is committed counts for where a bound says how many bytes are retained: its
/// key, and about what a store needs for the rest.
pub fn retained_bytes(key: &kv::Key) -> usize {
    ROW_BYTES + key.len()
}

/// What an entry counts for that touches these keys. One that touches none takes room, too.
fn weight<'a>(keys: impl Iterator<Item = &'a kv::Key>) -> usize {
    keys.map(retained_bytes).sum::<usize>().max(ROW_BYTES)
}

/// How far a replica is in the extension of its chain.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Transfer {
    /// It is a tail that has handed over to its view's learner: it commits nothing any more but
    /// what the learner has acknowledged.
    HandedOver,
    /// It is a learner.
    Learning {
        /// Of which teaching: the epoch that named it.
        since: u64,
        /// How far its scan is.
        place: Cursor,
    },
}

/// How an update that asks to be logged stands.
pub(super) enum Admission {
    /// Not seen before: log it.
    Fresh,
    /// In the log: its reply will come.
    Logged,
    /// Committed, with this outcome.
    Committed(Outcome),
    /// Older than something of its lane or gateway: a late duplicate of what no client waits for.
    Stale,
}

impl<S: Store<Key, Row>> Replica<S> {
    /// A replica; which chain it belongs to is in its store.
    pub fn new(timeouts: Timeouts) -> Self {
        Self::with(timeouts, Intact)
    }

    /// Fills a new store, once in its life.
    pub fn init(store: &mut S, view: View) {
        store.put(Key::View, Row::View(view));
        store.put(Key::Committed, Row::Committed { index: 0, keys: 0 });
    }
}

impl<S> Replica<S, Without> {
    /// The mutant of this replica that breaks a rule.
    pub fn breaking(self, rule: Rule) -> Self {
        Replica { rules: Rules::without(rule), ..self }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// A replica that has these mechanisms.
    pub fn with(timeouts: Timeouts, mechanisms: M) -> Self {
        Replica {
            timeouts,
            window_entries: WINDOW_ENTRIES,
            part_rows: PART_ROWS,
            retain_bytes: 0,
            copies: 1,
            alone_with_lease: false,
            probes: false,
            machine: None,
            listener: None,
            mechanisms,
            rules: Rules::default(),
            store: PhantomData,
        }
    }

    /// The same, with another bound for its window. Give all replicas of a chain the same: updates
    /// that do not fit into a smaller window have to be sent again.
    pub fn window(mut self, entries: usize) -> Self {
        self.window_entries = entries;
        self
    }

    /// The same, sending and removing so many rows at a time in a transfer.
    pub fn parts(mut self, rows: usize) -> Self {
        self.part_rows = rows;
        self
    }

    /// The same, retaining so many bytes of what is committed for members that return; see
    /// [`retained_bytes`].
    pub fn retaining(mut self, bytes: usize) -> Self {
        self.retain_bytes = bytes;
        self
    }

    /// The same, keeping so many copies: a head of fewer members takes nothing new.
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies;
        self
    }

    /// The same, taking and acknowledging updates as an only member only while it has a lease. A
    /// chain can be begun anew without its only member, so all replicas that run are so. Models in
    /// which none is begun anew leave it out: what such a replica does not take, and does not say,
    /// the network may as well have lost.
    pub fn alone_with_lease(mut self) -> Self {
        self.alone_with_lease = true;
        self
    }

    /// The same, asking the other members how far they have committed after a start, and
    /// answering them: so a member finds out that its disk went back in time. All replicas that run
    /// do so. Most models leave it out, because the messages multiply their states.
    pub fn probing(mut self) -> Self {
        self.probes = true;
        self
    }

    /// The same, executing batches by this machine. Without one it ignores them.
    pub fn executing(mut self, machine: &'static dyn Machine) -> Self {
        self.machine = Some(machine);
        self
    }

    /// The same, sending each batch that it commits to an actor of its own process, as an
    /// [`Update`](Msg::Update). That is how a node learns of [messages](kv::Effects::messages) and
    /// changed keys.
    pub fn telling(mut self, listener: Id) -> Self {
        self.listener = Some(listener);
        self
    }

    /// Resumes from the store. A replica without one refuses to run: it cannot tell a new disk from
    /// a lost one, and answering from a lost one would be answering "absent".
    pub(super) fn on_start(
        &self,
        id: Id,
        storage: &Option<S>,
        out: &mut Out<ChainActor<S, M>>,
    ) -> ChainState<S> {
        let Some(mut store) = storage.clone() else {
            return ChainState::Stopped;
        };
        let (Some(Row::View(view)), Some(Row::Committed { index: committed, keys })) =
            (store.get(&Key::View), store.get(&Key::Committed))
        else {
            return ChainState::Stopped;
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
        let mut state = ReplicaState {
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
        };
        if self.keeps(Mechanism::LogRecovery) {
            let resumes_learning = self.keeps(Mechanism::LearnerRecovers);
            state.recover_log(self.retain_bytes, resumes_learning);
        }
        if !self.keeps(Mechanism::RetainedRecovered) {
            (state.retained, state.held) = (state.committed + 1, RetainedLog::default());
        }
        self.begin_doubt(id, &mut state);
        self.begin_term(id, &mut state, out);
        mutants::after_start(self, &mut state);
        if !state.window.is_empty() && self.keeps(Mechanism::ResumeAfterRestart) {
            out.set_timer(Timer::Resend, self.timeouts.resend.clone());
        }
        self.recover_transfer(id, &mut state, out);
        self.await_learner(id, &state, out);
        out.save(state.store.clone());
        self.on_heartbeat_due(id, &mut state, out);
        ChainState::Replica(state)
    }

    pub(super) fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        if self.ignores_while_diverged(id, state, &msg) {
            return;
        }
        if self.is_of_older_head(id, state, &msg) {
            return self.send_committed_to_head(state, out);
        }
        outage::note_tail(id, state, src);
        match msg {
            Message::ReadBatch(request) => self.on_read_batch(id, state, &request, out),
            Message::Read(request) => self.on_read(id, state, request, out),
            Message::WriteBatch(request) | Message::Write(request) => {
                self.on_write(id, state, request, out)
            }
            Message::Update(update) => self.on_update(id, state, src, update, out),
            Message::Synced { term, index } => self.on_synced(id, state, term, index, out),
            Message::Durable(durable) => self.on_durable(id, state, src, durable, out),
            // The log of such a tail stays as it is: see `outage`.
            Message::Ack(_) if state.is_in_final_term() && state.has_handed_over(id) => {}
            Message::Ack(ack) => self.on_ack(id, state, src, ack, out),
            Message::Missing(missing) => self.on_missing(id, state, src, missing, out),
            Message::CommitQuery { epoch } => self.on_commit_query(id, state, src, epoch, out),
            // `detects_rollback` has found nothing missing.
            Message::Committed { .. } => {}
            Message::Fetch(fetch) => self.on_fetch(id, state, src, fetch, out),
            Message::Rows(rows) => self.on_rows(id, state, src, rows, out),
            Message::Caught(caught) => self.on_caught(id, state, src, caught, out),
            Message::Changes(changes) => self.on_changes(id, state, src, changes, out),
            Message::Resume(resume) => self.on_resume(id, state, src, resume, out),
            Message::Resumed(resumed) => self.on_resumed(id, state, src, resumed, out),
            Message::DataDiverged { epoch } => self.on_diverged(id, state, epoch, out),
            Message::Install(install) => self.on_install(id, state, src, install, out),
            Message::Lease(lease) => self.on_lease(state, src, lease, out),
            Message::Join => Self::on_join(state.to_mut(), out),
            Message::Leave => Self::on_leave(state.to_mut(), out),
            Message::Rebootstrap { epoch } => self.on_rebootstrap(id, state, epoch, out),
            Message::Scan(Scan { ticket, after, limit }) => {
                self.on_scan(id, state, ScanFor { client: src, ticket, after, limit }, out)
            }
            Message::ScanFor(scan) => self.on_scan(id, state, scan, out),
            // Not for replicas.
            Message::CommitNotice { .. } | Message::Other(_) => {}
        }
    }

    /// A gateway asks for an update. The head logs what it has not seen (OSDI '04, section 3).
    fn on_write(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        Request { id: op_id, key, op, .. }: Request,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        if state.view.head() != Some(id) {
            let view = state.view.clone();
            return out.send(op_id.gateway, Msg::Redirect(Redirect { view }));
        }
        if !self.may_acknowledge(id, state) {
            return; // its gateway asks again
        }
        match self.admission(state, &op_id) {
            Admission::Stale | Admission::Logged => return,
            Admission::Committed(outcome) => {
                if self.keeps(Mechanism::RecordedOutcome) {
                    out.send(op_id.gateway, Msg::Reply(Reply { id: op_id, outcome }));
                }
                return;
            }
            Admission::Fresh => {}
        }
        let awaits = self.keeps(Mechanism::CopiesAwaited);
        if self.is_full(&state.window) || awaits && !state.view.has_copies(self.copies) {
            return; // its gateway asks again
        }
        let Some(op) = self.execute(state, op) else { return }; // as above
        let index = state.last() + 1;
        self.take(id, state.to_mut(), index, Entry { id: op_id, key, op }, out);
    }

    pub(super) fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, ReplicaState<S>>,
        timer: &Timer,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        match timer {
            Timer::Heartbeat => self.on_heartbeat_due(id, state.to_mut(), out),
            Timer::Resend | Timer::Silence if state.awaits_removal(id) => {}
            Timer::Resend => self.on_resend(id, state, out),
            Timer::Learn => self.on_learner_waits(id, state, out),
            Timer::Silence => self.on_silence(id, state, out),
            Timer::Lapse(slot) => state.to_mut().lease.lapse(*slot),
            // Not a replica's.
            Timer::Retry(_) | Timer::Deadline(_) | Timer::Follow | Timer::Views(_) => {}
        }
    }

    fn on_heartbeat_due(
        &self,
        id: Id,
        state: &mut ReplicaState<S>,
        out: &mut Out<ChainActor<S, M>>,
    ) {
        if state.awaits_removal(id) {
            return self.ask_for_removal(state, out);
        }
        self.probe(id, state, out);
        self.heartbeat(id, state, out);
    }

    fn is_of_another_epoch(&self, state: &ReplicaState<S>, epoch: u64) -> bool {
        epoch != state.view.epoch && self.keeps(Mechanism::EpochCheck)
    }

    /// The successor of this replica; of a tail that has handed over, the learner.
    pub(super) fn successor(&self, id: Id, state: &ReplicaState<S>) -> Option<Id> {
        let commits = self.keeps(Mechanism::LearnerCommits);
        let handed_over = || state.has_handed_over(id) && commits;
        let learner = || handed_over().then(|| state.view.learner()).flatten();
        state.view.successor(id).or_else(learner)
    }

    /// The predecessor of this replica; of a learner that takes updates, the tail.
    fn predecessor(&self, id: Id, state: &ReplicaState<S>) -> Option<Id> {
        let tail = || self.takes_updates(id, state).then(|| state.view.tail()).flatten();
        state.view.predecessor(id).or_else(tail)
    }

    /// Applies an entry. It is retained by a tail that teaches, and by any replica that retains for
    /// members that return: what they need no more goes meanwhile, except where a learner may need
    /// it.
    fn commit(
        &self,
        id: Id,
        state: &mut ReplicaState<S>,
        (index, entry): (u64, Entry),
        out: &mut Out<ChainActor<S, M>>,
    ) -> Outcome {
        mutants::before_applying(self, state, index, &entry, out);
        let outcome = state.apply(index, &entry, self.lane(&entry.id));
        let returns = self.retain_bytes > 0;
        if returns || self.has_learner(id, state) && !state.has_handed_over(id) {
            if entry.op.bytes() > KEPT_BYTES && self.keeps(Mechanism::RowsNotOperations) {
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
            out.send(listener, Message::CommitNotice { term, index, entry }.encode());
        }
        outcome
    }

    /// Whether this is a tail that has a learner.
    fn has_learner(&self, id: Id, state: &ReplicaState<S>) -> bool {
        state.view.tail() == Some(id) && state.view.learner.is_some()
    }

    /// How many copies it keeps.
    pub fn copies_bound(&self) -> usize {
        self.copies
    }

    /// How many entries it logs before the first of them is committed.
    pub fn window_bound(&self) -> usize {
        self.window_entries
    }

    fn is_full(&self, window: &Window) -> bool {
        (window.len() >= self.window_entries || window.bytes() >= WINDOW_BYTES)
            && self.keeps(Mechanism::WindowBound)
    }

    /// The key of an operation's lane in the operation table.
    fn lane(&self, id: &OpId) -> Key {
        let apart = self.keeps(Mechanism::LanesApart);
        Key::Lane(id.gateway, if apart { id.lane } else { 0 })
    }

    /// Whether the head may log an operation.
    pub(super) fn admission(&self, state: &ReplicaState<S>, id: &OpId) -> Admission {
        if !self.keeps(Mechanism::Deduplication) {
            return Admission::Fresh;
        }
        let with_incarnation = self.keeps(Mechanism::IncarnationCheck);
        let number = |incarnation, seq| (if with_incarnation { incarnation } else { 0 }, seq);
        let newest = |logged: OpId| number(logged.incarnation, logged.seq);
        let this = newest(*id);
        let logged = if self.keeps(Mechanism::LogAdmission) {
            state.window.newest(id).map(newest)
        } else {
            None
        };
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
    /// An entry of so many bytes is retained, of so many at the most.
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

    /// Everything up to an index is retained no more.
    fn remove(&mut self, upto: u64) {
        while let Some((last, bytes)) = self.segments.front().copied()
            && last <= upto
        {
            self.segments.pop_front();
            self.bytes -= bytes;
        }
    }

    /// Whether everything from an index on is retained, up to another one.
    fn has(&self, from: u64, upto: u64) -> bool {
        let is_last = self.segments.back().is_some_and(|(last, _)| *last == upto);
        from >= self.whole && is_last || from > upto
    }
}

impl<S: Store<Key, Row>> ReplicaState<S> {
    /// Whether what is here is a whole prefix of a history, and what it received beyond: not the
    /// parts of a transfer.
    pub fn is_whole(&self) -> bool {
        match &self.transfer {
            None | Some(Transfer::HandedOver) => true,
            Some(Transfer::Learning { place, .. }) => {
                *place == Cursor::Resuming && self.committed >= encoding::consistent_at(&self.store)
            }
        }
    }

    /// The index of the newest entry received.
    pub fn last(&self) -> u64 {
        self.window.last().unwrap_or(self.committed)
    }

    /// What an operation would do to the data as applied so far.
    fn peek(&self, key: &kv::Key, op: &Op) -> (Option<kv::Value>, Outcome) {
        op.apply(self.value(key).as_ref())
    }

    /// What a key holds, as applied so far.
    pub fn value(&self, key: &kv::Key) -> Option<kv::Value> {
        match self.store.get(&Key::Data(key.clone())) {
            Some(Row::Data { value, .. }) => Some(value),
            _ => None,
        }
    }

    /// Resumes with the log in the store: what is committed is retained, the rest is the window.
    /// (What a learner held before may still be about to be removed.)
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
        let last = Key::Log(u64::MAX); // a window is bounded
        for row in self.store.scan(Bound::Excluded(&own), Bound::Included(&last), usize::MAX) {
            if let (Key::Log(index), Row::Entry(entry)) = row {
                self.window.push(index, entry);
            }
        }
    }

    /// Applies an entry to data and operation table (at `lane`). `committed` moves with them.
    fn apply(&mut self, index: u64, entry: &Entry, lane: Key) -> Outcome {
        let outcome = match entry.op.effects() {
            Some(effects) => self.apply_effects(index, effects),
            None => self.apply_operation(index, entry),
        };
        let OpId { incarnation, seq, .. } = entry.id;
        self.store.put(lane, Row::Lane { incarnation, seq, outcome: outcome.clone() });
        outcome
    }

    /// Everything up to `index` is committed, and so many bytes of that entry are retained.
    fn retain(&mut self, index: u64, bytes: usize, max: usize) {
        if self.held.bytes == 0 {
            self.retained = index;
        }
        self.held.add(index, bytes, max);
        self.has_committed(index);
    }

    /// Everything up to `index` is committed, and nothing of it is retained.
    fn forget(&mut self, index: u64) {
        self.store.delete(&Key::Log(index));
        if self.retained > self.committed {
            self.retained = index + 1;
        }
        self.has_committed(index);
    }

    /// Everything up to there is committed.
    pub(super) fn has_committed(&mut self, index: u64) {
        self.committed = index;
        self.progress.commit(index);
        if index >= self.doubt {
            self.doubt = 0;
        }
    }

    /// Saves what [`apply`](Self::apply) did.
    fn save_committed<M: Mechanisms>(&mut self, out: &mut Out<ChainActor<S, M>>) {
        let row = Row::Committed { index: self.committed, keys: self.keys };
        self.store.put(Key::Committed, row);
        out.save(self.store.clone());
    }
}

#[cfg(test)]
pub(super) mod tests;
