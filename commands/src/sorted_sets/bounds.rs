//! The three kinds of range, and the members that each selects.

use super::member::{Cut, Score};
use super::set::{Selection, SortedSet};
use crate::args::{integer, parse_float};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::rows::Bytes;
use crate::rows::Order::{self, Ascending, Descending};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    Lex,
}

/// An end of a range of members, as the place just before some bytes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lex {
    Before(Vec<u8>),
    End,
}

impl Lex {
    fn parse(word: &[u8], is_max: bool) -> Result<Lex> {
        match (word, is_max) {
            (b"-", _) => Ok(Lex::Before(Vec::new())),
            (b"+", _) => Ok(Lex::End),
            ([b'[', it @ ..], false) | ([b'(', it @ ..], true) => Ok(Lex::Before(it.to_vec())),
            ([b'[' | b'(', it @ ..], _) => Ok(Lex::Before([it, &[0]].concat())),
            _ => Err(Error::fixed("ERR min or max not valid string range item")),
        }
    }

    fn is_after(&self, member: &[u8]) -> bool {
        match self {
            Lex::Before(bytes) => member < &bytes[..],
            Lex::End => true,
        }
    }

    fn cut(&self, score: Score) -> Cut {
        match self {
            Lex::Before(bytes) => Cut::before(score, bytes),
            Lex::End => Cut::END,
        }
    }
}

/// An end of a range of scores. Unlike in a score, Redis allows leading spaces, no digits at all,
/// overflow and underflow.
fn score_cut(word: &[u8], is_max: bool) -> Result<Cut> {
    let (text, is_open) = word.strip_prefix(b"(").map_or((word, false), |text| (text, true));
    let text = if text.is_empty() { b"0" } else { text.trim_ascii_start() };
    let number = parse_float(text).or_else(|| str::from_utf8(text).ok()?.parse().ok());
    let number = number.filter(|number| !number.is_nan());
    let score = Score::of(number.ok_or(Error::fixed("ERR min or max is not a float"))?);
    Ok(if is_open == is_max { Cut::below(score) } else { Cut::above(score) })
}

pub(super) enum Range {
    /// Both ends are included, and a negative one counts from the end.
    Ranks(i64, i64),
    Scores(Cut, Cut),
    Members(Lex, Lex),
}

/// The `LIMIT` of a range.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub skip: u64,
    pub count: u64,
}

impl Limit {
    pub const NONE: Limit = Limit { skip: 0, count: u64::MAX };
}

impl Range {
    pub fn parse(by: By, min: &[u8], max: &[u8]) -> Result<Range> {
        Ok(match by {
            By::Rank => Range::Ranks(integer(min)?, integer(max)?),
            By::Score => Range::Scores(score_cut(min, false)?, score_cut(max, true)?),
            By::Lex => Range::Members(Lex::parse(min, false)?, Lex::parse(max, true)?),
        })
    }

    /// The members in the range. `limit` does not apply to ranks.
    pub fn select(
        &self,
        context: &mut Context,
        set: &SortedSet,
        order: Order,
        limit: Limit,
    ) -> Result<Selection> {
        let cuts = match self {
            Range::Ranks(start, stop) => {
                let (skip, count) = ranks(*start, *stop, set.len());
                return set.by_rank(context, order, skip, count);
            }
            Range::Scores(from, to) => (from.clone(), to.clone()),
            Range::Members(min, max) => match lex_cuts(context, set, min, max)? {
                Some(cuts) => cuts,
                None => return among_scores(context, set, (min, max), order, limit),
            },
        };
        set.between(context, cuts, order, limit.skip, limit.count)
    }

    pub fn count(&self, context: &mut Context, set: &SortedSet) -> Result<u64> {
        match self {
            Range::Ranks(start, stop) => Ok(ranks(*start, *stop, set.len()).1),
            Range::Scores(from, to) => set.count(context, from, to),
            Range::Members(min, max) => match lex_cuts(context, set, min, max)? {
                Some((from, to)) => set.count(context, &from, &to),
                None => Ok(self.select(context, set, Ascending, Limit::NONE)?.len()),
            },
        }
    }
}

/// How many members come before a range of ranks, and how many are in it.
fn ranks(start: i64, stop: i64, len: u64) -> (u64, u64) {
    let len = len as i64;
    let from_start = |rank: i64| if rank < 0 { rank + len } else { rank };
    let (start, stop) = (from_start(start).max(0), from_start(stop).clamp(-1, len - 1));
    (start as u64, (stop + 1 - start).max(0) as u64)
}

/// The cuts around a range of members, or `None` if different scores keep it from having any.
fn lex_cuts(
    context: &mut Context,
    set: &SortedSet,
    min: &Lex,
    max: &Lex,
) -> Result<Option<(Cut, Cut)>> {
    if min >= max {
        return Ok(Some((Cut::END, Cut::END)));
    }
    if (min, max) == (&Lex::Before(Vec::new()), &Lex::End) {
        return Ok(Some((Cut::START, Cut::END)));
    }
    let (first, last) = (set.end_score(context, Ascending)?, set.end_score(context, Descending)?);
    Ok((first == last).then(|| (min.cut(first), max.cut(first))))
}

/// The first member in this order.
fn end(context: &mut Context, set: &SortedSet, order: Order) -> Result<Bytes> {
    let end = set.by_rank(context, order, 0, 1)?;
    Ok(set.pairs(context, &end)?.pop().ok_or(Error::CORRUPT)?.0)
}

/// A range of members in a set with several scores, for which Redis promises no result. This is
/// what it gives for a small set: the members from the first one that has reached the range, until
/// one is beyond it.
fn among_scores(
    context: &mut Context,
    set: &SortedSet,
    (min, max): (&Lex, &Lex),
    order: Order,
    limit: Limit,
) -> Result<Selection> {
    if min.is_after(&end(context, set, Descending)?)
        || !max.is_after(&end(context, set, Ascending)?)
    {
        return Ok(Selection::EMPTY);
    }
    let (mut early, mut reached) = (0, 0);
    set.visit(context, order, &mut |_, (member, _)| {
        let (is_low, is_high) = (min.is_after(&member), !max.is_after(&member));
        let (is_early, is_late) =
            if order == Ascending { (is_low, is_high) } else { (is_high, is_low) };
        if reached == 0 && is_early {
            early += 1;
            return Ok(true);
        }
        if is_late && (reached == 0 || reached >= limit.skip) {
            return Ok(false);
        }
        reached += 1;
        Ok(reached < limit.skip.saturating_add(limit.count))
    })?;
    let count = reached.saturating_sub(limit.skip).min(limit.count);
    set.by_rank(context, order, limit.skip.saturating_add(early), count)
}
