//! `HSCAN` and `SSCAN`. The cursor is the lowest hash that has not been returned, so a scan returns
//! each name that exists throughout exactly once, whatever else changes.

use super::{Dictionary, Entry};
use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::glob::Pattern;
use crate::layout::Kind;
use crate::reply::Reply;

/// The most entries of a page, whatever `COUNT` says.
const PAGE_ENTRIES: i64 = 10_000;

/// A page takes no further entry once it has this many bytes.
pub(crate) const PAGE_BYTES: usize = 1 << 20;

/// Matching takes at most a step for each pair of bytes of a name and a pattern. So many steps
/// count as a byte of the page, and so many as a unit of work.
const STEPS_PER_BYTE: usize = 8;
const STEPS_PER_WORK: usize = 256;

/// The options of a scan. `ZSCAN` has them too.
pub(crate) struct Options {
    pub count: usize,
    pattern: Option<Pattern>,
    pattern_len: usize,
}

impl Options {
    pub fn parse(words: &[&[u8]]) -> Result<Options> {
        let (mut count, mut pattern) = (10, None);
        for option in words.chunks(2) {
            match option {
                [name, value] if is(name, "count") => count = integer(value)?,
                [name, value] if is(name, "match") => pattern = Some(*value),
                _ => return Err(Error::SYNTAX),
            }
            if count < 1 {
                return Err(Error::SYNTAX);
            }
        }
        let pattern = pattern.filter(|pattern| pattern != b"*");
        Ok(Options {
            count: count.min(PAGE_ENTRIES) as usize,
            pattern: pattern.map(Pattern::new).transpose().map_err(Error::new)?,
            pattern_len: pattern.map_or(0, <[u8]>::len),
        })
    }

    /// The bytes of a page that a name of this length counts as.
    pub fn weight(&self, name_len: usize) -> usize {
        name_len + name_len * self.pattern_len / STEPS_PER_BYTE
    }

    pub fn matches(&self, context: &mut Context, name: &[u8]) -> Result<bool> {
        context.spend(name.len() * self.pattern_len / STEPS_PER_WORK)?;
        Ok(self.pattern.as_ref().is_none_or(|pattern| pattern.matches(name)))
    }
}

/// A cursor as C's `strtoul` reads it.
pub(crate) fn parse_cursor(word: &[u8]) -> Result<u64> {
    let parse = |digits| str::from_utf8(digits).ok()?.parse::<u64>().ok();
    let cursor = match word {
        [] => Some(0),
        [b'-', digits @ ..] if !digits.starts_with(b"+") => parse(digits).map(u64::wrapping_neg),
        _ => parse(word),
    };
    cursor.ok_or(Error::fixed("ERR invalid cursor"))
}

pub(crate) fn scan(context: &mut Context, words: &[&[u8]], kind: Kind) -> Result {
    let cursor = parse_cursor(words[2])?;
    let reply =
        |next: u64, items| Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(items)]);
    let Some(dictionary) = Dictionary::open(context, words[1], kind)? else {
        return Ok(reply(0, Vec::new()));
    };
    let mut options = words[3..].to_vec();
    let flag = (0..options.len()).step_by(2).find(|at| is(options[*at], "novalues"));
    let has_values = kind == Kind::Hash && flag.map(|at| options.remove(at)).is_none();
    let options = Options::parse(&options)?;
    let (entries, next) = page(context, &dictionary, cursor, &options)?;
    let mut items = Vec::new();
    for entry in &entries {
        let name = dictionary.name(context, entry)?;
        if options.matches(context, &name)? {
            items.push(Reply::Bulk(name));
            if has_values {
                items.push(Reply::Bulk(dictionary.value(context, entry)?));
            }
        }
    }
    Ok(reply(next, items))
}

/// The entries of a page, and the next cursor.
fn page(
    context: &mut Context,
    dictionary: &Dictionary,
    cursor: u64,
    options: &Options,
) -> Result<(Vec<Entry>, u64)> {
    let count = if dictionary.is_small() { dictionary.len() as usize } else { options.count };
    let mut walk = dictionary.walk(context, cursor, count + 1)?;
    let (mut entries, mut bytes, mut next) = (Vec::<Entry>::new(), 0, 0);
    while let Some(entry) = walk.next(context)? {
        // No cursor lies between names with the same hash.
        let may_end = entries.last().is_some_and(|last| last.id.hash() != entry.id.hash());
        if may_end && (entries.len() >= count || bytes >= PAGE_BYTES) {
            next = entry.id.hash();
            break;
        }
        bytes += options.weight(entry.name_len) + entry.value_len;
        entries.push(entry);
    }
    dictionary.sort(&mut entries);
    Ok((entries, next))
}
