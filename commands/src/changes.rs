//! What a log entry means for clients that cache keys (`CLIENT TRACKING`).
//!
//! The written rows show which keys have changed. The rest is known only where the entry is
//! executed, and travels among its messages as *notes*: which keys a script has read, which keys
//! only one client has written, and whether a database was flushed.

use crate::codec::{Reader, put_bytes, put_optional};
use crate::layout::{MainRow, NAME_PREFIX, is_long};
use crate::rows::{Bytes, Table};
use std::collections::{BTreeMap, BTreeSet};

/// The first byte of the message with the notes. [`message`](crate::message) has the other kinds.
const NOTES: u8 = b'T';

/// The most bytes of an entry's notes on reads, and of those on writes.
const NOTE_BYTES: usize = 256 << 10;

/// The bytes of an encoded [`Change`] besides its key.
const OVERHEAD: usize = 22;

/// Asks for notes on one item of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    /// Identifies the client in the cluster. It is not 0.
    pub tracker: u64,
    /// The number of the client's reply, if the reads of scripts are to be noted.
    pub reply: Option<u64>,
    /// Whether the client wants no invalidations for its own writes.
    pub no_loop: bool,
}

/// One effect of an entry. As in Redis, the database of a key plays no part.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum Change {
    /// A script has read a key, or more keys than can be noted.
    Read { tracker: u64, reply: u64, key: Option<Bytes> },
    /// A key has changed. `writer` is the one tracker that need not be told, or 0.
    Key { key: Bytes, writer: u64 },
    /// A long key with this start was deleted. Its row does not tell the rest.
    Start(Bytes),
    /// Any key may have changed.
    All,
}

impl Change {
    /// Lists the changes of an entry, with the reads first.
    pub fn of_entry<'a>(
        writes: &mut dyn Iterator<Item = (Table, &'a [u8], Option<&'a [u8]>)>,
        last_message: Option<&[u8]>,
    ) -> Vec<Change> {
        let notes = last_message.and_then(|message| message.strip_prefix(&[NOTES]));
        let (mut changes, mut writers) = (Vec::new(), BTreeMap::new());
        for note in Change::decode(notes.unwrap_or_default()) {
            match note {
                Change::All => return vec![Change::All],
                Change::Key { key, writer } => _ = writers.insert(key, writer),
                read => changes.push(read),
            }
        }
        let changed =
            |key: &[u8]| Change::Key { key: key.into(), writer: *writers.get(key).unwrap_or(&0) };
        changes.extend(writes.filter_map(|(table, row, value)| match (table, row) {
            (Table::Strings, key) => Some(changed(key)),
            (Table::Keys, [_, key @ ..]) if !is_long(key) => Some(changed(key)),
            (Table::Keys, [_, short @ ..]) => Some(match value.map(MainRow::decode) {
                Some(Ok(main)) => changed(main.key(row)),
                _ => Change::Start(short[..NAME_PREFIX].into()),
            }),
            _ => None,
        }));
        changes.sort();
        changes.dedup();
        changes
    }

    /// Appends the change to an encoded list.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Change::Read { tracker, reply, key } => {
                out.push(0);
                out.extend([tracker, reply].iter().flat_map(|number| number.to_be_bytes()));
                put_optional(out, key.as_deref());
            }
            Change::Key { key, writer } => {
                out.push(1);
                put_bytes(out, key);
                out.extend(writer.to_be_bytes());
            }
            Change::Start(start) => {
                out.push(2);
                put_bytes(out, start);
            }
            Change::All => out.push(3),
        }
    }

    /// Decodes a list. One that is damaged may stand for any change.
    pub fn decode(list: &[u8]) -> Vec<Change> {
        let next = |it: &mut Reader| {
            Some(match it.u8()? {
                0 => {
                    let (tracker, reply) = (it.u64()?, it.u64()?);
                    Change::Read { tracker, reply, key: it.optional()?.map(Bytes::from) }
                }
                1 => Change::Key { key: it.bytes()?.into(), writer: it.u64()? },
                2 => Change::Start(it.bytes()?.into()),
                3 => Change::All,
                _ => return None,
            })
        };
        let mut reader = Reader(list);
        let all = std::iter::from_fn(|| (!reader.0.is_empty()).then(|| next(&mut reader)));
        all.collect::<Option<_>>().unwrap_or_else(|| vec![Change::All])
    }
}

/// Collects the notes of an entry. Those of an undone command stay, and at worst cause a needless
/// invalidation.
#[derive(Default)]
pub(crate) struct Notes {
    /// The tag of the running item.
    pub tag: Option<Tag>,
    /// Whether an item of the batch has [`Tag::no_loop`].
    pub has_no_loop: bool,
    pub has_flushed: bool,
    reads: BTreeSet<Change>,
    read_bytes: usize,
    /// The only writer of each written key, or 0.
    writers: BTreeMap<Bytes, u64>,
    written_bytes: usize,
}

impl Notes {
    /// Notes that the running script reads a key.
    pub fn read(&mut self, key: &[u8]) {
        let Some(Tag { tracker, reply: Some(reply), .. }) = self.tag else { return };
        let bytes = self.read_bytes + key.len() + OVERHEAD;
        let key = (bytes <= NOTE_BYTES).then(|| key.into());
        if self.reads.insert(Change::Read { tracker, reply, key }) {
            self.read_bytes = bytes;
        }
    }

    /// Notes a change of a key, which the running item has asked for if `is_own`.
    #[inline]
    pub fn write(&mut self, key: &[u8], is_own: bool) {
        if !self.has_no_loop {
            return;
        }
        let writer = self.tag.filter(|tag| tag.no_loop && is_own).map_or(0, |tag| tag.tracker);
        match self.writers.get_mut(key) {
            Some(known) if *known != writer => *known = 0,
            None if self.written_bytes < NOTE_BYTES => {
                self.written_bytes += key.len() + OVERHEAD;
                self.writers.insert(key.into(), writer);
            }
            _ => {}
        }
    }

    /// Encodes the notes, if there are any, as the entry's last message.
    pub fn into_message(self) -> Option<Vec<u8>> {
        let own = self.writers.into_iter().filter(|(_, writer)| *writer != 0);
        let own = own.map(|(key, writer)| Change::Key { key, writer });
        let mut message = None;
        for note in self.reads.into_iter().chain(own).chain(self.has_flushed.then_some(Change::All))
        {
            note.encode(message.get_or_insert_with(|| vec![NOTES]));
        }
        message
    }
}
