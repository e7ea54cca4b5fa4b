//! Strings in chunks. **This is a stored format**: later releases must read it.
//!
//! The main row of such a string has an object number (12) and the length (8). Its
//! [chunks](crate::chunks) hold 20,416 bytes each, in order. What a chunk lacks of that is zero
//! bytes, and so is an absent chunk.

use crate::chunks;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{Object, Value};
use crate::rows::Bytes;
use std::borrow::Cow;
use std::ops::Range;

/// The longest string that is written into its key's row.
const SHORT_BYTES: usize = 4000;

/// With its row's header, a chunk fills five pages of the store. A value of 16 KiB is one chunk.
const CHUNK_BYTES: usize = 20_416;

/// The number of the last chunk of a string of this length.
pub(crate) fn last_chunk(len: usize) -> u64 {
    len.div_ceil(CHUNK_BYTES) as u64
}

/// Divides a range of a string into chunks, each with its part of the range.
fn pieces(range: Range<usize>) -> impl Iterator<Item = (u64, Range<usize>)> {
    let end = if range.is_empty() { 0 } else { range.end.div_ceil(CHUNK_BYTES) };
    (range.start / CHUNK_BYTES..end).map(move |at| {
        let start = at * CHUNK_BYTES;
        (at as u64 + 1, range.start.saturating_sub(start)..CHUNK_BYTES.min(range.end - start))
    })
}

fn main_value(object: Object, len: usize, deadline: Option<i64>) -> Value {
    let body = [&object[..], &(len as u64).to_be_bytes()].concat();
    Value { is_packed: true, ..Value::string(body, deadline) }
}

/// Copies `old`, padded with zero bytes to `len`, with `part` at `offset`.
fn overlaid(old: &[u8], len: usize, offset: usize, part: &[u8]) -> Vec<u8> {
    let mut new = vec![0; len.max(old.len())];
    new[..old.len()].copy_from_slice(old);
    new[offset..][..part.len()].copy_from_slice(part);
    new
}

impl Context<'_> {
    /// Reads all bytes of a string.
    pub fn bytes_of(&mut self, value: &Value) -> Result<Bytes> {
        let Some(object) = value.object() else { return Ok(value.body.clone()) };
        let len = value.string_len();
        if len <= CHUNK_BYTES
            && let Some(only) = chunks::read(self, &object, 1)?.filter(|it| it.len() == len)
        {
            return self.hold(len).map(|()| only);
        }
        self.part_of(value, 0..len).map(Bytes::from)
    }

    /// Reads a range of a string, as far as the string has it.
    pub fn part_of<'a>(&mut self, value: &'a Value, range: Range<usize>) -> Result<Cow<'a, [u8]>> {
        let len = value.string_len();
        let range = range.start.min(len)..range.end.min(len);
        let Some(object) = value.object() else { return Ok(value.body[range].into()) };
        self.buffer.allow_stored(range.len());
        self.hold(range.len())?;
        let mut bytes = Vec::with_capacity(range.len());
        for (number, part) in pieces(range) {
            let end = bytes.len() + part.len();
            chunks::view(self, &object, number, |chunk| {
                let part = part.start.min(chunk.len())..part.end.min(chunk.len());
                bytes.extend_from_slice(&chunk[part]);
            })?;
            bytes.resize(end, 0);
        }
        Ok(bytes.into())
    }

    /// Says whether a string of this length is written in chunks.
    pub fn wants_chunks(&self, len: usize) -> bool {
        len > SHORT_BYTES && self.may_write_chunks()
    }

    pub fn may_write_chunks(&self) -> bool {
        self.register.is_none() && self.cluster_level().packs_rows()
    }

    /// Makes the value of a string that is about to replace `old`. A long one has chunks.
    pub fn new_string(
        &mut self,
        old: Option<&Value>,
        bytes: &[u8],
        deadline: Option<i64>,
    ) -> Result<Value> {
        if !self.wants_chunks(bytes.len()) {
            return Ok(Value::string(bytes, deadline));
        }
        self.new_long_string(old, bytes, deadline)
    }

    /// Writes a string to chunks, and takes over those of `old`.
    pub fn new_long_string(
        &mut self,
        old: Option<&Value>,
        bytes: &[u8],
        deadline: Option<i64>,
    ) -> Result<Value> {
        let old = old.filter(|old| old.is_long_string());
        let object = old.and_then(Value::object).map_or_else(|| chunks::new_object(self), Ok)?;
        for number in last_chunk(bytes.len()) + 1..=last_chunk(old.map_or(0, Value::string_len)) {
            chunks::delete(self, &object, number)?;
        }
        self.write_part(&object, 0, 0, bytes)?;
        Ok(main_value(object, bytes.len(), deadline))
    }

    /// Overwrites a part of a string, which grows if it is too short. The caller stores the result.
    pub fn patch(&mut self, old: Option<&Value>, offset: u64, part: &[u8]) -> Result<Value> {
        if offset + part.len() as u64 > 512 << 20 {
            return Err(Error::fixed(
                "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
            ));
        }
        let (offset, before) = (offset as usize, old.map_or(0, Value::string_len));
        let (len, deadline) = (before.max(offset + part.len()), old.and_then(|old| old.deadline));
        if len > before {
            self.check_value(len)?;
        }
        let object = if let Some(object) = old.and_then(Value::object) {
            object
        } else {
            let bytes = old.map_or(&[][..], |old| &old.body);
            if !self.wants_chunks(len) {
                return Ok(Value::string(overlaid(bytes, len, offset, part), deadline));
            }
            let object = chunks::new_object(self)?;
            self.write_part(&object, 0, 0, bytes)?;
            object
        };
        self.write_part(&object, before, offset, part)?;
        Ok(main_value(object, len, deadline))
    }

    /// Writes `bytes` at an offset of a string whose length is `len` so far.
    fn write_part(
        &mut self,
        object: &Object,
        len: usize,
        offset: usize,
        bytes: &[u8],
    ) -> Result<()> {
        let mut done = 0;
        for (number, part) in pieces(offset..offset + bytes.len()) {
            let piece = &bytes[done..][..part.len()];
            done += piece.len();
            if part.start == 0 && (part.end == CHUNK_BYTES || offset + done >= len) {
                chunks::write_piece(self, object, number, piece)?;
            } else {
                let old = chunks::read(self, object, number)?.unwrap_or_default();
                chunks::write(self, object, number, overlaid(&old, part.end, part.start, piece))?;
            }
        }
        Ok(())
    }
}
