//! The sizes at which a ring's actors change their course. A model shrinks them, so that it crosses
//! each with a key or two.

/// Maximum size of a value in a group's message.
pub const MAX_VALUE_BYTES: usize = 8 << 10;

/// The limits of a ring's replicas and gateways. Nodes use the default.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limits {
    /// The most bytes of a content or a value that travels in a group.
    pub grouped_bytes: usize,
    /// The shortest distance between a replica's new ceiling and the promise that needs it. A short
    /// one costs syncs. After a crash, a long one costs a rewrite of each tombstone below it.
    pub margin: u64,
    /// How often that distance may double. It doubles with each new ceiling, and halves with each
    /// sweep.
    pub margin_doublings: u32,
    /// The size from which a replica writes its promises in memory to its store.
    pub promised_bytes: usize,
    /// The number of unsynced registers from which a replica counts all as unsynced.
    pub unsynced_registers: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            grouped_bytes: MAX_VALUE_BYTES,
            margin: 1 << 12,
            margin_doublings: 20,
            promised_bytes: 4 << 20,
            unsynced_registers: 1 << 14,
        }
    }
}
