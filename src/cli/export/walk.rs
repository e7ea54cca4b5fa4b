//! Reads all keys of one database through ordinary commands, from Chainring or from another server.

use super::collection::{self, Kind};
use super::{Export, Failure, now, stream};
use crate::cli::common::keys::Word;
use crate::cli::common::pages;
use chainring_client::Connection;
use redis::{Cmd, Value, from_redis_value};
use std::io::Write;

/// How many keys are asked for at once. All of their values may be as long as values can be.
const KEYS: usize = 32;

/// The commands that tell a key's deadline, best first. A server that has neither has no expiry.
const DEADLINES: [&str; 2] = ["PEXPIRETIME", "PTTL"];

/// Writes the keys of the connection's database.
pub(super) fn database(
    connection: &mut Connection,
    export: &mut Export<impl Write>,
) -> Result<(), Failure> {
    let mut walk = Walk { connection, export, deadlines: &DEADLINES };
    let mut cursor = 0;
    loop {
        let (next, keys) = pages::page(walk.connection, cursor)?;
        keys.chunks(KEYS).try_for_each(|keys| walk.copy(keys))?;
        if next == 0 {
            return Ok(());
        }
        cursor = next;
    }
}

struct Walk<'a, W> {
    connection: &'a mut Connection,
    export: &'a mut Export<W>,
    /// What is left of [`DEADLINES`] that the server may know.
    deadlines: &'static [&'static str],
}

/// A key with its deadline, in milliseconds since 1970.
type Dated<'a> = (&'a Word, Option<i64>);

impl<W: Write> Walk<'_, W> {
    fn copy(&mut self, keys: &[Word]) -> Result<(), Failure> {
        let mut others = Vec::new();
        for (key, (value, deadline)) in keys.iter().zip(self.strings(keys)?) {
            match value {
                _ if deadline == -2 => self.export.deleted += 1,
                Value::Nil => self.export.deleted += 1,
                Value::ServerError(error) if error.code() == "WRONGTYPE" => {
                    others.push((key, (deadline >= 0).then_some(deadline)));
                }
                value => {
                    let (value, at): (Word, _) = (parse(value)?, deadline.to_string());
                    let words = [b"SET", &key[..], &value, b"PXAT", at.as_bytes()];
                    self.export.write(&words[..if deadline >= 0 { 5 } else { 3 }])?;
                }
            }
        }
        if others.is_empty() { Ok(()) } else { self.collections(&others) }
    }

    /// What `GET` replies for each key, and what `PEXPIRETIME` does. Each key has commands of its
    /// own, since a Redis Cluster takes none that spans slots.
    fn strings(&mut self, keys: &[Word]) -> Result<Vec<(Value, i64)>, Failure> {
        let Some((name, worse)) = self.deadlines.split_first() else {
            let gets = keys.iter().map(|key| of_key("GET", key));
            return Ok(pages::all(self.connection, gets)?.into_iter().map(|it| (it, -1)).collect());
        };
        let asks = keys.iter().flat_map(|key| [of_key("GET", key), of_key(name, key)]);
        let mut replies = pages::all(self.connection, asks)?.into_iter();
        let (mut found, since) = (Vec::new(), if *name == "PTTL" { now() } else { 0 });
        while let Some((value, deadline)) = replies.next().zip(replies.next()) {
            if matches!(&deadline, Value::ServerError(error) if error.code() == "ERR") {
                self.deadlines = worse;
                return self.strings(keys);
            }
            let deadline: i64 = parse(deadline)?;
            found.push((value, deadline.saturating_add(if deadline < 0 { 0 } else { since })));
        }
        Ok(found)
    }

    /// Most collections are small, so the first pages of all of them are asked for together.
    fn collections(&mut self, keys: &[Dated]) -> Result<(), Failure> {
        let types = pages::all(self.connection, keys.iter().map(|(key, _)| of_key("TYPE", key)))?;
        let mut paged = Vec::new();
        for (&(key, deadline), name) in keys.iter().zip(types) {
            let name: String = parse(name)?;
            match (Kind::named(&name), name.as_str()) {
                (Some(kind), _) => paged.push((kind, key, deadline)),
                (None, "stream") => {
                    let is_there = stream::copy(self.connection, self.export, key)?;
                    self.end(key, is_there, deadline)?;
                }
                // It was deleted, and perhaps created again.
                (None, "none" | "string") => self.export.deleted += 1,
                (None, _) => self.export.other_types.add(key),
            }
        }
        let firsts = paged.iter().map(|(kind, key, _)| kind.first_page(key));
        for ((kind, key, deadline), first) in paged.iter().zip(pages::all(self.connection, firsts)?)
        {
            let is_there = collection::copy(self.connection, self.export, *kind, key, first)?;
            self.end(key, is_there, *deadline)?;
        }
        Ok(())
    }

    fn end(&mut self, key: &[u8], is_there: bool, deadline: Option<i64>) -> Result<(), Failure> {
        self.export.deleted += u64::from(!is_there);
        match deadline.filter(|_| is_there) {
            Some(at) => self.export.write(&[&b"PEXPIREAT"[..], key, at.to_string().as_bytes()]),
            None => Ok(()),
        }
    }
}

fn of_key(name: &str, key: &[u8]) -> Cmd {
    redis::cmd(name).arg(key).take()
}

/// A reply as a type, or the error that it is.
fn parse<T: redis::FromRedisValue>(reply: Value) -> redis::RedisResult<T> {
    Ok(from_redis_value(reply.extract_error()?)?)
}
