//! `IMPORT`, with which `chainring import` applies another server's log exactly once.
//!
//! A chain stores its position in that log together with the effects of the commands. Each batch
//! names the position at which it starts, so one that is sent again has no effect. The first
//! argument of each subcommand is a key that only selects the chain.

use crate::args::{database, integer, is, positive, shown};
use crate::chunks::new_object;
use crate::codec::Reader;
use crate::context::{Context, Writer};
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::import_guard::LIBRARIES;
use crate::import_state::{Failure, Guard, ImportState, LEASE};
use crate::invoke::undoing;
use crate::layout::EXPIRED_ROW;
use crate::limits::DATABASES;
use crate::move_state::Role;
use crate::reply::Reply;
use crate::rows::Table;
use crate::spec::{Handler, Spec, help};
use crate::{families, functions, slices};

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
    row("import|inspect", 3, inspect).doc(
        "",
        "key",
        "Returns the stored state, the time, and the numbers of expired and of imported keys.",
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
    row("import|abandon", 3, abandon).doc(
        "",
        "key",
        "Forgets an unfinished import. Its keys stay.",
    ),
    Spec::new("server", "import|help", 2, "loading stale", |_, _| Ok(help("IMPORT", IMPORT)))
        .no_keys()
        .doc("", "", "Lists the subcommands."),
];

const ELSEWHERE: Error = Error::fixed("BUSY another import has taken over");
const LAPSED: Error = Error::fixed("LAPSED the import has ended, or the cluster was flushed");
const OTHER_DATA: Error = Error::fixed("ERR the cluster has data that is not from the source");

fn state(context: &mut Context, _: &[&[u8]]) -> Result {
    context.require_auxiliary_rows()?;
    let import = context.load_import()?.unwrap_or_default();
    Ok(Reply::Array(vec![
        Reply::bulk(import.position),
        Reply::count(context.now()? <= import.lease_end),
        Reply::count(import.has_other_data),
        Reply::count(import.failures),
    ]))
}

/// The last item has each database's keys without and with a deadline, as if no client had written.
fn inspect(context: &mut Context, _: &[&[u8]]) -> Result {
    if !context.cluster_level().guards_imports() {
        return Err(Error::fixed(
            "TRYAGAIN this needs feature level 3: upgrade and start all nodes",
        ));
    }
    let (import, mut counts) = (context.load_import()?.unwrap_or_default(), Vec::new());
    for db in 0..DATABASES {
        let added = import.active_guard().map(|it| context.added_by_clients(&it.object, db));
        let added = added.transpose()?.unwrap_or_default();
        let (all, expiring) = (context.size(db)? as i64, context.counts(db)?.1 as i64);
        counts.extend([all - expiring - added[0], expiring - added[1]].map(Reply::Integer));
    }
    let expired = context.buffer.get(Table::Parts, EXPIRED_ROW)?;
    Ok(Reply::Array(vec![
        Reply::bulk(import.encode()),
        Reply::Integer(context.now()?),
        Reply::count(expired.and_then(|row| Reader(&row.value).u64()).unwrap_or(0)),
        Reply::Array(counts),
    ]))
}

/// Returns the state at the position `words[3]`, or `None` if it is at `words[4]` already.
fn state_before(context: &mut Context, words: &[&[u8]]) -> Result<Option<ImportState>> {
    context.require_auxiliary_rows()?;
    let (from, to) = (words[3], words[4]);
    match context.load_import()?.unwrap_or_default() {
        _ if !(1..=POSITION_BYTES).contains(&to.len()) || from == to => Err(Error::SYNTAX),
        import if import.position == to => Ok(None),
        import if import.position == from => Ok(Some(import)),
        import if import.position.is_empty() => Err(LAPSED),
        _ => Err(ELSEWHERE),
    }
}

/// Returns the state at the next position and with a new lease, if the import can go on.
fn advance(context: &Context, import: &ImportState, to: &[u8]) -> Result<ImportState> {
    let now = context.now()?;
    match import.failure() {
        Some(why @ Failure::Expired) => Err(Error::new(format!("LAPSED {}", why.reason()))),
        Some(why) => Err(Error::new(format!("CONFLICT {}", why.reason()))),
        None if import.active_guard().is_none() && now > import.lease_end => Err(LAPSED),
        None => Ok(ImportState { position: to.into(), lease_end: now + LEASE, ..import.clone() }),
    }
}

fn begin(context: &mut Context, words: &[&[u8]]) -> Result {
    let is_shared = is(words[5], "shared");
    if !is_shared && !is(words[5], "exclusive") {
        return Err(Error::SYNTAX);
    }
    let Some(old) = state_before(context, words)? else { return Ok(Reply::OK) };
    if context.ownership.as_ref().is_some_and(|it| it.role != Role::Idle) {
        return Err(Error::fixed("ERR keys are moving between chains: import when that has ended"));
    }
    let is_in_use = match context.buffer.keys() {
        // Clients may have deleted them all.
        0 => old.has_other_data && old.guard.is_some(),
        _ => old.has_other_data || old.position.is_empty() || old.is_finished(),
    };
    if is_in_use && !is_shared {
        return Err(OTHER_DATA);
    }
    if old.has_client_writes() {
        return Err(Error::fixed("CONFLICT clients have written during an unfinished import"));
    }
    let object = context.cluster_level().guards_imports().then(|| new_object(context));
    let guard = |object| Guard { object, has_client_keys: false, is_shared, failure: None };
    let new = ImportState {
        lease_end: context.now()? + LEASE,
        has_other_data: is_shared,
        position: words[4].into(),
        guard: object.transpose()?.map(guard),
        ..ImportState::default()
    };
    context.save_import(Some(&new)).map(|()| Reply::OK)
}

fn lock(context: &mut Context, words: &[&[u8]], is_locked: bool) -> Result {
    if let Some(old) = state_before(context, words)? {
        context
            .save_import(Some(&ImportState { is_locked, ..advance(context, &old, words[4])? }))?;
    }
    Ok(Reply::count(context.load_import()?.is_some_and(|import| import.has_other_data)))
}

fn clear(context: &mut Context, words: &[&[u8]]) -> Result {
    if let Some(old) = state_before(context, words)? {
        if old.has_other_data {
            return Err(OTHER_DATA);
        }
        context.save_import(Some(&advance(context, &old, words[4])?))?;
        context.writer = Writer::Import(None);
        slices::flush(context, None, None)?;
    }
    Ok(Reply::count(context.buffer.keys()))
}

fn apply(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(old) = state_before(context, words)? else { return Ok(Reply::Array(Vec::new())) };
    let (mut import, db) = (advance(context, &old, words[4])?, context.db);
    let (time, commands) = (integer(words[5])?, &words[6..]);
    // Only progress renews the lease. While a snapshot loads, that may be in another chain.
    let stands_still = import.offset().is_some_and(|offset| old.has_applied(offset));
    if stands_still && commands.is_empty() && time <= old.source_time {
        import.lease_end = old.lease_end;
    }
    (context.may_block, context.has_conflict) = (false, false);
    // A conflict undoes the whole batch, so that no transaction of the source is applied in part.
    let applied = undoing(context, |context| {
        context.save_import(Some(&import))?;
        let errors = run_all(context, &mut import, commands)?;
        import.source_time = import.source_time.max(time);
        context.save_import(Some(&import)).map(|()| errors)
    });
    context.db = db;
    match applied {
        Err(Error::Reply(text)) if context.has_conflict => {
            context.fail_import(old, Failure::Conflict).map(|()| Reply::Error(text))
        }
        applied => applied,
    }
}

/// Runs the commands of a batch, counts those that fail, and replies their errors.
fn run_all(context: &mut Context, import: &mut ImportState, mut rest: &[&[u8]]) -> Result {
    let guard = import.guard.filter(|guard| guard.has_client_keys);
    context.writer = Writer::Import(guard.map(|guard| guard.object));
    let mut errors = Vec::new();
    while !rest.is_empty() {
        let ([db, count], after) = rest.split_first_chunk().ok_or(Error::SYNTAX)?;
        let command;
        (command, rest) = after.split_at_checked(positive(count)? as usize).ok_or(Error::SYNTAX)?;
        // The importer has left this one out.
        if command.is_empty() {
            import.failures += 1;
            continue;
        }
        let start = || Vec::from_iter(command.iter().take(2).map(|word| shown(word))).join(" ");
        let result = undoing(context, |context| run(context, import, db, command));
        match result.map_err(|it| if matches!(it, Error::Foreign) { Error::CROSS_SLOT } else { it })
        {
            Ok(_) | Err(Error::Reply(_)) if context.has_conflict => {
                let why = Failure::Conflict.reason();
                return Err(Error::new(format!("CONFLICT {why} ({})", start().escape_debug())));
            }
            Err(Error::Reply(why)) => {
                import.failures += 1;
                let text = || Reply::text(format!("{}: {why}", start()));
                errors.extend((errors.len() < DESCRIBED).then(text));
            }
            result => _ = result?,
        }
    }
    Ok(Reply::Array(errors))
}

fn run(context: &mut Context, import: &ImportState, db: &[u8], words: &[&[u8]]) -> Result {
    let function = || functions::COMMANDS.iter().find(|spec| is(words[0], spec.name()));
    let spec = families::lookup(words[0]).or_else(function);
    let spec = spec.ok_or(Error::fixed("ERR Chainring lacks this command"))?;
    let spec = spec.resolve(words).map_err(Error::new)?;
    // An import's user needs rights to all keys, but not to all channels.
    if spec.group() == "pubsub" {
        return Err(Error::fixed("ERR an import publishes no messages"));
    }
    context.db = database(db)?;
    if spec.has(Fact::FlushesKeys) || spec.has(Fact::FlushesFunctions) {
        let emptied = match spec.name() {
            "flushdb" => vec![context.db],
            "swapdb" => vec![database(words[1])?, database(words[2])?],
            _ if spec.has(Fact::FlushesFunctions) => vec![LIBRARIES],
            _ => (0..DATABASES).collect(),
        };
        emptied.into_iter().try_for_each(|db| context.note_use_of_all(db))?;
        if context.has_conflict || import.guard.map_or(import.has_other_data, |it| it.is_shared) {
            return Err(OTHER_DATA);
        }
    }
    let is_foreign = |key| {
        let home = context.header.home;
        !context.owns(context.db, key) || home.is_some_and(|(all, own)| all.place(key) != own)
    };
    if spec.keys(words).any(|at| is_foreign(words[at])) {
        return Err(Error::fixed("CROSSSLOT its keys are in different chains"));
    }
    (spec.handler)(context, words)
}

fn end(context: &mut Context, words: &[&[u8]]) -> Result {
    let Some(old) = state_before(context, words)? else { return Ok(Reply::OK) };
    let new = ImportState { position: words[4].into(), lease_end: 0, ..old.clone() };
    if new.is_finished() {
        advance(context, &old, words[4])?;
    }
    if old.is_unfinished() {
        context.save_import(Some(&new))?;
    }
    Ok(Reply::OK)
}

fn abandon(context: &mut Context, _: &[&[u8]]) -> Result {
    if context.load_import()?.is_some_and(|import| !import.is_finished()) {
        context.save_import(None)?;
    }
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests;
