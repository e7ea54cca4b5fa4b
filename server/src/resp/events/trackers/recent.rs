//! The latest changes of a node's chain, which it keeps while nodes of other chains ask for them.

use chainring_commands::tracking::Change;
use std::collections::VecDeque;

/// The size at which a page ends. An entry with more changes counts as a change of all keys.
/// Twice this fits into a response.
const PAGE_BYTES: usize = 240 << 10;

const MAX_BYTES: usize = 16 << 20;

/// The memory of an entry besides its changes.
const OVERHEAD: usize = 64;

/// For how many polls of the replica, five to a second, changes are kept after a request.
const POLLS: u32 = 50;

#[derive(Default)]
pub(super) struct Recent {
    /// The encoded changes of consecutive entries, up to the index `end`.
    entries: VecDeque<Box<[u8]>>,
    end: u64,
    bytes: usize,
    polls_left: u32,
}

impl Recent {
    pub fn is_wanted(&self) -> bool {
        self.polls_left > 0
    }

    /// Adds a committed entry.
    pub fn push(&mut self, index: u64, changes: &[Change]) {
        if !self.is_wanted() || index != self.end + 1 {
            return self.skip_to(index);
        }
        let mut entry = Vec::new();
        changes.iter().for_each(|change| change.encode(&mut entry));
        if entry.len() > PAGE_BYTES {
            entry.clear();
            Change::All.encode(&mut entry);
        }
        (self.end, self.bytes) = (index, self.bytes + entry.len() + OVERHEAD);
        self.entries.push_back(entry.into());
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.len() + OVERHEAD;
        }
    }

    /// Forgets all entries, and goes on after `index`.
    pub fn skip_to(&mut self, index: u64) {
        *self = Recent { end: index, polls_left: self.polls_left, ..Recent::default() };
    }

    pub fn poll(&mut self) {
        self.polls_left = self.polls_left.saturating_sub(1);
    }

    /// Returns the last index and the changes of a page of the entries after `after`, which is the
    /// newest by default. Returns `None` if some are not kept.
    pub fn read(&mut self, after: Option<u64>) -> Option<(u64, Vec<u8>)> {
        self.polls_left = POLLS;
        let (mut last, mut page) = (after.unwrap_or(self.end), Vec::new());
        let count = self.end.checked_sub(last)?.try_into().ok()?;
        for entry in self.entries.range(self.entries.len().checked_sub(count)?..) {
            if page.len() >= PAGE_BYTES {
                break;
            }
            page.extend_from_slice(entry);
            last += 1;
        }
        Some((last, page))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_every_entry_or_is_refused() {
        let (mut recent, change) = (Recent::default(), |n| Change::Start(vec![0; n].into()));
        recent.push(1, &[]);
        assert_eq!((recent.read(Some(0)), recent.read(None)), (None, Some((1, vec![]))));
        recent.push(2, &[change(1)]);
        recent.push(3, &[change(PAGE_BYTES)]);
        let (last, page) = recent.read(Some(1)).unwrap();
        assert_eq!((last, Change::decode(&page)), (3, vec![change(1), Change::All]));
        recent.push(5, &[]);
        assert_eq!([3, 5, 6].map(|after| recent.read(Some(after)).is_some()), [false, true, false]);
        (6..200).for_each(|index| recent.push(index, &[change(PAGE_BYTES / 2)]));
        assert_eq!([5, 100].map(|after| Some(recent.read(Some(after))?.0)), [None, Some(102)]);
    }
}
