//! Implements the chain's replicated state machine with Redis commands, converting between the
//! types of the `model` and `commands` crates.

use crate::node::inputs::{Step, with_inputs};
use chainring_commands::{self as commands, Bytes, RowValue};
use chainring_model::kv::{Batch, Effects, Key, Table, Value};
use chainring_model::machine::{Machine, Order, Rows};
use std::ops::Bound;

/// The replicated state machine that executes Redis commands.
#[derive(Debug)]
pub(crate) struct Redis;

impl Machine for Redis {
    /// Returns `true`: below feature level 2, the limits of commands keep an entry small.
    fn allows_large_effects(&self) -> bool {
        true
    }

    fn execute(&self, batch: &Batch, index: u64, rows: &dyn Rows) -> Effects {
        let [runs, scripts] = [&batch.runs, &batch.shared]
            .map(|parts| parts.iter().map(|part| &part[..]).collect::<Vec<_>>());
        let done = with_inputs(Step::Write, |inputs| {
            commands::execute_ref(inputs, &runs, &scripts, index, &Stored(rows))
        });
        let shares = is_worth_sharing(&runs, done.writes.iter().filter_map(|it| it.2.as_ref()));
        let to_value = |value| match value {
            RowValue::Owned(bytes) => Value::of(bytes),
            RowValue::InRun(run, at) => {
                let (run, at) = (&batch.runs[run as usize], at.start as usize..at.end as usize);
                if shares { run.slice(at) } else { run[at].into() }
            }
        };
        let writes = done.writes.into_iter();
        let writes = writes.map(|(of, key, value)| (Key::of(table(of), key), value.map(to_value)));
        let replies = done.replies.into_iter().map(Value::from).collect();
        let mut effects = Effects::new(writes.collect(), done.keys, replies);
        effects.messages = done.messages.into_iter().map(Value::from).collect();
        effects
    }

    fn read(&self, run: &Value, room: usize, rows: &dyn Rows) -> Value {
        with_inputs(Step::Read, |inputs| commands::read_with(inputs, run, &Stored(rows), room))
            .into()
    }
}

/// Returns whether the rows use nearly all bytes of the runs. A row that shares its run keeps all
/// of it in memory, while the log's bounds count only the row.
fn is_worth_sharing<'a>(runs: &[&[u8]], values: impl Iterator<Item = &'a RowValue>) -> bool {
    let in_run = |value: &RowValue| if let RowValue::InRun(_, at) = value { at.len() } else { 0 };
    let total: usize = runs.iter().map(|run| run.len()).sum();
    values.map(in_run).sum::<usize>() >= total - total / 8
}

/// The rows of a replica, as commands read them.
pub(crate) struct Stored<'a>(pub &'a dyn Rows);

impl commands::Rows for Stored<'_> {
    fn get(&self, of: commands::Table, key: &[u8]) -> Option<commands::Row> {
        let mut row = None;
        self.get_with(of, key, &mut |index, value| {
            row = Some(commands::Row { index, value: value.into() });
        });
        row
    }

    fn get_with(&self, of: commands::Table, key: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        self.0.get_with(table(of), key, each);
    }

    fn scan(
        &self,
        of: commands::Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: commands::Order,
        limit: usize,
    ) -> Vec<(Bytes, commands::Row)> {
        let mut rows = Vec::new();
        if limit > 0 {
            self.scan_with(of, from, to, order, &mut |key, index, value| {
                rows.push((key.into(), commands::Row { index, value: value.into() }));
                rows.len() < limit
            });
        }
        rows
    }

    fn scan_with(
        &self,
        of: commands::Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: commands::Order,
        each: &mut (dyn FnMut(&[u8], u64, &[u8]) -> bool + '_),
    ) {
        let order = match order {
            commands::Order::Ascending => Order::Ascending,
            commands::Order::Descending => Order::Descending,
        };
        self.0.scan_with((table(of), from, to), order, each);
    }

    fn keys(&self) -> u64 {
        self.0.keys()
    }
}

pub(super) fn table(table: commands::Table) -> Table {
    match table {
        commands::Table::Strings => Table::Plain,
        commands::Table::Keys => Table::Keys,
        commands::Table::Parts => Table::Parts,
    }
}
