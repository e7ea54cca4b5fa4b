//! The released configuration of a ring model. Its fields are public, so it cannot grow.

mod encoding;

use crate::checker::entry::Entry;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, run};
use crate::ring::actor::Model;
use crate::ring::config::KEY_FIRST;
use crate::ring::world::DEFAULT_RECENT;
use crate::ring::{self, Client, Config, CrashTargets, InitialRegister, Reached};
use chainring_model::kv::Key as ClientKey;
use chainring_model::{Mechanism, Without};
use stateright::Property;
use std::fmt::{self, Display, Formatter};

/// The configuration of a ring model. Actor ids go to the nodes first, then to the gateways, then
/// to the clients, and last to any actors that decide views. Views are decided either by an oracle
/// that follows a fixed list, or by coordinators that react to reports.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes.
    pub nodes: usize,
    /// The nodes in the initial ring.
    pub ring: Vec<usize>,
    /// The views that the oracle (a scripted stand-in for the coordinators) may decide, each as an
    /// old and a new ring.
    pub plan: Vec<(Vec<usize>, Vec<usize>)>,
    /// The number of coordinators. They decide the views if there is no scripted `plan`.
    pub coordinators: usize,
    /// The maximum number of view changes by coordinators. If `plan` is not empty, this is instead
    /// the number of the view in which clients list keys, where 0 is the initial view.
    pub views: u64,
    /// Failure reports that may arrive at any time, each a set of nodes.
    pub gone: Vec<Vec<usize>>,
    /// The node that an operator tells to leave, at any time.
    pub leaver: Option<usize>,
    /// Whether `leaver` is also told to stay or rejoin. Both requests may arrive at any time,
    /// repeatedly.
    pub stays: bool,
    /// Whether an operator force-removes the nodes in `gone`, at any time in the first view.
    pub reform: bool,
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
    /// The total number of crashes, each followed by a recovery. `u8::MAX` selects a random walk:
    /// crashes and timers are unbounded, and every disk is slow.
    pub crashes: u8,
    /// The actors that may crash.
    pub mortal: CrashTargets,
    /// Whether actors that may crash have slow disks, so that a crash loses unsynced writes. With
    /// [`CrashTargets::All`] or [`CrashTargets::Whole`], all disks are slow throughout.
    pub syncs: bool,
    /// The main key of the model. Its hash decides which token range is exercised.
    pub key: &'static str,
    /// The replication factor, if the ring has enough members.
    pub replicas: u8,
    /// The maximum number of token ranges that a joining replica fetches at a time.
    pub fetching: Option<usize>,
    /// Whether joining replicas fetch one register at a time. The ring then holds a second key,
    /// before the main key or [after it](Setup::first_of_parts).
    pub parts: bool,
    /// The initial register of the extra key that `parts` adds, or `None` for a default value; see
    /// [`Setup::behind`].
    pub before: Option<InitialRegister>,
    /// Whether every node holds many other keys before the main key; see [`Setup::crowded`].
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
}

impl Setup {
    /// Creates a ring of three nodes in a stable view, without faults.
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
            recent: DEFAULT_RECENT,
            attempts: 2,
            rounds: None,
            crashes: 0,
            mortal: CrashTargets::All,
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
        (self.crashes, self.mortal) = (crashes, mortal);
        self
    }

    /// Delays the disk syncs of the actors that may crash, so that a crash can lose writes.
    pub fn syncs(mut self) -> Self {
        self.syncs = true;
        self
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
        (self.key, self.replicas, self.fetching) = (key, replicas, Some(fetching));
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

    /// Works like [`Setup::parts`], but the main key is fetched first. A source node that lacks the
    /// main key then reveals its absence before the fetch is complete.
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

    /// Gives every node, including joining ones, more keys than it reads in one scan. Each client's
    /// last operation targets the last of these keys.
    pub fn crowded(self) -> Self {
        Setup { crowded: true, clients: self.config().crowded().clients, ..self }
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
        Setup { nodes: 2, ring: vec![0, 1], ..self }
    }

    /// Sets the number of nodes. Those outside the ring ask to join.
    pub fn nodes(mut self, nodes: usize) -> Self {
        self.nodes = nodes;
        self
    }

    /// Sets the number of coordinators and the maximum number of view changes.
    pub fn views(mut self, coordinators: usize, views: u64) -> Self {
        (self.coordinators, self.views) = (coordinators, views);
        self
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

    /// Sends each operation as a batch of a single command, and lets the coordinators follow the
    /// rules for changing their set.
    #[doc(hidden)]
    pub fn in_batches(self) -> Self {
        Setup { clients: self.config().in_batches().clients, ..self }
    }

    /// Model-checks this configuration, with the protocol mechanism `lacks` disabled if given.
    /// It runs the actor of a node, and its clients send no groups. Under [`Pruning::Audit`] it
    /// also checks `Checked::audit`, as the property `audit`.
    pub fn check(&self, lacks: Option<Mechanism>, pruning: Pruning, options: &Options) -> Report {
        let config = self.config();
        let model = || {
            let model = config.node_model(Without(lacks), pruning);
            if pruning == Pruning::Audit {
                model.property(Property::always("audit", Model::audit))
            } else {
                model
            }
        };
        run(model, options)
    }
}

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.config().fmt(f)
    }
}

/// Returns every model of the ring. `chainring check --list` marks those that are explored only in
/// part.
pub fn all() -> Vec<Entry<Setup>> {
    released(ring::models::built_in())
}

/// Returns the ring's liveness models.
pub fn liveness_models() -> Vec<Entry<Setup>> {
    released(ring::liveness::built_in())
}

fn released(entries: Vec<Entry<Config>>) -> Vec<Entry<Setup>> {
    entries.into_iter().map(|entry| entry.map(Setup::from)).collect()
}
