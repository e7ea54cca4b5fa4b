//! `XGROUP`.

use super::group::Group;
use super::id::Id;
use super::stream::Stream;
use super::{bad_subcommand, named_group};
use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;

const NO_KEY: Error = Error::fixed(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use \
     the MKSTREAM option to create an empty stream automatically.",
);

/// The options of `CREATE` and `SETID`: `MKSTREAM`, and the number of entries read.
fn options(words: &[&[u8]]) -> Result<(bool, Option<i64>)> {
    let (mut mkstream, mut read, mut options) = (false, -1, &words[5..]);
    while let [word, rest @ ..] = options {
        match rest {
            _ if is(word, "mkstream") && is(words[1], "create") => {
                (mkstream, options) = (true, rest)
            }
            [number, rest @ ..] if is(word, "entriesread") => {
                (read, options) = (integer(number)?, rest);
            }
            _ => return Err(bad_subcommand(words)),
        }
        if read < -1 {
            return Err(Error::fixed("ERR value for ENTRIESREAD must be positive or -1"));
        }
    }
    Ok((mkstream, (read >= 0).then_some(read)))
}

fn finish(context: &mut Context, group: &Group, event: &str) -> Result<()> {
    group.save(context)?;
    group.stream.notify(context, event)
}

pub(super) fn create(context: &mut Context, words: &[&[u8]]) -> Result {
    let (mkstream, read) = options(words)?;
    let stream = match Stream::open(context, words[2])? {
        Some(stream) => stream,
        None if mkstream => {
            let mut stream = Stream::new(context, words[2])?;
            stream.save(context)?;
            stream
        }
        None => return Err(NO_KEY),
    };
    if words.len() > 8 {
        return Err(bad_subcommand(words));
    }
    let last = if words[4] == b"$" { stream.last } else { Id::parse(words[4])? };
    if stream.group(context, words[3])?.is_some() {
        return Err(Error::fixed("BUSYGROUP Consumer Group name already exists"));
    }
    let mut group = stream.new_group(context, words[3])?;
    (group.last, group.read) = (last, read);
    finish(context, &group, "xgroup-create").map(|()| Reply::OK)
}

pub(super) fn set_id(context: &mut Context, words: &[&[u8]]) -> Result {
    let (_, read) = options(words)?;
    let stream = Stream::open(context, words[2])?.ok_or(NO_KEY)?;
    let mut group = named_group(context, &stream, words[3])?;
    if words.len() > 7 {
        return Err(bad_subcommand(words));
    }
    group.last = if words[4] == b"$" { stream.last } else { Id::parse_bound(words[4], 0)? };
    group.read = read;
    finish(context, &group, "xgroup-setid").map(|()| Reply::OK)
}

pub(super) fn destroy(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut stream = Stream::open(context, words[2])?.ok_or(NO_KEY)?;
    let Some(group) = stream.group(context, words[3])? else { return Ok(Reply::Integer(0)) };
    group.destroy(context)?;
    // Its blocked consumers wake, and learn that it is gone.
    stream.save(context)?;
    stream.notify(context, "xgroup-destroy").map(|()| Reply::Integer(1))
}

pub(super) fn create_consumer(context: &mut Context, words: &[&[u8]]) -> Result {
    let stream = Stream::open(context, words[2])?.ok_or(NO_KEY)?;
    let mut group = named_group(context, &stream, words[3])?;
    if group.find_consumer(context, words[4])?.is_some() {
        return Ok(Reply::Integer(0));
    }
    group.see(context, words[4])?;
    group.save(context).map(|()| Reply::Integer(1))
}

pub(super) fn delete_consumer(context: &mut Context, words: &[&[u8]]) -> Result {
    let stream = Stream::open(context, words[2])?.ok_or(NO_KEY)?;
    let mut group = named_group(context, &stream, words[3])?;
    let Some(number) = group.find_consumer(context, words[4])? else {
        return Ok(Reply::Integer(0));
    };
    let pending = group.delete_consumer(context, number)?;
    finish(context, &group, "xgroup-delconsumer").map(|()| Reply::count(pending))
}
