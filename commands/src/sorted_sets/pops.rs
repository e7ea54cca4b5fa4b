//! Commands that remove and return the members at one end.

use super::listing;
use super::member::Pair;
use super::set::SortedSet;
use crate::args::{at_least, is, positive, timeout_seconds};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Order::{self, Ascending, Descending};

/// Pops up to `count` members of the first of `keys` that exists.
fn pop<'a>(
    context: &mut Context,
    keys: &[&'a [u8]],
    order: Order,
    count: u64,
) -> Result<Option<(&'a [u8], Vec<Pair>)>> {
    for key in keys {
        let Some(mut set) = SortedSet::open(context, key)? else { continue };
        if count == 0 {
            break;
        }
        let found = set.by_rank(context, order, 0, count)?;
        let pairs = set.pop(context, found)?;
        set.rest.popped = (count == 1).then_some(order);
        set.save(context, if order == Ascending { "zpopmin" } else { "zpopmax" })?;
        return Ok(Some((key, pairs)));
    }
    Ok(None)
}

/// `ZPOPMIN` and `ZPOPMAX`.
pub(super) fn zpop(context: &mut Context, words: &[&[u8]], order: Order) -> Result {
    let count = match &words[2..] {
        [] => None,
        [count] => Some(positive(count)?),
        _ => return Err(Error::SYNTAX),
    };
    let (_, pairs) = pop(context, &words[1..2], order, count.unwrap_or(1))?.unwrap_or_default();
    Ok(listing(pairs, true, context.resp3 && count.is_some()))
}

/// `BZPOPMIN` and `BZPOPMAX`.
pub(super) fn bzpop(context: &mut Context, words: &[&[u8]], order: Order) -> Result {
    let (keys, timeout) = (&words[1..words.len() - 1], timeout_seconds(words[words.len() - 1])?);
    let Some((key, mut pairs)) = pop(context, keys, order, 1)? else {
        return context.block(keys, timeout, Reply::NilArray);
    };
    let (member, score) = pairs.pop().ok_or(Error::CORRUPT)?;
    Ok(Reply::Array(vec![Reply::bulk(key), Reply::Bulk(member), Reply::Double(score)]))
}

/// The arguments of `ZMPOP`.
struct MultiPop<'a> {
    keys: &'a [&'a [u8]],
    order: Order,
    count: u64,
}

impl<'a> MultiPop<'a> {
    /// `words` start with the number of keys.
    fn parse(words: &'a [&'a [u8]]) -> Result<Self> {
        let keys = at_least(words[0], 1, "ERR numkeys should be greater than 0")?;
        let Some((keys, [end, options @ ..])) = words[1..].split_at_checked(keys as usize) else {
            return Err(Error::SYNTAX);
        };
        let order = match end {
            _ if is(end, "min") => Ascending,
            _ if is(end, "max") => Descending,
            _ => return Err(Error::SYNTAX),
        };
        let (count, rest) = match options {
            [word, count, rest @ ..] if is(word, "count") => {
                (at_least(count, 1, "ERR count should be greater than 0")? as u64, rest)
            }
            _ => (1, options),
        };
        if rest.is_empty() { Ok(MultiPop { keys, order, count }) } else { Err(Error::SYNTAX) }
    }

    fn run(&self, context: &mut Context) -> Result<Option<Reply>> {
        let popped = pop(context, self.keys, self.order, self.count)?;
        Ok(popped
            .map(|(key, pairs)| Reply::Array(vec![Reply::bulk(key), listing(pairs, true, true)])))
    }
}

pub(super) fn zmpop(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(MultiPop::parse(&words[1..])?.run(context)?.unwrap_or(Reply::NilArray))
}

pub(super) fn bzmpop(context: &mut Context, words: &[&[u8]]) -> Result {
    let (pop, timeout) = (MultiPop::parse(&words[2..])?, timeout_seconds(words[1])?);
    pop.run(context)?.map_or_else(|| context.block(pop.keys, timeout, Reply::NilArray), Ok)
}
