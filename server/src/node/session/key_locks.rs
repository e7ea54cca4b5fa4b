//! Per-key locks for a ring's unbatched operations.
//!
//! In a ring, each write to a key is a Paxos round with its own ballot. When two rounds overlap,
//! one is rejected and must retry. Such conflicts are unavoidable between gateways, but wasteful
//! within one gateway, where many clients could keep almost any write from succeeding. Writes to a
//! key through one gateway therefore run one at a time, in arrival order. Reads run concurrently
//! with each other, between the writes.

use chainring_model::kv::Key;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// A read-write lock for each key that an operation is using or waiting for.
#[derive(Default)]
pub(super) struct KeyLocks(Mutex<HashMap<Key, Arc<RwLock<()>>>>);

/// A held lock on a key, which is released when this is dropped.
pub(super) struct KeyLock<'a> {
    locks: &'a KeyLocks,
    key: Key,
    guard: Option<Guard>,
}

#[allow(dead_code, reason = "they are held, and never looked at")]
enum Guard {
    Read(OwnedRwLockReadGuard<()>),
    Write(OwnedRwLockWriteGuard<()>),
}

impl KeyLocks {
    /// Locks a key: shared for a read, and exclusive for a write.
    pub async fn wait(&self, key: Key, is_read: bool) -> KeyLock<'_> {
        let lock = Arc::clone(self.keys().entry(key.clone()).or_default());
        // Created before the wait, so that a cancelled wait also removes the unused entry.
        let mut held = KeyLock { locks: self, key, guard: None };
        held.guard = Some(if is_read {
            Guard::Read(lock.read_owned().await)
        } else {
            Guard::Write(lock.write_owned().await)
        });
        held
    }

    /// Returns the largest number of operations that hold or await one key's lock.
    pub fn longest(&self) -> usize {
        let operations = |lock: &Arc<RwLock<()>>| Arc::strong_count(lock) - 1; // minus the map's
        self.keys().values().map(operations).max().unwrap_or(0)
    }

    fn keys(&self) -> MutexGuard<'_, HashMap<Key, Arc<RwLock<()>>>> {
        // No code that holds this lock can panic half way through a change.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for KeyLock<'_> {
    fn drop(&mut self) {
        self.guard = None;
        let mut keys = self.locks.keys();
        // A count of 1 means that the key's lock is unused: every waiter holds a clone of the
        // `Arc`, taken under the map's mutex.
        if keys.get(&self.key).is_some_and(|lock| Arc::strong_count(lock) == 1) {
            keys.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn writes_of_a_key_go_one_by_one_and_nothing_is_remembered() {
        let locks = KeyLocks::default();
        let key = || Key::from("k");
        let soon = Duration::from_millis(20);
        let first = locks.wait(key(), false).await;
        assert!(timeout(soon, locks.wait(key(), false)).await.is_err());
        assert!(timeout(soon, locks.wait(key(), true)).await.is_err());
        let other = locks.wait(Key::from("other"), false).await;
        assert_eq!(locks.keys().len(), 2);
        drop(first);
        let reads = (locks.wait(key(), true).await, locks.wait(key(), true).await);
        assert!(timeout(soon, locks.wait(key(), false)).await.is_err());
        assert_eq!(locks.longest(), 2);
        drop((reads, other));
        assert_eq!(locks.keys().len(), 0);
    }
}
