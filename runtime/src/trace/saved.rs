//! Converts actors' storage to and from trace records.

use super::digest_of;
use crate::codec;
use crate::store::{LmdbStore, Position};
use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::hash::Hash;

/// Storage that can be traced: an [`LmdbStore`], or a serde value as kept by a
/// [`WholeDisk`](crate::whole::WholeDisk).
pub trait Saved: Sized {
    /// Returns a fingerprint that is equal for equal saves: a store's position, or a value's
    /// digest.
    fn position(&self) -> Position;

    /// Returns the contents as encoded keys and rows. A serde value is one row.
    fn dump(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)>;

    /// Rebuilds the storage from a dump. Returns `None` if that does not decode.
    fn of_dump(position: Position, dump: Vec<(Vec<u8>, Vec<u8>)>) -> Option<Self>;
}

impl<K: OrderedKey, V: Serialize + DeserializeOwned> Saved for LmdbStore<K, V> {
    fn position(&self) -> Position {
        LmdbStore::position(self)
    }

    fn dump(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        LmdbStore::dump(self)
    }

    fn of_dump(position: Position, dump: Vec<(Vec<u8>, Vec<u8>)>) -> Option<Self> {
        Some(LmdbStore::replay_from(position, dump))
    }
}

impl<T: Hash + Serialize + DeserializeOwned> Saved for T {
    fn position(&self) -> Position {
        Position { stamp: 0, digest: digest_of(self) }
    }

    fn dump(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        // Encoding cannot fail here, since the value was already saved once.
        codec::encode(self).ok().map(|row| (Vec::new(), row)).into_iter()
    }

    fn of_dump(_: Position, dump: Vec<(Vec<u8>, Vec<u8>)>) -> Option<Self> {
        let (_, row) = dump.first()?;
        codec::decode(row).ok()
    }
}
