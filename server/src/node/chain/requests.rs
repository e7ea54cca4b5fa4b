//! Connects clients to the chains, and runs the tasks that form batches and delete expired keys.

mod cluster_mode;
mod recoveries;
mod snapshot;
mod task;

use crate::config::NodeConfig;
use crate::mutex::lock;
use crate::node::chain::ChainProtocol;
use crate::node::context::{Context, Notice};
use crate::node::protocol::Role;
use crate::node::session::batches::start_gathering;
use crate::resp::SharedMetadata;
use crate::resp::keep_shared_rows_equal;
use crate::resp::{Backend, BackupSnapshot, Events, Executor, Peer, ReadSnapshot, Unready};
use crate::tasks::SpawnBoxed;
use chainring_commands::internal::cold;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::Base;
use chainring_commands::{Level, long_string_len, read_with};
use chainring_model::busy::INTERVAL;
use chainring_model::front::delivery::Member;
use chainring_model::internal::metadata::Group;
use chainring_model::kv::Table;
use chainring_runtime::clock::{BootClock, Clock};
use futures_util::future::BoxFuture;
use recoveries::Recoveries;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{
    AtomicBool,
    Ordering::{Relaxed, SeqCst},
};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

/// Interval at which the head's node checks for expired keys, and at which every node polls its
/// replica's status.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Minimum interval between two small batches that delete expired keys. The pause leaves most of
/// the chain's capacity to clients.
const SLICES: Duration = Duration::from_millis(6);

/// Maximum number of rows in an expiry batch that counts as small. A larger batch means that
/// expired keys are piling up, so the next batch is sent without a pause.
const SMALL_SLICE: usize = 512;

#[derive(Clone)]
struct Node {
    context: Arc<Context<ChainProtocol>>,
    recoveries: Arc<Recoveries>,
}

/// Starts the tasks that batch commands, delete expired keys, move keys and poll the replica.
pub(super) fn start(context: &Arc<Context<ChainProtocol>>, tasks: &mut JoinSet<()>) -> Executor {
    // The tasks of added chains end with their gateways: see `gateways`.
    let first_chains = context.clients.all().into_iter().take(context.base().chains as usize);
    let queues = first_chains.map(|it| start_gathering(it, &context.activity, tasks)).collect();
    let (recoveries, note) = Recoveries::open(context);
    let node = Node { context: Arc::clone(context), recoveries: recoveries.into() };
    let events = Arc::new(Events::default());
    let (listener, sizes) = (Arc::clone(&events), Arc::clone(context.registry.sizes()));
    let was_large = Arc::<AtomicBool>::default();
    let is_large = Arc::clone(&was_large);
    context.own_client().on_commit(move |index, effects| {
        for (key, value) in effects.writes.iter().take_while(|(key, _)| key.table() != Table::Parts)
        {
            let value = value.as_deref().unwrap_or_default();
            match (key.table(), &key[..]) {
                (Table::Plain, name) => sizes.note(name, value.len()),
                (_, [_db, name @ ..]) => sizes.note(name, long_string_len(value).unwrap_or(0)),
                (_, []) => {}
            }
        }
        if effects.writes.len() > SMALL_SLICE {
            is_large.store(true, Relaxed);
        }
        listener.committed(index, effects);
    });
    let executor = Executor::new(node.clone(), queues, Arc::clone(&events));
    executor.set_cluster_mode(cluster_mode::at_start(context));
    tasks.spawn_boxed(cluster_mode::follow(Arc::clone(context), executor.clone()));
    tasks.spawn_boxed(Arc::clone(&node.recoveries).follow(executor.clone(), note));
    _ = context.inputs.receivers.set(events.receivers());
    tasks.spawn_boxed(sweep(node.clone(), executor.clone(), was_large));
    tasks.spawn_boxed(announce_commits(node.clone(), executor.clone()));
    tasks.spawn_boxed(executor.clone().answer_census());
    tasks.spawn_boxed(executor.clone().watch_chains());
    tasks.spawn_boxed(task::run(Arc::clone(context), executor.clone()));
    tasks.spawn_boxed(keep_shared_rows_equal(executor.clone()));
    let polled = executor.clone();
    tasks.spawn_boxed(async move {
        let mut look = interval(POLL_INTERVAL);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            look.tick().await;
            let is_alone = node.context.with_roster(|cluster| cluster.nodes.len() == 1);
            *lock(&node.context.findings.chains_with_keys) = polled.chains_with_keys();
            events.poll(node.member(node.own()), is_alone);
        }
    });
    executor
}

/// In cluster mode, tells the other nodes this one's commit index, for their `CLUSTER SHARDS`.
async fn announce_commits(node: Node, executor: Executor) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let committed = executor.is_in_cluster_mode().then(|| node.committed());
        node.context.announce(Notice::Committed, committed);
    }
}

/// Deletes expired keys through ordinary write requests while this node is the chain's head. It is
/// safe for two nodes to do so concurrently.
async fn sweep(node: Node, executor: Executor, was_large: Arc<AtomicBool>) {
    let [mut look, mut slices] = [POLL_INTERVAL, SLICES].map(interval);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    slices.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        look.tick().await;
        if node.is_head() {
            let mut is_first = true;
            while executor.sweep(node.own(), std::mem::take(&mut is_first)).await {
                if !was_large.swap(false, Relaxed) {
                    slices.tick().await;
                }
            }
        }
    }
}

impl Node {
    /// Returns the state of the replica after its last step, if it is a member of `chain`.
    fn published(&self, chain: usize) -> Option<Member> {
        let replica = self.context.registry.with_role(Role::Replica).next()?;
        let (view, status) = (replica.view().filter(|_| chain == self.own())?, replica.status());
        let has_lease = status.lease || view.coordinators.is_empty();
        let member = Member { committed: status.committed, received: status.received, has_lease };
        view.chain.contains(&replica.config.id).then_some(member)
    }

    /// Returns the zero-based index of this node's chain.
    fn own(&self) -> usize {
        self.context.node.chain as usize - 1
    }
}

impl Backend for Node {
    fn base(&self) -> Base {
        self.context.base()
    }

    fn is_head(&self) -> bool {
        let view = self.context.gateway_view(self.own());
        view.and_then(|view| view.head()) == Some(self.context.node.replica())
    }

    fn nodes(&self) -> BTreeMap<u32, usize> {
        let chain = |node: &NodeConfig| (node.id, node.chain as usize - 1);
        self.context.with_roster(|cluster| cold::map(cluster.nodes.iter().map(chain)))
    }

    fn metadata(&self) -> &SharedMetadata {
        &self.context.members.metadata
    }

    fn ticket(&self, chain: usize) -> Option<u64> {
        self.recoveries.ticket(chain as u32)
    }

    fn accept_loss(&self) {
        self.recoveries.accept_loss();
    }

    fn report(&self, problems: Vec<String>, warnings: Vec<String>) {
        *lock(&self.context.findings.of_chains) = [problems, warnings];
    }

    fn report_move(&self, progress: Option<String>) {
        *lock(&self.context.findings.moving) = progress;
    }

    fn out_of_contact(&self) -> BTreeSet<u32> {
        self.context.reach().out_of_contact.clone()
    }

    fn group_with(&self, nodes: &BTreeSet<Id>) -> Option<Group> {
        self.context.group_with(nodes)
    }

    fn level(&self) -> Level {
        self.context.level.in_use()
    }

    fn limits(&self) -> Limits {
        self.context.limits()
    }

    fn own_chain(&self) -> usize {
        self.own()
    }

    fn deadline(&self) -> Duration {
        self.context.clients.first().deadline()
    }

    fn round_trip(&self) -> Duration {
        self.context.clients.first().round_trip()
    }

    fn unready(&self) -> Option<Unready> {
        self.context.unready()
    }

    fn peers(&self) -> BTreeMap<u32, Peer> {
        self.context.peers()
    }

    fn zone(&self) -> Option<String> {
        self.context.members.zone(self.context.node.id)
    }

    fn committed(&self) -> u64 {
        self.context.registry.with_role(Role::Replica).map(|it| it.status().committed).sum()
    }

    fn disk_room(&self) -> u64 {
        self.context.room.bytes()
    }

    fn kill_scripts(&self) -> bool {
        self.context.inputs.scripts.kill()
    }

    fn micros(&self) -> Option<i64> {
        self.context.micros()
    }

    fn full(&self, chain: usize) -> Option<String> {
        self.context.full(chain)
    }

    fn size_hint(&self, key: &[u8]) -> usize {
        self.context.registry.sizes().of(key)
    }

    fn members(&self, chain: usize) -> usize {
        self.context.gateway_view(chain).map_or(0, |view| view.chain.len())
    }

    fn follows(&self, chain: usize) -> Option<u64> {
        self.published(chain).filter(|member| member.has_lease).map(|member| member.committed)
    }

    fn member(&self, chain: usize) -> Option<Member> {
        // During a long step the lease ends, but the replica cannot publish that.
        let activity = &self.context.activity;
        let is_fresh = activity.step.age(BootClock.now()) < INTERVAL
            && !activity.lease_is_unknown.load(SeqCst);
        self.published(chain).map(|it| Member { has_lease: it.has_lease && is_fresh, ..it })
    }

    fn grace(&self) -> Option<Duration> {
        self.context.activity.grace(&|_| true)
    }

    fn expired(&self) -> u64 {
        self.context.registry.with_role(Role::Replica).map(|replica| replica.status().expired).sum()
    }

    fn snapshot(&self) -> BoxFuture<'_, Option<ReadSnapshot>> {
        Box::pin(async {
            let monitor = self.context.registry.with_role(Role::Replica).next()?.status().monitor;
            let (rows, inputs) = (monitor.snapshot().await?, Arc::clone(&self.context.inputs));
            let index = rows.committed;
            let rows = snapshot::Bounded::new(rows, self.context.members.memory);
            let read = move |run: &[u8]| {
                inputs.for_snapshot(|it| read_with(it, run, &rows, usize::MAX)).into()
            };
            Some(ReadSnapshot { index, read: Box::new(read) })
        })
    }

    fn freeze(&self) -> BoxFuture<'_, Option<BackupSnapshot>> {
        Box::pin(async {
            let replica = self.context.registry.with_role(Role::Replica).next()?;
            let has_lease = |epoch| {
                self.member(self.own()).is_some_and(|it| it.has_lease)
                    && replica.view().is_some_and(|view| view.epoch == epoch)
            };
            let monitor = replica.status().monitor;
            let rows = snapshot::take(&monitor, has_lease).await?;
            let store = rows.store.clone();
            let is_too_old = Box::new(move || store.is_too_old());
            Some(BackupSnapshot {
                chain: self.context.node.chain,
                index: rows.committed,
                rows,
                is_too_old,
            })
        })
    }
}
