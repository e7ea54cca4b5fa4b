//! Commands on keys of any type.

mod listing;

use crate::args::{database, is, parse_integer};
use crate::buffer::{Cursor, prefix_end};
use crate::collection::Collection;
use crate::context::Context;
use crate::dictionary::Dictionary;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{CHANGES, CREATES, DELETES, INSPECTS, READS, REPLACES, TAKES};
use crate::layout::{Kind, MainRow, Value};
use crate::notify::Class;
use crate::reply::Reply;
use crate::rows::{Bytes, Order, Table};
use crate::slices::KeyWalk;
use crate::spec::{Handler, Spec};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

const SAME_OBJECT: Error = Error::fixed("ERR source and destination objects are the same");

const fn row(name: &'static str, arity: i32, flags: &'static str, handler: Handler) -> Spec {
    Spec::new("generic", name, arity, flags, handler)
}

pub(crate) static COMMANDS: &[Spec] = &[
    row("del", -2, "write", del)
        .with(&[Fact::OnRegister, Fact::DeletesEach])
        .key_flags(DELETES)
        .keys_at(1, -1, 1)
        .doc("1.0.0", "key [key ...]", "Deletes keys, and returns how many existed."),
    row("unlink", -2, "write fast", del)
        .with(&[Fact::OnRegister, Fact::DeletesEach])
        .key_flags(DELETES)
        .keys_at(1, -1, 1)
        .doc("4.0.0", "key [key ...]", "The same as DEL."),
    row("exists", -2, "readonly fast", exists)
        .with(&[Fact::OnRegister, Fact::CountsEach])
        .key_flags(INSPECTS)
        .keys_at(1, -1, 1)
        .doc("1.0.0", "key [key ...]", "Returns how many of the keys exist."),
    row("touch", -2, "readonly fast", exists)
        .with(&[Fact::OnRegister])
        .key_flags(INSPECTS)
        .keys_at(1, -1, 1)
        .doc("3.2.1", "key [key ...]", "The same as EXISTS, since access times are not kept."),
    row("type", 2, "readonly fast", type_of).with(&[Fact::OnRegister]).key_flags(INSPECTS).doc(
        "1.0.0",
        "key",
        "Returns a key's type, or none.",
    ),
    row("rename", 3, "write", |context, words| rename(context, words, true).map(|_| Reply::OK))
        .key_flags(TAKES)
        .later_key_flags(REPLACES)
        .keys_at(1, 2, 1)
        .also_reads()
        .doc("1.0.0", "key newkey", "Renames a key, and replaces a key that has the new name."),
    row("renamenx", 3, "write fast", |it, words| rename(it, words, false).map(Reply::count))
        .key_flags(TAKES)
        .later_key_flags(CREATES)
        .keys_at(1, 2, 1)
        .also_reads()
        .doc("1.0.0", "key newkey", "Renames a key if no key has the new name."),
    row("copy", -3, "write denyoom", copy)
        .key_flags(READS)
        .later_key_flags(REPLACES)
        .keys_at(1, 2, 1)
        .also_reads()
        .doc(
            "6.2.0",
            "source destination [DB destination-db] [REPLACE]",
            "Copies a key with its deadline.",
        )
        .differing("The copy must fit the limits of one command."),
    row("move", 3, "write fast", move_key).key_flags(CHANGES).also_reads().doc(
        "1.0.0",
        "key db",
        "Moves a key to another database, unless it exists there.",
    ),
    row("randomkey", 1, "readonly", randomkey)
        .with(&[Fact::PicksKey])
        .no_keys()
        .doc("1.0.0", "", "Returns the name of a random key.")
        .differing(
            "Every key can be chosen, but not with equal probability. With several chains, a \
             transaction or a script sees only the keys of its own.",
        ),
    row("keys", 2, "readonly", listing::keys)
        .with(&[Fact::OnRingNode, Fact::ReadsAllKeys])
        .no_keys()
        .doc("1.0.0", "pattern", "Returns the keys that match a pattern."),
    row("scan", -2, "readonly", listing::scan)
        .with(&[Fact::OnRingNode, Fact::ReadsAllKeys])
        .no_keys()
        .doc("2.8.0", "cursor [MATCH pattern] [COUNT count] [TYPE type]", "Returns a page of keys.")
        .differing("In a transaction or a script, a scan may restart if its next key is deleted."),
    Spec::container("generic", "object", OBJECT).with(&[Fact::OnRegister]).doc(
        "2.2.3",
        "",
        "Describes how a key is kept.",
    ),
];

const fn object(name: &'static str, handler: Handler) -> Spec {
    row(name, 3, "readonly", handler).keys_at(2, 2, 1)
}

static OBJECT: &[Spec] = &[
    object("object|encoding", |context, words| describe(context, words, encoding))
        .with(&[Fact::OnRegister])
        .key_flags(INSPECTS)
        .doc("2.2.3", "key", "Returns the name of an encoding that Redis uses for such a value.")
        .differing(
            "The name follows from the type and the length, and says nothing about storage.",
        ),
    object("object|refcount", |context, words| describe(context, words, |_| Ok(Reply::Integer(1))))
        .with(&[Fact::OnRegister])
        .key_flags(INSPECTS)
        .doc("2.2.3", "key", "Returns 1 for a key that exists."),
    object("object|idletime", |context, words| describe(context, words, |_| Ok(Reply::Integer(0))))
        .with(&[Fact::OnRegister])
        .key_flags(INSPECTS)
        .doc("2.2.3", "key", "Returns 0 for a key that exists.")
        .differing("Access times are not kept."),
    object("object|freq", |context, words| describe(context, words, frequency))
        .with(&[Fact::OnRegister])
        .key_flags(INSPECTS)
        .doc("4.0.0", "key", "Returns an error, as Redis does without an LFU eviction policy."),
    row("object|help", 2, "loading stale", help).with(&[Fact::OnRegister]).no_keys().doc(
        "6.2.0",
        "",
        "Lists the subcommands.",
    ),
];

fn del(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut deleted = 0;
    for key in &words[1..] {
        if context.delete(key)? {
            context.notify(Class::Generic, "del", key)?;
            deleted += 1;
        }
    }
    Ok(Reply::Integer(deleted))
}

fn exists(context: &mut Context, words: &[&[u8]]) -> Result {
    let found = words[1..].iter().map(|key| Ok(i64::from(context.find(key)?.is_some())));
    found.sum::<Result<_>>().map(Reply::Integer)
}

fn type_of(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::Simple(context.find(words[1])?.map_or("none", |value| value.kind.name()).into()))
}

/// Says whether the key was renamed.
fn rename(context: &mut Context, words: &[&[u8]], replaces: bool) -> Result<bool> {
    let (from, to) = (words[1], words[2]);
    let value = context.find(from)?.ok_or(Error::NO_SUCH_KEY)?;
    if from == to || (!replaces && context.find(to)?.is_some()) {
        return Ok(false);
    }
    context.delete(to)?;
    context.write_key(from, Some(&value), None)?;
    context.replace(to, None, &value)?;
    context.notify(Class::Generic, "rename_from", from)?;
    context.notify(Class::Generic, "rename_to", to)?;
    Ok(true)
}

/// Runs `action` with another database selected.
fn within<T>(context: &mut Context, db: u8, action: impl FnOnce(&mut Context) -> T) -> T {
    let selected = std::mem::replace(&mut context.db, db);
    let result = action(context);
    context.db = selected;
    result
}

fn copy(context: &mut Context, words: &[&[u8]]) -> Result {
    let (from, to, mut db, mut replaces) = (words[1], words[2], context.db, false);
    let mut options = words[3..].iter();
    while let Some(word) = options.next() {
        match word {
            _ if is(word, "REPLACE") => replaces = true,
            _ if is(word, "DB") => db = database(options.next().ok_or(Error::SYNTAX)?)?,
            _ => return Err(Error::SYNTAX),
        }
    }
    if db == context.db && from == to {
        return Err(SAME_OBJECT);
    }
    let Some(value) = context.find(from)? else { return Ok(Reply::Integer(0)) };
    within(context, db, |context| {
        if !replaces && context.find(to)?.is_some() {
            return Ok(Reply::Integer(0));
        }
        context.delete(to)?;
        let copy = context.duplicate(&value)?;
        context.replace(to, None, &copy)?;
        context.notify(Class::Generic, "copy_to", to)?;
        Ok(Reply::Integer(1))
    })
}

fn move_key(context: &mut Context, words: &[&[u8]]) -> Result {
    let (key, db) = (words[1], database(words[2])?);
    if db == context.db {
        return Err(SAME_OBJECT);
    }
    let Some(value) = context.find(key)? else { return Ok(Reply::Integer(0)) };
    if within(context, db, |context| context.find(key))?.is_some() {
        return Ok(Reply::Integer(0));
    }
    context.write_key(key, Some(&value), None)?;
    within(context, db, |context| context.replace(key, None, &value))?;
    context.notify(Class::Generic, "move_from", key)?;
    within(context, db, |context| context.notify(Class::Generic, "move_to", key))?;
    Ok(Reply::Integer(1))
}

fn randomkey(context: &mut Context, _: &[&[u8]]) -> Result {
    for _ in 0..100 {
        let Some(key) = any_key(context)? else { break };
        let is_visible = context.owns(context.db, &key) && context.may_access(&key);
        if is_visible && context.find(&key)?.is_some() {
            return Ok(Reply::Bulk(key));
        }
    }
    // Nearly all keys are due or hidden from the user.
    let mut walk = KeyWalk::new(Some(context.db), None);
    while let Some(found) = walk.next(context)? {
        if context.may_access(&found.key) && found.is_live(context)? {
            return Ok(Reply::bulk(found.key));
        }
    }
    Ok(Reply::Nil)
}

/// A random key of the selected database, which may be due.
fn any_key(context: &mut Context) -> Result<Option<Bytes>> {
    let db = [context.db];
    let main = random_row(context, Table::Keys, Included(db.into()), prefix_end(&db))?;
    if db == [0]
        && (main.is_none() || context.random_below(2) == 0)
        && let Some((key, _)) = random_row(context, Table::Strings, Unbounded, Unbounded)?
    {
        return Ok(Some(key));
    }
    main.map(|(row_key, row)| Ok(MainRow::decode(&row)?.key(&row_key).into())).transpose()
}

/// Rows have no ranks, so this splits the range at the first byte in which its ends differ, and
/// keeps a random half, until one row is left.
fn random_row(
    context: &mut Context,
    table: Table,
    from: Bound<Bytes>,
    to: Bound<Bytes>,
) -> Result<Option<(Bytes, Bytes)>> {
    let end = |context: &mut Context, from, to, order| {
        Cursor::new(table, from, to, order).expecting(1).next(&mut context.buffer)
    };
    let first = end(context, from.clone(), to.clone(), Order::Ascending)?;
    let Some((mut low, mut high)) = first.zip(end(context, from, to, Order::Descending)?) else {
        return Ok(None);
    };
    while low.0 != high.0 {
        let same = low.0.iter().zip(&*high.0).take_while(|(a, b)| a == b).count();
        let above = low.0.get(same).map_or(0, |byte| byte + 1);
        let middle = Bytes::from([&high.0[..same], &[above.midpoint(high.0[same])]].concat());
        if context.random_below(2) == 0 {
            let half = end(context, Included(low.0.clone()), Excluded(middle), Order::Descending)?;
            high = half.ok_or(Error::CORRUPT)?;
        } else {
            let half = end(context, Included(middle), Included(high.0.clone()), Order::Ascending)?;
            low = half.ok_or(Error::CORRUPT)?;
        }
    }
    Ok(Some(low))
}

fn describe(context: &mut Context, words: &[&[u8]], describe: fn(&Value) -> Result) -> Result {
    context.find(words[2])?.as_ref().map_or(Ok(Reply::Nil), describe)
}

fn encoding(value: &Value) -> Result {
    Ok(Reply::text(match value.kind {
        Kind::String if value.is_packed => "raw",
        Kind::String if parse_integer(&value.body).is_some() => "int",
        Kind::String if value.body.len() <= 44 => "embstr",
        Kind::String => "raw",
        Kind::Stream => "stream",
        Kind::Hash | Kind::Set => Dictionary::decode(Collection::decode(&[], value)?)?.encoding(),
        _ if Collection::decode(&[], value)?.total() <= 128 => "listpack",
        Kind::List => "quicklist",
        Kind::SortedSet => "skiplist",
    }))
}

fn frequency(_: &Value) -> Result {
    Err(Error::fixed("ERR An LFU maxmemory policy is not selected, access frequency not tracked."))
}

fn help(_: &mut Context, _: &[&[u8]]) -> Result {
    Ok(crate::spec::help("OBJECT", OBJECT))
}
