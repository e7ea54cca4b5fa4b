//! Walks over ranges of rows, as the writes of an entry leave them.

use super::pages::Scan;
use super::{BYTES_PER_WORK, Buffer};
use crate::error::Result;
use crate::rows::{Bytes, Order, Table, is_empty};
use std::collections::VecDeque;
use std::ops::Bound;

/// The most rows that one scan asks for. Each may be large, and is paid for only afterwards.
const PAGE_ROWS: usize = 64;

/// The memory that a row takes in a reply besides its bytes.
const KEPT_ROW_BYTES: usize = 48;

/// A walk over a range of rows, as the entry's writes leave them. It reads a page ahead, so it may
/// miss a write to a row that it has not yet returned.
pub(crate) struct Cursor {
    /// The part of the range that has not been read, and the size of its next page.
    rest: Scan,
    page: VecDeque<(Bytes, Bytes)>,
    is_done: bool,
    /// Whether a page has been read.
    has_begun: bool,
}

impl Cursor {
    pub fn new(table: Table, from: Bound<Bytes>, to: Bound<Bytes>, order: Order) -> Cursor {
        let rest = Scan { table, order, limit: 8, from, to };
        Cursor { rest, page: VecDeque::new(), is_done: false, has_begun: false }
    }

    /// All rows whose key starts with `prefix`, in ascending order.
    pub fn prefixed(table: Table, prefix: &[u8]) -> Cursor {
        Cursor::new(table, Bound::Included(prefix.into()), prefix_end(prefix), Order::Ascending)
    }

    /// Says how many rows the caller expects to take, which sizes the first page.
    pub fn expecting(mut self, rows: usize) -> Cursor {
        self.rest.limit = rows.clamp(1, PAGE_ROWS);
        self
    }

    /// The next row's key and value.
    pub fn next(&mut self, buffer: &mut Buffer) -> Result<Option<(Bytes, Bytes)>> {
        if self.page.is_empty() && !self.is_done {
            self.seek(buffer)?;
        }
        Ok(self.page.pop_front())
    }

    /// Reads pages until one has a row, and remembers a long stretch of deleted rows.
    fn seek(&mut self, buffer: &mut Buffer) -> Result<()> {
        let skips = buffer.level.skips_rows();
        if skips && let Some(gaps) = &buffer.gaps {
            gaps.skip(&mut self.rest);
        }
        let (scan, mut pages) = (self.rest.clone(), 0);
        while self.page.is_empty() && !self.is_done {
            self.read_page(buffer)?;
            pages += 1;
        }
        if pages > 2 && skips {
            buffer.gaps.get_or_insert_default().add(&scan, self.page.front().map(|it| &it.0));
        }
        Ok(())
    }

    /// Says whether the next row has been read already.
    pub fn has_read_ahead(&self) -> bool {
        !self.page.is_empty()
    }

    /// Lends the key and the value of each further row to `each`, until that returns `false`.
    /// Nothing is copied unless the entry has written in the range.
    pub fn visit(
        mut self,
        buffer: &mut Buffer,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<bool>,
    ) -> Result<()> {
        let (Scan { table, order, .. }, (from, to)) = (&self.rest, self.rest.bounds());
        if !self.has_begun
            && !is_empty(from, to)
            && buffer.writes[*table as usize].range::<[u8], _>((from, to)).next().is_none()
        {
            return buffer.visit_stored(*table, (from, to), *order, &mut each);
        }
        while let Some((key, value)) = self.next(buffer)?
            && each(&key, &value)?
        {}
        Ok(())
    }

    fn read_page(&mut self, buffer: &mut Buffer) -> Result<()> {
        let (from, to) = self.rest.bounds();
        if is_empty(from, to) {
            self.is_done = true;
            return Ok(());
        }
        let Scan { table, order, limit, .. } = self.rest;
        let stored = buffer.scan(&self.rest);
        let written = buffer.writes[table as usize].range::<[u8], _>((from, to));
        let written: Vec<_> = match order {
            Order::Ascending => written.take(limit).collect(),
            Order::Descending => written.rev().take(limit).collect(),
        };
        let precedes = |a: &Bytes, b: &Bytes| if order == Order::Ascending { a < b } else { a > b };
        // Both sources are complete up to the nearer end of a full page.
        let ends = [stored.get(limit - 1).map(|it| &it.0), written.get(limit - 1).map(|it| it.0)];
        let end = ends.into_iter().flatten().reduce(|a, b| if precedes(a, b) { a } else { b });
        let end = end.cloned();
        let (mut stored, mut written) = (stored.iter().peekable(), written.iter().peekable());
        let (mut work, mut bytes) = (2, 0);
        loop {
            let write =
                written.next_if(|(key, _)| stored.peek().is_none_or(|it| !precedes(&it.0, key)));
            let (key, value) = if let Some((key, write)) = write {
                stored.next_if(|it| it.0 == **key);
                (*key, write.value.as_ref().map(|value| value.to_bytes(buffer.runs)))
            } else if let Some((key, row)) = stored.next() {
                (key, Some(row.value.clone()))
            } else {
                break;
            };
            if end.as_ref().is_some_and(|end| precedes(end, key)) {
                break;
            }
            work += 1;
            buffer.passed_deleted |= value.is_none();
            if let Some(value) = value {
                bytes += key.len() + value.len();
                self.page.push_back((key.clone(), value));
            }
        }
        buffer.has_touched_data |= !self.page.is_empty();
        match (end, order) {
            (None, _) => self.is_done = true,
            (Some(end), Order::Ascending) => self.rest.from = Bound::Excluded(end),
            (Some(end), Order::Descending) => self.rest.to = Bound::Excluded(end),
        }
        self.rest.limit =
            if bytes > 1 << 20 { limit.div_ceil(2) } else { PAGE_ROWS.min(limit * 4) };
        // Only a long walk is likely to keep its rows.
        if std::mem::replace(&mut self.has_begun, true) {
            buffer.held += bytes + self.page.len() * KEPT_ROW_BYTES;
        }
        buffer.spend(work + bytes / BYTES_PER_WORK)
    }
}

/// The upper bound of the keys that start with `prefix`.
pub(crate) fn prefix_end(prefix: &[u8]) -> Bound<Bytes> {
    match prefix.iter().rposition(|byte| *byte != 255) {
        Some(last) => Bound::Excluded([&prefix[..last], &[prefix[last] + 1]].concat().into()),
        None => Bound::Unbounded,
    }
}
