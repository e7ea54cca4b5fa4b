//! `chainring leave` on a chain.

use crate::cli::coordinators::group::AGAIN;
use crate::cli::coordinators::hand_over;
use crate::cli::me;
use crate::cli::status::{self, Chain, Report};
use chainring::config::{Cluster, NodeConfig};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Hands a node's role as a coordinator on, takes it out of its chain, and waits for both.
pub fn chain(cluster: &Cluster, node: &NodeConfig, patience: Duration) -> Result<ExitCode, String> {
    let (id, name) = (node.id, cluster.name_of(node.chain));
    if !cluster.has_coordinators(node.chain) {
        return Err(format!("{name} has no coordinators, so its members are fixed"));
    }
    let before = look(cluster, node)?;
    if before.nodes.iter().any(|place| place.node == Some(id) && place.replica.is_none()) {
        return Err(format!(
            "node {id} does not answer, and must be running to leave. If it is lost, run `{me} \
             replace {id}` or `{me} forget {id}`",
            me = me()
        ));
    }
    let least = before.least_copies(cluster);
    let others = before.members().filter(|it| it.node != Some(id) && it.replica.is_some());
    if others.count() < least && before.members().any(|it| it.node == Some(id)) {
        return Err(format!(
            "{name} would have fewer running members than min-copies ({least}), so node {id} \
             stays. Add another node first (`{} join`)",
            me()
        ));
    }
    hand_over(cluster, node.chain, id, patience)?;
    let start = Instant::now();
    loop {
        let told = status::order(cluster, node, &["LEAVE"]);
        told.map_err(|why| format!("node {id} did not take the request: {why}"))?;
        std::thread::sleep(AGAIN);
        let now = look(cluster, node)?;
        if !now.nodes.iter().any(|place| place.node == Some(id) && place.role.is_in_view()) {
            break;
        }
        if start.elapsed() >= patience {
            return Err(format!(
                "node {id} is still in {name} after {} s: check `{me} status`. `{me} join --id \
                 {id}` cancels the request",
                patience.as_secs(),
                me = me()
            ));
        }
    }
    say!("node {id} has left {name}, and may be stopped. Then run `{} forget {id}`.", me());
    Ok(ExitCode::SUCCESS)
}

fn look(cluster: &Cluster, node: &NodeConfig) -> Result<Chain, String> {
    let mut report = Report::of(cluster, &status::ask_each(cluster)?);
    Ok(report.chains.swap_remove(node.chain as usize - 1))
}
