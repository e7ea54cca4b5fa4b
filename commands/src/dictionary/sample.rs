//! Random entries of a hash or a set, at a cost that follows their number.

use super::{Dictionary, Entry, HASH_BITS};
use crate::args::integer_in;
use crate::context::Context;
use crate::error::{Error, Result};

/// How many more entries are read than are picked. An entry after a wide gap between hashes is
/// reached more often than others, and picking among neighbours evens most of that out.
const SPARE: u64 = 15;

/// The count of `HRANDFIELD` and `SRANDMEMBER`. A negative one allows repeats.
pub(crate) fn parse_count(word: &[u8]) -> Result<i64> {
    integer_in(word, -i64::MAX, i64::MAX)
}

impl Dictionary {
    /// `count` different entries, or all if there are no more.
    pub fn sample(&self, context: &mut Context, count: u64) -> Result<Vec<Entry>> {
        if count >= self.len() { self.entries(context) } else { self.shuffled(context, count) }
    }

    /// What `load` makes of each entry that a [count](parse_count) picks.
    pub fn pick<T: Clone>(
        &self,
        context: &mut Context,
        count: i64,
        mut load: impl FnMut(&mut Context, &Entry) -> Result<T>,
    ) -> Result<Vec<T>> {
        if count >= 0 {
            let entries = self.sample(context, count as u64)?;
            return entries.iter().map(|entry| load(context, entry)).collect();
        }
        context.spend(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX))?;
        // Each draw repeats an earlier entry as often as it would among all entries.
        let mut different = 0;
        let draw = |_| {
            let drawn = context.random_below(self.len()).min(different);
            different = different.max(drawn + 1);
            drawn as usize
        };
        let draws: Vec<_> = (count..0).map(draw).collect();
        let entries = self.shuffled(context, different)?;
        let loaded =
            entries.iter().map(|entry| load(context, entry)).collect::<Result<Vec<_>>>()?;
        Ok(draws.into_iter().map(|drawn| loaded[drawn].clone()).collect())
    }

    /// `count` of the entries that follow a random hash, in random order. There must be so many.
    fn shuffled(&self, context: &mut Context, count: u64) -> Result<Vec<Entry>> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let wanted = self.len().min(count + SPARE) as usize;
        let start = if wanted as u64 == self.len() { 0 } else { context.random() };
        let mut entries = Vec::new();
        for from in [start >> (64 - HASH_BITS), 0] {
            let mut walk = self.walk(from, wanted - entries.len());
            while entries.len() < wanted
                && let Some(entry) = walk.next(context)?
            {
                entries.push(entry);
            }
        }
        if entries.len() < wanted {
            return Err(Error::CORRUPT);
        }
        for at in 0..count as usize {
            entries.swap(at, at + context.random_below((wanted - at) as u64) as usize);
        }
        entries.truncate(count as usize);
        Ok(entries)
    }
}
