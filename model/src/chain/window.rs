//! The part of a replica's log that is not known to be committed.

mod filter;

use super::Entry;
use crate::kv::{Effects, Key, OpId, Value};
use filter::{Filter, KeyHash};
use stateright::actor::Id;
use std::collections::btree_map::Entry::Occupied;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;

/// The log entries above `committed`, with lookups by key and by request slot. This is an in-memory
/// copy of that part of the store's log.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Window {
    /// The entries with their indexes, ascending. A key is *dirty* if one of them may write it.
    entries: VecDeque<(u64, Entry)>,
    /// The filter of each entry, in the same order. A lookup passes over most entries by their
    /// filters, and writes maintain no map of all keys.
    filters: VecDeque<Filter>,
    /// The operation id and log index of the newest entry for each gateway and request slot.
    lanes: BTreeMap<(Id, u32), (OpId, u64)>,
    /// Total size of the entries' keys and values.
    bytes: usize,
}

impl Window {
    /// Appends an entry, whose index must exceed all others in the window.
    pub(super) fn push(&mut self, index: u64, entry: Entry) {
        let id = entry.id;
        let filter = Filter::of(&entry);
        self.bytes += entry.bytes();
        self.lanes.insert((id.gateway, id.lane), (id, index));
        match self.place(index) {
            Err(place) => {
                self.entries.insert(place, (index, entry));
                self.filters.insert(place, filter);
            }
            // Only a mutant replaces an entry without truncating the window first.
            Ok(place) => (self.entries[place].1, self.filters[place]) = (entry, filter),
        }
    }

    /// Removes the lowest entry, if its index is not above `upto`.
    pub(super) fn pop(&mut self, upto: u64) -> Option<(u64, Entry)> {
        self.entries.front().filter(|(lowest, _)| *lowest <= upto)?;
        let (index, entry) = self.entries.pop_front()?;
        let id = entry.id;
        self.filters.pop_front();
        self.bytes -= entry.bytes();
        if let Occupied(newest) = self.lanes.entry((id.gateway, id.lane))
            && newest.get().1 == index
        {
            newest.remove();
        }
        Some((index, entry))
    }

    /// Returns the position of a log index in `entries`, or `Err` with the insertion point if it is
    /// absent.
    fn place(&self, index: u64) -> Result<usize, usize> {
        if self.last() < Some(index) {
            return Err(self.len()); // the usual case: a new entry
        }
        self.entries.binary_search_by_key(&index, |(index, _)| *index)
    }

    /// Removes the entries from `index` on, and returns their indexes.
    pub(super) fn cut(&mut self, index: u64) -> Vec<u64> {
        if self.last().is_none_or(|last| last < index) {
            return Vec::new();
        }
        let (Ok(first) | Err(first)) = self.place(index);
        let cut = self.entries.split_off(first);
        // Rebuild the window to find each request slot's newest entry. Truncation is rare, and the
        // window is bounded.
        for (index, entry) in std::mem::take(self).entries {
            self.push(index, entry);
        }
        cut.into_iter().map(|(index, _)| index).collect()
    }

    /// Returns the entry at a log index.
    pub fn get(&self, index: u64) -> Option<&Entry> {
        self.place(index).ok().map(|place| &self.entries[place].1)
    }

    /// Returns the entries from `index` on, in order.
    pub fn from(&self, index: u64) -> impl Iterator<Item = (u64, &Entry)> {
        let (Ok(first) | Err(first)) = self.place(index);
        self.entries.range(first..).map(|(index, entry)| (*index, entry))
    }

    /// Returns all entries with their indexes, in order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &Entry)> {
        self.from(0)
    }

    /// Returns the highest index in the window.
    pub fn last(&self) -> Option<u64> {
        self.entries.back().map(|(index, _)| *index)
    }

    /// Returns whether the window has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the total size of the entries' keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the index and the effects of each batch in the window, in order.
    pub(super) fn effects(&self) -> impl DoubleEndedIterator<Item = (u64, &Effects)> {
        self.entries.iter().filter_map(|(index, entry)| Some((*index, entry.op.effects()?)))
    }

    /// Returns the entries whose filters let the key pass, newest first.
    fn candidates<'a>(&'a self, key: &Key) -> impl Iterator<Item = &'a (u64, Entry)> {
        let mut hash = None;
        let entries = self.filters.iter().zip(&self.entries).rev();
        entries.filter_map(move |(filter, entry)| {
            filter.may_have(*hash.get_or_insert_with(|| KeyHash::of(key))).then_some(entry)
        })
    }

    /// Returns a batch's newest uncommitted write of a key, with the index of its entry.
    pub(super) fn newest_write(&self, key: &Key) -> Option<(u64, Option<&Value>)> {
        let mut entries = self.candidates(key);
        entries.find_map(|(index, entry)| Some((*index, entry.op.effects()?.write(key)?)))
    }

    /// Returns whether an uncommitted entry may write the key.
    pub fn is_dirty(&self, key: &Key) -> bool {
        self.candidates(key).any(|(_, entry)| match entry.op.effects() {
            Some(effects) => effects.write(key).is_some(),
            None => entry.key == *key,
        })
    }

    /// Returns whether an uncommitted entry from this gateway may write the key.
    pub(super) fn is_written_by(&self, gateway: Id, key: &Key) -> bool {
        let mut own = self.candidates(key).filter(|(_, entry)| entry.id.gateway == gateway);
        own.any(|(_, entry)| entry.keys().any(|touched| touched == key))
    }

    /// Returns whether an uncommitted entry may write a key in `(after, upto]`. `None` is no bound.
    pub fn is_dirty_within(&self, after: Option<&Key>, upto: Option<&Key>) -> bool {
        self.is_dirty_between(after.map_or(Unbounded, Excluded), upto.map_or(Unbounded, Included))
    }

    /// Returns whether an uncommitted entry may write a key between two bounds.
    pub(super) fn is_dirty_between(&self, from: Bound<&Key>, to: Bound<&Key>) -> bool {
        self.entries.iter().any(|(_, entry)| match entry.op.effects() {
            Some(effects) => !effects.within(from, to).is_empty(),
            None => (from, to).contains(&entry.key),
        })
    }

    /// Returns the newest uncommitted operation that uses the same request slot as `id`.
    pub(super) fn newest(&self, id: &OpId) -> Option<OpId> {
        self.lanes.get(&(id.gateway, id.lane)).map(|(newest, _)| *newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Op;

    fn entry(incarnation: u32, lane: u32, seq: u64, key: &str) -> Entry {
        let id = OpId { gateway: Id::from(7), incarnation, lane, seq };
        Entry { id, key: key.into(), op: Op::Delete }
    }

    #[test]
    fn indexes_follow_pushes_and_pops() {
        let mut window = Window::default();
        window.push(4, entry(1, 0, 1, "a"));
        window.push(5, entry(1, 0, 2, "a"));
        window.push(6, entry(2, 1, 1, "b"));
        assert_eq!(window.newest(&entry(1, 0, 9, "").id), Some(entry(1, 0, 2, "").id));
        assert_eq!(window.pop(3), None);
        assert_eq!(window.pop(5).map(|(index, _)| index), Some(4));
        assert!(window.is_dirty(&"a".into()), "5 touches it too");
        assert_eq!(window.pop(5).map(|(index, _)| index), Some(5));
        assert_eq!(window.pop(5), None);
        assert!(!window.is_dirty(&"a".into()) && window.is_dirty(&"b".into()));
        assert_eq!(window.pop(6).map(|(index, _)| index), Some(6));
        assert_eq!(window, Window::default(), "an empty window is canonical");
    }

    #[test]
    fn truncated_entries_leave_no_trace() {
        let mut window = Window::default();
        window.push(4, entry(1, 0, 1, "a"));
        let before = window.clone();
        window.push(5, entry(1, 0, 2, "b"));
        window.push(6, entry(2, 1, 1, "a"));
        assert!(window.cut(7).is_empty());
        assert_eq!(window.cut(5), [5, 6]);
        assert_eq!(window, before);
        assert_eq!(window.get(4), Some(&entry(1, 0, 1, "a")));
        assert_eq!((window.cut(0), window), (vec![4], Window::default()));
    }

    #[test]
    fn a_key_that_passes_the_filter_of_another_is_clean() {
        let mut window = Window::default();
        window.push(4, entry(1, 0, 1, "a"));
        let mut keys = (0..).map(|number: u32| Key::from(&number.to_string()[..]));
        let other = keys.find(|key| window.candidates(key).count() == 1).unwrap();
        assert!(window.is_dirty(&"a".into()) && !window.is_dirty(&other));
        assert!(!window.is_written_by(7.into(), &other));
    }

    /// Only a mutant overwrites an entry without truncating the window first.
    #[test]
    fn an_entry_that_takes_the_place_of_another_makes_its_own_key_dirty() {
        let mut window = Window::default();
        window.push(4, entry(1, 0, 1, "a"));
        window.push(4, entry(1, 0, 2, "b"));
        assert!(window.is_dirty(&"b".into()) && !window.is_dirty(&"a".into()));
    }

    #[test]
    fn a_stretch_is_dirty_where_an_entry_touches_it() {
        let mut window = Window::default();
        assert!(!window.is_dirty_within(None, None));
        window.push(4, entry(1, 0, 1, "b"));
        let within = |after: Option<&str>, upto: Option<&str>| {
            let (after, upto) = (after.map(Key::from), upto.map(Key::from));
            window.is_dirty_within(after.as_ref(), upto.as_ref())
        };
        assert!(within(None, None) && within(None, Some("b")) && within(Some("a"), Some("c")));
        assert!(!within(Some("b"), None) && !within(None, Some("a")) && !within(Some("c"), None));
    }

    #[test]
    fn a_key_is_written_by_the_gateways_of_its_entries_alone() {
        let mut window = Window::default();
        window.push(4, entry(1, 0, 1, "a"));
        let writes = |gateway: usize, key: &str| window.is_written_by(gateway.into(), &key.into());
        assert!(writes(7, "a") && !writes(7, "b") && !writes(8, "a"));
    }

    #[test]
    fn a_batch_makes_the_keys_of_its_writes_dirty_and_not_the_empty_key() {
        let mut window = Window::default();
        let effects = Effects::new(vec![("b".into(), None), ("d".into(), None)], 0, Vec::new());
        window.push(4, Entry { op: Op::of_effects(effects), ..entry(1, 0, 1, "") });
        let dirty = ["", "b", "c", "d"].map(|key| window.is_dirty(&key.into()));
        assert_eq!(dirty, [false, true, false, true]);
        let [b, c, d] = ["b", "c", "d"].map(Key::from);
        assert!(window.is_dirty_within(Some(&b), Some(&d)) && window.is_dirty_within(None, None));
        assert!(
            !window.is_dirty_within(Some(&b), Some(&c)) && !window.is_dirty_within(Some(&d), None)
        );
        assert!(window.is_written_by(7.into(), &d) && !window.is_written_by(7.into(), &"".into()));
    }
}
