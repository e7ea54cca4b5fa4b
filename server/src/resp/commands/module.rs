//! `MODULE LIST`, which tools send to find out which modules a server has.

use crate::resp::command::{Action, Command, HELP, LOCAL};
use chainring_commands::Reply;

pub(super) const MODULE: Command = Command {
    name: "MODULE",
    arity: -2,
    flags: LOCAL,
    group: "server",
    since: "4.0.0",
    summary: "Modules, of which there are none.",
    subcommands: &[LIST, HELP],
    ..Command::NEW
};

const LIST: Command = Command {
    name: "LIST",
    arity: 2,
    flags: LOCAL,
    group: "server",
    since: "4.0.0",
    summary: "Returns an empty list.",
    run: |_| Ok(Action::Reply(Reply::Array(Vec::new()))),
    ..Command::NEW
};
