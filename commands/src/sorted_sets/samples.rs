//! Commands that go by the hashes of members: scanning, and choosing at random.

use super::unpacked::{MEMBER, Pair, SortedSet};
use super::{SMALL, listing};
use crate::args::is;
use crate::context::Context;
use crate::dictionary::scan::{Options, PAGE_BYTES, parse_cursor};
use crate::error::{Error, Result};
use crate::reply::{Reply, format_double};
use crate::rows::Order::{Ascending, Descending};
use crate::sample::{Members, parse_count};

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

/// Picks `count` random members.
fn sample(context: &mut Context, set: &SortedSet, count: u64, repeats: bool) -> Result<Vec<Pair>> {
    let members = Members { of: &set.rows, tag: MEMBER };
    if repeats {
        return members.with_repeats(context, count, |context, row| set.pair_in(context, &row));
    }
    if count == set.len() {
        let all = set.by_rank(context, Descending, 0, count)?;
        return set.pairs(context, &all);
    }
    members.distinct(context, count)?.iter().map(|row| set.pair_in(context, row)).collect()
}
