//! `chainring chains move --check`: watches for commands that a move would split, and says how much
//! it has seen.
//!
//! Time in which the source chain is down counts toward `--watch`, so a check should be repeated
//! after an outage.

use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::moves;
use crate::cli::common::pages::{PATIENCE, ask};
use crate::cli::common::plural::count;
use crate::cli::common::way;
use chainring::internal::ClusterFile;
use chainring_commands::internal::task::{Sources, Wish};
use chainring_commands::limits::DATABASES;
use chainring_commands::shard_map::{Selection, ShardMap};
use redis::RedisError;
use std::collections::BTreeMap;

/// Checks the move of each selection from each chain in a task of its own, and so counts the
/// commands of each.
pub(super) fn run(cluster: &ClusterFile, wish: &Wish) -> Result<(), String> {
    for keys in &wish.keys {
        let (_, status) = chains::status(cluster).map_err(Refusal::why)?;
        let map = &status.map;
        let mut sources = Vec::from_iter(map.owners(keys));
        sources.retain(|source| *source != wish.target);
        sources.sort_by_key(|source| moves::ordered(&status).is_none_or(|it| it.source != *source));
        if sources.is_empty() {
            say!("Chain {} has {keys} already.", wish.target + 1);
        }
        sources.into_iter().try_for_each(|source| check(cluster, wish, (keys, source), map))?;
    }
    Ok(())
}

/// Checks one move. `map` says where the keys are now.
fn check(
    cluster: &ClusterFile,
    wish: &Wish,
    (keys, source): (&Selection, u32),
    map: &ShardMap,
) -> Result<(), String> {
    let before = checked_commands(cluster);
    let one = Wish { keys: vec![keys.clone()], sources: Sources::One(source), ..wish.clone() };
    let mut is_checked = false;
    moves::run(cluster, &one, |_| is_checked = true)?;
    if !is_checked {
        return Err(format!("another move has taken {keys} from chain {}", source + 1));
    }
    let since = |(node, now): (u32, u64)| now.saturating_sub(*before.get(&node).unwrap_or(&now));
    let commands: u64 = checked_commands(cluster).into_iter().map(since).sum();
    let found = count_keys(cluster, (keys, source), map);
    let source = source + 1;
    match found {
        Ok(0) => show!("warning: chain {source} has none of {keys}: check the spelling.\n"),
        Ok(found) => say!("Chain {source} has {} that would move.", count(found, "key", "keys")),
        Err(why) => show!("warning: the keys could not be counted: {why}.\n"),
    }
    say!(
        "In {} s, about {} used {keys}, and a move would split none.",
        wish.watch_ms / 1000,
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
fn checked_commands(cluster: &ClusterFile) -> BTreeMap<u32, u64> {
    let counts = cluster.nodes.iter().filter_map(|node| {
        let reply: String = chains::ask(cluster, node, &command("CHAINS")).ok()?;
        let reply: serde_json::Value = serde_json::from_str(&reply).ok()?;
        Some((node.id, reply["checked_commands"].as_u64()?))
    });
    counts.collect()
}

fn count_keys(
    cluster: &ClusterFile,
    (moving, source): (&Selection, u32),
    map: &ShardMap,
) -> Result<u64, String> {
    let explain = |error: RedisError| way::explain_read(&error);
    let mut connection = way::connect_to_any(cluster, PATIENCE)?;
    let escaped = moving.prefix.iter().flat_map(|byte| [b'\\', *byte]);
    let pattern: Vec<u8> = escaped.chain(*b"*").collect();
    let mut found = 0;
    for db in (0..DATABASES).filter(|db| moving.has_some_of(*db)) {
        redis::cmd("SELECT").arg(db).exec(&mut connection).map_err(explain)?;
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            let scan = redis::cmd("SCAN").arg((at, "MATCH", &pattern, "COUNT", 1000)).take();
            let (next, keys): (u64, Vec<Vec<u8>>) = ask(&mut connection, &scan).map_err(explain)?;
            let moves = |key: &&Vec<u8>| moving.has(db, key) && map.place(db, key) == source;
            found += keys.iter().filter(moves).count() as u64;
            cursor = (next != 0).then_some(next);
        }
    }
    Ok(found)
}
