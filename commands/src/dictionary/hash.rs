//! The hashes of names. Hashes of one application have the same few fields, and BLAKE2s takes
//! longer than the rest of a lookup, so each thread remembers its latest short names.

use crate::codec::Reader;
use crate::layout::{HASH_BITS, digest};
use std::cell::Cell;

/// The length of a name plus 1, the name, and zero bytes.
type Padded = [u8; 32];

const SLOTS: usize = 512;

thread_local! {
    static KNOWN: Vec<Cell<(Padded, u64)>> = vec![Cell::default(); SLOTS];
}

pub(super) fn of_digest(digest: &[u8]) -> u64 {
    Reader(digest).u64().unwrap_or(0) >> (64 - HASH_BITS)
}

/// Returns the hash by which the fields of a hash and the members of a set are stored.
pub fn of_name(name: &[u8]) -> u64 {
    let mut padded = Padded::default();
    let Some(place) = padded[1..].get_mut(..name.len()) else { return of_digest(&digest(name)) };
    place.copy_from_slice(name);
    padded[0] = name.len() as u8 + 1;
    KNOWN.with(|known| {
        let slot = &known[xxhash_rust::xxh3::xxh3_64(name) as usize % SLOTS];
        if slot.get().0 != padded {
            slot.set((padded, of_digest(&digest(name))));
        }
        slot.get().1
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remembered_hash_is_that_of_its_name() {
        let names = (0..40).flat_map(|byte| (0..40).map(move |len| vec![byte; len]));
        for name in names {
            assert_eq!([of_name(&name), of_name(&name)], [of_digest(&digest(&name)); 2]);
        }
    }
}
