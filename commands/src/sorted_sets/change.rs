//! Adds and removes members, and keeps the order and the ranks up to date.

use super::order::slot;
use super::unpacked::{BODY, Member, Pair, Score, SortedSet};
use crate::context::Context;
use crate::error::Result;
use crate::notify::Class;

impl SortedSet {
    /// Writes the main row, or deletes the key if the set is empty, and notifies `event`.
    pub fn save(mut self, context: &mut Context, event: &str) -> Result<()> {
        self.recount(context)?;
        self.rows.extra = [self.unfenced, self.fences, self.nodes].map(u64::to_be_bytes).concat();
        context.save_and_notify(&self.rows, Class::SortedSet, event)
    }

    /// Gives a member the score `new`. It has the score `old`, or is not in the set.
    pub fn put(
        &mut self,
        context: &mut Context,
        member: &Member,
        old: Option<Score>,
        new: Score,
    ) -> Result<()> {
        if let Some(old) = old {
            self.unlink(context, old, member.bytes)?;
            self.changes.push((slot(old, member.bytes), -1));
        } else {
            self.rows.len += 1;
            if let Some(digest) = &member.digest {
                context.put_element(&self.rows, &[&[BODY][..], digest].concat(), member.bytes)?;
            }
        }
        context.put_element(&self.rows, &member.suffix, new.0.to_be_bytes())?;
        self.changes.push((slot(new, member.bytes), 1));
        self.link(context, new, member.bytes, member.digest)
    }

    /// Removes a member that has this score.
    pub fn remove(&mut self, context: &mut Context, member: &Member, score: Score) -> Result<()> {
        self.rows.len -= 1;
        context.delete_element(&self.rows, &member.suffix)?;
        if let Some(digest) = &member.digest {
            context.delete_element(&self.rows, &[&[BODY][..], digest].concat())?;
        }
        self.changes.push((slot(score, member.bytes), -1));
        self.unlink(context, score, member.bytes)
    }

    /// Removes members of the set, which have these scores.
    pub fn remove_all(&mut self, context: &mut Context, pairs: &[Pair]) -> Result<()> {
        pairs.iter().try_for_each(|(member, score)| {
            let member = Member::new(context, member)?;
            self.remove(context, &member, Score::of(*score))
        })
    }
}

/// Makes `key` hold a sorted set of distinct members, or deletes it if there are none.
pub(super) fn store(context: &mut Context, key: &[u8], pairs: &[Pair], event: &str) -> Result<()> {
    let mut set = SortedSet::new(context, key)?;
    if pairs.is_empty() {
        return context.save(&set.rows);
    }
    for (member, score) in pairs {
        let member = Member::new(context, member)?;
        set.put(context, &member, None, Score::of(*score))?;
    }
    set.save(context, event)
}
