//! Gathers the elements of a value into commands.

use std::io;

/// A command takes no further element once it has this many bytes, or this many words.
const BYTES: usize = 256 << 10;
const WORDS: usize = 1000;

/// A part of an RDB file.
#[derive(Debug)]
pub enum Record<'a> {
    /// The following keys are in this database.
    Database(u64),
    /// A command that rebuilds a key. A string is one `SET`, and a collection begins with `DEL`.
    Command(&'a [&'a [u8]]),
    /// The key of the last commands has a string that is too long. Its commands are incomplete.
    TooLong(&'a [u8]),
    /// A key, and the name of its type, which belongs to a module.
    ModuleKey(&'a [u8], &'a str),
    /// The name of a module that has saved something other than keys.
    ModuleData(&'a str),
    /// A key that has lost a part of its value, and a name for such parts.
    Incomplete(&'a [u8], &'static str),
    /// The code of a library of functions.
    Functions(&'a [u8]),
    /// A name such as `redis-ver`, and its value.
    Property(&'a [u8], &'a [u8]),
}

pub(super) type Take<'a> = &'a mut dyn FnMut(Record) -> io::Result<()>;

/// The commands of one key.
pub(super) struct Commands<'a> {
    pub key: &'a [u8],
    /// In decimal digits.
    pub deadline: Option<String>,
    pub take: Take<'a>,
    /// The command that is being gathered.
    words: Vec<Vec<u8>>,
    bytes: usize,
}

impl<'a> Commands<'a> {
    pub fn new(key: &'a [u8], deadline: Option<i64>, take: Take<'a>) -> Self {
        let deadline = deadline.map(|ms| ms.max(1).to_string());
        Commands { key, deadline, take, words: Vec::new(), bytes: 0 }
    }

    /// Adds an element to the current command, or to a new one that begins with `start`.
    pub fn add(&mut self, start: &[&[u8]], element: &[&[u8]]) -> io::Result<()> {
        let start = if self.words.is_empty() { start } else { &[] };
        for word in start.iter().chain(element) {
            self.bytes += word.len();
            self.words.push(word.to_vec());
        }
        if self.bytes >= BYTES || self.words.len() >= WORDS { self.flush() } else { Ok(()) }
    }

    /// Passes on a whole command, after the current one.
    pub fn send(&mut self, words: &[&[u8]]) -> io::Result<()> {
        self.flush()?;
        (self.take)(Record::Command(words))
    }

    /// Ends the current command.
    pub fn flush(&mut self) -> io::Result<()> {
        let words = std::mem::take(&mut self.words);
        self.bytes = 0;
        let words: Vec<_> = words.iter().map(Vec::as_slice).collect();
        if words.is_empty() { Ok(()) } else { (self.take)(Record::Command(&words)) }
    }
}
