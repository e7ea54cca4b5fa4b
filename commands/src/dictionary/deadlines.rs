//! The deadlines of a hash's fields. **This is a stored format**: later releases must read it.
//!
//! If any field has one, the hash's roots end with those of two more [trees](crate::tree). Both
//! have a record for each such field, of numbers with 8 bytes. Deadlines are in ms since 1970.
//!
//! | tree | key | rest of the record |
//! |---|---|---|
//! | first | the entry's sequence number | the deadline |
//! | second | the deadline and the sequence number | the hash of the name |

use super::{Dictionary, Entry};
use crate::codec::Reader;
use crate::collection::Collection;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{Object, Value};
use crate::tree::{Shape, Tree};

const BY_FIELD: Shape = Shape { width: 8, has_cell: false };
const BY_TIME: Shape = Shape { width: 16, has_cell: false };

pub(super) struct Deadlines {
    by_field: Tree,
    by_time: Tree,
}

impl Deadlines {
    pub fn read(roots: &mut Reader, object: Object) -> Result<Box<Deadlines>> {
        let by_field = Tree::read(roots, object, BY_FIELD)?;
        Ok(Box::new(Deadlines { by_field, by_time: Tree::read(roots, object, BY_TIME)? }))
    }

    pub fn save(&mut self, context: &mut Context, collection: &mut Collection) -> Result<()> {
        let Collection { chunks, roots, field_deadline, .. } = collection;
        *field_deadline = self.first(context)?.map(|(deadline, ..)| deadline);
        if field_deadline.is_some() {
            self.by_field.save(context, chunks, roots)?;
            self.by_time.save(context, chunks, roots)?;
        }
        Ok(())
    }

    /// Reads the earliest deadline, with its entry's sequence number and hash.
    fn first(&self, context: &mut Context) -> Result<Option<(i64, u64, u64)>> {
        let decode = |mut it: Reader| Some((it.i64()?, it.u64()?, it.u64()?));
        let record = self.by_time.get(context, 0)?;
        record.map(|record| decode(Reader(record)).ok_or(Error::CORRUPT)).transpose()
    }

    /// Finds an entry's rank in the first tree, and its deadline.
    fn find(&self, context: &mut Context, entry: &Entry) -> Result<(u64, Option<i64>)> {
        let key = entry.sequence.to_be_bytes();
        let (rank, record) = self.by_field.find(context, &key)?;
        Ok((rank, record.and_then(|record| Reader(&record[key.len()..]).i64())))
    }
}

impl Dictionary {
    pub fn deadline(&self, context: &mut Context, entry: &Entry) -> Result<Option<i64>> {
        self.deadlines.as_ref().map_or(Ok(None), |it| Ok(it.find(context, entry)?.1))
    }

    /// Sets or clears a field's deadline, which is not negative.
    pub fn set_deadline(
        &mut self,
        context: &mut Context,
        entry: &Entry,
        new: Option<i64>,
    ) -> Result<()> {
        if self.deadlines.is_none() && new.is_some() {
            self.deadlines = Some(Deadlines::read(&mut Reader(&[]), *self.collection.object())?);
        }
        let Some(deadlines) = self.deadlines.as_deref_mut() else { return Ok(()) };
        let (place, old) = deadlines.find(context, entry)?;
        let Deadlines { by_field, by_time } = deadlines;
        let record = |at: i64| [at as u64, entry.sequence, entry.id.hash()].map(u64::to_be_bytes);
        if let Some(old) = old.map(record) {
            let rank = by_time.below(context, old[..2].as_flattened())?;
            by_time.remove(context, rank..rank + 1)?;
            by_field.remove(context, place..place + 1)?;
        }
        if let Some(new @ [deadline, sequence, _]) = new.map(record) {
            let rank = by_time.below(context, new[..2].as_flattened())?;
            by_time.insert(context, rank, new.as_flattened())?;
            by_field.insert(context, place, [sequence, deadline].as_flattened())?;
        }
        Ok(())
    }

    /// Removes due fields, at least one and then until `is_enough`. The caller saves the hash.
    pub(super) fn remove_due(
        &mut self,
        context: &mut Context,
        is_enough: &dyn Fn(&Context) -> bool,
    ) -> Result<()> {
        while let Some(deadlines) = &self.deadlines
            && let Some((deadline, sequence, hash)) = deadlines.first(context)?
            && context.is_due(&self.collection.key, Some(deadline))?
        {
            let mut walk = self.walk(context, hash, 1)?;
            let entry = loop {
                let entry = walk.next(context)?.ok_or(Error::CORRUPT)?;
                if entry.sequence == sequence {
                    break entry;
                }
            };
            self.remove(context, &entry)?;
            if is_enough(context) {
                break;
            }
        }
        Ok(())
    }
}

/// Deletes due fields of the hash at `key` until `is_enough`, for a sweep.
pub(crate) fn expire_fields(
    context: &mut Context,
    (key, value): (&[u8], &Value),
    is_enough: &dyn Fn(&Context) -> bool,
) -> Result<()> {
    context.require_head()?;
    let mut hash = Dictionary::decode(Collection::decode(key, value)?)?;
    hash.remove_due(context, is_enough)?;
    context.note_expiry(key)?;
    hash.save(context, "hexpired")
}
