//! `SCRIPT`, which manages the nodes' script caches, and script lookup for `EVAL` and `EVALSHA`.

use crate::resp::command::{Action, Call, Command, CommandResult, Flags, HELP, LOCAL};
use crate::resp::executor::Executor;
use crate::resp::peers::scripts::Scripts;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use chainring_commands::{Fact, Reply, Spec};
use chainring_model::kv::Value;

pub(super) const SCRIPT: Command = Command {
    name: "SCRIPT",
    arity: -2,
    summary: "The scripts that the nodes remember.",
    differs: Some((
        "SCRIPT",
        "all nodes keep the newest scripts in memory, up to 32 MiB, so EVALSHA may get `NOSCRIPT` \
         for an older one, or after all nodes were down at once",
    )),
    subcommands: &[LOAD, EXISTS, FLUSH, KILL, HELP],
    ..ROW
};

const ROW: Command = Command { flags: LOCAL, group: "scripting", since: "2.6.0", ..Command::NEW };

const LOAD: Command = Command {
    name: "LOAD",
    arity: 3,
    flags: Flags::new(LOCAL.words, Rights::SCRIPTS),
    summary: "Compiles a script, gives it to all nodes, and returns its SHA-1.",
    arguments: &[Argument::new("script", Kind::Text)],
    run: load_everywhere,
    ..ROW
};

const EXISTS: Command = Command {
    name: "EXISTS",
    arity: -3,
    summary: "Says of each SHA-1 whether the script is known.",
    arguments: &[Argument::new("sha1", Kind::Text).many()],
    run: exists,
    ..ROW
};

const FLUSH: Command = Command {
    name: "FLUSH",
    arity: -2,
    flags: Flags::new(LOCAL.words, Rights::WRITE),
    summary: "Forgets the scripts at all nodes.",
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

pub(super) fn kill(call: &mut Call<'_>) -> CommandResult {
    const NOT_BUSY: Reply = Reply::error("NOTBUSY No scripts in execution right now.");
    let executor = call.executor()?.clone();
    let may_kill = call.client.rights().has(Rights::WRITE);
    if !may_kill || !executor.level().kills_scripts() || call.settings.transaction.is_running {
        return Err(NOT_BUSY);
    }
    Action::exclusive(|_, _| async move {
        if executor.kill_scripts().await { Reply::OK } else { NOT_BUSY }
    })
}

fn flush(call: &mut Call<'_>) -> CommandResult {
    if !super::flush::is_flush_mode(&call.words[2..]) {
        return Err(Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
    }
    change(call, Scripts::flush, Reply::OK)
}

fn load_everywhere(call: &mut Call<'_>) -> CommandResult {
    let script = load(call.executor()?, call.words[2])?;
    let sha = Reply::bulk(Scripts::sha(&script));
    change(call, move |scripts| scripts.add(&script), sha)
}

/// Changes the caches, and replies when the other nodes have the change. `EXEC` cannot wait.
fn change(
    call: &Call<'_>,
    change: impl FnOnce(&Scripts) + Send + 'static,
    reply: Reply,
) -> CommandResult {
    let executor = call.executor()?.clone();
    if call.settings.transaction.is_running {
        change(executor.scripts());
        return Ok(Action::Reply(reply));
    }
    Action::exclusive(|_, _| async move {
        // A flush that this node has missed would undo the change.
        executor.catch_up(&|| false).await;
        change(executor.scripts());
        executor.updates().reach(None, executor.updates().mark()).await;
        reply
    })
}

fn exists(call: &mut Call<'_>) -> CommandResult {
    let executor = call.executor()?.clone();
    let shas: Vec<Option<[u8; 40]>> =
        call.words[2..].iter().map(|&it| it.try_into().ok()).collect();
    let known = move |executor: &Executor| {
        Vec::from_iter(
            shas.iter().map(|sha| sha.and_then(|it| executor.scripts().get(&it)).is_some()),
        )
    };
    let reply = |known: Vec<bool>| Reply::Array(known.into_iter().map(Reply::count).collect());
    let here = known(&executor);
    if call.settings.transaction.is_running || !here.contains(&false) {
        return Ok(Action::Reply(reply(here)));
    }
    Action::exclusive(move |_, _| async move {
        executor.catch_up(&|| !known(&executor).contains(&false)).await;
        reply(known(&executor))
    })
}

fn load(executor: &Executor, text: &[u8]) -> Result<Value, Reply> {
    executor.scripts().load(text).map_err(|reply| Reply::encoded(&reply))
}

/// Finds or loads the script that an `EVAL` or `EVALSHA` calls.
pub(super) fn called(executor: &Executor, spec: &Spec, words: &[&[u8]]) -> Result<Value, Reply> {
    if spec.has(Fact::TakesSha) {
        let unknown = Reply::error("NOSCRIPT No matching script. Please use EVAL.");
        return executor
            .scripts()
            .get(words[1])
            .or_else(|| Scripts::missing(words[1]))
            .ok_or(unknown);
    }
    load(executor, words[1])
}

/// Returns whether to try a call as a read. It goes to the log if it turns out to write.
pub(super) fn tries_read(executor: &Executor, spec: &Spec, script: &Value) -> bool {
    executor.level().reads_scripts()
        && !Scripts::is_missing(script)
        && (spec.has(Fact::ReadOnlyScript) || executor.scripts().tries_read(script))
}

/// Rewrites a call as an `EVALSHA`, so that a batch carries the script's text only once.
pub(super) fn by_sha<'a>(
    spec: &Spec,
    script: &'a Value,
    words: &'a [&'a [u8]],
) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    let name: &[u8] = if spec.has(Fact::ReadOnlyScript) { b"EVALSHA_RO" } else { b"EVALSHA" };
    [name, Scripts::sha(script)].into_iter().chain(words[2..].iter().copied())
}
