//! The bounds on keys, values, replies and work.
//!
//! A run may carry its own [`Limits`]. The constants for values, rows, entries, replies and an
//! item's work hold for a run that has none, and are what release 0.1.8 can store and send.

mod shares;

pub use shares::Memory;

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

/// How much a brief run may add to a ring's value, beyond the bytes that its batch brings.
pub(crate) const BRIEF_GROWTH: usize = 32 << 10;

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
    /// The memory of the smallest node, which may [lower](Self::lowered) the limits on sizes.
    #[doc(hidden)]
    pub memory: Option<Memory>,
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
        memory: None,
    };

    /// A chain's default limits.
    pub const CHAIN: Limits = Limits {
        value_bytes: 64 << 20,
        command_bytes: 256 << 20,
        work: 100_000_000,
        script_time: Duration::from_secs(10),
        script_bytes: 512 << 20,
        time: Duration::from_secs(20),
        memory: None,
    };

    /// A ring's default limits.
    pub const RING: Limits = Limits { value_bytes: 16 << 20, ..Limits::CHAIN };

    /// Returns the limits that fit into the memory.
    #[doc(hidden)]
    #[inline]
    pub fn lowered(self) -> Limits {
        self.memory.map_or(self, |memory| Limits {
            value_bytes: self.value_bytes.min(memory.value_bytes()),
            command_bytes: self.command_bytes.min(memory.command_bytes()),
            script_bytes: self.script_bytes.min(memory.script_bytes()),
            ..self
        })
    }

    /// Returns the length of the longest new value that fits into the memory.
    #[doc(hidden)]
    #[inline]
    pub fn longest_value(self, is_ring: bool) -> usize {
        let fitting = |it: Memory| if is_ring { it.register_bytes() } else { it.value_bytes() };
        self.memory.map_or(usize::MAX, fitting).min(self.value_bytes)
    }

    /// Names the setting behind a limit in an error: `key`, or the memory if that has lowered it.
    pub(crate) fn setting(&self, key: &str, is_lowered: impl Fn(Memory) -> bool) -> String {
        match self.memory.filter(|memory| is_lowered(*memory)) {
            Some(memory) => format!("{}, which lowers `{key}`", memory.setting()),
            None => format!("`{key}` in [limits]"),
        }
    }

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
        let limit = self.value_bytes;
        let is_lowered = |it: Memory| [it.value_bytes(), it.register_bytes()].contains(&limit);
        format!(
            "ERR value of {bytes} bytes is longer than the limit of {limit} bytes ({}); nothing \
             was stored",
            self.setting("value-size", is_lowered)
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
        let setting = self.setting("command-size", |it| it.command_bytes() <= self.command_bytes);
        exceeded(&format!("{} bytes of {what}", self.command_bytes), &setting)
    }
}

/// Returns the text of the error reply to a command that exceeds the limit of a setting.
pub(crate) fn exceeded(limit: &str, setting: &str) -> String {
    format!("ERR the command exceeds the limit of {limit} ({setting}); nothing was changed")
}

#[cfg(test)]
mod tests;
