//! Random entries of a hash or a set, at a cost that follows their number.

use super::{Dictionary, Entry, HASH_BITS};
use crate::args::integer_in;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::Object;

/// How many more entries are read than are picked. An entry after a wide gap between hashes is
/// reached more often than others, and picking among neighbours evens most of that out.
const SPARE: u64 = 15;

/// How many pops of one member may pick among the same neighbours.
const SHARED: u64 = 12;

/// The entries that follow a random hash, of which pops have taken some.
#[derive(Clone, Copy)]
struct Neighbours {
    /// Its first bits are the hash.
    start: u64,
    taken: u64,
}

impl Neighbours {
    fn draw(context: &mut Context) -> Self {
        Neighbours { start: context.random(), taken: 0 }
    }
}

/// Where the last pop of one member has picked it.
pub(crate) struct Popped {
    object: Object,
    /// The set's next sequence number. It grows when a member is added.
    sequence: u64,
    neighbours: Neighbours,
}

/// The count of `HRANDFIELD` and `SRANDMEMBER`. A negative one allows repeats.
pub(crate) fn parse_count(word: &[u8]) -> Result<i64> {
    integer_in(word, -i64::MAX, i64::MAX)
}

impl Dictionary {
    /// `count` different entries, or all if there are no more.
    pub fn sample(&self, context: &mut Context, count: u64) -> Result<Vec<Entry>> {
        if count >= self.len() {
            return self.entries(context);
        }
        let neighbours = Neighbours::draw(context);
        self.shuffled(context, neighbours, count)
    }

    /// The same, for a caller that removes them. Single pops that follow each other in an entry
    /// pick among the same neighbours, as one pop of several members does. So they share one read.
    pub fn sample_to_pop(&self, context: &mut Context, count: u64) -> Result<Vec<Entry>> {
        if count != 1 {
            return self.sample(context, count);
        }
        let (object, sequence) = (self.collection.object, self.next_sequence);
        let last =
            context.popped.take().filter(|it| it.object == object && it.sequence == sequence);
        let neighbours = match last.map(|last| last.neighbours) {
            Some(Neighbours { start, taken }) if taken + 1 < SHARED => {
                Neighbours { start, taken: taken + 1 }
            }
            _ => Neighbours::draw(context),
        };
        context.popped = Some(Popped { object, sequence, neighbours });
        self.shuffled(context, neighbours, 1)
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
        let neighbours = Neighbours::draw(context);
        let entries = self.shuffled(context, neighbours, different)?;
        let loaded =
            entries.iter().map(|entry| load(context, entry)).collect::<Result<Vec<_>>>()?;
        Ok(draws.into_iter().map(|drawn| loaded[drawn].clone()).collect())
    }

    /// `count` of these neighbours, in random order. There must be so many entries.
    fn shuffled(&self, context: &mut Context, among: Neighbours, count: u64) -> Result<Vec<Entry>> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let wanted = self.len().min(count + SPARE - among.taken) as usize;
        let start = if wanted as u64 == self.len() { 0 } else { among.start };
        let mut entries = Vec::new();
        for from in [start >> (64 - HASH_BITS), 0] {
            let mut walk = self.walk(from, wanted + among.taken as usize - entries.len());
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
