//! The rows that the state machine sees when it executes commands at a replica.
//!
//! The head executes against its committed rows *overlaid* with the writes of its *window*, the
//! uncommitted log entries. The overlay is the window itself, searched from the newest entry to the
//! oldest. So nothing has to be rebuilt after a start, a truncation or a change of head. A read
//! sees the committed rows alone, and notes whether the window writes anything that it has read.
//!
//! Lookups and scans lend their rows from the store. Those that return rows only add a copy, so
//! each rule is written once.

use super::State;
use crate::chain::{Key, Row, Window};
use crate::kv::{self, MAX_KEY_BYTES, Table, Value};
use crate::machine::{Order, Range, Rows, copy_row};
use crate::store::{Store, Visitor};
use std::cell::Cell;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// The index of an uncommitted entry, and those of its writes that a scan has yet to pass.
type Layer<'a> = (u64, &'a [(kv::Key, Option<Value>)]);

/// A row with its key, and the index of the entry that wrote it.
type Found = (kv::Key, u64, Value);

/// The lower and the upper end of a range.
type Ends = (Bound<kv::Key>, Bound<kv::Key>);

/// A replica's committed rows, overlaid with the writes of its uncommitted log entries.
pub(super) struct Overlaid<'a, S> {
    pub(super) state: &'a State<S>,
    pub(super) window: &'a Window,
}

/// A replica's committed rows, with tracking of what one client's commands read from them.
pub(super) struct Committed<'a, S> {
    state: &'a State<S>,
    /// Whether an uncommitted entry writes a row that was read, or a key within a scanned range.
    pub(super) is_dirty: Cell<bool>,
    /// Number of rows read.
    pub(super) read: Cell<usize>,
}

impl<S: Store<Key, Row>> Rows for State<S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        copy_row(self, key)
    }

    fn get_with(&self, table: Table, key: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        self.store.get_with(&Key::Data(kv::Key::of(table, key.into())), each);
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        copy(self, range, order, limit)
    }

    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        self.between(range.0, ends(range), order, each);
    }

    fn keys(&self) -> u64 {
        self.keys
    }
}

impl<S: Store<Key, Row>> State<S> {
    fn between(&self, table: Table, (from, to): Ends, order: Order, each: Visitor<'_>) {
        let is_empty = match (&from, &to) {
            (Included(from), Included(to)) => from > to,
            (Included(from) | Excluded(from), Included(to) | Excluded(to)) => from >= to,
            (Unbounded, _) | (_, Unbounded) => false,
        };
        if is_empty {
            return;
        }
        // An encoded key begins with one or two bytes that name its table.
        let prefix = if table == Table::Plain { 1 } else { 2 };
        let each: Visitor<'_> = &mut |key, index, value| each(&key[prefix..], index, value);
        let (from, to) = (from.map(Key::Data), to.map(Key::Data));
        self.store.scan_with(from.as_ref(), to.as_ref(), order == Order::Descending, each);
    }
}

impl<'a, S> Committed<'a, S> {
    pub(super) fn of(state: &'a State<S>) -> Self {
        Committed { state, is_dirty: Cell::new(false), read: Cell::new(0) }
    }

    fn note(&self, rows: usize, is_dirty: impl FnOnce(&Window) -> bool) {
        self.read.set(self.read.get() + rows);
        self.is_dirty.set(self.is_dirty.get() || is_dirty(&self.state.window));
    }
}

impl<S: Store<Key, Row>> Rows for Committed<'_, S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        copy_row(self, key)
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        copy(self, range, order, limit)
    }

    fn get_with(&self, table: Table, key: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        let key = kv::Key::of(table, key.into());
        self.note(1, |window| window.is_dirty(&key));
        self.state.store.get_with(&Key::Data(key), each);
    }

    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        let ((mut from, mut to), mut rows) = (ends(range), 0);
        self.state.between(range.0, (from.clone(), to.clone()), order, &mut |key, index, value| {
            rows += 1;
            let goes_on = each(key, index, value);
            // A scan that stops does not depend on the keys after its last one.
            if !goes_on {
                let far = if order == Order::Ascending { &mut to } else { &mut from };
                *far = Included(kv::Key::of(range.0, key.into()));
            }
            goes_on
        });
        self.note(rows, |window| window.is_dirty_between(from.as_ref(), to.as_ref()));
    }

    fn keys(&self) -> u64 {
        self.note(0, |window| window.is_dirty_between(Unbounded, Unbounded));
        self.state.keys
    }
}

impl<S: Store<Key, Row>> Rows for Overlaid<'_, S> {
    fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
        copy_row(self, key)
    }

    fn get_with(&self, table: Table, key: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        let key = kv::Key::of(table, key.into());
        match self.window.newest_write(&key) {
            Some((index, Some(value))) => each(index, value),
            Some((_, None)) => {}
            None => self.state.store.get_with(&Key::Data(key), each),
        }
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
        copy(self, range, order, limit)
    }

    /// Scans a range by merging the writes of the uncommitted entries with the committed rows.
    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        let (from, to) = ends(range);
        let layers =
            self.window.effects().map(|(at, it)| (at, it.within(from.as_ref(), to.as_ref())));
        let mut layers: Vec<_> = layers.filter(|(_, writes)| !writes.is_empty()).collect();
        let mut goes_on = true;
        self.state.between(range.0, (from, to), order, &mut |key, index, value| {
            while let Some((written, index, value)) = next_write(&mut layers, order, Some(key)) {
                goes_on = value.is_none_or(|value| each(written, index, value));
                if !goes_on || written == key {
                    return goes_on;
                }
            }
            goes_on = each(key, index, value);
            goes_on
        });
        while goes_on && let Some((key, index, value)) = next_write(&mut layers, order, None) {
            goes_on = value.is_none_or(|value| each(key, index, value));
        }
    }

    fn keys(&self) -> u64 {
        self.window.effects().next_back().map_or(self.state.keys, |(_, effects)| effects.keys)
    }
}

/// Copies the first `limit` rows of a range.
fn copy(rows: &dyn Rows, range: Range<'_>, order: Order, limit: usize) -> Vec<Found> {
    let mut found = Vec::new();
    if limit > 0 {
        rows.scan_with(range, order, &mut |key, index, value| {
            found.push((kv::Key::of(range.0, key.into()), index, value.into()));
            found.len() < limit
        });
    }
    found
}

/// Takes the first key in `order` out of all layers, unless it comes after `upto`. Returns its
/// newest write. The layers must be oldest first.
fn next_write<'a>(
    layers: &mut [Layer<'a>],
    order: Order,
    upto: Option<&[u8]>,
) -> Option<(&'a [u8], u64, Option<&'a Value>)> {
    let firsts = layers.iter().filter_map(|&(_, writes)| split(writes, order));
    let keys = firsts.map(|((key, _), _)| &key[..]).chain(upto);
    let next = if order == Order::Ascending { keys.min() } else { keys.max() }?;
    let mut newest = None;
    for (index, writes) in layers {
        if let Some(((key, value), others)) = split(writes, order)
            && key[..] == *next
        {
            (newest, *writes) = (Some((&key[..], *index, value.as_ref())), others);
        }
    }
    newest
}

/// Splits off the item that comes first in `order`.
fn split<T>(items: &[T], order: Order) -> Option<(&T, &[T])> {
    if order == Order::Ascending { items.split_first() } else { items.split_last() }
}

/// Converts a range to bounds whose keys are within the store's length limit.
fn ends((table, from, to): Range<'_>) -> Ends {
    let key = |bytes: &[u8]| kv::Key::of(table, bytes.into());
    let longest = MAX_KEY_BYTES - usize::from(table != Table::Plain);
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
