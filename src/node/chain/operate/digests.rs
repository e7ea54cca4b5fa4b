//! Digests of a range of a replica's keys, which members compare: see
//! [`audit`](chainring_model::chain::audit).

use chainring_model::chain::{Key, Row};
use chainring_model::kv;
use chainring_model::store::Store;
use serde::{Deserialize, Serialize};
use std::ops::Bound::{Excluded, Included, Unbounded};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Over how many buckets the rows of a range are spread. A write hides its bucket for one round.
pub(super) const BUCKETS: usize = 64;

/// How many rows a range has at the most.
const ROWS: usize = 4096;

/// After how many bytes of keys and values a range ends.
const BYTES: usize = 1 << 20;

/// How many rows are read at a time: values may be long.
const PAGE: usize = 16;

/// By how many entries a member may be ahead of a question, and still answer it.
const AHEAD: u64 = 16_384;

/// A range of keys as of one commit index.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Range {
    /// Decides which key goes into which bucket.
    pub seed: u64,
    pub committed: u64,
    /// It begins after this key; with the first key where there is none.
    pub after: Option<kv::Key>,
    /// It ends with this key; with the last key where there is none.
    pub upto: Option<kv::Key>,
}

impl Range {
    /// The next range after a key, and its digests, in a store that has committed so far.
    pub fn next(
        store: &impl Store<Key, Row>,
        seed: u64,
        committed: u64,
        after: Option<kv::Key>,
    ) -> (Range, Vec<u64>) {
        let range = Range { seed, committed, after, upto: None };
        let mut digests = vec![Some(0); BUCKETS];
        let upto = range.add_rows(store, &mut digests);
        (Range { upto, ..range }, digests.into_iter().flatten().collect())
    }

    /// The digests of this range in a store that has committed as far, or further; none of a bucket
    /// that has been written since. `None` if the store cannot tell which those are.
    pub fn digests(
        &self,
        store: &impl Store<Key, Row>,
        committed: u64,
    ) -> Option<Vec<Option<u64>>> {
        let fits = |key: &kv::Key| key.len() <= kv::MAX_KEY_BYTES;
        let is_ordered = self.upto.is_none() || self.after < self.upto;
        let ahead = committed.checked_sub(self.committed)?;
        if ahead > AHEAD || !is_ordered || !self.after.iter().chain(&self.upto).all(fits) {
            return None;
        }
        let mut digests = vec![Some(0); BUCKETS];
        for index in (self.committed..committed).map(|before| before + 1) {
            let row = store.get(&Key::Log(index))?;
            let (_, key) = row.touched()?;
            if self.contains(key) {
                digests[self.bucket(key).0] = None;
            }
        }
        if digests.iter().any(Option::is_some) {
            // Where this stops early, the store has more rows here than the asker, and differs.
            self.add_rows(store, &mut digests);
        }
        Some(digests)
    }

    fn contains(&self, key: &kv::Key) -> bool {
        self.after.as_ref() < Some(key) && self.upto.as_ref().is_none_or(|upto| key <= upto)
    }

    /// The bucket of a key, and the key's hash.
    fn bucket(&self, key: &kv::Key) -> (usize, u64) {
        let hash = xxh3_64_with_seed(key, self.seed);
        ((hash % BUCKETS as u64) as usize, hash)
    }

    /// Adds rows to the buckets that have a digest. Returns the last key if a bound has ended that.
    fn add_rows(
        &self,
        store: &impl Store<Key, Row>,
        digests: &mut [Option<u64>],
    ) -> Option<kv::Key> {
        let (mut rows, mut bytes) = (0, 0);
        let after = self.after.clone().map(Key::Data);
        let mut from = after.map_or(Included(Key::Data("".into())), Excluded);
        loop {
            let mut last = None;
            for row in store.scan(from.as_ref(), Unbounded, PAGE) {
                // Other tables come after this one.
                let (Key::Data(key), Row::Data { value, .. }) = row else { return None };
                if !self.contains(&key) {
                    return None;
                }
                let (bucket, hash) = self.bucket(&key);
                if let Some(digest) = &mut digests[bucket] {
                    *digest = digest.wrapping_add(xxh3_64_with_seed(&value, hash));
                    (rows, bytes) = (rows + 1, bytes + key.len() + value.len());
                    if rows >= ROWS || bytes >= BYTES {
                        return Some(key);
                    }
                }
                last = Some(key);
            }
            from = Excluded(Key::Data(last?));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::kv::OpId;
    use chainring_model::store::MapStore;

    fn put(store: &mut MapStore<Key, Row>, key: &str, value: Vec<u8>) {
        store.put(Key::Data(key.into()), Row::Data { index: 1, value: value.into() });
    }

    fn store(keys: usize, bytes: usize) -> MapStore<Key, Row> {
        let mut store = MapStore::default();
        (0..keys).for_each(|key| put(&mut store, &format!("{key:05}"), vec![b'v'; bytes]));
        store.put(Key::Term, Row::Incarnation(1));
        store
    }

    /// How many buckets differ, and how many are left out.
    fn compare(own: &[u64], theirs: &[Option<u64>]) -> (usize, usize) {
        let differ = own.iter().zip(theirs).filter(|(own, it)| it.is_some_and(|it| it != **own));
        (differ.count(), theirs.iter().filter(|it| it.is_none()).count())
    }

    #[test]
    fn ranges_are_bounded_and_follow_each_other() {
        for (store, ends) in [
            (store(ROWS + 1, 1), [Some("04095"), None]),
            (store(3, BYTES / 2), [Some("00001"), None]),
        ] {
            let mut after = None;
            for end in ends {
                let (range, own) = Range::next(&store, 1, 7, after);
                assert_eq!(range.upto, end.map(Into::into));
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
    fn a_range_that_no_member_asks_for_gets_no_answer() {
        let long = kv::Key::from(vec![b'k'; kv::MAX_KEY_BYTES + 1]);
        for (after, upto) in [(Some(long), None), (Some("b".into()), Some("a".into()))] {
            let range = Range { seed: 1, committed: 7, after, upto };
            assert_eq!(range.digests(&store(1, 1), 7), None);
        }
    }
}
