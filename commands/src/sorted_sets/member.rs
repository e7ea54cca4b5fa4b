//! A member, its score, and a place in the order of members.

use crate::codec::Reader;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{HASH_BITS, digest};
use crate::rows::Bytes;

/// How many bytes of a member one row key holds. A member of this length or more is long.
pub(super) const CHUNK: usize = 384;

pub(super) type Digest = [u8; 32];

/// A member and its score, as commands handle them.
pub(super) type Pair = (Bytes, f64);

/// A score as bits that compare as the numbers do. It is never NaN or -0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Score(pub u64);

impl Score {
    pub fn of(number: f64) -> Score {
        let bits = (number + 0.0).to_bits();
        Score(if bits >> 63 == 0 { bits | 1 << 63 } else { !bits })
    }

    pub fn number(self) -> f64 {
        f64::from_bits(if self.0 >> 63 == 1 { self.0 ^ 1 << 63 } else { !self.0 })
    }

    pub fn decode(bytes: &[u8]) -> Result<Score> {
        Reader(bytes).u64().map(Score).ok_or(Error::CORRUPT)
    }
}

/// A member's bytes, and where its score is stored.
pub(super) struct Member<'a> {
    pub bytes: &'a [u8],
    /// The digest of a long member.
    pub digest: Option<Digest>,
    pub hash: u64,
}

/// Returns the hash by which a sorted set indexes a member.
pub fn member_hash(bytes: &[u8]) -> u64 {
    if bytes.len() >= CHUNK { hash_of(&digest(bytes)) } else { hash_of(bytes) }
}

fn hash_of(name: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(name) >> (64 - HASH_BITS)
}

impl<'a> Member<'a> {
    pub fn new(context: &mut Context, bytes: &'a [u8]) -> Result<Self> {
        context.spend(bytes.len() / 128)?;
        let digest = (bytes.len() >= CHUNK).then(|| digest(bytes));
        let name = digest.as_ref().map_or(bytes, |digest| digest);
        Ok(Member { bytes, digest, hash: hash_of(name) })
    }
}

/// A place in the order: just before where this member with this score is, or would be.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cut {
    pub score: u64,
    pub member: Vec<u8>,
}

impl Cut {
    /// Before all members. No score has these bits, nor those of `END`: both are NaNs.
    pub const START: Cut = Cut { score: 0, member: Vec::new() };
    pub const END: Cut = Cut { score: u64::MAX, member: Vec::new() };

    pub fn before(score: Score, member: &[u8]) -> Cut {
        Cut { score: score.0, member: member.to_vec() }
    }

    /// Before all members with this score.
    pub fn below(score: Score) -> Cut {
        Cut { score: score.0, member: Vec::new() }
    }

    /// After all members with this score.
    pub fn above(score: Score) -> Cut {
        Cut { score: score.0 + 1, member: Vec::new() }
    }
}
