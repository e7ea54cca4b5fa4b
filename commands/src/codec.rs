//! Numbers and byte strings, as runs, answers and rows encode them. Numbers are big-endian.

use crate::rows::Bytes;
use bincode::config;
use serde::Serialize;
use serde::de::DeserializeOwned;
use smallvec::SmallVec;

/// Bytes that are mostly few, and then need no allocation.
pub(crate) type Short = SmallVec<[u8; 64]>;

/// Concatenates byte strings that are mostly short.
#[inline]
pub(crate) fn short<const N: usize>(parts: [&[u8]; N]) -> Short {
    let (mut bytes, mut len) = ([0; 64], 0);
    for part in parts {
        let Some(place) = bytes.get_mut(len..len + part.len()) else {
            return parts.concat().into();
        };
        place.copy_from_slice(part);
        len += part.len();
    }
    Short::from_buf_and_len(bytes, len)
}

/// Concatenates byte strings, with one allocation.
pub(crate) fn joined(parts: &[&[u8]]) -> Bytes {
    let len = parts.iter().map(|part| part.len()).sum();
    let mut bytes = Bytes::from_iter(std::iter::repeat_n(0, len));
    let mut rest = Bytes::get_mut(&mut bytes).expect("nobody shares new bytes");
    for part in parts.iter().filter(|part| !part.is_empty()) {
        let (place, after) = rest.split_at_mut(part.len());
        place.copy_from_slice(part);
        rest = after;
    }
    bytes
}

/// Up to four [varints](put_varint), without an allocation.
pub(crate) struct Varint([u8; 40], usize);

impl Varint {
    #[inline]
    pub fn of(number: u64) -> Varint {
        Varint([0; 40], 0).and(number)
    }

    #[inline]
    pub fn and(mut self, mut number: u64) -> Varint {
        while number >= 0x80 {
            self.0[self.1] = number as u8 | 0x80;
            (number, self.1) = (number >> 7, self.1 + 1);
        }
        self.0[self.1] = number as u8;
        self.1 += 1;
        self
    }
}

impl std::ops::Deref for Varint {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0[..self.1]
    }
}

/// Appends `bytes` behind their length.
#[inline]
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Appends a varint: seven bits in each byte, the lowest first, and the top bit if more follow.
#[inline]
pub(crate) fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends `bytes` behind the varint of their length.
pub(crate) fn put_sized(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends a byte that says whether `bytes` follow.
pub(crate) fn put_optional(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    out.push(bytes.is_some().into());
    if let Some(bytes) = bytes {
        put_bytes(out, bytes);
    }
}

/// Appends a number that is known only afterwards, and then whatever `write` appends.
pub(crate) fn put_counted(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> usize) {
    let at = out.len();
    out.extend_from_slice(&[0; 4]);
    let count = write(out) as u32;
    out[at..at + 4].copy_from_slice(&count.to_be_bytes());
}

/// Appends byte strings behind their number.
pub(crate) fn put_list(out: &mut Vec<u8>, list: impl IntoIterator<Item = impl AsRef<[u8]>>) {
    put_counted(out, |out| list.into_iter().map(|it| put_bytes(out, it.as_ref())).count());
}

/// The bytes that remain to be decoded. Each method returns `None` if they end too early.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*first)
    }

    #[inline]
    pub fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_be_bytes)
    }

    #[inline]
    pub fn bool(&mut self) -> Option<bool> {
        self.u8().filter(|byte| *byte < 2).map(|byte| byte == 1)
    }

    #[inline]
    pub fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    #[inline]
    pub fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    #[inline]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.u32()? as usize;
        self.take(length)
    }

    #[inline(always)]
    pub fn varint(&mut self) -> Option<u64> {
        let number;
        (number, self.0) = match self.0 {
            [only @ ..0x80, rest @ ..] => (u64::from(*only), rest),
            [low, high @ ..0x80, rest @ ..] => {
                (u64::from(low & 0x7f) | u64::from(*high) << 7, rest)
            }
            _ => Reader(self.0).long_varint()?,
        };
        Some(number)
    }

    /// Also returns the remaining bytes, so that the caller's reader can stay in registers.
    #[inline(never)]
    fn long_varint(mut self) -> Option<(u64, &'a [u8])> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.u8()?;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some((number, self.0));
            }
            shift += 7;
        }
    }

    pub fn sized(&mut self) -> Option<&'a [u8]> {
        let length = self.varint()?.try_into().ok()?;
        self.take(length)
    }

    #[inline]
    pub fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (first, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(first)
    }

    pub fn optional(&mut self) -> Option<Option<&'a [u8]>> {
        if self.bool()? { self.bytes().map(Some) } else { Some(None) }
    }

    pub fn list(&mut self) -> Option<Vec<&'a [u8]>> {
        (0..self.u32()?).map(|_| self.bytes()).collect()
    }
}

/// The most bytes that decoding bincode may take, which bounds what it allocates.
const BINCODE_BYTES: usize = 1 << 20;

/// Encodes a value in bincode's standard configuration.
pub(crate) fn to_bincode(value: &impl Serialize) -> Vec<u8> {
    bincode::serde::encode_to_vec(value, config::standard()).expect("plain data can be encoded")
}

/// Decodes a value that fills `bytes`.
pub(crate) fn from_bincode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    from_bincode_within::<T, BINCODE_BYTES>(bytes)
}

/// Decodes a value that fills `bytes`, and takes at most `LIMIT` bytes of memory.
pub(crate) fn from_bincode_within<T: DeserializeOwned, const LIMIT: usize>(
    bytes: &[u8],
) -> Option<T> {
    let config = config::standard().with_limit::<LIMIT>();
    let (value, length) = bincode::serde::decode_from_slice(bytes, config).ok()?;
    (length == bytes.len()).then_some(value)
}
