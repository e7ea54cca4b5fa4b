//! Commands on the bits of a string. Bit 0 is the highest bit of the first byte.

use crate::args::{integer, is, parse_integer};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{Kind, Value};
use crate::notify::Class;
use crate::reply::Reply;
use crate::spec::Spec;
use crate::strings::{bytes, clamp, padded, update};

/// How many bytes that a command passes over count as one unit of work.
const BYTES_PER_WORK: usize = 128;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("bitmap", "getbit", 3, "readonly fast", getbit).doc(
        "2.2.0",
        "key offset",
        "Returns one bit of a value.",
    ),
    Spec::new("bitmap", "setbit", 4, "write denyoom", setbit)
        .also_reads()
        .doc("2.2.0", "key offset value", "Sets or clears one bit, and returns what it was.")
        .differing("Offsets end at 8,388,607, since a value has at most 1 MiB."),
    Spec::new("bitmap", "bitcount", -2, "readonly", bitcount).doc(
        "2.6.0",
        "key [start end [BYTE|BIT]]",
        "Counts the bits that are set.",
    ),
    Spec::new("bitmap", "bitpos", -3, "readonly", bitpos).doc(
        "2.8.7",
        "key bit [start [end [BYTE|BIT]]]",
        "Finds the first bit that is set, or the first that is clear.",
    ),
    Spec::new("bitmap", "bitop", -4, "write denyoom", bitop).keys_at(2, -1, 1).also_reads().doc(
        "2.6.0",
        "AND|OR|XOR|NOT destkey key [key ...]",
        "Combines values bit by bit, and stores the result.",
    ),
    Spec::new("bitmap", "bitfield", -2, "write denyoom", |it, words| bitfield(it, words, true))
        .also_reads()
        .doc(
            "3.2.0",
            "key [GET encoding offset|SET encoding offset value|INCRBY encoding offset increment|\
             OVERFLOW WRAP|OVERFLOW SAT|OVERFLOW FAIL ...]",
            "Reads, writes and increments integers of any width within a value.",
        ),
    Spec::new("bitmap", "bitfield_ro", -2, "readonly fast", |it, words| bitfield(it, words, false))
        .doc("6.0.0", "key [GET encoding offset ...]", "Reads integers of any width from a value."),
];

/// An offset in bits. With a `width`, `#n` stands for `n` times that.
fn offset(word: &[u8], width: Option<u32>) -> Result<u64> {
    let offset = match (word, width) {
        ([b'#', n @ ..], Some(width)) => parse_integer(n).and_then(|n| n.checked_mul(width.into())),
        _ => parse_integer(word),
    };
    let offset = offset.and_then(|offset| u32::try_from(offset).ok()).map(u64::from);
    offset.ok_or(Error::fixed("ERR bit offset is not an integer or out of range"))
}

fn bit(bytes: &[u8], at: u64) -> bool {
    bytes.get((at / 8) as usize).is_some_and(|byte| byte & (0x80 >> (at % 8)) != 0)
}

fn put_bit(bytes: &mut [u8], at: u64, is_set: bool) {
    let (byte, mask) = (&mut bytes[(at / 8) as usize], 0x80 >> (at % 8));
    *byte = if is_set { *byte | mask } else { *byte & !mask };
}

fn getbit(context: &mut Context, words: &[&[u8]]) -> Result {
    let at = offset(words[2], None)?;
    Ok(Reply::count(bit(&context.string(words[1])?.unwrap_or_default(), at)))
}

fn setbit(context: &mut Context, words: &[&[u8]]) -> Result {
    let at = offset(words[2], None)?;
    let [digit @ (b'0' | b'1')] = words[3] else {
        return Err(Error::fixed("ERR bit is not an integer or out of range"));
    };
    let old = context.find_kind(words[1], Kind::String)?;
    let mut new = padded(bytes(&old), at / 8 + 1)?;
    put_bit(&mut new, at, *digit == b'1');
    if new != bytes(&old) {
        update(context, words[1], old.as_ref(), &new, "setbit")?;
    }
    Ok(Reply::count(bit(bytes(&old), at)))
}

/// How many bits the places of a range stand for.
fn unit(word: Option<&&[u8]>) -> Result<usize> {
    match word {
        Some(word) if is(word, "BIT") => Ok(1),
        Some(word) if !is(word, "BYTE") => Err(Error::SYNTAX),
        _ => Ok(8),
    }
}

/// The place of each byte in a range of `value`, and a mask of its bits that are in the range.
fn masks(value: &[u8], start: i64, end: i64, unit: usize) -> impl Iterator<Item = (usize, u8)> {
    clamp(start, end, value.len() * 8 / unit).into_iter().flat_map(move |(start, end)| {
        let (first, last) = (start * unit, end * unit + unit - 1);
        (first / 8..=last / 8).map(move |at| {
            let head = if at == first / 8 { 0xff >> (first % 8) } else { 0xff };
            let tail = if at == last / 8 { 0xff << (7 - last % 8) } else { 0xff };
            (at, head & tail)
        })
    })
}

fn bitcount(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(value) = context.string(words[1])? else { return Ok(Reply::Integer(0)) };
    let (start, end) = match words.len() {
        2 => (0, -1),
        4 | 5 => (integer(words[2])?, integer(words[3])?),
        _ => return Err(Error::SYNTAX),
    };
    if end < start && start < 0 {
        return Ok(Reply::Integer(0));
    }
    context.spend(value.len() / BYTES_PER_WORK)?;
    let masks = masks(&value, start, end, unit(words.get(4))?);
    Ok(Reply::count(masks.map(|(at, mask)| (value[at] & mask).count_ones()).sum::<u32>()))
}

fn bitpos(context: &mut Context, words: &[&[u8]]) -> Result {
    let wanted @ (0 | 1) = integer(words[2])? else {
        return Err(Error::fixed("ERR The bit argument must be 1 or 0."));
    };
    let Some(value) = context.string(words[1])? else { return Ok(Reply::Integer(-wanted)) };
    if words.len() > 6 {
        return Err(Error::SYNTAX);
    }
    let start = words.get(3).map_or(Ok(0), |word| integer(word))?;
    let unit = unit(words.get(5))?;
    let end = words.get(4).map(|word| integer(word)).transpose()?;
    context.spend(value.len() / BYTES_PER_WORK)?;
    let mut masks = masks(&value, start, end.unwrap_or(-1), unit).peekable();
    // Without an end, the value counts as followed by clear bits.
    let beyond = (wanted == 0 && end.is_none() && masks.peek().is_some()).then(|| value.len() * 8);
    let found = masks.find_map(|(at, mask)| {
        let hits = mask & if wanted == 1 { value[at] } else { !value[at] };
        (hits != 0).then(|| at * 8 + hits.leading_zeros() as usize)
    });
    Ok(found.or(beyond).map_or(Reply::Integer(-1), Reply::count))
}

fn bitop(context: &mut Context, words: &[&[u8]]) -> Result {
    let (name, target) = (words[1], words[2]);
    let combine: fn(u8, u8) -> u8 = match name {
        _ if is(name, "AND") => |a, b| a & b,
        _ if is(name, "OR") => |a, b| a | b,
        _ if is(name, "XOR") => |a, b| a ^ b,
        _ if !is(name, "NOT") => return Err(Error::SYNTAX),
        _ if words.len() == 4 => |a, _| a,
        _ => return Err(Error::fixed("ERR BITOP NOT must be called with a single source key.")),
    };
    let mut result = context.string(words[3])?.unwrap_or_default().to_vec();
    for key in &words[4..] {
        let other = context.string(key)?.unwrap_or_default();
        result.resize(result.len().max(other.len()), 0);
        context.spend(result.len() / BYTES_PER_WORK)?;
        for (byte, other) in result.iter_mut().zip(other.iter().chain(std::iter::repeat(&0))) {
            *byte = combine(*byte, *other);
        }
    }
    if is(name, "NOT") {
        result.iter_mut().for_each(|byte| *byte = !*byte);
    }
    if !result.is_empty() {
        context.store(target, &Value::string(&*result, None))?;
        context.notify(Class::String, "set", target)?;
    } else if context.delete(target)? {
        context.notify(Class::Generic, "del", target)?;
    }
    Ok(Reply::count(result.len()))
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy, PartialEq)]
enum Action {
    Get,
    Set(i64),
    Add(i64),
}

/// One operation of `BITFIELD`.
struct Field {
    is_signed: bool,
    width: u32,
    offset: u64,
    action: Action,
    overflow: Overflow,
}

impl Field {
    fn min(&self) -> i128 {
        if self.is_signed { -(1 << (self.width - 1)) } else { 0 }
    }

    fn wrap(&self, number: i128) -> i128 {
        (number - self.min()).rem_euclid(1 << self.width) + self.min()
    }

    fn read(&self, bytes: &[u8]) -> i128 {
        let places = self.offset..self.offset + u64::from(self.width);
        self.wrap(places.fold(0, |number, at| number << 1 | i128::from(bit(bytes, at))))
    }

    /// Returns the operation's reply, or `None` if it overflows and is to fail.
    fn apply(&self, bytes: &mut [u8]) -> Option<i128> {
        let old = self.read(bytes);
        let exact = match self.action {
            Action::Get => return Some(old),
            // Redis takes a negative number for a very large one here.
            Action::Set(number) if !self.is_signed => i128::from(number as u64),
            Action::Set(number) => number.into(),
            Action::Add(number) => old + i128::from(number),
        };
        let new = match self.overflow {
            Overflow::Wrap => self.wrap(exact),
            Overflow::Saturate => exact.clamp(self.min(), self.min() + (1 << self.width) - 1),
            Overflow::Fail => Some(exact).filter(|exact| self.wrap(*exact) == *exact)?,
        };
        for (at, shift) in (self.offset..).zip((0..self.width).rev()) {
            put_bit(bytes, at, new >> shift & 1 == 1);
        }
        Some(if matches!(self.action, Action::Set(_)) { old } else { new })
    }
}

/// Whether a field is signed, and its width.
fn encoding(word: &[u8]) -> Result<(bool, u32)> {
    match (word.first(), word.get(1..).and_then(parse_integer)) {
        (Some(b'i'), Some(width @ 1..=64)) => Ok((true, width as u32)),
        (Some(b'u'), Some(width @ 1..=63)) => Ok((false, width as u32)),
        _ => Err(Error::fixed(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported \
             but i64 is.",
        )),
    }
}

fn fields(mut words: &[&[u8]]) -> Result<Vec<Field>> {
    let (mut fields, mut overflow) = (Vec::new(), Overflow::Wrap);
    loop {
        let length = match words {
            [] => return Ok(fields),
            [name, how, rest @ ..] if is(name, "OVERFLOW") => {
                overflow = match how {
                    _ if is(how, "WRAP") => Overflow::Wrap,
                    _ if is(how, "SAT") => Overflow::Saturate,
                    _ if is(how, "FAIL") => Overflow::Fail,
                    _ => return Err(Error::fixed("ERR Invalid OVERFLOW type specified")),
                };
                words = rest;
                continue;
            }
            [name, _, _, ..] if is(name, "GET") => 3,
            [name, _, _, _, ..] if is(name, "SET") || is(name, "INCRBY") => 4,
            _ => return Err(Error::SYNTAX),
        };
        let (is_signed, width) = encoding(words[1])?;
        let offset = offset(words[2], Some(width))?;
        let action = match length {
            3 => Action::Get,
            _ if is(words[0], "SET") => Action::Set(integer(words[3])?),
            _ => Action::Add(integer(words[3])?),
        };
        fields.push(Field { is_signed, width, offset, action, overflow });
        words = &words[length..];
    }
}

fn bitfield(context: &mut Context, words: &[&[u8]], may_write: bool) -> Result {
    let fields = fields(&words[2..])?;
    context.spend(fields.len())?;
    let written = fields.iter().filter(|field| field.action != Action::Get);
    let length = written.map(|field| (field.offset + u64::from(field.width)).div_ceil(8)).max();
    if length.is_some() && !may_write {
        return Err(Error::fixed("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    let old = context.find_kind(words[1], Kind::String)?;
    let mut new = padded(bytes(&old), length.unwrap_or(0))?;
    let (mut replies, mut is_changed) = (Vec::new(), false);
    let is_grown = new.len() != bytes(&old).len();
    for field in &fields {
        let before = field.read(&new);
        let reply = field.apply(&mut new);
        let is_written = reply.is_some() && field.action != Action::Get;
        is_changed |= is_written && (is_grown || field.read(&new) != before);
        replies.push(reply.map_or(Reply::Nil, |number| Reply::Integer(number as i64)));
    }
    if is_changed {
        update(context, words[1], old.as_ref(), &new, "setbit")?;
    } else if is_grown {
        // As in Redis, the value grows even if every write fails, and nobody is notified.
        let deadline = old.as_ref().and_then(|old| old.deadline);
        context.replace(words[1], old.as_ref(), &Value::string(new, deadline))?;
    }
    Ok(Reply::Array(replies))
}
