//! The representation of a data command from when it is parsed until the cluster has answered it.

use super::backend::{Failure, encoded};
use super::events::Moves;
use super::executor::Executor;
use super::users::User;
use chainring_commands::destination::Destination;
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{Reply, RunWriter, Spec};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use futures_util::future::BoxFuture;
use std::ops::Deref;
use std::sync::Arc;

/// A command or transaction, encoded for execution by the replicas.
pub(super) struct Item {
    /// The chain that stores the command's keys, or 0 if the cluster has no chains.
    pub(super) chain: usize,
    /// On a ring, the key that the command operates on, if any.
    pub(super) key: Option<Key>,
    pub(super) bytes: Encoded,
    /// The command's read policy, or `None` if the command must go through the replicated log.
    pub(super) reads: Option<Reads>,
    /// Whether the command may change client-visible data. True for a blocking pop, even though it
    /// is first tried as a read.
    pub(super) writes: bool,
    /// Whether the command blocks until an element is available and then consumes it.
    pub(super) is_blocking_pop: bool,
    /// Whether the command may publish, and so waits for earlier commands for other chains.
    pub(super) may_publish: bool,
    /// Whether the command runs a stored function.
    pub(super) calls_function: bool,
    /// The hash of the name of that function, or of the consumer group that the command reads in.
    pub(super) name_hash: u64,
    /// The known size of the values that the command reads, if they are large.
    pub(super) stored: usize,
    /// Whether the command has turned out to be too long or too large for a brief read.
    pub(super) is_large: bool,
    /// Whether the command before it in its queue holds the same scripts.
    pub(super) shares_scripts: bool,
    pub(super) inner: Option<Box<Inner>>,
    pub(super) then: Then,
    /// The operation to execute instead of `bytes`, if the service does not support batches of
    /// commands.
    pub(super) operation: Option<Box<dyn Operation>>,
}

/// The encoding of an [`Item`].
pub(super) enum Encoded {
    Own(Vec<u8>),
    /// The end of the run in which it was sent, from this offset on.
    Sent(Value, usize),
}

impl Encoded {
    /// Frees a large encoding that `run` ends with.
    pub(super) fn share(&mut self, run: &Value) {
        if self.len() > 1 << 20 && run.ends_with(self) {
            *self = Encoded::Sent(run.clone(), run.len() - self.len());
        }
    }
}

impl Deref for Encoded {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Encoded::Own(bytes) => bytes,
            Encoded::Sent(run, start) => &run[*start..],
        }
    }
}

/// A single-key command for a custom `Service`. See [`compat`](super::compat).
pub(super) trait Operation: Send {
    /// Returns the total size of the operation's key and values, in bytes.
    fn size(&self) -> usize;
    /// Executes the operation. Returns the reply and the size of the value that was read.
    fn start(&self) -> BoxFuture<'static, Result<(Reply, usize), Failure>>;
}

/// The user, if replicas must check permissions for the command, and the scripts that the command
/// calls.
type Inner = (Option<Arc<User>>, Vec<Value>);

/// What the connection must do with a command's result, besides sending the reply.
pub(super) enum Then {
    Nothing,
    /// If the command turns out to be too large, split it by key. Holds its definition, database
    /// and keys.
    Split(&'static Spec, u8, Vec<Key>),
    /// The command is the part with this index of a split command. Merge its reply into the
    /// combined reply.
    Part(usize),
    /// Record the versions of these watched keys of this database.
    Watch(u8, Vec<Key>),
    /// Switch the connection to this database if the transaction was executed.
    Select(u8),
    /// Block if the command finds no data. Holds its definition, database and keys.
    Block(&'static Spec, u8, Vec<Key>),
    /// Delay the reply to a list push until these blocked moves (such as `BLMOVE`) have moved the
    /// element.
    Feed(Moves),
}

/// The error for a single command that exceeds the size limits.
pub(super) const TOO_LARGE: Reply = Reply::error(
    "ERR the command reads, writes or returns more than one command may (see docs/commands.md); \
     nothing was changed: work on fewer elements at once",
);

/// The error for a command that changed nothing because no replica answered in time.
pub(super) const UNAVAILABLE: Reply =
    Reply::error("TRYAGAIN no replica could answer before the deadline; nothing was changed");

/// The error for a write that timed out with an unknown outcome.
pub(super) const UNKNOWN: Reply = Reply::error(
    "UNKNOWN the operation may or may not have happened: its outcome was not known before the \
     deadline",
);

/// The error for a command whose keys must be in one chain but span several.
pub(super) const CROSS_SLOT: Reply = Reply::error(
    "CROSSSLOT Keys in request don't hash to the same slot: they are in different chains",
);

/// The error for a command that needs a whole database, or the functions, in one chain.
pub(super) const SEVERAL_CHAINS: Reply =
    Reply::error("ERR this command needs a cluster of one chain, and this one has several");

/// Returns the chain of an item with this destination.
#[inline]
pub(super) fn chain_of(
    executor: &Executor,
    map: &ShardMap,
    to: Destination,
) -> Result<usize, Reply> {
    const NO_GATEWAY: Reply = Reply::error(
        "TRYAGAIN the key is in a chain that this node has no gateway to yet; nothing was \
         changed",
    );
    let chain = match to {
        Destination::Chain(0) => return Ok(0),
        Destination::Chain(chain) => chain as usize,
        Destination::Any => executor.any_chain(map) as usize,
        Destination::Apart => return Err(CROSS_SLOT),
        Destination::NeedsOneChain => return Err(SEVERAL_CHAINS),
    };
    if chain < executor.events().chains_in_use() { Ok(chain) } else { Err(NO_GATEWAY) }
}

impl Item {
    /// Creates an item from the command that `write` encodes.
    pub(super) fn new(
        chain: usize,
        reads: Option<Reads>,
        write: impl FnOnce(&mut RunWriter),
    ) -> Self {
        let (bytes, writes) = (Encoded::Own(encoded(write)), reads.is_none());
        Item {
            chain,
            key: None,
            bytes,
            reads,
            writes,
            is_blocking_pop: false,
            may_publish: false,
            calls_function: false,
            name_hash: 0,
            stored: 0,
            is_large: false,
            shares_scripts: false,
            inner: None,
            then: Then::Nothing,
            operation: None,
        }
    }

    /// Returns whether later commands depend on this command's result, and so must not be parsed
    /// until it arrives.
    pub(super) fn holds_up(&self) -> bool {
        matches!(self.then, Then::Watch(..) | Then::Select(_) | Then::Block(..))
    }

    /// Returns whether a user's code may have chosen the text of an error in the reply.
    pub(super) fn runs_lua(&self) -> bool {
        self.calls_function || !self.scripts().is_empty()
    }

    /// Returns the scripts that are sent with the command.
    pub(super) fn scripts(&self) -> &[Value] {
        self.inner.as_ref().map_or(&[], |inner| &inner.1)
    }

    /// Estimates the memory that the item uses while it is queued.
    pub(super) fn memory(&self) -> usize {
        let keys = match &self.then {
            // Each key is stored three times: here, in the node's map of waiters, and in the
            // `Waiter`.
            Then::Block(_, _, keys) => keys.iter().map(|key| 3 * key.len() + 512).sum(),
            Then::Split(_, _, keys) | Then::Watch(_, keys) => {
                keys.iter().map(|key| key.len() + 48).sum()
            }
            _ => 0,
        };
        keys + if self.shares_scripts { self.bytes.len() } else { self.size() }
    }

    /// Returns the bytes that the item adds to a batch.
    pub(super) fn size(&self) -> usize {
        let own = self.operation.as_ref().map_or(self.bytes.len(), |it| it.size());
        own + self.scripts().iter().map(|script| script.len()).sum::<usize>()
    }
}

/// Refuses a command or transaction whose arguments have too many bytes.
#[inline]
pub(super) fn check_size(executor: &Executor, bytes: usize) -> Result<(), Reply> {
    match (executor.level(), executor.limits()) {
        (_, limits) if bytes <= limits.command_bytes => Ok(()),
        (level, limits) if level.carries_limits() => {
            Err(Reply::Error(limits.size_error("arguments").into()))
        }
        _ => Err(TOO_LARGE),
    }
}

/// Returns the error reply for a command whose request to the cluster has failed.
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
    // The offsets fit in `u32`, since `answers` is shorter than a GiB.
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
