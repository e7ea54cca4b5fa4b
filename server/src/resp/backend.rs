//! What a node provides to its Redis server. The chain and the ring each implement it.

mod registers;
mod run;
mod snapshots;
mod unready;

pub use chainring_model::front::resend::Failure;
pub(crate) use registers::{Registers, Stored};
pub use run::Run;
pub(super) use run::{RunResult, encoded};
pub use snapshots::ReadSnapshot;
pub(crate) use snapshots::{BackupSnapshot, TooOld};
pub(crate) use unready::Unready;

use super::metadata::SharedMetadata;
use chainring_commands::Level;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::Base;
use chainring_model::front::delivery::Member;
use chainring_model::internal::metadata::Group;
use chainring_model::ring;
use futures_util::future::BoxFuture;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a node has announced of itself, as far as its clients are told.
#[derive(Clone, Debug, Default)]
pub(crate) struct Peer {
    pub is_ready: bool,
    /// Its commit index about a second ago. It is announced only in cluster mode.
    pub committed: Option<u64>,
}

/// The interface that a node provides to its client connections. Chains are numbered from 0.
pub(crate) trait Backend: Send + Sync {
    /// Returns how keys were spread over the chains when the cluster was created.
    fn base(&self) -> Base;
    /// Returns the cluster's agreed time in microseconds since 1970, if this node knows it.
    fn micros(&self) -> Option<i64>;
    /// See [`Service::full`](super::Service::full).
    fn full(&self, chain: usize) -> Option<String>;
    /// See [`Service::size_hint`](super::Service::size_hint).
    fn size_hint(&self, key: &[u8]) -> usize;
    /// Returns how many members a chain has, as far as this node knows.
    fn members(&self, chain: usize) -> usize;
    /// Returns the local replica's commit index, if the replica is a member of `chain` and holds a
    /// lease.
    fn follows(&self, chain: usize) -> Option<u64>;
    /// Returns the number of keys that have expired in this node's chain since the node started.
    fn expired(&self) -> u64;
    /// Returns the feature level in use. It never falls.
    fn level(&self) -> Level;
    /// Returns the configured limits on commands, which apply if the level carries limits.
    fn limits(&self) -> Limits;
    /// Returns what the cluster has agreed on.
    fn metadata(&self) -> &SharedMetadata;

    /// See [`Service::deadline`](super::Service::deadline).
    fn deadline(&self) -> Duration {
        super::DEADLINE
    }

    /// Returns what the node knows of its own chain or ring, if that has all these nodes.
    fn group_with(&self, _nodes: &BTreeSet<Id>) -> Option<Group> {
        None
    }

    /// Returns the newest view that a ring's node knows.
    fn ring_view(&self) -> Option<ring::View> {
        None
    }

    /// Returns the round trip to the farthest node.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns why this node is not ready, unless it is.
    fn unready(&self) -> Option<Unready> {
        None
    }

    /// Returns the other nodes that answer, by their ids.
    fn peers(&self) -> BTreeMap<u32, Peer> {
        BTreeMap::new()
    }

    /// Returns the local replica's commit index. A ring has no log, and returns 0.
    fn committed(&self) -> u64 {
        0
    }

    /// Returns this node's zone.
    fn zone(&self) -> Option<String> {
        None
    }

    /// Returns the free bytes of the node's disk.
    fn disk_room(&self) -> u64 {
        u64::MAX
    }

    /// Ends this node's slow scripts, and returns whether there were any.
    fn kill_scripts(&self) -> bool {
        false
    }

    /// Returns the nodes of the chains that have no majority in contact with this node.
    fn out_of_contact(&self) -> BTreeSet<u32> {
        Default::default()
    }

    /// Returns the chain of the local replica.
    fn own_chain(&self) -> usize {
        0
    }

    /// Takes a snapshot after the local replica's next step, if that is a chain member.
    fn snapshot(&self) -> BoxFuture<'_, Option<ReadSnapshot>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the local replica's state, if the replica is a member of `chain`.
    fn member(&self, chain: usize) -> Option<Member> {
        self.follows(chain).map(|it| Member { committed: it, received: it, has_lease: true })
    }

    /// Returns for how much longer busy nodes postpone deadlines, if they do.
    fn grace(&self) -> Option<Duration> {
        None
    }

    /// Takes a snapshot of the local replica that includes every write acknowledged so far. Returns
    /// `None` unless the replica is a chain member with a lease. Waits without a timeout for
    /// pending log entries to commit.
    fn freeze(&self) -> BoxFuture<'_, Option<BackupSnapshot>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the interface for listing a ring's keys, or `None` in a cluster of chains.
    fn registers(&self) -> Option<&dyn Registers> {
        None
    }

    /// Returns whether the local replica is the head of its chain, as far as this node knows.
    fn is_head(&self) -> bool {
        false
    }

    /// Returns the chain of each node that is in the cluster now.
    fn nodes(&self) -> BTreeMap<u32, usize> {
        Default::default()
    }

    /// Returns a number if commands may be sent to a chain. A reply counts only if the number is
    /// the same then: see [`Trust`](chainring_model::internal::Trust).
    fn ticket(&self, _chain: usize) -> Option<u64> {
        Some(0)
    }

    /// Uses recovered chains without waiting for the others.
    fn accept_loss(&self) {}

    /// Sets what the node's status says about its chains.
    fn report(&self, _problems: Vec<String>, _warnings: Vec<String>) {}

    /// Sets what the node's status says about a move.
    fn report_move(&self, _progress: Option<String>) {}
}
