//! The bounds on keys, values, replies and work.
//!
//! A run may carry its own [`Limits`]. The constants for values, rows, entries, replies and an
//! item's work hold for a run that has none, and are what release 0.1.8 can store and send.

use std::time::Duration;

/// The number of databases.
pub const DATABASES: u8 = 16;

/// The longest key, in bytes.
pub const KEY_BYTES: usize = 64 << 10;

/// The longest string, element, field or member, in bytes.
pub const VALUE_BYTES: usize = 1 << 20;

/// The longest value of a row, in bytes.
pub const ROW_BYTES: usize = 2 << 20;

/// An entry takes no further item once its writes, replies and messages have this many bytes.
pub const ENTRY_TARGET_BYTES: usize = 256 << 10;

/// The most bytes of writes, replies and messages in one entry, and so in one item.
pub const ENTRY_BYTES: usize = 6 << 20;

/// The longest reply to one item of [`read`](crate::read), in bytes.
pub const READ_REPLY_BYTES: usize = 12 << 20;

/// The most work of one item. A row in a range costs 1, a row that is read by its key or written
/// costs 2, and every 512 bytes that are read cost 1 more.
pub const ITEM_WORK: usize = 140_000;

/// An entry, or a run that is read, takes no further item after this much work.
pub const ENTRY_TARGET_WORK: usize = 50_000;

/// The longest reply in a [brief](crate::Header::is_brief) run, in bytes.
pub(crate) const BRIEF_BYTES: usize = 4 << 20;

/// The limits of one command, transaction or script. Beyond any of them it changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// The longest string, element, field or member, in bytes.
    pub value_bytes: usize,
    /// The most bytes of its arguments, of its writes and messages, and of its reply.
    pub command_bytes: usize,
    /// The most work, in the units of [`ITEM_WORK`].
    pub work: usize,
    /// The most CPU time of its scripts, in whole milliseconds.
    pub script_time: Duration,
    /// The most memory of a script, in bytes.
    pub script_bytes: usize,
    /// The longest time for which a node executes it, in whole milliseconds.
    pub time: Duration,
}

impl Limits {
    /// The limits of a run that carries none.
    pub const FIXED: Limits = Limits {
        value_bytes: VALUE_BYTES,
        command_bytes: ENTRY_BYTES,
        work: ITEM_WORK,
        script_time: Duration::from_millis(150),
        script_bytes: 32 << 20,
        time: Duration::from_secs(20),
    };

    /// A chain's default limits.
    pub const CHAIN: Limits = Limits {
        value_bytes: 64 << 20,
        command_bytes: 256 << 20,
        work: 100_000_000,
        script_time: Duration::from_secs(10),
        script_bytes: 512 << 20,
        time: Duration::from_secs(20),
    };

    /// A ring's default limits.
    pub const RING: Limits = Limits { value_bytes: 16 << 20, ..Limits::CHAIN };

    /// Returns the lower limits of a [brief](crate::Header::is_brief) read.
    pub(crate) fn brief(self) -> Limits {
        Limits {
            command_bytes: self.command_bytes.min(BRIEF_BYTES),
            work: self.work.min(ENTRY_TARGET_WORK),
            ..self
        }
    }

    /// Returns the text of the error reply to a value of this many bytes, which is too long.
    #[doc(hidden)]
    pub fn value_error(&self, bytes: usize) -> String {
        format!(
            "ERR value of {bytes} bytes is longer than the limit of {} bytes (`value-size` in \
             [limits]); nothing was stored",
            self.value_bytes
        )
    }

    /// Returns the text of the error reply to a command that takes too long.
    pub(crate) fn time_error(&self) -> String {
        format!(
            "ERR the command exceeds the limit of {} ms (two thirds of `busy` in [timeouts]); \
             nothing was changed",
            self.time.as_millis()
        )
    }

    /// Returns the text of the error reply to a command with too many bytes of `what`.
    #[doc(hidden)]
    pub fn size_error(&self, what: &str) -> String {
        exceeded(&format!("{} bytes of {what}", self.command_bytes), "command-size")
    }
}

/// Returns the text of the error reply to a command that exceeds the limit of a setting.
pub(crate) fn exceeded(limit: &str, setting: &str) -> String {
    format!(
        "ERR the command exceeds the limit of {limit} (`{setting}` in [limits]); nothing was \
         changed"
    )
}

#[cfg(test)]
mod tests;
