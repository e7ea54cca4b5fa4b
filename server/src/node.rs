//! A node: a replica, its gateways and perhaps a coordinator, their stores, a UDP socket and a
//! Redis server, in one process.
//!
//! The actors, the UDP socket and client connections share one thread (`event_loop`), so a
//! request passes from its connection to the gateway, the replica and back without waking another
//! thread. During a long step a spare thread does the rest of that work (`takeover`). Another
//! thread syncs the stores. The cluster file can give connections their own threads (`loops`).
//!
//! The actors are the values that the proofs check, over a [`Store`]; here the store is LMDB, the
//! interpreter is the [driver](chainring_runtime::driver), and a gateway's client is a
//! `GatewayClient`. A node has one replica, in one chain or in the ring; a gateway to each chain,
//! so that it serves every key; and a coordinator of its replica's chain, which may be a standby. A
//! node of a ring may also have a SWIM failure detector, called a member. The parts are, lowest
//! layer first:
//!
//! | module | job |
//! |---|---|
//! | `protocol` | the types and pure functions that a node needs of a protocol |
//! | [`shard`] | which chain a key belongs to |
//! | `session` | carries a client's operation to a gateway, and its outcome back |
//! | `topics` | messages between nodes that bypass the actors |
//! | `shaper` | which messages are dropped or delayed on purpose |
//! | `observe` | the status that each actor publishes after its steps |
//! | `members`, `level` | which nodes there are and where; which feature level all of them support |
//! | `time` | the cluster-wide clock that commands read |
//! | `context` | what the node's tasks share, and the trait `Operate` for what differs by protocol |
//! | `peers` | what nodes tell each other outside the actors |
//! | `health`, `orders` | report the node's state; carry out operators' commands |
//! | `chain`, `ring` | each protocol's implementation of these, and its path for clients' requests |
//! | [`stores`], [`trace`] | create and open a node's stores; replay its recorded steps |
//! | `service` | the node as the Redis server sees it |
//! | `http` | metrics, health probes and the live page |
//! | `gateways` | starts and ends gateways as chains are added and removed |
//! | `running` | puts all of them together |
//!
//! [`Store`]: chainring_model::store::Store

mod activity;
mod alarm;
mod chain;
mod context;
mod descriptors;
mod event_loop;
mod follow;
mod gateways;
mod health;
mod host;
mod http;
mod inputs;
mod keys;
mod level;
mod links;
mod listeners;
mod loops;
mod members;
mod metadata;
mod observe;
mod orders;
mod past;
mod peers;
mod placement;
mod protocol;
mod ring;
mod rivals;
mod round_trips;
mod running;
mod server_options;
mod service;
mod session;
mod shaper;
pub mod shard;
mod slow_disk;
pub mod stores;
mod syncs;
mod takeover;
mod time;
mod topics;
pub mod trace;
mod watchdog;
mod witness;
mod zones;

use crate::config::{self, Cluster, KeysError, NodeConfig, Tuning};
use crate::status::me;
use chain::ChainProtocol;
use chainring_runtime::driver::DriverError;
#[cfg(feature = "mutants")]
use chainring_runtime::driver::Lead;
use chainring_runtime::transport::{Transport, TransportCounters, TransportError};
use futures_util::future::BoxFuture;
use host::Host;
use members::Membership;
#[cfg(feature = "mutants")]
pub use protocol::lack;
use ring::RingProtocol;
use running::Running;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
#[cfg(feature = "mutants")]
use std::sync::Arc;
use stores::StoresError;
use thiserror::Error;
use tokio::sync::oneshot;

/// The reason why a node failed to start or stopped running.
#[derive(Debug, Error)]
pub enum NodeError {
    /// A store is missing, or belongs to another node or cluster.
    #[error("{0}")]
    Stores(#[from] StoresError),
    /// The cluster key, which encrypts the links, cannot be read.
    #[error("{0}")]
    Keys(#[from] KeysError),
    /// The UDP socket cannot be opened.
    #[error("{0}")]
    Transport(#[from] TransportError),
    /// An actor did not start, or has failed.
    #[error("{0}")]
    Driver(#[from] DriverError),
    /// The port for Redis clients cannot be opened.
    #[error(
        "could not listen for Redis clients at {address}: {source}. {}",
        chainring_runtime::transport::bind_advice(source).unwrap_or("Is another program using that port?")
    )]
    Resp {
        /// The address to listen on.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The threads for connections cannot be started.
    #[error("could not start the node's threads: {0}. Lower `threads` in the cluster file")]
    Loops(#[source] io::Error),
    /// The node cannot serve with its configuration. Possible causes: the cluster file lacks
    /// required users, the certificate is unusable, `hash-tags` has changed since the stores were
    /// created, the host name does not resolve, the node was removed from the cluster, or the
    /// `http` address cannot be bound.
    #[error("{0}")]
    Door(String),
    /// This node's disk was rolled back: another node has seen a newer state of it.
    #[error(
        "node {node} refuses to serve: its disk was rolled back to an older copy, and node \
         {witness} has seen a newer one. An older copy lacks data that other nodes rely on. \
         Restore the newest one; or leave the node stopped, and run `{} replace {node}`",
        me()
    )]
    WentBack {
        /// The number of this node.
        node: u32,
        /// The number of the node that has seen the newer disk.
        witness: u32,
    },
    /// This node's stores were recreated: another node has recorded different stores for the same
    /// node number.
    #[error(
        "node {node} refuses to serve: node {witness} knows it with other stores. Recreated \
         stores lack data that other nodes rely on. Restore the original ones; or leave the node \
         stopped, and run `{} replace {node}`",
        me()
    )]
    OtherStores {
        /// The number of this node.
        node: u32,
        /// The number of the node that knows the original stores.
        witness: u32,
    },
    /// An actor stopped without an error while the node was starting.
    #[error("an actor stopped while the node was starting")]
    EndedEarly,
    /// The trace cannot be written.
    #[error("cannot write the trace {}: {source}", path.display())]
    Trace {
        /// The trace file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

/// A node's options that are not in the cluster file.
#[derive(Clone, Debug, Default)]
pub struct NodeOptions {
    /// The file to which every step of the actors is appended.
    pub trace: Option<PathBuf>,
    /// The cluster file to watch for changes, such as added nodes.
    pub follow: Option<PathBuf>,
    /// A scheduler that chooses the actors' steps, in place of timers and the order of arrival.
    #[cfg(feature = "mutants")]
    pub lead: Option<Leader>,
}

/// Creates the scheduler of a node's actors. Only a build with mutants has this.
#[cfg(feature = "mutants")]
#[derive(Clone)]
pub struct Leader(pub Arc<dyn Fn() -> Box<dyn Lead> + Send + Sync>);

#[cfg(feature = "mutants")]
impl std::fmt::Debug for Leader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Leader")
    }
}

/// A running node.
pub struct Node(Kind, Host);

/// A running node of either protocol.
enum Kind {
    Chain(Running<ChainProtocol>),
    Ring(Running<RingProtocol>),
}

impl Node {
    /// Opens the node's stores, starts its actors, and returns when clients can connect. The
    /// process may exit safely during startup, since the stores survive a crash at any moment.
    ///
    /// # Errors
    /// When any part of the node cannot start. Nothing is left running in that case.
    pub async fn start(
        cluster: &Cluster,
        node: &NodeConfig,
        base: &Path,
        options: NodeOptions,
    ) -> Result<Self, NodeError> {
        // Use the default tuning if the cluster file is unreadable or invalid. The task that
        // watches the file logs the error.
        let text = options.follow.as_deref().and_then(|file| crate::files::read_text(file).ok());
        let tuning = text.and_then(|text| Tuning::parse(&text).ok()).unwrap_or_default();
        Self::start_with(cluster, &tuning, node, base, options).await
    }

    /// Starts a node with the given tuning. In contrast, [`start`](Self::start) reads the tuning
    /// from the [watched cluster file](NodeOptions::follow), or uses the default if there is no
    /// such file.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub async fn start_with(
        cluster: &Cluster,
        tuning: &Tuning,
        node: &NodeConfig,
        base: &Path,
        options: NodeOptions,
    ) -> Result<Self, NodeError> {
        Self::start_boxed(cluster, tuning, node, base, options).await
    }

    /// Starts the node in a boxed future. An `async fn` is compiled in each crate that awaits it,
    /// with all the generic code that it calls, which here includes both protocols. Boxing compiles
    /// that code only once, in this crate.
    #[inline(never)]
    fn start_boxed<'a>(
        cluster: &'a Cluster,
        tuning: &'a Tuning,
        node: &'a NodeConfig,
        base: &'a Path,
        options: NodeOptions,
    ) -> BoxFuture<'a, Result<Self, NodeError>> {
        Box::pin(async move {
            let host = Host::start().map_err(DriverError::Thread)?;
            let (cluster, tuning, node) = (cluster.clone(), tuning.clone(), node.clone());
            let (base, jobs) = (base.to_path_buf(), host.jobs.clone());
            let start = async move {
                let saved = members::load_metadata(&node.directory(&base));
                let saved = saved.map_err(StoresError::Disk)?;
                let members = Membership::open(&cluster, &tuning, &node, &base, &saved).await;
                let members = members.map_err(NodeError::Door)?;
                Ok(match cluster.protocol {
                    config::Protocol::Chain => {
                        Kind::Chain(Running::start(members, &base, options, jobs).await?)
                    }
                    config::Protocol::Ring => {
                        Kind::Ring(Running::start(members, &base, options, jobs).await?)
                    }
                })
            };
            let kind = host.run(Box::pin(start)).await?;
            Ok(Node(kind, host))
        })
    }

    /// Returns the address for Redis clients.
    pub fn resp(&self) -> SocketAddr {
        match &self.0 {
            Kind::Chain(running) => running.resp,
            Kind::Ring(running) => running.resp,
        }
    }

    /// Returns the address for other nodes.
    pub fn udp(&self) -> SocketAddr {
        match &self.0 {
            Kind::Chain(running) => running.context.node.udp,
            Kind::Ring(running) => running.context.node.udp,
        }
    }

    /// Returns the counters of the node's transport.
    pub fn transport(&self) -> TransportCounters {
        let transport = match &self.0 {
            Kind::Chain(running) => running.context.transport.get(),
            Kind::Ring(running) => running.context.transport.get(),
        };
        transport.map(Transport::counters).unwrap_or_default()
    }

    /// Serves until `shutdown` completes or the node's chain is removed. Then it answers the
    /// requests in flight, persists the actors' state and stops them. If an actor exits
    /// unexpectedly, the node closes all connections immediately and stops.
    ///
    /// If this is the only node that is stopping, it first leaves its chain, which takes about one
    /// lease period. If another node is stopping too, the local coordinator stops immediately.
    /// Otherwise the slower nodes would remove the already stopped nodes from the view, forcing
    /// them to rejoin.
    ///
    /// # Errors
    /// When an actor has failed.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) -> Result<(), NodeError> {
        let (stop, stopped) = oneshot::channel();
        let mut serving = self.serve_boxed(stopped);
        tokio::select! {
            ended = &mut serving => return ended,
            () = shutdown => drop(stop),
        }
        serving.await
    }

    /// Serves until the sender of `stopped` is dropped. The future is boxed to save compile time,
    /// as in [`Self::start_boxed`].
    #[inline(never)]
    fn serve_boxed(
        self,
        stopped: oneshot::Receiver<()>,
    ) -> BoxFuture<'static, Result<(), NodeError>> {
        let shutdown = async { stopped.await.unwrap_or_default() };
        Box::pin(async move {
            let Node(kind, host) = self;
            match kind {
                Kind::Chain(running) => host.run(Box::pin(running.serve(shutdown))).await,
                Kind::Ring(running) => host.run(Box::pin(running.serve(shutdown))).await,
            }
        })
    }
}
