//! How keys are stored as rows. **This is a stored format**: later releases must read it.
//!
//! Numbers are big-endian. A *short name* is the name itself if it has at most 384 bytes, and
//! otherwise its first 384 bytes and the BLAKE2s-256 hash of all of it.
//!
//! A string of database 0 without a deadline, whose key has at most 510 bytes, is a row of
//! [`Table::Strings`](crate::Table::Strings), unless it is packed. Every other key has a *main row*
//! in [`Table::Keys`](crate::Table::Keys), under the database (1 byte) and the key's short name:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the [`Kind`] |
//! | 1 | flags: 1 for a deadline, 2 for a name, 4 if it is *packed*, 8 for a field's deadline |
//! | 8 | the deadline in ms since 1970, if there is one |
//! | 8 | the earliest deadline of a field of the hash, if there is one |
//! | 4 + n | the length of the name and the name, if it is longer than 384 bytes |
//! | rest | a string's value; or an object number (12), a length (8) and the type's own bytes |
//!
//! Format 6 adds the flags 4 and 8, and the rows `f`, `h`, `p` and `s`. They are written from
//! feature level 2 on. The rest of a packed key is that of a [long string](crate::long_string) or a
//! [packed collection](crate::collection).
//!
//! An object number is the index of the entry that made the collection (8) and a counter within
//! that entry (4), so it is never used twice. [`Table::Parts`](crate::Table::Parts) has these rows:
//!
//! | row key | value |
//! |---|---|
//! | `C` | how many patches the chain has applied (8): see `shared.rs`; from feature level 4 on |
//! | `c`, database | its rows in `Keys` (8; 0 for database 0), and its keys with a deadline (8) |
//! | `d`, deadline (8), main row's key | empty; the keys in the order of their deadlines |
//! | `e`, object number, suffix | an element; each type's module gives its suffixes and values |
//! | `f`, deadline (8), main row's key | empty; hashes by the earliest deadline of a field |
//! | `g`, object number | an object whose elements or chunks remain to be deleted: see below |
//! | `g`, object number, prefix | empty; its elements with that prefix remain to be deleted |
//! | `L` or `F`, name | a library or a function: see `functions/rows.rs`; from feature level 2 on |
//! | `i` | the state of an import: see `import_state.rs`; from feature level 2 on |
//! | `h`, object number, chunk (8) | a subtree to delete: its keys' width (1), 1 for cells (1) |
//! | `m`, `M`, `o` | the chain's keys, and their move: see `move_state.rs`; from feature level 3 on |
//! | `N`, number (8) | a note of a move: see `moves/notes.rs`; from feature level 3 on |
//! | `n` | the flags of keyspace notifications (2); absent if there are none |
//! | `p`, object number, chunk (8) | a [chunk](crate::chunks) |
//! | `s`, cursor modulo 4,096 (2) | the name at which a `SCAN` in a script or transaction goes on |
//! | `t` | the last time that an entry has used, in µs since 1970 (8); from feature level 2 on |
//! | `w`, bucket (2) | empty; rewritten when a key of that hash bucket is deleted, for `WATCH` |
//! | `x` | the number of keys that have expired (8); absent if none has |
//!
//! The value of a `g` row is empty if the collection is deleted. Otherwise it is the range of
//! suffixes that stay: the first one and the one after the last, each behind its length (4).

use crate::codec::{Reader, Short, joined, short};
use crate::error::{Error, Result};
use crate::rows::Bytes;
use blake2::{Blake2s256, Digest};
use std::borrow::Cow;

/// The longest key in `Table::Strings`.
pub(crate) const PLAIN_KEY_BYTES: usize = 510;

/// The longest name that is its own short name. Short names have at most 32 bytes more.
pub(crate) const NAME_PREFIX: usize = 384;

/// The longest row key in `Table::Keys` and `Table::Parts`.
pub(crate) const ROW_KEY_BYTES: usize = 509;

/// The bytes of an element's row key before its suffix, which may have 496.
pub(crate) const ELEMENT_PREFIX: usize = 13;

/// The bits of a member's hash in a row key. Scan cursors are such hashes, and clients in
/// JavaScript and Lua keep them in a double.
pub(crate) const HASH_BITS: u32 = 53;

/// The bytes of such a hash at the start of a record.
pub(crate) const HASH_BYTES: usize = 7;

/// The latest deadline that Redis takes for a field. Valkey takes later ones.
pub const LATEST_FIELD_DEADLINE: i64 = (1 << 46) - 1;

pub(crate) const COUNTS: u8 = b'c';
pub(crate) const DEADLINE: u8 = b'd';
pub(crate) const ELEMENT: u8 = b'e';
pub(crate) const LIBRARY: u8 = b'L';
pub(crate) const FUNCTION: u8 = b'F';
pub(crate) const IMPORT_ROW: &[u8] = b"i";
pub(crate) const FIELD_DEADLINE: u8 = b'f';
pub(crate) const GARBAGE: u8 = b'g';
pub(crate) const DETACHED: u8 = b'h';
pub(crate) const CHUNK: u8 = b'p';
pub(crate) const NOTIFICATIONS: u8 = b'n';
pub(crate) const TIME_ROW: &[u8] = b"t";
pub(crate) const OWNERSHIP_ROW: &[u8] = b"m";
pub(crate) const PROGRESS_ROW: &[u8] = b"M";
pub(crate) const ORDERS_ROW: &[u8] = b"o";
pub(crate) const PATCHES_ROW: &[u8] = b"C";
pub(crate) const NOTE: u8 = b'N';
const SCANNED: u8 = b's';
const DELETED: u8 = b'w';

/// The row of [`Table::Parts`](crate::Table::Parts) that counts the keys that have expired. Its
/// value has 8 bytes, big-endian.
pub const EXPIRED_ROW: &[u8] = b"x";

const SCAN_BUCKETS: u64 = 1 << 12;
const DELETE_BUCKETS: u64 = 1 << 14;
const HAS_DEADLINE: u8 = 1;
const HAS_NAME: u8 = 2;
const IS_PACKED: u8 = 4;
const HAS_FIELD_DEADLINE: u8 = 8;

/// The number under which a collection's elements are stored.
pub(crate) type Object = [u8; 12];

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    String = 0,
    List = 1,
    Hash = 2,
    Set = 3,
    SortedSet = 4,
    Stream = 5,
}

impl Kind {
    pub const ALL: [Kind; 6] =
        [Kind::String, Kind::List, Kind::Hash, Kind::Set, Kind::SortedSet, Kind::Stream];

    /// What `TYPE` replies.
    pub fn name(self) -> &'static str {
        ["string", "list", "hash", "set", "zset", "stream"][self as usize]
    }
}

/// What a key holds.
#[derive(Clone, Debug)]
pub(crate) struct Value {
    pub kind: Kind,
    /// In ms since 1970, and never negative.
    pub deadline: Option<i64>,
    /// The earliest deadline of a field of a hash.
    pub field_deadline: Option<i64>,
    /// Whether it has the layout of format 6.
    pub is_packed: bool,
    /// The rest of the main row. For a string that is not packed, that is its value.
    pub body: Bytes,
}

impl Value {
    pub fn string(body: impl Into<Bytes>, deadline: Option<i64>) -> Value {
        let body = body.into();
        Value { kind: Kind::String, deadline, field_deadline: None, is_packed: false, body }
    }

    pub fn is_long_string(&self) -> bool {
        self.kind == Kind::String && self.is_packed
    }

    pub fn string_len(&self) -> usize {
        let stored = self.body.last_chunk().filter(|_| self.is_packed);
        stored.map_or(self.body.len(), |len| u64::from_be_bytes(*len) as usize)
    }

    /// The object number of a collection or a long string.
    pub fn object(&self) -> Option<Object> {
        self.body.first_chunk().copied().filter(|_| self.kind != Kind::String || self.is_packed)
    }

    pub fn as_row(&self) -> MainRow<'_> {
        let Value { kind, deadline, field_deadline, is_packed, .. } = *self;
        MainRow { kind, deadline, field_deadline, is_packed, name: None, body: &self.body }
    }

    /// The value of the main row of `key`.
    pub fn encode(&self, key: &[u8]) -> Bytes {
        let mut out = short([&[self.kind as u8, if self.is_packed { IS_PACKED } else { 0 }]]);
        for (flag, at) in [(HAS_DEADLINE, self.deadline), (HAS_FIELD_DEADLINE, self.field_deadline)]
        {
            if let Some(at) = at {
                out[1] |= flag;
                out.extend_from_slice(&at.to_be_bytes());
            }
        }
        if is_long(key) {
            out[1] |= HAS_NAME;
            out.extend_from_slice(&(key.len() as u32).to_be_bytes());
            out.extend_from_slice(key);
        }
        joined(&[&out, &self.body])
    }
}

/// A decoded main row.
pub(crate) struct MainRow<'a> {
    pub kind: Kind,
    pub deadline: Option<i64>,
    pub field_deadline: Option<i64>,
    pub is_packed: bool,
    /// The key, if it is long.
    name: Option<&'a [u8]>,
    pub body: &'a [u8],
}

impl<'a> MainRow<'a> {
    pub fn decode(row: &'a [u8]) -> Result<Self> {
        let decode = || {
            let mut reader = Reader(row);
            let kind = *Kind::ALL.get(usize::from(reader.u8()?))?;
            let flags = reader.u8().filter(|flags| *flags < 2 * HAS_FIELD_DEADLINE)?;
            let deadline = if flags & HAS_DEADLINE != 0 { Some(reader.i64()?) } else { None };
            let field_deadline =
                if flags & HAS_FIELD_DEADLINE != 0 { Some(reader.i64()?) } else { None };
            let is_packed = flags & IS_PACKED != 0;
            let name = if flags & HAS_NAME != 0 { Some(reader.bytes()?) } else { None };
            Some(MainRow { kind, deadline, field_deadline, is_packed, name, body: reader.0 })
        };
        decode().ok_or(Error::CORRUPT)
    }

    /// The key whose main row is under `row_key`.
    pub fn key(&self, row_key: &'a [u8]) -> &'a [u8] {
        self.name.unwrap_or(&row_key[1..])
    }

    pub fn value(&self) -> Value {
        let MainRow { kind, deadline, field_deadline, is_packed, .. } = *self;
        Value { kind, deadline, field_deadline, is_packed, body: self.body.into() }
    }
}

/// Returns the length of the string in chunks whose main row has this value, if it is one.
pub fn long_string_len(row: &[u8]) -> Option<usize> {
    let row = MainRow::decode(row).ok().filter(|it| it.kind == Kind::String && it.is_packed)?;
    Some(row.value().string_len())
}

/// A collision-resistant hash of a name.
pub(crate) fn digest(name: &[u8]) -> [u8; 32] {
    Blake2s256::digest(name).into()
}

/// Encodes a member's hash as the key of a record. A cursor may be greater than every hash.
pub(crate) fn hash_key(hash: u64) -> [u8; HASH_BYTES] {
    let [_, key @ ..] = hash.min(1 << HASH_BITS).to_be_bytes();
    key
}

/// Decodes the hash with which a record starts.
pub(crate) fn hash_in(record: &[u8]) -> u64 {
    record.iter().take(HASH_BYTES).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

/// Whether a row under the short name of `name` must hold the whole name.
pub(crate) fn is_long(name: &[u8]) -> bool {
    name.len() > NAME_PREFIX
}

/// At most 416 bytes that stand for `name` in a row key. Short names sort as the names do, except
/// among long names with the same first [`NAME_PREFIX`] bytes.
pub(crate) fn short_name(name: &[u8]) -> Cow<'_, [u8]> {
    if is_long(name) { [&name[..NAME_PREFIX], &digest(name)].concat().into() } else { name.into() }
}

/// The key of a key's row in [`Table::Keys`](crate::Table::Keys). Every change of a collection
/// rewrites that row.
pub fn main_row(db: u8, key: &[u8]) -> Vec<u8> {
    main_key(db, key).into_vec()
}

/// Returns the same as [`main_row`], mostly without an allocation.
pub(crate) fn main_key(db: u8, key: &[u8]) -> Short {
    short([&[db], &short_name(key)])
}

/// `tag` is [`DEADLINE`] or [`FIELD_DEADLINE`].
pub(crate) fn deadline_row(tag: u8, deadline: i64, main_row: &[u8]) -> Vec<u8> {
    [&[tag][..], &deadline.to_be_bytes(), main_row].concat()
}

pub(crate) fn element_row(object: &Object, suffix: &[u8]) -> Vec<u8> {
    [&[ELEMENT][..], object, suffix].concat()
}

/// `tag` is [`CHUNK`] or [`DETACHED`].
pub(crate) fn numbered_row(tag: u8, object: &Object, number: u64) -> [u8; ELEMENT_PREFIX + 8] {
    let mut row = [tag; ELEMENT_PREFIX + 8];
    row[1..ELEMENT_PREFIX].copy_from_slice(object);
    row[ELEMENT_PREFIX..].copy_from_slice(&number.to_be_bytes());
    row
}

/// What the keys of an object's rows with this tag start with.
pub(crate) fn object_prefix(tag: u8, object: &Object) -> Vec<u8> {
    [&[tag][..], object].concat()
}

pub(crate) fn garbage_row(object: &Object) -> Vec<u8> {
    object_prefix(GARBAGE, object)
}

pub(crate) fn scanned_row(cursor: u64) -> [u8; 3] {
    let bucket = cursor % SCAN_BUCKETS;
    [SCANNED, (bucket >> 8) as u8, bucket as u8]
}

pub(crate) fn deleted_row(db: u8, key: &[u8]) -> [u8; 3] {
    let bucket = xxhash_rust::xxh3::xxh3_64_with_seed(key, db.into()) % DELETE_BUCKETS;
    [DELETED, (bucket >> 8) as u8, bucket as u8]
}

#[cfg(test)]
pub(crate) mod tests;
