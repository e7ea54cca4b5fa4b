//! The state machine that executes a [`Batch`]. The protocol deals only with rows, writes and
//! replies, and never interprets a command.
//!
//! The head of a chain executes a batch once, and the log holds the [`Effects`] (van Renesse &
//! Schneider, OSDI '04, section 3: the head computes an update, and passes on the result). Nodes
//! run Redis's commands in this way, while models use a small state machine with two keys.

use crate::kv::{Batch, Effects, Key, Table, Value};
use crate::store::Visitor;
use std::fmt::Debug;
use std::ops::Bound;
use std::panic::RefUnwindSafe;

/// A state machine that executes commands against stored rows, producing writes and replies.
///
/// A node's implementation also reads the cluster's agreed time. That is safe, since the effects
/// are replicated and no other replica computes them. An implementation must not panic on any
/// input, since a gateway would resend the same batch to each new head. It may stop partway through
/// a run (one connection's commands), and then indicates that in its reply. An empty reply means
/// that none of the run's commands was executed.
pub trait Machine: Debug + Send + Sync + RefUnwindSafe {
    /// Executes the commands of a batch in order, as the log entry at `index`.
    fn execute(&self, batch: &Batch, index: u64, rows: &dyn Rows) -> Effects;

    /// Executes the commands encoded in `run`, stopping before the first that needs to write, or
    /// once the reply has reached `room` bytes.
    fn read(&self, run: &Value, room: usize, rows: &dyn Rows) -> Value;

    /// Returns whether the head may log effects above `MAX_BATCH_BYTES` or `MAX_WRITES`. The
    /// machine must then produce them only while all replicas and their transport take them.
    #[doc(hidden)]
    fn allows_large_effects(&self) -> bool {
        false
    }
}

/// The rows that a state machine reads. Each row has the index of the log entry that wrote it.
pub trait Rows {
    /// Returns the row at a key.
    fn get(&self, key: &Key) -> Option<(u64, Value)>;

    /// Returns the first `limit` rows of a range, in the given order.
    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(Key, u64, Value)>;

    /// Returns the number of keys that are visible to clients.
    fn keys(&self) -> u64;

    /// Lends the index and the value of a row to `each`, which must not use these rows.
    #[doc(hidden)]
    fn get_with(&self, table: Table, key: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        if let Some((index, value)) = self.get(&Key::of(table, key.into())) {
            each(index, &value);
        }
    }

    /// Lends the key, the index and the value of each row of a range to `each`, until it returns
    /// `false`. It must not use these rows. The default reads the whole range first.
    #[doc(hidden)]
    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        self.scan(range, order, usize::MAX)
            .iter()
            .all(|(key, index, value)| each(key, *index, value));
    }
}

/// Copies the row at a key by [`Rows::get_with`], through which nodes read every single row.
#[doc(hidden)]
pub fn copy_row(rows: &dyn Rows, key: &Key) -> Option<(u64, Value)> {
    let mut found = None;
    rows.get_with(key.table(), key, &mut |index, value| found = Some((index, value.into())));
    found
}

/// The keys of a table between a lower and an upper bound.
pub type Range<'a> = (Table, Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The direction in which a range is scanned.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Order {
    /// The lowest key first.
    Ascending,
    /// The highest key first.
    Descending,
}
