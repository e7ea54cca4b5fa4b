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
//! node of a ring may also have a SWIM failure detector, called a member. This file puts the parts
//! together. They are, lowest layer first:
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
//!
//! [`Store`]: chainring_model::store::Store

mod activity;
mod alarm;
mod chain;
mod context;
mod descriptors;
mod event_loop;
mod follow;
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
mod observe;
mod orders;
mod past;
mod peers;
mod placement;
mod protocol;
mod ring;
mod rivals;
mod round_trips;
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

use crate::config::{self, Cluster, KeysError, NodeConfig, Tuning};
use crate::resp::{Executor, Server, ServerOptions};
use crate::status::me;
use crate::tasks::{SpawnBoxed, spawn_blocking};
use activity::Activity;
use chain::ChainProtocol;
use chainring_commands::Level;
use chainring_commands::limits::Memory;
use chainring_commands::shard_map::Hashing;
use chainring_model::extension::Extension;
use chainring_model::release::Release;
#[cfg(feature = "mutants")]
use chainring_runtime::driver::Lead;
use chainring_runtime::driver::{
    Driver, DriverConfig, DriverError, Inbox, Observer, Outbox, Releases, Router, Routes,
};
use chainring_runtime::journal::Upgrade;
use chainring_runtime::trace::TraceFile;
use chainring_runtime::transport::{
    Endpoint, Key, Post, Transport, TransportConfig, TransportCounters, TransportError,
};
use context::{Access, AuditLink, Clocks, Context, Operate};
use event_loop::EventLoop;
use futures_util::future::{BoxFuture, join};
use host::{Host, Jobs};
use level::NodeLevel;
use loops::Loops;
use members::Membership;
use observe::{ActorObservers, StatusRegistry};
use orders::watch_coordinators;
use peers::{
    Stopping, clock_listener, greeting, watch_clocks, watch_contact, watch_disks, watch_levels,
};
#[cfg(feature = "mutants")]
pub use protocol::lack;
use protocol::{ActorConfig, Protocol, actors_with};
use ring::RingProtocol;
use serde::Serialize;
use service::NodeService;
use session::client::{GatewayClient, MessageSender};
use shaper::{Heartbeats, NodeShaper};
use stateright::actor::Id;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use stores::{DisksOf, StoresError};
use syncs::Timed;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use topics::dispatch;
use watchdog::Watchdog;

/// Maximum size in memory of the messages that wait for the actors. The largest entry has to fit.
const INBOX_BYTES: usize = 2 << 30;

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

/// A node that runs a protocol.
struct Running<P: Operate> {
    /// The tasks that run the actors, detect a rollback and audit the replica. The node stops as
    /// soon as any of these tasks exits.
    actors: JoinSet<Result<(), NodeError>>,
    inboxes: Vec<(Id, Inbox<P::Msg>)>,
    context: Arc<Context<P>>,
    stopping: Stopping,
    notifier: witness::ShutdownNotifier,
    server: Option<Server<NodeService<P>>>,
    loops: Loops,
    /// Background tasks, which are aborted when the node stops.
    beside: JoinSet<()>,
    resp: SocketAddr,
    http: http::Port,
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
                let members = Membership::open(&cluster, &tuning, &node, &base).await;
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

    /// Serves until `shutdown` completes, then answers the requests in flight, persists the actors'
    /// state and stops them. If an actor exits unexpectedly, the node closes all connections
    /// immediately and stops.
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

impl<P: Operate> Running<P> {
    async fn start(
        members: Arc<Membership>,
        base: &Path,
        options: NodeOptions,
        jobs: Jobs,
    ) -> Result<Self, NodeError> {
        let (cluster, tuning, node) = (&members.cluster(), &members.tuning, &members.own);
        let level = Arc::new(NodeLevel::open(&node.directory(base)).map_err(StoresError::Disk)?);
        let (deadline, memory) = (tuning.deadline(cluster), members.memory);
        let configs = actors_with::<P>(cluster, tuning, node, deadline, Some(memory));
        let server_options = server_options::of(cluster, tuning, node, base, configs.len())?;
        let hashing = placement::hashing(cluster, tuning, node, base)?;
        let http = http::Port::open(tuning.http.unwrap_or_default(), node.id).await?;
        let (configs, disks) = open_stores::<P>(&members, hashing, configs, base).await?;
        let (journal, room, upgrade) = (disks.activity(), disks.room(), disks.upgrade());
        let witness = witness::Prepared::new(cluster, node, base, disks.length())?;
        let trace = options.trace.map(|path| open_trace(path, &members, deadline)).transpose()?;
        let config = transport_config(cluster, tuning, memory, hashing, cluster.keys(base)?);
        let endpoint = bind(node.udp, config, level.in_use())?;

        let registry = StatusRegistry::of(&configs, &members.roster);
        let (activity, is_traced) = (Activity::new(node.replica(), tuning.busy()), trace.is_some());
        let inputs = inputs::InputSource::new(Arc::clone(&level), Arc::clone(&activity));
        inputs.enter(is_traced);
        let watches = ActorObservers::of(&registry, is_traced);
        #[cfg(feature = "otlp")]
        let watches = observe::spans::WithSpans::new(watches, tuning, cluster.cluster, node.id);
        let driver = driver::<P>(configs, Timed(disks, http.syncs()), watches, trace);
        let (heartbeats, transport) = (Heartbeats::new(), Arc::<OnceLock<Transport>>::default());
        let round_trips = round_trips::RoundTrips::new(&transport);
        let shaper = NodeShaper::<P>::new(&heartbeats, &activity, &round_trips, &journal);
        let driver = driver.shaped(shaper);
        #[cfg(feature = "mutants")]
        let (is_led, driver) = match options.lead {
            Some(Leader(make)) => (true, driver.led(make())),
            None => (false, driver),
        };
        #[cfg(not(feature = "mutants"))]
        let is_led = false;
        let inboxes: Vec<_> = driver.inboxes().collect();
        let post: Arc<OnceLock<Mutex<Out<P::Msg>>>> = Arc::default();
        let clients = gateway_clients(&registry, &inboxes, &courier(Arc::clone(&post)), deadline);
        let routes = routes(&registry, &inboxes, &clients);
        let (of_clocks, clocks) = clock_listener();
        let (topics, heard) = listeners::listeners(&activity, &heartbeats, of_clocks);
        let routes = routes.beside(node.witness(), dispatch(topics, witness.listener()));
        // Skip the rollback detector's message filter when a test scheduler drives the actors,
        // because the schedule relies on every message being delivered.
        let routes = Arc::new(if is_led { routes } else { routes.filter(witness.filter()) });

        let (attached, mut receiver) = endpoint.attach(members.book.clone(), Arc::clone(&routes));
        let transport_ref = transport.get_or_init(|| attached);
        let router = Router::new(routes.clone(), transport_ref.post_by(P::purpose));
        post.get_or_init(|| Mutex::new(router));
        let large = receiver.carry_large_sharing(transport_ref, P::purpose, P::written_values)?;
        let mut beside = members.run(&transport);
        admit(&members, || _ = receiver.turn()).await?;
        let witness = witness.start(transport_ref.urgent_post())?;
        witness.await_verdict(&mut receiver).await?;
        admit(&members, || ()).await?; // a late reply may report that this node was removed
        let started = driver.start(Router::new(routes, large.post()))?;
        let event_loop = EventLoop::new(started, P::timer_may_take_long, receiver, &activity)?;
        let notifier = witness.notifier();
        let mut actors = start_guards(witness, Arc::clone(&members));
        let access =
            follow_files(options.follow, base, &members, &server_options, &transport, &mut beside);
        let context = Arc::new(Context {
            node: node.clone(),
            dir: node.directory(base),
            clients,
            hashing,
            roster: Arc::clone(&members.roster),
            members: Arc::clone(&members),
            level,
            activity,
            round_trips,
            registry,
            transport: Arc::clone(&transport),
            access,
            room,
            full: Mutex::default(),
            findings: Default::default(),
            reach: Mutex::default(),
            slow: Mutex::default(),
            clocks: Clocks::new(Arc::clone(&inputs.time)),
            inputs,
            http: http.address(),
        });
        let watchdog = Watchdog::new(&context, heartbeats, journal, is_led);
        actors.spawn_boxed(takeover::run(jobs, event_loop, watchdog));
        beside.spawn_boxed(watch_clocks(Arc::clone(&context), clocks));
        let executor = start_tasks(&context, upgrade, heard.calls, &mut beside, is_led);
        actors.spawn_boxed(audit(Arc::clone(&context), &inboxes, heard.audit));
        let (server, resp, stopping) = (None, node.resp, heard.stopping);
        let loops = Loops::start(cluster.loops).map_err(NodeError::Loops)?;
        let front = NodeService::of(Arc::clone(&context), executor);
        Running { actors, inboxes, context, stopping, notifier, server, loops, beside, resp, http }
            .open(front, server_options, heard.peers)
            .await
    }

    /// Waits until the actors have started, and then listens for clients.
    async fn open(
        mut self,
        front: NodeService<P>,
        options: ServerOptions,
        peers: http::PeerMessages,
    ) -> Result<Self, NodeError> {
        let context = &self.context;
        let opened = async {
            for client in &context.clients {
                client.opened().await;
            }
            context.clocks.compared().await;
            if let Some(executor) = crate::resp::Service::chains(&front) {
                executor.await_maps().await;
            }
        };
        tokio::select! {
            () = opened => {}
            failed = ended(&mut self.actors) => {
                return Err(failed.err().unwrap_or(NodeError::EndedEarly));
            }
        }
        let address = self.resp;
        let failed = |source| NodeError::Resp { address, source };
        let server = Server::bind(address, front, options).await.map_err(failed)?;
        server.answer_as_redis(context.members.tuning.answer_as_redis == Some(true));
        self.resp = server.local_addr().map_err(failed)?;
        self.http.attach(Arc::clone(context), server.metrics(), peers);
        self.server = Some(server.on(self.loops.handles.clone()));
        Ok(self)
    }

    async fn serve(mut self, shutdown: impl Future<Output = ()>) -> Result<(), NodeError> {
        if let Some(server) = self.server.take() {
            let coordinator = self.context.node.coordinator_actor();
            let coordinator = self.inboxes.iter().find(|(id, _)| *id == coordinator);
            let (stop, stopped) = oneshot::channel::<()>();
            let stopped = futures_util::FutureExt::shared(stopped);
            let serves = async {
                tokio::select! {
                    () = server.serve(async { _ = stopped.clone().await }) => {}
                    () = Stopping::drained(&self.context, stopped.clone()) => {}
                }
            };
            let hands_over = async {
                shutdown.await;
                drop(stop);
                self.stopping.hand_over(&self.context).await;
                if let Some((_, coordinator)) = coordinator {
                    coordinator.stop();
                }
            };
            tokio::select! {
                _ = join(serves, hands_over) => {}
                failed = ended(&mut self.actors) => {
                    // Dropping the server has closed all connections, so no client is left waiting
                    // for a reply that cannot arrive.
                    let why = failed.err().unwrap_or(NodeError::EndedEarly);
                    error!("{why}");
                    return Err(why);
                }
            }
        }
        self.beside.abort_all();
        self.notifier.announce_and_wait().await;
        self.inboxes.iter().for_each(|(_, inbox)| inbox.stop());
        ended(&mut self.actors).await?;
        self.notifier.announce().await;
        Ok(())
    }
}

/// A node's actors with their configurations, before they are started.
type ActorsOf<P> = Vec<(ActorConfig, <P as Protocol>::Actor)>;

/// Waits until the cluster's node list allows this node to serve.
async fn admit(members: &Membership, receive: impl FnMut()) -> Result<(), NodeError> {
    match members.admit(receive).await.map_err(NodeError::Door)? {
        Some(witness) => Err(NodeError::OtherStores { node: members.own.id, witness }),
        None => Ok(()),
    }
}

/// Starts the tasks that stop a node whose disk was rolled back, or that was removed.
fn start_guards(
    witness: witness::Running,
    members: Arc<Membership>,
) -> JoinSet<Result<(), NodeError>> {
    let mut guards = JoinSet::new();
    guards.spawn_boxed(async { Err(witness.run_background().await) });
    guards.spawn_boxed(until_removed(members));
    guards
}

/// Waits until this node is removed from the cluster, and returns the error that stops it.
async fn until_removed(members: Arc<Membership>) -> Result<(), NodeError> {
    Err(NodeError::Door(members.until_removed().await))
}

/// Starts the tasks that watch for changes to the cluster file, the key file and the certificate.
fn follow_files(
    file: Option<PathBuf>,
    base: &Path,
    members: &Arc<Membership>,
    options: &ServerOptions,
    transport: &Arc<OnceLock<Transport>>,
    beside: &mut JoinSet<()>,
) -> Arc<Access> {
    let cluster = members.cluster();
    let access =
        Arc::new(Access::new(options.tls.clone(), cluster.users_fingerprint_with(&members.tuning)));
    if let Some(file) = file {
        let started = (&cluster, &members.tuning);
        let follower = server_options::Follower::new(started, &members.own, base, options, &access);
        beside.spawn_boxed(follow::follow(file, Arc::clone(members), follower));
        beside.spawn_boxed(keys::follow(cluster, base.to_path_buf(), Arc::clone(transport)));
    }
    if let Some(tls) = &options.tls {
        beside.spawn_boxed(server_options::renew(tls.clone(), Arc::clone(&access)));
    }
    access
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

/// Starts the background tasks that need only the node's context. Returns the executor of
/// commands, or `None` under a test scheduler.
fn start_tasks<P: Operate>(
    context: &Arc<Context<P>>,
    upgrade: Upgrade,
    calls: mpsc::Receiver<(Id, chainring_model::kv::Value)>,
    beside: &mut JoinSet<()>,
    is_led: bool,
) -> Option<Executor> {
    context.check_removals();
    beside.spawn_boxed(upgrade_stores(Arc::clone(context), upgrade));
    beside.spawn_boxed(links::watch(Arc::clone(context)));
    beside.spawn_boxed(watch_disks(Arc::clone(context)));
    // A test scheduler replays a model's single-key operations, so disable command batches and the
    // background tasks that could interfere with the schedule.
    let executor = if is_led { None } else { P::executor(context, beside) };
    if let Some(executor) = &executor {
        executor.connect(Arc::clone(context) as _, calls, beside);
        beside.spawn_boxed(peers::watch_memory(Arc::clone(context), executor.clone()));
    }
    if !is_led {
        beside.spawn_boxed(slow_disk::watch_sync_delay(context.dir.clone()));
        beside.spawn_boxed(watch_contact(Arc::clone(context)));
        beside.spawn_boxed(peers::watch_taken_out(Arc::clone(context)));
        beside.spawn_boxed(watch_coordinators(Arc::clone(context)));
    }
    beside.spawn_boxed(P::run_background(Arc::clone(context)));
    executor
}

/// Raises each format on the disk once no node may go back to a release that lacks it.
async fn upgrade_stores<P: Operate>(context: Arc<Context<P>>, upgrade: Upgrade) {
    context.level.reached(Level::packs_rows).await;
    upgrade.request_format(6);
    context.level.reached(Level::journals_references).await;
    upgrade.request_format(7);
}

/// Continuously compares the replica's data with its peers'. Returns an error if another replica
/// shows that this node's disk was rolled back, or if the cluster uses a feature level that this
/// release does not support.
fn audit<P: Operate>(
    context: Arc<Context<P>>,
    inboxes: &[(Id, Inbox<P::Msg>)],
    heard: mpsc::Receiver<(Id, Extension)>,
) -> impl Future<Output = Result<(), NodeError>> + use<P> {
    let replica = inboxes.iter().find(|(id, _)| *id == context.node.replica());
    let link = replica.map(|(_, replica)| AuditLink { replica: replica.clone(), heard });
    async move {
        let (node, link) = (context.node.id, link.ok_or(NodeError::EndedEarly)?);
        let audit = async {
            context.level.reached(Level::has_audits).await;
            P::audit(Arc::clone(&context), link).await
        };
        Err(tokio::select! {
            witness = audit => NodeError::WentBack { node, witness },
            error = watch_levels(Arc::clone(&context)) => StoresError::Disk(error).into(),
        })
    }
}

/// Waits for the first task in `actors` to exit, and returns its result.
async fn ended(actors: &mut JoinSet<Result<(), NodeError>>) -> Result<(), NodeError> {
    match actors.join_next().await {
        Some(Ok(result)) => result,
        Some(Err(_)) | None => Err(NodeError::EndedEarly),
    }
}

fn open_trace(
    path: PathBuf,
    members: &Membership,
    deadline: Duration,
) -> Result<TraceFile, NodeError> {
    let (cluster, mut tuning) = (members.cluster(), Tuning::default().with_deadline(deadline));
    for node in &cluster.nodes {
        tuning = tuning.with_addresses(node.id, members.tuning.addresses(node));
    }
    tuning.limits.get_or_insert_default().memory = Some(members.memory.0);
    TraceFile::append(&path, members.own.id, &cluster.without_secrets().to_text_with(&tuning))
        .map_err(|source| NodeError::Trace { path, source })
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
    let greeting = greeting(&cluster.announced_settings(hashing));
    let usual = TransportConfig::default();
    let socket_buffer = tuning.socket_buffer().map_or(usual.socket_buffer, |bytes| bytes as usize);
    let [kept, held] = [memory.transfer_bytes(); 2];
    TransportConfig { cluster: number, keys, mtu, greeting, socket_buffer, kept, held, ..usual }
}

type DriverOf<P> = Driver<<P as Protocol>::Actor, Timed<DisksOf<P>>>;

/// Creates the driver of a node's actors, with their observer and trace.
fn driver<P: Operate>(
    actors: ActorsOf<P>,
    disks: Timed<DisksOf<P>>,
    watches: impl Observer<P::Actor> + 'static,
    trace: Option<TraceFile>,
) -> DriverOf<P> {
    let actors = actors.into_iter().map(|(config, actor)| (config.id, actor)).collect();
    let releases = Releases {
        leaves_at_once: |actor: &P::Actor, src, dst, msg| actor.leaves_at_once(src, dst, msg),
        barrier: |actor, msg| actor.is_barrier(msg),
        covers: |actor, earlier, later| actor.is_covered(earlier, later),
        waits_for_company: |actor, timer| actor.waits_for_company(timer),
    };
    let config = DriverConfig { inbox_bytes: INBOX_BYTES, ..DriverConfig::default() };
    let driver = Driver::of(actors, disks, config).releases(releases);
    match trace {
        Some(file) => driver.observed(watches, file),
        None => driver.observed(watches, io::sink()),
    }
}

/// Creates the in-process client of each gateway.
fn gateway_clients<P: Operate>(
    registry: &StatusRegistry<P>,
    inboxes: &[(Id, Inbox<P::Msg>)],
    courier: &Arc<MessageSender<P::Msg>>,
    deadline: Duration,
) -> Vec<GatewayClient<P>> {
    let actors = registry.actors().iter().zip(inboxes);
    let gateways = actors.filter_map(|(status, inbox)| Some((status.config.client?, inbox)));
    let client = |(id, gateway): (Id, &(Id, Inbox<P::Msg>))| {
        let (courier, sizes) = (Arc::clone(courier), Arc::clone(registry.sizes()));
        GatewayClient::new(id, gateway.clone(), courier, sizes, deadline)
    };
    gateways.map(client).collect()
}

/// Builds the routes to this process's actors and to the gateways' clients.
fn routes<P: Operate>(
    registry: &StatusRegistry<P>,
    inboxes: &[(Id, Inbox<P::Msg>)],
    clients: &[GatewayClient<P>],
) -> Routes<P::Msg> {
    let mut routes = Routes::new();
    for (id, inbox) in inboxes {
        routes = routes.inbox(*id, inbox.clone());
    }
    for (id, client) in registry.actors().iter().filter_map(|it| it.config.client).zip(clients) {
        let client: GatewayClient<P> = client.clone();
        routes = routes.listener(id, move |src, _, msg| client.deliver(src, msg));
    }
    routes
}

/// A router for senders that are not actors. It reaches local actors and the network.
type Out<Msg> = Router<Msg, Post<Msg>>;

/// Returns the function that gateway clients use to send messages. It drops them until `out` is
/// set. The lock is rarely taken, since operations go straight to the gateway's inbox.
fn courier<Msg>(out: Arc<OnceLock<Mutex<Out<Msg>>>>) -> Arc<MessageSender<Msg>>
where
    Msg: Serialize + Send + 'static,
{
    Arc::new(move |src, dst, msg| {
        let Some(out) = out.get() else { return };
        let mut out = out.lock().unwrap_or_else(PoisonError::into_inner);
        out.flush(); // picks up changed peer addresses
        out.send(src, dst, msg);
        out.flush();
    })
}
