//! Collections: a main row, and element rows under the collection's object number.
//!
//! A type chooses the suffixes and values of its element rows, and keeps `len` up to date.
//! Deleting, renaming and copying a collection need no code of the type.

use crate::buffer::{Cursor, prefix_end};
use crate::codec::{Reader, put_bytes};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{ELEMENT_PREFIX, Kind, Object, Value, element_row, garbage_row};
use crate::rows::{Bytes, Order, Table};
use std::ops::Bound;

/// The elements of a longer collection are deleted by later sweeps.
const SMALL: u64 = 16;

/// A copy of a collection's main row. Changes take effect with [`Context::save`].
#[derive(Clone, Debug)]
pub(crate) struct Collection {
    pub key: Vec<u8>,
    pub kind: Kind,
    pub deadline: Option<i64>,
    /// No other collection has this number.
    pub object: Object,
    /// The number of elements, as the user counts them.
    pub len: u64,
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
    pub fn decode(key: &[u8], value: &Value) -> Result<Collection> {
        let mut reader = Reader(&value.body);
        let (object, len) = reader.array().zip(reader.u64()).ok_or(Error::CORRUPT)?;
        let Value { kind, deadline, .. } = *value;
        Ok(Collection { key: key.to_vec(), kind, deadline, object, len, extra: reader.0.to_vec() })
    }

    pub fn value(&self) -> Value {
        let body = [&self.object[..], &self.len.to_be_bytes(), &self.extra].concat();
        Value { kind: self.kind, deadline: self.deadline, body: body.into() }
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
        let start = element_row(&self.object, prefix);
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

impl Context<'_> {
    /// An empty collection without a deadline. Saving it replaces whatever `key` holds.
    pub fn new_collection(&mut self, key: &[u8], kind: Kind) -> Result<Collection> {
        let index = self.buffer.index.ok_or(Error::NeedsWrite)?;
        let mut object = [0; 12];
        object[..8].copy_from_slice(&index.to_be_bytes());
        object[8..].copy_from_slice(&self.buffer.objects.to_be_bytes());
        self.buffer.objects += 1;
        Ok(Collection {
            key: key.to_vec(),
            kind,
            deadline: None,
            object,
            len: 0,
            extra: Vec::new(),
        })
    }

    /// The value of an element row.
    pub fn element(&mut self, of: &Collection, suffix: &[u8]) -> Result<Option<Bytes>> {
        let row = self.buffer.get(Table::Parts, &element_row(&of.object, suffix))?;
        Ok(row.map(|row| row.value))
    }

    /// Writes an element row. `suffix` has at most 496 bytes.
    pub fn put_element(
        &mut self,
        of: &Collection,
        suffix: &[u8],
        value: impl Into<Bytes>,
    ) -> Result<()> {
        self.buffer.write(Table::Parts, &element_row(&of.object, suffix), Some(value.into()))
    }

    pub fn delete_element(&mut self, of: &Collection, suffix: &[u8]) -> Result<()> {
        self.buffer.write(Table::Parts, &element_row(&of.object, suffix), None)
    }

    /// Leaves the element rows before `from`, and those from `to` on, to sweeps. As long as the
    /// collection [has garbage](Self::has_garbage), a change of its range must call this again.
    pub fn keep_only(&mut self, of: &Collection, from: &[u8], to: &[u8]) -> Result<()> {
        let mut range = Vec::new();
        put_bytes(&mut range, from);
        put_bytes(&mut range, to);
        self.buffer.write(Table::Parts, &garbage_row(&of.object), Some(range.into()))
    }

    /// Whether sweeps have yet to finish what [`keep_only`](Self::keep_only) left to them.
    pub fn has_garbage(&mut self, of: &Collection) -> Result<bool> {
        Ok(self.buffer.get(Table::Parts, &garbage_row(&of.object))?.is_some())
    }

    /// Leaves the element rows whose suffixes start with `prefix` to sweeps. The type must never
    /// use that prefix again.
    pub fn drop_prefix(&mut self, of: &Collection, prefix: &[u8]) -> Result<()> {
        let row = [&garbage_row(&of.object), prefix].concat();
        self.buffer.write(Table::Parts, &row, Some(Bytes::default()))
    }

    /// Deletes the element rows of a value that no key holds any more, or leaves them to sweeps.
    pub fn drop_elements(&mut self, value: &Value) -> Result<()> {
        if value.kind == Kind::String {
            return Ok(());
        }
        let collection = Collection::decode(&[], value)?;
        if collection.len <= SMALL {
            let (mut walk, mut bytes) = (collection.walk_prefix(&[], Order::Ascending), 0);
            // A type may have two rows for an element, and a short stream any number of rows.
            for _ in 0..=2 * SMALL {
                let Some(element) = walk.next(self)? else { return Ok(()) };
                self.buffer.write(Table::Parts, &element.row_key, None)?;
                bytes += element.value.len();
                if bytes > 64 << 10 {
                    break;
                }
            }
        }
        self.buffer.write(Table::Parts, &garbage_row(&collection.object), Some(Bytes::default()))
    }

    /// A value with the same content, whose elements are rows of its own.
    pub fn duplicate(&mut self, value: &Value) -> Result<Value> {
        if value.kind == Kind::String {
            return Ok(value.clone());
        }
        let source = Collection::decode(&[], value)?;
        let mut walk = match self.buffer.get(Table::Parts, &garbage_row(&source.object))? {
            Some(garbage) => {
                let (from, to) = kept_range(&garbage.value)?;
                source.walk(Bound::Included(from), Bound::Excluded(to), Order::Ascending)
            }
            None => source.walk_prefix(&[], Order::Ascending),
        };
        let copy = Collection { object: self.new_collection(&[], value.kind)?.object, ..source };
        while let Some(element) = walk.next(self)? {
            self.put_element(&copy, element.suffix(), element.value.clone())?;
        }
        // Rows under dropped prefixes have been copied too, and are garbage in the copy as well.
        let whole = garbage_row(&source.object);
        let (from, to) = (Bound::Excluded(whole[..].into()), prefix_end(&whole));
        let mut dropped = Cursor::new(Table::Parts, from, to, Order::Ascending);
        while let Some((marker, _)) = dropped.next(&mut self.buffer)? {
            self.drop_prefix(&copy, &marker[whole.len()..])?;
        }
        Ok(copy.value())
    }
}
