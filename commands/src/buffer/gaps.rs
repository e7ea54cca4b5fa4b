//! Ranges in which an entry has deleted all rows.
//!
//! A script that takes rows from the front of a range would otherwise pass all its earlier deletes
//! each time.

use super::pages::Scan;
use crate::rows::{Bytes, Order, Table};
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// For each table, the end of each range by its start. A range excludes its end, and touches no
/// other one.
#[derive(Default)]
pub(super) struct Gaps([BTreeMap<Bytes, Bytes>; 3]);

impl Gaps {
    /// Moves the beginning of a scan to the far side of the gap in which it is.
    pub fn skip(&self, scan: &mut Scan) {
        let ascends = scan.order == Order::Ascending;
        let near = if ascends { Some(start_of(&scan.from)) } else { end_of(&scan.to) };
        match near.and_then(|near| self.around(scan.table, &near)) {
            Some((_, end)) if ascends => scan.from = Included(end),
            Some((start, _)) => scan.to = Excluded(start),
            None => {}
        }
    }

    /// Notes that a scan has no row before `first`, or none at all.
    pub fn add(&mut self, scan: &Scan, first: Option<&Bytes>) {
        let (start, end) = match (first, scan.order) {
            (Some(first), Order::Ascending) => (start_of(&scan.from), Some(first.clone())),
            (Some(first), Order::Descending) => (after(first), end_of(&scan.to)),
            (None, _) => (start_of(&scan.from), end_of(&scan.to)),
        };
        let Some(end) = end.filter(|end| *end > start) else { return };
        let start = self.around(scan.table, &start).map_or(start, |gap| gap.0);
        let end = self.around(scan.table, &end).map_or(end, |gap| gap.1);
        let gaps = &mut self.0[scan.table as usize];
        while let Some((within, _)) = gaps.range::<Bytes, _>(&start..&end).next() {
            gaps.remove(&within.clone());
        }
        gaps.insert(start, end);
    }

    /// Splits the gap into which a row is put.
    pub fn put(&mut self, table: Table, key: &Bytes) {
        let Some((start, end)) = self.around(table, key) else { return };
        let gaps = &mut self.0[table as usize];
        gaps.remove(&start);
        gaps.extend([(start, key.clone()), (after(key), end)].into_iter().filter(|it| it.0 < it.1));
    }

    /// Finds the gap that has a key, or ends with it.
    fn around(&self, table: Table, key: &Bytes) -> Option<(Bytes, Bytes)> {
        let (start, end) = self.0[table as usize].range::<Bytes, _>(..=key).next_back()?;
        (key <= end).then(|| (start.clone(), end.clone()))
    }
}

/// Returns the least key that is greater.
fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

fn start_of(from: &Bound<Bytes>) -> Bytes {
    match from {
        Included(key) => key.clone(),
        Excluded(key) => after(key),
        Unbounded => Bytes::default(),
    }
}

fn end_of(to: &Bound<Bytes>) -> Option<Bytes> {
    match to {
        Included(key) => Some(after(key)),
        Excluded(key) => Some(key.clone()),
        Unbounded => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryRows;
    use crate::buffer::{Buffer, Cursor};
    use crate::limits::Limits;
    use std::collections::BTreeSet;
    use std::ops::RangeBounds;

    #[test]
    fn walks_find_the_rows_that_deletes_puts_and_undos_leave() {
        // Each odd key is the least that follows an even one.
        let key = |n: u8| Bytes::from(&[n / 2, 0][..1 + usize::from(n % 2)]);
        for seed in 0..40 {
            let (mut rng, mut rows) = (fastrand::Rng::with_seed(seed), MemoryRows::default());
            let mut live = BTreeSet::from_iter((0..100).map(key));
            let put = |key: &Bytes| (Table::Parts, key.clone(), Some(Bytes::default()));
            rows.apply(1, &Vec::from_iter(live.iter().map(put)));
            let mut buffer = Buffer::new(&rows, Some(2), crate::Level::NEWEST, Limits::CHAIN);
            buffer.start_item();
            let (mut saved, mut had_gaps) = ((buffer.mark(), live.clone()), false);
            for step in 1..900 {
                let [from, to] = [rng.u8(..70), rng.u8(30..110)].map(|n| {
                    [Included(key(n)), Excluded(key(n)), Unbounded][rng.usize(..3)].clone()
                });
                let mut within =
                    live.iter().filter(|it| (from.as_ref(), to.as_ref()).contains(*it));
                let (order, expected) = match rng.bool() {
                    true => (Order::Ascending, within.next().cloned()),
                    false => (Order::Descending, within.next_back().cloned()),
                };
                let found =
                    Cursor::new(Table::Parts, from, to, order).expecting(1).next(&mut buffer);
                assert_eq!(found.unwrap().map(|it| it.0), expected, "seed {seed}, step {step}");
                let row = expected.filter(|_| rng.u8(..4) > 0).unwrap_or(key(rng.u8(..110)));
                let is_put = !live.remove(&row) && live.insert(row.clone());
                buffer.write(Table::Parts, &row, is_put.then(Bytes::default)).unwrap();
                had_gaps |= buffer.gaps.is_some();
                if step % 100 == 0 {
                    if rng.bool() {
                        buffer.undo(saved.0);
                        live = saved.1;
                    }
                    saved = (buffer.mark(), live.clone());
                }
            }
            assert!(had_gaps);
        }
    }
}
