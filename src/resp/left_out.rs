//! What is left out on purpose: the commands of Redis 7.2 that are not here, and why.
//!
//! A client that sends one of these is told that it is no mistake of its own, and where to read on;
//! anything else that is not in the table of commands is unknown, in Redis' words.

use super::wire::Reply;
use std::fmt::Write;

/// Commands that are left out for one reason.
struct Group {
    /// What they are, as the subject of a sentence.
    what: &'static str,
    /// Why, or what to do instead.
    instead: &'static str,
    names: &'static [&'static str],
}

const GROUPS: &[Group] = &[
    Group {
        what: "geospatial indexes",
        instead: "Keep coordinates in a hash, or a geohash as the score of a sorted set.",
        names: &[
            "GEOADD",
            "GEODIST",
            "GEOHASH",
            "GEOPOS",
            "GEORADIUS",
            "GEORADIUSBYMEMBER",
            "GEORADIUS_RO",
            "GEORADIUSBYMEMBER_RO",
            "GEOSEARCH",
            "GEOSEARCHSTORE",
        ],
    },
    Group {
        what: "HyperLogLogs",
        instead: "A set counts exactly, and lives on disk.",
        names: &["PFADD", "PFCOUNT", "PFMERGE", "PFDEBUG", "PFSELFTEST"],
    },
    Group {
        what: "commands that sort",
        instead: "Use a sorted set, or sort in the client.",
        names: &["SORT", "SORT_RO"],
    },
    Group {
        what: "serialized values and swaps of databases",
        instead: "`chainring export` and `chainring import` move data.",
        names: &["DUMP", "RESTORE", "RESTORE-ASKING", "MIGRATE", "SWAPDB"],
    },
    Group {
        what: "monitoring and tracking of other clients",
        instead: "Keyspace notifications tell of writes.",
        names: &[
            "MONITOR",
            "CLIENT|TRACKING",
            "CLIENT|TRACKINGINFO",
            "CLIENT|CACHING",
            "CLIENT|GETREDIR",
        ],
    },
    Group {
        what: "functions and modules",
        instead: "Use scripts, with EVAL or EVALSHA.",
        names: &["FUNCTION", "FCALL", "FCALL_RO", "MODULE", "SCRIPT|DEBUG"],
    },
    Group {
        what: "commands that manage users",
        instead: "Users are defined in the cluster file, which running nodes reload. `chainring \
            passwd` adds one.",
        names: &[
            "ACL|DELUSER",
            "ACL|DRYRUN",
            "ACL|GENPASS",
            "ACL|GETUSER",
            "ACL|LOAD",
            "ACL|LOG",
            "ACL|SAVE",
            "ACL|SETUSER",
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
            "SLOWLOG",
            "LATENCY",
            "MEMORY",
            "LOLWUT",
            "CONFIG|REWRITE",
            "CONFIG|RESETSTAT",
            "CLUSTER|ADDSLOTS",
            "CLUSTER|ADDSLOTSRANGE",
            "CLUSTER|BUMPEPOCH",
            "CLUSTER|COUNT-FAILURE-REPORTS",
            "CLUSTER|COUNTKEYSINSLOT",
            "CLUSTER|DELSLOTS",
            "CLUSTER|DELSLOTSRANGE",
            "CLUSTER|FAILOVER",
            "CLUSTER|FLUSHSLOTS",
            "CLUSTER|FORGET",
            "CLUSTER|GETKEYSINSLOT",
            "CLUSTER|LINKS",
            "CLUSTER|MEET",
            "CLUSTER|NODES",
            "CLUSTER|MYSHARDID",
            "CLUSTER|REPLICAS",
            "CLUSTER|REPLICATE",
            "CLUSTER|RESET",
            "CLUSTER|SAVECONFIG",
            "CLUSTER|SET-CONFIG-EPOCH",
            "CLUSTER|SETSLOT",
            "CLUSTER|SLAVES",
            "CLIENT|PAUSE",
            "CLIENT|UNPAUSE",
            "CLIENT|UNBLOCK",
        ],
    },
];

/// The reply to a command that is left out; `None` for one that is not known.
pub(super) fn reply(name: &[u8], container: Option<&str>) -> Option<Reply> {
    let full = container.map_or_else(Vec::new, |name| [name.as_bytes(), b"|"].concat());
    let full = [&full, name].concat();
    let group = GROUPS.iter().find_map(|group| {
        let name = group.names.iter().find(|name| name.as_bytes().eq_ignore_ascii_case(&full))?;
        Some((group.what, name.replace('|', " ")))
    });
    group.map(|(what, name)| refusal(what, &name))
}

/// The reply to a command of this name, which belongs to what is left out.
fn refusal(what: &str, name: &str) -> Reply {
    Reply::Error(
        format!(
            "ERR {what} are not supported: {name} is left out on purpose, see docs/commands.md"
        )
        .into(),
    )
}

/// The reply to a command that only chains have.
pub(super) fn needs_chain(name: &str) -> Reply {
    let text = format!("ERR {name} is not supported here: it needs a chain, see docs/commands.md");
    Reply::Error(text.into())
}

/// The list in docs/commands.md of what is left out, and why.
pub(super) fn table() -> String {
    let mut list = String::from("| left out | why, and what to do | commands |\n|---|---|---|\n");
    for Group { what, instead, names } in GROUPS {
        let names: Vec<_> = names.iter().map(|name| name.replace('|', " ")).collect();
        // Writing to a string cannot fail.
        let _ = writeln!(list, "| {what} | {instead} | {} |", names.join(", "));
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands;

    #[test]
    fn the_list_names_nothing_that_is_there_and_nothing_twice() {
        let names = || GROUPS.iter().flat_map(|group| group.names);
        for name in names() {
            assert!(
                commands::table(true).iter().all(|command| command.name != *name),
                "{name} is there"
            );
            assert_eq!(names().filter(|other| *other == name).count(), 1, "{name} is named twice");
            assert!(reply(name.as_bytes(), None).is_some());
        }
    }

    #[test]
    fn what_is_left_out_says_so() {
        let words = |name: &str, container| match reply(name.as_bytes(), container) {
            Some(Reply::Error(text)) => text.into_owned(),
            other => panic!("{other:?}"),
        };
        assert_eq!(
            words("pfadd", None),
            "ERR HyperLogLogs are not supported: PFADD is left out on purpose, see docs/commands.md"
        );
        assert!(words("pause", Some("CLIENT")).contains("CLIENT PAUSE is left out"));
        assert_eq!(reply(b"WAT", None), None);
    }
}
