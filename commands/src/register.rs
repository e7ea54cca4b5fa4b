//! Commands on one *register* of a ring, which holds one string and its deadline.
//!
//! **A register's key is a stored format.** A key of database 0 with at most 502 bytes is its own
//! register key. Any other key is stored under 16 fixed bytes, its database (1) and its short name
//! (see `layout.rs`), and if that name is a hash, the register keeps the whole name. A key that
//! itself begins with those 16 bytes is stored in the second way.

use crate::codec::{Reader, put_optional};
use crate::context::Context;
use crate::entry::{execute_in, read_in};
use crate::error::{Error, Result};
use crate::keyspace::Stored;
use crate::layout::{NAME_PREFIX, Value, is_long, short_name};
use crate::rows::{Bytes, Order, Row, Rows, Table};
use crate::run::{Item, Run, Version};
use crate::spec::Spec;
use std::borrow::Cow;
use std::ops::Bound;

/// The longest key of a register.
const KEY_BYTES: usize = 502;

/// Random bytes that no key of an earlier release is expected to begin with.
const PREFIX: &[u8; 16] = b"\xff\x00\xc1\x8e\x5b\xf7\x13\xa9\xfe\x64\xd2\x0b\x97\xc0\x3d\xe6";

/// The error for a command, script or transaction that uses a second key.
pub const SEVERAL_KEYS: &str = "ERR a ring works on one key at a time, which a script has to name \
    in KEYS: atomic work on several keys needs a chain, see docs/commands.md";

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
}

/// A register before a batch. Without a key, commands may use no key at all.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Register<'a> {
    /// See [`key`].
    pub key: Option<&'a [u8]>,
    /// A number that each write raises.
    pub version: u64,
    /// Nothing if the key is absent.
    pub held: Option<Held>,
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

fn is_own_key(db: u8, key: &[u8]) -> bool {
    db == 0 && key.len() <= KEY_BYTES && !key.starts_with(PREFIX)
}

/// Whether a register can execute a command.
pub fn takes(spec: &Spec) -> bool {
    if let "keys" | "scan" | "randomkey" | "move" | "copy" | "rename" | "renamenx" | "msetnx"
    | "lcs" | "bitop" = spec.name()
    {
        return false;
    }
    match spec.group() {
        "string" | "bitmap" | "connection" | "scripting" | "generic" => true,
        _ => spec.name() == "time",
    }
}

/// The error for a command that a register does not [take](takes).
pub fn refusal(spec: &Spec) -> String {
    let name = spec.name().replace('|', " ").to_uppercase();
    format!("ERR {name} is not supported here: it needs a chain, see docs/commands.md")
}

/// The words of each item of a run. Of a transaction and a watch it gives only the name.
pub fn commands(run: &[u8]) -> Vec<Vec<&[u8]>> {
    let Some(Run { items, words: all, .. }) = Run::decode(run) else { return Vec::new() };
    let words = items.into_iter().map(|item| match item {
        Item::Command { words, .. } => all[words].to_vec(),
        Item::Exec { .. } => vec![&b"EXEC"[..]],
        _ => vec![&b"WATCH"[..]],
    });
    words.collect()
}

impl Held {
    /// See the fields.
    pub fn new(value: Bytes, deadline: Option<i64>, name: Option<Bytes>) -> Self {
        Held { value, deadline, name }
    }

    /// Commands see a register as two rows with the empty key: the string in `Strings`, and this in
    /// `Parts`.
    fn notes(deadline: Option<i64>, name: Option<&[u8]>) -> Option<Bytes> {
        (deadline.is_some() || name.is_some()).then(|| {
            let mut out = Vec::new();
            put_optional(&mut out, deadline.map(i64::to_be_bytes).as_ref().map(|it| &it[..]));
            put_optional(&mut out, name);
            out.into()
        })
    }

    fn of_rows(value: Bytes, notes: Option<Bytes>) -> Self {
        let mut reader = Reader(notes.as_deref().unwrap_or_default());
        let deadline = reader.optional().flatten().and_then(|bytes| Reader(bytes).i64());
        Held { value, deadline, name: reader.optional().flatten().map(Bytes::from) }
    }
}

impl<'a> Register<'a> {
    /// See the fields.
    pub fn new(key: &'a [u8], version: u64, held: Option<Held>) -> Self {
        Register { key: Some(key), version, held }
    }

    /// As [`execute`](crate::execute). Returns what the register holds afterwards, if that was
    /// written, and the answers to each run.
    pub fn execute(
        &self,
        runs: &[&[u8]],
        scripts: &[&[u8]],
    ) -> (Option<Option<Held>>, Vec<Vec<u8>>) {
        let done = execute_in(runs, scripts, self.version + 1, self, Some(self.key));
        let mut values = done.writes.into_iter().map(|(.., value)| value);
        let write = values.next().map(|value| Some(Held::of_rows(value?, values.next().flatten())));
        (write, done.replies)
    }

    /// As [`read`](crate::read). A `WATCH` needs a write, since a read brings no version.
    pub fn read(&self, run: &[u8], room: usize) -> Vec<u8> {
        read_in(run, self, room, Some(self.key))
    }
}

impl Rows for Register<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Row> {
        let held = self.held.as_ref().filter(|_| key.is_empty())?;
        let value = match table {
            Table::Strings => held.value.clone(),
            Table::Parts => Held::notes(held.deadline, held.name.as_deref())?,
            Table::Keys => return None,
        };
        Some(Row { index: self.version, value })
    }

    fn scan(
        &self,
        _: Table,
        _: Bound<&[u8]>,
        _: Bound<&[u8]>,
        _: Order,
        _: usize,
    ) -> Vec<(Bytes, Row)> {
        Vec::new()
    }

    fn keys(&self) -> u64 {
        self.held.is_some().into()
    }
}

/// These stand in for the methods of `keyspace.rs` where commands run on a register.
impl Context<'_> {
    pub(crate) fn stored_in_register(&mut self, name: &[u8]) -> Result<Option<Stored>> {
        // Hashing a long key is work too.
        self.spend(name.len() / 64)?;
        if self.register != Some(Some(&*key(self.db, name))) {
            return Err(Error::fixed(SEVERAL_KEYS));
        }
        let Some(row) = self.buffer.get(Table::Strings, b"")? else { return Ok(None) };
        let notes = self.buffer.get(Table::Parts, b"")?.map(|notes| notes.value);
        let Held { value, deadline, .. } = Held::of_rows(row.value, notes);
        Ok(Some(Stored { value: Value::string(value, deadline), index: row.index }))
    }

    /// The caller has found the key, so it is the register's.
    pub(crate) fn write_register(&mut self, name: &[u8], new: Option<&Value>) -> Result<()> {
        let name = Some(name).filter(|name| is_long(name) && !is_own_key(self.db, name));
        self.buffer.write(Table::Strings, b"", new.map(|new| new.body.clone()))?;
        self.buffer.write(Table::Parts, b"", new.and_then(|new| Held::notes(new.deadline, name)))
    }

    /// All absent keys have one version: a purged register does not remember its deletes.
    pub(crate) fn version_in_register(&mut self, name: &[u8]) -> Result<Version> {
        self.require_head()?;
        self.find(name)?;
        Ok(Version(self.stored(name)?.map_or(0, |stored| stored.index << 1 | 1)))
    }
}

#[cfg(test)]
mod tests;
