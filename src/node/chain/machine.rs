//! Implements the chain's replicated state machine with Redis commands, converting between the
//! types of the `model` and `commands` crates.

use crate::node::time::with_clock;
use chainring_commands::{self as commands, Bytes};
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
        let done =
            with_clock(|clock| commands::execute_at(clock, &runs, &scripts, index, &Stored(rows)));
        let writes = done.writes.into_iter();
        let writes = writes.map(|(of, key, value)| (Key::of(table(of), key), value.map(Value::of)));
        let replies = done.replies.into_iter().map(Value::from).collect();
        let mut effects = Effects::new(writes.collect(), done.keys, replies);
        effects.messages = done.messages.into_iter().map(Value::from).collect();
        effects
    }

    fn read(&self, run: &Value, room: usize, rows: &dyn Rows) -> Value {
        with_clock(|clock| commands::read_at(clock, run, &Stored(rows), room)).into()
    }
}

/// The rows of a replica, as commands read them.
pub(crate) struct Stored<'a>(pub &'a dyn Rows);

impl commands::Rows for Stored<'_> {
    fn get(&self, of: commands::Table, key: &[u8]) -> Option<commands::Row> {
        let (index, value) = self.0.get(&Key::of(table(of), key.into()))?;
        Some(commands::Row { index, value: value.into_shared() })
    }

    fn scan(
        &self,
        of: commands::Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: commands::Order,
        limit: usize,
    ) -> Vec<(Bytes, commands::Row)> {
        let order = match order {
            commands::Order::Ascending => Order::Ascending,
            commands::Order::Descending => Order::Descending,
        };
        let row = |(key, index, value): (Key, u64, Value)| {
            (key.into_shared(), commands::Row { index, value: value.into_shared() })
        };
        self.0.scan((table(of), from, to), order, limit).into_iter().map(row).collect()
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
