//! Serialization. This is the only module of the runtime that uses bincode.
//!
//! Messages, saves and traces all pass through [`encode`] and [`decode`]. The format is that of
//! bincode 2 with its standard configuration, and it is written down here so that it can outlive
//! that crate:
//!
//! - Integers of more than one byte have a *variable-length* encoding: a value up to 250 is that
//!   one byte; otherwise a byte 251, 252, 253 or 254 is followed by the value in 2, 4, 8 or 16
//!   bytes, little endian. Signed integers are zigzag-encoded first (0, -1, 1, -2 become 0, 1, 2,
//!   3). `u8` and `i8` are one plain byte, `bool` is 0 or 1, floats are their IEEE bytes, little
//!   endian, a `char` is its UTF-8 bytes.
//! - A struct or tuple is its fields in order. An enum is its variant's index, as a variable-length
//!   `u32`, then the fields. `Option` is 0, or 1 and the value. `()` is nothing.
//! - A sequence, map, string or byte string is its length, as a variable-length `u64`, then its
//!   elements.
//!
//! The format has no field names or types, so changing a type changes the protocol. Types that use
//! serde's `untagged`, `tag`, `flatten` or `skip_serializing_if` cannot be decoded.
//!
//! # Untrusted input
//!
//! [`decode`] is safe to call on arbitrary bytes. It never panics, whatever lengths the input
//! declares: a string must be fully present before it is copied, a sequence or map cannot have more
//! elements than the input has bytes, and values cannot nest deeper than [`MAX_DEPTH`]. Trailing
//! bytes are an error.
//!
//! An empty list takes one byte encoded, but 24 or more in memory. So decoding estimates a value's
//! memory, its *weight*, before allocating, and fails above [`MAX_WEIGHT`] ([`MAX_MESSAGE_WEIGHT`]
//! for a message). Elements of lists and maps count twice, since those grow by doubling. Strings
//! count by length, and structs and enums as if boxed. [`decode_message`] returns the weight, by
//! which message queues are bounded.
//!
//! (bincode itself would allocate a string's declared length up front. A wrapper around its serde
//! decoder prevents that.)

use std::cell::Cell;
use std::collections::HashMap;
use std::fmt;
use std::iter;
use std::marker::PhantomData;
use std::ops::Range;

use bincode::config::{self, Configuration};
use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use bytes::Bytes;
use serde::Serialize;
use serde::de::value::SeqDeserializer;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use thiserror::Error;

/// Maximum length of an encoded value, in bytes.
pub const MAX_BYTES: usize = 16 << 20;

/// Maximum nesting depth of structs, enums, options, sequences and maps in a decoded value.
pub const MAX_DEPTH: u8 = 128;

/// Maximum estimated memory of a value decoded from a file.
pub const MAX_WEIGHT: usize = 1 << 30;

/// Maximum estimated memory of a decoded message. A protocol must keep its largest legitimate
/// messages below half of this.
pub const MAX_MESSAGE_WEIGHT: usize = 64 << 20;

/// Maximum encoded length of a row, a trace record or a large message.
pub(crate) const MAX_LARGE_BYTES: usize = 2 << 30;

/// Estimated memory that such a value may take for each of its bytes, if that is more than the
/// usual limit. A state transfer of deleted rows with short keys is the heaviest message.
const WEIGHT_PER_BYTE: usize = 96;

/// Maximum estimated memory of such a value. Estimates are about three times too high for lists of
/// short rows.
const MAX_LARGE_WEIGHT: usize = 16 << 30;

/// Overhead of an allocation: its header, rounding and reference counts.
const ALLOCATION: usize = 32;
/// Minimum capacities of a non-empty list and map.
const MIN_LIST_CAPACITY: usize = 4;
const MIN_MAP_CAPACITY: usize = 12;

/// The length from which a byte string is a [`LongString`].
const LONG_STRING: usize = 32;

/// Where the encoder has found a long byte string, and where it has put it.
#[derive(Clone, Copy)]
pub(crate) struct LongString {
    /// The low bits of its address.
    pub address: u32,
    pub at: u32,
    pub length: u32,
}

impl LongString {
    pub fn range(self) -> Range<usize> {
        self.at as usize..self.at as usize + self.length as usize
    }
}

/// Why a value could not be encoded or decoded.
#[derive(Debug, Error)]
pub enum CodecError {
    /// The encoded form of a value is longer than [`MAX_BYTES`].
    #[error("a value takes {length} bytes or more, the limit is {MAX_BYTES}")]
    TooLong {
        /// The encoded length in bytes, or the length reached when encoding was aborted.
        length: usize,
    },

    /// The value could not be serialized.
    #[error("a value cannot be encoded: {0}")]
    Encode(String),

    /// The bytes are not a valid encoding of the expected type.
    #[error("bytes are not a value of the expected type: {0}")]
    Decode(String),

    /// Bytes remain after the end of the value.
    #[error("{0} bytes are left over after the value")]
    LeftOver(usize),
}

/// Encodes `value` into a new vector.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, CodecError> {
    let mut bytes = Vec::new();
    encode_into(value, &mut bytes)?;
    Ok(bytes)
}

/// Appends the bytes of `value` to `bytes`. After an error `bytes` is as it was before.
pub fn encode_into<T: Serialize + ?Sized>(
    value: &T,
    bytes: &mut Vec<u8>,
) -> Result<(), CodecError> {
    encode_within(value, bytes, MAX_BYTES)
}

/// Appends the bytes of `value`, but gives up as soon as they exceed `limit`.
pub(crate) fn encode_within<T: Serialize + ?Sized>(
    value: &T,
    bytes: &mut Vec<u8>,
    limit: usize,
) -> Result<(), CodecError> {
    append(value, (bytes, None), limit, limit).map(drop)
}

/// Appends the bytes of a value of up to [`MAX_LARGE_BYTES`]. A long value is measured first, so
/// that `bytes` grows only once.
pub(crate) fn encode_large_into<T: Serialize + ?Sized>(
    value: &T,
    bytes: &mut Vec<u8>,
) -> Result<(), CodecError> {
    encode_noting(value, bytes, None)
}

/// Works like [`encode_large_into`], and appends the value's long byte strings to `strings`.
#[inline]
pub(crate) fn encode_noting<T: Serialize + ?Sized>(
    value: &T,
    bytes: &mut Vec<u8>,
    mut strings: Option<&mut Vec<LongString>>,
) -> Result<(), CodecError> {
    let (start, noted) = (bytes.len(), strings.as_ref().map_or(0, |it| it.len()));
    let length = append(value, (bytes, strings.as_deref_mut()), MAX_BYTES / 2, MAX_LARGE_BYTES)?;
    if bytes.len() == start + length {
        return Ok(());
    }
    bytes.truncate(start);
    strings.iter_mut().for_each(|strings| strings.truncate(noted));
    bytes.reserve_exact(length);
    append(value, (bytes, strings), MAX_LARGE_BYTES, MAX_LARGE_BYTES).map(drop)
}

/// Encodes a value of up to [`MAX_LARGE_BYTES`] as consecutive parts. A byte string of the value
/// that has the address and length of one in `shared` becomes a part without being copied.
pub(crate) fn encode_parts<T: Serialize>(
    value: &T,
    shared: Vec<Bytes>,
) -> Result<Vec<Bytes>, CodecError> {
    let shortest = shared.iter().map(Bytes::len).min().unwrap_or(usize::MAX);
    let shared = shared.into_iter().map(|it| (it.as_ptr_range(), it)).collect();
    let mut writer = Parts { shared, shortest, done: Vec::new(), last: Vec::new(), length: 0 };
    let result = bincode::serde::encode_into_writer(value, &mut writer, CONFIG);
    result.map_err(|error| CodecError::Encode(error.to_string()))?;
    writer.last.shrink_to_fit();
    writer.done.push(writer.last.into());
    Ok(writer.done)
}

/// Appends at most `copied` bytes of `value`, and returns its whole length.
fn append<T: Serialize + ?Sized>(
    value: &T,
    (bytes, strings): (&mut Vec<u8>, Option<&mut Vec<LongString>>),
    copied: usize,
    limit: usize,
) -> Result<usize, CodecError> {
    let start = bytes.len();
    let mut appender = Appender { bytes, strings, length: 0, copied, limit };
    let result = bincode::serde::encode_into_writer(value, &mut appender, CONFIG);
    let length = appender.length;
    result.map(|()| length).map_err(|e| {
        bytes.truncate(start);
        if length > limit {
            CodecError::TooLong { length }
        } else {
            CodecError::Encode(e.to_string())
        }
    })
}

/// Decodes a value, which must use all of `bytes`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    decode_within(bytes, MAX_WEIGHT).map(|(value, _)| value)
}

/// Decodes a message, and returns it with an upper bound on its size in memory.
pub fn decode_message<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), CodecError> {
    decode_within(bytes, MAX_MESSAGE_WEIGHT)
}

/// Decodes a row or a trace record, which may be longer than [`MAX_BYTES`].
pub(crate) fn decode_large<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    decode_any(bytes, large_weight(bytes, MAX_WEIGHT), LastList::Read).map(|(value, _)| value)
}

/// Works like [`decode_large`], but if the value ends with a list, leaves that empty.
pub(crate) fn decode_without_last_list<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    decode_any(bytes, large_weight(bytes, MAX_WEIGHT), LastList::Skip).map(|(value, _)| value)
}

/// Decodes a message that may be longer than [`MAX_BYTES`], and returns it with its weight.
pub(crate) fn decode_large_message<T: DeserializeOwned>(
    bytes: &[u8],
) -> Result<(T, usize), CodecError> {
    decode_any(bytes, large_weight(bytes, MAX_MESSAGE_WEIGHT), LastList::Read)
}

/// Reads an enum's variant that holds a `u64` and a byte string, without copying. Returns `None` if
/// `bytes` are anything else.
#[inline]
pub(crate) fn borrow_variant(bytes: &[u8], variant: u32) -> Option<(u64, &[u8])> {
    let (_, bytes) = split_number(bytes).filter(|(found, _)| *found == u64::from(variant))?;
    let (number, bytes) = split_number(bytes)?;
    let (length, bytes) = split_number(bytes)?;
    (length == bytes.len() as u64).then_some((number, bytes))
}

#[inline]
fn split_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (first, rest) = bytes.split_first()?;
    match first {
        0..=250 => Some(((*first).into(), rest)),
        251 => rest.split_first_chunk().map(|(it, rest)| (u16::from_le_bytes(*it).into(), rest)),
        252 => rest.split_first_chunk().map(|(it, rest)| (u32::from_le_bytes(*it).into(), rest)),
        253 => rest.split_first_chunk().map(|(it, rest)| (u64::from_le_bytes(*it), rest)),
        _ => None,
    }
}

fn large_weight(bytes: &[u8], usual: usize) -> usize {
    bytes.len().saturating_mul(WEIGHT_PER_BYTE).clamp(usual, MAX_LARGE_WEIGHT)
}

fn decode_within<T: DeserializeOwned>(
    bytes: &[u8],
    limit: usize,
) -> Result<(T, usize), CodecError> {
    if bytes.len() > MAX_BYTES {
        return Err(CodecError::TooLong { length: bytes.len() });
    }
    decode_any(bytes, limit, LastList::Read)
}

/// Decodes a value of any length whose weight is at most `limit`.
fn decode_any<T: DeserializeOwned>(
    bytes: &[u8],
    limit: usize,
    last_list: LastList,
) -> Result<(T, usize), CodecError> {
    let Some(capacity) = limit.checked_sub(size_of::<T>()) else {
        return Err(CodecError::Decode("it would take too much memory".to_string()));
    };
    let left = Cell::new(capacity);
    let bound = Bound { elements: bytes.len(), depth: MAX_DEPTH, last_list, left: &left };
    let seed = Bounded { inner: PhantomData::<T>, bound };
    match bincode::serde::seed_decode_from_slice(seed, bytes, CONFIG) {
        Ok((value, read)) if read == bytes.len() || last_list == LastList::Skip => {
            Ok((value, limit - left.get()))
        }
        Ok((_, read)) => Err(CodecError::LeftOver(bytes.len() - read)),
        Err(e) => Err(CodecError::Decode(e.to_string())),
    }
}

const CONFIG: Configuration = config::standard();

/// Appends to a vector, up to `copied` bytes. Further bytes are only counted, up to `limit`.
struct Appender<'a> {
    bytes: &'a mut Vec<u8>,
    strings: Option<&'a mut Vec<LongString>>,
    length: usize,
    copied: usize,
    limit: usize,
}

impl Writer for Appender<'_> {
    #[inline]
    fn write(&mut self, more: &[u8]) -> Result<(), EncodeError> {
        self.length += more.len();
        if self.length <= self.copied {
            if more.len() >= LONG_STRING
                && let Some(strings) = &mut self.strings
            {
                let [address, at, length] = [more.as_ptr().addr(), self.bytes.len(), more.len()];
                let (address, at, length) = (address as u32, at as u32, length as u32);
                strings.push(LongString { address, at, length });
            }
            self.bytes.extend_from_slice(more);
        } else if self.length > self.limit {
            return Err(EncodeError::UnexpectedEnd);
        }
        Ok(())
    }
}

/// The writer of [`encode_parts`].
struct Parts {
    shared: HashMap<Range<*const u8>, Bytes>,
    shortest: usize,
    done: Vec<Bytes>,
    last: Vec<u8>,
    length: usize,
}

impl Writer for Parts {
    fn write(&mut self, more: &[u8]) -> Result<(), EncodeError> {
        self.length += more.len();
        if self.length > MAX_LARGE_BYTES {
            return Err(EncodeError::UnexpectedEnd);
        }
        if more.len() >= self.shortest
            && let Some(shared) = self.shared.get(&more.as_ptr_range())
        {
            self.done.extend([std::mem::take(&mut self.last).into(), shared.clone()]);
        } else {
            self.last.extend_from_slice(more);
        }
        Ok(())
    }
}

/// What to do with a list after which a value has nothing more.
#[derive(Clone, Copy, PartialEq)]
enum LastList {
    Read,
    Skip,
}

/// The remaining decoding limits at one point inside a value.
#[derive(Clone, Copy)]
struct Bound<'b> {
    elements: usize,
    depth: u8,
    /// Invariant: it is `Skip` only where nothing follows.
    last_list: LastList,
    /// Remaining memory budget of the whole value.
    left: &'b Cell<usize>,
}

impl<'b> Bound<'b> {
    #[inline]
    fn around<T>(self, inner: T) -> Bounded<'b, T> {
        Bounded { inner, bound: self }
    }

    #[inline]
    fn deeper<T, E: de::Error>(self, inner: T) -> Result<Bounded<'b, T>, E> {
        match self.depth.checked_sub(1) {
            Some(depth) => Ok(Bounded { inner, bound: Bound { depth, ..self } }),
            None => Err(E::custom("it nests too deep")),
        }
    }

    #[inline]
    fn admit<E: de::Error>(self, announced: Option<usize>) -> Result<(), E> {
        match announced {
            Some(length) if length > self.elements => Err(E::custom(format_args!(
                "it announces {length} elements, in {} bytes",
                self.elements
            ))),
            _ => Ok(()),
        }
    }

    /// Deducts an upcoming allocation from the memory budget.
    #[inline]
    fn charge<E: de::Error>(self, weight: usize) -> Result<(), E> {
        match self.left.get().checked_sub(weight) {
            Some(left) => {
                self.left.set(left);
                Ok(())
            }
            None => Err(E::custom("it would take too much memory")),
        }
    }
}

/// Wraps a serde deserializer, visitor, seed or accessor to enforce the limits.
struct Bounded<'b, T> {
    inner: T,
    bound: Bound<'b>,
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Bounded<'_, S> {
    type Value = S::Value;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.bound.around(deserializer))
    }
}

macro_rules! pass_on {
    ($($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            self.inner.$method(visitor)
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Bounded<'_, D> {
    type Error = D::Error;

    pass_on! {
        deserialize_any deserialize_bool
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64 deserialize_char deserialize_unit
        deserialize_identifier deserialize_ignored_any
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_str(Copied(self.bound.around(visitor)))
    }

    /// Deserializes the string as a borrowed `str`, which checks its declared length against the
    /// input before anything is allocated.
    #[inline]
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.deserialize_str(visitor)
    }

    #[inline]
    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_bytes(Copied(self.bound.around(visitor)))
    }

    /// Deserializes the bytes as a borrowed slice, which checks their declared length against the
    /// input before anything is allocated.
    #[inline]
    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.deserialize_bytes(visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        let visitor = self.bound.deeper(visitor)?;
        self.inner.deserialize_option(visitor)
    }

    #[inline]
    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.inner.deserialize_unit_struct(name, visitor)
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let visitor = self.bound.deeper(visitor)?;
        self.inner.deserialize_newtype_struct(name, visitor)
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        if self.bound.last_list == LastList::Skip {
            return visitor.visit_seq(SeqDeserializer::new(iter::empty::<()>()));
        }
        let visitor = Counted(self.bound.deeper(visitor)?);
        self.inner.deserialize_seq(visitor)
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let visitor = self.bound.deeper(visitor)?;
        self.inner.deserialize_tuple(length, visitor)
    }

    #[inline]
    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let visitor = self.bound.deeper(visitor)?;
        self.inner.deserialize_tuple_struct(name, length, visitor)
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        let bound = Bound { last_list: LastList::Read, ..self.bound };
        self.inner.deserialize_map(Counted(bound.deeper(visitor)?))
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        // The value may be boxed, so count it as an allocation.
        self.bound.charge(size_of::<V::Value>())?;
        let visitor = self.bound.deeper(visitor)?;
        self.inner.deserialize_struct(name, fields, visitor)
    }

    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        // The value may be boxed, so count it as an allocation.
        self.bound.charge(size_of::<V::Value>())?;
        let visitor = self.bound.deeper(visitor)?;
        self.inner.deserialize_enum(name, variants, visitor)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

/// A visitor that validates the declared length of a sequence or map.
struct Counted<'b, V>(Bounded<'b, V>);

impl<'de, V: Visitor<'de>> Visitor<'de> for Counted<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    #[inline]
    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.0.bound.admit(access.size_hint())?;
        let bound = self.0.bound;
        bound.charge(if access.size_hint() == Some(0) { 0 } else { ALLOCATION })?;
        self.0.visit_seq(Elements::of(access, bound, MIN_LIST_CAPACITY))
    }

    #[inline]
    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.0.bound.admit(access.size_hint())?;
        let bound = self.0.bound;
        bound.charge(if access.size_hint() == Some(0) { 0 } else { ALLOCATION })?;
        self.0.visit_map(Elements::of(access, bound, MIN_MAP_CAPACITY))
    }
}

/// Charges each element of a sequence or map to the memory budget.
struct Elements<'b, A> {
    inner: A,
    bound: Bound<'b>,
    /// The multiple of its own size that the next element is charged, to account for the
    /// collection's spare capacity.
    capacity: usize,
}

impl<'b, A> Elements<'b, A> {
    /// Wraps `inner`. `first` is the collection's minimum capacity.
    fn of(inner: A, bound: Bound<'b>, first: usize) -> Self {
        Elements { inner, bound, capacity: first }
    }

    /// Charges the next element, key or value to the memory budget. The first element pays for the
    /// collection's minimum capacity. Later elements count twice, because collections grow by
    /// doubling.
    #[inline]
    fn charge<T, E: de::Error>(&self, left: Option<usize>) -> Result<(), E> {
        match left {
            Some(0) => Ok(()),
            _ => self.bound.charge(self.capacity * size_of::<T>().max(1)),
        }
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Elements<'_, A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.charge::<S::Value, _>(self.size_hint())?;
        self.capacity = 2;
        self.inner.next_element_seed(seed)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Elements<'_, A> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.charge::<S::Value, _>(self.size_hint())?;
        self.inner.next_key_seed(seed)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.charge::<S::Value, _>(None)?;
        self.capacity = 2;
        self.inner.next_value_seed(seed)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

/// A visitor that charges the copy of a string or byte string to the memory budget.
struct Copied<'b, V>(Bounded<'b, V>);

impl<'de, V: Visitor<'de>> Visitor<'de> for Copied<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.inner.expecting(f)
    }

    #[inline]
    fn visit_borrowed_str<E: de::Error>(self, text: &'de str) -> Result<V::Value, E> {
        self.0.bound.charge(ALLOCATION + text.len())?;
        self.0.inner.visit_borrowed_str(text)
    }

    #[inline]
    fn visit_borrowed_bytes<E: de::Error>(self, bytes: &'de [u8]) -> Result<V::Value, E> {
        self.0.bound.charge(ALLOCATION + bytes.len())?;
        self.0.inner.visit_borrowed_bytes(bytes)
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Bounded<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    #[inline]
    fn visit_none<E: de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    #[inline]
    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(self.bound.around(deserializer))
    }

    #[inline]
    fn visit_newtype_struct<D: Deserializer<'de>>(
        self,
        deserializer: D,
    ) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(self.bound.around(deserializer))
    }

    #[inline]
    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(self.bound.around(access))
    }

    #[inline]
    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(self.bound.around(access))
    }

    #[inline]
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(self.bound.around(access))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Bounded<'_, A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let mut bound = self.bound;
        if self.inner.size_hint() != Some(1) {
            bound.last_list = LastList::Read;
        }
        self.inner.next_element_seed(bound.around(seed))
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Bounded<'_, A> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_key_seed(self.bound.around(seed))
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(self.bound.around(seed))
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, 'b, A: EnumAccess<'de>> EnumAccess<'de> for Bounded<'b, A> {
    type Error = A::Error;
    type Variant = Bounded<'b, A::Variant>;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        // The seed reads only the variant's index, so it needs no limits.
        let (value, variant) = self.inner.variant_seed(seed)?;
        Ok((value, self.bound.around(variant)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Bounded<'_, A> {
    type Error = A::Error;

    #[inline]
    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    #[inline]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.newtype_variant_seed(self.bound.around(seed))
    }

    #[inline]
    fn tuple_variant<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.inner.tuple_variant(length, self.bound.around(visitor))
    }

    #[inline]
    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.inner.struct_variant(fields, self.bound.around(visitor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use std::collections::BTreeMap;
    use std::time::Duration;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    enum Sample {
        Nothing,
        One(Box<Sample>),
        Pair(i64, Option<String>),
        All {
            text: String,
            bytes: Vec<u8>,
            map: BTreeMap<u32, (bool, char)>,
            time: Duration,
            float: f64,
            wide: u128,
            list: Vec<Sample>,
            array: [u16; 3],
        },
    }

    #[test]
    fn only_a_list_that_ends_the_value_is_skipped() {
        fn skipped<T: Serialize + DeserializeOwned>(value: T) -> T {
            decode_without_last_list(&encode(&value).unwrap()).unwrap()
        }
        assert_eq!(skipped((vec![1], Some((2, vec![3])))), (vec![1], Some((2, vec![]))));
        assert_eq!(skipped(((1, vec![2]), 3)), ((1, vec![2]), 3));
        assert_eq!(skipped((vec![vec![1]], 2)), (vec![vec![1]], 2));
        let map = BTreeMap::from([(1, vec![2]), (3, vec![4])]);
        assert_eq!(skipped(map.clone()), map);
        assert_eq!(skipped(sample()), sample());
    }

    fn sample() -> Sample {
        Sample::All {
            text: "head, middle, tail".into(),
            bytes: vec![0, 250, 251, 255],
            map: BTreeMap::from([(1, (true, 'a')), (70_000, (false, 'ä'))]),
            time: Duration::from_millis(1500),
            float: -0.5,
            wide: u128::MAX,
            list: vec![
                Sample::Nothing,
                Sample::One(Box::new(Sample::Pair(-3, Some("x".into())))),
                Sample::Pair(i64::MIN, None),
            ],
            array: [1, 300, 65535],
        }
    }

    #[test]
    fn values_come_back() {
        let bytes = encode(&sample()).unwrap();
        assert_eq!(decode::<Sample>(&bytes).unwrap(), sample());
        // Plain bincode decodes the same value as the bounded decoder.
        let (plain, read) = bincode::serde::decode_from_slice::<Sample, _>(&bytes, CONFIG).unwrap();
        assert_eq!((plain, read), (sample(), bytes.len()));
    }

    #[test]
    fn the_documented_bytes() {
        let bytes = encode(&(250u64, 251u64, -2i32, 7u8, true, Some('a'), "ab", vec![300u32]));
        #[rustfmt::skip]
        assert_eq!(
            bytes.unwrap(),
            [250, 251, 251, 0, 3, 7, 1, 1, 97, 2, 97, 98, 1, 251, 44, 1]
        );
        assert_eq!(encode(&Sample::Nothing).unwrap(), [0]);
        assert_eq!(encode(&(1u64 << 40)).unwrap(), [253, 0, 0, 0, 0, 0, 1, 0, 0]);
    }

    #[test]
    fn bytes_left_over_are_refused() {
        let mut bytes = encode(&sample()).unwrap();
        bytes.push(0);
        assert!(matches!(decode::<Sample>(&bytes), Err(CodecError::LeftOver(1))));
    }

    #[test]
    fn a_value_beyond_the_limit_is_refused_and_leaves_no_trace() {
        let mut bytes = vec![1, 2, 3];
        let huge = "x".repeat(MAX_BYTES);
        assert!(matches!(encode_into(&huge, &mut bytes), Err(CodecError::TooLong { .. })));
        assert_eq!(bytes, [1, 2, 3]);
    }

    #[test]
    fn announced_lengths_are_not_believed() {
        for length in [17u64, 1 << 20, 1 << 40, u64::MAX] {
            let bytes = encode(&length).unwrap();
            assert!(decode::<String>(&bytes).is_err());
            assert!(decode::<Vec<u8>>(&bytes).is_err());
            assert!(decode::<Vec<()>>(&bytes).is_err());
            assert!(decode::<Vec<Sample>>(&bytes).is_err());
            assert!(decode::<BTreeMap<u8, u8>>(&bytes).is_err());
        }
        assert_eq!(decode::<Vec<u8>>(&[2, 5, 6]).unwrap(), [5, 6]);
    }

    #[test]
    fn nesting_is_bounded() {
        let mut bytes = vec![1; 100_000];
        bytes.push(0);
        assert!(matches!(decode::<Sample>(&bytes), Err(CodecError::Decode(_))));
        let shallow = [1, 1, 1, 0];
        assert!(decode::<Sample>(&shallow).is_ok());
    }

    /// These messages of 8 MB would take hundreds of MB when decoded.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    fn what_weighs_too_much_is_refused() {
        let many = |element: &[u8]| {
            let elements = (8 << 20) / element.len();
            let mut bytes = encode(&(elements as u64)).unwrap();
            bytes.extend(element.repeat(elements));
            bytes
        };
        let too_heavy = |result: Option<CodecError>| {
            let said = result.expect("it is refused").to_string();
            assert!(said.contains("too much memory"), "{said}");
        };
        too_heavy(decode_message::<Vec<Vec<u8>>>(&many(&[0])).err());
        too_heavy(decode_message::<Vec<Vec<Vec<u64>>>>(&many(&[0])).err());
        too_heavy(decode_message::<Vec<String>>(&many(&[0])).err());
        too_heavy(decode_message::<Vec<Option<[u64; 4]>>>(&many(&[0])).err());
        too_heavy(decode_message::<Vec<Sample>>(&many(&[0])).err());
        too_heavy(decode_message::<Vec<Sample>>(&many(&[1, 0])).err());
        too_heavy(decode_message::<BTreeMap<u8, Vec<u8>>>(&many(&[7, 0])).err());
        too_heavy(decode_message::<(Vec<()>, Vec<Vec<()>>)>(&[&[0], &*many(&[0])].concat()).err());
        // The estimated memory of a long string is only about its length.
        let long = "x".repeat(8 << 20);
        let (text, weight) = decode_message::<String>(&encode(&long).unwrap()).unwrap();
        assert!(text == long && (8 << 20..9 << 20).contains(&weight), "{weight}");
    }

    #[test]
    fn a_weight_is_no_less_than_what_a_value_takes() {
        let lists = vec![vec![1_u64; 3]; 1000];
        let (_, weight) = decode_message::<Vec<Vec<u64>>>(&encode(&lists).unwrap()).unwrap();
        assert!(weight >= 1000 * (24 + 3 * 8 + 16), "{weight}");
        let boxes = vec![Sample::One(Box::new(Sample::Nothing)); 1000];
        let (_, weight) = decode_message::<Vec<Sample>>(&encode(&boxes).unwrap()).unwrap();
        assert!(weight >= 1000 * 2 * size_of::<Sample>(), "{weight}");
        let text = vec!["eight by".to_string(); 1000];
        let (_, weight) = decode_message::<Vec<String>>(&encode(&text).unwrap()).unwrap();
        assert!((40_000..100_000).contains(&weight), "{weight}");
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    fn random_and_mutated_bytes_never_panic() {
        let good = encode(&sample()).unwrap();
        let mut rng = fastrand::Rng::with_seed(1);
        let mut accepted = 0;
        for round in 0..200_000 {
            let mut bytes = if round % 2 == 0 {
                good.clone()
            } else {
                (0..rng.usize(..80)).map(|_| rng.u8(..)).collect()
            };
            for _ in 0..rng.usize(..4) {
                if bytes.is_empty() {
                    break;
                }
                let at = rng.usize(..bytes.len());
                match rng.u8(..4) {
                    0 => bytes[at] = rng.u8(..),
                    1 => bytes[at] = rng.u8(250..),
                    2 => bytes.truncate(at),
                    _ => bytes.insert(at, rng.u8(..)),
                }
            }
            if let Ok(value) = decode::<Sample>(&bytes) {
                accepted += 1;
                // Any value that decodes must also encode.
                encode(&value).unwrap();
            }
            let _ = decode::<Vec<(String, Option<u64>)>>(&bytes);
        }
        assert!(accepted > 1000);
    }

    #[test]
    fn a_large_value_is_encoded_into_one_allocation_and_only_decoded_on_request() {
        let (value, mut bytes) = (vec!["x".repeat(MAX_BYTES / 4); 5], vec![7]);
        encode_large_into(&value, &mut bytes).unwrap();
        assert_eq!((bytes[0], bytes.capacity()), (7, bytes.len()));
        assert!(decode_large::<Vec<String>>(&bytes[1..]).unwrap() == value);
        assert!(matches!(decode::<Vec<String>>(&bytes[1..]), Err(CodecError::TooLong { .. })));
        let too_long = vec![&value[0][..]; MAX_LARGE_BYTES / value[0].len()];
        let (before, refused) = (bytes.len(), encode_large_into(&too_long, &mut bytes));
        assert!(matches!(refused, Err(CodecError::TooLong { .. })) && bytes.len() == before);
    }

    #[test]
    fn a_borrowed_variant_is_the_encoded_one() {
        for (number, length) in [(0, 0), (250, 250), (251, 251), (1 << 16, 1 << 16), (u64::MAX, 1)]
        {
            let text = "x".repeat(length);
            let bytes = encode(&Err::<(), _>((number, &text))).unwrap();
            assert_eq!(borrow_variant(&bytes, 1), Some((number, text.as_bytes())));
            assert_eq!(borrow_variant(&bytes, 0), None);
            assert_eq!(borrow_variant(&bytes[..bytes.len() - 1], 1), None);
            assert_eq!(borrow_variant(&[&bytes[..], b"x"].concat(), 1), None);
        }
    }

    #[test]
    fn parts_are_the_usual_encoding_and_share_only_the_very_same_strings() {
        static TEXT: &str = "a string that the message shares";
        let value = (7, TEXT, &TEXT[..9], TEXT.to_string(), TEXT);
        let parts = encode_parts(&value, vec![TEXT.into(), "unused".into()]).unwrap();
        assert_eq!(parts.concat(), encode(&value).unwrap());
        assert_eq!(parts.iter().filter(|it| it.as_ptr() == TEXT.as_ptr()).count(), 2);
        assert_eq!(encode_parts(&value, Vec::new()).unwrap(), [parts.concat()]);
    }
}
