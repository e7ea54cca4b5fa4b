//! The ring's gateway, which is the proposer for its clients' operations.
//!
//! All attempts of an operation come from one gateway, so it knows the smallest version that any of
//! them saw. Sessions work as in the chain's gateway. A *lane* is a request slot with one operation
//! at a time. The gateway persists a restart counter, and announces each startup with
//! [`Message::Opened`]; operations that were in flight then have an unknown outcome.
//!
//! A message that got no answer is sent again as it is; only a refusal begins a new attempt. So
//! ballots rise with contention, not with loss. The resend timeout is longer for large values,
//! since each resend costs the replicas as much as the first message.
//!
//! In `gateway/`, `rider` lets a write skip its `Prepare`, and `batches` executes batches of
//! commands. `groups` makes writes share their messages, and `absent` has the rule for new keys.

pub(crate) mod absent;
mod batches;
pub(crate) mod groups;
mod mutants;
pub(super) mod reads;
mod rider;

pub use reads::ReadGroup;
pub use rider::PiggybackedPrepare;

use super::bounds::is_believable;
use super::limits::Limits;
use super::node::install;
use super::place::position;
use super::{
    Actor, ActorState, Ballot, Content, Key, Machine, Message, Row, Timeouts, Timer, View,
};
use crate::coordinator;
use crate::coordinator::msg::{Ask, Install};
use crate::kv::{self, Op, OpId, Outcome, Refusal, Value};
use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::ring::msg::{
    Accept, Accepted, Behind, Invoke, Opened, Prepare, Promise, Read, Refuse, Return, Vote,
};
use crate::rule::{Keeps, Rule, Rules};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::ops::Range;
use std::time::Duration;

/// How far a refused gateway advances its ballot counter past the competing gateway's. This is more
/// ballots than the competitor can use during the backoff.
pub(crate) const STRIDE: u64 = 1 << 16;

/// The most times that an operation's stride doubles. During a backoff, rivals that are refused
/// later skip as many ballots, so with a fixed stride an operation could lose for ever.
const MAX_DOUBLINGS: u32 = 12;

/// The number of payload bytes that adds one base timeout to the resend timeout.
const BYTES_PER_TIMEOUT: usize = 128 << 10;

/// The configuration of a ring's gateway actor. Its state is a [`ProposerState`].
#[derive(Clone, Debug)]
pub struct Gateway<S, M = Intact> {
    clients: Vec<Id>,
    recent: usize,
    attempts: Option<u32>,
    timeouts: Timeouts,
    machine: Option<&'static dyn Machine>,
    /// The replica in the gateway's own process.
    own: Option<Id>,
    /// The feature level with which the gateway starts.
    level: u32,
    /// Whether a refusal raises the ballot counter even if its attempt has ended.
    pub(super) heeds_late_refusals: bool,
    /// Whether the write of an absent key waits for the promises of all replicas.
    awaits_promises: bool,
    limits: Limits,
    mechanisms: M,
    rules: Rules,
    store: PhantomData<S>,
}

impl_keeps!(Gateway<S, M>);

/// The state of a ring's gateway.
#[derive(Clone, Debug, Hash, PartialEq)]
#[non_exhaustive]
pub struct ProposerState<S> {
    /// Durable state: the incarnation and the view. Invariant: equal to what was last saved, after
    /// every handler.
    pub store: S,
    /// The number of times that the gateway has started. Invariant: increases with each restart.
    pub incarnation: u32,
    /// The newest known view. Invariant: its epoch never decreases.
    pub view: View,
    /// The ballot counter. Invariant: only grows, and no ballot of this incarnation has a higher
    /// `n`.
    pub n: u64,
    /// The request slots in use, by slot number.
    pub lanes: BTreeMap<u32, RequestSlot>,
    /// The piggybacked prepare of each recently written key. Not saved. Invariant:
    /// [`Timer::Forget`] is set while this is not empty.
    pub kept: BTreeMap<kv::Key, PiggybackedPrepare>,
    /// The feature level that the gateway's process has stored. Invariant: only grows.
    pub level: u32,
    /// The replicas whose promises the writes of absent keys do not wait for. Not saved. Invariant:
    /// [`Timer::Forget`] is set while this is not empty.
    pub late: BTreeSet<Id>,
    /// The groups of reads in flight, by their request slots. Not saved.
    pub groups: BTreeMap<u32, ReadGroup>,
}

/// A gateway's request slot (a *lane*), which holds one operation at a time.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct RequestSlot {
    /// Sequence number of the slot's newest operation. Invariant: only grows.
    pub seq: u64,
    /// The newest operation, while it is in flight.
    pub pending: Option<Pending>,
    /// The key and the chosen ballot of a read that finished before all replicas had answered. A
    /// late answer with a lower ballot triggers read repair.
    pub read: Option<(kv::Key, Ballot)>,
}

/// An operation in flight.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Pending {
    /// The client that gets the outcome.
    pub client: Id,
    /// The operation's key.
    pub key: kv::Key,
    /// The operation or batch.
    pub op: Op,
    /// Number of ballots tried so far.
    pub attempts: u32,
    /// The lowest register version that any attempt saw, or a later version known to be chosen
    /// without this operation. Invariant: the operation can take effect only in a higher version.
    pub base: Option<u64>,
    /// Whether an `Accept` with the operation's effect was sent. If not, the operation cannot have
    /// taken effect.
    pub proposed: bool,
    /// The current phase, with the answers so far.
    pub phase: Phase,
}

/// The phase of an operation in flight.
#[derive(Clone, Debug, Hash, PartialEq)]
pub enum Phase {
    /// A read waits for a quorum of votes for one ballot.
    Reading {
        /// Each replica's answer: its accepted ballot, whether it voted for that ballot rather than
        /// copied it, and its value.
        votes: BTreeMap<Id, (Ballot, bool, Option<Value>)>,
    },
    /// The gateway waits for a quorum of promises (Paxos, phase 1).
    Preparing {
        /// This attempt's ballot.
        ballot: Ballot,
        /// The replicas that have promised.
        promised: BTreeSet<Id>,
        /// The highest accepted ballot among the promises so far.
        accepted: Ballot,
        /// The register content that was accepted with the ballot `accepted`.
        content: Content,
        /// Whether all promises so far report a vote for `accepted`. If they form a quorum,
        /// `content` is chosen.
        agreed: bool,
    },
    /// The gateway waits for a quorum to accept its proposal (Paxos, phase 2).
    Accepting {
        /// This attempt's ballot.
        ballot: Ballot,
        /// The replicas that have accepted.
        accepted: BTreeSet<Id>,
        /// The proposed content.
        content: Content,
        /// The outcome to return once a quorum has accepted.
        outcome: Outcome,
        /// The ballot for the key's next write, which replicas promise as they accept.
        rider: Option<Ballot>,
        /// Whether the attempt sent a `Prepare`, rather than using a piggybacked promise.
        is_prepared: bool,
    },
    /// The operation backs off after a refusal, or waits for its deadline if no attempt is left.
    Waiting,
}

impl<S: Store<Key, Row>> Gateway<S> {
    /// Creates a gateway for these clients. `recent` is the number of operations that a register
    /// remembers, and must be the same in the whole cluster.
    pub fn new(clients: Vec<Id>, recent: usize, timeouts: Timeouts) -> Self {
        Self::with(clients, recent, None, timeouts, Intact)
    }

    /// Initializes a new store with its first view. Call this only once for a store.
    pub fn init(store: &mut S, view: View) {
        store.put(Key::Started, Row::Incarnation(0));
        store.put(Key::View, Row::View(view));
    }
}

impl<S, M> Gateway<S, M> {
    /// Sets the replica in the gateway's own process, which a group of writes asks first.
    pub fn beside(self, replica: Id) -> Self {
        Gateway { own: Some(replica), ..self }
    }

    /// Returns the replica that [`beside`](Self::beside) has set.
    pub fn replica(&self) -> Option<Id> {
        self.own
    }

    /// Sets the feature level with which the gateway starts, in place of 1. A process that can run
    /// beside earlier releases sends [`Message::Level`] instead.
    pub fn at_level(self, level: u32) -> Self {
        Gateway { level, ..self }
    }

    pub(crate) fn ignoring_late_refusals(self) -> Self {
        Gateway { heeds_late_refusals: false, ..self }
    }

    pub(crate) fn awaiting_only_a_quorum(self) -> Self {
        Gateway { awaits_promises: false, ..self }
    }

    pub(crate) fn limited(self, limits: Limits) -> Self {
        Gateway { limits, ..self }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Creates a gateway with the given mechanisms, and an optional limit on attempts per
    /// operation.
    pub fn with(
        clients: Vec<Id>,
        recent: usize,
        attempts: Option<u32>,
        timeouts: Timeouts,
        mechanisms: M,
    ) -> Self {
        Gateway {
            clients,
            recent,
            attempts,
            timeouts,
            machine: None,
            own: None,
            level: 1,
            heeds_late_refusals: true,
            awaits_promises: true,
            limits: Limits::default(),
            mechanisms,
            rules: Rules::default(),
            store: PhantomData,
        }
    }

    /// Returns the number of operations that a register remembers, and the machine for batches.
    #[doc(hidden)]
    pub fn settings(&self) -> (usize, Option<&'static dyn Machine>) {
        (self.recent, self.machine)
    }

    /// Increments the incarnation, durably, and tells the clients. A gateway without its store
    /// refuses to run: it would reuse an incarnation, and so its ballots.
    pub(super) fn on_start(
        &self,
        storage: &Option<S>,
        out: &mut Out<Actor<S, M>>,
    ) -> ActorState<S> {
        let Some(mut store) = storage.clone() else {
            return ActorState::Stopped;
        };
        let (Some(Row::Incarnation(started)), Some(Row::View(view))) =
            (store.get(&Key::Started), store.get(&Key::View))
        else {
            return ActorState::Stopped;
        };
        let incarnation = started + 1;
        store.put(Key::Started, Row::Incarnation(incarnation));
        out.save(store.clone());
        out.broadcast(&self.clients, &Message::Opened(Opened { incarnation }));
        if !view.coordinators.is_empty() {
            out.set_timer(Timer::Follow, self.timeouts.follow.clone());
        }
        ActorState::Gateway(ProposerState {
            store,
            incarnation,
            view,
            n: 0,
            lanes: BTreeMap::new(),
            kept: BTreeMap::new(),
            level: self.level,
            late: BTreeSet::new(),
            groups: BTreeMap::new(),
        })
    }

    pub(super) fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !is_believable(&msg) {
            return;
        }
        match msg {
            Message::Invoke(invoke) => {
                if self.clients.contains(&src) && invoke.id.gateway == id {
                    self.on_invoke(state, src, invoke, out);
                }
            }
            Message::Vote(vote) => self.on_vote(id, state, src, vote, out),
            Message::Promise(promise) => self.on_promise(state, src, promise, out),
            Message::Accepted(accepted) => self.on_accepted(state, src, accepted, out),
            Message::Refuse(refuse) => self.on_refuse(id, state, refuse, out),
            Message::Outbid(outbid) => self.on_outbid(state, outbid),
            Message::Views(msg) => self.on_views(id, state, src, msg, out),
            Message::InvokeKeys(invokes) => self.on_invoke_keys(id, state, src, invokes, out),
            Message::PromiseKeys(answer) => self.on_promise_keys(id, state, src, answer, out),
            Message::AcceptedKeys(votes) => self.on_accepted_keys(id, state, src, votes, out),
            Message::InvokeReads(group) => {
                if self.clients.contains(&src) && group.id.gateway == id {
                    self.on_invoke_reads(state, src, group, out);
                }
            }
            Message::Votes(votes) => self.on_votes(state, src, votes, out),
            Message::Level(level) => self.on_level(state, level),
            // Gateways ignore these messages, which are meant for other actors.
            Message::Opened(_)
            | Message::Return(_)
            | Message::Read(_)
            | Message::Prepare(_)
            | Message::Accept(_)
            | Message::Sweep(_)
            | Message::Held(_)
            | Message::Fetch(_)
            | Message::Rows(_)
            | Message::Scan(_)
            | Message::Scanned(_)
            | Message::Belong(_)
            | Message::Members(_)
            | Message::Compare(_)
            | Message::Compared(_)
            | Message::Want(_)
            | Message::Copies(_)
            | Message::Behind(_)
            | Message::ReadKeys(_)
            | Message::ReturnReads(_)
            | Message::PrepareKeys(_)
            | Message::AcceptKeys(_)
            | Message::Synced
            | Message::Stopping
            | Message::CompareNow
            | Message::Rewrite(_)
            | Message::Wake => {}
        }
    }

    /// Handles a new view, or a request for the current one.
    fn on_views(
        &self,
        id: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        msg: coordinator::MsgOf<View>,
        out: &mut Out<Actor<S, M>>,
    ) {
        match msg {
            coordinator::Msg::Install(install) => self.on_install(id, state, install, out),
            coordinator::Msg::Ask(ask) => self.on_ask(state, src, ask, out),
            // The other view messages are not meant for gateways.
            _ => {}
        }
    }

    /// Starts a client's operation, or refuses it if it exceeds the limits.
    fn on_invoke(
        &self,
        state: &mut Cow<'_, ProposerState<S>>,
        client: Id,
        Invoke { id, key, op }: Invoke,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.takes(&id) {
            return;
        }
        let state = state.to_mut();
        if let Err(refusal) = self.check(&key, &op) {
            state.lanes.insert(id.lane, RequestSlot { seq: id.seq, pending: None, read: None });
            let outcome = Outcome::Refused(refusal);
            return out.send(client, Message::Return(Return { id, outcome }));
        }
        let is_read = op.is_read();
        let phase = Phase::Waiting;
        let (attempts, base, proposed) = (0, None, false);
        let pending = Pending { client, key, op, attempts, base, proposed, phase };
        let pending = Some(pending);
        state.lanes.insert(id.lane, RequestSlot { seq: id.seq, pending, read: None });
        if let Some(deadline) = self.timeouts.deadline {
            out.set_timer(Timer::Deadline(id.lane), deadline..deadline);
        }
        if is_read {
            self.read(state, id, out);
        } else {
            self.write(state, id, out);
        }
    }

    /// Counts a node's first answer to a read, and completes the read if a quorum agrees. The
    /// answers need not be simultaneous: all were sent after the read began, and a ballot is chosen
    /// once a quorum has voted for it.
    fn on_vote(
        &self,
        gateway: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        vote: Vote,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Vote { epoch, id, accepted: ballot, .. } = vote;
        let Some(Pending { key, phase: Phase::Reading { votes }, .. }) = state.pending(&id) else {
            return self.on_late_vote(state, src, vote, out);
        };
        let at = position(key);
        if epoch != state.view.epoch || votes.contains_key(&src) || !state.view.is_replica(at, src)
        {
            return;
        }
        let state = state.to_mut();
        let view = &state.view;
        let Some(pending) = in_flight(&mut state.lanes, &id) else { return };
        let Phase::Reading { votes } = &mut pending.phase else { return };
        votes.insert(src, (ballot, vote.voted, vote.value));
        let agrees = |id: &Id| matches!(votes.get(id), Some((other, true, _)) if *other == ballot);
        let answer = if !self.keeps(Rule::ReadQuorum) {
            mutants::highest_vote(self, view, at, votes)
        } else if self.is_quorum(view, at, |id| agrees(&id)) {
            votes.get(&src).map(|(.., value)| value.clone())
        } else {
            None
        };
        if let Some(value) = answer {
            let outcome = self.read_outcome(&pending.key, &pending.op, value.as_ref());
            self.note_read(state, id, at, ballot, out);
            return self.end(state, id, outcome, out);
        }
        let mut values = votes.values().filter_map(|(.., value)| value.as_ref());
        let is_large = values.any(|value| value.len() >= BYTES_PER_TIMEOUT);
        // Wait for all replicas before preparing, since a new ballot would disturb a writer.
        if view.replicas(at).iter().all(|id| votes.contains_key(id)) {
            self.attempt(gateway, state, id.lane, out);
        } else if is_large {
            // The missing replica may be dead, so a quorum must have time left to prepare.
            let has_quorum = self.is_quorum(view, at, |id| votes.contains_key(&id));
            let most = self.timeouts.deadline.filter(|_| has_quorum);
            let most = most.map_or(Duration::MAX, |deadline| deadline / 8);
            let Range { start, end } = self.resend_timeout(&pending.phase);
            out.set_timer(Timer::Resend(id.lane), start.min(most)..end.min(most));
        }
    }

    /// Starts read repair: tells the replicas that answered with a ballot below the chosen one that
    /// they are behind. Remembers the ballot, to check late votes too.
    fn note_read(
        &self,
        state: &mut ProposerState<S>,
        id: OpId,
        at: u64,
        ballot: Ballot,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(RequestSlot { pending: Some(pending), read, .. }) = state.lanes.get_mut(&id.lane)
        else {
            return;
        };
        let Phase::Reading { votes } = &pending.phase else { return };
        if self.timeouts.repair.is_none() || !state.view.is_stable() {
            return;
        }
        let (epoch, key) = (state.view.epoch, &pending.key);
        for (node, _) in votes.iter().filter(|(_, (shown, ..))| *shown < ballot) {
            out.send(*node, Message::Behind(Behind { epoch, key: key.clone() }));
        }
        if votes.len() < state.view.replicas(at).len() {
            *read = Some((key.clone(), ballot));
        }
    }

    /// Triggers read repair on a node whose late answer has a lower ballot than the finished read.
    fn on_late_vote(
        &self,
        state: &ProposerState<S>,
        src: Id,
        Vote { epoch, id, accepted: shown, .. }: Vote,
        out: &mut Out<Actor<S, M>>,
    ) {
        if let Some((key, ballot)) = state.last_read(&id)
            && epoch == state.view.epoch
            && shown < *ballot
            && state.view.is_replica(position(key), src)
        {
            out.send(src, Message::Behind(Behind { epoch, key: key.clone() }));
        }
    }

    /// Counts a promise, and goes on once a quorum has promised.
    fn on_promise(
        &self,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        Promise { id, ballot: of, accepted, voted, content }: Promise,
        out: &mut Out<Actor<S, M>>,
    ) {
        match state.pending(&id) {
            Some(Pending { phase: Phase::Preparing { ballot, promised, .. }, .. })
                if *ballot == of && !promised.contains(&src) => {}
            _ => return,
        }
        let state = state.to_mut();
        state.late.remove(&src);
        let Some(pending) = in_flight(&mut state.lanes, &id) else { return };
        let Phase::Preparing { promised, accepted: highest, content: newest, agreed, .. } =
            &mut pending.phase
        else {
            return;
        };
        // Agreement that a register is missing does not make its content chosen, because replicas
        // may assume different versions for missing registers.
        let is_vote = voted && accepted > Ballot::default();
        *agreed = is_vote && (promised.is_empty() || (*agreed && accepted == *highest));
        promised.insert(src);
        let with_epoch = self.keeps(Rule::BallotEpoch);
        let rank = |ballot: Ballot| if with_epoch { ballot } else { Ballot { epoch: 0, ..ballot } };
        // Equal ballots have equal contents, except that missing registers may differ in their
        // assumed version. Take the highest version.
        if (rank(accepted), content.version) > (rank(*highest), newest.version) {
            (*highest, *newest) = (accepted, content);
        }
        match self.awaited(state, id) {
            None => {}
            Some(replicas) if replicas.is_empty() => self.end_preparing(state, id, out),
            Some(_) => out.set_timer(Timer::Resend(id.lane), absent::WAIT..absent::WAIT),
        }
    }

    /// Goes on with the content that an attempt's promises show.
    fn end_preparing(&self, state: &mut ProposerState<S>, id: OpId, out: &mut Out<Actor<S, M>>) {
        let Some(pending) = in_flight(&mut state.lanes, &id) else { return };
        let Phase::Preparing { ballot, ref mut content, agreed, .. } = pending.phase else {
            return;
        };
        let newest = std::mem::take(content);
        self.propose(state, id, ballot, newest, agreed, out);
    }

    /// Applies the operation to `newest`, the content that a quorum's promises show, and proposes
    /// the result. Ends the operation instead if its outcome is already certain, or can never be
    /// known.
    fn propose(
        &self,
        state: &mut ProposerState<S>,
        id: OpId,
        ballot: Ballot,
        newest: Content,
        is_chosen: bool,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(pending) = state.pending_mut(&id) else { return };
        let found = self.recall(pending, id, &newest);
        let (content, outcome) = if let Some(outcome) = found.filter(|_| self.keeps(Rule::Recent)) {
            if is_chosen || !self.keeps(Rule::FoundAccepted) {
                return self.end(state, id, outcome, out);
            }
            (newest, outcome)
        } else {
            let smallest = pending.base.filter(|_| self.keeps(Rule::SmallestBase));
            let mut base = smallest.map_or(newest.version, |base| base.min(newest.version));
            let is_remembered = newest.version - base <= self.recent as u64;
            if !pending.op.is_read() && !is_remembered && self.keeps(Rule::Recent) {
                if pending.proposed {
                    return self.end(state, id, Outcome::Unknown, out);
                }
                base = newest.version; // no earlier attempt can take effect
            }
            // If this version was chosen without the operation, no attempt on an older version
            // can still take effect.
            pending.base = Some(if is_chosen { newest.version } else { base });
            let (next, outcome) = self.execute(pending, id, &newest);
            if let Some(next) = next {
                pending.proposed = true;
                (next, outcome)
            } else {
                let is_rash = if matches!(outcome, Outcome::Refused(_)) {
                    !self.keeps(Rule::RefusalAccepted)
                } else {
                    !self.keeps(Rule::UnchangedChosen)
                };
                // Another gateway may still build on an earlier attempt's proposal, until a
                // quorum accepts this ballot.
                let is_open = pending.proposed && self.keeps(Rule::RefusalOfAll);
                // A tombstone cannot be purged while a higher ballot is promised, so have it
                // accepted again under this ballot.
                let is_swept = newest.value.is_none() && self.timeouts.sweep.is_some();
                if (is_chosen && !is_open && !is_swept) || is_rash {
                    return self.end(state, id, outcome, out);
                }
                (newest, outcome)
            }
        };
        let (accepted, rider, is_prepared) = (BTreeSet::new(), None, true);
        pending.phase = Phase::Accepting { ballot, accepted, content, outcome, rider, is_prepared };
        self.name_rider(state, id, out);
        self.ask(state, id, out);
    }

    /// Counts an acceptance. With a quorum the content is chosen, and the operation ends.
    fn on_accepted(
        &self,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        Accepted { id, ballot: of }: Accepted,
        out: &mut Out<Actor<S, M>>,
    ) {
        match state.pending(&id) {
            Some(Pending { phase: Phase::Accepting { ballot, accepted, .. }, .. })
                if *ballot == of && !accepted.contains(&src) => {}
            _ => return,
        }
        let state = state.to_mut();
        let view = &state.view;
        let Some(pending) = in_flight(&mut state.lanes, &id) else { return };
        let Phase::Accepting { accepted, outcome, .. } = &mut pending.phase else { return };
        accepted.insert(src);
        if self.is_quorum(view, position(&pending.key), |id| accepted.contains(&id)) {
            let outcome = outcome.clone();
            self.keep(state, id);
            self.end(state, id, outcome, out);
        }
    }

    /// Retries a refused operation with a higher ballot. A first `Prepare` may fail only because
    /// other gateways' counters are ahead, so it is retried at once. A later refusal means that
    /// another gateway is competing: the gateway backs off for a random time, and skips the ballots
    /// that the competitor may use meanwhile. A write that began with a piggybacked promise skips
    /// those ballots without waiting, because it is already proposed, and further competing writes
    /// could make its outcome unknown. The more attempts an operation has lost, the more ballots it
    /// skips, so that it outbids newer operations.
    ///
    /// The gateway skips the refused ballots even if the attempt has ended. The refusals of a
    /// distant replica are all late, and it would otherwise take no write below its fence.
    fn on_refuse(
        &self,
        gateway: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        Refuse { id, ballot: of, promised }: Refuse,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.heeds_late_refusals && state.n < promised.n {
            state.to_mut().n = promised.n;
        }
        let Some(pending) = state.pending(&id) else { return };
        let stride = STRIDE << pending.attempts.saturating_sub(2).min(MAX_DOUBLINGS);
        let (is_first, leap) = match &pending.phase {
            Phase::Preparing { ballot, .. } if *ballot == of && pending.attempts == 1 => (true, 0),
            Phase::Preparing { ballot, .. } if *ballot == of => (false, stride),
            // The node has already accepted this proposal, and is only refusing its delayed
            // `Prepare`.
            Phase::Accepting { rider, .. } if *rider == Some(promised) => return,
            Phase::Accepting { ballot, is_prepared, .. } if *ballot == of => (!is_prepared, stride),
            _ => return,
        };
        let state = state.to_mut();
        state.n = state.n.max(promised.n + leap);
        state.note_rival(&id);
        if is_first {
            return self.attempt(gateway, state, id.lane, out);
        }
        let Some(pending) = state.pending_mut(&id) else { return };
        pending.phase = Phase::Waiting;
        out.cancel_timer(Timer::Resend(id.lane));
        if self.may_attempt(pending) {
            let refusals = if pending.proposed { 0 } else { pending.attempts - 1 };
            let doubled = 1 << refusals.min(self.timeouts.doublings);
            let Range { start, end } = self.timeouts.backoff;
            out.set_timer(Timer::Backoff(id.lane), start..end * doubled);
        }
    }

    /// Installs a newer view, and restarts the in-flight operations in the new epoch.
    fn on_install(
        &self,
        gateway: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        Install { view }: Install<View>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if view.epoch <= state.view.epoch {
            return;
        }
        let state = state.to_mut();
        state.store.put(Key::View, Row::View(view.clone()));
        state.view = view;
        out.save(state.store.clone());
        if self.keeps(Rule::RiderOfView) {
            state.kept.clear();
        }
        std::mem::take(&mut state.groups).into_values().for_each(|group| group.end(out));
        for number in state.lanes.keys().copied().collect::<Vec<_>>() {
            let Some(lane) = state.lanes.get(&number) else { continue };
            match &lane.pending {
                Some(Pending { phase: Phase::Reading { .. }, .. }) => {
                    let id = state.op_id(gateway, number, lane.seq);
                    self.read(state, id, out);
                }
                Some(_) => {
                    out.cancel_timer(Timer::Backoff(number));
                    self.attempt(gateway, state, number, out);
                }
                None => {}
            }
        }
    }

    /// Sends the view to an actor that has an older one.
    fn on_ask(&self, state: &ProposerState<S>, src: Id, ask: Ask, out: &mut Out<Actor<S, M>>) {
        if ask.epoch < state.view.epoch {
            out.send(src, install(&state.view));
        }
    }

    pub(super) fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        timer: &Timer,
        out: &mut Out<Actor<S, M>>,
    ) {
        match timer {
            Timer::Resend(lane) if state.groups.contains_key(lane) => {
                self.on_group_waited(state.to_mut(), *lane, out);
            }
            Timer::Resend(lane) => self.on_resend(id, state, *lane, out),
            Timer::Backoff(lane) => {
                let waits = |lane: &RequestSlot| {
                    matches!(&lane.pending, Some(Pending { phase: Phase::Waiting, .. }))
                };
                let goes_on = self.keeps(Rule::BackoffEnds);
                if goes_on && state.lanes.get(lane).is_some_and(waits) {
                    self.attempt(id, state.to_mut(), *lane, out);
                }
            }
            Timer::Deadline(lane) => self.on_deadline(id, state, *lane, out),
            Timer::Follow => self.on_follow(state, out),
            Timer::Forget => {
                let state = state.to_mut();
                state.kept.clear();
                state.late.clear();
            }
            // Timers of other actors.
            Timer::Sweep
            | Timer::Fetch
            | Timer::Views(_)
            | Timer::Members(_)
            | Timer::Decide(_)
            | Timer::Repair => {}
        }
    }

    /// Polls the coordinators for a newer view.
    fn on_follow(&self, state: &ProposerState<S>, out: &mut Out<Actor<S, M>>) {
        let epoch = state.view.epoch;
        out.broadcast(
            &state.view.coordinators,
            &Message::Views(coordinator::Msg::Ask(Ask { epoch })),
        );
        out.set_timer(Timer::Follow, self.timeouts.follow.clone());
    }

    /// Resends an unanswered request. If a quorum has answered a read but disagrees, starts a Paxos
    /// round instead of waiting for the other replicas. If a quorum has promised, ends the wait for
    /// the others too.
    fn on_resend(
        &self,
        gateway: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        number: u32,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(RequestSlot { seq, pending: Some(pending), .. }) = state.lanes.get(&number) else {
            return;
        };
        let id = state.op_id(gateway, number, *seq);
        if let Some(replicas) = self.awaited(state, id) {
            return self.stop_awaiting(id, state.to_mut(), replicas, out);
        }
        let at = position(&pending.key);
        match &pending.phase {
            _ if !self.keeps(Rule::AsksAgain) => {}
            _ if number > 0 && !self.keeps(Rule::AsksInEachLane) => {}
            Phase::Reading { votes }
                if self.is_quorum(&state.view, at, |id| votes.contains_key(&id))
                    && self.keeps(Rule::ReadsComplete) =>
            {
                self.attempt(gateway, state.to_mut(), number, out);
            }
            Phase::Waiting => {}
            Phase::Reading { .. } | Phase::Preparing { .. } | Phase::Accepting { .. } => {
                self.ask(state, id, out)
            }
        }
    }

    /// Ends an operation at its deadline. If it was never proposed, it has had no effect. Otherwise
    /// it may have happened, or still may.
    fn on_deadline(
        &self,
        gateway: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        number: u32,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(RequestSlot { seq, pending: Some(pending), .. }) = state.lanes.get(&number) else {
            return;
        };
        let outcome = if pending.proposed {
            Outcome::Unknown
        } else {
            Outcome::Refused(Refusal::Unavailable)
        };
        let id = state.op_id(gateway, number, *seq);
        self.end(state.to_mut(), id, outcome, out);
    }

    /// Starts a read by asking all replicas of its key for their votes.
    fn read(&self, state: &mut ProposerState<S>, id: OpId, out: &mut Out<Actor<S, M>>) {
        if let Some(pending) = state.pending_mut(&id) {
            pending.phase = Phase::Reading { votes: BTreeMap::new() };
        }
        self.ask(state, id, out);
    }

    /// Begins the next attempt with a fresh ballot, unless the limit on attempts is reached.
    fn attempt(
        &self,
        gateway: Id,
        state: &mut ProposerState<S>,
        number: u32,
        out: &mut Out<Actor<S, M>>,
    ) {
        let (n, incarnation, epoch) = (state.n + 1, state.incarnation, state.view.epoch);
        let Some(lane) = state.lanes.get_mut(&number) else { return };
        let Some(pending) = &mut lane.pending else { return };
        if !self.may_attempt(pending) {
            pending.phase = Phase::Waiting;
            return out.cancel_timer(Timer::Resend(number));
        }
        pending.attempts += 1;
        rider::take(&mut state.kept, &pending.key); // superseded by the new ballot
        let shared = !self.keeps(Rule::BallotPerAttempt);
        let n = if shared { u64::from(pending.attempts) } else { n };
        let with_incarnation = self.keeps(Rule::BallotIncarnation);
        let of_start = if with_incarnation { incarnation } else { 0 };
        let ballot = Ballot { epoch, n, gateway, incarnation: of_start };
        pending.phase = Phase::Preparing {
            ballot,
            promised: BTreeSet::new(),
            accepted: Ballot::default(),
            content: Content::default(),
            agreed: false,
        };
        let id = OpId { gateway, incarnation, lane: number, seq: lane.seq };
        state.n = state.n.max(n);
        self.ask(state, id, out);
    }

    /// Sends the current phase's request to the replicas that have not answered, and sets the
    /// resend timer.
    fn ask(&self, state: &ProposerState<S>, id: OpId, out: &mut Out<Actor<S, M>>) {
        let Some(pending) = state.pending(&id) else { return };
        let key = || pending.key.clone();
        let epoch = state.view.epoch;
        for node in state.view.replicas(position(&pending.key)) {
            let (answered, msg) = match &pending.phase {
                Phase::Reading { votes } => {
                    (votes.contains_key(&node), Message::Read(Read { epoch, id, key: key() }))
                }
                Phase::Preparing { ballot, promised, .. } => (
                    promised.contains(&node),
                    Message::Prepare(Prepare { id, key: key(), ballot: *ballot }),
                ),
                Phase::Accepting { ballot, accepted, content, rider, .. } => {
                    let (ballot, content, rider) = (*ballot, content.clone(), *rider);
                    (
                        accepted.contains(&node),
                        Message::Accept(Accept { id, key: key(), ballot, content, rider }),
                    )
                }
                Phase::Waiting => return,
            };
            if !answered {
                out.send(node, msg);
            }
        }
        out.set_timer(Timer::Resend(id.lane), self.resend_timeout(&pending.phase));
    }

    /// Returns the resend timeout, which grows with the size of the value. A read estimates that
    /// size from the answers so far.
    fn resend_timeout(&self, phase: &Phase) -> Range<Duration> {
        let bytes = match phase {
            Phase::Reading { votes } => {
                let values = votes.values().filter_map(|(.., value)| value.as_ref());
                values.map(|value| value.len()).max().unwrap_or(0)
            }
            Phase::Preparing { content, .. } | Phase::Accepting { content, .. } => content.bytes(),
            Phase::Waiting => 0,
        };
        let Range { start, end } = self.timeouts.resend;
        let times = 1 + (bytes / BYTES_PER_TIMEOUT) as u32; // no message has gigabytes
        start * times..end * times
    }

    /// Frees an operation's request slot, cancels its timers, and returns its outcome to the
    /// client.
    fn end(
        &self,
        state: &mut ProposerState<S>,
        id: OpId,
        outcome: Outcome,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(lane) = state.lanes.get_mut(&id.lane) else { return };
        let Some(pending) = lane.pending.take() else { return };
        for timer in [Timer::Resend(id.lane), Timer::Backoff(id.lane), Timer::Deadline(id.lane)] {
            out.cancel_timer(timer);
        }
        out.send(pending.client, Message::Return(Return { id, outcome }));
    }

    fn may_attempt(&self, pending: &Pending) -> bool {
        self.attempts.is_none_or(|attempts| pending.attempts < attempts)
    }

    /// Tells whether the replicas for which `has` holds are a quorum for the position `at`.
    pub fn is_quorum(&self, view: &View, at: u64, has: impl Fn(Id) -> bool) -> bool {
        if !self.keeps(Rule::QuorumMajority) {
            return view.replicas(at).into_iter().any(has);
        }
        if !self.keeps(Rule::QuorumJoint) {
            return mutants::is_quorum_of_new_ring(view, at, has);
        }
        view.is_quorum(at, has)
    }

    /// Tells whether an operation has used up its attempts, and only waits for its deadline.
    pub fn is_given_up(&self, pending: &Pending) -> bool {
        matches!(pending.phase, Phase::Waiting) && !self.may_attempt(pending)
    }
}

/// Returns the in-flight operation in the request slot `id.lane`, without checking the rest of
/// `id`.
fn in_flight<'a>(lanes: &'a mut BTreeMap<u32, RequestSlot>, id: &OpId) -> Option<&'a mut Pending> {
    lanes.get_mut(&id.lane)?.pending.as_mut()
}

impl<S> ProposerState<S> {
    /// Returns the operation with this id, if it is in flight.
    pub fn pending(&self, id: &OpId) -> Option<&Pending> {
        let lane = self.lanes.get(&id.lane).filter(|_| self.is_newest(id))?;
        lane.pending.as_ref()
    }

    /// Returns the key and the chosen ballot of a finished read, if late answers can still trigger
    /// read repair.
    pub(super) fn last_read(&self, id: &OpId) -> Option<&(kv::Key, Ballot)> {
        let lane = self.lanes.get(&id.lane).filter(|_| self.is_newest(id))?;
        lane.read.as_ref()
    }

    fn pending_mut(&mut self, id: &OpId) -> Option<&mut Pending> {
        if !self.is_newest(id) {
            return None;
        }
        self.lanes.get_mut(&id.lane)?.pending.as_mut()
    }
}

impl<S> Sessions for ProposerState<S> {
    fn incarnation(&self) -> u32 {
        self.incarnation
    }

    fn newest(&self, lane: u32) -> Option<(u64, bool)> {
        self.lanes.get(&lane).map(|lane| (lane.seq, lane.pending.is_some()))
    }
}

#[cfg(test)]
mod tests;
