//! `SLOWLOG`: lists the most recent slow commands on this node.

use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, Flags, HELP, LOCAL};
use crate::resp::stats::SlowCommand;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use chainring_commands::Reply;
use std::time::UNIX_EPOCH;

pub(super) const SLOWLOG: Command = Command {
    name: "SLOWLOG",
    arity: -2,
    flags: LOCAL,
    group: "server",
    since: "2.2.12",
    summary: "The commands that took long at this node.",
    differs: Some((
        "SLOWLOG",
        "a duration includes replication; commands of a pipeline that are answered together get \
         one entry, for the first; steps of transactions and scripts get none",
    )),
    subcommands: &[GET, LEN, RESET, HELP],
    ..Command::NEW
};

const GET: Command = Command {
    name: "GET",
    arity: -2,
    // Requires unrestricted access, since entries contain other users' keys, values and messages.
    flags: Flags::new(ADMIN.words, Rights::ADMIN.and(Rights::NO_PATTERNS)),
    group: "server",
    since: "2.2.12",
    summary: "Returns the newest entries: 10 by default, and all for -1. Each has an id, the Unix \
        time, the duration in microseconds, the command, and the client's address and name.",
    arguments: &[Argument::new("count", Kind::Integer).optional()],
    run: get,
    ..Command::NEW
};

const LEN: Command = Command {
    name: "LEN",
    flags: ADMIN,
    arity: 2,
    summary: "Returns the number of entries.",
    arguments: &[],
    run: |call| Ok(Action::Reply(integer(call.shared.stats.slow_log.len()))),
    ..GET
};

const RESET: Command = Command {
    name: "RESET",
    summary: "Removes all entries.",
    run: |call| {
        call.shared.stats.slow_log.clear();
        Ok(Action::Reply(Reply::OK))
    },
    ..LEN
};

const BAD_COUNT: Reply = Reply::error("ERR count should be greater than or equal to -1");

fn get(call: &mut Call<'_>) -> CommandResult {
    let count = match call.words.len() {
        2 => 10,
        3 => call.integer(2).ok().filter(|count| *count >= -1).ok_or(BAD_COUNT)?,
        _ => return Err(GET.wrong_arity(Some("SLOWLOG"))),
    };
    let newest = call.shared.stats.slow_log.newest(usize::try_from(count).unwrap_or(usize::MAX));
    Ok(Action::Reply(Reply::Array(newest.into_iter().map(entry).collect())))
}

fn entry((id, command): (u64, SlowCommand)) -> Reply {
    Reply::Array(vec![
        integer(id),
        integer(command.at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()),
        integer(command.took.as_micros()),
        Reply::Array(command.words().into_iter().map(Reply::bulk).collect()),
        Reply::text(command.peer.to_string()),
        Reply::text(&command.client),
    ])
}

fn integer(number: impl TryInto<i64>) -> Reply {
    Reply::Integer(number.try_into().unwrap_or(i64::MAX))
}
