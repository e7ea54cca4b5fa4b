//! Maps the numeric cursors of `SCAN` to positions in the keyspace.
//!
//! A scan position is a chain and the last key of a page, up to 510 bytes. A cursor must be an
//! unsigned 64-bit integer, and many clients store it in a double. So the server keeps a table from
//! cursors to positions. All connections share the table, and nodes send each other their cursors,
//! because a connection pool may spread one scan over several nodes. Cursors are random 53-bit
//! numbers, so a forgotten one is rejected. Otherwise it could match another scan's position and
//! silently skip keys.
//!
//! A cursor may be reused, so that a client can request a page again after reconnecting. The table
//! is bounded. Used cursors are evicted first, so that a fast scan does not end a slow one.

use super::Position;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};

/// Cursors are below this, so that a double holds them exactly.
const RANGE: u64 = 1 << 53;

/// The positions of unfinished scans, by cursor.
#[derive(Debug)]
pub(super) struct Cursors {
    pub(super) capacity: usize,
    /// Each cursor's position, and its key in `unused` or `used`.
    positions: HashMap<u64, (Position, u64)>,
    /// The cursors from which no scan has gone on, and the others, each with the oldest first.
    unused: BTreeMap<u64, u64>,
    used: BTreeMap<u64, u64>,
    counter: u64,
    random: RandomState,
}

impl Default for Cursors {
    fn default() -> Self {
        let (positions, unused, used, counter, random) = Default::default();
        Cursors { capacity: Self::CAPACITY, positions, unused, used, counter, random }
    }
}

impl Cursors {
    pub(super) const CAPACITY: usize = 16_384;

    /// Stores a position and returns its cursor, which is never 0, because cursor 0 starts a scan.
    pub(super) fn remember(&mut self, position: Position) -> u64 {
        // SipHash of a counter under a random key of this process: unpredictable, and never the
        // same in two processes. On a rare collision, generate another cursor.
        let cursor = loop {
            self.counter += 1;
            let drawn = self.random.hash_one(self.counter) % RANGE;
            if drawn != 0 && !self.positions.contains_key(&drawn) {
                break drawn;
            }
        };
        self.insert(cursor, position);
        cursor
    }

    /// Stores a cursor unless it is known.
    pub(super) fn insert(&mut self, cursor: u64, position: Position) {
        if self.positions.contains_key(&cursor) {
            return;
        }
        while self.positions.len() >= self.capacity {
            // Abandoned scans must leave some room for pages that are requested again.
            let has_spare = self.used.len() > self.capacity / 4;
            let from = if has_spare { &mut self.used } else { &mut self.unused };
            let Some((_, oldest)) = from.pop_first() else { break };
            self.positions.remove(&oldest);
        }
        self.counter += 1;
        self.positions.insert(cursor, (position, self.counter));
        self.unused.insert(self.counter, cursor);
    }

    /// Returns a cursor's position, unless the cursor was evicted or never issued.
    pub(super) fn position(&self, cursor: u64) -> Option<Position> {
        self.positions.get(&cursor).map(|(position, _)| position.clone())
    }

    /// Records that a scan has gone on from a cursor.
    pub(super) fn note_use(&mut self, cursor: u64) {
        let Some((_, age)) = self.positions.get_mut(&cursor) else { return };
        self.unused.remove(age);
        self.used.remove(age);
        self.counter += 1;
        *age = self.counter;
        self.used.insert(self.counter, cursor);
    }

    /// Lists the cursors from which no scan has gone on.
    pub(super) fn unused(&self) -> impl Iterator<Item = (u64, &Position)> {
        self.unused.values().map(|cursor| (*cursor, &self.positions[cursor].0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_unfinished_scans_end_a_slow_one() {
        let at = |part| Position { part, after: None };
        let mut cursors = Cursors { capacity: 8, ..Cursors::default() };
        let (slow, mut fast) = (cursors.remember(at(0)), 0);
        for page in 1..=100 {
            fast = cursors.remember(at(page));
            cursors.note_use(fast);
        }
        assert_eq!(cursors.position(slow), Some(at(0)));
        assert!((0..100).all(|page| (1..RANGE).contains(&cursors.remember(at(page)))));
        assert_eq!([slow, fast].map(|it| cursors.position(it)), [None, Some(at(100))]);
        assert_eq!((cursors.used.len(), cursors.unused.len(), cursors.positions.len()), (2, 6, 8));
    }
}
