//! The node's own table of commands. Each row stands in a file of its own, or of its family.
//!
//! A command's file has everything that is particular to it: its row (name, arity, flags, keys,
//! arguments, summary, what differs from Redis), how it reads its arguments, what it asks of the
//! cluster, how its reply is made, its tests. `COMMAND` and docs/commands.md read the table.
//!
//! The commands that a chain executes are not here, but in [`chainring_commands`]: see
//! [`executed`]. The rows here for `GET`, `SET` and the like serve a service without batches,
//! and commands that are split by keys.

mod acl;
mod auth;
mod backup;
mod chainring;
mod client;
mod cluster;
mod command;
mod config;
mod dbsize;
pub(super) mod del;
pub(super) mod executed;
pub(super) mod exists;
mod flush;
mod get;
mod hello;
mod incr;
pub(super) mod info;
mod keys;
pub(super) mod mget;
mod module;
pub(super) mod mset;
mod ping;
mod pubsub;
mod quit;
mod reset;
mod role;
mod scan;
mod script;
mod select;
mod sentinel;
mod set;
mod slowlog;
mod strlen;
mod subscribe;
pub(super) mod transaction;
mod r#type;
mod wait;

/// Every command and subcommand, by its full name.
fn every(table: &'static [&'static Command]) -> impl Iterator<Item = (String, &'static Command)> {
    table.iter().copied().flat_map(|command| {
        let subs = command.subcommands.iter();
        let subs = subs.map(|sub| (sub.full_name(Some(command.name)), sub));
        std::iter::once((command.full_name(None), command)).chain(subs)
    })
}

#[cfg(test)]
mod tests;

use super::command::Command;
use super::left_out;
use super::shared::Shared;
use super::users::Rights;
use super::wire::Words;
use super::words::printable;
use chainring_commands::Reply;
use std::fmt::Write;
use std::sync::LazyLock;

/// The commands that every service has.
pub(super) const COMMANDS: &[&Command] = &[
    &get::GET,
    &set::SET,
    &set::SETNX,
    &set::GETSET,
    &strlen::STRLEN,
    &incr::INCR,
    &incr::INCRBY,
    &incr::DECR,
    &incr::DECRBY,
    &mget::MGET,
    &mset::MSET,
    &del::DEL,
    &del::UNLINK,
    &exists::EXISTS,
    &r#type::TYPE,
    &scan::SCAN,
    &keys::KEYS,
    &dbsize::DBSIZE,
    &flush::FLUSHALL,
    &flush::FLUSHDB,
    &ping::PING,
    &ping::ECHO,
    &hello::HELLO,
    &auth::AUTH,
    &acl::ACL,
    &select::SELECT,
    &reset::RESET,
    &quit::QUIT,
    &client::CLIENT,
    &info::INFO,
    &role::ROLE,
    &cluster::CLUSTER,
    &cluster::READONLY,
    &cluster::READWRITE,
    &sentinel::SENTINEL,
    &subscribe::SUBSCRIBE,
    &subscribe::PSUBSCRIBE,
    &subscribe::UNSUBSCRIBE,
    &subscribe::PUNSUBSCRIBE,
    &chainring::CHAINRING,
    &command::COMMAND,
    &config::CONFIG,
    &module::MODULE,
    &slowlog::SLOWLOG,
];

/// Those that a node has beside them where there are chains.
const WITH_CHAINS: &[&Command] = &[
    &transaction::MULTI,
    &transaction::EXEC,
    &transaction::DISCARD,
    &transaction::WATCH,
    &transaction::UNWATCH,
    &script::SCRIPT,
    &subscribe::SSUBSCRIBE,
    &subscribe::SUNSUBSCRIBE,
    &pubsub::PUBSUB,
    &wait::WAIT,
    &wait::WAITAOF,
];

/// All commands, as clients are told of them.
pub(super) fn table(has_chains: bool) -> &'static [&'static Command] {
    static OF_CHAINS: LazyLock<Vec<&Command>> = LazyLock::new(|| {
        let rows = executed::all().map(executed::row).collect::<Vec<_>>().leak();
        let is_own = |command: &&Command| rows.iter().all(|row| row.name != command.name);
        let own = COMMANDS.iter().chain(WITH_CHAINS).copied().filter(is_own);
        rows.iter().chain(own).collect()
    });
    if has_chains { &OF_CHAINS } else { COMMANDS }
}

/// The commands of a ring.
pub(super) fn of_ring() -> &'static [&'static Command] {
    static OF_RING: LazyLock<Vec<&Command>> = LazyLock::new(|| {
        let has = |command: &&Command| {
            let spec = chainring_commands::lookup(command.name.as_bytes());
            COMMANDS.iter().any(|own| own.name == command.name)
                || spec.map_or(command.group != "pubsub", chainring_commands::register::takes)
        };
        table(true).iter().copied().filter(has).collect()
    });
    &OF_RING
}

/// The commands that a server has.
fn offered(shared: &Shared) -> &'static [&'static Command] {
    if shared.ring.is_some() { of_ring() } else { table(shared.chains.is_some()) }
}

/// What a connection asked for, found in the table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resolved {
    /// The command of the first word.
    pub(super) command: &'static Command,
    /// The same; for a container the subcommand.
    pub(super) found: &'static Command,
}

/// Finds a command and checks its arity.
///
/// # Errors
/// The reply to an unknown command or one with the wrong number of arguments, in Redis' words.
pub(super) fn resolve(words: &Words<'_>, has_chains: bool) -> Result<Resolved, Reply> {
    let name = words.first().map_or(&[][..], |name| name);
    let Some(command) = find(name, has_chains) else {
        if let Some(command) = table(true).iter().find(|command| command.is_called(name)) {
            return Err(left_out::needs_chain(command.name));
        }
        let rest = &words[words.len().min(1)..];
        return Err(left_out::reply(name, None).unwrap_or_else(|| unknown(name, rest)));
    };
    let (found, container) = match words.get(1) {
        Some(sub) if !command.subcommands.is_empty() => match command.subcommand(sub) {
            Some(found) => (found, Some(command.name)),
            None => return Err(unknown_subcommand(command, sub)),
        },
        _ => (command, None),
    };
    if !found.takes(words.len()) {
        return Err(found.wrong_arity(container));
    }
    Ok(Resolved { command, found })
}

/// Whether strangers may say this.
pub(super) fn are_open(words: &Words<'_>) -> bool {
    let command = words.first().and_then(|name| find(name, false));
    command.is_some_and(|command| command.flags.needs == Rights::NONE)
}

/// The row by which the node carries a command out.
pub(super) fn find(name: &[u8], has_chains: bool) -> Option<&'static Command> {
    let more = if has_chains { WITH_CHAINS } else { &[] };
    more.iter().chain(COMMANDS).copied().find(|command| command.is_called(name))
}

fn unknown(name: &[u8], rest: &Words<'_>) -> Reply {
    let mut shown = String::new();
    for argument in rest {
        if shown.len() >= 128 {
            break;
        }
        let longest = 128 - shown.len();
        // Writing to a string cannot fail.
        let _ = write!(shown, "'{}' ", printable(argument, longest));
    }
    let name = printable(name, 128);
    let text = format!("ERR unknown command '{name}', with args beginning with: {shown}");
    Reply::Error(text.into())
}

fn unknown_subcommand(command: &Command, sub: &[u8]) -> Reply {
    left_out::reply(sub, Some(command.name)).unwrap_or_else(|| {
        let sub = printable(sub, 128);
        let text = format!("ERR unknown subcommand '{sub}'. Try {} HELP.", command.name);
        Reply::Error(text.into())
    })
}
