//! Commands that set and read deadlines.

use crate::args::{integer, is, shown};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::layout::Value;
use crate::notify::Class;
use crate::reply::Reply;
use crate::spec::{Handler, Spec};

const fn setter(name: &'static str, handler: Handler) -> Spec {
    Spec::new("generic", name, -3, "write fast", handler)
}

const fn getter(name: &'static str, handler: Handler) -> Spec {
    Spec::new("generic", name, 2, "readonly fast", handler)
}

pub(crate) static COMMANDS: &[Spec] = &[
    setter("expire", |context, words| expire(context, words, Unit::EX))
        .with(&[Fact::OnRegister])
        .doc("1.0.0", "key seconds [NX|XX|GT|LT]", "Makes a key expire after a number of seconds."),
    setter("pexpire", |context, words| expire(context, words, Unit::PX))
        .with(&[Fact::OnRegister])
        .doc(
            "2.6.0",
            "key milliseconds [NX|XX|GT|LT]",
            "Makes a key expire after a number of milliseconds.",
        ),
    setter("expireat", |context, words| expire(context, words, Unit::EXAT))
        .with(&[Fact::OnRegister])
        .doc(
            "1.2.0",
            "key unix-time-seconds [NX|XX|GT|LT]",
            "Makes a key expire at a Unix time in seconds.",
        ),
    setter("pexpireat", |context, words| expire(context, words, Unit::PXAT))
        .with(&[Fact::OnRegister])
        .doc(
            "2.6.0",
            "key unix-time-milliseconds [NX|XX|GT|LT]",
            "Makes a key expire at a Unix time in milliseconds.",
        ),
    getter("ttl", |context, words| ttl(context, words[1], Unit::EX)).with(&[Fact::OnRegister]).doc(
        "1.0.0",
        "key",
        "Returns the seconds that a key has left.",
    ),
    getter("pttl", |context, words| ttl(context, words[1], Unit::PX))
        .with(&[Fact::OnRegister])
        .doc("2.6.0", "key", "Returns the milliseconds that a key has left."),
    getter("expiretime", |context, words| ttl(context, words[1], Unit::EXAT))
        .with(&[Fact::OnRegister])
        .doc("7.0.0", "key", "Returns a key's deadline as a Unix time in seconds."),
    getter("pexpiretime", |context, words| ttl(context, words[1], Unit::PXAT))
        .with(&[Fact::OnRegister])
        .doc("7.0.0", "key", "Returns a key's deadline as a Unix time in milliseconds."),
    Spec::new("generic", "persist", 2, "write fast", persist).with(&[Fact::OnRegister]).doc(
        "2.2.0",
        "key",
        "Removes a key's deadline.",
    ),
];

/// How a number stands for a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unit {
    ms: i64,
    is_relative: bool,
}

impl Unit {
    pub const EX: Unit = Unit { ms: 1000, is_relative: true };
    pub const PX: Unit = Unit { ms: 1, is_relative: true };
    pub const EXAT: Unit = Unit { ms: 1000, is_relative: false };
    pub const PXAT: Unit = Unit { ms: 1, is_relative: false };

    /// The unit of an option of `SET` or `GETEX`.
    pub fn named(word: &[u8]) -> Option<Unit> {
        let all = [("EX", Unit::EX), ("PX", Unit::PX), ("EXAT", Unit::EXAT), ("PXAT", Unit::PXAT)];
        all.into_iter().find(|(name, _)| is(word, name)).map(|(_, unit)| unit)
    }

    fn origin(self, context: &Context) -> Result<i64> {
        if self.is_relative { context.now() } else { Ok(0) }
    }

    /// Expresses a deadline that has not passed in this unit, rounded up.
    pub fn rounded_up(self, context: &Context, deadline: i64) -> Result<i64> {
        Ok(((deadline - self.origin(context)?).max(0) + self.ms - 1) / self.ms)
    }

    /// The deadline for which a number of at least `min` stands. `command` is named in the error.
    pub fn deadline(self, context: &Context, word: &[u8], min: i64, command: &[u8]) -> Result<i64> {
        let invalid = || invalid_time(command);
        let number = Some(integer(word)?).filter(|number| *number >= min);
        let ms = number.and_then(|number| number.checked_mul(self.ms)).ok_or_else(invalid)?;
        ms.checked_add(self.origin(context)?).ok_or_else(invalid)
    }
}

pub(crate) fn invalid_time(command: &[u8]) -> Error {
    Error::new(format!("ERR invalid expire time in '{}' command", shown(command).to_lowercase()))
}

/// Says whether a new deadline deletes its key or field at once.
pub(crate) fn has_passed(context: &mut Context, at: i64) -> Result<bool> {
    Ok(at <= 0 || (Some(at) <= context.clock() && Some(at) <= context.expiry_clock()?))
}

/// Gives a key that holds `old` a deadline, or deletes it if that has passed.
pub(crate) fn set_deadline(context: &mut Context, key: &[u8], old: &Value, at: i64) -> Result<()> {
    if has_passed(context, at)? {
        context.remove(key, old)?;
        return context.notify(Class::Generic, "del", key);
    }
    context.replace(key, Some(old), &Value { deadline: Some(at), ..old.clone() })?;
    context.notify(Class::Generic, "expire", key)
}

/// Says whether the key, which holds `old`, had a deadline.
pub(crate) fn clear_deadline(context: &mut Context, key: &[u8], old: &Value) -> Result<bool> {
    if old.deadline.is_some() {
        context.replace(key, Some(old), &Value { deadline: None, ..old.clone() })?;
        context.notify(Class::Generic, "persist", key)?;
    }
    Ok(old.deadline.is_some())
}

fn expire(context: &mut Context, words: &[&[u8]], unit: Unit) -> Result {
    let mut given = [false; 4];
    for word in &words[3..] {
        let place = ["NX", "XX", "GT", "LT"].iter().position(|name| is(word, name));
        let unknown = || Error::new(format!("ERR Unsupported option {}", shown(word)));
        given[place.ok_or_else(unknown)?] = true;
    }
    let [nx, xx, gt, lt] = given;
    if nx && (xx || gt || lt) {
        let text = "ERR NX and XX, GT or LT options at the same time are not compatible";
        return Err(Error::fixed(text));
    }
    if gt && lt {
        return Err(Error::fixed("ERR GT and LT options at the same time are not compatible"));
    }
    let at = unit.deadline(context, words[2], i64::MIN, words[0])?;
    let Some(old) = context.find(words[1])? else { return Ok(Reply::Integer(0)) };
    let is_refused = match old.deadline {
        Some(current) => nx || (gt && at <= current) || (lt && at >= current),
        None => xx || gt,
    };
    if !is_refused {
        set_deadline(context, words[1], &old, at)?;
    }
    Ok(Reply::count(!is_refused))
}

fn ttl(context: &mut Context, key: &[u8], unit: Unit) -> Result {
    let Some(value) = context.find(key)? else { return Ok(Reply::Integer(-2)) };
    let Some(deadline) = value.deadline else { return Ok(Reply::Integer(-1)) };
    let ms = deadline.saturating_sub(unit.origin(context)?).max(0);
    Ok(Reply::Integer(ms.saturating_add(unit.ms / 2) / unit.ms))
}

fn persist(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(old) = context.find(words[1])? else { return Ok(Reply::Integer(0)) };
    clear_deadline(context, words[1], &old).map(Reply::count)
}
