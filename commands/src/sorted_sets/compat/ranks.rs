//! Ranks. Fences divide the order of a large set into blocks, and each holds the size of the block
//! that follows it. Finding a rank reads the fences from the nearer end, and a part of one block.

use super::order::{Found, Walk};
use super::unpacked::{FENCE, Unpacked};
use crate::buffer::AHEAD_ROWS;
use crate::codec::Reader;
use crate::collection::Element;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::element_row;
use crate::rows::Order::{self, Ascending, Descending};
use crate::sorted_sets::member::Cut;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// A block that grows to this size is split in half.
const FULL: u64 = 1024;

/// A block that shrinks below this size joins the block before it, if they fit in one.
const SPARSE: u64 = 64;

/// Up to this many members are cheaper to walk over than to find by fences.
const NEAR: u64 = 64;

struct Block {
    /// The slot at which it starts. The first block has no fence.
    fence: Option<Vec<u8>>,
    size: u64,
}

impl Block {
    fn decode(row: &Element) -> Result<Block> {
        let size = Reader(&row.value).u64().ok_or(Error::CORRUPT)?;
        Ok(Block { fence: Some(row.suffix()[1..].to_vec()), size })
    }

    fn start(&self) -> Result<Cut> {
        self.fence.as_deref().map_or(Ok(Cut::START), Cut::of_slot)
    }

    /// The lower bound of the later fences.
    fn later(&self) -> Bound<&[u8]> {
        self.fence.as_deref().map_or(Unbounded, Excluded)
    }
}

/// Divides `total` between two sequences of sizes by reading the shorter, and returns the share of
/// the first. `next` gives the next size of the first sequence (`true`) or the second.
fn share(total: u64, mut next: impl FnMut(bool) -> Result<Option<u64>>) -> Result<u64> {
    let (mut first, mut second) = (0, 0);
    loop {
        let Some(size) = next(true)? else { return Ok(first) };
        first += size;
        let Some(size) = next(false)? else { return Ok(total - second) };
        second += size;
    }
}

impl Unpacked {
    /// The last block whose fence is within `to`.
    fn block(&self, context: &mut Context, to: Bound<&[u8]>) -> Result<Block> {
        if self.fences > 0 {
            if self.fences < AHEAD_ROWS as u64 {
                context.buffer.read_ahead(|| element_row(self.rows.object(), &[FENCE]));
            }
            let mut earlier =
                self.rows.walk_under(&[FENCE], Unbounded, to, Descending).expecting(1);
            if let Some(row) = earlier.next(context)? {
                return Block::decode(&row);
            }
        }
        Ok(Block { fence: None, size: self.unfenced })
    }

    /// The block of the member that was at an end of the set. It is looked for from that end, so
    /// the pops of one entry all read the same fences.
    fn block_near(&self, context: &mut Context, slot: &[u8], end: Order) -> Result<Block> {
        let mut block = Block { fence: None, size: self.unfenced };
        if self.fences == 0 || end == Ascending && self.unfenced > 0 {
            return Ok(block);
        }
        let mut fences = self.rows.walk_prefix(&[FENCE], end).expecting(2);
        while let Some(row) = fences.next(context)? {
            let is_before = row.suffix()[1..] <= *slot;
            if is_before {
                block = Block::decode(&row)?;
            }
            if is_before == (end == Descending) {
                break;
            }
        }
        Ok(block)
    }

    fn end(&self, context: &mut Context, block: &Block) -> Result<Cut> {
        if self.fences == 0 {
            return Ok(Cut::END);
        }
        let later = self.rows.walk_under(&[FENCE], block.later(), Unbounded, Ascending);
        later.take(context, 1)?.first().map_or(Ok(Cut::END), |row| Block::decode(row)?.start())
    }

    fn put_block(&mut self, context: &mut Context, block: &Block) -> Result<()> {
        let Some(fence) = &block.fence else {
            self.unfenced = block.size;
            return Ok(());
        };
        context.put_element(&self.rows, &[&[FENCE], &fence[..]].concat(), block.size.to_be_bytes())
    }

    /// Brings the blocks up to date with `changes`. Each block is read and written once.
    pub(in crate::sorted_sets) fn recount(&mut self, context: &mut Context) -> Result<()> {
        let mut changes = std::mem::take(&mut self.changes);
        changes.sort_unstable();
        while let Some((slot, _)) = changes.last() {
            let mut block = match self.popped {
                Some(end) => self.block_near(context, slot, end)?,
                None => self.block(context, Included(slot))?,
            };
            let fence = block.fence.as_deref().unwrap_or_default();
            let first = changes.partition_point(|(slot, _)| &slot[..] < fence);
            let change: i64 = changes.drain(first..).map(|(_, change)| change).sum();
            let before = block.size;
            block.size = before.checked_add_signed(change).ok_or(Error::CORRUPT)?;
            // A block may be unsplittable, so not every insertion tries.
            if block.size / (FULL / 2) > before / (FULL / 2) {
                self.split(context, block)?;
            } else if change != 0 {
                self.join(context, block)?;
            }
        }
        Ok(())
    }

    /// Writes a block, as several if it is full.
    fn split(&mut self, context: &mut Context, mut block: Block) -> Result<()> {
        while block.size >= FULL
            && let Some(mut second) = self.second_part(context, &block)?
        {
            block.size -= second.size;
            self.fences += 1;
            if second.size > block.size {
                std::mem::swap(&mut block, &mut second);
            }
            self.put_block(context, &second)?;
        }
        self.put_block(context, &block)
    }

    /// Writes a block, as a part of the one before it if it is sparse.
    fn join(&mut self, context: &mut Context, mut block: Block) -> Result<()> {
        if let Some(fence) = block.fence.as_deref().filter(|_| block.size < SPARSE) {
            let mut joined = self.block(context, Excluded(fence))?;
            joined.size += block.size;
            if block.size == 0 || joined.size < FULL {
                context.delete_element(&self.rows, &[&[FENCE], fence].concat())?;
                self.fences -= 1;
                block = joined;
            }
        }
        self.put_block(context, &block)
    }

    /// The part to split off a block. A fence cannot stand among long members that share a slot,
    /// so this looks for a boundary between slots from either end.
    fn second_part(&self, context: &mut Context, block: &Block) -> Result<Option<Block>> {
        let end = self.end(context, block)?;
        for order in [Ascending, Descending] {
            let mut walk = self.walk(block.start()?, end.clone(), order, FULL);
            walk.skip(context, FULL / 2 - 1)?;
            let Some(last) = walk.next(context)? else { break };
            for passed in FULL / 2..FULL {
                let Some(next) = walk.next(context)? else { break };
                if next.slot() != last.slot() {
                    let (first, size) = match order {
                        Ascending => (next, block.size - passed),
                        Descending => (last, passed),
                    };
                    return Ok(Some(Block { fence: Some(first.slot().to_vec()), size }));
                }
            }
        }
        Ok(None)
    }

    /// The number of members before a cut.
    pub(in crate::sorted_sets) fn rank(&self, context: &mut Context, cut: &Cut) -> Result<u64> {
        let block = self.block(context, Included(&cut.slot()))?;
        let mut before = self.walk(block.start()?, cut.clone(), Ascending, 4);
        let mut after = self.walk(cut.clone(), self.end(context, &block)?, Ascending, 4);
        let within = share(block.size, |is_first| {
            Ok(if is_first { &mut before } else { &mut after }.next(context)?.map(|_| 1))
        })?;
        let Some(fence) = &block.fence else { return Ok(within) };
        let mut before = self.rows.walk_under(&[FENCE], Unbounded, Excluded(fence), Ascending);
        let mut after = self.rows.walk_under(&[FENCE], block.later(), Unbounded, Ascending);
        let fenced = share(self.len() - self.unfenced - block.size, |is_first| {
            let row = if is_first { &mut before } else { &mut after }.next(context)?;
            row.map(|row| Ok(Block::decode(&row)?.size)).transpose()
        })?;
        Ok(self.unfenced + fenced + within)
    }

    /// The number of members between two cuts.
    pub(in crate::sorted_sets) fn count(
        &self,
        context: &mut Context,
        from: &Cut,
        to: &Cut,
    ) -> Result<u64> {
        let near = self.walk(from.clone(), to.clone(), Ascending, NEAR).take(context, NEAR)?.len();
        if (near as u64) < NEAR {
            return Ok(near as u64);
        }
        Ok(self.rank(context, to)? - self.rank(context, from)?)
    }

    /// A walk from one end of the set that has passed over `skip` members.
    fn walk_after(
        &self,
        context: &mut Context,
        order: Order,
        mut skip: u64,
        expected: u64,
    ) -> Result<Walk<'_>> {
        let (mut from, mut to) = (Cut::START, Cut::END);
        let mut fences = self.rows.walk_prefix(&[FENCE], order);
        let mut previous = self.unfenced;
        while self.fences > 0
            && skip > NEAR
            && let Some(row) = fences.next(context)?
        {
            let block = Block::decode(&row)?;
            let (passed, cut) = match order {
                Ascending => (std::mem::replace(&mut previous, block.size), &mut from),
                Descending => (block.size, &mut to),
            };
            let Some(left) = skip.checked_sub(passed) else { break };
            (skip, *cut) = (left, block.start()?);
        }
        let mut walk = self.walk(from, to, order, skip + expected);
        walk.skip(context, skip)?;
        Ok(walk)
    }

    /// `count` members in this order, after the first `skip`. The set has that many.
    pub(in crate::sorted_sets) fn by_rank(
        &self,
        context: &mut Context,
        order: Order,
        skip: u64,
        count: u64,
    ) -> Result<Vec<Found>> {
        let beyond = self.len() - skip - count;
        if skip <= beyond {
            return self.walk_after(context, order, skip, count)?.take(context, count);
        }
        let opposite = if order == Ascending { Descending } else { Ascending };
        let mut found = self.walk_after(context, opposite, beyond, count)?.take(context, count)?;
        found.reverse();
        Ok(found)
    }

    /// At most `count` of the members between two cuts, after the first `skip` in this order.
    pub(in crate::sorted_sets) fn between(
        &self,
        context: &mut Context,
        (from, to): (Cut, Cut),
        order: Order,
        skip: u64,
        count: u64,
    ) -> Result<Vec<Found>> {
        if skip < FULL {
            let mut walk = self.walk(from, to, order, skip.saturating_add(count));
            walk.skip(context, skip)?;
            return walk.take(context, count);
        }
        let (start, end) = (self.rank(context, &from)?, self.rank(context, &to)?);
        let outside = if order == Ascending { start } else { self.len() - end };
        match end.saturating_sub(start).saturating_sub(skip).min(count) {
            0 => Ok(Vec::new()),
            count => self.by_rank(context, order, outside + skip, count),
        }
    }
}
