//! Collections: a main row, and element rows or chunks under the collection's object number.
//!
//! In format 5 each element has rows of its own, whose suffixes and values the type chooses. In
//! format 6 the collection is *packed*: its elements are records in [trees](crate::tree). Each
//! write of an old collection moves a few elements into the trees, so a large one has both for a
//! while. Deleting, renaming and copying a collection need no code of the type.
//!
//! **This is a stored format**: later releases must read it. A packed collection's main row has the
//! object number (12), and then the varints of the number of elements in rows, of the number of
//! those in trees, and of the last chunk. The type's own bytes of format 5 follow, behind the
//! varint of their length. The rest is the type's *roots*.
//!
//! While a hash or a set is being converted, a name, value or member of more than 1 MiB may belong
//! among the element rows. Its row then has the first MiB. Each further one has a row whose suffix
//! is `+`, its number from 1 on (4), and the suffix of the first.

use crate::buffer::{Cursor, prefix_end};
use crate::chunks::{self, Chunks};
use crate::codec::{Reader, Varint, joined, put_bytes};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{CHUNK, DETACHED, object_prefix};
use crate::layout::{ELEMENT_PREFIX, Kind, MainRow, Object, Value, element_row, garbage_row};
use crate::limits::{ENTRY_TARGET_BYTES, VALUE_BYTES};
use crate::long_string::last_chunk;
use crate::rows::{Bytes, Order, Table};
use std::ops::Bound;

/// The elements of a longer collection are deleted by later sweeps.
const SMALL: u64 = 16;

/// The same for the chunks of a string. That is 5 MB.
const FEW_CHUNKS: u64 = 256;

/// The work of one step of a conversion, which is about a hundred short elements.
const STEP_WORK: usize = 600;

/// An entry that has done so much work converts no more. A script of many writes would otherwise
/// pay for a whole collection.
const CONVERSION_WORK: usize = 4000;

/// Where a step of a conversion ends, in the buffer's counts.
pub(crate) struct Step {
    work: usize,
    bytes: usize,
}

impl Step {
    pub fn goes_on(&self, context: &Context) -> bool {
        context.buffer.work < self.work && context.buffer.bytes < self.bytes
    }
}

/// A copy of a collection's main row. Changes take effect with [`Context::save`].
#[derive(Clone, Debug)]
pub(crate) struct Collection {
    pub key: Vec<u8>,
    pub kind: Kind,
    pub deadline: Option<i64>,
    pub field_deadline: Option<i64>,
    pub chunks: Chunks,
    pub is_packed: bool,
    /// The number of elements that have rows of their own, as the user counts them.
    pub unpacked_len: u64,
    /// The number of elements in trees.
    pub packed_len: u64,
    /// The roots of the trees, as the type encodes them. A new collection has none.
    pub roots: Vec<u8>,
    /// A few bytes that belong to the type. A new collection has none.
    pub extra: Vec<u8>,
}

/// An element row.
#[derive(Clone, Debug)]
pub(crate) struct Element {
    row_key: Bytes,
    pub value: Bytes,
}

impl Element {
    pub fn suffix(&self) -> &[u8] {
        &self.row_key[ELEMENT_PREFIX..]
    }
}

/// A walk over element rows. It reads a page ahead: the caller may change the rows that it has
/// been given, but the walk may miss a change to a later one.
pub(crate) struct Walk(Cursor);

impl Walk {
    /// Says how many rows the caller expects to take, so that no more are read.
    pub fn expecting(self, rows: usize) -> Walk {
        Walk(self.0.expecting(rows))
    }

    pub fn next(&mut self, context: &mut Context) -> Result<Option<Element>> {
        Ok(self.0.next(&mut context.buffer)?.map(|(row_key, value)| Element { row_key, value }))
    }

    /// The first `limit` rows.
    pub fn take(self, context: &mut Context, limit: usize) -> Result<Vec<Element>> {
        let (mut walk, mut elements) = (self.expecting(limit), Vec::new());
        while elements.len() < limit
            && let Some(element) = walk.next(context)?
        {
            elements.push(element);
        }
        Ok(elements)
    }
}

impl Collection {
    fn empty(key: &[u8], kind: Kind, object: Object, is_packed: bool) -> Collection {
        Collection {
            key: key.to_vec(),
            kind,
            deadline: None,
            field_deadline: None,
            chunks: Chunks { object, last: 0 },
            is_packed,
            unpacked_len: 0,
            packed_len: 0,
            roots: Vec::new(),
            extra: Vec::new(),
        }
    }

    pub fn decode(key: &[u8], value: &Value) -> Result<Collection> {
        Collection::of_row(key, &value.as_row())
    }

    pub fn of_row(key: &[u8], row: &MainRow) -> Result<Collection> {
        let decode = |mut reader: Reader| {
            let mut it = Collection::empty(key, row.kind, reader.array()?, row.is_packed);
            (it.deadline, it.field_deadline) = (row.deadline, row.field_deadline);
            if it.is_packed {
                (it.unpacked_len, it.packed_len) = (reader.varint()?, reader.varint()?);
                it.chunks.last = reader.varint()?;
                it.extra = reader.sized()?.to_vec();
                // The roots are written to the same place, and may have grown.
                it.roots = Vec::with_capacity(reader.0.len() + 128);
                it.roots.extend_from_slice(reader.0);
            } else {
                (it.unpacked_len, it.extra) = (reader.u64()?, reader.0.to_vec());
            }
            Some(it)
        };
        decode(Reader(row.body)).ok_or(Error::CORRUPT)
    }

    pub fn value(&self) -> Value {
        let Collection { kind, deadline, field_deadline, is_packed, .. } = *self;
        Value { kind, deadline, field_deadline, is_packed, body: self.body_after(&[]) }
    }

    /// Returns the main row that replaces `old`, if the two differ only after the object number.
    pub fn updated_row(&self, old: &[u8]) -> Result<Option<Bytes>> {
        let MainRow { kind, deadline, field_deadline, is_packed, body, .. } = MainRow::decode(old)?;
        let is_same = (kind, deadline, field_deadline, is_packed)
            == (self.kind, self.deadline, self.field_deadline, self.is_packed)
            && body.starts_with(self.object());
        Ok(is_same.then(|| self.body_after(&old[..old.len() - body.len()])))
    }

    fn body_after(&self, head: &[u8]) -> Bytes {
        let Collection { unpacked_len, packed_len, chunks, extra, roots, .. } = self;
        if !self.is_packed {
            return joined(&[head, self.object(), &unpacked_len.to_be_bytes(), extra]);
        }
        let numbers = Varint::of(*unpacked_len).and(*packed_len).and(chunks.last);
        joined(&[head, self.object(), &numbers.and(extra.len() as u64), extra, roots])
    }

    /// No other collection has this number.
    pub fn object(&self) -> &Object {
        &self.chunks.object
    }

    /// The number of all elements.
    pub fn total(&self) -> u64 {
        self.unpacked_len + self.packed_len
    }

    /// Says whether all elements are in trees, and new ones go there.
    pub fn is_converted(&self) -> bool {
        self.is_packed && self.unpacked_len == 0
    }

    /// Starts a step of the conversion, if elements are left and the entry has room for that.
    pub fn step(&mut self, context: &Context) -> Option<Step> {
        self.is_packed |= context.cluster_level().packs_rows();
        let work = CONVERSION_WORK.min(context.buffer.work + STEP_WORK);
        let step = Step { work, bytes: ENTRY_TARGET_BYTES / 2 };
        (self.is_packed && self.unpacked_len > 0 && step.goes_on(context)).then_some(step)
    }

    /// The element rows whose suffixes are in a range. `from` is the lower bound in either order.
    pub fn walk(&self, from: Bound<&[u8]>, to: Bound<&[u8]>, order: Order) -> Walk {
        self.walk_under(&[], from, to, order)
    }

    /// The element rows whose suffixes are `prefix` followed by bytes in a range.
    pub fn walk_under(
        &self,
        prefix: &[u8],
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
    ) -> Walk {
        let start = element_row(self.object(), prefix);
        let row = |rest: &[u8]| Bytes::from([&start, rest].concat());
        let from = if from == Bound::Unbounded { Bound::Included(row(&[])) } else { from.map(row) };
        let to = if to == Bound::Unbounded { prefix_end(&start) } else { to.map(row) };
        Walk(Cursor::new(Table::Parts, from, to, order))
    }

    /// The element rows whose suffixes start with `prefix`.
    pub fn walk_prefix(&self, prefix: &[u8], order: Order) -> Walk {
        self.walk_under(prefix, Bound::Unbounded, Bound::Unbounded, order)
    }
}

/// The first suffix that stays and the one after the last, from the value of a garbage row that
/// [`Context::keep_only`] wrote.
pub(crate) fn kept_range(garbage: &[u8]) -> Result<(&[u8], &[u8])> {
    let mut reader = Reader(garbage);
    reader.bytes().zip(reader.bytes()).ok_or(Error::CORRUPT)
}

/// Returns the suffix of a piece of a long element.
fn piece_suffix(suffix: &[u8], number: usize) -> Vec<u8> {
    match number {
        0 => suffix.to_vec(),
        _ => [&b"+"[..], &(number as u32).to_be_bytes(), suffix].concat(),
    }
}

impl Context<'_> {
    /// An empty collection without a deadline. Saving it replaces whatever `key` holds.
    pub fn new_collection(&mut self, key: &[u8], kind: Kind) -> Result<Collection> {
        Ok(Collection::empty(
            key,
            kind,
            chunks::new_object(self)?,
            self.cluster_level().packs_rows(),
        ))
    }

    /// The value of an element row.
    pub fn element(&mut self, of: &Collection, suffix: &[u8]) -> Result<Option<Bytes>> {
        let row = self.buffer.get(Table::Parts, &element_row(of.object(), suffix))?;
        Ok(row.map(|row| row.value))
    }

    /// Writes an element row. `suffix` has at most 496 bytes.
    pub fn put_element(
        &mut self,
        of: &Collection,
        suffix: &[u8],
        value: impl Into<Bytes>,
    ) -> Result<()> {
        self.buffer.write(Table::Parts, &element_row(of.object(), suffix), Some(value.into()))
    }

    pub fn delete_element(&mut self, of: &Collection, suffix: &[u8]) -> Result<()> {
        self.buffer.write(Table::Parts, &element_row(of.object(), suffix), None)
    }

    /// Reads what [`put_pieces`](Self::put_pieces) has written.
    pub fn pieces(&mut self, of: &Collection, suffix: &[u8]) -> Result<Bytes> {
        let first = self.element(of, suffix)?.ok_or(Error::CORRUPT)?;
        if first.len() < VALUE_BYTES || !of.is_packed {
            return Ok(first);
        }
        let mut pieces = vec![first];
        while let Some(piece) = self.element(of, &piece_suffix(suffix, pieces.len()))? {
            pieces.push(piece);
        }
        Ok(joined(&Vec::from_iter(pieces.iter().map(|piece| &piece[..]))))
    }

    /// Writes bytes of any length as element rows, in place of `old_len` bytes. Empty bytes have no
    /// row.
    pub fn put_pieces(
        &mut self,
        of: &Collection,
        suffix: &[u8],
        old_len: usize,
        bytes: &[u8],
    ) -> Result<()> {
        let mut pieces = bytes.chunks(VALUE_BYTES);
        for number in 0..old_len.max(bytes.len()).div_ceil(VALUE_BYTES) {
            let row = element_row(of.object(), &piece_suffix(suffix, number));
            self.buffer.write(Table::Parts, &row, pieces.next().map(Bytes::from))?;
        }
        Ok(())
    }

    /// Leaves the element rows before `from`, and those from `to` on, to sweeps. As long as the
    /// collection [has garbage](Self::has_garbage), a change of its range must call this again.
    pub fn keep_only(&mut self, of: &Collection, from: &[u8], to: &[u8]) -> Result<()> {
        let mut range = Vec::new();
        put_bytes(&mut range, from);
        put_bytes(&mut range, to);
        self.buffer.write(Table::Parts, &garbage_row(of.object()), Some(range.into()))
    }

    /// Whether sweeps have yet to finish what [`keep_only`](Self::keep_only) left to them.
    pub fn has_garbage(&mut self, of: &Collection) -> Result<bool> {
        Ok(self.buffer.get(Table::Parts, &garbage_row(of.object()))?.is_some())
    }

    /// Leaves the element rows whose suffixes start with `prefix` to sweeps. The type must never
    /// use that prefix again.
    pub fn drop_prefix(&mut self, of: &Collection, prefix: &[u8]) -> Result<()> {
        let row = [&garbage_row(of.object()), prefix].concat();
        self.buffer.write(Table::Parts, &row, Some(Bytes::default()))
    }

    /// Deletes the other rows of a value that no key holds any more, or leaves them to sweeps.
    pub fn drop_elements(&mut self, value: &Value) -> Result<()> {
        let Some(object) = value.object() else { return Ok(()) };
        let last = if value.kind == Kind::String {
            Some(last_chunk(value.string_len())).filter(|last| *last <= FEW_CHUNKS)
        } else {
            let it = Collection::decode(&[], value)?;
            (it.chunks.last <= SMALL && self.drop_few_rows(&it)?).then_some(it.chunks.last)
        };
        match last {
            Some(last) => (1..=last).try_for_each(|number| chunks::delete(self, &object, number)),
            None => self.buffer.write(Table::Parts, &garbage_row(&object), Some(Bytes::default())),
        }
    }

    /// Deletes the element rows if they are few, and says whether that was all.
    fn drop_few_rows(&mut self, collection: &Collection) -> Result<bool> {
        if collection.is_converted() && collection.kind != Kind::Stream {
            return Ok(true);
        }
        if collection.unpacked_len <= SMALL {
            let (mut walk, mut bytes) = (collection.walk_prefix(&[], Order::Ascending), 0);
            // A type may have two rows for an element, and a short stream any number of rows.
            for _ in 0..=2 * SMALL {
                let Some(element) = walk.next(self)? else { return Ok(true) };
                self.buffer.write(Table::Parts, &element.row_key, None)?;
                bytes += element.value.len();
                if bytes > 64 << 10 {
                    break;
                }
            }
        }
        Ok(false)
    }

    /// Makes a value with the same content, whose rows are its own.
    pub fn duplicate(&mut self, value: &Value) -> Result<Value> {
        let Some(original) = value.object() else { return Ok(value.clone()) };
        let object = chunks::new_object(self)?;
        for tag in [CHUNK, DETACHED].into_iter().filter(|_| value.is_packed) {
            let mut rows = Cursor::prefixed(Table::Parts, &object_prefix(tag, &original));
            while let Some((row_key, row)) = rows.next(&mut self.buffer)? {
                let row_key = [&object_prefix(tag, &object), &row_key[ELEMENT_PREFIX..]].concat();
                self.buffer.write(Table::Parts, &row_key, Some(row))?;
            }
        }
        if value.kind == Kind::String {
            let body = [&object, &value.body[object.len()..]].concat().into();
            return Ok(Value { body, ..*value });
        }
        let source = Collection::decode(&[], value)?;
        let mut walk = match self.buffer.get(Table::Parts, &garbage_row(&original))? {
            Some(garbage) => {
                let (from, to) = kept_range(&garbage.value)?;
                source.walk(Bound::Included(from), Bound::Excluded(to), Order::Ascending)
            }
            None => source.walk_prefix(&[], Order::Ascending),
        };
        let copy = Collection { chunks: Chunks { object, ..source.chunks }, ..source };
        while let Some(element) = walk.next(self)? {
            self.put_element(&copy, element.suffix(), element.value.clone())?;
        }
        // Rows under dropped prefixes have been copied too, and are garbage in the copy as well.
        let whole = garbage_row(&original);
        let (from, to) = (Bound::Excluded(whole[..].into()), prefix_end(&whole));
        let mut dropped = Cursor::new(Table::Parts, from, to, Order::Ascending);
        while let Some((marker, _)) = dropped.next(&mut self.buffer)? {
            self.drop_prefix(&copy, &marker[whole.len()..])?;
        }
        Ok(copy.value())
    }
}
