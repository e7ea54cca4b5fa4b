//! The IDs of entries.

use crate::args::parse_integer;
use crate::codec::{Reader, joined};
use crate::error::{Error, Result};
use crate::reply::Reply;

/// Milliseconds in the high half, and a sequence number in the low half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id(u128);

const INVALID: Error = Error::fixed("ERR Invalid stream ID specified as stream command argument");

impl Id {
    pub const ZERO: Id = Id(0);
    pub const MAX: Id = Id(u128::MAX);

    pub fn new(ms: u64, sequence: u64) -> Id {
        Id(u128::from(ms) << 64 | u128::from(sequence))
    }

    pub fn ms(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub fn next(self) -> Option<Id> {
        self.0.checked_add(1).map(Id)
    }

    pub fn bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    pub fn read(reader: &mut Reader) -> Option<Id> {
        reader.array().map(u128::from_be_bytes).map(Id)
    }

    /// The ID with which a row's suffix ends.
    pub fn ending(suffix: &[u8]) -> Result<Id> {
        suffix.last_chunk().map(|bytes| Id(u128::from_be_bytes(*bytes))).ok_or(Error::CORRUPT)
    }

    pub fn text(self) -> String {
        format!("{}-{}", self.ms(), self.0 as u64)
    }

    pub fn reply(self) -> Reply {
        let [mut ms, mut sequence] = [itoa::Buffer::new(); 2];
        let (ms, sequence) = (ms.format(self.ms()), sequence.format(self.0 as u64));
        Reply::Bulk(joined(&[ms.as_bytes(), b"-", sequence.as_bytes()]))
    }

    /// `ms-sequence`, or `ms` with the sequence number 0.
    pub fn parse(word: &[u8]) -> Result<Id> {
        Id::parse_or(word, 0)
    }

    fn parse_or(word: &[u8], missing: u64) -> Result<Id> {
        let (ms, sequence) = split(word)?;
        Ok(Id::new(ms, sequence.map_or(Ok(missing), number)?))
    }

    /// As [`parse`](Self::parse), or `-` or `+`. `missing` stands for a missing sequence number.
    pub fn parse_bound(word: &[u8], missing: u64) -> Result<Id> {
        match word {
            b"-" => Ok(Id::ZERO),
            b"+" => Ok(Id::MAX),
            _ => Id::parse_or(word, missing),
        }
    }

    /// The first ID of a range. `(` before an ID excludes it.
    pub fn parse_start(word: &[u8]) -> Result<Id> {
        let Some(open) = word.strip_prefix(b"(") else { return Id::parse_bound(word, 0) };
        Id::parse(open)?.next().ok_or(Error::fixed("ERR invalid start ID for the interval"))
    }

    /// The last ID of a range.
    pub fn parse_end(word: &[u8]) -> Result<Id> {
        let Some(open) = word.strip_prefix(b"(") else { return Id::parse_bound(word, u64::MAX) };
        let end = Id::parse_or(open, u64::MAX)?.0.checked_sub(1);
        end.map(Id).ok_or(Error::fixed("ERR invalid end ID for the interval"))
    }
}

/// The ID that `XADD` is given.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NewId {
    /// `*`
    Any,
    /// `ms-*`
    At(u64),
    Exactly(Id),
}

impl NewId {
    pub fn parse(word: &[u8]) -> Result<NewId> {
        if word == b"*" {
            return Ok(NewId::Any);
        }
        match split(word)? {
            (ms, Some(b"*")) => Ok(NewId::At(ms)),
            _ => Id::parse(word).map(NewId::Exactly),
        }
    }

    /// The ID of the entry that follows `last`, at the time `now`.
    pub fn after(self, last: Id, now: u64) -> Result<Id> {
        let next = last.next().ok_or(Error::fixed(
            "ERR The stream has exhausted the last possible ID, unable to add more items",
        ))?;
        match self {
            NewId::Any => Ok(next.max(Id::new(now, 0))),
            NewId::At(ms) if ms >= next.ms() => Ok(next.max(Id::new(ms, 0))),
            NewId::Exactly(id) if id > last => Ok(id),
            _ => Err(Error::fixed(
                "ERR The ID specified in XADD is equal or smaller than the target stream top item",
            )),
        }
    }
}

/// The milliseconds of an ID, and what follows the dash.
fn split(word: &[u8]) -> Result<(u64, Option<&[u8]>)> {
    if word.len() > 127 {
        return Err(INVALID);
    }
    let mut parts = word.splitn(2, |byte| *byte == b'-');
    Ok((number(parts.next().unwrap_or_default())?, parts.next()))
}

/// A part of an ID as Redis reads it: by C's `strtoull`, unless it is a plain negative number.
fn number(word: &[u8]) -> Result<u64> {
    let parse = |digits| str::from_utf8(digits).ok()?.parse::<u64>().ok();
    let number = match word.trim_ascii_start() {
        _ if parse_integer(word).is_some_and(i64::is_negative) => None,
        [b'-', digits @ ..] if !digits.starts_with(b"+") => parse(digits).map(u64::wrapping_neg),
        digits => parse(digits),
    };
    number.ok_or(INVALID)
}
