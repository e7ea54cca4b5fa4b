//! Copies the functions and `notify-keyspace-events` from chain 0 to another chain.
//!
//! Each chain with keys stores these *shared rows*. Only chain 0 executes a change of them, so
//! concurrent changes have one order. A [`Copier`] then takes three steps:
//!
//! 1. The target lists its libraries, and says how many patches it has applied.
//! 2. Chain 0 answers that list with a patch.
//! 3. The target applies the patch, unless it has applied another one since step 1.
//!
//! So each applied patch was read after the one before it, and no target goes back to older rows.
//! The target counts even an empty patch, which makes it refuse the older ones that are still under
//! way. Any number of copiers may run, stop or repeat a step. Chain 0 keeps no version, which a
//! forced recovery could take back. The model is `move-functions`.

mod rows;
#[cfg(test)]
mod tests;

pub(crate) use rows::answer;

use crate::codec::{from_bincode_within, to_bincode};
use crate::limits::Limits;
use crate::run::RunWriter;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most memory that decoding a request or a response may take.
const DECODED_BYTES: usize = Limits::CHAIN.command_bytes;

/// What a node asks a chain about the shared rows.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Request {
    /// Asks for a hash of the rows.
    Digest,
    /// At the target: asks for its inventory.
    List(Content),
    /// At chain 0: asks for the patch to a target's inventory.
    Compare(Inventory),
    /// At the target: applies a patch.
    Apply(Patch),
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Response {
    /// A hash that is equal in chains with equal rows.
    Digest(u64),
    /// The target's inventory.
    Listed(Inventory),
    /// What the target lacks.
    Compared(Patch),
    /// The target has the rows that chain 0 had when it made the patch.
    Applied,
    /// The patch was out of date, or more libraries differ than fit into it.
    Unfinished,
    /// The target takes no libraries from a patch while an import writes its own to each chain. The
    /// target has to execute a client's change, so that the import notices a conflict.
    Importing,
}

/// Which of the shared rows are copied.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Content {
    /// The libraries and `notify-keyspace-events`.
    All,
    /// Only `notify-keyspace-events`. In cluster mode, clients load functions into each chain.
    Setting,
}

/// What a target has.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Inventory {
    /// The number of patches that it has applied.
    patches: u64,
    /// The SHA-1 of each library's code by its name, or `None` if no libraries are copied.
    libraries: Option<BTreeMap<Vec<u8>, Vec<u8>>>,
}

/// The difference between a target's rows and those of chain 0.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Patch {
    /// See [`Inventory::patches`].
    follows: u64,
    content: Content,
    /// The row of `notify-keyspace-events`.
    setting: Option<Vec<u8>>,
    /// The names of the libraries that are deleted or replaced.
    stale: BTreeSet<Vec<u8>>,
    /// The keys and values of the rows of whole libraries, with their functions.
    rows: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether no further library differs.
    is_whole: bool,
}

/// Decides the steps of one copy.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Copier {
    /// The chain that gets the rows.
    pub target: u32,
    /// Which of them it gets.
    pub content: Content,
}

impl Copier {
    /// Returns the first request, and the chain that is to answer it.
    pub fn first_step(self) -> (u32, Request) {
        (self.target, Request::List(self.content))
    }

    /// Returns the next request, or `None` at the end. Unless the target is importing, it then has
    /// each change that chain 0 had executed before the first step.
    pub fn next_step(self, response: Response) -> Option<(u32, Request)> {
        match response {
            Response::Listed(inventory) => Some((0, Request::Compare(inventory))),
            Response::Compared(patch) => Some((self.target, Request::Apply(patch))),
            Response::Applied | Response::Importing => None,
            Response::Unfinished | Response::Digest(_) => Some(self.first_step()),
        }
    }
}

impl Request {
    /// Says whether the request changes nothing, and so need not go through the log.
    pub fn is_read(&self) -> bool {
        !matches!(self, Request::Apply(_))
    }

    /// Adds the request to a run, which needs feature level 4.
    pub fn write(&self, run: &mut RunWriter) {
        run.shared(&to_bincode(self));
    }
}

impl Response {
    /// Decodes a chain's reply, which is a bulk string unless it is an error.
    pub fn decode(reply: &[u8]) -> Option<Response> {
        let bulk = reply.strip_prefix(b"$")?.strip_suffix(b"\r\n")?;
        from_bincode_within::<_, DECODED_BYTES>(&bulk[memchr::memchr(b'\n', bulk)? + 1..])
    }
}
