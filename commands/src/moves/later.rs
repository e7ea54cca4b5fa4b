//! Finds the rows that a page can leave out, because a later note names them again.
//!
//! A page has the rows as they are now. So without this, a large key that clients keep writing
//! would be copied once for each write, and the target would never catch up.

use super::notes::{Item, Note};
use crate::context::Context;
use crate::error::Result;
use std::collections::BTreeMap;
use std::ops::Range;

/// The most notes that are looked through for a page, and about their most bytes.
const NOTES: usize = 1024;
const BYTES: usize = 64 << 10;

/// The names that stand for all rows of a key, and for its main row. Other rows' names begin with a
/// letter.
pub(super) const WHOLE: &[u8] = &[];
pub(super) const MAIN: &[u8] = &[0];

/// The number of the last note that names a row, by database, key and name.
#[derive(Default)]
pub(super) struct LaterNotes(BTreeMap<(u8, Vec<u8>, Vec<u8>), u64>);

impl LaterNotes {
    /// Looks through the first few of these notes.
    pub fn read(context: &mut Context, notes: Range<u64>) -> Result<Self> {
        let mut last = BTreeMap::new();
        let mut bytes = 0;
        for number in notes.take(NOTES) {
            let note = Note::load(context, number)?;
            let mut owner = None;
            for item in note.items()? {
                let name = match item {
                    Item::Key { db, key, is_whole } => {
                        owner = Some((db, key));
                        Some(if is_whole { WHOLE } else { MAIN })
                    }
                    Item::Row(name) => Some(name),
                    Item::Shared => None,
                };
                if let Some(((db, key), name)) = owner.zip(name) {
                    last.insert((db, key.into(), name.into()), number);
                }
            }
            bytes += note.0.len();
            if bytes >= BYTES {
                break;
            }
        }
        Ok(LaterNotes(last))
    }

    /// Returns whether a note after this one names a row of a key again, or all of that key.
    pub fn repeat(&self, note: u64, (db, key): (u8, &[u8]), name: &[u8]) -> bool {
        let is_named = |name: &[u8]| self.0.get(&(db, key.into(), name.into())) > Some(&note);
        is_named(name) || is_named(WHOLE)
    }
}
