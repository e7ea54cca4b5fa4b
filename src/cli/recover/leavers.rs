//! Cancels the `leave` of members whose operation is lost with the coordinators.
//!
//! A leaving member of a chain asks for no lease. It takes the order back by itself only if the
//! chain has no member to spare. A ring's member serves until it has left.

use crate::cli::common::chains;
use crate::cli::coordinators::group::{AGAIN, Group};
use crate::cli::status::{self, Report};
use crate::cli::{leave, me};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a node may take to learn that its operation is gone, and to store the new order.
const PATIENCE: Duration = Duration::from_secs(15);

/// Cancels the `leave` of running members. Returns a sentence for each that may still be leaving.
pub fn keep(group: &Group<'_>) -> Vec<String> {
    let cluster = group.cluster;
    if cluster.protocol == Protocol::Ring {
        return Vec::new();
    }
    let survivors = &group.members & &group.live;
    let nodes = cluster.nodes.iter().filter(|node| survivors.contains(&node.id));
    nodes.filter_map(|node| keep_node(cluster, node).err()).collect()
}

/// Does the same in the chains that need no recovery. Chain 1 had their operations too.
pub fn keep_in_other_chains(
    cluster: &ClusterFile,
    to_recover: &BTreeSet<u32>,
) -> Result<Vec<String>, String> {
    if cluster.chains().all(|chain| to_recover.contains(&chain)) {
        return Ok(Vec::new());
    }
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let others = report.chains.iter().filter(|chain| !to_recover.contains(&chain.chain));
    let answering = others.filter_map(|chain| Group::of_chain(cluster, chain).ok());
    Ok(answering.flat_map(|group| keep(&group)).collect())
}

fn keep_node(cluster: &ClusterFile, node: &NodeConfig) -> Result<(), String> {
    let id = node.id;
    let start = Instant::now();
    let mut was_leaving = false;
    loop {
        let why = match chains::health(cluster, node) {
            Some(health) if !health.is_leaving => break,
            Some(_) => {
                was_leaving = true;
                let told = leave::belong(cluster, id, "JOIN");
                told.err().unwrap_or(format!("node {id} is still leaving"))
            }
            None => format!("node {id} no longer answers"),
        };
        if start.elapsed() >= PATIENCE {
            let me = me();
            return Err(format!(
                "{why}. If `{me} status` says that it leaves, run `{me} join --id {id}`"
            ));
        }
        std::thread::sleep(AGAIN);
    }
    if was_leaving {
        say!("node {id} was leaving, and stays a member.");
    }
    Ok(())
}
