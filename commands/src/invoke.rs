//! Runs the handler of a command, and undoes its writes if it fails.

use crate::context::{Context, Writer};
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::move_state::Role;
use crate::reply::Reply;
use crate::spec::Spec;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Runs a command whose words fit its arity. An error reply is `Ok`.
pub(crate) fn invoke(
    context: &mut Context,
    spec: &Spec,
    words: &[&[u8]],
    allow_oom: bool,
) -> Result {
    if context.register.is_some() && !takes(spec) {
        return Ok(Reply::Error(refusal(spec).into()));
    }
    if spec.denies_oom()
        && !allow_oom
        && let Some(text) = context.refuse_growth()
    {
        return Ok(Reply::Error(text.into()));
    }
    context.buffer.held = 0;
    if context.notes.tag.is_some() && context.in_script && spec.is_read_only() {
        spec.keys(words).for_each(|at| context.notes.read(words[at]));
    }
    let result = undoing(context, |context| {
        if !spec.takes_payload() {
            words.iter().try_for_each(|word| context.check_value(word.len()))?;
        }
        if context.ownership.is_some() && spec.key_range().0 == 0 {
            context.require_whole(spec, words)?;
            if spec.changes_functions() {
                require_whole_functions(context)?;
            }
        }
        // A script that is tried as a read ends as one if its writes find nothing to change.
        if spec.is_write()
            && (context.buffer.index.is_some() || context.cluster_level().guards_imports())
        {
            return write(context, spec, words);
        }
        (spec.handler)(context, words)
    });
    match result {
        Err(Error::Reply(text)) => Ok(Reply::Error(text)),
        other => other,
    }
}

/// Ends a change of functions while a move may have brought only some of their rows. A chain gets
/// those with its first keys.
fn require_whole_functions(context: &mut Context) -> Result<()> {
    let gets_first_keys = context.ownership.as_deref().is_some_and(|it| {
        matches!(it.role, Role::Receiving(_)) && !it.map.active().contains(&it.chain)
    });
    if gets_first_keys && context.load_progress()?.position.row.is_some() {
        return Err(Error::Moved);
    }
    Ok(())
}

/// Runs a command with the flag `write`, and tells an import of it.
fn write(context: &mut Context, spec: &Spec, words: &[&[u8]]) -> Result {
    let has_one_key = || spec.keys(words).count() == 1;
    if spec.has(Fact::Imports) || spec.has(Fact::OptionalDestination) && has_one_key() {
        return (spec.handler)(context, words);
    }
    if spec.has(Fact::FlushesKeys) {
        let reply = (spec.handler)(context, words)?;
        return context.note_client_flush().map(|()| reply);
    }
    context.writer = Writer::Client;
    let reply = (spec.handler)(context, words)?;
    if context.buffer.index.is_some() {
        context.note_client_write()?;
    }
    // A client relies on its `SREM` or `SADD` even if that has found nothing to change.
    if !context.has_no_import && !is_nothing(&reply) && has_one_key() {
        spec.keys(words).try_for_each(|at| context.note_write(context.db, words[at], [None; 2]))?;
    }
    Ok(reply)
}

/// Whether this is the reply of a refused write, or of a pop that has found nothing.
fn is_nothing(reply: &Reply) -> bool {
    match reply {
        Reply::Array(items) | Reply::Set(items) => items.is_empty(),
        _ => matches!(reply, Reply::Nil | Reply::NilArray),
    }
}

/// Runs `action`. If that fails or panics, its writes are dropped, but the keys that it found
/// due stay deleted.
pub(crate) fn undoing<T>(
    context: &mut Context,
    action: impl FnOnce(&mut Context) -> Result<T>,
) -> Result<T> {
    let (mark, expired, db) = (context.buffer.mark(), context.expired.len(), context.db);
    let (resp3, writer) = (context.resp3, context.writer);
    let result = match catch_unwind(AssertUnwindSafe(|| action(context))) {
        Err(panic) if context.buffer.in_store => resume_unwind(panic),
        Err(_) => Err(Error::fixed("ERR internal error; the command changed nothing")),
        Ok(result) => result,
    };
    context.writer = writer;
    assert!(!context.buffer.in_store, "the store has failed");
    if let Err(Error::Reply(_) | Error::NoTime | Error::Foreign | Error::Moved) = result {
        context.buffer.undo(mark);
        for (db, key) in context.expired.split_off(expired) {
            context.db = db;
            context.find(&key)?;
        }
        (context.db, context.resp3) = (db, resp3);
    }
    context.buffer.release(mark);
    result
}

/// Whether a register can execute a command.
pub fn takes(spec: &Spec) -> bool {
    spec.has(Fact::OnRegister)
}

/// The error for a command that a register does not [take](takes).
pub fn refusal(spec: &Spec) -> String {
    let name = spec.name().replace('|', " ").to_uppercase();
    format!("ERR {name} is not supported here: it needs a chain, see docs/commands.md")
}
