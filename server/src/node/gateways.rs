//! Gives a running node a gateway to each chain that is added, and ends the gateway to each chain
//! that is removed.
//!
//! A node saves its list of nodes before it changes its stores. So after a crash at any point it
//! starts with the same gateways, or finishes the change then.

use super::context::{Context, Operate};
use super::members::note;
use super::protocol::{Role, actors_with};
use super::session::batches::start_gathering;
use super::session::client::{GatewayClient, MessageSender};
use super::stores;
use crate::config::Cluster;
use crate::mutex::lock;
use crate::resp::Executor;
use crate::tasks::{SpawnBoxed, spawn_blocking};
use chainring_runtime::driver::Routes;
use chainring_runtime::internal::{ActorList, StoreList, add_routes};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The interval between two looks at the cluster's chains, and the pause after a failure.
const INTERVAL: Duration = Duration::from_millis(200);
const RETRY: Duration = Duration::from_secs(1);

/// The parts of a running node that a gateway is attached to.
pub(super) struct Attachments<P: Operate> {
    pub actors: ActorList<P::Actor>,
    pub stores: Arc<StoreList<P::Key, P::Row>>,
    pub routes: Arc<Routes<P::Msg>>,
    pub courier: Arc<MessageSender<P::Msg>>,
}

/// A node's gateways to the chains that were added to its cluster.
pub(super) struct Gateways<P: Operate> {
    node: Arc<Context<P>>,
    executor: Executor,
    attachments: Attachments<P>,
    added: Vec<Added>,
    /// Whether the node has had a gateway to a chain that is gone.
    has_removed: bool,
}

struct Added {
    chain: u32,
    /// A replica of the chain, which tells it from a later chain with its number.
    replica: u32,
    /// They end with this.
    _tasks: JoinSet<()>,
}

impl<P: Operate> Gateways<P> {
    /// Lets commands use the gateways to added chains that the node has built from `cluster`.
    pub fn new(
        node: Arc<Context<P>>,
        executor: Executor,
        attachments: Attachments<P>,
        cluster: &Cluster,
    ) -> Self {
        let clients = node.clients.all();
        let mut gateways =
            Gateways { node, executor, attachments, added: Vec::new(), has_removed: false };
        for client in clients.into_iter().skip(cluster.first_chains() as usize) {
            gateways.serve(client, cluster);
        }
        gateways
    }

    /// Follows the cluster's chains until the node stops.
    pub async fn follow(mut self) {
        let mut failure = None;
        loop {
            sleep(if failure.is_some() { RETRY } else { INTERVAL }).await;
            let differs = |it: &Cluster| self.is_last_removed(it) || self.lacks_one(it);
            if failure.is_some() || self.node.with_roster(differs) {
                let why = self.adapt().await.err();
                let why = why.map(|why| format!("it cannot follow a change of the chains: {why}"));
                note(&mut failure, why);
                lock(&self.node.findings.of_gateways).clone_from(&failure);
            }
        }
    }

    fn is_last_removed(&self, cluster: &Cluster) -> bool {
        self.added.last().is_some_and(|last| cluster.has_removed_chain(last.chain, last.replica))
    }

    fn lacks_one(&self, cluster: &Cluster) -> bool {
        cluster.chains().count() > self.node.clients.count()
    }

    async fn adapt(&mut self) -> Result<(), String> {
        let cluster = Arc::new(self.node.members.cluster());
        if !self.node.members.save().await {
            return Err("its list of nodes is not saved".into());
        }
        while self.is_last_removed(&cluster) {
            self.remove_last().await?;
        }
        let node = Arc::clone(&self.node);
        let listed = Arc::clone(&cluster);
        let in_use = node.clients.count() as u32;
        blocking(move || stores::retire::<P>(&listed, in_use, &node.dir)).await?;
        while self.lacks_one(&cluster) {
            // By an old map, the keys of a removed chain would be sent to the new one.
            if self.has_removed && self.executor.status(0).await.is_none() {
                return Err("chain 1 does not answer".into());
            }
            self.add_next(&cluster).await?;
        }
        Ok(())
    }

    async fn add_next(&mut self, cluster: &Arc<Cluster>) -> Result<(), String> {
        let Attachments { actors, routes, courier, .. } = &self.attachments;
        let Context { members, registry, clients, .. } = &*self.node;
        let chain = clients.count() as u32 + 1;
        let deadline = clients.first().deadline();
        let tuning = members.actors_tuning(cluster);
        let all = actors_with::<P>(cluster, &tuning, &members.own, deadline, Some(members.memory));
        let mut gateways = all.into_iter().enumerate().filter(|it| it.1.0.role == Role::Gateway);
        let (index, (config, actor)) = gateways.nth(chain as usize - 1).ok_or("it has no actor")?;
        let client_id = config.client.ok_or("its gateway has no client")?;
        if index != registry.actors().len() {
            return Err("the cluster now gives it a coordinator as well; restart it".into());
        }

        let node = Arc::clone(&self.node);
        let listed = Arc::clone(cluster);
        let list = Arc::clone(&self.attachments.stores);
        let storage = blocking(move || {
            let store =
                stores::open_added::<P>(&listed, node.hashing, &node.node, &config, &node.dir)?;
            Ok::<_, stores::StoresError>(list.push(store)?)
        });
        let storage = storage.await?;

        let gateway = (config.id, actors.inbox(index));
        let sizes = Arc::clone(registry.sizes());
        let client =
            GatewayClient::new(client_id, gateway.clone(), Arc::clone(courier), sizes, deadline);
        let listener = client.clone();
        add_routes(routes, gateway, client_id, move |src, _, msg| listener.deliver(src, msg));
        registry.push_gateway(config, cluster.without_secrets().to_text_with(&tuning));
        actors.start(index, config.id, actor, storage);
        client.opened().await;
        clients.push(client.clone());
        self.serve(client, cluster);
        info!(chain, "this node has a gateway to a new chain");
        Ok(())
    }

    /// Lets commands use the gateway to the next chain.
    fn serve(&mut self, client: GatewayClient<P>, cluster: &Cluster) {
        let index = self.executor.chains_in_use();
        let mut tasks = JoinSet::new();
        self.executor.add_chain(start_gathering(client, &self.node.activity, &mut tasks));
        tasks.spawn_boxed(self.executor.clone().follow_chain(index as usize));
        let chain = index + 1;
        self.added.push(Added { chain, replica: cluster.newest_replica(chain), _tasks: tasks });
    }

    async fn remove_last(&mut self) -> Result<(), String> {
        self.executor.remove_chain();
        // This fails the commands that wait for the chain. Some of them have no deadline.
        self.added.pop();
        self.has_removed = true;
        self.node.clients.pop();
        self.node.registry.pop_gateway();
        let (done, is_stopped) = oneshot::channel();
        let index = self.node.registry.actors().len();
        self.attachments.actors.stop(index, || _ = done.send(()));
        is_stopped.await.map_err(|_| "its actors have stopped")?;
        let list = Arc::clone(&self.attachments.stores);
        blocking(move || list.pop()).await
    }
}

/// Does work that waits for the disk on another thread.
async fn blocking<T: Send + 'static, E: Display>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String> {
    let done = spawn_blocking(move || work().map_err(|error| error.to_string())).await;
    done.map_err(|error| error.to_string())?
}
