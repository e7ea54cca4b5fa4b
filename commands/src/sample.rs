//! Random members of a hash, a set or a sorted set, at a cost that follows their number.
//!
//! Packed members are drawn by their ranks.
//!
//! Rows of format 5 are in the order of their hashes, and have no ranks. Taking the row after a
//! random hash would favour rows that follow wide gaps, so this uses rejection sampling: it reads a
//! random window of hashes, draws one of [`SLOTS`] places in it, and tries again if no row has that
//! place. Every row lies in equally many windows, so all have the same chance.

use crate::args::integer_in;
use crate::codec::Reader;
use crate::collection::{Collection, Element, Walk};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::HASH_BITS;
use crate::rows::Order::{self, Ascending, Descending};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

/// The number of possible hashes.
const HASHES: u64 = 1 << HASH_BITS;

/// How many rows a window has on average.
const WINDOW_ROWS: u64 = 4;

/// How many rows a window may have. With random hashes, about one in a million has more.
const SLOTS: usize = 16;

/// The average work of drawing one row: four windows of four rows, and the search for each.
const DRAW_WORK: u64 = 24;

/// The most rows that one command, script or transaction draws one by one. It gets extra work for
/// them, so that fair draws do not reduce the number of members that it can pop.
const MOST_DRAWS: u64 = 500;

/// Parses the count of `HRANDFIELD`, `SRANDMEMBER` or `ZRANDMEMBER`. A negative one allows repeats.
pub(crate) fn parse_count(word: &[u8]) -> Result<i64> {
    integer_in(word, -i64::MAX, i64::MAX)
}

/// The members of a collection. Each is packed, or has a row whose suffix starts with `tag` and a
/// hash.
pub(crate) struct Members<'a> {
    pub of: &'a Collection,
    pub tag: u8,
    /// The number of packed members.
    pub packed: u64,
    /// No row has a lower hash.
    pub lowest: u64,
}

/// A member that was drawn.
pub(crate) enum Drawn {
    Rank(u64),
    Row(Element),
}

impl Members<'_> {
    /// Picks `count` different members, in random order. The collection must have so many.
    pub fn distinct(&self, context: &mut Context, count: u64) -> Result<Vec<Drawn>> {
        if self.packed == 0 {
            return Ok(self.rows(context, count)?.into_iter().map(Drawn::Row).collect());
        }
        context.hold(count as usize * size_of::<Drawn>())?;
        // This shuffles the first places of all ranks, and notes only those that have moved.
        let mut moved = BTreeMap::new();
        let draw = |at| {
            let other = at + context.random_below(self.packed + self.of.unpacked_len - at);
            let displaced = moved.get(&at).copied().unwrap_or(at);
            moved.insert(other, displaced).unwrap_or(other)
        };
        let ranks: Vec<u64> = (0..count).map(draw).collect();
        let mut rows = match ranks.iter().filter(|rank| **rank >= self.packed).count() {
            0 => Vec::new(),
            count => self.rows(context, count as u64)?,
        };
        let drawn = ranks.into_iter().filter_map(|rank| match rank < self.packed {
            true => Some(Drawn::Rank(rank)),
            false => rows.pop().map(Drawn::Row),
        });
        Ok(drawn.collect())
    }

    /// Picks `count` different rows, in random order.
    fn rows(&self, context: &mut Context, count: u64) -> Result<Vec<Element>> {
        let draws = count.min(MOST_DRAWS - context.buffer.draws);
        context.buffer.draws += draws;
        context.buffer.raise_work_limit((draws * DRAW_WORK) as usize);
        let mut rows = if self.of.unpacked_len <= count + draws * DRAW_WORK {
            self.between(0, HASHES, Ascending).take(context, self.of.unpacked_len as usize)?
        } else {
            let mut seen = BTreeSet::new();
            let mut rows = self.draw(context, draws as usize, &mut seen)?;
            let (missing, is_bunched) = (count as usize - rows.len(), rows.len() < draws as usize);
            rows.extend(self.neighbours(context, missing, &seen, is_bunched)?);
            rows
        };
        keep_random(context, &mut rows, count as usize)?;
        Ok(rows)
    }

    /// Picks `count` members that may repeat, and returns what `load` makes of each.
    pub fn with_repeats<T: Clone>(
        &self,
        context: &mut Context,
        count: u64,
        mut load: impl FnMut(&mut Context, Drawn) -> Result<T>,
    ) -> Result<Vec<T>> {
        context.spend(usize::try_from(count).unwrap_or(usize::MAX))?;
        context.hold((count as usize).saturating_mul(size_of::<(usize, T)>()))?;
        // Each draw repeats an earlier row as often as it would among all rows.
        let mut different = 0;
        let draw = |_| {
            let drawn = context.random_below(self.packed + self.of.unpacked_len).min(different);
            different = different.max(drawn + 1);
            drawn as usize
        };
        let draws: Vec<_> = (0..count).map(draw).collect();
        let rows = self.distinct(context, different)?.into_iter();
        let loaded = rows.map(|row| load(context, row)).collect::<Result<Vec<_>>>()?;
        Ok(draws.into_iter().map(|drawn| loaded[drawn].clone()).collect())
    }

    /// Draws up to `count` different rows, and adds their suffixes to `seen`. It gives up if the
    /// hashes are bunched, as when a scan has removed most members in its order.
    fn draw(
        &self,
        context: &mut Context,
        count: usize,
        seen: &mut BTreeSet<Vec<u8>>,
    ) -> Result<Vec<Element>> {
        let hashes = HASHES - self.lowest;
        let (width, mut rows) = (hashes / self.of.unpacked_len * WINDOW_ROWS, Vec::new());
        for _ in 0..32 + 8 * count {
            if rows.len() == count {
                break;
            }
            let end = self.lowest + context.random_below(hashes + width);
            let mut window =
                self.between(end.saturating_sub(width), end, Ascending).take(context, SLOTS + 1)?;
            if window.len() > SLOTS {
                break;
            }
            let slot = context.random_below(SLOTS as u64) as usize;
            if slot < window.len() && seen.insert(window[slot].suffix().to_vec()) {
                rows.push(window.swap_remove(slot));
            }
        }
        Ok(rows)
    }

    /// Picks `count` rows, other than those `seen`, from those that follow one random hash. That
    /// is cheap and always succeeds, but is only roughly uniform.
    fn neighbours(
        &self,
        context: &mut Context,
        count: usize,
        seen: &BTreeSet<Vec<u8>>,
        is_bunched: bool,
    ) -> Result<Vec<Element>> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let (lowest, highest) = if is_bunched {
            (self.end(context, Ascending)?, self.end(context, Descending)?)
        } else {
            (self.lowest, HASHES - 1)
        };
        let start = lowest + context.random_below(highest - lowest + 1);
        let (wanted, mut rows) = (count + SLOTS - 1, Vec::new());
        for (from, to) in [(start, HASHES), (0, start)] {
            let mut walk = self.between(from, to, Ascending).expecting(wanted - rows.len());
            while rows.len() < wanted
                && let Some(row) = walk.next(context)?
            {
                rows.extend(Some(row).filter(|row| !seen.contains(row.suffix())));
            }
        }
        keep_random(context, &mut rows, count)?;
        Ok(rows)
    }

    /// Reads the first hash in this order.
    fn end(&self, context: &mut Context, order: Order) -> Result<u64> {
        let row = self.between(0, HASHES, order).expecting(1).next(context)?;
        row.and_then(|row| Reader(&row.suffix()[1..]).u64()).ok_or(Error::CORRUPT)
    }

    fn between(&self, from: u64, to: u64, order: Order) -> Walk {
        let (from, to) = (from.to_be_bytes(), to.to_be_bytes());
        self.of.walk_under(&[self.tag], Included(&from), Excluded(&to), order)
    }
}

/// Keeps `count` random rows, in random order.
fn keep_random(context: &mut Context, rows: &mut Vec<Element>, count: usize) -> Result<()> {
    let len = rows.len();
    if len < count {
        return Err(Error::CORRUPT);
    }
    for at in 0..count {
        rows.swap(at, at + context.random_below((len - at) as u64) as usize);
    }
    rows.truncate(count);
    Ok(())
}

#[cfg(test)]
mod tests;
