//! Configurations of a chain, as values.

mod actors;
mod batches;
mod changes;
mod display;
mod encoding;
mod faults;
mod stores;

pub(super) use changes::Change;
pub(super) use faults::Fault;

use super::reached::Reached;
use super::world::FIRST_EPOCH;
use chainring_model::chain::msg::{Durable, Update};
use chainring_model::chain::{self, Entry, Msg, Reads, Term, View};
use chainring_model::coordinator::{self, Ballot};
use chainring_model::kv::{Key, Op, OpId};
use stateright::actor::{Envelope, Id};

/// What one client does, and which replica its gateway reads from (the tail where none is named).
#[derive(Clone, Debug)]
pub struct Client {
    /// The replica's place in the chain.
    pub nearest: Option<usize>,
    /// Which replica may answer its reads.
    pub reads: Reads,
    /// What it does in each of its gateway's lanes, in order; lanes go on side by side.
    pub lanes: Vec<Vec<(Key, Op)>>,
    /// Where its reads are listings: of how many keys at the most.
    pub lists: Option<u32>,
}

/// A system to check: replicas `0..n` in a chain, then a gateway for each client, then the clients,
/// then the coordinators.
#[derive(Clone, Debug)]
pub struct Setup {
    /// How many replicas are in the first view's chain.
    pub replicas: usize,
    /// How many more there are, which would like to join.
    pub joiners: usize,
    /// Whether the first view names the first of these as its learner, which has not begun.
    pub taught: bool,
    /// What the chain's stores hold at the start, and the first joiner's from an earlier time.
    pub stored: Stored,
    /// How many rows a part of a transfer has; as many as in production if none is given.
    pub parts: Option<usize>,
    /// How many entries, of keys of one letter, replicas retain for members that return.
    pub retained: usize,
    /// The clients, each behind a gateway of its own.
    pub clients: Vec<Client>,
    /// How many crashes, each with a recovery, in all. With `u8::MAX` no bound applies to timers
    /// either, and every disk is slow: such a system is for random walks.
    pub crashes: u8,
    /// Which actors may crash.
    pub mortal: Mortal,
    /// Whether an actor that crashes loses its store. Without crashes, the one [`Mortal::Replica`]
    /// starts with a faulty disk: it lacks a [`Stored::Value`], or differs in [`Stored::Values`].
    pub disks_lost: bool,
    /// Whether an update of an earlier epoch is under way at the start; see [`Setup::late`].
    pub late: bool,
    /// Whether messages are lost for good.
    pub lossy: bool,
    /// Whether a deadline may pass at any moment.
    pub deadlines: bool,
    /// Whether gateways begin with an older view, of the reversed chain.
    pub stale_gateways: bool,
    /// Whether gateways wait for one copy more than is to be kept: the files of their nodes differ
    /// from those of the others.
    pub wary_gateways: bool,
    /// How many coordinators decide views; without any, the first one stays.
    pub coordinators: usize,
    /// How many of them suspect members, each any member at any time.
    pub proposers: usize,
    /// The only member that the second coordinator suspects; see [`Setup::rival`].
    pub rival: Option<usize>,
    /// How many rounds of ballots an epoch has at the most; see [`Setup::rounds`].
    pub rounds: Option<u32>,
    /// How many view changes there are, at the most.
    pub views: u64,
    /// Whether a coordinator goes on suspecting, and begins another ballot, while a proposal of its
    /// own waits: so that several members are removed at once, and members are heard again in
    /// between.
    pub impatient: bool,
    /// Which members may be suspected; any, where none is named.
    pub suspects: Vec<usize>,
    /// How many more heartbeats than its first each start of a replica sends, at the most.
    pub heartbeats: u64,
    /// Whether heartbeats and grants arrive at once.
    pub swift_leases: bool,
    /// Whether clients and gateways hear from each other at any later time, rather than at once.
    pub slow_clients: bool,
    /// Whether replicas hear at any later time, rather than at once, that their disks have
    /// something.
    pub hears_late: bool,
    /// Whether the disks of coordinators take their time, as those of replicas do. Where no
    /// coordinator crashes by itself, the disks of all actors do, for the whole run.
    pub slow_council: bool,
    /// How many entries a window holds; as many as in production if none is given.
    pub window: Option<usize>,
    /// How many copies are to be kept.
    pub copies: usize,
    /// Whether the first coordinator keeps one, whatever the others do.
    pub lax: bool,
    /// Whether the last coordinator is behind; see [`Setup::behind`].
    pub behind: bool,
    /// Whether the second coordinator has voted already; see [`Setup::voted`].
    pub voted: bool,
    /// Whether the second coordinator has granted a later heartbeat; see [`Setup::granted`].
    pub granted: bool,
    /// Whether it has begun a ballot, too; see [`Setup::overtaken`].
    pub overtaken: bool,
    /// The members that an operator gives up at some time, in the first view. A number from 65,536
    /// on names no member, but one of the catalogue's plans for changing the coordinators.
    pub given_up: Vec<usize>,
    /// Whether an operator says, at any time, that the only member is lost, and that the chain
    /// begins anew from the joiner.
    pub anew: bool,
    /// Whether replicas report neighbours that they hear nothing from, and tails their learners.
    pub complaints: bool,
    /// Whether no update ever arrives that the first two replicas send each other, nor any answer
    /// to one.
    pub cut: bool,
    /// Whether runs may end early, so that *no dead end* is not claimed: a crash can use up the
    /// ballots and heartbeats that the model has.
    pub ends_early: bool,
    /// Whether a run has finished only when a joiner has become a member.
    pub grows: bool,
    /// What must be reachable.
    pub reached: Vec<Reached>,
    /// Where it is asked whether all ends: what may stay away.
    pub absent: Absent,
}

/// What stores hold at the start of a model.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Stored {
    /// Nothing.
    #[default]
    Nothing,
    /// The chain holds a value at `x`.
    Value,
    /// Nothing but an entry in the log of the tail, which the head has passed on and lost, and
    /// whose client is gone.
    Lost,
    /// The chain holds a value at `x` and one at `y`, and both clients have written.
    Values,
    /// The chain holds no value any more, and both clients have written.
    Lanes,
    /// The chain holds a value at `x` and one at `y`, and both clients have written; and a joiner
    /// was its head in an earlier view, and has kept its store: other values there, a key that was
    /// deleted since, and an entry that no other has.
    OldDisk,
    /// The chain holds a value at `x` and one at `y`; and a joiner was its head in an earlier view,
    /// and has kept its store: it had the first two of the chain's five entries, and has received
    /// four more, which no other has. (Three, where the chain may begin anew: then both histories
    /// have come to the same index.)
    Away(Since),
}

/// What a chain retains of what came since a member went away.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Since {
    /// All of it.
    All,
    /// Not the first of it: that a key was deleted.
    Some,
    /// All; but what the joiner had is of another history, and so is a key that it holds.
    AllOfAnother,
}

/// What need not come, or come back.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Absent {
    /// Announcements of views: each may be lost.
    pub announcements: bool,
    /// Replicas that crash. Only they are suspected then.
    pub crashed: bool,
}

/// Which actors may crash.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Mortal {
    /// Replicas, gateways and coordinators.
    All,
    /// Replicas and coordinators.
    Members,
    /// Coordinators.
    Coordinators,
    /// The coordinator at this place.
    Coordinator(usize),
    /// Replicas.
    Replicas,
    /// The replica at this place.
    Replica(usize),
    /// Gateways.
    Gateways,
    /// Nodes as a whole: the replica, the gateway and the coordinator of one number at once.
    Whole,
}

impl Client {
    /// A client of the tail that works on key `x`.
    pub fn new(ops: impl IntoIterator<Item = Op>) -> Self {
        let ops = ops.into_iter().map(|op| (Key::from("x"), op)).collect();
        Client { nearest: None, reads: Reads::Any, lanes: vec![ops], lists: None }
    }

    /// The same, reading from the replica at this place.
    pub fn near(mut self, replica: usize) -> Self {
        self.nearest = Some(replica);
        self
    }

    /// The same, with other reads.
    pub fn reading(mut self, reads: Reads) -> Self {
        self.reads = reads;
        self
    }

    /// The same, where each read is a listing of up to so many keys, asked of every replica at
    /// once.
    pub fn listing(mut self, limit: u32) -> Self {
        self.lists = Some(limit);
        self
    }

    /// The same, with operation number `index` of its first lane on another key.
    pub fn on(mut self, index: usize, key: &str) -> Self {
        self.lanes[0][index].0 = key.into();
        self
    }

    /// The same, with another lane beside those that it has.
    pub fn beside(mut self, other: Client) -> Self {
        self.lanes.extend(other.lanes);
        self
    }
}

impl Setup {
    /// A chain without crashes or losses.
    pub fn new(replicas: usize, clients: impl IntoIterator<Item = Client>) -> Self {
        Setup {
            replicas,
            joiners: 0,
            taught: false,
            stored: Stored::Nothing,
            parts: None,
            retained: 0,
            clients: clients.into_iter().collect(),
            crashes: 0,
            mortal: Mortal::All,
            disks_lost: false,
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
            suspects: Vec::new(),
            heartbeats: 0,
            swift_leases: true,
            slow_clients: false,
            hears_late: false,
            slow_council: false,
            window: None,
            copies: 1,
            lax: false,
            behind: false,
            voted: false,
            granted: false,
            overtaken: false,
            given_up: Vec::new(),
            anew: false,
            complaints: false,
            cut: false,
            ends_early: false,
            grows: false,
            reached: vec![Reached::AllReturned],
            absent: Absent::default(),
        }
    }

    /// With so many crashes of these actors.
    pub fn crashes(mut self, crashes: u8, mortal: Mortal) -> Self {
        (self.crashes, self.mortal) = (crashes, mortal);
        self
    }

    /// With so many coordinators, one of which suspects, and at most so many view changes.
    pub fn views(mut self, coordinators: usize, views: u64) -> Self {
        (self.coordinators, self.proposers, self.views) = (coordinators, 1, views);
        self
    }

    /// Where the second coordinator suspects, too: this member, and no other one. So two views may
    /// be proposed for one epoch. The heartbeats and grants of this member arrive at once.
    pub fn rival(mut self, suspect: usize) -> Self {
        (self.proposers, self.rival) = (2, Some(suspect));
        self
    }

    /// Where an epoch has so many rounds of ballots at the most, begun by those that suspect.
    /// Elsewhere every coordinator that has voted may begin a ballot, too, to finish its vote: in a
    /// second round, where an actor may crash or coordinators do not wait.
    pub fn rounds(mut self, rounds: u32) -> Self {
        self.rounds = Some(rounds);
        self
    }

    /// Where coordinators do not wait for their own proposals.
    pub fn impatient(mut self) -> Self {
        self.impatient = true;
        self
    }

    /// Where only these are suspected.
    pub fn suspects(mut self, suspects: impl IntoIterator<Item = usize>) -> Self {
        self.suspects = suspects.into_iter().collect();
        self
    }

    /// Where heartbeats and grants of the suspected take their time, and so many more heartbeats
    /// are sent.
    pub fn slow_leases(mut self, heartbeats: u64) -> Self {
        (self.swift_leases, self.heartbeats) = (false, heartbeats);
        self
    }

    /// With so many copies to be kept.
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies;
        self
    }

    /// Where an operator gives these members up.
    pub fn giving_up(mut self, lost: impl IntoIterator<Item = usize>) -> Self {
        self.given_up = lost.into_iter().collect();
        self
    }

    /// Where an operator has the chain begun anew from the joiner's old disk.
    pub fn anew(mut self) -> Self {
        self.anew = true;
        self.joining(1).stored(Stored::OldDisk).views(1, 1)
    }

    /// With a learner, which the first view names, and parts of so many rows.
    pub fn teaching(mut self, parts: usize) -> Self {
        (self.joiners, self.taught, self.parts) = (1, true, Some(parts));
        self
    }

    /// With one more replica, which would like to join, and parts of so many rows.
    pub fn joining(mut self, parts: usize) -> Self {
        (self.joiners, self.parts) = (1, Some(parts));
        self
    }

    /// Where replicas retain so many entries for members that return.
    pub fn retaining(mut self, entries: usize) -> Self {
        self.retained = entries;
        self
    }

    /// With an update under way that the head sent in an earlier epoch, and no other has ever seen.
    /// It was removed then, came back emptied, and is by now the predecessor of the same replica
    /// again: `[0, 1]`, `[1]`, `[1, 0]`, `[0]`, `[0, 1]`, with a learner in between.
    pub fn late(mut self) -> Self {
        self.late = true;
        self
    }

    /// Where the last coordinator has heard of nothing since an earlier view of the same members.
    /// The last of them was left out then, and has returned; that it was left out is still on its
    /// way to that coordinator.
    pub fn behind(mut self) -> Self {
        self.behind = true;
        self
    }

    /// Where the first coordinator has begun a ballot for a view without the head, and the second
    /// has voted for it. Both have granted the last member its lease. Then the first has promised a
    /// ballot of the third and was lost, and the second has crashed and is back. It is the third
    /// that suspects now; the second begins no ballot to finish its vote.
    pub fn voted(mut self) -> Self {
        (self.voted, self.ends_early) = (true, true);
        self
    }

    /// Where the second coordinator has granted the last member its lease, for its second heartbeat
    /// alone, and was lost. The member has not heard that yet.
    pub fn granted(mut self) -> Self {
        self.granted = true;
        self
    }

    /// The same, where the second coordinator has begun a ballot, too, before it was lost. The
    /// third has not heard that yet.
    pub fn overtaken(mut self) -> Self {
        self.overtaken = true;
        self.granted()
    }

    /// Whether most coordinators hear the only member, of which an operator says that it is lost.
    /// No report but that is heard then: this bounds the model.
    pub(super) fn is_contradicted(&self) -> bool {
        self.anew && self.proposers * 2 <= self.coordinators
    }

    /// The actors whose disks take their time, where they may crash.
    pub(super) fn slow(&self) -> impl Iterator<Item = Id> {
        let (replicas, council) = (self.all_replicas(), self.all_coordinators());
        let is_slow =
            move |id: &Id| usize::from(*id) < replicas || self.slow_council && council.contains(id);
        self.mortal().into_iter().filter(is_slow)
    }

    /// Whether nothing bounds this system.
    pub(crate) fn is_unbounded(&self) -> bool {
        self.decoded().is_walk
    }

    /// Whether the coordinator at this place suspects members.
    pub(super) fn proposes(&self, place: usize) -> bool {
        if self.voted { place + 1 == self.coordinators } else { place < self.proposers }
    }

    /// Whether the coordinator at this place may suspect a member.
    pub(super) fn may_suspect(&self, place: usize, member: Id) -> bool {
        let member = usize::from(member);
        self.proposes(place)
            && match self.rival.filter(|_| place == 1) {
                Some(rival) => member == rival,
                None => self.decoded().may_suspect(member),
            }
    }

    /// Up to which round the coordinator at this place begins ballots.
    pub(super) fn rounds_of(&self, place: usize) -> u32 {
        match self.rounds {
            Some(rounds) if self.proposes(place) => rounds,
            Some(_) => 0,
            None if self.crashes > 0 || self.impatient => 2,
            None => 1,
        }
    }

    /// What the second coordinator has voted for.
    fn vote(&self) -> coordinator::Row<View> {
        let promised = Ballot { round: 1, proposer: self.view().coordinators[0] };
        let mut view = View { epoch: FIRST_EPOCH + 1, ..self.view() };
        view.chain.remove(0);
        coordinator::Row::Vote { promised, accepted: Some((promised, view)) }
    }

    /// The view that a coordinator knows at the start: the last one may be behind.
    fn known_to(&self, place: usize) -> View {
        if let Some(plan) = self.plan() {
            return self.planned_view(plan.known_to(place));
        }
        let is_behind = self.behind && place + 1 == self.coordinators;
        let epoch = if is_behind { FIRST_EPOCH - 2 } else { FIRST_EPOCH };
        View { epoch, ..self.view() }
    }

    /// That a member was left out, on its way to the coordinator that is behind.
    pub(super) fn late_view(&self) -> Envelope<Msg> {
        let mut view = View { epoch: FIRST_EPOCH - 1, ..self.view() };
        view.chain.pop();
        let (src, dst) = (view.coordinators[0], view.coordinators[self.coordinators - 1]);
        let msg = Msg::Views(coordinator::Msg::Install(coordinator::msg::Install { view }));
        Envelope { src, dst, msg }
    }

    /// The grants of the first two coordinators, on their way to the last member, and the promise
    /// of the first on its way to the third.
    pub(super) fn late_words(&self) -> [Envelope<Msg>; 3] {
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
        .map(|(src, dst, msg)| Envelope { src, dst, msg: Msg::Views(msg) })
    }

    /// The grant of a second coordinator that is lost, on its way to the last member.
    pub(super) fn late_grant(&self) -> Envelope<Msg> {
        let grant = coordinator::Msg::Lease(coordinator::msg::Lease { boot: 1, n: 2 });
        let (src, dst) = (self.view().coordinators[1], Id::from(self.replicas - 1));
        Envelope { src, dst, msg: Msg::Views(grant) }
    }

    /// The first ballot of that coordinator, on its way to the third.
    pub(super) fn late_ballot(&self) -> Envelope<Msg> {
        let decided = self.view();
        let (src, dst) = (decided.coordinators[1], decided.coordinators[2]);
        let ballot = Ballot { round: 1, proposer: src };
        let prepare = coordinator::msg::Prepare { decided, ballot };
        Envelope { src, dst, msg: Msg::Views(coordinator::Msg::Prepare(prepare)) }
    }

    /// What the operator says to the joiner, whose chain is to begin anew.
    pub(super) fn word(&self) -> Envelope<Msg> {
        let src = Id::from(self.all_replicas() + self.clients.len());
        let report = chain::Report::BeginAnew { epoch: FIRST_EPOCH };
        let msg = Msg::Views(coordinator::Msg::Report(report));
        Envelope { src, dst: Id::from(self.replicas), msg }
    }

    /// That update, and that the head had it durably then.
    pub(super) fn late_update(&self) -> [Envelope<Msg>; 2] {
        let gateway = Id::from(self.all_replicas());
        let id = OpId { gateway, incarnation: 0, lane: 0, seq: 9 };
        let entry = Entry { id, key: "x".into(), op: Op::Put("9".into()) };
        let (term, index) = (Term { epoch: FIRST_EPOCH - 1, boot: 1, last: 0 }, 1);
        let update = Msg::Update(Update { term, index, entry });
        let durable = Msg::Durable(Durable { term, index });
        [update, durable].map(|msg| Envelope { src: Id::from(0), dst: Id::from(1), msg })
    }

    /// What the operator says, to each coordinator, through the first client's gateway's client.
    pub(super) fn reform(&self) -> impl Iterator<Item = Envelope<Msg>> {
        let src = Id::from(self.all_replicas() + self.clients.len());
        let lost = self.decoded().force_removed.iter().copied().map(Id::from).collect();
        let report = chain::Report::Reform { epoch: FIRST_EPOCH, lost };
        let msg = Msg::Views(coordinator::Msg::Report(report));
        let coordinators = self.view().coordinators.into_iter();
        coordinators.map(move |dst| Envelope { src, dst, msg: msg.clone() })
    }

    /// With this in the stores at the start.
    pub fn stored(mut self, stored: Stored) -> Self {
        self.stored = stored;
        self
    }

    /// With these reachable, too.
    pub fn reached(mut self, reached: impl IntoIterator<Item = Reached>) -> Self {
        self.reached.extend(reached);
        self
    }

    /// How many replicas there are in all.
    pub(super) fn all_replicas(&self) -> usize {
        self.replicas + self.joiners
    }

    /// The coordinators, standbys included.
    pub(super) fn all_coordinators(&self) -> Vec<Id> {
        let first = self.all_replicas() + 2 * self.clients.len();
        (first..first + self.coordinators).map(Id::from).collect()
    }

    /// The chain's first view: the one that its members start with.
    pub(super) fn view(&self) -> View {
        if let Some(plan) = self.plan() {
            return self.planned_view(plan.known_to_members);
        }
        let mut view = View::new(FIRST_EPOCH, (0..self.replicas).map(Id::from).collect())
            .decided_by(self.all_coordinators());
        view.learner = self.taught.then(|| (Id::from(self.replicas), FIRST_EPOCH));
        view
    }

    /// The actors of each node, where nodes crash as a whole.
    pub(super) fn processes(&self) -> Vec<Vec<Id>> {
        if self.mortal != Mortal::Whole {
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
            Mortal::All => 0..gateways,
            Mortal::Replicas | Mortal::Members => 0..self.all_replicas(),
            Mortal::Replica(place) => place..place + 1,
            Mortal::Gateways => self.all_replicas()..gateways,
            Mortal::Coordinators | Mortal::Coordinator(_) => 0..0,
            Mortal::Whole => {
                return self.processes().iter().filter_map(|node| node.first().copied()).collect();
            }
        };
        let coordinators = match self.mortal {
            Mortal::All | Mortal::Members | Mortal::Coordinators => 0..self.coordinators,
            Mortal::Coordinator(place) => place..place + 1,
            Mortal::Replicas | Mortal::Replica(_) | Mortal::Gateways | Mortal::Whole => 0..0,
        };
        let first = gateways + self.clients.len();
        others.chain(coordinators.map(|place| first + place)).map(Id::from).collect()
    }
}
