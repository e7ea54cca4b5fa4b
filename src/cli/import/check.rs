//! `import --check`: what a server's clients use that Chainring lacks.
//!
//! It also reports keys of modules, databases above 15, values beyond the limits, an eviction
//! policy and a wrong clock. With `--follow` it tests the rights for replication. It knows only a
//! `memory` that the cluster file sets.

use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
use chainring::config::Protocol;
use chainring_commands::{Fact, Spec, left_out, register};
use redis::InfoDict;
use std::ops::RangeInclusive;

/// By how many ms the source's clock may be wrong.
const SKEW: i64 = 2000;

/// Returns a sentence if the server has deadlines, and its clock was not within `times` when it
/// was asked.
pub fn clock(server: &Server, times: RangeInclusive<i64>) -> Option<String> {
    let time = (server.number("server_time_usec")? / 1000) as i64;
    let expires = server.databases()?.iter().any(|db| server.count(*db, "expires") > 0);
    let (skew, how, when) = match (times.start() - time, time - times.end()) {
        _ if !expires && !server.may_expire_fields() => return None,
        (skew @ SKEW.., _) => (skew, "slow", "earlier"),
        (_, skew @ SKEW..) => (skew, "fast", "later"),
        _ => return None,
    };
    Some(format!(
        "the clock of {} is {} s {how}, so its keys expire that much {when} in the cluster: set \
         the clocks right",
        server.source.address,
        skew / 1000
    ))
}

/// Returns a sentence for each such command or setting.
pub fn usage(source: &Source, protocol: Protocol) -> Result<Vec<String>, String> {
    let Ok(info) = redis::cmd("INFO").arg("all").query::<InfoDict>(&mut source.connect()?) else {
        return Ok(vec![format!("{} refuses INFO, so its commands are unknown", source.address)]);
    };
    let mut found = Vec::new();
    for field in info.keys() {
        let line: String = info.get(field).unwrap_or_default();
        let calls = line.split(',').find_map(|it| it.strip_prefix("calls=")?.parse::<u64>().ok());
        if let (Some(name), Some(calls @ 1..)) = (field.strip_prefix("cmdstat_"), calls)
            && let Some(why) = lack(name, protocol)
        {
            let name = name.replace('|', " ").to_uppercase();
            found.push(format!("the command {} (calls: {calls}) {why}", name.escape_debug()));
        }
    }
    found.sort();
    let policy = info.get::<String>("maxmemory_policy").filter(|policy| policy != "noeviction");
    if let Some(policy) = policy.filter(|_| info.get("maxmemory") != Some(0_u64)) {
        found.push(format!("Chainring does not evict ({policy:?}): give cached keys a deadline"));
    }
    Ok(found)
}

/// Tells the user to set the source's keyspace notifications on the cluster, if it has any.
pub fn show_notifications(source: &Source) -> Result<(), String> {
    let get = ("GET", "notify-keyspace-events");
    // Hosted servers often refuse `CONFIG`.
    if let Ok((name, flags)) =
        redis::cmd("CONFIG").arg(get).query::<(String, String)>(&mut source.connect()?)
        && name == get.1
        && !flags.is_empty()
    {
        show!("Settings are not copied: run CONFIG SET {name} {flags:?} on the cluster.\n");
    }
    Ok(())
}

/// Says why a command such as `get` or `acl|log` would fail. Redis's own administration does not
/// count, since its replicas and its operators use that, and not its clients.
fn lack(name: &str, protocol: Protocol) -> Option<String> {
    let (command, subcommand) = name.split_once('|').unwrap_or((name, ""));
    let is_it = |known: &&str| [name, command].iter().any(|it| it.eq_ignore_ascii_case(known));
    if let Some(group) = left_out::GROUPS.iter().find(|group| group.names.iter().any(is_it)) {
        let is_administration =
            group.names.iter().any(|it| matches!(*it, "PSYNC" | "ACL|SETUSER" | "CLUSTER|SETSLOT"));
        return (!is_administration).then(|| format!("is left out. {}", group.instead));
    }
    if protocol == Protocol::Ring && matches!(name, "client|tracking" | "client|caching") {
        return Some("needs a chain".into());
    }
    let suits_ring = |spec: &Spec| {
        let row = spec.subcommand(subcommand.as_bytes()).unwrap_or(spec);
        register::takes(spec) || row.has(Fact::OnRingNode) || row.has(Fact::SentByExport)
    };
    match chainring_commands::lookup(command.as_bytes()) {
        Some(spec) if protocol == Protocol::Ring && !suits_ring(spec) => {
            Some("needs a chain".into())
        }
        None if !left_out::is_of_the_node(command.as_bytes()) => Some("is unknown here".into()),
        _ => None,
    }
}
