//! Writes a stream for `DUMP`, from the reply to `XINFO STREAM … FULL`.

use crate::rdb::{Listpack, Output, kind};
use crate::reply::{Reply, field, items};

/// The entries of one listpack, as in Redis by default.
const NODE_ENTRIES: usize = 100;

pub(super) fn write(info: &Reply, out: &mut Output) -> Option<()> {
    let entries = items(field(info, "entries")?)?;
    out.raw(&[kind::STREAMS[2]]);
    out.length(entries.len().div_ceil(NODE_ENTRIES) as u64);
    entries.chunks(NODE_ENTRIES).try_for_each(|entries| write_node(entries, out))?;
    out.length(entries.len() as u64);
    for name in ["last-generated-id", "recorded-first-entry-id", "max-deleted-entry-id"] {
        id(field(info, name)?)?.into_iter().for_each(|half| out.length(half));
    }
    out.length(integer(field(info, "entries-added")?)? as u64);
    counted(info, "groups", out)?.iter().try_for_each(|group| write_group(group, out))
}

fn write_node(entries: &[Reply], out: &mut Output) -> Option<()> {
    let (first, mut node) = (id(items(&entries[0])?.first()?)?, Listpack::default());
    // The counts of live and deleted entries, and one shared field that no entry uses.
    [entries.len() as i64, 0, 1, 0, 0].into_iter().for_each(|number| node.integer(number));
    for entry in entries {
        let [own, Reply::Array(words)] = items(entry)? else { return None };
        let (own, count) = (id(own)?, words.len() as i64);
        let [ms, sequence] = [0, 1].map(|half| own[half].wrapping_sub(first[half]) as i64);
        [0, ms, sequence, count / 2].into_iter().for_each(|number| node.integer(number));
        for word in words {
            node.string(bytes(word)?);
        }
        node.integer(count + 4);
    }
    out.string(first.map(u64::to_be_bytes).as_flattened());
    out.string(&node.finish());
    Some(())
}

fn write_group(group: &Reply, out: &mut Output) -> Option<()> {
    out.string(bytes(field(group, "name")?)?);
    id(field(group, "last-delivered-id")?)?.into_iter().for_each(|half| out.length(half));
    out.length(integer(field(group, "entries-read")?).unwrap_or(-1) as u64);
    for pending in counted(group, "pending", out)? {
        let [own, _consumer, time, deliveries] = items(pending)? else { return None };
        out.raw(id(own)?.map(u64::to_be_bytes).as_flattened());
        out.raw(&integer(time)?.to_le_bytes());
        out.length(integer(deliveries)? as u64);
    }
    for consumer in counted(group, "consumers", out)? {
        out.string(bytes(field(consumer, "name")?)?);
        for name in ["seen-time", "active-time"] {
            out.raw(&integer(field(consumer, name)?)?.to_le_bytes());
        }
        for pending in counted(consumer, "pending", out)? {
            out.raw(id(items(pending)?.first()?)?.map(u64::to_be_bytes).as_flattened());
        }
    }
    Some(())
}

/// Returns the items of a field, and writes their number.
fn counted<'a>(map: &'a Reply, name: &str, out: &mut Output) -> Option<&'a [Reply]> {
    items(field(map, name)?).inspect(|items| out.length(items.len() as u64))
}

fn bytes(reply: &Reply) -> Option<&[u8]> {
    if let Reply::Bulk(bytes) = reply { Some(bytes) } else { None }
}

fn integer(reply: &Reply) -> Option<i64> {
    if let Reply::Integer(number) = reply { Some(*number) } else { None }
}

fn id(reply: &Reply) -> Option<[u64; 2]> {
    let (ms, sequence) = str::from_utf8(bytes(reply)?).ok()?.split_once('-')?;
    Some([ms.parse().ok()?, sequence.parse().ok()?])
}
