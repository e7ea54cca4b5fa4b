//! The numbered rows of a collection or a long string. **This is a stored format**: later releases
//! must read it.
//!
//! A *chunk* is a node of a [tree](crate::tree), or a piece of a long value. An object numbers its
//! chunks from 1, and a collection never uses a number twice.
//!
//! A *cell* holds bytes of any length. It starts with a varint: twice the length, plus 1 if the
//! bytes are stored apart. Then come the bytes, or the varint of the first of the consecutive
//! chunks that hold them, 256 KiB each.

use crate::codec::{Reader, put_varint};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{CHUNK, Object, numbered_row};
use crate::rows::{Bytes, Table};
use std::borrow::Cow;

/// The longest element or value that is stored in its cell.
pub(crate) const INLINE_BYTES: usize = 1024;

const PIECE_BYTES: usize = 256 << 10;

/// Returns a number that no other collection or string has.
pub(crate) fn new_object(context: &mut Context) -> Result<Object> {
    let index = context.buffer.index.ok_or(Error::NeedsWrite)?;
    let mut object = [0; 12];
    object[..8].copy_from_slice(&index.to_be_bytes());
    object[8..].copy_from_slice(&context.buffer.objects.to_be_bytes());
    context.buffer.objects += 1;
    Ok(object)
}

pub(crate) fn read(context: &mut Context, object: &Object, number: u64) -> Result<Option<Bytes>> {
    let row = context.buffer.get(Table::Parts, &numbered_row(CHUNK, object, number))?;
    Ok(row.map(|row| row.value))
}

/// Lends a chunk to `look`, and returns its result if the chunk exists.
pub(crate) fn view<T>(
    context: &mut Context,
    object: &Object,
    number: u64,
    look: impl FnOnce(&[u8]) -> T,
) -> Result<Option<T>> {
    context.buffer.view(Table::Parts, &numbered_row(CHUNK, object, number), look)
}

pub(crate) fn write(
    context: &mut Context,
    object: &Object,
    number: u64,
    bytes: impl Into<Bytes>,
) -> Result<()> {
    context.buffer.write(Table::Parts, &numbered_row(CHUNK, object, number), Some(bytes.into()))
}

/// Writes a piece of a long value.
pub(crate) fn write_piece(
    context: &mut Context,
    object: &Object,
    number: u64,
    piece: &[u8],
) -> Result<()> {
    context.buffer.write_piece(&numbered_row(CHUNK, object, number), piece)
}

/// Deletes a chunk. A read deletes nothing, so it can hide records by removing them from its copy
/// of a tree.
pub(crate) fn delete(context: &mut Context, object: &Object, number: u64) -> Result<()> {
    if context.buffer.index.is_none() {
        return Ok(());
    }
    context.buffer.write(Table::Parts, &numbered_row(CHUNK, object, number), None)
}

/// Gives numbers to a collection's new chunks.
#[derive(Clone, Debug)]
pub(crate) struct Chunks {
    pub object: Object,
    /// The highest number that has been used.
    pub last: u64,
}

impl Chunks {
    /// Writes a new chunk, and returns its number.
    pub fn add(&mut self, context: &mut Context, bytes: impl Into<Bytes>) -> Result<u64> {
        self.last += 1;
        write(context, &self.object, self.last, bytes).map(|()| self.last)
    }

    /// Makes a cell. Bytes that are longer than `inline` are written to chunks.
    pub fn cell<'a>(
        &mut self,
        context: &mut Context,
        bytes: &'a [u8],
        inline: usize,
    ) -> Result<Cell<'a>> {
        if bytes.len() <= inline {
            return Ok(Cell::Inline(bytes));
        }
        let first = self.last + 1;
        for piece in bytes.chunks(PIECE_BYTES) {
            self.last += 1;
            write_piece(context, &self.object, self.last, piece)?;
        }
        Ok(Cell::Apart { len: bytes.len(), first })
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Cell<'a> {
    Inline(&'a [u8]),
    Apart { len: usize, first: u64 },
}

impl<'a> Cell<'a> {
    #[inline]
    pub fn read(reader: &mut Reader<'a>) -> Option<Self> {
        let head = reader.varint()?;
        let len = usize::try_from(head >> 1).ok()?;
        Some(match head & 1 {
            0 => Cell::Inline(reader.take(len)?),
            _ => Cell::Apart { len, first: reader.varint()? },
        })
    }

    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Result<Self> {
        let Some(cell) = Cell::read(&mut Reader(bytes)) else { return Err(Error::CORRUPT) };
        Ok(cell)
    }

    pub fn put(self, out: &mut Vec<u8>) {
        match self {
            Cell::Inline(bytes) => {
                out.reserve(2 + bytes.len());
                put_varint(out, (bytes.len() as u64) << 1);
                out.extend_from_slice(bytes);
            }
            Cell::Apart { len, first } => {
                put_varint(out, (len as u64) << 1 | 1);
                put_varint(out, first);
            }
        }
    }

    pub fn len(self) -> usize {
        match self {
            Cell::Inline(bytes) => bytes.len(),
            Cell::Apart { len, .. } => len,
        }
    }

    /// The numbers of the chunks that hold the bytes.
    fn numbers(self) -> std::ops::Range<u64> {
        match self {
            Cell::Inline(_) => 0..0,
            Cell::Apart { len, first } => first..first + len.div_ceil(PIECE_BYTES) as u64,
        }
    }

    #[inline]
    pub fn bytes(self, context: &mut Context, object: &Object) -> Result<Cow<'a, [u8]>> {
        match self {
            Cell::Inline(bytes) => Ok(bytes.into()),
            Cell::Apart { .. } => self.join(context, object).map(Cow::Owned),
        }
    }

    /// Reads the bytes for a caller that keeps them.
    pub fn shared(self, context: &mut Context, object: &Object) -> Result<Bytes> {
        context.buffer.allow_stored(self.len());
        context.hold(self.len())?;
        self.bytes(context, object).map(Bytes::from)
    }

    fn join(self, context: &mut Context, object: &Object) -> Result<Vec<u8>> {
        context.buffer.allow_stored(self.len());
        // Bytes that are only compared do not stay in memory. Who keeps them pays for that.
        let (mut bytes, held) = (Vec::new(), context.buffer.held);
        for number in self.numbers() {
            view(context, object, number, |piece| bytes.extend_from_slice(piece))?;
        }
        context.buffer.held = held;
        if bytes.len() == self.len() { Ok(bytes) } else { Err(Error::CORRUPT) }
    }

    /// Compares the bytes with `other`. It reads them only if the lengths are equal.
    pub fn equals(self, context: &mut Context, object: &Object, other: &[u8]) -> Result<bool> {
        Ok(self.len() == other.len() && *self.bytes(context, object)? == *other)
    }

    /// Deletes the chunks, without reading them.
    pub fn free(self, context: &mut Context, object: &Object) -> Result<()> {
        self.numbers().try_for_each(|number| delete(context, object, number))
    }
}
