//! `IMPORT`, with which `chainring import` applies another server's log exactly once.
//!
//! A chain stores its position in that log together with the effects of the commands. Each batch
//! names the position at which it starts, so one that is sent again has no effect. The first
//! argument of each subcommand is a key that only selects the chain.

use crate::args::{database, integer, is, positive, shown};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::import_state::ImportState;
use crate::invoke::undoing;
use crate::reply::Reply;
use crate::spec::{Handler, Spec, help};
use crate::{families, functions, slices};

/// How long an import may pause and still go on, in ms.
const LEASE: i64 = 60_000;

/// The longest position, in bytes.
const POSITION_BYTES: usize = 256;

/// The most failures that one reply describes.
const DESCRIBED: usize = 10;

const fn row(name: &'static str, arity: i32, handler: Handler) -> Spec {
    Spec::new("server", name, arity, "write denyoom noscript", handler)
        .with(&[Fact::Imports])
        .keys_at(2, 2, 1)
        .also_reads()
}

pub(crate) static COMMANDS: &[Spec] = &[Spec::container("server", "import", IMPORT)
    .differing("Redis does not have it.")
    .doc("", "", "Applies another server's log for `chainring import`.")];

static IMPORT: &[Spec] = &[
    row("import|state", 3, state).doc(
        "",
        "key",
        "Returns the position, whether the import can go on, whether there is other data, and \
         the number of failed commands.",
    ),
    row("import|begin", 6, begin).doc(
        "",
        "key from to <SHARED|EXCLUSIVE>",
        "Starts an import, and delays expiry. SHARED allows other data.",
    ),
    row("import|lock", 5, |context, words| lock(context, words, true)).doc(
        "",
        "key from to",
        "Refuses the writes of clients, unless there is other data. Returns whether there is.",
    ),
    row("import|unlock", 5, |context, words| lock(context, words, false)).doc(
        "",
        "key from to",
        "Accepts the writes of clients again.",
    ),
    row("import|clear", 5, clear).doc(
        "",
        "key from to",
        "Deletes some keys, unless there is other data. Returns how many are left.",
    ),
    row("import|apply", -6, apply).doc(
        "",
        "key from to source-time [db count word ...]",
        "Runs commands and moves to a new position, unless it is there. Returns their errors.",
    ),
    row("import|end", 5, end).doc("", "key from to", "Ends an import, so keys expire as usual."),
    Spec::new("server", "import|help", 2, "loading stale", |_, _| Ok(help("IMPORT", IMPORT)))
        .no_keys()
        .doc("", "", "Lists the subcommands."),
];

const ELSEWHERE: Error = Error::fixed("BUSY another import has taken over");
const LAPSED: Error = Error::fixed("LAPSED the import has paused for more than a minute");
const OTHER_DATA: Error = Error::fixed("ERR the cluster has data that is not from the source");

fn state(context: &mut Context, _: &[&[u8]]) -> Result {
    context.require_auxiliary_rows()?;
    let import = ImportState::load(context)?.unwrap_or_default();
    Ok(Reply::Array(vec![
        Reply::bulk(import.position),
        Reply::count(context.now()? <= import.lease_end),
        Reply::count(import.has_other_data),
        Reply::count(import.failures),
    ]))
}

/// Moves from one position to the next, and returns the state, unless it is there already.
fn advance(context: &mut Context, from: &[u8], to: &[u8]) -> Result<Option<ImportState>> {
    context.require_auxiliary_rows()?;
    // Without a row, whatever the chain has is not from an import.
    let none = || ImportState { has_other_data: true, ..ImportState::default() };
    match ImportState::load(context)?.unwrap_or_else(none) {
        _ if !(1..=POSITION_BYTES).contains(&to.len()) || from == to => Err(Error::SYNTAX),
        import if import.position == to => Ok(None),
        import if import.position == from => {
            Ok(Some(ImportState { position: to.into(), ..import }))
        }
        import if import.position.is_empty() => Err(LAPSED),
        _ => Err(ELSEWHERE),
    }
}

fn begin(context: &mut Context, words: &[&[u8]]) -> Result {
    let has_other_data = is(words[5], "shared");
    if !has_other_data && !is(words[5], "exclusive") {
        return Err(Error::SYNTAX);
    }
    let Some(old) = advance(context, words[3], words[4])? else { return Ok(Reply::OK) };
    if !has_other_data && old.has_other_data && context.buffer.keys() > 0 {
        return Err(OTHER_DATA);
    }
    let (lease_end, position) = (context.now()? + LEASE, old.position);
    let new = ImportState { lease_end, has_other_data, position, ..ImportState::default() };
    new.save(context).map(|()| Reply::OK)
}

fn lock(context: &mut Context, words: &[&[u8]], is_locked: bool) -> Result {
    if let Some(import) = advance(context, words[3], words[4])? {
        if context.now()? > import.lease_end {
            return Err(LAPSED);
        }
        ImportState { is_locked, ..import }.save(context)?;
    }
    Ok(Reply::count(ImportState::load(context)?.is_some_and(|import| import.has_other_data)))
}

fn clear(context: &mut Context, words: &[&[u8]]) -> Result {
    if let Some(import) = advance(context, words[3], words[4])? {
        if import.has_other_data {
            return Err(OTHER_DATA);
        }
        slices::flush(context, None, None)?;
        ImportState { lease_end: context.now()? + LEASE, ..import }.save(context)?;
    }
    Ok(Reply::count(context.buffer.keys()))
}

fn apply(context: &mut Context, words: &[&[u8]]) -> Result {
    let (mut errors, now, db) = (Vec::new(), context.now()?, context.db);
    let Some(mut import) = advance(context, words[3], words[4])? else {
        return Ok(Reply::Array(errors));
    };
    if now > import.lease_end {
        return Err(LAPSED);
    }
    context.may_block = false;
    let mut rest = &words[6..];
    while !rest.is_empty() {
        let ([db, count], after) = rest.split_first_chunk().ok_or(Error::SYNTAX)?;
        let command;
        (command, rest) = after.split_at_checked(positive(count)? as usize).ok_or(Error::SYNTAX)?;
        // The importer has left this one out.
        if command.is_empty() {
            import.failures += 1;
            continue;
        }
        match undoing(context, |context| run(context, &import, db, command)) {
            Err(Error::Reply(why)) => {
                import.failures += 1;
                let start = Vec::from_iter(command.iter().take(2).map(|word| shown(word)));
                let text = || Reply::text(format!("{}: {why}", start.join(" ")));
                errors.extend((errors.len() < DESCRIBED).then(text));
            }
            result => _ = result?,
        }
    }
    import.source_time = import.source_time.max(integer(words[5])?);
    (import.lease_end, context.db) = (now + LEASE, db);
    import.save(context).map(|()| Reply::Array(errors))
}

fn run(context: &mut Context, import: &ImportState, db: &[u8], words: &[&[u8]]) -> Result {
    let function = || functions::COMMANDS.iter().find(|spec| is(words[0], spec.name()));
    let spec = families::lookup(words[0]).or_else(function);
    let spec = spec.ok_or(Error::fixed("ERR Chainring lacks this command"))?;
    let spec = spec.resolve(words).map_err(Error::new)?;
    if import.has_other_data && (spec.needs_admin() || spec.has(Fact::FlushesFunctions)) {
        return Err(OTHER_DATA);
    }
    if let Some((placement, chain)) = context.header.home
        && spec.keys(words).any(|at| placement.place(words[at]) != chain)
    {
        return Err(Error::fixed("CROSSSLOT its keys are in different chains"));
    }
    context.db = database(db)?;
    (spec.handler)(context, words)
}

fn end(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(import) = advance(context, words[3], words[4])? else { return Ok(Reply::OK) };
    ImportState { lease_end: 0, ..import }.save(context).map(|()| Reply::OK)
}

#[cfg(test)]
mod tests {
    use crate::testing::Store;

    fn begun() -> Store {
        let mut store = Store::newest();
        store.check(&[("IMPORT BEGIN k '' a EXCLUSIVE", "OK")]);
        store
    }

    #[test]
    fn a_batch_is_applied_once_and_its_failures_are_counted() {
        begun().check(&[
            (
                "IMPORT APPLY k a b 0 0 2 INCR n 16 2 INCR n",
                r#"["INCR n: ERR DB index is out of range"]"#,
            ),
            ("IMPORT APPLY k a b 0 0 2 INCR n 16 2 INCR n", "[]"),
            ("IMPORT APPLY k b c 0 0 2 INCR n 0 3 INCR n", "-ERR syntax error"),
            ("IMPORT APPLY k b c 0 1 2 INCR n", "[]"),
            ("IMPORT APPLY k a b 0 0 2 INCR n", "-BUSY another import has taken over"),
            ("IMPORT BEGIN k '' a EXCLUSIVE", "-BUSY another import has taken over"),
            ("IMPORT STATE k", r#"["c", 1, 0, 1]"#),
            ("GET n", r#""1""#),
        ]);
    }

    #[test]
    fn keys_and_fields_expire_by_the_time_of_the_log_until_the_import_is_abandoned() {
        let mut store = begun();
        store.check(&[
            ("IMPORT APPLY k a b 0 0 5 SET s v PXAT 50 0 3 SADD t v 0 3 PEXPIREAT t 70", "[]"),
            ("IMPORT APPLY k b c 0 0 4 HSET h f v 0 6 HPEXPIREAT h 70 FIELDS 1 f", "[]"),
        ]);
        store.element_rows();
        store.check(&[
            ("IMPORT APPLY k c d 60 0 2 PERSIST s 0 5 SET u v PXAT 59", "[]"),
            ("EXISTS s t h", "3"),
            ("PTTL t", "0"),
            ("HPTTL h FIELDS 1 f", "[0]"),
            ("EXISTS u", "0"),
        ]);
        store.advance(super::LEASE + 1);
        store.check(&[
            ("HGET h f", "nil"),
            ("EXISTS s t", "1"),
            ("IMPORT APPLY k d e 60", "-LAPSED the import has paused for more than a minute"),
        ]);
    }

    #[test]
    fn no_first_write_comes_between_a_lock_and_its_end() {
        let refusal = "-TRYAGAIN an import is emptying the cluster; nothing was changed";
        for is_abandoned in [false, true] {
            let mut store = begun();
            store.check(&[
                ("IMPORT LOCK k a b", "0"),
                ("INCR own", refusal),
                ("IMPORT APPLY k b c 0 0 1 FLUSHALL", "[]"),
                ("INCR own", refusal),
            ]);
            match is_abandoned {
                true => store.advance(super::LEASE + 1),
                false => store.check(&[("IMPORT UNLOCK k c d", "0")]),
            }
            store.check(&[("INCR own", "1")]);
        }
        let lock = ("IMPORT LOCK k a b", "1");
        begun().check(&[("INCR own", "1"), lock, lock, ("INCR own", "2")]);
    }

    #[test]
    fn the_writes_of_clients_are_never_flushed() {
        let refusal = "ERR the cluster has data that is not from the source";
        begun().check(&[
            ("IMPORT APPLY k a b 0 0 1 FLUSHALL 0 3 SET s v", "[]"),
            ("SORT l", "[]"),
            ("GEORADIUS g 1 1 1 km", "[]"),
            ("IMPORT BEGIN k b a EXCLUSIVE", "OK"),
            ("IMPORT CLEAR k a c", "0"),
            ("SET own 1", "OK"),
            ("IMPORT APPLY k c d 0 0 1 FLUSHALL", &format!(r#"["FLUSHALL: {refusal}"]"#)),
            ("IMPORT BEGIN k d e EXCLUSIVE", &format!("-{refusal}")),
            ("IMPORT CLEAR k d e", &format!("-{refusal}")),
            ("IMPORT END k d e", "OK"),
            ("INCR own", "2"),
            ("IMPORT BEGIN k '' e EXCLUSIVE", &format!("-{refusal}")),
        ]);
    }
}
