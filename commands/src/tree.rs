//! A counted B+ tree: a sequence of short records, packed into chunks. **This is a stored format**:
//! later releases must read it.
//!
//! A record is found by its rank. A type that keeps its records sorted also finds a rank by a
//! *key*, which is the first bytes of a record. Several records may have the same key. The root is
//! a part of the main row, so a small collection has no other row. There it stands behind the
//! varint of its length, which is 0 for an empty tree. Each other node is a [chunk](crate::chunks).
//!
//! A node starts with its height (1) and the varint of the number of its records or children.
//!
//! | height | rest |
//! |---|---|
//! | 0 | for each record, the sum of the lengths up to it (2, big-endian); then the records |
//! | more | for each child: its chunk and its count of records (varints), and its *separator* |
//!
//! A separator is no less than the keys of earlier children, and no greater than the child's own.
//! That of a node's first child has no meaning. It stands behind its length (1), and a tree without
//! keys stores neither. The sizes at which nodes are split and joined are no part of the format.

mod change;
mod garbage;
mod node;
#[cfg(test)]
mod tests;

pub(crate) use garbage::delete_detached;

use crate::chunks::{self, Cell, Chunks};
use crate::codec::{Reader, joined, put_varint};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::Object;
use crate::rows::Order;
use node::{Child, Node};
use std::cmp::Ordering;
use std::ops::Range;

/// What a tree knows about its records.
#[derive(Clone, Copy)]
pub(crate) struct Shape {
    /// How many bytes of a record are its key: at most 32.
    pub width: usize,
    /// Whether a cell follows the key, whose chunks are deleted with the record.
    pub has_cell: bool,
}

/// Takes a record, and says whether to go on.
pub(crate) type Visitor<'a> = &'a mut dyn FnMut(&mut Context, &[u8]) -> Result<bool>;

/// Where the nodes of a tree are, and how they are decoded.
#[derive(Clone, Copy)]
struct Nodes {
    object: Object,
    shape: Shape,
}

/// A tree, with the nodes that the command has used. Changes take effect with [`Tree::save`].
pub(crate) struct Tree {
    nodes: Nodes,
    root: Node,
    len: u64,
    /// How many records the command has put.
    puts: u64,
    /// The rank of the last of them, unless it was added at an end.
    last_between: Option<u64>,
}

impl Tree {
    /// Takes a root off `roots`. If they have ended, the tree is empty.
    pub fn read(roots: &mut Reader, object: Object, shape: Shape) -> Result<Tree> {
        let bytes = if roots.0.is_empty() { &[] } else { roots.sized().ok_or(Error::CORRUPT)? };
        let root = match bytes {
            [] => Node::default(),
            _ => Node::decode(bytes, shape.width).ok_or(Error::CORRUPT)?,
        };
        Ok(Tree {
            nodes: Nodes { object, shape },
            len: root.count(),
            root,
            puts: 0,
            last_between: None,
        })
    }

    /// Writes the nodes that have changed, and appends the root to `roots`.
    pub fn save(
        &mut self,
        context: &mut Context,
        chunks: &mut Chunks,
        roots: &mut Vec<u8>,
    ) -> Result<()> {
        if self.len == 0 {
            roots.push(0);
            return Ok(());
        }
        self.split_scattered(context)?;
        save_below(context, chunks, &mut self.root)?;
        self.root.encode(|parts| {
            let len: usize = parts.iter().map(|part| part.len()).sum();
            roots.reserve(len + 4);
            put_varint(roots, len as u64);
            parts.iter().for_each(|part| roots.extend_from_slice(part));
        });
        Ok(())
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    /// Reads the record with this rank, if there is one.
    pub fn get(&self, context: &mut Context, rank: u64) -> Result<Option<&[u8]>> {
        if rank >= self.len {
            return Ok(None);
        }
        context.spend(1)?;
        self.leaf(context, rank).map(|(leaf, at)| Some(leaf.record(at)))
    }

    /// Finds the leaf that has a rank, and the place in it.
    fn leaf(&self, context: &mut Context, mut rank: u64) -> Result<(&Node, usize)> {
        let mut node = &self.root;
        while node.height > 0 {
            let (at, within) = node.locate(rank);
            (node, rank) = (self.nodes.child(context, node, at)?, within);
        }
        Ok((node, rank as usize))
    }

    /// Reads all records of a small tree.
    pub fn records(&self, context: &mut Context) -> Result<Vec<&[u8]>> {
        let mut records = Vec::with_capacity(self.len as usize);
        while records.len() < self.len as usize {
            let (leaf, _) = self.leaf(context, records.len() as u64)?;
            records.extend((0..leaf.len()).map(|at| leaf.record(at)));
        }
        context.spend(records.len()).map(|()| records)
    }

    /// Reads a record that must exist.
    pub fn at(&self, context: &mut Context, rank: u64) -> Result<&[u8]> {
        self.get(context, rank)?.ok_or(Error::CORRUPT)
    }

    /// Counts the records whose keys are less than `key`.
    pub fn below(&self, context: &mut Context, key: &[u8]) -> Result<u64> {
        Ok(self.descend(context, key, Ordering::Less)?.0)
    }

    /// Counts the records whose keys are at most `key`.
    pub fn up_to(&self, context: &mut Context, key: &[u8]) -> Result<u64> {
        Ok(self.descend(context, key, Ordering::Equal)?.0)
    }

    /// Counts the records whose keys are less than `key`, and reads the next if it has that key.
    pub fn find(&self, context: &mut Context, key: &[u8]) -> Result<(u64, Option<&[u8]>)> {
        context.spend(usize::from(self.len > 0))?;
        let (rank, next) = self.descend(context, key, Ordering::Less)?;
        let width = self.nodes.shape.width;
        let record = match next.filter(|(node, at)| node.key(*at, width) == key) {
            Some((leaf @ Node { height: 0, .. }, at)) => Some(leaf.record(at)),
            Some(_) => self.get(context, rank)?.filter(|it| it[..width.min(it.len())] == *key),
            None => None,
        };
        Ok((rank, record))
    }

    /// Counts the records whose keys compare with `key` as `most` or less. Also returns the place
    /// of the next record if that is in the same leaf, or else of the separator before it.
    fn descend(
        &self,
        context: &mut Context,
        key: &[u8],
        most: Ordering,
    ) -> Result<(u64, Option<(&Node, usize)>)> {
        let (mut node, mut rank, mut next) = (&self.root, 0, None);
        loop {
            let (mut low, mut high) = (usize::from(node.height > 0), node.len());
            while low < high {
                let middle = low.midpoint(high);
                match node.key(middle, self.nodes.shape.width).cmp(key) <= most {
                    true => low = middle + 1,
                    false => high = middle,
                }
            }
            if low < node.len() {
                next = Some((node, low));
            }
            if node.height == 0 {
                return Ok((rank + low as u64, next));
            }
            rank += node.count_before(low - 1);
            node = self.nodes.child(context, node, low - 1)?;
        }
    }

    /// Visits the records with these ranks, and says whether the visitor took all of them. The
    /// nodes that it reads are not kept.
    pub fn visit(
        &self,
        context: &mut Context,
        ranks: Range<u64>,
        order: Order,
        visitor: Visitor,
    ) -> Result<bool> {
        let ranks = ranks.start..ranks.end.min(self.len);
        Ok(ranks.is_empty() || self.nodes.visit(context, &self.root, ranks, order, visitor)?)
    }
}

impl Nodes {
    fn load(&self, context: &mut Context, number: u64) -> Result<Option<Node>> {
        let decode = |bytes: &[u8]| Node::decode(bytes, self.shape.width).ok_or(Error::CORRUPT);
        chunks::view(context, &self.object, number, decode)?.transpose()
    }

    /// Reads a child, which must agree with what its parent says of it.
    fn load_child(&self, context: &mut Context, child: &Child, height: u8) -> Result<Node> {
        let node = self.load(context, child.number)?;
        node.filter(|it| it.height == height && it.count() == child.count).ok_or(Error::CORRUPT)
    }

    fn child<'a>(&self, context: &mut Context, parent: &'a Node, at: usize) -> Result<&'a Node> {
        let child = &parent.children[at];
        if let Some(node) = child.node.get() {
            return Ok(node);
        }
        let node = self.load_child(context, child, parent.height - 1)?;
        context.buffer.held += node.fill();
        Ok(child.node.get_or_init(|| Box::new(node)))
    }

    fn visit(
        &self,
        context: &mut Context,
        node: &Node,
        ranks: Range<u64>,
        order: Order,
        visitor: Visitor,
    ) -> Result<bool> {
        if node.height == 0 {
            let mut left = ranks.start as usize..ranks.end as usize;
            let count = left.len();
            while let Some(at) = next_in(&mut left, order) {
                if !visitor(context, node.record(at))? {
                    return context.spend(count - left.len()).map(|()| false);
                }
            }
            return context.spend(count).map(|()| true);
        }
        let ((first, from), (last, to)) = (node.locate(ranks.start), node.locate(ranks.end - 1));
        let mut left = first..last + 1;
        while let Some(at) = next_in(&mut left, order) {
            let child = &node.children[at];
            let start = if at == first { from } else { 0 };
            let end = if at == last { to + 1 } else { child.count };
            let below = match child.node.get() {
                Some(below) => &**below,
                None => &self.load_child(context, child, node.height - 1)?,
            };
            if !self.visit(context, below, start..end, order, visitor)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Deletes the chunks that belong to these records of a leaf.
    fn free(&self, context: &mut Context, leaf: &Node, records: Range<usize>) -> Result<()> {
        if self.shape.has_cell {
            for at in records {
                Cell::decode(&leaf.record(at)[self.shape.width..])?.free(context, &self.object)?;
            }
        }
        Ok(())
    }
}

#[inline]
fn next_in(places: &mut Range<usize>, order: Order) -> Option<usize> {
    if order == Order::Ascending { places.next() } else { places.next_back() }
}

fn save_below(context: &mut Context, chunks: &mut Chunks, parent: &mut Node) -> Result<()> {
    let mut next = 0;
    while let Some(skipped) = parent.children[next..].iter().position(|it| it.node.get().is_some())
    {
        let at = next + skipped;
        next = at + 1;
        let child = &mut parent.children[at];
        // A large command would otherwise hold each node twice.
        let Some(mut node) = child.node.take() else { continue };
        save_below(context, chunks, &mut node)?;
        if child.number == 0 {
            child.number = chunks.add(context, node.encode(joined))?;
        } else if node.is_changed {
            chunks::write(context, &chunks.object, child.number, node.encode(joined))?;
        }
        if parent.is_changed {
            parent.refresh(at);
        }
    }
    Ok(())
}
