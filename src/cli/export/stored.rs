//! Writes the keys on the disk of a stopped node.

use super::{Export, Progress};
use crate::cli::common::keys::{Word, Writer};
use chainring::node::stores::Rescue;
use std::io::{self, Write};
use std::path::Path;

/// Writes them all, and returns what is known of the node.
pub(super) fn copy(dir: &Path, export: &mut Export<impl Write>) -> Result<Rescue, String> {
    let mut keys = Keys::new(&mut export.to);
    let found = Rescue::recreate(dir, |db, key, words| keys.take(db, key, words));
    found.and_then(|found| keys.end_string().map(|()| found)).map_err(|error| error.to_string())
}

/// Gives the commands of a store the form that they have in a file: a string is one command, and a
/// collection begins with `DEL`.
pub(super) struct Keys<'a> {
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
