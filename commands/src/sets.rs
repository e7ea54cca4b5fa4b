//! Set commands. [`crate::dictionary`] has the rows, and [`algebra`] combines sets.

mod algebra;

use crate::args::positive;
use crate::context::Context;
use crate::dictionary::listing::Listed;
use crate::dictionary::scan::scan;
use crate::dictionary::{Dictionary, Entry};
use crate::error::{Error, Result};
use crate::key_use::{INSERTS, INSPECTS, READS, REMOVES, REPLACES, TAKES};
use crate::layout::Kind;
use crate::reply::Reply;
use crate::sample::parse_count;
use crate::spec::{Spec, counted_keys};
use algebra::{difference, intersection, reply, store, union};

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("set", "sadd", -3, "write denyoom fast", sadd).key_flags(INSERTS).doc(
        "1.0.0",
        "key member [member ...]",
        "Adds members, and counts the new ones.",
    ),
    Spec::new("set", "srem", -3, "write fast", srem).key_flags(REMOVES).doc(
        "1.0.0",
        "key member [member ...]",
        "Removes members from a set.",
    ),
    Spec::new("set", "smove", 4, "write fast", smove)
        .key_flags(TAKES)
        .later_key_flags(INSERTS)
        .doc("1.0.0", "source destination member", "Takes a member from one set into another.")
        .keys_at(1, 2, 1)
        .also_reads(),
    Spec::new("set", "scard", 2, "readonly fast", scard).key_flags(INSPECTS).doc(
        "1.0.0",
        "key",
        "Counts the members of a set.",
    ),
    Spec::new("set", "sismember", 3, "readonly fast", sismember).key_flags(INSPECTS).doc(
        "1.0.0",
        "key member",
        "Says whether a set has a member.",
    ),
    Spec::new("set", "smismember", -3, "readonly fast", smismember).doc(
        "6.2.0",
        "key member [member ...]",
        "Says for each member whether a set has it.",
    ),
    Spec::new("set", "smembers", 2, "readonly", smembers).doc(
        "1.0.0",
        "key",
        "Lists the members of a set.",
    ),
    Spec::new("set", "sscan", -3, "readonly", |c, words| scan(c, words, Kind::Set)).doc(
        "2.8.0",
        "key cursor [MATCH pattern] [COUNT count]",
        "Lists the members of a set, a page at a time.",
    ),
    Spec::new("set", "srandmember", -2, "readonly", srandmember).doc(
        "1.0.0",
        "key [count]",
        "Picks members of a set at random.",
    ),
    Spec::new("set", "spop", -2, "write fast", spop)
        .key_flags(TAKES)
        .doc("1.0.0", "key [count]", "Takes members from a set at random.")
        .also_reads(),
    Spec::new("set", "sinter", -2, "readonly", |c, words| reply(c, words, intersection))
        .doc("1.0.0", "key [key ...]", "Lists the members that all of the sets have.")
        .keys_at(1, -1, 1),
    Spec::new("set", "sunion", -2, "readonly", |c, words| reply(c, words, union))
        .doc("1.0.0", "key [key ...]", "Lists the members that any of the sets has.")
        .keys_at(1, -1, 1),
    Spec::new("set", "sdiff", -2, "readonly", |c, words| reply(c, words, difference))
        .doc("1.0.0", "key [key ...]", "Lists the members that only the first of the sets has.")
        .keys_at(1, -1, 1),
    Spec::new("set", "sintercard", -3, "readonly", algebra::sintercard)
        .doc(
            "7.0.0",
            "numkeys key [key ...] [LIMIT limit]",
            "Counts the members that all of the sets have.",
        )
        .no_keys()
        .movable_keys(|words| counted_keys(words, 1).collect()),
    Spec::new("set", "sinterstore", -3, "write denyoom", sinterstore)
        .key_flags(REPLACES)
        .later_key_flags(READS)
        .doc("1.0.0", "destination key [key ...]", "Stores the result of SINTER as a set.")
        .keys_at(1, -1, 1)
        .also_reads(),
    Spec::new("set", "sunionstore", -3, "write denyoom", sunionstore)
        .key_flags(REPLACES)
        .later_key_flags(READS)
        .doc("1.0.0", "destination key [key ...]", "Stores the result of SUNION as a set.")
        .keys_at(1, -1, 1)
        .also_reads(),
    Spec::new("set", "sdiffstore", -3, "write denyoom", sdiffstore)
        .key_flags(REPLACES)
        .later_key_flags(READS)
        .doc("1.0.0", "destination key [key ...]", "Stores the result of SDIFF as a set.")
        .keys_at(1, -1, 1)
        .also_reads(),
];

fn open(context: &mut Context, key: &[u8]) -> Result<Option<Dictionary>> {
    Dictionary::open(context, key, Kind::Set)
}

fn member(context: &mut Context, set: &Dictionary, entry: &Entry) -> Result {
    set.name(context, entry).map(Reply::Bulk)
}

/// Adds members, saves if any was new, and returns the number of those.
fn add(context: &mut Context, mut set: Dictionary, members: &[&[u8]]) -> Result<u64> {
    let mut added = 0;
    for member in members {
        added += u64::from(set.add(context, member, &[])?);
    }
    if added > 0 {
        set.save(context, "sadd")?;
    }
    Ok(added)
}

fn sadd(context: &mut Context, words: &[&[u8]]) -> Result {
    let set = Dictionary::open_or_new(context, words[1], Kind::Set)?;
    add(context, set, &words[2..]).map(Reply::count)
}

fn srem(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(mut set) = open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    set.remove_all(context, &words[2..], "srem").map(Reply::count)
}

fn smove(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(mut source) = open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    if words[1] == words[2] {
        context.note_write(context.db, words[2], [None; 2])?;
        return has(context, Some(&source), words[3]);
    }
    let destination = Dictionary::open_or_new(context, words[2], Kind::Set)?;
    let moved = source.remove_all(context, &words[3..], "srem")?;
    if moved > 0 {
        // The client relies on the member even if the destination had it already.
        context.note_write(context.db, words[2], [None; 2])?;
        add(context, destination, &words[3..])?;
    }
    Ok(Reply::count(moved))
}

fn scard(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(open(context, words[1])?.map_or(0, |set| set.len())))
}

fn smembers(context: &mut Context, words: &[&[u8]]) -> Result {
    Dictionary::list(context, words[1], Kind::Set, Listed::Names)
}

fn has(context: &mut Context, set: Option<&Dictionary>, member: &[u8]) -> Result {
    Ok(Reply::count(set.map_or(Ok(None), |set| set.get(context, member))?.is_some()))
}

fn sismember(context: &mut Context, words: &[&[u8]]) -> Result {
    let set = open(context, words[1])?;
    has(context, set.as_ref(), words[2])
}

fn smismember(context: &mut Context, words: &[&[u8]]) -> Result {
    let set = open(context, words[1])?;
    let answers = words[2..].iter().map(|member| has(context, set.as_ref(), member));
    answers.collect::<Result<_>>().map(Reply::Array)
}

/// The word after the key, if there is one. No other may follow.
fn count_word<'a>(words: &[&'a [u8]]) -> Result<Option<&'a [u8]>> {
    if words.len() > 3 { Err(Error::SYNTAX) } else { Ok(words.get(2).copied()) }
}

fn srandmember(context: &mut Context, words: &[&[u8]]) -> Result {
    let count = count_word(words)?.map(parse_count).transpose()?;
    let mut members = match open(context, words[1])? {
        Some(set) => set.pick(context, count.unwrap_or(1), |c, entry| member(c, &set, entry))?,
        None => Vec::new(),
    };
    Ok(if count.is_some() { Reply::Array(members) } else { members.pop().unwrap_or(Reply::Nil) })
}

fn spop(context: &mut Context, words: &[&[u8]]) -> Result {
    let count = count_word(words)?.map(positive).transpose()?;
    let mut members = Vec::new();
    if let Some(mut set) = open(context, words[1])?.filter(|_| count != Some(0)) {
        for entry in set.sample(context, count.unwrap_or(1))? {
            members.push(member(context, &set, &entry)?);
            set.remove(context, &entry)?;
        }
        set.save(context, "spop")?;
    }
    Ok(if count.is_some() { Reply::Set(members) } else { members.pop().unwrap_or(Reply::Nil) })
}

fn sinterstore(context: &mut Context, words: &[&[u8]]) -> Result {
    store(context, words, intersection, "sinterstore")
}

fn sunionstore(context: &mut Context, words: &[&[u8]]) -> Result {
    store(context, words, union, "sunionstore")
}

fn sdiffstore(context: &mut Context, words: &[&[u8]]) -> Result {
    store(context, words, difference, "sdiffstore")
}
