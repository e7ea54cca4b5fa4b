//! Intersections, unions and differences of sets. Members are compared by their ids, so a long
//! member is read only if it is part of the result.

use super::{member, open};
use crate::args::{at_least, is};
use crate::context::Context;
use crate::dictionary::{Dictionary, Entry};
use crate::error::{Error, Result};
use crate::layout::Kind;
use crate::reply::Reply;
use std::collections::BTreeSet;

/// Entries, each with the set that it is from.
type Members<'a> = Vec<(&'a Dictionary, Entry)>;

/// Combines sets. An absent key is `None`.
type Operation = for<'a> fn(&mut Context, &'a [Option<Dictionary>]) -> Result<Members<'a>>;

fn open_all(context: &mut Context, keys: &[&[u8]]) -> Result<Vec<Option<Dictionary>>> {
    keys.iter().map(|key| open(context, key)).collect()
}

pub(super) fn reply(context: &mut Context, words: &[&[u8]], operation: Operation) -> Result {
    let sets = open_all(context, &words[1..])?;
    let members = operation(context, &sets)?;
    let members = members.iter().map(|(set, entry)| member(context, set, entry));
    members.collect::<Result<_>>().map(Reply::Set)
}

pub(super) fn store(
    context: &mut Context,
    words: &[&[u8]],
    operation: Operation,
    event: &str,
) -> Result {
    let sets = open_all(context, &words[2..])?;
    let members = operation(context, &sets)?;
    if members.is_empty() {
        let nothing = context.new_collection(words[1], Kind::Set)?;
        return context.save(&nothing).map(|()| Reply::Integer(0));
    }
    let mut result = Dictionary::new(context, words[1], Kind::Set)?;
    for (set, entry) in &members {
        let name = set.name(context, entry)?;
        result.put(context, (&entry.id, None), &name, &[])?;
    }
    result.save(context, event)?;
    Ok(Reply::count(result.len()))
}

/// The sets from the smallest to the largest. There are none if a key is absent.
fn by_size(sets: &[Option<Dictionary>]) -> Vec<&Dictionary> {
    let mut sets = sets.iter().map(Option::as_ref).collect::<Option<Vec<_>>>().unwrap_or_default();
    sets.sort_by_key(|set| set.len());
    sets
}

fn is_in_all(context: &mut Context, sets: &[&Dictionary], entry: &Entry) -> Result<bool> {
    for set in sets {
        if set.find(context, &entry.id)?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(super) fn intersection<'a>(
    context: &mut Context,
    sets: &'a [Option<Dictionary>],
) -> Result<Members<'a>> {
    let mut members = Vec::new();
    if let Some((smallest, others)) = by_size(sets).split_first() {
        for entry in smallest.entries(context)? {
            if is_in_all(context, others, &entry)? {
                members.push((*smallest, entry));
            }
        }
    }
    Ok(members)
}

pub(super) fn sintercard(context: &mut Context, words: &[&[u8]]) -> Result {
    let keys = at_least(words[1], 1, "ERR numkeys should be greater than 0")?;
    let (keys, options) = (words[2..].split_at_checked(keys as usize))
        .ok_or(Error::fixed("ERR Number of keys can't be greater than number of args"))?;
    let mut limit = 0;
    for option in options.chunks(2) {
        match option {
            [name, value] if is(name, "limit") => {
                limit = at_least(value, 0, "ERR LIMIT can't be negative")? as u64;
            }
            _ => return Err(Error::SYNTAX),
        }
    }
    let limit = if limit == 0 { u64::MAX } else { limit };
    let sets = open_all(context, keys)?;
    let sets = by_size(&sets);
    let (smallest, others) = match &sets[..] {
        [] => return Ok(Reply::Integer(0)),
        [only] => return Ok(Reply::count(only.len().min(limit))),
        [smallest, others @ ..] => (smallest, others),
    };
    let (mut walk, mut count) = (smallest.walk(context, 0, limit as usize)?, 0);
    while count < limit
        && let Some(entry) = walk.next(context)?
    {
        count += u64::from(is_in_all(context, others, &entry)?);
    }
    Ok(Reply::count(count))
}

pub(super) fn union<'a>(
    context: &mut Context,
    sets: &'a [Option<Dictionary>],
) -> Result<Members<'a>> {
    let (mut members, mut seen) = (Vec::new(), BTreeSet::new());
    for set in sets.iter().flatten() {
        let entries = set.entries(context)?;
        context.spend(entries.len())?;
        let new = entries.into_iter().filter(|entry| seen.insert(entry.id.clone()));
        members.extend(new.map(|entry| (set, entry)));
    }
    Ok(in_order_of_a_new_set(members))
}

pub(super) fn difference<'a>(
    context: &mut Context,
    sets: &'a [Option<Dictionary>],
) -> Result<Members<'a>> {
    let [Some(first), others @ ..] = sets else { return Ok(Vec::new()) };
    let entries = first.entries(context)?;
    // A set that is smaller than the first is cheaper to read than to ask for each member.
    let (smaller, larger): (Vec<_>, Vec<_>) =
        others.iter().flatten().partition(|set| set.len() < first.len());
    let mut excluded = BTreeSet::new();
    for set in smaller {
        let entries = set.entries(context)?;
        context.spend(entries.len())?;
        excluded.extend(entries.into_iter().map(|entry| entry.id));
    }
    let mut members = Vec::new();
    'entries: for entry in entries.into_iter().filter(|entry| !excluded.contains(&entry.id)) {
        for set in &larger {
            if set.find(context, &entry.id)?.is_some() {
                continue 'entries;
            }
        }
        members.push((first, entry));
    }
    Ok(in_order_of_a_new_set(members))
}

/// Redis collects a union or a difference in a set, where the leading integers ascend.
fn in_order_of_a_new_set(mut members: Members) -> Members {
    let integers = members.iter().take_while(|(_, entry)| entry.integer().is_some()).count();
    members[..integers].sort_by_cached_key(|(_, entry)| entry.integer());
    members
}
