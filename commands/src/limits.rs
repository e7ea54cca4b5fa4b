//! The bounds on keys, values, replies and work.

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
