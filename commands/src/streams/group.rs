//! Consumer groups as rows. The parent module has the layout.

use super::id::Id;
use super::stream::Stream;
use crate::codec::Reader;
use crate::collection::Walk;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::short_name;
use crate::rows::Order::{self, Ascending};
use std::collections::{BTreeMap, btree_map};
use std::ops::Bound::Included;

const GROUP: u8 = b'g';
const COUNTERS: u8 = b'n';
const OF_GROUP: u8 = b'r';

// These follow `OF_GROUP` and the group's number.
const CONSUMER: u8 = b'c';
const NAME: u8 = b'n';
const PENDING: u8 = b'p';
const OWNED: u8 = b'q';

/// The key of a row under a name. Hashing a long name is work.
fn named(context: &mut Context, prefix: &[u8], name: &[u8]) -> Result<Vec<u8>> {
    context.spend(name.len() / 128)?;
    Ok([prefix, &short_name(name)].concat())
}

pub(super) struct Consumer {
    pub name: Vec<u8>,
    /// When it last tried to read or claim.
    pub seen: i64,
    /// When it last got an entry, or -1.
    pub active: i64,
    pub pending: u64,
}

impl Consumer {
    fn decode(value: &[u8]) -> Option<Consumer> {
        let mut reader = Reader(value);
        let (seen, active, pending) = (reader.i64()?, reader.i64()?, reader.u64()?);
        Some(Consumer { name: reader.0.to_vec(), seen, active, pending })
    }

    fn encode(&self) -> Vec<u8> {
        let times = [self.seen, self.active].map(i64::to_be_bytes);
        [times.as_flattened(), &self.pending.to_be_bytes(), &self.name].concat()
    }
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy)]
pub(super) struct Pending {
    pub id: Id,
    /// The number of its consumer.
    pub owner: u64,
    /// When it was last delivered.
    pub time: i64,
    pub deliveries: u64,
}

impl Pending {
    fn decode(id: Id, value: &[u8]) -> Result<Pending> {
        let decode = |mut it: Reader| {
            Some(Pending { id, owner: it.u64()?, time: it.i64()?, deliveries: it.u64()? })
        };
        decode(Reader(value)).ok_or(Error::CORRUPT)
    }

    pub fn idle(&self, now: i64) -> i64 {
        (now - self.time).max(0)
    }
}

/// A copy of a group's row. Changes of it and of its consumers take effect with [`Group::save`].
pub(super) struct Group<'a> {
    pub stream: &'a Stream,
    pub name: Vec<u8>,
    number: u64,
    /// The ID of the last entry that was delivered.
    pub last: Id,
    /// How many of the stream's entries were added up to `last`, if that is known.
    pub read: Option<i64>,
    pub pending: u64,
    pub consumers: u64,
    last_consumer: u64,
    /// The consumers that have been read, by their numbers.
    loaded: BTreeMap<u64, Consumer>,
}

impl Stream {
    /// The number of groups, and the last number that was given to one.
    pub fn group_counters(&self, context: &mut Context) -> Result<[u64; 2]> {
        let Some(value) = context.element(&self.rows, &[COUNTERS])? else { return Ok([0, 0]) };
        let mut reader = Reader(&value);
        reader.u64().zip(reader.u64()).map(Into::into).ok_or(Error::CORRUPT)
    }

    fn put_group_counters(&self, context: &mut Context, counters: [u64; 2]) -> Result<()> {
        context.put_element(&self.rows, &[COUNTERS], counters.map(u64::to_be_bytes).concat())
    }

    pub fn group(&self, context: &mut Context, name: &[u8]) -> Result<Option<Group<'_>>> {
        let row = named(context, &[GROUP], name)?;
        context.element(&self.rows, &row)?.map(|value| Group::decode(self, &value)).transpose()
    }

    /// All groups, in the order of their names.
    pub fn groups(&self, context: &mut Context) -> Result<Vec<Group<'_>>> {
        let rows = self.rows.walk_prefix(&[GROUP], Ascending).take(context, usize::MAX)?;
        let groups = rows.iter().map(|row| Group::decode(self, &row.value));
        let mut groups = groups.collect::<Result<Vec<_>>>()?;
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(groups)
    }

    /// A group under a name that no other has. The caller saves it.
    pub fn new_group(&self, context: &mut Context, name: &[u8]) -> Result<Group<'_>> {
        let [groups, number] = self.group_counters(context)?.map(|counter| counter + 1);
        self.put_group_counters(context, [groups, number])?;
        let (name, last, loaded) = (name.to_vec(), Id::ZERO, BTreeMap::new());
        let [pending, consumers, last_consumer] = [0; 3];
        Ok(Group {
            stream: self,
            name,
            number,
            last,
            read: None,
            pending,
            consumers,
            last_consumer,
            loaded,
        })
    }
}

impl<'a> Group<'a> {
    fn decode(stream: &'a Stream, value: &[u8]) -> Result<Self> {
        let decode = |mut reader: Reader| {
            Some(Group {
                stream,
                number: reader.u64()?,
                pending: reader.u64()?,
                consumers: reader.u64()?,
                last_consumer: reader.u64()?,
                read: Some(reader.i64()?).filter(|read| *read != -1),
                last: Id::read(&mut reader)?,
                name: reader.0.to_vec(),
                loaded: BTreeMap::new(),
            })
        };
        decode(Reader(value)).ok_or(Error::CORRUPT)
    }

    /// Writes the group and the consumers that were read. As in Redis, this wakes no blocked reader
    /// and aborts no `WATCH`: the stream's main row stays as it is.
    pub fn save(&self, context: &mut Context) -> Result<()> {
        context.note_write(context.db, &self.stream.rows.key, [None; 2])?;
        for (number, consumer) in &self.loaded {
            let row = self.row(CONSUMER, &number.to_be_bytes());
            context.put_element(&self.stream.rows, &row, consumer.encode())?;
        }
        let numbers = [self.number, self.pending, self.consumers, self.last_consumer];
        let (numbers, read) =
            (numbers.map(u64::to_be_bytes), self.read.unwrap_or(-1).to_be_bytes());
        let value = [numbers.as_flattened(), &read, &self.last.bytes(), &self.name].concat();
        let row = named(context, &[GROUP], &self.name)?;
        context.put_element(&self.stream.rows, &row, value)
    }

    /// Deletes the group, and leaves its consumers and pending entries to sweeps.
    pub fn destroy(self, context: &mut Context) -> Result<()> {
        let [groups, last] = self.stream.group_counters(context)?;
        self.stream.put_group_counters(context, [groups - 1, last])?;
        let row = named(context, &[GROUP], &self.name)?;
        context.delete_element(&self.stream.rows, &row)?;
        context.drop_prefix(&self.stream.rows, &self.prefix())
    }

    fn prefix(&self) -> Vec<u8> {
        [&[OF_GROUP][..], &self.number.to_be_bytes()].concat()
    }

    fn row(&self, kind: u8, rest: &[u8]) -> Vec<u8> {
        [&self.prefix()[..], &[kind], rest].concat()
    }

    fn owned_row(&self, owner: u64, id: Id) -> Vec<u8> {
        self.row(OWNED, &[&owner.to_be_bytes()[..], &id.bytes()].concat())
    }

    /// The number of the consumer with this name.
    pub fn find_consumer(&self, context: &mut Context, name: &[u8]) -> Result<Option<u64>> {
        let row = named(context, &self.row(NAME, &[]), name)?;
        let value = context.element(&self.stream.rows, &row)?;
        value.map(|value| Reader(&value).u64().ok_or(Error::CORRUPT)).transpose()
    }

    pub fn consumer(&mut self, context: &mut Context, number: u64) -> Result<&mut Consumer> {
        let row = self.row(CONSUMER, &number.to_be_bytes());
        match self.loaded.entry(number) {
            btree_map::Entry::Occupied(known) => Ok(known.into_mut()),
            btree_map::Entry::Vacant(unknown) => {
                let value = context.element(&self.stream.rows, &row)?;
                let consumer = value.and_then(|value| Consumer::decode(&value));
                Ok(unknown.insert(consumer.ok_or(Error::CORRUPT)?))
            }
        }
    }

    /// All consumers with their numbers, in the order of their names.
    pub fn all_consumers(&self, context: &mut Context) -> Result<Vec<(u64, Consumer)>> {
        let walk = self.stream.rows.walk_prefix(&self.row(CONSUMER, &[]), Ascending);
        let consumers = walk.take(context, usize::MAX)?.into_iter().map(|row| {
            Some((u64::from_be_bytes(*row.suffix().last_chunk()?), Consumer::decode(&row.value)?))
        });
        let mut consumers = consumers.collect::<Option<Vec<_>>>().ok_or(Error::CORRUPT)?;
        consumers.sort_by(|a, b| a.1.name.cmp(&b.1.name));
        Ok(consumers)
    }

    /// Calls `visit` with each consumer's name, for as long as it returns `true`. It keeps only a
    /// page of them in memory.
    pub fn each_consumer(
        &self,
        context: &mut Context,
        mut visit: impl FnMut(&[u8]) -> bool,
    ) -> Result<()> {
        let mut names = self.stream.rows.walk_prefix(&self.row(NAME, &[]), Ascending);
        while let Some(name) = names.next(context)? {
            let row = context.element(&self.stream.rows, &self.row(CONSUMER, &name.value))?;
            if !visit(&row.and_then(|row| Consumer::decode(&row)).ok_or(Error::CORRUPT)?.name) {
                break;
            }
        }
        Ok(())
    }

    /// Notes that a consumer has asked for entries, creates it if need be, and returns its number.
    pub fn see(&mut self, context: &mut Context, name: &[u8]) -> Result<u64> {
        let seen = super::now(context)?;
        if let Some(number) = self.find_consumer(context, name)? {
            self.consumer(context, number)?.seen = seen;
            return Ok(number);
        }
        (self.consumers, self.last_consumer) = (self.consumers + 1, self.last_consumer + 1);
        let (number, row) = (self.last_consumer, named(context, &self.row(NAME, &[]), name)?);
        context.put_element(&self.stream.rows, &row, number.to_be_bytes())?;
        self.loaded.insert(number, Consumer { name: name.to_vec(), seen, active: -1, pending: 0 });
        self.stream.notify(context, "xgroup-createconsumer")?;
        Ok(number)
    }

    /// Deletes a consumer with its pending entries, and returns their number.
    pub fn delete_consumer(&mut self, context: &mut Context, number: u64) -> Result<u64> {
        let (rows, before) = (&self.stream.rows, self.pending);
        let mut owned = self.walk(Some(number), (Id::ZERO, Id::MAX), Ascending, u64::MAX);
        while let Some(pending) = owned.next(context, self)? {
            self.release(context, &pending)?;
        }
        let name = self.consumer(context, number)?.name.clone();
        let row = named(context, &self.row(NAME, &[]), &name)?;
        context.delete_element(rows, &row)?;
        context.delete_element(rows, &self.row(CONSUMER, &number.to_be_bytes()))?;
        self.loaded.remove(&number);
        self.consumers -= 1;
        Ok(before - self.pending)
    }

    pub fn find_pending(&self, context: &mut Context, id: Id) -> Result<Option<Pending>> {
        let value = context.element(&self.stream.rows, &self.row(PENDING, &id.bytes()))?;
        value.map(|value| Pending::decode(id, &value)).transpose()
    }

    /// Makes an entry pending. `old` is what it has been so far.
    pub fn assign(
        &mut self,
        context: &mut Context,
        old: Option<Pending>,
        new: Pending,
    ) -> Result<()> {
        let rows = &self.stream.rows;
        if old.is_none_or(|old| old.owner != new.owner) {
            if let Some(old) = old {
                self.release(context, &old)?;
            }
            self.pending += 1;
            self.consumer(context, new.owner)?.pending += 1;
            context.put_element(rows, &self.owned_row(new.owner, new.id), [])?;
        }
        let value = [new.owner.to_be_bytes(), new.time.to_be_bytes(), new.deliveries.to_be_bytes()];
        context.put_element(rows, &self.row(PENDING, &new.id.bytes()), value.concat())
    }

    /// Ends an entry's being pending.
    pub fn release(&mut self, context: &mut Context, pending: &Pending) -> Result<()> {
        self.pending -= 1;
        self.consumer(context, pending.owner)?.pending -= 1;
        context.delete_element(&self.stream.rows, &self.owned_row(pending.owner, pending.id))?;
        context.delete_element(&self.stream.rows, &self.row(PENDING, &pending.id.bytes()))
    }

    /// The pending entries in a range, of one consumer or of all.
    pub fn walk(
        &self,
        owner: Option<u64>,
        range: (Id, Id),
        order: Order,
        expected: u64,
    ) -> PendingWalk {
        let row = |id: Id| match owner {
            Some(owner) => self.owned_row(owner, id),
            None => self.row(PENDING, &id.bytes()),
        };
        let rows = self.stream.rows.walk(Included(&row(range.0)), Included(&row(range.1)), order);
        PendingWalk(rows.expecting(expected.try_into().unwrap_or(usize::MAX)))
    }

    /// Moves the group past an entry that it delivers.
    pub fn advance(&mut self, id: Id) {
        let stream = self.stream;
        let is_next = self.last >= stream.first && !stream.has_gap_from(self.last);
        let counted = self.read.filter(|_| is_next).map(|read| read.wrapping_add(1));
        (self.last, self.read) = (id, counted.or_else(|| stream.added_until(id)));
    }

    /// The number of entries that have yet to be delivered, if the counters alone tell it.
    pub fn lag(&self) -> Option<i64> {
        let stream = self.stream;
        if stream.len() == 0 || self.last.max(stream.max_deleted) < stream.first {
            return Some(stream.len() as i64);
        }
        let read = self.read.filter(|_| !stream.has_gap_from(self.last));
        Some((stream.added as i64).wrapping_sub(read.or_else(|| stream.added_until(self.last))?))
    }
}

pub(super) struct PendingWalk(Walk);

impl PendingWalk {
    pub fn next(&mut self, context: &mut Context, group: &Group) -> Result<Option<Pending>> {
        let Some(row) = self.0.next(context)? else { return Ok(None) };
        let id = Id::ending(row.suffix())?;
        if row.value.is_empty() {
            return group.find_pending(context, id)?.ok_or(Error::CORRUPT).map(Some);
        }
        Pending::decode(id, &row.value).map(Some)
    }
}
