//! Opens what a node needs for itself alone: its ports, its stores and its trace.

use crate::config::{Cluster, Tuning};
use crate::node::context::Operate;
use crate::node::level::NodeLevel;
use crate::node::members::Membership;
use crate::node::peers::greeting;
use crate::node::protocol::{ActorConfig, Protocol, actors_with};
use crate::node::stores::{self, DisksOf, StoresError};
use crate::node::{NodeError, http, placement, server_options, witness};
use crate::resp::ServerOptions;
use crate::tasks::spawn_blocking;
use chainring_commands::Level;
use chainring_commands::limits::Memory;
use chainring_commands::shard_map::Hashing;
use chainring_model::coordinator::Zones;
use chainring_runtime::trace::TraceFile;
use chainring_runtime::transport::{Endpoint, Key, TransportConfig, TransportError};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A node's actors with their configurations, before they are started.
pub(super) type ActorsOf<P> = Vec<(ActorConfig, <P as Protocol>::Actor)>;

/// What a node has opened before it talks to anybody.
pub(super) struct Resources<P: Operate> {
    /// The cluster that the actors were built for.
    pub cluster: Cluster,
    /// The zones that they were built with.
    pub zones: Zones,
    pub server_options: ServerOptions,
    pub http: http::Port,
    pub stores: Stores<P>,
    pub witness: witness::Prepared,
    pub endpoint: Endpoint,
}

/// A node's actors, with what it has in its directory.
pub(super) struct Stores<P: Operate> {
    pub dir: PathBuf,
    pub level: Arc<NodeLevel>,
    pub hashing: Hashing,
    pub actors: ActorsOf<P>,
    pub disks: DisksOf<P>,
    pub trace: Option<TraceFile>,
}

impl<P: Operate> Resources<P> {
    /// Checks the node's configuration, and opens all of it.
    pub async fn open(
        members: &Membership,
        base: &Path,
        trace: Option<&Path>,
    ) -> Result<Self, NodeError> {
        let Membership { tuning, own: node, memory, .. } = members;
        let cluster = members.cluster();
        let dir = node.directory(base);
        let level = Arc::new(NodeLevel::open(&dir).map_err(StoresError::Disk)?);
        let of_actors = members.actors_tuning(&cluster);
        let deadline = tuning.deadline(&cluster);
        let actors = actors_with::<P>(&cluster, &of_actors, node, deadline, Some(*memory));
        let server_options = server_options::of(&cluster, tuning, node, base, actors.len())?;
        let hashing = placement::hashing(&cluster, tuning, node, base)?;
        let http = http::Port::open(tuning.http.unwrap_or_default(), node.id).await?;
        let (actors, disks) = open_stores::<P>(members, hashing, actors, base).await?;
        let witness = witness::Prepared::new(&cluster, node, base, disks.length())?;
        let open_trace = |path: &Path| {
            let file = cluster.without_secrets().to_text_with(&of_actors);
            let trace = TraceFile::append(path, node.id, &file);
            trace.map_err(|source| NodeError::Trace { path: path.into(), source })
        };
        let trace = trace.map(open_trace).transpose()?;
        let config = transport_config(&cluster, tuning, *memory, hashing, cluster.keys(base)?);
        let endpoint = bind(node.udp, config, level.in_use())?;
        let stores = Stores { dir, level, hashing, actors, disks, trace };
        let zones = cluster.zones(&of_actors);
        Ok(Resources { cluster, zones, server_options, http, stores, witness, endpoint })
    }
}

/// Opens a node's stores on another thread. Opening large stores takes seconds, during which the
/// node must still react to a shutdown request.
async fn open_stores<P: Protocol>(
    members: &Membership,
    hashing: Hashing,
    actors: ActorsOf<P>,
    base: &Path,
) -> Result<(ActorsOf<P>, DisksOf<P>), NodeError> {
    let (cluster, node, base) = (members.cluster(), members.own.clone(), base.to_path_buf());
    let memory = members.memory;
    let opening = spawn_blocking(move || {
        let disks = stores::open::<P>(&cluster, hashing, &node, &actors, &base, memory);
        disks.map(|disks| (actors, disks))
    });
    match opening.await {
        Ok(opened) => Ok(opened?),
        // The task is never cancelled, so this is a panic.
        Err(panicked) => std::panic::resume_unwind(panicked.into_panic()),
    }
}

/// Binds the node's socket. A node below the level of QUIC may be joining a cluster that has it.
fn bind(at: SocketAddr, config: TransportConfig, level: Level) -> Result<Endpoint, TransportError> {
    let endpoint = Endpoint::bind(at, config)?;
    Ok(if level.has_quic() { endpoint.with_quic() } else { endpoint.accepting_quic() })
}

fn transport_config(
    cluster: &Cluster,
    tuning: &Tuning,
    memory: Memory,
    hashing: Hashing,
    keys: Vec<Key>,
) -> TransportConfig {
    let (number, mtu) = (cluster.wire_number_with(hashing), cluster.mtu);
    let greeting = greeting(&cluster.announced_settings(tuning, hashing));
    let usual = TransportConfig::default();
    let socket_buffer = tuning.socket_buffer().map_or(usual.socket_buffer, |bytes| bytes as usize);
    let [kept, held] = [memory.transfer_bytes(); 2];
    TransportConfig { cluster: number, keys, mtu, greeting, socket_buffer, kept, held, ..usual }
}
