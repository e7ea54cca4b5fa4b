//! Which messages a user may publish and receive. Nodes and scripts apply the same rules.

use crate::glob::Pattern;

/// Sentinel's events that libraries subscribe to. A channel is one, mostly behind `+` or `-`.
pub const SENTINEL_EVENTS: [&str; 14] = [
    "switch-master",
    "sdown",
    "odown",
    "slave",
    "replica",
    "sentinel",
    "slave-reconf-done",
    "replica-reconf-done",
    "convert-to-slave",
    "reboot",
    "reset-master",
    "try-failover",
    "failover-end",
    "failover-end-for-timeout",
];

/// Whether only nodes may publish on a channel. Client libraries connect to the addresses that they
/// get on these, and log in there.
pub fn is_reserved(channel: &[u8]) -> bool {
    let [b'+' | b'-', event @ ..] = channel else { return false };
    SENTINEL_EVENTS.iter().any(|known| known.as_bytes() == event)
}

/// Whether a user with these patterns for keys and channels may publish or receive a message.
/// `None` allows all keys, or all channels. Without a payload, the question is whether the user may
/// subscribe to the channel.
///
/// A keyspace notification names a key, so it also needs the right to that key.
pub fn allows(
    keys: Option<&[Pattern]>,
    channels: Option<&[Pattern]>,
    channel: &[u8],
    payload: Option<&[u8]>,
) -> bool {
    if is_reserved(channel) {
        return payload.is_none();
    }
    let covers = |patterns: Option<&[Pattern]>, name: &[u8]| {
        patterns.is_none_or(|patterns| patterns.iter().any(|pattern| pattern.matches(name)))
    };
    let may_name_key = if channel.starts_with(b"__keyevent@") {
        payload.is_none_or(|key| covers(keys, key))
    } else if channel.starts_with(b"__keyspace@")
        && let Some(colon) = channel.iter().position(|byte| *byte == b':')
    {
        covers(keys, &channel[colon + 1..])
    } else {
        // Subscribers of `__key*` take any such message for a notification.
        keys.is_none() || !channel.starts_with(b"__key")
    };
    may_name_key && covers(channels, channel)
}
