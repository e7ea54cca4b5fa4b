//! Replies that list a hash or a set.

use super::Dictionary;
use super::packed::Record;
use crate::bulks::{Bulks, Form};
use crate::context::Context;
use crate::error::Result;
use crate::layout::Kind;
use crate::rows::{Bytes, Order};

/// What a reply has of each entry.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Listed {
    Names,
    Values,
    Both,
}

impl Dictionary {
    /// Replies all entries of the collection at `key`, in the order of [`entries`](Self::entries).
    pub fn list(context: &mut Context, key: &[u8], kind: Kind, listed: Listed) -> Result {
        let (form, each) = match (kind, listed) {
            (Kind::Set, _) => (Form::Set, 1),
            (_, Listed::Both) => (Form::Map, 2),
            _ => (Form::Array, 1),
        };
        let found = Dictionary::open(context, key, kind)?;
        let mut reply = Bulks::new(context, form, each * found.as_ref().map_or(0, Dictionary::len));
        match &found {
            Some(it) if it.collection.unpacked_len == 0 => {
                it.list_records(context, listed, &mut reply)?
            }
            Some(it) => it.list_entries(context, listed, &mut reply)?,
            None => {}
        }
        Ok(reply.finish())
    }

    /// Returns up to `count` names after the first `offset`, in the order of their hashes.
    pub fn names(&self, context: &mut Context, offset: usize, count: usize) -> Result<Vec<Bytes>> {
        let count = count.min((self.len() as usize).saturating_sub(offset));
        let (mut walk, mut names) = (self.walk(context, 0, count + 1)?, Vec::new());
        let mut to_skip = offset;
        if walk.rows.is_none() {
            (walk.rank, to_skip) = (offset as u64, 0);
        }
        while names.len() < count
            && let Some(entry) = walk.next(context)?
        {
            match to_skip.checked_sub(1) {
                Some(fewer) => to_skip = fewer,
                None => names.push(self.name(context, &entry)?),
            }
        }
        Ok(names)
    }

    fn list_entries(&self, context: &mut Context, listed: Listed, reply: &mut Bulks) -> Result<()> {
        for entry in self.entries(context)? {
            if listed != Listed::Values {
                self.name(context, &entry).and_then(|name| reply.push(context, &name))?;
            }
            if listed != Listed::Names {
                self.value(context, &entry).and_then(|value| reply.push(context, &value))?;
            }
        }
        Ok(())
    }

    fn list_records(&self, context: &mut Context, listed: Listed, reply: &mut Bulks) -> Result<()> {
        let object = self.collection.object();
        let mut push = |context: &mut Context, Record { name, value, .. }: &Record| {
            if listed != Listed::Values {
                name.bytes(context, object).and_then(|name| reply.push(context, &name))?;
            }
            if listed != Listed::Names {
                value.bytes(context, object).and_then(|value| reply.push(context, &value))?;
            }
            Ok(true)
        };
        if !self.is_small() {
            let each = &mut |context: &mut Context, it: &[u8]| push(context, &Record::decode(it)?);
            return self.tree.visit(context, 0..self.len(), Order::Ascending, each).map(drop);
        }
        let mut records = Vec::with_capacity(self.len() as usize);
        for record in self.tree.records(context)? {
            records.push(Record::decode(record)?);
        }
        let mut sorted =
            Vec::from_iter(records.iter().map(|it| (self.place(it.sequence, it.short), it)));
        sorted.sort_unstable_by_key(|(place, _)| *place);
        sorted.iter().try_for_each(|(_, record)| push(context, record).map(drop))
    }
}
