//! Reads a value of any type as commands.

use super::commands::{Commands, Record};
use super::input::{Input, damaged};
use super::packed::Encoding::{self, Intset, Listpack, Ziplist, Zipmap};
use super::packed::Packed;
use super::stream;
use crate::args::parse_float;
use crate::layout::LATEST_FIELD_DEADLINE;
use crate::reply::format_double;
use std::io;

/// The numbers that stand for a type in one encoding.
pub(crate) mod kind {
    pub const STRING: u8 = 0;
    pub const LIST: u8 = 1;
    pub const SET: u8 = 2;
    pub const SORTED_SET_TEXT: u8 = 3;
    pub const HASH: u8 = 4;
    pub const SORTED_SET: u8 = 5;
    pub const MODULE: u8 = 7;
    pub const HASH_ZIPMAP: u8 = 9;
    pub const LIST_ZIPLIST: u8 = 10;
    pub const SET_INTSET: u8 = 11;
    pub const SORTED_SET_ZIPLIST: u8 = 12;
    pub const HASH_ZIPLIST: u8 = 13;
    pub const LIST_ZIPLISTS: u8 = 14;
    pub const HASH_LISTPACK: u8 = 16;
    pub const SORTED_SET_LISTPACK: u8 = 17;
    pub const LIST_LISTPACKS: u8 = 18;
    pub const SET_LISTPACK: u8 = 20;
    pub const VALKEY_EXPIRING_HASH: u8 = 22;
    /// These two are of the release candidates of Redis 7.4.
    pub const EARLY_EXPIRING_HASH: u8 = 22;
    pub const EARLY_EXPIRING_HASH_LISTPACK: u8 = 23;
    pub const EXPIRING_HASH: u8 = 24;
    pub const EXPIRING_HASH_LISTPACK: u8 = 25;
    /// The five versions of a stream.
    pub const STREAMS: [u8; 5] = [15, 19, 21, 26, 27];
    pub const HIGHEST: u8 = STREAMS[STREAMS.len() - 1];
}

/// The type of a packed collection.
#[derive(Clone, Copy)]
enum Type {
    List,
    Set,
    SortedSet,
    Hash,
    ExpiringHash,
}

/// Reads the value that follows the number of its kind. Valkey 9 has numbers of its own.
pub(super) fn read(
    input: &mut Input,
    (kind, is_valkey): (u8, bool),
    out: &mut Commands,
) -> io::Result<()> {
    let (key, deadline) = (out.key, out.deadline.take());
    match (kind, deadline.as_deref().map(str::as_bytes)) {
        (kind::MODULE, _) => return (out.take)(Record::ModuleKey(key, &skip_module(input)?)),
        (kind::STRING, deadline) => match (input.string()?, deadline) {
            _ if input.is_too_long => out.send(&[b"DEL", key])?,
            (value, None) => out.send(&[b"SET", key, &value])?,
            (value, Some(at)) => out.send(&[b"SET", key, &value, b"PXAT", at])?,
        },
        (_, deadline) => {
            out.send(&[b"DEL", key])?;
            collection(input, (kind, is_valkey), out)?;
            out.flush()?;
            deadline.map_or(Ok(()), |at| out.send(&[b"PEXPIREAT", key, at]))?;
        }
    }
    if input.is_too_long { (out.take)(Record::TooLong(key)) } else { Ok(()) }
}

pub(super) fn unknown(kind: u8) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, format!("RDB type {kind}"))
}

fn collection(input: &mut Input, kind: (u8, bool), out: &mut Commands) -> io::Result<()> {
    let ((kind, is_valkey), key) = (kind, out.key);
    match kind {
        kind::VALKEY_EXPIRING_HASH if is_valkey => each(input, &mut |input| {
            add_field(out, &input.string()?, &input.string()?, input.time()?)
        }),
        23.. if is_valkey => Err(unknown(kind)),
        kind::LIST => each(input, &mut |input| out.add(&[b"RPUSH", key], &[&input.string()?])),
        kind::SET => each(input, &mut |input| out.add(&[b"SADD", key], &[&input.string()?])),
        kind::HASH => each(input, &mut |it| add_field(out, &it.string()?, &it.string()?, 0)),
        kind::SORTED_SET => each(input, &mut |input| {
            let (member, score) = (input.string()?, f64::from_le_bytes(input.array()?));
            add_member(out, &member, format_double(score).as_bytes())
        }),
        kind::SORTED_SET_TEXT => each(input, &mut |input| match (input.string()?, input.byte()?) {
            (member, 254) => add_member(out, &member, b"inf"),
            (member, 255) => add_member(out, &member, b"-inf"),
            (member, length) => add_member(out, &member, &input.bytes(length.into())?),
        }),
        kind::HASH_ZIPMAP => packed(input, Zipmap, Type::Hash, out),
        kind::HASH_ZIPLIST => packed(input, Ziplist, Type::Hash, out),
        kind::HASH_LISTPACK => packed(input, Listpack, Type::Hash, out),
        kind::SET_INTSET => packed(input, Intset, Type::Set, out),
        kind::SET_LISTPACK => packed(input, Listpack, Type::Set, out),
        kind::SORTED_SET_ZIPLIST => packed(input, Ziplist, Type::SortedSet, out),
        kind::SORTED_SET_LISTPACK => packed(input, Listpack, Type::SortedSet, out),
        kind::LIST_ZIPLIST => packed(input, Ziplist, Type::List, out),
        kind::LIST_ZIPLISTS => each(input, &mut |input| packed(input, Ziplist, Type::List, out)),
        kind::LIST_LISTPACKS => each(input, &mut |input| match input.length()? {
            1 => out.add(&[b"RPUSH", key], &[&input.string()?]),
            2 => packed(input, Listpack, Type::List, out),
            _ => Err(damaged("a list has an unknown kind of node")),
        }),
        kind::EXPIRING_HASH | kind::EARLY_EXPIRING_HASH => {
            let earliest = if kind == kind::EXPIRING_HASH { input.time()? } else { 1 };
            each(input, &mut |input| {
                let later = input.length()?.checked_sub(1);
                let deadline = later.map_or(0, |ms| earliest.saturating_add_unsigned(ms));
                add_field(out, &input.string()?, &input.string()?, deadline)
            })
        }
        kind::EXPIRING_HASH_LISTPACK => {
            input.time()?; // the earliest deadline
            packed(input, Listpack, Type::ExpiringHash, out)
        }
        kind::EARLY_EXPIRING_HASH_LISTPACK => packed(input, Listpack, Type::ExpiringHash, out),
        _ => {
            let place =
                kind::STREAMS.iter().position(|it| *it == kind).ok_or_else(|| unknown(kind))?;
            stream::read(input, place + 1, out)
        }
    }
}

/// Reads a count, and then that many items.
fn each(input: &mut Input, item: &mut dyn FnMut(&mut Input) -> io::Result<()>) -> io::Result<()> {
    (0..input.length()?).try_for_each(|_| item(input))
}

fn packed(input: &mut Input, encoding: Encoding, of: Type, out: &mut Commands) -> io::Result<()> {
    let bytes = input.string()?;
    if input.is_too_long {
        return Ok(());
    }
    let mut packed = Packed::new(encoding, &bytes)?;
    while packed.has_next()? {
        let first = packed.element()?;
        match of {
            Type::List => out.add(&[b"RPUSH", out.key], &[&first])?,
            Type::Set => out.add(&[b"SADD", out.key], &[&first])?,
            Type::SortedSet => add_member(out, &first, &packed.element()?)?,
            Type::Hash => add_field(out, &first, &packed.element()?, 0)?,
            Type::ExpiringHash => add_field(out, &first, &packed.element()?, packed.integer()?)?,
        }
    }
    Ok(())
}

fn add_member(out: &mut Commands, member: &[u8], score: &[u8]) -> io::Result<()> {
    parse_float(score).ok_or_else(|| damaged("a score is not a number"))?;
    out.add(&[b"ZADD", out.key], &[score, member])
}

/// Adds a field to a hash. A `deadline` below 1 stands for none.
fn add_field(out: &mut Commands, field: &[u8], value: &[u8], deadline: i64) -> io::Result<()> {
    out.add(&[b"HSET", out.key], &[field, value])?;
    if deadline < 1 {
        return Ok(());
    }
    let deadline = deadline.min(LATEST_FIELD_DEADLINE);
    out.send(&[b"HPEXPIREAT", out.key, deadline.to_string().as_bytes(), b"FIELDS", b"1", field])
}

/// Passes over what a module has saved, and returns the name of its type.
pub(super) fn skip_module(input: &mut Input) -> io::Result<String> {
    let letters = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let id = input.length()?;
    let name = (0..9).map(|place| char::from(letters[(id >> (58 - 6 * place)) as usize % 64]));
    loop {
        match input.length()? {
            0 => return Ok(name.collect()),
            1 | 2 => input.skip_lengths(1)?,
            3 => _ = input.array::<4>()?,
            4 => _ = input.array::<8>()?,
            5 => _ = input.string()?,
            _ => return Err(damaged("a module's value is malformed")),
        }
    }
}
