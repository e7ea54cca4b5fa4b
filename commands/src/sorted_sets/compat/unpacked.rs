//! A sorted set as rows, and the scores of its members. The parent module has the layout.

use crate::codec::Reader;
use crate::collection::{Collection, Element};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::rows::{Bytes, Order};
use crate::sorted_sets::member::{Digest, Member, Pair, Score};
use std::ops::Bound::{Included, Unbounded};

pub(in crate::sorted_sets) const BODY: u8 = b'b';
pub(in crate::sorted_sets) const FENCE: u8 = b'f';
pub(in crate::sorted_sets) const MEMBER: u8 = b'm';
pub(in crate::sorted_sets) const NODE: u8 = b'n';
pub(in crate::sorted_sets) const ORDER: u8 = b'o';

const SHORT: u8 = 0;
const LONG: u8 = 1;

impl Member<'_> {
    /// The suffix of the row with its score.
    pub fn suffix(&self) -> Vec<u8> {
        let (form, name) = self.digest.as_ref().map_or((SHORT, self.bytes), |it| (LONG, it));
        [&[MEMBER][..], &self.hash.to_be_bytes(), &[form], name].concat()
    }
}

/// The members of a sorted set that have rows of their own.
pub(in crate::sorted_sets) struct Unpacked {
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
    pub(in crate::sorted_sets) fn body(
        &self,
        context: &mut Context,
        digest: &Digest,
    ) -> Result<Bytes> {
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
