//! The commands that a node takes from a connection, and their result.

use super::Failure;
use chainring_commands::RunWriter;
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use tokio::sync::oneshot;

/// A group of one connection's commands, sent together to be included in a batch.
#[doc(hidden)]
pub struct Run {
    pub bytes: Value,
    /// On a ring, the key that the commands operate on. `None` on a chain, or if they have no key.
    pub key: Option<Key>,
    /// The Lua scripts that the commands call.
    pub scripts: Vec<Value>,
    /// The read policy for the commands, or `None` if they must go through the replicated log.
    pub reads: Option<Reads>,
    /// Whether the request, once sent, waits for its result without a deadline.
    pub is_persistent: bool,
    pub reply_to: oneshot::Sender<RunResult>,
}

/// The encoded answers (at least one) to the commands of a [`Run`], or the reason for its failure.
pub(crate) type RunResult = Result<Value, Failure>;

/// Returns the encoding of the commands that `write` appends, without a header.
pub(in crate::resp) fn encoded(write: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
    let mut items = RunWriter::without_header();
    write(&mut items);
    items.into_bytes()
}
