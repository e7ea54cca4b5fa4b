//! Queues the keys that a replica wants rewritten with their current values, as a repair. See the
//! model's `node/rewrite.rs`.

use chainring_model::kv::Key;
use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Maximum number of queued keys. The replica requests dropped keys again in its next anti-entropy
/// round.
const MAX_QUEUED: usize = 16_384;

/// The keys waiting to be rewritten with their current values. Clones share the set.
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

    /// Removes and returns all queued keys.
    pub(crate) fn take(&self) -> HashSet<Key> {
        std::mem::take(&mut self.keys())
    }

    fn keys(&self) -> MutexGuard<'_, HashSet<Key>> {
        // Poisoning is harmless, since no panic leaves the set inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
