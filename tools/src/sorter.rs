//! Reorders the elements of large collections, so that a chain writes each of their rows few times.
//!
//! A hash or a set is stored in the order of its names' hashes, and is sent in that order. A sorted
//! set is stored both by score and by hash, and no order suits both. So it is sent in large
//! commands, each of which covers a range of scores and a range of hashes.

use crate::export::{Command, Word};
use chainring_commands::{field_hash, member_hash};
use std::ops::Range;

/// The first elements of a collection keep their order, because a small one shows it to clients.
const UNSORTED: usize = 2000;

/// The most memory for elements. A larger collection is sorted in parts.
const MEMORY: usize = 160 << 20;

/// About the memory of a command that sets a field's deadline, without its key and field.
const DEADLINE_BYTES: usize = 300;

/// The size of a command, in which an element counts `ELEMENT_BYTES` more than it has.
pub const SMALL: usize = 64 << 10;
/// The same for a sorted set, if the cluster's limits allow it.
pub const LARGE: usize = 8 << 20;
const ELEMENT_BYTES: usize = 16;

type Take<'a> = &'a mut dyn FnMut(Command) -> Result<(), String>;

struct Element {
    hash: u64,
    /// The places of its one or two words in [`Sorter::bytes`].
    words: [Range<u32>; 2],
}

impl Element {
    fn word<'a>(&self, at: usize, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.words[at].start as usize..self.words[at].end as usize]
    }
}

/// Passes the commands of keys on, and holds back the elements of a large collection.
#[derive(Default)]
pub struct Sorter {
    /// The size of a command of a sorted set.
    size: usize,
    /// The number of the current key, and how many of its elements have come.
    seen: (u64, usize),
    /// The command that adds the elements, without them.
    start: Option<Command>,
    bytes: Vec<u8>,
    elements: Vec<Element>,
    deadlines: Vec<Command>,
    memory: usize,
}

impl Sorter {
    /// Makes a sorter whose commands for sorted sets have about `size` bytes.
    pub fn new(size: usize) -> Self {
        Sorter { size: size.max(SMALL), ..Sorter::default() }
    }

    /// Takes the next command of a file.
    pub fn add(&mut self, mut command: Command, take: Take) -> Result<(), String> {
        if self.seen.0 != command.number {
            self.flush(take)?;
            self.seen = (command.number, 0);
        }
        let (name, words) = (&command.words[0], command.words.len());
        if self.start.is_some() && name == b"HPEXPIREAT" && words == 6 {
            self.memory += DEADLINE_BYTES + command.words.iter().map(Vec::len).sum::<usize>();
            self.deadlines.push(command);
        } else if let Some((width, name_at, hash)) = shape(name)
            && (words > 2 && words.is_multiple_of(width) && !command.is_cut)
            && self.start.as_ref().is_none_or(|start| start.words[0] == *name)
        {
            self.seen.1 += (words - 2) / width;
            if self.seen.1 <= UNSORTED {
                return take(command);
            }
            for element in command.words.split_off(2).chunks(width) {
                let words = [0, 1].map(|at| self.keep(element.get(at)));
                self.elements.push(Element { hash: hash(&element[name_at]), words });
                self.memory += size_of::<Element>();
            }
            self.start = Some(command);
        } else {
            return self.flush(take).and_then(|()| take(command));
        }
        if self.memory >= MEMORY { self.flush(take) } else { Ok(()) }
    }

    fn keep(&mut self, word: Option<&Word>) -> Range<u32> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(word.map_or(&[], Vec::as_slice));
        self.memory += self.bytes.len() - start;
        start as u32..self.bytes.len() as u32
    }

    /// Passes on what is held back.
    pub fn flush(&mut self, take: Take) -> Result<(), String> {
        let Some(start) = self.start.take() else { return Ok(()) };
        let empty = Sorter { seen: self.seen, ..Sorter::new(self.size) };
        let Sorter { bytes, mut elements, mut deadlines, .. } = std::mem::replace(self, empty);
        let (mut size, mut band) = (SMALL, elements.len());
        if start.words[0] == b"ZADD" {
            elements.sort_by_cached_key(|it| score_order(it.word(0, &bytes)));
            let commands = (bytes.len() + ELEMENT_BYTES * band).div_ceil(self.size);
            (size, band) = (self.size, band.div_ceil(commands.isqrt()));
        }
        let width = shape(&start.words[0]).map_or(1, |(width, ..)| width);
        for band in elements.chunks_mut(band) {
            band.sort_unstable_by_key(|it| (it.hash, it.words[0].start));
            let mut rest = band.iter().peekable();
            while rest.peek().is_some() {
                let (mut words, mut used) = (start.words.clone(), 0);
                while let Some(element) = rest.next_if(|_| used < size) {
                    words.extend((0..width).map(|at| element.word(at, &bytes).to_vec()));
                    used += ELEMENT_BYTES + element.words[0].len() + element.words[1].len();
                }
                take(Command { words, ..start })?;
            }
        }
        deadlines.sort_by_cached_key(|command| field_hash(&command.words[5]));
        deadlines.into_iter().try_for_each(take)
    }
}

/// Says whether a command is a `ZADD` without options that may exceed a lowered limit.
pub fn is_large(words: &[Word]) -> bool {
    words.len() > 2 + 2 * SMALL / ELEMENT_BYTES && words[0] == b"ZADD" && parse(&words[2]).is_some()
}

type Hash = fn(&[u8]) -> u64;

/// Returns the number of an element's words, the place of its name, and the store's hash function.
fn shape(command: &[u8]) -> Option<(usize, usize, Hash)> {
    match command {
        b"SADD" => Some((1, 0, field_hash)),
        b"HSET" => Some((2, 0, field_hash)),
        b"ZADD" => Some((2, 1, member_hash)),
        _ => None,
    }
}

fn parse(score: &[u8]) -> Option<f64> {
    str::from_utf8(score).ok()?.parse().ok()
}

/// Maps a score to an integer with the same order.
fn score_order(score: &[u8]) -> u64 {
    let score = parse(score).unwrap_or(0.0);
    if score.is_sign_negative() { !score.to_bits() } else { score.to_bits() | 1 << 63 }
}
