//! The names of the rows that a target has yet to get. **This is a stored format.**
//!
//! A note is the row `N` and its number (8). Its value is the hash of the earlier notes (8), and
//! items. An item is a tag (1). A key's tag is followed by its database (1) and its name, and a
//! row's by its name, each behind the varint of its length.
//!
//! An object's number differs from chain to chain. So the name of one of its rows is the row's key
//! without that number, and belongs to the key of the item before it.

use crate::codec::{Reader, put_sized};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::NOTE;
use crate::move_state::{NotesEnd, Progress};
use crate::rows::{Bytes, Table};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What a note takes in the store besides its items.
const OVERHEAD: u64 = 48;

const MAIN: u8 = 0;
const WHOLE: u8 = 1;
const ROW: u8 = 2;
const SHARED: u8 = 3;

#[derive(Clone, Copy)]
pub(crate) enum Item<'a> {
    /// A key's main row, and with `is_whole` all its other rows.
    Key { db: u8, key: &'a [u8], is_whole: bool },
    /// One other row.
    Row(&'a [u8]),
    /// What each chain has a copy of: the functions, and the flags of notifications.
    Shared,
}

/// A stored note.
pub(crate) struct Note(pub(crate) Bytes);

impl Note {
    pub fn load(context: &mut Context, number: u64) -> Result<Note> {
        Ok(Note(context.buffer.get(Table::Parts, &row(number))?.ok_or(Error::CORRUPT)?.value))
    }

    /// Returns the hash of the notes before this one.
    pub fn hash(&self) -> Option<u64> {
        Reader(&self.0).u64()
    }

    pub fn items(&self) -> Result<Vec<Item<'_>>> {
        let mut reader = Reader(self.0.get(8..).ok_or(Error::CORRUPT)?);
        let items = std::iter::from_fn(|| reader.u8().map(|tag| item(tag, &mut reader)));
        items.collect::<Option<_>>().ok_or(Error::CORRUPT)
    }

    fn size(&self) -> u64 {
        self.0.len() as u64 + OVERHEAD
    }
}

fn item<'a>(tag: u8, reader: &mut Reader<'a>) -> Option<Item<'a>> {
    Some(match tag {
        MAIN | WHOLE => {
            Item::Key { db: reader.u8()?, key: reader.sized()?, is_whole: tag == WHOLE }
        }
        ROW => Item::Row(reader.sized()?),
        SHARED => Item::Shared,
        _ => return None,
    })
}

fn row(number: u64) -> Vec<u8> {
    [&[NOTE][..], &number.to_be_bytes()].concat()
}

/// Collects the items of new notes.
pub(super) struct Writer {
    notes: Vec<Vec<u8>>,
    note_bytes: usize,
}

impl Writer {
    pub fn new(context: &Context) -> Writer {
        Writer { notes: Vec::new(), note_bytes: context.move_limits.note_bytes }
    }

    pub fn shared(&mut self) {
        self.note().push(SHARED);
    }

    pub fn whole(&mut self, db: u8, key: &[u8]) {
        self.key(WHOLE, db, key);
    }

    /// Names a key's main row, and some of its other rows.
    pub fn rows(&mut self, db: u8, key: &[u8], rows: &[Vec<u8>]) {
        self.key(MAIN, db, key);
        let mut bytes = 0;
        for row in rows {
            if bytes >= self.note_bytes {
                self.key(MAIN, db, key);
                bytes = 0;
            }
            bytes += row.len() + 2;
            if let Some(note) = self.notes.last_mut() {
                note.push(ROW);
                put_sized(note, row);
            }
        }
    }

    fn key(&mut self, tag: u8, db: u8, key: &[u8]) {
        let note = self.note();
        note.extend([tag, db]);
        put_sized(note, key);
    }

    /// Returns a note with room for another item.
    fn note(&mut self) -> &mut Vec<u8> {
        if self.notes.last().is_none_or(|last| last.len() >= self.note_bytes) {
            self.notes.push(Vec::new());
        }
        let last = self.notes.len() - 1;
        &mut self.notes[last]
    }

    /// Appends the notes to the stored ones.
    pub fn store(self, context: &mut Context, progress: &mut Progress) -> Result<()> {
        for items in self.notes {
            let NotesEnd { next, hash } = progress.end;
            let note = Note([&hash.to_be_bytes()[..], &items].concat().into());
            progress.note_bytes += note.size();
            let hash = xxh3_64_with_seed(&note.0, context.header.seed);
            progress.end = NotesEnd { next: next + 1, hash };
            context.buffer.write(Table::Parts, &row(next), Some(note.0))?;
        }
        Ok(())
    }
}

/// Deletes a slice of the notes before the one with this number. Says whether that was all.
pub(super) fn trim(context: &mut Context, progress: &mut Progress, before: u64) -> Result<bool> {
    let end = context.buffer.work + context.move_limits.trim_work;
    while progress.first_note < before.min(progress.end.next) {
        if context.buffer.work >= end {
            return Ok(false);
        }
        let size = Note::load(context, progress.first_note)?.size();
        context.buffer.write(Table::Parts, &row(progress.first_note), None)?;
        progress.note_bytes = progress.note_bytes.saturating_sub(size);
        progress.first_note += 1;
    }
    Ok(true)
}
