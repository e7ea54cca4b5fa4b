//! How a key is stored in a register of a ring.
//!
//! **A register's key is a stored format.** A key of database 0 with at most 502 bytes is its own
//! register key. Any other key is stored under 16 fixed bytes, its database (1) and its short name
//! (see `layout.rs`), and if that name is a hash, the register keeps the whole name. A key that
//! itself begins with those 16 bytes is stored in the second way.

use crate::codec::{Reader, put_optional};
use crate::layout::{NAME_PREFIX, short_name};
use crate::rows::Bytes;
use std::borrow::Cow;

/// The longest key of a register.
pub(crate) const KEY_BYTES: usize = 502;

/// Random bytes that no key of an earlier release is expected to begin with.
pub(crate) const PREFIX: &[u8; 16] =
    b"\xff\x00\xc1\x8e\x5b\xf7\x13\xa9\xfe\x64\xd2\x0b\x97\xc0\x3d\xe6";

/// What a register holds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// The string.
    pub value: Bytes,
    /// In milliseconds since 1970.
    pub deadline: Option<i64>,
    /// The key, if the register's key has only its hash.
    pub name: Option<Bytes>,
    /// The last time that a write of the key has used, in microseconds since 1970.
    #[doc(hidden)]
    pub time: Option<i64>,
}

impl Held {
    /// See the fields.
    pub fn new(value: Bytes, deadline: Option<i64>, name: Option<Bytes>) -> Self {
        Held { value, deadline, name, time: None }
    }

    /// Commands see a register as two rows with the empty key: the string in `Strings`, and this in
    /// `Parts`.
    pub(crate) fn notes(deadline: Option<i64>, name: Option<&[u8]>) -> Option<Bytes> {
        (deadline.is_some() || name.is_some()).then(|| {
            let mut out = Vec::new();
            put_optional(&mut out, deadline.map(i64::to_be_bytes).as_ref().map(|it| &it[..]));
            put_optional(&mut out, name);
            out.into()
        })
    }

    pub(crate) fn of_rows(value: Bytes, notes: Option<Bytes>) -> Self {
        let mut reader = Reader(notes.as_deref().unwrap_or_default());
        let deadline = reader.optional().flatten().and_then(|bytes| Reader(bytes).i64());
        Held::new(value, deadline, reader.optional().flatten().map(Bytes::from))
    }
}

/// The key of the register in which a key of a database is stored.
pub fn key(db: u8, key: &[u8]) -> Cow<'_, [u8]> {
    if is_own_key(db, key) {
        return key.into();
    }
    [&PREFIX[..], &[db], &short_name(key)].concat().into()
}

/// The reverse of [`key`]: the database, and the key unless that is in [`Held::name`].
pub fn name(register: &[u8]) -> (u8, Option<&[u8]>) {
    match register.strip_prefix(PREFIX).and_then(<[u8]>::split_first) {
        Some((db, name)) => (*db, Some(name).filter(|name| name.len() <= NAME_PREFIX)),
        None => (0, Some(register)),
    }
}

pub(crate) fn is_own_key(db: u8, key: &[u8]) -> bool {
    db == 0 && key.len() <= KEY_BYTES && !key.starts_with(PREFIX)
}
