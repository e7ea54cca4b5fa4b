//! The history of client operations, and its linearizability.
//!
//! An operation begins when the first message for it from its gateway is *received* (a chain's
//! `Request`; a ring's `Read`, `Prepare` or `Accept`), and ends when the client receives `Return`.
//!
//! It does not begin at the client's call, because a modelled client calls in the same step in
//! which its previous operation returns. The sequence `A.put(a) < B.put(b) < A.get` would then look
//! concurrent, and histories would be weaker than real ones. A real client could have waited until
//! the message is received. The operation cannot take effect earlier, because only its gateway and
//! the network know of it, so no valid linearization is excluded. (An operation that ends before
//! any of its messages is received begins when it ends.)
//!
//! The gateway's retries are invisible to the client, so they belong to one invocation. A write
//! whose outcome is unknown stays open for ever: it may have taken effect at any time since, or may
//! do so later, even if its first message is received only later. A read whose outcome is unknown
//! is dropped.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990), so every key has a history of its own.
//! If batches have several commands, all keys are one object with one history.
//!
//! A history is part of a state, so everything that it stores multiplies the states. It keeps only
//! what can affect later verdicts: each key's possible values ([`Linearizations`]) without the
//! operations that produced them, and the views that a coordinator could still decide again.

pub(crate) mod batches;
pub mod linearizable;
mod ring;
pub mod search;

use crate::machine::single;
use batches::Deliveries;
use chainring_model::chain::msg::{Invoke, Opened, Request, Return, Scan, Scanned, Update};
use chainring_model::chain::{Message, Report, View};
use chainring_model::coordinator;
use chainring_model::kv::{Key, Op, OpId, Outcome, Refusal, Value};
use linearizable::Linearizations;
use smallvec::SmallVec;
use stateright::actor::{Envelope, Id};
use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Formatter};
use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};
use std::sync::Arc;

/// A history variable: facts recorded during a run for properties to inspect. `()` records nothing.
/// The default methods ignore all messages, which suits a history that a model's `witness` callback
/// updates.
///
/// One of stateright's consistency testers can serve as a history. In this example each operation
/// is its own thread, so that a resent or redelivered message is recorded once:
///
/// ```
/// use chainring_proofs::history::Recorder;
/// use stateright::actor::{Envelope, Id};
/// use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
/// use stateright::semantics::{ConsistencyTester, LinearizabilityTester};
///
/// /// Calls of clients, which they number, and the answers.
/// enum Msg {
///     Write(u32, char),
///     Written(u32),
///     Read(u32),
///     Value(u32, char),
/// }
///
/// type History = LinearizabilityTester<(Id, u32), Register<char>>;
///
/// impl Recorder<Msg> for History {
///     fn sent(&self, Envelope { src, msg, .. }: Envelope<&Msg>) -> Option<Self> {
///         let (n, op) = match msg {
///             Msg::Write(n, value) => (*n, RegisterOp::Write(*value)),
///             Msg::Read(n) => (*n, RegisterOp::Read),
///             Msg::Written(_) | Msg::Value(..) => return None,
///         };
///         let mut next = self.clone();
///         next.on_invoke((src, n), op).ok()?; // fails for a resent call
///         Some(next)
///     }
///
///     fn received(&self, Envelope { dst, msg, .. }: Envelope<&Msg>) -> Option<Self> {
///         let (n, ret) = match msg {
///             Msg::Written(n) => (*n, RegisterRet::WriteOk),
///             Msg::Value(n, value) => (*n, RegisterRet::ReadOk(*value)),
///             Msg::Write(..) | Msg::Read(_) => return None,
///         };
///         let mut next = self.clone();
///         next.on_return((dst, n), ret).ok()?; // fails for a duplicate reply
///         Some(next)
///     }
/// }
///
/// fn call(msg: &Msg) -> Envelope<&Msg> {
///     Envelope { src: Id::from(0), dst: Id::from(1), msg }
/// }
///
/// fn answer(msg: &Msg) -> Envelope<&Msg> {
///     Envelope { src: Id::from(1), dst: Id::from(0), msg }
/// }
///
/// let history = History::new(Register('-'));
/// let history = history.sent(call(&Msg::Write(1, 'a'))).expect("it begins");
/// assert!(history.sent(call(&Msg::Write(1, 'a'))).is_none(), "it is sent again");
/// let history = history.received(answer(&Msg::Written(1))).expect("it ends");
/// let history = history.sent(call(&Msg::Read(2))).expect("it begins");
/// let fresh = history.received(answer(&Msg::Value(2, 'a'))).expect("it ends");
/// let stale = history.received(answer(&Msg::Value(2, '-'))).expect("it ends");
/// assert!(fresh.is_consistent() && !stale.is_consistent());
/// ```
pub trait Recorder<Msg>: Clone + Debug + Hash + PartialEq {
    /// Returns the history after a message is sent, or `None` if it is unchanged.
    fn sent(&self, _envelope: Envelope<&Msg>) -> Option<Self> {
        None
    }

    /// Returns the history after a message is received, or `None` if it is unchanged.
    fn received(&self, _envelope: Envelope<&Msg>) -> Option<Self> {
        None
    }

    /// Returns whether a message can ever change a history. The checker skips those that cannot.
    fn heeds(_msg: &Msg) -> bool {
        true
    }

    /// Returns operations that would produce this initial history, each with its outcome unless it
    /// is pending. Diagrams show them above the run.
    fn earlier(&self) -> Vec<(Key, Op, Option<Outcome>)> {
        Vec::new()
    }
}

impl<Msg> Recorder<Msg> for () {
    fn heeds(_: &Msg) -> bool {
        false
    }
}

/// The history of all clients' operations and of view changes. Cloning it copies a pointer.
#[derive(Default)]
pub struct History {
    seen: Arc<Recorded>,
    /// The digest of `seen`, used for hashing, equality and memoization.
    digest: u64,
}

/// A client and one of its request slots, which holds one operation at a time.
type Lane = (Id, u32);

#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
struct Recorded {
    keys: BTreeMap<Key, Linearizations>,
    /// The pending operation in each request slot.
    open: BTreeMap<Lane, (OpId, Key, Op)>,
    /// The operations that no replica has received yet, each with whether its client still waits.
    called: BTreeMap<OpId, (Key, Op, bool)>,
    /// The keys that each pending key listing (`Scan`) reads, by client and request number.
    listings: BTreeMap<(Id, u64), Vec<Key>>,
    /// Whether a key listing returned a key that was never written.
    listed_unwritten_key: bool,
    /// Whether a key listing on a ring returned a result that no concurrent read could have
    /// returned.
    listed_wrongly: bool,
    acknowledged: BTreeSet<OpId>,
    unknown: BTreeSet<OpId>,
    /// The updates that were refused without being executed, and must never take effect.
    denied: BTreeSet<OpId>,
    /// The newest incarnation that each gateway has announced.
    starts: BTreeMap<Id, u32>,
    /// Whether a gateway has announced an incarnation that did not exceed its previous one.
    restarted_backwards: bool,
    decisions: Decisions,
    /// The stale data to which the chain reverts if an operator re-bootstraps it from a surviving
    /// replica.
    older: BTreeMap<Key, Value>,
    /// Whether an operator has requested a re-bootstrap of the chain. Without such a request, any
    /// data loss is a violation.
    rebootstrap_requested: bool,
    /// Whether the chain has been re-bootstrapped.
    rebootstrapped: bool,
    deliveries: Deliveries,
}

/// The history of view changes.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Decisions {
    /// The digests, by epoch, of the views that some but not all coordinators have reached.
    views: BTreeMap<u64, u64>,
    /// Whether two different views were decided for one epoch.
    has_conflict: bool,
    /// Whether an actor has returned to an older view.
    went_back: bool,
    /// The chain's length after its latest growth since an operator lowered the required number of
    /// copies. It is 0 if there has been no such growth.
    regrown: usize,
}

impl History {
    /// Returns a history in which `key` initially holds `value`.
    pub fn holding(&self, key: impl Into<Key>, value: impl Into<Value>) -> History {
        self.with(|seen| {
            seen.keys.insert(key.into(), Linearizations::holding(value.into()));
        })
    }

    /// Returns a history that checks linearizability for all keys together, rather than per key.
    pub(crate) fn of_one_object(&self) -> History {
        self.with(|seen| {
            let x = seen.keys.get(&Key::from("x")).and_then(Linearizations::settled);
            let object = Linearizations::holding(batches::holding(x));
            seen.keys.insert(batches::object(), object);
        })
    }

    /// Returns a history in which re-bootstrapping the chain from a stale replica would reset `key`
    /// to `value`.
    pub fn or_anew(&self, key: &str, value: &str) -> History {
        self.with(|seen| {
            seen.older.insert(key.into(), value.into());
        })
    }

    /// Records that the chain was re-bootstrapped at an operator's request. Earlier
    /// acknowledgements are forgotten, since their writes may be lost, and pending writes may take
    /// effect whatever their replies say. From then on the history must be linearizable again.
    fn rebootstrap(&self) -> Option<History> {
        let Recorded { rebootstrap_requested, rebootstrapped, .. } = *self.seen;
        (rebootstrap_requested && !rebootstrapped).then(|| self.with(Recorded::rebootstrap))
    }

    /// Records that an operator's re-bootstrap request has reached the surviving replica.
    fn request_rebootstrap(&self) -> Option<History> {
        (!self.seen.rebootstrap_requested)
            .then(|| self.with(|seen| seen.rebootstrap_requested = true))
    }

    /// Records a client's call. The operation counts as invoked only when a replica receives its
    /// first message.
    pub fn call(&self, client: Id, id: OpId, key: &Key, op: &Op) -> History {
        self.with(|seen| {
            // A batch on a chain names its key only in its command.
            let named = single::operation(op).filter(|_| key.is_empty()).map(|(key, _)| key);
            let key = named.as_ref().unwrap_or(key);
            let is_one_object = seen.keys.contains_key(&batches::object());
            let of_object = is_one_object.then(|| (batches::object(), batches::as_batch(key, op)));
            let (key, op) = of_object.as_ref().map_or((key, op), |(key, op)| (key, op));
            let called = (id, key.clone(), op.clone());
            if let Some((open, key, _)) = seen.open.insert((client, id.lane), called) {
                seen.give_up(open, key);
                seen.unknown.insert(open);
            }
            seen.called.insert(id, (key.clone(), op.clone(), true));
        })
    }

    /// Records an operation's invocation, when a replica receives one of its messages. Returns
    /// `None` if the invocation was already recorded.
    pub fn begin(&self, id: OpId) -> Option<History> {
        self.seen.called.contains_key(&id).then(|| self.with(|seen| seen.begin(id)))
    }

    /// Records that an operation returned to its client.
    pub fn end(&self, client: Id, id: OpId, outcome: &Outcome) -> History {
        self.with(|seen| {
            let lane = (client, id.lane);
            if seen.open.get(&lane).is_none_or(|(open, ..)| *open != id) {
                return;
            }
            let Some((_, key, op)) = seen.open.remove(&lane) else { return };
            match outcome {
                Outcome::Unknown => {
                    seen.give_up(id, key);
                    seen.unknown.insert(id);
                }
                Outcome::Refused(Refusal::Unavailable | Refusal::TooLarge) => {
                    seen.give_up(id, key);
                    if !op.is_read() {
                        seen.denied.insert(id);
                    }
                }
                outcome @ (Outcome::Value(_)
                | Outcome::Done
                | Outcome::Number(_)
                | Outcome::Refused(_)) => {
                    seen.begin(id);
                    seen.keys.entry(key).or_default().end(id, outcome);
                    if !op.is_read() {
                        seen.acknowledged.insert(id);
                    }
                }
            }
        })
    }

    /// Records the invocation of a key listing, which counts as an existence check of every known
    /// key. A listing is invoked when the first replica receives its request.
    fn list(&self, client: Id, ticket: u64) -> Option<History> {
        let is_new = !self.seen.listings.contains_key(&(client, ticket));
        is_new.then(|| {
            self.with(|seen| {
                for possible in seen.keys.values_mut() {
                    possible.invoke(listing_id(client, ticket), Op::Get);
                }
                seen.listings.insert((client, ticket), seen.keys.keys().cloned().collect());
            })
        })
    }

    /// Records the result of a key listing on a chain. If the history has only one key and the
    /// reply contains only a count, the count shows whether that key exists.
    fn listed(&self, client: Id, ticket: u64, listed: &[Key], total: u64) -> Option<History> {
        let keys = self.seen.listings.get(&(client, ticket)).filter(|keys| !keys.is_empty())?;
        let keys = keys.clone();
        Some(self.with(|seen| {
            let is_count = keys.len() == 1 && listed.is_empty();
            seen.listed_unwritten_key |= listed.iter().any(|key| !seen.keys.contains_key(key));
            for key in &keys {
                let is_there = listed.contains(key) || is_count && total > 0;
                if let Some(possible) = seen.keys.get_mut(key) {
                    possible.end_as(listing_id(client, ticket), |outcome| {
                        is_there == matches!(outcome, Outcome::Value(_))
                    });
                }
            }
            // Keep an empty entry, so that duplicate requests and replies are ignored.
            seen.listings.insert((client, ticket), Vec::new());
        }))
    }

    /// Records the result of a key listing on a ring, as a separate read of each key. The flag in
    /// `found` says whether the replicas agreed that the key exists. If they disagreed, the read of
    /// that key is discarded.
    pub fn found(&self, client: Id, ticket: u64, found: &[(Key, bool)]) -> History {
        self.with(|seen| {
            // Keep an empty entry, so that duplicate requests and replies are ignored.
            let keys = seen.listings.insert((client, ticket), Vec::new()).unwrap_or_default();
            let mut shown = found.iter().filter(|(_, is_agreed)| *is_agreed);
            seen.listed_wrongly |= shown.any(|(key, _)| !seen.keys.contains_key(key));
            for key in keys {
                let Some(possible) = seen.keys.get_mut(&key) else { continue };
                let told = found.iter().find(|(found, _)| *found == key);
                if told.is_none_or(|(_, is_agreed)| *is_agreed) {
                    possible.end_as(listing_id(client, ticket), |outcome| {
                        told.is_some() == matches!(outcome, Outcome::Value(_))
                    });
                    seen.listed_wrongly |= !possible.is_possible();
                } else {
                    possible.give_up(listing_id(client, ticket));
                }
            }
        })
    }

    /// Records that a gateway announced a new incarnation.
    pub fn start(&self, gateway: Id, incarnation: u32) -> History {
        self.with(|seen| {
            let before = seen.starts.insert(gateway, incarnation);
            seen.restarted_backwards |= before >= Some(incarnation);
        })
    }

    /// Removes an operation that changed nothing from the acknowledged updates.
    fn refused(&self, id: OpId) -> History {
        self.with(|seen| {
            seen.acknowledged.remove(&id);
        })
    }

    /// Returns whether each gateway's incarnation number increased with every restart.
    pub fn starts_grow(&self) -> bool {
        !self.seen.restarted_backwards
    }

    /// Returns the updates that clients know to have happened (or to have been refused).
    pub fn acknowledged(&self) -> &BTreeSet<OpId> {
        &self.seen.acknowledged
    }

    /// Returns the updates that were refused without being executed, and must never take effect.
    pub fn denied(&self) -> &BTreeSet<OpId> {
        &self.seen.denied
    }

    /// Returns the operations that clients gave up on.
    pub fn unknown(&self) -> &BTreeSet<OpId> {
        &self.seen.unknown
    }

    /// Counts the operations on a key that have begun and not ended, including abandoned ones.
    pub fn open(&self, key: &Key) -> usize {
        self.seen.keys.get(key).map_or(0, Linearizations::open)
    }

    /// Returns a digest that is equal for equal histories.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns whether every key's history is linearizable.
    pub fn is_linearizable(&self) -> bool {
        !self.seen.listed_unwritten_key && self.seen.keys.values().all(Linearizations::is_possible)
    }

    /// Returns whether every key listing on a ring showed exactly the keys that existed.
    pub fn are_listings_current(&self) -> bool {
        !self.seen.listed_wrongly
    }

    /// Returns the commit notices that replicas have sent to their listeners.
    pub(crate) fn deliveries(&self) -> &Deliveries {
        &self.seen.deliveries
    }

    /// Forgets which commits a crashed replica has announced to its commit listener, since the
    /// listener crashes too. Returns `None` if the history is unchanged.
    pub(crate) fn without_listener_of(&self, replica: Id) -> Option<History> {
        let has_told = self.seen.deliveries.has_told(replica);
        has_told.then(|| self.with(|seen| seen.deliveries.forget(replica)))
    }

    /// Returns the history of view changes.
    pub fn decisions(&self) -> &Decisions {
        &self.seen.decisions
    }

    /// Returns a copy with a new history of view changes.
    pub fn decided(&self, decisions: Decisions) -> History {
        self.with(|seen| seen.decisions = decisions)
    }

    fn with(&self, change: impl FnOnce(&mut Recorded)) -> History {
        let mut seen = Recorded::clone(&self.seen);
        change(&mut seen);
        let mut hasher = DefaultHasher::new();
        seen.hash(&mut hasher);
        History { seen: Arc::new(seen), digest: hasher.finish() }
    }
}

impl Recorded {
    fn earlier(&self) -> Vec<(Key, Op, Option<Outcome>)> {
        let (mut done, mut open) = (Vec::new(), Vec::new());
        for (key, possible) in self.keys.iter().filter(|(key, _)| **key != batches::object()) {
            let put = possible.settled().map(|value| Op::Put(value.clone()));
            done.extend(put.map(|put| (key.clone(), put, Some(Outcome::Done))));
            open.extend(possible.open_operations().map(|op| (key.clone(), op.clone(), None)));
        }
        [done, open].concat()
    }

    fn rebootstrap(&mut self) {
        self.rebootstrapped = true;
        self.acknowledged.clear();
        self.keys.clear();
        for (key, value) in &self.older {
            self.keys.insert(key.clone(), Linearizations::holding(value.clone()));
        }
        // A pending write that a replica has received may have been answered from the data that is
        // now lost, so treat its outcome as unknown.
        let begun = self.open.values().filter(|(id, ..)| !self.called.contains_key(id));
        for (id, key, op) in begun.filter(|(.., op)| !op.is_read()) {
            let possible = self.keys.entry(key.clone()).or_default();
            possible.invoke(*id, op.clone());
            possible.give_up(*id);
        }
        self.open.retain(|_, (id, ..)| self.called.contains_key(id));
    }

    /// Records the invocation of an operation in `called`. Does nothing if it is already recorded.
    fn begin(&mut self, id: OpId) {
        let Some((key, op, is_awaited)) = self.called.remove(&id) else { return };
        let possible = self.keys.entry(key).or_default();
        possible.invoke(id, op);
        if !is_awaited {
            possible.give_up(id);
        }
    }

    /// Marks an operation as abandoned by its client, whether or not a replica has received it.
    fn give_up(&mut self, id: OpId, key: Key) {
        match self.called.get_mut(&id) {
            None => self.keys.entry(key).or_default().give_up(id),
            // An abandoned read constrains nothing.
            Some((_, op, _)) if op.is_read() => drop(self.called.remove(&id)),
            Some((.., is_awaited)) => *is_awaited = false,
        }
    }
}

impl Decisions {
    /// Records that an actor installed another view.
    pub fn move_on<V: coordinator::View>(&mut self, from: &V, to: &V) {
        self.went_back |= to.epoch() < from.epoch();
    }

    /// Records that a coordinator learned a decided view.
    pub fn decide<V: coordinator::View>(&mut self, from: &V, to: &V) {
        self.move_on(from, to);
        if to != from {
            let digest = BuildHasherDefault::<DefaultHasher>::default().hash_one(to);
            self.has_conflict |= *self.views.entry(to.epoch()).or_insert(digest) != digest;
        }
    }

    /// Tracks a chain's growth across a decided view change. An operator may allow fewer copies
    /// after a loss, but the required number rises again as the chain regrows.
    pub fn regrow(&mut self, from: &View, to: &View) {
        let (before, now) = (from.chain.len(), to.chain.len());
        if !self.is_news(to) {
            return; // already recorded for another coordinator
        }
        if now > before && to.allowed.is_some() {
            self.regrown = now;
        } else if now < before && to.allowed != from.allowed {
            self.regrown = 0; // an operator has allowed fewer copies again
        }
    }

    /// Returns the chain's length after its latest growth since an operator lowered the required
    /// number of copies, or 0 if there has been no such growth.
    pub fn regrown(&self) -> usize {
        self.regrown
    }

    /// Returns whether no decision is recorded for this view's epoch.
    pub fn is_news<V: coordinator::View>(&self, view: &V) -> bool {
        !self.views.contains_key(&view.epoch())
    }

    /// Forgets the views up to an epoch that every coordinator has reached. A coordinator could
    /// decide such an epoch again only by reverting to an older view, which is detected separately.
    pub fn forget(&mut self, epoch: impl FnOnce() -> u64) {
        if !self.views.is_empty() {
            let epoch = epoch();
            self.views.retain(|decided, _| *decided > epoch);
        }
    }

    /// Returns whether at most one view was decided for each epoch.
    pub fn are_unique(&self) -> bool {
        !self.has_conflict
    }

    /// Returns whether no actor ever went back to an older view.
    pub fn advance(&self) -> bool {
        !self.went_back
    }
}

/// Returns whether all views with the same epoch are equal.
pub(crate) fn is_one_an_epoch<'a, V: coordinator::View + 'a>(
    mut views: impl Iterator<Item = &'a V>,
) -> bool {
    let mut known = SmallVec::<[&V; 8]>::new();
    views.all(|view| match known.iter().find(|known| known.epoch() == view.epoch()) {
        Some(known) => *known == view,
        None => {
            known.push(view);
            true
        }
    })
}

/// Returns the operation id that represents a key listing in each key's history.
fn listing_id(client: Id, ticket: u64) -> OpId {
    OpId { gateway: client, incarnation: 0, lane: 0, seq: ticket }
}

impl Recorder<coordinator::MsgOf<View>> for Decisions {
    fn heeds(_: &coordinator::MsgOf<View>) -> bool {
        false
    }
}

impl History {
    /// Returns whether an actor has announced its start as a gateway.
    pub(crate) fn is_gateway(&self, id: Id) -> bool {
        self.seen.starts.contains_key(&id)
    }
}

impl Recorder<Message> for History {
    fn earlier(&self) -> Vec<(Key, Op, Option<Outcome>)> {
        self.seen.earlier()
    }

    fn sent(&self, Envelope { src, msg, .. }: Envelope<&Message>) -> Option<Self> {
        match msg {
            Message::Invoke(Invoke { id, key, op, .. }) => Some(self.call(src, *id, key, op)),
            Message::CommitNotice(Update { index, entry, .. }) => {
                Some(self.with(|seen| seen.deliveries.note(src, *index, entry)))
            }
            Message::Opened(Opened { incarnation }) => Some(self.start(src, *incarnation)),
            Message::Views(msg) if announces_rebootstrap(msg) => self.rebootstrap(),
            _ => None,
        }
    }

    fn received(&self, Envelope { src, dst, msg }: Envelope<&Message>) -> Option<Self> {
        match msg {
            Message::Request(Request { id, .. }) => self.begin(*id),
            Message::Return(Return { id, outcome }) => Some(self.end(dst, *id, outcome)),
            Message::Scan(Scan { ticket, .. }) => self.list(src, *ticket),
            Message::Scanned(Scanned { ticket, keys, total }) => {
                self.listed(dst, *ticket, keys, *total)
            }
            Message::Rebootstrap(_) => self.request_rebootstrap(),
            Message::Views(msg) if requests_rebootstrap(msg) => self.request_rebootstrap(),
            _ => None,
        }
    }

    fn heeds(msg: &Message) -> bool {
        match msg {
            Message::Invoke(_)
            | Message::Request(_)
            | Message::Return(_)
            | Message::Opened(_)
            | Message::Rebootstrap(_)
            | Message::Scan(_)
            | Message::Scanned(_) => true,
            Message::Views(msg) => announces_rebootstrap(msg) || requests_rebootstrap(msg),
            Message::CommitNotice(Update { entry, .. }) => !entry.op.is_plain(),
            _ => false,
        }
    }
}

/// Returns whether a message announces a view that re-bootstraps the chain.
fn announces_rebootstrap(msg: &coordinator::MsgOf<View>) -> bool {
    matches!(msg, coordinator::Msg::Install(install) if install.view.is_begun_anew())
}

/// Returns whether a message is an operator's re-bootstrap request.
fn requests_rebootstrap(msg: &coordinator::MsgOf<View>) -> bool {
    matches!(msg, coordinator::Msg::Report(Report::BeginAnew { .. }))
}

impl Clone for History {
    fn clone(&self) -> Self {
        History { seen: Arc::clone(&self.seen), digest: self.digest }
    }

    /// Skips the reference-count update if the history is unchanged, as it is after most steps.
    fn clone_from(&mut self, source: &Self) {
        if !Arc::ptr_eq(&self.seen, &source.seen) {
            *self = source.clone();
        }
    }
}

impl Hash for History {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.digest.hash(hasher);
    }
}

impl PartialEq for History {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Debug for History {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.seen.fmt(f)
    }
}

/// Formats an operation compactly, as in `put x=1`.
pub fn spell(key: &Key, op: &Op) -> String {
    if let Some((key, op)) = single::operation(op) {
        return spell(&key, &op);
    }
    if let Some(batch) = batches::spell(op) {
        return batch;
    }
    let text = |value: &Value| match value.len() {
        ..=40 => value.escape_ascii().to_string(),
        long => format!("{}… ({long} bytes)", value[..4].escape_ascii()),
    };
    let key = key.escape_ascii();
    match op {
        Op::Get => format!("get {key}"),
        Op::Put(value) => format!("put {key}={}", text(value)),
        Op::Create(value) => format!("create {key}={}", text(value)),
        Op::Update(value) => format!("update {key}={}", text(value)),
        Op::Delete => format!("delete {key}"),
        Op::CompareAndSwap { expected, new } => {
            format!("cas {key} {}->{}", text(expected), text(new))
        }
        Op::Increment(by) => format!("incr {key} by {by}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(client: usize, seq: u64) -> OpId {
        OpId { gateway: Id::from(client), incarnation: 1, lane: 0, seq }
    }

    fn put(value: &str) -> Op {
        Op::Put(value.into())
    }

    fn seen(value: &str) -> Outcome {
        Outcome::Value(value.into())
    }

    /// Builds a history of sequential operations. `None` stands for an unknown outcome.
    fn history(steps: &[(usize, u64, Op, Option<Outcome>)]) -> History {
        let key = Key::from("k");
        steps.iter().fold(History::default(), |history, (client, seq, op, outcome)| {
            let client_id = Id::from(*client);
            let history = history.call(client_id, id(*client, *seq), &key, op);
            let history = history.begin(id(*client, *seq)).expect("it was called just now");
            let outcome = outcome.clone().unwrap_or(Outcome::Unknown);
            history.end(client_id, id(*client, *seq), &outcome)
        })
    }

    #[test]
    fn a_stale_read_is_not_linearizable() {
        let steps = |read| {
            history(&[
                (1, 1, put("a"), Some(Outcome::Done)),
                (1, 2, put("b"), Some(Outcome::Done)),
                (2, 1, Op::Get, Some(seen(read))),
            ])
        };
        assert!(steps("b").is_linearizable());
        assert!(!steps("a").is_linearizable());
    }

    /// This history is linearizable only because an operation with an unknown outcome took effect
    /// long after its client moved on.
    #[test]
    fn an_unknown_operation_stays_open() {
        let late = |unknown: Option<Outcome>| {
            history(&[
                (1, 1, put("a"), unknown),
                (1, 2, put("b"), Some(Outcome::Done)),
                (2, 1, Op::Get, Some(seen("b"))),
                (2, 2, Op::Get, Some(seen("a"))),
            ])
        };
        assert!(late(None).is_linearizable(), "the put of a may take effect between the reads");
        assert!(!late(Some(Outcome::Done)).is_linearizable(), "it had ended before them");
    }

    /// A key listing reflects every put and delete acknowledged before it began.
    #[test]
    fn a_listing_of_a_ring_is_a_read_of_its_time() {
        let (client, key) = (Id::from(3), Key::from("k"));
        let is_current = |before: &History, found: &[(Key, bool)]| {
            let begun = before.list(client, 1).expect("no node has heard of it before");
            begun.found(client, 1, found).are_listings_current()
        };
        let (shown, in_doubt) = ([(key.clone(), true)], [(key.clone(), false)]);
        let there = history(&[(1, 1, put("a"), Some(Outcome::Done))]);
        assert!(is_current(&there, &shown) && !is_current(&there, &[]));
        assert!(is_current(&there, &in_doubt), "nothing is told: the key has to be read");
        let open = history(&[(1, 1, put("a"), None)]);
        assert!(is_current(&open, &shown) && is_current(&open, &[]), "it may be there");
        let deleted = history(&[
            (1, 1, put("a"), Some(Outcome::Done)),
            (1, 2, Op::Delete, Some(Outcome::Done)),
        ]);
        assert!(is_current(&deleted, &[]) && !is_current(&deleted, &shown));
        assert!(!is_current(&History::default(), &shown), "it was never written");
    }

    #[test]
    fn an_unknown_operation_happens_once_at_most() {
        let twice = history(&[
            (1, 1, Op::Increment(1), None),
            (2, 1, Op::Get, Some(seen("1"))),
            (2, 2, Op::Get, Some(seen("2"))),
        ]);
        assert!(!twice.is_linearizable());
    }
}
