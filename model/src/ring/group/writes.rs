//! Writes of many keys, which share their messages.
//!
//! Each key is an operation of its own, with its own ballot, request slot and timers. An actor
//! handles a group's keys one by one, with the handlers of single keys, and then packs what they
//! have sent. So a group's step is a sequence of the steps that the protocol has anyway.
//!
//! | message | from → to | stands for |
//! |---|---|---|
//! | `InvokeKeys` | client → gateway | an `Invoke` for each key |
//! | `PrepareKeys` / [`PromiseKeys`] | gateway ↔ node | a `Prepare` and its `Promise` |
//! | `AcceptKeys` / `AcceptedKeys` | gateway ↔ node | an `Accept` and its `Accepted` |
//!
//! Everything else travels alone: a refusal and the attempt that follows it, a resend, and a large
//! content. `gateway/groups.rs` says how a promise saves its content, and `node/memory.rs` how it
//! saves its sync.

use crate::kv::OpId;
use crate::ring::limits::Limits;
use crate::ring::msg::{Prepare, Promise};
use crate::ring::{Ballot, Content};
use serde::{Deserialize, Serialize};

/// A key's part of a `PrepareKeys`.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct KeyPrepare {
    pub prepare: Prepare,
    /// The ballot whose content the gateway has already.
    pub known: Option<Ballot>,
}

/// A replica's answer to a `PrepareKeys`.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct PromiseKeys {
    pub promises: Vec<KeyPromise>,
    /// Whether the replica's disk has all that these promises report. They then leave at once.
    pub is_synced: bool,
    /// The attempts whose promises wait for the disk, and follow in another message.
    pub delayed: Vec<(OpId, Ballot)>,
}

/// A [`Promise`], whose content is left out if the gateway knows it, or if it is large.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct KeyPromise {
    pub id: OpId,
    pub ballot: Ballot,
    pub accepted: Ballot,
    pub voted: bool,
    pub content: Option<Content>,
}

impl PromiseKeys {
    /// Returns the number of keys.
    pub(crate) fn len(&self) -> usize {
        self.promises.len() + self.delayed.len()
    }
}

impl KeyPromise {
    pub(crate) fn of(promise: Promise, known: Option<Ballot>, limits: &Limits) -> Self {
        let Promise { id, ballot, accepted, voted, content } = promise;
        let is_wanted = known != Some(accepted) && content.is_small(limits);
        KeyPromise { id, ballot, accepted, voted, content: is_wanted.then_some(content) }
    }

    /// Returns the single message, with `omitted` in place of a content that was left out.
    pub fn into_promise(self, omitted: impl FnOnce() -> Content) -> Promise {
        let KeyPromise { id, ballot, accepted, voted, content } = self;
        Promise { id, ballot, accepted, voted, content: content.unwrap_or_else(omitted) }
    }
}

impl Content {
    /// Tells whether the content may travel in a group.
    pub(crate) fn is_small(&self, limits: &Limits) -> bool {
        self.bytes() <= limits.grouped_bytes
    }
}
