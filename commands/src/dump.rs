//! `DUMP` and `RESTORE`.

mod stream;

use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::REPLACES;
use crate::layout::{Kind, Value};
use crate::nested;
use crate::notify::Class;
use crate::rdb::{Output, Payload, Record, kind};
use crate::reply::Reply;
use crate::spec::Spec;
use std::io;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("generic", "dump", 2, "readonly", dump)
        .with(&[Fact::OnRegister])
        .doc("2.6.0", "key", "Returns a key's value in Redis's serialization format.")
        .differing(
            "The payload is not compressed. Restoring it needs Redis 5, for a stream 7.2, and for \
             a hash with expiring fields 7.4.",
        ),
    Spec::new("generic", "restore", -4, "write denyoom", restore)
        .with(&[Fact::OnRegister, Fact::TakesPayload])
        .key_flags(REPLACES)
        .doc(
            "2.6.0",
            "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
            "Creates a key from a payload of DUMP.",
        )
        .differing("IDLETIME and FREQ have no effect. A ring restores only strings."),
];

const BAD_DATA: Error = Error::fixed("ERR Bad data format");

/// The RDB versions of Redis 5, 7.2 and 7.4.
const BASIC: u16 = 9;
const WITH_STREAMS: u16 = 11;
const WITH_EXPIRING_FIELDS: u16 = 12;

fn dump(context: &mut Context, words: &[&[u8]]) -> Result {
    let (key, mut out, mut version) = (words[1], Output::default(), BASIC);
    let Some(value) = context.find(key)? else { return Ok(Reply::Nil) };
    match value.kind {
        Kind::String => {
            out.raw(&[kind::STRING]);
            out.string(&context.string(key)?.unwrap_or_default());
        }
        Kind::List | Kind::Set => {
            let (kind, elements) = match value.kind {
                Kind::Set => (kind::SET, nested::strings(context, &[b"SMEMBERS", key])?),
                _ => (kind::LIST, nested::strings(context, &[b"LRANGE", key, b"0", b"-1"])?),
            };
            out.raw(&[kind]);
            out.length(elements.len() as u64);
            elements.iter().for_each(|element| out.string(element));
        }
        Kind::SortedSet => {
            let members = nested::scored(context, &[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"])?;
            out.raw(&[kind::SORTED_SET]);
            out.length(members.len() as u64);
            for (member, score) in members {
                out.string(&member);
                out.raw(&score.to_le_bytes());
            }
        }
        Kind::Hash => match dump_hash(context, key, &mut out)? {
            Some(needed) => version = needed,
            None => return Ok(Reply::Nil),
        },
        Kind::Stream => {
            let info = nested::call(context, &[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"])?;
            stream::write(&info, &mut out).ok_or(Error::CORRUPT)?;
            version = WITH_STREAMS;
        }
    }
    Ok(Reply::bulk(out.finish(version)))
}

/// Writes a hash and returns the version that it needs, unless all its fields have expired.
fn dump_hash(context: &mut Context, key: &[u8], out: &mut Output) -> Result<Option<u16>> {
    let all = nested::strings(context, &[b"HGETALL", key])?;
    let (pairs @ [_, ..], _) = all.as_chunks() else { return Ok(None) };
    let count = pairs.len().to_string();
    let mut ask = vec![b"HPEXPIRETIME", key, b"FIELDS", count.as_bytes()];
    ask.extend(pairs.iter().map(|[field, _]| &**field));
    let deadline = |reply| if let Reply::Integer(ms @ 0..) = reply { Some(ms) } else { None };
    let deadlines =
        Vec::from_iter(nested::items(nested::call(context, &ask)?)?.into_iter().map(deadline));
    let earliest = deadlines.iter().flatten().min();
    match earliest {
        None => out.raw(&[kind::HASH]),
        Some(ms) => out.raw(&[&[kind::EXPIRING_HASH], &ms.to_le_bytes()[..]].concat()),
    }
    out.length(pairs.len() as u64);
    for (pair, deadline) in pairs.iter().zip(&deadlines) {
        if let Some(earliest) = earliest {
            out.length(deadline.map_or(0, |ms| ms.abs_diff(*earliest) + 1));
        }
        pair.iter().for_each(|word| out.string(word));
    }
    Ok(Some(if earliest.is_some() { WITH_EXPIRING_FIELDS } else { BASIC }))
}

/// Returns whether the options have `REPLACE`, and whether they have `ABSTTL`.
fn options(mut words: &[&[u8]]) -> Result<(bool, bool)> {
    let (mut replaces, mut is_absolute, mut has_idle, mut has_frequency) = Default::default();
    while let [word, rest @ ..] = words {
        words = rest;
        match (rest, has_idle, has_frequency) {
            _ if is(word, "replace") => replaces = true,
            _ if is(word, "absttl") => is_absolute = true,
            ([seconds, rest @ ..], _, false) if is(word, "idletime") => match integer(seconds)? {
                0.. => (has_idle, words) = (true, rest),
                _ => return Err(Error::fixed("ERR Invalid IDLETIME value, must be >= 0")),
            },
            ([number, rest @ ..], false, _) if is(word, "freq") => match integer(number)? {
                0..=255 => (has_frequency, words) = (true, rest),
                _ => return Err(Error::fixed("ERR Invalid FREQ value, must be >= 0 and <= 255")),
            },
            _ => return Err(Error::SYNTAX),
        }
    }
    Ok((replaces, is_absolute))
}

fn restore(context: &mut Context, words: &[&[u8]]) -> Result {
    let (key, (replaces, is_absolute)) = (words[1], options(&words[4..])?);
    if !replaces && context.find(key)?.is_some() {
        return Err(Error::fixed("BUSYKEY Target key name already exists."));
    }
    let deadline = match integer(words[2])? {
        ..0 => return Err(Error::fixed("ERR Invalid TTL value, must be >= 0")),
        0 => None,
        ms if is_absolute => Some(ms),
        ms => Some(ms.saturating_add(context.now()?)),
    };
    context.spend(words[3].len() / 64)?;
    let payload = Payload::check(words[3]);
    let payload = payload.ok_or(Error::fixed("ERR DUMP payload version or checksum are wrong"))?;
    let existed = context.delete(key)?;
    let mark = context.buffer.mark();
    rebuild(context, key, payload)?;
    let is_due = context.is_due(key, deadline)?;
    let Some(value) = context.find(key)?.filter(|_| !is_due) else {
        context.buffer.undo(mark);
        if existed {
            context.notify(Class::Generic, "del", key)?;
        }
        return Ok(Reply::OK);
    };
    if deadline.is_some() {
        context.replace(key, Some(&value), &Value { deadline, ..value.clone() })?;
    }
    context.notify(Class::New, "new", key)?;
    context.notify(Class::Generic, "restore", key).map(|()| Reply::OK)
}

/// Runs the commands of a payload, for a key that does not exist.
fn rebuild(context: &mut Context, key: &[u8], payload: Payload) -> Result<()> {
    let (limits, mut outcome) = (context.limits(), Err(BAD_DATA));
    let read = payload.read(key, &limits, &mut |record| {
        outcome = match record {
            Record::Command([b"DEL", _]) if context.register.is_some() => Err(Error::fixed(
                "ERR a ring holds only strings: a collection needs a chain, see docs/commands.md",
            )),
            Record::Command([b"DEL", _]) | Record::Incomplete(..) => return Ok(()),
            Record::Command(words) => run(context, words),
            Record::TooLong(_) => context.check_value(limits.value_bytes + 1),
            _ => Err(Error::fixed("ERR the payload has a module's type, and there are no modules")),
        };
        if outcome.is_ok() { Ok(()) } else { Err(io::ErrorKind::Other.into()) }
    });
    outcome.and(read.map_err(|_| BAD_DATA))
}

fn run(context: &mut Context, words: &[&[u8]]) -> Result<()> {
    words.iter().try_for_each(|word| context.check_value(word.len()))?;
    // The nodes that one command has read are dropped with it.
    let held = context.buffer.held;
    nested::call(context, words)?;
    context.buffer.held = held;
    Ok(())
}
