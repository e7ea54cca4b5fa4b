//! `RESET`: the connection is as it was when it began.

use crate::resp::command::{Call, Command, Does, Done, OPEN};
use crate::resp::settings::Settings;
use chainring_commands::Reply;
use std::borrow::Cow;

pub(super) const RESET: Command = Command {
    name: "RESET",
    arity: 1,
    flags: OPEN,
    group: "connection",
    since: "6.2.0",
    summary: "Clears the connection's name, user, transaction and subscriptions, and switches back \
        to RESP2 and database 0.",
    run: reset,
    ..Command::NEW
};

fn reset(call: &mut Call<'_>) -> Done {
    *call.settings = Settings::default();
    call.client.reset();
    call.shared.guard.greet(call.client);
    Ok(Does::Reply(Reply::Simple(Cow::Borrowed("RESET"))))
}
