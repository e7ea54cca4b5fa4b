//! Tells which rows a run will read, so that a node can fetch them from its disk beforehand.

use crate::layout::{PLAIN_KEY_BYTES, main_key};
use crate::rows::Table;
use crate::run::{Item, Run};
use crate::table::lookup;

/// Passes `each` the rows in which the keys of a run's commands are looked up. Returns whether a
/// trial [`read`](crate::read) may find further rows, and is short and runs no script.
pub fn first_rows(run: &[u8], each: &mut dyn FnMut(Table, &[u8])) -> bool {
    let Some(run) = Run::decode(run) else { return false };
    let (mut reads_more, mut only_reads) = (false, true);
    for item in &run.items {
        let (db, steps) = match item {
            Item::Exec { db, steps, .. } => (*db, &steps[..]),
            Item::Command { db, .. } => (*db, std::slice::from_ref(item)),
            _ => continue,
        };
        for step in steps {
            let Item::Command { words, .. } = step else { continue };
            let words = &run.words[words.clone()];
            let spec = words.first().and_then(|name| lookup(name)?.resolve(words).ok());
            let Some(spec) = spec else { continue };
            reads_more |= spec.group() != "string";
            only_reads &= spec.is_read_only();
            for key in spec.keys(words).filter_map(|at| words.get(at)) {
                if db == 0 && key.len() <= PLAIN_KEY_BYTES {
                    each(Table::Strings, key);
                }
                each(Table::Keys, &main_key(db, key));
            }
        }
    }
    reads_more && only_reads && run.header.is_brief
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Limits;
    use crate::{Header, Level, RunWriter};

    #[test]
    fn keys_are_listed_and_only_a_short_read_of_more_is_tried() {
        for (db, line, is_brief, rows, is_tried) in [
            (0, "MGET a b", true, "a \0a b \0b", false),
            (1, "HGET h f", true, "\x01h", true),
            (1, "HGET h f", false, "\x01h", false),
            (1, "HSET h f v", true, "\x01h", false),
            (1, "EVAL_RO body 1 k", true, "\x01k", false),
            (0, "HGET", true, "", false),
        ] {
            let header = Header { is_brief, ..Header::at(Level::NEWEST, Limits::CHAIN) };
            let (mut run, mut found) = (RunWriter::new(&header), Vec::new());
            run.command(db, line.split(' '), false, 0);
            let tried = first_rows(run.as_bytes(), &mut |_, key| found.push(key.to_vec()));
            assert_eq!((found.join(&b' '), tried), (rows.into(), is_tried), "{line}");
        }
    }
}
