//! Commands that change whole databases within one entry.

use crate::args::{database, is, parse_integer};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;
use crate::slices::{Found, KeyWalk};

/// The work of moving a key with a deadline, which costs most.
const SWAP_WORK: usize = 35;

/// `FLUSHDB` and `FLUSHALL` in a transaction or a script. If the keys are too many, the whole item
/// is too large. Outside of these, a node flushes slice by slice.
pub(crate) fn flush(context: &mut Context, db: Option<u8>, words: &[&[u8]]) -> Result {
    if !matches!(words, [_]) && !matches!(words, [_, how] if is(how, "ASYNC") || is(how, "SYNC")) {
        return Err(Error::SYNTAX);
    }
    let (selected, mut walk) = (context.db, KeyWalk::new(db, None));
    while let Some(found) = walk.next(context)? {
        context.db = found.db;
        context.remove(&found.key, &found.value)?;
    }
    context.db = selected;
    Ok(Reply::OK)
}

/// A key's row is stored under its database, so each one is moved. Elements stay where they are.
pub(crate) fn swap(context: &mut Context, words: &[&[u8]]) -> Result {
    for (word, which) in [(words[1], "first"), (words[2], "second")] {
        let index = parse_integer(word).and_then(|index| i32::try_from(index).ok());
        index.ok_or_else(|| Error::new(format!("ERR invalid {which} DB index")))?;
    }
    let (one, other) = (database(words[1])?, database(words[2])?);
    if one == other {
        return Ok(Reply::OK);
    }
    let count = context.size(one)? + context.size(other)?;
    let most = (context.limits().work / SWAP_WORK) as u64;
    if count > most {
        return Err(Error::new(format!(
            "ERR SWAPDB moves each key, at most {most}, and these databases have {count}; \
             nothing was changed: let clients SELECT the other database instead"
        )));
    }
    let (selected, mut keys) = (context.db, Vec::new());
    for db in [one, other] {
        let mut walk = KeyWalk::new(Some(db), None);
        while let Some(found) = walk.next(context)? {
            keys.push(found);
        }
    }
    for Found { db, key, value, .. } in &keys {
        context.db = *db;
        context.write_key(key, Some(value), None)?;
    }
    for Found { db, key, value, .. } in &keys {
        context.db = if *db == one { other } else { one };
        context.require_owner(key)?;
        let needs_chunks = value.object().is_none() && context.must_keep_main_row(key, None, value);
        let chunked = needs_chunks.then(|| context.new_long_string(None, &value.body, None));
        context.write_key(key, None, Some(chunked.transpose()?.as_ref().unwrap_or(value)))?;
    }
    context.db = selected;
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests {
    use crate::Level;
    use crate::testing::{Store, at_each_level};

    at_each_level!(
        a_swap_takes_types_deadlines_and_counts_along,
        the_most_keys_are_swapped_and_more_are_refused,
        a_script_flushes_all_or_nothing_and_only_for_an_administrator,
        a_script_is_told_why_it_cannot_call_a_command,
    );

    fn a_swap_takes_types_deadlines_and_counts_along(level: Level) {
        let mut store = Store::at(level);
        store.check(&[("SET both zero", "OK"), ("SET soon v PX 50", "OK"), ("RPUSH l a b", "2")]);
        store.db = 3;
        store.check(&[("SET both three", "OK"), ("SWAPDB 0 3", "OK"), ("GET both", "\"zero\"")]);
        store.check(&[("DBSIZE", "3"), ("PTTL soon", "50"), ("LPOP l", "\"a\"")]);
        store.advance(51);
        assert_eq!(store.parts(), if level.packs_rows() { 0 } else { 1 });
        store.check(&[("DBSIZE", "2"), ("SWAPDB 3 3", "OK"), ("DBSIZE", "2")]);
        store.db = 0;
        store.check(&[("DBSIZE", "1"), ("GET both", "\"three\"")]);
        store.check(&[
            ("SWAPDB x 1", "-ERR invalid first DB index"),
            ("SWAPDB 99 x", "-ERR invalid second DB index"),
            ("SWAPDB 0 16", "-ERR DB index is out of range"),
        ]);
    }

    fn the_most_keys_are_swapped_and_more_are_refused(level: Level) {
        let mut store = Store::at(level);
        store.db = 1;
        let fill = "EVAL 'for i=1,1000 do redis.call(\"SET\",ARGV[1]..i,i,\"EX\",9) end' 0";
        for prefix in 'a'..='d' {
            assert_eq!(store.run(&format!("{fill} {prefix}")), "nil");
        }
        store.lower_limits();
        store.check(&[("SWAPDB 1 2", "OK"), ("DBSIZE", "0"), ("SET one more", "OK")]);
        assert!(store.run("SWAPDB 1 2").starts_with("-ERR SWAPDB moves each key, at most 4000"));
        store.check(&[("DBSIZE", "1")]);
    }

    fn a_script_flushes_all_or_nothing_and_only_for_an_administrator(level: Level) {
        let mut store = Store::at(level);
        let flush = "EVAL 'redis.call(\"FLUSHDB\") return redis.call(\"INCR\",\"n\")' 0";
        store.check(&[("SET n 7", "OK"), ("COPY n n DB 1", "1"), ("SADD s a", "1"), (flush, "1")]);
        assert_eq!(store.parts(), 0);
        store.db = 1;
        store.check(&[("FLUSHALL now", "-ERR syntax error"), ("GET n", "\"7\"")]);
        for patterns in [None, Some(vec![&b"*"[..]])] {
            store.header.rights.is_admin = patterns.is_some();
            store.header.rights.patterns = patterns;
            assert!(store.run(flush).contains("no permissions to run the 'flushdb' command"));
        }
        store.header.rights = crate::Rights::default();
        for part in 0..20 {
            let pairs: String = (0..1000).map(|key| format!(" {part}:{key} v")).collect();
            store.check(&[(&format!("MSET{pairs}"), "OK")]);
        }
        store.lower_limits();
        store.check(&[(flush, &store.out_of_work()), ("DBSIZE", "20001")]);
    }

    fn a_script_is_told_why_it_cannot_call_a_command(level: Level) {
        let mut store = Store::at(level);
        for (name, why) in [("save", "SAVE is left out"), ("client", "not allowed from script")] {
            let reply = store.run(&format!("EVAL 'return redis.call(ARGV[1])' 0 {name}"));
            assert!(reply.contains(why), "{reply}");
        }
    }
}
