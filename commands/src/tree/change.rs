//! Inserts and removes records, and keeps the nodes within their sizes.

use super::node::{Child, LEAF_BYTES, Node};
use super::{Nodes, Tree};
use crate::chunks;
use crate::context::Context;
use crate::error::{Error, Result};
use std::ops::Range;

/// A removal of more records leaves whole subtrees to sweeps.
const LONGEST_CUT: u64 = 1024;

/// How a record enters a tree. Queues grow at an end, so a split there leaves a full node behind.
#[derive(Clone, Copy, PartialEq)]
enum Put {
    First,
    Between,
    Last,
    Instead,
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

    fn put(&mut self, context: &mut Context, rank: u64, record: &[u8], how: Put) -> Result<()> {
        context.spend(1)?;
        if let Some(second) = self.nodes.put(context, &mut self.root, rank, record, how)? {
            let height = self.root.height + 1;
            let first = Child::of(std::mem::take(&mut self.root), self.nodes.shape.width);
            self.root = Node::above(vec![first, second], height);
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
        if let number @ 1.. = parent.children.remove(at).number {
            chunks::delete(context, &self.object, number)?;
        }
        Ok(node)
    }

    /// Puts a record below `node`. If that has to be split, it returns the second part.
    fn put(
        &self,
        context: &mut Context,
        node: &mut Node,
        rank: u64,
        record: &[u8],
        how: Put,
    ) -> Result<Option<Child>> {
        let width = self.shape.width;
        if node.height == 0 {
            let at = rank as usize;
            if how == Put::Instead {
                self.free(context, node, at..at + 1)?;
                node.remove(at..at + 1);
            }
            node.insert(at, record);
        } else {
            let (at, within) = node.locate(rank);
            let below = self.child_mut(context, node, at)?;
            let second = self.put(context, below, within, record, how)?;
            node.is_changed |= how != Put::Instead || second.is_some();
            let child = &mut node.children[at];
            child.count += u64::from(how != Put::Instead);
            if within == 0 {
                child.copy_key(width);
            }
            if let Some(second) = second {
                child.count -= second.count;
                node.children.insert(at + 1, second);
            }
        }
        if node.fill(width) <= LEAF_BYTES || node.len() < 2 {
            return Ok(None);
        }
        let at = match how {
            Put::First => 1,
            Put::Last => node.len() - 1,
            Put::Between | Put::Instead => node.middle(),
        };
        Ok(Some(Child::of(node.split_off(at), width)))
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
                node.children[at].copy_key(self.shape.width);
                at += 1;
            } else if detaches && child.node.get().is_none() {
                self.detach(context, node.children.remove(at).number)?;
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
        let mut fill = |at| self.child(context, parent, at).map(|it| it.fill(self.shape.width));
        let first = at.saturating_sub(1);
        if fill(at)? > LEAF_BYTES / 3 || fill(first)? + fill(first + 1)? > LEAF_BYTES {
            return Ok(());
        }
        let second = self.take_child(context, parent, first + 1)?;
        parent.children[first].count += second.count();
        self.child_mut(context, parent, first)?.append(second);
        Ok(())
    }
}
