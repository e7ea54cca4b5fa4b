//! `MONITOR`: streams the commands that this node receives.

use crate::resp::command::{ADMIN, Action, Command, Flags};
use crate::resp::monitors;
use chainring_commands::Reply;

pub(super) const MONITOR: Command = Command {
    name: "MONITOR",
    flags: Flags::new(ADMIN.words, monitors::NEEDS),
    group: "server",
    summary: "Streams the commands that this node receives, without passwords and operators' \
        commands. It needs a user without patterns for keys or channels.",
    differs: Some((
        "MONITOR",
        "shows one node's commands as they arrive, also those of a transaction that is then \
         discarded, and not those that a script calls; cuts a line at 64 KiB; closes a connection \
         that is 32 MiB behind",
    )),
    run: |call| {
        if call.settings.transaction.is_running {
            return Err(Reply::error("ERR MONITOR isn't allowed for DENY BLOCKING client"));
        }
        call.settings.monitoring.get_or_insert_with(|| call.shared.monitors.enter(call.client));
        Ok(Action::Reply(Reply::OK))
    },
    ..Command::NEW
};
