//! How hashes and sets are stored. **This is a stored format**: later releases must read it.
//!
//! Both map names to values; the values of a set are empty. Numbers are big-endian. The *id* of a
//! name is the first 53 bits of its BLAKE2s-256 hash as a number (8 bytes), and then either 0 and
//! the name, or, for a name of more than 384 bytes, 1 and the whole hash. Format 6 has
//! [`packed`] entries. The element rows of format 5 are:
//!
//! | suffix | value |
//! |---|---|
//! | `e`, id | the entry: see below |
//! | `n`, id | the name, if it has more than 384 bytes |
//! | `v`, id | the value, if it has more than 1,024 bytes |
//!
//! An entry has a sequence number (8); the length of the name (4), if that has a row of its own;
//! the length of the value (4), unless that is 0; and the value, unless that has a row of its own.
//! So entries are small, and long names and values are read only when a reply needs them.
//!
//! The type's own bytes in the main row are the next sequence number (8), and the first sequence
//! number that was not given to a member of a set of integers only (8).
//!
//! The order of the hashes gives [`scan`] a cursor that needs no state, and lets [`Members`] pick
//! entries without counting them. The sequence numbers give a small collection the order that it
//! has in Redis: the integers that a set started with ascend, and the rest is in insertion order.

pub(crate) mod deadlines;
pub(crate) mod hash;
pub(crate) mod listing;
mod packed;
pub(crate) mod scan;
#[cfg(test)]
mod tests;

use crate::args::parse_integer;
use crate::codec::{Reader, put_varint};
use crate::collection::{Collection, Element, Walk};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{Kind, digest, hash_key, is_long};
use crate::notify::Class;
use crate::rows::{Bytes, Order};
use crate::sample::{Drawn, Members};
use crate::tree::Tree;
use deadlines::Deadlines;
use packed::Record;
use std::ops::Bound;

const ENTRY: u8 = b'e';
const NAME: u8 = b'n';
const VALUE: u8 = b'v';

/// The bytes of an id before the name.
const ID_PREFIX: usize = 9;

/// The longest value that is stored in its entry.
const SHORT_VALUE: usize = 1024;

/// What stands for a name in row keys. It is the same in every collection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(Vec<u8>);

impl Id {
    pub fn of(context: &mut Context, name: &[u8]) -> Result<Id> {
        context.spend(1 + name.len() / 64)?;
        if !is_long(name) {
            return Ok(Id::new(hash::of_name(name), false, name));
        }
        let digest = digest(name);
        Ok(Id::new(hash::of_digest(&digest), true, &digest))
    }

    fn new(hash: u64, is_long: bool, rest: &[u8]) -> Id {
        let mut id = Vec::with_capacity(ID_PREFIX + rest.len());
        id.extend_from_slice(&hash.to_be_bytes());
        id.push(is_long.into());
        id.extend_from_slice(rest);
        Id(id)
    }

    fn hash(&self) -> u64 {
        Reader(&self.0).u64().unwrap_or(0)
    }

    /// The name, unless it is long.
    fn name(&self) -> Option<&[u8]> {
        (self.0[ID_PREFIX - 1] == 0).then(|| &self.0[ID_PREFIX..])
    }

    fn suffix(&self, row: u8) -> Vec<u8> {
        [&[row], &*self.0].concat()
    }
}

/// A field of a hash or a member of a set.
pub(crate) struct Entry {
    pub id: Id,
    sequence: u64,
    name_len: usize,
    pub value_len: usize,
    is_packed: bool,
    /// The record; or the row's value, which ends with a short value.
    row: Bytes,
}

impl Entry {
    fn of_row(row: Element) -> Result<Entry> {
        Entry::decode(Id(row.suffix()[1..].to_vec()), row.value).ok_or(Error::CORRUPT)
    }

    fn decode(id: Id, row: Bytes) -> Option<Entry> {
        id.0.get(ID_PREFIX - 1)?;
        let mut reader = Reader(&row);
        let sequence = reader.u64()?;
        let name_len = id.name().map(<[u8]>::len).or_else(|| Some(reader.u32()? as usize))?;
        let value_len = if reader.0.is_empty() { 0 } else { reader.u32()? as usize };
        let is_whole = reader.0.len() == if value_len > SHORT_VALUE { 0 } else { value_len };
        is_whole.then_some(Entry { id, sequence, name_len, value_len, is_packed: false, row })
    }

    /// The name, if it is an integer.
    pub fn integer(&self) -> Option<i64> {
        parse_integer(self.id.name()?)
    }
}

/// A walk over entries in the order of their hashes.
pub(crate) struct Entries<'a> {
    tree: &'a Tree,
    rank: u64,
    rows: Option<Walk>,
}

impl Entries<'_> {
    pub fn next(&mut self, context: &mut Context) -> Result<Option<Entry>> {
        if let Some(record) = self.tree.get(context, self.rank)? {
            self.rank += 1;
            context.hold(size_of::<Entry>())?;
            return Entry::of_record(record).map(Some);
        }
        let Some(rows) = &mut self.rows else { return Ok(None) };
        rows.next(context)?.map(Entry::of_row).transpose()
    }
}

/// A hash or a set. Changes take effect with [`Dictionary::save`].
pub(crate) struct Dictionary {
    collection: Collection,
    tree: Tree,
    /// The entries with lower hashes are in the tree.
    boundary: u64,
    deadlines: Option<Box<Deadlines>>,
    next_sequence: u64,
    /// The entries with a lower sequence number are integers that a set started with.
    integers: u64,
}

impl Dictionary {
    /// Opens the collection at `key`, after deleting its due fields.
    pub fn open(context: &mut Context, key: &[u8], kind: Kind) -> Result<Option<Dictionary>> {
        let Some(collection) = context.collection(key, kind)? else { return Ok(None) };
        let mut it = Dictionary::decode(collection)?;
        if context.is_due(key, it.collection.field_deadline)? {
            let hides = context.buffer.index.is_none() && context.header.hides_due;
            if !hides {
                context.require_head()?;
            }
            it.remove_due(context, &|_| false)?;
            if !hides {
                context.notes.write(key, false);
                context.note_expiry(key)?;
                it.save(context, "hexpired")?;
            }
        }
        Ok((it.len() > 0).then_some(it))
    }

    pub fn decode(collection: Collection) -> Result<Dictionary> {
        let mut reader = Reader(&collection.extra);
        let (next_sequence, integers) = reader.u64().zip(reader.u64()).ok_or(Error::CORRUPT)?;
        let (roots, object) = (&mut Reader(&collection.roots), *collection.object());
        let boundary = roots.varint().unwrap_or(0);
        let tree = Tree::read(roots, object, packed::SHAPE)?;
        let deadlines =
            (!roots.0.is_empty()).then(|| Deadlines::read(roots, object)).transpose()?;
        Ok(Dictionary { collection, tree, boundary, deadlines, next_sequence, integers })
    }

    pub fn open_or_new(context: &mut Context, key: &[u8], kind: Kind) -> Result<Dictionary> {
        Dictionary::open(context, key, kind)?
            .map_or_else(|| Dictionary::new(context, key, kind), Ok)
    }

    /// An empty collection. Saving it replaces whatever `key` holds.
    pub fn new(context: &mut Context, key: &[u8], kind: Kind) -> Result<Dictionary> {
        let collection = context.new_collection(key, kind)?;
        Dictionary::decode(Collection { extra: vec![0; 16], ..collection })
    }

    /// Writes the main row, or deletes the key if nothing is left, and notifies `event`.
    pub fn save(&mut self, context: &mut Context, event: &str) -> Result<()> {
        self.convert(context)?;
        let Collection { chunks, roots, unpacked_len, packed_len, .. } = &mut self.collection;
        *packed_len = self.tree.len();
        roots.clear();
        put_varint(roots, if *unpacked_len == 0 { 0 } else { self.boundary });
        self.tree.save(context, chunks, roots)?;
        if let Some(deadlines) = &mut self.deadlines {
            deadlines.save(context, &mut self.collection)?;
        }
        let numbers = [self.next_sequence, self.integers].map(u64::to_be_bytes);
        numbers.as_flattened().clone_into(&mut self.collection.extra);
        let class = if self.collection.kind == Kind::Set { Class::Set } else { Class::Hash };
        context.save_and_notify(&self.collection, class, event)
    }

    pub fn len(&self) -> u64 {
        self.tree.len() + self.collection.unpacked_len
    }

    /// Whether this is a set that has never had a member other than an integer.
    fn has_only_integers(&self) -> bool {
        self.collection.kind == Kind::Set && self.integers == self.next_sequence
    }

    /// Whether Redis, with its default settings, keeps so many entries in order.
    fn is_small(&self) -> bool {
        let has_higher_limit = self.collection.kind == Kind::Hash || self.has_only_integers();
        self.len() <= if has_higher_limit { 512 } else { 128 }
    }

    /// What `OBJECT ENCODING` replies.
    pub fn encoding(&self) -> &'static str {
        match (self.is_small(), self.has_only_integers()) {
            (true, true) => "intset",
            (true, false) => "listpack",
            (false, _) => "hashtable",
        }
    }

    pub fn get(&self, context: &mut Context, name: &[u8]) -> Result<Option<Entry>> {
        let id = Id::of(context, name)?;
        self.find(context, &id)
    }

    /// Reads the value of a name.
    pub fn value_of(&self, context: &mut Context, name: &[u8]) -> Result<Option<Bytes>> {
        let id = Id::of(context, name)?;
        if !self.is_packed(&id) {
            return self.find(context, &id)?.map(|entry| self.value(context, &entry)).transpose();
        }
        let Some(record) = self.locate(context, &id)?.1 else { return Ok(None) };
        Record::decode(record)?.value.shared(context, self.collection.object()).map(Some)
    }

    /// Gives a field of a hash a value and no deadline.
    pub fn set(&mut self, context: &mut Context, name: &[u8], value: &[u8]) -> Result<()> {
        let id = Id::of(context, name)?;
        if self.is_packed(&id) && self.deadlines.is_none() {
            let before = self.len();
            self.put_record(context, (&id, self.next_sequence), name, value)?;
            self.next_sequence += self.len() - before;
            return Ok(());
        }
        let old = self.find(context, &id)?;
        self.put(context, (&id, old.as_ref()), name, value)?;
        old.map_or(Ok(()), |old| self.set_deadline(context, &old, None))
    }

    pub fn find(&self, context: &mut Context, id: &Id) -> Result<Option<Entry>> {
        if self.is_packed(id) {
            return self.locate(context, id)?.1.map(Entry::of_record).transpose();
        }
        let row = context.element(&self.collection, &id.suffix(ENTRY))?;
        row.map(|row| Entry::decode(id.clone(), row).ok_or(Error::CORRUPT)).transpose()
    }

    pub fn name(&self, context: &mut Context, entry: &Entry) -> Result<Bytes> {
        match entry.id.name() {
            Some(name) => Ok(name.into()),
            None if entry.is_packed => {
                Record::decode(&entry.row)?.name.shared(context, self.collection.object())
            }
            None => self.own_row(context, entry, NAME),
        }
    }

    pub fn value(&self, context: &mut Context, entry: &Entry) -> Result<Bytes> {
        if entry.is_packed {
            return Record::decode(&entry.row)?.value.shared(context, self.collection.object());
        }
        if entry.value_len > SHORT_VALUE {
            return self.own_row(context, entry, VALUE);
        }
        Ok(entry.row[entry.row.len() - entry.value_len..].into())
    }

    fn own_row(&self, context: &mut Context, entry: &Entry, row: u8) -> Result<Bytes> {
        context.pieces(&self.collection, &entry.id.suffix(row))
    }

    /// Gives `name` a value, and keeps its deadline. `old` is what [`find`](Self::find) returns.
    pub fn put(
        &mut self,
        context: &mut Context,
        (id, old): (&Id, Option<&Entry>),
        name: &[u8],
        value: &[u8],
    ) -> Result<()> {
        let sequence = old.map_or(self.next_sequence, |old| old.sequence);
        if old.is_none() {
            self.integers += u64::from(self.has_only_integers() && parse_integer(name).is_some());
            self.next_sequence += 1;
        }
        if !self.is_packed(id) {
            self.convert(context)?;
        }
        if self.is_packed(id) {
            return self.put_record(context, (id, sequence), name, value);
        }
        if old.is_none() {
            self.collection.unpacked_len += 1;
            if is_long(name) {
                context.put_pieces(&self.collection, &id.suffix(NAME), 0, name)?;
            }
        }
        let mut row = Vec::with_capacity(16 + value.len().min(SHORT_VALUE));
        row.extend_from_slice(&sequence.to_be_bytes());
        if is_long(name) {
            row.extend_from_slice(&(name.len() as u32).to_be_bytes());
        }
        if !value.is_empty() {
            row.extend_from_slice(&(value.len() as u32).to_be_bytes());
        }
        let (short, long) = value.split_at(if value.len() > SHORT_VALUE { 0 } else { value.len() });
        let old_len = old.map(|old| old.value_len).filter(|len| *len > SHORT_VALUE);
        context.put_pieces(&self.collection, &id.suffix(VALUE), old_len.unwrap_or(0), long)?;
        row.extend_from_slice(short);
        context.put_element(&self.collection, &id.suffix(ENTRY), row)
    }

    /// Gives `name` a value unless it has one, and says whether it was new.
    pub fn add(&mut self, context: &mut Context, name: &[u8], value: &[u8]) -> Result<bool> {
        let id = Id::of(context, name)?;
        let is_new = self.find(context, &id)?.is_none();
        if is_new {
            self.put(context, (&id, None), name, value)?;
        }
        Ok(is_new)
    }

    pub fn remove(&mut self, context: &mut Context, entry: &Entry) -> Result<()> {
        self.set_deadline(context, entry, None)?;
        match self.is_packed(&entry.id) {
            true => self.remove_record(context, &entry.id),
            false => self.remove_rows(context, entry),
        }
    }

    fn remove_rows(&mut self, context: &mut Context, entry: &Entry) -> Result<()> {
        if entry.id.name().is_none() {
            context.put_pieces(&self.collection, &entry.id.suffix(NAME), entry.name_len, &[])?;
        }
        if entry.value_len > SHORT_VALUE {
            context.put_pieces(&self.collection, &entry.id.suffix(VALUE), entry.value_len, &[])?;
        }
        self.collection.unpacked_len =
            self.collection.unpacked_len.checked_sub(1).ok_or(Error::CORRUPT)?;
        context.delete_element(&self.collection, &entry.id.suffix(ENTRY))
    }

    /// Removes those of `names` that exist, saves if there were any, and returns their number.
    pub fn remove_all(
        &mut self,
        context: &mut Context,
        names: &[&[u8]],
        event: &str,
    ) -> Result<u64> {
        let before = self.len();
        for name in names {
            if let Some(entry) = self.get(context, name)? {
                self.remove(context, &entry)?;
            }
        }
        if self.len() < before {
            self.save(context, event)?;
        }
        Ok(before - self.len())
    }

    /// The entries whose hashes are at least `from`. The caller expects to take `expected`.
    pub fn walk(&self, context: &mut Context, from: u64, expected: usize) -> Result<Entries<'_>> {
        let rows =
            (self.collection.unpacked_len > 0).then(|| self.rows_from(from).expecting(expected));
        Ok(Entries { tree: &self.tree, rank: self.tree.below(context, &hash_key(from))?, rows })
    }

    fn rows_from(&self, hash: u64) -> Walk {
        let from = Bound::Included(&hash.to_be_bytes()[..]);
        self.collection.walk_under(&[ENTRY], from, Bound::Unbounded, Order::Ascending)
    }

    /// All entries, in Redis's order if the collection is small.
    pub fn entries(&self, context: &mut Context) -> Result<Vec<Entry>> {
        let (mut walk, mut entries) = (self.walk(context, 0, self.len() as usize + 1)?, Vec::new());
        while let Some(entry) = walk.next(context)? {
            entries.push(entry);
        }
        self.sort(&mut entries);
        Ok(entries)
    }

    /// Picks `count` different entries, or all if there are no more.
    pub fn sample(&self, context: &mut Context, count: u64) -> Result<Vec<Entry>> {
        if count >= self.len() {
            return self.entries(context);
        }
        let drawn = self.members().distinct(context, count)?;
        drawn.into_iter().map(|drawn| self.drawn(context, drawn)).collect()
    }

    fn drawn(&self, context: &mut Context, drawn: Drawn) -> Result<Entry> {
        match drawn {
            Drawn::Rank(rank) => Entry::of_record(self.tree.at(context, rank)?),
            Drawn::Row(row) => Entry::of_row(row),
        }
    }

    /// Picks entries, and returns what `load` makes of each. A negative count allows repeats.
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
        let load = |context: &mut Context, drawn| {
            self.drawn(context, drawn).and_then(|entry| load(context, &entry))
        };
        self.members().with_repeats(context, count.unsigned_abs(), load)
    }

    fn members(&self) -> Members<'_> {
        Members { of: &self.collection, tag: ENTRY, packed: self.tree.len(), lowest: self.boundary }
    }

    fn sort(&self, entries: &mut [Entry]) {
        if self.is_small() {
            entries.sort_by_cached_key(|it| self.place(it.sequence, &it.id.0[ID_PREFIX..]));
        }
    }

    /// Returns a number that puts the entries of a small collection in Redis's order.
    fn place(&self, sequence: u64, name: &[u8]) -> i128 {
        match sequence < self.integers {
            true => parse_integer(name).unwrap_or(0).into(),
            false => 1 << 64 | i128::from(sequence),
        }
    }
}
