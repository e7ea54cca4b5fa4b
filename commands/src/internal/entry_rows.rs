//! Decodes what an entry has written, as far as it concerns moves between chains.

use crate::layout::{MainRow, NOTE, OWNERSHIP_ROW, PROGRESS_ROW, Value, main_key};
use crate::move_state::{Ownership, Progress};
use crate::moves::notes::{Item, Note};
use crate::rows::Table;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// Identifies a key by its database and its short name.
pub type KeyId = Vec<u8>;

/// A key that exists.
#[derive(Clone, Debug)]
pub struct Present {
    /// The key's database.
    pub db: u8,
    /// Its full name.
    pub name: Vec<u8>,
    /// A hash of its main row, without the object number, which differs from chain to chain.
    pub digest: u64,
}

/// The writes of one entry.
#[derive(Clone, Debug, Default)]
pub struct EntryRows {
    /// The keys whose main rows were written, or deleted.
    pub keys: BTreeMap<KeyId, Option<Present>>,
    /// The keys that new notes name, each with the number of the first such note.
    pub notes: BTreeMap<KeyId, u64>,
    /// The chain's new keys and role.
    pub ownership: Option<Ownership>,
    /// Its new progress in a move.
    pub progress: Option<Progress>,
}

impl EntryRows {
    /// Adds the write of a row. Rows come in the order of their keys. Returns `None` if the row
    /// cannot be decoded.
    pub fn add(&mut self, table: Table, row: &[u8], value: Option<&[u8]>) -> Option<()> {
        match (table, row, value) {
            // A key that changes its table is deleted from one, and written to the other.
            (Table::Strings, _, None) => {
                _ = self.keys.entry(main_key(0, row).to_vec()).or_default()
            }
            (Table::Keys, _, None) => _ = self.keys.entry(row.to_vec()).or_default(),
            (Table::Strings, _, Some(value)) => self.add_key(0, row, Value::string(value, None)),
            (Table::Keys, _, Some(value)) => {
                let main = MainRow::decode(value).ok()?;
                self.add_key(*row.first()?, main.key(row), main.value());
            }
            (_, OWNERSHIP_ROW, Some(value)) => self.ownership = Some(Ownership::decode(value)?),
            (_, PROGRESS_ROW, Some(value)) => {
                self.progress = Some(crate::codec::from_bincode(value)?);
            }
            (_, [NOTE, number @ ..], Some(value)) => {
                let number = u64::from_be_bytes(number.try_into().ok()?);
                for item in Note(value.into()).items().ok()? {
                    if let Item::Key { db, key, .. } = item {
                        self.notes.entry(main_key(db, key).to_vec()).or_insert(number);
                    }
                }
            }
            _ => {}
        }
        Some(())
    }

    fn add_key(&mut self, db: u8, name: &[u8], mut value: Value) {
        let object = value.object().map_or(0, |object| object.len());
        value.body = value.body[object..].into();
        let present = Present { db, name: name.to_vec(), digest: xxh3_64(&value.encode(&[])) };
        self.keys.insert(main_key(db, name).to_vec(), Some(present));
    }
}
