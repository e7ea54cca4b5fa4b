//! Reads a stream with its groups, consumers and pending entries, and writes the commands that
//! rebuild it.

use super::{Export, Failure, now};
use crate::export::Word;
use crate::pages;
use chainring_client::Connection;
use redis::{Cmd, FromRedisValue, RedisResult, Value, from_redis_value, from_redis_value_ref};
use std::collections::HashMap;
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
    stream.export.write(&[&b"DEL"[..], key])?;
    if !stream.entries(&last)? {
        // This is how a stream without entries is created.
        stream.export.write(&[&b"XADD"[..], key, b"MAXLEN", b"0", b"0-1", b"", b""])?;
    }
    let options = [("ENTRIESADDED", "entries-added"), ("MAXDELETEDID", "max-deleted-entry-id")];
    stream.write_with(&[b"XSETID", key, &last], &info, &options)?;
    groups.iter().try_for_each(|group| stream.group(group))?;
    Ok(true)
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
        let reply = pages::fitting(self.connection, &mut 1, ask)?;
        Ok(reply.map(from_redis_value).transpose()?)
    }

    /// Writes the entries up to an id, and says whether there were any.
    fn entries(&mut self, last: &[u8]) -> Result<bool, Failure> {
        let (key, mut has_any) = (self.key, false);
        let page = |from: &str, count| {
            redis::cmd("XRANGE").arg(key).arg(from).arg(last).arg("COUNT").arg(count).take()
        };
        self.each(page, |export, entry| {
            let (id, fields): (Word, Vec<Word>) = parse(entry)?;
            let fields = fields.iter().map(Vec::as_slice);
            has_any = true;
            export.write(&[b"XADD", key, &id].into_iter().chain(fields).collect::<Vec<_>>())?;
            Ok(id)
        })?;
        Ok(has_any)
    }

    fn group(&mut self, info: &Info) -> Result<(), Failure> {
        let key = self.key;
        let [group, last] = ["name", "last-delivered-id"].map(|name| field(info, name));
        let (group, last) = (group.unwrap_or_default(), last.unwrap_or_default());
        let options = [("ENTRIESREAD", "entries-read")];
        self.write_with(&[b"XGROUP", b"CREATE", key, &group, &last], info, &options)?;
        for consumer in self.info::<Vec<Info>>("CONSUMERS", Some(&group))?.unwrap_or_default() {
            let name = field(&consumer, "name").unwrap_or_default();
            self.export.write(&[&b"XGROUP"[..], b"CREATECONSUMER", key, &group, &name])?;
        }
        let page = |from: &str, count| {
            redis::cmd("XPENDING").arg(key).arg(&group).arg(from).arg("+").arg(count).take()
        };
        self.each(page, |export, pending| {
            let (id, consumer, idle, deliveries): (Word, Word, i64, u64) = parse(pending)?;
            let (at, count) = (now().saturating_sub(idle).to_string(), deliveries.to_string());
            let claim = [b"XCLAIM", key, &group, &consumer, b"0", &id];
            let state = [b"TIME", at.as_bytes(), b"RETRYCOUNT", count.as_bytes()];
            export.write(&[&claim[..], &state, &[b"JUSTID", b"FORCE"]].concat())?;
            Ok(id)
        })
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
            let reply = pages::fitting(self.connection, &mut count, |count| page(&first, count))?;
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

/// The next possible id, unless this is the last one.
fn after(id: &[u8]) -> Option<String> {
    let (time, number) = str::from_utf8(id).ok()?.split_once('-')?;
    let [time, number] = [time, number].map(|part| part.parse::<u64>().ok().map(u128::from));
    let next = (time? << 64 | number?).checked_add(1)?;
    Some(format!("{}-{}", next >> 64, next as u64))
}
