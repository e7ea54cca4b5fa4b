//! `SCRIPT`, which manages this node's script cache, and script lookup for `EVAL` and `EVALSHA`.

use crate::resp::chains::Chains;
use crate::resp::command::{Action, Call, Command, CommandResult, Flags, HELP, LOCAL};
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use chainring_commands::{Reply, Spec};
use chainring_model::kv::Value;

pub(super) const SCRIPT: Command = Command {
    name: "SCRIPT",
    arity: -2,
    summary: "The scripts that this node remembers.",
    differs: Some((
        "SCRIPT",
        "each node has a cache of its own, of 32 MiB, so EVALSHA may get `NOSCRIPT` at any time",
    )),
    subcommands: &[LOAD, EXISTS, FLUSH, KILL, HELP],
    ..ROW
};

const ROW: Command = Command { flags: LOCAL, group: "scripting", since: "2.6.0", ..Command::NEW };

const LOAD: Command = Command {
    name: "LOAD",
    arity: 3,
    summary: "Compiles a script, remembers it, and returns its SHA-1.",
    arguments: &[Argument::new("script", Kind::Text)],
    run: |call| {
        Ok(Action::Reply(Reply::bulk(load(call.chains()?, call.words[2])?[..SHA].to_vec())))
    },
    ..ROW
};

const EXISTS: Command = Command {
    name: "EXISTS",
    arity: -3,
    summary: "Says of each SHA-1 whether this node has the script.",
    arguments: &[Argument::new("sha1", Kind::Text).many()],
    run: |call| {
        let scripts = call.chains()?.scripts();
        let known = call.words[2..].iter().map(|sha| scripts.get(sha).is_some());
        Ok(Action::Reply(Reply::Array(known.map(|known| Reply::Integer(known.into())).collect())))
    },
    ..ROW
};

const FLUSH: Command = Command {
    name: "FLUSH",
    arity: -2,
    flags: Flags::new(LOCAL.words, Rights::WRITE),
    summary: "Forgets the scripts of this node.",
    arguments: &[super::flush::FLUSH_MODE],
    run: flush,
    ..ROW
};

const KILL: Command = Command {
    name: "KILL",
    arity: 2,
    summary: "Ends the scripts that have run for 20 ms on any node, and undoes their writes. A \
              user who may not write ends none, and gets `NOTBUSY`.",
    run: kill,
    ..ROW
};

/// How many hex digits a SHA-1 has.
const SHA: usize = 40;

pub(super) fn kill(call: &mut Call<'_>) -> CommandResult {
    const NOT_BUSY: Reply = Reply::error("NOTBUSY No scripts in execution right now.");
    let chains = call.chains()?.clone();
    let may_kill = call.client.rights().has(Rights::WRITE);
    if !may_kill || chains.limits().is_none() || call.settings.transaction.is_running {
        return Err(NOT_BUSY);
    }
    Action::exclusive(|_, _| async move {
        if chains.node().kill_scripts().await { Reply::OK } else { NOT_BUSY }
    })
}

fn flush(call: &mut Call<'_>) -> CommandResult {
    if !super::flush::is_flush_mode(&call.words[2..]) {
        return Err(Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
    }
    call.chains()?.scripts().flush();
    Ok(Action::Reply(Reply::OK))
}

fn load(chains: &Chains, text: &[u8]) -> Result<Value, Reply> {
    chains.scripts().load(text).map_err(|reply| Reply::encoded(&reply))
}

/// Finds or loads the script that an `EVAL` or `EVALSHA` calls.
pub(super) fn called(chains: &Chains, spec: &Spec, words: &[&[u8]]) -> Result<Value, Reply> {
    if spec.name().starts_with("evalsha") {
        let unknown = Reply::error("NOSCRIPT No matching script. Please use EVAL.");
        return chains.scripts().get(words[1]).ok_or(unknown);
    }
    load(chains, words[1])
}

/// Returns whether to try a call as a read. It goes to the log if it turns out to write.
pub(super) fn tries_read(chains: &Chains, spec: &Spec, script: &Value) -> bool {
    chains.limits().is_some()
        && (spec.name().ends_with("_ro") || chains.scripts().tries_read(script))
}

/// Rewrites a call as an `EVALSHA`, so that a batch carries the script's text only once.
pub(super) fn by_sha<'a>(
    spec: &Spec,
    script: &'a Value,
    words: &'a [&'a [u8]],
) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    let name: &[u8] = if spec.name().ends_with("_ro") { b"EVALSHA_RO" } else { b"EVALSHA" };
    [name, &script[..SHA]].into_iter().chain(words[2..].iter().copied())
}
