//! The states that a search has seen, as fingerprints of 64 bits.
//!
//! Most states that a search makes were seen before. A thread finds that out by reading alone, so
//! processors do not take lines of their caches from each other.

use crate::checker::intern::Mix;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

/// For how many more states a thread reserves slots at a time.
const RESERVED: usize = 1024;

/// A slot without a fingerprint.
const EMPTY: u64 = 0;

/// What a state is known by: the same in each run.
#[derive(Clone, Copy)]
pub(super) struct Fingerprint(u64);

/// A set of fingerprints that threads share.
#[derive(Default)]
pub(super) struct Seen {
    /// A fingerprint is in the first slot that was empty, from its [`home`] on. The lock is taken
    /// for writing only to make more slots.
    slots: RwLock<Vec<AtomicU64>>,
    /// How many slots are filled or reserved. Invariant: those that threads may fill are at most
    /// two thirds of all.
    taken: AtomicUsize,
}

/// A thread's access to the set. The set cannot grow meanwhile, so a thread does not keep it long.
pub(super) struct Access<'a> {
    seen: &'a Seen,
    slots: RwLockReadGuard<'a, Vec<AtomicU64>>,
    /// How many more slots this thread may fill.
    left: usize,
}

impl Fingerprint {
    pub(super) fn of(state: &impl Hash) -> Self {
        let mut lanes = Lanes::default();
        state.hash(&mut lanes);
        Fingerprint(lanes.finish().max(EMPTY + 1))
    }
}

impl Seen {
    /// Access for adding at least so many fingerprints.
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
            return; // another thread was first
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
    /// The same, or a new access if this one does not suffice to add so many fingerprints.
    pub(super) fn for_adding(self, wanted: usize) -> Self {
        if wanted <= self.left {
            return self;
        }
        let seen = self.seen;
        drop(self);
        seen.access(wanted)
    }

    /// Brings the slot of a fingerprint into the cache. A processor waits for several slots at once
    /// if they are asked for one after the other.
    pub(super) fn fetch(&self, Fingerprint(fingerprint): Fingerprint) {
        std::hint::black_box(self.slots[home(fingerprint, self.slots.len())].load(Relaxed));
    }

    /// Adds a fingerprint, and says whether it is new. Of all threads, one is told so.
    pub(super) fn insert(&mut self, Fingerprint(fingerprint): Fingerprint) -> bool {
        let mut place = home(fingerprint, self.slots.len());
        loop {
            let slot = &self.slots[place];
            match slot.load(Relaxed) {
                EMPTY if slot.compare_exchange(EMPTY, fingerprint, Relaxed, Relaxed).is_ok() => {
                    self.left = self.left.checked_sub(1).expect("slots are reserved beforehand");
                    return true;
                }
                EMPTY => {} // another thread has filled it, perhaps with the same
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

/// The first of so many slots in which a fingerprint may be.
fn home(fingerprint: u64, slots: usize) -> usize {
    ((u128::from(fingerprint) * slots as u128) >> 64) as usize // less than `slots`
}

/// The next one.
fn after(place: usize, slots: usize) -> usize {
    if place + 1 == slots { 0 } else { place + 1 }
}

/// Four hashes that take words in turn, so that a processor works on four words at once.
struct Lanes([Mix; 4]);

/// Where lanes begin, and how they are made one: digits of pi.
const SEEDS: [u64; 4] =
    [0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7344, 0xa409_3822_299f_31d0, 0x082e_fa98_ec4e_6c89];

impl Default for Lanes {
    #[inline]
    fn default() -> Self {
        Lanes(SEEDS.map(|seed| {
            let mut lane = Mix::default();
            lane.write_u64(seed);
            lane
        }))
    }
}

impl Hasher for Lanes {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let [mut first, second, third, fourth] = self.0;
        first.write(bytes);
        self.0 = [second, third, fourth, first];
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        let [mut first, second, third, fourth] = self.0;
        first.write_u64(word);
        self.0 = [second, third, fourth, first];
    }

    #[inline]
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        let [a, b, c, d] = SEEDS;
        let [first, second, third, fourth] = self.0.map(|lane| lane.finish());
        ahash::RandomState::with_seeds(a, b, c, d).hash_one((first, second, third, fourth))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thread_alone_is_told_that_a_state_is_new() {
        let seen = Seen::default();
        let count = || {
            let (mut access, mut new) = (seen.access(0), 0);
            for state in 0..100_000_u64 {
                access = access.for_adding(1);
                new += usize::from(access.insert(Fingerprint::of(&[state / 300, state % 300])));
            }
            new
        };
        let new = std::thread::scope(|scope| {
            [(); 3].map(|()| scope.spawn(count)).map(|thread| thread.join().expect("it ends"))
        });
        assert_eq!(new.iter().sum::<usize>(), 100_000);
    }
}
