//! A Bloom filter of the keys that one log entry writes.

use crate::chain::Entry;
use crate::kv::Key;
use std::sync::Arc;

/// An absent key passes a filter with a chance of about one in this many.
const BITS_PER_KEY: usize = 16;

/// 2^64 divided by the golden ratio, as in Fibonacci hashing.
const MULTIPLIER: u128 = 0x9e37_79b9_7f4a_7c15;

/// A set of keys with false positives. Each key sets one bit.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(super) struct Filter(Arc<[u8]>);

/// The hash of a key, which serves for all filters.
#[derive(Clone, Copy)]
pub(super) struct KeyHash(u32);

impl Filter {
    pub fn of(entry: &Entry) -> Self {
        let mut bytes = vec![0; entry.keys().count().max(1) * BITS_PER_KEY / 8];
        for key in entry.keys() {
            let (byte, bit) = KeyHash::of(key).place(bytes.len());
            bytes[byte] |= bit;
        }
        Filter(bytes.into())
    }

    pub fn may_have(&self, hash: KeyHash) -> bool {
        let (byte, bit) = hash.place(self.0.len());
        self.0[byte] & bit != 0
    }
}

impl KeyHash {
    /// Hashes eight bytes at a time. A client that chooses colliding keys gains nothing: a key that
    /// passes is only searched for, as it would be without a filter.
    pub fn of(key: &Key) -> Self {
        let (words, rest) = key[..].as_chunks();
        let last = rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
        let words = words.iter().map(|word| u64::from_le_bytes(*word)).chain([last]);
        KeyHash(mix(words.fold(0, |hash, word| mix(hash ^ word))) as u32)
    }

    /// Returns the index of this hash's byte in a filter of `length` bytes, and the bit in it.
    fn place(self, length: usize) -> (usize, u8) {
        let byte = (u64::from(self.0) * length as u64) >> 32;
        (byte as usize, 1 << (self.0 % 8))
    }
}

/// Multiplies, and folds the product's upper half onto its lower one.
fn mix(word: u64) -> u64 {
    let product = u128::from(word) * MULTIPLIER;
    (product >> 64) as u64 ^ product as u64
}

#[cfg(test)]
mod tests;
