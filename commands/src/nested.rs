//! Runs the commands of the data types on behalf of a command that is built on them, such as `SORT`
//! or `RESTORE`. Those then need not know any type's rows.

use crate::args::is;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::notify::Class;
use crate::reply::Reply;
use crate::rows::Bytes;
use crate::{hashes, lists, sets, sorted_sets, streams, strings};

/// Runs a command without its keyspace notifications, and returns its reply as in RESP2.
pub(crate) fn call(context: &mut Context, words: &[&[u8]]) -> Result {
    let families = [
        hashes::COMMANDS,
        sorted_sets::COMMANDS,
        streams::COMMANDS,
        lists::COMMANDS,
        sets::COMMANDS,
        strings::COMMANDS,
        hashes::expiry::COMMANDS,
    ];
    let spec = families.into_iter().flatten().find(|spec| is(words[0], spec.name()));
    let spec = spec.ok_or(Error::SYNTAX)?.resolve(words).map_err(Error::new)?;
    context.spend(1 + words.iter().map(|word| word.len() + 64).sum::<usize>() / 512)?;
    // A script's replies are not encoded yet.
    let outer = (context.notifications, context.resp3, context.in_script);
    (context.notifications, context.resp3, context.in_script) = (Some(0), false, true);
    let result = (spec.handler)(context, words);
    (context.notifications, context.resp3, context.in_script) = outer;
    result
}

/// Replaces the key `add[1]` by the collection that the command `add` makes, and notifies `event`.
/// If `add` has no elements, the key is deleted.
pub(crate) fn store(context: &mut Context, add: &[&[u8]], class: Class, event: &str) -> Result<()> {
    let key = add[1];
    let existed = context.delete(key)?;
    if add.len() == 2 {
        return if existed { context.notify(Class::Generic, "del", key) } else { Ok(()) };
    }
    call(context, add)?;
    if !existed {
        context.notify(Class::New, "new", key)?;
    }
    context.notify(class, event, key)
}

/// Returns the items of an array, a set or a map. A map's keys and values alternate.
pub(crate) fn items(reply: Reply) -> Result<Vec<Reply>> {
    match reply {
        Reply::Array(items) | Reply::Set(items) => Ok(items),
        Reply::Map(pairs) => Ok(pairs.into_iter().flat_map(<[Reply; 2]>::from).collect()),
        _ => Err(Error::CORRUPT),
    }
}

/// Returns the bytes of a bulk string.
pub(crate) fn bytes(reply: Reply) -> Result<Bytes> {
    if let Reply::Bulk(bytes) = reply { Ok(bytes) } else { Err(Error::CORRUPT) }
}

/// Runs a command that replies with a collection of strings.
pub(crate) fn strings(context: &mut Context, words: &[&[u8]]) -> Result<Vec<Bytes>> {
    items(call(context, words)?)?.into_iter().map(bytes).collect()
}

/// Runs a command that replies with members and their scores.
pub(crate) fn scored(context: &mut Context, words: &[&[u8]]) -> Result<Vec<(Bytes, f64)>> {
    let pair = |pair: &[Reply]| match pair {
        [Reply::Bulk(member), Reply::Double(score)] => Ok((member.clone(), *score)),
        _ => Err(Error::CORRUPT),
    };
    items(call(context, words)?)?.chunks(2).map(pair).collect()
}
