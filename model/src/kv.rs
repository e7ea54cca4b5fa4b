//! The requests that the protocols carry: batches of commands, and operations on one key.
//!
//! A node sends its clients' commands as a [`Batch`]. The protocols do not look inside it. On a
//! chain a [`Machine`](crate::machine::Machine) executes it on any keys, and its [`Effects`], the
//! writes and the replies, are replicated. On a ring a batch works on a single key.
//!
//! The simpler request is one operation on one key, which [`Op::apply`] specifies. Many models and
//! programs that embed the actors send these. A ring's node sends them only to rewrite, list and
//! flush keys. A chain's replicas call `apply` when an operation commits, a ring's gateway when it
//! proposes one, and the linearizability checker to judge what clients saw. Linearizability is
//! local (Herlihy & Wing, "Linearizability: A Correctness Condition for Concurrent Objects", TOPLAS
//! 1990, section 3.2), so histories of operations are checked key by key.
//!
//! Both batches and single-key operations are sent as an [`Op`]: see [`Op::of_batch`] and
//! [`Op::batch`].

mod annotated;
pub(crate) mod batch;
mod slice;
mod wire;

pub use batch::{Batch, Effects, MAX_BATCH_BYTES, MAX_ROW_BYTES, MAX_WRITES};
#[doc(hidden)]
pub use batch::{LARGE_BATCH_BYTES, LARGE_WRITES};
pub(crate) use {annotated::held, batch::is_storable, wire::RowKey};

use batch::Payload;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::cmp::Ordering;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

/// Maximum key length, in bytes. LMDB's limit is 511 bytes, one of which names the table.
pub const MAX_KEY_BYTES: usize = 510;

/// Maximum value length, in bytes: 1 MiB.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// A key: up to [`MAX_KEY_BYTES`] bytes, ordered as bytes within its [`Table`].
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub struct Key {
    table: Table,
    bytes: Bytes,
}

/// The namespace of a key. Operations on one key use only [`Table::Plain`].
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Table {
    /// Clients' keys, each with its value.
    Plain,
    /// State-machine rows that each represent one client-visible key.
    Keys,
    /// The state machine's auxiliary rows, which are not counted as client keys.
    Parts,
}

/// A value: up to [`MAX_VALUE_BYTES`] bytes. Cloning it copies a pointer.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub struct Value(Content);

/// A third variant would make every value larger, so a slice is stored as a payload.
#[derive(Clone)]
enum Content {
    Bytes(Bytes),
    Payload(Arc<Payload>),
}

/// What a value holds, however it is stored.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
enum ContentRef<'a> {
    Bytes(&'a [u8]),
    Payload(&'a Arc<Payload>),
}

/// Shared, immutable bytes that serialize as one byte string rather than as a sequence of numbers.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct Bytes(Arc<[u8]>);

/// One operation on one key, or an encoded [batch](Op::of_batch).
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Op {
    /// Reads the value; refused as [`Refusal::Absent`] if the key does not exist.
    Get,
    /// Writes the value, whether or not the key exists.
    Put(Value),
    /// Writes the value only if the key is absent.
    Create(Value),
    /// Writes the value only if the key is present.
    Update(Value),
    /// Removes the key; refused as [`Refusal::Absent`] if the key does not exist.
    Delete,
    /// Writes `new` only if the key's value is `expected`.
    CompareAndSwap {
        /// The value that the key must hold for the write to happen.
        expected: Value,
        /// The value to write.
        new: Value,
    },
    /// Adds to the value, a decimal integer; an absent key counts as 0.
    Increment(i64),
}

/// The result of an operation, as its client sees it.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Outcome {
    /// An [`Op::Get`] found this value.
    Value(Value),
    /// The write happened.
    Done,
    /// The [`Op::Increment`] happened, and this is the key's new value.
    Number(i64),
    /// The operation changed nothing, and never will.
    Refused(Refusal),
    /// The deadline passed, or a ring's register no longer has enough history to determine the
    /// outcome. The operation may have happened, may happen later, or may never happen.
    Unknown,
}

/// Why an operation was refused.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Refusal {
    /// The key does not exist.
    Absent,
    /// The key already exists.
    Exists,
    /// The key's value differs from the expected value.
    Mismatch,
    /// The value is not a decimal integer of 64 bits.
    NotANumber,
    /// The sum does not fit into 64 bits.
    Overflow,
    /// The key is longer than [`MAX_KEY_BYTES`] or the value is longer than [`MAX_VALUE_BYTES`].
    TooLarge,
    /// The operation timed out, and certainly had no effect: it is a read, or a write that was
    /// never sent to a chain or proposed on a ring.
    Unavailable,
}

/// The identity of an operation, the same in every retry of it.
///
/// Invariant: a request slot (`lane`) has at most one operation outstanding, and within an
/// incarnation its `seq` only grows (gaps are allowed).
#[derive(Clone, Copy, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct OpId {
    /// The gateway that submitted the operation and receives its reply.
    pub gateway: Id,
    /// The gateway's durable boot counter at the time of the invocation.
    pub incarnation: u32,
    /// The gateway's request slot that holds the operation.
    pub lane: u32,
    /// The operation's sequence number within its request slot.
    pub seq: u64,
}

impl Op {
    /// Returns the key's next value and the operation's outcome. This is the sequential
    /// specification of operations on one key; it does not execute batches.
    pub fn apply(&self, current: Option<&Value>) -> (Option<Value>, Outcome) {
        use Outcome::{Done, Number, Refused};
        let unchanged = |refusal| (current.cloned(), Refused(refusal));
        match (self, current) {
            (Op::Get, Some(value)) => (Some(value.clone()), Outcome::Value(value.clone())),
            (Op::Get | Op::Update(_) | Op::Delete | Op::CompareAndSwap { .. }, None) => {
                unchanged(Refusal::Absent)
            }
            (Op::Put(value), _) => (Some(value.clone()), Done),
            (Op::Create(value), None) => (Some(value.clone()), Done),
            (Op::Create(_), Some(_)) => unchanged(Refusal::Exists),
            (Op::Update(value), Some(_)) => (Some(value.clone()), Done),
            (Op::Delete, Some(_)) => (None, Done),
            (Op::CompareAndSwap { expected, new }, Some(value)) if expected == value => {
                (Some(new.clone()), Done)
            }
            (Op::CompareAndSwap { .. }, Some(_)) => unchanged(Refusal::Mismatch),
            (Op::Increment(by), _) => match current.map_or(Some(0), Value::as_number) {
                None => unchanged(Refusal::NotANumber),
                Some(number) => match number.checked_add(*by) {
                    None => unchanged(Refusal::Overflow),
                    Some(sum) => (Some(Value::from(sum)), Number(sum)),
                },
            },
        }
    }

    /// Returns whether the operation changes nothing, whatever the key holds.
    pub fn is_read(&self) -> bool {
        match self {
            Op::Get => true,
            Op::Put(_) => self.batch().is_some_and(|batch| batch.is_read),
            Op::Create(_)
            | Op::Update(_)
            | Op::Delete
            | Op::CompareAndSwap { .. }
            | Op::Increment(_) => false,
        }
    }

    /// Returns the value that the operation writes, and the value that it expects to find.
    pub fn values(&self) -> [Option<&Value>; 2] {
        match self {
            Op::Put(new) | Op::Create(new) | Op::Update(new) => [Some(new), None],
            Op::CompareAndSwap { expected, new } => [Some(new), Some(expected)],
            Op::Get | Op::Delete | Op::Increment(_) => [None, None],
        }
    }

    /// Returns the size in bytes of the operation's values, or of its batch.
    pub fn bytes(&self) -> usize {
        let plain = || self.values().into_iter().flatten().map(|value| value.len()).sum();
        self.payload().map_or_else(plain, Payload::bytes)
    }

    /// Checks that this is a single-key operation on a key of `Table::Plain`, within the size
    /// limits.
    ///
    /// # Errors
    /// [`Refusal::TooLarge`].
    pub fn check(&self, key: &Key) -> Result<(), Refusal> {
        let is_long = |value: &Value| value.len() > MAX_VALUE_BYTES;
        if key.len() > MAX_KEY_BYTES
            || self.values().into_iter().flatten().any(is_long)
            || !(key.is_plain() && self.is_plain())
        {
            return Err(Refusal::TooLarge);
        }
        Ok(())
    }
}

impl Key {
    /// Creates a key in a table, without copying the bytes.
    pub fn of(table: Table, bytes: Arc<[u8]>) -> Self {
        Key { table, bytes: Bytes(bytes) }
    }

    /// Returns the key's table.
    pub fn table(&self) -> Table {
        self.table
    }

    /// Returns the key's bytes, without copying them.
    pub fn into_shared(self) -> Arc<[u8]> {
        self.bytes.0
    }

    pub(crate) fn is_plain(&self) -> bool {
        self.table == Table::Plain
    }

    /// Returns whether this key's row counts towards the number of client keys.
    pub(crate) fn is_counted(&self) -> bool {
        self.table != Table::Parts
    }
}

impl Value {
    /// Creates a value, without copying the bytes.
    pub fn of(bytes: Arc<[u8]>) -> Self {
        Value(Content::Bytes(Bytes(bytes)))
    }

    /// Returns the value's bytes, without copying them.
    pub fn into_shared(self) -> Arc<[u8]> {
        match self.0 {
            Content::Bytes(bytes) => bytes.0,
            Content::Payload(_) => match self.annotation() {
                Some(annotated) => annotated.bytes.clone().into_shared(),
                None => self[..].into(),
            },
        }
    }

    /// Parses the value as a decimal integer, as Redis does: an optional minus sign and digits, no
    /// white space, no plus sign, no leading zeros.
    pub fn as_number(&self) -> Option<i64> {
        let number: i64 = std::str::from_utf8(self).ok()?.parse().ok()?;
        (number.to_string().as_bytes() == &**self).then_some(number)
    }
}

impl Content {
    #[inline]
    fn get(&self) -> ContentRef<'_> {
        match self {
            Content::Bytes(bytes) => ContentRef::Bytes(&bytes.0),
            Content::Payload(payload) => match &**payload {
                Payload::Slice(slice) => ContentRef::Bytes(slice.bytes()),
                _ => ContentRef::Payload(payload),
            },
        }
    }
}

impl Eq for Content {}

impl PartialEq for Content {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Ord for Content {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.get().cmp(&other.get())
    }
}

impl PartialOrd for Content {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Value::from(number.to_string().as_str())
    }
}

impl Debug for OpId {
    /// Prints `gateway.incarnation/lane#seq`, short enough for sequence diagrams.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let OpId { gateway, incarnation, lane, seq } = self;
        write!(f, "{}.{incarnation}/{lane}#{seq}", usize::from(*gateway))
    }
}

macro_rules! from_bytes {
    ($name:ident, $of:expr) => {
        impl From<&[u8]> for $name {
            fn from(bytes: &[u8]) -> Self {
                $of(bytes.into())
            }
        }
        impl From<Vec<u8>> for $name {
            fn from(bytes: Vec<u8>) -> Self {
                $of(bytes.into())
            }
        }
        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                text.as_bytes().into()
            }
        }
    };
}
from_bytes!(Key, |bytes| Key::of(Table::Plain, bytes));
from_bytes!(Value, Value::of);

impl Deref for Key {
    type Target = [u8];
    fn deref(&self) -> &[u8] {
        &self.bytes.0
    }
}

impl Deref for Value {
    type Target = [u8];
    fn deref(&self) -> &[u8] {
        match self.0.get() {
            ContentRef::Bytes(bytes) => bytes,
            ContentRef::Payload(_) => self.annotation().map_or(&[], |it| &it.bytes),
        }
    }
}

// Recorded traces contain state hashes, which must stay stable. So plain keys and values hash only
// their bytes.
impl Hash for Key {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.bytes.hash(hasher);
        if !self.is_plain() {
            self.table.hash(hasher);
        }
    }
}

impl Hash for Value {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self.0.get() {
            ContentRef::Bytes(bytes) => bytes.hash(hasher),
            ContentRef::Payload(payload) => payload.hash(hasher),
        }
    }
}

impl Debug for Key {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if !self.is_plain() {
            write!(f, "{:?}:", self.table)?;
        }
        write!(f, "\"{}\"", self.escape_ascii())
    }
}

impl Debug for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.payload() {
            Some(payload) => payload.fmt(f),
            None => write!(f, "\"{}\"", self.escape_ascii()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::de;

    fn value(text: &str) -> Value {
        Value::from(text)
    }

    #[test]
    fn every_operation_on_a_present_and_on_an_absent_key() {
        let (a, b) = (value("a"), value("b"));
        let refused = Outcome::Refused;
        let swap =
            |expected: &Value| Op::CompareAndSwap { expected: expected.clone(), new: b.clone() };
        for (op, before, after, outcome) in [
            (Op::Get, None, None, refused(Refusal::Absent)),
            (Op::Get, Some(&a), Some(&a), Outcome::Value(a.clone())),
            (Op::Put(b.clone()), None, Some(&b), Outcome::Done),
            (Op::Put(b.clone()), Some(&a), Some(&b), Outcome::Done),
            (Op::Create(b.clone()), None, Some(&b), Outcome::Done),
            (Op::Create(b.clone()), Some(&a), Some(&a), refused(Refusal::Exists)),
            (Op::Update(b.clone()), None, None, refused(Refusal::Absent)),
            (Op::Update(b.clone()), Some(&a), Some(&b), Outcome::Done),
            (Op::Delete, None, None, refused(Refusal::Absent)),
            (Op::Delete, Some(&a), None, Outcome::Done),
            (swap(&a), None, None, refused(Refusal::Absent)),
            (swap(&a), Some(&a), Some(&b), Outcome::Done),
            (swap(&b), Some(&a), Some(&a), refused(Refusal::Mismatch)),
            (Op::Increment(1), Some(&a), Some(&a), refused(Refusal::NotANumber)),
        ] {
            assert_eq!(op.apply(before), (after.cloned(), outcome), "{op:?} on {before:?}");
        }
    }

    #[test]
    fn increments_count_from_zero_and_refuse_to_overflow() {
        assert_eq!(Op::Increment(-2).apply(None), (Some(value("-2")), Outcome::Number(-2)));
        let most = Value::from(i64::MAX);
        let refused = Outcome::Refused(Refusal::Overflow);
        assert_eq!(Op::Increment(1).apply(Some(&most)), (Some(most.clone()), refused));
    }

    #[test]
    fn numbers_are_read_as_redis_reads_them() {
        for (text, number) in [("0", Some(0)), ("-7", Some(-7)), ("42", Some(42))] {
            assert_eq!(value(text).as_number(), number);
        }
        for text in ["", " 1", "1 ", "+1", "01", "-0", "1.0", "9223372036854775808"] {
            assert_eq!(value(text).as_number(), None, "{text:?}");
        }
    }

    #[test]
    fn limits_are_inclusive() {
        let key = Key::from(vec![b'k'; MAX_KEY_BYTES]);
        assert_eq!(Op::Put(Value::from(vec![0; MAX_VALUE_BYTES])).check(&key), Ok(()));
        let too_large = Err(Refusal::TooLarge);
        assert_eq!(Op::Put(Value::from(vec![0; MAX_VALUE_BYTES + 1])).check(&key), too_large);
        assert_eq!(Op::Get.check(&Key::from(vec![b'k'; MAX_KEY_BYTES + 1])), too_large);
    }

    #[test]
    fn bytes_are_read_from_a_format_that_spells_them_as_numbers() {
        let numbers = de::value::SeqDeserializer::<_, de::value::Error>::new(b"ab".iter().copied());
        assert_eq!(Bytes::deserialize(numbers).map(|bytes| Value::of(bytes.0)), Ok(value("ab")));
    }

    #[test]
    fn keys_of_different_tables_hash_and_print_differently() {
        fn hash(value: &impl Hash) -> u64 {
            let mut hasher = std::hash::DefaultHasher::new();
            value.hash(&mut hasher);
            hasher.finish()
        }
        let keys = [Table::Plain, Table::Keys, Table::Parts].map(|it| Key::of(it, b"k"[..].into()));
        assert_eq!(format!("{keys:?}"), r#"["k", Keys:"k", Parts:"k"]"#);
        assert_eq!(keys.each_ref().map(Key::is_counted), [true, true, false]);
        assert_ne!(hash(&keys[1]), hash(&keys[2]));
        assert_eq!([hash(&keys[0]), hash(&value("k"))], [hash(&&b"k"[..]); 2], "as in a trace");
        let replies = |reply| Outcome::of_runs(vec![Some(value(reply))]);
        assert_ne!(hash(&replies("a")), hash(&replies("b")));
        assert_eq!(format!("{:?}", replies("a")), r#"Value(Replies([Some("a")]))"#);
    }
}
