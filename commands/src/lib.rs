//! Redis commands as a deterministic function from rows to writes and replies.
//!
//! A *run* is a sequence of items from one connection, written by [`RunWriter`]. The head of a
//! chain passes runs to [`execute`] and replicates the writes that come back. Any member can pass a
//! run to [`read`]. [`Answers`] decodes the reply to a run. Everything that is not in the rows,
//! such as the time, travels in the run's [`Header`].
//!
//! ```
//! use chainring_commands::{Answer, Answers, Header, MemoryRows, RunWriter, execute};
//!
//! let mut run = RunWriter::new(&Header::default());
//! run.command(0, ["SET", "greeting", "hello"], false, 0);
//! run.command(0, ["GET", "greeting"], false, 0);
//!
//! let mut rows = MemoryRows::default();
//! let executed = execute(&[run.as_bytes()], &[], 1, &rows);
//! rows.apply(1, &executed.writes);
//! let answers: Vec<_> = Answers::new(&executed.replies[0]).collect();
//! assert_eq!(answers, [Answer::Reply(b"+OK\r\n"), Answer::Reply(b"$5\r\nhello\r\n")]);
//! ```

mod answer;
mod args;
mod buffer;
mod bulks;
mod changes;
#[doc(hidden)]
pub mod channel;
mod chunks;
mod clock;
mod codec;
mod collection;
mod compat;
mod context;
mod databases;
mod decimal;
#[doc(hidden)]
pub mod destination;
mod dictionary;
mod entry;
mod error;
mod fact;
mod families;
mod first_rows;
pub mod glob;
#[cfg(test)]
#[path = "../../tests/golden/lines.rs"]
mod golden;
mod import_guard;
#[doc(hidden)]
pub mod import_state;
#[doc(hidden)]
pub mod inputs;
#[doc(hidden)]
pub mod internal;
mod interrupts;
mod invoke;
#[doc(hidden)]
pub mod key_specs;
mod key_use;
mod keyspace;
mod layout;
pub mod left_out;
mod level;
pub mod limits;
mod long_string;
mod message;
mod move_limits;
#[doc(hidden)]
pub mod move_state;
mod move_task;
#[doc(hidden)]
pub mod mover;
mod moves;
mod nested;
mod notify;
mod ownership;
mod placement;
#[doc(hidden)]
pub mod rdb;
mod receivers;
mod recreate;
pub mod register;
mod register_layout;
mod reply;
mod rows;
mod run;
mod sample;
#[doc(hidden)]
pub mod shard_map;
mod shared;
mod slices;
mod spec;
mod stopwatch;
mod table;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests {
    mod golden;
}
#[doc(hidden)]
pub mod tracking;
mod transaction;
mod tree;

// The families of commands. Each has a table `COMMANDS`.
mod bits;
mod dump;
mod expiry;
mod functions;
mod geo;
mod hashes;
mod hyperloglog;
mod import;
mod keys;
mod lists;
mod memory;
mod scripts;
mod server;
mod sets;
mod sort;
mod sorted_sets;
mod streams;
mod strings;

pub use answer::{Answer, Answers, Blocked, Page};
pub use entry::{Executed, execute, read};
pub use layout::{EXPIRED_ROW, main_row};
pub use message::{Message, MessageKind, decode_signal};
pub use placement::{Placement, hash_tag};
pub use recreate::recreate;
#[doc(hidden)]
pub use reply::Reply;
pub use rows::{Bytes, MemoryRows, Order, Row, Rows, Table};
pub use run::{Header, OVER_MEMORY, Rights, RunWriter, Version, describe};
pub use scripts::{SCRIPT_BYTES, check_script, collect_garbage, script_sha};
pub use spec::Spec;
pub use table::{all, lookup};
#[doc(hidden)]
pub use {
    buffer::RowValue,
    compat::{Clock, execute_at, read_at},
    dictionary::hash::of_name as field_hash,
    entry::{ExecutedRef, execute_ref, execute_with, read_with, trial_read},
    error::{NO_TIME, NODE_FAILED},
    fact::Fact,
    first_rows::first_rows,
    interrupts::{Interrupts, KillSwitch},
    layout::{LATEST_FIELD_DEADLINE, long_string_len},
    level::Level,
    receivers::{CountReceivers, Receivers},
    recreate::{long_strings, read_string},
    slices::by_name::list_start,
    sorted_sets::member::member_hash,
};
