//! Commands on the bits of a string. Bit 0 is the highest bit of the first byte.

use crate::args::{has, integer, is, parse_integer};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{CHANGES, READS, REPLACES};
use crate::layout::{Kind, Value};
use crate::notify::Class;
use crate::reply::Reply;
use crate::rows::Bytes;
use crate::spec::Spec;
use crate::strings::{clamp, length, overwrite};
use std::ops::Range;

/// How many bytes that a command passes over count as one unit of work.
const BYTES_PER_WORK: usize = 128;

/// How many bytes `BITCOUNT` and `BITPOS` read at a time.
const WINDOW: usize = 256 << 10;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("bitmap", "getbit", 3, "readonly fast", getbit).with(&[Fact::OnRegister]).doc(
        "2.2.0",
        "key offset",
        "Returns one bit of a value.",
    ),
    Spec::new("bitmap", "setbit", 4, "write denyoom", setbit)
        .with(&[Fact::OnRegister])
        .key_flags(CHANGES)
        .also_reads()
        .doc("2.2.0", "key offset value", "Sets or clears one bit, and returns what it was.")
        .differing("Offsets end at the limit of a value."),
    Spec::new("bitmap", "bitcount", -2, "readonly", bitcount).with(&[Fact::OnRegister]).doc(
        "2.6.0",
        "key [start end [BYTE|BIT]]",
        "Counts the bits that are set.",
    ),
    Spec::new("bitmap", "bitpos", -3, "readonly", bitpos).with(&[Fact::OnRegister]).doc(
        "2.8.7",
        "key bit [start [end [BYTE|BIT]]]",
        "Finds the first bit that is set, or the first that is clear.",
    ),
    Spec::new("bitmap", "bitop", -4, "write denyoom", bitop)
        .key_flags(REPLACES)
        .later_key_flags(READS)
        .keys_at(2, -1, 1)
        .also_reads()
        .doc(
            "2.6.0",
            "AND|OR|XOR|NOT destkey key [key ...]",
            "Combines values bit by bit, and stores the result.",
        ),
    Spec::new("bitmap", "bitfield", -2, "write denyoom", |it, words| bitfield(it, words, true))
        .with(&[Fact::OnRegister])
        .key_flags_by(
            |words| if has(words, 2, "SET") || has(words, 2, "INCRBY") { CHANGES } else { READS },
        )
        .also_reads()
        .doc(
            "3.2.0",
            "key [GET encoding offset|SET encoding offset value|INCRBY encoding offset increment|\
             OVERFLOW WRAP|OVERFLOW SAT|OVERFLOW FAIL ...]",
            "Reads, writes and increments integers of any width within a value.",
        ),
    Spec::new("bitmap", "bitfield_ro", -2, "readonly fast", |it, words| bitfield(it, words, false))
        .with(&[Fact::OnRegister])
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

/// Reads the byte that has bit `at`. Beyond the end it is zero.
fn byte_at(context: &mut Context, value: &Option<Value>, at: u64) -> Result<[u8; 1]> {
    let (Some(value), start) = (value, (at / 8) as usize) else { return Ok([0]) };
    Ok([context.part_of(value, start..start + 1)?.first().copied().unwrap_or(0)])
}

fn getbit(context: &mut Context, words: &[&[u8]]) -> Result {
    let at = offset(words[2], None)?;
    let value = context.find_kind(words[1], Kind::String)?;
    Ok(Reply::count(bit(&byte_at(context, &value, at)?, at % 8)))
}

fn setbit(context: &mut Context, words: &[&[u8]]) -> Result {
    let at = offset(words[2], None)?;
    let [digit @ (b'0' | b'1')] = words[3] else {
        return Err(Error::fixed("ERR bit is not an integer or out of range"));
    };
    let old = context.find_kind(words[1], Kind::String)?;
    let before = byte_at(context, &old, at)?;
    let mut new = before;
    put_bit(&mut new, at % 8, *digit == b'1');
    if new != before || at / 8 >= length(&old) as u64 {
        overwrite(context, words[1], old.as_ref(), (at / 8, &new), "setbit")?;
    }
    Ok(Reply::count(bit(&before, at % 8)))
}

/// How many bits the places of a range stand for.
fn unit(word: Option<&&[u8]>) -> Result<usize> {
    match word {
        Some(word) if is(word, "BIT") => Ok(1),
        Some(word) if !is(word, "BYTE") => Err(Error::SYNTAX),
        _ => Ok(8),
    }
}

/// Divides a range of `value` into windows, each as its first and its last bit.
fn windows(value: &Value, start: i64, end: i64, unit: usize) -> Vec<(usize, usize)> {
    let Some((start, end)) = clamp(start, end, value.string_len() * 8 / unit) else {
        return Vec::new();
    };
    let last = end * unit + unit - 1;
    (start * unit..=last)
        .step_by(WINDOW * 8)
        .map(|at| (at, last.min(at + WINDOW * 8 - 1)))
        .collect()
}

/// Reads the bytes of a window. A bit of the result is set if it is in the window and is `wanted`.
fn hits(
    context: &mut Context,
    value: &Value,
    (first, last): (usize, usize),
    wanted: bool,
) -> Result<Vec<u8>> {
    let mut bytes = context.part_of(value, first / 8..last / 8 + 1)?.into_owned();
    context.spend(bytes.len() / BYTES_PER_WORK)?;
    if !wanted {
        bytes.iter_mut().for_each(|byte| *byte = !*byte);
    }
    bytes[0] &= 0xff >> (first % 8);
    bytes[last / 8 - first / 8] &= 0xff << (7 - last % 8);
    Ok(bytes)
}

fn bitcount(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(value) = context.find_kind(words[1], Kind::String)? else {
        return Ok(Reply::Integer(0));
    };
    let (start, end) = match words.len() {
        2 => (0, -1),
        4 | 5 => (integer(words[2])?, integer(words[3])?),
        _ => return Err(Error::SYNTAX),
    };
    if end < start && start < 0 {
        return Ok(Reply::Integer(0));
    }
    let mut count = 0;
    for window in windows(&value, start, end, unit(words.get(4))?) {
        let bytes = hits(context, &value, window, true)?;
        count += i64::from(bytes.iter().map(|byte| byte.count_ones()).sum::<u32>());
    }
    Ok(Reply::Integer(count))
}

fn bitpos(context: &mut Context, words: &[&[u8]]) -> Result {
    let wanted @ (0 | 1) = integer(words[2])? else {
        return Err(Error::fixed("ERR The bit argument must be 1 or 0."));
    };
    let Some(value) = context.find_kind(words[1], Kind::String)? else {
        return Ok(Reply::Integer(-wanted));
    };
    if words.len() > 6 {
        return Err(Error::SYNTAX);
    }
    let start = words.get(3).map_or(Ok(0), |word| integer(word))?;
    let unit = unit(words.get(5))?;
    let end = words.get(4).map(|word| integer(word)).transpose()?;
    let windows = windows(&value, start, end.unwrap_or(-1), unit);
    for window in &windows {
        let bytes = hits(context, &value, *window, wanted == 1)?;
        if let Some(at) = bytes.iter().position(|byte| *byte != 0) {
            return Ok(Reply::count((window.0 / 8 + at) * 8 + bytes[at].leading_zeros() as usize));
        }
    }
    // Without an end, the value counts as followed by clear bits.
    let is_beyond = wanted == 0 && end.is_none() && !windows.is_empty();
    Ok(if is_beyond { Reply::count(value.string_len() * 8) } else { Reply::Integer(-1) })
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

    /// The places of the bytes that the field touches.
    fn bytes(&self) -> Range<usize> {
        (self.offset / 8) as usize..(self.offset + u64::from(self.width)).div_ceil(8) as usize
    }

    fn wrap(&self, number: i128) -> i128 {
        (number - self.min()).rem_euclid(1 << self.width) + self.min()
    }

    /// Reads the number from bytes that start with the field's first.
    fn read(&self, bytes: &[u8]) -> i128 {
        let places = self.offset % 8..self.offset % 8 + u64::from(self.width);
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
        for (at, shift) in (self.offset % 8..).zip((0..self.width).rev()) {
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
    let needed = written.map(|field| field.bytes().end).max();
    if needed.is_some() && !may_write {
        return Err(Error::fixed("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    let old = context.find_kind(words[1], Kind::String)?;
    let grown = needed.filter(|needed| *needed > length(&old));
    // As in Redis, the value grows even if every write fails, and then nobody is notified.
    let mut new = match grown {
        Some(needed) => context.patch(old.as_ref(), needed as u64, &[])?,
        None => old.clone().unwrap_or_else(|| Value::string([], None)),
    };
    let (mut replies, mut is_changed) = (Vec::new(), false);
    for field in &fields {
        let (places, mut bytes) = (field.bytes(), [0; 9]);
        let part = context.part_of(&new, places.clone())?;
        bytes[..part.len()].copy_from_slice(&part);
        let before = bytes;
        let reply = field.apply(&mut bytes);
        let is_written = reply.is_some() && field.action != Action::Get;
        is_changed |= is_written && (grown.is_some() || bytes != before);
        let part = &bytes[..places.len()];
        if bytes != before && new.is_packed {
            new = context.patch(Some(&new), places.start as u64, part)?;
        } else if bytes != before {
            Bytes::make_mut(&mut new.body)[places].copy_from_slice(part);
        }
        replies.push(reply.map_or(Reply::Nil, |number| Reply::Integer(number as i64)));
    }
    if is_changed || grown.is_some() {
        context.replace(words[1], old.as_ref(), &new)?;
    }
    if is_changed {
        context.notify(Class::String, "setbit", words[1])?;
    }
    Ok(Reply::Array(replies))
}
