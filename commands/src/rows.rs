//! The rows that commands run against.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// Shared bytes.
pub type Bytes = Arc<[u8]>;

/// An ordered map of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Table {
    /// The strings of database 0 that have no deadline and a key of at most 510 bytes. The row's
    /// key is the key, and its value is the value.
    Strings,
    /// The main row of every other key. Row keys have at most 509 bytes.
    Keys,
    /// Elements, deadlines, counters, garbage and settings. Row keys have at most 509 bytes.
    Parts,
}

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// From the lower bound up.
    Ascending,
    /// From the upper bound down.
    Descending,
}

/// A stored row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The index of the log entry that wrote the row.
    pub index: u64,
    /// The row's value.
    pub value: Bytes,
}

/// Takes a row's key, index and value, and says whether to go on.
type EachRow<'a> = dyn FnMut(&[u8], u64, &[u8]) -> bool + 'a;

/// The state before an entry. It must not change during a call of this crate.
///
/// A method that cannot read the store panics, and that panic reaches the caller of this crate.
pub trait Rows {
    /// The row with this key.
    fn get(&self, table: Table, key: &[u8]) -> Option<Row>;

    /// The first `limit` rows of a range, or all of them if there are fewer. `from` is the lower
    /// bound in either order. This crate never asks for a range whose bounds are crossed.
    fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Vec<(Bytes, Row)>;

    /// The number of rows in [`Table::Strings`] and [`Table::Keys`] together.
    fn keys(&self) -> u64;

    /// Lends the index and the value of the row with this key to `look`, if there is such a row.
    fn get_with(&self, table: Table, key: &[u8], look: &mut dyn FnMut(u64, &[u8])) {
        self.get(table, key).inspect(|row| look(row.index, &row.value));
    }

    /// Lends the key, index and value of each row of a range to `each`, until that returns `false`.
    /// The bounds are as for [`scan`](Self::scan).
    fn scan_with(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        each: &mut EachRow<'_>,
    ) {
        let mut limit = 4;
        let mut page = self.scan(table, from, to, order, limit);
        while page.iter().all(|(key, row)| each(key, row.index, &row.value)) && page.len() == limit
        {
            let last = Bound::Excluded(&*page[limit - 1].0);
            let (from, to) = if order == Order::Ascending { (last, to) } else { (from, last) };
            if is_empty(from, to) {
                return;
            }
            limit = 64.min(limit * 2);
            page = self.scan(table, from, to, order, limit);
        }
    }
}

/// Returns whether no key lies between the bounds.
pub(crate) fn is_empty(from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    use Bound::{Excluded, Included, Unbounded};
    match (from, to) {
        (Unbounded, _) | (_, Unbounded) => false,
        (Included(from), Included(to)) => from > to,
        (Included(from) | Excluded(from), Included(to) | Excluded(to)) => from >= to,
    }
}

/// Rows in memory, for tests and examples.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryRows([BTreeMap<Bytes, Row>; 3]);

impl MemoryRows {
    /// Applies the writes of the entry with this index.
    pub fn apply(&mut self, index: u64, writes: &[(Table, Bytes, Option<Bytes>)]) {
        for (table, key, value) in writes {
            let rows = &mut self.0[*table as usize];
            match value {
                Some(value) => rows.insert(key.clone(), Row { index, value: value.clone() }),
                None => rows.remove(key),
            };
        }
    }
}

impl Rows for MemoryRows {
    fn get(&self, table: Table, key: &[u8]) -> Option<Row> {
        self.0[table as usize].get(key).cloned()
    }

    fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Vec<(Bytes, Row)> {
        let range = self.0[table as usize].range::<[u8], _>((from, to));
        let range = range.map(|(key, row)| (key.clone(), row.clone()));
        match order {
            Order::Ascending => range.take(limit).collect(),
            Order::Descending => range.rev().take(limit).collect(),
        }
    }

    fn keys(&self) -> u64 {
        (self.0[Table::Strings as usize].len() + self.0[Table::Keys as usize].len()) as u64
    }
}
