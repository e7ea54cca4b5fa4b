//! Commands that read, copy, count or remove a range.

use super::SMALL;
use super::bounds::{By, Limit, Range};
use super::member::Pair;
use super::set::{SortedSet, store};
use crate::args::{integer, is};
use crate::bulks::{Bulks, Form};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Order::{self, Ascending, Descending};

/// The arguments of `ZRANGE` and of its older forms.
struct Query<'a> {
    key: &'a [u8],
    range: Range,
    order: Order,
    limit: Limit,
    with_scores: bool,
}

impl<'a> Query<'a> {
    /// `words` start with the key. `form` is what the name of an older command fixes.
    fn parse(words: &[&'a [u8]], form: Option<(By, Order)>, is_stored: bool) -> Result<Self> {
        let (mut by, mut order) = form.unzip();
        let (mut with_scores, mut offset, mut count) = (false, 0, -1);
        let mut options = &words[3..];
        while let [word, rest @ ..] = options {
            options = rest;
            match rest {
                _ if !is_stored && is(word, "withscores") => with_scores = true,
                [first, second, rest @ ..] if is(word, "limit") => {
                    (offset, count, options) = (integer(first)?, integer(second)?, rest);
                }
                _ if order.is_none() && is(word, "rev") => order = Some(Descending),
                _ if by.is_none() && is(word, "byscore") => by = Some(By::Score),
                _ if by.is_none() && is(word, "bylex") => by = Some(By::Lex),
                _ => return Err(Error::SYNTAX),
            }
        }
        let (by, order) = (by.unwrap_or(By::Rank), order.unwrap_or(Ascending));
        if count != -1 && by == By::Rank {
            return Err(Error::fixed(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or \
                 BYLEX",
            ));
        }
        if with_scores && by == By::Lex {
            let text = "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
            return Err(Error::fixed(text));
        }
        let range = match order {
            Descending if by != By::Rank => Range::parse(by, words[2], words[1])?,
            _ => Range::parse(by, words[1], words[2])?,
        };
        let limit = match u64::try_from(offset) {
            Ok(skip) => Limit { skip, count: count.try_into().unwrap_or(u64::MAX) },
            Err(_) => Limit { skip: 0, count: 0 },
        };
        Ok(Query { key: words[0], range, order, limit, with_scores })
    }

    fn run(&self, context: &mut Context) -> Result<Vec<Pair>> {
        let Some(set) = SortedSet::open(context, self.key)? else { return Ok(Vec::new()) };
        let found = self.range.select(context, &set, self.order, self.limit)?;
        set.pairs(context, &found)
    }
}

/// `ZRANGE`, or an older form of it.
pub(super) fn zrange(context: &mut Context, words: &[&[u8]], form: Option<(By, Order)>) -> Result {
    let Query { key, range, order, limit, with_scores } = Query::parse(&words[1..], form, false)?;
    let Some(set) = SortedSet::open(context, key)? else { return Ok(Reply::Array(Vec::new())) };
    let found = range.select(context, &set, order, limit)?;
    let form = if with_scores && context.resp3 { Form::Pairs } else { Form::Array };
    let mut reply = Bulks::new(context, form, found.len() * if with_scores { 2 } else { 1 });
    set.lend(context, &found, |context, member, score| {
        reply.push(context, member)?;
        if with_scores { reply.push_score(context, score.number()) } else { Ok(()) }
    })?;
    Ok(reply.finish())
}

pub(super) fn zrangestore(context: &mut Context, words: &[&[u8]]) -> Result {
    let pairs = Query::parse(&words[2..], None, true)?.run(context)?;
    store(context, words[1], &pairs, "zrangestore")?;
    Ok(Reply::count(pairs.len()))
}

/// `ZCOUNT` and `ZLEXCOUNT`.
pub(super) fn zcount(context: &mut Context, words: &[&[u8]], by: By) -> Result {
    let range = Range::parse(by, words[2], words[3])?;
    let Some(set) = SortedSet::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    range.count(context, &set).map(Reply::count)
}

/// `ZREMRANGEBYRANK`, `ZREMRANGEBYSCORE` and `ZREMRANGEBYLEX`.
pub(super) fn zremrange(context: &mut Context, words: &[&[u8]], by: By) -> Result {
    let range = Range::parse(by, words[2], words[3])?;
    let Some(mut set) = SortedSet::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let before = set.len();
    let event = match by {
        By::Rank => "zremrangebyrank",
        By::Score => "zremrangebyscore",
        By::Lex => "zremrangebylex",
    };
    if before > SMALL && range.count(context, &set)? == before {
        return set.delete(context, event).map(|()| Reply::count(before));
    }
    let found = range.select(context, &set, Ascending, Limit::NONE)?;
    set.trim(context, found)?;
    let removed = before - set.len();
    if removed > 0 {
        set.save(context, event)?;
    }
    Ok(Reply::count(removed))
}
