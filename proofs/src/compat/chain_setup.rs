//! The released configuration of a chain model. Its fields are public, so it cannot grow.

mod encoding;

use crate::chain::access::World;
use crate::chain::{self, Client, Config, CrashTargets, PermanentFaults, Reached, Stored};
use crate::checker::entry::Entry;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, run};
use chainring_model::{Mechanism, Without};
use std::fmt::{self, Display, Formatter};

/// The configuration of a chain model. Actor ids go to the replicas first, then to one gateway per
/// client, then to the clients, and last to the coordinators.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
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
    /// The total number of crashes, each followed by a recovery. `u8::MAX` selects a random walk:
    /// crashes and timers are unbounded, and every disk is slow.
    pub crashes: u8,
    /// The actors that may crash.
    pub mortal: CrashTargets,
    /// Whether a crashed actor loses its store. If `crashes` is 0, it instead means that the
    /// replica named by [`CrashTargets::Replica`] starts with a faulty disk: rolled back with
    /// [`Stored::Value`], or holding a wrong value with [`Stored::Values`].
    pub disks_lost: bool,
    /// Whether an update of an earlier epoch is in flight at the start; see [`Setup::late`].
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
    /// The only member that the second coordinator suspects; see [`Setup::rival`].
    pub rival: Option<usize>,
    /// The maximum number of ballot rounds per epoch; see [`Setup::rounds`].
    pub rounds: Option<u32>,
    /// The maximum number of view changes.
    pub views: u64,
    /// Whether a coordinator keeps suspecting and starts new ballots while its own proposal is
    /// pending. This lets one view remove several members, and lets suspects recover in between.
    pub impatient: bool,
    /// The members that may be suspected. Empty means all.
    pub suspects: Vec<usize>,
    /// The maximum number of extra heartbeats that a replica sends after the one at each startup.
    pub heartbeats: u64,
    /// Whether heartbeats and lease grants are delivered immediately.
    pub swift_leases: bool,
    /// Whether messages between a client and its gateway may be delayed.
    pub slow_clients: bool,
    /// Whether a replica may learn of its own completed sync with a delay.
    pub hears_late: bool,
    /// Whether coordinators have slow disks (a crash can lose unsynced writes), as replicas do. If
    /// `mortal` lets no coordinator crash on its own, this instead makes every disk slow
    /// throughout.
    pub slow_council: bool,
    /// The maximum number of uncommitted entries, or `None` for the production value.
    pub window: Option<usize>,
    /// The `min-copies` setting.
    pub copies: usize,
    /// Whether the first coordinator has `min-copies = 1`, regardless of `copies`.
    pub lax: bool,
    /// Whether the last coordinator starts two views behind; see [`Setup::behind`].
    pub behind: bool,
    /// Whether the second coordinator has voted already; see [`Setup::voted`].
    pub voted: bool,
    /// Whether the second coordinator starts out dead, with a lease grant still in flight; see
    /// [`Setup::granted`].
    pub granted: bool,
    /// Whether a `Prepare` from the dead second coordinator is in flight; see [`Setup::overtaken`].
    pub overtaken: bool,
    /// The members that an operator force-removes at any time in the first view. A number of 32,768
    /// or more instead selects other requests of an operator.
    pub given_up: Vec<usize>,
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
}

impl Setup {
    /// Creates a chain without crashes or message loss.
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
            mortal: CrashTargets::All,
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
            absent: PermanentFaults::default(),
        }
    }

    /// Sets the number of crashes and the actors that may crash.
    pub fn crashes(mut self, crashes: u8, mortal: CrashTargets) -> Self {
        (self.crashes, self.mortal) = (crashes, mortal);
        self
    }

    /// Sets the number of coordinators and the maximum number of view changes. One coordinator
    /// suspects members.
    pub fn views(mut self, coordinators: usize, views: u64) -> Self {
        (self.coordinators, self.proposers, self.views) = (coordinators, 1, views);
        self
    }

    /// Lets the second coordinator suspect only the member `suspect`, so that two views may be
    /// proposed for one epoch. That member's heartbeats and lease grants arrive immediately.
    pub fn rival(mut self, suspect: usize) -> Self {
        (self.proposers, self.rival) = (2, Some(suspect));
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
        self.suspects = suspects.into_iter().collect();
        self
    }

    /// Allows delays to the heartbeats and lease grants of members that may be suspected, and
    /// allows `heartbeats` extra heartbeats.
    pub fn slow_leases(mut self, heartbeats: u64) -> Self {
        (self.swift_leases, self.heartbeats) = (false, heartbeats);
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

    /// Lets an operator re-bootstrap the chain from the joiner's old disk.
    pub fn anew(mut self) -> Self {
        self.anew = true;
        self.joining(1).stored(Stored::OldDisk).views(1, 1)
    }

    /// Adds a learner to the first view, with `parts` rows per state-transfer message.
    pub fn teaching(mut self, parts: usize) -> Self {
        (self.joiners, self.taught, self.parts) = (1, true, Some(parts));
        self
    }

    /// Adds a replica that asks to join, with `parts` rows per state-transfer message.
    pub fn joining(mut self, parts: usize) -> Self {
        (self.joiners, self.parts) = (1, Some(parts));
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
        (self.voted, self.ends_early) = (true, true);
        self
    }

    /// Starts with the second coordinator permanently down, and its lease grant for the tail's
    /// second heartbeat still in flight.
    pub fn granted(mut self) -> Self {
        self.granted = true;
        self
    }

    /// Extends [`Setup::granted`] with a `Prepare` from the dead second coordinator, in flight to
    /// the third coordinator.
    pub fn overtaken(mut self) -> Self {
        self.overtaken = true;
        self.granted()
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

    /// Sends each operation as a batch of a single command, and lets the coordinators follow the
    /// rules for changing their set.
    #[doc(hidden)]
    pub fn in_batches(self) -> Self {
        Setup { clients: self.config().in_batches().clients, ..self }
    }

    /// Returns whether all clients have finished and, if the chain must grow, it has grown.
    pub fn is_finished<W: World>(&self, world: &W, state: &W::State) -> bool {
        self.config().is_finished(world, state)
    }

    /// Model-checks this configuration, with the protocol mechanism `lacks` disabled if given.
    pub fn check(&self, lacks: Option<Mechanism>, pruning: Pruning, options: &Options) -> Report {
        let config = self.config();
        run(|| config.node_model(Without(lacks), pruning), options)
    }
}

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.config().fmt(f)
    }
}

/// Returns every model of the chain.
pub fn all() -> Vec<Entry<Setup>> {
    released(chain::models::built_in())
}

/// Returns the chain's liveness models.
pub fn liveness_models() -> Vec<Entry<Setup>> {
    released(chain::liveness::built_in())
}

fn released(entries: Vec<Entry<Config>>) -> Vec<Entry<Setup>> {
    entries.into_iter().map(|entry| entry.map(Setup::from)).collect()
}
