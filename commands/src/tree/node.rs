//! One node of a tree, in memory and as bytes. The parent module has the layout.

use crate::codec::{Reader, Varint};
use std::cell::OnceCell;
use std::ops::Range;

/// A leaf with more bytes is split. Two such rows fit in a page of the store.
pub(super) const LEAF_BYTES: usize = 1900;

/// The same for a leaf that is logged for the sake of one record, and shares that with no other.
pub(super) const SCATTERED_BYTES: usize = 600;

/// An inner node with more children is split. So is one with more bytes.
const CHILDREN: usize = 48;
const INNER_BYTES: usize = 600;

/// The spare bytes of a decoded node, so that most insertions need no allocation.
const ROOM: usize = 192;

/// A leaf, which has records, or an inner node, which has a record for each child.
#[derive(Default)]
pub(super) struct Node {
    /// 0 for a leaf.
    pub height: u8,
    /// The records as they are stored, and where each ends (big-endian).
    bytes: Vec<u8>,
    ends: Vec<[u8; 2]>,
    pub children: Vec<Child>,
    /// Whether it differs from its chunk.
    pub is_changed: bool,
}

/// A child. Changes of its numbers reach its record with [`Node::refresh`].
pub(super) struct Child {
    /// The number of its chunk, or 0 if it has none yet.
    pub number: u64,
    /// The number of records below it.
    pub count: u64,
    /// The bytes at the end of its record that hold its separator, with the length of that.
    tail: u8,
    /// The node, once it has been read.
    pub node: OnceCell<Box<Node>>,
}

impl Node {
    pub fn new(height: u8) -> Node {
        Node { height, is_changed: true, ..Node::default() }
    }

    pub fn decode(bytes: &[u8], width: usize) -> Option<Node> {
        let mut reader = Reader(bytes);
        let height = reader.u8()?;
        let len = usize::from(u16::try_from(reader.varint()?).ok()?);
        let (mut ends, mut children) = (Vec::with_capacity(len + 4), Vec::new());
        if height == 0 {
            ends.extend_from_slice(reader.take(2 * len)?.as_chunks().0);
        }
        let mut bytes = Vec::with_capacity(reader.0.len() + ROOM);
        bytes.extend_from_slice(reader.0);
        if height > 0 {
            children.reserve_exact(len + 1);
            ends.resize(len.max(1), [0; 2]);
            for end in &mut ends {
                let (number, count) = (reader.varint()?, reader.varint()?);
                let tail = if width > 0 { reader.0.first()?.checked_add(1)? } else { 0 };
                reader.take(tail.into())?;
                *end = ((bytes.len() - reader.0.len()) as u16).to_be_bytes();
                children.push(Child { number, count, tail, node: OnceCell::new() });
            }
        }
        let node = Node { height, bytes, ends, children, is_changed: false };
        (node.start(len) == node.bytes.len()).then_some(node)
    }

    /// Lends the parts of the encoding to `take`.
    pub fn encode<T>(&self, take: impl FnOnce(&[&[u8]]) -> T) -> T {
        let ends = if self.height == 0 { self.ends.as_flattened() } else { &[] };
        take(&[&[self.height], &Varint::of(self.len() as u64), ends, &self.bytes])
    }

    /// The number of its own records or children.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// The number of records in and below it.
    pub fn count(&self) -> u64 {
        if self.height == 0 { self.len() as u64 } else { self.count_before(self.len()) }
    }

    /// Counts the records below the first children.
    pub fn count_before(&self, at: usize) -> u64 {
        self.children[..at].iter().map(|child| child.count).sum()
    }

    /// Says how full the node is. [`LEAF_BYTES`] is full.
    pub fn fill(&self) -> usize {
        if self.height == 0 {
            return self.bytes.len() + 2 * self.len();
        }
        (self.len() * LEAF_BYTES / CHILDREN).max(self.bytes.len() * LEAF_BYTES / INNER_BYTES)
    }

    #[inline]
    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(0, |before| self.end(before))
    }

    #[inline]
    fn end(&self, at: usize) -> usize {
        u16::from_be_bytes(self.ends[at]).into()
    }

    #[inline]
    pub fn record(&self, at: usize) -> &[u8] {
        &self.bytes[self.start(at)..self.end(at)]
    }

    /// The key of a record, or the separator of a child.
    #[inline]
    pub fn key(&self, at: usize, width: usize) -> &[u8] {
        let end = self.end(at);
        match self.children.get(at) {
            Some(child) => &self.bytes[end - usize::from(child.tail.saturating_sub(1))..end],
            None => &self.bytes[self.start(at)..end.min(self.start(at) + width)],
        }
    }

    /// Finds the child that has a rank, and the rank within it. The last child has all ranks that
    /// are beyond the others.
    pub fn locate(&self, mut rank: u64) -> (usize, u64) {
        let last = self.children.len() - 1;
        for (at, child) in self.children[..last].iter().enumerate() {
            if rank < child.count {
                return (at, rank);
            }
            rank -= child.count;
        }
        (last, rank)
    }

    /// Replaces a range of the bytes, and moves the ends of the records from `at` on.
    fn splice(&mut self, at: usize, old: Range<usize>, new: &[u8]) {
        let (len, end) = (self.bytes.len(), old.start + new.len());
        if end != old.end {
            self.bytes.extend_from_slice(new.get(old.len()..).unwrap_or_default());
            self.bytes.copy_within(old.end..len, end);
            self.bytes.truncate(len + end - old.end);
            shift(&mut self.ends[at..], end.wrapping_sub(old.end));
        }
        self.bytes[old.start..end].copy_from_slice(new);
        self.is_changed = true;
    }

    pub fn insert(&mut self, at: usize, record: &[u8]) {
        if self.bytes.is_empty() {
            self.bytes.reserve(record.len() + ROOM);
            self.ends.reserve(16);
        }
        let start = self.start(at);
        self.ends.insert(at, (start as u16).to_be_bytes());
        self.splice(at, start..start, record);
    }

    pub fn replace(&mut self, at: usize, record: &[u8]) {
        self.splice(at, self.start(at)..self.end(at), record);
    }

    pub fn remove(&mut self, records: Range<usize>) {
        self.splice(records.end, self.start(records.start)..self.start(records.end), &[]);
        self.ends.drain(records);
    }

    pub fn insert_child(&mut self, at: usize, node: Node, separator: &[u8], width: usize) {
        let (count, node) = (node.count(), Box::new(node).into());
        self.children.insert(at, Child { number: 0, count, tail: 0, node });
        self.insert(at, &[]);
        self.refresh(at);
        self.set_separator(at, separator, width);
    }

    pub fn remove_child(&mut self, at: usize) -> Child {
        self.remove(at..at + 1);
        self.children.remove(at)
    }

    pub fn set_separator(&mut self, at: usize, separator: &[u8], width: usize) {
        if width > 0 {
            let tail = [&[separator.len() as u8], separator].concat();
            let old = std::mem::replace(&mut self.children[at].tail, tail.len() as u8);
            self.splice(at, self.end(at) - usize::from(old)..self.end(at), &tail);
        }
    }

    /// Writes a child's numbers to its record.
    pub fn refresh(&mut self, at: usize) {
        let Child { number, count, tail, .. } = self.children[at];
        let old = self.start(at)..self.end(at) - usize::from(tail);
        self.splice(at, old, &Varint::of(number).and(count));
    }

    /// Returns the shortest separator for the records or children from `at` on.
    pub fn separator(&self, at: usize, width: usize) -> &[u8] {
        let key = self.key(at, width);
        let same = key.iter().zip(self.key(at - 1, width)).take_while(|(a, b)| a == b).count();
        if self.height > 0 { key } else { &key[..key.len().min(same + 1)] }
    }

    /// Finds a place near the middle with a short separator. There must be two records or children.
    pub fn middle(&self, width: usize) -> usize {
        let half = (self.bytes.len() / 2) as u16;
        let middle = self.ends.partition_point(|end| u16::from_be_bytes(*end) <= half);
        let reach = usize::from(self.len() > 8);
        let near = [middle, middle + reach, middle.saturating_sub(reach)];
        let near = near.into_iter().map(|at| at.clamp(1, self.len() - 1));
        near.min_by_key(|at| self.separator(*at, width).len()).unwrap_or(1)
    }

    /// Moves the records or children from `at` on to a new node.
    pub fn split_off(&mut self, at: usize) -> Node {
        self.is_changed = true;
        let (start, mut ends) = (self.start(at), self.ends.split_off(at));
        shift(&mut ends, start.wrapping_neg());
        let bytes = self.bytes.split_off(start);
        self.bytes.shrink_to(LEAF_BYTES + ROOM);
        let children = self.children.split_off(at.min(self.children.len()));
        Node { bytes, ends, children, ..Node::new(self.height) }
    }

    pub fn append(&mut self, mut next: Node) {
        shift(&mut next.ends, self.bytes.len());
        self.ends.extend(next.ends);
        self.bytes.extend(next.bytes);
        self.children.extend(next.children);
        self.is_changed = true;
    }
}

/// Adds a distance, which has wrapped around if it is negative.
fn shift(ends: &mut [[u8; 2]], distance: usize) {
    for end in ends {
        *end = u16::from_be_bytes(*end).wrapping_add(distance as u16).to_be_bytes();
    }
}
