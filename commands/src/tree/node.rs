//! One node of a tree, in memory and as bytes. The parent module has the layout.

use crate::codec::{Reader, put_varint};
use std::cell::OnceCell;
use std::ops::Range;

/// A leaf with more bytes is split. Two such rows fit in a page of the store.
pub(super) const LEAF_BYTES: usize = 1900;

/// An inner node with more children is split. With long keys it has half as many.
const CHILDREN: usize = 64;

/// The longest key.
const KEY_BYTES: usize = 32;

/// A leaf, which has records, or an inner node, which has children.
#[derive(Default)]
pub(super) struct Node {
    /// 0 for a leaf.
    pub height: u8,
    /// The records, one after the other, and where each ends.
    bytes: Vec<u8>,
    ends: Vec<u16>,
    pub children: Vec<Child>,
    /// Whether it differs from its chunk.
    pub is_changed: bool,
}

#[derive(Default)]
pub(super) struct Child {
    /// The number of its chunk, or 0 if it has none yet.
    pub number: u64,
    /// The number of records below it.
    pub count: u64,
    key: [u8; KEY_BYTES],
    key_len: u8,
    /// The node, once it has been read.
    pub node: OnceCell<Box<Node>>,
}

impl Child {
    pub fn of(node: Node, width: usize) -> Child {
        let (count, node) = (node.count(), Box::new(node).into());
        let mut child = Child { count, node, ..Child::default() };
        child.copy_key(width);
        child
    }

    /// The key of the first record below it.
    pub fn key(&self) -> &[u8] {
        &self.key[..self.key_len.into()]
    }

    /// Takes the key from the node, after that has changed.
    pub fn copy_key(&mut self, width: usize) {
        if let Some(node) = self.node.get() {
            let key = node.key(0, width);
            self.key[..key.len()].copy_from_slice(key);
            self.key_len = key.len() as u8;
        }
    }
}

impl Node {
    pub fn above(children: Vec<Child>, height: u8) -> Node {
        Node { height, children, is_changed: true, ..Node::default() }
    }

    pub fn decode(bytes: &[u8], width: usize) -> Option<Node> {
        let mut reader = Reader(bytes);
        let mut node = Node { height: reader.u8()?, ..Node::default() };
        let len = usize::from(u16::try_from(reader.varint()?).ok()?);
        if node.height == 0 {
            let ends = reader.take(2 * len)?.as_chunks().0;
            node.ends = ends.iter().map(|end| u16::from_be_bytes(*end)).collect();
            node.bytes = reader.0.to_vec();
            return (node.start(len) == node.bytes.len()).then_some(node);
        }
        node.children.resize_with(len, Child::default);
        for child in &mut node.children {
            (child.number, child.count) = (reader.varint()?, reader.varint()?);
            if width > 0 {
                child.key_len = reader.u8()?;
                let key = reader.take(child.key_len.into())?;
                child.key.get_mut(..key.len())?.copy_from_slice(key);
            }
        }
        (len > 0 && reader.0.is_empty()).then_some(node)
    }

    pub fn encode(&self, width: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(3 + self.leaf_bytes() + self.children.len() * (8 + width));
        out.push(self.height);
        put_varint(&mut out, self.len() as u64);
        out.extend(self.ends.iter().flat_map(|end| end.to_be_bytes()));
        out.extend_from_slice(&self.bytes);
        for child in &self.children {
            put_varint(&mut out, child.number);
            put_varint(&mut out, child.count);
            if width > 0 {
                out.push(child.key_len);
                out.extend_from_slice(child.key());
            }
        }
        out
    }

    /// The number of its own records or children.
    pub fn len(&self) -> usize {
        self.ends.len() + self.children.len()
    }

    /// The number of records in and below it.
    pub fn count(&self) -> u64 {
        self.ends.len() as u64 + self.children.iter().map(|child| child.count).sum::<u64>()
    }

    fn leaf_bytes(&self) -> usize {
        self.bytes.len() + 2 * self.ends.len()
    }

    /// Says how full the node is. [`LEAF_BYTES`] is full.
    pub fn fill(&self, width: usize) -> usize {
        let weight = if width > KEY_BYTES / 2 { 2 } else { 1 };
        self.leaf_bytes() + self.children.len() * weight * LEAF_BYTES / CHILDREN
    }

    #[inline]
    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(0, |before| self.ends[before].into())
    }

    #[inline]
    pub fn record(&self, at: usize) -> &[u8] {
        &self.bytes[self.start(at)..self.ends[at].into()]
    }

    /// The key of a record or a child.
    pub fn key(&self, at: usize, width: usize) -> &[u8] {
        if self.height > 0 {
            return self.children[at].key();
        }
        let record = self.record(at);
        &record[..record.len().min(width)]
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

    pub fn insert(&mut self, at: usize, record: &[u8]) {
        let (start, end) = (self.start(at), self.bytes.len());
        self.bytes.extend_from_slice(record);
        self.bytes.copy_within(start..end, start + record.len());
        self.bytes[start..][..record.len()].copy_from_slice(record);
        self.ends.insert(at, start as u16);
        self.ends[at..].iter_mut().for_each(|end| *end = end.wrapping_add(record.len() as u16));
        self.is_changed = true;
    }

    pub fn remove(&mut self, records: Range<usize>) {
        let gap = self.bytes.drain(self.start(records.start)..self.start(records.end)).len();
        self.ends[records.end..].iter_mut().for_each(|end| *end = end.wrapping_sub(gap as u16));
        self.ends.drain(records);
        self.is_changed = true;
    }

    /// Finds the place that divides the node into halves. It must have two records or children.
    pub fn middle(&self) -> usize {
        let records = self.ends.partition_point(|end| usize::from(*end) <= self.bytes.len() / 2);
        (records + self.children.len() / 2).clamp(1, self.len() - 1)
    }

    /// Moves the records or children from `at` on to a new node.
    pub fn split_off(&mut self, at: usize) -> Node {
        self.is_changed = true;
        if self.height > 0 {
            return Node::above(self.children.split_off(at), self.height);
        }
        let start = self.start(at);
        let ends = self.ends.drain(at..).map(|end| end - start as u16).collect();
        let bytes = self.bytes.split_off(start);
        self.bytes.shrink_to(LEAF_BYTES);
        Node { bytes, ends, is_changed: true, ..Node::default() }
    }

    pub fn append(&mut self, next: Node) {
        self.ends.extend(next.ends.iter().map(|end| end + self.bytes.len() as u16));
        self.bytes.extend(next.bytes);
        self.children.extend(next.children);
        self.is_changed = true;
    }
}
