//! The members of a sorted set in order: by score, and then byte by byte.
//!
//! A row key holds only [`CHUNK`] bytes of a member, so the members of one score form a trie of
//! chunks with compressed paths. Its root level is the whole index of a set of short members.
//! The rows are described in the parent module.

use super::unpacked::{NODE, ORDER, Unpacked};
use crate::codec::Reader;
use crate::collection::{self, Element};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::limits::VALUE_BYTES;
use crate::rows::{Bytes, Order};
use crate::sorted_sets::member::{CHUNK, Cut, Digest, Pair, Score};
use std::cmp::Ordering;
use std::ops::Bound::Included;

const LEAF: u8 = 0;
const BRANCH: u8 = 1;

impl Cut {
    /// The score and the first chunk, whose bytes compare as the cuts do.
    pub fn slot(&self) -> Vec<u8> {
        slot(Score(self.score), &self.member)
    }

    /// The cut before all members in a slot.
    pub fn of_slot(slot: &[u8]) -> Result<Cut> {
        let mut reader = Reader(slot);
        Ok(Cut { score: reader.u64().ok_or(Error::CORRUPT)?, member: reader.0.to_vec() })
    }
}

/// The slot of a member at the root level: its score and its first chunk.
pub(in crate::sorted_sets) fn slot(score: Score, member: &[u8]) -> Vec<u8> {
    [&score.0.to_be_bytes(), chunk(member, 0)].concat()
}

fn chunk(member: &[u8], depth: usize) -> &[u8] {
    &member[depth..member.len().min(depth + CHUNK)]
}

/// The length of the whole chunks that both start with, as far as a row can hold them.
fn shared(one: &[u8], other: &[u8]) -> usize {
    let pairs = one.as_chunks::<CHUNK>().0.iter().zip(other.as_chunks::<CHUNK>().0);
    pairs.take(VALUE_BYTES / CHUNK).take_while(|(one, other)| one == other).count() * CHUNK
}

/// A level of the trie. The key of each of its rows is `prefix` and the chunk at `depth`.
#[derive(Clone)]
struct Node {
    prefix: Vec<u8>,
    depth: usize,
}

impl Node {
    fn root(score: u64) -> Node {
        Node { prefix: [&[ORDER][..], &score.to_be_bytes()].concat(), depth: 0 }
    }

    /// The node below this one that has this number, when `skipped` bytes lie between them.
    fn child(&self, number: u64, skipped: usize) -> Node {
        let prefix = [&[NODE][..], &number.to_be_bytes()].concat();
        Node { prefix, depth: self.depth + CHUNK + skipped }
    }

    fn key(&self, member: &[u8]) -> Vec<u8> {
        [&self.prefix, chunk(member, self.depth)].concat()
    }

    /// What follows the member's chunk, if the chunk is whole, so that others may share it.
    fn rest<'a>(&self, member: &'a [u8]) -> Option<&'a [u8]> {
        member.get(self.depth + CHUNK..)
    }
}

/// The value of a row of the trie.
enum Slot<'a> {
    /// A short member, which is in the row's key.
    Short,
    Leaf(Digest),
    Branch {
        node: u64,
        skipped: &'a [u8],
    },
}

impl Slot<'_> {
    fn decode(value: &[u8]) -> Result<Slot<'_>> {
        let mut reader = Reader(value);
        let slot = match reader.u8() {
            None => Some(Slot::Short),
            Some(LEAF) => reader.array().map(Slot::Leaf),
            Some(BRANCH) => reader.u64().map(|node| Slot::Branch { node, skipped: reader.0 }),
            Some(_) => None,
        };
        slot.ok_or(Error::CORRUPT)
    }

    fn encode(&self) -> Vec<u8> {
        match self {
            Slot::Short => Vec::new(),
            Slot::Leaf(digest) => [&[LEAF][..], digest].concat(),
            Slot::Branch { node, skipped } => {
                [&[BRANCH][..], &node.to_be_bytes(), skipped].concat()
            }
        }
    }
}

impl Unpacked {
    /// Enters a member that is not in the order. The caller stores the body of a long one.
    pub(in crate::sorted_sets) fn link(
        &mut self,
        context: &mut Context,
        score: Score,
        member: &[u8],
        digest: Option<Digest>,
    ) -> Result<()> {
        let mut node = Node::root(score.0);
        loop {
            let key = node.key(member);
            let taken = match node.rest(member) {
                Some(rest) => context.element(&self.rows, &key)?.map(|value| (rest, value)),
                None => None,
            };
            let Some((rest, value)) = taken else {
                let slot = digest.map_or(Slot::Short, Slot::Leaf);
                return context.put_element(&self.rows, &key, slot.encode());
            };
            // What is in the slot moves down to the first chunk in which the two differ.
            let body;
            let (theirs, length, moved) = match Slot::decode(&value)? {
                Slot::Branch { node: below, skipped } if rest.starts_with(skipped) => {
                    node = node.child(below, skipped.len());
                    continue;
                }
                Slot::Branch { node, skipped } => {
                    let length = shared(rest, skipped);
                    (skipped, length, Slot::Branch { node, skipped: &skipped[length + CHUNK..] })
                }
                Slot::Leaf(digest) => {
                    body = self.body(context, &digest)?;
                    let theirs = &body[node.depth + CHUNK..];
                    (theirs, shared(rest, theirs), Slot::Leaf(digest))
                }
                Slot::Short => return Err(Error::CORRUPT),
            };
            self.nodes += 1;
            let branch = Slot::Branch { node: self.nodes, skipped: &rest[..length] };
            context.put_element(&self.rows, &key, branch.encode())?;
            node = node.child(self.nodes, length);
            context.put_element(
                &self.rows,
                &[&node.prefix, chunk(theirs, length)].concat(),
                moved.encode(),
            )?;
        }
    }

    /// Takes a member out of the order, and with it the nodes that it leaves empty.
    pub(in crate::sorted_sets) fn unlink(
        &self,
        context: &mut Context,
        score: Score,
        member: &[u8],
    ) -> Result<()> {
        let mut node = Node::root(score.0);
        let mut above = Vec::new();
        while node.rest(member).is_some()
            && let Some(value) = context.element(&self.rows, &node.key(member))?
            && let Slot::Branch { node: below, skipped } = Slot::decode(&value)?
        {
            let child = node.child(below, skipped.len());
            above.push(std::mem::replace(&mut node, child));
        }
        context.delete_element(&self.rows, &node.key(member))?;
        while let Some(parent) = above.pop()
            && self.rows.walk_prefix(&node.prefix, Order::Ascending).take(context, 1)?.is_empty()
        {
            context.delete_element(&self.rows, &parent.key(member))?;
            node = parent;
        }
        Ok(())
    }

    pub fn pair(&self, context: &mut Context, found: &Found) -> Result<Pair> {
        Ok((found.member(context, self)?, found.score.number()))
    }

    /// The members between two cuts, of which the caller expects to take `expected`.
    pub(in crate::sorted_sets) fn walk(
        &self,
        from: Cut,
        to: Cut,
        order: Order,
        expected: u64,
    ) -> Walk<'_> {
        let expected = usize::try_from(expected).unwrap_or(usize::MAX);
        let mut levels = Vec::new();
        if from < to && self.len() > 0 {
            let key = |cut: &Cut| Node::root(cut.score).key(&cut.member);
            let (low, high) = (key(&from), key(&to));
            let rows = self.rows.walk(Included(&low), Included(&high), order).expecting(expected);
            levels.push(Level { rows, node: Node::root(0), low: Some(low), high: Some(high) });
        }
        Walk { set: self, from, to, order, expected, levels, root: None }
    }
}

/// A member that a [`Walk`] has reached. The bytes of a long one are read only on demand.
pub(in crate::sorted_sets) struct Found {
    pub score: Score,
    /// Its row at the root level.
    root: Element,
    pub digest: Option<Digest>,
}

impl Found {
    pub fn slot(&self) -> &[u8] {
        &self.root.suffix()[1..]
    }

    pub fn member(&self, context: &mut Context, set: &Unpacked) -> Result<Bytes> {
        match &self.digest {
            Some(digest) => set.body(context, digest),
            None => Ok(self.slot()[8..].into()),
        }
    }
}

/// The part of one node that a walk has yet to visit.
struct Level {
    rows: collection::Walk,
    node: Node,
    /// The keys of the slots into which the walk's two cuts fall, if they fall into this node.
    low: Option<Vec<u8>>,
    high: Option<Vec<u8>>,
}

/// An iterator over members. It does not expect the set to change meanwhile.
pub(in crate::sorted_sets) struct Walk<'a> {
    set: &'a Unpacked,
    from: Cut,
    to: Cut,
    order: Order,
    expected: usize,
    levels: Vec<Level>,
    /// The row of the root level below which the walk is.
    root: Option<Element>,
}

impl Walk<'_> {
    pub fn next(&mut self, context: &mut Context) -> Result<Option<Found>> {
        loop {
            let is_root = self.levels.len() == 1;
            let Some(level) = self.levels.last_mut() else { return Ok(None) };
            let Some(row) = level.rows.next(context)? else {
                self.levels.pop();
                continue;
            };
            let at_low = level.low.as_deref() == Some(row.suffix());
            let at_high = level.high.as_deref() == Some(row.suffix());
            if is_root {
                self.root = Some(row.clone());
            }
            let digest = match Slot::decode(&row.value)? {
                Slot::Short => None,
                Slot::Leaf(digest) => Some(digest),
                Slot::Branch { node, skipped } => {
                    let node = level.node.child(node, skipped.len());
                    self.descend(node, skipped, at_low, at_high);
                    continue;
                }
            };
            let root = self.root.clone().ok_or(Error::CORRUPT)?;
            let found = Found { score: Score::decode(&root.suffix()[1..])?, root, digest };
            if at_low || at_high {
                let member = found.member(context, self.set)?;
                let is_early = at_low && member[..] < self.from.member[..];
                if is_early || at_high && member[..] >= self.to.member[..] {
                    continue;
                }
            }
            return Ok(Some(found));
        }
    }

    /// Passes over `count` members, or as many as are left.
    pub fn skip(&mut self, context: &mut Context, mut count: u64) -> Result<()> {
        while count > 0 && self.next(context)?.is_some() {
            count -= 1;
        }
        Ok(())
    }

    /// The next `count` members, or as many as are left.
    pub fn take(&mut self, context: &mut Context, count: u64) -> Result<Vec<Found>> {
        let mut taken = Vec::new();
        while (taken.len() as u64) < count
            && let Some(found) = self.next(context)?
        {
            taken.push(found);
        }
        Ok(taken)
    }

    /// Goes on in `node`, unless the bytes that its members share put them all out of range.
    fn descend(&mut self, node: Node, skipped: &[u8], at_low: bool, at_high: bool) {
        let compare = |cut: &Cut| {
            skipped.cmp(&cut.member[node.depth - skipped.len()..node.depth.min(cut.member.len())])
        };
        let low = if at_low { compare(&self.from) } else { Ordering::Greater };
        let high = if at_high { compare(&self.to) } else { Ordering::Less };
        if low.is_lt() || high.is_gt() {
            return;
        }
        let low = low.is_eq().then(|| node.key(&self.from.member));
        let high = high.is_eq().then(|| node.key(&self.to.member));
        let first = low.clone().unwrap_or_else(|| node.prefix.clone());
        let last = high.clone().unwrap_or_else(|| [&node.prefix[..], &[u8::MAX; CHUNK]].concat());
        let rows = self.set.rows.walk(Included(&first), Included(&last), self.order);
        let rows = rows.expecting(self.expected);
        self.levels.push(Level { rows, node, low, high });
    }
}
