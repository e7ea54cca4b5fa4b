//! Unions, intersections and differences of sorted sets and plain sets.

use super::listing;
use super::member::{Pair, Score};
use super::set::{SortedSet, store};
use crate::args::{at_least, integer, is, parse_float};
use crate::collection::Collection;
use crate::context::Context;
use crate::dictionary::Dictionary;
use crate::error::{Error, Result};
use crate::layout::Kind;
use crate::reply::Reply;
use crate::rows::{Bytes, Order};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// What becomes of the result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Output {
    Reply,
    Store,
    Count,
}

enum Source {
    Absent,
    Sorted(SortedSet),
    /// Its members have the score 1.
    Plain(Dictionary),
}

impl Source {
    fn open(context: &mut Context, key: &[u8]) -> Result<Source> {
        let Some(value) = context.find(key)? else { return Ok(Source::Absent) };
        match value.kind {
            Kind::SortedSet => {
                SortedSet::decode(Collection::decode(key, &value)?).map(Source::Sorted)
            }
            Kind::Set => Dictionary::decode(Collection::decode(key, &value)?).map(Source::Plain),
            _ => Err(Error::WRONG_TYPE),
        }
    }

    fn len(&self) -> u64 {
        match self {
            Source::Absent => 0,
            Source::Sorted(set) => set.len(),
            Source::Plain(set) => set.len(),
        }
    }

    /// Calls `visit` for each member, until it returns `false`.
    fn each(
        &self,
        context: &mut Context,
        mut visit: impl FnMut(&mut Context, Pair) -> Result<bool>,
    ) -> Result<()> {
        match self {
            Source::Absent => {}
            Source::Sorted(set) => set.visit(context, Order::Ascending, &mut visit)?,
            Source::Plain(set) => {
                let mut walk = set.walk(context, 0, set.len() as usize + 1)?;
                while let Some(entry) = walk.next(context)? {
                    let member = set.name(context, &entry)?;
                    if !visit(context, (member, 1.0))? {
                        break;
                    }
                }
                // Level 1 must count its work as release 0.1.8 does.
                while !context.run_level().skips_rows() && walk.next(context)?.is_some() {}
            }
        }
        Ok(())
    }

    fn score(&self, context: &mut Context, member: &[u8]) -> Result<Option<f64>> {
        match self {
            Source::Absent => context.spend(1).map(|()| None),
            Source::Sorted(set) => Ok(set.score_of(context, member)?.map(Score::number)),
            Source::Plain(set) => Ok(set.get(context, member)?.map(|_| 1.0)),
        }
    }
}

/// Redis counts the product of 0 and infinity, and the sum of both infinities, as 0.
fn or_zero(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

fn sum(so_far: f64, next: f64) -> f64 {
    or_zero(so_far + next)
}

struct Request {
    /// Each with its weight.
    sources: Vec<(Source, f64)>,
    aggregate: fn(f64, f64) -> f64,
    with_scores: bool,
    /// The most members to count, or 0 for all.
    limit: usize,
}

impl Request {
    fn parse(
        context: &mut Context,
        words: &[&[u8]],
        op: Operation,
        output: Output,
    ) -> Result<Request> {
        let at = if output == Output::Store { 2 } else { 1 };
        let Ok(count @ 1..) = usize::try_from(integer(words[at])?) else {
            let name = String::from_utf8_lossy(words[0]).to_lowercase();
            let text = format!("ERR at least 1 input key is needed for '{name}' command");
            return Err(Error::new(text));
        };
        let (keys, mut options) = words[at + 1..].split_at_checked(count).ok_or(Error::SYNTAX)?;
        let sources = keys.iter().map(|key| Ok((Source::open(context, key)?, 1.0)));
        let sources = sources.collect::<Result<_>>()?;
        let mut request = Request { sources, aggregate: sum, with_scores: false, limit: 0 };
        let combines = op != Operation::Difference && output != Output::Count;
        while let [word, rest @ ..] = options {
            options = match rest {
                _ if combines && is(word, "weights") && rest.len() >= count => {
                    for ((_, weight), word) in request.sources.iter_mut().zip(rest) {
                        let text = "ERR weight value is not a float";
                        *weight = parse_float(word).ok_or(Error::fixed(text))?;
                    }
                    &rest[count..]
                }
                [how, rest @ ..] if combines && is(word, "aggregate") => {
                    request.aggregate = match how {
                        _ if is(how, "sum") => sum,
                        _ if is(how, "min") => |so_far, it| if it < so_far { it } else { so_far },
                        _ if is(how, "max") => |so_far, it| if it > so_far { it } else { so_far },
                        _ => return Err(Error::SYNTAX),
                    };
                    rest
                }
                _ if output == Output::Reply && is(word, "withscores") => {
                    request.with_scores = true;
                    rest
                }
                [limit, rest @ ..] if output == Output::Count && is(word, "limit") => {
                    request.limit = at_least(limit, 0, "ERR LIMIT can't be negative")? as usize;
                    rest
                }
                _ => return Err(Error::SYNTAX),
            };
        }
        if op != Operation::Difference {
            // An intersection walks only the smallest. Redis also adds scores in this order, which
            // decides how sums are rounded.
            request.sources.sort_by_key(|(source, _)| source.len());
        }
        Ok(request)
    }

    /// The resulting members, in order.
    fn run(&self, context: &mut Context, op: Operation) -> Result<Vec<Pair>> {
        let mut pairs = match op {
            Operation::Union => self.union(context)?,
            Operation::Intersection => self.intersection(context)?,
            Operation::Difference => self.difference(context)?,
        };
        context.spend(pairs.len())?;
        pairs.sort_by(|a, b| (Score::of(a.1).0, &a.0).cmp(&(Score::of(b.1).0, &b.0)));
        Ok(pairs)
    }

    fn union(&self, context: &mut Context) -> Result<Vec<Pair>> {
        let mut scores = BTreeMap::<Bytes, f64>::new();
        for (source, weight) in &self.sources {
            source.each(context, |context, (member, score)| {
                let score = or_zero(score * weight);
                let entry = scores.entry(member);
                entry.and_modify(|it| *it = (self.aggregate)(*it, score)).or_insert(score);
                context.spend(1).map(|()| true)
            })?;
        }
        Ok(scores.into_iter().collect())
    }

    fn intersection(&self, context: &mut Context) -> Result<Vec<Pair>> {
        let ((smallest, weight), mut pairs) = (&self.sources[0], Vec::new());
        smallest.each(context, |context, (member, score)| {
            let mut score = or_zero(score * weight);
            for (other, weight) in &self.sources[1..] {
                let Some(next) = other.score(context, &member)? else { return Ok(true) };
                score = (self.aggregate)(score, next * weight);
            }
            pairs.push((member, score));
            Ok(pairs.len() != self.limit)
        })?;
        Ok(pairs)
    }

    fn difference(&self, context: &mut Context) -> Result<Vec<Pair>> {
        // Reading a small source once is less work than asking it for each member.
        let small = if context.run_level().skips_rows() { self.sources[0].0.len() / 4 } else { 0 };
        let most = context.buffer.held + context.limits().command_bytes / 8;
        let (mut excluded, mut asked, mut pairs) = (BTreeSet::new(), Vec::new(), Vec::new());
        for (source, _) in &self.sources[1..] {
            let fits = |context: &Context| source.len() < small && context.buffer.held < most;
            if fits(context) {
                source.each(context, |context, (member, _)| {
                    excluded.insert(member);
                    context.spend(1).map(|()| fits(context))
                })?;
            }
            if !fits(context) {
                asked.push(source);
            }
        }
        self.sources[0].0.each(context, |context, pair| {
            if excluded.contains(&pair.0) {
                return Ok(true);
            }
            for other in &asked {
                if other.score(context, &pair.0)?.is_some() {
                    return Ok(true);
                }
            }
            pairs.push(pair);
            Ok(true)
        })?;
        Ok(pairs)
    }
}

/// `ZUNION`, `ZINTER` and `ZDIFF`.
pub(super) fn combine(context: &mut Context, words: &[&[u8]], op: Operation) -> Result {
    let request = Request::parse(context, words, op, Output::Reply)?;
    let pairs = request.run(context, op)?;
    Ok(listing(pairs, request.with_scores, context.resp3))
}

/// `ZUNIONSTORE`, `ZINTERSTORE` and `ZDIFFSTORE`.
pub(super) fn combine_into(context: &mut Context, words: &[&[u8]], op: Operation) -> Result {
    let pairs = Request::parse(context, words, op, Output::Store)?.run(context, op)?;
    let event = match op {
        Operation::Union => "zunionstore",
        Operation::Intersection => "zinterstore",
        Operation::Difference => "zdiffstore",
    };
    store(context, words[1], &pairs, event)?;
    Ok(Reply::count(pairs.len()))
}

pub(super) fn zintercard(context: &mut Context, words: &[&[u8]]) -> Result {
    let request = Request::parse(context, words, Operation::Intersection, Output::Count)?;
    Ok(Reply::count(request.intersection(context)?.len()))
}
