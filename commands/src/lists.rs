//! List commands. [`list`] has the rows, and [`pops`] the commands that take elements from an end.

mod compat;
mod end;
mod list;
mod pops;
#[cfg(test)]
mod tests;

use crate::args::{at_least, integer, integer_in, is};
use crate::bulks::{Bulks, Form};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{INSERTS, INSPECTS, REMOVES, TAKES};
use crate::reply::Reply;
use crate::spec::{Spec, counted_keys};
use end::End;
use list::List;
use std::ops::Range;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("list", "lpush", -3, "write denyoom fast", |c, words| push(c, words, End::Left))
        .with(&[Fact::Pushes])
        .key_flags(INSERTS)
        .doc("1.0.0", "key element [element ...]", "Adds elements at the left end of a list."),
    Spec::new("list", "rpush", -3, "write denyoom fast", |c, words| push(c, words, End::Right))
        .with(&[Fact::Pushes])
        .key_flags(INSERTS)
        .doc("1.0.0", "key element [element ...]", "Adds elements at the right end of a list."),
    Spec::new("list", "lpushx", -3, "write denyoom fast", |c, words| pushx(c, words, End::Left))
        .key_flags(INSERTS)
        .doc("2.2.0", "key element [element ...]", "Does LPUSH if the list exists."),
    Spec::new("list", "rpushx", -3, "write denyoom fast", |c, words| pushx(c, words, End::Right))
        .key_flags(INSERTS)
        .doc("2.2.0", "key element [element ...]", "Does RPUSH if the list exists."),
    Spec::new("list", "llen", 2, "readonly fast", llen).key_flags(INSPECTS).doc(
        "1.0.0",
        "key",
        "Counts the elements of a list.",
    ),
    Spec::new("list", "lindex", 3, "readonly", lindex).doc(
        "1.0.0",
        "key index",
        "Returns the element at an index.",
    ),
    Spec::new("list", "lrange", 4, "readonly", lrange).doc(
        "1.0.0",
        "key start stop",
        "Returns the elements from one index to another.",
    ),
    Spec::new("list", "lpos", -3, "readonly", lpos).doc(
        "6.0.6",
        "key element [RANK rank] [COUNT count] [MAXLEN length]",
        "Finds the indices at which a list has an element.",
    ),
    Spec::new("list", "lset", 4, "write denyoom", lset).doc(
        "1.0.0",
        "key index element",
        "Replaces the element at an index.",
    ),
    Spec::new("list", "linsert", 5, "write denyoom", linsert).key_flags(INSERTS).doc(
        "2.2.0",
        "key BEFORE|AFTER pivot element",
        "Inserts an element beside another one.",
    ),
    Spec::new("list", "lrem", 4, "write", lrem).key_flags(REMOVES).doc(
        "1.0.0",
        "key count element",
        "Removes occurrences of an element from a list.",
    ),
    Spec::new("list", "ltrim", 4, "write", ltrim).key_flags(REMOVES).doc(
        "1.0.0",
        "key start stop",
        "Keeps only the elements from one index to another.",
    ),
    Spec::new("list", "lpop", -2, "write fast", |c, words| pops::pop(c, words, End::Left))
        .key_flags(TAKES)
        .doc("1.0.0", "key [count]", "Takes elements from the left end of a list.")
        .also_reads(),
    Spec::new("list", "rpop", -2, "write fast", |c, words| pops::pop(c, words, End::Right))
        .key_flags(TAKES)
        .doc("1.0.0", "key [count]", "Takes elements from the right end of a list.")
        .also_reads(),
    Spec::new("list", "blpop", -3, "write blocking", |c, words| pops::bpop(c, words, End::Left))
        .key_flags(TAKES)
        .doc("2.0.0", "key [key ...] timeout", "Takes the leftmost element, or waits for one.")
        .keys_at(1, -2, 1)
        .also_reads(),
    Spec::new("list", "brpop", -3, "write blocking", |c, words| pops::bpop(c, words, End::Right))
        .key_flags(TAKES)
        .doc("2.0.0", "key [key ...] timeout", "Takes the rightmost element, or waits for one.")
        .keys_at(1, -2, 1)
        .also_reads(),
    Spec::new("list", "lmpop", -4, "write", pops::lmpop)
        .key_flags(TAKES)
        .doc(
            "7.0.0",
            "numkeys key [key ...] LEFT|RIGHT [COUNT count]",
            "Takes elements from the first of several lists that exists.",
        )
        .no_keys()
        .movable_keys(|words| counted_keys(words, 1).collect())
        .also_reads(),
    Spec::new("list", "blmpop", -5, "write blocking", pops::blmpop)
        .key_flags(TAKES)
        .doc(
            "7.0.0",
            "timeout numkeys key [key ...] LEFT|RIGHT [COUNT count]",
            "Does LMPOP, or waits for an element.",
        )
        .no_keys()
        .movable_keys(|words| counted_keys(words, 2).collect())
        .also_reads(),
    Spec::new("list", "lmove", 5, "write denyoom", pops::lmove)
        .key_flags(TAKES)
        .later_key_flags(INSERTS)
        .doc(
            "6.2.0",
            "source destination LEFT|RIGHT LEFT|RIGHT",
            "Moves an element from an end of one list to an end of another.",
        )
        .keys_at(1, 2, 1)
        .also_reads(),
    Spec::new("list", "blmove", 6, "write denyoom blocking", pops::blmove)
        .with(&[Fact::BlockingMove])
        .key_flags(TAKES)
        .later_key_flags(INSERTS)
        .doc(
            "6.2.0",
            "source destination LEFT|RIGHT LEFT|RIGHT timeout",
            "Does LMOVE, or waits for an element.",
        )
        .keys_at(1, 2, 1)
        .also_reads(),
    Spec::new("list", "rpoplpush", 3, "write denyoom", pops::rpoplpush)
        .key_flags(TAKES)
        .later_key_flags(INSERTS)
        .doc("1.2.0", "source destination", "Does LMOVE from the right end to the left end.")
        .keys_at(1, 2, 1)
        .also_reads(),
    Spec::new("list", "brpoplpush", 4, "write denyoom blocking", pops::brpoplpush)
        .with(&[Fact::BlockingMove])
        .key_flags(TAKES)
        .later_key_flags(INSERTS)
        .doc("2.2.0", "source destination timeout", "Does RPOPLPUSH, or waits for an element.")
        .keys_at(1, 2, 1)
        .also_reads(),
];

fn push_event(end: End) -> &'static str {
    if end == End::Left { "lpush" } else { "rpush" }
}

fn push(context: &mut Context, words: &[&[u8]], end: End) -> Result {
    let mut list = List::open_or_new(context, words[1])?;
    for element in &words[2..] {
        list.push(context, end, element)?;
    }
    list.save(context, push_event(end))?;
    Ok(Reply::count(list.len()))
}

fn pushx(context: &mut Context, words: &[&[u8]], end: End) -> Result {
    match List::open(context, words[1])? {
        Some(_) => push(context, words, end),
        None => Ok(Reply::Integer(0)),
    }
}

fn llen(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(List::open(context, words[1])?.map_or(0, |list| list.len())))
}

/// The index that a user's index stands for, if the list has it. -1 is the last one.
fn resolve_index(list: &List, index: i64) -> Option<u64> {
    let index = u64::try_from(index).ok().or_else(|| list.len().checked_add_signed(index));
    index.filter(|index| *index < list.len())
}

/// The indices from `start` to `stop` inclusive that the list has.
fn resolve_range(list: &List, start: i64, stop: i64) -> Range<u64> {
    let len = i128::from(list.len());
    let absolute = |index: i64| i128::from(index) + if index < 0 { len } else { 0 };
    let start = absolute(start).clamp(0, len);
    start as u64..(absolute(stop) + 1).clamp(start, len) as u64
}

fn lindex(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(list) = List::open(context, words[1])? else { return Ok(Reply::Nil) };
    match resolve_index(&list, integer(words[2])?) {
        Some(index) => list.get(context, index).map(Reply::Bulk),
        None => Ok(Reply::Nil),
    }
}

fn lrange(context: &mut Context, words: &[&[u8]]) -> Result {
    let (start, stop) = (integer(words[2])?, integer(words[3])?);
    let Some(list) = List::open(context, words[1])? else { return Ok(Reply::Array(Vec::new())) };
    let indices = resolve_range(&list, start, stop);
    let mut reply = Bulks::new(context, Form::Array, indices.end - indices.start);
    list.lend(context, indices, |context, element| reply.push(context, element))?;
    Ok(reply.finish())
}

/// A limit for which 0 means that there is none.
fn limit(count: i64) -> u64 {
    if count == 0 { u64::MAX } else { count.unsigned_abs() }
}

fn lpos(context: &mut Context, words: &[&[u8]]) -> Result {
    let (mut rank, mut count, mut reach) = (1, None, u64::MAX);
    for option in words[3..].chunks(2) {
        match option {
            [name, value] if is(name, "rank") => {
                rank = integer_in(value, -i64::MAX, i64::MAX)?;
                if rank == 0 {
                    return Err(Error::fixed(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the \
                         second ... or use negative to start from the end of the list",
                    ));
                }
            }
            [name, value] if is(name, "count") => {
                count = Some(limit(at_least(value, 0, "ERR COUNT can't be negative")?));
            }
            [name, value] if is(name, "maxlen") => {
                reach = limit(at_least(value, 0, "ERR MAXLEN can't be negative")?);
            }
            _ => return Err(Error::SYNTAX),
        }
    }
    let (end, skipped) = (if rank > 0 { End::Left } else { End::Right }, rank.unsigned_abs() - 1);
    let wanted = skipped.saturating_add(count.unwrap_or(1));
    let found = match List::open(context, words[1])? {
        Some(list) => list.search(context, words[2], end, wanted, reach)?,
        None => Vec::new(),
    };
    let mut found = found.into_iter().skip(skipped as usize).map(Reply::count);
    Ok(match count {
        Some(_) => Reply::Array(found.collect()),
        None => found.next().unwrap_or(Reply::Nil),
    })
}

fn lset(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut list = List::open(context, words[1])?.ok_or(Error::NO_SUCH_KEY)?;
    let index = resolve_index(&list, integer(words[2])?);
    list.set(context, index.ok_or(Error::fixed("ERR index out of range"))?, words[3])?;
    list.save(context, "lset")?;
    Ok(Reply::OK)
}

fn linsert(context: &mut Context, words: &[&[u8]]) -> Result {
    let is_after = is(words[2], "after");
    if !is_after && !is(words[2], "before") {
        return Err(Error::SYNTAX);
    }
    let Some(mut list) = List::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let Some(pivot) = list.search(context, words[3], End::Left, 1, u64::MAX)?.pop() else {
        return Ok(Reply::Integer(-1));
    };
    list.insert(context, pivot + u64::from(is_after), words[4])?;
    list.save(context, "linsert")?;
    Ok(Reply::count(list.len()))
}

fn lrem(context: &mut Context, words: &[&[u8]]) -> Result {
    let count = integer(words[2])?;
    let Some(mut list) = List::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let end = if count < 0 { End::Right } else { End::Left };
    let mut found = list.search(context, words[3], end, limit(count), u64::MAX)?;
    if !found.is_empty() {
        found.sort_unstable();
        list.remove(context, &found)?;
        list.save(context, "lrem")?;
    }
    Ok(Reply::count(found.len()))
}

fn ltrim(context: &mut Context, words: &[&[u8]]) -> Result {
    let (start, stop) = (integer(words[2])?, integer(words[3])?);
    if let Some(mut list) = List::open(context, words[1])? {
        let kept = resolve_range(&list, start, stop);
        list.cut(context, End::Right, list.len() - kept.end)?;
        list.cut(context, End::Left, kept.start)?;
        list.save(context, "ltrim")?;
    }
    Ok(Reply::OK)
}
