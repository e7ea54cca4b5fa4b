//! The rows that the state machine sees when it executes commands at a replica.
//!
//! The head executes against its committed rows *overlaid* with the writes of its *window*, the
//! uncommitted log entries. The overlay is the window itself, searched from the newest entry to the
//! oldest. So nothing has to be rebuilt after a start, a truncation or a change of head. A read
//! sees the committed rows alone, and notes whether the window writes anything that it has read.

use super::ReplicaState;
use crate::chain::{Key, Row, Window};
use crate::kv::{self, MAX_KEY_BYTES, Value};
use crate::machine::{Order, Range, Rows};
use crate::store::Store;
use std::cell::Cell;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// Minimum page size when a scan has to read more committed rows, because uncommitted entries have
/// deleted rows of its first page.
const PAGE_ROWS: usize = 32;

/// A row with its key, and the index of the entry that wrote it.
type Found = (kv::Key, u64, Value);

/// The lower and the upper end of a range.
type Ends = (Bound<kv::Key>, Bound<kv::Key>);

/// A replica's committed rows, overlaid with the writes of its uncommitted log entries.
pub(super) struct Overlaid<'a, S> {
    pub(super) state: &'a ReplicaState<S>,
    pub(super) window: &'a Window,
}

/// A replica's committed rows, with tracking of what one client's commands read from them.
pub(super) struct Committed<'a, S> {
    state: &'a ReplicaState<S>,
    /// Whether an uncommitted entry writes a row that was read, or a key within a scanned range.
    pub(super) is_dirty: Cell<bool>,
    /// Number of rows read.
    pub(super) read: Cell<usize>,
}

impl<S: Store<Key, Row>> Rows for ReplicaState<S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        let Row::Data { index, value } = self.store.get(&Key::Data(key.clone()))? else {
            return None;
        };
        Some((index, value))
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        self.between(&ends(range), order, limit)
    }

    fn keys(&self) -> u64 {
        self.keys
    }
}

impl<S: Store<Key, Row>> ReplicaState<S> {
    fn between(&self, (from, to): &Ends, order: Order, limit: usize) -> Vec<Found> {
        let is_empty = match (from, to) {
            (Included(from), Included(to)) => from > to,
            (Included(from) | Excluded(from), Included(to) | Excluded(to)) => from >= to,
            (Unbounded, _) | (_, Unbounded) => false,
        };
        if is_empty {
            return Vec::new();
        }
        let (from, to) = (from.clone().map(Key::Data), to.clone().map(Key::Data));
        let rows = match order {
            Order::Ascending => self.store.scan(from.as_ref(), to.as_ref(), limit),
            Order::Descending => self.store.scan_back(from.as_ref(), to.as_ref(), limit),
        };
        let found = rows.into_iter().filter_map(|row| {
            let (Key::Data(key), Row::Data { index, value }) = row else { return None };
            Some((key, index, value))
        });
        found.collect()
    }
}

impl<'a, S> Committed<'a, S> {
    pub(super) fn of(state: &'a ReplicaState<S>) -> Self {
        Committed { state, is_dirty: Cell::new(false), read: Cell::new(0) }
    }

    fn note(&self, rows: usize, is_dirty: impl FnOnce(&Window) -> bool) {
        self.read.set(self.read.get() + rows);
        self.is_dirty.set(self.is_dirty.get() || is_dirty(&self.state.window));
    }
}

impl<S: Store<Key, Row>> Rows for Committed<'_, S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        self.note(1, |window| window.is_dirty(key));
        self.state.get(key)
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        let (mut from, mut to) = ends(range);
        let found = self.state.between(&(from.clone(), to.clone()), order, limit);
        // A full page does not depend on the keys after its last one.
        if let Some((last, ..)) = found.last().filter(|_| found.len() == limit) {
            *(if order == Order::Ascending { &mut to } else { &mut from }) = Included(last.clone());
        }
        self.note(found.len(), |window| window.is_dirty_between(from.as_ref(), to.as_ref()));
        found
    }

    fn keys(&self) -> u64 {
        self.note(0, |window| window.is_dirty_between(Unbounded, Unbounded));
        self.state.keys
    }
}

impl<S: Store<Key, Row>> Rows for Overlaid<'_, S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        let mut entries = self.window.effects().rev();
        match entries.find_map(|(index, effects)| Some((index, effects.write(key)?))) {
            Some((index, value)) => Some((index, value?.clone())),
            None => self.state.get(key),
        }
    }

    /// Scans a range by merging the writes of the uncommitted entries with pages of committed rows.
    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        let mut rest = ends(range);
        let (from, to) = (rest.0.as_ref(), rest.1.as_ref());
        let entries = self.window.effects().rev();
        let mut layers: Vec<_> = entries.map(|(at, it)| (at, it.within(from, to))).collect();
        let (mut found, mut page, mut rows) = (Vec::new(), Vec::new(), Some(limit));
        while found.len() < limit {
            if let Some(asked) = rows.filter(|_| page.is_empty()) {
                page = self.state.between(&rest, order, asked);
                rows = (page.len() == asked).then_some(asked.max(PAGE_ROWS));
                page.reverse();
                if let Some((last, ..)) = page.first() {
                    let end = if order == Order::Ascending { &mut rest.0 } else { &mut rest.1 };
                    *end = Excluded(last.clone());
                }
            }
            let written = layers.iter().filter_map(|(_, writes)| split(writes, order));
            let keys = written.map(|((key, _), _)| key).chain(page.last().map(|(key, ..)| key));
            let next = if order == Order::Ascending { keys.min() } else { keys.max() };
            let Some(next) = next.cloned() else { break };
            let mut row = page.pop_if(|(key, ..)| *key == next);
            for (index, writes) in layers.iter_mut().rev() {
                if let Some(((key, value), others)) = split(writes, order)
                    && *key == next
                {
                    row = value.clone().map(|value| (next.clone(), *index, value));
                    *writes = others;
                }
            }
            found.extend(row);
        }
        found
    }

    fn keys(&self) -> u64 {
        self.window.effects().next_back().map_or(self.state.keys, |(_, effects)| effects.keys)
    }
}

/// Splits off the item that comes first in `order`.
fn split<T>(items: &[T], order: Order) -> Option<(&T, &[T])> {
    if order == Order::Ascending { items.split_first() } else { items.split_last() }
}

/// Converts a range to bounds whose keys are within the store's length limit.
fn ends((table, from, to): Range<'_>) -> Ends {
    let key = |bytes: &[u8]| kv::Key::of(table, bytes.into());
    let longest = MAX_KEY_BYTES - usize::from(table != kv::Table::Plain);
    let from = match from {
        Included(bytes) | Excluded(bytes) if bytes.len() > longest => {
            Excluded(key(&bytes[..longest]))
        }
        Included(_) | Excluded(_) => from.map(key),
        Unbounded => Included(key(&[])),
    };
    let to = match to {
        Included(bytes) | Excluded(bytes) if bytes.len() > longest => {
            Included(key(&bytes[..longest]))
        }
        Included(_) | Excluded(_) => to.map(key),
        Unbounded => Included(key(&[u8::MAX; MAX_KEY_BYTES][..longest])),
    };
    (from, to)
}

#[cfg(test)]
mod tests;
