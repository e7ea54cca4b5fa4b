//! Turns rows back into ordinary commands. Collections are read with ordinary commands too, where
//! those have pages, so this module knows no type's rows.

use crate::args::parse_integer;
use crate::context::Context;
use crate::error::Error;
use crate::functions::Library;
use crate::layout::{Kind, PLAIN_KEY_BYTES};
use crate::level::Level;
use crate::limits::Limits;
use crate::move_state::{Ownership, Role};
use crate::reply::{self, Reply, format_double};
use crate::rows::{Bytes, Rows, Table};
use crate::run::Header;
use crate::slices::{Found, KeyWalk};
use crate::streams::each_consumer;
use crate::table::dispatch;
use std::io;

/// The most elements that one command reads.
const PAGE: usize = 256;

/// A command takes no further element once it has this many bytes.
const COMMAND_BYTES: usize = 256 << 10;

/// A time after every delivery of a stream's entry.
const LATE: i64 = 1 << 52;

type Emit<'a> = &'a mut dyn FnMut(u8, &[u8], &[&[u8]]) -> io::Result<()>;

/// Calls `emit` with a database, a key and the words of a command, for each command that recreates
/// the keys of `rows` in an empty store or an empty Redis. A key's commands are consecutive, and
/// the last is `PEXPIREAT` if it has a deadline. Keys that are due are included. Libraries of
/// functions come first, each as one `FUNCTION LOAD` with an empty key.
///
/// One command is unknown to Redis: `XGROUP RESTORE`, for a pending entry of a consumer group whose
/// message has been deleted from the stream.
///
/// # Errors
/// The first error of `emit`, or `InvalidData` for a row that cannot be decoded.
pub fn recreate(
    rows: &dyn Rows,
    mut emit: impl FnMut(u8, &[u8], &[&[u8]]) -> io::Result<()>,
) -> io::Result<()> {
    unbounded(rows, None, |context| {
        context.load_ownership();
        // Until the target has taken the keys of a sealed move, no chain owns them.
        if let Some(Ownership { role: Role::Sealed(_, before), map, .. }) =
            context.ownership.as_deref_mut()
        {
            map.clone_from(before);
        }
        // The functions of a chain without keys are not kept up to date.
        let is_active =
            context.ownership.as_ref().is_none_or(|it| it.map.active().contains(&it.chain));
        for library in Library::all(context).map_err(invalid)?.iter().filter(|_| is_active) {
            emit(0, b"", &[b"FUNCTION", b"LOAD", b"REPLACE", library.code()])?;
        }
        let mut walk = KeyWalk::new(None, None);
        while let Some(found) = walk.next(context).map_err(invalid)? {
            if context.owns(found.db, &found.key) {
                Key { rows, found: &found, emit: &mut emit, page: PAGE }.recreate()?;
            }
        }
        Ok(())
    })
}

/// Lists the keys of [`Table::Keys`], if all are strings that are there only because of their
/// length. Format 5 keeps such strings in [`Table::Strings`].
pub fn long_strings(rows: &dyn Rows) -> Option<Vec<Vec<u8>>> {
    unbounded(rows, None, |context| {
        let (mut walk, mut keys) = (KeyWalk::new(None, Some(&[Table::Keys as u8])), Vec::new());
        while let Some(Found { db, key, value, .. }) = walk.next(context).ok()? {
            let is_plain = db == 0 && key.len() <= PLAIN_KEY_BYTES && value.deadline.is_none();
            keys.push((is_plain && value.is_long_string()).then_some(key)?);
        }
        Some(keys)
    })
}

/// Reads a string of database 0.
pub fn read_string(rows: &dyn Rows, key: &[u8]) -> Option<Bytes> {
    unbounded(rows, None, |context| context.string(key).ok()?)
}

fn invalid(what: impl std::fmt::Debug) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("a stored key cannot be read: {what:?}"))
}

fn items(reply: &Reply) -> io::Result<&[Reply]> {
    reply::items(reply).ok_or_else(|| invalid(reply))
}

fn tuple<const N: usize>(reply: &Reply) -> io::Result<&[Reply; N]> {
    items(reply)?.try_into().map_err(|_| invalid(reply))
}

fn word(reply: &Reply) -> io::Result<Bytes> {
    match reply {
        Reply::Bulk(bytes) => Ok(bytes.clone()),
        Reply::Integer(number) => Ok(number.to_string().as_bytes().into()),
        Reply::Double(number) => Ok(format_double(*number).as_bytes().into()),
        other => Err(invalid(other)),
    }
}

fn words(reply: &Reply) -> io::Result<Vec<Bytes>> {
    items(reply)?.iter().map(word).collect()
}

fn field<'a>(reply: &'a Reply, name: &str) -> io::Result<&'a Reply> {
    reply::field(reply, name).ok_or_else(|| invalid(reply))
}

/// Returns the last moment at which neither a key nor any of its fields is due.
fn last_moment(found: &Found) -> i64 {
    found.value.deadline.into_iter().chain(found.value.field_deadline).min().unwrap_or(LATE)
}

/// Runs `action` at a time, with no limit on its work or on the length of a word.
fn unbounded<T>(rows: &dyn Rows, now: Option<i64>, action: impl FnOnce(&mut Context) -> T) -> T {
    let limits = Limits { value_bytes: usize::MAX, ..Limits::FIXED };
    let header = Header { now, ..Header::at(Level::NEWEST, limits) };
    let mut context = Context::new(rows, None, &header, &[]);
    context.buffer.lift_work_limit();
    action(&mut context)
}

/// Runs `action` in a key's database.
fn reading<T>(rows: &dyn Rows, found: &Found, action: impl FnOnce(&mut Context) -> T) -> T {
    unbounded(rows, Some(last_moment(found)), |context| {
        // A script gets the elements of a reply one by one.
        (context.db, context.in_script) = (found.db, true);
        action(context)
    })
}

/// The key that is being recreated.
struct Key<'a> {
    rows: &'a dyn Rows,
    found: &'a Found,
    emit: Emit<'a>,
    /// How many elements to read at a time.
    page: usize,
}

impl Key<'_> {
    fn recreate(&mut self) -> io::Result<()> {
        let Found { key, value, .. } = self.found;
        match value.kind {
            Kind::String => {
                let bytes = reading(self.rows, self.found, |context| context.bytes_of(value));
                self.emit(&[b"SET", key, &bytes.map_err(invalid)?])?;
            }
            Kind::List => self.list()?,
            Kind::Hash => self.scanned(b"HSCAN", b"HSET", 2)?,
            Kind::Set => self.scanned(b"SSCAN", b"SADD", 1)?,
            Kind::SortedSet => self.scanned(b"ZSCAN", b"ZADD", 2)?,
            Kind::Stream => self.stream()?,
        }
        match value.deadline {
            Some(at) => self.emit(&[b"PEXPIREAT", key, at.to_string().as_bytes()]),
            None => Ok(()),
        }
    }

    fn emit(&mut self, words: &[&[u8]]) -> io::Result<()> {
        (self.emit)(self.found.db, &self.found.key, words)
    }

    fn read(&self, words: &[&[u8]]) -> io::Result<Reply> {
        reading(self.rows, self.found, |context| dispatch(context, words)).map_err(invalid)
    }

    /// Reads with one more word, which is `base` plus a number of elements that fits the bounds.
    fn read_page(&mut self, words: &[&[u8]], base: i64) -> io::Result<Reply> {
        loop {
            let last = (base + self.page as i64).to_string();
            let page = reading(self.rows, self.found, |context| {
                // A single element is read whatever its size.
                if self.page > 1 {
                    context.buffer.start_item();
                    context.buffer.raise_held_limit(usize::MAX);
                }
                dispatch(context, &[words, &[last.as_bytes()]].concat())
            });
            match page {
                Err(Error::TooLarge) if self.page > 1 => self.page /= 2,
                result => {
                    self.page = PAGE.min(self.page + 1);
                    return result.map_err(invalid);
                }
            }
        }
    }

    /// Emits commands that add elements, each of which is `width` words.
    fn add(&mut self, name: &[u8], elements: &[Bytes], width: usize) -> io::Result<()> {
        let (mut command, mut bytes) = (vec![name, &self.found.key], 0);
        let mut elements = elements.chunks(width).peekable();
        while let Some(element) = elements.next() {
            command.extend(element.iter().map(|word| &**word));
            bytes += element.iter().map(|word| word.len()).sum::<usize>();
            if bytes >= COMMAND_BYTES || elements.peek().is_none() {
                self.emit(&command)?;
                command.truncate(2);
                bytes = 0;
            }
        }
        Ok(())
    }

    fn list(&mut self) -> io::Result<()> {
        let (key, mut start) = (&self.found.key, 0);
        loop {
            let page =
                self.read_page(&[b"LRANGE", key, start.to_string().as_bytes()], start - 1)?;
            let elements = words(&page)?;
            if elements.is_empty() {
                return Ok(());
            }
            start += elements.len() as i64;
            self.add(b"RPUSH", &elements, 1)?;
        }
    }

    fn scanned(&mut self, scan: &[u8], add: &[u8], width: usize) -> io::Result<()> {
        let (key, mut cursor) = (&self.found.key, Bytes::from(*b"0"));
        loop {
            let page = self.read_page(&[scan, key, &cursor, b"COUNT"], 0)?;
            let [next, elements] = tuple(&page)?;
            let mut elements = words(elements)?;
            if add == b"ZADD" {
                elements.chunks_mut(2).for_each(<[_]>::reverse);
            }
            self.add(add, &elements, width)?;
            if self.found.value.field_deadline.is_some() {
                self.field_deadlines(&elements)?;
            }
            cursor = word(next)?;
            if *cursor == *b"0" {
                return Ok(());
            }
        }
    }

    /// Emits the deadlines of fields, each of which is followed by its value in `pairs`.
    fn field_deadlines(&mut self, pairs: &[Bytes]) -> io::Result<()> {
        let key = &self.found.key;
        for field in pairs.iter().step_by(2) {
            let reply = self.read(&[b"HPEXPIRETIME", key, b"FIELDS", b"1", field])?;
            if let [at @ Reply::Integer(0..)] = tuple(&reply)? {
                self.emit(&[b"HPEXPIREAT", key, &word(at)?, b"FIELDS", b"1", field])?;
            }
        }
        Ok(())
    }

    fn stream(&mut self) -> io::Result<()> {
        let (key, mut start) = (&self.found.key, b"-".to_vec());
        let info = self.read(&[b"XINFO", b"STREAM", key])?;
        let get = |name| word(field(&info, name)?);
        let length = parse_integer(&get("length")?).unwrap_or(0);
        if length == 0 {
            // Creating a group is the only way to make a stream without adding an entry.
            self.emit(&[b"XGROUP", b"CREATE", key, b"", b"0", b"MKSTREAM"])?;
            self.emit(&[b"XGROUP", b"DESTROY", key, b""])?;
        }
        let mut left = length;
        while left > 0 {
            let page = self.read_page(&[b"XRANGE", key, &start, b"+", b"COUNT"], 0)?;
            items(&page)?.first().ok_or_else(|| invalid("a stream is shorter than it says"))?;
            for entry in items(&page)? {
                let [id, fields] = tuple(entry)?;
                let (id, fields) = (word(id)?, words(fields)?);
                let mut command = vec![&b"XADD"[..], key, &id];
                command.extend(fields.iter().map(|word| &**word));
                self.emit(&command)?;
                (start, left) = ([b"(", &*id].concat(), left - 1);
            }
        }
        let (last, added) = (get("last-generated-id")?, get("entries-added")?);
        let deleted = get("max-deleted-entry-id")?;
        self.emit(&[b"XSETID", key, &last, b"ENTRIESADDED", &added, b"MAXDELETEDID", &deleted])?;
        items(&self.read(&[b"XINFO", b"GROUPS", key])?)?.iter().try_for_each(|it| self.group(it))
    }

    fn group(&mut self, info: &Reply) -> io::Result<()> {
        let (key, name) = (&self.found.key, word(field(info, "name")?)?);
        let last = word(field(info, "last-delivered-id")?)?;
        let read = word(field(info, "entries-read")?).unwrap_or_else(|_| Bytes::from(*b"-1"));
        self.emit(&[b"XGROUP", b"CREATE", key, &name, &last, b"ENTRIESREAD", &read])?;
        let mut emitted = Ok(());
        let read = reading(self.rows, self.found, |context| {
            each_consumer(context, key, &name, |consumer| {
                emitted = self.emit(&[b"XGROUP", b"CREATECONSUMER", key, &name, consumer]);
                emitted.is_ok()
            })
        });
        emitted.and(read.map_err(invalid))?;
        let (mut start, mut left) = (b"-".to_vec(), field(info, "pending")?.clone());
        while let Reply::Integer(count @ 1..) = &mut left {
            let page = self.read_page(&[b"XPENDING", key, &name, &start, b"+"], 0)?;
            items(&page)?
                .first()
                .ok_or_else(|| invalid("a group has fewer entries than it says"))?;
            for pending in items(&page)? {
                let [id, consumer, Reply::Integer(idle), deliveries] = tuple(pending)? else {
                    return Err(invalid(pending));
                };
                let (id, consumer, deliveries) = (word(id)?, word(consumer)?, word(deliveries)?);
                let time = (last_moment(self.found) - idle).to_string();
                let time = time.as_bytes();
                if items(&self.read(&[b"XRANGE", key, &id, &id])?)?.is_empty() {
                    let restore = [&b"XGROUP"[..], b"RESTORE", key, &name, &consumer, time, time];
                    self.emit(&[&restore[..], &[&id, time, &deliveries]].concat())?;
                } else {
                    let claim = [&b"XCLAIM"[..], key, &name, &consumer, b"0", &id];
                    let how = [b"TIME", time, b"RETRYCOUNT", &deliveries, b"FORCE", b"JUSTID"];
                    self.emit(&[claim, how].concat())?;
                }
                (start, *count) = ([b"(", &*id].concat(), *count - 1);
            }
        }
        Ok(())
    }
}
