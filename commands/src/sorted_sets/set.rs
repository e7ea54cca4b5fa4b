//! A sorted set in either layout. While it is being converted, its [packed](super::packed) members
//! come before all that still have rows.

use super::compat::order::Found;
use super::compat::unpacked::Unpacked;
use super::member::{Cut, Member, Pair, Score};
use super::packed::Packed;
use crate::chunks::Cell;
use crate::collection::Collection;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{Kind, Object};
use crate::notify::Class;
use crate::rows::Order::{self, Ascending, Descending};
use std::ops::Range;

/// A sorted set. Changes take effect with [`SortedSet::save`].
pub(super) struct SortedSet {
    pub packed: Packed,
    pub rest: Unpacked,
}

/// Consecutive members of a set.
pub(super) struct Selection {
    packed: Range<u64>,
    rest: Vec<Found>,
    order: Order,
}

impl Selection {
    pub const EMPTY: Selection = Selection { packed: 0..0, rest: Vec::new(), order: Ascending };

    pub fn len(&self) -> u64 {
        self.packed.end - self.packed.start + self.rest.len() as u64
    }
}

/// Keeps at most `count` of `ranks`, after the first `skip` in this order.
fn narrow(ranks: Range<u64>, order: Order, skip: u64, count: u64) -> Range<u64> {
    let skip = skip.min(ranks.end - ranks.start);
    let count = count.min(ranks.end - ranks.start - skip);
    let start = if order == Ascending { ranks.start + skip } else { ranks.end - skip - count };
    start..start + count
}

impl SortedSet {
    /// Opens the sorted set at `key`, or fails with `WRONGTYPE` for a key of another type.
    pub fn open(context: &mut Context, key: &[u8]) -> Result<Option<SortedSet>> {
        context.collection(key, Kind::SortedSet)?.map(SortedSet::decode).transpose()
    }

    pub fn decode(collection: Collection) -> Result<SortedSet> {
        Ok(SortedSet { packed: Packed::read(&collection)?, rest: Unpacked::decode(collection)? })
    }

    /// Makes an empty sorted set. Saving it replaces whatever `key` holds.
    pub fn new(context: &mut Context, key: &[u8]) -> Result<SortedSet> {
        SortedSet::decode(context.new_collection(key, Kind::SortedSet)?)
    }

    /// Writes the main row, or deletes the key if the set is empty, and notifies `event`.
    pub fn save(mut self, context: &mut Context, event: &str) -> Result<()> {
        if self.len() == 0 {
            return self.delete(context, event);
        }
        self.convert(context)?;
        self.packed.save(context, &mut self.rest.rows)?;
        self.rest.finish(context)?;
        context.save_and_notify(&self.rest.rows, Class::SortedSet, event)
    }

    /// Deletes the key, and notifies `event`.
    pub fn delete(mut self, context: &mut Context, event: &str) -> Result<()> {
        self.rest.finish(context)?;
        let empty = Collection { unpacked_len: 0, packed_len: 0, ..self.rest.rows };
        context.save_and_notify(&empty, Class::SortedSet, event)
    }

    pub fn len(&self) -> u64 {
        self.packed.len() + self.rest.len()
    }

    pub fn object(&self) -> &Object {
        self.rest.rows.object()
    }

    pub fn score(&self, context: &mut Context, member: &Member) -> Result<Option<Score>> {
        match self.packed.score(context, member)? {
            None => self.rest.score(context, member),
            found => Ok(found),
        }
    }

    pub fn score_of(&self, context: &mut Context, member: &[u8]) -> Result<Option<Score>> {
        let member = Member::new(context, member)?;
        self.score(context, &member)
    }

    /// Counts the members before a cut.
    pub fn rank(&self, context: &mut Context, cut: &Cut) -> Result<u64> {
        let rank = self.packed_before(context, cut)?;
        if rank < self.packed.len() || self.rest.len() == 0 {
            return Ok(rank);
        }
        Ok(rank + self.rest.rank(context, cut)?)
    }

    fn packed_before(&self, context: &mut Context, cut: &Cut) -> Result<u64> {
        self.packed.rank(context, Score(cut.score), &cut.member)
    }

    fn packed_between(&self, context: &mut Context, from: &Cut, to: &Cut) -> Result<Range<u64>> {
        let start = self.packed_before(context, from)?;
        Ok(start..self.packed_before(context, to)?.max(start))
    }

    /// Counts the members between two cuts.
    pub fn count(&self, context: &mut Context, from: &Cut, to: &Cut) -> Result<u64> {
        let packed = self.packed_between(context, from, to)?;
        Ok(packed.end - packed.start + self.rest.count(context, from, to)?)
    }

    /// Selects at most `count` members in this order, after the first `skip`.
    pub fn by_rank(
        &self,
        context: &mut Context,
        order: Order,
        skip: u64,
        count: u64,
    ) -> Result<Selection> {
        let (ranks, len) = (narrow(0..self.len(), order, skip, count), self.packed.len());
        let skip = if order == Ascending { skip.saturating_sub(len) } else { skip };
        let rest = match ranks.end.saturating_sub(ranks.start.max(len)) {
            0 => Vec::new(),
            count => self.rest.by_rank(context, order, skip, count)?,
        };
        Ok(Selection { packed: ranks.start.min(len)..ranks.end.min(len), rest, order })
    }

    /// Selects at most `count` of the members between two cuts, after the first `skip`.
    pub fn between(
        &self,
        context: &mut Context,
        (from, to): (Cut, Cut),
        order: Order,
        skip: u64,
        count: u64,
    ) -> Result<Selection> {
        let mut ranks = self.packed_between(context, &from, &to)?;
        if ranks.is_empty() && self.rest.len() > 0 {
            let rest = self.rest.between(context, (from, to), order, skip, count)?;
            return Ok(Selection { packed: ranks, rest, order });
        }
        ranks.end += self.rest.count(context, &from, &to)?;
        let ranks = narrow(ranks, order, skip, count);
        let skip = if order == Ascending { ranks.start } else { self.len() - ranks.end };
        self.by_rank(context, order, skip, ranks.end - ranks.start)
    }

    /// Lends the selected members to `each`, with their scores.
    pub fn lend(
        &self,
        context: &mut Context,
        Selection { packed, rest, order }: &Selection,
        mut each: impl FnMut(&mut Context, &[u8], Score) -> Result<()>,
    ) -> Result<()> {
        for is_packed in [*order == Ascending, *order == Descending] {
            if is_packed {
                self.packed.visit(context, packed.clone(), *order, |context, score, member| {
                    let member = member.bytes(context, self.object())?;
                    each(context, &member, score).map(|()| true)
                })?;
            } else {
                for found in rest {
                    let member = found.member(context, &self.rest)?;
                    each(context, &member, found.score)?;
                }
            }
        }
        Ok(())
    }

    pub fn pairs(&self, context: &mut Context, selection: &Selection) -> Result<Vec<Pair>> {
        let mut pairs = Vec::new();
        self.lend(context, selection, |context, member, score| {
            pairs.push((member.into(), score.number()));
            context.hold(member.len())
        })?;
        Ok(pairs)
    }

    /// Reads a packed member.
    pub fn pair(&self, context: &mut Context, (score, member): (Score, Cell)) -> Result<Pair> {
        Ok((member.shared(context, self.object())?, score.number()))
    }

    /// Says whether a selected member is long, without reading it.
    pub fn has_long(&self, context: &mut Context, selection: &Selection) -> Result<bool> {
        let are_short =
            self.packed.visit(context, selection.packed.clone(), Ascending, |_, _, it| {
                Ok(matches!(it, Cell::Inline(_)))
            })?;
        Ok(!are_short || selection.rest.iter().any(|found| found.digest.is_some()))
    }

    /// Reads the score of the first member in this order.
    pub fn end_score(&self, context: &mut Context, order: Order) -> Result<Score> {
        let end = self.by_rank(context, order, 0, 1)?;
        match end.rest.first() {
            Some(found) => Ok(found.score),
            None => Ok(self.packed.at(context, end.packed.start)?.0),
        }
    }

    /// Visits all members in this order, until `each` returns `false`.
    pub fn visit(
        &self,
        context: &mut Context,
        order: Order,
        each: &mut dyn FnMut(&mut Context, Pair) -> Result<bool>,
    ) -> Result<()> {
        let mut goes_on = true;
        for is_packed in [order == Ascending, order == Descending] {
            if is_packed && goes_on {
                goes_on =
                    self.packed.visit(context, 0..u64::MAX, order, |context, score, it| {
                        let pair = self.pair(context, (score, it))?;
                        each(context, pair)
                    })?;
            } else {
                let mut walk = self.rest.walk(Cut::START, Cut::END, order, self.rest.len());
                while goes_on && let Some(found) = walk.next(context)? {
                    let pair = self.rest.pair(context, &found)?;
                    goes_on = each(context, pair)?;
                }
            }
        }
        Ok(())
    }

    /// Gives a member the score `new`. It has the score `old`, or is not in the set.
    pub fn put(
        &mut self,
        context: &mut Context,
        member: &Member,
        old: Option<Score>,
        new: Score,
    ) -> Result<()> {
        self.convert(context)?;
        if !self.rest.rows.is_converted() {
            let in_row = if self.packed.remove(context, member)? { None } else { old };
            if self.packed.rank(context, new, member.bytes)? == self.packed.len() {
                return self.rest.put(context, member, in_row, new);
            }
            if let Some(old) = in_row {
                self.rest.remove(context, member, old)?;
            }
        }
        self.packed.put(context, &mut self.rest.rows.chunks, member, new)
    }

    /// Removes a member, if the set has it.
    pub fn remove(&mut self, context: &mut Context, member: &Member) -> Result<()> {
        if !self.packed.remove(context, member)?
            && let Some(score) = self.rest.score(context, member)?
        {
            self.rest.remove(context, member, score)?;
        }
        Ok(())
    }

    /// Removes the selected members.
    pub fn trim(&mut self, context: &mut Context, selection: Selection) -> Result<()> {
        self.pop(context, Selection { packed: 0..0, ..selection })?;
        self.packed.trim(context, selection.packed)
    }

    /// Removes and returns the selected members.
    pub fn pop(&mut self, context: &mut Context, selection: Selection) -> Result<Vec<Pair>> {
        let (pairs, count) = (self.pairs(context, &selection)?, selection.rest.len());
        let start = if selection.order == Ascending { pairs.len() - count } else { 0 };
        for (bytes, score) in &pairs[start..][..count] {
            let member = Member::new(context, bytes)?;
            self.rest.remove(context, &member, Score::of(*score))?;
        }
        self.packed.trim(context, selection.packed).map(|()| pairs)
    }

    /// Takes a [step](Collection::step) of the conversion.
    fn convert(&mut self, context: &mut Context) -> Result<()> {
        /// How many members are looked up at a time.
        const PAGE: u64 = 64;
        let Some(step) = self.rest.rows.step(context) else { return Ok(()) };
        self.rest.popped = None;
        let mut from = Cut::START;
        while self.rest.len() > 0 {
            let page =
                self.rest.walk(from.clone(), Cut::END, Ascending, PAGE).take(context, PAGE)?;
            page.first().ok_or(Error::CORRUPT)?;
            for found in page {
                let bytes = found.member(context, &self.rest)?;
                let member = Member::new(context, &bytes)?;
                self.rest.remove(context, &member, found.score)?;
                self.packed.put(context, &mut self.rest.rows.chunks, &member, found.score)?;
                if !step.goes_on(context) {
                    return Ok(());
                }
                from = Cut::before(found.score, &bytes);
            }
        }
        Ok(())
    }
}

/// Makes `key` hold a sorted set of distinct members, or deletes it if there are none.
pub(super) fn store(context: &mut Context, key: &[u8], pairs: &[Pair], event: &str) -> Result<()> {
    let mut set = SortedSet::new(context, key)?;
    if pairs.is_empty() {
        return context.save(&set.rest.rows);
    }
    for (member, score) in pairs {
        let member = Member::new(context, member)?;
        set.put(context, &member, None, Score::of(*score))?;
    }
    set.save(context, event)
}
