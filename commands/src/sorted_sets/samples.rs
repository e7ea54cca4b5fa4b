//! Commands that go by the hashes of members: scanning, and choosing at random.

use super::compat::unpacked::{MEMBER, Unpacked};
use super::member::Pair;
use super::set::SortedSet;
use super::{SMALL, listing};
use crate::args::is;
use crate::context::Context;
use crate::dictionary::scan::{Options, PAGE_BYTES, parse_cursor};
use crate::error::{Error, Result};
use crate::reply::{Reply, format_double};
use crate::rows::Order::{Ascending, Descending};
use crate::sample::{Drawn, Members, parse_count};

pub(super) fn zscan(context: &mut Context, words: &[&[u8]]) -> Result {
    let reply = |next: u64, items| Reply::Array(vec![Reply::text(next.to_string()), items]);
    let cursor = parse_cursor(words[2])?;
    let Some(set) = SortedSet::open(context, words[1])? else {
        return Ok(reply(0, Reply::Array(Vec::new())));
    };
    let options = Options::parse(&words[3..])?;
    let (pairs, next) = page(context, &set, cursor, &options)?;
    let mut items = Vec::new();
    for (member, score) in pairs {
        if options.matches(context, &member)? {
            items.extend([Reply::Bulk(member), Reply::text(format_double(score))]);
        }
    }
    Ok(reply(next, Reply::Array(items)))
}

/// The members of a page, and the next cursor.
fn page(
    context: &mut Context,
    set: &SortedSet,
    cursor: u64,
    options: &Options,
) -> Result<(Vec<Pair>, u64)> {
    if set.len() <= SMALL {
        let all = set.by_rank(context, Ascending, 0, set.len())?;
        if !set.has_long(context, &all)? {
            return Ok((set.pairs(context, &all)?, 0));
        }
    }
    let [mut packed, mut rest] =
        [(); 2].map(|()| Page { options, passed: Vec::new(), bytes: 0, next: None });
    set.packed.by_hash(context, cursor, |context, hash, live| {
        packed.add(hash, || live.map(|live| set.pair(context, live)).transpose())
    })?;
    let mut rows = set.rest.by_hash(cursor).expecting(options.count + 1);
    while set.rest.len() > 0
        && let Some(row) = rows.next(context)?
        && rest.add(Unpacked::hash_in(&row)?, || set.rest.pair_in(context, &row).map(Some))?
    {}
    let next = packed.next.into_iter().chain(rest.next).min();
    let passed = packed.passed.into_iter().chain(rest.passed);
    let pairs = passed.filter_map(|(hash, pair)| pair.filter(|_| next.is_none_or(|it| hash < it)));
    Ok((pairs.collect(), next.unwrap_or(0)))
}

/// A page of the packed members, or of the others.
struct Page<'a> {
    options: &'a Options,
    /// The hashes, each with its member unless that is gone.
    passed: Vec<(u64, Option<Pair>)>,
    bytes: usize,
    /// The first hash that did not fit.
    next: Option<u64>,
}

impl Page<'_> {
    /// Adds a member, and says whether it fit. No page ends between equal hashes.
    fn add(&mut self, hash: u64, read: impl FnOnce() -> Result<Option<Pair>>) -> Result<bool> {
        let is_full = self.passed.len() >= self.options.count || self.bytes >= PAGE_BYTES;
        if is_full && self.passed.last().is_some_and(|last| last.0 != hash) {
            self.next = Some(hash);
            return Ok(false);
        }
        let pair = read()?;
        self.bytes += pair.as_ref().map_or(0, |pair| self.options.weight(pair.0.len()));
        self.passed.push((hash, pair));
        Ok(true)
    }
}

pub(super) fn zrandmember(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(count) = words.get(2) else {
        let Some(set) = SortedSet::open(context, words[1])? else { return Ok(Reply::Nil) };
        return Ok(Reply::bulk_or_nil(sample(context, &set, 1, true)?.pop().map(|pair| pair.0)));
    };
    let count = parse_count(count)?;
    let with_scores = match &words[3..] {
        [] => false,
        [word] if is(word, "withscores") => true,
        _ => return Err(Error::SYNTAX),
    };
    if with_scores && count.abs() > i64::MAX / 2 {
        return Err(Error::fixed("ERR value is out of range"));
    }
    let pairs = match SortedSet::open(context, words[1])? {
        Some(set) if count < 0 => sample(context, &set, count.unsigned_abs(), true)?,
        Some(set) => sample(context, &set, set.len().min(count as u64), false)?,
        None => Vec::new(),
    };
    Ok(listing(pairs, with_scores, context.resp3))
}

/// Picks `count` random members.
fn sample(context: &mut Context, set: &SortedSet, count: u64, repeats: bool) -> Result<Vec<Pair>> {
    let members = Members { of: &set.rest.rows, tag: MEMBER, packed: set.packed.len(), lowest: 0 };
    let load = |context: &mut Context, drawn| match drawn {
        Drawn::Rank(rank) => set.packed.at(context, rank).and_then(|it| set.pair(context, it)),
        Drawn::Row(row) => set.rest.pair_in(context, &row),
    };
    if repeats {
        return members.with_repeats(context, count, load);
    }
    if count == set.len() {
        let all = set.by_rank(context, Descending, 0, count)?;
        return set.pairs(context, &all);
    }
    members.distinct(context, count)?.into_iter().map(|drawn| load(context, drawn)).collect()
}
