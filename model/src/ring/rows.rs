//! The keys and rows that a ring's actors store, and the byte encoding of the keys.

use super::{Floors, Register, View};
use crate::coordinator;
use crate::kv;
use crate::membership;
use crate::store::OrderedKey;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum key length in a ring, in bytes. The stored key needs 8 more bytes for the key's
/// hash.
pub const MAX_KEY_BYTES: usize = kv::MAX_KEY_BYTES - 8;

/// A key in a ring actor's store. Each variant is one table.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Key {
    /// The newest view that the actor has installed; holds a [`Row::View`].
    View,
    /// The ballot and the version assumed for missing registers; holds a [`Row::Floors`].
    Floors,
    /// The number of starts of the gateway; holds a [`Row::Incarnation`]. At a replica that keeps
    /// promises in memory it holds a [`Row::Floors`], with the ceiling of those promises.
    Started,
    /// The operator's last order to join or leave the ring, if any; holds a [`Row::Wanted`].
    Wanted,
    /// A key of a coordinator's store; holds a [`Row::Views`].
    Views(coordinator::Key),
    /// The progress of fetching the token range that ends at this position; holds a
    /// [`Row::Transfer`].
    Transfer(u64),
    /// A tombstone, by position and key; holds a [`Row::Tombstone`].
    Tombstone(u64, kv::Key),
    /// A register, by position and key, so that a token range is contiguous; holds a
    /// [`Row::Register`].
    Register(u64, kv::Key),
    /// A key of the failure detector's store; holds a [`Row::Members`].
    Members(membership::Key),
}

/// The rows of a ring actor's store.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Row {
    /// The installed view, at [`Key::View`].
    View(View),
    /// The ballot and the version assumed for missing registers, at [`Key::Floors`].
    Floors(Floors),
    /// The number of times that the gateway has started, at [`Key::Started`].
    Incarnation(u32),
    /// Whether the node should be a member, at [`Key::Wanted`].
    Wanted(bool),
    /// A coordinator's row, at [`Key::Views`].
    Views(coordinator::Row<View>),
    /// The progress of a fetch, at [`Key::Transfer`].
    Transfer(Transfer),
    /// An index entry for a register that is a tombstone, at [`Key::Tombstone`].
    Tombstone,
    /// A key's register, at [`Key::Register`].
    Register(Register),
    /// A failure detector's row, at [`Key::Members`].
    Members(membership::Row),
}

/// A new replica's progress in fetching one token range.
#[derive(Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Transfer {
    /// The first position of the token range.
    pub from: u64,
    /// Whether the range's stale registers have been deleted. Invariant: no page is requested or
    /// accepted before that.
    pub begun: bool,
    /// The source replicas that have sent the whole range. Invariant: they are not yet enough to
    /// complete the transfer.
    pub done: BTreeSet<Id>,
    /// The last position and key received from each source replica that has more to send.
    pub partly: BTreeMap<Id, (u64, kv::Key)>,
}

impl OrderedKey for Key {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.write_bytes(&mut bytes);
        bytes
    }

    /// Writes the table number and then the fields, with numbers in big-endian order.
    fn write_bytes(&self, bytes: &mut Vec<u8>) {
        let (table, number, key): (&[u8], _, &[u8]) = match self {
            Key::View => (&[0], None, &[]),
            Key::Floors => (&[1], None, &[]),
            Key::Started => (&[2], None, &[]),
            Key::Wanted => (&[3], None, &[]),
            Key::Views(coordinator::Key::Decided) => (&[4, 0], None, &[]),
            Key::Views(coordinator::Key::Vote) => (&[4, 1], None, &[]),
            Key::Transfer(upto) => (&[5], Some(*upto), &[]),
            Key::Tombstone(at, key) => (&[6], Some(*at), key),
            Key::Register(at, key) => (&[7], Some(*at), key),
            Key::Members(membership::Key::Own) => (&[8, 0], None, &[]),
            Key::Members(membership::Key::Member(id)) => {
                (&[8, 1], Some(usize::from(*id) as u64), &[])
            }
        };
        bytes.extend_from_slice(table);
        if let Some(number) = number {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes.extend_from_slice(key);
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (table, rest) = bytes.split_first()?;
        Some(match (table, rest) {
            (0, []) => Key::View,
            (1, []) => Key::Floors,
            (2, []) => Key::Started,
            (3, []) => Key::Wanted,
            (4, [0]) => Key::Views(coordinator::Key::Decided),
            (4, [1]) => Key::Views(coordinator::Key::Vote),
            (5, rest) => Key::Transfer(u64::from_be_bytes(rest.try_into().ok()?)),
            (6 | 7, rest) => {
                let (at, key) = rest.split_first_chunk()?;
                let (at, key) = (u64::from_be_bytes(*at), kv::Key::from(key));
                if *table == 6 { Key::Tombstone(at, key) } else { Key::Register(at, key) }
            }
            (8, [0]) => Key::Members(membership::Key::Own),
            (8, [1, number @ ..]) => {
                let number = usize::try_from(u64::from_be_bytes(number.try_into().ok()?));
                Key::Members(membership::Key::Member(number.ok()?.into()))
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_keys_sort_as_the_keys_do() {
        let mut keys = vec![
            Key::View,
            Key::Floors,
            Key::Started,
            Key::Wanted,
            Key::Views(coordinator::Key::Decided),
            Key::Views(coordinator::Key::Vote),
            Key::Transfer(1),
            Key::Transfer(256),
            Key::Tombstone(0, "".into()),
            Key::Tombstone(2, "a".into()),
            Key::Register(1, "b".into()),
            Key::Register(1, "ba".into()),
            Key::Register(u64::MAX, "a".into()),
            Key::Members(membership::Key::Own),
            Key::Members(membership::Key::Member(Id::from(1))),
            Key::Members(membership::Key::Member(Id::from(256))),
        ];
        for key in &keys {
            assert_eq!(Key::from_bytes(&key.to_bytes()).as_ref(), Some(key));
        }
        let sorted = keys.clone();
        keys.reverse();
        keys.sort_by_key(Key::to_bytes);
        assert_eq!(keys, sorted);
        for foreign in
            [&[][..], &[0, 0], &[3, 1], &[4, 2], &[9], &[7, 1, 2, 3], &[8, 2], &[8, 1, 7]]
        {
            assert_eq!(Key::from_bytes(foreign), None);
        }
        let longest = kv::Key::from(vec![0; MAX_KEY_BYTES]);
        assert_eq!(Key::Register(0, longest).to_bytes().len(), 511);
    }
}
