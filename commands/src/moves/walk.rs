//! A chain's two rows of a move, and its walk over the keys of a selection.

use crate::codec::to_bincode;
use crate::context::Context;
use crate::error::Result;
use crate::layout::{OWNERSHIP_ROW, PROGRESS_ROW};
use crate::limits::DATABASES;
use crate::move_state::{Ownership, Progress, Walk};
use crate::rows::Table;
use crate::shard_map::Selection;
use crate::slices::Found;
use crate::slices::by_name::{ByName, name_in, ordered};

/// A copy of a chain's rows. Changes take effect with [`Chain::save`].
#[derive(Clone)]
pub(super) struct Chain {
    pub ownership: Ownership,
    pub progress: Progress,
}

impl Chain {
    /// Writes the rows that differ from `before`.
    pub fn save(&self, context: &mut Context, before: &Chain) -> Result<()> {
        if self.ownership != before.ownership {
            let row = self.ownership.encode().into();
            context.buffer.write(Table::Parts, OWNERSHIP_ROW, Some(row))?;
        }
        if self.progress != before.progress {
            let row = to_bincode(&self.progress).into();
            context.buffer.write(Table::Parts, PROGRESS_ROW, Some(row))?;
        }
        Ok(())
    }
}

/// Passes the next selected keys to `each`, with their database selected.
pub(super) fn slice(
    context: &mut Context,
    keys: &Selection,
    walk: &mut Walk,
    each: &mut dyn FnMut(&mut Context, &Found) -> Result<()>,
) -> Result<()> {
    let end = context.buffer.work + context.move_limits.walk_work;
    while !walk.is_done() {
        context.db = walk.db;
        let mut listing = match &walk.after {
            Some(position) => ByName::resume(context, position)?,
            None => ByName::new(context, &keys.prefix, &[])?,
        };
        while let Some(found) = listing.next(context)? {
            if keys.has(found.db, &found.key) {
                each(context, &found)?;
            }
            if context.buffer.work >= end {
                walk.after = Some(listing.position(&found));
                return Ok(());
            }
        }
        *walk = Walk { db: if keys.db.is_some() { DATABASES } else { walk.db + 1 }, after: None };
    }
    Ok(())
}

/// Says whether the walk may have passed a key. Long names with the same start have no common
/// order, so they all count as passed with the first of them.
pub(super) fn has_passed(walk: &Walk, db: u8, key: &[u8]) -> bool {
    let is_before = |position: &Vec<u8>| ordered(key) <= ordered(name_in(position));
    db < walk.db || db == walk.db && walk.after.as_ref().is_some_and(is_before)
}
