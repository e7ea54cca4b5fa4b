//! Inserts and removes records, and keeps the nodes within their sizes.

use super::node::{LEAF_BYTES, Node, SCATTERED_BYTES};
use super::{Nodes, Tree};
use crate::chunks;
use crate::context::Context;
use crate::error::{Error, Result};
use std::ops::Range;

/// A removal of more records leaves whole subtrees to sweeps.
const LONGEST_CUT: u64 = 1024;

/// A command that puts at most so many records, into the middle of a sorted tree that has more than
/// so many, splits leaves at [`SCATTERED_BYTES`].
const FEW_PUTS: u64 = 16;
const MANY_RECORDS: u64 = 2048;

/// A leaf of so few records would be split again by most insertions.
const FEW_RECORDS: usize = 5;

/// How a record enters a tree. Queues grow at an end, so a split there leaves a full node behind.
#[derive(Clone, Copy, PartialEq)]
enum Put {
    First,
    Between,
    Last,
    Instead,
    /// Adds nothing, and splits the leaf.
    Split,
}

impl Tree {
    /// Inserts a record of at most 2 KiB, so that it has this rank.
    pub fn insert(&mut self, context: &mut Context, rank: u64, record: &[u8]) -> Result<()> {
        let how = match rank {
            0 => Put::First,
            _ if rank == self.len => Put::Last,
            _ => Put::Between,
        };
        self.len += 1;
        self.put(context, rank, record, how)
    }

    /// Replaces a record with one that has the same key.
    pub fn replace(&mut self, context: &mut Context, rank: u64, record: &[u8]) -> Result<()> {
        self.put(context, rank, record, Put::Instead)
    }

    /// Halves the leaf of a lone change in a large sorted tree, so that the next logs fewer bytes.
    pub(super) fn split_scattered(&mut self, context: &mut Context) -> Result<()> {
        if let Some(rank) = self.last_between.take().filter(|rank| *rank < self.len)
            && self.nodes.shape.width > 0
            && self.puts <= FEW_PUTS
            && self.len > MANY_RECORDS
            && let (leaf, _) = self.leaf(context, rank)?
            && leaf.fill() > SCATTERED_BYTES
            && leaf.len() > FEW_RECORDS
        {
            self.put(context, rank, &[], Put::Split)?;
        }
        Ok(())
    }

    fn put(&mut self, context: &mut Context, rank: u64, record: &[u8], how: Put) -> Result<()> {
        context.spend(1)?;
        self.puts += 1;
        self.last_between = matches!(how, Put::Between | Put::Instead).then_some(rank);
        let width = self.nodes.shape.width;
        if let Some((separator, second)) =
            self.nodes.put(context, &mut self.root, rank, record, how)?
        {
            let first = std::mem::replace(&mut self.root, Node::new(second.height + 1));
            self.root.insert_child(0, first, &[], width);
            self.root.insert_child(1, second, &separator, width);
        }
        Ok(())
    }

    /// Removes the records with these ranks, as far as the tree has them.
    pub fn remove(&mut self, context: &mut Context, ranks: Range<u64>) -> Result<()> {
        let ranks = ranks.start..ranks.end.min(self.len);
        if ranks.is_empty() {
            return Ok(());
        }
        context.spend(1)?;
        let count = ranks.end - ranks.start;
        self.nodes.remove(context, &mut self.root, ranks, count > LONGEST_CUT)?;
        self.len -= count;
        while self.root.children.len() == 1 {
            self.root = self.nodes.take_child(context, &mut self.root, 0)?;
        }
        if self.len == 0 {
            self.root = Node::default();
        }
        Ok(())
    }
}

impl Nodes {
    fn child_mut<'a>(
        &self,
        context: &mut Context,
        parent: &'a mut Node,
        at: usize,
    ) -> Result<&'a mut Node> {
        self.child(context, parent, at)?;
        parent.children[at].node.get_mut().map(|node| &mut **node).ok_or(Error::CORRUPT)
    }

    /// Takes a child from its parent, and deletes its chunk.
    fn take_child(&self, context: &mut Context, parent: &mut Node, at: usize) -> Result<Node> {
        let node = std::mem::take(self.child_mut(context, parent, at)?);
        if let number @ 1.. = parent.remove_child(at).number {
            chunks::delete(context, &self.object, number)?;
        }
        Ok(node)
    }

    /// Puts a record below `node`. If that is split, it returns a separator and the second part.
    fn put(
        &self,
        context: &mut Context,
        node: &mut Node,
        rank: u64,
        record: &[u8],
        how: Put,
    ) -> Result<Option<(Vec<u8>, Node)>> {
        let width = self.shape.width;
        if node.height == 0 {
            let at = rank as usize;
            if how == Put::Instead {
                self.free(context, node, at..at + 1)?;
                node.replace(at, record);
            } else if how != Put::Split {
                node.insert(at, record);
            }
        } else {
            let (mut at, mut within) = node.locate(rank);
            let adds = !matches!(how, Put::Instead | Put::Split);
            // The separator says which of two children takes a record between them.
            if adds && within == 0 && at > 0 && record < node.key(at, width) {
                (at, within) = (at - 1, node.children[at - 1].count);
            }
            let below = self.child_mut(context, node, at)?;
            let split = self.put(context, below, within, record, how)?;
            node.is_changed |= adds;
            node.children[at].count += u64::from(adds);
            let Some((separator, second)) = split else { return Ok(None) };
            node.children[at].count -= second.count();
            node.insert_child(at + 1, second, &separator, width);
        }
        let is_full = node.fill() > LEAF_BYTES || (how == Put::Split && node.height == 0);
        if !is_full || node.len() < 2 {
            return Ok(None);
        }
        let at = match how {
            Put::First => 1,
            Put::Last => node.len() - 1,
            Put::Between | Put::Instead | Put::Split => node.middle(width),
        };
        Ok(Some((node.separator(at, width).to_vec(), node.split_off(at))))
    }

    /// Removes records below `node`. With `detaches`, it reads no subtree that goes as a whole.
    fn remove(
        &self,
        context: &mut Context,
        node: &mut Node,
        ranks: Range<u64>,
        detaches: bool,
    ) -> Result<()> {
        if node.height == 0 {
            let records = ranks.start as usize..ranks.end as usize;
            self.free(context, node, records.clone())?;
            node.remove(records);
            return Ok(());
        }
        node.is_changed = true;
        let (first, mut start) = node.locate(ranks.start);
        let (mut at, mut left) = (first, ranks.end - ranks.start);
        while left > 0 {
            let child = &node.children[at];
            let count = left.min(child.count - start);
            if count < child.count {
                let below = self.child_mut(context, node, at)?;
                self.remove(context, below, start..start + count, detaches)?;
                node.children[at].count -= count;
                at += 1;
            } else if detaches && child.node.get().is_none() {
                self.detach(context, node.remove_child(at).number)?;
            } else {
                let mut below = self.take_child(context, node, at)?;
                self.remove(context, &mut below, 0..count, detaches)?;
            }
            (start, left) = (0, left - count);
        }
        (first..at).rev().try_for_each(|shrunk| self.join(context, node, shrunk))
    }

    /// Joins a child with its neighbour, if it is sparse and both fit in one node. The outermost of
    /// several children are left alone: a queue is about to empty them.
    fn join(&self, context: &mut Context, parent: &mut Node, at: usize) -> Result<()> {
        let len = parent.children.len();
        if len != 2 && (at == 0 || at + 1 >= len) {
            return Ok(());
        }
        let (first, width) = (at.saturating_sub(1), self.shape.width);
        // Otherwise the next insertion would split the leaves again.
        let most =
            if width > 0 && parent.height == 1 && len > 2 { SCATTERED_BYTES } else { LEAF_BYTES };
        let mut fill = |at| self.child(context, parent, at).map(Node::fill);
        if fill(at)? > most / 3 || fill(first)? + fill(first + 1)? > most {
            return Ok(());
        }
        let separator = parent.key(first + 1, width).to_vec();
        let mut second = self.take_child(context, parent, first + 1)?;
        if second.height > 0 {
            second.set_separator(0, &separator, width);
        }
        parent.children[first].count += second.count();
        self.child_mut(context, parent, first)?.append(second);
        Ok(())
    }
}
