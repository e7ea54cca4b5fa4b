//! Snapshots of a node's replica, which other threads read.

use chainring_commands::Rows;
use chainring_model::kv::Value;

/// Executes an encoded run, and returns its answers.
type Read = dyn FnOnce(&[u8]) -> Value + Send;

/// The committed rows of a replica, for one read.
#[doc(hidden)]
pub struct ReadSnapshot {
    /// The index of the last entry that it includes.
    pub index: u64,
    pub read: Box<Read>,
}

/// The committed rows of a replica as of one log index.
pub(crate) struct BackupSnapshot {
    /// The number of the replica's chain in the cluster file.
    pub chain: u32,
    pub index: u64,
    pub rows: Box<dyn Rows + Send>,
    /// Returns whether keeping the snapshot any longer would inflate the store's file.
    pub is_too_old: Box<dyn Fn() -> bool + Send>,
}

/// What a [`ReadSnapshot`]'s read unwinds with once too many of its rows have been replaced.
pub(crate) struct TooOld;
