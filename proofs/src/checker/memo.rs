//! Results of functions, remembered.
//!
//! A check asks the same few questions of the same [interned](super::intern) parts many times in
//! each step. So an answer is found without a lock, and mostly in the first place that is looked
//! at: an entry is written once, and never moves.

use super::intern::Mix;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

/// The values of a function for the keys that it was asked about. Threads may share it. For keys
/// that are addresses or digests.
pub struct Memo<K, V> {
    /// Each table is twice as long as the one before, and begins with its entries. A table that
    /// was outgrown stays, because a thread may still read it.
    tables: [OnceLock<Slots<K, V>>; TABLES],
    /// Which table has all entries. Invariant: at least half of its slots are empty.
    newest: AtomicUsize,
    /// How many entries there are. A thread that adds one holds this lock.
    count: Mutex<usize>,
}

/// An entry is in the first slot that was empty, from the one on that its key hashes to.
type Slots<K, V> = Box<[OnceLock<(K, V)>]>;

/// How many slots the first table has: a power of two.
const FIRST: usize = 64;

/// How many tables there can be: no memory holds the last one.
const TABLES: usize = 32;

/// A function that remembers its values while the process lives. It is no closure, so it can read
/// nothing of a state but its argument: [interned](super::intern) parts, and numbers.
pub struct Remembered<K, V> {
    function: fn(K) -> V,
    memo: Memo<K, V>,
}

impl<K: Copy + Eq + Hash, V: Copy> Remembered<K, V> {
    /// This function, which was not called yet.
    pub const fn new(function: fn(K) -> V) -> Self {
        Remembered { function, memo: Memo::new() }
    }

    /// Its value for an argument.
    pub fn of(&self, argument: K) -> V {
        *self.memo.get(argument, || (self.function)(argument))
    }
}

impl<K, V> Memo<K, V> {
    const fn new() -> Self {
        let tables = [const { OnceLock::new() }; TABLES];
        Memo { tables, newest: AtomicUsize::new(0), count: Mutex::new(0) }
    }
}

impl<K: Clone + Eq + Hash, V: Clone> Memo<K, V> {
    /// The value for a key. It is computed if it is not known, and has to follow from the key.
    #[inline]
    pub fn get(&self, key: K, compute: impl FnOnce() -> V) -> &V {
        let table = self.tables[self.newest.load(Ordering::Acquire)].get();
        match table.and_then(|table| find(table, &key).ok()) {
            Some(value) => value,
            None => self.add(key, cold(compute)),
        }
    }

    #[cold]
    #[inline(never)]
    fn add(&self, key: K, value: V) -> &V {
        let mut count = self.count.lock().unwrap_or_else(PoisonError::into_inner);
        let newest = self.newest.load(Ordering::Acquire);
        let mut table = self.tables[newest].get_or_init(|| empty(FIRST));
        if *count * 2 >= table.len() {
            let larger = self.tables[newest + 1].get_or_init(|| empty(table.len() * 2));
            for (key, value) in table.iter().filter_map(OnceLock::get) {
                put(larger, key.clone(), value.clone());
            }
            self.newest.store(newest + 1, Ordering::Release);
            table = larger;
        }
        *count += 1;
        put(table, key, value)
    }
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Memo::new()
    }
}

/// Keeps a rare computation out of its caller's machine code.
#[cold]
#[inline(never)]
fn cold<V>(compute: impl FnOnce() -> V) -> V {
    compute()
}

fn empty<K, V>(slots: usize) -> Slots<K, V> {
    (0..slots).map(|_| OnceLock::new()).collect()
}

/// The value of a key, or else the empty slot in which it belongs.
#[inline]
fn find<'a, K: Eq + Hash, V>(table: &'a Slots<K, V>, key: &K) -> Result<&'a V, usize> {
    let mut place = BuildHasherDefault::<Mix>::default().hash_one(key) as usize;
    loop {
        place &= table.len() - 1;
        match table[place].get() {
            Some((known, value)) if known == key => return Ok(value),
            Some(_) => place += 1,
            None => return Err(place),
        }
    }
}

/// Adds an entry, unless another thread was first.
fn put<K: Eq + Hash, V>(table: &Slots<K, V>, key: K, value: V) -> &V {
    find(table, &key).unwrap_or_else(|place| &table[place].get_or_init(|| (key, value)).1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_computed_once_whichever_thread_asks_later() {
        let memo = Memo::default();
        let ask = || (0..10_000_u64).for_each(|n| assert_eq!(*memo.get(n, || n * n), n * n));
        std::thread::scope(|scope| {
            scope.spawn(ask);
            ask();
        });
        (0..10_000).for_each(|n| assert_eq!(*memo.get(n, || unreachable!("it is known")), n * n));
    }
}
