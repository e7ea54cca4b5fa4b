//! A node of one protocol: how it starts, serves and stops.

mod actors;
mod resources;
mod tasks;

use super::context::{Context, Operate};
use super::event_loop::EventLoop;
use super::gateways::{Attachments, Gateways};
use super::host::Jobs;
use super::loops::Loops;
use super::members::Membership;
use super::peers::{Stopping, watch_clocks};
use super::service::NodeService;
use super::watchdog::Watchdog;
use super::{NodeError, NodeOptions, http, metadata, takeover, witness, zones};
use crate::resp::{Server, ServerOptions};
use crate::tasks::SpawnBoxed;
use actors::{Assembled, Connected};
use chainring_runtime::driver::{Inbox, Router};
use chainring_runtime::internal::ActorList;
use chainring_runtime::transport::Receiver;
use futures_util::future::join;
use resources::Resources;
use stateright::actor::Id;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;

/// A node that runs a protocol.
pub(super) struct Running<P: Operate> {
    /// The tasks that run the actors, detect a rollback and audit the replica. The node stops as
    /// soon as any of these tasks exits.
    actors: JoinSet<Result<(), NodeError>>,
    inboxes: Vec<(Id, Inbox<P::Msg>)>,
    all_actors: ActorList<P::Actor>,
    /// Tells that the node's chain has been removed.
    chain_removed: Arc<Notify>,
    pub context: Arc<Context<P>>,
    stopping: Stopping,
    notifier: witness::ShutdownNotifier,
    server: Option<Server<NodeService<P>>>,
    loops: Loops,
    /// Background tasks, which are aborted when the node stops.
    beside: JoinSet<()>,
    pub resp: SocketAddr,
    http: http::Port,
}

impl<P: Operate> Running<P> {
    /// Starts a node, and returns when clients can connect.
    pub async fn start(
        members: Arc<Membership>,
        base: &Path,
        options: NodeOptions,
        jobs: Jobs,
    ) -> Result<Self, NodeError> {
        // 1. Take what another process may hold: the ports and the stores.
        let Resources { cluster, zones, server_options, http, stores, witness, endpoint } =
            Resources::<P>::open(&members, base, options.trace.as_deref()).await?;

        // 2. Build the actors, and the state that the tasks share.
        let Assembled { context, driver, wiring, disks } =
            Assembled::new(&members, &cluster, stores, &server_options, &http, &options);

        // 3. Talk to the other nodes.
        let Connected { routes, heard, clocks, mut receiver, post } =
            wiring.connect(&context, endpoint, &witness)?;
        let mut beside = members.run(&context.transport);
        beside.spawn_boxed(watch_clocks(Arc::clone(&context), clocks));

        // 4. Wait until they agree that this node may serve, and on the time.
        let witness = await_admission(&context, witness, &mut receiver).await?;
        context.clocks.precede_actors(|| _ = receiver.turn()).await;

        // 5. Run the actors.
        let started = driver.start(Router::new(Arc::clone(&routes), post))?;
        let all_actors = ActorList::of(&started);
        let event_loop =
            EventLoop::new(started, P::timer_may_take_long, receiver, &context.activity)?;
        let notifier = witness.notifier();
        let chain_removed = Arc::default();
        let mut actors = tasks::start_guards(witness, &members, &chain_removed);
        let watchdog = Watchdog::new(&context, wiring.heartbeats, disks.activity, wiring.is_led);
        actors.spawn_boxed(takeover::run(jobs, event_loop, watchdog));
        actors.spawn_boxed(tasks::audit(Arc::clone(&context), &wiring.inboxes, heard.audit));

        // 6. Run the tasks beside them.
        tasks::follow_files(options.follow, base, &context, &server_options, &mut beside);
        let executor =
            tasks::start(&context, disks.upgrade, heard.calls, &mut beside, wiring.is_led);
        if executor.is_some() {
            beside.spawn_boxed(metadata::run(Arc::clone(&context), heard.metadata));
        }
        if P::SERVES_BY_QUORUM {
            beside.spawn_boxed(zones::follow(Arc::clone(&context), all_actors.clone(), zones));
        } else if let Some(executor) = executor.clone() {
            let attachments = Attachments {
                actors: all_actors.clone(),
                stores: Arc::new(disks.list),
                routes,
                courier: wiring.courier,
            };
            let gateways = Gateways::new(Arc::clone(&context), executor, attachments, &cluster);
            beside.spawn_boxed(gateways.follow());
        }

        // 7. Let clients in.
        let front = NodeService::of(Arc::clone(&context), executor);
        let running = Running {
            actors,
            inboxes: wiring.inboxes,
            all_actors,
            chain_removed,
            resp: context.node.resp,
            context,
            stopping: heard.stopping,
            notifier,
            server: None,
            loops: Loops::start(cluster.loops).map_err(NodeError::Loops)?,
            beside,
            http,
        };
        running.open(front, server_options, heard.peers).await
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
            for client in context.clients.all() {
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

    /// See [`Node::serve`](super::Node::serve).
    pub async fn serve(mut self, shutdown: impl Future<Output = ()>) -> Result<(), NodeError> {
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
                tokio::select! {
                    () = shutdown => {}
                    () = self.chain_removed.notified() => {}
                }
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
        self.all_actors.stop_all();
        ended(&mut self.actors).await?;
        self.notifier.announce().await;
        Ok(())
    }
}

/// Waits until the list of nodes and the rollback detector let this node serve.
async fn await_admission<P: Operate>(
    node: &Context<P>,
    witness: witness::Prepared,
    receiver: &mut Receiver<P::Msg>,
) -> Result<witness::Running, NodeError> {
    admit(&node.members, || _ = receiver.turn()).await?;
    let transport = node.transport.get().ok_or(NodeError::EndedEarly)?;
    let witness = witness.start(transport.urgent_post())?;
    witness.await_verdict(receiver).await?;
    // A late reply may report that this node was removed.
    admit(&node.members, || ()).await.map(|()| witness)
}

/// Waits until the cluster's node list allows this node to serve.
async fn admit(members: &Membership, receive: impl FnMut()) -> Result<(), NodeError> {
    match members.admit(receive).await.map_err(NodeError::Door)? {
        Some(witness) => Err(NodeError::OtherStores { node: members.own.id, witness }),
        None => Ok(()),
    }
}

/// Waits for the first task in `actors` to exit, and returns its result.
async fn ended(actors: &mut JoinSet<Result<(), NodeError>>) -> Result<(), NodeError> {
    match actors.join_next().await {
        Some(Ok(result)) => result,
        Some(Err(_)) | None => Err(NodeError::EndedEarly),
    }
}
