//! `WAIT` and `WAITAOF`. They answer at once: an acknowledged write is on every member's disk.

use crate::resp::command::{Action, Call, Command, LOCAL};
use crate::resp::syntax::{Argument, Kind};
use chainring_commands::Reply;

const REPLICAS: Argument = Argument::new("numreplicas", Kind::Integer);
const TIMEOUT: Argument = Argument::new("timeout", Kind::Integer);

pub(super) const WAIT: Command = Command {
    name: "WAIT",
    arity: 3,
    flags: LOCAL,
    group: "generic",
    since: "3.0.0",
    summary: "Returns the number of members beside the head, in the shortest chain with keys. On a \
        ring it is a majority of a key's replicas, less one.",
    differs: Some((
        "WAIT, WAITAOF",
        "answer at once, because a write is acknowledged only when it is on every member's disk",
    )),
    arguments: &[REPLICAS, TIMEOUT],
    run: |call| Ok(Action::Reply(replicas(call)?)),
    ..Command::NEW
};

pub(super) const WAITAOF: Command = Command {
    name: "WAITAOF",
    arity: 4,
    since: "7.2.0",
    summary: "Returns 1, and the same number as WAIT.",
    differs: None,
    arguments: &[Argument::new("numlocal", Kind::Integer), REPLICAS, TIMEOUT],
    run: |call| Ok(Action::Reply(Reply::Array(vec![Reply::Integer(1), replicas(call)?]))),
    ..WAIT
};

fn replicas(call: &Call<'_>) -> Result<Reply, Reply> {
    let last = call.words.len() - 1;
    (1..last).try_for_each(|at| call.integer(at).map(drop))?;
    match call.integer(last) {
        Err(_) => Err(Reply::error("ERR timeout is not an integer or out of range")),
        Ok(..0) => Err(Reply::error("ERR timeout is negative")),
        Ok(_) => Ok(Reply::count(call.executor()?.members().saturating_sub(1))),
    }
}
