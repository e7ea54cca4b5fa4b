//! `XREAD` and `XREADGROUP`.

use super::group::{Group, Pending, PendingWalk};
use super::id::Id;
use super::stream::{Entries, PAGE_ENTRIES, Page, Stream};
use crate::args::{integer, is, shown, timeout_ms};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Order::Ascending;
use std::collections::{BTreeSet, VecDeque};

struct Request<'a> {
    count: u64,
    timeout: Option<u64>,
    /// The names of the group and the consumer.
    group: Option<(&'a [u8], &'a [u8])>,
    no_ack: bool,
    keys: &'a [&'a [u8]],
    ids: &'a [&'a [u8]],
}

impl<'a> Request<'a> {
    fn parse(words: &'a [&'a [u8]], is_group: bool, in_script: bool) -> Result<Self> {
        let (mut count, mut timeout, mut group, mut no_ack) = (0, None, None, false);
        let only_for_groups = |option| {
            let why = "is only supported by XREADGROUP. You called XREAD instead.";
            if is_group {
                Ok(())
            } else {
                Err(Error::new(format!("ERR The {option} option {why}")))
            }
        };
        let mut options = &words[1..];
        let streams = loop {
            options = match options {
                [word, streams @ ..] if is(word, "streams") && !streams.is_empty() => {
                    break streams;
                }
                [word, _, ..] if is(word, "block") && in_script => {
                    let why = "command is not allowed with BLOCK option from scripts";
                    return Err(Error::new(format!("ERR {} {why}", shown(words[0]))));
                }
                [word, ms, rest @ ..] if is(word, "block") => {
                    timeout = Some(timeout_ms(ms)?);
                    rest
                }
                [word, number, rest @ ..] if is(word, "count") => {
                    count = integer(number)?;
                    rest
                }
                [word, name, consumer, rest @ ..] if is(word, "group") => {
                    only_for_groups("GROUP")?;
                    group = Some((*name, *consumer));
                    rest
                }
                [word, rest @ ..] if is(word, "noack") => {
                    only_for_groups("NOACK")?;
                    no_ack = true;
                    rest
                }
                _ => return Err(Error::SYNTAX),
            };
        };
        if streams.len() % 2 == 1 {
            let (name, sign) = if is_group { ("xreadgroup", '>') } else { ("xread", '$') };
            return Err(Error::new(format!(
                "ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{sign}' \
                 must be specified."
            )));
        }
        let (keys, ids) = streams.split_at(streams.len() / 2);
        let count = if count > 0 { count as u64 } else { u64::MAX };
        Ok(Request { count, timeout, group, no_ack, keys, ids })
    }

    /// Estimates how many entries each stream gives.
    fn share(&self) -> u64 {
        self.count.min(PAGE_ENTRIES / self.keys.len() as u64)
    }

    /// Starts a walk over the entries after an ID, if there can be any.
    fn after(&self, stream: &Stream, id: Id) -> Option<Entries> {
        let start = id.next().filter(|_| id < stream.last)?;
        Some(stream.walk(start, Id::MAX, Ascending, self.share()))
    }

    /// Collects the entries of several streams. They take turns, so that a backlog in one does not
    /// fill the page, and a random one begins, since a single entry may fill it. `next` gets the
    /// place of a stream, and gives its next entry if that fits.
    fn take_turns(
        &self,
        context: &mut Context,
        streams: usize,
        mut next: impl FnMut(&mut Context, usize) -> Result<Option<Reply>>,
    ) -> Result<Vec<Vec<Reply>>> {
        let (mut taken, mut turns) = (vec![Vec::new(); streams], VecDeque::from_iter(0..streams));
        turns.rotate_left(context.random_below(streams as u64) as usize);
        while let Some(place) = turns.pop_front() {
            if (taken[place].len() as u64) < self.count
                && let Some(entry) = next(context, place)?
            {
                taken[place].push(entry);
                turns.push_back(place);
            }
        }
        Ok(taken)
    }
}

/// Reads the next entry of a walk, if it fits the page.
fn next_entry(
    context: &mut Context,
    stream: &Stream,
    walk: &mut Option<Entries>,
    page: &mut Page,
) -> Result<Option<(Id, Reply)>> {
    let Some(walk) = walk.as_mut().filter(|_| !page.is_closed()) else { return Ok(None) };
    let Some(entry) = walk.next(context, stream)? else { return Ok(None) };
    let (reply, bytes) = stream.show(context, &entry)?;
    Ok(page.admit(bytes).then_some((entry.id, reply)))
}

/// What `XREADGROUP` hands to its consumer from one stream.
struct Delivery<'a> {
    group: Group<'a>,
    /// The number of the consumer.
    owner: u64,
    source: Source,
}

enum Source {
    /// The entries that the group has not had.
    New { walk: Option<Entries>, no_ack: bool },
    /// The consumer's pending entries.
    Pending { walk: PendingWalk, is_first: bool },
}

impl Delivery<'_> {
    /// Hands over the next entry, if it fits the page.
    fn next(&mut self, context: &mut Context, page: &mut Page) -> Result<Option<Reply>> {
        let (group, owner, time) = (&mut self.group, self.owner, super::now(context)?);
        match &mut self.source {
            Source::New { walk, no_ack } => {
                let Some((id, reply)) = next_entry(context, group.stream, walk, page)? else {
                    return Ok(None);
                };
                group.advance(id);
                if !*no_ack {
                    let old = group.find_pending(context, id)?;
                    group.assign(context, old, Pending { id, owner, time, deliveries: 1 })?;
                    group.consumer(context, owner)?.active = time;
                }
                Ok(Some(reply))
            }
            Source::Pending { walk, is_first } => {
                let Some(old) = walk.next(context, group)? else { return Ok(None) };
                let entry = group.stream.entry(context, old.id)?;
                let (reply, bytes) = match &entry {
                    Some(entry) => group.stream.show(context, entry)?,
                    None => (Reply::Array(vec![old.id.reply(), Reply::NilArray]), 0),
                };
                // An empty list would say that nothing more is pending.
                if !page.admit(bytes) && !*is_first {
                    return Ok(None);
                }
                *is_first = false;
                if entry.is_some() {
                    let new = Pending { time, deliveries: old.deliveries.wrapping_add(1), ..old };
                    group.assign(context, Some(old), new)?;
                }
                Ok(Some(reply))
            }
        }
    }
}

/// The places of the keys.
pub(super) fn keys(words: &[&[u8]]) -> Vec<usize> {
    let Ok(Request { keys, .. }) = Request::parse(words, true, false) else { return Vec::new() };
    (words.len() - 2 * keys.len()..words.len() - keys.len()).collect()
}

/// The reply of entries by stream.
fn by_stream(context: &Context, served: Vec<(&[u8], Vec<Reply>)>) -> Reply {
    let pairs = served.into_iter().map(|(key, entries)| (Reply::bulk(key), Reply::Array(entries)));
    match pairs.len() {
        0 => Reply::NilArray,
        _ if context.resp3 => Reply::Map(pairs.collect()),
        _ => Reply::Array(pairs.map(|(key, entries)| Reply::Array(vec![key, entries])).collect()),
    }
}

pub(super) fn xread(context: &mut Context, words: &[&[u8]]) -> Result {
    let request = Request::parse(words, false, context.in_script)?;
    let (mut page, mut streams, mut resolved) = (Page::default(), Vec::new(), Vec::new());
    for (key, id) in request.keys.iter().zip(request.ids) {
        let stream = Stream::open(context, key)?;
        let after = match *id {
            b"$" => stream.as_ref().map_or(Id::ZERO, |stream| stream.last),
            b">" => {
                return Err(Error::fixed(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP \
                     <group> <consumer> option.",
                ));
            }
            _ => Id::parse(id)?,
        };
        resolved.push(after);
        streams.extend(stream.map(|stream| (*key, request.after(&stream, after), stream)));
    }
    let taken = request.take_turns(context, streams.len(), |context, place| {
        let (_, walk, stream) = &mut streams[place];
        Ok(next_entry(context, stream, walk, &mut page)?.map(|(_, reply)| reply))
    })?;
    let served = streams.iter().map(|(key, ..)| *key).zip(taken);
    let served: Vec<_> = served.filter(|(_, entries)| !entries.is_empty()).collect();
    let Some(timeout) = request.timeout.filter(|_| served.is_empty()) else {
        return Ok(by_stream(context, served));
    };
    // `$` stands for the last ID of this try, or later tries would skip what came meanwhile.
    let mut again = Vec::new();
    if request.ids.iter().any(|id| id == b"$") {
        again.extend(words[..words.len() - resolved.len()].iter().map(|word| word.to_vec()));
        again.extend(resolved.iter().map(|id| id.text().into_bytes()));
    }
    context.block_as(request.keys, timeout, Reply::NilArray, again)
}

pub(super) fn xreadgroup(context: &mut Context, words: &[&[u8]]) -> Result {
    let request = Request::parse(words, true, context.in_script)?;
    let (name, consumer) =
        request.group.ok_or(Error::fixed("ERR Missing GROUP option for XREADGROUP"))?;
    let (mut streams, mut waits) = (Vec::new(), request.timeout.is_some() && context.may_block);
    for (key, id) in request.keys.iter().zip(request.ids) {
        let no_group = || {
            let (key, name) = (shown(key), shown(name));
            Error::new(format!(
                "NOGROUP No such key '{key}' or consumer group '{name}' in XREADGROUP with GROUP \
                 option"
            ))
        };
        let stream = Stream::open(context, key)?.ok_or_else(no_group)?;
        let last = stream.group(context, name)?.ok_or_else(no_group)?.last;
        let history = history_start(id)?;
        waits = waits
            && history.is_none()
            && (last >= stream.last || stream.top(context)?.is_none_or(|top| top <= last));
        streams.push((stream, history));
    }
    let (mut page, mut served) = (Page::default(), Vec::new());
    // If a key is given twice, its group must be read again after the earlier changes.
    let has_repeats = BTreeSet::from_iter(request.keys).len() < streams.len();
    for streams in streams.chunks(if has_repeats { 1 } else { streams.len() }) {
        let mut deliveries = Vec::new();
        for (stream, history) in streams {
            let mut group = stream.group(context, name)?.ok_or(Error::CORRUPT)?;
            if waits && group.find_consumer(context, consumer)?.is_some() {
                // The consumer's time stays as it is, so that an idle worker writes nothing.
                continue;
            }
            let owner = group.see(context, consumer)?;
            let source = match *history {
                Some(start) => Source::Pending {
                    walk: group.walk(Some(owner), (start, Id::MAX), Ascending, request.share()),
                    is_first: true,
                },
                None => {
                    Source::New { walk: request.after(stream, group.last), no_ack: request.no_ack }
                }
            };
            deliveries.push(Delivery { group, owner, source });
        }
        let taken = request.take_turns(context, deliveries.len(), |context, place| {
            deliveries[place].next(context, &mut page)
        })?;
        for (Delivery { group, source, .. }, entries) in deliveries.into_iter().zip(taken) {
            group.save(context)?;
            if matches!(source, Source::Pending { .. }) || !entries.is_empty() {
                served.push((&group.stream.rows.key[..], entries));
            }
        }
    }
    match request.timeout.filter(|_| waits) {
        Some(timeout) => context.block(request.keys, timeout, Reply::NilArray),
        None => Ok(by_stream(context, served)),
    }
}

/// The first pending entry that an ID of `XREADGROUP` asks for, or `None` for new entries. Redis
/// takes the greatest ID for `>`.
fn history_start(word: &[u8]) -> Result<Option<Id>> {
    match word {
        b">" => Ok(None),
        b"$" => Err(Error::fixed(
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the \
             history of this consumer by specifying a proper ID, or use the > ID to get new \
             messages. The $ ID would just return an empty result set.",
        )),
        _ => Ok(Id::parse(word)?.next()),
    }
}
