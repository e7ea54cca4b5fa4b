//! The stored rows that an entry has scanned lately.
//!
//! Pops of one queue that share an entry all scan the same rows, and pass the same deletes on the
//! way. Stored rows do not change during an entry, so the store is asked once. Likewise, a short
//! range in which commands look for different places is read once, as a whole.

use crate::rows::{Bytes, Order, Row, Table};
use std::ops::{Bound, RangeBounds};
use std::rc::Rc;

/// How many pages are kept, and how many bytes of values each may have.
const PAGES: usize = 8;
const PAGE_BYTES: usize = 16 << 10;

/// The arguments of [`Rows::scan`](crate::Rows::scan).
#[derive(Clone, PartialEq)]
pub(super) struct Scan {
    pub table: Table,
    pub order: Order,
    pub limit: usize,
    pub from: Bound<Bytes>,
    pub to: Bound<Bytes>,
}

impl Scan {
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        (self.from.as_ref().map(|it| &**it), self.to.as_ref().map(|it| &**it))
    }
}

/// What a scan returns.
pub(super) type Page = Rc<Vec<(Bytes, Row)>>;

#[derive(Default)]
pub(super) struct Pages {
    /// The one that was used last comes last.
    recent: Vec<(Scan, Page)>,
    /// A prefix of [`Table::Parts`], and all rows that have it, in ascending order.
    pub whole: Option<(Vec<u8>, Page)>,
}

impl Pages {
    pub fn get(&mut self, scan: &Scan) -> Option<Page> {
        let Some(place) = self.recent.iter().position(|(known, _)| known == scan) else {
            return self.part_of_whole(scan);
        };
        self.recent[place..].rotate_left(1);
        self.recent.last().map(|(_, page)| Rc::clone(page))
    }

    fn part_of_whole(&self, scan: &Scan) -> Option<Page> {
        let (prefix, rows) = self.whole.as_ref().filter(|_| scan.table == Table::Parts)?;
        let (from, to) = scan.bounds();
        let is_within = |bound: Bound<&[u8]>| match bound {
            Bound::Included(key) | Bound::Excluded(key) => key.starts_with(prefix),
            Bound::Unbounded => false,
        };
        if !is_within(from) || !is_within(to) {
            return None;
        }
        let is_in = |range: (Bound<&[u8]>, Bound<&[u8]>), key: &Bytes| {
            RangeBounds::<[u8]>::contains(&range, &key[..])
        };
        let rows = &rows[rows.partition_point(|(key, _)| !is_in((from, Bound::Unbounded), key))..];
        let rows = &rows[..rows.partition_point(|(key, _)| is_in((Bound::Unbounded, to), key))];
        Some(Page::new(match scan.order {
            Order::Ascending => rows.iter().take(scan.limit).cloned().collect(),
            Order::Descending => rows.iter().rev().take(scan.limit).cloned().collect(),
        }))
    }

    pub fn keep(&mut self, scan: &Scan, page: &Page) {
        if page.iter().map(|(_, row)| row.value.len()).sum::<usize>() > PAGE_BYTES {
            return;
        }
        if self.recent.len() == PAGES {
            self.recent.remove(0);
        }
        self.recent.push((scan.clone(), Rc::clone(page)));
    }
}
