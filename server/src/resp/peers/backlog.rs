//! The recent messages of a chain, which its members keep for the nodes of other chains.
//!
//! The messages of committed entries form a stream of bytes that is the same at every member. So a
//! reader can go on at any member that still has its place.

use chainring_model::front::delivery::Member;
use chainring_model::kv::Value;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// An entry is dropped once the later ones have this many bytes.
const KEPT_BYTES: usize = 32 << 20;

/// Bytes charged per entry in addition to its messages.
const OVERHEAD: usize = 64;

const PAGE_BYTES: usize = 256 << 10;

/// A place in the stream: after the entry at `index`, and `offset` bytes more.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub(in crate::resp) struct Place {
    pub index: u64,
    pub offset: usize,
}

/// A piece of the stream, and the place after it.
#[derive(Deserialize, Serialize)]
pub(in crate::resp) struct Page {
    pub bytes: Value,
    pub next: Place,
}

/// Invariant: `entries` has every entry with messages after `floor` and up to `through`.
#[derive(Default)]
pub(in crate::resp) struct Backlog {
    floor: u64,
    through: u64,
    /// Each entry's index, and its messages behind their lengths.
    entries: VecDeque<(u64, Box<[u8]>)>,
    bytes: usize,
    /// The replica's commit index at the last poll.
    polled: u64,
}

impl Backlog {
    /// Adds the committed entry at `index`.
    pub fn push(&mut self, index: u64, messages: &[Value]) {
        if index != self.through + 1 {
            self.restart(index.saturating_sub(1));
        }
        self.through = index;
        if messages.is_empty() {
            return;
        }
        let mut bytes = Vec::new();
        for message in messages {
            bytes.extend_from_slice(&(message.len() as u32).to_be_bytes());
            bytes.extend_from_slice(message);
        }
        self.bytes += bytes.len() + OVERHEAD;
        self.entries.push_back((index, bytes.into()));
        while let Some((index, oldest)) = self.entries.front()
            && self.bytes - oldest.len() > KEPT_BYTES
        {
            (self.floor, self.bytes) = (*index, self.bytes - oldest.len() - OVERHEAD);
            self.entries.pop_front();
        }
    }

    /// Notices entries that the replica has skipped: a commit is reported before the second poll
    /// that sees it.
    pub fn poll(&mut self, member: Option<Member>) {
        let due = std::mem::replace(&mut self.polled, member.map_or(0, |it| it.committed));
        if self.through < due {
            self.restart(due);
        }
    }

    fn restart(&mut self, index: u64) {
        (self.floor, self.through, self.bytes) = (index, index, 0);
        self.entries.clear();
    }

    /// Returns an index after which no entry so far has messages.
    pub fn end(&self) -> u64 {
        self.entries.back().map_or(self.floor, |(index, _)| *index)
    }

    /// Reads on from a place. Returns `None` if messages after it may be missing.
    pub fn read(&self, mut next: Place) -> Option<Page> {
        if next.index < self.floor {
            return None;
        }
        let first = self.entries.partition_point(|(index, _)| *index <= next.index);
        let mut bytes = Vec::new();
        for (index, entry) in self.entries.range(first..) {
            let (rest, room) = (entry.get(next.offset..)?, PAGE_BYTES - bytes.len());
            bytes.extend_from_slice(&rest[..room.min(rest.len())]);
            if rest.len() > room {
                next.offset += room;
                return Some(Page { bytes: bytes.into(), next });
            }
            next = Place { index: *index, offset: 0 };
        }
        next.index = next.index.max(self.through);
        Some(Page { bytes: bytes.into(), next })
    }
}

/// Takes the first message off a piece of the stream, if it is whole.
pub(in crate::resp) fn take_message<'a>(stream: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = stream.split_first_chunk()?;
    let (message, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *stream = rest;
    Some(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(backlog: &Backlog, index: u64) -> bool {
        backlog.read(Place { index, offset: 0 }).is_some()
    }

    #[test]
    fn a_reader_gets_each_message_once_from_members_that_lag() {
        for seed in 0..50 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut entry = |n| {
                let count = random.usize(..3);
                let size = [0, 9, PAGE_BYTES - 4, PAGE_BYTES + 1][random.usize(..4)];
                vec![Value::from(vec![n; size]); count]
            };
            let log: Vec<_> = (0..12).map(&mut entry).collect();
            let mut members: [Backlog; 3] = Default::default();
            let (mut place, mut stream) = (Place { index: 0, offset: 0 }, Vec::new());
            while place.index < 12 {
                let member = &mut members[random.usize(..3)];
                if let Some(entry) = log.get(member.through as usize) {
                    member.push(member.through + 1, entry);
                }
                let page = members[random.usize(..3)].read(place).unwrap();
                stream.extend_from_slice(&page.bytes);
                place = page.next;
            }
            let rest = &mut &stream[..];
            let read = std::iter::from_fn(|| take_message(rest));
            assert!(read.eq(log.iter().flatten().map(|it| &it[..])), "seed {seed}");
        }
    }

    #[test]
    fn no_page_spans_a_skipped_or_dropped_entry() {
        let mut backlog = Backlog::default();
        backlog.push(1, &[]);
        backlog.push(3, &[]);
        assert!(!has(&backlog, 1) && has(&backlog, 2));
        for is_kept in [true, false] {
            backlog.poll(Some(Member { committed: 5, received: 5, has_lease: true }));
            assert_eq!(has(&backlog, 4), is_kept);
        }
        for (index, is_kept) in [(6, true), (7, false)] {
            backlog.push(index, &[vec![0; KEPT_BYTES].into()]);
            assert!(has(&backlog, 5) == is_kept && has(&backlog, 6));
        }
    }
}
