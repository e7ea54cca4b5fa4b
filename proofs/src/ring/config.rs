//! The configuration of a ring model: nodes, gateways, clients and view changes.

mod actors;
mod ballots;
mod batches;
mod display;

use super::machine::stored;
use super::reached::Reached;
use super::traffic::Traffic;
use super::world::{DEFAULT_RECENT, EPOCH};
use crate::checker::reduce::Pruning;
use crate::checker::schedule::OUTSIDE;
use crate::history::History;
use chainring_commands::internal::cold;
use chainring_model::coordinator::{self, View as _};
use chainring_model::kv::{Key as ClientKey, Op, OpId, Value};
use chainring_model::ring::msg::{Accept, Belong, Copies};
use chainring_model::ring::place::position;
use chainring_model::ring::{
    Ballot, Content, Copied, Floors, Message, Register, Report, Ring, View,
};
use stateright::actor::{Envelope, Id};

// Aliases kept for backward compatibility.
pub use self::{CrashTargets as Mortal, InitialRegister as Planted, WriteProgress as How};

/// A key that immediately precedes `x` on the hash ring.
const KEY_BEFORE: &str = "x0";

/// A key that precedes [`KEY_BEFORE`] on the hash ring.
pub(crate) const KEY_FIRST: &str = "a0";

/// A number of keys that exceeds what a node reads from its store in one scan.
const CROWD: usize = 40;

/// A client's operations and its gateway.
#[derive(Clone, Debug, PartialEq)]
pub struct Client {
    /// The gateway's index. Clients that share a gateway use separate request slots.
    pub gateway: usize,
    /// The client's operations, in order.
    pub ops: Vec<(ClientKey, Op)>,
    /// Whether each read is a listing of keys.
    pub lists: bool,
}

/// The configuration of a ring model. Actor ids go to the nodes first, then to the gateways, then
/// to the clients, and last to any actors that decide views. Views are decided either by an oracle
/// that follows a fixed list, or by coordinators that react to reports.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The number of nodes.
    pub nodes: usize,
    /// The nodes in the initial ring.
    pub ring: Vec<usize>,
    /// The views that the oracle (a scripted stand-in for the coordinators) may decide, each as an
    /// old and a new ring.
    pub plan: Vec<(Vec<usize>, Vec<usize>)>,
    /// The number of coordinators. They decide the views if there is no scripted `plan`.
    pub coordinators: usize,
    /// Whether the last coordinator starts as a standby. If so, an operator asks to replace one
    /// coordinator in each of the first four epochs of a walk, or the first one in any epoch of a
    /// bounded model.
    pub has_standby: bool,
    /// The maximum number of view changes by coordinators.
    pub views: u64,
    /// The view in which clients list keys: 0 for the initial one, or `n` for the `n`th of `plan`.
    pub listed_view: u64,
    /// Failure reports that may arrive at any time, each a set of nodes.
    pub gone: Vec<Vec<usize>>,
    /// The node that an operator tells to leave, at any time.
    pub leaver: Option<usize>,
    /// Whether `leaver` is also told to stay or rejoin. Both requests may arrive at any time,
    /// repeatedly.
    pub stays: bool,
    /// Whether an operator force-removes the nodes in `gone`, at any time in the first view.
    pub reform: bool,
    /// Whether that happens in the second view instead, after a joining replica has fetched data.
    pub removes_during_move: bool,
    /// The coordinators configured to force-remove failed nodes that block a quorum, after any
    /// delay.
    pub gives_up: Vec<usize>,
    /// The clients.
    pub clients: Vec<Client>,
    /// The number of recent operations that a register records, to deduplicate retries.
    pub recent: usize,
    /// The maximum number of attempts per operation.
    pub attempts: u32,
    /// The highest ballot round, if bounded. Steps that would start a higher one are excluded.
    pub rounds: Option<u64>,
    /// The total number of crashes, each followed by a recovery.
    pub crashes: u8,
    /// Whether the system is one for random walks, which bound neither crashes nor timers.
    pub is_unbounded: bool,
    /// The actors that may crash.
    pub mortal: CrashTargets,
    /// Whether actors that may crash have slow disks, so that a crash loses unsynced writes.
    pub syncs: bool,
    /// Whether the syncs of every actor may be delayed, throughout the execution.
    pub all_disks_slow: bool,
    /// The main key of the model. Its hash decides which token range is exercised.
    pub key: &'static str,
    /// The replication factor, if the ring has enough members.
    pub replicas: u8,
    /// The maximum number of token ranges that a joining replica fetches at a time.
    pub fetching: Option<usize>,
    /// Whether joining replicas fetch one register at a time. The ring then holds a second key,
    /// before the main key or [after it](Config::first_of_parts).
    pub parts: bool,
    /// The initial register of the extra key that `parts` adds, or `None` for a default value; see
    /// [`Config::behind`].
    pub before: Option<InitialRegister>,
    /// Whether every node holds many other keys before the main key; see [`Config::crowded`].
    pub crowded: bool,
    /// The initial registers of the main key, by node.
    pub planted: Vec<(usize, InitialRegister)>,
    /// The node that has already purged another key, so that its missing registers start at a
    /// higher version.
    pub floored: Option<usize>,
    /// Whether nodes may start purging a tombstone, at any moment.
    pub sweeps: bool,
    /// If set, enables read repair, and lists the nodes that may also compare registers with others
    /// at any moment.
    pub repairs: Option<Vec<usize>>,
    /// A delayed message that is in flight at the start: its sender, its receiver, and the register
    /// that it carries.
    pub late: Option<(usize, usize, InitialRegister)>,
    /// Whether gateways piggyback the next `Prepare` on an `Accept`. They may forget the prepared
    /// ballot at any moment.
    pub riders: bool,
    /// Whether an operation may time out at any moment.
    pub deadlines: bool,
    /// Whether the network may drop messages permanently.
    pub lossy: bool,
    /// The reachability goals, each of which some execution must reach.
    pub reached: Vec<Reached>,
    /// Whether messages between a client and its gateway may be delayed.
    pub slow_clients: bool,
    /// Whether clients send groups.
    pub(crate) traffic: Traffic,
    /// Whether the features without a field of their own are on.
    pub all_features: bool,
    /// The state-space reductions of a search with atomic steps.
    pub pruning: Pruning,
}

/// The initial state of a register on one node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct InitialRegister {
    /// The epoch of the accepted ballot.
    pub epoch: u64,
    /// The number of the accepted ballot, which is also the version.
    pub n: u64,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'static str>,
    /// Whether the node voted for the value, rather than copying it.
    pub voted: bool,
    /// The number of the highest ballot that the node has promised.
    pub promised: u64,
    /// How far the write that produced this register has progressed.
    pub how: WriteProgress,
}

/// The progress of the write in an initial register.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum WriteProgress {
    /// The write counts as chosen, regardless of which nodes hold it.
    Chosen,
    /// The write increments the chosen value, and its gateway has died. It may or may not become
    /// chosen.
    HalfDone,
    /// The write was chosen, and its `Accept` is in flight to a node that missed it.
    Proposed,
    /// The ballot is promised, and nothing is accepted.
    Promised,
}

/// The actors that may crash.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CrashTargets {
    /// Nodes and gateways.
    All,
    /// Nodes.
    Nodes,
    /// Gateways.
    Gateways,
    /// Whole nodes: the replica, gateway and coordinator with the same index crash together.
    Whole,
}

impl Client {
    /// Creates a client that works on key `x`.
    pub fn new(gateway: usize, ops: impl IntoIterator<Item = Op>) -> Self {
        let ops = ops.into_iter().map(|op| (ClientKey::from("x"), op)).collect();
        Client { gateway, ops, lists: false }
    }

    /// Turns each read into a listing of all keys, sent to every node at once. The field `views` of
    /// a [`Setup`](super::Setup) selects the view in which the keys are listed.
    pub fn listing(self) -> Self {
        Client { lists: true, ..self }
    }
}

impl InitialRegister {
    /// Creates a register with a value chosen in the first epoch.
    pub fn value(n: u64, value: &'static str) -> Self {
        let (voted, how) = (true, WriteProgress::Chosen);
        InitialRegister { epoch: EPOCH, n, value: Some(value), voted, promised: n, how }
    }

    /// Creates a register with a dead gateway's unfinished increment, at ballot `n` of the first
    /// epoch.
    pub fn half_done(n: u64, value: &'static str) -> Self {
        InitialRegister { how: WriteProgress::HalfDone, ..InitialRegister::value(n, value) }
    }

    /// Creates a register with a chosen value whose `Accept` is still in flight.
    pub fn proposed(n: u64, value: &'static str) -> Self {
        InitialRegister { how: WriteProgress::Proposed, ..InitialRegister::value(n, value) }
    }

    /// Marks the register as copied from another node, not voted for.
    pub fn copied(self) -> Self {
        InitialRegister { voted: false, ..self }
    }

    /// Adds a promise of a later ballot.
    pub fn promising(self, promised: u64) -> Self {
        InitialRegister { promised, ..self }
    }

    /// Creates a register that has only promised ballot `n`.
    pub fn promise(n: u64) -> Self {
        InitialRegister { how: WriteProgress::Promised, ..InitialRegister::tombstone(n) }
    }

    /// Creates a register with a tombstone chosen in the first epoch.
    pub fn tombstone(n: u64) -> Self {
        InitialRegister { value: None, ..InitialRegister::value(n, "") }
    }

    /// Builds the register. Its ballots name a gateway id that sorts before all real ones. A
    /// half-done write builds on version `chosen`.
    fn register(self, chosen: u64) -> Register {
        let InitialRegister { epoch, n, value, voted, promised, how } = self;
        let ballot = Ballot { epoch, n, gateway: Id::from(0), incarnation: 1 };
        let promised = Ballot { n: promised, ..ballot };
        let value = value.map(Value::from);
        let version = if how == WriteProgress::HalfDone { chosen + 1 } else { n };
        let content = Content { version, value, recent: Vec::new() };
        match how {
            WriteProgress::Promised => {
                Register { promised, ..Register::missing(&Floors::default()) }
            }
            WriteProgress::Chosen | WriteProgress::HalfDone | WriteProgress::Proposed => {
                Register { promised, accepted: ballot, voted, content }
            }
        }
    }
}

impl Config {
    /// Creates a ring of three nodes in a stable view, with groups and without faults.
    pub fn new(clients: impl IntoIterator<Item = Client>) -> Self {
        Config {
            nodes: 3,
            ring: vec![0, 1, 2],
            plan: Vec::new(),
            coordinators: 0,
            has_standby: false,
            views: 0,
            listed_view: 0,
            gone: Vec::new(),
            leaver: None,
            stays: false,
            reform: false,
            removes_during_move: false,
            gives_up: Vec::new(),
            clients: clients.into_iter().collect(),
            recent: DEFAULT_RECENT,
            attempts: 2,
            rounds: None,
            crashes: 0,
            mortal: CrashTargets::All,
            is_unbounded: false,
            syncs: false,
            all_disks_slow: false,
            key: "x",
            replicas: 3,
            fetching: None,
            parts: false,
            before: None,
            crowded: false,
            planted: Vec::new(),
            floored: None,
            sweeps: false,
            repairs: None,
            late: None,
            riders: false,
            deadlines: false,
            lossy: false,
            reached: vec![Reached::AllReturned],
            slow_clients: false,
            traffic: Traffic::Grouped,
            all_features: false,
            pruning: Pruning::On,
        }
    }

    /// Sets the maximum number of attempts per operation.
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = attempts;
        self
    }

    /// Sets the highest ballot round.
    pub fn rounds(mut self, rounds: u64) -> Self {
        self.rounds = Some(rounds);
        self
    }

    /// Sets the number of recent operations that a register records, to deduplicate retries.
    pub fn recent(mut self, recent: usize) -> Self {
        self.recent = recent;
        self
    }

    /// Sets the number of crashes and the actors that may crash.
    pub fn crashes(mut self, crashes: u8, mortal: CrashTargets) -> Self {
        self.crashes = crashes;
        self.mortal = mortal;
        self
    }

    /// Delays the disk syncs of the actors that may crash, so that a crash can lose writes.
    pub fn syncs(mut self) -> Self {
        self.syncs = true;
        self
    }

    /// Delays the disk syncs of all actors.
    pub fn slow_disks_everywhere(self) -> Self {
        Config { all_disks_slow: true, ..self.syncs() }
    }

    /// Switches groups and late refusals off.
    pub fn without_groups(self) -> Self {
        Config { traffic: Traffic::Single, ..self }
    }

    /// Sets the main key's initial register on these nodes.
    pub fn planted(
        mut self,
        nodes: impl IntoIterator<Item = usize>,
        planted: InitialRegister,
    ) -> Self {
        self.planted.extend(nodes.into_iter().map(|node| (node, planted)));
        self
    }

    /// Sets the main key, the replication factor, and the number of token ranges fetched at a time.
    pub fn spans(mut self, key: &'static str, replicas: u8, fetching: usize) -> Self {
        self.key = key;
        self.replicas = replicas;
        self.fetching = Some(fetching);
        for (of, _) in self.clients.iter_mut().flat_map(|client| &mut client.ops) {
            *of = ClientKey::from(key);
        }
        self
    }

    /// Adds a second key, and makes joining replicas fetch one register at a time.
    pub fn parts(mut self) -> Self {
        self.parts = true;
        self
    }

    /// Works like [`Config::parts`], but the main key is fetched first. A source node that lacks
    /// the main key then reveals its absence before the fetch is complete.
    pub fn first_of_parts(mut self) -> Self {
        self.key = KEY_FIRST;
        self.parts()
    }

    /// Gives every ring member a tombstone for a second key, which precedes the main key on the
    /// ring. A node then purges one tombstone at a time.
    pub fn behind(mut self, tombstone: InitialRegister) -> Self {
        self.before = Some(tombstone);
        self.parts()
    }

    /// Returns whether the main key precedes the second key.
    fn comes_first(&self) -> bool {
        self.key == KEY_FIRST
    }

    /// Gives every node, including joining ones, more keys than it reads in one scan. Each client's
    /// last operation targets the last of these keys.
    pub fn crowded(mut self) -> Self {
        self.crowded = true;
        if let Some(last) = self.crowd().pop() {
            for (key, _) in self.clients.iter_mut().filter_map(|client| client.ops.last_mut()) {
                *key = last.clone();
            }
        }
        self
    }

    /// Returns the extra keys of [`Config::crowded`], in ring order.
    fn crowd(&self) -> Vec<ClientKey> {
        let count = if self.crowded { CROWD } else { 0 };
        let names = (0_u32..).map(|name| ClientKey::from(name.to_string().as_str()));
        let before = names.filter(|key| position(key) < position(self.key.as_bytes()));
        let mut crowd: Vec<_> = before.take(count).collect();
        cold::sort_by_key(&mut crowd, |key| position(key));
        crowd
    }

    /// Enables piggybacked `Prepare` messages, so that a write can take one round trip.
    pub fn riders(mut self) -> Self {
        self.riders = true;
        self
    }

    /// Enables sweeping and purging tombstones.
    pub fn sweeps(mut self) -> Self {
        self.sweeps = true;
        self
    }

    /// Enables read repair, and lets these nodes compare their registers with others.
    pub fn repairs(mut self, nodes: impl IntoIterator<Item = usize>) -> Self {
        self.repairs = Some(nodes.into_iter().collect());
        self
    }

    /// Starts with a delayed `Copies` or `Accept` message that carries `planted` from node `from`
    /// to node `to`.
    pub fn late(mut self, from: usize, to: usize, planted: InitialRegister) -> Self {
        self.late = Some((from, to, planted));
        self
    }

    /// Lets an oracle (a scripted stand-in for the coordinators) decide these views at any moment,
    /// each an old and a new ring. Adds the nodes that the views name.
    pub fn plan(mut self, plan: &[(&[usize], &[usize])]) -> Self {
        self.plan = plan.iter().map(|(old, new)| (old.to_vec(), new.to_vec())).collect();
        let most = self.plan.iter().flat_map(|(old, new)| old.iter().chain(new)).max();
        self.nodes = self.nodes.max(most.map_or(0, |most| most + 1));
        self
    }

    /// Uses two nodes instead of three: every quorum is both of them, and there are fewer messages.
    pub fn of_two(self) -> Self {
        Config { nodes: 2, ring: vec![0, 1], ..self }
    }

    /// Sets the number of nodes. Those outside the ring ask to join.
    pub fn nodes(mut self, nodes: usize) -> Self {
        self.nodes = nodes;
        self
    }

    /// Sets the number of coordinators and the maximum number of view changes.
    pub fn views(mut self, coordinators: usize, views: u64) -> Self {
        self.coordinators = coordinators;
        self.views = views;
        self
    }

    /// Adds a standby to the coordinators.
    pub fn with_standby(self) -> Self {
        Config { coordinators: self.coordinators + 1, has_standby: true, ..self }
    }

    /// Lets clients list keys in the `n`th view of the plan.
    pub fn listing_in(self, n: u64) -> Self {
        Config { listed_view: n, ..self }
    }

    /// Adds a report, true or false, that these nodes have failed. It may arrive at any time.
    pub fn gone(mut self, gone: impl IntoIterator<Item = usize>) -> Self {
        self.gone.push(gone.into_iter().collect());
        self
    }

    /// Lets an operator tell this node to leave, at any time.
    pub fn leaves(mut self, leaver: usize) -> Self {
        self.leaver = Some(leaver);
        self
    }

    /// Lets an operator also tell the leaving node to stay or rejoin, at any time.
    pub fn stays(mut self) -> Self {
        self.stays = true;
        self
    }

    /// Lets an operator force-remove the nodes reported as failed, at any time.
    pub fn reform(mut self) -> Self {
        self.reform = true;
        self
    }

    /// Lets an operator force-remove them once a joining replica has fetched data.
    pub fn reform_during_move(self) -> Self {
        Config { removes_during_move: true, ..self.reform() }
    }

    /// Lets these coordinators force-remove failed nodes, at any time.
    pub fn gives_up(mut self, coordinators: impl IntoIterator<Item = usize>) -> Self {
        self.gives_up = coordinators.into_iter().collect();
        self
    }

    /// Adds reachability goals, each of which some execution must reach.
    pub fn reached(mut self, reached: impl IntoIterator<Item = Reached>) -> Self {
        self.reached.extend(reached);
        self
    }

    /// Makes this a system for random walks, in which these actors crash as often as a run allows.
    pub(super) fn unbounded(self, targets: CrashTargets) -> Self {
        let config = self.crashes(u8::MAX, targets);
        Config { is_unbounded: true, all_disks_slow: true, pruning: Pruning::Off, ..config }
    }

    pub(super) fn gateways(&self) -> usize {
        self.clients.iter().map(|client| client.gateway + 1).max().unwrap_or(0)
    }

    /// Builds a ring with one token per member. With up to three members and three replicas, each
    /// member holds every key.
    pub(super) fn ring(&self, members: &[usize]) -> Ring {
        Ring::with(members.iter().copied().map(Id::from), 1, self.replicas)
    }

    /// Returns the actors that decide views: the oracle or the coordinators.
    pub(super) fn deciders(&self) -> Vec<Id> {
        let first = self.nodes + self.gateways() + self.clients.len();
        let count = if self.plan.is_empty() { self.coordinators } else { 1 };
        (first..first + count).map(Id::from).collect()
    }

    /// Returns the initial view.
    pub(super) fn view(&self) -> View {
        let mut deciders = self.deciders();
        deciders.truncate(deciders.len() - usize::from(self.has_standby));
        View::stable(EPOCH, self.ring(&self.ring)).decided_by(deciders)
    }

    /// Returns the view in which clients list keys.
    fn listed_view(&self) -> View {
        let number = self.listed_view;
        match self.plan.iter().take(number as usize).next_back() {
            Some((old, new)) => View::joint(EPOCH + number, self.ring(old), self.ring(new)),
            None => self.view(),
        }
    }

    /// Returns the initial messages: failure reports, operator requests and a delayed register.
    pub(super) fn in_flight(&self) -> Vec<Envelope<Message>> {
        let mut said = Vec::new();
        // The failure detector and the operator are not actors of the model.
        let outside = |number: usize| Id::from(OUTSIDE + number);
        for dst in self.deciders() {
            let mut report = |src, report| {
                let msg = Message::Views(coordinator::Msg::Report(report));
                said.push(Envelope { src, dst, msg });
            };
            for (number, gone) in self.gone.iter().enumerate() {
                let gone = gone.iter().copied().map(Id::from).collect();
                report(outside(number), Report::Members { gone });
            }
            if self.reform {
                let lost = self.gone.iter().flatten().copied().map(Id::from).collect();
                let epoch = EPOCH + u64::from(self.removes_during_move);
                report(outside(self.gone.len()), Report::Reform { epoch, lost });
            }
            let is_asked = self.is_unbounded || dst == self.deciders()[0];
            let epochs = if self.is_unbounded { 4 } else { self.views as usize };
            for number in (0..epochs).filter(|_| self.has_standby && is_asked) {
                let mut wanted = self.deciders();
                wanted.remove(if self.is_unbounded { number } else { 0 });
                let epoch = EPOCH + number as u64;
                if let Some(request) = View::request(epoch, wanted.into_iter().collect()) {
                    report(outside(self.gone.len() + 2 + number), request);
                }
            }
        }
        if let Some(dst) = self.leaver.map(Id::from) {
            let src = outside(self.gone.len() + 1);
            let orders = if self.stays { vec![false, true] } else { vec![false] };
            let belong = |wanted| Envelope { src, dst, msg: Message::Belong(Belong { wanted }) };
            said.extend(orders.into_iter().map(belong));
        }
        said.extend(self.late.map(|(src, dst, planted)| {
            let (src, dst) = (Id::from(src), Id::from(dst));
            Envelope { src, dst, msg: self.late_message(planted) }
        }));
        said
    }

    /// Builds the `Copies` or `Accept` message that carries a delayed register.
    fn late_message(&self, planted: InitialRegister) -> Message {
        let Register { accepted, voted, content, .. } = self.register(planted);
        let key = self.key.into();
        match planted.how {
            WriteProgress::Proposed => {
                let id = orphan_op_id(planted);
                Message::Accept(Accept { id, key, ballot: accepted, content, rider: None })
            }
            WriteProgress::Chosen | WriteProgress::HalfDone | WriteProgress::Promised => {
                let rows = vec![Copied { key, accepted, voted, content }];
                Message::Copies(Copies { epoch: EPOCH, rows, rest: Vec::new(), then: None })
            }
        }
    }

    /// Groups the actors by node, if nodes crash as a whole.
    pub(super) fn processes(&self) -> Vec<Vec<Id>> {
        if self.mortal != CrashTargets::Whole {
            return Vec::new();
        }
        let gateways = self.gateways();
        let coordinators = if self.plan.is_empty() { self.coordinators } else { 0 };
        let first = self.nodes + gateways + self.clients.len();
        let kinds = [(0, self.nodes), (self.nodes, gateways), (first, coordinators)];
        let count = kinds.iter().map(|(_, count)| *count).max().unwrap_or(0);
        let node = |number: usize| {
            let of_each = kinds.iter().filter(|(_, count)| number < *count);
            of_each.map(|(first, _)| Id::from(first + number)).collect()
        };
        (0..count).map(node).collect()
    }

    pub(crate) fn mortal(&self) -> Vec<Id> {
        let gateways = self.nodes + self.gateways();
        let range = match self.mortal {
            CrashTargets::All => 0..gateways,
            CrashTargets::Nodes => 0..self.nodes,
            CrashTargets::Gateways => self.nodes..gateways,
            CrashTargets::Whole => {
                return self.processes().iter().filter_map(|node| node.first().copied()).collect();
            }
        };
        range.map(Id::from).collect()
    }

    /// Returns the nodes that are replicas of the key at the beginning.
    pub(super) fn replicas_of_key(&self) -> Vec<usize> {
        let replicas = self.ring(&self.ring).replicas(position(self.key.as_bytes()));
        replicas.into_iter().map(usize::from).collect()
    }

    /// Returns the initial registers on the main key's replicas.
    fn held(&self) -> impl Iterator<Item = InitialRegister> {
        let replicas = self.replicas_of_key();
        let held = self.planted.iter().filter(move |(node, _)| replicas.contains(node));
        held.map(|(_, planted)| *planted)
    }

    /// Returns the newest initial register that was chosen.
    fn chosen(&self) -> Option<InitialRegister> {
        let chosen = self.held().filter(|planted| planted.how == WriteProgress::Chosen);
        chosen.max_by_key(|planted| (planted.epoch, planted.n))
    }

    /// Converts an initial register to its stored form.
    fn register(&self, planted: InitialRegister) -> Register {
        let mut register = planted.register(self.chosen().map_or(0, |chosen| chosen.n));
        let Content { version, value, .. } = &mut register.content;
        if self.is_annotated() {
            *value = value.take().map(|value| stored(&self.key.into(), value, *version));
        }
        register
    }

    /// Returns the initial history: the chosen values, and half-done writes that never return.
    pub(super) fn history(&self) -> History {
        let newest = self.chosen().and_then(|planted| planted.value);
        let history = History::default();
        let history = if self.has_runs() { history.of_one_object() } else { history };
        let history = newest.map_or(history.clone(), |value| history.holding(self.key, value));
        let last = self.crowd().pop();
        let history = last.map_or(history.clone(), |last| history.holding(last, "0"));
        let number =
            |value: Option<&str>| value.map_or(0, |value| value.parse().expect("a number"));
        let half_done = self.held().filter(|planted| planted.how == WriteProgress::HalfDone);
        let half_done = cold::map(half_done.map(|planted| (planted.n, planted)));
        half_done.into_values().fold(history, |history, planted| {
            let id = orphan_op_id(planted);
            let op = Op::Increment(number(planted.value) - number(newest));
            let called = history.call(id.gateway, id, &self.key.into(), &op);
            called.begin(id).expect("it is called")
        })
    }
}

/// Returns an operation id for a write whose gateway has died.
fn orphan_op_id(planted: InitialRegister) -> OpId {
    OpId { gateway: Id::from(OUTSIDE + planted.n as usize), incarnation: 1, lane: 0, seq: 1 }
}
