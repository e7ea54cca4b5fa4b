//! The commands that take elements from an end of a list, and those that wait for one.

use super::end::End;
use super::list::List;
use super::push_event;
use crate::args::{at_least, is, positive, timeout_seconds};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Bytes;

fn pop_event(end: End) -> &'static str {
    if end == End::Left { "lpop" } else { "rpop" }
}

fn parse_end(word: &[u8]) -> Result<End> {
    match word {
        _ if is(word, "left") => Ok(End::Left),
        _ if is(word, "right") => Ok(End::Right),
        _ => Err(Error::SYNTAX),
    }
}

/// Which elements a command takes: up to `count` from the first of `keys` that exists.
struct Pop<'a> {
    keys: &'a [&'a [u8]],
    end: End,
    count: u64,
}

impl<'a> Pop<'a> {
    /// Parses `numkeys key [key ...] LEFT|RIGHT [COUNT count]`.
    fn parse(words: &'a [&'a [u8]]) -> Result<Self> {
        let keys = at_least(words[0], 1, "ERR numkeys should be greater than 0")?;
        let Some((keys, [end, options @ ..])) = words[1..].split_at_checked(keys as usize) else {
            return Err(Error::SYNTAX);
        };
        let (end, mut count) = (parse_end(end)?, None);
        for option in options.chunks(2) {
            match option {
                [name, value] if is(name, "count") && count.is_none() => {
                    count = Some(at_least(value, 1, "ERR count should be greater than 0")?);
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(Pop { keys, end, count: count.unwrap_or(1) as u64 })
    }

    /// The key and the elements that were taken from it, unless all keys are absent.
    fn take(&self, context: &mut Context) -> Result<Option<(&'a [u8], Vec<Bytes>)>> {
        for key in self.keys {
            let Some(mut list) = List::open(context, key)? else { continue };
            let elements = list.pop(context, self.end, self.count)?;
            if !elements.is_empty() {
                list.save(context, pop_event(self.end))?;
            }
            return Ok(Some((key, elements)));
        }
        Ok(None)
    }
}

fn key_and_elements((key, elements): (&[u8], Vec<Bytes>)) -> Reply {
    Reply::Array(vec![Reply::bulk(key), Reply::bulks(elements)])
}

pub(super) fn pop(context: &mut Context, words: &[&[u8]], end: End) -> Result {
    let count = match words[2..] {
        [] => None,
        [count] => Some(positive(count)?),
        _ => return Err(Error::arity(pop_event(end))),
    };
    let taken = Pop { keys: &words[1..2], end, count: count.unwrap_or(1) }.take(context)?;
    let elements = taken.map(|(_, elements)| elements);
    Ok(match count {
        Some(_) => elements.map_or(Reply::NilArray, Reply::bulks),
        None => Reply::bulk_or_nil(elements.and_then(|mut elements| elements.pop())),
    })
}

pub(super) fn bpop(context: &mut Context, words: &[&[u8]], end: End) -> Result {
    let (keys, timeout) = (&words[1..words.len() - 1], timeout_seconds(words[words.len() - 1])?);
    match (Pop { keys, end, count: 1 }).take(context)? {
        Some((key, elements)) => Ok(Reply::bulks([key.into()].into_iter().chain(elements))),
        None => context.block(keys, timeout, Reply::NilArray),
    }
}

pub(super) fn lmpop(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Pop::parse(&words[1..])?.take(context)?.map_or(Reply::NilArray, key_and_elements))
}

pub(super) fn blmpop(context: &mut Context, words: &[&[u8]]) -> Result {
    let (pop, timeout) = (Pop::parse(&words[2..])?, timeout_seconds(words[1])?);
    match pop.take(context)? {
        Some(taken) => Ok(key_and_elements(taken)),
        None => context.block(pop.keys, timeout, Reply::NilArray),
    }
}

pub(super) fn lmove(context: &mut Context, words: &[&[u8]]) -> Result {
    transfer(context, words, parse_end(words[3])?, parse_end(words[4])?, None)
}

pub(super) fn blmove(context: &mut Context, words: &[&[u8]]) -> Result {
    let (from, to) = (parse_end(words[3])?, parse_end(words[4])?);
    transfer(context, words, from, to, Some(timeout_seconds(words[5])?))
}

pub(super) fn rpoplpush(context: &mut Context, words: &[&[u8]]) -> Result {
    transfer(context, words, End::Right, End::Left, None)
}

pub(super) fn brpoplpush(context: &mut Context, words: &[&[u8]]) -> Result {
    transfer(context, words, End::Right, End::Left, Some(timeout_seconds(words[3])?))
}

/// Moves an element from the list `words[1]` to the list `words[2]`.
fn transfer(
    context: &mut Context,
    words: &[&[u8]],
    from: End,
    to: End,
    timeout: Option<u64>,
) -> Result {
    let Some(mut source) = List::open(context, words[1])? else {
        // Redis replies a nil array after a timeout, but a nil string where it may not wait.
        return match timeout.filter(|_| context.may_block) {
            Some(timeout) => context.block(&words[1..2], timeout, Reply::NilArray),
            None => Ok(Reply::Nil),
        };
    };
    let mut other = None;
    if words[1] != words[2] {
        other = Some(List::open_or_new(context, words[2])?);
    }
    let element = source.pop(context, from, 1)?.pop().ok_or(Error::CORRUPT)?;
    let destination = other.as_mut().unwrap_or(&mut source);
    destination.push(context, to, &element)?;
    destination.save(context, push_event(to))?;
    source.save(context, pop_event(from))?;
    Ok(Reply::Bulk(element))
}
