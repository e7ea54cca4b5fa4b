//! The state machine that executes a [`Batch`]. The protocol knows rows, writes and replies, and no
//! command.
//!
//! The head of a chain executes a batch once, and the log holds the [`Effects`] (van Renesse &
//! Schneider, OSDI '04, section 3: the head computes an update, and passes on the result). Nodes
//! run Redis's commands in this way, and models a machine of two keys.

use crate::kv::{Batch, Effects, Key, Table, Value};
use std::fmt::Debug;
use std::ops::Bound;
use std::panic::RefUnwindSafe;

/// Functions from commands and rows to writes and replies.
///
/// A node's machine also reads the agreed time. That is safe, since the effects are replicated and
/// no other replica computes them. A machine does not panic on any input, since a gateway would
/// take the same batch to each new head. It may stop in the middle of a run, and then says so in
/// its reply. An empty reply says that nothing of that run was executed.
pub trait Machine: Debug + Send + Sync + RefUnwindSafe {
    /// Executes the runs of a batch in order, as the entry at `index` of the log.
    fn execute(&self, batch: &Batch, index: u64, rows: &dyn Rows) -> Effects;

    /// Executes one run as far as it changes nothing. It answers no further command once the reply
    /// has `room` bytes.
    fn read(&self, run: &Value, room: usize, rows: &dyn Rows) -> Value;
}

/// The rows that a machine reads. Each has the index of the entry that wrote it.
pub trait Rows {
    /// Returns the row at a key.
    fn get(&self, key: &Key) -> Option<(u64, Value)>;

    /// Returns the first `limit` rows of a range, in this order.
    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(Key, u64, Value)>;

    /// Returns the number of clients' keys.
    fn keys(&self) -> u64;
}

/// The keys of a table between a lower and an upper bound.
pub type Range<'a> = (Table, Bound<&'a [u8]>, Bound<&'a [u8]>);

/// From which end a range is read.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Order {
    /// The lowest key first.
    Ascending,
    /// The highest key first.
    Descending,
}
