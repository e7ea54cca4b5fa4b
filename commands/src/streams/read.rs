//! `XREAD` and `XREADGROUP`.

use super::group::{Group, Pending};
use super::id::Id;
use super::stream::{Page, Stream};
use crate::args::{integer, is, shown, timeout_ms};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Order::Ascending;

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

    /// The entries after `after`, with their IDs.
    fn entries(
        &self,
        context: &mut Context,
        stream: &Stream,
        after: Id,
        page: &mut Page,
    ) -> Result<Vec<(Id, Reply)>> {
        let mut entries = Vec::new();
        let Some(start) = after.next().filter(|_| after < stream.last) else { return Ok(entries) };
        let mut walk = stream.walk(start, Id::MAX, Ascending, self.count);
        while (entries.len() as u64) < self.count
            && let Some(entry) = walk.next(context)?
        {
            let (reply, bytes) = stream.show(context, &entry)?;
            if !page.admit(bytes) {
                break;
            }
            entries.push((entry.id, reply));
        }
        Ok(entries)
    }

    /// Hands entries that the group has not had to a consumer.
    fn deliver(
        &self,
        context: &mut Context,
        group: &mut Group,
        owner: u64,
        page: &mut Page,
    ) -> Result<Vec<Reply>> {
        let (time, mut replies) = (super::now(context)?, Vec::new());
        for (id, reply) in self.entries(context, group.stream, group.last, page)? {
            group.advance(id);
            if !self.no_ack {
                let old = group.find_pending(context, id)?;
                group.assign(context, old, Pending { id, owner, time, deliveries: 1 })?;
                group.consumer(context, owner)?.active = time;
            }
            replies.push(reply);
        }
        Ok(replies)
    }

    /// Hands a consumer its pending entries again, starting with `start`.
    fn redeliver(
        &self,
        context: &mut Context,
        group: &mut Group,
        (owner, start): (u64, Id),
        page: &mut Page,
    ) -> Result<Vec<Reply>> {
        let (time, mut replies) = (super::now(context)?, Vec::new());
        let mut walk = group.walk(Some(owner), (start, Id::MAX), Ascending, self.count);
        while (replies.len() as u64) < self.count
            && let Some(old) = walk.next(context, group)?
        {
            let entry = group.stream.entry(context, old.id)?;
            let (reply, bytes) = match &entry {
                Some(entry) => group.stream.show(context, entry)?,
                None => (Reply::Array(vec![old.id.reply(), Reply::NilArray]), 0),
            };
            // An empty list would say that nothing more is pending.
            if !page.admit(bytes) && !replies.is_empty() {
                break;
            }
            if entry.is_some() {
                let new = Pending { time, deliveries: old.deliveries.wrapping_add(1), ..old };
                group.assign(context, Some(old), new)?;
            }
            replies.push(reply);
        }
        Ok(replies)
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
    let (mut page, mut served, mut resolved) = (Page::default(), Vec::new(), Vec::new());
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
        let Some(stream) = stream else { continue };
        let entries = request.entries(context, &stream, after, &mut page)?;
        if !entries.is_empty() {
            served.push((*key, entries.into_iter().map(|(_, reply)| reply).collect()));
        }
    }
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
        streams.push((*key, stream, history));
    }
    let (mut page, mut served) = (Page::default(), Vec::new());
    for (key, stream, history) in &streams {
        // A key may be given twice, so its group is read after the earlier changes.
        let mut group = stream.group(context, name)?.ok_or(Error::CORRUPT)?;
        if waits && group.find_consumer(context, consumer)?.is_some() {
            // The consumer's time stays as it is, so that an idle worker writes nothing.
            continue;
        }
        let owner = group.see(context, consumer)?;
        let entries = match history {
            Some(start) => request.redeliver(context, &mut group, (owner, *start), &mut page)?,
            None => request.deliver(context, &mut group, owner, &mut page)?,
        };
        group.save(context)?;
        if history.is_some() || !entries.is_empty() {
            served.push((*key, entries));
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
