//! Durable actor state that can be saved without rewriting all of it.
//!
//! stateright's `Save` takes the whole `Storage` of an actor. A replica with ten million keys
//! cannot write all of them at every step, and should not hold them in memory. So `Storage` *is* a
//! [`Store`]: a handler mutates `state.store` and calls `out.save(state.store.clone())`, and the
//! model checker and the runtime give that the same meaning at different cost:
//!
//! - in the model checker a store is a [`MapStore`], a small ordered map, and cloning it is a
//!   snapshot;
//! - in the runtime it is an `LmdbStore`: an LMDB snapshot overlaid with in-memory tables of the
//!   writes that are not in LMDB yet; cloning it is a snapshot too, and a save writes only the
//!   changes since the previous save.
//!
//! A store is created by an explicit `init`, never by starting an actor. An actor that starts
//! without its store refuses to run.
//!
//! # Tables
//!
//! A store is one map. An actor that keeps several kinds of rows has an enum of keys, in which each
//! variant is a table. The first byte of a key names its table, so that a table is a range of keys:
//!
//! ```
//! use chainring_store::{MapStore, OrderedKey, Store};
//! use std::ops::Bound::{Excluded, Unbounded};
//!
//! #[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
//! enum Key {
//!     /// How many users there are.
//!     Count,
//!     /// The visits of the user with this name.
//!     Visits(String),
//! }
//!
//! impl OrderedKey for Key {
//!     fn to_bytes(&self) -> Vec<u8> {
//!         match self {
//!             Key::Count => vec![0],
//!             Key::Visits(name) => [&[1], name.as_bytes()].concat(),
//!         }
//!     }
//!
//!     fn from_bytes(bytes: &[u8]) -> Option<Self> {
//!         match bytes.split_first()? {
//!             (0, []) => Some(Key::Count),
//!             (1, name) => String::from_utf8(name.to_vec()).ok().map(Key::Visits),
//!             _ => None,
//!         }
//!     }
//! }
//!
//! let mut store = MapStore::default();
//! store.put(Key::Count, 2);
//! store.put(Key::Visits("ada".to_string()), 7);
//! store.put(Key::Visits("bob".to_string()), 1);
//! // A page of the last table: at most ten rows.
//! let page = store.scan(Excluded(&Key::Count), Unbounded, 10);
//! assert_eq!(page, [(Key::Visits("ada".to_string()), 7), (Key::Visits("bob".to_string()), 1)]);
//! ```

use std::collections::BTreeMap;
use std::collections::hash_map::DefaultHasher;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::ops::Bound;
use std::sync::Arc;

/// All durable state of one actor: an ordered map from keys to rows.
///
/// A clone is a snapshot: later writes to the original or the clone are not visible in the other.
/// `K` and `V` are enums with one variant per table, so that a scan of one table is a range of
/// keys.
pub trait Store<K, V>: Clone + Debug + PartialEq + Hash {
    /// Returns the row at `key`.
    fn get(&self, key: &K) -> Option<V>;

    /// Works like [`get`](Self::get), for a caller that ignores the list with which the row ends.
    /// A store that has to decode its rows may return that list empty.
    fn get_without_last_list(&self, key: &K) -> Option<V> {
        self.get(key)
    }

    /// Writes the row at `key`.
    fn put(&mut self, key: K, row: V);

    /// Removes the row at `key`, if there is one.
    fn delete(&mut self, key: &K);

    /// Returns the first `limit` rows whose keys lie between the bounds, in ascending order of
    /// keys.
    ///
    /// `from` must not be above `to`, and the two must not exclude the same key. Otherwise a
    /// [`MapStore`] panics, as [`BTreeMap::range`] does.
    fn scan(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)>;

    /// Returns only the keys of a [`scan`](Self::scan). A store can override this to avoid reading
    /// the values.
    fn keys(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<K> {
        self.scan(from, to, limit).into_iter().map(|(key, _)| key).collect()
    }

    /// Returns the last `limit` rows whose keys lie between the bounds, in descending order of
    /// keys.
    ///
    /// The bounds are those of [`scan`](Self::scan): `from` is the lower one. The default
    /// implementation reads all rows between them, so a store that wraps another should delegate
    /// this method.
    fn scan_back(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        self.scan(from, to, usize::MAX).into_iter().rev().take(limit).collect()
    }

    /// Works like [`scan`](Self::scan), but may stop after a very large row. Also returns whether
    /// the range is known to have no more rows.
    #[doc(hidden)]
    fn scan_page(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> (Vec<(K, V)>, bool) {
        let rows = self.scan(from, to, limit);
        let is_end = rows.len() < limit;
        (rows, is_end)
    }

    /// Passes the version and the bytes of a row to `each`, which must not use the store.
    #[doc(hidden)]
    fn get_with(&self, key: &K, each: &mut dyn FnMut(u64, &[u8]))
    where
        V: Versioned,
    {
        if let Some((version, bytes)) = self.get(key).as_ref().and_then(V::versioned) {
            each(version, bytes);
        }
    }

    /// Passes the encoded key, the version and the bytes of each row between the bounds to `each`,
    /// which must not use the store. The bounds are those of [`scan`](Self::scan).
    #[doc(hidden)]
    fn scan_with(&self, from: Bound<&K>, to: Bound<&K>, is_descending: bool, each: Visitor<'_>)
    where
        K: OrderedKey,
        V: Versioned,
    {
        const PAGE: usize = 16;
        let mut last = None;
        loop {
            let rest = last.as_ref().map(Bound::Excluded);
            let page = match is_descending {
                false => self.scan(rest.unwrap_or(from), to, PAGE),
                true => self.scan_back(from, rest.unwrap_or(to), PAGE),
            };
            let mut rows = page.iter().filter_map(|(key, row)| Some((key, row.versioned()?)));
            let goes_on = rows.all(|(key, (version, bytes))| each(&key.to_bytes(), version, bytes));
            last = page.into_iter().nth(PAGE - 1).map(|(key, _)| key);
            if !goes_on || last.is_none() {
                return;
            }
        }
    }
}

/// A callback that borrows a row's key, version and bytes, and returns whether the scan goes on.
#[doc(hidden)]
pub type Visitor<'a> = &'a mut dyn FnMut(&[u8], u64, &[u8]) -> bool;

/// An enum of rows with a variant that holds a version and a byte string, in this order. A store
/// can lend such rows without decoding or copying them.
#[doc(hidden)]
pub trait Versioned {
    /// The variant's index in the enum.
    const VARIANT: u32;

    /// Returns the version and the bytes, if the row is of that variant.
    fn versioned(&self) -> Option<(u64, &[u8])>;
}

/// A key with an order-preserving byte encoding, so that a byte-oriented store can scan in key
/// order.
///
/// Law: `a < b` exactly if `a.to_bytes() < b.to_bytes()`, and `from_bytes` inverts `to_bytes`.
pub trait OrderedKey: Ord + Clone + Debug {
    /// Encodes the key in 1 to 511 bytes, which are LMDB's limits.
    fn to_bytes(&self) -> Vec<u8>;

    /// Appends the encoded key to `bytes`. Override this to save an allocation for frequent keys.
    fn write_bytes(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_bytes());
    }

    /// Decodes a key, or returns `None` for invalid bytes.
    fn from_bytes(bytes: &[u8]) -> Option<Self>;
}

/// An in-memory ordered map, used as the store in model checking and tests. Cloning it copies a
/// pointer, and hashing it reads a digest that every write keeps up to date.
pub struct MapStore<K, V> {
    rows: Arc<BTreeMap<K, V>>,
    /// The XOR of all rows' hashes, which is independent of the order of writes.
    digest: u64,
}

impl<K: Ord + Hash, V: Hash> MapStore<K, V> {
    /// Returns all rows, in ascending order of keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.rows.iter()
    }

    /// Returns the row at `key` without cloning it.
    pub fn row(&self, key: &K) -> Option<&V> {
        self.rows.get(key)
    }

    /// Returns a digest of all rows, which is equal for equal contents.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    fn hash_of(key: &K, row: &V) -> u64 {
        let mut hasher = DefaultHasher::new();
        (key, row).hash(&mut hasher);
        hasher.finish()
    }
}

impl<K, V> Store<K, V> for MapStore<K, V>
where
    K: Clone + Debug + Hash + Ord,
    V: Clone + Debug + Hash + PartialEq,
{
    fn get(&self, key: &K) -> Option<V> {
        self.rows.get(key).cloned()
    }

    fn put(&mut self, key: K, row: V) {
        self.delete(&key);
        self.digest ^= Self::hash_of(&key, &row);
        Arc::make_mut(&mut self.rows).insert(key, row);
    }

    fn delete(&mut self, key: &K) {
        if self.rows.contains_key(key)
            && let Some(row) = Arc::make_mut(&mut self.rows).remove(key)
        {
            self.digest ^= Self::hash_of(key, &row);
        }
    }

    fn scan(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        let rows = self.rows.range((from, to)).take(limit);
        rows.map(|(key, row)| (key.clone(), row.clone())).collect()
    }

    fn scan_back(&self, from: Bound<&K>, to: Bound<&K>, limit: usize) -> Vec<(K, V)> {
        let rows = self.rows.range((from, to)).rev().take(limit);
        rows.map(|(key, row)| (key.clone(), row.clone())).collect()
    }
}

impl<K: Ord, V> Default for MapStore<K, V> {
    fn default() -> Self {
        MapStore { rows: Arc::default(), digest: 0 }
    }
}

impl<K, V> Clone for MapStore<K, V> {
    fn clone(&self) -> Self {
        MapStore { rows: Arc::clone(&self.rows), digest: self.digest }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for MapStore<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
            && (Arc::ptr_eq(&self.rows, &other.rows) || self.rows == other.rows)
    }
}

impl<K: Eq, V: Eq> Eq for MapStore<K, V> {}

impl<K, V> Hash for MapStore<K, V> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.digest.hash(hasher);
    }
}

impl<K: Debug, V: Debug> Debug for MapStore<K, V> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.rows.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Bound::{Excluded, Included, Unbounded};

    #[test]
    fn a_clone_is_a_snapshot() {
        let mut store = MapStore::default();
        store.put(1, 'a');
        let snapshot = store.clone();
        store.put(1, 'b');
        store.delete(&2);
        assert_eq!((store.get(&1), snapshot.get(&1)), (Some('b'), Some('a')));
    }

    #[test]
    fn equal_contents_are_equal_however_they_came_about() {
        let (mut one, mut other) = (MapStore::default(), MapStore::default());
        one.put(1, 'a');
        one.put(2, 'b');
        other.put(2, 'x');
        other.put(3, 'c');
        other.put(2, 'b');
        assert_ne!(one, other);
        other.delete(&3);
        other.put(1, 'a');
        assert_eq!(one, other);
        assert_eq!(one.digest(), other.digest());
    }

    #[test]
    fn scans_are_ordered_and_bounded() {
        let mut store = MapStore::default();
        for key in [3, 1, 2, 4] {
            store.put(key, ());
        }
        assert_eq!(store.scan(Excluded(&1), Included(&3), 9), [(2, ()), (3, ())]);
        assert_eq!(store.scan(Unbounded, Unbounded, 1), [(1, ())]);
    }

    /// A store that implements only the required methods.
    #[derive(Clone, Debug, Default, Hash, PartialEq)]
    struct Plain(MapStore<u8, ()>);

    impl Store<u8, ()> for Plain {
        fn get(&self, key: &u8) -> Option<()> {
            self.0.get(key)
        }

        fn put(&mut self, key: u8, row: ()) {
            self.0.put(key, row);
        }

        fn delete(&mut self, key: &u8) {
            self.0.delete(key);
        }

        fn scan(&self, from: Bound<&u8>, to: Bound<&u8>, limit: usize) -> Vec<(u8, ())> {
            self.0.scan(from, to, limit)
        }
    }

    #[test]
    fn scans_back_begin_at_the_upper_bound() {
        fn check(mut store: impl Store<u8, ()>) {
            for key in [3, 1, 2, 4] {
                store.put(key, ());
            }
            assert_eq!(store.scan_back(Excluded(&1), Included(&3), 9), [(3, ()), (2, ())]);
            assert_eq!(store.scan_back(Unbounded, Excluded(&4), 2), [(3, ()), (2, ())]);
            assert_eq!(store.scan_back(Unbounded, Unbounded, 0), []);
        }
        check(MapStore::default());
        check(Plain::default());
    }
}
