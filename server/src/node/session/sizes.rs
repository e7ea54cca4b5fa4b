//! Tracks which keys are known to hold large values.
//!
//! A read transfers the stored value, and in a ring so does every write or delete. A command does
//! not reveal that value's size, so the node remembers the sizes of large values. It learns them
//! from its replica's store and messages, and from its clients' operations. The sizes are only
//! hints for back-pressure: an error affects performance, but never a reply.

use crate::resp::LARGE;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of keys whose value sizes are tracked. This many take about 4 MiB.
const MAX_KEYS: usize = 200_000;

/// Fewer values than this do no harm when they all travel at once.
const OUTLIERS: usize = 8;

/// The sizes of large values, by the hashes of their keys.
#[derive(Default)]
pub(crate) struct Sizes {
    /// Whether any size is recorded. If not, a lookup needs no hash and no lock.
    has_any: AtomicBool,
    sizes: Mutex<HashMap<u64, u32>>,
    /// How many sizes round up to each power of two. It changes only while `sizes` is locked.
    counts: [AtomicUsize; 32],
    /// The bytes of large values that were fetched while their sizes were unknown.
    unexpected: AtomicUsize,
}

impl Sizes {
    /// Returns the size of a key's value if it is known and large, or else 0.
    pub fn of(&self, key: &[u8]) -> usize {
        if !self.has_any.load(Ordering::Relaxed) {
            return 0;
        }
        self.sizes().get(&xxh3_64(key)).map_or(0, |bytes| *bytes as usize)
    }

    /// Returns a power of two that fewer than [`OUTLIERS`] known values exceed, or 0 if so few are
    /// large.
    pub fn usual_bound(&self) -> usize {
        if !self.has_any.load(Ordering::Relaxed) {
            return 0;
        }
        let mut larger = 0;
        let power = self.counts.iter().rposition(|count| {
            larger += count.load(Ordering::Relaxed);
            larger >= OUTLIERS
        });
        power.map_or(0, |power| 2 << power)
    }

    /// Counts a value that a ring's batch has fetched, even if only to delete it.
    pub fn note_fetched(&self, key: &[u8], bytes: usize) {
        if bytes > LARGE && self.of(key) == 0 {
            self.unexpected.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Returns the bytes of large values of unknown size that were fetched since the last call.
    pub fn take_unexpected(&self) -> usize {
        self.unexpected.swap(0, Ordering::Relaxed)
    }

    /// Records the size of a key's value.
    pub fn note(&self, key: &[u8], bytes: usize) {
        if bytes <= LARGE && !self.has_any.load(Ordering::Relaxed) {
            return;
        }
        let (hash, mut sizes) = (xxh3_64(key), self.sizes());
        let count = |bytes: u32| &self.counts[(bytes - 1).ilog2() as usize];
        let uncount = |bytes| _ = count(bytes).fetch_sub(1, Ordering::Relaxed);
        sizes.remove(&hash).into_iter().for_each(uncount);
        if bytes > LARGE {
            if sizes.len() >= MAX_KEYS {
                forget_smaller_half(&mut sizes).for_each(uncount);
            }
            let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
            count(bytes).fetch_add(1, Ordering::Relaxed);
            sizes.insert(hash, bytes);
        }
        self.has_any.store(!sizes.is_empty(), Ordering::Relaxed);
    }

    fn sizes(&self) -> MutexGuard<'_, HashMap<u64, u32>> {
        // No code that holds this lock can panic half way through a change.
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the sizes that it has removed.
fn forget_smaller_half(sizes: &mut HashMap<u64, u32>) -> impl Iterator<Item = u32> {
    let mut all: Vec<_> = sizes.drain().collect();
    let half = all.len() / 2;
    all.select_nth_unstable_by_key(half, |(_, bytes)| *bytes);
    sizes.extend(all.drain(half..));
    all.into_iter().map(|(_, bytes)| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::kv::Key;

    #[test]
    fn large_values_are_remembered_within_a_bound() {
        let (sizes, key) = (Sizes::default(), Key::from("k"));
        for (bytes, known) in [(100, 0), (1 << 20, 1 << 20), (100, 0), (1 << 19, 1 << 19)] {
            sizes.note(&key, bytes);
            assert_eq!(sizes.of(&key), known);
        }
        for number in 0..MAX_KEYS {
            sizes.note(&Key::from(&number.to_le_bytes()[..]), LARGE + 1);
        }
        assert!(sizes.sizes().len() < MAX_KEYS);
        assert_eq!(sizes.of(&key), 1 << 19);
        assert_eq!(sizes.usual_bound(), 2 * LARGE);
        (1..OUTLIERS).for_each(|number| sizes.note(&[number as u8], 3 << 20));
        assert_eq!(sizes.usual_bound(), 1 << 19);
        sizes.note(&key, 0);
        assert_eq!(sizes.usual_bound(), 2 * LARGE);
    }
}
