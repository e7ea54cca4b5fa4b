//! How keys, values, operations and outcomes are serialized.
//!
//! A key and a value are each one byte string. An operation or outcome that holds a
//! [payload](super::batch) is encoded as an extra, last variant, and a key's table is written by
//! whatever holds the key. So data without batches has the same encoding in every release.

use super::batch::Payload;
use super::{Bytes, Content, ContentRef, Key, Op, Outcome, Refusal, Table, Value};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::fmt::{self, Formatter};

#[derive(Deserialize, Serialize)]
#[serde(rename = "Key")]
struct WireKey<B>(B);

#[derive(Deserialize, Serialize)]
#[serde(rename = "Value")]
struct WireValue<B>(B);

#[derive(Deserialize, Serialize)]
#[serde(rename = "Op")]
enum WireOp<V, P> {
    Get,
    Put(V),
    Create(V),
    Update(V),
    Delete,
    CompareAndSwap { expected: V, new: V },
    Increment(i64),
    Payload(P),
}

#[derive(Deserialize, Serialize)]
#[serde(rename = "Outcome")]
enum WireOutcome<V, P> {
    Value(V),
    Done,
    Number(i64),
    Refused(Refusal),
    Unknown,
    Payload(P),
}

/// A key with its table.
#[derive(Deserialize, Serialize)]
pub(crate) struct RowKey(Table, Bytes);

impl From<Key> for RowKey {
    fn from(key: Key) -> Self {
        RowKey(key.table, key.bytes)
    }
}

impl From<RowKey> for Key {
    fn from(RowKey(table, bytes): RowKey) -> Self {
        Key { table, bytes }
    }
}

/// Serialization of a list of keys with their tables.
pub(super) mod keys {
    use super::{Deserialize, Deserializer, Key, RowKey, Serializer};

    pub fn serialize<S: Serializer>(keys: &[Key], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(keys.iter().map(|key| (key.table, &key.bytes)))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Key>, D::Error> {
        Ok(Vec::<RowKey>::deserialize(from)?.into_iter().map(Key::from).collect())
    }
}

/// Serialization of a list of writes, with the tables of their keys.
pub(super) mod writes {
    use super::{Deserialize, Deserializer, Key, RowKey, Serializer, Value};

    type Write = (Key, Option<Value>);

    pub fn serialize<S: Serializer>(writes: &[Write], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(writes.iter().map(|(key, value)| ((key.table, &key.bytes), value)))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Write>, D::Error> {
        let writes = Vec::<(RowKey, Option<Value>)>::deserialize(from)?;
        Ok(writes.into_iter().map(|(key, value)| (key.into(), value)).collect())
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !self.is_plain() {
            return Err(ser::Error::custom("the key of a machine's row would lose its table"));
        }
        WireKey(&self.bytes).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let WireKey(bytes) = WireKey::deserialize(deserializer)?;
        Ok(Key { table: Table::Plain, bytes })
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.get() {
            ContentRef::Bytes(bytes) => WireValue(ByteString(bytes)).serialize(serializer),
            ContentRef::Payload(_) => Err(ser::Error::custom("a batch is not the value of a key")),
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let WireValue(bytes) = WireValue::deserialize(deserializer)?;
        Ok(Value(Content::Bytes(bytes)))
    }
}

impl Serialize for Op {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let wire: WireOp<&Value, &Payload> = match self {
            Op::Get => WireOp::Get,
            Op::Put(value) => value.payload().map_or(WireOp::Put(value), WireOp::Payload),
            Op::Create(value) => WireOp::Create(value),
            Op::Update(value) => WireOp::Update(value),
            Op::Delete => WireOp::Delete,
            Op::CompareAndSwap { expected, new } => WireOp::CompareAndSwap { expected, new },
            Op::Increment(by) => WireOp::Increment(*by),
        };
        wire.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Op {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match WireOp::deserialize(deserializer)? {
            WireOp::Get => Op::Get,
            WireOp::Put(value) => Op::Put(value),
            WireOp::Create(value) => Op::Create(value),
            WireOp::Update(value) => Op::Update(value),
            WireOp::Delete => Op::Delete,
            WireOp::CompareAndSwap { expected, new } => Op::CompareAndSwap { expected, new },
            WireOp::Increment(by) => Op::Increment(by),
            WireOp::Payload(payload) => Op::Put(Value::holding(payload)),
        })
    }
}

impl Serialize for Outcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let wire: WireOutcome<&Value, &Payload> = match self {
            Outcome::Value(value) => {
                value.payload().map_or(WireOutcome::Value(value), WireOutcome::Payload)
            }
            Outcome::Done => WireOutcome::Done,
            Outcome::Number(number) => WireOutcome::Number(*number),
            Outcome::Refused(refusal) => WireOutcome::Refused(*refusal),
            Outcome::Unknown => WireOutcome::Unknown,
        };
        wire.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Outcome {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match WireOutcome::deserialize(deserializer)? {
            WireOutcome::Value(value) => Outcome::Value(value),
            WireOutcome::Done => Outcome::Done,
            WireOutcome::Number(number) => Outcome::Number(number),
            WireOutcome::Refused(refusal) => Outcome::Refused(refusal),
            WireOutcome::Unknown => Outcome::Unknown,
            WireOutcome::Payload(payload) => Outcome::Value(Value::holding(payload)),
        })
    }
}

struct ByteString<'a>(&'a [u8]);

impl Serialize for ByteString<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Bytes;
            fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
                f.write_str("a byte string")
            }
            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
                Ok(Bytes(bytes.into()))
            }
            fn visit_byte_buf<E: de::Error>(self, bytes: Vec<u8>) -> Result<Bytes, E> {
                Ok(Bytes(bytes.into()))
            }
            fn visit_seq<A: de::SeqAccess<'de>>(self, mut seq: A) -> Result<Bytes, A::Error> {
                // Formats without byte strings (JSON) encode them as arrays of numbers.
                let mut bytes = Vec::new();
                while let Some(byte) = seq.next_element()? {
                    bytes.push(byte);
                }
                Ok(Bytes(bytes.into()))
            }
        }
        deserializer.deserialize_bytes(Visitor)
    }
}

#[cfg(test)]
mod tests;
