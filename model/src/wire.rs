//! Encodes a protocol's enum of messages by a table, and not by the order of its variants.
//!
//! The encoding needs a format that numbers variants, such as the runtime's.

use serde::de::{DeserializeSeed, EnumAccess, VariantAccess, Visitor};
use serde::{Deserializer, Serialize, Serializer};
use std::fmt::{self, Formatter};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// The first byte of each number that has two bytes.
pub(crate) const PREFIX: u8 = 200;

/// The bytes with which a message begins.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Number {
    /// This byte.
    One(u8),
    /// [`PREFIX`] and this byte. All protocols and the tasks of a node share these numbers.
    Two(u8),
}

impl Hash for Number {
    /// Hashes like the discriminants of nested enums. Symmetry reduction picks states by their
    /// hashes, so a model then has as many states with the released types.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match *self {
            Number::One(byte) => isize::from(byte).hash(hasher),
            Number::Two(byte) => (isize::from(PREFIX), isize::from(byte)).hash(hasher),
        }
    }
}

/// A variant's number and fields, to be encoded.
pub(crate) struct Encoded<'a, T>(pub Number, pub &'a T);

impl<T: Serialize> Serialize for Encoded<'_, T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match *self {
            Encoded(Number::One(byte), fields) => {
                to.serialize_newtype_variant("Message", byte.into(), "", fields)
            }
            Encoded(Number::Two(byte), fields) => {
                let rest = Encoded(Number::One(byte), fields);
                to.serialize_newtype_variant("Message", PREFIX.into(), "", &rest)
            }
        }
    }
}

/// An enum that has a table.
pub(crate) trait Numbered: Sized {
    /// Decodes the fields of the variant with this number.
    fn decode<'de, F: VariantAccess<'de>>(number: Number, fields: F) -> Result<Self, F::Error>;
}

/// Decodes a message. It is `is_prefixed` once it has read [`PREFIX`].
pub(crate) struct Decoder<T> {
    is_prefixed: bool,
    message: PhantomData<T>,
}

impl<T> Decoder<T> {
    pub const START: Self = Decoder { is_prefixed: false, message: PhantomData };
    const PREFIXED: Self = Decoder { is_prefixed: true, message: PhantomData };
}

impl<'de, T: Numbered> DeserializeSeed<'de> for Decoder<T> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        from.deserialize_enum("Message", &[], self)
    }
}

impl<'de, T: Numbered> Visitor<'de> for Decoder<T> {
    type Value = T;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("the number of a message")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<T, A::Error> {
        let (byte, fields) = access.variant()?;
        let number = match byte {
            _ if self.is_prefixed => Number::Two(byte),
            PREFIX => return fields.newtype_variant_seed(Self::PREFIXED),
            _ => Number::One(byte),
        };
        T::decode(number, fields)
    }
}

/// Implements all that depends on the numbers, levels and size bounds of an enum's variants.
/// Variants without fields stay within a node, and so need no level.
macro_rules! table {
    (
        $enum:ident {$(
            $variant:ident = $bytes:ident($byte:literal), level $level:expr
            $(, at most $bound:ident of |$it:ident| $size:expr)? $(, if $check:ident)?;
        )+}
        without fields {$($unit:ident = $unit_bytes:ident($unit_byte:literal);)+}
        $(decoded as the message that has the number {
            $twin:ident = $twin_bytes:ident($twin_byte:literal);
        })?
    ) => {
        impl $enum {
            /// Returns the feature level from which all nodes understand the message.
            pub fn level(&self) -> u32 {
                match self {
                    $($enum::$variant(_) => $level,)+
                    $($enum::$unit => 1,)+
                    $($enum::$twin(_) => 1,)?
                }
            }

            /// Returns the variant's name and its fields.
            pub(crate) fn parts(&self) -> (&'static str, Option<&dyn std::fmt::Debug>) {
                match self {
                    $($enum::$variant(it) => (stringify!($variant), Some(it)),)+
                    $($enum::$unit => (stringify!($unit), None),)+
                    $($enum::$twin(it) => (stringify!($twin), Some(it)),)?
                }
            }

            /// Returns whether the message is within the bounds of its kind.
            pub(crate) fn is_within_bound(&self) -> bool {
                match self {
                    $($($enum::$variant($it) => $size <= $bound,)?)+
                    $($($enum::$variant(it) => $check(it),)?)+
                    _ => true,
                }
            }
        }

        impl serde::Serialize for $enum {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                use $crate::wire::Encoded;
                match self {
                    $($enum::$variant(it) => Encoded($bytes($byte), it).serialize(to),)+
                    $($enum::$unit => Encoded($unit_bytes($unit_byte), &()).serialize(to),)+
                    $($enum::$twin(it) => Encoded($twin_bytes($twin_byte), it).serialize(to),)?
                }
            }
        }

        impl $crate::wire::Numbered for $enum {
            fn decode<'de, F: serde::de::VariantAccess<'de>>(
                number: $crate::wire::Number,
                fields: F,
            ) -> Result<Self, F::Error> {
                match number {
                    $($bytes($byte) => fields.newtype_variant().map($enum::$variant),)+
                    $($unit_bytes($unit_byte) => fields.unit_variant().map(|()| $enum::$unit),)+
                    _ => Err(serde::de::Error::custom("no message has this number")),
                }
            }
        }

        impl<'de> serde::Deserialize<'de> for $enum {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                serde::de::DeserializeSeed::deserialize($crate::wire::Decoder::START, from)
            }
        }

        impl std::hash::Hash for $enum {
            fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
                match self {
                    $($enum::$variant(it) => ($bytes($byte), it).hash(hasher),)+
                    $($enum::$unit => $unit_bytes($unit_byte).hash(hasher),)+
                    $($enum::$twin(it) => (stringify!($twin), it).hash(hasher),)?
                }
            }
        }
    };
}

pub(crate) use table;
