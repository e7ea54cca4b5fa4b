//! Hash commands. [`crate::dictionary`] has the rows.

pub(crate) mod expiry;

use crate::args::{integer, is, parse_integer};
use crate::context::Context;
use crate::decimal;
use crate::dictionary::listing::Listed;
use crate::dictionary::scan::scan;
use crate::dictionary::{Dictionary, Entry, Id};
use crate::error::{Error, Result};
use crate::key_use::{CHANGES, INSERTS, INSPECTS, REMOVES};
use crate::layout::Kind;
use crate::reply::Reply;
use crate::sample::parse_count;
use crate::spec::Spec;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("hash", "hset", -4, "write denyoom fast", hset).doc(
        "2.0.0",
        "key field value [field value ...]",
        "Sets fields, and counts the new ones.",
    ),
    Spec::new("hash", "hmset", -4, "write denyoom fast", hmset).doc(
        "2.0.0",
        "key field value [field value ...]",
        "Sets fields of a hash.",
    ),
    Spec::new("hash", "hsetnx", 4, "write denyoom fast", hsetnx).key_flags(INSERTS).doc(
        "2.0.0",
        "key field value",
        "Sets a field unless the hash has it.",
    ),
    Spec::new("hash", "hget", 3, "readonly fast", hget).doc(
        "2.0.0",
        "key field",
        "Returns what a field holds.",
    ),
    Spec::new("hash", "hmget", -3, "readonly fast", hmget).doc(
        "2.0.0",
        "key field [field ...]",
        "Returns what each of several fields holds.",
    ),
    Spec::new("hash", "hdel", -3, "write fast", hdel).key_flags(REMOVES).doc(
        "2.0.0",
        "key field [field ...]",
        "Removes fields from a hash.",
    ),
    Spec::new("hash", "hlen", 2, "readonly fast", hlen).key_flags(INSPECTS).doc(
        "2.0.0",
        "key",
        "Counts the fields of a hash.",
    ),
    Spec::new("hash", "hexists", 3, "readonly fast", hexists).key_flags(INSPECTS).doc(
        "2.0.0",
        "key field",
        "Says whether a hash has a field.",
    ),
    Spec::new("hash", "hstrlen", 3, "readonly fast", hstrlen).key_flags(INSPECTS).doc(
        "3.2.0",
        "key field",
        "Counts the bytes that a field holds.",
    ),
    Spec::new("hash", "hkeys", 2, "readonly", |c, words| all(c, words, Listed::Names)).doc(
        "2.0.0",
        "key",
        "Lists the fields of a hash.",
    ),
    Spec::new("hash", "hvals", 2, "readonly", |c, words| all(c, words, Listed::Values)).doc(
        "2.0.0",
        "key",
        "Lists the values of a hash.",
    ),
    Spec::new("hash", "hgetall", 2, "readonly", |c, words| all(c, words, Listed::Both)).doc(
        "2.0.0",
        "key",
        "Lists the fields of a hash with their values.",
    ),
    Spec::new("hash", "hincrby", 4, "write denyoom fast", hincrby)
        .key_flags(CHANGES)
        .doc("2.0.0", "key field increment", "Adds to the integer in a field.")
        .also_reads(),
    Spec::new("hash", "hincrbyfloat", 4, "write denyoom fast", hincrbyfloat)
        .key_flags(CHANGES)
        .doc("2.6.0", "key field increment", "Adds to the decimal number in a field.")
        .also_reads(),
    Spec::new("hash", "hrandfield", -2, "readonly", hrandfield).doc(
        "6.2.0",
        "key [count [WITHVALUES]]",
        "Picks fields of a hash at random.",
    ),
    Spec::new("hash", "hscan", -3, "readonly", |c, words| scan(c, words, Kind::Hash)).doc(
        "2.8.0",
        "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
        "Lists the fields of a hash with their values, a page at a time.",
    ),
];

fn open(context: &mut Context, key: &[u8]) -> Result<Option<Dictionary>> {
    Dictionary::open(context, key, Kind::Hash)
}

fn field(context: &mut Context, hash: &Dictionary, entry: &Entry) -> Result {
    hash.name(context, entry).map(Reply::Bulk)
}

fn value(context: &mut Context, hash: &Dictionary, entry: &Entry) -> Result {
    hash.value(context, entry).map(Reply::Bulk)
}

fn pair(context: &mut Context, hash: &Dictionary, entry: &Entry) -> Result<(Reply, Reply)> {
    Ok((field(context, hash, entry)?, value(context, hash, entry)?))
}

fn all(context: &mut Context, words: &[&[u8]], listed: Listed) -> Result {
    Dictionary::list(context, words[1], Kind::Hash, listed)
}

/// Sets the fields for the command `name`, and returns the number of new ones.
fn set_fields(context: &mut Context, words: &[&[u8]], name: &str) -> Result<u64> {
    let (pairs, []) = words[2..].as_chunks() else { return Err(Error::arity(name)) };
    let mut hash = Dictionary::open_or_new(context, words[1], Kind::Hash)?;
    let before = hash.len();
    for [field, value] in pairs {
        hash.set(context, field, value)?;
    }
    hash.save(context, "hset")?;
    Ok(hash.len() - before)
}

fn hset(context: &mut Context, words: &[&[u8]]) -> Result {
    set_fields(context, words, "hset").map(Reply::count)
}

fn hmset(context: &mut Context, words: &[&[u8]]) -> Result {
    set_fields(context, words, "hmset").map(|_| Reply::OK)
}

fn hsetnx(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut hash = Dictionary::open_or_new(context, words[1], Kind::Hash)?;
    let is_new = hash.add(context, words[2], words[3])?;
    if is_new {
        hash.save(context, "hset")?;
    }
    Ok(Reply::count(is_new))
}

/// The value of a field, or nil.
fn lookup(context: &mut Context, hash: Option<&Dictionary>, field: &[u8]) -> Result {
    let Some(hash) = hash else { return Ok(Reply::Nil) };
    hash.value_of(context, field).map(Reply::bulk_or_nil)
}

fn hget(context: &mut Context, words: &[&[u8]]) -> Result {
    let hash = open(context, words[1])?;
    lookup(context, hash.as_ref(), words[2])
}

fn hmget(context: &mut Context, words: &[&[u8]]) -> Result {
    let hash = open(context, words[1])?;
    let mut values = Vec::with_capacity(words.len() - 2);
    for field in &words[2..] {
        values.push(lookup(context, hash.as_ref(), field)?);
    }
    Ok(Reply::Array(values))
}

fn hdel(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(mut hash) = open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    hash.remove_all(context, &words[2..], "hdel").map(Reply::count)
}

fn hlen(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(open(context, words[1])?.map_or(0, |hash| hash.len())))
}

/// The entry of the field `words[2]`.
fn entry(context: &mut Context, words: &[&[u8]]) -> Result<Option<Entry>> {
    open(context, words[1])?.map_or(Ok(None), |hash| hash.get(context, words[2]))
}

fn hexists(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(entry(context, words)?.is_some()))
}

fn hstrlen(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(entry(context, words)?.map_or(0, |entry| entry.value_len)))
}

/// Replaces the number in the field `words[2]`, which is 0 if absent, and returns the new one.
fn increment<T: ToString>(
    context: &mut Context,
    words: &[&[u8]],
    event: &str,
    add: impl FnOnce(&mut Context, &[u8]) -> Result<T>,
) -> Result<T> {
    let mut hash = Dictionary::open_or_new(context, words[1], Kind::Hash)?;
    let id = Id::of(context, words[2])?;
    let old = hash.find(context, &id)?;
    let number = old.as_ref().map(|old| hash.value(context, old)).transpose()?;
    let sum = add(context, number.as_deref().unwrap_or(b"0"))?;
    hash.put(context, (&id, old.as_ref()), words[2], sum.to_string().as_bytes())?;
    hash.save(context, event)?;
    Ok(sum)
}

fn hincrby(context: &mut Context, words: &[&[u8]]) -> Result {
    let step = integer(words[3])?;
    let add = |_: &mut Context, old: &[u8]| {
        let old = parse_integer(old).ok_or(Error::fixed("ERR hash value is not an integer"))?;
        old.checked_add(step).ok_or(Error::OVERFLOW)
    };
    increment(context, words, "hincrby", add).map(Reply::Integer)
}

fn hincrbyfloat(context: &mut Context, words: &[&[u8]]) -> Result {
    let step = decimal::parse(words[3]).ok_or(Error::NOT_FLOAT)?;
    if !step.is_finite() {
        return Err(Error::fixed("ERR value is NaN or Infinity"));
    }
    let add = |context: &mut Context, old: &[u8]| {
        let old = decimal::parse(old).ok_or(Error::fixed("ERR hash value is not a float"))?;
        context.spend(old.work() + step.work())?;
        decimal::add(&old, &step).ok_or(Error::fixed("ERR increment would produce NaN or Infinity"))
    };
    increment(context, words, "hincrbyfloat", add).map(Reply::text)
}

fn hrandfield(context: &mut Context, words: &[&[u8]]) -> Result {
    let count = words.get(2).map(|count| parse_count(count)).transpose()?;
    let with_values = match words.get(3..) {
        None | Some([]) => false,
        Some([option]) if is(option, "withvalues") => true,
        Some(_) => return Err(Error::SYNTAX),
    };
    if with_values && count.is_some_and(|count| count.abs() > i64::MAX / 2) {
        return Err(Error::fixed("ERR value is out of range"));
    }
    let Some(hash) = open(context, words[1])? else {
        return Ok(count.map_or(Reply::Nil, |_| Reply::Array(Vec::new())));
    };
    let wanted = count.unwrap_or(1);
    if !with_values {
        let mut fields = hash.pick(context, wanted, |c, entry| field(c, &hash, entry))?;
        return Ok(if count.is_some() { Reply::Array(fields) } else { fields.swap_remove(0) });
    }
    let pairs = hash.pick(context, wanted, |c, entry| pair(c, &hash, entry))?;
    let pairs = pairs.into_iter().map(<[Reply; 2]>::from);
    Ok(Reply::Array(match context.resp3 {
        true => pairs.map(|pair| Reply::Array(pair.into())).collect(),
        false => pairs.flatten().collect(),
    }))
}
