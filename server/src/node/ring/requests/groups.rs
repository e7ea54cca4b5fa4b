//! Chooses the batches that share their messages with those of other keys.
//!
//! [`reads`](super::reads) and [`writes`](super::writes) send them to the gateway.

use super::unknown_sizes::UnknownSizes;
use crate::node::context::Context;
use crate::node::ring::RingProtocol;
use crate::node::session::batches::Runs;
use crate::resp::LARGE;
use chainring_model::kv::{Key, Op};
use chainring_model::ring::group::MAX_VALUE_BYTES;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

/// Maximum size of a batch's commands. Those of a whole group run without a break.
const BATCH_BYTES: usize = 4 << 10;

// The node learns which values are large, and keeps their keys out of later groups.
const _: () = assert!(MAX_VALUE_BYTES == LARGE);

/// The commands for one key that are sent together.
pub(super) struct KeyBatch {
    pub key: Key,
    pub op: Op,
    pub runs: Runs,
    /// The index of its [`Pace`](super::pace::Pace), and when that has let it go.
    pub pace: usize,
    pub sent: Instant,
}

/// A node's rules for what goes into a group.
pub(super) struct Groups {
    pub node: Arc<Context<RingProtocol>>,
}

impl Groups {
    /// Tells whether the node sends groups. In a cold store all keys would wait for the disk.
    fn are_in_use(&self) -> bool {
        self.node.level.in_use().groups_keys() && !self.node.activity.is_cold.load(Relaxed)
    }

    fn is_small(&self, batch: &KeyBatch) -> bool {
        batch.op.bytes() <= BATCH_BYTES
            && batch.runs.iter().all(|(run, _)| run.scripts.is_empty())
            && self.node.registry.sizes().of(&batch.key) == 0
    }

    /// Returns whether a write may have to wait for a distant gateway, and would hold up its group.
    fn has_rival(&self, key: &Key) -> bool {
        let Context { activity, round_trips, clients, .. } = &*self.node;
        activity.rivals.may_delay(key, clients.first().gateway(), &**round_trips)
    }

    /// Takes those of `batches` that can be written in groups, and leaves the others there. Even a
    /// single write saves a sync.
    pub fn take_writes(
        &self,
        batches: &mut Vec<KeyBatch>,
        unknown: &UnknownSizes,
    ) -> Vec<KeyBatch> {
        // A group would first wait for this node's replica.
        let is_held = || self.node.activity.holds_writes.load(Relaxed);
        let is_open = || self.node.clients.first().incarnation().is_some();
        if batches.iter().all(|it| it.op.is_read()) || !self.are_in_use() || is_held() || !is_open()
        {
            return Vec::new();
        }
        let may_join = |it: &mut KeyBatch| {
            !it.op.is_read()
                && self.is_small(it)
                && !unknown.includes(&it.key)
                && !self.has_rival(&it.key)
        };
        batches.extract_if(.., may_join).collect()
    }

    /// Takes those of `batches` that can be read in groups, and leaves the others there. A single
    /// read gains nothing from a group.
    pub fn take_reads(&self, batches: &mut Vec<KeyBatch>) -> Vec<KeyBatch> {
        if batches.len() < 2 || !self.are_in_use() {
            return Vec::new();
        }
        batches.extract_if(.., |it| it.op.is_read() && self.is_small(it)).collect()
    }
}
