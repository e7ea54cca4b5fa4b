//! A sorted set as rows, and the scores of its members. The parent module has the layout.

use crate::codec::Reader;
use crate::collection::{Collection, Element};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{HASH_BITS, digest};
use crate::rows::{Bytes, Order};
use std::ops::Bound::{Included, Unbounded};

pub(super) const BODY: u8 = b'b';
pub(super) const FENCE: u8 = b'f';
pub(super) const MEMBER: u8 = b'm';
pub(super) const NODE: u8 = b'n';
pub(super) const ORDER: u8 = b'o';

/// How many bytes of a member one row key holds. A member of this length or more is long.
pub(super) const CHUNK: usize = 384;

const SHORT: u8 = 0;
const LONG: u8 = 1;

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

impl<'a> Member<'a> {
    pub fn new(context: &mut Context, bytes: &'a [u8]) -> Result<Self> {
        context.spend(bytes.len() / 128)?;
        let digest = (bytes.len() >= CHUNK).then(|| digest(bytes));
        let name = digest.as_ref().map_or(bytes, |digest| digest);
        Ok(Member { bytes, digest, hash: xxhash_rust::xxh3::xxh3_64(name) >> (64 - HASH_BITS) })
    }

    /// The suffix of the row with its score.
    pub fn suffix(&self) -> Vec<u8> {
        let (form, name) = self.digest.as_ref().map_or((SHORT, self.bytes), |it| (LONG, it));
        [&[MEMBER][..], &self.hash.to_be_bytes(), &[form], name].concat()
    }
}

/// The members of a sorted set that have rows of their own.
pub(super) struct Unpacked {
    pub rows: Collection,
    /// The number of members before the first fence.
    pub unfenced: u64,
    pub fences: u64,
    /// The last number that was given to a node of the trie.
    pub nodes: u64,
    /// The slots that have gained (1) or lost (-1) a member. Ranks are wrong until it is saved.
    pub changes: Vec<(Vec<u8>, i64)>,
    /// The end from which one member was popped, if that is the only change.
    pub popped: Option<Order>,
}

impl Unpacked {
    pub fn decode(rows: Collection) -> Result<Unpacked> {
        let mut reader = Reader(&rows.extra);
        let mut number =
            || if rows.unpacked_len == 0 { Ok(0) } else { reader.u64().ok_or(Error::CORRUPT) };
        Ok(Unpacked {
            unfenced: number()?,
            fences: number()?,
            nodes: number()?,
            rows,
            changes: Vec::new(),
            popped: None,
        })
    }

    pub fn len(&self) -> u64 {
        self.rows.unpacked_len
    }

    pub fn score(&self, context: &mut Context, member: &Member) -> Result<Option<Score>> {
        if self.len() == 0 {
            return Ok(None);
        }
        context
            .element(&self.rows, &member.suffix())?
            .map(|value| Score::decode(&value))
            .transpose()
    }

    /// The bytes of a long member.
    pub(super) fn body(&self, context: &mut Context, digest: &Digest) -> Result<Bytes> {
        context.pieces(&self.rows, &[&[BODY][..], digest].concat())
    }

    /// The rows of the members whose hash is at least `hash`, in the order of their hashes.
    pub fn by_hash(&self, hash: u64) -> crate::collection::Walk {
        self.rows.walk_under(&[MEMBER], Included(&hash.to_be_bytes()), Unbounded, Order::Ascending)
    }

    /// The hash of the member in a row of [`by_hash`](Self::by_hash).
    pub fn hash_in(row: &Element) -> Result<u64> {
        Reader(&row.suffix()[1..]).u64().ok_or(Error::CORRUPT)
    }

    /// The member in a row of [`by_hash`](Self::by_hash).
    pub fn pair_in(&self, context: &mut Context, row: &Element) -> Result<Pair> {
        let member = match row.suffix().get(9..) {
            Some([SHORT, member @ ..]) => member.into(),
            Some([LONG, it @ ..]) => {
                self.body(context, it.try_into().map_err(|_| Error::CORRUPT)?)?
            }
            _ => return Err(Error::CORRUPT),
        };
        Ok((member, Score::decode(&row.value)?.number()))
    }
}
