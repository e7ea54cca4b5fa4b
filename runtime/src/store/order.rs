//! The sorted keys of a memtable, for scans.
//!
//! Each key is stored as the offset of a write that contains it. Offsets are kept in short chunks,
//! so an insert moves only a few hundred bytes.

use std::ops::Range;

use super::rows::Direction;

/// Initial number of keys in a chunk. A chunk splits at twice this size.
const CHUNK: usize = 128;

/// Distinct keys, in ascending order. No chunk is empty.
#[derive(Clone, Default)]
pub(super) struct Order {
    chunks: Vec<Vec<u32>>,
    len: usize,
}

impl Order {
    /// Inserts keys that are not present yet. `key` returns the key at an offset.
    pub fn add<'a>(&mut self, mut fresh: Vec<u32>, key: impl Fn(u32) -> &'a [u8]) {
        self.len += fresh.len();
        if fresh.len() > self.len / 16 {
            fresh.sort_by_cached_key(|&at| (sort_prefix(key(at)), key(at)));
            // Old and new keys are each sorted, so a stable sort only has to merge them.
            let mut all = self.chunks.concat();
            all.append(&mut fresh);
            all.sort_by_key(|&at| key(at));
            self.chunks = all.chunks(CHUNK).map(<[u32]>::to_vec).collect();
        }
        for at in fresh {
            let (chunk, index) = self.find(key(at), &key);
            let keys = &mut self.chunks[chunk];
            keys.insert(index, at);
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
                Some(self.chunks.get(chunk)?[index - 1])
            }
            Direction::Descending => {
                if index == 0 {
                    chunk = chunk.checked_sub(1)?;
                    index = self.chunks[chunk].len();
                }
                index -= 1;
                Some(self.chunks[chunk][index])
            }
        });
        let keys = offsets.map(move |at| (at, key(at)));
        keys.take_while(move |(_, key)| !direction.is_beyond(&range, key))
    }

    /// Returns the chunk in which a key belongs, and how many keys of that chunk are below it.
    fn find<'a>(&self, wanted: &[u8], key: &impl Fn(u32) -> &'a [u8]) -> (usize, usize) {
        let chunk = self.chunks.partition_point(|keys| key(keys[0]) < wanted).saturating_sub(1);
        let keys = self.chunks.get(chunk).map_or(&[][..], Vec::as_slice);
        (chunk, keys.partition_point(|&at| key(at) < wanted))
    }
}

/// Returns a key's first 32 bytes as integers with the same order. Most comparisons then avoid
/// reading the keys, which are scattered in memory.
pub(super) fn sort_prefix(key: &[u8]) -> (u128, u128) {
    let mut first = [[0; 16]; 2];
    let length = key.len().min(size_of_val(&first));
    first.as_flattened_mut()[..length].copy_from_slice(&key[..length]);
    first.map(u128::from_be_bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::collections::BTreeSet;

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
