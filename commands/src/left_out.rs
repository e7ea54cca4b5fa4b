//! The commands of Redis 7.2 that are left out on purpose, and why.
//!
//! A client or a script that sends one of these gets an error that says so, and where to read on.

use crate::args::is;

/// Commands that are left out for one reason.
#[derive(Debug)]
#[non_exhaustive]
pub struct Group {
    /// What they are, as the subject of a sentence.
    pub what: &'static str,
    /// Why, or what to do instead.
    pub instead: &'static str,
    /// Their names in upper case. That of a subcommand is like `ACL|LOG`.
    pub names: &'static [&'static str],
}

/// All commands that are left out.
pub const GROUPS: &[Group] = &[
    Group {
        what: "commands that move keys to another server",
        instead: "Use DUMP and RESTORE, or `chainring export` and `chainring import`.",
        names: &["RESTORE-ASKING", "MIGRATE"],
    },
    Group {
        what: "reports on Redis's allocator",
        instead: "Data is on disk: see `INFO memory`, `MEMORY USAGE` and `chainring status`.",
        names: &["MEMORY|DOCTOR", "MEMORY|MALLOC-STATS", "MEMORY|PURGE", "MEMORY|STATS"],
    },
    Group {
        what: "modules and the script debugger",
        instead: "Use scripts or functions, and keep a module's data in Redis.",
        names: &["MODULE|LOAD", "MODULE|LOADEX", "MODULE|UNLOAD", "SCRIPT|DEBUG"],
    },
    Group {
        what: "commands that manage users",
        instead: "Users are defined in the cluster file, which running nodes reload. `chainring \
            passwd` adds one.",
        names: &[
            "ACL|DELUSER",
            "ACL|DRYRUN",
            "ACL|GETUSER",
            "ACL|LOAD",
            "ACL|LOG",
            "ACL|SAVE",
            "ACL|SETUSER",
        ],
    },
    Group {
        what: "commands that move slots",
        instead: "Use `chainring chains move`, and `--check` to count the keys that would move.",
        names: &[
            "CLUSTER|ADDSLOTS",
            "CLUSTER|ADDSLOTSRANGE",
            "CLUSTER|COUNTKEYSINSLOT",
            "CLUSTER|DELSLOTS",
            "CLUSTER|DELSLOTSRANGE",
            "CLUSTER|FLUSHSLOTS",
            "CLUSTER|GETKEYSINSLOT",
            "CLUSTER|SETSLOT",
        ],
    },
    Group {
        what: "Redis' replication, persistence and debugging commands",
        instead: "Nodes replicate, persist and fail over automatically: see `CHAINRING STATUS`, \
            `INFO` and `SENTINEL`. Settings are in the cluster file.",
        names: &[
            "REPLICAOF",
            "SLAVEOF",
            "FAILOVER",
            "PSYNC",
            "SYNC",
            "REPLCONF",
            "ASKING",
            "SAVE",
            "BGSAVE",
            "BGREWRITEAOF",
            "LASTSAVE",
            "SHUTDOWN",
            "DEBUG",
            "LATENCY",
            "LOLWUT",
            "PFDEBUG",
            "PFSELFTEST",
            "CONFIG|REWRITE",
            "CLUSTER|BUMPEPOCH",
            "CLUSTER|COUNT-FAILURE-REPORTS",
            "CLUSTER|FAILOVER",
            "CLUSTER|FORGET",
            "CLUSTER|LINKS",
            "CLUSTER|MEET",
            "CLUSTER|MYSHARDID",
            "CLUSTER|REPLICAS",
            "CLUSTER|REPLICATE",
            "CLUSTER|RESET",
            "CLUSTER|SAVECONFIG",
            "CLUSTER|SET-CONFIG-EPOCH",
            "CLUSTER|SLAVES",
            "CLIENT|PAUSE",
            "CLIENT|UNPAUSE",
        ],
    },
];

/// The commands that scripts cannot call. Most are answered by a node.
const OF_THE_NODE: &str = "ACL AUTH CHAINRING CLIENT CLUSTER COMMAND CONFIG DISCARD EXEC FCALL \
    FCALL_RO FUNCTION HELLO IMPORT INFO MODULE MONITOR \
    MULTI PSUBSCRIBE PUBSUB PUNSUBSCRIBE QUIT READONLY READWRITE RESET ROLE SCRIPT \
    SENTINEL SLOWLOG SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE UNSUBSCRIBE UNWATCH WATCH";

/// The text of the error reply to a command that is left out. `name` is in any case, and that of a
/// subcommand is like `acl|log`.
pub fn refusal(name: &[u8]) -> Option<String> {
    GROUPS.iter().find_map(|Group { what, names, instead }| {
        let name = names.iter().find(|known| is(name, known))?.replace('|', " ");
        Some(format!(
            "ERR {what} are not supported: {name} is left out on purpose, see docs/commands.md. \
             {instead}"
        ))
    })
}

#[doc(hidden)]
pub fn is_of_the_node(name: &[u8]) -> bool {
    OF_THE_NODE.split(' ').any(|known| is(name, known))
}
