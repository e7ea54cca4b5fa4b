//! Values annotated with an expiry time or a full key name, as stored in a ring's registers.
//!
//! The public struct for a register's content cannot gain fields, and a stored value is arbitrary
//! bytes. So the annotations are carried inside the [`Value`], and only the serialized form of an
//! optional value has extra variants.

use super::Value;
use super::batch::{Annotated, Payload};

impl Value {
    /// Attaches an expiry time in milliseconds since 1970, and the full name of a key that is too
    /// long for a register. Only the state machine interprets them.
    pub fn annotated(self, deadline: Option<i64>, name: Option<Value>) -> Self {
        self.annotated_at(None, deadline, name)
    }

    /// Annotates the value like [`annotated`](Self::annotated), and also attaches its write
    /// timestamp. Timestamps require cluster feature level 2 or higher.
    #[doc(hidden)]
    pub fn annotated_at(
        self,
        time: Option<i64>,
        deadline: Option<i64>,
        name: Option<Value>,
    ) -> Self {
        let bytes = self.annotation().map_or_else(|| self.clone(), |it| it.bytes.clone());
        if deadline.is_none() && name.is_none() && time.is_none() {
            return bytes;
        }
        Value::holding(Payload::Annotated(Annotated { bytes, deadline, name, time }))
    }

    /// Returns the write timestamp that [`annotated_at`](Self::annotated_at) has attached.
    #[doc(hidden)]
    pub fn time(&self) -> Option<i64> {
        self.annotation()?.time
    }

    /// Returns the expiry time that [`annotated`](Self::annotated) has attached.
    pub fn deadline(&self) -> Option<i64> {
        self.annotation()?.deadline
    }

    /// Returns the full key name that [`annotated`](Self::annotated) has attached.
    pub fn name(&self) -> Option<&Value> {
        self.annotation()?.name.as_ref()
    }

    /// Returns the size in bytes of the value and its attached key name.
    pub(crate) fn weight(&self) -> usize {
        self.len() + self.name().map_or(0, |name| name.len())
    }

    pub(super) fn annotation(&self) -> Option<&Annotated> {
        let Payload::Annotated(annotated) = self.payload()? else { return None };
        Some(annotated)
    }
}

/// Serialization of a register's optional value. Absent and unannotated values are encoded exactly
/// like an `Option`. Human-readable formats such as JSON support only those two cases.
pub(crate) mod held {
    use super::{Annotated, Payload, Value};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Deserialize, Serialize)]
    enum Held<V, A> {
        Nothing,
        Plain(V),
        Annotated(A),
        Timed(A, i64),
    }

    pub fn serialize<S: Serializer>(held: &Option<Value>, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            return held.serialize(to);
        }
        let wire: Held<&Value, &Annotated> = match held {
            None => Held::Nothing,
            Some(value) => value.annotation().map_or(Held::Plain(value), |it| {
                it.time.map_or(Held::Annotated(it), |time| Held::Timed(it, time))
            }),
        };
        wire.serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Value>, D::Error> {
        if from.is_human_readable() {
            return Option::deserialize(from);
        }
        Ok(match Held::deserialize(from)? {
            Held::Nothing => None,
            Held::Plain(value) => Some(value),
            Held::Annotated(annotated) => Some(Value::holding(Payload::Annotated(annotated))),
            Held::Timed(it, time) => Some(it.bytes.annotated_at(Some(time), it.deadline, it.name)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotated_value_has_its_bytes_and_differs_from_them() {
        let plain = Value::from("abc");
        for (deadline, name, weight) in
            [(Some(7), None, 3), (None, Some("long"), 7), (Some(7), Some("long"), 7)]
        {
            let name = name.map(Value::from);
            let value = plain.clone().annotated(deadline, name.clone());
            assert_eq!((value.deadline(), value.name()), (deadline, name.as_ref()));
            assert_eq!((&*value, value.weight()), (&b"abc"[..], weight));
            assert_eq!(&*value.clone().into_shared(), b"abc");
            assert_ne!(value, plain);
            assert_eq!(value.annotated(None, None), plain);
        }
        assert_eq!((plain.deadline(), plain.name(), plain.weight()), (None, None, 3));
    }

    #[test]
    fn a_time_follows_the_released_annotation() {
        let value = Value::from("v").annotated_at(Some(4), None, None);
        assert_eq!((value.time(), &*value), (Some(4), &b"v"[..]));
        let content = crate::ring::Content { value: Some(value), ..Default::default() };
        let config = bincode::config::standard();
        let bytes = bincode::serde::encode_to_vec(&content, config).unwrap();
        assert_eq!(bytes, [0, 3, 1, b'v', 0, 0, 8, 0]);
        assert_eq!(bincode::serde::decode_from_slice(&bytes, config).unwrap(), (content, 8));
    }
}
