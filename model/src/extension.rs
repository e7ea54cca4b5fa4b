//! The messages between nodes' own tasks, such as the audit's and the busy message.
//!
//! An [`Extension`] is such a message. A [`Packet`] is an extension, or a message of the actor
//! whose address it shares. That message keeps its bytes, its hash and its printed form inside a
//! packet.
//!
//! An older node cannot decode an extension. Each therefore has a feature level, and is sent only
//! once the cluster uses that level. A receiver handles it at any level, because another node may
//! learn of the new level first.
//!
//! The variants from `ReadKeys` on are those of a ring's [`Message`](crate::ring::Message). They
//! are here only because 0.1.10 has them, and the enum cannot grow.

use crate::chain;
use crate::ring::group::{KeyPrepare, PromiseKeys, ReadKeys, Votes};
use crate::ring::msg::{Accept, Accepted, Invoke};
use serde::de::value::EnumAccessDeserializer;
use serde::de::{DeserializeSeed, EnumAccess, IntoDeserializer, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// The first byte of every encoded extension. Other messages begin with their variant index.
pub const FIRST_BYTE: u8 = crate::wire::PREFIX;

/// A message added after the `Msg` enums were frozen. Its second encoded byte is its variant index.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Extension {
    /// An [auditor](chain::audit) asks another member for digests of the rows in the key range
    /// `(after, upto]`, as of the log index `committed`.
    AuditQuestion {
        epoch: u64,
        round: u64,
        committed: u64,
        after: Option<chain::Key>,
        upto: Option<chain::Key>,
    },
    /// The answer to an `AuditQuestion`: a digest for each bucket of rows, or `None` for a bucket
    /// that was written after the requested log index.
    AuditAnswer { round: u64, digests: Vec<Option<u64>> },
    /// The sending replica is alive, but [busy](crate::busy) with long work. It asks for no lease.
    Busy,
    /// The sending replica answers its peers, but clients' requests queue up before it.
    Backlog,
    /// The sending replica has been executing this command for long, or no longer executes any:
    /// see [`fatal`](crate::fatal).
    Executing { command: Option<u64> },
    /// A client asks a ring's replica for its votes on a [group](crate::ring::group) of keys.
    ReadKeys(ReadKeys),
    /// The answer to a `ReadKeys`.
    Votes(Votes),
    /// A client submits writes of different keys to a ring's gateway, as a group.
    InvokeKeys(Vec<Invoke>),
    /// A `Prepare` for each key of a group.
    PrepareKeys(Vec<KeyPrepare>),
    /// The answer to a `PrepareKeys`.
    PromiseKeys(PromiseKeys),
    /// An `Accept` for each key of a group.
    AcceptKeys(Vec<Accept>),
    /// The answer to an `AcceptKeys`.
    AcceptedKeys(Vec<Accepted>),
    /// A ring's replica tells itself that its disk has all earlier saves.
    Synced,
    /// A node tells its ring's replica that it is about to stop.
    Stopping,
}

/// The facts that a node needs to send or accept an extension.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Listed {
    /// The message's second encoded byte.
    pub number: u8,
    /// The feature level from which all nodes understand it.
    pub level: u32,
    /// Its maximum encoded size. A node's tasks drop a longer one before they decode it. An actor
    /// gets any that the transport admits, and checks its number of keys.
    pub max_bytes: usize,
}

/// All extensions, in the order of their variants.
pub const LIST: [Listed; 14] = [
    Listed { number: 0, level: 1, max_bytes: 4096 }, // AuditQuestion
    Listed { number: 1, level: 1, max_bytes: 4096 }, // AuditAnswer
    Listed { number: 2, level: 2, max_bytes: 2 },    // Busy
    Listed { number: 3, level: 3, max_bytes: 2 },    // Backlog
    Listed { number: 4, level: 3, max_bytes: 12 },   // Executing
    Listed { number: 5, level: 3, max_bytes: 128 << 10 }, // ReadKeys
    Listed { number: 6, level: 3, max_bytes: 3 << 20 }, // Votes
    Listed { number: 7, level: 3, max_bytes: 2 << 20 }, // InvokeKeys
    Listed { number: 8, level: 3, max_bytes: 256 << 10 }, // PrepareKeys
    Listed { number: 9, level: 3, max_bytes: 3 << 20 }, // PromiseKeys
    Listed { number: 10, level: 3, max_bytes: 3 << 20 }, // AcceptKeys
    Listed { number: 11, level: 3, max_bytes: 32 << 10 }, // AcceptedKeys
    Listed { number: 12, level: 3, max_bytes: 2 },   // Synced
    Listed { number: 13, level: 3, max_bytes: 2 },   // Stopping
];

impl Extension {
    /// Returns this message's row of [`LIST`].
    pub fn listed(&self) -> Listed {
        LIST[match self {
            Extension::AuditQuestion { .. } => 0,
            Extension::AuditAnswer { .. } => 1,
            Extension::Busy => 2,
            Extension::Backlog => 3,
            Extension::Executing { .. } => 4,
            Extension::ReadKeys(_) => 5,
            Extension::Votes(_) => 6,
            Extension::InvokeKeys(_) => 7,
            Extension::PrepareKeys(_) => 8,
            Extension::PromiseKeys(_) => 9,
            Extension::AcceptKeys(_) => 10,
            Extension::AcceptedKeys(_) => 11,
            Extension::Synced => 12,
            Extension::Stopping => 13,
        }]
    }

    /// Returns the packet to send, or `None` while the feature level in use is too low.
    pub fn at_level<M>(self, in_use: u32) -> Option<Packet<M>> {
        (in_use >= self.listed().level).then_some(Packet::Extension(self))
    }
}

/// A message of the released enum `M`, or an extension. It can be decoded only from a format that
/// numbers variants, such as the runtime's.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub enum Packet<M> {
    Released(M),
    /// A newer message. Senders construct this variant with [`Extension::at_level`].
    Extension(Extension),
}

impl<M> Packet<M> {
    /// Returns the message, if it is a released one.
    pub fn released(&self) -> Option<&M> {
        let Packet::Released(msg) = self else { return None };
        Some(msg)
    }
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
