//! The new writes of a save, without the long byte strings that the journal file has already.
//!
//! An actor that logs a value and later applies it encodes the same allocation twice. So a string's
//! address leads to its earlier copy. The address is only a hint: the bytes are compared.
//!
//! This applies to strings of 32 bytes or more. A string is written again if the journal has
//! switched files, was idle for half a second, or has noted 131,072 strings. Referenced bytes count
//! towards a full file, so the bounds on a file hold for memory too.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use super::memtable::{Memtable, Span};
use crate::codec::LongString;

/// The most strings that wait for a repetition. Beyond it they are forgotten.
const MAX_ORIGINALS: usize = 1 << 17;

/// A string that was left out of some writes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Reference {
    /// How many bytes of the excerpt precede it.
    pub at: u32,
    /// Its offset in the journal file.
    pub place: u32,
    pub length: u32,
}

/// The long strings in one journal file that nothing refers to yet.
#[derive(Default)]
pub(crate) struct Originals {
    by_address: HashTable<Original>,
    tables: Vec<Weak<Memtable>>,
}

struct Original {
    string: LongString,
    /// The index of its memtable in [`Originals::tables`].
    table: u32,
    /// Its offset in the journal file.
    place: u32,
}

/// Encoded writes, of which some strings may be left out.
#[derive(Default)]
pub(crate) struct Excerpt {
    /// The bytes that have yet to be taken.
    ranges: VecDeque<(Arc<Memtable>, VecDeque<Range<usize>>)>,
    /// The total length of the ranges, before any is taken.
    pub length: usize,
    pub references: Vec<Reference>,
}

impl Excerpt {
    /// Takes all bytes of the spans.
    pub(super) fn whole(spans: Vec<Span>) -> Self {
        let mut excerpt = Excerpt::default();
        for span in spans {
            let range = span.open().range();
            excerpt.length += range.len();
            excerpt.ranges.push_back((span.into_table(), [range].into()));
        }
        excerpt
    }

    /// Leaves out the strings that are among the `originals`, and adds the others to them. The
    /// caller must write the excerpt at the offset `place` of their file.
    pub(super) fn beside(spans: Vec<Span>, originals: &mut Originals, place: usize) -> Self {
        if originals.by_address.len().max(originals.tables.len()) >= MAX_ORIGINALS {
            *originals = Originals::default();
        }
        let mut excerpt = Excerpt::default();
        for span in spans {
            let (table, part) = (originals.index_of(span.table()), span.open());
            let (mut rest, strings) = (part.range(), part.long_strings());
            let mut ranges = VecDeque::with_capacity(strings.len() + 1);
            for &string in strings {
                let before = rest.start..string.at as usize;
                let at = excerpt.length + before.len();
                // A reference has four bytes for each number.
                let Ok(place) = u32::try_from(place + at) else { break };
                let new = Original { string, table, place };
                if let Some(place) = originals.take_or_add(new, part.table_bytes()) {
                    let length = string.length;
                    excerpt.references.push(Reference { at: at as u32, place, length });
                    (excerpt.length, rest.start) = (at, string.range().end);
                    ranges.push_back(before);
                }
            }
            drop(part);
            excerpt.length += rest.len();
            ranges.push_back(rest);
            excerpt.ranges.push_back((span.into_table(), ranges));
        }
        excerpt
    }

    /// Moves the next bytes to `bytes`, at most `most` of them. Returns whether there were any.
    pub fn take(&mut self, most: usize, bytes: &mut Vec<u8>) -> bool {
        let mut left = most;
        while left > 0
            && let Some((table, ranges)) = self.ranges.front_mut()
        {
            table.with_bytes(|all| {
                while let Some(range) = ranges.pop_front() {
                    let length = range.len().min(left);
                    bytes.extend_from_slice(&all[range.start..][..length]);
                    left -= length;
                    if length < range.len() {
                        return ranges.push_front(range.start + length..range.end);
                    }
                }
            });
            if ranges.is_empty() {
                self.ranges.pop_front();
            }
        }
        left < most
    }
}

impl Originals {
    fn index_of(&mut self, table: &Arc<Memtable>) -> u32 {
        let known = self.tables.iter().rposition(|it| it.as_ptr() == Arc::as_ptr(table));
        known.unwrap_or_else(|| {
            self.tables.push(Arc::downgrade(table));
            self.tables.len() - 1
        }) as u32
    }

    /// Returns the place of an equal string from the same address, or else notes the new one.
    /// `bytes` are those of the new one's memtable, which the caller has locked.
    ///
    /// Each original serves once, so that a file never stands for more than twice its bytes.
    #[inline]
    fn take_or_add(&mut self, new: Original, bytes: &[u8]) -> Option<u32> {
        let hash = |it: &Original| {
            let mixed = u64::from(it.string.address).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            mixed ^ (mixed >> 32)
        };
        let is_full = self.by_address.len() >= MAX_ORIGINALS;
        let is_it = |it: &Original| it.string.address == new.string.address;
        match self.by_address.entry(hash(&new), is_it, hash) {
            Entry::Occupied(mut entry) => {
                let old = entry.get();
                let is_same = |all: &[u8]| all[old.string.range()] == bytes[new.string.range()];
                let table = || self.tables[old.table as usize].upgrade();
                if old.table == new.table && is_same(bytes)
                    || old.table != new.table && table().is_some_and(|it| it.with_bytes(is_same))
                {
                    return Some(entry.remove().0.place);
                }
                *entry.get_mut() = new;
            }
            Entry::Vacant(entry) if !is_full => drop(entry.insert(new)),
            Entry::Vacant(_) => {}
        }
        None
    }
}
