//! All keys of a store as a file: the commands that rebuild them, and an end by which a whole file
//! is known.
//!
//! `redis-cli --pipe` reads such a file, too, so no other program is needed to take the keys
//! somewhere else. A string is one `SET`. A collection begins with `DEL`, and its elements and its
//! deadline follow. A library of functions is one `FUNCTION LOAD REPLACE`.
//! The end is in database 0, and is an `ECHO`, which changes nothing:
//!
//! ```text
//! SET greeting hello
//! SELECT 1
//! SET session:1 … PXAT 1900000000000
//! DEL queue
//! RPUSH queue a b c
//! PEXPIREAT queue 1900000000000
//! SELECT 0
//! ECHO "chainring export: 3 keys, 9f0c61d1a2b3c4d5"
//! ```
//!
//! Its number is a checksum of all words before it, but for the name of a `SET` without options.

use crate::plural::count;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use xxhash_rust::xxh3::Xxh3;

/// A word of a command.
pub type Word = Vec<u8>;

/// How many databases a chain has.
pub const DATABASES: u32 = 16;

/// The longest key or value in an export: eight times what Redis takes by default.
const LONGEST_WORD: u64 = 4 << 30;

/// How much memory a command that is read may take. No cluster takes a longer one.
const LONGEST_COMMAND: usize = 256 << 20;

/// The commands that go on with the key that `DEL` has begun.
const FOLLOWING: [&str; 13] = [
    "RPUSH",
    "HSET",
    "HDEL",
    "SADD",
    "ZADD",
    "XADD",
    "XDEL",
    "XTRIM",
    "XSETID",
    "XGROUP",
    "XCLAIM",
    "PEXPIREAT",
    "HPEXPIREAT",
];

/// How many keys there are of a kind, and the first of them.
#[derive(Default)]
pub struct Counted {
    count: u64,
    first: String,
}

impl Counted {
    pub fn add(&mut self, key: &[u8]) {
        if self.count == 0 {
            self.first = String::from_utf8_lossy(key).escape_debug().take(80).collect();
        }
        self.count += 1;
    }

    /// A sentence that ends with these words for one key or for several, unless there is none.
    pub fn said(&self, one: &str, several: &str) -> Option<String> {
        (self.count > 0)
            .then(|| format!("{}, such as `{}`", count(self.count, one, several), self.first))
    }
}

/// How many keys there were, and what they sum up to.
#[derive(Clone, Default)]
struct Sum {
    keys: u64,
    hash: Xxh3,
}

impl Sum {
    /// Adds the name of a command of so many words.
    fn begin(&mut self, name: &[u8], words: u64) {
        self.keys += u64::from(is_first(name));
        if (name, words) != (b"SET", 3) {
            self.hash.update(&words.to_le_bytes());
            self.add(name);
        }
    }

    fn add(&mut self, word: &[u8]) {
        self.hash.update(&(word.len() as u64).to_le_bytes());
        self.hash.update(word);
    }

    /// Adds a command, and returns its bytes for the file.
    fn add_and_pack(&mut self, words: &[&[u8]]) -> Vec<u8> {
        let Some((name, rest)) = words.split_first() else { return Vec::new() };
        self.begin(name, words.len() as u64);
        rest.iter().for_each(|word| self.add(word));
        pack(words)
    }

    /// What the end of the file says.
    fn end(&self) -> String {
        format!("chainring export: {} keys, {:016x}", self.keys, self.hash.digest())
    }
}

/// Whether a command of this name is the first of its key.
fn is_first(name: &[u8]) -> bool {
    name == b"SET" || name == b"DEL"
}

fn pack(words: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut command = redis::Cmd::new();
    for word in words {
        command.arg(word.as_ref());
    }
    command.get_packed_command()
}

/// Writes keys.
pub struct Writer<W: ?Sized> {
    sum: Sum,
    /// The database that the file has selected.
    selected: u32,
    /// The database of the keys that follow.
    pub db: u32,
    to: W,
}

impl<W: Write + ?Sized> Writer<W> {
    /// Writes one more command.
    pub fn write(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<()> {
        self.select(self.db)?;
        self.put(words)
    }

    fn select(&mut self, db: u32) -> io::Result<()> {
        let is_new = std::mem::replace(&mut self.selected, db) != db;
        if is_new { self.put(&["SELECT", &db.to_string()]) } else { Ok(()) }
    }

    fn put(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<()> {
        let words: Vec<_> = words.iter().map(AsRef::as_ref).collect();
        self.to.write_all(&self.sum.add_and_pack(&words))
    }

    /// How many keys were written.
    pub fn keys(&self) -> u64 {
        self.sum.keys
    }
}

impl<W: Write> Writer<W> {
    /// Begins with no key, in database 0.
    pub fn new(to: W) -> Self {
        Writer { to, sum: Sum::default(), selected: 0, db: 0 }
    }

    /// Writes the end; what was written to.
    pub fn finish(mut self) -> io::Result<W> {
        self.select(0)?;
        self.to.write_all(&pack(&["ECHO", &self.sum.end()]))?;
        self.to.flush()?;
        Ok(self.to)
    }
}

/// A command of an export that writes a key.
#[derive(Debug)]
pub struct Command {
    /// Which key or library of the file that is, from 1.
    pub number: u64,
    pub db: u32,
    /// Its name and its key, at least.
    pub words: Vec<Word>,
    /// Whether it is too long for the cluster, so that not all of it was kept.
    pub is_cut: bool,
}

impl Command {
    /// Makes a command without a number, of words that may have `longest` bytes.
    pub fn new(db: u32, words: &[&[u8]], longest: usize) -> Self {
        let is_cut = words.iter().any(|word| word.len() > longest);
        Command { number: 0, db, words: words.iter().map(|word| word.to_vec()).collect(), is_cut }
    }

    /// Whether it loads a library of functions.
    pub fn is_library(&self) -> bool {
        self.words[0] == b"FUNCTION"
    }

    /// Whether it is the only command of its key or library, and may be sent twice.
    pub fn is_whole(&self) -> bool {
        self.is_string() || self.is_library()
    }

    /// Its key, or the first line of its library.
    pub fn key(&self) -> &[u8] {
        if let (true, Some(code)) = (self.is_library(), self.words.last()) {
            return code.split(|byte| *byte == b'\n').next().unwrap_or_default();
        }
        let place = if self.words[0] == b"XGROUP" { 2 } else { 1 };
        self.words.get(place).map_or(&[], Vec::as_slice)
    }

    /// Its database and its key.
    pub fn name(&self) -> (u32, Word) {
        (self.db, self.key().to_vec())
    }

    /// Whether it is the first command of its key.
    pub fn is_first(&self) -> bool {
        is_first(&self.words[0]) || self.is_library()
    }

    /// Whether it is a string, and so the only command of its key.
    pub fn is_string(&self) -> bool {
        self.words[0] == b"SET"
    }

    /// The command that deletes its key.
    pub fn into_delete(self) -> Self {
        Command { words: vec![b"DEL".into(), self.key().into()], is_cut: false, ..self }
    }

    /// As it is sent.
    pub fn packed(&self) -> Vec<u8> {
        pack(&self.words)
    }
}

/// Reads an export to its end, or several that were joined, and hands on each command that writes
/// a key; how many keys there were. A word of more than `longest` bytes is cut.
///
/// # Errors
/// When it cannot be read, when it is not whole, or when a command is refused. What came before was
/// handed on then.
pub fn read(
    name: &str,
    from: &mut dyn Read,
    longest: usize,
    take: &mut dyn FnMut(Command) -> Result<(), String>,
) -> Result<u64, String> {
    let mut from = BufReader::with_capacity(64 << 10, from);
    let (mut sum, mut keys, mut libraries, mut db) = (Sum::default(), 0, 0, 0);
    // The collection that the last `DEL` has begun.
    let mut begun = None;
    let failed = |error| unreadable(name, &error);
    while let Some((words, is_cut)) = words(&mut from, &mut sum, longest).map_err(failed)? {
        let command = Command { number: keys + libraries, db, words, is_cut };
        match (str::from_utf8(&command.words[0]).unwrap_or_default(), &command.words[1..]) {
            ("SET", [_, _] | [_, _, _, _]) | ("DEL", [_]) => {
                keys += 1;
                begun = (!command.is_string()).then(|| command.name());
                take(Command { number: keys + libraries, ..command })?;
            }
            ("FUNCTION", [load, _, _]) if load == b"LOAD" => {
                (libraries, begun) = (libraries + 1, None);
                take(Command { number: keys + libraries, ..command })?;
            }
            ("SELECT", [number]) => match String::from_utf8_lossy(number).parse() {
                Ok(number) => db = number,
                Err(_) => break,
            },
            ("ECHO", [end]) if end == sum.end().as_bytes() => {
                if is_over(&mut from).map_err(failed)? {
                    return Ok(keys);
                }
                sum = Sum::default();
            }
            (verb, _) if FOLLOWING.contains(&verb) && begun == Some(command.name()) => {
                take(command)?;
            }
            _ => break,
        }
    }
    Err(format!(
        "{name} is not whole: after key {keys} comes neither a key nor the end marker of \
         `chainring export`. It was truncated or modified, or another program wrote it; for a \
         plain list of commands use `redis-cli --pipe`"
    ))
}

/// Why the bytes of an export cannot be had.
pub fn unreadable(name: &str, error: &io::Error) -> String {
    match error.kind() {
        // What the decompressor says.
        ErrorKind::UnexpectedEof | ErrorKind::InvalidInput if error.raw_os_error().is_none() => {
            format!("{name} is not whole: its gzip data was truncated or modified ({error})")
        }
        _ => format!("cannot read {name}: {error}"),
    }
}

/// Reads a command as [`words`] does, outside an export.
pub(crate) fn command(
    from: &mut impl BufRead,
    longest: usize,
) -> io::Result<Option<(Vec<Word>, bool)>> {
    words(from, &mut Sum::default(), longest)
}

/// The words of the next command, of which there is at least one, and whether some are cut off;
/// `None` if something else comes. (The parser of the `redis` crate would keep as many bytes as a
/// length says.)
fn words(
    from: &mut impl BufRead,
    sum: &mut Sum,
    longest: usize,
) -> io::Result<Option<(Vec<Word>, bool)>> {
    let count = length(from, '*')?.filter(|count| *count >= 1);
    let Some((count, name)) = count.zip(word(from, &mut Xxh3::new(), longest)?) else {
        return Ok(None);
    };
    let mut outside = Sum::default();
    let sum = if name == b"ECHO" { &mut outside } else { sum };
    sum.begin(&name, count);
    let (mut words, mut bytes, mut is_cut) = (vec![name], 0_usize, false);
    for _ in 1..count {
        let Some(word) = word(from, &mut sum.hash, longest)? else { return Ok(None) };
        bytes = bytes.saturating_add(size_of::<Word>() + word.len());
        is_cut |= word.len() > longest || bytes > LONGEST_COMMAND;
        words.extend((bytes <= LONGEST_COMMAND).then_some(word));
    }
    Ok(Some((words, is_cut)))
}

/// The number in a line that begins with this sign.
fn length(from: &mut impl BufRead, sign: char) -> io::Result<Option<u64>> {
    let mut line = Vec::new();
    from.take(32).read_until(b'\n', &mut line)?;
    let line = String::from_utf8_lossy(&line);
    Ok(line.strip_prefix(sign).and_then(|line| line.strip_suffix("\r\n")?.parse().ok()))
}

/// The next word, as far as it is kept. All of it goes into the hash.
fn word(from: &mut impl BufRead, hash: &mut Xxh3, longest: usize) -> io::Result<Option<Vec<u8>>> {
    let length = length(from, '$')?.filter(|length| *length <= LONGEST_WORD);
    let Some(length) = length else { return Ok(None) };
    hash.update(&length.to_le_bytes());
    let (mut rest, mut kept) = (from.by_ref().take(length), Vec::new());
    while let bytes @ [_, ..] = rest.fill_buf()? {
        hash.update(bytes);
        let read = bytes.len();
        kept.extend_from_slice(&bytes[..read.min(longest + 1 - kept.len())]);
        rest.consume(read);
    }
    let mut end = Vec::new();
    from.take(2).read_to_end(&mut end)?;
    Ok((end == b"\r\n").then_some(kept))
}

/// Whether nothing follows but the blank lines that an editor may have added.
fn is_over(from: &mut impl BufRead) -> io::Result<bool> {
    for _ in 0..1024 {
        match from.fill_buf()?.first() {
            None => return Ok(true),
            Some(byte) if byte.is_ascii_whitespace() => from.consume(1),
            Some(_) => break,
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_VALUE_BYTES: usize = 100;

    type Commands = Vec<(u32, Vec<Word>)>;

    fn commands(lines: &[(u32, &str)]) -> Commands {
        lines.iter().map(|(db, line)| (*db, line.split(' ').map(Word::from).collect())).collect()
    }

    fn all() -> Commands {
        commands(&[
            (0, "SET greeting hello"),
            (0, "SET  \r\n$5\r\n\0"),
            (2, "DEL s"),
            (2, "XADD s 1-1 a "),
            (2, "XGROUP CREATE s g 0-0"),
            (2, "SET session 1 PXAT 99"),
        ])
    }

    fn written(commands: &Commands) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new());
        for (db, words) in commands {
            writer.db = *db;
            writer.write(words).unwrap();
        }
        writer.finish().unwrap()
    }

    fn read_back(bytes: &[u8]) -> Result<Commands, String> {
        let mut commands = Vec::new();
        read("it", &mut &*bytes, MAX_VALUE_BYTES, &mut |command| {
            assert_eq!(command.is_cut, command.words.iter().any(|it| it.len() > MAX_VALUE_BYTES));
            commands.push((command.db, command.words));
            Ok(())
        })?;
        Ok(commands)
    }

    #[test]
    fn what_was_written_is_read_again() {
        assert_eq!(read_back(&written(&all())), Ok(all()));
        assert_eq!(read_back(&written(&all()).repeat(2)), Ok([all(), all()].concat()));
        assert_eq!(read_back(&written(&vec![])), Ok(vec![]));
    }

    #[test]
    fn of_a_value_that_is_too_long_no_more_is_kept_than_shows_that() {
        let long = |length| commands(&[(0, &format!("SET key {}", "x".repeat(length)))]);
        assert!(read_back(&written(&long(3 * MAX_VALUE_BYTES))) == Ok(long(MAX_VALUE_BYTES + 1)));
    }

    #[test]
    fn only_commands_that_rebuild_the_current_key_are_taken() {
        for line in ["FLUSHALL SYNC", "RPUSH other 1", "DEL a b", "XGROUP CREATE", "SELECT x"] {
            assert!(read_back(&written(&commands(&[(0, "DEL a"), (0, line)]))).is_err(), "{line}");
        }
    }

    #[test]
    fn nothing_behind_the_end_is_passed_over() {
        let more = [written(&all()), b"SET late 1\r\n".to_vec()].concat();
        assert!(read_back(&more).is_err_and(|why| why.contains("after key 4")));
    }

    #[test]
    fn no_part_of_a_file_and_no_changed_one_is_taken_for_a_whole_one() {
        let whole = written(&all());
        for length in 0..whole.len() {
            assert!(read_back(&whole[..length]).is_err(), "cut to {length}");
        }
        for at in 0..whole.len() {
            let mut changed = whole.clone();
            changed[at] ^= 1;
            assert!(read_back(&changed).is_err(), "changed at {at}");
        }
    }
}
