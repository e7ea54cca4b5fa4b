//! Commands on the deadlines of a hash's fields. Their replies are those of Redis 8.

use super::{open, value};
use crate::args::{integer, is, parse_integer, shown};
use crate::context::{Context, Writer};
use crate::dictionary::{Dictionary, Entry, Id};
use crate::error::{Error, Result};
use crate::expiry::{Unit, has_passed, invalid_time};
use crate::key_use::{CHANGES, TAKES};
use crate::layout::{Kind, LATEST_FIELD_DEADLINE};
use crate::reply::Reply;
use crate::spec::{Handler, Spec};

const NO_FIELD: Reply = Reply::Integer(-2);
const NO_DEADLINE: Reply = Reply::Integer(-1);

const FIELDS: &str = "key FIELDS numfields field [field ...]";

const fn setter(name: &'static str, handler: Handler) -> Spec {
    Spec::new("hash", name, -6, "write fast", handler)
}

const fn getter(name: &'static str, summary: &'static str, handler: Handler) -> Spec {
    Spec::new("hash", name, -5, "readonly fast", handler).doc("7.4.0", FIELDS, summary)
}

pub(crate) static COMMANDS: &[Spec] = &[
    setter("hexpire", |context, words| hexpire(context, words, Unit::EX)).doc(
        "7.4.0",
        "key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
        "Makes fields expire after a number of seconds.",
    ),
    setter("hpexpire", |context, words| hexpire(context, words, Unit::PX)).doc(
        "7.4.0",
        "key milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
        "Makes fields expire after a number of milliseconds.",
    ),
    setter("hexpireat", |context, words| hexpire(context, words, Unit::EXAT)).doc(
        "7.4.0",
        "key unix-time-seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
        "Makes fields expire at a Unix time in seconds.",
    ),
    setter("hpexpireat", |context, words| hexpire(context, words, Unit::PXAT)).doc(
        "7.4.0",
        "key unix-time-milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
        "Makes fields expire at a Unix time in milliseconds.",
    ),
    getter("httl", "Returns the seconds that fields have left.", |c, words| {
        httl(c, words, Unit::EX)
    }),
    getter("hpttl", "Returns the milliseconds that fields have left.", |c, words| {
        httl(c, words, Unit::PX)
    }),
    getter("hexpiretime", "Returns deadlines of fields in Unix seconds.", |c, words| {
        httl(c, words, Unit::EXAT)
    }),
    getter("hpexpiretime", "Returns deadlines of fields in Unix milliseconds.", |c, words| {
        httl(c, words, Unit::PXAT)
    }),
    Spec::new("hash", "hpersist", -5, "write fast", hpersist).doc(
        "7.4.0",
        FIELDS,
        "Removes the deadlines of fields.",
    ),
    Spec::new("hash", "hgetdel", -5, "write fast", hgetdel).key_flags(TAKES).also_reads().doc(
        "8.0.0",
        FIELDS,
        "Removes fields, and returns their values.",
    ),
    Spec::new("hash", "hgetex", -5, "write fast", hgetex).key_flags(CHANGES).also_reads().doc(
        "8.0.0",
        "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|\
         PERSIST] FIELDS numfields field [field ...]",
        "Returns the values of fields, and changes their deadlines.",
    ),
    Spec::new("hash", "hsetex", -6, "write denyoom fast", hsetex).doc(
        "8.0.0",
        "key [FNX|FXX] [EX seconds|PX milliseconds|EXAT unix-time-seconds|\
         PXAT unix-time-milliseconds|KEEPTTL] FIELDS numfields field value [field value ...]",
        "Sets fields and their deadlines: always, or if none (FNX) or all (FXX) of them exist.",
    ),
];

/// What becomes of a field.
#[derive(Clone, Copy)]
enum Change {
    Delete,
    Expire(i64),
    Persist,
}

impl Change {
    fn at(context: &mut Context, deadline: i64) -> Result<Change> {
        Ok(if has_passed(context, deadline)? { Change::Delete } else { Change::Expire(deadline) })
    }

    fn event(self) -> &'static str {
        match self {
            Change::Delete => "hdel",
            Change::Expire(_) => "hexpire",
            Change::Persist => "hpersist",
        }
    }

    fn apply(self, context: &mut Context, hash: &mut Dictionary, entry: &Entry) -> Result<()> {
        match self {
            Change::Delete => hash.remove(context, entry),
            Change::Expire(at) => hash.set_deadline(context, entry, Some(at)),
            Change::Persist => hash.set_deadline(context, entry, None),
        }
    }
}

fn deadline(context: &Context, unit: Unit, word: &[u8], command: &[u8]) -> Result<i64> {
    context.require_auxiliary_rows()?;
    if integer(word)? < 0 {
        return Err(Error::fixed("ERR invalid expire time, must be >= 0"));
    }
    let at = unit.deadline(context, word, 0, command)?;
    let is_taken = at <= LATEST_FIELD_DEADLINE || matches!(context.writer, Writer::Import(_));
    if is_taken { Ok(at.min(LATEST_FIELD_DEADLINE)) } else { Err(invalid_time(command)) }
}

type Words<'a> = &'a [&'a [u8]];

/// Takes `FIELDS`, a number and so many groups of `width` words from among the options. Returns
/// the options and those groups.
fn split<'a>(words: Words<'a>, width: usize) -> Result<(Vec<&'a [u8]>, Words<'a>)> {
    let missing = "ERR Mandatory argument FIELDS is missing or not at the right position";
    let at = words.iter().position(|word| is(word, "FIELDS")).ok_or(Error::fixed(missing))?;
    let Some(count @ 1..) = words.get(at + 1).and_then(|word| parse_integer(word)) else {
        return Err(Error::fixed("ERR Number of fields must be a positive integer"));
    };
    let parts = words[at + 2..].split_at_checked((count as usize).saturating_mul(width));
    let (fields, after) = parts.ok_or(MISCOUNTED)?;
    Ok(([&words[..at], after].concat(), fields))
}

const MISCOUNTED: Error =
    Error::fixed("ERR The `numfields` parameter must match the number of arguments");

/// Finds the fields of a command that has no options.
fn only_fields<'a>(words: &'a [&'a [u8]]) -> Result<&'a [&'a [u8]]> {
    let (options, fields) = split(&words[2..], 1)?;
    if options.is_empty() { Ok(fields) } else { Err(MISCOUNTED) }
}

fn unknown(word: &[u8]) -> Error {
    Error::new(format!("ERR unknown argument: {}", shown(word)))
}

/// Gives a field's reply, and what becomes of the field. It gets the field's deadline.
type Decide<'a> =
    &'a dyn Fn(&mut Context, (&Dictionary, &Entry), Option<i64>) -> Result<(Reply, Option<Change>)>;

/// Replies an array with what `decide` says of each field, or `absent`.
fn each_field(
    context: &mut Context,
    key: &[u8],
    fields: &[&[u8]],
    absent: Reply,
    decide: Decide,
) -> Result {
    let (mut replies, mut event) = (vec![absent; fields.len()], None);
    let Some(mut hash) = open(context, key)? else { return Ok(Reply::Array(replies)) };
    for (field, reply) in fields.iter().zip(&mut replies) {
        let Some(entry) = hash.get(context, field)? else { continue };
        let old = hash.deadline(context, &entry)?;
        let change;
        (*reply, change) = decide(context, (&hash, &entry), old)?;
        if let Some(change) = change.filter(|it| old.is_some() || !matches!(it, Change::Persist)) {
            change.apply(context, &mut hash, &entry)?;
            event = Some(change.event());
        }
    }
    if let Some(event) = event {
        hash.save(context, event)?;
    }
    Ok(Reply::Array(replies))
}

fn hexpire(context: &mut Context, words: &[&[u8]], unit: Unit) -> Result {
    let at = deadline(context, unit, words[2], words[0])?;
    let (options, fields) = split(&words[3..], 1)?;
    let holds: fn(Option<i64>, i64) -> bool = match options.first() {
        None => |_, _| true,
        Some(word) if is(word, "NX") => |old, _| old.is_none(),
        Some(word) if is(word, "XX") => |old, _| old.is_some(),
        Some(word) if is(word, "GT") => |old, at| old.is_some_and(|old| at > old),
        Some(word) if is(word, "LT") => |old, at| old.is_none_or(|old| at < old),
        Some(word) => return Err(unknown(word)),
    };
    if options.len() > 1 {
        return Err(Error::fixed("ERR Multiple condition flags specified"));
    }
    let change = Change::at(context, at)?;
    each_field(context, words[1], fields, NO_FIELD, &|_, _, old| {
        Ok(match change {
            _ if !holds(old, at) => (Reply::Integer(0), None),
            Change::Delete => (Reply::Integer(2), Some(change)),
            _ => (Reply::Integer(1), Some(change)),
        })
    })
}

fn httl(context: &mut Context, words: &[&[u8]], unit: Unit) -> Result {
    each_field(context, words[1], only_fields(words)?, NO_FIELD, &|context, _, old| {
        let left = old.map(|at| unit.rounded_up(context, at)).transpose()?;
        Ok((left.map_or(NO_DEADLINE, Reply::Integer), None))
    })
}

fn hpersist(context: &mut Context, words: &[&[u8]]) -> Result {
    each_field(context, words[1], only_fields(words)?, NO_FIELD, &|_, _, old| {
        Ok((old.map_or(NO_DEADLINE, |_| Reply::Integer(1)), Some(Change::Persist)))
    })
}

/// Replies the values of fields, and changes them.
fn get(context: &mut Context, key: &[u8], fields: &[&[u8]], change: Option<Change>) -> Result {
    each_field(context, key, fields, Reply::Nil, &|context, (hash, entry), _| {
        Ok((value(context, hash, entry)?, change))
    })
}

fn hgetdel(context: &mut Context, words: &[&[u8]]) -> Result {
    get(context, words[1], only_fields(words)?, Some(Change::Delete))
}

/// Parses the options that give a deadline. `flag` is the command's alternative to those, and gives
/// `None`.
fn timed(
    context: &mut Context,
    command: &[u8],
    options: &[&[u8]],
    flag: &str,
) -> Result<Option<Change>> {
    let Some(first) = options.first() else { return Ok(None) };
    match (Unit::named(first), &options[1..]) {
        (None, _) if !is(first, flag) => Err(unknown(first)),
        (None, []) => Ok(None),
        (Some(_), []) => Err(Error::fixed("ERR missing expire time")),
        (Some(unit), [word]) => {
            Change::at(context, deadline(context, unit, word, command)?).map(Some)
        }
        _ => Err(Error::new(format!(
            "ERR Only one of EX, PX, EXAT, PXAT or {flag} arguments can be specified"
        ))),
    }
}

fn hgetex(context: &mut Context, words: &[&[u8]]) -> Result {
    let (options, fields) = split(&words[2..], 1)?;
    let change = timed(context, words[0], &options, "PERSIST")?;
    get(context, words[1], fields, change.or(options.first().map(|_| Change::Persist)))
}

fn hsetex(context: &mut Context, words: &[&[u8]]) -> Result {
    let (options, pairs) = split(&words[2..], 2)?;
    let (conditions, options): (Vec<_>, Vec<_>) =
        options.into_iter().partition(|word| is(word, "FNX") || is(word, "FXX"));
    if conditions.len() > 1 {
        return Err(Error::fixed("ERR Only one of FXX or FNX arguments can be specified"));
    }
    let change = timed(context, words[0], &options, "KEEPTTL")?;
    let mut hash = Dictionary::open_or_new(context, words[1], Kind::Hash)?;
    if let [condition] = conditions[..] {
        for field in pairs.iter().step_by(2) {
            if hash.get(context, field)?.is_some() != is(condition, "FXX") {
                return Ok(Reply::Integer(0));
            }
        }
    }
    let mut ids = Vec::new();
    for [field, value] in pairs.as_chunks().0 {
        let id = Id::of(context, field)?;
        let old = hash.find(context, &id)?;
        hash.put(context, (&id, old.as_ref()), field, value)?;
        if let Some(old) = old.filter(|_| options.is_empty()) {
            hash.set_deadline(context, &old, None)?;
        }
        ids.push(id);
    }
    hash.save(context, "hset")?;
    if let Some(change) = change {
        for id in &ids {
            if let Some(entry) = hash.find(context, id)? {
                change.apply(context, &mut hash, &entry)?;
            }
        }
        hash.save(context, change.event())?;
    }
    Ok(Reply::Integer(1))
}

#[cfg(test)]
mod tests;
