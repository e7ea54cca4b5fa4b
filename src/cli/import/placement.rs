//! Gives a new cluster the placement of keys that a backup records, by moves of no keys.

use crate::cli::common::chains::{self, Refusal};
use crate::cli::common::file::{CLUSTER_FILE, parse, read_text};
use crate::cli::common::machines::on_this_machine;
use crate::cli::common::moves::{Move, settle, wait};
use crate::cli::common::newcomer::add_chain;
use chainring::config::{self, Cluster};
use chainring::local::ports::somewhere;
use chainring_commands::move_state::Mode;
use chainring_commands::shard_map::{Rule, Selection, ShardMap};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

/// Adds chains of three nodes to the new cluster in `dir`, until it has `count`.
pub fn add_chains(dir: &Path, count: u32) -> Result<Cluster, String> {
    let file = &dir.join(CLUSTER_FILE);
    let (mut text, mut cluster) = read_text(file)?;
    while (cluster.chains().count() as u32) < count {
        text = add_chain(file, &text, on_this_machine(&cluster, vec![None; 3])?, 3, true)?;
        cluster = parse(&text, file)?;
        write(file, &text)?;
    }
    Ok(cluster)
}

/// Sets or removes `cluster-mode` in the file of the new cluster in `dir`.
pub fn set_cluster_mode(dir: &Path, is_on: bool) -> Result<(), String> {
    const LINE: &str = "cluster-mode = true\n";
    let file = &dir.join(CLUSTER_FILE);
    let text = read_text(file)?.0.replace(LINE, "");
    let line = if is_on { LINE } else { "" };
    write(file, &text.replacen("\nprotocol = ", &format!("\n{line}protocol = "), 1))
}

/// Gives the new cluster in `dir` other ports for clients, so that none reaches it while it fills.
/// Returns that cluster, and the file's earlier text.
pub fn hide(dir: &Path, cluster: &Cluster) -> Result<(Cluster, String), String> {
    let file = &dir.join(CLUSTER_FILE);
    let (text, mut taken) = (read_text(file)?.0, Vec::new());
    let mut hidden = text.clone();
    for node in &cluster.nodes {
        let free = somewhere(|port| match cluster.nodes.iter().any(|it| it.resp.port() == port) {
            true => Err(ErrorKind::AddrInUse.into()),
            false => TcpListener::bind((node.resp.ip(), port)),
        });
        let free = free.and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (address, listener) = free.map_err(|error| format!("no port is free: {error}"))?;
        hidden =
            hidden.replace(&format!("resp = \"{}\"", node.resp), &format!("resp = \"{address}\""));
        taken.push(listener);
    }
    write(file, &hidden)?;
    Ok((parse(&hidden, file)?, text))
}

/// Replaces a cluster file.
pub fn write(file: &Path, text: &str) -> Result<(), String> {
    config::write(file, text).map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// Repeats the moves that have led to `map`, or says why the cluster cannot have that placement. In
/// cluster mode only slots can move, so each range goes to its final chain.
pub fn repeat(cluster: &Cluster, map: &ShardMap) -> Result<(), String> {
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
    for Rule { keys, from, to } in &rules {
        let (_, status) = chains::status(cluster).map_err(Refusal::why)?;
        let is_source = |chain: &u32| chain != to && from.is_none_or(|from| from == *chain);
        for source in status.map.owners(keys).into_iter().filter(is_source) {
            let (keys, mode, watch) = (keys.clone(), Mode::Force, Duration::ZERO);
            let it = Move { keys, source, target: *to, mode, watch };
            it.judge(&it.run(cluster)?)?;
        }
        settle(cluster)?;
    }
    Ok(())
}
