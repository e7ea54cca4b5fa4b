//! Maps the numeric cursors of `SCAN` to positions in the keyspace.
//!
//! A scan position is a chain and the last key of a page, up to 510 bytes. A cursor must be an
//! unsigned 64-bit integer, and many clients store it in a double. So the server keeps a table from
//! cursors to positions. All connections share the table, because a connection pool may spread one
//! scan over several connections. Cursors are random 53-bit numbers, so a cursor from another node
//! or from before a restart is rejected as unknown. Otherwise it could match another scan's
//! position and silently skip keys.
//!
//! A cursor may be reused, so that a client can request a page again after reconnecting. The cursor
//! table is bounded and evicts the least recently used cursor. A client that sends an evicted
//! cursor is told to restart its scan.

use super::Position;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};

/// Cursors are below this, so that a double holds them exactly.
const RANGE: u64 = 1 << 53;

/// The positions of unfinished scans, by cursor.
#[derive(Debug)]
pub(super) struct Cursors {
    capacity: usize,
    positions: HashMap<u64, (Position, u64)>,
    /// Cursors by the sequence number of their last use. Invariant: the keys are exactly the
    /// sequence numbers stored in `positions`.
    by_use: BTreeMap<u64, u64>,
    uses: u64,
    random: RandomState,
}

impl Cursors {
    /// Creates an empty table for up to `capacity` positions.
    pub(super) fn new(capacity: usize) -> Self {
        Cursors {
            capacity: capacity.max(1),
            positions: HashMap::new(),
            by_use: BTreeMap::new(),
            uses: 0,
            random: RandomState::new(),
        }
    }

    /// Stores a position and returns its cursor, which is never 0, because cursor 0 starts a scan.
    pub(super) fn remember(&mut self, position: Position) -> u64 {
        while self.positions.len() >= self.capacity {
            let Some((_, oldest)) = self.by_use.pop_first() else { break };
            self.positions.remove(&oldest);
        }
        // SipHash of a counter under a random key of this process: unpredictable, and never the
        // same in two processes. On a rare collision, generate another cursor.
        let cursor = loop {
            self.uses += 1;
            let drawn = self.random.hash_one(self.uses) % RANGE;
            if drawn != 0 && !self.positions.contains_key(&drawn) {
                break drawn;
            }
        };
        self.positions.insert(cursor, (position, self.uses));
        self.by_use.insert(self.uses, cursor);
        cursor
    }

    /// Returns a cursor's position, unless the cursor was evicted or never issued.
    pub(super) fn position(&mut self, cursor: u64) -> Option<Position> {
        let (position, used) = self.positions.get_mut(&cursor)?;
        self.uses += 1;
        self.by_use.remove(used);
        *used = self.uses;
        self.by_use.insert(self.uses, cursor);
        Some(position.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cursor_unused_for_longest_is_forgotten() {
        let position = |part, key: &str| Position { part, after: Some(key.into()) };
        let mut cursors = Cursors::new(2);
        let a = cursors.remember(position(0, "a"));
        let b = cursors.remember(position(0, "b"));
        assert_eq!(cursors.position(a), Some(position(0, "a")));
        let c = cursors.remember(position(1, "a"));
        assert_eq!(cursors.position(b), None);
        assert_eq!(cursors.position(a), Some(position(0, "a")));
        assert_eq!(cursors.position(c), Some(position(1, "a")));
        assert_eq!(cursors.by_use.len(), cursors.positions.len());
        assert!([a, b, c].iter().all(|cursor| (1..RANGE).contains(cursor)));
    }
}
