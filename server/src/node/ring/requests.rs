//! Connects clients to the ring, and runs the tasks that form batches and delete expired keys.

mod batches;
mod groups;
mod keyless;
mod lists;
mod pace;
mod reads;
mod unknown_sizes;
mod writes;

use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::node::ring::RingProtocol;
use crate::resp::{Backend, Executor, Peer, Position, Registers, Stored, Unready};
use crate::tasks::SpawnBoxed;
use batches::gather;
use chainring_commands::Level;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::Base;
use chainring_model::internal::metadata::Group;
use chainring_model::kv::Key;
use chainring_model::ring::{Message, View};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use groups::Groups;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use unknown_sizes::UnknownSizes;

/// Interval between checks for expired keys in the node's replica.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How many expired keys a node deletes concurrently.
const CONCURRENCY: usize = 32;

struct Node {
    context: Arc<Context<RingProtocol>>,
}

/// Starts the tasks that batch client commands and delete expired keys.
pub(super) fn start(context: &Arc<Context<RingProtocol>>, tasks: &mut JoinSet<()>) -> Executor {
    #[expect(clippy::disallowed_methods, reason = "each run has a share of the admission")]
    let (runs, gathered) = mpsc::unbounded_channel();
    #[expect(clippy::disallowed_methods, reason = "its runs still have that share")]
    let (keyless, of_keyless) = mpsc::unbounded_channel();
    tasks.spawn_boxed(keyless::execute_all(Arc::clone(&context.inputs), of_keyless));
    context.inputs.sizes.get_or_init(|| Arc::clone(context.registry.sizes()));
    let unknown = UnknownSizes::new(Arc::clone(context));
    let groups = Groups { node: Arc::clone(context) };
    tasks.spawn_boxed(gather(context.clients.first().clone(), gathered, keyless, unknown, groups));
    let ring = Executor::new(Node { context: Arc::clone(context) }, vec![runs], Arc::default());
    tasks.spawn_boxed(delete_due_keys(Arc::clone(context), ring.clone()));
    ring
}

/// Deletes the replica's expired keys by ordinary commands, so that each expiry time is checked
/// again against a quorum's value.
async fn delete_due_keys(node: Arc<Context<RingProtocol>>, ring: Executor) {
    let Some(replica) = node.registry.with_role(Role::Replica).next() else {
        return std::future::pending().await;
    };
    let deadlines = replica.status().deadlines;
    loop {
        sleep(POLL_INTERVAL).await;
        while let Some(found) = node.now().and_then(|now| deadlines.ask(now)) {
            // Wake the replica, because the search for expired keys runs only after one of its
            // steps.
            node.clients.first().send(node.node.replica(), Message::Wake);
            let Ok(Ok((keys, has_more))) = timeout(POLL_INTERVAL, found).await else { break };
            let delete = async |(db, name): (u8, Key)| _ = ring.expire(db, &name).await;
            stream::iter(keys).for_each_concurrent(CONCURRENCY, delete).await;
            if !has_more {
                break;
            }
            sleep(Duration::from_millis(2)).await;
        }
    }
}

impl Backend for Node {
    fn base(&self) -> Base {
        Base::ONE
    }

    fn metadata(&self) -> &crate::resp::SharedMetadata {
        &self.context.members.metadata
    }

    fn group_with(&self, nodes: &BTreeSet<Id>) -> Option<Group> {
        self.context.group_with(nodes)
    }

    fn ring_view(&self) -> Option<View> {
        self.context.newest_view(self.context.node.chain)
    }

    fn level(&self) -> Level {
        self.context.level.in_use()
    }

    fn limits(&self) -> Limits {
        self.context.limits()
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

    fn disk_room(&self) -> u64 {
        self.context.room.bytes()
    }

    fn kill_scripts(&self) -> bool {
        self.context.inputs.scripts.kill()
    }

    fn micros(&self) -> Option<i64> {
        self.context.micros()
    }

    fn full(&self, _: usize) -> Option<String> {
        self.context.full(0)
    }

    fn size_hint(&self, key: &[u8]) -> usize {
        self.context.registry.sizes().of(key)
    }

    fn members(&self, _: usize) -> usize {
        let view = self.context.gateway_view(0);
        view.map_or(0, |view| view.old_replicas(0).len() / 2 + 1)
    }

    fn follows(&self, _: usize) -> Option<u64> {
        None
    }

    /// Returns 0, since a ring does not count expired keys.
    fn expired(&self) -> u64 {
        0
    }

    fn registers(&self) -> Option<&dyn Registers> {
        Some(self)
    }
}

impl Registers for Node {
    fn list(&self, from: Position, limit: usize) -> BoxFuture<'_, Option<Stored>> {
        Box::pin(lists::stored(&self.context, from, limit))
    }
}
