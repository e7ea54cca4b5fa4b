//! `chainring chains`: shows each chain's keys, size and load, or the chain of a key.

use crate::cli::common::chains::{self, Refusal};
use crate::cli::common::{Where, moves};
use crate::cli::status::tell;
use bytesize::ByteSize;
use chainring::internal::ClusterFile;
use chainring_commands::limits::DATABASES;
use chainring_commands::shard_map::{Base, Hashing, Rule, ShardMap, slot};
use clap::Args;
use serde_json::Value;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, Instant};

/// What to list.
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Show only the chain of this key.
    #[arg(long, allow_hyphen_values = true)]
    key: Option<OsString>,
    /// The database of that key.
    #[arg(long, requires = "key", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u8).range(..i64::from(DATABASES)))]
    db: u8,
    #[command(flatten)]
    cluster: Where,
}

/// For how long the load is measured.
const SAMPLE: Duration = Duration::from_secs(1);

/// What a member of a chain reports.
struct Sample {
    at: Instant,
    keys: u64,
    bytes: Option<u64>,
    committed: u64,
}

/// Prints the list.
pub fn run(args: &ListArgs) -> Result<(), String> {
    let cluster = args.cluster.read()?;
    let (_, status) = chains::status(&cluster).map_err(Refusal::why)?;
    if let Some(key) = args.key.as_ref().map(|key| key.as_bytes()) {
        say!("chain {}, slot {}", status.map.place(args.db, key) + 1, slot(key));
        return Ok(());
    }
    let before = Vec::from_iter(cluster.chains().map(|chain| sample(&cluster, chain)));
    std::thread::sleep(SAMPLE);
    say!("{:>5} {:>12} {:>10} {:>14}  nodes", "chain", "keys", "on disk", "log entries/s");
    for ((chain, before), place) in cluster.chains().zip(before).zip(0..) {
        let after = sample(&cluster, chain);
        let owned = moves::of_chain(&status, place).map(|it| it.keys);
        let load = before.zip(after.as_ref()).map(|(before, after)| {
            let entries = after.committed.saturating_sub(before.committed);
            format!("{:.0}", entries as f64 / (after.at - before.at).as_secs_f64())
        });
        let keys = owned.or(after.as_ref().map(|it| it.keys)).map(|keys| keys.to_string());
        let bytes = after.and_then(|it| it.bytes).map(|bytes| ByteSize(bytes).to_string());
        let [keys, bytes, load] = [keys, bytes, load].map(|it| it.unwrap_or("?".into()));
        let nodes = Vec::from_iter(cluster.nodes_of(chain).map(|node| node.id.to_string()));
        say!("{chain:>5} {keys:>12} {bytes:>10} {load:>14}  {}", nodes.join(", "));
    }
    placement(&status.map).iter().chain(&moves::progress(&status)).for_each(|line| say!("{line}"));
    Ok(())
}

/// Asks the first member of a chain that answers.
fn sample(cluster: &ClusterFile, chain: u32) -> Option<Sample> {
    cluster.nodes_of(chain).find_map(|node| {
        let said: Value =
            serde_json::from_str(&tell::<String>(cluster, node, &["STATUS"]).ok()?).ok()?;
        let replica = Some(&said["replica"]).filter(|replica| replica["lease"] != false)?;
        let (keys, committed) = (replica["keys"].as_u64()?, replica["committed"].as_u64()?);
        Some(Sample {
            at: Instant::now(),
            keys,
            bytes: said["health"]["store_bytes"].as_u64(),
            committed,
        })
    })
}

/// Describes where keys are.
fn placement(map: &ShardMap) -> Vec<String> {
    let Base { chains, hashing } = map.base();
    let spread = |by| format!("Keys are spread over chains 1 to {chains} by {by}");
    let first = match hashing {
        _ if chains == 1 => "Keys are in chain 1".to_string(),
        Hashing::Key => spread("their hash"),
        Hashing::Tag => spread("the hash of their hash tag"),
        Hashing::Slot => spread("equal ranges of slots"),
    };
    let rule = |Rule { keys, from, to }: &Rule| {
        let from = from.map_or(String::new(), |from| format!(", as far as in chain {}", from + 1));
        format!("  {keys}{from}: chain {}", to + 1)
    };
    let end =
        if map.rules().is_empty() { "." } else { ", except as follows. Later lines count last." };
    [first + end].into_iter().chain(map.rules().iter().map(rule)).collect()
}
