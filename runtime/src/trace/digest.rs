//! Digests of states and messages.

use std::hash::{Hash, Hasher};
use xxhash_rust::xxh3::xxh3_64;

/// Room for so many bytes is reserved. The states of most steps have fewer.
const USUAL: usize = 1024;

/// A digest of a value, for [`Traced::digest`](super::Traced::digest): XXH3 of all that its
/// [`Hash`] writes. It is the same in every process of one build.
pub fn digest_of(value: &impl Hash) -> u64 {
    let mut bytes = Gathered(Vec::with_capacity(USUAL));
    value.hash(&mut bytes);
    bytes.finish()
}

/// Gathers bytes, and hashes them in one piece. A state comes in dozens of short numbers, and it
/// is much slower to feed them to XXH3 one by one.
struct Gathered(Vec<u8>);

impl Hasher for Gathered {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxh3_64(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xxhash_rust::xxh3::Xxh3;

    /// Earlier builds wrote traces of this format with XXH3's own hasher.
    #[test]
    fn a_digest_is_that_of_xxh3_however_long_the_value_is() {
        for length in [0, 1, 13, 100, 10 * USUAL] {
            let value = ("state", Some(7_u32), (0..length).map(Some).collect::<Vec<_>>());
            let mut hasher = Xxh3::new();
            value.hash(&mut hasher);
            assert_eq!(digest_of(&value), hasher.finish(), "{length} numbers");
        }
    }
}
