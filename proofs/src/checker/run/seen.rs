//! The states that a search has seen, as fingerprints of 64 bits.
//!
//! Most generated states are duplicates. Detecting one needs only reads, so cores do not contend
//! for cache lines.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

/// The number of hash table slots that a thread reserves at a time.
const RESERVED: usize = 1024;

/// The value that marks an empty hash table slot.
const EMPTY: u64 = 0;

/// A set of fingerprints that threads share.
#[derive(Default)]
pub(super) struct Seen {
    /// A hash table with linear probing from each fingerprint's [`home`]. The write lock is taken
    /// only to grow it.
    slots: RwLock<Vec<AtomicU64>>,
    /// The number of hash table slots that are filled or reserved. Invariant: threads may fill at
    /// most two thirds of the table.
    taken: AtomicUsize,
}

/// A thread's read lock on the set, with a reservation of table slots. The set cannot grow while
/// the lock is held, so hold it only briefly.
pub(super) struct Access<'a> {
    seen: &'a Seen,
    slots: RwLockReadGuard<'a, Vec<AtomicU64>>,
    /// The number of reserved table slots that this thread has not filled yet.
    left: usize,
}

impl Seen {
    /// Locks the set for reading, and reserves slots for at least `wanted` fingerprints.
    pub(super) fn access(&self, wanted: usize) -> Access<'_> {
        let left = wanted.max(RESERVED);
        let needed = (self.taken.fetch_add(left, Relaxed) + left) * 3 / 2;
        let read = || self.slots.read().unwrap_or_else(PoisonError::into_inner);
        if read().len() < needed {
            self.grow(needed);
        }
        Access { seen: self, slots: read(), left }
    }

    fn grow(&self, needed: usize) {
        let mut slots = self.slots.write().unwrap_or_else(PoisonError::into_inner);
        if slots.len() >= needed {
            return; // another thread has already grown the table
        }
        let mut more = vec![EMPTY; needed * 2];
        let all = slots.drain(..).map(AtomicU64::into_inner);
        for fingerprint in all.filter(|it| *it != EMPTY) {
            let mut place = home(fingerprint, more.len());
            while more[place] != EMPTY {
                place = after(place, more.len());
            }
            more[place] = fingerprint;
        }
        *slots = more.into_iter().map(AtomicU64::new).collect();
    }
}

impl Access<'_> {
    /// Reserves more table slots if this thread has fewer than `wanted` left.
    pub(super) fn for_adding(self, wanted: usize) -> Self {
        if wanted <= self.left {
            return self;
        }
        let seen = self.seen;
        drop(self);
        seen.access(wanted)
    }

    /// Prefetches a fingerprint's slot. Consecutive calls let the processor overlap the cache
    /// misses.
    pub(super) fn fetch(&self, fingerprint: u64) {
        std::hint::black_box(self.slots[home(fingerprint, self.slots.len())].load(Relaxed));
    }

    /// Adds a fingerprint and returns whether it is new. Exactly one thread gets `true`.
    pub(super) fn insert(&mut self, fingerprint: u64) -> bool {
        let fingerprint = fingerprint.max(EMPTY + 1);
        let mut place = home(fingerprint, self.slots.len());
        loop {
            let slot = &self.slots[place];
            match slot.load(Relaxed) {
                EMPTY if slot.compare_exchange(EMPTY, fingerprint, Relaxed, Relaxed).is_ok() => {
                    self.left = self.left.checked_sub(1).expect("slots are reserved beforehand");
                    return true;
                }
                EMPTY => {} // another thread just filled this slot, so read it again
                known if known == fingerprint => return false,
                _ => place = after(place, self.slots.len()),
            }
        }
    }
}

impl Drop for Access<'_> {
    fn drop(&mut self) {
        self.seen.taken.fetch_sub(self.left, Relaxed);
    }
}

/// Returns the slot at which probing for a fingerprint starts.
fn home(fingerprint: u64, slots: usize) -> usize {
    ((u128::from(fingerprint) * slots as u128) >> 64) as usize // less than `slots`
}

/// Returns the next slot to probe, wrapping around.
fn after(place: usize, slots: usize) -> usize {
    if place + 1 == slots { 0 } else { place + 1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::intern::fingerprint;

    #[test]
    fn one_thread_alone_is_told_that_a_state_is_new() {
        let seen = Seen::default();
        let count = || {
            let (mut access, mut new) = (seen.access(0), 0);
            for state in 0..100_000_u64 {
                access = access.for_adding(1);
                new += usize::from(access.insert(fingerprint(state)));
            }
            new
        };
        let new = std::thread::scope(|scope| {
            [(); 3].map(|()| scope.spawn(count)).map(|thread| thread.join().expect("it ends"))
        });
        assert_eq!(new.iter().sum::<usize>(), 100_000);
    }
}
