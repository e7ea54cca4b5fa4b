//! All keys of a store as a file: `SET` commands, and an end by which a whole file is known.
//!
//! `redis-cli --pipe` reads such a file, too, so no other program is needed to take the keys
//! somewhere else. The end is an `ECHO`, which changes nothing:
//!
//! ```text
//! SET greeting hello
//! SET user:1 …
//! ECHO "chainring export: 2 keys, 9f0c61d1a2b3c4d5"
//! ```
//!
//! Its number is a checksum of all keys and values before it.

use chainring_model::kv::MAX_VALUE_BYTES;
use std::io::{self, BufRead, ErrorKind, Read, Write};
use xxhash_rust::xxh3::Xxh3;

/// A key with its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// The longest key or value in an export: eight times what Redis takes by default.
const LONGEST_WORD: u64 = 4 << 30;

/// How many keys there were, and what they sum up to.
#[derive(Clone, Default)]
struct Sum {
    keys: u64,
    hash: Xxh3,
}

impl Sum {
    fn add(&mut self, (key, value): &Pair) {
        self.keys += 1;
        for bytes in [key, value] {
            self.hash.update(&(bytes.len() as u64).to_le_bytes());
            self.hash.update(bytes);
        }
    }

    /// What the end of the file says.
    fn end(&self) -> String {
        format!("chainring export: {} keys, {:016x}", self.keys, self.hash.digest())
    }
}

/// Writes keys.
pub struct Writer<W> {
    to: W,
    sum: Sum,
}

impl<W: Write> Writer<W> {
    /// Begins with no key.
    pub fn new(to: W) -> Self {
        Writer { to, sum: Sum::default() }
    }

    /// Writes one more.
    pub fn write(&mut self, pair: &Pair) -> io::Result<()> {
        self.sum.add(pair);
        let (key, value) = pair;
        self.to.write_all(&redis::cmd("SET").arg(key).arg(value).get_packed_command())
    }

    /// How many were written.
    pub fn keys(&self) -> u64 {
        self.sum.keys
    }

    /// Writes the end; what was written to.
    pub fn finish(mut self) -> io::Result<W> {
        self.to.write_all(&redis::cmd("ECHO").arg(self.sum.end()).get_packed_command())?;
        self.to.flush()?;
        Ok(self.to)
    }
}

/// Reads an export to its end, or several that were joined, and hands on each key; how many there
/// were. A key or value that is too long for any cluster is cut off, a byte beyond that length.
///
/// # Errors
/// When it cannot be read, when it is not whole, or when a key is refused. What came before was
/// handed on then.
pub fn read(
    name: &str,
    mut from: impl BufRead,
    mut take: impl FnMut(Pair) -> Result<(), String>,
) -> Result<u64, String> {
    let (mut sum, mut keys) = (Sum::default(), 0);
    let failed = |error| unreadable(name, &error);
    loop {
        match command(&mut from, &mut sum).map_err(failed)? {
            Some(Command::Set(pair)) => {
                keys += 1;
                take(pair)?;
            }
            Some(Command::End) if is_over(&mut from).map_err(failed)? => return Ok(keys),
            Some(Command::End) => sum = Sum::default(),
            None => {
                return Err(format!(
                    "{name} is not whole: after key {keys} comes neither a key nor the end marker \
                     of `chainring export`. It was truncated or modified, or another program \
                     wrote it; for a plain list of commands use `redis-cli --pipe`"
                ));
            }
        }
    }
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

enum Command {
    Set(Pair),
    /// The end, with the right checksum.
    End,
}

/// The next command; `None` if something else comes. (The parser of the `redis` crate would keep
/// as many bytes as a length says.)
fn command(from: &mut impl BufRead, sum: &mut Sum) -> io::Result<Option<Command>> {
    let words = length(from, '*')?;
    match (words, word(from, &mut Xxh3::new())?.as_deref()) {
        (Some(3), Some(b"SET")) => {
            sum.keys += 1;
            let pair = word(from, &mut sum.hash)?.zip(word(from, &mut sum.hash)?);
            Ok(pair.map(Command::Set))
        }
        (Some(2), Some(b"ECHO")) => {
            let end = word(from, &mut Xxh3::new())?;
            Ok(end.filter(|end| end == sum.end().as_bytes()).map(|_| Command::End))
        }
        _ => Ok(None),
    }
}

/// The number in a line that begins with this sign.
fn length(from: &mut impl BufRead, sign: char) -> io::Result<Option<u64>> {
    let mut line = Vec::new();
    from.take(32).read_until(b'\n', &mut line)?;
    let line = String::from_utf8_lossy(&line);
    Ok(line.strip_prefix(sign).and_then(|line| line.strip_suffix("\r\n")?.parse().ok()))
}

/// The next word, as far as it is kept. All of it goes into the hash.
fn word(from: &mut impl BufRead, hash: &mut Xxh3) -> io::Result<Option<Vec<u8>>> {
    let length = length(from, '$')?.filter(|length| *length <= LONGEST_WORD);
    let Some(length) = length else { return Ok(None) };
    hash.update(&length.to_le_bytes());
    let (mut rest, mut kept) = (from.by_ref().take(length), Vec::new());
    while let bytes @ [_, ..] = rest.fill_buf()? {
        hash.update(bytes);
        let read = bytes.len();
        kept.extend_from_slice(&bytes[..read.min(MAX_VALUE_BYTES + 1 - kept.len())]);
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

    fn pairs() -> Vec<Pair> {
        let pair = |key: &str, value: &[u8]| (key.into(), value.into());
        vec![pair("greeting", b"hello"), pair("", b"\r\n$5\r\n\0"), pair("empty", b"")]
    }

    fn written(pairs: &[Pair]) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new());
        pairs.iter().for_each(|pair| writer.write(pair).unwrap());
        writer.finish().unwrap()
    }

    fn read_back(bytes: &[u8]) -> Result<Vec<Pair>, String> {
        let mut pairs = Vec::new();
        let count = read("it", bytes, |pair| {
            pairs.push(pair);
            Ok(())
        })?;
        assert_eq!(count, pairs.len() as u64);
        Ok(pairs)
    }

    #[test]
    fn what_was_written_is_read_again() {
        assert_eq!(read_back(&written(&pairs())), Ok(pairs()));
        assert_eq!(read_back(&written(&[])), Ok(vec![]));
    }

    #[test]
    fn of_a_value_that_is_too_long_no_more_is_kept_than_shows_that() {
        let long = |length| vec![(b"key".to_vec(), vec![b'x'; length])];
        assert!(read_back(&written(&long(3 * MAX_VALUE_BYTES))) == Ok(long(MAX_VALUE_BYTES + 1)));
    }

    #[test]
    fn nothing_behind_the_end_is_passed_over() {
        let more = [written(&pairs()), b"SET late 1\r\n".to_vec()].concat();
        assert!(read_back(&more).is_err_and(|why| why.contains("after key 3")));
    }

    #[test]
    fn no_part_of_a_file_and_no_changed_one_is_taken_for_a_whole_one() {
        let whole = written(&pairs());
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
