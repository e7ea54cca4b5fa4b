//! The keys and rows that a chain's actors store, and the byte encoding of the keys.

use super::{Entry, Term, Transfer, View};
use crate::coordinator;
use crate::kv::{self, OpId, Outcome, Table, Value};
use crate::store::{OrderedKey, Versioned};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::cmp::Ordering;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

/// A key in a chain actor's store. Each variant is one table.
///
/// Keys sort in the order of the variants, except that the data and tombstones of the state
/// machine's [tables](kv::Table) come last.
#[derive(Clone, Eq, Hash, PartialEq, Serialize, Deserialize)]
#[serde(from = "WireKey", into = "WireKey")]
pub enum Key {
    /// The newest view that the replica or gateway has installed; holds a [`Row::View`].
    View,
    /// The commit index; holds a [`Row::Committed`].
    Committed,
    /// The boot counter of the gateway or replica; holds a [`Row::Incarnation`].
    Started,
    /// The deduplication record of one request slot of a gateway; holds a [`Row::Lane`].
    Lane(Id, u32),
    /// The log entry at an index, counted from 1; holds a [`Row::Entry`]. A committed entry may be
    /// *retained* for a learner or a returning member, and then keeps only its keys if its values
    /// are long.
    Log(u64),
    /// A client's key, or an internal key of the state machine; holds a [`Row::Data`].
    Data(kv::Key),
    /// A key of a coordinator's store; holds a [`Row::Views`].
    Views(coordinator::Key),
    /// This replica's role in a state transfer; holds a [`Row::Transfer`].
    Transfer,
    /// A client's key that was deleted before a learner's copy reached it; holds a
    /// [`Row::Tombstone`].
    Tombstone(kv::Key),
    /// The newest term that the replica has entered; holds a [`Row::Term`].
    Term,
}

/// A [`Key`] as it is serialized.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Key")]
enum WireKey {
    View,
    Committed,
    Started,
    Lane(Id, u32),
    Log(u64),
    Data(kv::Key),
    Views(coordinator::Key),
    Transfer,
    Tombstone(kv::Key),
    Term,
    MachineData(kv::RowKey),
    MachineTombstone(kv::RowKey),
}

/// The rows of a chain actor's store.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Row {
    /// The installed view, at [`Key::View`].
    View(View),
    /// The commit index and the key count, at [`Key::Committed`].
    Committed {
        /// Index of the last applied entry.
        index: u64,
        /// Number of client keys.
        keys: u64,
    },
    /// The actor's boot counter, stored at [`Key::Started`].
    Incarnation(u32),
    /// The last applied operation of a gateway's request slot, stored at [`Key::Lane`] to
    /// deduplicate retries.
    Lane {
        /// The gateway's incarnation in which the operation was invoked.
        incarnation: u32,
        /// The operation's sequence number in its request slot.
        seq: u64,
        /// The operation's outcome, with which a retry is answered.
        outcome: Outcome,
    },
    /// A log entry, at [`Key::Log`].
    Entry(Entry),
    /// A key's value, at [`Key::Data`].
    Data {
        /// Index of the entry that wrote the value.
        index: u64,
        /// The key's value.
        value: Value,
    },
    /// A coordinator's row, at [`Key::Views`].
    Views(coordinator::Row<View>),
    /// The progress of a state transfer, at [`Key::Transfer`].
    Transfer(Transfer),
    /// A deletion during a state transfer, at [`Key::Tombstone`].
    Tombstone {
        /// The tail's commit index when it found the key absent.
        index: u64,
    },
    /// A committed operation that is retained without its values, at [`Key::Log`].
    Touched {
        /// The operation's id, which identifies the deduplication row that it wrote.
        id: OpId,
        /// The client key that the operation worked on.
        key: kv::Key,
    },
    /// The newest term that the replica has entered, stored at [`Key::Term`].
    Term(Term),
}

impl Row {
    /// Returns the size of the keys and values inside the row, in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Row::Data { value, .. } => value.len(),
            Row::Entry(entry) => entry.bytes(),
            Row::Touched { key, .. } => key.len(),
            Row::Lane { outcome, .. } => outcome.reply_bytes(),
            _ => 0,
        }
    }

    /// Returns the keys that a log row's entry may write. Other rows have none.
    pub fn keys(&self) -> impl Iterator<Item = &kv::Key> {
        let entry = if let Row::Entry(entry) = self { Some(entry) } else { None };
        let touched = if let Row::Touched { key, .. } = self { Some(key) } else { None };
        entry.into_iter().flat_map(Entry::keys).chain(touched)
    }

    /// Returns the operation id and the key of a log row. A batch has the empty key here: see
    /// [`keys`](Self::keys).
    pub fn touched(&self) -> Option<(OpId, &kv::Key)> {
        match self {
            Row::Entry(entry) => Some((entry.id, &entry.key)),
            Row::Touched { id, key } => Some((*id, key)),
            _ => None,
        }
    }
}

impl Versioned for Row {
    const VARIANT: u32 = 5;

    fn versioned(&self) -> Option<(u64, &[u8])> {
        let Row::Data { index, value } = self else { return None };
        Some((*index, value))
    }
}

impl Key {
    /// Returns the half-open key range of each table that a learner copies: the deduplication
    /// table, plain keys, and the state machine's rows.
    pub(super) fn copied() -> [(Key, Key); 3] {
        let machine = || kv::Key::of(Table::Keys, Arc::default());
        [
            (Key::Lane(Id::from(0), 0), Key::Log(0)),
            (Key::Data("".into()), Key::Views(coordinator::Key::Decided)),
            (Key::Data(machine()), Key::Tombstone(machine())),
        ]
    }

    /// Returns the bounds of the two tables of tombstones.
    pub(super) fn tombstones() -> [(Bound<Key>, Bound<Key>); 2] {
        let first = |table| Included(Key::Tombstone(kv::Key::of(table, Arc::default())));
        [(first(Table::Plain), Excluded(Key::Term)), (first(Table::Keys), Unbounded)]
    }

    /// Returns the table number, which is the first byte of the encoded key.
    fn table(&self) -> u8 {
        match self {
            Key::View => 0,
            Key::Committed => 1,
            Key::Started => 2,
            Key::Lane(..) => 3,
            Key::Log(_) => 4,
            Key::Data(key) if key.is_plain() => 5,
            Key::Views(_) => 6,
            Key::Transfer => 7,
            Key::Tombstone(key) if key.is_plain() => 8,
            Key::Term => 9,
            Key::Data(_) => 10,
            Key::Tombstone(_) => 11,
        }
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.table().cmp(&other.table()).then_with(|| match (self, other) {
            (Key::Lane(id, lane), Key::Lane(other, its)) => (id, lane).cmp(&(other, its)),
            (Key::Log(index), Key::Log(other)) => index.cmp(other),
            (Key::Data(key), Key::Data(other)) | (Key::Tombstone(key), Key::Tombstone(other)) => {
                key.cmp(other)
            }
            (Key::Views(key), Key::Views(other)) => key.cmp(other),
            _ => Ordering::Equal,
        })
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl From<Key> for WireKey {
    fn from(key: Key) -> Self {
        match key {
            Key::View => WireKey::View,
            Key::Committed => WireKey::Committed,
            Key::Started => WireKey::Started,
            Key::Lane(id, lane) => WireKey::Lane(id, lane),
            Key::Log(index) => WireKey::Log(index),
            Key::Data(key) if key.is_plain() => WireKey::Data(key),
            Key::Views(key) => WireKey::Views(key),
            Key::Transfer => WireKey::Transfer,
            Key::Tombstone(key) if key.is_plain() => WireKey::Tombstone(key),
            Key::Term => WireKey::Term,
            Key::Data(key) => WireKey::MachineData(key.into()),
            Key::Tombstone(key) => WireKey::MachineTombstone(key.into()),
        }
    }
}

impl From<WireKey> for Key {
    fn from(key: WireKey) -> Self {
        match key {
            WireKey::View => Key::View,
            WireKey::Committed => Key::Committed,
            WireKey::Started => Key::Started,
            WireKey::Lane(id, lane) => Key::Lane(id, lane),
            WireKey::Log(index) => Key::Log(index),
            WireKey::Data(key) => Key::Data(key),
            WireKey::Views(key) => Key::Views(key),
            WireKey::Transfer => Key::Transfer,
            WireKey::Tombstone(key) => Key::Tombstone(key),
            WireKey::Term => Key::Term,
            WireKey::MachineData(key) => Key::Data(key.into()),
            WireKey::MachineTombstone(key) => Key::Tombstone(key.into()),
        }
    }
}

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.write_bytes(&mut bytes);
        bytes
    }

    /// Writes the table number and then the fields, with numbers in big-endian order.
    fn write_bytes(&self, bytes: &mut Vec<u8>) {
        let id_bytes = |id: &Id| (usize::from(*id) as u64).to_be_bytes();
        bytes.push(self.table());
        match self {
            Key::View | Key::Committed | Key::Started | Key::Transfer | Key::Term => {}
            Key::Lane(id, lane) => bytes.extend(id_bytes(id).into_iter().chain(lane.to_be_bytes())),
            Key::Log(index) => bytes.extend(index.to_be_bytes()),
            Key::Data(key) | Key::Tombstone(key) => {
                bytes.extend((!key.is_plain()).then_some(key.table() as u8));
                bytes.extend_from_slice(key);
            }
            Key::Views(coordinator::Key::Decided) => bytes.push(0),
            Key::Views(coordinator::Key::Vote) => bytes.push(1),
        }
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let id_of = |bytes: [u8; 8]| Id::from(u64::from_be_bytes(bytes) as usize);
        let (table, rest) = bytes.split_first()?;
        Some(match (table, rest) {
            (0, []) => Key::View,
            (1, []) => Key::Committed,
            (2, []) => Key::Started,
            (3, rest) => {
                let (id, lane) = rest.split_first_chunk()?;
                Key::Lane(id_of(*id), u32::from_be_bytes(lane.try_into().ok()?))
            }
            (4, rest) => Key::Log(u64::from_be_bytes(rest.try_into().ok()?)),
            (5, key) => Key::Data(key.into()),
            (6, [0]) => Key::Views(coordinator::Key::Decided),
            (6, [1]) => Key::Views(coordinator::Key::Vote),
            (7, []) => Key::Transfer,
            (8, key) => Key::Tombstone(key.into()),
            (9, []) => Key::Term,
            (10, [1, key @ ..]) => Key::Data(kv::Key::of(Table::Keys, key.into())),
            (10, [2, key @ ..]) => Key::Data(kv::Key::of(Table::Parts, key.into())),
            (11, [1, key @ ..]) => Key::Tombstone(kv::Key::of(Table::Keys, key.into())),
            (11, [2, key @ ..]) => Key::Tombstone(kv::Key::of(Table::Parts, key.into())),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_keys_sort_as_the_keys_do() {
        let id = |n: usize| Id::from(n);
        let row = |table, key: &str| kv::Key::of(table, key.as_bytes().into());
        let mut keys = vec![
            Key::View,
            Key::Committed,
            Key::Started,
            Key::Lane(id(1), 2),
            Key::Lane(id(1), 256),
            Key::Lane(id(2), 0),
            Key::Lane(id(256), 0),
            Key::Log(1),
            Key::Log(u64::MAX),
            Key::Data("".into()),
            Key::Data("a".into()),
            Key::Data("ab".into()),
            Key::Views(coordinator::Key::Decided),
            Key::Views(coordinator::Key::Vote),
            Key::Transfer,
            Key::Tombstone("a".into()),
            Key::Term,
            Key::Data(row(Table::Keys, "")),
            Key::Data(row(Table::Keys, "b")),
            Key::Data(row(Table::Parts, "a")),
            Key::Tombstone(row(Table::Keys, "b")),
            Key::Tombstone(row(Table::Parts, "a")),
        ];
        for key in &keys {
            assert_eq!(Key::from_bytes(&key.to_bytes()).as_ref(), Some(key));
        }
        let sorted = keys.clone();
        keys.reverse();
        keys.sort_by_key(Key::to_bytes);
        assert_eq!(keys, sorted);
        assert!(keys.is_sorted_by(|one, next| one < next));
        for foreign in [&[][..], &[0, 0], &[3, 1], &[9, 0], &[10], &[4, 1, 2, 3]] {
            assert_eq!(Key::from_bytes(foreign), None);
        }
    }
}
