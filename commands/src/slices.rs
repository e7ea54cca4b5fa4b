//! Work on all keys, a bounded slice at a time: listing, flushing and sweeping.

pub(crate) mod by_name;

use crate::args::is;
use crate::buffer::{Cursor, prefix_end};
use crate::collection::kept_range;
use crate::context::Context;
use crate::dictionary::deadlines::expire_fields;
use crate::error::{Error, Result};
use crate::layout::{CHUNK, FIELD_DEADLINE, object_prefix};
use crate::layout::{DEADLINE, GARBAGE, Kind, MainRow, Object, Value, deadline_row, element_row};
use crate::limits::{DATABASES, ENTRY_TARGET_BYTES};
use crate::reply::Reply;
use crate::rows::{Bytes, Order, Table};
use crate::tree::delete_detached;
use by_name::{AFTER_STRING, ByName};
use std::ops::Bound;

/// The work after which a slice ends.
const SLICE_WORK: usize = 8_000;

/// The same for due keys, about a hundred of them: other clients' writes wait behind each slice.
const GENTLE_WORK: usize = SLICE_WORK / 8;

/// Keys that have been due for so many milliseconds show that gentle slices do not keep up.
const OVERDUE: i64 = 45_000;

/// How many elements of deleted collections a gentle slice takes at the most.
const GENTLE_ROWS: usize = 160;

/// More deleted collections than this show that such slices do not keep up.
const FEW: usize = 4;

/// Where a slice ends, in the buffer's counts.
struct Slice {
    work: usize,
    bytes: usize,
}

impl Slice {
    fn start(context: &mut Context, work: usize) -> Slice {
        let buffer = &mut context.buffer;
        buffer.lift_work_limit();
        Slice { work: buffer.work + work, bytes: buffer.bytes + ENTRY_TARGET_BYTES / 2 }
    }

    fn is_full(&self, context: &Context) -> bool {
        context.buffer.work >= self.work || context.buffer.bytes >= self.bytes
    }
}

/// A walk over the keys of one database or of all: first `Table::Strings`, then `Table::Keys`. A
/// position in it is the table's number and a row key.
pub(crate) struct KeyWalk {
    strings: Option<Cursor>,
    keys: Cursor,
}

/// A key that a [`KeyWalk`] found. It may be due.
pub(crate) struct Found {
    table: Table,
    row_key: Bytes,
    pub db: u8,
    pub key: Vec<u8>,
    pub value: Value,
}

impl Found {
    /// Decodes a row of `Table::Strings` or `Table::Keys`.
    pub fn decode(table: Table, row_key: Bytes, row: Bytes) -> Result<Found> {
        let (db, key, value) = if table == Table::Strings {
            (0, row_key.to_vec(), Value::string(row, None))
        } else {
            let row = MainRow::decode(&row)?;
            (row_key[0], row.key(&row_key).to_vec(), row.value())
        };
        Ok(Found { table, row_key, db, key, value })
    }

    /// Says whether a listing shows this key of the selected database. A due key is deleted first:
    /// if it were only left out, a renewal that is under way would bring it back.
    pub fn is_live(&self, context: &mut Context) -> Result<bool> {
        Ok(context.owns(self.db, &self.key)
            && (!context.is_due(&self.key, self.value.deadline)?
                || context.find(&self.key)?.is_some()))
    }

    fn position(&self) -> Vec<u8> {
        [&[self.table as u8], &*self.row_key].concat()
    }
}

impl KeyWalk {
    pub fn new(db: Option<u8>, after: Option<&[u8]>) -> KeyWalk {
        let prefix = db.as_slice();
        let (mut strings, mut keys) = (Some(Bound::Unbounded), Bound::Included(prefix.into()));
        match after {
            Some([0, key @ ..]) => strings = Some(Bound::Excluded(key.into())),
            Some([_, row @ ..]) if row >= prefix => {
                (strings, keys) = (None, Bound::Excluded(row.into()));
            }
            _ if db.is_none() => keys = Bound::Unbounded,
            _ => {}
        }
        let strings = (strings.filter(|_| db.is_none_or(|db| db == 0)))
            .map(|from| Cursor::new(Table::Strings, from, Bound::Unbounded, Order::Ascending));
        KeyWalk {
            strings,
            keys: Cursor::new(Table::Keys, keys, prefix_end(prefix), Order::Ascending),
        }
    }

    pub fn next(&mut self, context: &mut Context) -> Result<Option<Found>> {
        if let Some(strings) = &mut self.strings
            && let Some((row_key, body)) = strings.next(&mut context.buffer)?
        {
            return Found::decode(Table::Strings, row_key, body).map(Some);
        }
        let row = self.keys.next(&mut context.buffer)?;
        row.map(|(row_key, row)| Found::decode(Table::Keys, row_key, row)).transpose()
    }
}

/// Whether a key of this kind passes the `TYPE` option of `SCAN`.
pub(crate) fn has_type(kind: Kind, wanted: Option<&[u8]>) -> bool {
    wanted.is_none_or(|wanted| is(wanted, kind.name()))
}

/// The names of a page, and the position after it.
pub(crate) type Page = (Vec<Vec<u8>>, Option<Vec<u8>>);

/// The walk that a listing's position belongs to.
enum Listing {
    ByTable(KeyWalk),
    ByName(ByName),
}

impl Listing {
    fn next(&mut self, context: &mut Context) -> Result<Option<Found>> {
        match self {
            Listing::ByTable(walk) => walk.next(context),
            Listing::ByName(walk) => walk.next(context),
        }
    }

    fn position(&self, found: &Found) -> Vec<u8> {
        match self {
            Listing::ByTable(_) => found.position(),
            Listing::ByName(walk) => walk.position(found),
        }
    }
}

pub(crate) fn list(
    context: &mut Context,
    after: Option<&[u8]>,
    count: u32,
    kind: Option<&[u8]>,
) -> Result<Page> {
    let slice = Slice::start(context, SLICE_WORK);
    let mut walk = match after {
        Some(position @ [AFTER_STRING..=u8::MAX, ..]) => {
            Listing::ByName(ByName::resume(context, position)?)
        }
        _ => Listing::ByTable(KeyWalk::new(Some(context.db), after)),
    };
    let (mut names, mut seen, mut bytes) = (Vec::new(), 0, 0);
    while let Some(found) = walk.next(context)? {
        (seen, bytes) = (seen + 1, bytes + found.key.len());
        let is_full = seen >= count || bytes >= ENTRY_TARGET_BYTES || slice.is_full(context);
        let position = is_full.then(|| walk.position(&found));
        if has_type(found.value.kind, kind) && found.is_live(context)? {
            names.push(found.key);
        }
        if is_full {
            return Ok((names, walk.next(context)?.and(position)));
        }
    }
    Ok((names, None))
}

pub(crate) fn flush(context: &mut Context, db: Option<u8>, after: Option<&[u8]>) -> Result<Page> {
    let slice = Slice::start(context, SLICE_WORK);
    let mut walk = KeyWalk::new(db, after);
    while let Some(found) = walk.next(context)? {
        context.db = found.db;
        if context.owns(found.db, &found.key) {
            context.remove(&found.key, &found.value)?;
        }
        if slice.is_full(context) {
            return Ok((Vec::new(), Some(found.position())));
        }
    }
    Ok((Vec::new(), None))
}

/// Due keys and garbage each get a slice, so that neither waits for the other to end.
pub(crate) fn sweep(context: &mut Context) -> Result {
    let more_due = delete_due(context, DEADLINE)? | delete_due(context, FIELD_DEADLINE)?;
    let slice = Slice::start(context, SLICE_WORK / 2);
    let more_detached =
        !context.keeps_garbage() && delete_detached(context, &|context| slice.is_full(context))?;
    Ok(Reply::count(delete_garbage(context)? || more_due || more_detached))
}

/// Deletes due keys or fields, which the rows with this tag list. Says whether more may be due.
fn delete_due(context: &mut Context, tag: u8) -> Result<bool> {
    let Some(now @ 0..) = context.expiry_clock()? else { return Ok(false) };
    let mut slice = Slice::start(context, GENTLE_WORK);
    let full = Slice::start(context, SLICE_WORK);
    let overdue = deadline_row(tag, (now - OVERDUE).max(0), &[]);
    let (from, to) = (Bytes::from([tag]), Bytes::from(deadline_row(tag, now, &[])));
    let mut due =
        Cursor::new(Table::Parts, Bound::Included(from), Bound::Excluded(to), Order::Ascending);
    // Keys of another chain stay, so the next slice would pass the same ones.
    let mut has_only_foreign = None;
    while let Some((entry, _)) = due.next(&mut context.buffer)? {
        if *entry < *overdue {
            slice.work = full.work;
        }
        if slice.is_full(context) {
            return Ok(has_only_foreign != Some(true));
        }
        let row_key = entry.get(9..).ok_or(Error::CORRUPT)?;
        let row = context.buffer.get(Table::Keys, row_key)?.ok_or(Error::CORRUPT)?;
        let row = MainRow::decode(&row.value)?;
        let (key, value) = (row.key(row_key), &row.value());
        context.db = row_key[0];
        if !context.owns(context.db, key) {
            has_only_foreign.get_or_insert(true);
            continue;
        }
        has_only_foreign = Some(false);
        if context.is_due(key, value.deadline)? {
            context.expire(key, value)?;
        } else if context.is_due(key, value.field_deadline)? {
            expire_fields(context, (key, value), &|context| slice.is_full(context))?;
            if slice.is_full(context) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Whether space is short, or garbage may be made faster than small slices delete it. That of a
/// deleted collection cannot grow, but a trimmed one may be trimmed again.
fn is_garbage_urgent(context: &mut Context) -> Result<bool> {
    let mut garbage = Cursor::prefixed(Table::Parts, &[GARBAGE]);
    for _ in 0..=FEW {
        let Some((marker, kept)) = garbage.next(&mut context.buffer)? else {
            return Ok(context.header.out_of_space().is_some());
        };
        if marker.len() > 1 + size_of::<Object>() || !kept.is_empty() {
            break;
        }
    }
    Ok(true)
}

/// Says whether more garbage may be left.
fn delete_garbage(context: &mut Context) -> Result<bool> {
    context.buffer.lift_work_limit();
    let mut rows = if is_garbage_urgent(context)? { usize::MAX } else { GENTLE_ROWS };
    let slice = Slice::start(context, SLICE_WORK / 2);
    let (mut garbage, bytes) = (Cursor::prefixed(Table::Parts, &[GARBAGE]), context.buffer.bytes);
    while let Some((marker, kept)) = garbage.next(&mut context.buffer)? {
        let (object, prefix) = marker[1..].split_first_chunk().ok_or(Error::CORRUPT)?;
        if context.keeps_garbage() && !(prefix.is_empty() && kept.is_empty()) {
            if slice.is_full(context) {
                return Ok(context.buffer.bytes > bytes);
            }
            continue;
        }
        for mut elements in dead_elements(object, prefix, &kept)? {
            while let Some((row_key, value)) = elements.next(&mut context.buffer)? {
                context.buffer.write(Table::Parts, &row_key, None)?;
                rows -= 1;
                // Reading a page of large rows fills a slice, and deleting them adds little.
                let is_paid = value.len() > 4096 && elements.has_read_ahead();
                if rows == 0 || (slice.is_full(context) && !is_paid) {
                    return Ok(true);
                }
            }
        }
        context.buffer.write(Table::Parts, &marker, None)?;
        if slice.is_full(context) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The rows that a garbage row with this prefix and the value `kept` gives up.
fn dead_elements(object: &Object, prefix: &[u8], kept: &[u8]) -> Result<Vec<Cursor>> {
    let row = |suffix: &[u8]| Bytes::from(element_row(object, suffix));
    if kept.is_empty() {
        let chunks = prefix.is_empty().then(|| object_prefix(CHUNK, object));
        let starts = [element_row(object, prefix)].into_iter().chain(chunks);
        return Ok(starts.map(|start| Cursor::prefixed(Table::Parts, &start)).collect());
    }
    let (from, to) = kept_range(kept)?;
    let range = |from, to| Cursor::new(Table::Parts, Bound::Included(from), to, Order::Ascending);
    Ok(vec![range(row(&[]), Bound::Excluded(row(from))), range(row(to), prefix_end(&row(&[])))])
}

/// The lines of `INFO keyspace`.
pub(crate) fn keyspace(context: &mut Context) -> Result {
    let mut lines = String::new();
    for db in 0..DATABASES {
        let (keys, expires) = (context.size(db)?, context.counts(db)?.1);
        let expires = expires.saturating_sub(context.foreign_keys(db)?[1]);
        if keys > 0 {
            lines += &format!("db{db}:keys={keys},expires={expires},avg_ttl=0\r\n");
        }
    }
    Ok(Reply::text(lines))
}
