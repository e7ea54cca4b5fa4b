//! The stored rows that an entry has scanned lately.
//!
//! Pops of one queue that share an entry all scan the same rows, and pass the same deletes on the
//! way. Stored rows do not change during an entry, so the store is asked once.

use crate::rows::{Bytes, Order, Row, Table};
use std::ops::Bound;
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

/// The one that was used last comes last.
#[derive(Default)]
pub(super) struct Pages(Vec<(Scan, Page)>);

impl Pages {
    pub fn get(&mut self, scan: &Scan) -> Option<Page> {
        let place = self.0.iter().position(|(known, _)| known == scan)?;
        self.0[place..].rotate_left(1);
        self.0.last().map(|(_, page)| Rc::clone(page))
    }

    pub fn keep(&mut self, scan: &Scan, page: &Page) {
        if page.iter().map(|(_, row)| row.value.len()).sum::<usize>() > PAGE_BYTES {
            return;
        }
        if self.0.len() == PAGES {
            self.0.remove(0);
        }
        self.0.push((scan.clone(), Rc::clone(page)));
    }
}
