//! Reads the present content of the rows that notes name.
//!
//! A page is a sequence of records. A *subject* is a key with its main row, or the rows that all
//! chains share. The rows that follow belong to it. A row may have changed since its note was
//! written, but then a later note names it again.

use super::later::{LaterNotes, MAIN, WHOLE};
use super::notes::{Item, Note};
use super::walk::Chain;
use crate::buffer::{Cursor, prefix_end};
use crate::codec::{Reader, put_bytes, put_optional};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{CHUNK, DETACHED, ELEMENT, FUNCTION, GARBAGE, LIBRARY, NOTIFICATIONS};
use crate::layout::{MainRow, TIME_ROW, Value};
use crate::limits::DATABASES;
use crate::move_state::step::Page;
use crate::move_state::{Position, Role};
use crate::rows::{Order, Table};
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included};

/// The first bytes of the keys of an object's rows, in order.
pub(super) const OBJECT_TAGS: [u8; 4] = [ELEMENT, GARBAGE, DETACHED, CHUNK];

/// The same for the rows that each chain has a copy of.
pub(super) const SHARED_TAGS: [u8; 3] = [FUNCTION, LIBRARY, NOTIFICATIONS];

const KEY: u8 = 0;
const SHARED: u8 = 1;
const ROW: u8 = 2;

pub(super) enum Record<'a> {
    /// With `is_new`, the key's other rows at the target are out of date, and all of them follow.
    Key {
        db: u8,
        key: &'a [u8],
        value: Option<Value>,
        is_new: bool,
    },
    Shared {
        is_new: bool,
    },
    /// A row's name and its value, unless it is deleted.
    Row(&'a [u8], Option<&'a [u8]>),
}

impl<'a> Record<'a> {
    pub fn decode(reader: &mut Reader<'a>) -> Option<Record<'a>> {
        Some(match reader.u8()? {
            KEY => {
                let (is_new, db) = (reader.bool()?, reader.u8().filter(|db| *db < DATABASES)?);
                let (key, row) = (reader.bytes()?, reader.optional()?);
                let value = row.map(MainRow::decode).transpose().ok()?.map(|row| row.value());
                Record::Key { db, key, value, is_new }
            }
            SHARED => Record::Shared { is_new: reader.bool()? },
            ROW => Record::Row(reader.bytes()?, reader.optional()?),
            _ => return None,
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Record::Key { db, key, value, is_new } => {
                out.extend([KEY, (*is_new).into(), *db]);
                put_bytes(out, key);
                put_optional(out, value.as_ref().map(|value| value.encode(&[])).as_deref());
            }
            Record::Shared { is_new } => out.extend([SHARED, (*is_new).into()]),
            Record::Row(name, value) => {
                out.push(ROW);
                put_bytes(out, name);
                put_optional(out, *value);
            }
        }
    }
}

/// Returns the key of the row with this name. The shared rows have an empty `object`.
pub(super) fn row_key(object: &[u8], name: &[u8]) -> Vec<u8> {
    let (tag, suffix) = name.split_at(name.len().min(1));
    [tag, object, suffix].concat()
}

/// Reads the page at a position, or returns `None` if the chain does not have those notes.
pub(super) fn read(
    context: &mut Context,
    Chain { ownership, progress }: &Chain,
    number: u32,
    from: &Position,
) -> Result<Option<Page>> {
    let is_source = ownership.plan().is_some_and(|plan| plan.source == ownership.chain);
    let notes = progress.first_note..=progress.end.next;
    let is_stored = notes.contains(&from.note) && notes.contains(&from.seen.next);
    if !is_source || !ownership.is_in(number) || !is_stored {
        return Ok(None);
    }
    if from.seen != progress.end
        && (from.seen.next == progress.end.next
            || Note::load(context, from.seen.next)?.hash() != Some(from.seen.hash))
    {
        return Ok(None);
    }
    let later = LaterNotes::read(context, from.note + 1..progress.end.next)?;
    let end_work = context.buffer.work + context.move_limits.page_work;
    let mut page =
        Builder { records: Vec::new(), end_work, has: BTreeSet::new(), subject: None, later };
    let mut to = Position { seen: progress.end, ..from.clone() };
    while to.note < progress.end.next && !page.is_full(context) {
        let note = Note::load(context, to.note)?;
        if page.add(context, &note.items()?, &mut to)? {
            (to.note, to.item) = (to.note + 1, 0);
        }
    }
    let time = context.buffer.get(Table::Parts, TIME_ROW)?;
    Ok(Some(Page {
        number,
        from: from.clone(),
        is_last: to.note == progress.end.next && progress.walk.is_done(),
        to,
        is_sealed: matches!(ownership.role, Role::Sealed(..)),
        time: time.and_then(|row| Reader(&row.value).i64()),
        records: page.records,
    }))
}

struct Builder {
    records: Vec<u8>,
    end_work: usize,
    /// The rows that the page has, by database, key and name. A main row's name is empty. Notes
    /// name a busy key many times, and its content is the same for all of them.
    has: BTreeSet<(u8, Vec<u8>, Vec<u8>)>,
    /// The key of the last subject.
    subject: Option<(u8, Vec<u8>)>,
    later: LaterNotes,
}

impl Builder {
    fn is_full(&self, context: &Context) -> bool {
        self.records.len() >= context.move_limits.page_bytes || context.buffer.work >= self.end_work
    }

    /// Adds a note's items from the position `at` on, and says whether it got to their end.
    fn add(&mut self, context: &mut Context, items: &[Item], at: &mut Position) -> Result<bool> {
        let mut owner = None;
        for (place, item) in (0..).zip(items) {
            if let Item::Key { db, key, .. } = *item {
                owner = Some((db, key));
            }
            if place < at.item {
                continue;
            }
            context.spend(1)?;
            match (*item, owner) {
                (Item::Shared, _) => {
                    self.subject = None;
                    Record::Shared { is_new: at.row.is_none() }.encode(&mut self.records);
                    at.row = self.add_all(context, &SHARED_TAGS, &[], at.row.take())?;
                }
                (Item::Key { db, key, is_whole: true }, _)
                    if self.later.repeat(at.note, (db, key), WHOLE) =>
                {
                    at.row = None;
                }
                (Item::Key { db, key, is_whole: true }, _) => {
                    let value = self.add_key(context, (db, key), at.row.is_none())?;
                    at.row = match value.and_then(|value| value.object()) {
                        Some(object) => {
                            self.add_all(context, &OBJECT_TAGS, &object, at.row.take())?
                        }
                        None => None,
                    };
                }
                (Item::Key { db, key, .. }, _) if self.later.repeat(at.note, (db, key), MAIN) => {}
                (Item::Key { db, key, .. }, _) => {
                    if !self.has.contains(&(db, key.into(), Vec::new())) {
                        self.add_key(context, (db, key), false)?;
                    }
                }
                (Item::Row(name), Some(owner)) if self.later.repeat(at.note, owner, name) => {}
                (Item::Row(name), Some(owner)) => self.add_row(context, owner, name)?,
                (Item::Row(_), None) => return Err(Error::CORRUPT),
            }
            at.item += u32::from(at.row.is_none());
            if self.is_full(context) {
                break;
            }
        }
        Ok(at.item as usize >= items.len())
    }

    fn add_key(
        &mut self,
        context: &mut Context,
        (db, key): (u8, &[u8]),
        is_new: bool,
    ) -> Result<Option<Value>> {
        let value = stored(context, (db, key))?;
        Record::Key { db, key, value: value.clone(), is_new }.encode(&mut self.records);
        self.has.insert((db, key.into(), Vec::new()));
        self.subject = Some((db, key.into()));
        // Storing a key costs the target more than reading it costs here.
        context.spend(4).map(|()| value)
    }

    fn add_row(
        &mut self,
        context: &mut Context,
        (db, key): (u8, &[u8]),
        name: &[u8],
    ) -> Result<()> {
        if !self.has.insert((db, key.into(), name.into())) {
            return Ok(());
        }
        let value = match &self.subject {
            Some(subject) if (subject.0, &subject.1[..]) == (db, key) => {
                stored(context, (db, key))?
            }
            _ => self.add_key(context, (db, key), false)?,
        };
        if let Some(object) = value.and_then(|value| value.object()) {
            let row = context.buffer.get(Table::Parts, &row_key(&object, name))?;
            Record::Row(name, row.as_ref().map(|row| &*row.value)).encode(&mut self.records);
        }
        Ok(())
    }

    /// Adds an object's rows after the one named `after`. Returns the last name if the page is full
    /// before their end.
    fn add_all(
        &mut self,
        context: &mut Context,
        tags: &[u8],
        object: &[u8],
        after: Option<Vec<u8>>,
    ) -> Result<Option<Vec<u8>>> {
        let after = after.unwrap_or_default();
        for &tag in tags.iter().filter(|tag| Some(*tag) >= after.first()) {
            let prefix = row_key(object, &[tag]);
            let from = match after.first() == Some(&tag) {
                true => Excluded(row_key(object, &after).into()),
                false => Included(prefix[..].into()),
            };
            let mut rows = Cursor::new(Table::Parts, from, prefix_end(&prefix), Order::Ascending);
            while let Some((row, value)) = rows.next(&mut context.buffer)? {
                let name = [&[tag], &row[prefix.len()..]].concat();
                Record::Row(&name, Some(&value)).encode(&mut self.records);
                if self.is_full(context) {
                    return Ok(Some(name));
                }
            }
        }
        Ok(None)
    }
}

fn stored(context: &mut Context, (db, key): (u8, &[u8])) -> Result<Option<Value>> {
    context.db = db;
    Ok(context.stored(key)?.map(|stored| stored.value))
}
