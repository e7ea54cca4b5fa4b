//! What log entries do to rows. This shares no code with a replica's own overlay, which is checked
//! against it.

use chainring_model::chain::Entry;
use chainring_model::kv::{Key, Outcome, Value};
use chainring_model::machine::{Order, Range, Rows};
use chainring_model::store::Visitor;
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::ops::RangeBounds;

/// The index of the entry that wrote a row, and its value. `None` is an absent row.
pub(super) type Found = Option<(u64, Value)>;

/// The writes of consecutive log entries.
pub(super) struct Writes<'a> {
    /// Each row as the last entry that wrote it has left it.
    pub rows: BTreeMap<&'a Key, Found>,
    /// The number of clients' keys after the entries.
    pub keys: u64,
}

impl<'a> Writes<'a> {
    /// Begins with rows that have this number of clients' keys.
    pub fn after(keys: u64) -> Self {
        Writes { rows: BTreeMap::new(), keys }
    }

    /// Applies the next entry, and returns its outcome. `base` reads the rows before all entries.
    pub fn apply(&mut self, index: u64, entry: &'a Entry, base: &dyn Fn(&Key) -> Found) -> Outcome {
        if let Some(effects) = entry.op.effects() {
            for (key, value) in &effects.writes {
                self.rows.insert(key, value.clone().map(|value| (index, value)));
            }
            self.keys = effects.keys;
            return effects.outcome();
        }
        let before = self.get(&entry.key, base);
        let value = before.as_ref().map(|(_, value)| value);
        let (next, outcome) = entry.op.apply(value);
        self.keys = (self.keys + u64::from(next.is_some())).saturating_sub(value.is_some().into());
        let after = if next.as_ref() == value { before } else { next.map(|next| (index, next)) };
        self.rows.insert(&entry.key, after);
        outcome
    }

    fn get(&self, key: &Key, base: &dyn Fn(&Key) -> Found) -> Found {
        self.rows.get(key).cloned().unwrap_or_else(|| base(key))
    }

    /// Returns the written rows of a range, in ascending order.
    fn within(&self, (table, from, to): Range<'_>) -> Vec<(&[u8], &Found)> {
        let key = |bytes: &[u8]| Key::of(table, bytes.into());
        let first = if from == Unbounded { Included(key(&[])) } else { from.map(key) };
        let rows = self.rows.range::<Key, _>((first, Unbounded));
        let rows = rows.take_while(|(key, _)| is_within((table, from, to), key));
        rows.map(|(key, row)| (&key[..], row)).collect()
    }
}

/// Committed rows as they will be once some pending entries are applied.
pub(super) struct Overlay<'a> {
    committed: &'a dyn Rows,
    writes: Writes<'a>,
}

impl<'a> Overlay<'a> {
    pub fn new(committed: &'a dyn Rows, pending: &'a [(u64, Entry)]) -> Self {
        let mut writes = Writes::after(committed.keys());
        for (index, entry) in pending {
            writes.apply(*index, entry, &|key| committed.get(key));
        }
        Overlay { committed, writes }
    }
}

impl Rows for Overlay<'_> {
    fn get(&self, key: &Key) -> Found {
        self.writes.get(key, &|key| self.committed.get(key))
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(Key, u64, Value)> {
        first_rows(self, range, order, limit)
    }

    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        let mut written = self.writes.within(range);
        if order == Order::Descending {
            written.reverse();
        }
        let (mut written, mut goes_on) = (written.into_iter().peekable(), true);
        self.committed.scan_with(range, order, &mut |key, index, value| {
            while let Some((own, row)) = written.next_if(|(own, _)| is_upto(order, own, key)) {
                goes_on = row.as_ref().is_none_or(|(index, value)| each(own, *index, value));
                if !goes_on || own == key {
                    return goes_on;
                }
            }
            goes_on = each(key, index, value);
            goes_on
        });
        while goes_on && let Some((key, row)) = written.next() {
            goes_on = row.as_ref().is_none_or(|(index, value)| each(key, *index, value));
        }
    }

    fn keys(&self) -> u64 {
        self.writes.keys
    }
}

/// Tells whether a range has a key.
pub(super) fn is_within((table, from, to): Range<'_>, key: &Key) -> bool {
    key.table() == table && RangeBounds::<[u8]>::contains(&(from, to), &key[..])
}

/// Tells whether a scan in `order` comes to `key` no later than to `end`.
pub(super) fn is_upto(order: Order, key: &[u8], end: &[u8]) -> bool {
    if order == Order::Ascending { key <= end } else { key >= end }
}

/// Copies the first `limit` rows of a range.
pub(super) fn first_rows(
    rows: &dyn Rows,
    range: Range<'_>,
    order: Order,
    limit: usize,
) -> Vec<(Key, u64, Value)> {
    let mut found = Vec::new();
    if limit > 0 {
        rows.scan_with(range, order, &mut |key, index, value| {
            found.push((Key::of(range.0, key.into()), index, value.into()));
            found.len() < limit
        });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Snapshot;
    use chainring_model::kv::{Effects, Op, OpId, Table};
    use std::ops::Bound::Excluded;

    /// Each of three keys is committed or not, and is then kept, written or deleted.
    #[test]
    fn an_overlay_has_the_rows_that_applying_gives() {
        let names = [&b""[..], b"b", b"c"];
        let ends: Vec<_> = names.iter().flat_map(|it| [Included(*it), Excluded(*it)]).collect();
        let ends = || ends.iter().copied().chain([Unbounded]);
        for choice in 0..6_u32.pow(3) {
            let (mut committed, mut writes) = (Snapshot::default(), Vec::new());
            writes.push((Key::of(Table::Plain, names[1].into()), Some("other".into())));
            for (place, name) in (0..).zip(names) {
                let (key, fate) =
                    (Key::of(Table::Keys, name.into()), choice / 6_u32.pow(place) % 6);
                committed.0.extend((fate % 2 == 1).then(|| (key.clone(), (1, "old".into()))));
                writes.extend((fate >= 2).then(|| (key, (fate >= 4).then(|| "new".into()))));
            }
            writes.push((Key::of(Table::Parts, names[1].into()), Some("other".into())));
            let id = OpId { gateway: 0.into(), incarnation: 1, lane: 0, seq: 1 };
            let op = Op::of_effects(Effects::new(writes, 0, Vec::new()));
            let pending = [(2, Entry { id, key: "".into(), op })];
            let mut applied = Snapshot(committed.0.clone());
            applied.apply(2, &pending[0].1);
            let overlay = Overlay::new(&committed, &pending);
            for range in ends().flat_map(|from| ends().map(move |to| (Table::Keys, from, to))) {
                for order in [Order::Ascending, Order::Descending] {
                    let [found, expected] = [&overlay as &dyn Rows, &applied]
                        .map(|rows| [1, 2, 9].map(|limit| rows.scan(range, order, limit)));
                    assert_eq!(found, expected, "{choice} {range:?} {order:?}");
                }
            }
        }
    }
}
