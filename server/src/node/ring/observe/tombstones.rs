//! How many tombstones a node holds, for `INFO`.
//!
//! The replica keeps no count, so its observer repeatedly scans the tombstone table in bounded
//! chunks.

use chainring_model::ring::{Key, Row};
use chainring_model::store::Store;
use std::ops::Bound;

/// How many tombstones are counted at a time.
const PART: usize = 4096;

/// An incremental count of tombstones.
#[derive(Default)]
pub(super) struct Count {
    /// The last tombstone that was counted.
    after: Option<Key>,
    counted: usize,
}

impl Count {
    /// Counts the next chunk of tombstones. At the end of the table, returns the total and starts
    /// over.
    pub(super) fn advance(&mut self, store: &impl Store<Key, Row>) -> Option<usize> {
        let (first, end) = (Key::Tombstone(0, "".into()), Key::Register(0, "".into()));
        let from = self.after.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
        let mut keys = store.keys(from, Bound::Excluded(&end), PART);
        self.counted += keys.len();
        if keys.len() < PART {
            return Some(std::mem::take(self).counted);
        }
        self.after = keys.pop();
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::store::MapStore;

    #[test]
    fn a_count_goes_on_from_part_to_part_and_then_begins_again() {
        let mut store = MapStore::default();
        for at in 0..PART as u64 + 3 {
            store.put(Key::Tombstone(at, "k".into()), Row::Tombstone);
        }
        store.put(Key::Wanted, Row::Wanted(true));
        let mut count = Count::default();
        let counts: Vec<_> = (0..4).map(|_| count.advance(&store)).collect();
        assert_eq!(counts, [None, Some(PART + 3), None, Some(PART + 3)]);
    }
}
