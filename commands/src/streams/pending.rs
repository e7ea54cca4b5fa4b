//! Commands on the entries that a group has delivered and that are not acknowledged.

use super::group::{Group, Pending};
use super::id::Id;
use super::stream::{Entry, Page, Stream};
use crate::args::{integer, is, parse_integer, shown};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::rows::Order::{Ascending, Descending};

/// The most pending entries that one `XAUTOCLAIM` looks at. Its cursor leads to the others.
const ATTEMPTS: u64 = 5000;

/// Runs `action` on the group that the second and third word name.
fn with_group(
    context: &mut Context,
    words: &[&[u8]],
    action: impl FnOnce(&mut Context, Group) -> Result,
) -> Result {
    let no_group = || {
        let (key, name) = (shown(words[1]), shown(words[2]));
        Error::new(format!("NOGROUP No such key '{key}' or consumer group '{name}'"))
    };
    let stream = Stream::open(context, words[1])?.ok_or_else(no_group)?;
    let group = stream.group(context, words[2])?.ok_or_else(no_group)?;
    action(context, group)
}

pub(super) fn xack(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(stream) = Stream::open(context, words[1])? else { return Ok(Reply::Integer(0)) };
    let Some(mut group) = stream.group(context, words[2])? else { return Ok(Reply::Integer(0)) };
    let before = group.pending;
    for id in words[3..].iter().map(|word| Id::parse(word)).collect::<Result<Vec<_>>>()? {
        if let Some(pending) = group.find_pending(context, id)? {
            group.release(context, &pending)?;
        }
    }
    if group.pending < before {
        group.save(context)?;
    }
    Ok(Reply::count(before - group.pending))
}

pub(super) fn xpending(context: &mut Context, words: &[&[u8]]) -> Result {
    let (min_idle, rest) = match &words[3..] {
        [] => return with_group(context, words, summary),
        rest if !(3..=6).contains(&rest.len()) => return Err(Error::SYNTAX),
        [word, ms, rest @ ..] if is(word, "idle") => (integer(ms)?, rest),
        rest => (0, rest),
    };
    let [start, end, count, consumer @ ..] = rest else { return Err(Error::SYNTAX) };
    let count = integer(count)?.max(0) as u64;
    let range = (Id::parse_start(start)?, Id::parse_end(end)?);
    with_group(context, words, |context, mut group| {
        let (now, mut listed) = (super::now(context)?, Vec::new());
        let owner = consumer.first().map(|name| group.find_consumer(context, name)).transpose()?;
        if owner == Some(None) {
            return Ok(Reply::Array(listed));
        }
        let mut walk = group.walk(owner.flatten(), range, Ascending, count);
        while (listed.len() as u64) < count
            && let Some(pending) = walk.next(context, &group)?
        {
            if pending.idle(now) >= min_idle {
                let name = owner_name(context, &mut group, &pending)?;
                let (idle, deliveries) = (pending.idle(now), pending.deliveries as i64);
                let numbers = [idle, deliveries].map(Reply::Integer);
                listed.push(Reply::Array([[pending.id.reply(), name], numbers].concat()));
            }
        }
        Ok(Reply::Array(listed))
    })
}

/// The name of an entry's consumer.
pub(super) fn owner_name(context: &mut Context, group: &mut Group, pending: &Pending) -> Result {
    let name = &group.consumer(context, pending.owner)?.name;
    context.spend(name.len() / 64)?;
    Ok(Reply::bulk(&name[..]))
}

fn summary(context: &mut Context, group: Group) -> Result {
    if group.pending == 0 {
        return Ok(Reply::Array(vec![Reply::Integer(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    }
    let mut reply = vec![Reply::count(group.pending)];
    for order in [Ascending, Descending] {
        let end = group.walk(None, (Id::ZERO, Id::MAX), order, 1).next(context, &group)?;
        reply.push(end.ok_or(Error::CORRUPT)?.id.reply());
    }
    let owners = group.all_consumers(context)?.into_iter().filter(|(_, it)| it.pending > 0);
    let owners = owners.map(|(_, it)| Reply::bulks([it.name, it.pending.to_string().into_bytes()]));
    reply.push(Reply::Array(owners.collect()));
    Ok(Reply::Array(reply))
}

/// How entries are claimed.
struct Claim {
    now: i64,
    min_idle: i64,
    /// The time of delivery that they get.
    time: i64,
    /// The count of deliveries that they get, instead of one more.
    deliveries: Option<u64>,
    just_id: bool,
    force: bool,
    /// The group's last delivered ID is raised to this.
    last: Id,
}

impl Claim {
    fn new(context: &Context, min_idle: &[u8], command: &str) -> Result<Claim> {
        let min_idle = parse_integer(min_idle).ok_or_else(|| {
            Error::new(format!("ERR Invalid min-idle-time argument for {command}"))
        })?;
        let (now, last) = (super::now(context)?, Id::ZERO);
        Ok(Claim { now, min_idle, time: now, deliveries: None, just_id: false, force: false, last })
    }

    /// Takes the options of `XCLAIM`.
    fn parse(&mut self, mut options: &[&[u8]]) -> Result<()> {
        let number = |word, name: &str| {
            let invalid = || Error::new(format!("ERR Invalid {name} option argument for XCLAIM"));
            parse_integer(word).ok_or_else(invalid)
        };
        while let [word, rest @ ..] = options {
            options = rest;
            match rest {
                _ if is(word, "force") => self.force = true,
                _ if is(word, "justid") => self.just_id = true,
                [ms, rest @ ..] if is(word, "idle") => {
                    (self.time, options) = (self.now.saturating_sub(number(ms, "IDLE")?), rest);
                }
                [ms, rest @ ..] if is(word, "time") => {
                    (self.time, options) = (number(ms, "TIME")?, rest);
                }
                [count, rest @ ..] if is(word, "retrycount") => {
                    (self.deliveries, options) =
                        (number(count, "RETRYCOUNT")?.try_into().ok(), rest);
                }
                [id, rest @ ..] if is(word, "lastid") => {
                    (self.last, options) = (Id::parse(id)?, rest)
                }
                _ => {
                    let word = shown(word);
                    return Err(Error::new(format!("ERR Unrecognized XCLAIM option '{word}'")));
                }
            }
        }
        if !(0..=self.now).contains(&self.time) {
            self.time = self.now;
        }
        Ok(())
    }

    /// An entry as a reply, and its size.
    fn show(&self, context: &mut Context, group: &Group, entry: &Entry) -> Result<(Reply, usize)> {
        if self.just_id { Ok((entry.id.reply(), 0)) } else { group.stream.show(context, entry) }
    }

    /// Gives an entry to `owner`. `old` is what it has been so far.
    fn take(
        &self,
        context: &mut Context,
        group: &mut Group,
        (id, owner): (Id, u64),
        old: Option<Pending>,
    ) -> Result<()> {
        let counted = old.map_or(1, |old| old.deliveries).wrapping_add((!self.just_id).into());
        let deliveries = self.deliveries.unwrap_or(counted);
        group.consumer(context, owner)?.active = self.now;
        group.assign(context, old, Pending { id, owner, time: self.time, deliveries })
    }
}

pub(super) fn xclaim(context: &mut Context, words: &[&[u8]]) -> Result {
    with_group(context, words, |context, mut group| {
        let mut claim = Claim::new(context, words[4], "XCLAIM")?;
        let ids: Vec<_> = words[5..].iter().map_while(|word| Id::parse(word).ok()).collect();
        claim.parse(&words[5 + ids.len()..])?;
        group.last = group.last.max(claim.last);
        let (owner, mut claimed) = (group.see(context, words[3])?, Vec::new());
        for id in ids {
            let old = group.find_pending(context, id)?;
            let is_due = old.map_or(claim.force, |old| old.idle(claim.now) >= claim.min_idle);
            match (group.stream.entry(context, id)?, old) {
                (None, Some(old)) => group.release(context, &old)?,
                (Some(entry), _) if is_due => {
                    claim.take(context, &mut group, (id, owner), old)?;
                    claimed.push(claim.show(context, &group, &entry)?.0);
                }
                _ => {}
            }
        }
        group.save(context)?;
        Ok(Reply::Array(claimed))
    })
}

pub(super) fn xautoclaim(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut claim = Claim::new(context, words[4], "XAUTOCLAIM")?;
    let (start, mut count, mut options) = (Id::parse_start(words[5])?, 100, &words[6..]);
    while let [word, rest @ ..] = options {
        match rest {
            _ if is(word, "justid") => (claim.just_id, options) = (true, rest),
            [number, rest @ ..] if is(word, "count") => {
                let number = parse_integer(number).filter(|it| (1..=i64::MAX / 16).contains(it));
                (count, options) =
                    (number.ok_or(Error::fixed("ERR COUNT must be > 0"))? as u64, rest);
            }
            _ => return Err(Error::SYNTAX),
        }
    }
    with_group(context, words, |context, mut group| {
        let owner = group.see(context, words[3])?;
        let (mut page, mut claimed, mut deleted) = (Page::default(), Vec::new(), Vec::new());
        let mut walk = group.walk(None, (start, Id::MAX), Ascending, count + 1);
        let (mut attempts, mut next) = (ATTEMPTS.min(count * 10), walk.next(context, &group)?);
        while let Some(old) = next
            && attempts > 0
            && ((claimed.len() + deleted.len()) as u64) < count
        {
            match group.stream.entry(context, old.id)? {
                None => {
                    group.release(context, &old)?;
                    deleted.push(old.id.reply());
                }
                Some(entry) if old.idle(claim.now) >= claim.min_idle => {
                    let (reply, bytes) = claim.show(context, &group, &entry)?;
                    if !page.admit(bytes) {
                        break;
                    }
                    claim.take(context, &mut group, (old.id, owner), Some(old))?;
                    claimed.push(reply);
                }
                Some(_) => {}
            }
            (attempts, next) = (attempts - 1, walk.next(context, &group)?);
        }
        group.save(context)?;
        let cursor = next.map_or(Id::ZERO, |pending| pending.id);
        Ok(Reply::Array(vec![cursor.reply(), Reply::Array(claimed), Reply::Array(deleted)]))
    })
}
