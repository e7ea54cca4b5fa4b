//! A cache of the rows that were read from one LMDB commit.
//!
//! It saves a tree search and the verification of a page. Commits are immutable, so entries never
//! go stale; the cache is dropped with its commit.

use hashbrown::HashTable;

use super::memtable::hash;

/// Number of misses before the cache starts to store rows, so that a rarely read store spends no
/// memory on caching.
const WARM_UP_MISSES: usize = 1024;
/// Capacity in bytes, including [`ENTRY_OVERHEAD`] bytes of index per row.
const CAPACITY: usize = 20 << 20;
const ENTRY_OVERHEAD: usize = 32;
/// Maximum length of a cached row, in bytes.
const MAX_CACHED_ROW: usize = 1024;
/// A full cache is cleared after this many misses per cached row.
const MISSES_PER_ROW: usize = 8;
/// Maximum number of remembered gaps.
const MAX_GAPS: usize = 8;

#[derive(Default)]
pub(super) struct Cache {
    /// Concatenated keys, each followed by its row.
    bytes: Vec<u8>,
    entries: HashTable<Entry>,
    misses: usize,
    /// Bounds with different first bytes, between which there is no key. A command looks for a new
    /// key in several tables, of which some are often empty.
    gaps: Vec<[Box<[u8]>; 2]>,
}

struct Entry {
    at: u32,
    key: u16,
    /// Length of the row, or `None` if the key is absent.
    row: Option<u16>,
}

impl Entry {
    fn key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.at as usize..][..usize::from(self.key)]
    }
}

impl Cache {
    /// Looks up a key. Returns `None` on a miss, and `Some(None)` if the key is cached as absent.
    pub fn get(&self, (key, hash): (&[u8], u64)) -> Option<Option<&[u8]>> {
        let Some(entry) = self.entries.find(hash, |entry| entry.key(&self.bytes) == key) else {
            let is_in_gap = self.gaps.iter().any(|[below, above]| **below < *key && *key < **above);
            return is_in_gap.then_some(None);
        };
        let behind = &self.bytes[entry.at as usize + key.len()..];
        Some(entry.row.map(|length| &behind[..usize::from(length)]))
    }

    /// Notes that there is no key between these two.
    pub fn note_gap(&mut self, below: &[u8], above: &[u8]) {
        if below.first() != above.first() && self.gaps.len() < MAX_GAPS {
            self.gaps.push([below.into(), above.into()]);
        }
    }

    /// Counts a miss, and caches the row if there is space.
    pub fn missed(&mut self, (key, hashed): (&[u8], u64), row: Option<&[u8]>) {
        let Cache { bytes, entries, misses, .. } = self;
        *misses += 1;
        let length = row.map_or(0, <[u8]>::len);
        if *misses <= WARM_UP_MISSES || length > MAX_CACHED_ROW {
            return;
        }
        if bytes.len() + ENTRY_OVERHEAD * entries.len() + key.len() + length > CAPACITY {
            if *misses > MISSES_PER_ROW * entries.len() {
                *self = Cache::default();
            }
            return;
        }
        let (at, length) = (bytes.len() as u32, row.map(|_| length as u16));
        let entry = Entry { at, key: key.len() as u16, row: length };
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(row.unwrap_or_default());
        entries.insert_unique(hashed, entry, |entry| hash(entry.key(bytes)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_inside_a_gap_between_tables_are_known_to_be_absent() {
        let mut cache = Cache::default();
        cache.note_gap(b"1a", b"1c");
        cache.note_gap(b"1x", b"3b");
        let keys = ["1b", "1x", "1xa", "2", "3a", "3b", "3c"].map(str::as_bytes);
        let absent = keys.map(|key| cache.get((key, hash(key))) == Some(None));
        assert_eq!(absent, [false, false, true, true, true, false, false]);
    }

    #[test]
    fn it_is_bounded_and_comes_to_have_what_is_read_last() {
        let mut cache = Cache::default();
        let mut is_known = |number: u32| {
            let (key, row) = (number.to_be_bytes(), [number as u8; MAX_CACHED_ROW + 1]);
            let row = [None, Some(&row[..0]), Some(&row[1..]), Some(&row[..])][number as usize % 4];
            let hashed = (&key[..], hash(&key));
            let found = cache.get(hashed).inspect(|found| assert_eq!(*found, row)).is_some();
            if !found {
                cache.missed(hashed, row);
            }
            assert!(cache.bytes.len() <= CAPACITY);
            found
        };
        assert!(!(0..100_000).any(&mut is_known));
        assert_eq!([2000, 2001, 2002, 2003].map(&mut is_known), [true, true, true, false]);
        assert!(!is_known(200_002) && !is_known(200_002), "it is full");
        assert!((0..1_000_000).any(|_| is_known(200_002)));
    }
}
