//! Keeps the older copies of a chain whose members are all lost.
//!
//! New coordinators suspect nobody at first, and would admit a removed node as the learner of a
//! dead tail. That node could then not re-bootstrap the chain, and might delete its data. So it is
//! told to stay out until the coordinators suspect all members.

use super::PATIENCE;
use crate::cli::coordinators::group::{AGAIN, Group};
use crate::cli::leave::belong;
use crate::cli::me;
use crate::cli::status::{self, Chain, Coordinator, Report};
use chainring::config::Protocol;
use chainring::internal::ClusterFile;
use serde_json::Value;
use std::time::Instant;

/// Tells the survivors not to ask to join, if none of them is a member. Returns those that did ask.
pub fn hold_back(group: &Group<'_>) -> Result<Vec<u32>, String> {
    let cluster = group.cluster;
    if cluster.protocol == Protocol::Ring || !group.members.is_disjoint(&group.live) {
        return Ok(Vec::new());
    }
    let mut held = Vec::new();
    for node in cluster.nodes.iter().filter(|node| group.live.contains(&node.id)) {
        let status: Value = status::probe(cluster, node).map_err(|failure| failure.why)?;
        if status["health"]["is_leaving"] != true {
            belong(cluster, node.id, "LEAVE")?;
            held.push(node.id);
        }
    }
    Ok(held)
}

/// Lets the nodes ask to join again, once that is harmless.
pub fn release(cluster: &ClusterFile, chain: u32, held: &[u32]) -> Result<(), String> {
    let start = Instant::now();
    let look = || status::ask_each(cluster).map(|answers| Report::of(cluster, &answers));
    while !held.is_empty() && !is_judged(&look()?.chains[chain as usize - 1]) {
        if start.elapsed() >= PATIENCE {
            return Err(format!(
                "the new coordinators do not miss the lost members: check `{me} status`, and bring \
                 the surviving nodes back with `{me} join --id`",
                me = me()
            ));
        }
        std::thread::sleep(AGAIN);
    }
    held.iter().try_for_each(|node| belong(cluster, *node, "JOIN"))
}

/// Returns whether each member either answers, or is suspected by all coordinators that do.
fn is_judged(chain: &Chain) -> bool {
    let silent = chain.members().filter(|member| member.unreachable.is_some());
    let silent = Vec::from_iter(silent.filter_map(|member| member.node));
    let misses_all = |one: &Coordinator| silent.iter().all(|node| one.suspects.contains(node));
    chain.coordinators.iter().filter(|one| one.reachable).all(misses_all)
}
