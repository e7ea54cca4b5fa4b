//! Interning: each distinct value is stored once.
//!
//! A model has millions of states, but only thousands of distinct actor states and hundreds of
//! distinct messages. A state therefore consists of references to these (*collapse* in Holzmann,
//! "State Compression in SPIN", 1997). Cloning copies references, comparing compares addresses,
//! hashing reads stored digests, and results can be memoized by address.
//!
//! No two values of a type have the same digest: that is asserted when a value is stored.
//!
//! Interned values are never freed, since a process that runs checks is short-lived.

use std::any::{Any, TypeId};
use std::cmp::Ordering;
use std::collections::HashMap;
use std::fmt::{self, Debug, Formatter};
use std::hash::{BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{Mutex, PoisonError};

/// A handle to an interned value. Two handles are equal if and only if their values are equal.
pub struct Interned<T: 'static>(&'static Stored<T>);

struct Stored<T> {
    digest: u64,
    value: T,
}

/// The bounds that a type needs in order to be interned.
pub trait Intern: Debug + Hash + PartialEq + Send + Sync + 'static {}

impl<T: Debug + Hash + PartialEq + Send + Sync + 'static> Intern for T {}

/// A [`Stored`] value of any type.
type AnyStored = &'static (dyn Any + Send + Sync);

/// The number of separately locked shards in the intern table. It far exceeds the number of
/// threads.
const SHARDS: usize = 512;

/// One shard of all interned values, by type and digest.
type Shard = Mutex<QuickMap<(TypeId, u64), AnyStored>>;

static STORED: [Shard; SHARDS] =
    [const { Mutex::new(HashMap::with_hasher(BuildHasherDefault::new())) }; SHARDS];

/// Returns the value with this type and digest, and calls `store` if there is none yet.
fn find_or_store(kind: TypeId, digest: u64, store: &mut dyn FnMut() -> AnyStored) -> AnyStored {
    // No thread panics in the middle of a change, so a poisoned map is intact.
    let mut shard = STORED[digest as usize % SHARDS].lock().unwrap_or_else(PoisonError::into_inner);
    *shard.entry((kind, digest)).or_insert_with(store)
}

impl<T: Intern> Interned<T> {
    /// Interns a value.
    pub fn new(value: T) -> Self {
        let (digest, mut unstored) = (digest(&value), Some(value));
        let stored = find_or_store(TypeId::of::<T>(), digest, &mut || {
            Box::leak(Box::new(Stored { digest, value: unstored.take().expect("called once") }))
        });
        let stored: &Stored<T> = stored.downcast_ref().expect("its type is part of the key");
        if let Some(value) = unstored {
            // States are identified by the digests of their parts, so a collision would merge
            // states.
            assert!(stored.value == value, "{value:?} has the digest of another value");
        }
        Interned(stored)
    }
}

impl<T> Interned<T> {
    /// Returns the value's address, which is unique to the value.
    pub fn address(this: Self) -> usize {
        std::ptr::from_ref(this.0).addr()
    }

    /// Returns a `'static` reference to the value.
    pub fn get(this: Self) -> &'static T {
        &this.0.value
    }
}

impl<T> Clone for Interned<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Interned<T> {}

impl<T> Deref for Interned<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.value
    }
}

impl<T> PartialEq for Interned<T> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.0, other.0)
    }
}

impl<T> Eq for Interned<T> {}

impl<T> Hash for Interned<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0.digest);
    }
}

impl<T: Ord> PartialOrd for Interned<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Ord> Ord for Interned<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        if self == other { Ordering::Equal } else { self.0.value.cmp(&other.0.value) }
    }
}

impl<T: Debug> Debug for Interned<T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0.value.fmt(f)
    }
}

/// Returns a strong 64-bit hash, the same in every run of a program.
pub(crate) fn digest(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns a fast 64-bit hash of a state, the same in each run. The seeds are digits of pi.
#[inline]
pub fn fingerprint(value: impl Hash) -> u64 {
    const SEEDED: ahash::RandomState = ahash::RandomState::with_seeds(
        0x243f_6a88_85a3_08d3,
        0x1319_8a2e_0370_7344,
        0xa409_3822_299f_31d0,
        0x082e_fa98_ec4e_6c89,
    );
    SEEDED.hash_one(value)
}

/// A map whose keys are addresses or digests.
pub(crate) type QuickMap<K, V> = HashMap<K, V, BuildHasherDefault<Mix>>;

/// A fast hasher for keys that consist of a few integers. It multiplies, folds and rotates.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mix(u64);

impl Hasher for Mix {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * 0x9e37_79b9_7f4a_7c15;
        self.0 = ((product as u64) ^ (product >> 64) as u64).rotate_left(23);
    }

    #[inline]
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_are_one() {
        let (one, same) = (Interned::new("a".to_string()), Interned::new("a".to_string()));
        let other = Interned::new("b".to_string());
        assert_eq!(Interned::address(one), Interned::address(same));
        assert!(one == same && one != other && one < other);
        assert_ne!(Interned::address(Interned::new(7u32)), Interned::address(Interned::new(7u64)));
    }

    #[test]
    fn threads_share_too() {
        let shared = || (0..1000u32).map(|n| Interned::new([n; 3])).collect::<Vec<_>>();
        let other = std::thread::spawn(shared);
        assert_eq!(shared(), other.join().expect("it does not panic"));
    }
}
