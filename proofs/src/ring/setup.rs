//! Configurations of a ring, as values: nodes, gateways, scripts, and what decides views.

mod actors;
mod display;
mod encoding;

use super::reached::Reached;
use super::world::{EPOCH, PLENTY};
use crate::checker::schedule::OUTSIDE;
use crate::history::History;
use chainring_model::coordinator::{self, View as _};
use chainring_model::kv::{Key as ClientKey, Op, OpId, Value};
use chainring_model::ring::msg::{Accept, Belong, Copies};
use chainring_model::ring::place::position;
use chainring_model::ring::{Ballot, Content, Copied, Floors, Msg, Register, Report, Ring, View};
use stateright::actor::{Envelope, Id};
use std::collections::BTreeMap;

/// A key that lies before `x` on the circle, with nothing between them.
const KEY_BEFORE: &str = "x0";

/// A key that lies before that one.
const KEY_FIRST: &str = "a0";

/// How many keys are more than a node reads from its store at a time.
const CROWD: usize = 40;

/// What one client does, in order, and through which gateway.
#[derive(Clone, Debug)]
pub struct Client {
    /// The gateway's number; clients that share one have lanes of their own.
    pub gateway: usize,
    /// What it does.
    pub ops: Vec<(ClientKey, Op)>,
    /// Whether its reads are listings.
    pub lists: bool,
}

/// A system to check: nodes `0..n`, then the gateways, then the clients, then, where views change,
/// what decides them: an oracle, which follows a plan, or coordinators, which are told which nodes
/// come and go.
#[derive(Clone, Debug)]
pub struct Setup {
    /// How many nodes.
    pub nodes: usize,
    /// Which of them are in the ring at the beginning.
    pub ring: Vec<usize>,
    /// The views that may be decided, as rings, old and new.
    pub plan: Vec<(Vec<usize>, Vec<usize>)>,
    /// How many coordinators decide views, instead of an oracle.
    pub coordinators: usize,
    /// How many view changes they decide, at the most.
    /// With a plan: in which of its views clients list keys; 0 is the view before them.
    pub views: u64,
    /// Which nodes are said to be gone, at any time: each a report that comes when it comes.
    pub gone: Vec<Vec<usize>>,
    /// Which node is told to leave, at any time.
    pub leaver: Option<usize>,
    /// Whether it is also told to stay, or to come back, at any time. Both orders may come again
    /// and again.
    pub stays: bool,
    /// Whether an operator gives up nodes that are gone in the first view, at any time.
    pub reform: bool,
    /// Which coordinators' files say that those are given up without which there is no majority:
    /// after any time.
    pub gives_up: Vec<usize>,
    /// The clients.
    pub clients: Vec<Client>,
    /// How many operations a register remembers.
    pub recent: usize,
    /// How many attempts a gateway makes of an operation.
    pub attempts: u32,
    /// The last round of ballots, where rounds are bounded. No gateway begins a ballot beyond it:
    /// what would make a gateway do so does not reach the gateway.
    pub rounds: Option<u64>,
    /// How many crashes, each with a recovery, in all. With `u8::MAX` no bound applies to timers
    /// either, and every disk is slow: such a system is for random walks.
    pub crashes: u8,
    /// Which actors may crash.
    pub mortal: Mortal,
    /// Whether their disks take their time, so that a crash takes back what was saved last.
    /// With [`Mortal::All`] or [`Mortal::Whole`] all disks do, for the whole run.
    pub syncs: bool,
    /// The key that it is all about. It decides between whose tokens that is.
    pub key: &'static str,
    /// How many replicas it has, where there are so many members.
    pub replicas: u8,
    /// How many spans a newcomer fetches at a time, where it has more than that.
    pub fetching: Option<usize>,
    /// Whether newcomers get one register at a time; the ring's nodes hold another key then, which
    /// comes before the one that it is all about, or [after it](Setup::first_of_parts).
    pub parts: bool,
    /// What they hold of that other key, if it is no value; see [`Setup::behind`].
    pub before: Option<Planted>,
    /// Whether every node holds many other keys, all before that one; see [`Setup::crowded`].
    pub crowded: bool,
    /// What nodes hold of the key at the beginning.
    pub planted: Vec<(usize, Planted)>,
    /// The node whose floor of versions the purge of another key has raised.
    pub floored: Option<usize>,
    /// Whether tombstones are swept, at any moment.
    pub sweeps: bool,
    /// Where what was missed is made good: which nodes compare what they hold with others', at any
    /// moment, besides gateways that tell of what reads have shown.
    pub repairs: Option<Vec<usize>>,
    /// What is under way at the beginning: from one node, to another, and of which register.
    pub late: Option<(usize, usize, Planted)>,
    /// Whether gateways name riders, and forget them at any moment.
    pub riders: bool,
    /// Whether a deadline may pass at any moment.
    pub deadlines: bool,
    /// Whether messages are lost for good.
    pub lossy: bool,
    /// What must be reachable.
    pub reached: Vec<Reached>,
}

/// A register at the beginning: `epoch` and `n` of its ballot, and the value, or a tombstone.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Planted {
    /// The epoch of its ballot.
    pub epoch: u64,
    /// The number of its ballot; also its version.
    pub n: u64,
    /// What it holds.
    pub value: Option<&'static str>,
    /// Whether the node has voted for it.
    pub voted: bool,
    /// The number of the highest ballot that the node has promised.
    pub promised: u64,
    /// What came of it.
    pub how: How,
}

/// How far a write has come that registers show at the beginning.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum How {
    /// It was chosen, whichever nodes hold it.
    Chosen,
    /// It counted up to its value from what was chosen, and its gateway is gone for good: whether
    /// it will ever be chosen is open.
    HalfDone,
    /// It was chosen, and its proposal is under way to a node that has missed it.
    Proposed,
    /// Its ballot is promised, and nothing is accepted.
    Promised,
}

/// Which actors may crash.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Mortal {
    /// Nodes and gateways.
    All,
    /// Nodes.
    Nodes,
    /// Gateways.
    Gateways,
    /// Nodes as a whole: the node, the gateway and the coordinator of one number at once.
    Whole,
}

impl Client {
    /// A client that works on key `x`.
    pub fn new(gateway: usize, ops: impl IntoIterator<Item = Op>) -> Self {
        let ops = ops.into_iter().map(|op| (ClientKey::from("x"), op)).collect();
        Client { gateway, ops, lists: false }
    }

    /// The same, where each read is a listing of all keys, asked of every node at once, in one
    /// view: see the field `views` of a [`Setup`].
    pub fn listing(self) -> Self {
        Client { lists: true, ..self }
    }
}

impl Planted {
    /// A value that was chosen in the first epoch.
    pub fn value(n: u64, value: &'static str) -> Self {
        let (voted, how) = (true, How::Chosen);
        Planted { epoch: EPOCH, n, value: Some(value), voted, promised: n, how }
    }

    /// What a gateway that is gone counted up to in the first epoch, in a ballot of this number.
    pub fn half_done(n: u64, value: &'static str) -> Self {
        Planted { how: How::HalfDone, ..Planted::value(n, value) }
    }

    /// A value that was chosen in the first epoch, and is still being proposed.
    pub fn proposed(n: u64, value: &'static str) -> Self {
        Planted { how: How::Proposed, ..Planted::value(n, value) }
    }

    /// The node has it from another one, and has not voted for it.
    pub fn copied(self) -> Self {
        Planted { voted: false, ..self }
    }

    /// The node has promised a later ballot, too.
    pub fn promising(self, promised: u64) -> Self {
        Planted { promised, ..self }
    }

    /// No more than the promise of a ballot of this number.
    pub fn promise(n: u64) -> Self {
        Planted { how: How::Promised, ..Planted::tombstone(n) }
    }

    /// A tombstone that was chosen in the first epoch.
    pub fn tombstone(n: u64) -> Self {
        Planted { value: None, ..Planted::value(n, "") }
    }

    /// The gateways of its ballots are ones that no model has, and come before all others. What is
    /// half done builds upon the version `chosen`.
    fn register(self, chosen: u64) -> Register {
        let Planted { epoch, n, value, voted, promised, how } = self;
        let ballot = Ballot { epoch, n, gateway: Id::from(0), incarnation: 1 };
        let promised = Ballot { n: promised, ..ballot };
        let value = value.map(Value::from);
        let version = if how == How::HalfDone { chosen + 1 } else { n };
        let content = Content { version, value, recent: Vec::new() };
        match how {
            How::Promised => Register { promised, ..Register::missing(&Floors::default()) },
            How::Chosen | How::HalfDone | How::Proposed => {
                Register { promised, accepted: ballot, voted, content }
            }
        }
    }
}

impl Setup {
    /// Three nodes in a stable view, and nothing that goes wrong.
    pub fn new(clients: impl IntoIterator<Item = Client>) -> Self {
        Setup {
            nodes: 3,
            ring: vec![0, 1, 2],
            plan: Vec::new(),
            coordinators: 0,
            views: 0,
            gone: Vec::new(),
            leaver: None,
            stays: false,
            reform: false,
            gives_up: Vec::new(),
            clients: clients.into_iter().collect(),
            recent: PLENTY,
            attempts: 2,
            rounds: None,
            crashes: 0,
            mortal: Mortal::All,
            syncs: false,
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
        }
    }

    /// With so many attempts of each operation.
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = attempts;
        self
    }

    /// With ballots up to this round.
    pub fn rounds(mut self, rounds: u64) -> Self {
        self.rounds = Some(rounds);
        self
    }

    /// With registers that remember so many operations.
    pub fn recent(mut self, recent: usize) -> Self {
        self.recent = recent;
        self
    }

    /// With so many crashes of these actors.
    pub fn crashes(mut self, crashes: u8, mortal: Mortal) -> Self {
        (self.crashes, self.mortal) = (crashes, mortal);
        self
    }

    /// Where the disks of those that may crash take their time.
    pub fn syncs(mut self) -> Self {
        self.syncs = true;
        self
    }

    /// With this at these nodes.
    pub fn planted(mut self, nodes: impl IntoIterator<Item = usize>, planted: Planted) -> Self {
        self.planted.extend(nodes.into_iter().map(|node| (node, planted)));
        self
    }

    /// About this key, of so many replicas, where newcomers fetch so many spans at a time.
    pub fn spans(mut self, key: &'static str, replicas: u8, fetching: usize) -> Self {
        (self.key, self.replicas, self.fetching) = (key, replicas, Some(fetching));
        for (of, _) in self.clients.iter_mut().flat_map(|client| &mut client.ops) {
            *of = ClientKey::from(key);
        }
        self
    }

    /// With two keys, where a newcomer gets one register at a time.
    pub fn parts(mut self) -> Self {
        self.parts = true;
        self
    }

    /// The same, where the key that it is all about comes first: a node that lacks it tells so, and
    /// still has the other one to give.
    pub fn first_of_parts(mut self) -> Self {
        self.key = KEY_FIRST;
        self.parts()
    }

    /// With this tombstone before the key that it is all about, at each node of the ring. A node
    /// shows one tombstone at a time.
    pub fn behind(mut self, tombstone: Planted) -> Self {
        self.before = Some(tombstone);
        self.parts()
    }

    /// Whether the key that it is all about comes before the other one.
    fn comes_first(&self) -> bool {
        self.key == KEY_FIRST
    }

    /// With more keys beside it than a node reads from its store at a time. All nodes hold them,
    /// the newcomers, too. The last thing that each client does is about the last of them.
    pub fn crowded(mut self) -> Self {
        self.crowded = true;
        if let Some(last) = self.crowd().pop() {
            for (key, _) in self.clients.iter_mut().filter_map(|client| client.ops.last_mut()) {
                *key = last.clone();
            }
        }
        self
    }

    /// These keys, in the order in which they lie on the circle.
    fn crowd(&self) -> Vec<ClientKey> {
        let count = if self.crowded { CROWD } else { 0 };
        let names = (0_u32..).map(|name| ClientKey::from(name.to_string().as_str()));
        let before = names.filter(|key| position(key) < position(self.key.as_bytes()));
        let mut crowd: Vec<_> = before.take(count).collect();
        crowd.sort_by_key(|key| position(key));
        crowd
    }

    /// With riders, so that a write can take one round.
    pub fn riders(mut self) -> Self {
        self.riders = true;
        self
    }

    /// With tombstones swept.
    pub fn sweeps(mut self) -> Self {
        self.sweeps = true;
        self
    }

    /// With what was missed made good: by these nodes, which compare, and by gateways that read.
    pub fn repairs(mut self, nodes: impl IntoIterator<Item = usize>) -> Self {
        self.repairs = Some(nodes.into_iter().collect());
        self
    }

    /// With copies of this that are under way from one node to another, or with its proposal.
    pub fn late(mut self, from: usize, to: usize, planted: Planted) -> Self {
        self.late = Some((from, to, planted));
        self
    }

    /// With these views to be decided at any moment, each a pair of rings, and as many nodes as
    /// they name.
    pub fn plan(mut self, plan: &[(&[usize], &[usize])]) -> Self {
        self.plan = plan.iter().map(|(old, new)| (old.to_vec(), new.to_vec())).collect();
        let most = self.plan.iter().flat_map(|(old, new)| old.iter().chain(new)).max();
        self.nodes = self.nodes.max(most.map_or(0, |most| most + 1));
        self
    }

    /// With two nodes rather than three: both are every quorum, and there are fewer messages.
    pub fn of_two(self) -> Self {
        Setup { nodes: 2, ring: vec![0, 1], ..self }
    }

    /// With so many nodes, of which those beyond the ring would like to join.
    pub fn nodes(mut self, nodes: usize) -> Self {
        self.nodes = nodes;
        self
    }

    /// With so many coordinators, and at most so many view changes.
    pub fn views(mut self, coordinators: usize, views: u64) -> Self {
        (self.coordinators, self.views) = (coordinators, views);
        self
    }

    /// Where these are said to be gone, rightly or wrongly, at any time; once more each time this
    /// is called.
    pub fn gone(mut self, gone: impl IntoIterator<Item = usize>) -> Self {
        self.gone.push(gone.into_iter().collect());
        self
    }

    /// Where this one leaves, at any time.
    pub fn leaves(mut self, leaver: usize) -> Self {
        self.leaver = Some(leaver);
        self
    }

    /// Where it is also told to stay, or to come back, at any time.
    pub fn stays(mut self) -> Self {
        self.stays = true;
        self
    }

    /// Where an operator gives up nodes that are gone, at any time.
    pub fn reform(mut self) -> Self {
        self.reform = true;
        self
    }

    /// Where these coordinators would give up nodes that are gone, at any time.
    pub fn gives_up(mut self, coordinators: impl IntoIterator<Item = usize>) -> Self {
        self.gives_up = coordinators.into_iter().collect();
        self
    }

    /// With these reachable, too.
    pub fn reached(mut self, reached: impl IntoIterator<Item = Reached>) -> Self {
        self.reached.extend(reached);
        self
    }

    /// Whether its clients send batches.
    pub(super) fn has_batches(&self) -> bool {
        self.clients.iter().flat_map(|client| &client.ops).any(|(_, op)| op.batch().is_some())
    }

    /// Whether nothing bounds this system.
    pub(crate) fn is_unbounded(&self) -> bool {
        self.decoded().is_walk
    }

    fn gateways(&self) -> usize {
        self.clients.iter().map(|client| client.gateway + 1).max().unwrap_or(0)
    }

    /// One token for each member: in small rings of three replicas every member holds everything.
    pub(super) fn ring(&self, members: &[usize]) -> Ring {
        Ring::with(members.iter().copied().map(Id::from), 1, self.replicas)
    }

    /// What decides views: the oracle or the coordinators.
    pub(super) fn deciders(&self) -> Vec<Id> {
        let first = self.nodes + self.gateways() + self.clients.len();
        let count = if self.plan.is_empty() { self.coordinators } else { 1 };
        (first..first + count).map(Id::from).collect()
    }

    /// The first view.
    pub(super) fn view(&self) -> View {
        let mut deciders = self.deciders();
        deciders.truncate(deciders.len() - usize::from(self.decoded().has_standby));
        View::stable(EPOCH, self.ring(&self.ring)).decided_by(deciders)
    }

    /// The view in which clients list keys.
    fn listed_view(&self) -> View {
        let number = self.decoded().listed_view;
        match self.plan.iter().take(number as usize).next_back() {
            Some((old, new)) => View::joint(EPOCH + number, self.ring(old), self.ring(new)),
            None => self.view(),
        }
    }

    /// What is said from outside, and comes at any time: which nodes are gone, are to leave or to
    /// stay, are given up.
    pub(super) fn in_flight(&self) -> Vec<Envelope<Msg>> {
        let mut said = Vec::new();
        // No actors of the model: a watcher of the members, and an operator.
        let outside = |number: usize| Id::from(OUTSIDE + number);
        for dst in self.deciders() {
            let mut report = |src, report| {
                let msg = Msg::Views(coordinator::Msg::Report(report));
                said.push(Envelope { src, dst, msg });
            };
            for (number, gone) in self.gone.iter().enumerate() {
                let gone = gone.iter().copied().map(Id::from).collect();
                report(outside(number), Report::Members { gone });
            }
            if self.reform {
                let lost = self.gone.iter().flatten().copied().map(Id::from).collect();
                let epoch = EPOCH + u64::from(self.decoded().removes_during_move);
                report(outside(self.gone.len()), Report::Reform { epoch, lost });
            }
            for number in (0..4).filter(|_| self.decoded().has_standby) {
                let mut wanted = self.deciders();
                wanted.remove(number);
                let epoch = EPOCH + number as u64;
                if let Some(request) = View::request(epoch, wanted.into_iter().collect()) {
                    report(outside(self.gone.len() + 2 + number), request);
                }
            }
        }
        if let Some(dst) = self.leaver.map(Id::from) {
            let src = outside(self.gone.len() + 1);
            let orders = if self.stays { vec![false, true] } else { vec![false] };
            let belong = |wanted| Envelope { src, dst, msg: Msg::Belong(Belong { wanted }) };
            said.extend(orders.into_iter().map(belong));
        }
        said.extend(self.late.map(|(src, dst, planted)| {
            let (src, dst) = (Id::from(src), Id::from(dst));
            Envelope { src, dst, msg: self.said_late(planted) }
        }));
        said
    }

    /// What tells a node of a register: copies of it, or its proposal.
    fn said_late(&self, planted: Planted) -> Msg {
        let Register { accepted, voted, content, .. } = self.register(planted);
        let key = self.key.into();
        match planted.how {
            How::Proposed => {
                let id = of_gone(planted);
                Msg::Accept(Accept { id, key, ballot: accepted, content, rider: None })
            }
            How::Chosen | How::HalfDone | How::Promised => {
                let rows = vec![Copied { key, accepted, voted, content }];
                Msg::Copies(Copies { epoch: EPOCH, rows, rest: Vec::new(), then: None })
            }
        }
    }

    /// The actors of each node, where nodes crash as a whole.
    pub(super) fn processes(&self) -> Vec<Vec<Id>> {
        if self.mortal != Mortal::Whole {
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

    pub(super) fn mortal(&self) -> Vec<Id> {
        let gateways = self.nodes + self.gateways();
        let range = match self.mortal {
            Mortal::All => 0..gateways,
            Mortal::Nodes => 0..self.nodes,
            Mortal::Gateways => self.nodes..gateways,
            Mortal::Whole => {
                return self.processes().iter().filter_map(|node| node.first().copied()).collect();
            }
        };
        range.map(Id::from).collect()
    }

    /// The nodes that are replicas of the key at the beginning.
    pub(super) fn replicas_of_key(&self) -> Vec<usize> {
        let replicas = self.ring(&self.ring).replicas(position(self.key.as_bytes()));
        replicas.into_iter().map(usize::from).collect()
    }

    /// The registers that replicas of the key have at the beginning.
    fn held(&self) -> impl Iterator<Item = Planted> {
        let replicas = self.replicas_of_key();
        let held = self.planted.iter().filter(move |(node, _)| replicas.contains(node));
        held.map(|(_, planted)| *planted)
    }

    /// The newest of them that was chosen.
    fn chosen(&self) -> Option<Planted> {
        let chosen = self.held().filter(|planted| planted.how == How::Chosen);
        chosen.max_by_key(|planted| (planted.epoch, planted.n))
    }

    /// A register as its node holds it.
    fn register(&self, planted: Planted) -> Register {
        planted.register(self.chosen().map_or(0, |chosen| chosen.n))
    }

    /// What clients would have seen of the planted registers, and what others have begun and will
    /// never end.
    pub(super) fn history(&self) -> History {
        let newest = self.chosen().and_then(|planted| planted.value);
        let history = History::default();
        let history = if self.has_batches() { history.of_one_object() } else { history };
        let history = newest.map_or(history.clone(), |value| history.holding(self.key, value));
        let last = self.crowd().pop();
        let history = last.map_or(history.clone(), |last| history.holding(last, "0"));
        let number =
            |value: Option<&str>| value.map_or(0, |value| value.parse().expect("a number"));
        let half_done = self.held().filter(|planted| planted.how == How::HalfDone);
        let half_done: BTreeMap<_, _> = half_done.map(|planted| (planted.n, planted)).collect();
        half_done.into_values().fold(history, |history, planted| {
            let id = of_gone(planted);
            let op = Op::Increment(number(planted.value) - number(newest));
            let called = history.call(id.gateway, id, &self.key.into(), &op);
            called.begin(id).expect("it is called")
        })
    }
}

/// The operation of a write whose gateway is gone.
fn of_gone(planted: Planted) -> OpId {
    OpId { gateway: Id::from(OUTSIDE + planted.n as usize), incarnation: 1, lane: 0, seq: 1 }
}
