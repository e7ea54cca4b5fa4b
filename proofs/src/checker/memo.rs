//! Memoization with lock-free reads.
//!
//! Each step evaluates the same few functions on the same [interned](super::intern) values many
//! times. A lookup therefore takes no lock and usually needs one probe: an entry is written once
//! and never moves.

use super::intern::Mix;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

/// A thread-safe cache of a function's results, for keys made of addresses or digests.
pub struct Memo<K, V> {
    /// The hash tables, oldest first. Each is twice as large as its predecessor and starts with a
    /// copy of the predecessor's entries. Old tables are kept because a thread may still be reading
    /// them.
    tables: [OnceLock<Slots<K, V>>; TABLES],
    /// The index of the current table, which has all entries. Invariant: at least half of its slots
    /// are empty.
    newest: AtomicUsize,
    /// The number of entries. A thread must hold this lock to add an entry.
    count: Mutex<usize>,
}

/// A hash table with linear probing.
type Slots<K, V> = Box<[OnceLock<(K, V)>]>;

/// How many slots the first table has: a power of two.
const FIRST: usize = 64;

/// Maximum number of tables. Memory runs out before this is reached.
const TABLES: usize = 32;

/// A function memoized for the life of the process. It cannot be a closure, so its result depends
/// only on its argument: [interned](super::intern) values and numbers.
pub struct Remembered<K, V> {
    function: fn(K) -> V,
    memo: Memo<K, V>,
}

impl<K: Copy + Eq + Hash, V: Copy> Remembered<K, V> {
    /// Wraps a function with an empty cache.
    pub const fn new(function: fn(K) -> V) -> Self {
        Remembered { function, memo: Memo::new() }
    }

    /// Returns the function's result, computing it on first use.
    pub fn of(&self, argument: K) -> V {
        *self.memo.get(argument, || (self.function)(argument))
    }
}

impl<K, V> Memo<K, V> {
    pub const fn new() -> Self {
        let tables = [const { OnceLock::new() }; TABLES];
        Memo { tables, newest: AtomicUsize::new(0), count: Mutex::new(0) }
    }
}

impl<K: Clone + Eq + Hash, V: Clone> Memo<K, V> {
    /// Returns the cached value for `key`, or computes it. The value must depend only on the key.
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

/// Returns the value for a key, or else the index of the empty slot where the key belongs.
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

/// Inserts an entry unless another thread has already inserted the key. Returns the stored value.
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
