//! Which chain of a cluster a key belongs to. Scripts are held to the keys of their own chain.

use xxhash_rust::xxh3::xxh3_64;

/// How a cluster spreads its keys over its chains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    /// How many chains there are.
    pub chains: u32,
    /// Whether only the [`hash_tag`] of a key is hashed.
    pub hash_tags: bool,
}

impl Placement {
    /// The chain of a key, from 0: XXH3 (64 bits, no seed) modulo the number of chains.
    pub fn place(self, key: &[u8]) -> u32 {
        if self.chains <= 1 {
            return 0;
        }
        let hashed = if self.hash_tags { hash_tag(key) } else { key };
        (xxh3_64(hashed) % u64::from(self.chains)) as u32
    }
}

/// What stands between the first `{` and the next `}`, unless that is nothing. Otherwise the key.
pub fn hash_tag(key: &[u8]) -> &[u8] {
    let rest = key.iter().position(|byte| *byte == b'{').map_or(&[][..], |at| &key[at + 1..]);
    rest.iter()
        .position(|byte| *byte == b'}')
        .filter(|end| *end > 0)
        .map_or(key, |end| &rest[..end])
}
