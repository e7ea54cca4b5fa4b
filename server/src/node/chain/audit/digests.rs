//! Digests of a range of a replica's keys, which members compare: see
//! [`audit`](chainring_model::chain::audit).

use chainring_model::chain::{Key, Row};
use chainring_model::coordinator;
use chainring_model::kv::{self, Table};
use chainring_model::store::{OrderedKey, Store};
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Number of hash buckets into which a key range is split, each with its own digest. A concurrent
/// write excludes its bucket from one audit round, and a batch has many writes, so many buckets are
/// needed. This many digests still fit in one datagram.
pub(super) const BUCKETS: usize = 128;

/// Maximum number of rows in a range.
const MAX_ROWS: usize = 4096;

/// Size limit of an audited range: it ends once its keys and values reach this many bytes.
const MAX_BYTES: usize = 1 << 20;

/// Number of rows read at a time, kept small because values may be large.
const PAGE: usize = 16;

/// Maximum number of log entries by which a member may be ahead of the requester and still answer a
/// digest request.
const MAX_ENTRIES_AHEAD: u64 = 16_384;

/// A digest request is not answered if more than this many rows have been written since the
/// requester's commit index.
const MAX_ROWS_WRITTEN: usize = 1 << 17;

/// A range of data rows as of one commit index. Its bounds are [`Key::Data`].
#[derive(Clone, Debug)]
pub(super) struct Range {
    /// The hash seed that assigns keys to buckets.
    pub seed: u64,
    pub committed: u64,
    /// Exclusive lower bound, or `None` to start at the first key.
    pub after: Option<Key>,
    /// Inclusive upper bound, or `None` to end at the last key.
    pub upto: Option<Key>,
}

impl Range {
    /// Returns the range that starts after `after`, and its digests. `committed` is the store's
    /// commit index.
    pub fn next(
        store: &impl Store<Key, Row>,
        seed: u64,
        committed: u64,
        after: Option<Key>,
    ) -> (Range, Vec<u64>) {
        let range = Range { seed, committed, after, upto: None };
        let mut digests = vec![Some(0); BUCKETS];
        let upto = range.add_rows(store, &mut digests);
        (Range { upto, ..range }, digests.into_iter().flatten().collect())
    }

    /// Computes this range's digests in a store whose commit index is at least the range's.
    ///
    /// A bucket written after the range's commit index has no digest. Returns `None` if the log
    /// cannot show which buckets were written, or if all were.
    pub fn digests(
        &self,
        store: &impl Store<Key, Row>,
        committed: u64,
    ) -> Option<Vec<Option<u64>>> {
        let fits = |key: &Key| {
            matches!(key, Key::Data(_)) && key.to_bytes().len() <= 1 + kv::MAX_KEY_BYTES
        };
        let is_ordered = self.upto.is_none() || self.after < self.upto;
        let ahead = committed.checked_sub(self.committed)?;
        if ahead > MAX_ENTRIES_AHEAD
            || !is_ordered
            || !self.after.iter().chain(&self.upto).all(fits)
        {
            return None;
        }
        let mut digests = vec![Some(0); BUCKETS];
        let mut written = 0;
        for index in (self.committed..committed).map(|before| before + 1) {
            let entry = store.get(&Key::Log(index))?;
            for key in entry.keys() {
                written += 1;
                if self.contains(&Key::Data(key.clone())) {
                    digests[self.bucket(key).0] = None;
                }
            }
            if written > MAX_ROWS_WRITTEN || digests.iter().all(Option::is_none) {
                return None;
            }
        }
        // If `add_rows` stops at a size limit before the range ends, this store has more data in
        // the range than the requester, so the digests are rightly different.
        self.add_rows(store, &mut digests);
        Some(digests)
    }

    fn contains(&self, key: &Key) -> bool {
        self.after.as_ref() < Some(key) && self.upto.as_ref().is_none_or(|upto| key <= upto)
    }

    /// Returns a key's bucket, and the hash of the key and its table.
    fn bucket(&self, key: &kv::Key) -> (usize, u64) {
        let hash = xxh3_64_with_seed(key, self.seed.wrapping_add(key.table() as u64));
        ((hash % BUCKETS as u64) as usize, hash)
    }

    /// Hashes rows into the buckets that have a digest. Returns the last key if it stopped at
    /// [`MAX_ROWS`] or [`MAX_BYTES`].
    fn add_rows(&self, store: &impl Store<Key, Row>, digests: &mut [Option<u64>]) -> Option<Key> {
        let (mut rows, mut bytes) = (0, 0);
        let all = rows_after(store, self.after.clone());
        for (row_key, row) in all.take_while(|(row_key, _)| self.contains(row_key)) {
            let (Key::Data(key), Row::Data { value, .. }) = (&row_key, row) else { continue };
            let (bucket, hash) = self.bucket(key);
            if let Some(digest) = &mut digests[bucket] {
                *digest = digest.wrapping_add(xxh3_64_with_seed(&value, hash));
                (rows, bytes) = (rows + 1, bytes + key.len() + value.len());
                if rows >= MAX_ROWS || bytes >= MAX_BYTES {
                    return Some(row_key);
                }
            }
        }
        None
    }
}

/// Iterates over the data rows after a key: plain keys, then the state machine's tables. Skips the
/// other rows that sort between and after them.
fn rows_after(
    store: &impl Store<Key, Row>,
    after: Option<Key>,
) -> impl Iterator<Item = (Key, Row)> {
    let first = |table| kv::Key::of(table, Arc::default());
    let spans = [
        (Key::Data(first(Table::Plain)), Key::Views(coordinator::Key::Decided)),
        (Key::Data(first(Table::Keys)), Key::Tombstone(first(Table::Keys))),
    ];
    let from = move |(start, end): (Key, Key)| match &after {
        Some(after) if *after >= end => None,
        Some(after) if *after >= start => Some((Excluded(after.clone()), end)),
        _ => Some((Included(start), end)),
    };
    spans.into_iter().filter_map(from).flat_map(move |(mut from, end)| {
        let pages = std::iter::from_fn(move || {
            let page = store.scan(from.as_ref(), Excluded(&end), PAGE);
            from = Excluded(page.last()?.0.clone());
            Some(page)
        });
        pages.flatten()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::chain::Entry;
    use chainring_model::kv::OpId;
    use chainring_model::store::MapStore;
    use chainring_runtime::codec;

    fn put(store: &mut MapStore<Key, Row>, key: &str, value: Vec<u8>) {
        store.put(Key::Data(key.into()), Row::Data { index: 1, value: value.into() });
    }

    fn store(keys: usize, bytes: usize) -> MapStore<Key, Row> {
        let mut store = MapStore::default();
        (0..keys).for_each(|key| put(&mut store, &format!("{key:05}"), vec![b'v'; bytes]));
        store.put(Key::Term, Row::Incarnation(1));
        store
    }

    /// Counts the buckets that differ, and those without a digest.
    fn compare(own: &[u64], theirs: &[Option<u64>]) -> (usize, usize) {
        let differ = own.iter().zip(theirs).filter(|(own, it)| it.is_some_and(|it| it != **own));
        (differ.count(), theirs.iter().filter(|it| it.is_none()).count())
    }

    #[test]
    fn ranges_are_bounded_and_follow_each_other() {
        for (store, ends) in [
            (store(MAX_ROWS + 1, 1), [Some("04095"), None]),
            (store(3, MAX_BYTES / 2), [Some("00001"), None]),
        ] {
            let mut after = None;
            for end in ends {
                let (range, own) = Range::next(&store, 1, 7, after);
                assert_eq!(range.upto, end.map(|end| Key::Data(end.into())));
                assert_eq!(compare(&own, &range.digests(&store, 7).unwrap()), (0, 0));
                after = range.upto;
            }
        }
    }

    #[test]
    fn another_value_a_missing_key_and_an_extra_key_each_show() {
        let sound = store(100, 1);
        let (range, own) = Range::next(&sound, 1, 7, None);
        let mut others = [sound.clone(), sound.clone(), sound];
        put(&mut others[0], "00050", b"w".to_vec());
        others[1].delete(&Key::Data("00000".into()));
        put(&mut others[2], "z", Vec::new());
        for other in others {
            assert_eq!(compare(&own, &range.digests(&other, 7).unwrap()), (1, 0));
        }
    }

    #[test]
    fn a_member_that_is_ahead_leaves_out_what_was_written_since_if_its_log_tells() {
        let mut store = store(100, 1);
        let (range, own) = Range::next(&store, 1, 7, None);
        put(&mut store, "00050", b"w".to_vec());
        assert_eq!((range.digests(&store, 8), range.digests(&store, 6)), (None, None));
        let id = OpId { gateway: 4.into(), incarnation: 1, lane: 0, seq: 1 };
        store.put(Key::Log(8), Row::Touched { id, key: "00050".into() });
        assert_eq!(compare(&own, &range.digests(&store, 8).unwrap()), (0, 1));
    }

    #[test]
    fn the_tables_of_the_machine_are_covered() {
        let at = |table, key: &str| kv::Key::of(table, key.as_bytes().into());
        let row = |value: &[u8]| Row::Data { index: 1, value: value.to_vec().into() };
        let mut sound = store(3, 1);
        sound.put(Key::Data(at(Table::Keys, "a")), row(&[0; MAX_BYTES]));
        sound.put(Key::Data(at(Table::Parts, "a")), row(b"1"));
        sound.put(Key::Tombstone(at(Table::Parts, "b")), Row::Tombstone { index: 1 });
        let (first, _) = Range::next(&sound, 1, 7, None);
        assert_eq!(first.upto, Some(Key::Data(at(Table::Keys, "a"))));
        let (range, own) = Range::next(&sound, 1, 7, first.upto);
        let after = codec::decode(&codec::encode(&range.after).unwrap()).unwrap();
        let range = Range { after, ..range };
        assert_eq!(range.upto, None);
        assert_eq!(compare(&own, &range.digests(&sound, 7).unwrap()), (0, 0));

        let mut other = sound;
        other.put(Key::Data(at(Table::Parts, "a")), row(b"2"));
        assert_eq!(compare(&own, &range.digests(&other, 7).unwrap()), (1, 0));
        // Log a batch that wrote the differing row and a row before the range.
        let id = OpId { gateway: 4.into(), incarnation: 1, lane: 0, seq: 1 };
        let writes = [Table::Keys, Table::Parts].map(|table| (at(table, "a"), None));
        let op = kv::Op::of_effects(kv::Effects::new(writes.into(), 0, Vec::new()));
        other.put(Key::Log(8), Row::Entry(Entry { id, key: "".into(), op }));
        assert_eq!(compare(&own, &range.digests(&other, 8).unwrap()), (0, 1));
    }

    #[test]
    fn a_range_that_no_member_asks_for_gets_no_answer() {
        let long = kv::Key::from(vec![b'k'; kv::MAX_KEY_BYTES + 1]);
        let data = |key: kv::Key| Some(Key::Data(key));
        let backwards = (data("b".into()), data("a".into()));
        for (after, upto) in [(data(long), None), (Some(Key::Term), None), backwards] {
            let range = Range { seed: 1, committed: 7, after, upto };
            assert_eq!(range.digests(&store(1, 1), 7), None);
        }
    }
}
