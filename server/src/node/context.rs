//! The state that a running node's tasks share.

mod access;
mod clocks;
mod notes;
mod notices;
mod operate;
mod slow_members;

pub(crate) use access::{Access, Unapplied};
pub(crate) use clocks::Clocks;
pub(crate) use notes::Note;
pub(crate) use notices::{Notice, Notices};
pub(crate) use operate::{AuditLink, Harm, Operate};
pub(crate) use slow_members::{Measurements, SlowMembers};

use crate::config::{Cluster, NodeConfig};
use crate::node::activity::Activity;
use crate::node::inputs::InputSource;
use crate::node::level::NodeLevel;
use crate::node::members::Membership;
use crate::node::observe::{ActorStatus, Roster, StatusRegistry};
use crate::node::protocol::Role;
use crate::node::round_trips::RoundTrips;
use crate::node::session::client::GatewayClient;
use crate::node::session::clients::GatewayClients;
use crate::resp::Unready;
use chainring_commands::Level;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::{Base, Hashing};
use chainring_runtime::journal::Room;
use chainring_runtime::transport::Transport;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// The shared state of a running node.
pub(crate) struct Context<P: Operate> {
    /// The node's configuration, with the addresses that it listens on.
    pub node: NodeConfig,
    /// The directory of the node's stores.
    pub dir: PathBuf,
    pub clients: GatewayClients<P>,
    /// How keys are spread over the chains that the cluster was created with.
    pub hashing: Hashing,
    pub roster: Roster,
    pub members: Arc<Membership>,
    pub level: Arc<NodeLevel>,
    pub inputs: Arc<InputSource>,
    pub activity: Arc<Activity>,
    pub round_trips: Arc<RoundTrips>,
    pub registry: StatusRegistry<P>,
    pub transport: Arc<OnceLock<Transport>>,
    /// The node's users and TLS certificate.
    pub access: Arc<Access>,
    /// The free space of the node's stores.
    pub room: Room,
    /// For each chain, the nodes whose disks are nearly full.
    pub full: Mutex<Vec<BTreeSet<u32>>>,
    pub findings: Findings,
    /// Whether this node and the other chains are in contact with their coordinators.
    pub reach: Mutex<Reach>,
    /// The members that slow this node's chain.
    pub slow: Mutex<SlowMembers>,
    /// The time that the nodes have agreed on. See [`Context::now`].
    pub clocks: Clocks,
    /// The node's HTTP address, unless HTTP is off.
    pub http: Option<SocketAddr>,
}

/// What the node's background tasks have last found out or announced.
#[derive(Default)]
pub(crate) struct Findings {
    /// The problems and the warnings about moves of keys, and about what chains have in common.
    pub of_chains: Mutex<[Vec<String>; 2]>,
    /// Why the node's gateways do not match the cluster's chains.
    pub of_gateways: Mutex<Option<String>>,
    /// Why `cluster-mode` is not as the node's file says.
    pub of_cluster_mode: Mutex<Option<String>>,
    /// The chains whose maps the node waits for before it uses a recovered chain, numbered from 1.
    pub awaited_chains: Mutex<BTreeSet<u32>>,
    /// The chains that may have keys by the node's newest map, numbered from 1.
    pub chains_with_keys: Mutex<BTreeSet<u32>>,
    /// The progress of a move of keys out of this node's chain.
    pub moving: Mutex<Option<String>>,
    /// What the last health probe has found and when, if it failed.
    pub failed_probe: Mutex<Option<(Unready, Instant)>>,
    /// What this node's tasks tell the other nodes.
    pub announced: Mutex<Notices>,
    /// The other nodes that an operator has taken out of their chain or ring.
    pub taken_out: Mutex<BTreeSet<u32>>,
}

/// What the probes have found.
#[derive(Default)]
pub(crate) struct Reach {
    /// The nodes on this node's side of a partition: `None` unless it is cut off.
    pub minority: Option<BTreeSet<u32>>,
    /// The nodes of the chains that have no majority in contact with this node, if another has one.
    /// Such a chain cannot remove its dead members, so its view says nothing.
    pub out_of_contact: BTreeSet<u32>,
}

impl<P: Operate> Context<P> {
    pub fn reach(&self) -> MutexGuard<'_, Reach> {
        // Poisoning is harmless, since the value is only replaced whole.
        self.reach.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells the node's actors that `is_told` picks the feature level in use, once that has a
    /// feature. It repeats that, because a full queue drops a message.
    pub async fn tell_level(
        &self,
        has_feature: fn(Level) -> bool,
        is_told: fn(Role) -> bool,
        message: fn(u32) -> P::Msg,
    ) {
        /// How often the actors are told.
        const INTERVAL: Duration = Duration::from_secs(5);
        self.level.reached(has_feature).await;
        loop {
            for actor in self.registry.actors().iter().filter(|it| is_told(it.config.role)) {
                self.clients.first().send(actor.config.id, message(self.level.in_use().number()));
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Returns how keys were spread over the chains when the cluster was created.
    pub fn base(&self) -> Base {
        Base { chains: self.node.gateway.iter().count() as u32, hashing: self.hashing }
    }

    /// Returns the status of the gateway to the chain with the zero-based index `number`.
    pub fn gateway(&self, number: usize) -> Option<Arc<ActorStatus<P>>> {
        self.registry.gateway(number)
    }

    /// Returns the view that this gateway knows.
    pub fn gateway_view(&self, number: usize) -> Option<P::View> {
        self.gateway(number)?.view()
    }

    /// Returns the client of the gateway to this node's own chain or ring.
    pub fn own_client(&self) -> GatewayClient<P> {
        let own = self.clients.get(self.node.chain as usize - 1);
        own.expect("a node stops with its chain, and keeps that gateway until then")
    }

    /// Returns the configured limits on commands.
    pub fn limits(&self) -> Limits {
        let table = self.members.tuning.limits.unwrap_or_default();
        let mut limits = self.with_roster(|cluster| table.of(cluster));
        // A command that outlasted `busy` would cost each head in turn its place.
        limits.script_time = limits.script_time.min(self.members.tuning.busy() / 2);
        limits.time = self.members.tuning.busy() * 2 / 3;
        limits.memory = Some(self.members.memory);
        limits
    }

    /// Returns the cluster's number.
    pub fn cluster(&self) -> u64 {
        self.with_roster(|cluster| cluster.cluster)
    }

    /// Returns the number of a replica's node as text, or `?` if it is unknown.
    pub fn node_of(&self, replica: Id) -> String {
        self.with_roster(|cluster| {
            let node = cluster.nodes.iter().find(|node| node.replica() == replica);
            node.map_or("?".to_string(), |node| node.id.to_string())
        })
    }

    /// Calls `look` with the current list of nodes.
    pub fn with_roster<T>(&self, look: impl FnOnce(&Cluster) -> T) -> T {
        look(&self.roster.read().unwrap_or_else(PoisonError::into_inner))
    }
}
