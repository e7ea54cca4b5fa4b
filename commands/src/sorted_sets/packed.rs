//! The members of a sorted set that are in trees. **This is a stored format**: later releases must
//! read it.
//!
//! The roots are those of two [trees](crate::tree), the *order* and the *index*, and the varint of
//! the rank in the index at which cleaning goes on.
//!
//! A record of the order is a score (8) and a member, and its key has 32 bytes. So the key holds a
//! member of up to 23 bytes whole. A longer one is followed by the byte 0. Of a long member, the
//! record has only the first 24 bytes, then a [cell](crate::chunks) of all, and the byte 1.
//!
//! A record of the index is the member's hash (7), which is its key, and its record in the order.
//! The members of a range are scattered over the index, so a trim leaves their records there. Such
//! a record is *stale*: the order does not have it. Trims clean the index stretch by stretch, which
//! removes many records with each write. A long member's chunks go with its record in the index.

use super::member::{CHUNK, Member, Score};
use crate::chunks::{Cell, Chunks};
use crate::codec::{Reader, put_varint, short};
use crate::collection::Collection;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{HASH_BYTES, Object, hash_in, hash_key};
use crate::rows::Order;
use crate::tree::{Shape, Tree};
use std::ops::Range;

const SCORE_BYTES: usize = 8;

/// How many bytes of a member are in its key.
const HEAD_BYTES: usize = 24;

const ORDER: Shape = Shape { width: SCORE_BYTES + HEAD_BYTES, has_cell: false };
const INDEX: Shape = Shape { width: HASH_BYTES, has_cell: false };

const WHOLE: u8 = 0;
const APART: u8 = 1;

/// A trim of more members leaves stale records.
const FEW: u64 = 16;

pub(super) struct Packed {
    object: Object,
    order: Tree,
    index: Tree,
    cleaned: u64,
}

/// Decodes a record of the order.
#[inline(always)]
fn decode(record: &[u8]) -> Result<(Score, Cell<'_>)> {
    let Some((score, rest)) = record.split_first_chunk() else { return Err(Error::CORRUPT) };
    let member = match rest {
        _ if rest.len() < HEAD_BYTES => Cell::Inline(rest),
        [member @ .., WHOLE] => Cell::Inline(member),
        [.., APART] => Cell::decode(&rest[HEAD_BYTES..])?,
        _ => return Err(Error::CORRUPT),
    };
    Ok((Score(u64::from_be_bytes(*score)), member))
}

impl Packed {
    pub fn read(collection: &Collection) -> Result<Packed> {
        let (roots, object) = (&mut Reader(&collection.roots), *collection.object());
        let (order, index) = (Tree::read(roots, object, ORDER)?, Tree::read(roots, object, INDEX)?);
        Ok(Packed { object, order, index, cleaned: roots.varint().unwrap_or(0) })
    }

    pub fn save(&mut self, context: &mut Context, collection: &mut Collection) -> Result<()> {
        // Single removals may leave fewer members than an earlier trim has left stale records.
        if (1..self.stale()).contains(&self.len()) {
            self.clean(context, 4 * FEW)?;
        }
        let Collection { chunks, roots, packed_len, .. } = collection;
        *packed_len = self.len();
        roots.clear();
        self.order.save(context, chunks, roots)?;
        self.index.save(context, chunks, roots)?;
        put_varint(roots, self.cleaned);
        Ok(())
    }

    pub fn len(&self) -> u64 {
        self.order.len()
    }

    fn stale(&self) -> u64 {
        self.index.len() - self.len()
    }

    pub fn at(&self, context: &mut Context, rank: u64) -> Result<(Score, Cell<'_>)> {
        decode(self.order.at(context, rank)?)
    }

    /// Visits members until `each` returns `false`, and says whether it never did.
    pub fn visit(
        &self,
        context: &mut Context,
        ranks: Range<u64>,
        order: Order,
        mut each: impl FnMut(&mut Context, Score, Cell) -> Result<bool>,
    ) -> Result<bool> {
        self.order.visit(context, ranks, order, &mut |context, record| {
            let (score, member) = decode(record)?;
            each(context, score, member)
        })
    }

    /// Counts the members that come before this member with this score.
    pub fn rank(&self, context: &mut Context, score: Score, member: &[u8]) -> Result<u64> {
        let key = short([&score.0.to_be_bytes(), &member[..member.len().min(HEAD_BYTES)]]);
        let mut low = self.order.below(context, &key)?;
        if member.len() <= HEAD_BYTES {
            return Ok(low);
        }
        let mut high = self.order.up_to(context, &key)?;
        while low < high {
            let middle = low.midpoint(high);
            match *self.at(context, middle)?.1.bytes(context, &self.object)? < *member {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Ok(low)
    }

    /// Finds the rank of a record in the order, unless it is stale.
    fn locate(&self, context: &mut Context, record: &[u8]) -> Result<Option<u64>> {
        let key = &record[..record.len().min(ORDER.width)];
        match self.order.find(context, key)? {
            (rank, Some(first)) if first == record => Ok(Some(rank)),
            (_, Some(_)) => {
                let (score, member) = decode(record)?;
                let member = member.bytes(context, &self.object)?;
                let rank = self.rank(context, score, &member)?;
                Ok((self.order.get(context, rank)? == Some(record)).then_some(rank))
            }
            _ => Ok(None),
        }
    }

    fn is_live(&self, context: &mut Context, record: &[u8]) -> Result<bool> {
        Ok(self.stale() == 0 || self.locate(context, record)?.is_some())
    }

    /// Finds a member's rank in the index, and what follows the hash in its record if it has one.
    fn find(&self, context: &mut Context, member: &Member) -> Result<(u64, Option<&[u8]>)> {
        let key = hash_key(member.hash);
        let (mut rank, mut next) = self.index.find(context, &key)?;
        while let Some(record) = next.and_then(|it| it.strip_prefix(&key)) {
            if decode(record)?.1.equals(context, &self.object, member.bytes)? {
                return Ok((rank, Some(record)));
            }
            rank += 1;
            next = self.index.get(context, rank)?;
        }
        Ok((rank, None))
    }

    pub fn score(&self, context: &mut Context, member: &Member) -> Result<Option<Score>> {
        match self.find(context, member)?.1 {
            Some(record) if self.is_live(context, record)? => Score::decode(record).map(Some),
            _ => Ok(None),
        }
    }

    /// Adds a member, or changes its score.
    pub fn put(
        &mut self,
        context: &mut Context,
        chunks: &mut Chunks,
        member: &Member,
        score: Score,
    ) -> Result<()> {
        let mut record = Vec::with_capacity(16 + member.bytes.len().min(CHUNK));
        record.extend_from_slice(&hash_key(member.hash));
        record.extend_from_slice(&score.0.to_be_bytes());
        let (place, old) = self.find(context, member)?;
        if let Some(old) = old {
            record.extend_from_slice(&old[SCORE_BYTES..]);
            if let Some(rank) = self.locate(context, old)? {
                self.order.remove(context, rank..rank + 1)?;
            }
            self.index.replace(context, place, &record)?;
        } else {
            match chunks.cell(context, member.bytes, CHUNK - 1)? {
                Cell::Inline(bytes) => {
                    record.extend_from_slice(bytes);
                    record.extend((bytes.len() >= HEAD_BYTES).then_some(WHOLE));
                }
                cell => {
                    record.extend_from_slice(&member.bytes[..HEAD_BYTES]);
                    cell.put(&mut record);
                    record.push(APART);
                }
            }
            self.index.insert(context, place, &record)?;
        }
        let rank = self.rank(context, score, member.bytes)?;
        self.order.insert(context, rank, &record[HASH_BYTES..])
    }

    /// Removes a member, and says whether it was there.
    pub fn remove(&mut self, context: &mut Context, member: &Member) -> Result<bool> {
        let (place, Some(record)) = self.find(context, member)? else { return Ok(false) };
        let Some(rank) = self.locate(context, record)? else { return Ok(false) };
        self.order.remove(context, rank..rank + 1)?;
        self.forget(context, place).map(|()| true)
    }

    /// Removes a record of the index, with its member's chunks.
    fn forget(&mut self, context: &mut Context, place: u64) -> Result<()> {
        decode(&self.index.at(context, place)?[HASH_BYTES..])?.1.free(context, &self.object)?;
        self.index.remove(context, place..place + 1)
    }

    /// Removes the members with these ranks.
    pub fn trim(&mut self, context: &mut Context, ranks: Range<u64>) -> Result<()> {
        let count = ranks.end - ranks.start;
        if count <= FEW {
            for rank in ranks.clone() {
                let bytes = self.at(context, rank)?.1.bytes(context, &self.object)?;
                let member = Member::new(context, &bytes)?;
                let (place, Some(_)) = self.find(context, &member)? else {
                    return Err(Error::CORRUPT);
                };
                self.forget(context, place)?;
            }
            return self.order.remove(context, ranks);
        }
        self.order.remove(context, ranks)?;
        // With three looks for each new stale record, about a third of a stretch is stale.
        if self.stale() > self.len() / 4 { self.clean(context, 3 * count) } else { Ok(()) }
    }

    /// Removes the stale ones among the next `count` records of the index.
    fn clean(&mut self, context: &mut Context, count: u64) -> Result<()> {
        // Cleaning can wait, so it must not take a command beyond its limits.
        let room = (context.limits().command_bytes / 8).saturating_sub(context.buffer.bytes);
        let most = context.buffer.held + room;
        for _ in 0..count {
            if self.stale() == 0 || context.buffer.held >= most {
                break;
            }
            self.cleaned %= self.index.len();
            let record = self.index.at(context, self.cleaned)?;
            match self.is_live(context, &record[HASH_BYTES..])? {
                true => self.cleaned += 1,
                false => self.forget(context, self.cleaned)?,
            }
        }
        Ok(())
    }

    /// Visits the index from a hash on, until `each` returns `false`. That gets each hash, with the
    /// score and the member unless the record is stale.
    pub fn by_hash(
        &self,
        context: &mut Context,
        from: u64,
        mut each: impl FnMut(&mut Context, u64, Option<(Score, Cell)>) -> Result<bool>,
    ) -> Result<bool> {
        let ranks = self.index.below(context, &hash_key(from))?..self.index.len();
        self.index.visit(context, ranks, Order::Ascending, &mut |context, record| {
            let rest = &record[HASH_BYTES..];
            let live = self.is_live(context, rest)?.then_some(decode(rest)?);
            each(context, hash_in(record), live)
        })
    }
}
