//! `CHAINRING BACKUP`: the node's part of `chainring backup`.
//!
//! The command requires an administrator with access to all keys, but not the read permission. A
//! ring has no snapshots, so on a ring the command grants the connection read permission, and the
//! client scans the keys.

use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, Flags};
use crate::resp::syntax::Argument;
use crate::resp::users::Rights;
use crate::resp::words::SYNTAX;
use chainring_commands::Reply;
use std::sync::Arc;

pub(super) const BACKUP: Command = Command {
    name: "BACKUP",
    arity: -2,
    flags: Flags::new(ADMIN.words, Rights::ADMIN.and(Rights::EVERY_KEY)),
    group: "server",
    summary: "Takes a snapshot of this node's chain, and returns the chain's number and the log \
        index. With NEXT it returns a page of the commands that recreate the keys, or nil at the \
        end. On a ring it lets the connection read all keys. `chainring backup` uses it.",
    arguments: &[Argument::word("next", "NEXT").optional()],
    run: |call| match &call.words[2..] {
        [] => begin(call),
        [word] if word.eq_ignore_ascii_case(b"next") => next(call),
        _ => Err(SYNTAX),
    },
    ..Command::NEW
};

fn begin(call: &mut Call<'_>) -> CommandResult {
    let Some(executor) = call.shared.mode.chains().cloned() else {
        call.client.grant(Rights::READ);
        return Ok(Action::Reply(Reply::OK));
    };
    let backup = Arc::clone(call.settings.backup.get_or_insert_default());
    Action::exclusive(|_, _| async move {
        match executor.back_up().await {
            Ok((chain, index, pages)) => {
                *backup.lock().await = Some(pages);
                Reply::Array(vec![Reply::Integer(chain.into()), Reply::count(index as usize)])
            }
            Err(text) => Reply::error(text),
        }
    })
}

fn next(call: &mut Call<'_>) -> CommandResult {
    const NONE: Reply = Reply::error("ERR this connection has begun no backup");
    let backup = call.settings.backup.clone().ok_or(NONE)?;
    Action::exclusive(|_, _| async move {
        let mut backup = backup.lock().await;
        let Some(mut pages) = backup.take() else { return NONE };
        match pages.next().await {
            Ok(Some(page)) => {
                *backup = Some(pages);
                Reply::Array(page)
            }
            Ok(None) => Reply::Nil,
            Err(why) => Reply::Error(format!("ERR {why}").into()),
        }
    })
}
