//! The limits of a node's client listener: the table `[clients]`, whose older name is `[door]`.

use super::names::Names;
use super::units;
use crate::resp::Limits;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The limits of a node's client listener.
///
/// Each node keeps its own bounds, so the copies of the file may differ in them.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct DoorConfig {
    /// Maximum number of connections, further capped by the limit on open files. At the maximum,
    /// clients that have not logged in are closed to make room.
    pub connections: u32,
    /// How many MiB of commands, and of replies, may wait for one connection. The longest command
    /// and the longest reply are that long, or 64 MiB if that is less.
    #[serde(alias = "buffer-mib", deserialize_with = "units::mib")]
    pub waiting_mib: u32,
    /// How many MiB all connections may hold together; beyond that those that hold the most are
    /// closed.
    #[serde(deserialize_with = "units::mib")]
    pub memory_mib: u32,
    /// Seconds until a connection is closed that stalls within a command, or has not logged in when
    /// it must.
    #[serde(alias = "input-timeout", deserialize_with = "units::seconds")]
    pub unfinished_after: u32,
    /// Allows clients without a login on addresses other than loopback. It applies only if the file
    /// has no `[[user]]`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub without_passwords: bool,
}

impl Default for DoorConfig {
    fn default() -> Self {
        DoorConfig {
            connections: 10_000,
            waiting_mib: 64,
            memory_mib: 256,
            unfinished_after: 60,
            without_passwords: false,
        }
    }
}

impl DoorConfig {
    /// Converts these settings to the listener's limits.
    pub fn limits(&self) -> Limits {
        let usual = Limits::default();
        let waiting_bytes = (self.waiting_mib as usize) << 20;
        Limits {
            connections: self.connections as usize,
            waiting_bytes,
            memory_bytes: (self.memory_mib as usize) << 20,
            unfinished_time: Duration::from_secs(self.unfinished_after.into()),
            command_bytes: usual.command_bytes.min(waiting_bytes),
            reply_bytes: usual.reply_bytes.min(waiting_bytes),
            ..usual
        }
    }

    /// Returns an error message if these settings are invalid.
    pub(super) fn mistake(&self, names: &Names) -> Option<String> {
        let DoorConfig { connections, waiting_mib, memory_mib, unfinished_after, .. } = *self;
        if !(1..=1_000_000).contains(&connections) {
            return Some(format!("connections = {connections} is not between 1 and 1000000"));
        }
        if !(2..=4096).contains(&waiting_mib) {
            let key = names.written("buffer-mib");
            return Some(format!("{key} = {waiting_mib} is not between 2 and 4096"));
        }
        if memory_mib < 4 * waiting_mib.min(64) || memory_mib > 1 << 20 {
            return Some(format!(
                "memory-mib = {memory_mib} is not between {} and 1048576: processing the longest \
                 command or reply takes four times its length",
                4 * waiting_mib.min(64)
            ));
        }
        if !(1..=86_400).contains(&unfinished_after) {
            let key = names.written("input-timeout");
            return Some(format!("{key} = {unfinished_after} is not between 1 and 86400 seconds"));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_the_doors() {
        let (ours, usual) = (DoorConfig::default().limits(), Limits::default());
        assert_eq!(format!("{ours:?}"), format!("{usual:?}"));
        assert_eq!(DoorConfig::default().mistake(&Names::default()), None);
        let small = DoorConfig { waiting_mib: 2, memory_mib: 8, ..DoorConfig::default() };
        assert_eq!(small.mistake(&Names::default()), None);
        assert_eq!((small.limits().command_bytes, small.limits().reply_bytes), (2 << 20, 2 << 20));
    }
}
