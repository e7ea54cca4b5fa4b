//! Batches, and what executing them yields: see [`machine`](crate::machine).
//!
//! [`Op`] and [`Outcome`] are exhaustive public enums, so they cannot gain variants. Batches,
//! effects and replies are therefore wrapped in a [`Value`] that holds no bytes, in an [`Op::Put`]
//! with the empty key or in an [`Outcome::Value`]. Only this module and `wire` know that. All other
//! code uses [`Op::batch`], [`Op::effects`] and [`Outcome::replies`].

use super::{Content, ContentRef, Key, MAX_KEY_BYTES, Op, Outcome, Value};
use crate::encoding::prints_decoded;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Debug, Formatter};
use std::ops::Bound::{self, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

/// Maximum size in bytes of a batch that every release accepts. The same limit applies to its
/// effects.
pub const MAX_BATCH_BYTES: usize = 8 << 20;

/// Maximum number of writes in a batch's effects that every release accepts.
pub const MAX_WRITES: usize = 100_000;

/// Maximum size in bytes of a batch, or of its effects, from feature level 2 on. It is no setting,
/// so that every replica takes what any head has logged.
pub const LARGE_BATCH_BYTES: usize = 768 << 20;

/// Maximum number of rows that one batch may write from feature level 2 on.
pub const LARGE_WRITES: usize = 16_000_000;

/// Maximum size in bytes of a row that the state machine writes.
pub const MAX_ROW_BYTES: usize = 2 << 20;

/// Commands of several clients, as one request.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[non_exhaustive]
pub struct Batch {
    /// Whether the batch only reads, so that any member may answer it.
    pub is_read: bool,
    /// One group of commands (a *run*) per client, in an encoding that only the state machine
    /// interprets.
    pub runs: Vec<Value>,
    /// Data that several clients' commands may refer to, such as the text of a script.
    pub shared: Vec<Value>,
}

/// The result of a batch. It is valid only after the log prefix on which it was executed.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[non_exhaustive]
pub struct Effects {
    /// The new value of each row, or `None` to delete it, in ascending order of keys.
    #[serde(with = "super::wire::writes")]
    pub writes: Vec<(Key, Option<Value>)>,
    /// Total number of client keys after the batch is applied.
    pub keys: u64,
    /// One reply for each client's group of commands, in the order of `Batch::runs`.
    pub replies: Vec<Value>,
    /// Notifications, such as Pub/Sub messages, that every replica passes to its own node when the
    /// batch commits.
    pub messages: Vec<Value>,
}

/// The structured content that a [`Value`] may hold in place of bytes.
#[derive(Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub(super) enum Payload {
    /// The batch of a request.
    Batch(Batch),
    /// The effects in a log entry.
    Effects(Effects),
    /// The keys that a committed and retained entry wrote.
    Wrote(#[serde(with = "super::wire::keys")] Vec<Key>),
    /// One reply for each client's group of commands in a batch.
    Replies(Vec<Option<Value>>),
    /// A ring's value with its expiry time, full key name or write timestamp.
    Annotated(Annotated),
    /// A batch and the outcome of each attempt to propose it. Used only inside a ring's gateway.
    #[serde(skip)]
    Proposed(Op, Vec<Outcome>),
    /// Plain bytes inside another value. [`Value::payload`] never returns this.
    #[serde(skip)]
    Slice(Slice),
}

/// A string with its metadata: see [`Value::annotated`].
#[derive(Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub(super) struct Annotated {
    pub bytes: Value,
    pub deadline: Option<i64>,
    pub name: Option<Value>,
    /// The write timestamp. It is serialized separately, so that this struct's encoding stays
    /// compatible with earlier releases.
    #[serde(skip)]
    pub time: Option<i64>,
}

/// A range of a value: see [`Value::slice`].
#[derive(Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(super) struct Slice {
    pub whole: Value,
    pub start: usize,
    pub end: usize,
}

impl Slice {
    pub fn bytes(&self) -> &[u8] {
        &self.whole[self.start..self.end]
    }
}

impl Batch {
    /// Creates a batch that may write.
    pub fn writing(runs: Vec<Value>, shared: Vec<Value>) -> Self {
        Batch { is_read: false, runs, shared }
    }

    /// Creates a batch that only reads.
    pub fn reading(runs: Vec<Value>) -> Self {
        Batch { is_read: true, runs, shared: Vec::new() }
    }

    /// Returns the placeholder key (the empty key) for a request that carries a batch to a chain.
    #[doc(hidden)]
    pub fn chain_key() -> Key {
        "".into()
    }

    /// Returns whether the batch is within [`LARGE_BATCH_BYTES`].
    pub(crate) fn fits(&self) -> bool {
        self.bytes() <= LARGE_BATCH_BYTES
    }

    fn bytes(&self) -> usize {
        bytes(&self.runs) + bytes(&self.shared)
    }
}

impl Effects {
    /// Creates effects with an empty `messages` list.
    pub fn new(writes: Vec<(Key, Option<Value>)>, keys: u64, replies: Vec<Value>) -> Self {
        Effects { writes, keys, replies, messages: Vec::new() }
    }

    /// Returns the write to a key, if there is one. `Some(None)` is a delete.
    pub fn write(&self, key: &Key) -> Option<Option<&Value>> {
        let place = self.writes.binary_search_by(|(written, _)| written.cmp(key)).ok()?;
        Some(self.writes[place].1.as_ref())
    }

    /// Returns the writes between two keys.
    pub(crate) fn within(&self, from: Bound<&Key>, to: Bound<&Key>) -> &[(Key, Option<Value>)] {
        let first = self.writes.partition_point(|(key, _)| !(from, Unbounded).contains(key));
        let writes = &self.writes[first..];
        &writes[..writes.partition_point(|(key, _)| (Unbounded, to).contains(key))]
    }

    /// Returns the replies as the outcome of the batch.
    pub fn outcome(&self) -> Outcome {
        Outcome::of_runs(self.replies.iter().cloned().map(Some).collect())
    }

    /// Returns whether the writes are sorted, and the effects are within the size limits of the log
    /// and the store.
    pub(crate) fn fits(&self) -> bool {
        self.is_within(LARGE_WRITES, LARGE_BATCH_BYTES)
            && self.writes.is_sorted_by(|(one, _), (next, _)| one < next)
            && self.writes.iter().all(|(key, value)| is_storable(key, value.as_ref()))
    }

    /// Returns whether the effects are more than older releases accept.
    pub(crate) fn is_large(&self) -> bool {
        !self.is_within(MAX_WRITES, MAX_BATCH_BYTES)
    }

    fn is_within(&self, writes: usize, bytes: usize) -> bool {
        self.writes.len() <= writes && self.bytes() <= bytes
    }

    fn bytes(&self) -> usize {
        let write = |(key, value): &(Key, Option<Value>)| key.len() + bytes(value);
        self.writes.iter().map(write).sum::<usize>() + bytes(&self.replies) + bytes(&self.messages)
    }
}

/// Returns whether a store accepts this row. A key outside `Table::Plain` needs one extra byte to
/// identify its table.
pub(crate) fn is_storable(key: &Key, value: Option<&Value>) -> bool {
    key.len() + usize::from(!key.is_plain()) <= MAX_KEY_BYTES
        && value.is_none_or(|value| value.payload().is_none() && value.len() <= MAX_ROW_BYTES)
}

fn bytes<'a>(values: impl IntoIterator<Item = &'a Value>) -> usize {
    values.into_iter().map(|value| value.len()).sum()
}

impl Payload {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Payload::Batch(batch) => batch.bytes(),
            Payload::Effects(effects) => effects.bytes(),
            Payload::Wrote(keys) => keys.iter().map(|key| key.len()).sum(),
            Payload::Replies(replies) => bytes(replies.iter().flatten()),
            Payload::Annotated(annotated) => annotated.bytes.len(),
            Payload::Proposed(op, _) => op.bytes(),
            Payload::Slice(slice) => slice.bytes().len(),
        }
    }
}

impl Value {
    pub(super) fn holding(payload: Payload) -> Self {
        Value(Content::Payload(Arc::new(payload)))
    }

    pub(super) fn payload(&self) -> Option<&Payload> {
        match self.0.get() {
            ContentRef::Payload(payload) => Some(payload),
            ContentRef::Bytes(_) => None,
        }
    }
}

impl Op {
    /// Wraps a batch as an operation, which is sent with the empty key.
    pub fn of_batch(batch: Batch) -> Self {
        Op::Put(Value::holding(Payload::Batch(batch)))
    }

    /// Wraps a batch's effects as the operation of a log entry.
    pub fn of_effects(effects: Effects) -> Self {
        Op::Put(Value::holding(Payload::Effects(effects)))
    }

    /// Wraps the keys that a committed batch wrote, which is all that the log retains of it.
    pub(crate) fn of_written(keys: Vec<Key>) -> Self {
        Op::Put(Value::holding(Payload::Wrote(keys)))
    }

    /// Returns the batch, if this operation wraps one.
    pub fn batch(&self) -> Option<&Batch> {
        let Payload::Batch(batch) = self.payload()? else { return None };
        Some(batch)
    }

    /// Returns a batch's effects, if this operation wraps them.
    pub fn effects(&self) -> Option<&Effects> {
        let Payload::Effects(effects) = self.payload()? else { return None };
        Some(effects)
    }

    /// Returns the keys that a committed batch wrote, if this operation wraps them.
    pub(crate) fn written(&self) -> Option<&[Key]> {
        let Payload::Wrote(keys) = self.payload()? else { return None };
        Some(keys)
    }

    /// Returns this batch with `outcome` appended to its list of outcomes, which has one for each
    /// time that a ring's gateway has proposed the batch.
    pub(crate) fn with_proposal(&self, outcome: Outcome) -> Self {
        let (op, earlier) = self.proposals();
        let outcomes = earlier.iter().cloned().chain([outcome]).collect();
        Op::Put(Value::holding(Payload::Proposed(op.clone(), outcomes)))
    }

    /// Returns the operation as it was invoked, and the outcome of each attempt by a ring's gateway
    /// to propose it.
    #[doc(hidden)]
    pub fn proposals(&self) -> (&Op, &[Outcome]) {
        let Some(Payload::Proposed(op, outcomes)) = self.payload() else { return (self, &[]) };
        (op, outcomes)
    }

    /// Returns whether this is an ordinary single-key operation, rather than a wrapper for a batch
    /// or another payload.
    pub fn is_plain(&self) -> bool {
        self.values().into_iter().flatten().all(|value| value.payload().is_none())
    }

    pub(super) fn payload(&self) -> Option<&Payload> {
        let Op::Put(value) = self else { return None };
        value.payload()
    }
}

impl Outcome {
    /// Creates the outcome of a batch from one reply per client's group of commands. A reply is
    /// `None` if only the tail can answer those commands.
    pub fn of_runs(replies: Vec<Option<Value>>) -> Self {
        Outcome::Value(Value::holding(Payload::Replies(replies)))
    }

    /// Returns the reply to each client's group of commands, if this is the outcome of a batch.
    pub fn replies(&self) -> Option<&[Option<Value>]> {
        let Outcome::Value(value) = self else { return None };
        let Payload::Replies(replies) = value.payload()? else { return None };
        Some(replies)
    }

    /// Returns the size of a batch's replies in bytes.
    pub(crate) fn reply_bytes(&self) -> usize {
        bytes(self.replies().into_iter().flatten().flatten())
    }
}

impl Debug for Op {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Op::Get => f.write_str("Get"),
            Op::Put(value) => match value.payload().filter(|_| prints_decoded(f)) {
                Some(Payload::Batch(batch)) => batch.fmt(f),
                Some(Payload::Effects(effects)) => effects.fmt(f),
                Some(payload @ (Payload::Wrote(_) | Payload::Proposed(..))) => payload.fmt(f),
                _ => f.debug_tuple("Put").field(value).finish(),
            },
            Op::Create(value) => f.debug_tuple("Create").field(value).finish(),
            Op::Update(value) => f.debug_tuple("Update").field(value).finish(),
            Op::Delete => f.write_str("Delete"),
            Op::CompareAndSwap { expected, new } => {
                let mut op = f.debug_struct("CompareAndSwap");
                op.field("expected", expected).field("new", new).finish()
            }
            Op::Increment(by) => f.debug_tuple("Increment").field(by).finish(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
