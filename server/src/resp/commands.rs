//! The entries of the command table. `COMMAND` and docs/commands.md are generated from them.
//!
//! Commands on data are defined in [`chainring_commands`], and [`executed`] sends them to the
//! replicas. Each command that the node answers by itself has a file here, or shares one with
//! related commands.

mod acl;
mod auth;
mod backup;
mod chainring;
mod chains;
mod client;
mod cluster;
mod command;
mod config;
mod dbsize;
mod executed;
mod flush;
mod function;
mod hello;
pub(super) mod info;
mod keys;
mod module;
mod monitor;
mod operations;
mod ping;
mod pubsub;
mod quit;
mod randomkey;
mod reset;
mod restore;
mod role;
mod scan;
mod script;
mod select;
pub(super) mod sentinel;
mod slowlog;
mod subscribe;
mod tracking;
mod transaction;
mod wait;

#[cfg(test)]
mod tests;

pub(crate) use chainring::objection_word;

use super::command::{Command, Table};
use chainring_commands::Spec;
use std::sync::LazyLock;

/// The commands that every server answers by itself.
pub(super) const COMMANDS: &[&Command] = &[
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
    &monitor::MONITOR,
    &slowlog::SLOWLOG,
];

/// Further commands that the server answers by itself if it has chains or a ring.
const WITH_EXECUTOR: &[&Command] = &[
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

/// The command table of a node that uses chain replication.
pub(super) static OF_CHAINS: LazyLock<Table> = LazyLock::new(|| {
    static SUBCOMMANDS: LazyLock<Vec<Vec<Command>>> = LazyLock::new(|| {
        specs().map(|spec| spec.subcommands().iter().map(executed::row).collect()).collect()
    });
    static ROWS: LazyLock<Vec<Command>> = LazyLock::new(|| {
        let rows = specs().map(executed::row).zip(&*SUBCOMMANDS);
        rows.map(|(row, subcommands)| Command { subcommands, ..row }).collect()
    });
    Table::new(ROWS.iter().chain(own()).collect(), Vec::new(), transaction::queue)
});

/// The command table of a node in a ring.
pub(super) static OF_RING: LazyLock<Table> = LazyLock::new(|| {
    let (commands, lacking) = OF_CHAINS.commands.iter().copied().partition(|it| !it.needs_chain);
    Table::new(commands, lacking, transaction::queue)
});

fn own() -> impl Iterator<Item = &'static Command> {
    COMMANDS.iter().chain(WITH_EXECUTOR).copied()
}

/// Lists the commands that are sent to the replicas. Omits commands for which the node has its own
/// handler, such as `PING` and `SCAN`: replicas execute these only in transactions and scripts.
fn specs() -> impl Iterator<Item = &'static Spec> {
    chainring_commands::all().filter(|spec| !own().any(|it| it.is_called(spec.name().as_bytes())))
}
