//! `KEYS` and `SCAN` in a transaction or a script. Both read only the keys that start as their
//! pattern does.
//!
//! Keys are stored in the order of their names, and a name does not fit into a cursor. So a cursor
//! is the hash of the next name. Within a run that name is remembered. A later run looks for it
//! from the start, and starts the scan again if it is gone, which repeats keys but skips none.
//! From feature level 2 on, a scan that has come far leaves the name in a row instead.

use crate::args::{integer, is};
use crate::context::Context;
use crate::dictionary::scan::parse_cursor;
use crate::error::{Error, Result};
use crate::glob::Pattern;
use crate::layout::scanned_row;
use crate::limits::ITEM_WORK;
use crate::reply::Reply;
use crate::rows::Table;
use crate::slices::by_name::{ByName, ordered, prefix_of};
use crate::slices::{Found, has_type};

/// The work after which a page ends, whatever `COUNT` says.
const PAGE_WORK: usize = ITEM_WORK / 2;

/// A scan that has passed so many keys writes down where it goes on.
const FAR: usize = 256;

/// Where it cannot do that, a page has at least one key for every so many before it. That keeps the
/// work of a whole scan linear, although each run passes over the earlier keys.
const GROWTH: usize = 32;

/// Lua prints a number of so many bits with all its digits.
const CURSOR_BITS: u32 = 46;

pub(super) fn keys(context: &mut Context, words: &[&[u8]]) -> Result {
    let filter = Filter::new(words[1], None)?;
    let (mut walk, mut names) = (ByName::new(context, filter.prefix, &[])?, Vec::new());
    while let Some(found) = walk.next(context)? {
        names.extend(filter.apply(context, &found)?);
    }
    Ok(Reply::Array(names))
}

pub(super) fn scan(context: &mut Context, words: &[&[u8]]) -> Result {
    let cursor = parse_cursor(words[1])?;
    let (mut pattern, mut kind, mut count) = (&b"*"[..], None, 10);
    for option in words[2..].chunks(2) {
        match *option {
            [name, word] if is(name, "COUNT") && integer(word)? >= 1 => count = integer(word)?,
            [name, word] if is(name, "MATCH") => pattern = word,
            [name, word] if is(name, "TYPE") => kind = Some(word),
            _ => return Err(Error::SYNTAX),
        }
    }
    let filter = Filter::new(pattern, kind)?;
    let (from, mut passed) = resume(context, filter.prefix, cursor)?;
    let may_write = context.cluster_level().has_auxiliary_rows()
        && (context.buffer.index.is_some() || !context.header.hides_due);
    let least = if may_write { 1 } else { passed / GROWTH };
    let end = passed.saturating_add((count as usize).max(least));
    let end_work = context.buffer.work + PAGE_WORK;
    let mut walk = ByName::new(context, filter.prefix, &from)?;
    let (mut names, mut last, mut next) = (Vec::new(), None::<Vec<u8>>, 0);
    while let Some(found) = walk.next(context)? {
        let name = ordered(&found.key);
        // A cursor must not give away the hash of another user's key.
        if (passed >= end || context.buffer.work >= end_work)
            && last.is_some_and(|last| ordered(&last) != name)
            && context.may_access(&found.key)
        {
            (next, context.scanned) = (cursor_of(name), Some((name.to_vec(), passed)));
            if may_write && passed >= FAR {
                context.buffer.write(Table::Parts, &scanned_row(next), Some(name.into()))?;
            }
            break;
        }
        names.extend(filter.apply(context, &found)?);
        (last, passed) = (Some(found.key), passed + 1);
    }
    Ok(Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(names)]))
}

/// Finds the name at which a scan goes on, and a lower bound on the number of keys before it.
fn resume(context: &mut Context, prefix: &[u8], cursor: u64) -> Result<(Vec<u8>, usize)> {
    if let Some(known) = context.scanned.take().filter(|(name, _)| cursor_of(name) == cursor) {
        return Ok(known);
    }
    if cursor != 0 {
        if let Some(row) = context.buffer.get(Table::Parts, &scanned_row(cursor))?
            && cursor_of(&row.value) == cursor
            && context.may_access(&row.value)
        {
            return Ok((row.value.to_vec(), FAR));
        }
        let (mut walk, mut passed) = (ByName::new(context, prefix, &[])?, 0);
        while let Some(found) = walk.next(context)? {
            if cursor_of(ordered(&found.key)) == cursor && context.may_access(&found.key) {
                return Ok((ordered(&found.key).to_vec(), passed));
            }
            passed += 1;
        }
    }
    Ok((Vec::new(), 0))
}

fn cursor_of(name: &[u8]) -> u64 {
    (xxhash_rust::xxh3::xxh3_64(name) >> (64 - CURSOR_BITS)).max(1)
}

/// Which keys are listed.
struct Filter<'a> {
    pattern: Pattern,
    pattern_len: usize,
    /// What all matching keys start with.
    prefix: &'a [u8],
    kind: Option<&'a [u8]>,
}

impl<'a> Filter<'a> {
    fn new(text: &'a [u8], kind: Option<&'a [u8]>) -> Result<Self> {
        let pattern = Pattern::new(text).map_err(Error::new)?;
        Ok(Filter { pattern, pattern_len: text.len(), prefix: prefix_of(text), kind })
    }

    /// Returns the name of a key that matches, has the type, and is open to the user.
    fn apply(&self, context: &mut Context, found: &Found) -> Result<Option<Reply>> {
        context.spend(found.key.len() * self.pattern_len / 512)?;
        let is_listed = self.pattern.matches(&found.key)
            && has_type(found.value.kind, self.kind)
            && context.may_access(&found.key)
            && found.is_live(context)?;
        context.hold(if is_listed { found.key.len() } else { 0 })?;
        Ok(is_listed.then(|| Reply::bulk(&found.key[..])))
    }
}

#[cfg(test)]
mod tests {
    use crate::Level;
    use crate::testing::{Store, at_each_level};
    use crate::{Answer, Answers};
    use std::collections::BTreeSet;

    at_each_level!(
        a_listing_reads_only_its_prefix_or_its_page,
        a_scan_that_deletes_its_pages_gets_count_keys_each_time,
        a_scan_returns_each_key_once_while_deadlines_come_and_go,
        a_scan_whose_next_key_is_deleted_skips_no_other,
        a_loop_in_a_script_may_keep_its_cursor_as_a_number,
    );

    /// Adds numbered keys, of which every second one has a deadline.
    fn fill(store: &mut Store, prefix: &str, count: usize) -> BTreeSet<String> {
        let add = |number| {
            store.run(&format!("SET {prefix}{number} v {}", ["", "EX 9"][number % 2]));
            format!("{prefix}{number}")
        };
        (0..count).map(add).collect()
    }

    /// Scans with one page in each run, and calls `between` after each.
    fn pages(
        store: &mut Store,
        options: &str,
        mut between: impl FnMut(&mut Store, &[String]),
    ) -> Vec<Vec<String>> {
        let (mut pages, mut cursor) = (Vec::new(), "0".to_string());
        while pages.is_empty() || cursor != "0" {
            let reply = store.run(&format!("SCAN {cursor} {options}"));
            let mut page: Vec<_> = reply.split('"').skip(1).step_by(2).map(String::from).collect();
            cursor = page.remove(0);
            between(store, &page);
            pages.push(page);
        }
        pages
    }

    fn a_listing_reads_only_its_prefix_or_its_page(level: Level) {
        for db in [0, 3] {
            let mut store = Store { db, ..Store::at(level) };
            fill(&mut store, "page:", 1000);
            store.check(&[("SADD p[ a", "1"), (r"KEYS p\[", r#"["p["]"#)]);
            store.check(&[("KEYS page:99[01]", r#"["page:990", "page:991"]"#)]);
            for (line, most) in [("KEYS page:99*", 11), ("SCAN 0 MATCH q*", 0), ("SCAN 0", 48)] {
                assert!(store.rows_read(line) <= most, "{line}: {}", store.rows_read(line));
            }
        }
    }

    fn a_scan_that_deletes_its_pages_gets_count_keys_each_time(level: Level) {
        let mut store = Store::at(level);
        fill(&mut store, "cache:", 900);
        fill(&mut store, "other:", 7);
        let pages = pages(&mut store, "MATCH cache:* COUNT 100", |store, page| {
            assert_eq!(store.run(&format!("DEL {}", page.join(" "))), "100");
        });
        assert_eq!((pages.len(), store.run("DBSIZE")), (9, "7".into()));
    }

    fn a_scan_returns_each_key_once_while_deadlines_come_and_go(level: Level) {
        let (mut store, long) = (Store::at(level), "l".repeat(400));
        let keys: Vec<_> =
            ["a", &long, "z"].iter().flat_map(|it| fill(&mut store, it, 25)).collect();
        let mut options = ["", "EX 9"].into_iter().cycle();
        let pages = pages(&mut store, "COUNT 7", |store, _| {
            for (key, option) in keys.iter().zip(&mut options) {
                store.run(&format!("SET {key} v {option}"));
            }
        });
        let mut listed = pages.concat();
        listed.sort();
        assert!(listed == keys && pages.len() == 8, "{}", pages.len());
        assert_eq!(store.run(&format!("KEYS {long}2?")).matches(&long).count(), 5);
    }

    #[test]
    fn a_node_lists_only_a_prefix_and_misses_no_key_that_changes_its_table() {
        let (mut store, long) = (Store::newest(), "k".repeat(400));
        let short = fill(&mut store, "ka", 9);
        let keys = &short | &fill(&mut store, &long, 9);
        store.run("MSET a 1 l 2");
        let (mut listed, mut after) = (Vec::new(), Some(crate::list_start(b"k*", None)));
        let mut values = ["v", &long.repeat(20)].map(String::from).into_iter().cycle();
        while after.is_some() {
            let answers = store.execute(|run| run.list(0, after.as_deref(), 2, None));
            let Some(Answer::Page(page)) = Answers::new(&answers).next() else { panic!() };
            assert_eq!(page.names.len(), 2);
            listed.extend(page.names.iter().map(|name| name.escape_ascii().to_string()));
            after = page.next.map(Vec::from);
            for (key, value) in short.iter().zip(&mut values) {
                store.run_words(&["SET", key, &value]);
            }
        }
        listed.sort();
        assert_eq!(listed, Vec::from_iter(keys));
    }

    fn a_scan_whose_next_key_is_deleted_skips_no_other(level: Level) {
        let mut store = Store::at(level);
        let mut keys = fill(&mut store, "k", 10);
        let pages = pages(&mut store, "COUNT 3", |store, _| drop(store.run("DEL k3")));
        keys.remove("k3");
        assert_eq!(BTreeSet::from_iter(pages.concat()), keys);
    }

    #[test]
    fn a_scan_that_has_come_far_keeps_its_count_and_its_place() {
        let mut store = Store::newest();
        store.fill("MSET", 1000..2000, |n| format!("k{n} v"));
        assert!(pages(&mut store, "COUNT 20", |_, _| {}).iter().all(|page| page.len() == 20));
        let line = format!("SCAN {} COUNT 1", super::cursor_of(b"k1980"));
        store.run("DEL k1980");
        assert!(store.run(&line).ends_with(r#"["k1981"]]"#) && store.rows_read(&line) < 10);
    }

    fn a_loop_in_a_script_may_keep_its_cursor_as_a_number(level: Level) {
        let mut store = Store::at(level);
        fill(&mut store, "k", 5000);
        let line = "EVAL 'local cursor, count = 0, 0 repeat \
                    local page = redis.call(\"SCAN\", tostring(cursor)) \
                    cursor, count = tonumber(page[1]), count + #page[2] \
                    until cursor == 0 return count' 0";
        store.check(&[(line, "5000")]);
        assert!(store.rows_read(line) < 12_000, "{}", store.rows_read(line));
    }
}
