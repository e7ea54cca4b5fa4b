//! The state that a running node's tasks share, and its sections of `INFO`.
//!
//! # Fields
//!
//! - `protocol`, `node`: `chain` or `ring`, and this node's id.
//! - `zone`: Its zone, if it has one.
//! - `ready`: `yes` if the node is a full member and can serve every command. `/health/ready`,
//!   `SENTINEL` and `CLUSTER` go by the same.
//! - `in_contact`: `no` while the node cannot reach a majority.
//! - `move`: At the head of a chain that gives up keys: the progress of that move, as text.
//! - `problems`: What makes the cluster `DEGRADED` at this node, as text; normally empty.
//! - `warnings`: What needs attention but does not change the verdict; normally empty.
//! - `room_bytes`: Free space for the node's largest store. Below 256 MiB, writes other than
//!   deletes are refused.
//! - `operations_under_way`: Client operations in flight.
//! - `epoch`: The number of the replica's current view. It rises with each membership change.
//! - `settings_differ`: Settings that other nodes have with a different value.
//! - `datagrams_in_trouble`: Datagrams refused or not sent, as `status` lists them.
//! - `log_lines_lost`: Log lines that were dropped.
//! - `memory_mib`, `smallest_memory_mib`: This node's memory, and the smallest among the nodes,
//!   which limits commands.
//! - `long_step_ms`: How long the node has been working on its current command or entry. Usually 0.
//! - `sync_median_us`: The median of the syncs in the last 10 s, or in up to 60 s to have three;
//!   else empty.
//! - `slow_members`: The members that slow this node's chain; normally empty.
//! - `http_address`: The node's HTTP port; empty if it is off.
//! - `coordinator_epoch`, `coordinator_suspects`: On a coordinator: the newest view that it knows
//!   to be decided, and the nodes that it suspects.
//! - `tls_certificate_expires_at`, `tls_certificate_expires_in_seconds`: With TLS: when the
//!   certificate expires, as Unix time and from now.

use super::contact::Reach;
use super::{Access, Clocks, Notices, Operate, SlowMembers};
use crate::config::{Cluster, NodeConfig};
use crate::node::activity::Activity;
use crate::node::inputs::InputSource;
use crate::node::level::NodeLevel;
use crate::node::members::Membership;
use crate::node::observe::{ActorStatus, Roster, StatusRegistry};
use crate::node::protocol::Role;
use crate::node::round_trips::RoundTrips;
use crate::node::session::client::GatewayClient;
use crate::resp::{Lines, Unready};
use crate::status::MeasuredLink;
use crate::tell;
use chainring_commands::Level;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::{Base, Hashing};
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::journal::Room;
use chainring_runtime::transport::Transport;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// The shared state of a running node.
pub(crate) struct Context<P: Operate> {
    /// The node's configuration, with the addresses that it listens on.
    pub node: NodeConfig,
    /// The directory of the node's stores.
    pub dir: PathBuf,
    /// The client of each chain's gateway, in the order of the chains.
    pub clients: Vec<GatewayClient<P>>,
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
    /// The progress of a move of keys out of this node's chain.
    pub moving: Mutex<Option<String>>,
    /// What the last health probe has found and when, if it failed.
    pub failed_probe: Mutex<Option<(Unready, Instant)>>,
    /// What this node's tasks tell the other nodes.
    pub announced: Mutex<Notices>,
    /// The other nodes that an operator has taken out of their chain or ring.
    pub taken_out: Mutex<BTreeSet<u32>>,
}

impl<P: Operate> Context<P> {
    /// Tells the node's `actors` the feature level in use, once that has a feature. It repeats
    /// that, because a full queue drops a message.
    pub async fn tell_level(
        &self,
        has_feature: fn(Level) -> bool,
        actors: &[Id],
        message: fn(u32) -> P::Msg,
    ) {
        /// How often the actors are told.
        const INTERVAL: Duration = Duration::from_secs(5);
        self.level.reached(has_feature).await;
        let Some(client) = self.clients.first() else { return };
        loop {
            for actor in actors {
                client.send(*actor, message(self.level.in_use().number()));
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Returns the sections of `INFO`.
    pub fn sections(&self) -> Vec<(String, Lines)> {
        let line = |name: &str, value: String| (name.to_string(), value);
        let under_way: usize = self.clients.iter().map(GatewayClient::under_way).sum();
        let is_in_contact = self.reach().minority.is_none();
        let mut chainring = vec![
            line("protocol", P::NAME.to_string()),
            line("node", self.node.id.to_string()),
            line("zone", self.members.zone(self.node.id).unwrap_or_default()),
            line("ready", yes_or_no(self.unready().is_none()).to_string()),
            line("in_contact", yes_or_no(is_in_contact).to_string()),
            line("operations_under_way", under_way.to_string()),
            line("long_step_ms", self.activity.step.age(BootClock.now()).as_millis().to_string()),
            line("log_lines_lost", tell::lost().to_string()),
            line("http_address", self.http.map(|it| it.to_string()).unwrap_or_default()),
        ];
        chainring.extend(P::info(self));
        let (links, differences) = (self.links(), self.differences());
        let refused = links.iter().map(|link| link.count).sum::<u64>();
        let differ: Vec<_> = (differences.iter())
            .map(|it| format!("node {} {} {} here {}", it.node, it.setting, it.there, it.here))
            .collect();
        chainring.extend([
            line("datagrams_in_trouble", refused.to_string()),
            line("settings_differ", differ.join("; ")),
            line("memory_mib", self.members.memory.0.to_string()),
            line("smallest_memory_mib", self.smallest_memory().0.to_string()),
            line("room_bytes", self.room.bytes().to_string()),
        ]);
        chainring.extend(self.access.lines());
        let health = self.health();
        // An `INFO` field must be a single line, but a cluster file error may span several lines.
        let said = |sentences: &[String]| sentences.join("; ").replace(['\r', '\n'], " ");
        chainring.push(line("problems", said(&health.problems)));
        chainring.push(line("warnings", said(&health.warnings)));
        chainring.push(line("move", said(health.moving.as_slice())));
        let slow: Vec<_> = health.slow_members.iter().map(u32::to_string).collect();
        let sync = health.sync_median_us.map(|micros| micros.to_string()).unwrap_or_default();
        chainring.extend([line("slow_members", slow.join(" ")), line("sync_median_us", sync)]);
        chainring.extend(health.links.iter().map(MeasuredLink::to_field));
        let counters = self.transport.get().map(Transport::counters).unwrap_or_default();
        let transport = counters.named().map(|(name, count)| line(name, count.to_string()));
        vec![("Chainring".to_string(), chainring), ("Transport".to_string(), transport.collect())]
    }

    /// Returns how keys were spread over the chains when the cluster was created.
    pub fn base(&self) -> Base {
        Base { chains: self.node.gateway.iter().count() as u32, hashing: self.hashing }
    }

    /// Returns the status of the gateway to the chain with the zero-based index `number`.
    pub fn gateway(&self, number: usize) -> Option<&ActorStatus<P>> {
        self.registry.with_role(Role::Gateway).nth(number).map(|actor| &**actor)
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

pub(crate) fn yes_or_no(yes: bool) -> &'static str {
    if yes { "yes" } else { "no" }
}
