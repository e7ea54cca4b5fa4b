//! `RESET`: restores the connection's initial state.

use crate::resp::command::{Action, Call, Command, CommandResult, InMulti, OPEN};
use crate::resp::settings::{Replies, Settings};
use chainring_commands::Reply;
use std::borrow::Cow;

pub(super) const RESET: Command = Command {
    name: "RESET",
    arity: 1,
    flags: OPEN,
    group: "connection",
    since: "6.2.0",
    in_multi: InMulti::Immediate,
    summary: "Clears the connection's name, user, transaction, subscriptions, tracking and \
        monitoring, and switches back to RESP2 and database 0.",
    run: reset,
    ..Command::NEW
};

fn reset(call: &mut Call<'_>) -> CommandResult {
    let is_skipped = call.settings.is_silent && call.settings.replies == Replies::On;
    *call.settings = Settings::default();
    call.settings.is_silent = is_skipped;
    call.client.reset();
    call.shared.guard.log_in_default(call.client);
    Ok(Action::Reply(Reply::Simple(Cow::Borrowed("RESET"))))
}
