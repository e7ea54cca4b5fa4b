//! The entries of a hash or a set that are in a tree. **This is a stored format**: later releases
//! must read it.
//!
//! The roots start with the varint of the *boundary*, and the root of a [tree](crate::tree). While
//! the collection is being converted, the tree has the entries whose hashes are below the boundary.
//! The [deadlines of fields](super::deadlines) follow.
//!
//! A record is the name's hash (7), which is its key; the varint of the sequence number; the
//! [cell](crate::chunks) of the name; the whole hash (32) if the name has more than 384 bytes, in
//! which case it is stored apart; and the cell of the value.

use super::{Dictionary, Entry, ID_PREFIX, Id};
use crate::chunks::{Cell, INLINE_BYTES};
use crate::codec::{Reader, put_varint};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{HASH_BYTES, NAME_PREFIX, hash_in, hash_key};
use crate::tree::Shape;

pub(super) const SHAPE: Shape = Shape { width: HASH_BYTES, has_cell: false };

/// A decoded record.
#[derive(Clone, Copy)]
pub(super) struct Record<'a> {
    pub sequence: u64,
    pub name: Cell<'a>,
    /// The end of the name's id: the name, or the hash of a long one.
    pub short: &'a [u8],
    pub value: Cell<'a>,
}

impl<'a> Record<'a> {
    #[inline(always)]
    pub fn decode(record: &'a [u8]) -> Result<Self> {
        let decode = || {
            let reader = &mut Reader(record.get(HASH_BYTES..)?);
            let (sequence, name) = (reader.varint()?, Cell::read(reader)?);
            let short = if let Cell::Inline(name) = name { name } else { reader.take(32)? };
            Some(Record { sequence, name, short, value: Cell::read(reader)? })
        };
        let Some(record) = decode() else { return Err(Error::CORRUPT) };
        Ok(record)
    }

    fn encode(self, hash: u64) -> Vec<u8> {
        let mut out =
            Vec::with_capacity(24 + self.short.len() + self.value.len().min(INLINE_BYTES));
        out.extend_from_slice(&hash_key(hash));
        put_varint(&mut out, self.sequence);
        self.name.put(&mut out);
        if self.is_long() {
            out.extend_from_slice(self.short);
        }
        self.value.put(&mut out);
        out
    }

    fn is_long(&self) -> bool {
        matches!(self.name, Cell::Apart { .. })
    }
}

impl Entry {
    pub(super) fn of_record(bytes: &[u8]) -> Result<Entry> {
        let record = Record::decode(bytes)?;
        Ok(Entry {
            id: Id::new(hash_in(bytes), record.is_long(), record.short),
            sequence: record.sequence,
            name_len: record.name.len(),
            value_len: record.value.len(),
            is_packed: true,
            row: bytes.into(),
        })
    }
}

impl Dictionary {
    /// Says whether the entry with this id belongs in the tree.
    pub(super) fn is_packed(&self, id: &Id) -> bool {
        self.collection.is_converted() || id.hash() < self.boundary
    }

    /// Finds the rank that an id has or would have, and its record.
    pub(super) fn locate(&self, context: &mut Context, id: &Id) -> Result<(u64, Option<&[u8]>)> {
        let key = hash_key(id.hash());
        let (mut rank, mut next) = self.tree.find(context, &key)?;
        while let Some(bytes) = next {
            let record = Record::decode(bytes)?;
            if record.is_long() == id.name().is_none() && *record.short == id.0[ID_PREFIX..] {
                return Ok((rank, Some(bytes)));
            }
            rank += 1;
            next = self.tree.get(context, rank)?.filter(|it| it.starts_with(&key));
        }
        Ok((rank, None))
    }

    pub(super) fn put_record(
        &mut self,
        context: &mut Context,
        (id, sequence): (&Id, u64),
        name: &[u8],
        value: &[u8],
    ) -> Result<()> {
        let value = self.collection.chunks.cell(context, value, INLINE_BYTES)?;
        let (rank, old) = self.locate(context, id)?;
        if let Some(old) = old.map(Record::decode).transpose()? {
            old.value.free(context, self.collection.object())?;
            let record = Record { value, ..old }.encode(id.hash());
            return self.tree.replace(context, rank, &record);
        }
        let name = self.collection.chunks.cell(context, name, NAME_PREFIX)?;
        let record = Record { sequence, name, short: &id.0[ID_PREFIX..], value };
        self.tree.insert(context, rank, &record.encode(id.hash()))
    }

    pub(super) fn remove_record(&mut self, context: &mut Context, id: &Id) -> Result<()> {
        let (rank, record) = self.locate(context, id)?;
        let Record { name, value, .. } = Record::decode(record.ok_or(Error::CORRUPT)?)?;
        name.free(context, self.collection.object())?;
        value.free(context, self.collection.object())?;
        self.tree.remove(context, rank..rank + 1)
    }

    /// Takes a [step](crate::collection::Collection::step) of the conversion.
    pub(super) fn convert(&mut self, context: &mut Context) -> Result<()> {
        let Some(step) = self.collection.step(context) else { return Ok(()) };
        let mut rows = self.rows_from(self.boundary);
        while let Some(entry) = rows.next(context)?.map(Entry::of_row).transpose()?
            && (step.goes_on(context) || entry.id.hash() < self.boundary)
        {
            let (name, value) = (self.name(context, &entry)?, self.value(context, &entry)?);
            self.remove_rows(context, &entry)?;
            self.put_record(context, (&entry.id, entry.sequence), &name, &value)?;
            self.boundary = entry.id.hash() + 1;
        }
        Ok(())
    }
}
