//! `QUIT`: closes the connection.

use crate::resp::command::{Action, Command, InMulti, OPEN};
use chainring_commands::Reply;

pub(super) const QUIT: Command = Command {
    name: "QUIT",
    arity: -1,
    flags: OPEN,
    group: "connection",
    in_multi: InMulti::Immediate,
    summary: "Closes the connection.",
    run: |_| Ok(Action::LastReply(Reply::OK)),
    ..Command::NEW
};
