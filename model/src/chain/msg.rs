//! The fields of a chain's [messages](super::Message).

use super::{Key, Row, Term, View};
pub use crate::compat::chain::Msg;
use crate::kv::{self, Op, OpId, Outcome};
pub use crate::session::{Opened, Return};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;

/// A log entry: an operation, or the [effects](Op::effects) of a batch. An operation's outcome is a
/// function of the entries before it, the same at every replica.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Entry {
    /// Id of the request that made this entry.
    pub id: OpId,
    /// The operation's key; empty for a batch.
    pub key: kv::Key,
    /// The operation, or the effects of the batch.
    pub op: Op,
}

/// The read policy, which says which replica may answer a read.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
)]
pub enum Reads {
    /// The tail: strong reads, as in chain replication (OSDI '04).
    Tail,
    /// Any member, unless the key has an uncommitted write (is dirty); then the tail answers. These
    /// are CRAQ's apportioned reads (ATC '09), which are as consistent as reads at the tail.
    #[default]
    Any,
    /// Any member answers from its committed data, even without a lease or for a dirty key. **Not
    /// linearizable**: a read may miss acknowledged updates, and may return older data than an
    /// earlier read. (ATC '09, section 2.4, "eventual consistency".)
    Eventual,
}

/// A client's request to its gateway, which answers with a [`Return`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Invoke {
    /// The operation's id, which the client forms from the gateway's incarnation and a free request
    /// slot.
    pub id: OpId,
    /// The operation's key; empty for a batch.
    pub key: kv::Key,
    /// The operation or batch.
    pub op: Op,
    /// The read policy; ignored for a write.
    pub reads: Reads,
}

/// An operation that a gateway sends to the head (a write) or any replica (a read), until it gets a
/// reply. A replica forwards a read of a dirty key to the tail.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Request {
    /// The operation's id. The reply goes to `id.gateway`, whichever actor sent the request.
    pub id: OpId,
    /// The operation's key; empty for a batch.
    pub key: kv::Key,
    /// The operation or batch.
    pub op: Op,
    /// The read policy; ignored for a write.
    pub reads: Reads,
}

/// The answer to a [`Request`]. It comes from the tail for a committed write, from any replica for
/// a read, and from the head for a duplicate write.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Reply {
    /// Id of the operation that is answered.
    pub id: OpId,
    /// The operation's outcome.
    pub outcome: Outcome,
}

/// A replica's answer to a request that should have gone to another replica.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Redirect {
    /// The sender's view, which names the right replica.
    pub view: View,
}

/// A log entry for the successor. A replica sends it before syncing it, and again until it is
/// acknowledged. A [`CommitNotice`](super::Message::CommitNotice) has the same fields.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Update {
    /// The head's term.
    pub term: Term,
    /// The entry's index in the log.
    pub index: u64,
    /// The entry.
    pub entry: Entry,
}

/// A confirmation to the successor that the disks from the head to the sender have the log. The
/// head also announces its term with it, in answer to [`Unsure`].
/// [`Synced`](super::Message::Synced) and [`Committed`](super::Message::Committed) have the same
/// fields.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Durable {
    /// The head's term.
    pub term: Term,
    /// Highest index up to which this term's log is synced.
    pub index: u64,
}

/// A query for the head's commit index and term, answered with an [`Ack`] and a [`Durable`]. A
/// replica sends it while it does not know whether the entries that it logged before its last
/// restart or view change are committed.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Unsure {
    /// The sender's epoch.
    pub epoch: u64,
}

/// A request to the predecessor to resend entries. It is sent when an update arrives out of order,
/// and again once the gap is filled, to request the out-of-order updates that were dropped.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Missing {
    /// The sender's epoch.
    pub epoch: u64,
    /// The first index that is missing.
    pub next: u64,
}

/// An acknowledgement of committed entries. A replica sends it to its predecessor after a commit or
/// a duplicate update. It also answers [`Unsure`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ack {
    /// The sender's epoch.
    pub epoch: u64,
    /// The sender's commit index.
    pub index: u64,
}

/// A client's request to any replica for a page of keys. The answer is a [`Scanned`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Scan {
    /// A request id that the client chooses, to match answers to requests.
    pub ticket: u64,
    /// The page starts after this key, or at the first key if `None`.
    pub after: Option<kv::Key>,
    /// Maximum number of keys in the page.
    pub limit: u32,
}

/// The answer to a [`Scan`]: the keys of one range, as they were at one moment after the request.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Scanned {
    /// The request id, copied from the `Scan`.
    pub ticket: u64,
    /// The keys in ascending order; empty if none are left.
    pub keys: Vec<kv::Key>,
    /// Total number of keys. It is linearizable only if the `Scan` had a limit of 0; otherwise it
    /// reflects the entries that the replica has applied.
    pub total: u64,
}

/// A learner's request for the next page of the tail's rows. The answer is [`Rows`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Fetch {
    /// The epoch in which the state transfer began, which identifies the transfer.
    pub since: u64,
    /// The page starts after this key, or at the first row if `None`.
    pub after: Option<Key>,
}

/// A page of the tail's rows, for its learner.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Rows {
    /// The transfer's epoch, copied from the `Fetch`.
    pub since: u64,
    /// The key before this page, copied from the `Fetch`.
    pub after: Option<Key>,
    /// Consecutive rows of the deduplication table and of the data, in ascending key order.
    pub rows: Vec<(Key, Row)>,
    /// Whether this is the last page.
    pub last: bool,
    /// The tail's commit index when it read this page.
    pub committed: u64,
}

/// A learner's progress report. The tail answers with [`Changes`] while the learner is behind.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Caught {
    /// The epoch in which the state transfer began, which identifies the transfer.
    pub since: u64,
    /// The learner has the effects of every entry up to this index.
    pub upto: u64,
    /// Whether the learner has also finished copying the rows.
    pub done: bool,
}

/// The rows written by entries that the tail has committed and its learner lacks.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Changes {
    /// The epoch in which the state transfer began, which identifies the transfer.
    pub since: u64,
    /// Index of the first entry in `changes`; the others are consecutive.
    pub from: u64,
    /// For each entry, the *current* contents of the rows that it wrote. Operations are never sent,
    /// because the learner may still lack the row that an operation applies to. A tail that retains
    /// its log for returning members adds the entry's log row. For a batch, rows that a later entry
    /// has overwritten are left out, so that a change is no larger than its entry. A
    /// [`Row::Committed`] then gives the index by which the learner will have those rows.
    pub changes: Vec<Vec<(Key, Row)>>,
}

/// A [`Scan`] that a replica forwards to the tail, because its range has a dirty key.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct ScanFor {
    /// The client that the tail answers.
    pub client: Id,
    /// The request id, copied from the `Scan`.
    pub ticket: u64,
    /// The page starts after this key, or at the first key if `None`.
    pub after: Option<kv::Key>,
    /// Maximum number of keys in the page.
    pub limit: u32,
}

/// A request to skip the full copy and get only the missed changes, from a learner that was a
/// member or had finished a copy. The tail answers with [`Resumed`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Resume {
    /// The epoch in which the state transfer began, which identifies the transfer.
    pub since: u64,
    /// The learner has the effects of every entry up to this index.
    pub upto: u64,
    /// Id of the operation at `upto`. If the tail has a different operation at that index, their
    /// histories differ.
    pub last: OpId,
}

/// The tail's answer to a [`Resume`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Resumed {
    /// The transfer's epoch, copied from the `Resume`.
    pub since: u64,
    /// Whether the tail retains all log entries that the learner has missed. If not, a full copy
    /// follows.
    pub goes_on: bool,
}

/// A test of the path to a replica. It goes there directly, or through one coordinator.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ping {
    /// The gateway or coordinator that asks.
    pub origin: Id,
    /// The replica that is to answer.
    pub target: Id,
}

/// A replica's answer to a [`Ping`], which takes the same path back.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pong {
    /// The gateway or coordinator that has asked.
    pub origin: Id,
    /// The replica that answers.
    pub target: Id,
    /// Whether the replica has a lease, which shows that most coordinators hear it.
    pub has_lease: bool,
}

impl Entry {
    /// Returns the size of the entry's keys and values in bytes.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.op.bytes()
    }

    /// Returns the keys of the rows that the entry may write.
    pub fn keys(&self) -> impl Iterator<Item = &kv::Key> {
        let writes = self.op.effects().into_iter().flat_map(|effects| &effects.writes);
        let own = self.op.is_plain().then_some(&self.key);
        writes.map(|(key, _)| key).chain(self.op.written().into_iter().flatten()).chain(own)
    }

    /// Returns the log row to retain after the commit, which has the keys but no values.
    pub(super) fn without_values(&self) -> Row {
        let (id, key) = (self.id, self.key.clone());
        if self.op.is_plain() {
            return Row::Touched { id, key };
        }
        Row::Entry(Entry { id, key, op: Op::of_written(self.keys().cloned().collect()) })
    }
}
