//! Messages that were added after the released `Msg` enums were closed.
//!
//! An [`Extension`] is such a message, and that enum grows at its end. A [`Packet`] is a released
//! message or an extension, and is the `Msg` of an actor that handles both. Inside a packet a
//! released message keeps its bytes, its hash and its printed form. So an actor that changes over
//! to packets still understands older nodes and recorded traces.
//!
//! An older node cannot decode an extension. Each therefore has a feature level, and is sent only
//! once the cluster uses that level. A receiver handles it at any level, because another node may
//! learn of the new level first.
//!
//! This module is no part of the released API. Match on `Extension` without a wildcard, so that the
//! compiler finds each place that a new message concerns.

use crate::chain;
use serde::de::value::EnumAccessDeserializer;
use serde::de::{DeserializeSeed, EnumAccess, IntoDeserializer, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// The first byte of every extension. A released message begins with the position of its variant.
pub const FIRST_BYTE: u8 = 200;

/// A message that no released enum has. The position of its variant is its second byte.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Extension {
    /// An [auditor](chain::audit) asks another member for the digests of the rows behind `after`
    /// and up to `upto`, as of the index `committed`.
    AuditQuestion {
        epoch: u64,
        round: u64,
        committed: u64,
        after: Option<chain::Key>,
        upto: Option<chain::Key>,
    },
    /// The member answers with a digest of each bucket that has not been written since.
    AuditAnswer { round: u64, digests: Vec<Option<u64>> },
}

impl Extension {
    /// Returns the feature level from which all nodes understand this message.
    fn level(&self) -> u32 {
        match self {
            Extension::AuditQuestion { .. } | Extension::AuditAnswer { .. } => 1,
        }
    }

    /// Returns the packet to send, or `None` while the feature level in use is too low.
    pub fn at_level<M>(self, in_use: u32) -> Option<Packet<M>> {
        (in_use >= self.level()).then_some(Packet::Extension(self))
    }
}

/// A message of the released enum `M`, or an extension. It can be decoded only from a format that
/// numbers variants, such as the runtime's.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub enum Packet<M> {
    Released(M),
    /// Senders get this from [`Extension::at_level`].
    Extension(Extension),
}

impl<M: Debug> Debug for Packet<M> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Packet::Released(msg) => msg.fmt(f),
            Packet::Extension(msg) => msg.fmt(f),
        }
    }
}

impl<M: Hash> Hash for Packet<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self {
            Packet::Released(msg) => msg.hash(hasher),
            Packet::Extension(msg) => (isize::from(FIRST_BYTE), msg).hash(hasher),
        }
    }
}

/// The variant number that is encoded as [`FIRST_BYTE`].
const TAG: u32 = FIRST_BYTE as u32;

impl<M: Serialize> Serialize for Packet<M> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Packet::Released(msg) => msg.serialize(to),
            Packet::Extension(msg) => to.serialize_newtype_variant("Packet", TAG, "Extension", msg),
        }
    }
}

impl<'de, M: Deserialize<'de>> Deserialize<'de> for Packet<M> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_enum("Packet", &[], PacketVisitor(PhantomData))
    }
}

struct PacketVisitor<M>(PhantomData<M>);

impl<'de, M: Deserialize<'de>> Visitor<'de> for PacketVisitor<M> {
    type Value = Packet<M>;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a released message or an extension")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<Packet<M>, A::Error> {
        match access.variant()? {
            (TAG, fields) => fields.newtype_variant().map(Packet::Extension),
            (tag, fields) => {
                let variant = EnumAccessDeserializer::new(Tagged(tag, fields));
                M::deserialize(variant).map(Packet::Released)
            }
        }
    }
}

/// A variant whose number has been read, and whose fields have not.
struct Tagged<F>(u32, F);

impl<'de, F: VariantAccess<'de>> EnumAccess<'de> for Tagged<F> {
    type Error = F::Error;
    type Variant = F;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, F), F::Error> {
        seed.deserialize(self.0.into_deserializer()).map(|tag| (tag, self.1))
    }
}

#[cfg(test)]
mod tests;
