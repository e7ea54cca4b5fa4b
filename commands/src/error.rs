//! The ways in which a command ends without its ordinary reply.

use crate::reply::Reply;
use std::borrow::Cow;

pub(crate) type Result<T = Reply> = std::result::Result<T, Error>;

/// The error for a command, script or transaction that uses a second key.
pub const SEVERAL_KEYS: &str = "ERR a ring works on one key at a time, which a script has to name \
    in KEYS: atomic work on several keys needs a chain, see docs/commands.md";

/// The error for a command during which a node has died.
pub const NODE_FAILED: &str = "ERR a node failed while it executed this command, so the command \
    was not tried again and has had no effect. Check that node's log and memory before you repeat \
    it";

/// Each of these but `Blocked` undoes the command's writes and messages. Keys that it found due
/// stay deleted.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Error {
    /// An error reply. The text starts with a code such as `ERR`.
    Reply(Cow<'static, str>),
    /// The item exceeds a bound on bytes or work. All of it is undone, and no script may catch it.
    TooLarge,
    /// The item needs the time, and the clocks cannot be trusted. All of it is undone, no script
    /// may catch that, and its reply is [`Error::TRY_AGAIN`]. `PUBLISH` at a head that has just
    /// started waits in the same way for the counts of subscribers.
    NoTime,
    /// The item uses a key of another chain. All of it is undone, no script may catch that, and its
    /// reply is [`Error::CROSS_SLOT`].
    Foreign,
    /// The sender and the chain differ on where keys are. All of the item is undone, no script may
    /// catch that, and its answer is the chain's map.
    Moved,
    /// The item is being read, and wants to write.
    NeedsWrite,
    /// See [`Context::block`](crate::context::Context::block). Earlier writes stay, such as the
    /// consumer that `XREADGROUP` has created.
    Blocked(Box<Wait>),
}

/// What a blocking command waits for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Wait {
    pub keys: Vec<Vec<u8>>,
    pub timeout_ms: u64,
    pub on_timeout: Reply,
    /// The command to try next time. Empty if it is the same.
    pub words: Vec<Vec<u8>>,
}

/// The text of the error reply to an item that needs the time while there is none.
pub const NO_TIME: &str = "TRYAGAIN the nodes do not agree on the time yet; check their clocks";

impl Error {
    pub const SYNTAX: Error = Error::fixed("ERR syntax error");
    pub const WRONG_TYPE: Error =
        Error::fixed("WRONGTYPE Operation against a key holding the wrong kind of value");
    pub const NOT_INTEGER: Error = Error::fixed("ERR value is not an integer or out of range");
    pub const NOT_FLOAT: Error = Error::fixed("ERR value is not a valid float");
    pub const NO_SUCH_KEY: Error = Error::fixed("ERR no such key");
    pub const OVERFLOW: Error = Error::fixed("ERR increment or decrement would overflow");
    pub const TRY_AGAIN: Error = Error::fixed(NO_TIME);
    pub const CROSS_SLOT: Error = Error::fixed(
        "CROSSSLOT Keys in request don't hash to the same slot: it uses keys that it does not \
         name, and they are in another chain; nothing was changed",
    );
    /// A row does not have the layout that this release writes.
    pub const CORRUPT: Error =
        Error::fixed("ERR a stored row cannot be decoded; it is damaged or from a later release");

    pub const fn fixed(text: &'static str) -> Error {
        Error::Reply(Cow::Borrowed(text))
    }

    /// An error reply. `text` starts with a code such as `ERR`.
    pub fn new(text: impl Into<Cow<'static, str>>) -> Error {
        Error::Reply(text.into())
    }

    /// `name` is in lower case.
    pub fn arity(name: &str) -> Error {
        Error::new(format!("ERR wrong number of arguments for '{name}' command"))
    }

    /// `what` is "key" or "value".
    pub fn too_long(what: &str, bytes: usize, limit: usize) -> Error {
        Error::new(format!(
            "ERR {what} of {bytes} bytes is longer than the limit of {limit} bytes; nothing was \
             stored"
        ))
    }
}
