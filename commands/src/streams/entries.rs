//! Commands that add, list and delete entries.

use super::id::{Id, NewId};
use super::stream::Stream;
use super::trim::Options;
use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Order::{self, Ascending, Descending};

pub(super) fn xadd(context: &mut Context, words: &[&[u8]]) -> Result {
    let options = Options::parse(&words[2..], true)?;
    let entry = options.entry.filter(|(_, fields)| !fields.is_empty() && fields.len() % 2 == 0);
    let (id, fields) = entry.ok_or_else(|| Error::arity("xadd"))?;
    if id == NewId::Exactly(Id::ZERO) {
        return Err(Error::fixed("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let mut stream = match Stream::open(context, words[1])? {
        Some(stream) => stream,
        None if options.no_mkstream => return Ok(Reply::Nil),
        None => Stream::new(context, words[1])?,
    };
    let now = if id == NewId::Any { super::now(context)? } else { 0 };
    let id = id.after(stream.last, now as u64)?;
    stream.append(context, id, fields)?;
    let trimmed = options.trim(context, &mut stream)?;
    stream.save(context)?;
    stream.notify(context, "xadd")?;
    if trimmed > 0 {
        stream.notify(context, "xtrim")?;
    }
    Ok(id.reply())
}

pub(super) fn xtrim(context: &mut Context, words: &[&[u8]]) -> Result {
    let options = Options::parse(&words[2..], false)?;
    let Some(mut stream) = Stream::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let trimmed = options.trim(context, &mut stream)?;
    if trimmed > 0 {
        stream.save(context)?;
        stream.notify(context, "xtrim")?;
    }
    Ok(Reply::count(trimmed))
}

pub(super) fn xdel(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(mut stream) = Stream::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let ids = words[2..].iter().map(|word| Id::parse(word)).collect::<Result<Vec<_>>>()?;
    let before = stream.len();
    for id in &ids {
        if let Some(entry) = stream.entry(context, *id)? {
            stream.delete(context, &entry)?;
            stream.max_deleted = stream.max_deleted.max(*id);
        }
    }
    if stream.len() < before {
        if ids.contains(&stream.first) {
            stream.find_first(context)?;
        }
        stream.save(context)?;
        stream.notify(context, "xdel")?;
    }
    Ok(Reply::count(before - stream.len()))
}

pub(super) fn xlen(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(Stream::open(context, words[1])?.map_or(0, |stream| stream.len())))
}

/// `XRANGE` and `XREVRANGE`.
pub(super) fn xrange(context: &mut Context, words: &[&[u8]], order: Order) -> Result {
    let (start, end) = match order {
        Ascending => (words[2], words[3]),
        Descending => (words[3], words[2]),
    };
    let (range, mut count) = ((Id::parse_start(start)?, Id::parse_end(end)?), u64::MAX);
    for option in words[4..].chunks(2) {
        match option {
            [name, value] if is(name, "count") => count = integer(value)?.max(0) as u64,
            _ => return Err(Error::SYNTAX),
        }
    }
    match Stream::open(context, words[1])? {
        None => Ok(Reply::Array(Vec::new())),
        Some(_) if count == 0 => Ok(Reply::NilArray),
        Some(stream) => stream.range(context, range, order, count),
    }
}

fn too_small(what: &str, than: &str) -> Error {
    Error::new(format!("ERR The {what} specified in XSETID is smaller than {than}"))
}

pub(super) fn xsetid(context: &mut Context, words: &[&[u8]]) -> Result {
    let (id, mut added, mut max_deleted) = (Id::parse(words[2])?, None, Id::ZERO);
    for option in words[3..].chunks(2) {
        match option {
            [name, value] if is(name, "entriesadded") => {
                let number = u64::try_from(integer(value)?);
                added =
                    Some(number.map_err(|_| Error::fixed("ERR entries_added must be positive"))?);
            }
            [name, value] if is(name, "maxdeletedid") => max_deleted = Id::parse(value)?,
            _ => return Err(Error::SYNTAX),
        }
        if id < max_deleted {
            return Err(too_small("ID", "the provided max_deleted_entry_id"));
        }
    }
    let mut stream = Stream::open(context, words[1])?.ok_or(Error::NO_SUCH_KEY)?;
    if id < stream.max_deleted {
        return Err(too_small("ID", "current max_deleted_entry_id"));
    }
    if stream.top(context)?.is_some_and(|top| id < top) {
        return Err(too_small("ID", "the target stream top item"));
    }
    if added.is_some_and(|added| added < stream.len()) {
        return Err(too_small("entries_added", "the target stream length"));
    }
    (stream.last, stream.added) = (id, added.unwrap_or(stream.added));
    if max_deleted != Id::ZERO {
        stream.max_deleted = max_deleted;
    }
    stream.save(context)?;
    stream.notify(context, "xsetid")?;
    Ok(Reply::OK)
}
