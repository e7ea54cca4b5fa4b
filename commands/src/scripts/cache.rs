//! The Lua states of the libraries that one thread has run.
//!
//! A miss costs as much as a hundred hits. So the cache evicts at random: if it evicted the least
//! recently used state, calls that take turns among too many libraries would miss every time.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

/// What each thread may keep.
pub(super) const CACHE_BYTES: usize = 8 << 20;

/// The bytes in the caches of all threads.
static TOTAL: AtomicUsize = AtomicUsize::new(0);

type Sha = [u8; 40];

pub(super) struct Cache<T> {
    /// Each state with its size.
    states: BTreeMap<Sha, (T, usize)>,
    bytes: usize,
}

impl<T> Cache<T> {
    pub const fn new() -> Self {
        Cache { states: BTreeMap::new(), bytes: 0 }
    }

    pub fn take(&mut self, sha: &Sha) -> Option<T> {
        let (state, bytes) = self.states.remove(sha)?;
        self.bytes -= bytes;
        TOTAL.fetch_sub(bytes, Ordering::Relaxed);
        Some(state)
    }

    pub fn put(&mut self, sha: Sha, state: T, bytes: usize) {
        self.take(&sha);
        self.states.insert(sha, (state, bytes));
        self.bytes += bytes;
        TOTAL.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Makes room for `needed` bytes, so that all threads together keep at most `limit`. A thread
    /// may always keep [`CACHE_BYTES`], since it cannot evict the states of the others.
    pub fn evict(&mut self, needed: usize, limit: usize, random: u64) {
        while self.bytes + needed > CACHE_BYTES && TOTAL.load(Ordering::Relaxed) + needed > limit {
            let place = random.checked_rem(self.states.len() as u64);
            let victim = place.and_then(|place| self.states.keys().nth(place as usize).copied());
            let Some(victim) = victim else { return };
            self.take(&victim);
        }
    }
}

impl<T> Drop for Cache<T> {
    fn drop(&mut self) {
        TOTAL.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls libraries of 1 MiB in turn, and returns how many of 1,000 calls hit.
    fn hits(libraries: u64, limit: usize) -> usize {
        let mut cache = Cache::new();
        let mut call = |number: u64| {
            let sha = [(number % libraries) as u8; 40];
            let is_hit = cache.take(&sha).is_some();
            cache.evict(1 << 20, limit, number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32);
            cache.put(sha, (), 1 << 20);
            assert!(cache.bytes <= limit.max(CACHE_BYTES));
            is_hit
        };
        (0..libraries + 1000).filter(|number| call(*number)).count()
    }

    #[test]
    fn one_library_too_many_costs_few_hits() {
        assert_eq!(hits(8, 0), 1000);
        assert!((600..1000).contains(&hits(9, 0)), "{}", hits(9, 0));
        assert_eq!(hits(40, 1 << 30), 1000);
    }
}
