//! Digests of states and messages.

use std::hash::{Hash, Hasher};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Room for so many bytes is reserved. The states of most steps have fewer.
const USUAL: usize = 1024;
/// No more bytes than this are gathered. A replica's window can have many megabytes.
const MOST: usize = 16 << 10;

/// A digest of a value, for [`Traced::digest`](super::Traced::digest): XXH3 of all that its
/// [`Hash`] writes. It is the same in every process of one build.
pub fn digest_of(value: &impl Hash) -> u64 {
    let mut bytes = Gathered::new();
    value.hash(&mut bytes);
    bytes.finish()
}

/// Gathers bytes, and hashes them in one piece. A state comes in dozens of short numbers, and it
/// is much slower to feed them to XXH3 one by one.
struct Gathered {
    bytes: Vec<u8>,
    /// Has all that came before them, if there was too much to gather.
    before: Option<Box<Xxh3>>,
}

impl Gathered {
    fn new() -> Self {
        Gathered { bytes: Vec::with_capacity(USUAL), before: None }
    }

    /// Hashes what was gathered, and these bytes where they are.
    #[cold]
    fn pass_on(&mut self, bytes: &[u8]) {
        let before = self.before.get_or_insert_default();
        before.update(&self.bytes);
        before.update(bytes);
        self.bytes.clear();
    }
}

impl Hasher for Gathered {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        if self.bytes.len() + bytes.len() > MOST {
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

    /// Earlier builds wrote traces of this format with XXH3's own hasher.
    #[test]
    fn a_digest_is_that_of_xxh3_however_long_the_value_is() {
        for length in [0, 1, 13, 100, USUAL, MOST, 3 * MOST + 1] {
            let numbers: Vec<_> = (0..length).map(Some).collect();
            let value = ("state", numbers, vec![7_u8; length], Some(7_u32));
            let mut hasher = Xxh3::new();
            value.hash(&mut hasher);
            assert_eq!(digest_of(&value), hasher.finish(), "{length} numbers");
        }
    }

    #[test]
    fn a_large_value_is_not_copied() {
        let mut gathered = Gathered::new();
        (vec![7_u8; 100 * MOST], vec![Some(7_u8); 100 * MOST]).hash(&mut gathered);
        assert!(gathered.bytes.capacity() <= 2 * MOST, "{}", gathered.bytes.capacity());
    }
}
