//! `chainring chains move --check`: watches for commands that a move would split, and says how much
//! it has seen.
//!
//! Time in which the source chain is down counts toward `--watch`, so a check should be repeated
//! after an outage.

use crate::cli::common::chains::{self, command};
use crate::cli::common::moves::Move;
use crate::cli::common::pages::{PATIENCE, ask};
use crate::cli::common::plural::count;
use crate::cli::common::way;
use chainring::config::Cluster;
use chainring_commands::limits::DATABASES;
use chainring_commands::shard_map::ShardMap;
use redis::RedisError;
use std::collections::BTreeMap;

/// Checks one move. `map` says where the keys are now.
pub(super) fn run(cluster: &Cluster, it: &Move, map: &ShardMap) -> Result<(), String> {
    let before = checked_commands(cluster);
    it.judge(&it.run(cluster)?)?;
    let since = |(node, now): (u32, u64)| now.saturating_sub(*before.get(&node).unwrap_or(&now));
    let commands: u64 = checked_commands(cluster).into_iter().map(since).sum();
    let (keys, source) = (&it.keys, it.source + 1);
    match count_keys(cluster, it, map) {
        Ok(0) => show!("warning: chain {source} has none of {keys}: check the spelling.\n"),
        Ok(found) => say!("Chain {source} has {} that would move.", count(found, "key", "keys")),
        Err(why) => show!("warning: the keys could not be counted: {why}.\n"),
    }
    say!(
        "In {} s, about {} used {keys}, and a move would split none.",
        it.watch.as_secs(),
        count(commands, "command", "commands")
    );
    if commands == 0 {
        show!(
            "warning: without commands the check shows nothing: repeat it under your usual load.\n"
        );
    }
    Ok(())
}

/// Returns each node's count of the commands that have used the keys of a checked move.
fn checked_commands(cluster: &Cluster) -> BTreeMap<u32, u64> {
    let counts = cluster.nodes.iter().filter_map(|node| {
        let reply: String = chains::ask(cluster, node, &command("CHAINS")).ok()?;
        let reply: serde_json::Value = serde_json::from_str(&reply).ok()?;
        Some((node.id, reply["checked_commands"].as_u64()?))
    });
    counts.collect()
}

fn count_keys(cluster: &Cluster, it: &Move, map: &ShardMap) -> Result<u64, String> {
    let explain = |error: RedisError| way::explain_read(&error);
    let mut connection = way::connect_to_any(cluster, PATIENCE)?;
    let escaped = it.keys.prefix.iter().flat_map(|byte| [b'\\', *byte]);
    let pattern: Vec<u8> = escaped.chain([b'*']).collect();
    let mut found = 0;
    for db in (0..DATABASES).filter(|db| it.keys.has_some_of(*db)) {
        redis::cmd("SELECT").arg(db).exec(&mut connection).map_err(explain)?;
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            let scan = redis::cmd("SCAN").arg((at, "MATCH", &pattern, "COUNT", 1000)).take();
            let (next, keys): (u64, Vec<Vec<u8>>) = ask(&mut connection, &scan).map_err(explain)?;
            let moves = |key: &&Vec<u8>| it.keys.has(db, key) && map.place(db, key) == it.source;
            found += keys.iter().filter(moves).count() as u64;
            cursor = (next != 0).then_some(next);
        }
    }
    Ok(found)
}
