//! Adds and removes members, and keeps the order and the ranks up to date.

use super::order::slot;
use super::unpacked::{BODY, Unpacked};
use crate::context::Context;
use crate::error::Result;
use crate::sorted_sets::member::{Member, Score};

impl Unpacked {
    /// Prepares the collection for being saved.
    pub fn finish(&mut self, context: &mut Context) -> Result<()> {
        self.recount(context)?;
        self.rows.extra = match self.len() {
            0 => Vec::new(),
            _ => [self.unfenced, self.fences, self.nodes].map(u64::to_be_bytes).concat(),
        };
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
        if let Some(old) = old {
            self.unlink(context, old, member.bytes)?;
            self.changes.push((slot(old, member.bytes), -1));
        } else {
            self.rows.unpacked_len += 1;
            if let Some(digest) = &member.digest {
                context.put_pieces(&self.rows, &[&[BODY][..], digest].concat(), 0, member.bytes)?;
            }
        }
        context.put_element(&self.rows, &member.suffix(), new.0.to_be_bytes())?;
        self.changes.push((slot(new, member.bytes), 1));
        self.link(context, new, member.bytes, member.digest)
    }

    /// Removes a member that has this score.
    pub fn remove(&mut self, context: &mut Context, member: &Member, score: Score) -> Result<()> {
        self.rows.unpacked_len -= 1;
        context.delete_element(&self.rows, &member.suffix())?;
        if let Some(digest) = &member.digest {
            let body = [&[BODY][..], digest].concat();
            context.put_pieces(&self.rows, &body, member.bytes.len(), &[])?;
        }
        self.changes.push((slot(score, member.bytes), -1));
        self.unlink(context, score, member.bytes)
    }
}
