//! Reads all keys of one database through ordinary commands, from Chainring or from another server.

use super::collection::{self, Kind};
use super::memory::Memory;
use super::{Export, Failure, now, stream};
use crate::export::Word;
use crate::pages;
use crate::plural::count;
use chainring_client::Connection;
use redis::{Cmd, Value, from_redis_value};
use std::io::Write;

/// How many keys are measured at once, and read at once if they are small.
const KEYS: usize = 128;

/// How many elements `MEMORY USAGE` looks at. All of a large collection would hold the server up.
const SAMPLES: u64 = 10_000;

/// How often a string is read in pages before it is given up as always changing.
const ATTEMPTS: usize = 3;

/// The commands that tell a key's deadline, best first. A server that has neither has no expiry.
const DEADLINES: [&str; 2] = ["PEXPIRETIME", "PTTL"];

/// Writes the keys of the connection's database.
pub fn database(
    connection: &mut Connection,
    export: &mut Export<dyn Write + '_>,
) -> Result<(), Failure> {
    let memory = Memory::of(connection)?;
    let (evicted, mut cursor) = (memory.evicted, 0);
    let deadline = deadline_command(connection)?;
    let mut walk = Walk { connection, export, memory, deadline };
    loop {
        let (next, keys) = pages::page(walk.connection, cursor)?;
        keys.chunks(KEYS).try_for_each(|keys| walk.copy(keys))?;
        walk.memory = Memory::of(walk.connection)?;
        if next == 0 {
            break;
        }
        cursor = next;
    }
    if walk.memory.evicted > evicted {
        let keys = count(walk.memory.evicted - evicted, "key", "keys");
        export.left_out.push(format!(
            "the server evicted {keys} meanwhile, which the file may lack: raise its maxmemory"
        ));
    }
    Ok(())
}

fn deadline_command(connection: &mut Connection) -> Result<Option<&'static str>, Failure> {
    for name in DEADLINES {
        if pages::knows(connection, &[name, "key"])? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

struct Walk<'a, W: ?Sized> {
    connection: &'a mut Connection,
    export: &'a mut Export<W>,
    memory: Memory,
    /// The best command of [`DEADLINES`] that the server has.
    deadline: Option<&'static str>,
}

/// A key that is about to be read.
struct Found<'a> {
    key: &'a [u8],
    /// `None` for a string.
    kind: Option<Kind>,
    /// Its size, or `u64::MAX` if the server does not tell.
    bytes: u64,
}

/// The deadline of a key that does not exist. That of a key that does not expire is -1.
const GONE: i64 = -2;

impl<W: Write + ?Sized> Walk<'_, W> {
    /// Writes keys. It asks for their sizes first, and then for as many at once as fit a page.
    fn copy(&mut self, keys: &[Word]) -> Result<(), Failure> {
        let lengths = pages::all(self.connection, keys.iter().map(|key| of_key("STRLEN", key)))?;
        let (mut found, mut others) = (Vec::new(), Vec::new());
        for (key, length) in keys.iter().zip(lengths) {
            if has_code(&length, "WRONGTYPE") {
                others.push(&key[..]);
                continue;
            }
            match parse(length) {
                Ok(bytes) if bytes > self.memory.reply_bytes.max(pages::PAGE_BYTES) => {
                    self.long_string(key)?;
                }
                bytes => found.push(Found { key, kind: None, bytes: bytes.unwrap_or(u64::MAX) }),
            }
        }
        if !others.is_empty() {
            found.extend(self.measure(&others)?);
        }
        let mut rest = &found[..];
        while !rest.is_empty() {
            let fitting = rest.iter().scan(self.memory.page_bytes(), |left, found| {
                left.checked_sub(found.bytes).map(|less| *left = less)
            });
            let (page, later) = rest.split_at(fitting.count().max(1));
            self.page(page)?;
            rest = later;
        }
        Ok(())
    }

    /// Finds the types and sizes of keys that are no strings. Streams are written at once.
    fn measure<'k>(&mut self, keys: &[&'k [u8]]) -> Result<Vec<Found<'k>>, Failure> {
        let usage = |key| redis::cmd("MEMORY").arg(("USAGE", key, "SAMPLES", SAMPLES)).take();
        let asks = keys.iter().flat_map(|key| [of_key("TYPE", key), usage(*key)]);
        let mut found = Vec::new();
        for (key, (name, bytes)) in keys.iter().zip(pairs(pages::all(self.connection, asks)?)) {
            let (name, bytes): (String, _) = (parse(name)?, parse(bytes).unwrap_or(u64::MAX));
            match (Kind::named(&name), name.as_str()) {
                (kind @ Some(_), _) => found.push(Found { key, kind, bytes }),
                (None, "stream") => {
                    let (_, deadline) = self.dated(&[(key, of_key("TYPE", key))])?.remove(0);
                    let page_bytes = self.memory.page_bytes();
                    self.collection(key, deadline, |connection, export| {
                        Ok(deadline != GONE && stream::copy(connection, export, key, page_bytes)?)
                    })?;
                }
                // It was deleted, and perhaps created again.
                (None, "none" | "string") => self.export.deleted += 1,
                (None, _) => self.export.other_types.add(key),
            }
        }
        Ok(found)
    }

    /// Writes keys whose values, or first pages, are asked for together.
    fn page(&mut self, keys: &[Found]) -> Result<(), Failure> {
        let read = |found: &Found| match found.kind {
            Some(kind) => kind.page(found.key, 0, kind.first_count(found.bytes, &self.memory)),
            None => of_key("GET", found.key),
        };
        let reads: Vec<_> = keys.iter().map(|found| (found.key, read(found))).collect();
        for (&Found { key, kind, bytes }, (value, deadline)) in keys.iter().zip(self.dated(&reads)?)
        {
            if deadline == GONE || value == Value::Nil || has_code(&value, "WRONGTYPE") {
                self.export.deleted += 1;
            } else if let Some(kind) = kind {
                let first = (value, kind.first_count(bytes, &self.memory));
                let page_bytes = self.memory.page_bytes();
                self.collection(key, deadline, |connection, export| {
                    collection::copy(connection, export, kind, key, first, page_bytes)
                })?;
            } else if has_code(&value, "ERR") && bytes != u64::MAX {
                // The server's limit on replies was lowered after the string was stored.
                self.long_string(key)?;
            } else {
                self.string(key, &parse::<Word>(value)?, deadline)?;
            }
        }
        Ok(())
    }

    /// Writes a collection with `copy`, or leaves it to a snapshot if a chain refuses to read it,
    /// as when one of its elements exceeds a limit.
    fn collection(
        &mut self,
        key: &[u8],
        deadline: i64,
        copy: impl FnOnce(&mut Connection, &mut Export<W>) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let before = self.export.to.keys();
        let copied = copy(self.connection, self.export);
        let Export { to, oversized, .. } = &mut *self.export;
        match (copied, oversized) {
            (Err(Failure::Server(error)), Some(oversized)) if error.code() == Some("ERR") => {
                if to.keys() > before {
                    // The key may be gone by the time of the snapshot.
                    to.write(&[&b"DEL"[..], key]).map_err(Failure::File)?;
                }
                oversized.begun += to.keys() - before;
                oversized.keys.insert((to.db, key.into()));
                Ok(redis::cmd("UNWATCH").exec(self.connection)?)
            }
            (copied, _) => self.end(key, copied?, deadline),
        }
    }

    /// Writes a string that is too long for one reply, from pages that are all of one version.
    fn long_string(&mut self, key: &[u8]) -> Result<(), Failure> {
        let step = self.memory.page_bytes();
        for _ in 0..ATTEMPTS {
            if of_key("WATCH", key).exec(self.connection).is_err() {
                return self.page(&[Found { key, kind: None, bytes: u64::MAX }]);
            }
            let (length, deadline) = self.dated(&[(key, of_key("STRLEN", key))])?.remove(0);
            let mut value = Word::new();
            for start in (0..parse::<u64>(length)?).step_by(step as usize) {
                let mut range = of_key("GETRANGE", key);
                value
                    .extend(range.arg(start).arg(start + step - 1).query::<Word>(self.connection)?);
            }
            match (pages::has_changed(self.connection)?, deadline) {
                (true, _) => {}
                (false, GONE) => return self.end(key, false, GONE),
                (false, _) => return self.string(key, &value, deadline),
            }
        }
        let name = key[..key.len().min(64)].escape_ascii();
        let what =
            format!("the long string {name} kept changing while it was read, and is left out");
        self.export.left_out.push(what);
        Ok(())
    }

    /// Sends a command for each key, and returns its reply with the key's deadline in milliseconds
    /// since 1970. Each key has commands of its own, since a Redis Cluster takes none that spans
    /// slots.
    fn dated(&mut self, reads: &[(&[u8], Cmd)]) -> Result<Vec<(Value, i64)>, Failure> {
        let Some(name) = self.deadline else {
            let asks = reads.iter().map(|(_, read)| read.clone());
            return Ok(pages::all(self.connection, asks)?.into_iter().map(|it| (it, -1)).collect());
        };
        let asks = reads.iter().flat_map(|(key, read)| [read.clone(), of_key(name, key)]);
        let replies = pages::all(self.connection, asks)?;
        let (mut found, since) = (Vec::new(), if name == "PTTL" { now() } else { 0 });
        for (value, deadline) in pairs(replies) {
            let deadline: i64 = parse(deadline)?;
            found.push((value, deadline.saturating_add(if deadline < 0 { 0 } else { since })));
        }
        Ok(found)
    }

    fn string(&mut self, key: &[u8], value: &[u8], deadline: i64) -> Result<(), Failure> {
        let at = deadline.to_string();
        let words = [b"SET", key, value, b"PXAT", at.as_bytes()];
        self.export.write(&words[..if deadline >= 0 { 5 } else { 3 }])
    }

    fn end(&mut self, key: &[u8], is_there: bool, deadline: i64) -> Result<(), Failure> {
        self.export.deleted += u64::from(!is_there);
        match Some(deadline).filter(|at| is_there && *at >= 0) {
            Some(at) => self.export.write(&[&b"PEXPIREAT"[..], key, at.to_string().as_bytes()]),
            None => Ok(()),
        }
    }
}

fn of_key(name: &str, key: &[u8]) -> Cmd {
    redis::cmd(name).arg(key).take()
}

fn has_code(reply: &Value, code: &str) -> bool {
    matches!(reply, Value::ServerError(error) if error.code() == code)
}

fn pairs(replies: Vec<Value>) -> impl Iterator<Item = (Value, Value)> {
    let mut replies = replies.into_iter();
    std::iter::from_fn(move || replies.next().zip(replies.next()))
}

/// A reply as a type, or the error that it is.
fn parse<T: redis::FromRedisValue>(reply: Value) -> redis::RedisResult<T> {
    Ok(from_redis_value(reply.extract_error()?)?)
}
