//! A part of a record: the new writes of one store.
//!
//! Every number has four bytes, and is little endian. A part has one of two forms:
//!
//! | form | fields |
//! |---|---|
//! | 1 | the store's index, the length of the writes, the writes |
//! | 2 | the store's index, 2³² − 1, the length of the writes, a count, the writes, references |
//!
//! In form 2 the writes lack some long strings. Each of `count` references says where one belongs
//! in the writes as they stand here, its offset in this journal file, and its length. It never
//! points into the other file, which may be recycled first. A release that knows only form 1 takes
//! the second field for a length that is too long, and refuses the journal.

use std::io;
use std::iter::{from_fn, once};

use crate::store::{Excerpt, Reference, are_intact};

/// The length of the fields before the writes, in the longer form.
pub(super) const HEADER: usize = 16;
const FORM_2: u32 = u32::MAX;
const REFERENCE: usize = 12;

/// A part that is about to be written.
pub(super) struct NewPart {
    pub store: usize,
    pub writes: Excerpt,
    /// Whether it has form 2. Otherwise `writes` must be whole.
    pub may_refer: bool,
}

/// A part that was read.
pub(super) struct Part {
    pub store: usize,
    writes: Vec<u8>,
    references: Vec<Reference>,
}

/// A part in the content of a record.
pub(super) struct Found<'a> {
    pub store: usize,
    writes: &'a [u8],
    references: &'a [u8],
}

impl NewPart {
    pub fn len(&self) -> usize {
        let header = if self.may_refer { HEADER } else { HEADER / 2 };
        header + self.writes.length + self.writes.references.len() * REFERENCE
    }

    pub fn append_to(mut self, bytes: &mut Vec<u8>) {
        self.append_header(bytes);
        self.writes.take(usize::MAX, bytes);
        self.append_references(bytes);
    }

    /// Returns the same bytes as [`append_to`](Self::append_to), the writes `length` at a time.
    pub fn into_pieces(mut self, length: usize) -> impl Iterator<Item = Vec<u8>> {
        let (mut header, mut references) = (Vec::new(), Vec::new());
        self.append_header(&mut header);
        self.append_references(&mut references);
        let writes = from_fn(move || {
            let mut piece = Vec::with_capacity(length);
            self.writes.take(length, &mut piece).then_some(piece)
        });
        once(header).chain(writes).chain(once(references))
    }

    fn append_header(&self, bytes: &mut Vec<u8>) {
        let [store, length, count] =
            [self.store, self.writes.length, self.writes.references.len()].map(|it| it as u32);
        match self.may_refer {
            true => append([store, FORM_2, length, count], bytes),
            false => append([store, length], bytes),
        }
    }

    fn append_references(&self, bytes: &mut Vec<u8>) {
        for &Reference { at, place, length } in &self.writes.references {
            append([at, place, length], bytes);
        }
    }
}

impl<'a> Found<'a> {
    /// Parses the first part, and advances `bytes` past it.
    pub fn split_off(bytes: &mut &'a [u8]) -> Option<Self> {
        let store = number(bytes)? as usize;
        let (length, count) = match number(bytes)? {
            FORM_2 => (number(bytes)?, number(bytes)?),
            length => (length, 0),
        };
        let writes = bytes.split_off(..length as usize)?;
        let references = bytes.split_off(..(count as usize).checked_mul(REFERENCE)?)?;
        Some(Found { store, writes, references })
    }

    pub fn references(&self) -> impl Iterator<Item = Reference> + use<'a> {
        let mut bytes = self.references;
        from_fn(move || {
            let bytes = &mut bytes;
            Some(Reference { at: number(bytes)?, place: number(bytes)?, length: number(bytes)? })
        })
    }

    pub fn to_part(&self) -> Part {
        let references = self.references().collect();
        Part { store: self.store, writes: self.writes.to_vec(), references }
    }
}

impl Part {
    /// Returns the whole writes, or `None` if a reference is wrong. `read` fills a buffer from an
    /// offset of the file, whose records end at `end`.
    pub fn resolve(
        self,
        end: usize,
        mut read: impl FnMut(&mut [u8], usize) -> io::Result<()>,
    ) -> io::Result<Option<Vec<u8>>> {
        if self.references.is_empty() {
            return Ok(Some(self.writes));
        }
        let omitted = omitted(self.references.iter().copied());
        if omitted > end {
            return Ok(None);
        }
        let (mut whole, mut done) = (Vec::with_capacity(self.writes.len() + omitted), 0);
        for Reference { at, place, length } in self.references {
            let [at, place, length] = [at, place, length].map(|it| it as usize);
            let Some(before) = self.writes.get(done..at).filter(|_| place <= end - length) else {
                return Ok(None);
            };
            whole.extend_from_slice(before);
            let start = whole.len();
            whole.resize(start + length, 0);
            read(&mut whole[start..], place)?;
            done = at;
        }
        whole.extend_from_slice(&self.writes[done..]);
        Ok(are_intact(&whole).then_some(whole))
    }
}

/// Returns the total length of the strings that references stand for.
pub(super) fn omitted(references: impl Iterator<Item = Reference>) -> usize {
    references.fold(0, |sum, reference| sum.saturating_add(reference.length as usize))
}

fn append<const N: usize>(numbers: [u32; N], bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(numbers.map(u32::to_le_bytes).as_flattened());
}

fn number(bytes: &mut &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?))
}

#[cfg(test)]
mod tests;
