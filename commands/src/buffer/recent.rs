//! The rows of keys that an entry has looked for lately, as its writes leave them.
//!
//! A write asks for its row again, and the scripts of a queue all ask for the same few keys.

use crate::rows::{Row, Table};
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// A hash of the key picks one of so many slots, which has the latest such row.
const SLOTS: usize = 512;

/// All rows are forgotten once they are more, or have more bytes.
const ROWS: usize = u8::MAX as usize;
const BYTES: usize = 256 << 10;

#[derive(Default)]
pub(super) struct Recent {
    /// Places in `rows`, which may be out of date.
    slots: Vec<u8>,
    /// Each has its key's place in `keys`.
    rows: Vec<(Table, Range<usize>, Option<Row>)>,
    keys: Vec<u8>,
    bytes: usize,
}

impl Recent {
    /// Returns the place of a row, and calls `read` for it unless it is known.
    pub fn entry(
        &mut self,
        table: Table,
        key: &[u8],
        read: impl FnOnce() -> Option<Row>,
    ) -> &mut Option<Row> {
        if self.slots.is_empty() {
            self.slots.resize(SLOTS, 0);
            self.rows.reserve(16);
            self.keys.reserve(512);
        }
        let slot = xxh3_64(key) as usize % SLOTS;
        let known = self.rows.get(usize::from(self.slots[slot]));
        if known.is_none_or(|(of, place, _)| (*of, &self.keys[place.clone()]) != (table, key)) {
            if self.rows.len() > ROWS || self.bytes > BYTES {
                self.clear();
            }
            let (row, start) = (read(), self.keys.len());
            self.slots[slot] = self.rows.len() as u8;
            self.keys.extend_from_slice(key);
            self.bytes += row.as_ref().map_or(0, |row| row.value.len());
            self.rows.push((table, start..self.keys.len(), row));
        }
        &mut self.rows[usize::from(self.slots[slot])].2
    }

    pub fn clear(&mut self) {
        self.rows.clear();
        self.keys.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Store;

    #[test]
    fn an_entry_reads_a_key_once() {
        let mut store = Store::newest();
        store.run("HSET h a b");
        assert_eq!(store.rows_read_by(&["HGET h a", "LLEN absent"].repeat(9)), 3);
    }

    #[test]
    fn a_script_reads_its_writes_to_more_keys_than_are_remembered() {
        let script = "for round = 1, 3 do for key = 1, 700 do \
                      assert(redis.call('incr', key) == round) \
                      assert(redis.call('incr', 'all') == (round - 1) * 700 + key) end end \
                      return redis.call('dbsize')";
        assert_eq!(Store::newest().run_words(&["EVAL", script, "0"]), "701");
    }
}
