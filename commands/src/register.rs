//! Commands on one *register* of a ring, which holds one string and its deadline.
//!
//! [`key`] says in which register a key is stored.

pub use crate::error::SEVERAL_KEYS;
pub use crate::invoke::{refusal, takes};
pub use crate::register_layout::{Held, key, name};

use crate::entry::{execute_in, read_in};
use crate::inputs::Inputs;
use crate::move_limits::MoveLimits;
use crate::rows::{Bytes, Order, Row, Rows, Table};
use crate::run::{Item, Run};
use std::ops::Bound;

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
        self.execute_with(None, runs, scripts)
    }

    /// Executes runs as [`execute`](Self::execute) does, with a node's inputs, if any.
    #[doc(hidden)]
    pub fn execute_with(
        &self,
        inputs: Option<&Inputs>,
        runs: &[&[u8]],
        scripts: &[&[u8]],
    ) -> (Option<Option<Held>>, Vec<Vec<u8>>) {
        inputs.inspect(|it| it.clock.resume(self.time()));
        let register = (self.key, self.held.as_ref().map_or(0, |held| held.value.len()));
        let index = self.version + 1;
        let done =
            execute_in(inputs, runs, scripts, index, self, Some(register), &MoveLimits::NODE);
        let time = inputs.and_then(Inputs::time_to_store).or(self.time());
        let mut values =
            done.writes.into_iter().map(|(.., value)| value.map(|it| it.to_bytes(runs)));
        let write = values
            .next()
            .map(|value| Some(Held { time, ..Held::of_rows(value?, values.next().flatten()) }));
        (write, done.replies)
    }

    /// As [`read`](crate::read). A `WATCH` needs a write, since a read brings no version.
    pub fn read(&self, run: &[u8], room: usize) -> Vec<u8> {
        self.read_with(None, run, room)
    }

    /// Executes a run as [`read`](Self::read) does, with a node's inputs, if any.
    #[doc(hidden)]
    pub fn read_with(&self, inputs: Option<&Inputs>, run: &[u8], room: usize) -> Vec<u8> {
        inputs.inspect(|it| it.clock.resume(self.time()));
        read_in(inputs, run, self, room, Some(self.key))
    }

    fn time(&self) -> Option<i64> {
        self.held.as_ref()?.time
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

#[cfg(test)]
mod tests;
