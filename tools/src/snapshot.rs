//! Writes the commands of a store's snapshot to an export.

use crate::export::{Word, Writer};
use crate::progress::Progress;
use redis::{Cmd, ConnectionLike, RedisError};
use std::io::{self, Write};

/// Why an export ends early.
pub enum Failure {
    Server(RedisError),
    File(io::Error),
}

impl From<RedisError> for Failure {
    fn from(error: RedisError) -> Self {
        Failure::Server(error)
    }
}

impl Failure {
    pub fn explain(&self, of_server: impl Fn(&RedisError) -> String) -> String {
        match self {
            Failure::Server(error) => of_server(error),
            Failure::File(error) => error.to_string(),
        }
    }
}

/// Chooses commands by their database, name and key.
type Filter<'a> = &'a dyn Fn(u32, &[u8], &[u8]) -> bool;

/// Writes keys of the connection's snapshot.
pub fn copy(
    connection: &mut dyn ConnectionLike,
    to: &mut Writer<dyn Write + '_>,
    filter: Option<Filter>,
) -> Result<(), Failure> {
    let mut keys = Keys::new(to);
    while let Some(page) = request().arg("NEXT").query::<Option<Vec<Vec<Word>>>>(connection)? {
        for command in &page {
            let words: Vec<&[u8]> = command.iter().map(Vec::as_slice).collect();
            let ([db, b"XGROUP", _, key, ..] | [db, _, key, ..]) = words[..] else {
                return Err(strange());
            };
            let db: u8 = String::from_utf8_lossy(db).parse().map_err(|_| strange())?;
            if filter.is_none_or(|is_wanted| is_wanted(db.into(), words[1], key)) {
                keys.take(db, key, &words[1..]).map_err(Failure::File)?;
            }
        }
    }
    keys.end_string().map_err(Failure::File)
}

fn strange() -> Failure {
    RedisError::from((redis::ErrorKind::Client, "a page of the backup cannot be read")).into()
}

pub fn request() -> Cmd {
    redis::cmd("CHAINRING").arg("BACKUP").take()
}

/// Gives the commands of a store the form that they have in a file: a string is one command, and a
/// collection begins with `DEL`.
pub struct Keys<'a> {
    to: &'a mut Writer<dyn Write + 'a>,
    progress: Progress,
    /// The database and the name of the newest key.
    current: Option<(u8, Word)>,
    /// Its `SET`, which waits for a deadline; empty if it is a collection.
    string: Vec<Word>,
}

impl<'a> Keys<'a> {
    pub fn new(to: &'a mut Writer<dyn Write + 'a>) -> Self {
        Keys { to, progress: Progress::default(), current: None, string: Vec::new() }
    }

    pub fn take(&mut self, db: u8, key: &[u8], words: &[&[u8]]) -> io::Result<()> {
        if words[0] == b"FUNCTION" {
            return self.end_string().and_then(|()| self.put(words));
        }
        if self.current.as_ref().is_none_or(|(of, name)| (*of, &name[..]) != (db, key)) {
            self.end_string()?;
            (self.current, self.to.db) = (Some((db, key.to_vec())), db.into());
            if words[0] != b"SET" {
                self.put(&[&b"DEL"[..], key])?;
            }
        }
        match words {
            [b"SET", ..] => self.string.extend(words.iter().map(|word| word.to_vec())),
            [b"PEXPIREAT", _, at] if !self.string.is_empty() => {
                self.string.extend([b"PXAT".to_vec(), at.to_vec()]);
            }
            _ => self.put(words)?,
        }
        Ok(())
    }

    pub fn end_string(&mut self) -> io::Result<()> {
        let string = std::mem::take(&mut self.string);
        if string.is_empty() { Ok(()) } else { self.put(&string) }
    }

    fn put(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<()> {
        self.progress.show(self.to.keys());
        self.to.write(words)
    }
}
