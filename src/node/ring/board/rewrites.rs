//! The keys that a node has asked to have written again: see the model's `node/rewrite.rs`.

use chainring_model::kv::Key;
use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Maximum number of queued keys. The replica requests dropped ones again in its next round.
const MAX_QUEUED: usize = 16_384;

/// Keys that wait to be written again. Clones are the same set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rewrites(Arc<Mutex<HashSet<Key>>>);

impl Rewrites {
    /// Queues a key, unless the queue is full.
    pub(super) fn add(&self, key: &Key) {
        let mut keys = self.keys();
        if keys.len() < MAX_QUEUED {
            keys.insert(key.clone());
        }
    }

    /// Takes all keys that wait.
    pub(crate) fn take(&self) -> HashSet<Key> {
        std::mem::take(&mut self.keys())
    }

    fn keys(&self) -> MutexGuard<'_, HashSet<Key>> {
        // Poisoning is harmless, since no panic leaves the set inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
