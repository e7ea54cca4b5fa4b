//! Divides a node's memory. Replaying a trace depends on these figures.
//!
//! A fixed reserve is for the program, the journal, checkpoints, heartbeats and small commands. The
//! rest is counted in units of the largest command, since each layer holds a few of those.

use super::{ENTRY_BYTES, Limits};

/// The reserve, in MiB.
const RESERVE: u32 = 256;

/// How many times the largest command fits into the rest.
const UNITS: u64 = 14;

/// A written row takes as much memory in maps and indexes as this many bytes do in all their
/// copies.
const ROW_BYTES: usize = 128;

/// The setting `memory` of a node, in MiB.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Memory(pub u32);

impl Memory {
    /// The lowest setting.
    pub const LEAST: Memory = Memory(384);

    /// Returns a setting that is just enough for a value, a command and a script of these sizes.
    pub fn fitting(value: u32, command: u32, script: u32) -> Memory {
        let [value, command, script] = [value, command, script].map(|it| it.div_ceil(1 << 20));
        let unit = (value * 8).div_ceil(7).max(command).max(script.div_ceil(2));
        Memory(RESERVE + unit * UNITS as u32 + 1)
    }

    /// Returns the most bytes of a command's arguments, of its writes, and of its reply.
    #[inline]
    pub fn command_bytes(self) -> usize {
        let unit = (u64::from(self.0.saturating_sub(RESERVE)) << 20).div_ceil(UNITS);
        (unit.min(usize::MAX as u64 / 16) as usize).max(ENTRY_BYTES)
    }

    /// Returns the length of the longest new value in a chain.
    #[inline]
    pub(crate) fn value_bytes(self) -> usize {
        self.command_bytes() * 7 / 8
    }

    /// Returns the same for a ring, whose gateway gets a value from each replica.
    pub(crate) fn register_bytes(self) -> usize {
        self.value_bytes() / 2
    }

    /// Returns the most memory of a script.
    #[inline]
    pub(crate) fn script_bytes(self) -> usize {
        (2 * self.command_bytes()).max(Limits::FIXED.script_bytes)
    }

    /// Returns the most rows that a command writes.
    pub(crate) fn rows(self) -> usize {
        self.command_bytes() / ROW_BYTES
    }

    /// Returns the bytes at which a replica's uncommitted entries make further ones wait.
    pub fn window_bytes(self) -> usize {
        self.command_bytes().min(64 << 20)
    }

    /// Returns the bytes of messages that wait to be sent, or to be reassembled.
    pub fn transfer_bytes(self) -> usize {
        (2 * self.window_bytes()).max(32 << 20)
    }

    /// Returns the bytes of all connections' ordinary commands and replies.
    pub fn client_bytes(self) -> usize {
        (6 * self.command_bytes()).max(96 << 20)
    }

    /// Returns the bytes of the keys that a node remembers for tracking clients.
    pub fn tracking_bytes(self) -> usize {
        self.command_bytes().min(128 << 20)
    }

    /// Returns the bytes of a node's loaded scripts.
    pub fn script_cache_bytes(self) -> usize {
        (self.command_bytes() / 2).min(32 << 20)
    }

    /// Returns the bytes of the Lua states that a node keeps for libraries of functions.
    pub(crate) fn library_bytes(self) -> usize {
        self.command_bytes()
    }

    /// Returns the bytes within which a large store's checkpoints grow.
    pub fn checkpoint_bytes(self) -> usize {
        usize::try_from((u64::from(self.0) << 20) / 4).unwrap_or(usize::MAX)
    }

    /// Names the setting in an error.
    pub(crate) fn setting(self) -> String {
        format!("`memory` in [limits] is {} MiB at the smallest node", self.0)
    }
}

#[cfg(test)]
mod tests;
