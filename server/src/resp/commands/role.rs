//! `ROLE`: every node presents itself to clients as a master.

use crate::resp::command::{Action, Call, Command, CommandResult, LOCAL};
use chainring_commands::Reply;

pub(super) const ROLE: Command = Command {
    name: "ROLE",
    arity: 1,
    flags: LOCAL,
    group: "server",
    since: "2.8.12",
    summary: "Returns `master` with no replicas, because every node serves every key. A node that \
        cannot reach a majority reports `slave` without a master.",
    run: role,
    ..Command::NEW
};

fn role(call: &mut Call<'_>) -> CommandResult {
    if call.service.is_cut_off() {
        // The master's host and port, the state of the link to it, and the offset.
        let (host, port) = (Reply::text("?"), Reply::Integer(0));
        let fields = [Reply::text("slave"), host, port, Reply::text("connect"), Reply::Integer(-1)];
        return Ok(Action::Reply(Reply::Array(fields.into())));
    }
    let no_replicas = Reply::Array(Vec::new());
    let offset = Reply::Integer(call.shared.mode.offset().cast_signed());
    Ok(Action::Reply(Reply::Array(vec![Reply::text("master"), offset, no_replicas])))
}
