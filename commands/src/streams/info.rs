//! `XINFO`.

use super::group::Group;
use super::id::Id;
use super::pending::owner_name;
use super::stream::Stream;
use super::{bad_subcommand, named_group};
use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::{Reply, map};
use crate::rows::Order::{Ascending, Descending};

fn open(context: &mut Context, words: &[&[u8]]) -> Result<Stream> {
    Stream::open(context, words[2])?.ok_or(Error::NO_SUCH_KEY)
}

/// How far a group has come.
fn progress(group: &Group) -> [(&'static str, Reply); 3] {
    [
        ("last-delivered-id", group.last.reply()),
        ("entries-read", group.read.map_or(Reply::Nil, Reply::Integer)),
        ("lag", group.lag().map_or(Reply::Nil, Reply::Integer)),
    ]
}

pub(super) fn groups(context: &mut Context, words: &[&[u8]]) -> Result {
    let stream = open(context, words)?;
    let groups = stream.groups(context)?.into_iter().map(|group| {
        let counts = [
            ("name", Reply::bulk(&group.name[..])),
            ("consumers", Reply::count(group.consumers)),
            ("pending", Reply::count(group.pending)),
        ];
        map(counts.into_iter().chain(progress(&group)))
    });
    Ok(Reply::Array(groups.collect()))
}

pub(super) fn consumers(context: &mut Context, words: &[&[u8]]) -> Result {
    let (stream, now) = (open(context, words)?, super::now(context)?);
    let since = |time: i64| Reply::Integer(if time < 0 { -1 } else { (now - time).max(0) });
    let consumers = named_group(context, &stream, words[3])?.all_consumers(context)?;
    let consumers = consumers.into_iter().map(|(_, consumer)| {
        map([
            ("name", Reply::bulk(consumer.name)),
            ("pending", Reply::count(consumer.pending)),
            ("idle", since(consumer.seen)),
            ("inactive", since(consumer.active)),
        ])
    });
    Ok(Reply::Array(consumers.collect()))
}

pub(super) fn stream(context: &mut Context, words: &[&[u8]]) -> Result {
    let stream = open(context, words)?;
    // The most entries in each list of the full form.
    let full = match &words[3..] {
        [] => None,
        [full] if is(full, "full") => Some(10),
        [full, word, count] if is(full, "full") && is(word, "count") => match integer(count)? {
            0 => Some(u64::MAX),
            count => Some(count.try_into().unwrap_or(10)),
        },
        _ => return Err(bad_subcommand(words)),
    };
    // Clients expect the sizes of Redis's tree. These suit one with 100 entries in each leaf.
    let leaves = stream.len().div_ceil(100);
    let mut fields = vec![
        ("length", Reply::count(stream.len())),
        ("radix-tree-keys", Reply::count(leaves)),
        ("radix-tree-nodes", Reply::count(leaves + 1)),
        ("last-generated-id", stream.last.reply()),
        ("max-deleted-entry-id", stream.max_deleted.reply()),
        ("entries-added", Reply::count(stream.added)),
        ("recorded-first-entry-id", stream.first.reply()),
    ];
    if let Some(count) = full {
        fields.push(("entries", stream.range(context, (Id::ZERO, Id::MAX), Ascending, count)?));
        let groups = stream.groups(context)?.into_iter().map(|it| full_group(context, it, count));
        fields.push(("groups", Reply::Array(groups.collect::<Result<_>>()?)));
    } else {
        fields.push(("groups", Reply::count(stream.group_counters(context)?[0])));
        for (name, order) in [("first-entry", Ascending), ("last-entry", Descending)] {
            let shown = stream.end(context, order)?.map(|entry| stream.show(context, &entry));
            fields.push((name, shown.transpose()?.map_or(Reply::Nil, |(reply, _)| reply)));
        }
    }
    Ok(map(fields))
}

fn full_group(context: &mut Context, mut group: Group, count: u64) -> Result {
    let mut consumers = Vec::new();
    for (number, consumer) in group.all_consumers(context)? {
        consumers.push(map([
            ("name", Reply::bulk(consumer.name)),
            ("seen-time", Reply::Integer(consumer.seen)),
            ("active-time", Reply::Integer(consumer.active)),
            ("pel-count", Reply::count(consumer.pending)),
            ("pending", pending(context, &mut group, Some(number), count)?),
        ]));
    }
    let mut fields = vec![("name", Reply::bulk(&group.name[..]))];
    fields.extend(progress(&group));
    fields.extend([
        ("pel-count", Reply::count(group.pending)),
        ("pending", pending(context, &mut group, None, count)?),
        ("consumers", Reply::Array(consumers)),
    ]);
    Ok(map(fields))
}

/// The first pending entries of one consumer, or of all with their consumers' names.
fn pending(context: &mut Context, group: &mut Group, owner: Option<u64>, count: u64) -> Result {
    let (mut walk, mut listed) = (group.walk(owner, (Id::ZERO, Id::MAX), Ascending, count), vec![]);
    while (listed.len() as u64) < count
        && let Some(pending) = walk.next(context, group)?
    {
        let mut item = vec![pending.id.reply()];
        if owner.is_none() {
            item.push(owner_name(context, group, &pending)?);
        }
        item.extend([pending.time, pending.deliveries as i64].map(Reply::Integer));
        listed.push(Reply::Array(item));
    }
    Ok(Reply::Array(listed))
}
