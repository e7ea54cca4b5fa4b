//! Bounds the values in flight whose sizes a node does not know, since it does not store them.
//!
//! Every command fetches its key's value from the replicas, even `STRLEN` or `DEL`. The values that
//! a node stores are a random sample of the ring's, so it judges the others by them.

use crate::node::operate::Context;
use crate::node::ring::RingProtocol;
use crate::node::session::client::LANES;
use chainring_model::kv::Key;
use chainring_model::ring::place::position;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// So many keys may be in flight, however large values are.
const LEAST_KEYS: usize = 4;

/// The memory for values of unknown size.
pub(super) struct UnknownSizes {
    node: Arc<Context<RingProtocol>>,
    bytes: usize,
    free: Semaphore,
}

impl UnknownSizes {
    pub fn new(node: Arc<Context<RingProtocol>>) -> Self {
        let bytes = node.members.memory.window_bytes();
        UnknownSizes { node, bytes, free: Semaphore::new(bytes) }
    }

    /// Returns the bytes to reserve for a batch on this key, if any.
    pub fn estimate(&self, key: &Key) -> Option<usize> {
        let sizes = self.node.registry.sizes();
        let bytes = sizes.usual_bound();
        if bytes <= self.bytes / LANES as usize || sizes.of(key) > 0 {
            return None;
        }
        let replicas = self.node.gateway(0)?.with_view(|view| view.old_replicas(position(key)))?;
        (!replicas.contains(&self.node.node.replica())).then(|| bytes.min(self.bytes / LEAST_KEYS))
    }

    /// Waits for memory. Returns `None` if that took long, and another batch has failed meanwhile.
    pub async fn reserve(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.node.clients[0].wait(self.free.acquire_many(bytes as u32)).await?.ok()
    }
}
