//! The sorted keys of a memtable, for scans.
//!
//! Each key is stored as the offset of a write that contains it. Offsets are kept in short chunks,
//! so an insert moves at most a few kilobytes.
//!
//! The keys are scattered in memory, and reading them is most of the cost of a comparison. So
//! searches and sorts compare numbers made of some of their bytes first.
//!
//! A scan sorts only the keys that begin with the same byte as the scanned ones. So scans of a list
//! do not pay for writes of strings.

use std::cmp::Ordering;
use std::ops::Range;

use super::rows::Direction;

/// Initial number of keys in a chunk. A chunk splits at twice this size.
const CHUNK: usize = 128;

/// Distinct keys, in ascending order. No chunk is empty.
#[derive(Clone, Default)]
pub(super) struct Order {
    chunks: Vec<Vec<Entry>>,
    len: usize,
}

#[derive(Clone, Copy)]
struct Entry {
    /// The [`prefix`] of the key.
    prefix: u32,
    at: u32,
}

impl Order {
    /// Inserts keys that are not present yet. `key` returns the key at an offset.
    pub fn add<'a>(&mut self, mut fresh: Vec<u32>, key: impl Fn(u32) -> &'a [u8]) {
        self.len += fresh.len();
        let entry = |at| Entry { prefix: prefix(key(at)), at };
        if fresh.len() > self.len / 16 {
            let mut all = self.chunks.concat();
            all.extend(sorted(fresh.drain(..), &key).map(entry));
            // Old and new keys are each sorted, so a stable sort only has to merge them.
            all.sort_by(|one, other| {
                one.prefix.cmp(&other.prefix).then_with(|| key(one.at).cmp(key(other.at)))
            });
            self.chunks = all.chunks(CHUNK).map(<[Entry]>::to_vec).collect();
        }
        for at in fresh {
            let (chunk, index) = self.find(key(at), &key);
            let keys = &mut self.chunks[chunk];
            keys.insert(index, entry(at));
            if keys.len() >= 2 * CHUNK {
                let upper = keys.split_off(CHUNK);
                self.chunks.insert(chunk + 1, upper);
            }
        }
    }

    /// Returns the keys in a range, each with its offset.
    pub fn range<'a>(
        &self,
        range: Range<&'a [u8]>,
        direction: Direction,
        key: impl Fn(u32) -> &'a [u8],
    ) -> impl Iterator<Item = (u32, &'a [u8])> {
        let (mut chunk, mut index) = self.find(direction.near(&range), &key);
        let offsets = std::iter::from_fn(move || match direction {
            Direction::Ascending => {
                if index == self.chunks.get(chunk)?.len() {
                    (chunk, index) = (chunk + 1, 0);
                }
                index += 1;
                Some(self.chunks.get(chunk)?[index - 1].at)
            }
            Direction::Descending => {
                if index == 0 {
                    chunk = chunk.checked_sub(1)?;
                    index = self.chunks[chunk].len();
                }
                index -= 1;
                Some(self.chunks[chunk][index].at)
            }
        });
        let keys = offsets.map(move |at| (at, key(at)));
        keys.take_while(move |(_, key)| !direction.is_beyond(&range, key))
    }

    /// Returns the chunk in which a key belongs, and how many keys of that chunk are below it.
    fn find<'a>(&self, wanted: &[u8], key: &impl Fn(u32) -> &'a [u8]) -> (usize, usize) {
        let start = prefix(wanted);
        let is_below = |it: &Entry| {
            it.prefix.cmp(&start).then_with(|| key(it.at).cmp(wanted)) == Ordering::Less
        };
        let chunk = self.chunks.partition_point(|keys| is_below(&keys[0])).saturating_sub(1);
        let keys = self.chunks.get(chunk).map_or(&[][..], Vec::as_slice);
        (chunk, keys.partition_point(is_below))
    }
}

/// Returns a key's first four bytes, as a number that a higher key never lowers.
fn prefix(key: &[u8]) -> u32 {
    (word(key) >> 32) as u32
}

/// The number of a key's bytes in a [`word`].
const WORD: usize = 7;

/// Returns a number with the first [`WORD`] bytes, and then the length up to one more. Two keys
/// with different words are in the order of those.
fn word(key: &[u8]) -> u64 {
    let mut bytes = [0; WORD + 1];
    match key.first_chunk() {
        Some(first) => bytes = *first,
        None => bytes[..key.len()].copy_from_slice(key),
    }
    bytes[WORD] = key.len().min(WORD + 1) as u8;
    u64::from_be_bytes(bytes)
}

/// Sorts numbers by their keys. Of those with equal keys it keeps only the lowest.
pub(super) fn sorted<'a>(
    numbers: impl Iterator<Item = u32>,
    key: impl Fn(u32) -> &'a [u8],
) -> impl ExactSizeIterator<Item = u32> {
    let mut all = Vec::from_iter(numbers.map(|number| (0, number)));
    sort_from(0, &mut all, &key);
    all.retain(|(word, _)| *word != REPEATED);
    all.into_iter().map(|(_, number)| number)
}

/// Marks a key that equals the one before it. No word has this length.
const REPEATED: u64 = u64::MAX;

/// Sorts keys whose first `start` bytes are equal, one word at a time.
fn sort_from<'a>(start: usize, all: &mut [(u64, u32)], key: &impl Fn(u32) -> &'a [u8]) {
    all.iter_mut().for_each(|it| it.0 = word(&key(it.1)[start..]));
    all.sort_unstable();
    for tied in all.chunk_by_mut(|one, next| one.0 == next.0).filter(|tied| tied.len() > 1) {
        if usize::from(tied[0].0 as u8) > WORD {
            sort_from(start + WORD, tied, key);
        } else {
            tied[1..].iter_mut().for_each(|it| it.0 = REPEATED);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::collections::BTreeSet;

    #[test]
    fn keys_of_any_length_are_sorted_and_the_first_of_equal_ones_stays() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut draw = |_| {
            let (fill, length) =
                ([0, 255][rng.usize(..2)], [rng.usize(..24), 510][rng.usize(..9) / 8]);
            let mut key = vec![fill; length];
            key.extend(rng.choice([None, Some(0), Some(1), Some(255)]).flatten());
            key
        };
        let keys = Vec::from_iter((0..2000).map(&mut draw));
        let key = |number: u32| &keys[number as usize][..];
        let mut right = Vec::from_iter(0..2000);
        right.sort_by_key(|&number| key(number));
        right.dedup_by_key(|number| key(*number));
        assert_eq!(Vec::from_iter(sorted((0..2000).rev(), key)), right);
        assert!(right.is_sorted_by_key(|&number| prefix(key(number))));
    }

    #[test]
    fn keys_come_in_order_and_a_new_one_costs_a_search() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut keys: Vec<[u8; 2]> = (0..20_000_u16).map(u16::to_be_bytes).collect();
        rng.shuffle(&mut keys);
        let looks = Cell::new(0);
        let key = |at: u32| {
            looks.set(looks.get() + 1);
            &keys[at as usize][..]
        };
        let (mut order, mut all) = (Order::default(), BTreeSet::new());
        while all.len() < 19_000 {
            let count = if rng.u8(..250) == 0 { 500 } else { 1 };
            let fresh: Vec<_> = (all.len() as u32..).take(count).collect();
            all.extend(fresh.iter().map(|&at| key(at)));
            looks.set(0);
            order.add(fresh, key);
            assert!(count > 1 || all.len() < 16 || looks.get() < 30, "{} looks", looks.get());
            let [one, other] = [(); 2].map(|()| key(rng.u32(..20_000)));
            let range = one.min(other)..one.max(other);
            let (found, right) = (
                |direction| order.range(range.clone(), direction, key).map(|it| it.1),
                all.range(range.clone()),
            );
            assert!(found(Direction::Ascending).take(300).eq(right.clone().copied().take(300)));
            assert!(found(Direction::Descending).take(300).eq(right.rev().copied().take(300)));
        }
    }
}
