//! The options that `XADD` and `XTRIM` share, and trimming.

use super::id::{Id, NewId};
use super::stream::{Entry, Stream};
use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::rows::Order::{Ascending, Descending};

/// The most entries that `~` trims by default, as in Redis. No `LIMIT` raises it for rows.
const SLICE: u64 = 10_000;

/// `~` trims whole blocks of this many entries, as Redis does with the default size of its nodes.
const BLOCK: u64 = 100;

/// An exact trim of more entries than this copies those that stay instead, if they are fewer.
const MANY: u64 = 10_000;

#[derive(Clone, Copy)]
enum Threshold {
    MaxLen(u64),
    MinId(Id),
}

impl Threshold {
    /// Whether an entry stays that has `newer` entries after it.
    fn keeps(self, entry: &Entry, newer: u64) -> bool {
        match self {
            Threshold::MaxLen(len) => newer < len,
            Threshold::MinId(id) => entry.id >= id,
        }
    }

    /// Removes up to `limit` entries that are not packed. `going` rounds their number down.
    fn trim_rows(
        self,
        context: &mut Context,
        stream: &mut Stream,
        (limit, expected): (u64, u64),
        going: &dyn Fn(u64) -> u64,
    ) -> Result<()> {
        let (len, packed) = (stream.len(), stream.tree.len());
        let mut oldest = stream.walk(stream.first, Id::MAX, Ascending, expected);
        let mut newest = stream.walk(stream.first, Id::MAX, Descending, len);
        let (mut removed, mut kept, mut first) = (Vec::new(), Vec::new(), Id::ZERO);
        while let Some(entry) = oldest.next_row(context)? {
            let count = removed.len() as u64;
            if count == limit || self.keeps(&entry, len - 1 - count) {
                first = entry.id;
                break;
            }
            removed.push(entry);
            if count >= MANY {
                match newest.next_row(context)? {
                    Some(entry) if self.keeps(&entry, packed + kept.len() as u64) => {
                        kept.push(entry)
                    }
                    _ => return stream.keep_only(context, &kept),
                }
            }
        }
        let count = going(removed.len() as u64) as usize;
        if let Some(oldest_kept) = removed.get(count) {
            first = oldest_kept.id;
        }
        removed[..count].iter().try_for_each(|entry| stream.delete(context, entry))?;
        stream.first = first;
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Options<'a> {
    threshold: Option<Threshold>,
    is_approximate: bool,
    limit: Option<u64>,
    pub no_mkstream: bool,
    /// The ID of `XADD`, and the words after it.
    pub entry: Option<(NewId, &'a [&'a [u8]])>,
}

fn not_negative(word: &[u8], name: &str) -> Result<u64> {
    let number = integer(word)?.try_into();
    number.map_err(|_| Error::new(format!("ERR The {name} argument must be >= 0.")))
}

fn syntax(why: &str) -> Error {
    Error::new(format!("ERR syntax error, {why}"))
}

impl<'a> Options<'a> {
    /// `words` follow the key.
    pub fn parse(mut words: &'a [&'a [u8]], is_add: bool) -> Result<Self> {
        let mut options = Options::default();
        while let [word, rest @ ..] = words {
            words = match rest {
                [_, ..] if is(word, "maxlen") || is(word, "minid") => {
                    options.threshold(word, rest)?
                }
                [limit, rest @ ..] if is(word, "limit") => {
                    options.limit = Some(not_negative(limit, "LIMIT")?);
                    rest
                }
                _ if !is_add => return Err(Error::SYNTAX),
                _ if is(word, "nomkstream") => {
                    options.no_mkstream = true;
                    rest
                }
                _ => {
                    options.entry = Some((NewId::parse(word)?, rest));
                    break;
                }
            };
        }
        match (options.threshold, options.limit) {
            (None, Some(1..)) => {
                Err(syntax("LIMIT cannot be used without specifying a trimming strategy"))
            }
            (None, _) if !is_add => Err(syntax("XTRIM must be called with a trimming strategy")),
            (_, Some(_)) if !options.is_approximate => {
                Err(syntax("LIMIT cannot be used without the special ~ option"))
            }
            _ => Ok(options),
        }
    }

    /// Parses what follows `MAXLEN` or `MINID`, and returns the rest.
    fn threshold(&mut self, name: &[u8], mut words: &'a [&'a [u8]]) -> Result<&'a [&'a [u8]]> {
        if self.threshold.is_some() {
            return Err(syntax("MAXLEN and MINID options at the same time are not compatible"));
        }
        if let [sign @ (b"~" | b"="), _, ..] = words {
            (self.is_approximate, words) = (sign == b"~", &words[1..]);
        }
        self.threshold = Some(if is(name, "maxlen") {
            Threshold::MaxLen(not_negative(words[0], "MAXLEN")?)
        } else {
            Threshold::MinId(Id::parse(words[0])?)
        });
        Ok(&words[1..])
    }

    /// Removes the oldest entries, and returns their number. The caller saves the stream.
    pub fn trim(&self, context: &mut Context, stream: &mut Stream) -> Result<u64> {
        let len = stream.len();
        // How many of the `count` oldest entries go.
        let before = stream.added.saturating_sub(len) % BLOCK;
        let going = |count: u64| match self.is_approximate && count < len {
            true => count.saturating_sub((before + count) % BLOCK),
            false => count,
        };
        let (threshold, expected) = match self.threshold {
            Some(it @ Threshold::MaxLen(most)) if going(len.saturating_sub(most)) > 0 => {
                (it, len - most + 1)
            }
            Some(it @ Threshold::MinId(least)) if len > 0 && stream.first < least => (it, 2),
            _ => return Ok(0),
        };
        let limit = match self.limit {
            _ if !self.is_approximate => u64::MAX,
            Some(0) if stream.rows.unpacked_len == 0 => u64::MAX,
            Some(limit) if stream.rows.unpacked_len == 0 => limit,
            Some(limit @ 1..) => limit.min(SLICE),
            _ => SLICE,
        };
        let (in_rows, packed) = (stream.rows.unpacked_len, stream.tree.len());
        let excess = match threshold {
            Threshold::MaxLen(most) => packed.saturating_sub(most),
            Threshold::MinId(least) => stream.tree.below(context, &least.bytes())?,
        };
        if let count @ 1.. = going(limit.min(in_rows + excess)).saturating_sub(in_rows) {
            if in_rows > 0 {
                stream.keep_only(context, &[])?;
            }
            stream.tree.remove(context, 0..count)?;
        } else if in_rows > 0 {
            threshold.trim_rows(context, stream, (limit, expected), &going)?;
        }
        if packed > 0 {
            stream.find_first(context)?;
        }
        Ok(len - stream.len())
    }
}
