//! The listing of a ring's keys.

use crate::resp::Position;
use chainring_model::kv::Key;
use futures_util::future::BoxFuture;

/// The interface that a ring's node provides in addition to [`Backend`](super::Backend).
pub(crate) trait Registers: Send + Sync {
    /// Lists keys like [`Service::scan`](crate::resp::Service::scan), with their expiry times.
    fn list(&self, from: Position, limit: usize) -> BoxFuture<'_, Option<Stored>>;
}

/// One page of a ring's keys, across all databases.
pub(crate) struct Stored {
    /// Each key, with the earliest expiry time that a replica reported.
    pub keys: Vec<(Key, Option<i64>)>,
    pub next: Option<Position>,
}
