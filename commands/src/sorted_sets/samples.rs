//! Commands that go by the hashes of members: scanning, and choosing at random.

use super::order::Cut;
use super::set::{HASH_BITS, Pair, SortedSet};
use super::{SMALL, listing};
use crate::args::is;
use crate::context::Context;
use crate::dictionary::sample::parse_count;
use crate::dictionary::scan::{Options, PAGE_BYTES, parse_cursor};
use crate::error::{Error, Result};
use crate::reply::{Reply, format_double};
use crate::rows::Order::Ascending;
use std::collections::BTreeSet;

/// A random member of a large set is one of this many that follow a random hash. More than one
/// evens out the gaps between hashes.
const NEIGHBOURS: usize = 8;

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
        if all.iter().all(|found| found.digest.is_none()) {
            return Ok((set.pairs(context, &all)?, 0));
        }
    }
    let mut rows = set.by_hash(cursor).expecting(options.count + 1);
    let (mut pairs, mut bytes, mut last) = (Vec::new(), 0, cursor);
    while let Some(row) = rows.next(context)? {
        let hash = SortedSet::hash_in(&row)?;
        if hash != last && (pairs.len() >= options.count || bytes >= PAGE_BYTES) {
            return Ok((pairs, hash));
        }
        let pair = set.pair_in(context, &row)?;
        (bytes, last) = (bytes + options.weight(pair.0.len()), hash);
        pairs.push(pair);
    }
    Ok((pairs, 0))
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

/// `count` random members.
fn sample(context: &mut Context, set: &SortedSet, count: u64, repeats: bool) -> Result<Vec<Pair>> {
    context.spend(count as usize)?;
    let mut pairs = Vec::new();
    if set.len() <= SMALL.max(count * NEIGHBOURS as u64) {
        let mut left =
            set.walk(Cut::START, Cut::END, Ascending, set.len()).take(context, u64::MAX)?;
        let is_whole = !repeats && count == set.len();
        for _ in 0..count {
            let len = left.len() as u64;
            let at = if is_whole { len - 1 } else { context.random_below(len) } as usize;
            pairs.push(set.pair(context, &left[at])?);
            if !repeats {
                left.swap_remove(at);
            }
        }
        return Ok(pairs);
    }
    let mut seen = BTreeSet::new();
    while (pairs.len() as u64) < count {
        let mut rows =
            set.by_hash(context.random_below(1 << HASH_BITS)).take(context, NEIGHBOURS)?;
        rows.extend(set.by_hash(0).take(context, NEIGHBOURS - rows.len())?);
        let row =
            rows.get(context.random_below(NEIGHBOURS as u64) as usize).ok_or(Error::CORRUPT)?;
        if repeats || seen.insert(row.suffix().to_vec()) {
            pairs.push(set.pair_in(context, row)?);
        }
    }
    Ok(pairs)
}
