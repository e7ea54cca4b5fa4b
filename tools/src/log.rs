//! The commands that Redis writes to its append-only file and sends to its replicas.

use crate::export::{self, Word};
use std::io::{self, BufRead, ErrorKind, Read};

/// A command that changes data.
pub struct Logged {
    pub db: u32,
    /// The first is in upper case.
    pub words: Vec<Word>,
    /// Whether it is too long, so that not all of it was kept.
    pub is_cut: bool,
}

impl Logged {
    /// Returns the database to which a `MOVE` or a `COPY` writes.
    pub fn other_database(&self) -> Option<u32> {
        let options = match &self.words[0][..] {
            b"MOVE" => self.words.get(2..)?,
            b"COPY" => self.words.get(3..)?,
            _ => return None,
        };
        options.iter().rev().find_map(|word| str::from_utf8(word).ok()?.parse().ok())
    }
}

/// A place in a log.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Log {
    /// The number of bytes before it.
    pub offset: u64,
    pub db: u32,
    pub is_in_transaction: bool,
}

impl Log {
    /// Reads the next command, and returns it if it changes data. A word may have `longest` bytes.
    ///
    /// # Errors
    /// `UnexpectedEof` or `InvalidData` if no whole command follows. The place then stays.
    pub fn next(&mut self, from: &mut dyn BufRead, longest: usize) -> io::Result<Option<Logged>> {
        // A file may have comments, and a server sends empty lines to keep a connection alive.
        if let [b'#' | b'\n', ..] = from.fill_buf()? {
            self.offset += from.skip_until(b'\n')? as u64;
            return Ok(None);
        }
        let mut counted = from.take(u64::MAX);
        let Some((mut words, is_cut)) = export::command(&mut counted, longest)? else {
            return Err(match counted.fill_buf()? {
                [] => ErrorKind::UnexpectedEof.into(),
                _ => io::Error::new(ErrorKind::InvalidData, "a command is malformed"),
            });
        };
        self.offset += u64::MAX - counted.limit();
        words[0].make_ascii_uppercase();
        match (&words[0][..], &words[1..]) {
            (b"SELECT", [db]) => self.db = String::from_utf8_lossy(db).parse().unwrap_or(u32::MAX),
            (name @ (b"MULTI" | b"EXEC"), _) => self.is_in_transaction = name == b"MULTI",
            (b"PING" | b"ECHO" | b"REPLCONF" | b"SCRIPT" | b"PUBLISH" | b"SPUBLISH", _) => {}
            (name, _) => {
                if let b"XADD" | b"XTRIM" = name {
                    drop_trim_options(&mut words);
                }
                return Ok(Some(Logged { db: self.db, words, is_cut }));
            }
        }
        Ok(None)
    }
}

/// Redis logs an approximate trim as an exact one, but leaves its `LIMIT`, which a client may not
/// combine with that. `KEEPREF` is the name of Redis 8.2 for what a trim does anyway.
fn drop_trim_options(words: &mut Vec<Word>) {
    let mut at = 2;
    while let Some(word) = words.get(at) {
        match &word.to_ascii_uppercase()[..] {
            b"NOMKSTREAM" => at += 1,
            b"MAXLEN" | b"MINID" if words.get(at + 1).is_some_and(|it| it == b"=") => at += 3,
            b"MAXLEN" | b"MINID" => at += 2,
            b"LIMIT" => _ = words.drain(at..words.len().min(at + 2)),
            b"KEEPREF" => _ = words.remove(at),
            _ => break,
        }
    }
}

/// Packs a command that consists of `start` and, for each of `commands`, its database, its number
/// of words and those words. One that is cut has no words.
pub fn pack(start: &[&str], commands: &[Logged]) -> Vec<u8> {
    let mut packed = redis::Cmd::new();
    packed.arg(start);
    for Logged { db, words, is_cut } in commands {
        let words = if *is_cut { &[] } else { &words[..] };
        packed.arg(db).arg(words.len()).arg(words);
    }
    packed.get_packed_command()
}
