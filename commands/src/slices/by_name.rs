//! A walk over the keys of the selected database that have a prefix, in the order of their names.
//! It merges the two tables, because a string moves from one to the other when it gains or loses a
//! deadline or chunks.
//!
//! A *position* in it is a tag (1), the length of the prefix (2), and bytes that start with the
//! prefix. Release 0.1.8 knows none of these tags.

use super::Found;
use crate::buffer::{Cursor, prefix_end};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{NAME_PREFIX, PLAIN_KEY_BYTES, is_long, short_name};
use crate::rows::{Order, Table};
use std::ops::Bound::{self, Excluded, Included};

/// After this key of `Table::Strings`, after this short name in `Table::Keys`, or at the start.
pub(super) const AFTER_STRING: u8 = 2;
const AFTER_KEY: u8 = 3;
const START: u8 = 4;

/// Returns the position from which [`RunWriter::list`](crate::RunWriter::list) passes only the keys
/// that start as this pattern does. That is `after`, unless it was made for a pattern that leaves
/// out some of them. It needs feature level 2.
pub fn list_start(pattern: &[u8], after: Option<&[u8]>) -> Vec<u8> {
    let prefix = prefix_of(pattern);
    let covers = |position: &&[u8]| match position {
        [AFTER_STRING..=START, high, low, name @ ..] => name
            .get(..u16::from_be_bytes([*high, *low]).into())
            .is_some_and(|own| prefix.starts_with(own)),
        _ => true,
    };
    let start = || [&[START][..], &(prefix.len() as u16).to_be_bytes(), prefix].concat();
    after.filter(covers).map_or_else(start, Vec::from)
}

/// Returns the name after which a position stands, of which a long one is cut short.
pub(crate) fn name_in(position: &[u8]) -> &[u8] {
    position.get(3..).unwrap_or_default()
}

/// Finds what all keys that match a pattern start with.
pub(crate) fn prefix_of(pattern: &[u8]) -> &[u8] {
    ordered(pattern.split(|byte| br"*?[\".contains(byte)).next().unwrap_or_default())
}

/// Cuts a name to the part by which both tables order it.
pub(crate) fn ordered(name: &[u8]) -> &[u8] {
    &name[..name.len().min(NAME_PREFIX)]
}

pub(crate) struct ByName {
    prefix_len: u16,
    /// The next key of each table, with the cursor behind it.
    next: Vec<(Found, Cursor)>,
}

impl ByName {
    /// Starts at the first key with this prefix that is not before `from`.
    pub fn new(context: &mut Context, prefix: &[u8], from: &[u8]) -> Result<ByName> {
        ByName::open(context, prefix, [Included(from.max(prefix)); 2])
    }

    pub fn resume(context: &mut Context, position: &[u8]) -> Result<ByName> {
        let [tag, high, low, name @ ..] = position else { return Err(Error::SYNTAX) };
        let prefix = name.get(..u16::from_be_bytes([*high, *low]).into()).ok_or(Error::SYNTAX)?;
        let mut last_string = ordered(name).to_vec();
        if is_long(name) {
            last_string.resize(PLAIN_KEY_BYTES, u8::MAX);
        }
        let starts = match *tag {
            AFTER_STRING => [name, ordered(name)].map(Excluded),
            AFTER_KEY => [&last_string[..], name].map(Excluded),
            _ => [Included(name); 2],
        };
        ByName::open(context, prefix, starts)
    }

    fn open(context: &mut Context, prefix: &[u8], starts: [Bound<&[u8]>; 2]) -> Result<ByName> {
        let mut walk = ByName { prefix_len: prefix.len() as u16, next: Vec::new() };
        let db = [context.db];
        let strings = (db == [0]).then_some((Table::Strings, &[][..]));
        for (table, head) in strings.into_iter().chain([(Table::Keys, &db[..])]) {
            let from = starts[table as usize].map(|name| [head, name].concat().into());
            let to = prefix_end(&[head, prefix].concat());
            walk.read(context, table, Cursor::new(table, from, to, Order::Ascending))?;
        }
        Ok(walk)
    }

    pub fn next(&mut self, context: &mut Context) -> Result<Option<Found>> {
        // Long names with the same start have no common order, so they go table by table.
        let least = (self.next.iter().enumerate())
            .min_by_key(|(_, (it, _))| (ordered(&it.key), is_long(&it.key), it.table));
        let Some((place, _)) = least else { return Ok(None) };
        let (found, rest) = self.next.swap_remove(place);
        self.read(context, found.table, rest)?;
        Ok(Some(found))
    }

    /// Returns the position after a key.
    pub fn position(&self, found: &Found) -> Vec<u8> {
        let (tag, name) = match found.table {
            Table::Strings => (AFTER_STRING, found.key[..].into()),
            _ => (AFTER_KEY, short_name(&found.key)),
        };
        [&[tag][..], &self.prefix_len.to_be_bytes(), &name].concat()
    }

    fn read(&mut self, context: &mut Context, table: Table, mut cursor: Cursor) -> Result<()> {
        // A listing keeps only names, and pays for those itself.
        let held = context.buffer.held;
        if let Some((row_key, row)) = cursor.next(&mut context.buffer)? {
            self.next.push((Found::decode(table, row_key, row)?, cursor));
        }
        context.buffer.held = held;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Store;
    use crate::{Answer, Answers};
    use std::collections::BTreeSet;

    const REWRITE: &str = r#"EVAL 'redis.call("del", "K") redis.call("set", "K", 5)' 0"#;

    /// Moves the keys of database 1 to database 0, if it has any.
    const SWAP: &str = r#"EVAL 'redis.call("select", 1)
        if redis.call("dbsize") > 0 then redis.call("swapdb", 0, 1) redis.call("flushdb") end' 0"#;

    #[test]
    fn a_listing_misses_no_long_name_that_loses_its_deadline_or_its_type() {
        for (make, change, value) in [
            ("SET K 1 EX 9", "PERSIST K", r#""1""#),
            ("SET K 1 EX 9", "SET K ''", r#""""#),
            ("SADD K a", "MSET K 1 K 2", r#""2""#),
            ("SADD K a", "SET new 3; RENAME new K", r#""3""#),
            ("SET K 1 EX 9", "SET new 4; COPY new K REPLACE; DEL new", r#""4""#),
            ("SADD K a", REWRITE, r#""5""#),
            ("SET K 6; MOVE K 1; SET K 6 EX 9", SWAP, r#""6""#),
        ] {
            let keys = BTreeSet::from_iter((0..6).map(|number| format!("{number:0400}")));
            let run = |store: &mut Store, lines: &str| {
                let lines_of = |key| lines.split("; ").map(move |line| line.replace('K', key));
                let lines = keys.iter().map(String::as_str).flat_map(lines_of);
                Vec::from_iter(lines.map(|line| store.run(&line)))
            };
            let (mut store, mut listed) = (Store::newest(), BTreeSet::new());
            run(&mut store, make);
            let mut after = Some(super::list_start(b"*", None));
            while after.is_some() {
                let answers = store.execute(|run| run.list(0, after.as_deref(), 2, None));
                let Some(Answer::Page(page)) = Answers::new(&answers).next() else { panic!() };
                listed.extend(page.names.iter().map(|name| name.escape_ascii().to_string()));
                after = page.next.map(Vec::from);
                run(&mut store, change);
            }
            assert!(listed == keys, "{change}: {}", listed.len());
            assert_eq!(run(&mut store, "GET K"), [value; 6]);
            run(&mut store, "DEL K");
            assert_eq!(store.parts(), 0);
        }
    }
}
