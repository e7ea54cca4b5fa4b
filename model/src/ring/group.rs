//! Reads of many keys in one exchange with each replica. `group/writes.rs` has the same for writes.
//!
//! Each key of a *group* is read by the rule of a [single read](super#one-read): its value is
//! chosen and current if a majority of its replicas votes for one ballot. The keys only share their
//! messages, so a group is no snapshot.
//!
//! | message | from → to | purpose |
//! |---|---|---|
//! | [`InvokeReads`] / [`ReturnReads`] | client ↔ gateway | an `Invoke` and its `Return`, for each key |
//! | [`ReadKeys`] / [`Votes`] | gateway ↔ node | a `Read` and its `Vote`, for each key |
//!
//! Equal ballots have equal values, so a node that is a replica of a key takes the value from its
//! own replica, and asks the others only for their ballots.
//!
//! A read changes nothing, and may be repeated. So a group has no retries, and completes no write.
//! A key that it cannot decide *goes on alone*: its client invokes it again, as a single read. That
//! happens if the ballots differ, if the value is large, if the epoch is over, or if the answers
//! are late. In a joint view all keys do. `gateway/reads.rs` has the gateway's handlers.

mod count;
mod writes;

pub use super::limits::MAX_VALUE_BYTES;
pub use crate::compat::rules::group::Rule;
pub use count::{GroupRead, Tally};
pub use writes::{KeyPrepare, KeyPromise, PromiseKeys};

use super::Ballot;
use super::msg::{Invoke, Return};
use crate::kv::{self, OpId, Value};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeSet;

/// Maximum number of keys in a group.
pub const MAX_KEYS: usize = 256;

/// A client's request to its gateway to read several keys.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct InvokeReads {
    /// The group's id. Its request slot must have no other operation.
    pub id: OpId,
    /// The reads. Their ids only tell their answers apart, and take no request slots.
    pub reads: Vec<Invoke>,
    /// The replicas to ask only if the others are late.
    pub spare: BTreeSet<Id>,
}

/// A gateway's answer to some reads of an [`InvokeReads`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[non_exhaustive]
pub struct ReturnReads {
    /// The group's id.
    pub id: OpId,
    /// The reads that have an outcome.
    pub returns: Vec<Return>,
    /// The reads that go on alone.
    pub alone: Vec<OpId>,
    /// In a group's last answer, the replicas without whose votes it has ended.
    pub unneeded: Option<BTreeSet<Id>>,
}

impl ReturnReads {
    pub(super) fn of(id: OpId) -> Self {
        ReturnReads { id, returns: Vec::new(), alone: Vec::new(), unneeded: None }
    }
}

/// A gateway's request to a replica for its votes on several keys.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct ReadKeys {
    /// The epoch of the sender's view.
    pub epoch: u64,
    /// The group's id, which no other group has, even after a restart.
    pub id: OpId,
    /// Each key, and whether its value is wanted.
    pub keys: Vec<(kv::Key, bool)>,
}

/// A replica's answer to a [`ReadKeys`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Votes {
    /// The group's id.
    pub id: OpId,
    /// The vote on each key, in the request's order. It is `None` for a key that has to be read
    /// alone.
    pub votes: Vec<Option<KeyVote>>,
}

/// The fields of a [`Vote`](super::msg::Vote) that differ between the keys of a group.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct KeyVote {
    pub accepted: Ballot,
    pub voted: bool,
    /// `None` if the key is absent, or its value was not wanted.
    #[serde(with = "kv::held")]
    pub value: Option<Value>,
}

/// The end of a key's part in a group.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Verdict {
    /// A majority has voted for this value, or for the key's absence.
    Chosen(Option<Value>),
    /// The key has to be read alone.
    Alone,
}

#[cfg(test)]
mod tests;
