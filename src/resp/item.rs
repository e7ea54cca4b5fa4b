//! A command for a chain, from when it is read until it is answered.

use super::chains::{Failure, Moves, encoded};
use super::users::User;
use chainring_commands::{Reply, RunWriter, Spec};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use futures_util::future::BoxFuture;
use std::sync::Arc;

/// A command, or a transaction, encoded for a run.
pub(super) struct Item {
    pub(super) chain: usize,
    /// On a ring, the key of the command's register, if it has one.
    pub(super) key: Option<Key>,
    pub(super) bytes: Vec<u8>,
    /// Which replica may answer it; `None` if it has to go through the log.
    pub(super) reads: Option<Reads>,
    /// Whether it may change what clients see. A blocking pop does, though it begins as a read.
    pub(super) writes: bool,
    /// Whether it waits for an element and takes it.
    pub(super) is_blocking_pop: bool,
    /// The known size of the values that the command reads, if they are large.
    pub(super) stored: usize,
    pub(super) inner: Option<Box<Inner>>,
    pub(super) then: Then,
    /// Stands in for `bytes` where the service takes no runs.
    pub(super) operation: Option<Box<dyn Operation>>,
}

/// A command on one key of a user's own service. See [`compat`](super::compat).
pub(super) trait Operation: Send {
    /// Returns how many bytes of key and values it holds.
    fn size(&self) -> usize;
    /// Executes it. The result has the reply, and the size of the value that was read for it.
    fn start(&self) -> BoxFuture<'static, Result<(Reply, usize), Failure>>;
}

/// The user, where replicas check its rights, and the scripts that the item calls.
type Inner = (Option<Arc<User>>, Vec<Value>);

/// The connection's further work for a command, beside passing its reply on.
pub(super) enum Then {
    Nothing,
    /// Split the command by these keys of this database, if it is too large as a whole.
    Split(&'static Spec, u8, Vec<Key>),
    /// Merge the reply as the part with this index of a split command.
    Part(usize),
    /// Record the versions of these watched keys of this database.
    Watch(u8, Vec<Key>),
    /// A transaction that is carried out leaves the connection in this database.
    Select(u8),
    /// This command may wait for these keys of this database.
    Block(&'static Spec, u8, Vec<Key>),
    /// The reply to this push waits until these clients have moved the element.
    Feed(Moves),
}

/// The reply to a command that is too large alone.
pub(super) const TOO_LARGE: Reply = Reply::error(
    "ERR the command reads, writes or returns more than one command may (see docs/commands.md); \
     nothing was changed: work on fewer elements at once",
);

/// The reply where no replica could be asked.
pub(super) const UNAVAILABLE: Reply =
    Reply::error("TRYAGAIN no replica could answer before the deadline; nothing was changed");

/// The reply where a write's deadline passed.
pub(super) const UNKNOWN: Reply = Reply::error(
    "UNKNOWN the operation may or may not have happened: its outcome was not known before the \
     deadline",
);

impl Item {
    /// Creates an item from the bytes that `write` adds to a run.
    pub(super) fn new(
        chain: usize,
        reads: Option<Reads>,
        write: impl FnOnce(&mut RunWriter),
    ) -> Self {
        let (bytes, writes) = (encoded(write), reads.is_none());
        Item {
            chain,
            key: None,
            bytes,
            reads,
            writes,
            is_blocking_pop: false,
            stored: 0,
            inner: None,
            then: Then::Nothing,
            operation: None,
        }
    }

    /// Returns whether later commands depend on the answer, and must not be read before it.
    pub(super) fn holds_up(&self) -> bool {
        matches!(self.then, Then::Watch(..) | Then::Select(_) | Then::Block(..))
    }

    /// Returns the scripts that are sent with the command.
    pub(super) fn scripts(&self) -> &[Value] {
        self.inner.as_ref().map_or(&[], |inner| &inner.1)
    }

    /// Estimates the memory that it holds while it waits.
    pub(super) fn memory(&self) -> usize {
        let keys = match &self.then {
            // Each key is also in the node's map of waiters, and in the waiter.
            Then::Block(_, _, keys) => keys.iter().map(|key| 3 * key.len() + 512).sum(),
            Then::Split(_, _, keys) | Then::Watch(_, keys) => {
                keys.iter().map(|key| key.len() + 48).sum()
            }
            _ => 0,
        };
        self.size() + keys
    }

    /// Returns the bytes that the item adds to a batch.
    pub(super) fn size(&self) -> usize {
        let own = self.operation.as_ref().map_or(self.bytes.len(), |it| it.size());
        own + self.scripts().iter().map(|script| script.len()).sum::<usize>()
    }
}

/// Returns the reply to a command whose run has failed.
pub(super) fn failed(failure: Failure, writes: bool) -> Reply {
    match failure {
        Failure::Unknown if writes => UNKNOWN,
        Failure::Unknown | Failure::Unavailable => UNAVAILABLE,
        Failure::TooLarge => TOO_LARGE,
    }
}

/// Makes a reply of `bytes`, which must be a slice of `answers`.
pub(super) fn reply(answers: &Value, bytes: &[u8]) -> Reply {
    // Errors stay text, since `connection::pipeline` may rewrite them.
    if let Some(text) = bytes.strip_prefix(b"-").and_then(|line| str::from_utf8(line).ok()) {
        return Reply::Error(text.strip_suffix("\r\n").unwrap_or(text).to_string().into());
    }
    let start = bytes.as_ptr().addr() - answers.as_ptr().addr();
    // Answers have a few MiB at the most.
    Reply::Encoded(answers.clone().into_shared(), start as u32..(start + bytes.len()) as u32)
}

/// Returns the content of a RESP2 integer or bulk string, which may be an array's only element.
pub(super) fn content(reply: &[u8]) -> Option<&[u8]> {
    let reply = reply.strip_prefix(b"*1\r\n").unwrap_or(reply).strip_suffix(b"\r\n")?;
    match reply.split_first()? {
        (b':', number) => Some(number),
        (b'$', rest) => rest.get(rest.iter().position(|byte| *byte == b'\n')? + 1..),
        _ => None,
    }
}
