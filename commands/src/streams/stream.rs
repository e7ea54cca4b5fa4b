//! A stream's entries, in either layout. The parent module describes both.

use super::id::Id;
use crate::chunks::Cell;
use crate::codec::{Reader, put_list, put_sized, short};
use crate::collection::{Collection, Element, Walk};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::Kind;
use crate::notify::Class;
use crate::reply::Reply;
use crate::rows::Bytes;
use crate::rows::Order::{self, Ascending, Descending};
use crate::tree::{Shape, Tree};
use std::ops::Bound::Included;
use std::ops::Range;

const ENTRIES: u8 = b'e';
const HEADS: u8 = 0;
const PIECES: u8 = 1;

const INLINE: u8 = 0;
const IN_PIECES: u8 = 1;

/// Longer fields are stored apart from the entry's head, so that trimming need not read them.
const INLINE_BYTES: usize = 1024;
const PIECE_BYTES: usize = 1 << 20;

const SHAPE: Shape = Shape { width: 16, has_cell: true };

/// A bound on the bytes that fields and values take in a reply.
fn size(words: &[&[u8]]) -> usize {
    words.iter().map(|word| word.len() + 16).sum()
}

/// An entry's head row, or the cell of its record. Its fields are read only on demand.
pub(super) struct Entry {
    pub id: Id,
    head: Bytes,
    is_packed: bool,
}

impl Entry {
    fn decode(row: Element) -> Result<Entry> {
        Ok(Entry { id: Id::ending(row.suffix())?, head: row.value, is_packed: false })
    }

    fn of_record(record: &[u8]) -> Result<Entry> {
        let mut reader = Reader(record);
        let id = Id::read(&mut reader).ok_or(Error::CORRUPT)?;
        Ok(Entry { id, head: reader.0.into(), is_packed: true })
    }

    /// The number of rows that hold its fields, if its head does not.
    fn pieces(&self) -> Result<u32> {
        match self.head.split_first() {
            Some((&INLINE, _)) => Ok(0),
            Some((&IN_PIECES, count)) => Reader(count).u32().ok_or(Error::CORRUPT),
            _ => Err(Error::CORRUPT),
        }
    }
}

/// A walk over the entries in a range of IDs.
pub(super) struct Entries {
    ids: (Id, Id),
    order: Order,
    rows: Option<Walk>,
    /// The ranks of the packed entries that are left, once they have been looked up.
    ranks: Option<Range<u64>>,
}

impl Entries {
    pub fn next(&mut self, context: &mut Context, stream: &Stream) -> Result<Option<Entry>> {
        if self.order == Ascending
            && let Some(entry) = self.next_row(context)?
        {
            return Ok(Some(entry));
        }
        let (tree, (start, end)) = (&stream.tree, self.ids);
        let ranks = match &mut self.ranks {
            Some(ranks) => ranks,
            None => {
                let end = if end >= stream.last {
                    tree.len()
                } else {
                    tree.up_to(context, &end.bytes())?
                };
                self.ranks.insert(tree.below(context, &start.bytes())?..end)
            }
        };
        match if self.order == Ascending { ranks.next() } else { ranks.next_back() } {
            Some(rank) => Entry::of_record(tree.at(context, rank)?).map(Some),
            None => self.next_row(context),
        }
    }

    /// Reads the next entry that is not packed.
    pub fn next_row(&mut self, context: &mut Context) -> Result<Option<Entry>> {
        let Some(rows) = &mut self.rows else { return Ok(None) };
        rows.next(context)?.map(Entry::decode).transpose()
    }
}

/// A copy of a stream's main row. Changes take effect with [`Stream::save`].
pub(super) struct Stream {
    pub rows: Collection,
    pub tree: Tree,
    /// The ID of the first entry, or 0-0 if there is none.
    pub first: Id,
    /// The ID that the next entry must exceed.
    pub last: Id,
    /// The greatest ID that `XDEL` has deleted.
    pub max_deleted: Id,
    /// The number of entries that were ever added.
    pub added: u64,
    generation: u32,
}

impl Stream {
    /// The stream at `key`, or `WRONGTYPE` for a key of another type.
    pub fn open(context: &mut Context, key: &[u8]) -> Result<Option<Stream>> {
        let Some(rows) = context.collection(key, Kind::Stream)? else { return Ok(None) };
        let tree = Tree::read(&mut Reader(&rows.roots), *rows.object(), SHAPE)?;
        let decode = |rows: Collection| {
            let reader = &mut Reader(&rows.extra);
            let (first, last) = (Id::read(reader)?, Id::read(reader)?);
            let (max_deleted, added, generation) =
                (Id::read(reader)?, reader.u64()?, reader.u32()?);
            Some(Stream { rows, tree, first, last, max_deleted, added, generation })
        };
        decode(rows).map(Some).ok_or(Error::CORRUPT)
    }

    pub fn new(context: &mut Context, key: &[u8]) -> Result<Stream> {
        let rows = context.new_collection(key, Kind::Stream)?;
        let tree = Tree::read(&mut Reader(&rows.roots), *rows.object(), SHAPE)?;
        let [first, last, max_deleted] = [Id::ZERO; 3];
        Ok(Stream { rows, tree, first, last, max_deleted, added: 0, generation: 0 })
    }

    pub fn len(&self) -> u64 {
        self.rows.unpacked_len + self.tree.len()
    }

    /// Writes the main row, which wakes blocked readers and aborts `WATCH`.
    pub fn save(&mut self, context: &mut Context) -> Result<()> {
        self.convert(context)?;
        self.rows.packed_len = self.tree.len();
        self.rows.roots.clear();
        self.tree.save(context, &mut self.rows.chunks, &mut self.rows.roots)?;
        let ids = [self.first, self.last, self.max_deleted].map(Id::bytes);
        let (added, generation) = (self.added.to_be_bytes(), self.generation.to_be_bytes());
        short([ids.as_flattened(), &added, &generation])[..].clone_into(&mut self.rows.extra);
        context.save(&self.rows)
    }

    pub fn notify(&self, context: &mut Context, event: &str) -> Result<()> {
        context.notify(Class::Stream, event, &self.rows.key)
    }

    fn prefix(&self) -> Vec<u8> {
        [&[ENTRIES][..], &self.generation.to_be_bytes()].concat()
    }

    fn head_row(&self, id: Id) -> Vec<u8> {
        [&self.prefix()[..], &[HEADS], &id.bytes()].concat()
    }

    fn piece_row(&self, id: Id, number: u32) -> Vec<u8> {
        [&self.prefix()[..], &[PIECES], &id.bytes(), &number.to_be_bytes()].concat()
    }

    /// The entries from `start` to `end`, of which the caller expects to take `expected`.
    pub fn walk(&self, start: Id, end: Id, order: Order, expected: u64) -> Entries {
        let rows = (self.rows.unpacked_len > 0).then(|| {
            let (start, end) = (self.head_row(start), self.head_row(end));
            let walk = self.rows.walk(Included(&start), Included(&end), order);
            walk.expecting(expected.try_into().unwrap_or(usize::MAX))
        });
        Entries { ids: (start, end), order, rows, ranks: None }
    }

    /// The first entry in this order.
    pub fn end(&self, context: &mut Context, order: Order) -> Result<Option<Entry>> {
        self.walk(self.first, Id::MAX, order, 1).next(context, self)
    }

    pub fn entry(&self, context: &mut Context, id: Id) -> Result<Option<Entry>> {
        let (_, record) = self.tree.find(context, &id.bytes())?;
        if record.is_some() || self.rows.unpacked_len == 0 {
            return record.map(Entry::of_record).transpose();
        }
        let head = context.element(&self.rows, &self.head_row(id))?;
        Ok(head.map(|head| Entry { id, head, is_packed: false }))
    }

    /// Reads an entry's fields and values. Those that are stored apart are put into `joined`.
    fn words<'a>(
        &self,
        context: &mut Context,
        entry: &'a Entry,
        joined: &'a mut Vec<u8>,
    ) -> Result<Vec<&'a [u8]>> {
        if entry.is_packed {
            let cell = Cell::decode(&entry.head)?;
            context.buffer.allow_stored(cell.len());
            context.hold(cell.len())?;
            let mut reader = Reader(if let Cell::Inline(bytes) = cell {
                bytes
            } else {
                *joined = cell.bytes(context, self.rows.object())?.into_owned();
                joined
            });
            let word = || (!reader.0.is_empty()).then(|| reader.sized().ok_or(Error::CORRUPT));
            return std::iter::from_fn(word).collect();
        }
        for number in 0..entry.pieces()? {
            let piece = context.element(&self.rows, &self.piece_row(entry.id, number))?;
            joined.extend_from_slice(&piece.ok_or(Error::CORRUPT)?);
        }
        Reader(if joined.is_empty() { &entry.head[1..] } else { joined })
            .list()
            .ok_or(Error::CORRUPT)
    }

    /// An entry's ID and fields as a reply, and their [`size`].
    pub fn show(&self, context: &mut Context, entry: &Entry) -> Result<(Reply, usize)> {
        let mut joined = Vec::new();
        let words = self.words(context, entry, &mut joined)?;
        context.spend(words.len() / 8)?;
        let bytes = size(&words);
        Ok((Reply::Array(vec![entry.id.reply(), Reply::bulks(words)]), bytes))
    }

    /// The first `count` entries of a range, as a reply.
    pub fn range(
        &self,
        context: &mut Context,
        range: (Id, Id),
        order: Order,
        count: u64,
    ) -> Result {
        let (mut walk, mut shown) = (self.walk(range.0, range.1, order, count), Vec::new());
        while (shown.len() as u64) < count
            && let Some(entry) = walk.next(context, self)?
        {
            shown.push(self.show(context, &entry)?.0);
        }
        Ok(Reply::Array(shown))
    }

    /// Adds an entry whose ID is greater than `last`.
    pub fn append(&mut self, context: &mut Context, id: Id, words: &[&[u8]]) -> Result<()> {
        // Any entry must fit in the reply of a command that writes.
        let most = context.limits().command_bytes / 6 * 5;
        if size(words) > most {
            return Err(Error::too_long("stream entry", size(words), most));
        }
        if self.len() == 0 {
            self.first = id;
        }
        (self.added, self.last) = (self.added.saturating_add(1), id);
        self.rows.is_packed |= context.cluster_level().packs_rows();
        if self.rows.is_packed {
            return self.pack(context, self.tree.len(), id, words);
        }
        let mut head = vec![INLINE];
        put_list(&mut head, words);
        if head.len() > INLINE_BYTES {
            let pieces = head[1..].chunks(PIECE_BYTES);
            let count = pieces.len() as u32;
            for (number, piece) in (0..).zip(pieces) {
                context.put_element(&self.rows, &self.piece_row(id, number), piece)?;
            }
            head = [&[IN_PIECES][..], &count.to_be_bytes()].concat();
        }
        self.rows.unpacked_len += 1;
        context.put_element(&self.rows, &self.head_row(id), head)
    }

    /// Puts an entry into the tree, at this rank.
    fn pack(&mut self, context: &mut Context, rank: u64, id: Id, words: &[&[u8]]) -> Result<()> {
        let mut fields = Vec::with_capacity(size(words));
        words.iter().for_each(|word| put_sized(&mut fields, word));
        let mut record = Vec::with_capacity(SHAPE.width + 2 + fields.len().min(INLINE_BYTES));
        record.extend_from_slice(&id.bytes());
        self.rows.chunks.cell(context, &fields, INLINE_BYTES)?.put(&mut record);
        self.tree.insert(context, rank, &record)
    }

    /// Takes a [step](Collection::step) of the conversion.
    fn convert(&mut self, context: &mut Context) -> Result<()> {
        let Some(step) = self.rows.step(context) else { return Ok(()) };
        let mut newest = self.walk(self.first, Id::MAX, Descending, 8);
        while step.goes_on(context)
            && let Some(entry) = newest.next_row(context)?
        {
            let mut joined = Vec::new();
            let words = self.words(context, &entry, &mut joined)?;
            self.pack(context, 0, entry.id, &words)?;
            self.delete(context, &entry)?;
        }
        Ok(())
    }

    /// Deletes an entry. The caller keeps `first` up to date.
    pub fn delete(&mut self, context: &mut Context, entry: &Entry) -> Result<()> {
        if entry.is_packed {
            let rank = self.tree.below(context, &entry.id.bytes())?;
            return self.tree.remove(context, rank..rank + 1);
        }
        for number in 0..entry.pieces()? {
            context.delete_element(&self.rows, &self.piece_row(entry.id, number))?;
        }
        self.rows.unpacked_len -= 1;
        context.delete_element(&self.rows, &self.head_row(entry.id))
    }

    /// Copies the rows of these entries, newest first, to the next generation, and leaves those of
    /// all others to sweeps.
    pub fn keep_only(&mut self, context: &mut Context, kept: &[Entry]) -> Result<()> {
        let old = self.prefix();
        self.generation = self.generation.wrapping_add(1);
        for entry in kept {
            context.put_element(&self.rows, &self.head_row(entry.id), entry.head.clone())?;
            for number in 0..entry.pieces()? {
                let row = self.piece_row(entry.id, number);
                let piece = context.element(&self.rows, &[&old, &row[old.len()..]].concat())?;
                context.put_element(&self.rows, &row, piece.ok_or(Error::CORRUPT)?)?;
            }
        }
        (self.rows.unpacked_len, self.first) =
            (kept.len() as u64, kept.last().map_or(Id::ZERO, |it| it.id));
        context.drop_prefix(&self.rows, &old)
    }

    /// Whether an entry from `id` on may have been deleted by `XDEL`.
    pub fn has_gap_from(&self, id: Id) -> bool {
        self.max_deleted != Id::ZERO && self.max_deleted >= id
    }

    /// The number of entries that were added up to `id`, if the counters of a stream that is not
    /// empty tell it.
    pub fn added_until(&self, id: Id) -> Option<i64> {
        let (added, len) = (self.added as i64, self.len() as i64);
        if id == self.last {
            return Some(added);
        }
        let is_gapless = self.max_deleted == Id::ZERO || self.max_deleted < self.first;
        (is_gapless && id < self.last && id <= self.first)
            .then(|| added.wrapping_sub(len).wrapping_add((id == self.first).into()))
    }

    /// The ID of the last entry.
    pub fn top(&self, context: &mut Context) -> Result<Option<Id>> {
        Ok(self.end(context, Descending)?.map(|entry| entry.id))
    }

    /// Sets `first` after entries were deleted.
    pub fn find_first(&mut self, context: &mut Context) -> Result<()> {
        self.first = self.end(context, Ascending)?.map_or(Id::ZERO, |entry| entry.id);
        Ok(())
    }
}

/// The most entries that one command hands out, where the client can ask for the rest.
pub(super) const PAGE_ENTRIES: u64 = 10_000;
const PAGE_BYTES: usize = 3 << 20;

/// What is left of the bounds of such a command. It stops early instead of failing, so that no
/// backlog is too long to be consumed.
#[derive(Default)]
pub(super) struct Page {
    entries: u64,
    bytes: usize,
    /// The bytes of the entries that were read and did not fit.
    refused: usize,
}

impl Page {
    /// Takes an entry of this size, if it fits. The first one always does.
    pub fn admit(&mut self, bytes: usize) -> bool {
        let fits =
            self.entries == 0 || (self.entries < PAGE_ENTRIES && self.bytes + bytes <= PAGE_BYTES);
        if fits {
            (self.entries, self.bytes) = (self.entries + 1, self.bytes + bytes);
        } else {
            self.refused += bytes;
        }
        fits
    }

    /// Says whether to stop looking for entries that fit.
    pub fn is_closed(&self) -> bool {
        self.entries == PAGE_ENTRIES || self.refused > 4 * PAGE_BYTES
    }
}
