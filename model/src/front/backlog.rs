//! The recent messages or changed keys of a chain, which a member keeps for other chains' nodes.
//!
//! Those of the committed entries form a stream of bytes that is the same at every member. So a
//! [reader](super::reader) can go on at any member that still has its place.

use super::delivery::Member;
use crate::kv::Value;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The memory of an entry besides its bytes.
const OVERHEAD: usize = 64;

/// A place in the stream.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Place {
    /// The last entry that lies wholly before the place.
    pub index: u64,
    /// The number of bytes between that entry and the place.
    pub offset: usize,
}

impl Place {
    /// Returns the place right after an entry.
    pub fn after(index: u64) -> Self {
        Place { index, offset: 0 }
    }
}

/// A piece of the stream.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Page {
    /// The bytes, which may begin and end within an entry.
    pub bytes: Value,
    /// The place after them.
    pub next: Place,
}

/// The end of the stream. An entry is dropped once the later ones take `KEPT` bytes of memory.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Backlog<const KEPT: usize> {
    floor: u64,
    through: u64,
    /// Invariant: has every entry after `floor` and up to `through` that is not empty.
    entries: VecDeque<(u64, Box<[u8]>)>,
    memory: usize,
    /// The replica's commit index at the last poll.
    polled: u64,
}

impl<const KEPT: usize> Backlog<KEPT> {
    /// Adds the committed entry at `index`.
    pub fn push(&mut self, index: u64, bytes: Vec<u8>) {
        if index != self.through + 1 {
            self.skip_to(index.saturating_sub(1));
        }
        self.through = index;
        if !bytes.is_empty() {
            self.memory += bytes.len() + OVERHEAD;
            self.entries.push_back((index, bytes.into()));
        }
        while let Some((index, oldest)) = self.entries.front()
            && let rest = self.memory - oldest.len() - OVERHEAD
            && rest >= KEPT
        {
            (self.floor, self.memory) = (*index, rest);
            self.entries.pop_front();
        }
    }

    /// Notices entries that the replica has skipped: a commit is reported before the second poll
    /// that sees it.
    pub fn poll(&mut self, member: Option<Member>) {
        let due = std::mem::replace(&mut self.polled, member.map_or(0, |it| it.committed));
        if self.through < due {
            self.skip_to(due);
        }
    }

    /// Forgets all entries, and goes on after `index`.
    pub fn skip_to(&mut self, index: u64) {
        (self.floor, self.through, self.memory, self.entries) = (index, index, 0, VecDeque::new());
    }

    /// Returns an index after which all entries so far are empty.
    pub fn end(&self) -> u64 {
        self.entries.back().map_or(self.floor, |(index, _)| *index)
    }

    /// Reads up to `limit` bytes from a place. Returns `None` if bytes after it may be missing.
    pub fn read(&self, mut next: Place, limit: usize) -> Option<Page> {
        if next.index < self.floor {
            return None;
        }
        let first = self.entries.partition_point(|(index, _)| *index <= next.index);
        let mut bytes = Vec::new();
        for (index, entry) in self.entries.range(first..) {
            let (rest, room) = (entry.get(next.offset..)?, limit - bytes.len());
            bytes.extend_from_slice(&rest[..room.min(rest.len())]);
            if rest.len() > room {
                next.offset += room;
                return Some(Page { bytes: bytes.into(), next });
            }
            next = Place::after(*index);
        }
        next.index = next.index.max(self.through);
        Some(Page { bytes: bytes.into(), next })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_join_up_within_and_between_entries() {
        let mut backlog = Backlog::<1000>::default();
        (1..).zip(["a", "", "bcdefghi", ""]).for_each(|(at, it)| backlog.push(at, it.into()));
        let mut place = Place::after(0);
        for (bytes, index, offset) in [("abc", 1, 2), ("def", 1, 5), ("ghi", 4, 0), ("", 4, 0)] {
            let page = backlog.read(place, 3);
            place = Place { index, offset };
            assert_eq!(page, Some(Page { bytes: bytes.into(), next: place }));
        }
        assert_eq!(backlog.end(), 3);
        assert_eq!(backlog.read(Place::after(9), 3).unwrap().next, Place::after(9));
        assert_eq!(backlog.read(Place { index: 0, offset: 2 }, 3), None);
    }

    #[test]
    fn no_page_spans_a_skipped_or_dropped_entry() {
        let first = |it: &Backlog<200>| (0..9).find(|at| it.read(Place::after(*at), 1).is_some());
        let mut backlog = Backlog::default();
        backlog.push(1, vec![0]);
        backlog.push(3, Vec::new());
        assert_eq!((first(&backlog), backlog.end()), (Some(2), 2));
        for (committed, floor) in [(3, 2), (5, 2), (5, 5)] {
            backlog.poll(Some(Member { committed, received: 9, has_lease: true }));
            assert_eq!(first(&backlog), Some(floor));
        }
        for (index, bytes, floor) in [(6, 500, 5), (7, 135, 5), (8, 136, 7), (9, 135, 7)] {
            backlog.push(index, vec![0; bytes]);
            assert_eq!(first(&backlog), Some(floor));
        }
    }
}
