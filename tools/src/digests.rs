//! Digests of an export's keys, which are equal if two servers hold the same data.

use crate::export::{Command, Word};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::Xxh3;

/// A key's database and name. A library has no database, and its first line as its name.
pub type Name = (Option<u32>, Word);

/// What a key holds.
#[derive(Clone, Copy)]
pub struct Digest {
    /// A hash of its type and its value.
    pub value: u64,
    /// In ms since 1970.
    pub deadline: Option<i64>,
}

/// The digests of the commands so far.
#[derive(Default)]
pub struct Digests {
    done: BTreeMap<Name, Digest>,
    current: Option<Name>,
    deadline: Option<i64>,
    /// The hashes of the current key's elements. Servers list them in any order, and some twice.
    elements: Vec<u64>,
}

impl Digests {
    /// Adds the next command of an export.
    pub fn add(&mut self, command: &Command) {
        if command.is_first() {
            self.end_key();
            let db = (!command.is_library()).then_some(command.db);
            self.current = Some((db, command.key().into()));
        }
        let words = Vec::from_iter(command.words.iter().map(Vec::as_slice));
        let [name, _, rest @ ..] = &words[..] else { return };
        match (*name, rest) {
            (b"DEL", _) => {}
            (b"PEXPIREAT", [at]) => self.deadline = parse(at),
            (b"SET", [value, options @ ..]) => {
                self.deadline = options.last().and_then(|at| parse(at));
                // A read may update the count that a HyperLogLog caches.
                match value.split_at_checked(16).filter(|it| is_hyperloglog(it.0)) {
                    Some((header, registers)) => self.element(name, &[&header[..8], registers]),
                    None => self.element(name, &[value]),
                }
            }
            (b"RPUSH", _) => {
                for element in rest {
                    self.element(name, &[&self.elements.len().to_be_bytes(), element]);
                }
            }
            (b"SADD", _) => rest.chunks(1).for_each(|member| self.element(name, member)),
            (b"HSET", _) => rest.chunks(2).for_each(|field| self.element(name, field)),
            (b"ZADD", _) => {
                for [score, member] in rest.as_chunks().0 {
                    // The sum turns -0 into 0.
                    let score = parse(score).unwrap_or(f64::NAN) + 0.0;
                    self.element(name, &[&score.to_be_bytes(), member]);
                }
            }
            // Not all servers have a stream's counters, and an export only estimates its times.
            (b"XSETID", [id, ..]) => self.element(name, &[id]),
            (b"XGROUP", [_, group, id, ..]) => self.element(words[1], &[group, id]),
            (b"XCLAIM", [group, consumer, _, id, _, _, _, deliveries, ..]) => {
                self.element(name, &[group, consumer, id, deliveries]);
            }
            _ => self.element(name, rest),
        }
    }

    fn element(&mut self, kind: &[u8], words: &[&[u8]]) {
        let mut hash = Xxh3::new();
        for word in words.iter().chain([&kind]) {
            hash.update(&word.len().to_be_bytes());
            hash.update(word);
        }
        self.elements.push(hash.digest());
    }

    fn end_key(&mut self) {
        let Some(name) = self.current.take() else { return };
        self.elements.sort_unstable();
        self.elements.dedup();
        let deadline = self.deadline.take();
        match self.elements.drain(..).reduce(u64::wrapping_add) {
            Some(value) => self.done.insert(name, Digest { value, deadline }),
            None => self.done.remove(&name),
        };
    }

    /// Returns the digest of each key and library.
    pub fn finish(mut self) -> BTreeMap<Name, Digest> {
        self.end_key();
        self.done
    }
}

/// Tells whether a header has Redis's magic, one of its two encodings, and its unused bytes.
fn is_hyperloglog(header: &[u8]) -> bool {
    matches!(header, [b'H', b'Y', b'L', b'L', 0 | 1, 0, 0, 0, ..])
}

fn parse<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}
