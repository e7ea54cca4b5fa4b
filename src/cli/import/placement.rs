//! Gives a new cluster the placement of keys that a backup records, by moves of no keys.

use crate::cli::common::file;
use crate::cli::common::machines::on_this_machine;
use crate::cli::common::moves::{self, wait};
use crate::cli::common::newcomer::{add_chain, create_last_chain};
use chainring::internal::ClusterFile;
use chainring::local::ports::somewhere;
use chainring_commands::internal::task::{Sources, Wish};
use chainring_commands::move_state::Mode;
use chainring_commands::shard_map::{Rule, Selection, ShardMap};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;

/// Reads the file of a new cluster, and adds chains of three nodes until it has `count`. The result
/// has no `cluster-mode`, which would keep prefixes from moving.
pub fn with_chains(path: &Path, count: u32) -> Result<ClusterFile, String> {
    let mut file = file::load(path)?.with_cluster_mode(false)?;
    while (file.cluster().chains().count() as u32) < count {
        let addresses = on_this_machine(file.cluster(), vec![None; 3])?;
        file = create_last_chain(path, &add_chain(path, &file, addresses, 3)?)?;
    }
    Ok(file)
}

/// Gives a new cluster other ports for clients, so that none reaches it while it fills.
pub fn hidden(file: &ClusterFile) -> Result<ClusterFile, String> {
    let nodes = &file.cluster().nodes;
    let mut hidden = file.clone();
    let mut taken = Vec::new();
    for node in nodes {
        let free = somewhere(|port| match nodes.iter().any(|it| it.resp.port() == port) {
            true => Err(ErrorKind::AddrInUse.into()),
            false => TcpListener::bind((node.resp.ip(), port)),
        });
        let free = free.and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (address, listener) = free.map_err(|error| format!("no port is free: {error}"))?;
        let mut addresses = file.tuning().addresses(node);
        addresses.resp = address.into();
        hidden = hidden.with_addresses(node.id, &addresses)?;
        taken.push(listener);
    }
    Ok(hidden)
}

/// Repeats the moves that have led to `map`, or says why the cluster cannot have that placement. In
/// cluster mode only slots can move, so each range goes to its final chain.
pub fn repeat(cluster: &ClusterFile, map: &ShardMap) -> Result<(), String> {
    let (count, first) = (cluster.chains().count() as u32, map.base().chains);
    let is_named = |rule: &Rule| rule.to < count && rule.from.is_none_or(|from| from < count);
    if count == 1 || map.rules().is_empty() && first > 1 {
        return Ok(());
    }
    let is_cluster_mode =
        wait(cluster, |status| status.can_move.then_some(status.is_cluster_mode))?;
    let rules = if is_cluster_mode {
        let rule = |(first, last, to)| Rule {
            keys: Selection { slots: (first, last), ..Selection::ALL },
            from: None,
            to,
        };
        map.slot_ranges().map(|ranges| Vec::from_iter(ranges.into_iter().map(rule)))
    } else {
        let start = (first == 1).then_some(Rule { keys: Selection::ALL, from: None, to: 0 });
        let rules = start.into_iter().chain(map.rules().iter().cloned());
        (first == 1 || first == cluster.first_chains()).then(|| rules.collect())
    };
    let Some(rules) = rules.filter(|rules| rules.iter().all(is_named)) else {
        say!(
            "note: this cluster has other chains or another mode than that of the backup, and \
             places the keys by its own rule. Commands on several keys may fail until `chains \
             move` unites them."
        );
        return Ok(());
    };
    for Rule { keys, from, to } in rules.into_iter().filter(|rule| rule.from != Some(rule.to)) {
        let sources = from.map_or(Sources::All, Sources::One);
        let wish = Wish { keys: vec![keys], sources, target: to, mode: Mode::Force, watch_ms: 0 };
        moves::run(cluster, &wish, drop)?;
    }
    Ok(())
}
