//! Reads a stream with its groups, consumers and pending entries, and writes the commands that
//! rebuild it.

use super::{Export, Failure, now};
use crate::export::Word;
use crate::pages;
use chainring_client::Connection;
use redis::{Cmd, FromRedisValue, RedisResult, Value, from_redis_value, from_redis_value_ref};
use std::collections::{BTreeSet, HashMap};
use std::io::Write;

/// What `XINFO` says of a stream, a group or a consumer.
type Info = HashMap<String, Value>;

/// Writes a stream, and says whether it was there.
///
/// Its groups are read first. So an entry that is delivered meanwhile is delivered again after an
/// import, and none is passed over.
pub(super) fn copy(
    connection: &mut Connection,
    export: &mut Export<impl Write + ?Sized>,
    key: &[u8],
    page_bytes: u64,
) -> Result<bool, Failure> {
    let mut stream = Stream { connection, export, key, page_bytes };
    let groups: Option<Vec<Info>> = stream.info("GROUPS", None)?;
    let Some((groups, info)) = groups.zip(stream.info::<Info>("STREAM", None)?) else {
        return Ok(false);
    };
    let last = field(&info, "last-generated-id").unwrap_or_default();
    let groups = groups.into_iter().map(|info| stream.read_group(info));
    let groups = groups.collect::<Result<Vec<_>, _>>()?;
    let pending = groups.iter().flat_map(|group| &group.pending);
    let pending = pending.filter_map(|it| number(&it.id)).filter(|id| Some(*id) <= number(&last));
    stream.export.write(&[&b"DEL"[..], key])?;
    let written = stream.entries(&last, pending.collect())?;
    if written.entries == 0 && written.placeholders.is_empty() {
        // This is how a stream without entries is created.
        stream.export.write(&[&b"XADD"[..], key, b"MAXLEN", b"0", b"0-1", b"", b""])?;
    }
    let options = [("ENTRIESADDED", "entries-added"), ("MAXDELETEDID", "max-deleted-entry-id")];
    let set_id = [&b"XSETID"[..], key, &last];
    stream.write_with(&set_id, &written.counted_in(info.clone()), &options)?;
    groups.iter().try_for_each(|group| stream.write_group(group))?;
    if !written.placeholders.is_empty() {
        stream.remove_placeholders(&written)?;
        stream.write_with(&set_id, &info, &options)?;
    }
    Ok(true)
}

/// A consumer group.
struct Group {
    info: Info,
    pending: Vec<Pending>,
}

/// An entry that was delivered to a consumer, and not acknowledged.
struct Pending {
    id: Word,
    consumer: Word,
    /// The time of its last delivery.
    delivered: i64,
    deliveries: u64,
}

/// What was written of a stream's entries.
#[derive(Default)]
struct Written {
    entries: u64,
    /// The IDs of empty entries that stand in for deleted messages which are still pending.
    /// `XCLAIM` makes an entry pending only while its message exists.
    placeholders: Vec<u128>,
    /// How many of those come before the first entry.
    leading: usize,
}

impl Written {
    /// Returns a stream's fields, with `entries-added` raised to the number of written entries,
    /// since `XSETID` refuses less. A stream from Redis 6 does not count its deleted messages.
    fn counted_in(&self, mut info: Info) -> Info {
        let length = (self.entries + self.placeholders.len() as u64) as i64;
        if let Some(Value::Int(added)) = info.get_mut("entries-added") {
            *added = length.max(*added);
        }
        info
    }
}

struct Stream<'a, W: ?Sized> {
    connection: &'a mut Connection,
    export: &'a mut Export<W>,
    key: &'a [u8],
    page_bytes: u64,
}

impl<W: Write + ?Sized> Stream<'_, W> {
    /// The reply to `XINFO`, unless the stream or the group is gone.
    fn info<T: FromRedisValue>(
        &mut self,
        of: &str,
        group: Option<&[u8]>,
    ) -> RedisResult<Option<T>> {
        let ask = |_| redis::cmd("XINFO").arg(of).arg(self.key).arg(group).take();
        let reply = pages::fitting_page(self.connection, self.key, &mut 1, ask)?;
        Ok(reply.map(from_redis_value).transpose()?)
    }

    /// Writes the entries up to an id, and a placeholder for each ID of `pending` that has none.
    fn entries(&mut self, last: &[u8], mut pending: BTreeSet<u128>) -> Result<Written, Failure> {
        let key = self.key;
        let mut written = Written::default();
        let mut fill_up_to = |export: &mut Export<W>, written: &mut Written, end: Option<u128>| {
            while let Some(&id) = pending.first().filter(|id| end.is_none_or(|end| **id <= end)) {
                pending.pop_first();
                if Some(id) != end {
                    export.write(&[&b"XADD"[..], key, text(id).as_bytes(), b"", b""])?;
                    written.placeholders.push(id);
                    written.leading += usize::from(written.entries == 0);
                }
            }
            Ok::<(), Failure>(())
        };
        let page = |from: &str, count| {
            redis::cmd("XRANGE").arg(key).arg(from).arg(last).arg("COUNT").arg(count).take()
        };
        self.each(page, |export, entry| {
            let (id, fields): (Word, Vec<Word>) = parse(entry)?;
            fill_up_to(export, &mut written, number(&id))?;
            let fields = fields.iter().map(Vec::as_slice);
            written.entries += 1;
            export.write(&[b"XADD", key, &id].into_iter().chain(fields).collect::<Vec<_>>())?;
            Ok(id)
        })?;
        fill_up_to(self.export, &mut written, None)?;
        Ok(written)
    }

    /// The leading ones are trimmed, since `XDEL` would raise the stream's highest deleted ID.
    fn remove_placeholders(&mut self, written: &Written) -> Result<(), Failure> {
        for id in &written.placeholders[written.leading..] {
            self.export.write(&[&b"XDEL"[..], self.key, text(*id).as_bytes()])?;
        }
        let length = written.entries.to_string();
        self.export.write(&[&b"XTRIM"[..], self.key, b"MAXLEN", length.as_bytes()])
    }

    fn read_group(&mut self, info: Info) -> Result<Group, Failure> {
        let key = self.key;
        let name = field(&info, "name").unwrap_or_default();
        let mut pending = Vec::new();
        let page = |from: &str, count| {
            redis::cmd("XPENDING").arg(key).arg(&name).arg(from).arg("+").arg(count).take()
        };
        self.each(page, |_, entry| {
            let (id, consumer, idle, deliveries): (Word, Word, i64, u64) = parse(entry)?;
            let delivered = now().saturating_sub(idle);
            pending.push(Pending { id: id.clone(), consumer, delivered, deliveries });
            Ok(id)
        })?;
        Ok(Group { info, pending })
    }

    fn write_group(&mut self, Group { info, pending }: &Group) -> Result<(), Failure> {
        let key = self.key;
        let [group, last] = ["name", "last-delivered-id"].map(|name| field(info, name));
        let (group, last) = (group.unwrap_or_default(), last.unwrap_or_default());
        let options = [("ENTRIESREAD", "entries-read")];
        self.write_with(&[b"XGROUP", b"CREATE", key, &group, &last], info, &options)?;
        for consumer in self.info::<Vec<Info>>("CONSUMERS", Some(&group))?.unwrap_or_default() {
            let name = field(&consumer, "name").unwrap_or_default();
            self.export.write(&[&b"XGROUP"[..], b"CREATECONSUMER", key, &group, &name])?;
        }
        for Pending { id, consumer, delivered, deliveries } in pending {
            let (at, count) = (delivered.to_string(), deliveries.to_string());
            let claim = [b"XCLAIM", key, &group, consumer, b"0", id];
            let state = [b"TIME", at.as_bytes(), b"RETRYCOUNT", count.as_bytes()];
            self.export.write(&[&claim[..], &state, &[b"JUSTID", b"FORCE"]].concat())?;
        }
        Ok(())
    }

    /// Reads pages from a given id on, and calls `take` with each item. `take` returns the item's
    /// id.
    fn each(
        &mut self,
        page: impl Fn(&str, u64) -> Cmd,
        mut take: impl FnMut(&mut Export<W>, Value) -> Result<Word, Failure>,
    ) -> Result<(), Failure> {
        let (mut from, mut count) = (Some("-".to_string()), 1);
        while let Some(first) = from.take() {
            let ask = |count| page(&first, count);
            let reply = pages::fitting_page(self.connection, self.key, &mut count, ask)?;
            let Some(reply) = reply else { break };
            let fitting = pages::next_count(count, &reply, self.page_bytes);
            let items: Vec<Value> = parse(reply)?;
            let is_full = items.len() as u64 >= count;
            count = fitting.min(pages::ORDERED_PAGE);
            for item in items {
                from = after(&take(self.export, item)?).filter(|_| is_full);
            }
        }
        Ok(())
    }

    /// Writes a command, and adds each option whose field the server has reported.
    fn write_with(
        &mut self,
        words: &[&[u8]],
        info: &Info,
        options: &[(&str, &str)],
    ) -> Result<(), Failure> {
        let mut words: Vec<Word> = words.iter().map(|word| word.to_vec()).collect();
        for (option, name) in options {
            words.extend(field(info, name).into_iter().flat_map(|it| [(*option).into(), it]));
        }
        self.export.write(&words)
    }
}

fn parse<T: FromRedisValue>(reply: Value) -> RedisResult<T> {
    Ok(from_redis_value(reply)?)
}

/// Returns a string or integer field as a command argument.
fn field(info: &Info, name: &str) -> Option<Word> {
    match info.get(name)? {
        Value::Int(number) => Some(number.to_string().into()),
        other => from_redis_value_ref(other).ok().flatten(),
    }
}

/// Reads an id as one number, in the order of the stream.
fn number(id: &[u8]) -> Option<u128> {
    let (time, sequence) = str::from_utf8(id).ok()?.split_once('-')?;
    let [time, sequence] = [time, sequence].map(|part| part.parse::<u64>().ok().map(u128::from));
    Some(time? << 64 | sequence?)
}

fn text(id: u128) -> String {
    format!("{}-{}", id >> 64, id as u64)
}

/// The next possible id, unless this is the last one.
fn after(id: &[u8]) -> Option<String> {
    number(id)?.checked_add(1).map(text)
}
