//! String commands.

mod lcs;

use crate::args::{has, integer, is};
use crate::context::Context;
use crate::decimal;
use crate::error::{Error, Result};
use crate::expiry::{Unit, clear_deadline, set_deadline};
use crate::fact::Fact;
use crate::key_use::{CHANGES, CREATES, INSERTS, INSPECTS, REPLACES, TAKES};
use crate::layout::{Kind, Value};
use crate::notify::Class;
use crate::reply::Reply;
use crate::rows::Bytes;
use crate::spec::{Handler, Spec};
use std::borrow::Cow;

const READ: &str = "readonly fast";
const GROW: &str = "write denyoom fast";

const fn row(name: &'static str, arity: i32, flags: &'static str, handler: Handler) -> Spec {
    Spec::new("string", name, arity, flags, handler)
}

pub(crate) static COMMANDS: &[Spec] = &[
    row("get", 2, READ, |context, words| Ok(Reply::bulk_or_nil(context.string(words[1])?)))
        .with(&[Fact::OnRegister, Fact::ReturnsStrings])
        .doc("1.0.0", "key", "Returns the value of a key."),
    row("set", -3, "write denyoom", set)
        .with(&[Fact::OnRegister])
        .key_flags_by(|words| if has(words, 3, "GET") { CHANGES } else { REPLACES })
        .also_reads_if(|words| {
            words.len() > 3 && Options::parse(&words[3..]).is_ok_and(|it| it.get)
        })
        .doc(
            "1.0.0",
            "key value [NX|XX|IFEQ comparison-value] [GET] [EX seconds|PX milliseconds|\
             EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
            "Writes a value: always, or only if the key is absent (NX), present (XX) or holds a \
             given value (IFEQ). With GET it returns the previous value.",
        )
        .differing("It also has Valkey's option IFEQ."),
    row("setnx", 3, GROW, setnx).with(&[Fact::OnRegister]).key_flags(CREATES).doc(
        "1.0.0",
        "key value",
        "Writes a value if the key is absent.",
    ),
    row("setex", 4, "write denyoom", |context, words| setex(context, words, Unit::EX))
        .with(&[Fact::OnRegister])
        .key_flags(REPLACES)
        .doc(
            "2.0.0",
            "key seconds value",
            "Writes a value that expires after a number of seconds.",
        ),
    row("psetex", 4, "write denyoom", |context, words| setex(context, words, Unit::PX))
        .with(&[Fact::OnRegister])
        .key_flags(REPLACES)
        .doc(
            "2.6.0",
            "key milliseconds value",
            "Writes a value that expires after a number of milliseconds.",
        ),
    row("getset", 3, GROW, getset).with(&[Fact::OnRegister]).key_flags(CHANGES).also_reads().doc(
        "1.0.0",
        "key value",
        "Writes a value and returns the previous one.",
    ),
    row("getdel", 2, "write fast", getdel)
        .with(&[Fact::OnRegister])
        .key_flags(TAKES)
        .also_reads()
        .doc("6.2.0", "key", "Deletes a string and returns its value."),
    row("getex", -2, "write fast", getex)
        .with(&[Fact::OnRegister])
        .key_flags(CHANGES)
        .also_reads()
        .doc(
            "6.2.0",
            "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|\
         PXAT unix-time-milliseconds|PERSIST]",
            "Returns the value of a key, and changes its deadline.",
        ),
    row("mget", -2, READ, mget)
        .with(&[Fact::OnRegister, Fact::ReturnsStrings, Fact::GetsEach])
        .keys_at(1, -1, 1)
        .doc("1.0.0", "key [key ...]", "Returns the values of several keys."),
    row("mset", -3, "write denyoom", mset)
        .with(&[Fact::OnRegister, Fact::SetsEach])
        .key_flags(REPLACES)
        .keys_at(1, -1, 2)
        .doc("1.0.1", "key value [key value ...]", "Writes several keys."),
    row("msetnx", -3, "write denyoom", msetnx)
        .with(&[Fact::SetsAllOrNone])
        .key_flags(CREATES)
        .keys_at(1, -1, 2)
        .doc(
            "1.0.1",
            "key value [key value ...]",
            "Writes several keys if all of them are absent.",
        ),
    row("strlen", 2, READ, strlen).with(&[Fact::OnRegister]).key_flags(INSPECTS).doc(
        "2.2.0",
        "key",
        "Returns the length of a value.",
    ),
    row("append", 3, GROW, append).with(&[Fact::OnRegister]).key_flags(INSERTS).doc(
        "2.0.0",
        "key value",
        "Adds bytes to the end of a value.",
    ),
    row("getrange", 4, "readonly", getrange).with(&[Fact::OnRegister]).doc(
        "2.4.0",
        "key start end",
        "Returns a part of a value.",
    ),
    row("substr", 4, "readonly", getrange).with(&[Fact::OnRegister]).doc(
        "1.0.0",
        "key start end",
        "The same as GETRANGE.",
    ),
    row("setrange", 4, "write denyoom", setrange).with(&[Fact::OnRegister]).doc(
        "2.2.0",
        "key offset value",
        "Overwrites a part of a value, and pads it with zero bytes if it is too short.",
    ),
    row("incr", 2, GROW, |context, words| add(context, words[1], 1))
        .with(&[Fact::OnRegister])
        .key_flags(CHANGES)
        .doc("1.0.0", "key", "Adds 1 to a number; an absent key counts as 0."),
    row("decr", 2, GROW, |context, words| add(context, words[1], -1))
        .with(&[Fact::OnRegister])
        .key_flags(CHANGES)
        .doc("1.0.0", "key", "Subtracts 1 from a number; an absent key counts as 0."),
    row("incrby", 3, GROW, |context, words| add(context, words[1], integer(words[2])?))
        .with(&[Fact::OnRegister])
        .key_flags(CHANGES)
        .doc("1.0.0", "key increment", "Adds to a number; an absent key counts as 0."),
    row("decrby", 3, GROW, decrby).with(&[Fact::OnRegister]).key_flags(CHANGES).doc(
        "1.0.0",
        "key decrement",
        "Subtracts from a number; an absent key counts as 0.",
    ),
    row("incrbyfloat", 3, GROW, incrbyfloat).with(&[Fact::OnRegister]).key_flags(CHANGES).doc(
        "2.6.0",
        "key increment",
        "Adds to a floating-point number; an absent key counts as 0.",
    ),
    row("lcs", -3, "readonly", lcs::lcs)
        .keys_at(1, 2, 1)
        .doc(
            "7.0.0",
            "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]",
            "Returns the longest common subsequence of two values.",
        )
        .differing("The product of the two lengths must fit the limits of one command."),
];

#[derive(Clone, Copy, Default, PartialEq)]
enum Condition<'a> {
    #[default]
    Always,
    Absent,
    Present,
    Equal(&'a [u8]),
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Expiry<'a> {
    #[default]
    Unsaid,
    Keep,
    Persist,
    At(Unit, &'a [u8]),
}

/// The options of `SET` and `GETEX` together. Each command refuses those of the other.
#[derive(Default)]
struct Options<'a> {
    condition: Condition<'a>,
    get: bool,
    expiry: Expiry<'a>,
}

impl<'a> Options<'a> {
    fn parse(words: &[&'a [u8]]) -> Result<Self> {
        let (mut options, mut words) = (Options::default(), words.iter().copied());
        while let Some(word) = words.next() {
            let mut argument = || words.next().ok_or(Error::SYNTAX);
            match word {
                _ if is(word, "NX") => options.require(Condition::Absent)?,
                _ if is(word, "XX") => options.require(Condition::Present)?,
                _ if is(word, "IFEQ") => options.require(Condition::Equal(argument()?))?,
                _ if is(word, "GET") => options.get = true,
                _ if is(word, "KEEPTTL") => options.expire(Expiry::Keep)?,
                _ if is(word, "PERSIST") => options.expire(Expiry::Persist)?,
                _ => {
                    let unit = Unit::named(word).ok_or(Error::SYNTAX)?;
                    options.expire(Expiry::At(unit, argument()?))?;
                }
            }
        }
        Ok(options)
    }

    fn require(&mut self, condition: Condition<'a>) -> Result<()> {
        let before = std::mem::replace(&mut self.condition, condition);
        if before == Condition::Always || before == condition { Ok(()) } else { Err(Error::SYNTAX) }
    }

    /// An option may be repeated, and the last number counts.
    fn expire(&mut self, expiry: Expiry<'a>) -> Result<()> {
        match (std::mem::replace(&mut self.expiry, expiry), expiry) {
            (Expiry::At(before, _), Expiry::At(unit, _)) if before == unit => Ok(()),
            (before, _) if before == Expiry::Unsaid || before == expiry => Ok(()),
            _ => Err(Error::SYNTAX),
        }
    }
}

fn set(context: &mut Context, words: &[&[u8]]) -> Result {
    let (key, Options { condition, get, expiry }) = (words[1], Options::parse(&words[3..])?);
    let deadline = match expiry {
        Expiry::At(unit, word) => Some(unit.deadline(context, word, 1, words[0])?),
        Expiry::Persist => return Err(Error::SYNTAX),
        Expiry::Unsaid | Expiry::Keep => None,
    };
    let needs_string = get || matches!(condition, Condition::Equal(_));
    let old =
        if needs_string { context.find_kind(key, Kind::String)? } else { context.find(key)? };
    let may_equal = matches!(condition, Condition::Equal(it) if it.len() == length(&old));
    let previous = if get || may_equal { bytes(context, &old)? } else { None };
    let holds = match condition {
        Condition::Always => true,
        Condition::Absent => old.is_none(),
        Condition::Present => old.is_some(),
        Condition::Equal(expected) => previous.as_deref() == Some(expected),
    };
    if holds && expiry == Expiry::Keep {
        update(context, key, old.as_ref(), words[2], "set")?;
    } else if holds {
        write(context, key, old.as_ref(), words[2], deadline)?;
    }
    Ok(if get {
        Reply::bulk_or_nil(previous)
    } else if holds {
        Reply::OK
    } else {
        Reply::Nil
    })
}

/// Replaces `old` and its deadline.
fn write(
    context: &mut Context,
    key: &[u8],
    old: Option<&Value>,
    new: &[u8],
    deadline: Option<i64>,
) -> Result<()> {
    let new = context.new_string(old, new, deadline.map(|at| at.max(0)))?;
    context.replace(key, old, &new)?;
    context.notify(Class::String, "set", key)?;
    if deadline.is_some() { context.notify(Class::Generic, "expire", key) } else { Ok(()) }
}

/// Replaces `old`, and keeps its deadline.
pub(crate) fn update(
    context: &mut Context,
    key: &[u8],
    old: Option<&Value>,
    new: &[u8],
    event: &str,
) -> Result<()> {
    context.check_value(new.len())?;
    let new = context.new_string(old, new, old.and_then(|old| old.deadline))?;
    context.replace(key, old, &new)?;
    context.notify(Class::String, event, key)
}

/// Reads the bytes of a string, if there is one.
fn bytes(context: &mut Context, value: &Option<Value>) -> Result<Option<Bytes>> {
    value.as_ref().map(|value| context.bytes_of(value)).transpose()
}

/// Reads a string that should be a number. Of a longer one, it reads enough to be no number.
fn digits<'a>(context: &mut Context, value: &'a Option<Value>) -> Result<Cow<'a, [u8]>> {
    value.as_ref().map_or(Ok(b"0".into()), |it| context.part_of(it, 0..decimal::LONGEST + 1))
}

/// The length of a string. An absent key has none.
pub(crate) fn length(value: &Option<Value>) -> usize {
    value.as_ref().map_or(0, Value::string_len)
}

/// Overwrites a part of `old`, and replies the new length.
pub(crate) fn overwrite(
    context: &mut Context,
    key: &[u8],
    old: Option<&Value>,
    (offset, part): (u64, &[u8]),
    event: &str,
) -> Result {
    let new = context.patch(old, offset, part)?;
    context.replace(key, old, &new)?;
    context.notify(Class::String, event, key)?;
    Ok(Reply::count(new.string_len()))
}

fn setnx(context: &mut Context, words: &[&[u8]]) -> Result {
    let is_absent = context.find(words[1])?.is_none();
    if is_absent {
        write(context, words[1], None, words[2], None)?;
    }
    Ok(Reply::count(is_absent))
}

fn setex(context: &mut Context, words: &[&[u8]], unit: Unit) -> Result {
    let deadline = unit.deadline(context, words[2], 1, words[0])?;
    let old = context.find(words[1])?;
    write(context, words[1], old.as_ref(), words[3], Some(deadline))?;
    Ok(Reply::OK)
}

fn getset(context: &mut Context, words: &[&[u8]]) -> Result {
    let old = context.find_kind(words[1], Kind::String)?;
    let previous = bytes(context, &old)?;
    write(context, words[1], old.as_ref(), words[2], None)?;
    Ok(Reply::bulk_or_nil(previous))
}

fn getdel(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(old) = context.find_kind(words[1], Kind::String)? else { return Ok(Reply::Nil) };
    let bytes = context.bytes_of(&old)?;
    context.remove(words[1], &old)?;
    context.notify(Class::Generic, "del", words[1])?;
    Ok(Reply::Bulk(bytes))
}

fn getex(context: &mut Context, words: &[&[u8]]) -> Result {
    let (key, Options { condition, get, expiry }) = (words[1], Options::parse(&words[2..])?);
    if condition != Condition::Always || get || expiry == Expiry::Keep {
        return Err(Error::SYNTAX);
    }
    let Some(old) = context.find_kind(key, Kind::String)? else { return Ok(Reply::Nil) };
    let deadline = match expiry {
        Expiry::At(unit, word) => Some(unit.deadline(context, word, 1, words[0])?),
        _ => None,
    };
    let bytes = context.bytes_of(&old)?;
    if let Some(deadline) = deadline {
        set_deadline(context, key, &old, deadline)?;
    } else if expiry == Expiry::Persist {
        clear_deadline(context, key, &old)?;
    }
    Ok(Reply::Bulk(bytes))
}

fn mget(context: &mut Context, words: &[&[u8]]) -> Result {
    let values = words[1..].iter().map(|key| {
        let value = context.find(key)?.filter(|value| value.kind == Kind::String);
        bytes(context, &value).map(Reply::bulk_or_nil)
    });
    values.collect::<Result<_>>().map(Reply::Array)
}

fn mset(context: &mut Context, words: &[&[u8]]) -> Result {
    let (pairs, []) = words[1..].as_chunks() else { return Err(Error::arity("mset")) };
    for [key, value] in pairs {
        let old = context.find(key)?;
        write(context, key, old.as_ref(), value, None)?;
    }
    Ok(Reply::OK)
}

fn msetnx(context: &mut Context, words: &[&[u8]]) -> Result {
    let (pairs, []) = words[1..].as_chunks() else { return Err(Error::arity("msetnx")) };
    for [key, _] in pairs {
        if context.find(key)?.is_some() {
            return Ok(Reply::Integer(0));
        }
    }
    mset(context, words).map(|_| Reply::Integer(1))
}

fn strlen(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(length(&context.find_kind(words[1], Kind::String)?)))
}

fn append(context: &mut Context, words: &[&[u8]]) -> Result {
    let old = context.find_kind(words[1], Kind::String)?;
    overwrite(context, words[1], old.as_ref(), (length(&old) as u64, words[2]), "append")
}

/// The first and the last place of a range in a string of this length, if it has any. A negative
/// place counts from the end, and one before the start stands for the start.
pub(crate) fn clamp(start: i64, end: i64, length: usize) -> Option<(usize, usize)> {
    let length = length as i64;
    let place = |at: i64| if at < 0 { (at + length).max(0) } else { at };
    let (start, end) = (place(start), place(end).min(length - 1));
    (start <= end).then_some((start as usize, end as usize))
}

fn getrange(context: &mut Context, words: &[&[u8]]) -> Result {
    let (start, end) = (integer(words[2])?, integer(words[3])?);
    let Some(value) = context.find_kind(words[1], Kind::String)? else {
        return Ok(Reply::text(""));
    };
    let range = clamp(start, end, value.string_len()).filter(|_| !(end < start && start < 0));
    context.part_of(&value, range.map_or(0..0, |(start, end)| start..end + 1)).map(Reply::bulk)
}

fn setrange(context: &mut Context, words: &[&[u8]]) -> Result {
    let offset = u64::try_from(integer(words[2])?);
    let (offset, part) =
        (offset.map_err(|_| Error::fixed("ERR offset is out of range"))?, words[3]);
    let old = context.find_kind(words[1], Kind::String)?;
    if part.is_empty() {
        return Ok(Reply::count(length(&old)));
    }
    overwrite(context, words[1], old.as_ref(), (offset, part), "setrange")
}

fn add(context: &mut Context, key: &[u8], increment: i64) -> Result {
    let old = context.find_kind(key, Kind::String)?;
    let number = integer(&digits(context, &old)?)?;
    let sum = number.checked_add(increment).ok_or(Error::OVERFLOW)?;
    update(context, key, old.as_ref(), itoa::Buffer::new().format(sum).as_bytes(), "incrby")?;
    Ok(Reply::Integer(sum))
}

fn decrby(context: &mut Context, words: &[&[u8]]) -> Result {
    let increment = integer(words[2])?.checked_neg();
    add(context, words[1], increment.ok_or(Error::fixed("ERR decrement would overflow"))?)
}

fn incrbyfloat(context: &mut Context, words: &[&[u8]]) -> Result {
    let old = context.find_kind(words[1], Kind::String)?;
    let number = decimal::parse(&digits(context, &old)?);
    let (number, increment) = number.zip(decimal::parse(words[2])).ok_or(Error::NOT_FLOAT)?;
    context.spend(number.work() + increment.work())?;
    let sum = decimal::add(&number, &increment)
        .ok_or(Error::fixed("ERR increment would produce NaN or Infinity"))?;
    update(context, words[1], old.as_ref(), sum.as_bytes(), "incrbyfloat")?;
    Ok(Reply::text(sum))
}
