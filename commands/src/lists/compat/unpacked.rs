//! A list's rows in format 5. **This is a stored format**: later releases must read it.
//!
//! The elements have consecutive *positions*, which start near 2^63 and grow towards the right.
//! An element row's suffix is the position (8 bytes, big-endian), and its value is the element.
//! The list's own bytes in the main row are the position of the leftmost element (8), and a flag
//! (1) that is 1 if rows outside the list may be waiting for a sweep.
//!
//! So an index is one row away, and a change in the middle moves the elements on one side of it.

use crate::codec::Reader;
use crate::collection::{Collection, Walk};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::lists::end::End;
use crate::rows::Bytes;
use crate::tree::Visitor;
use std::ops::{Bound, Range};

/// A cut of more elements leaves their rows to sweeps.
const LONGEST_CUT: u64 = 1024;

/// The elements of a list that have rows of their own.
pub(in crate::lists) struct Unpacked {
    pub collection: Collection,
    /// The position of index 0.
    first: u64,
    /// Whether the list had garbage when it was saved last. Sweeps may have ended that since.
    had_garbage: bool,
    /// Whether this command has left rows to sweeps.
    adds_garbage: bool,
}

impl Unpacked {
    pub fn decode(collection: Collection) -> Result<Unpacked> {
        let mut reader = Reader(&collection.extra);
        let (first, had_garbage) = match collection.unpacked_len {
            0 => (1 << 63, false),
            _ => reader.u64().zip(reader.bool()).ok_or(Error::CORRUPT)?,
        };
        Ok(Unpacked { collection, first, had_garbage, adds_garbage: false })
    }

    /// Prepares the collection for being saved.
    pub fn finish(&mut self, context: &mut Context) -> Result<()> {
        // Sweeps must learn the new ends, because a push takes over the row of a cut element.
        self.had_garbage = self.collection.total() > 0
            && (self.adds_garbage || self.had_garbage && context.has_garbage(&self.collection)?);
        if self.had_garbage {
            context.keep_only(&self.collection, &self.suffix(0), &self.suffix(self.len()))?;
        }
        self.collection.extra = match self.len() {
            0 => Vec::new(),
            _ => [&self.suffix(0)[..], &[self.had_garbage.into()]].concat(),
        };
        Ok(())
    }

    pub fn len(&self) -> u64 {
        self.collection.unpacked_len
    }

    fn suffix(&self, index: u64) -> [u8; 8] {
        (self.first + index).to_be_bytes()
    }

    pub fn get(&self, context: &mut Context, index: u64) -> Result<Bytes> {
        context.element(&self.collection, &self.suffix(index))?.ok_or(Error::CORRUPT)
    }

    pub fn set(&self, context: &mut Context, index: u64, element: Bytes) -> Result<()> {
        context.put_element(&self.collection, &self.suffix(index), element)
    }

    /// The elements at `indices`, starting with the one that is nearest to `end`.
    pub fn walk(&self, indices: Range<u64>, end: End) -> Walk {
        let (from, to) = (self.suffix(indices.start), self.suffix(indices.end));
        self.collection.walk(Bound::Included(&from), Bound::Excluded(&to), end.order())
    }

    /// Visits the elements of a [walk](Self::walk), and says whether the visitor took all of them.
    pub fn visit(
        &self,
        context: &mut Context,
        indices: Range<u64>,
        end: End,
        visitor: Visitor,
    ) -> Result<bool> {
        if indices.is_empty() {
            return Ok(true);
        }
        let mut walk = self.walk(indices, end);
        loop {
            // A visitor that keeps an element pays for it.
            let held = context.buffer.held;
            let Some(row) = walk.next(context)? else { return Ok(true) };
            context.buffer.held = held;
            if !visitor(context, &row.value)? {
                return Ok(false);
            }
        }
    }

    /// Adds a place at `end`, which the caller fills.
    fn grow(&mut self, end: End) {
        self.first -= u64::from(end == End::Left);
        self.collection.unpacked_len += 1;
    }

    /// Removes up to `count` elements without reading them.
    pub fn cut(&mut self, context: &mut Context, end: End, count: u64) -> Result<()> {
        let indices = end.outermost(self.len(), count);
        let count = indices.end - indices.start;
        if count > LONGEST_CUT {
            self.adds_garbage = true;
        } else {
            for index in indices {
                context.delete_element(&self.collection, &self.suffix(index))?;
            }
        }
        self.first += if end == End::Left { count } else { 0 };
        self.collection.unpacked_len -= count;
        Ok(())
    }

    /// Inserts an element so that it has `index`. The elements on the shorter side move outwards.
    pub fn insert(&mut self, context: &mut Context, index: u64, element: Bytes) -> Result<()> {
        let after = self.len() - index;
        let (end, count) = if index < after { (End::Left, index) } else { (End::Right, after) };
        let mut walk = self.walk(end.outermost(self.len(), count), end);
        self.grow(end);
        for distance in 0..count {
            let row = walk.next(context)?.ok_or(Error::CORRUPT)?;
            self.set(context, end.index(self.len(), distance), row.value)?;
        }
        self.set(context, index, element)
    }

    /// Removes the elements at `indices`, which ascend. The longest stretch without any of them
    /// stays in place, and the other elements move towards it.
    pub fn remove(&mut self, context: &mut Context, indices: &[u64]) -> Result<()> {
        let len = self.len();
        let stretch = |at: usize| {
            let start = at.checked_sub(1).map_or(0, |before| indices[before] + 1);
            start..indices.get(at).copied().unwrap_or(len)
        };
        let longest = (0..=indices.len()).max_by_key(|at| stretch(*at).end - stretch(*at).start);
        let longest = longest.unwrap_or(0);
        let (kept, (left, right)) = (stretch(longest), indices.split_at(longest));
        self.close_gaps(
            context,
            self.walk(0..kept.start, End::Right),
            (0..kept.start).rev(),
            left,
        )?;
        self.close_gaps(context, self.walk(kept.end..len, End::Left), kept.end..len, right)?;
        self.cut(context, End::Left, left.len() as u64)?;
        self.cut(context, End::Right, right.len() as u64)
    }

    /// Moves the elements of `walk`, which are at `indices`, to the first of these indices. Those
    /// at `gaps` are left out.
    fn close_gaps(
        &self,
        context: &mut Context,
        mut walk: Walk,
        indices: impl Iterator<Item = u64> + Clone,
        gaps: &[u64],
    ) -> Result<()> {
        let mut targets = indices.clone();
        for index in indices {
            let row = walk.next(context)?.ok_or(Error::CORRUPT)?;
            if gaps.binary_search(&index).is_err()
                && let Some(target) = targets.next()
            {
                self.set(context, target, row.value)?;
            }
        }
        Ok(())
    }
}
