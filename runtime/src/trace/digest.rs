//! Digests of states and messages.

use std::hash::{Hash, Hasher};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Initial buffer capacity, which is enough for most states.
const INITIAL_CAPACITY: usize = 1024;
/// Maximum buffer size. A replica's state can have many megabytes.
const MAX_BUFFER: usize = 16 << 10;

/// Returns a digest of a value, for [`Traced::digest`](super::Traced::digest): the XXH3 hash of the
/// bytes that its [`Hash`] implementation writes. The digest is the same in every process of one
/// build.
pub fn digest_of(value: &impl Hash) -> u64 {
    let mut bytes = BufferedHasher::new();
    value.hash(&mut bytes);
    bytes.finish()
}

/// A hasher that buffers its input, because XXH3 is slow on dozens of short writes.
struct BufferedHasher {
    bytes: Vec<u8>,
    /// Hash state of the input before `bytes`, once the buffer has overflowed.
    before: Option<Box<Xxh3>>,
}

impl BufferedHasher {
    fn new() -> Self {
        BufferedHasher { bytes: Vec::with_capacity(INITIAL_CAPACITY), before: None }
    }

    /// Hashes the buffer and then `bytes`, without copying them.
    #[cold]
    fn pass_on(&mut self, bytes: &[u8]) {
        let before = self.before.get_or_insert_default();
        before.update(&self.bytes);
        before.update(bytes);
        self.bytes.clear();
    }
}

impl Hasher for BufferedHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        if self.bytes.len() + bytes.len() > MAX_BUFFER {
            return self.pass_on(bytes);
        }
        self.bytes.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        let Some(mut all) = self.before.clone() else { return xxh3_64(&self.bytes) };
        all.update(&self.bytes);
        all.digest()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Buffering must not change the digest, because existing traces hold digests from the
    /// unbuffered XXH3 hasher.
    #[test]
    fn a_digest_is_that_of_xxh3_however_long_the_value_is() {
        for length in [0, 1, 13, 100, INITIAL_CAPACITY, MAX_BUFFER, 3 * MAX_BUFFER + 1] {
            let numbers: Vec<_> = (0..length).map(Some).collect();
            let value = ("state", numbers, vec![7_u8; length], Some(7_u32));
            let mut hasher = Xxh3::new();
            value.hash(&mut hasher);
            assert_eq!(digest_of(&value), hasher.finish(), "{length} numbers");
        }
    }

    #[test]
    fn a_large_value_is_not_copied() {
        let mut gathered = BufferedHasher::new();
        (vec![7_u8; 100 * MAX_BUFFER], vec![Some(7_u8); 100 * MAX_BUFFER]).hash(&mut gathered);
        assert!(gathered.bytes.capacity() <= 2 * MAX_BUFFER, "{}", gathered.bytes.capacity());
    }
}
