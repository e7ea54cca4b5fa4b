//! The node: an acceptor of the registers in its ranges.
//!
//! Each handler checks its guards first, and saves before it answers. In `node/`, `fetch` copies
//! ranges to a new replica, `sweep` purges tombstones, and `list` lists keys. `repair` and
//! `rewrite` restore missed writes, and `rescue` reads the data of a lone survivor. `memory`
//! keeps promises without saving them, and `groups` answers the messages of several keys.

mod fetch;
mod groups;
mod list;
pub(super) mod memory;
mod mutants;
mod repair;
mod rescue;
mod rewrite;
mod sweep;

pub use fetch::SPANS;

use super::bounds::is_believable;
use super::group::KeyVote;
use super::limits::Limits;
use super::place::position;
use super::wire::GROUPS;
use super::{
    Actor, ActorState, Ballot, Floors, Key, Message, Register, Report, Row, Timeouts, Timer,
    Transfer, View,
};
use crate::coordinator;
use crate::coordinator::msg::{Ask, Install};
use crate::kv;
use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::ring::msg::{
    Accept, Accepted, Behind, Belong, Compare, Compared, Copies, Fetch, Held, Outbid, Prepare,
    Promise, Read, Refuse, Rows, Scan, Sweep, Vote, Want,
};
use crate::rule::{Keeps, Rule, Rules};
use crate::store::Store;
use memory::Memory;
use stateright::actor::{Command, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::ops::Bound;

/// The configuration of a ring's replica actor. Its state is an [`AcceptorState`].
#[derive(Clone, Debug)]
pub struct Node<S, M = Intact> {
    recent: usize,
    timeouts: Timeouts,
    spans: usize,
    part_rows: usize,
    /// The in-process client that rewrites keys that cannot be repaired or purged: see
    /// `node/rewrite.rs`.
    rewriter: Option<Id>,
    /// The feature level with which the node starts.
    level: u32,
    /// Whether promises may stay in memory, once the feature level allows it.
    pub(super) has_memory: bool,
    limits: Limits,
    mechanisms: M,
    rules: Rules,
    store: PhantomData<S>,
}

impl_keeps!(Node<S, M>);

/// The state of a ring's replica.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct AcceptorState<S> {
    /// The durable state. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// The installed view. Mirrors the store. Invariant: its epoch never decreases.
    pub view: View,
    /// The ballot and the version assumed for missing registers. Mirrors the store. Invariant:
    /// neither decreases.
    pub floors: Floors,
    /// The unfinished fetches, keyed by the end of their token range. Mirrors the store, and is
    /// empty in a stable view.
    pub transfers: BTreeMap<u64, Transfer>,
    /// For each tombstone being purged: its ballot, and the replicas that have confirmed it. Not
    /// saved.
    pub sweeping: BTreeMap<kv::Key, (Ballot, BTreeSet<Id>)>,
    /// The tombstone at which the next purge pass resumes, or `None` to start over. Not saved.
    pub unswept: Option<Key>,
    /// The position of the background repair. Not saved.
    pub walk: RepairCursor,
    /// The promises that are not in the store, and what the node knows about its disk. Not saved.
    pub memory: Memory,
}

impl<S: Hash> Hash for AcceptorState<S> {
    /// Skips a memory that is not in use. Symmetry reduction picks states by their hashes, so this
    /// keeps the field from affecting the state counts of models that save every promise.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Self { store, view, floors, transfers, sweeping, unswept, walk, memory } = self;
        (store, view, floors, transfers, sweeping, unswept, walk).hash(hasher);
        if *memory != Memory::default() {
            memory.hash(hasher);
        }
    }
}

/// The slice of the ring that a node is comparing with other replicas: see `node/repair.rs`.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub struct RepairCursor {
    /// Exclusive lower bound of the slice; `None` is the start of the ring.
    pub from: Option<(u64, kv::Key)>,
    /// Inclusive upper bound of the slice; `None` is the end of the ring, and so of the round.
    pub upto: Option<(u64, kv::Key)>,
    /// Whether registers in the slice were repaired since it was compared. If so, it is compared
    /// again.
    pub copied: bool,
    /// The number of times that the slice was compared again, or `u8::MAX` if this repair round
    /// runs at the slow pace.
    pub again: u8,
}

impl<S: Store<Key, Row>> Node<S> {
    /// Creates a node. The view in its store says which ring it belongs to. `recent` is the number
    /// of operations that a register remembers, and must be the same in the whole cluster.
    pub fn new(recent: usize, timeouts: Timeouts) -> Self {
        Self::with(recent, timeouts, Intact)
    }

    /// Initializes a new store with its first view. Call this only once for a store.
    pub fn init(store: &mut S, view: View) {
        store.put(Key::View, Row::View(view));
        store.put(Key::Floors, Row::Floors(Floors::default()));
    }

    /// Writes a register directly to a store, to set up a model's initial state.
    pub fn plant(store: &mut S, key: &kv::Key, register: Register) {
        put(store, key, register);
    }
}

impl<S, M> Node<S, M> {
    /// Sets the feature level with which the node starts, in place of 1. A process that can run
    /// beside earlier releases sends [`Message::Level`] instead.
    pub fn at_level(self, level: u32) -> Self {
        Node { level, ..self }
    }

    /// Makes the node save every promise, at any feature level.
    pub(crate) fn without_memory(self) -> Self {
        Node { has_memory: false, ..self }
    }

    pub(crate) fn limited(self, limits: Limits) -> Self {
        Node { limits, ..self }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Creates a node with the given protocol mechanisms enabled. A mutant disables one of them.
    pub fn with(recent: usize, timeouts: Timeouts, mechanisms: M) -> Self {
        Node {
            recent,
            timeouts,
            spans: fetch::SPANS,
            part_rows: fetch::PART_ROWS,
            rewriter: None,
            level: 1,
            has_memory: true,
            limits: Limits::default(),
            mechanisms,
            rules: Rules::default(),
            store: PhantomData,
        }
    }

    /// Sets the maximum number of token ranges that are fetched in parallel (at least 1).
    pub fn fetching(self, spans: usize) -> Self {
        Node { spans: spans.max(1), ..self }
    }

    /// Sets the maximum number of registers in a page sent to a new replica (at least 1). The same
    /// limit applies to a page of tombstones to purge.
    pub fn parts(self, rows: usize) -> Self {
        Node { part_rows: rows.max(1), ..self }
    }

    /// Returns the number of operations that a register remembers.
    #[doc(hidden)]
    pub fn recent(&self) -> usize {
        self.recent
    }

    /// Resumes from the store. A node without a store refuses to run: it cannot tell a new disk
    /// from a lost one, and would have forgotten what it promised.
    pub(super) fn on_start(
        &self,
        id: Id,
        storage: &Option<S>,
        out: &mut Out<Actor<S, M>>,
    ) -> ActorState<S> {
        let Some(mut store) = storage.clone() else {
            return ActorState::Stopped;
        };
        let (Some(Row::View(view)), Some(Row::Floors(floors))) =
            (store.get(&Key::View), store.get(&Key::Floors))
        else {
            return ActorState::Stopped;
        };
        mutants::before_start(self, &mut store, out);
        let (first, last) = (Key::Transfer(0), Key::Transfer(u64::MAX));
        let rows = store.scan(Bound::Included(&first), Bound::Included(&last), usize::MAX);
        let transfers = rows.into_iter().filter_map(|(key, row)| match (key, row) {
            (Key::Transfer(upto), Row::Transfer(transfer)) => Some((upto, transfer)),
            _ => None,
        });
        let state = AcceptorState {
            view,
            floors,
            transfers: transfers.collect(),
            sweeping: BTreeMap::new(),
            unswept: None,
            walk: RepairCursor::default(),
            memory: Memory::start(&store, self.allows_memory(self.level), self.rules),
            store,
        };
        if !state.view.is_stable() && !state.view.fetches(id).is_empty() {
            out.set_timer(Timer::Fetch, self.timeouts.fetch.clone());
            self.fetch_on(id, &state, out);
        }
        if let Some(sweep) = &self.timeouts.sweep {
            out.set_timer(Timer::Sweep, sweep.clone());
        }
        if self.timeouts.repair.is_some() {
            out.set_timer(Timer::Repair, self.timeouts.slice.clone());
        }
        if !state.view.coordinators.is_empty() {
            self.follow(id, &state, out);
        }
        ActorState::Node(state)
    }

    /// Handles a message, and keeps track of the saves that the disk does not have yet.
    pub(super) fn receive(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        // These handlers note which registers they change.
        let notes_saves =
            matches!(msg, Message::Accept(_) | Message::AcceptKeys(_) | Message::PrepareKeys(_));
        let earlier = out.len();
        self.on_msg(id, state, src, msg, out);
        if !notes_saves {
            note_saves(state, &out[earlier..]);
        }
        await_sync(id, state, out);
    }

    /// Handles a timer in the same way.
    pub(super) fn timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        timer: &Timer,
        out: &mut Out<Actor<S, M>>,
    ) {
        let earlier = out.len();
        self.on_timeout(id, state, timer, out);
        note_saves(state, &out[earlier..]);
        await_sync(id, state, out);
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !is_believable(&msg) {
            return;
        }
        if let Some(epoch) = self.foreign_epoch(state, &msg) {
            let is_answer = matches!(
                msg,
                Message::Held(_) | Message::Rows(_) | Message::Compared(_) | Message::Copies(_)
            );
            return self.on_other_epoch(state, src, epoch, is_answer, out);
        }
        if uses_stored_promises(&msg, state.view.epoch) {
            memory::write_back(state, out);
        }
        match msg {
            Message::Read(read) => self.on_read(id, state, src, read, out),
            Message::Prepare(prepare) => self.on_prepare(id, state, src, prepare, out),
            Message::Accept(accept) => self.on_accept(id, state, src, accept, out),
            Message::Sweep(sweep) => self.on_sweep(id, state, src, sweep, out),
            Message::Held(held) => self.on_held(id, state, src, held, out),
            Message::Belong(belong) => self.on_belong(id, state, belong, out),
            Message::Views(msg) => self.on_views(id, state, src, msg, out),
            Message::Fetch(fetch) => self.on_fetch(id, state, src, fetch, out),
            Message::Rows(rows) => self.on_rows(id, state, src, rows, out),
            Message::Scan(scan) => self.on_scan(id, state, src, scan, out),
            Message::Compare(compare) => self.on_compare(id, state, src, compare, out),
            Message::Compared(compared) => {
                self.rewrite_below_floor(state, &compared, out);
                self.on_compared(id, state, src, compared, out);
            }
            Message::Want(want) => self.on_want(id, state, src, want, out),
            Message::Copies(copies) => self.on_copies(id, state, src, copies, out),
            Message::Behind(behind) => self.on_behind(id, state, behind, out),
            Message::ReadKeys(read) => self.on_read_keys(id, state, src, read, out),
            Message::PrepareKeys(prepares) => self.on_prepare_keys(id, state, src, prepares, out),
            Message::AcceptKeys(accepts) => self.on_accept_keys(id, state, src, accepts, out),
            Message::Synced => self.on_synced(id, state, src),
            Message::Level(level) => self.on_level(state, level),
            Message::Stopping => self.on_stopping(state, out),
            Message::CompareNow => self.on_compare_now(out),
            Message::Wake => {}
            // Nodes ignore these messages, which are meant for other actors.
            Message::Opened(_)
            | Message::Invoke(_)
            | Message::Return(_)
            | Message::Vote(_)
            | Message::Promise(_)
            | Message::Accepted(_)
            | Message::Refuse(_)
            | Message::Scanned(_)
            | Message::Members(_)
            | Message::Outbid(_)
            | Message::InvokeReads(_)
            | Message::ReturnReads(_)
            | Message::Votes(_)
            | Message::InvokeKeys(_)
            | Message::PromiseKeys(_)
            | Message::AcceptedKeys(_)
            | Message::Rewrite(_) => {}
        }
    }

    fn allows_memory(&self, level: u32) -> bool {
        self.has_memory && level >= GROUPS
    }

    /// Handles a new view, or a request for the current one.
    fn on_views(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        msg: coordinator::MsgOf<View>,
        out: &mut Out<Actor<S, M>>,
    ) {
        match msg {
            coordinator::Msg::Install(install) => self.on_install(id, state, install, out),
            coordinator::Msg::Ask(ask) => self.on_ask(state, src, ask, out),
            // The other view messages are not meant for nodes.
            _ => {}
        }
    }

    /// Returns a message's epoch, if the message is valid only in an epoch other than the node's.
    pub(crate) fn foreign_epoch(&self, state: &AcceptorState<S>, msg: &Message) -> Option<u64> {
        let epoch = epoch_of(msg)?;
        (epoch != state.view.epoch && self.keeps(Rule::RingEpochCheck)).then_some(epoch)
    }

    /// Handles a message of another epoch: sends the view to a requester that is behind, or asks a
    /// sender that is ahead for its view.
    fn on_other_epoch(
        &self,
        state: &AcceptorState<S>,
        src: Id,
        epoch: u64,
        is_answer: bool,
        out: &mut Out<Actor<S, M>>,
    ) {
        if epoch < state.view.epoch {
            if !is_answer {
                out.send(src, install(&state.view));
            }
        } else {
            let epoch = state.view.epoch;
            out.send(src, Message::Views(coordinator::Msg::Ask(Ask { epoch })));
        }
    }

    /// Answers a read with the last accepted ballot and value, and whether this node voted for
    /// them.
    fn on_read(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        Read { epoch, id: op_id, key }: Read,
        out: &mut Out<Actor<S, M>>,
    ) {
        if let Some(KeyVote { accepted, voted, value }) = self.vote(id, state, &key) {
            out.send(src, Message::Vote(Vote { epoch, id: op_id, accepted, voted, value }));
        }
    }

    /// Returns what a read sees of a key, if this node serves it.
    pub(crate) fn vote(&self, id: Id, state: &AcceptorState<S>, key: &kv::Key) -> Option<KeyVote> {
        let at = position(key);
        if !self.serves(id, state, at) {
            return None;
        }
        // A read needs no `Content::recent`, which takes longer to decode than all the rest.
        let row = state.store.get_without_last_list(&Key::Register(at, key.clone()));
        let (Register { accepted, voted, content, .. }, _) = state.or_missing(row);
        let voted = voted || !self.keeps(Rule::CopyIsNoVote);
        Some(KeyVote { accepted, voted, value: content.value })
    }

    /// Promises to accept no lower ballot, unless a higher one is promised already.
    fn on_prepare(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        Prepare { id: op_id, key, ballot }: Prepare,
        out: &mut Out<Actor<S, M>>,
    ) {
        let at = position(&key);
        if !self.serves(id, state, at) {
            return;
        }
        let (register, is_missing) = state.find_promised(at, &key);
        let bound = state.memory.bound(&register, Rule::AcceptFenced);
        if let Some(promised) = self.outranks(bound, is_missing, ballot) {
            return out.send(src, Message::Refuse(Refuse { id: op_id, ballot, promised }));
        }
        let Register { accepted, voted, ref content, .. } = *register;
        let voted = voted || !self.keeps(Rule::CopyIsNoVote);
        let content = content.clone();
        if register.promised != ballot {
            let outbid = self.timeouts.keep.and(register.outbid_by(ballot));
            let register = Register { promised: ballot, ..register.into_owned() };
            self.promise(state.to_mut(), at, key.clone(), register, is_missing, out);
            if let Some(rider) = outbid {
                out.send(rider.gateway, Message::Outbid(Outbid { key, rider }));
            }
        }
        out.send(src, Message::Promise(Promise { id: op_id, ballot, accepted, voted, content }));
    }

    /// Accepts a proposal and promises its piggybacked ballot, unless a higher one is promised.
    fn on_accept(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        Accept { id: op_id, key, ballot, content, rider }: Accept,
        out: &mut Out<Actor<S, M>>,
    ) {
        let at = position(&key);
        if !self.serves(id, state, at) {
            return;
        }
        let (register, is_missing) = state.find_promised(at, &key);
        let accepted = Message::Accepted(Accepted { id: op_id, ballot });
        let rider = rider.filter(|_| self.keeps(Rule::RiderPromised));
        let promised = register.promised.max(ballot).max(rider.unwrap_or(ballot));
        // Acknowledge a duplicate without saving. If the value was fetched from other replicas, the
        // piggybacked ballot is not yet promised, so the message is not a duplicate. (This is
        // defensive: a competing gateway also needs the old replicas, which have promised.)
        if register.accepted == ballot && register.voted && register.promised == promised {
            return out.send(src, accepted);
        }
        let higher =
            self.outranks(state.memory.bound(&register, Rule::AcceptFenced), is_missing, ballot);
        if let Some(promised) = higher
            && (self.keeps(Rule::PromiseKept) || ballot < register.accepted)
        {
            return out.send(src, Message::Refuse(Refuse { id: op_id, ballot, promised }));
        }
        let was_tombstone = register.is_tombstone();
        let state = state.to_mut();
        let vote = Register { promised, accepted: ballot, voted: true, content };
        state.memory.accept(at, &key, &self.limits);
        replace(&mut state.store, at, key, was_tombstone, vote);
        out.save(state.store.clone());
        out.send(src, accepted);
    }

    /// Installs a newer view, and begins to fetch the token ranges that it assigns to this node.
    fn on_install(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        Install { view }: Install<View>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if view.epoch <= state.view.epoch {
            return;
        }
        let state = state.to_mut();
        let last = std::mem::replace(&mut state.view, view);
        state.store.put(Key::View, Row::View(state.view.clone()));
        state.sweeping.clear();
        state.walk = RepairCursor::default();
        let is_newcomer = self.plan_transfers(id, state, &last);
        out.save(state.store.clone());
        if is_newcomer {
            out.set_timer(Timer::Fetch, self.timeouts.fetch.clone());
            self.fetch_on(id, state, out);
        } else {
            out.cancel_timer(Timer::Fetch);
        }
    }

    /// Sends the view to an actor that has an older one.
    fn on_ask(&self, state: &AcceptorState<S>, src: Id, ask: Ask, out: &mut Out<Actor<S, M>>) {
        if ask.epoch < state.view.epoch {
            out.send(src, install(&state.view));
        }
    }

    /// Saves an operator's order to join or leave, and reports it to the coordinators.
    fn on_belong(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        Belong { wanted }: Belong,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.is_wanted() == wanted {
            return;
        }
        let state = state.to_mut();
        state.store.put(Key::Wanted, Row::Wanted(wanted));
        out.save(state.store.clone());
        self.follow(id, state, out);
    }

    /// Polls the coordinators for a newer view, and asks them to add or remove this node if needed.
    /// Otherwise, a node that was ever told to join or leave sends a withdrawal each time, because
    /// its old request may still arrive late.
    fn follow(&self, id: Id, state: &AcceptorState<S>, out: &mut Out<Actor<S, M>>) {
        let View { epoch, old, new, coordinators, .. } = &state.view;
        let ask = Ask { epoch: *epoch };
        out.broadcast(coordinators, &Message::Views(coordinator::Msg::Ask(ask)));
        let report = match state.wanted() {
            None | Some(true) if !new.has(id) => Some(Report::Join),
            // Ask even while being removed, since the next view might include this node again.
            Some(false) if old.has(id) || new.has(id) => Some(Report::Leave),
            None => None,
            Some(_) => self.keeps(Rule::WishTakenBack).then(|| state.stays(id)),
        };
        if let Some(report) = report {
            out.broadcast(coordinators, &Message::Views(coordinator::Msg::Report(report)));
        }
        out.set_timer(Timer::Follow, self.timeouts.follow.clone());
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        timer: &Timer,
        out: &mut Out<Actor<S, M>>,
    ) {
        match timer {
            Timer::Sweep => self.on_sweep_timer(id, state, out),
            Timer::Repair => self.on_repair_timer(id, state, out),
            Timer::Follow if self.keeps(Rule::NodesFollow) => {
                self.follow(id, state, out);
            }
            Timer::Fetch if !state.view.is_stable() && self.keeps(Rule::FetchesAgain) => {
                out.set_timer(Timer::Fetch, self.timeouts.fetch.clone());
                self.fetch_on(id, state, out);
            }
            Timer::Fetch => {}  // its view is stable: there is nothing to fetch
            Timer::Follow => {} // reached only in a mutant
            // Timers of other actors.
            Timer::Resend(_)
            | Timer::Backoff(_)
            | Timer::Deadline(_)
            | Timer::Views(_)
            | Timer::Members(_)
            | Timer::Decide(_)
            | Timer::Forget => {}
        }
    }

    /// Tells whether this node answers gateways for a position: it is a replica in either ring, and
    /// is not still fetching that position.
    fn serves(&self, id: Id, state: &AcceptorState<S>, at: u64) -> bool {
        let is_fetching = |(upto, transfer): (&u64, &Transfer)| transfer.from <= at && at <= *upto;
        state.view.is_replica(at, id)
            && (!self.keeps(Rule::FetchThenVote) || !state.transfers.iter().any(is_fetching))
    }

    /// Returns the promised ballot that forces `ballot` to be refused, if any. A missing register
    /// also refuses the highest purged ballot itself, so that a duplicate message cannot restore a
    /// purged key.
    fn outranks(&self, promised: Ballot, is_missing: bool, ballot: Ballot) -> Option<Ballot> {
        let with_epoch = self.keeps(Rule::BallotEpoch);
        let rank = |ballot: Ballot| if with_epoch { ballot } else { Ballot { epoch: 0, ..ballot } };
        let is_equal = promised == ballot && is_missing;
        (rank(promised) > rank(ballot) || is_equal).then_some(promised)
    }
}

impl<S: Store<Key, Row>> AcceptorState<S> {
    /// Returns a key's register. For a missing key, returns an empty register with the ballot and
    /// the version in `self.floors`.
    pub fn register(&self, at: u64, key: &kv::Key) -> Register {
        self.find(at, key).0
    }

    /// Returns a key's [`register`](Self::register), and whether it is missing from the store.
    fn find(&self, at: u64, key: &kv::Key) -> (Register, bool) {
        self.or_missing(self.store.get(&Key::Register(at, key.clone())))
    }

    /// Returns the register in a row or else the one for a missing key, and whether it is that.
    fn or_missing(&self, row: Option<Row>) -> (Register, bool) {
        match row {
            Some(Row::Register(register)) => (register, false),
            _ => (Register::missing(&self.floors), true),
        }
    }

    /// Tells whether this node should be a member, which it should unless it was told to leave.
    pub fn is_wanted(&self) -> bool {
        self.wanted() != Some(false)
    }

    /// Returns the operator's last order to join (`true`) or leave, if there was one.
    fn wanted(&self) -> Option<bool> {
        match self.store.get(&Key::Wanted) {
            Some(Row::Wanted(wanted)) => Some(wanted),
            _ => None,
        }
    }

    /// Returns the report that withdraws a request to join or leave. Coordinators keep one report
    /// per node, so a new replica that has finished fetching sends `Stabilized` instead.
    fn stays(&self, id: Id) -> Report {
        if self.transfers.is_empty() && !self.view.fetches(id).is_empty() {
            Report::Stabilized { epoch: self.view.epoch }
        } else {
            Report::Stay
        }
    }

    fn has(&self, at: u64, key: &kv::Key) -> bool {
        self.store.get(&Key::Register(at, key.clone())).is_some()
    }
}

/// Notes it if a step's commands save rows.
fn note_saves<S: Clone>(
    state: &mut Cow<'_, AcceptorState<S>>,
    commands: &[Command<Message, Timer, (), S>],
) {
    if commands.iter().any(|command| matches!(command, Command::Save(_))) {
        state.to_mut().memory.note_save();
    }
}

/// Sends the node a `Synced`, if it has saves for which none is on its way.
fn await_sync<S: Store<Key, Row>, M: Mechanisms>(
    id: Id,
    state: &mut Cow<'_, AcceptorState<S>>,
    out: &mut Out<Actor<S, M>>,
) {
    if state.memory.awaits_sync() {
        state.to_mut().memory.begin_sync();
        out.send(id, Message::Synced);
    }
}

/// Returns the message that announces a view.
pub(super) fn install(view: &View) -> Message {
    Message::Views(coordinator::Msg::Install(Install { view: view.clone() }))
}

/// Writes a register, and updates the index of tombstones.
fn put<S: Store<Key, Row>>(store: &mut S, key: &kv::Key, register: Register) {
    replace(store, position(key), key.clone(), true, register);
}

/// Writes a register like [`put`], but skips the delete from the tombstone index if `was_tombstone`
/// is false.
fn replace<S: Store<Key, Row>>(
    store: &mut S,
    at: u64,
    key: kv::Key,
    was_tombstone: bool,
    register: Register,
) {
    if register.is_tombstone() {
        store.put(Key::Tombstone(at, key.clone()), Row::Tombstone);
    } else if was_tombstone {
        store.delete(&Key::Tombstone(at, key.clone()));
    }
    store.put(Key::Register(at, key), Row::Register(register));
}

/// Resets each register's promise to its accepted ballot. Only a mutant does this.
fn forget_promises<S: Store<Key, Row>>(store: &mut S) {
    let rows =
        store.scan(Bound::Included(&Key::Register(0, "".into())), Bound::Unbounded, usize::MAX);
    for (key, row) in rows {
        if let Row::Register(register) = row {
            let promised = register.accepted;
            store.put(key, Row::Register(Register { promised, ..register }));
        }
    }
}

/// Tells whether a message's handler reads promises from the store, or replaces registers there.
fn uses_stored_promises(msg: &Message, epoch: u64) -> bool {
    match msg {
        Message::Views(coordinator::Msg::Install(Install { view })) => epoch < view.epoch,
        Message::Sweep(_)
        | Message::Held(_)
        | Message::Rows(_)
        | Message::Copies(_)
        | Message::Scan(_) => true,
        _ => false,
    }
}

/// Returns a message's epoch, if the message is valid in that epoch only.
fn epoch_of(msg: &Message) -> Option<u64> {
    match msg {
        Message::Read(Read { epoch, .. })
        | Message::Sweep(Sweep { epoch, .. })
        | Message::Held(Held { epoch, .. })
        | Message::Fetch(Fetch { epoch, .. })
        | Message::Rows(Rows { epoch, .. })
        | Message::Compare(Compare { epoch, .. })
        | Message::Compared(Compared { epoch, .. })
        | Message::Want(Want { epoch, .. })
        | Message::Copies(Copies { epoch, .. })
        | Message::Behind(Behind { epoch, .. })
        | Message::Scan(Scan { epoch, .. }) => Some(*epoch),
        Message::Prepare(Prepare { ballot, .. }) | Message::Accept(Accept { ballot, .. }) => {
            Some(ballot.epoch)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
