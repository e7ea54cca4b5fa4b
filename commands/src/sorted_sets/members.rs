//! Commands on members that are given by name.

use super::member::{Cut, Member, Score};
use super::set::SortedSet;
use crate::args::{float, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::Kind;
use crate::reply::Reply;

#[derive(Default)]
struct AddOptions {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
    ch: bool,
    incr: bool,
}

impl AddOptions {
    /// Takes the options off the front of `words`, and checks the number of the others.
    fn parse(mut self, words: &mut &[&[u8]]) -> Result<AddOptions> {
        while let [word, rest @ ..] = *words {
            *match word {
                _ if is(word, "nx") => &mut self.nx,
                _ if is(word, "xx") => &mut self.xx,
                _ if is(word, "gt") => &mut self.gt,
                _ if is(word, "lt") => &mut self.lt,
                _ if is(word, "ch") => &mut self.ch,
                _ if is(word, "incr") => &mut self.incr,
                _ => break,
            } = true;
            *words = rest;
        }
        if words.is_empty() || words.len() % 2 == 1 {
            return Err(Error::SYNTAX);
        }
        Err(Error::fixed(if self.nx && self.xx {
            "ERR XX and NX options at the same time are not compatible"
        } else if u8::from(self.nx) + u8::from(self.gt) + u8::from(self.lt) > 1 {
            "ERR GT, LT, and/or NX options at the same time are not compatible"
        } else if self.incr && words.len() > 2 {
            "ERR INCR option supports a single increment-element pair"
        } else {
            return Ok(self);
        }))
    }

    /// The score that a member gets, or `None` if the options leave it alone.
    fn apply(&self, old: Option<f64>, given: f64) -> Result<Option<f64>> {
        let Some(old) = old else { return Ok((!self.xx).then_some(given)) };
        let new = if self.incr { old + given } else { given };
        if new.is_nan() && !self.nx {
            return Err(Error::fixed("ERR resulting score is not a number (NaN)"));
        }
        let is_refused = self.nx || (self.gt && new <= old) || (self.lt && new >= old);
        Ok((!is_refused).then_some(new))
    }
}

/// Whether a `ZADD` has the option `INCR`, and so replies with a stored score.
pub(super) fn increments(words: &[&[u8]]) -> bool {
    let mut rest = words.get(2..).unwrap_or_default();
    AddOptions::default().parse(&mut rest).is_ok_and(|options| options.incr)
}

pub(super) fn zadd(context: &mut Context, words: &[&[u8]]) -> Result {
    add(context, words, AddOptions::default())
}

pub(super) fn zincrby(context: &mut Context, words: &[&[u8]]) -> Result {
    add(context, words, AddOptions { incr: true, ..AddOptions::default() })
}

fn add(context: &mut Context, words: &[&[u8]], options: AddOptions) -> Result {
    let mut pairs = &words[2..];
    let options = options.parse(&mut pairs)?;
    let scores = pairs.chunks(2).map(|pair| float(pair[0])).collect::<Result<Vec<_>>>()?;
    let mut set = SortedSet::open(context, words[1])?
        .map_or_else(|| SortedSet::new(context, words[1]), Ok)?;
    let (before, mut changed, mut last) = (set.len(), 0_u64, None);
    for (pair, given) in pairs.chunks(2).zip(scores) {
        let member = Member::new(context, pair[1])?;
        let old = set.score(context, &member)?;
        last = options.apply(old.map(Score::number), given)?;
        if let Some(new) = last.map(Score::of).filter(|new| Some(*new) != old) {
            set.put(context, &member, old, new)?;
            changed += 1;
        }
    }
    let added = set.len() - before;
    if changed > 0 {
        set.save(context, if options.incr { "zincr" } else { "zadd" })?;
    }
    if options.incr {
        return Ok(last.map_or(Reply::Nil, Reply::Double));
    }
    Ok(Reply::count(if options.ch { changed } else { added }))
}

pub(super) fn zrem(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(mut set) = SortedSet::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let before = set.len();
    for word in &words[2..] {
        let member = Member::new(context, word)?;
        set.remove(context, &member)?;
    }
    let removed = before - set.len();
    if removed > 0 {
        set.save(context, "zrem")?;
    }
    Ok(Reply::count(removed))
}

pub(super) fn zcard(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::count(context.collection(words[1], Kind::SortedSet)?.map_or(0, |it| it.total())))
}

fn score(context: &mut Context, set: Option<&SortedSet>, member: &[u8]) -> Result {
    let Some(set) = set else { return Ok(Reply::Nil) };
    Ok(set.score_of(context, member)?.map_or(Reply::Nil, |score| Reply::Double(score.number())))
}

pub(super) fn zscore(context: &mut Context, words: &[&[u8]]) -> Result {
    let set = SortedSet::open(context, words[1])?;
    score(context, set.as_ref(), words[2])
}

pub(super) fn zmscore(context: &mut Context, words: &[&[u8]]) -> Result {
    let set = SortedSet::open(context, words[1])?;
    let scores = words[2..].iter().map(|member| score(context, set.as_ref(), member));
    scores.collect::<Result<_>>().map(Reply::Array)
}

/// `ZRANK` and `ZREVRANK`.
pub(super) fn zrank(context: &mut Context, words: &[&[u8]], is_reverse: bool) -> Result {
    let with_score = match &words[3..] {
        [] => false,
        [word] if is(word, "withscore") => true,
        [_] => return Err(Error::SYNTAX),
        _ => return Err(Error::arity(if is_reverse { "zrevrank" } else { "zrank" })),
    };
    let absent = if with_score { Reply::NilArray } else { Reply::Nil };
    let Some(set) = SortedSet::open(context, words[1])? else { return Ok(absent) };
    let Some(score) = set.score_of(context, words[2])? else { return Ok(absent) };
    let rank = set.rank(context, &Cut::before(score, words[2]))?;
    let rank = Reply::count(if is_reverse { set.len() - 1 - rank } else { rank });
    Ok(if with_score { Reply::Array(vec![rank, Reply::Double(score.number())]) } else { rank })
}
