//! `WATCH` and `EXEC`.

use crate::answer::put_reply;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::deleted_row;
use crate::reply::{Reply, put_number};
use crate::rows::Table;
use crate::run::{Item, Version};
use crate::table::dispatch;

/// The bits of a version below the number of the chain's map.
const INDEX_BITS: u32 = 48;

/// Returns a key's version. Indexes of different chains may be equal, so it also names the map.
pub(crate) fn version(context: &mut Context, key: &[u8]) -> Result<Version> {
    let Version(index) = version_in_chain(context, key)?;
    Ok(Version(index ^ u64::from(context.map_number()) << INDEX_BITS))
}

/// A present key's version is the index of its row. An absent key's is that of the last delete in
/// its hash bucket, so that a key that is created and deleted again has another version.
fn version_in_chain(context: &mut Context, key: &[u8]) -> Result<Version> {
    if context.register.is_some() {
        // All absent keys have one version: a purged register does not remember its deletes.
        context.require_head()?;
        context.find(key)?;
        return Ok(Version(context.stored(key)?.map_or(0, |stored| stored.index << 1 | 1)));
    }
    if let Some(stored) = context.stored(key)? {
        if !context.is_due(key, stored.value.deadline)? {
            return Ok(Version(stored.index << 1 | 1));
        }
        context.expire(key, &stored.value)?;
    }
    let deleted = context.buffer.get(Table::Parts, &deleted_row(context.db, key))?;
    Ok(Version(deleted.map_or(0, |row| row.index << 1)))
}

/// Runs the steps unless a watched key has changed, and appends the answer. `out` may grow to
/// `limit` bytes. After an error, the caller undoes the steps.
pub(crate) fn exec(
    context: &mut Context,
    watched: &[(u8, &[u8], Version)],
    (steps, all_words): (&[Item], &[&[u8]]),
    out: &mut Vec<u8>,
    limit: usize,
) -> Result<()> {
    let (first_db, resp3) = (context.db, context.resp3);
    for (db, key, expected) in watched {
        context.db = *db;
        if version(context, key)? != *expected {
            put_reply(out, |out| Reply::NilArray.encode(resp3, out, limit));
            return Ok(());
        }
    }
    (context.db, context.may_block) = (first_db, false);
    context.lacked_space = None;
    let mut result = Ok(());
    put_reply(out, |out| result = run_steps(context, (steps, all_words), out, limit));
    result
}

/// Runs the steps, and appends the array of their replies.
fn run_steps(
    context: &mut Context,
    (steps, all_words): (&[Item], &[&[u8]]),
    replies: &mut Vec<u8>,
    limit: usize,
) -> Result<()> {
    let (start, resp3) = (replies.len(), context.resp3);
    put_number(replies, b'*', steps.len() as i64);
    for step in steps {
        context.spend(1)?;
        if let Item::Command { words, receivers, .. } = step {
            context.receivers = *receivers;
            let reply = dispatch(context, &all_words[words.clone()])?;
            reply.encode(resp3, replies, context.reply_limit(start, limit));
        } else if let Item::Literal(reply) = step {
            replies.extend_from_slice(reply);
        }
        // Otherwise the steps that delete would take effect, and those that add would not.
        if let Some(why) = context.lacked_space.take() {
            return Err(Error::new(format!("EXECABORT Transaction discarded because of: {why}")));
        }
        if replies.len() > context.reply_limit(start, limit) {
            return Err(Error::TooLarge);
        }
    }
    Ok(())
}
