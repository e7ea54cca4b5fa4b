//! Bounds the values in flight whose sizes a node does not know, since it does not store them.
//!
//! Every command fetches its key's value from the replicas, even `STRLEN` or `DEL`. The values that
//! a node stores are a random sample of the ring's, so it judges the others by them at first, and
//! then by what its recent fetches have brought.

use crate::node::context::Context;
use crate::node::ring::RingProtocol;
use crate::node::session::client::LANES;
use chainring_model::kv::Key;
use chainring_model::ring::place::position;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

/// So many keys may be in flight, however large values are.
const LEAST_KEYS: usize = 4;

/// About how many fetches make up the mean.
const RECENT: usize = 16;

/// The memory for values of unknown size.
pub(super) struct UnknownSizes {
    node: Arc<Context<RingProtocol>>,
    bytes: usize,
    free: Semaphore,
    /// The moving mean of the fetched sizes. Only one task changes it.
    mean: AtomicUsize,
    /// Held by the first batch that waits, so that the others reserve by a newer mean.
    turn: Mutex<()>,
}

impl UnknownSizes {
    pub fn new(node: Arc<Context<RingProtocol>>) -> Self {
        let bytes = node.members.memory.window_bytes();
        let (mean, turn) = (AtomicUsize::new(bytes / LEAST_KEYS), Mutex::new(()));
        UnknownSizes { node, bytes, free: Semaphore::new(bytes), mean, turn }
    }

    /// Returns whether the key may have a large value of which the node does not know.
    pub fn includes(&self, key: &Key) -> bool {
        let sizes = self.node.registry.sizes();
        if sizes.usual_bound() <= self.bytes / LANES as usize || sizes.of(key) > 0 {
            return false;
        }
        let gateway = self.node.gateway(0);
        let replicas = gateway.and_then(|it| it.with_view(|view| view.old_replicas(position(key))));
        replicas.is_some_and(|it| !it.contains(&self.node.node.replica()))
    }

    /// Waits for memory. Returns `None` if that took long, and another batch has failed meanwhile.
    pub async fn reserve(&self) -> Option<SemaphorePermit<'_>> {
        let room = async {
            let _turn = self.turn.lock().await;
            let bytes = self.mean.load(Relaxed).min(self.node.registry.sizes().usual_bound());
            self.free.acquire_many(bytes.min(self.bytes / LEAST_KEYS) as u32).await
        };
        self.node.clients.first().wait(room).await?.ok()
    }

    /// Updates the mean after a batch has fetched a value of unknown size.
    pub fn learn(&self) {
        let fetched = self.node.registry.sizes().take_unexpected();
        self.mean.store(next_mean(self.mean.load(Relaxed), fetched), Relaxed);
    }
}

fn next_mean(mean: usize, fetched: usize) -> usize {
    mean - mean.div_ceil(RECENT) + fetched / RECENT
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::iter::repeat_n;

    #[test]
    fn small_values_soon_get_all_lanes_and_large_ones_few() {
        let (window, large) = (32 << 20, 8 << 20);
        let after = |mean, count, bytes| repeat_n(bytes, count).fold(mean, next_mean);
        assert!(after(large, 100, 0) < window / LANES as usize);
        assert_eq!(after(large, 100, large), large);
        assert_eq!(window / after(0, 32, large), LEAST_KEYS);
    }
}
