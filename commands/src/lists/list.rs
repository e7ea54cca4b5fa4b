//! A list in either layout. **This is a stored format**: later releases must read it.
//!
//! A packed list has one [tree](crate::tree) without keys, whose records are the elements'
//! [cells](crate::chunks). Elements that still have [rows](super::compat) follow on the right.

use super::compat::long::LongElements;
use super::compat::unpacked::Unpacked;
use super::end::End;
use crate::chunks::{Cell, INLINE_BYTES};
use crate::codec::Reader;
use crate::collection::Collection;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::Kind;
use crate::notify::Class;
use crate::rows::Bytes;
use crate::tree::{Shape, Tree};
use std::ops::Range;

const SHAPE: Shape = Shape { width: 0, has_cell: true };

/// A list. Changes take effect with [`List::save`].
pub(super) struct List {
    tree: Tree,
    rest: Unpacked,
    long: LongElements,
}

impl List {
    pub fn open(context: &mut Context, key: &[u8]) -> Result<Option<List>> {
        context.collection(key, Kind::List)?.map(List::decode).transpose()
    }

    pub fn open_or_new(context: &mut Context, key: &[u8]) -> Result<List> {
        match List::open(context, key)? {
            Some(list) => Ok(list),
            None => List::decode(context.new_collection(key, Kind::List)?),
        }
    }

    fn decode(collection: Collection) -> Result<List> {
        let roots = &mut Reader(&collection.roots);
        let tree = Tree::read(roots, *collection.object(), SHAPE)?;
        let long = LongElements::read(roots).ok_or(Error::CORRUPT)?;
        Ok(List { tree, long, rest: Unpacked::decode(collection)? })
    }

    /// Writes the main row, or deletes the key if the list is empty, and notifies `event`.
    pub fn save(&mut self, context: &mut Context, event: &str) -> Result<()> {
        self.convert(context)?;
        let Collection { chunks, roots, packed_len, .. } = &mut self.rest.collection;
        roots.clear();
        self.tree.save(context, chunks, roots)?;
        self.long.save(roots);
        *packed_len = self.tree.len();
        self.rest.finish(context)?;
        context.save_and_notify(&self.rest.collection, Class::List, event)
    }

    pub fn len(&self) -> u64 {
        self.tree.len() + self.rest.len()
    }

    /// Visits the elements at `indices`, starting with the one that is nearest to `end`, until
    /// `each` returns `false`.
    fn visit(
        &self,
        context: &mut Context,
        indices: Range<u64>,
        end: End,
        mut each: impl FnMut(&mut Context, Cell) -> Result<bool>,
    ) -> Result<()> {
        let packed = self.tree.len();
        let rest = indices.start.saturating_sub(packed)..indices.end.saturating_sub(packed);
        for is_tree in [end == End::Left, end == End::Right] {
            let goes_on = if is_tree {
                self.tree.visit(context, indices.clone(), end.order(), &mut |context, record| {
                    each(context, Cell::decode(record)?)
                })?
            } else {
                let mut left = rest.clone();
                let each = &mut |context: &mut Context, row: &[u8]| {
                    let index = if end == End::Left { left.next() } else { left.next_back() };
                    let long = index.and_then(|index| self.long.get(index));
                    each(context, long.unwrap_or(Cell::Inline(row)))
                };
                self.rest.visit(context, rest.clone(), end, each)?
            };
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// Lends the elements at `indices` to `each`, from left to right.
    pub fn lend(
        &self,
        context: &mut Context,
        indices: Range<u64>,
        mut each: impl FnMut(&mut Context, &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.visit(context, indices, End::Left, |context, cell| {
            let element = cell.bytes(context, self.rest.collection.object())?;
            each(context, &element).map(|()| true)
        })
    }

    /// Reads the elements at `indices`, starting with the one that is nearest to `end`.
    fn read(&self, context: &mut Context, indices: Range<u64>, end: End) -> Result<Vec<Bytes>> {
        let (object, mut elements) = (self.rest.collection.object(), Vec::new());
        if indices.start + 1 == indices.end {
            // The tree keeps the nodes of a single element, which a pop needs again.
            return Ok(vec![self.get(context, indices.start)?]);
        }
        self.visit(context, indices, end, |context, cell| {
            elements.push(cell.shared(context, object)?);
            Ok(true)
        })?;
        Ok(elements)
    }

    pub fn get(&self, context: &mut Context, index: u64) -> Result<Bytes> {
        let packed = self.tree.get(context, index)?.map(Cell::decode).transpose()?;
        match packed.or_else(|| self.long.get(index - self.tree.len())) {
            Some(cell) => cell.shared(context, self.rest.collection.object()),
            None => self.rest.get(context, index - self.tree.len()),
        }
    }

    /// Finds the indices of the first `count` elements that equal `wanted`, among the `reach`
    /// elements at `end`.
    pub fn search(
        &self,
        context: &mut Context,
        wanted: &[u8],
        end: End,
        count: u64,
        reach: u64,
    ) -> Result<Vec<u64>> {
        let (mut found, mut distance) = (Vec::new(), 0);
        self.visit(context, end.outermost(self.len(), reach), end, |context, cell| {
            if cell.equals(context, self.rest.collection.object(), wanted)? {
                found.push(end.index(self.len(), distance));
            }
            distance += 1;
            Ok((found.len() as u64) < count)
        })?;
        Ok(found)
    }

    fn record(&mut self, context: &mut Context, element: &[u8]) -> Result<Vec<u8>> {
        let mut record = Vec::new();
        self.rest.collection.chunks.cell(context, element, INLINE_BYTES)?.put(&mut record);
        Ok(record)
    }

    pub fn set(&mut self, context: &mut Context, index: u64, element: &[u8]) -> Result<()> {
        if index >= self.tree.len() {
            self.convert(context)?;
        }
        if let Some(index) = index.checked_sub(self.tree.len()) {
            let row = self.long.set(context, &mut self.rest.collection.chunks, index, element)?;
            return self.rest.set(context, index, row);
        }
        let record = self.record(context, element)?;
        self.tree.replace(context, index, &record)
    }

    pub fn push(&mut self, context: &mut Context, end: End, element: &[u8]) -> Result<()> {
        self.insert(context, if end == End::Left { 0 } else { self.len() }, element)
    }

    /// Inserts an element so that it has `index`.
    pub fn insert(&mut self, context: &mut Context, index: u64, element: &[u8]) -> Result<()> {
        self.convert_before(context, index)?;
        if index > self.tree.len() {
            self.convert(context)?;
        }
        if index > self.tree.len() || !self.rest.collection.is_packed {
            let (index, chunks) = (index - self.tree.len(), &mut self.rest.collection.chunks);
            if index < self.rest.collection.unpacked_len {
                let moved = |at| Some(at + u64::from(at >= index));
                self.long.renumber(context, &chunks.object, &moved)?;
            }
            let row = self.long.set(context, chunks, index, element)?;
            return self.rest.insert(context, index, row);
        }
        let record = self.record(context, element)?;
        self.tree.insert(context, index, &record)
    }

    /// Removes and returns up to `count` elements, starting with the outermost.
    pub fn pop(&mut self, context: &mut Context, end: End, count: u64) -> Result<Vec<Bytes>> {
        let elements = self.read(context, end.outermost(self.len(), count), end)?;
        self.cut(context, end, count)?;
        Ok(elements)
    }

    /// Removes up to `count` elements.
    pub fn cut(&mut self, context: &mut Context, end: End, count: u64) -> Result<()> {
        let indices = end.outermost(self.len(), count);
        let rows = indices.end.saturating_sub(indices.start.max(self.tree.len()));
        self.cut_rows(context, end, rows)?;
        self.tree.remove(context, indices)
    }

    fn cut_rows(&mut self, context: &mut Context, end: End, count: u64) -> Result<()> {
        let kept = self.rest.len() - count;
        self.long.renumber(context, self.rest.collection.object(), &|at| match end {
            End::Left => at.checked_sub(count),
            End::Right => (at < kept).then_some(at),
        })?;
        self.rest.cut(context, end, count)
    }

    /// Removes the elements at `indices`, which ascend.
    pub fn remove(&mut self, context: &mut Context, indices: &[u64]) -> Result<()> {
        self.convert_before(context, indices.last().copied().unwrap_or(0))?;
        let len = self.tree.len();
        let (packed, rest) = indices.split_at(indices.partition_point(|index| *index < len));
        if !rest.is_empty() {
            let rest = Vec::from_iter(rest.iter().map(|index| index - len));
            let moved = |at| rest.binary_search(&at).err().map(|before| at - before as u64);
            self.long.renumber(context, self.rest.collection.object(), &moved)?;
            self.rest.remove(context, &rest)?;
        }
        let mut stretches = packed.chunk_by(|one, next| one + 1 == *next).rev();
        stretches.try_for_each(|it| self.tree.remove(context, it[0]..it[0] + it.len() as u64))
    }

    /// Takes a [step](Collection::step) of the conversion.
    fn convert(&mut self, context: &mut Context) -> Result<()> {
        let Some(step) = self.rest.collection.step(context) else { return Ok(()) };
        self.pack(context, self.rest.len(), &|context| step.goes_on(context))
    }

    /// Converts the elements before `index`, if a change there would move about as many rows.
    fn convert_before(&mut self, context: &mut Context, index: u64) -> Result<()> {
        self.rest.collection.is_packed |= context.cluster_level().packs_rows();
        let count = index.saturating_sub(self.tree.len());
        if self.rest.collection.is_packed && (1..=2 * (self.len() - index)).contains(&count) {
            self.pack(context, count, &|_| true)?;
        }
        Ok(())
    }

    /// Moves up to `count` elements from their rows into the tree.
    fn pack(
        &mut self,
        context: &mut Context,
        count: u64,
        goes_on: &dyn Fn(&Context) -> bool,
    ) -> Result<()> {
        let (mut walk, mut moved) = (self.rest.walk(0..count, End::Left).expecting(1), 0);
        while moved < count && goes_on(context) {
            let row = walk.next(context)?.ok_or(Error::CORRUPT)?;
            let mut record = Vec::new();
            match self.long.take(moved) {
                Some(cell) => cell.put(&mut record),
                None => record = self.record(context, &row.value)?,
            }
            self.tree.insert(context, self.tree.len(), &record)?;
            moved += 1;
        }
        self.cut_rows(context, End::Left, moved)
    }
}
