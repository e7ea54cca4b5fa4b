//! Lets another thread bring rows into the page cache, so that an actor need not wait for the disk.
//! All of this is advice: it changes the result of no read, and reports no damage.

use std::sync::Arc;

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::LmdbStore;
use super::layers::Origin;
use super::memtable::hash;

#[doc(hidden)]
impl<K: OrderedKey, V: Serialize + DeserializeOwned> LmdbStore<K, V> {
    /// Returns whether a key can be read without the disk. Does not wait for the disk itself.
    pub fn is_resident(&self, key: &K) -> bool {
        let (Origin::Disk { base, .. }, key) = (&self.layers.origin, key.to_bytes()) else {
            return true;
        };
        let hashed = (&key[..], hash(&key));
        self.layers.has_written(hashed, self.stamp()) || base.is_resident(hashed)
    }

    /// Returns a handle on the newest LMDB commit. Reading it locks none of an actor's memtables.
    pub fn checkpointed(&self) -> Self {
        match &self.layers.origin {
            Origin::Disk { published, .. } => Self::on_disk(Arc::clone(published)),
            Origin::Memory { .. } => self.clone(),
        }
    }

    /// Asks the disk for the pages of all these keys at once, and waits for them.
    pub fn prefetch(&self, keys: &[K]) {
        let Origin::Disk { base, .. } = &self.layers.origin else { return };
        let keys = Vec::from_iter(keys.iter().map(K::to_bytes));
        keys.iter().for_each(|key| _ = base.peek(|commit| commit.request_leaf(key)));
        keys.iter().for_each(|key| _ = base.peek(|commit| commit.row(key).map(drop)));
    }
}

/// Returns how often this thread has waited for a mapped page. It is always 0 except on Linux.
pub fn major_faults() -> u64 {
    // SAFETY: zeros are a valid `rusage`, and the call writes only to that.
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code)]
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
        usage.ru_majflt as u64
    }
    #[cfg(not(target_os = "linux"))]
    0
}
