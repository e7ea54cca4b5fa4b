//! The latest changes of a node's chain, which it keeps while nodes of other chains ask for them.

use chainring_commands::tracking::Change;
use chainring_model::front::backlog::{Backlog, Page, Place};
use chainring_model::kv::Value;

/// A page that leaves entries out has at least this size, and at most twice as much. An entry with
/// more changes counts as a change of all keys.
pub(in crate::resp) const FULL_PAGE: usize = 240 << 10;

const MAX_BYTES: usize = 16 << 20;

/// For how many polls of the replica, five to a second, changes are kept after a request.
const POLLS: u32 = 50;

#[derive(Default)]
pub(super) struct Recent {
    backlog: Backlog<MAX_BYTES>,
    polls_left: u32,
}

impl Recent {
    pub fn is_wanted(&self) -> bool {
        self.polls_left > 0
    }

    /// Adds a committed entry.
    pub fn push(&mut self, index: u64, changes: &[Change]) {
        if !self.is_wanted() {
            return self.skip_to(index);
        }
        let mut entry = Vec::new();
        changes.iter().for_each(|change| change.encode(&mut entry));
        if entry.len() > FULL_PAGE {
            entry.clear();
            Change::All.encode(&mut entry);
        }
        self.backlog.push(index, entry);
    }

    /// Forgets all entries, and goes on after `index`.
    pub fn skip_to(&mut self, index: u64) {
        self.backlog.skip_to(index);
    }

    pub fn poll(&mut self) {
        self.polls_left = self.polls_left.saturating_sub(1);
    }

    /// Returns the last index and the changes of a page of the entries after `after`, which is the
    /// newest by default. Returns `None` if some are not kept.
    pub fn read(&mut self, after: Option<u64>) -> Option<(u64, Value)> {
        self.polls_left = POLLS;
        let from = Place::after(after.unwrap_or(self.backlog.end()));
        let Page { bytes, next } = self.backlog.read(from, 2 * FULL_PAGE)?;
        // A request cannot name a place within an entry.
        Some((next.index, bytes[..bytes.len() - next.offset].into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_every_entry_or_is_refused() {
        let (mut recent, change) = (Recent::default(), |n| Change::Start(vec![0; n].into()));
        recent.push(1, &[]);
        assert_eq!((recent.read(Some(0)), recent.read(None)), (None, Some((1, "".into()))));
        recent.push(2, &[change(1)]);
        recent.push(3, &[change(FULL_PAGE)]);
        let (last, page) = recent.read(Some(1)).unwrap();
        assert_eq!((last, Change::decode(&page)), (3, vec![change(1), Change::All]));
        recent.push(5, &[]);
        assert_eq!([3, 4, 5].map(|after| recent.read(Some(after)).is_some()), [false, true, true]);
        (6..200).for_each(|index| recent.push(index, &[change(FULL_PAGE / 2)]));
        let read = |after| recent.read(Some(after)).map(|it| (it.0, Change::decode(&it.1)));
        assert!([5, 100].map(read) == [None, Some((103, vec![change(FULL_PAGE / 2); 3]))]);
    }
}
