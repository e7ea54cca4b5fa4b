//! The newest map of the keys that this node has heard of. It is only a hint: the chains judge.

use crate::mutex::lock;
use chainring_commands::shard_map::{Base, ShardMap};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

/// Ranges of slots, each as its first slot, its last slot and its chain.
pub(in crate::resp) type SlotRanges = Arc<[(u16, u16, u32)]>;

pub(in crate::resp) struct Maps {
    /// The map, and its ranges of slots if cluster mode is in effect.
    newest: Mutex<(Arc<ShardMap>, Option<SlotRanges>)>,
    number: AtomicU32,
    wants_cluster_mode: AtomicBool,
}

impl Default for Maps {
    fn default() -> Self {
        let (number, wants_cluster_mode) = Default::default();
        Maps { newest: (ShardMap::new(Base::ONE).into(), None).into(), number, wants_cluster_mode }
    }
}

impl Maps {
    /// Begins with the placement that the cluster was created with.
    pub fn start(&self, base: Base) {
        *lock(&self.newest) = self.with_ranges(ShardMap::new(base));
        self.number.store(0, Relaxed);
    }

    pub fn wants_cluster_mode(&self) -> bool {
        self.wants_cluster_mode.load(Relaxed)
    }

    pub fn set_cluster_mode(&self, is_on: bool) {
        let mut newest = lock(&self.newest);
        self.wants_cluster_mode.store(is_on, Relaxed);
        *newest = self.with_ranges((*newest.0).clone());
    }

    fn with_ranges(&self, map: ShardMap) -> (Arc<ShardMap>, Option<SlotRanges>) {
        let ranges = self.wants_cluster_mode.load(Relaxed).then(|| map.slot_ranges()).flatten();
        (map.into(), ranges.map(Arc::from))
    }

    pub fn newest(&self) -> Arc<ShardMap> {
        Arc::clone(&lock(&self.newest).0)
    }

    /// Returns the number of the newest map, without a lock.
    #[inline]
    pub fn number(&self) -> u32 {
        self.number.load(Relaxed)
    }

    /// Returns the chain of each slot, if cluster mode is wanted and each slot has one.
    pub fn slot_ranges(&self) -> Option<SlotRanges> {
        lock(&self.newest).1.clone()
    }

    /// Keeps a map if it is newer, and returns whether it is.
    pub fn learn(&self, map: &ShardMap) -> bool {
        let mut newest = lock(&self.newest);
        let is_newer = map.number > newest.0.number;
        if is_newer {
            *newest = self.with_ranges(map.clone());
            self.number.store(map.number, Relaxed);
        }
        is_newer
    }
}
