//! The configuration of a chain model.

mod actors;
mod batches;
mod changes;
mod display;
mod faults;
mod stores;

pub(crate) use changes::Change;
pub(crate) use faults::Fault;

use super::access::FIRST_EPOCH;
use super::reached::Reached;
use crate::checker::reduce::Pruning;
use crate::checker::schedule::OUTSIDE;
use chainring_model::chain::msg::{Durable, Update};
use chainring_model::chain::{self, Entry, Message, Reads, Term, View};
use chainring_model::coordinator::{self, Ballot};
use chainring_model::internal::READS_AHEAD;
use chainring_model::kv::{Key, Op, OpId};
use stateright::actor::{Envelope, Id};

// Aliases kept for backward compatibility.
pub use self::{CrashTargets as Mortal, PermanentFaults as Absent, Retention as Since};

/// A client's operations and read settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Client {
    /// The index of the replica that the client's gateway reads from, or `None` for the tail.
    pub nearest: Option<usize>,
    /// The replicas that may answer the client's reads.
    pub reads: Reads,
    /// The operations of each request slot, in order. Slots run concurrently.
    pub lanes: Vec<Vec<(Key, Op)>>,
    /// If set, each read is a listing of at most this many keys.
    pub lists: Option<u32>,
}

/// The configuration of a chain model. Actor ids go to the replicas first, then to one gateway per
/// client, then to the clients, and last to the coordinators.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// How many replicas are in the first view's chain.
    pub replicas: usize,
    /// The number of additional replicas that ask to join.
    pub joiners: usize,
    /// Whether the first view already names the first joiner as its learner, with no data copied
    /// yet.
    pub taught: bool,
    /// The initial contents of the members' stores and of the first joiner's old store.
    pub stored: Stored,
    /// The number of rows per state-transfer message, or `None` for the production value.
    pub parts: Option<usize>,
    /// The number of log entries (with one-letter keys) that replicas retain for returning members.
    pub retained: usize,
    /// The clients, each behind a gateway of its own.
    pub clients: Vec<Client>,
    /// The total number of crashes, each followed by a recovery.
    pub crashes: u8,
    /// Whether the system is one for random walks, which bound neither crashes nor timers.
    pub is_unbounded: bool,
    /// The actors that may crash.
    pub mortal: CrashTargets,
    /// Whether a crashed actor loses its store.
    pub disks_lost: bool,
    /// The member that starts with a faulty disk.
    pub(crate) faulty_disk: Option<(usize, Fault)>,
    /// Whether an update of an earlier epoch is in flight at the start; see [`Config::late`].
    pub late: bool,
    /// Whether the network may drop messages permanently.
    pub lossy: bool,
    /// Whether an operation may time out at any moment.
    pub deadlines: bool,
    /// Whether gateways start with an outdated view, in which the chain's order is reversed.
    pub stale_gateways: bool,
    /// Whether gateways require one more copy than `copies`, as if their cluster files differed.
    pub wary_gateways: bool,
    /// The number of coordinators. With none, the view never changes.
    pub coordinators: usize,
    /// The number of coordinators that may suspect members, at any time.
    pub proposers: usize,
    /// The only member that the second coordinator suspects; see [`Config::rival`].
    pub rival: Option<usize>,
    /// The maximum number of ballot rounds per epoch; see [`Config::rounds`].
    pub rounds: Option<u32>,
    /// The maximum number of view changes.
    pub views: u64,
    /// Whether a coordinator keeps suspecting and starts new ballots while its own proposal is
    /// pending. This lets one view remove several members, and lets suspects recover in between.
    pub impatient: bool,
    /// The members that may be suspected, or `None` for all.
    pub suspects: Option<Vec<usize>>,
    /// The maximum number of extra heartbeats that a replica sends after the one at each startup.
    pub heartbeats: u64,
    /// Whether heartbeats and lease grants are delivered immediately.
    pub swift_leases: bool,
    /// Whether messages between a client and its gateway may be delayed.
    pub slow_clients: bool,
    /// Whether a replica may learn of its own completed sync with a delay.
    pub hears_late: bool,
    /// Whether coordinators that may crash have slow disks, as replicas do. A crash then loses
    /// their unsynced writes.
    pub slow_council: bool,
    /// Whether the syncs of every actor may be delayed, throughout the execution.
    pub all_disks_slow: bool,
    /// The maximum number of uncommitted entries, or `None` for the production value.
    pub window: Option<usize>,
    /// The `min-copies` setting.
    pub copies: usize,
    /// Whether the first coordinator has `min-copies = 1`, regardless of `copies`.
    pub lax: bool,
    /// Whether the last coordinator starts two views behind; see [`Config::behind`].
    pub behind: bool,
    /// Whether the second coordinator has voted already; see [`Config::voted`].
    pub voted: bool,
    /// Whether the second coordinator starts out dead, with a lease grant still in flight; see
    /// [`Config::granted`].
    pub granted: bool,
    /// Whether a `Prepare` from the dead second coordinator is in flight; see
    /// [`Config::overtaken`].
    pub overtaken: bool,
    /// The members that an operator force-removes at any time in the first view.
    pub given_up: Vec<usize>,
    /// The replica that an operator tells to leave and to join, at any time and repeatedly.
    pub leaver: Option<usize>,
    /// The scenario in which the set of coordinators changes.
    pub(crate) change: Option<Change>,
    /// Whether an operator, at any time, declares the only member lost and re-bootstraps the chain
    /// from the joiner.
    pub anew: bool,
    /// Whether replicas report unresponsive neighbours and learners to the coordinators.
    pub complaints: bool,
    /// Whether the link between the first two replicas drops all updates and their replies.
    pub cut: bool,
    /// Whether to skip the deadlock check (*no dead end*), because a crash can exhaust the model's
    /// bounded ballots and heartbeats before the clients finish.
    pub ends_early: bool,
    /// Whether an execution counts as finished only once a joining replica has become a member.
    pub grows: bool,
    /// The reachability goals, each of which some execution must reach.
    pub reached: Vec<Reached>,
    /// The faults that may be permanent in a liveness check.
    pub absent: PermanentFaults,
    /// Which of the features without a field of their own are on.
    pub(crate) features: Features,
    /// Whether the tail starts below the feature level from which it reads ahead, and learns of
    /// that level at any time.
    pub is_upgraded: bool,
    /// Whether some execution must show a failover from a crashed head.
    pub shows_failover: bool,
    /// The state-space reductions of a search with atomic steps.
    pub pruning: Pruning,
}

/// How many of a node's features a model has. Each further one multiplies the states.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Features {
    /// Only those that a field switches on.
    Few,
    /// A lone replica needs a lease, and replicas probe each other for rolled-back disks unless
    /// there is a joiner. Only joiners report unresponsive peers, since no member could be removed.
    LikeANode,
    /// Every feature.
    All,
}

/// The initial contents of the stores in a chain model.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Stored {
    /// All stores are empty.
    #[default]
    Nothing,
    /// The chain holds a value at `x`.
    Value,
    /// The tail's log has one entry, which the head forwarded and then lost. No client waits for
    /// its reply.
    Lost,
    /// The chain holds a value at `x` and one at `y`, and both clients have written.
    Values,
    /// No values remain, but the deduplication table records earlier writes of both clients.
    Lanes,
    /// Like `Values`, and the joiner is a former head with its old store: stale values, a key that
    /// has been deleted since, and an entry that no other replica has.
    OldDisk,
    /// The chain holds values at `x` and `y`, and the joiner is a former head with its old store.
    /// It committed the first two of the chain's five entries, and logged four that no other
    /// replica has. (Three if the chain may be re-bootstrapped, so that both logs end at the same
    /// index.)
    Away(Retention),
}

/// How much the chain retains of the entries that a returning member missed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Retention {
    /// All missed entries are retained.
    All,
    /// The first missed entry, a delete, is not retained.
    Some,
    /// All missed entries are retained, but the joiner's log and one of its keys come from a
    /// different history.
    AllOfAnother,
}

/// The faults that may be permanent in a liveness check.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct PermanentFaults {
    /// Whether any view announcement may be lost.
    pub announcements: bool,
    /// Whether crashed replicas may stay down. If so, only crashed replicas are suspected.
    pub crashed: bool,
}

/// The actors that may crash.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CrashTargets {
    /// Replicas, gateways and coordinators.
    All,
    /// Replicas and coordinators.
    Members,
    /// Coordinators.
    Coordinators,
    /// The coordinator with this index.
    Coordinator(usize),
    /// Replicas.
    Replicas,
    /// The replica with this index.
    Replica(usize),
    /// Gateways.
    Gateways,
    /// Whole nodes: the replica, gateway and coordinator with the same index crash together.
    Whole,
}

impl Client {
    /// Creates a client that works on key `x` and reads from the tail.
    pub fn new(ops: impl IntoIterator<Item = Op>) -> Self {
        let ops = ops.into_iter().map(|op| (Key::from("x"), op)).collect();
        Client { nearest: None, reads: Reads::Any, lanes: vec![ops], lists: None }
    }

    /// Makes the client read from the replica with this index.
    pub fn near(mut self, replica: usize) -> Self {
        self.nearest = Some(replica);
        self
    }

    /// Sets the client's read mode.
    pub fn reading(mut self, reads: Reads) -> Self {
        self.reads = reads;
        self
    }

    /// Turns each read into a listing of up to `limit` keys, sent to every replica at once.
    pub fn listing(mut self, limit: u32) -> Self {
        self.lists = Some(limit);
        self
    }

    /// Changes the key of operation `index` in the first request slot.
    pub fn on(mut self, index: usize, key: &str) -> Self {
        self.lanes[0][index].0 = key.into();
        self
    }

    /// Adds the operations of `other`, to run concurrently in further request slots.
    pub fn beside(mut self, other: Client) -> Self {
        self.lanes.extend(other.lanes);
        self
    }
}

impl Config {
    /// Creates a chain without crashes or message loss.
    pub fn new(replicas: usize, clients: impl IntoIterator<Item = Client>) -> Self {
        Config {
            replicas,
            joiners: 0,
            taught: false,
            stored: Stored::Nothing,
            parts: None,
            retained: 0,
            clients: clients.into_iter().collect(),
            crashes: 0,
            mortal: CrashTargets::All,
            is_unbounded: false,
            disks_lost: false,
            faulty_disk: None,
            late: false,
            lossy: false,
            deadlines: false,
            stale_gateways: false,
            wary_gateways: false,
            coordinators: 0,
            proposers: 0,
            rival: None,
            rounds: None,
            views: 0,
            impatient: false,
            suspects: None,
            heartbeats: 0,
            swift_leases: true,
            slow_clients: false,
            hears_late: false,
            slow_council: false,
            all_disks_slow: false,
            window: None,
            copies: 1,
            lax: false,
            behind: false,
            voted: false,
            granted: false,
            overtaken: false,
            given_up: Vec::new(),
            leaver: None,
            change: None,
            anew: false,
            complaints: false,
            cut: false,
            ends_early: false,
            grows: false,
            reached: vec![Reached::AllReturned],
            absent: PermanentFaults::default(),
            features: Features::Few,
            is_upgraded: false,
            shows_failover: false,
            pruning: Pruning::On,
        }
    }

    /// Sets the number of crashes and the actors that may crash.
    pub fn crashes(mut self, crashes: u8, mortal: CrashTargets) -> Self {
        self.crashes = crashes;
        self.mortal = mortal;
        self
    }

    /// Sets the number of coordinators and the maximum number of view changes. One coordinator
    /// suspects members.
    pub fn views(mut self, coordinators: usize, views: u64) -> Self {
        self.coordinators = coordinators;
        self.proposers = 1;
        self.views = views;
        self
    }

    /// Lets the second coordinator suspect only the member `suspect`, so that two views may be
    /// proposed for one epoch. That member's heartbeats and lease grants arrive immediately.
    pub fn rival(mut self, suspect: usize) -> Self {
        self.proposers = 2;
        self.rival = Some(suspect);
        self
    }

    /// Limits the ballot rounds per epoch, and lets only suspecting coordinators start ballots. By
    /// default any coordinator that has voted may start a ballot to get its vote decided, and the
    /// limit is one round, or two if the model has crashes or sets `impatient`.
    pub fn rounds(mut self, rounds: u32) -> Self {
        self.rounds = Some(rounds);
        self
    }

    /// Lets coordinators suspect members and start ballots while their own proposal is pending.
    pub fn impatient(mut self) -> Self {
        self.impatient = true;
        self
    }

    /// Restricts suspicions to these members.
    pub fn suspects(mut self, suspects: impl IntoIterator<Item = usize>) -> Self {
        self.suspects = Some(suspects.into_iter().collect());
        self
    }

    /// Prevents the coordinators from suspecting any member.
    pub fn without_suspects(self) -> Self {
        self.suspects([])
    }

    /// Allows delays to the heartbeats and lease grants of members that may be suspected, and
    /// allows `heartbeats` extra heartbeats.
    pub fn slow_leases(mut self, heartbeats: u64) -> Self {
        self.swift_leases = false;
        self.heartbeats = heartbeats;
        self
    }

    /// Sets `min-copies`.
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies;
        self
    }

    /// Lets an operator force-remove these members.
    pub fn giving_up(mut self, lost: impl IntoIterator<Item = usize>) -> Self {
        self.given_up = lost.into_iter().collect();
        self
    }

    /// Lets an operator tell a replica to leave and to join.
    pub fn leaving(self, replica: usize) -> Self {
        Config { leaver: Some(replica), ..self }
    }

    /// Lets an operator re-bootstrap the chain from the joiner's old disk.
    pub fn anew(mut self) -> Self {
        self.anew = true;
        self.joining(1).stored(Stored::OldDisk).views(1, 1)
    }

    /// Adds a learner to the first view, with `parts` rows per state-transfer message.
    pub fn teaching(mut self, parts: usize) -> Self {
        self.joiners = 1;
        self.taught = true;
        self.parts = Some(parts);
        self
    }

    /// Adds a replica that asks to join, with `parts` rows per state-transfer message.
    pub fn joining(mut self, parts: usize) -> Self {
        self.joiners = 1;
        self.parts = Some(parts);
        self
    }

    /// Sets the number of log entries that replicas retain for returning members.
    pub fn retaining(mut self, entries: usize) -> Self {
        self.retained = entries;
        self
    }

    /// Puts an update in flight that the head sent in an earlier epoch and no other replica saw.
    /// The head has since been removed, resynced, and become the same replica's predecessor again:
    /// `[0, 1]`, `[1]`, `[1, 0]`, `[0]`, `[0, 1]`, with learners in between.
    pub fn late(mut self) -> Self {
        self.late = true;
        self
    }

    /// Starts the last coordinator two views behind. In those views the last member was removed and
    /// rejoined; the announcement of its removal is still in flight to that coordinator.
    pub fn behind(mut self) -> Self {
        self.behind = true;
        self
    }

    /// Starts the model in the middle of a Paxos ballot. Coordinator 0 proposed removing the head,
    /// coordinator 1 accepted, and both granted the tail a lease. Coordinator 0 then promised a
    /// ballot of coordinator 2 and died, and coordinator 1 restarted. Only coordinator 2 suspects
    /// members; coordinator 1 starts no ballot to get its vote decided.
    pub fn voted(mut self) -> Self {
        self.voted = true;
        self.ends_early = true;
        self
    }

    /// Starts with the second coordinator permanently down, and its lease grant for the tail's
    /// second heartbeat still in flight.
    pub fn granted(mut self) -> Self {
        self.granted = true;
        self
    }

    /// Extends [`Config::granted`] with a `Prepare` from the dead second coordinator, in flight to
    /// the third coordinator.
    pub fn overtaken(mut self) -> Self {
        self.overtaken = true;
        self.granted()
    }

    /// Returns whether a majority of coordinators still reach the member that an operator declares
    /// lost. To stay small, such a model delivers no reports to coordinators except the
    /// re-bootstrap request.
    pub(super) fn is_rebootstrap_disputed(&self) -> bool {
        self.anew && self.proposers * 2 <= self.coordinators
    }

    /// Returns the actors that may crash and have slow disks.
    pub(super) fn slow(&self) -> impl Iterator<Item = Id> {
        let (replicas, council) = (self.all_replicas(), self.all_coordinators());
        let is_slow =
            move |id: &Id| usize::from(*id) < replicas || self.slow_council && council.contains(id);
        self.mortal().into_iter().filter(is_slow)
    }

    /// Makes this a system for random walks, in which these actors crash as often as a run allows.
    pub(super) fn unbounded(self, targets: CrashTargets) -> Self {
        Config {
            is_unbounded: true,
            all_disks_slow: true,
            features: Features::All,
            pruning: Pruning::Off,
            ..self.crashes(u8::MAX, targets)
        }
    }

    /// Returns whether any coordinator may suspect the member with this index.
    pub(super) fn is_suspect(&self, member: usize) -> bool {
        self.suspects.as_ref().is_none_or(|suspects| suspects.contains(&member))
    }

    /// Returns whether the coordinator with this index suspects members.
    pub(super) fn proposes(&self, place: usize) -> bool {
        if self.voted { place + 1 == self.coordinators } else { place < self.proposers }
    }

    /// Returns whether the coordinator with this index may suspect `member`.
    pub(super) fn may_suspect(&self, place: usize, member: Id) -> bool {
        let member = usize::from(member);
        self.proposes(place)
            && match self.rival.filter(|_| place == 1) {
                Some(rival) => member == rival,
                None => self.is_suspect(member),
            }
    }

    /// Returns the last round in which the coordinator with this index may start a ballot.
    pub(super) fn rounds_of(&self, place: usize) -> u32 {
        match self.rounds {
            Some(rounds) if self.proposes(place) => rounds,
            Some(_) => 0,
            None if self.crashes > 0 || self.impatient => 2,
            None => 1,
        }
    }

    /// Returns the second coordinator's initial vote, for [`Config::voted`].
    fn vote(&self) -> coordinator::Row<View> {
        let promised = Ballot { round: 1, proposer: self.view().coordinators[0] };
        let mut view = View { epoch: FIRST_EPOCH + 1, ..self.view() };
        view.chain.remove(0);
        coordinator::Row::Vote { promised, accepted: Some((promised, view)) }
    }

    /// Returns the view that the coordinator with this index starts with.
    fn known_to(&self, place: usize) -> View {
        if let Some(plan) = self.plan() {
            return self.planned_view(plan.known_to(place));
        }
        let is_behind = self.behind && place + 1 == self.coordinators;
        let epoch = if is_behind { FIRST_EPOCH - 2 } else { FIRST_EPOCH };
        View { epoch, ..self.view() }
    }

    /// Returns the messages that are in flight at the start.
    pub(super) fn in_flight(&self) -> Vec<Envelope<Message>> {
        let mut all = self.plan().map(|plan| self.requests(plan)).unwrap_or_default();
        if !self.given_up.is_empty() {
            all.extend(self.force_remove_requests());
        }
        all.extend(self.anew.then(|| self.rebootstrap_requests()).into_iter().flatten());
        all.extend(self.behind.then(|| self.late_view()));
        all.extend(self.voted.then(|| self.late_grants_and_promise()).into_iter().flatten());
        all.extend(self.granted.then(|| self.late_grant()));
        all.extend(self.overtaken.then(|| self.late_ballot()));
        all.extend(self.late.then(|| self.late_update()).into_iter().flatten());
        all.extend(self.finding());
        all.extend(self.leave_requests());
        all.extend(self.is_upgraded.then(|| self.new_level()));
        all
    }

    /// Returns the message with which the tail's node tells it that it may read ahead.
    fn new_level(&self) -> Envelope<Message> {
        let dst = Id::from(self.replicas - 1);
        Envelope { src: Id::from(OUTSIDE), dst, msg: Message::Level(READS_AHEAD) }
    }

    /// Returns the delayed view announcement for [`Config::behind`].
    fn late_view(&self) -> Envelope<Message> {
        let mut view = View { epoch: FIRST_EPOCH - 1, ..self.view() };
        view.chain.pop();
        let (src, dst) = (view.coordinators[0], view.coordinators[self.coordinators - 1]);
        let msg = Message::Views(coordinator::Msg::Install(coordinator::msg::Install { view }));
        Envelope { src, dst, msg }
    }

    /// Returns the messages in flight for [`Config::voted`]: two lease grants to the last member,
    /// and a promise to the third coordinator.
    fn late_grants_and_promise(&self) -> [Envelope<Message>; 3] {
        let [first, second, third] = [0, 1, 2].map(|place| self.view().coordinators[place]);
        let grant = coordinator::Msg::Lease(coordinator::msg::Lease { boot: 1, n: 1 });
        let (epoch, ballot) = (FIRST_EPOCH + 1, Ballot { round: 1, proposer: third });
        let promise = coordinator::msg::Promise { epoch, ballot, accepted: None };
        let member = Id::from(self.replicas - 1);
        [
            (first, member, grant.clone()),
            (second, member, grant),
            (first, third, coordinator::Msg::Promise(promise)),
        ]
        .map(|(src, dst, msg)| Envelope { src, dst, msg: Message::Views(msg) })
    }

    /// Returns the delayed lease grant for [`Config::granted`].
    fn late_grant(&self) -> Envelope<Message> {
        let grant = coordinator::Msg::Lease(coordinator::msg::Lease { boot: 1, n: 2 });
        let (src, dst) = (self.view().coordinators[1], Id::from(self.replicas - 1));
        Envelope { src, dst, msg: Message::Views(grant) }
    }

    /// Returns the delayed `Prepare` for [`Config::overtaken`].
    fn late_ballot(&self) -> Envelope<Message> {
        let decided = self.view();
        let (src, dst) = (decided.coordinators[1], decided.coordinators[2]);
        let ballot = Ballot { round: 1, proposer: src };
        let prepare = coordinator::msg::Prepare { decided, ballot };
        Envelope { src, dst, msg: Message::Views(coordinator::Msg::Prepare(prepare)) }
    }

    /// Returns the operator's re-bootstrap request to the joiner. A learner is asked twice.
    fn rebootstrap_requests(&self) -> impl Iterator<Item = Envelope<Message>> {
        let src = Id::from(self.all_replicas() + self.clients.len());
        let dst = Id::from(self.replicas);
        let epochs = FIRST_EPOCH..=FIRST_EPOCH + u64::from(self.taught);
        epochs.map(move |epoch| Envelope { src, dst, msg: Message::Rebootstrap(epoch) })
    }

    /// Returns the delayed update for [`Config::late`], and the head's `Durable` for it.
    fn late_update(&self) -> [Envelope<Message>; 2] {
        let gateway = Id::from(self.all_replicas());
        let id = OpId { gateway, incarnation: 0, lane: 0, seq: 9 };
        let entry = Entry { id, key: "x".into(), op: Op::Put("9".into()) };
        let (term, index) = (Term { epoch: FIRST_EPOCH - 1, boot: 1, last: 0 }, 1);
        let update = Message::Update(Update { term, index, entry });
        let durable = Message::Durable(Durable { term, index });
        [update, durable].map(|msg| Envelope { src: Id::from(0), dst: Id::from(1), msg })
    }

    /// Returns the operator's force-remove request to each coordinator, sent from the first client.
    fn force_remove_requests(&self) -> impl Iterator<Item = Envelope<Message>> {
        let src = Id::from(self.all_replicas() + self.clients.len());
        let lost = self.given_up.iter().copied().map(Id::from).collect();
        let report = chain::Report::Reform { epoch: FIRST_EPOCH, lost };
        let msg = Message::Views(coordinator::Msg::Report(report));
        let coordinators = self.view().coordinators.into_iter();
        coordinators.map(move |dst| Envelope { src, dst, msg: msg.clone() })
    }

    /// Returns the operator's requests that a replica leave its chain, and that it join again.
    fn leave_requests(&self) -> impl Iterator<Item = Envelope<Message>> {
        let (src, leaver) = (Id::from(OUTSIDE), self.leaver.map(Id::from));
        let requests =
            move |dst| [Message::Leave, Message::Join].map(|msg| Envelope { src, dst, msg });
        leaver.into_iter().flat_map(requests)
    }

    /// Sets the initial contents of the stores.
    pub fn stored(mut self, stored: Stored) -> Self {
        self.stored = stored;
        self
    }

    /// Adds reachability goals, each of which some execution must reach.
    pub fn reached(mut self, reached: impl IntoIterator<Item = Reached>) -> Self {
        self.reached.extend(reached);
        self
    }

    /// Returns the total number of replicas, including those that are yet to join.
    pub(super) fn all_replicas(&self) -> usize {
        self.replicas + self.joiners
    }

    /// Returns the coordinators, standbys included.
    pub(super) fn all_coordinators(&self) -> Vec<Id> {
        let first = self.all_replicas() + 2 * self.clients.len();
        (first..first + self.coordinators).map(Id::from).collect()
    }

    /// Returns the chain's first view: the one that its members start with.
    pub(super) fn view(&self) -> View {
        if let Some(plan) = self.plan() {
            return self.planned_view(plan.known_to_members);
        }
        let mut view = View::new(FIRST_EPOCH, (0..self.replicas).map(Id::from).collect())
            .decided_by(self.all_coordinators());
        view.learner = self.taught.then(|| (Id::from(self.replicas), FIRST_EPOCH));
        view
    }

    /// Groups the actors by node, if nodes crash as a whole.
    pub(super) fn processes(&self) -> Vec<Vec<Id>> {
        if self.mortal != CrashTargets::Whole {
            return Vec::new();
        }
        let (replicas, clients) = (self.all_replicas(), self.clients.len());
        let kinds =
            [(0, replicas), (replicas, clients), (replicas + 2 * clients, self.coordinators)];
        let count = kinds.iter().map(|(_, count)| *count).max().unwrap_or(0);
        let node = |number: usize| {
            let of_each = kinds.iter().filter(|(_, count)| number < *count);
            of_each.map(|(first, _)| Id::from(first + number)).collect()
        };
        (0..count).map(node).collect()
    }

    pub(super) fn mortal(&self) -> Vec<Id> {
        let gateways = self.all_replicas() + self.clients.len();
        let others = match self.mortal {
            CrashTargets::All => 0..gateways,
            CrashTargets::Replicas | CrashTargets::Members => 0..self.all_replicas(),
            CrashTargets::Replica(place) => place..place + 1,
            CrashTargets::Gateways => self.all_replicas()..gateways,
            CrashTargets::Coordinators | CrashTargets::Coordinator(_) => 0..0,
            CrashTargets::Whole => {
                return self.processes().iter().filter_map(|node| node.first().copied()).collect();
            }
        };
        let coordinators = match self.mortal {
            CrashTargets::All | CrashTargets::Members | CrashTargets::Coordinators => {
                0..self.coordinators
            }
            CrashTargets::Coordinator(place) => place..place + 1,
            CrashTargets::Replicas
            | CrashTargets::Replica(_)
            | CrashTargets::Gateways
            | CrashTargets::Whole => 0..0,
        };
        let first = gateways + self.clients.len();
        others.chain(coordinators.map(|place| first + place)).map(Id::from).collect()
    }
}
