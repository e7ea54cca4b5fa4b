//! Reads a list, a hash, a set or a sorted set page by page, and writes it in pieces.

use super::memory::Memory;
use super::{Export, Failure};
use crate::export::Word;
use crate::pages;
use chainring_client::Connection;
use redis::{Cmd, RedisResult, Value, from_redis_value};
use std::io::Write;

/// The most elements of one command in the file.
const PIECE: usize = 1000;

/// The most bytes of elements in one command, unless a single element has more.
const PIECE_BYTES: usize = 1 << 20;

/// How many elements of a list are asked for if the server has room for all of it. Its elements
/// move when it changes, so one page is better than several.
const WHOLE_LIST: u64 = 100_000;

/// A type of collection.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    List,
    Hash,
    Set,
    SortedSet,
}

impl Kind {
    /// Parses a reply to `TYPE`.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "list" => Some(Kind::List),
            "hash" => Some(Kind::Hash),
            "set" => Some(Kind::Set),
            "zset" => Some(Kind::SortedSet),
            _ => None,
        }
    }

    /// Chooses how many elements to ask for first, of a collection with so many bytes.
    pub fn first_count(self, bytes: u64, memory: &Memory) -> u64 {
        match self {
            Kind::List if bytes <= memory.reply_bytes => WHOLE_LIST,
            _ if bytes <= memory.page_bytes() => PIECE as u64,
            _ => 1,
        }
    }

    /// The command that reads elements from a cursor on, which for a list is an index.
    pub fn page(self, key: &[u8], cursor: u64, count: u64) -> Cmd {
        let scan = |name| redis::cmd(name).arg(key).arg(cursor).arg("COUNT").arg(count).take();
        match self {
            Kind::List => redis::cmd("LRANGE").arg(key).arg(cursor).arg(cursor + count - 1).take(),
            Kind::Hash => scan("HSCAN"),
            Kind::Set => scan("SSCAN"),
            Kind::SortedSet => scan("ZSCAN"),
        }
    }

    /// The next cursor, which is 0 at the end, and the words of the elements.
    fn parse(self, reply: Value, cursor: u64, count: u64) -> RedisResult<(u64, Vec<Word>)> {
        if self != Kind::List {
            return Ok(from_redis_value(reply)?);
        }
        let elements: Vec<Word> = from_redis_value(reply)?;
        Ok((if (elements.len() as u64) < count { 0 } else { cursor + count }, elements))
    }

    /// The command that adds elements, and how many words an element has.
    fn adding(self) -> (&'static [u8], usize) {
        match self {
            Kind::List => (b"RPUSH", 1),
            Kind::Hash => (b"HSET", 2),
            Kind::Set => (b"SADD", 1),
            Kind::SortedSet => (b"ZADD", 2),
        }
    }
}

/// Writes a collection, and says whether it had any element. `first` is the reply to a request for
/// its first `count` elements. Further pages have about `page_bytes`.
pub(super) fn copy(
    connection: &mut Connection,
    export: &mut Export<impl Write + ?Sized>,
    kind: Kind,
    key: &[u8],
    (first, count): (Value, u64),
    page_bytes: u64,
) -> Result<bool, Failure> {
    let mut pieces = Pieces { export, kind, key, has_begun: false };
    if let Ok((0, words)) = first.extract_error().and_then(|it| kind.parse(it, 0, count)) {
        pieces.write(connection, words)?;
        return Ok(pieces.has_begun);
    }
    // A scan finds every element that is there all the time, but a list has only indexes.
    let is_list = kind == Kind::List;
    let is_watched = is_list && redis::cmd("WATCH").arg(key).exec(connection).is_ok();
    let most = if is_list { pages::ORDERED_PAGE } else { PIECE as u64 };
    let (mut cursor, mut read, mut count) = (0, 0, 1);
    loop {
        let page = |count| kind.page(key, cursor, count);
        let Some(reply) = pages::fitting_page(connection, key, &mut count, page)? else { break };
        let fitting = pages::next_count(count, &reply, page_bytes).min(most);
        let (next, words) = kind.parse(reply, cursor, count)?;
        pieces.write(connection, words)?;
        (cursor, read, count) = (next, read + 1, fitting);
        if next == 0 {
            break;
        }
    }
    if is_watched && pages::has_changed(connection)? && read > 1 {
        pieces.export.changed.add(key);
    }
    Ok(pieces.has_begun)
}

/// The commands that rebuild one collection.
struct Pieces<'a, W: ?Sized> {
    export: &'a mut Export<W>,
    kind: Kind,
    key: &'a [u8],
    has_begun: bool,
}

impl<W: Write + ?Sized> Pieces<'_, W> {
    fn write(&mut self, connection: &mut Connection, mut words: Vec<Word>) -> Result<(), Failure> {
        if !words.is_empty() && !std::mem::replace(&mut self.has_begun, true) {
            self.export.write(&[&b"DEL"[..], self.key])?;
        }
        let (name, width) = self.kind.adding();
        if self.kind == Kind::SortedSet {
            // `ZADD` takes the score first.
            words.chunks_mut(width).for_each(<[_]>::reverse);
        }
        let (mut piece, mut bytes) = (vec![name, self.key], 0);
        for element in words.chunks_exact(width) {
            let length: usize = element.iter().map(Vec::len).sum();
            let elements = (piece.len() - 2) / width;
            if elements == PIECE || elements > 0 && bytes + length > PIECE_BYTES {
                self.export.write(&piece)?;
                piece.truncate(2);
                bytes = 0;
            }
            piece.extend(element.iter().map(Vec::as_slice));
            bytes += length;
        }
        if piece.len() > 2 {
            self.export.write(&piece)?;
        }
        if self.kind == Kind::Hash && self.export.fields_expire && !words.is_empty() {
            self.write_deadlines(connection, &Vec::from_iter(words.iter().step_by(2)))?;
        }
        Ok(())
    }

    fn write_deadlines(
        &mut self,
        connection: &mut Connection,
        fields: &[&Word],
    ) -> Result<(), Failure> {
        let ask = redis::cmd("HPEXPIRETIME").arg((self.key, "FIELDS", fields.len(), fields)).take();
        let deadlines = match pages::all(connection, [ask])?.remove(0).extract_error() {
            Err(_) if !pages::knows(connection, &["HPEXPIRETIME", "key", "FIELDS", "1", "f"])? => {
                self.export.fields_expire = false;
                return Ok(());
            }
            Err(error) if error.code() == Some("WRONGTYPE") => return Ok(()),
            reply => reply?.into_sequence().unwrap_or_default(),
        };
        for (field, deadline) in fields.iter().zip(deadlines) {
            if deadline == Value::Int(-2) {
                // The field was deleted or has expired since it was read.
                self.export.write(&[&b"HDEL"[..], self.key, field])?;
            } else if let Value::Int(at @ 0..) = deadline {
                let at = at.to_string();
                self.export.write(&[
                    &b"HPEXPIREAT"[..],
                    self.key,
                    at.as_bytes(),
                    b"FIELDS",
                    b"1",
                    field,
                ])?;
            }
        }
        Ok(())
    }
}
