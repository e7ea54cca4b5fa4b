//! Switches `cluster-mode` while the node runs.

use crate::mutex::lock;
use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::resp::Executor;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(100);

/// How long the agreed mode must differ from the node's file before the node leaves the file's. The
/// files of nodes that start together are not all reported in the same version.
const SETTLES: Duration = Duration::from_secs(1);

/// Returns the mode with which a node starts.
pub(super) fn at_start(node: &Context<ChainProtocol>) -> bool {
    node.members.agreed_cluster_mode().unwrap_or(node.members.file_has_cluster_mode())
}

/// Follows the agreed mode until the node stops.
pub(super) async fn follow(node: Arc<Context<ChainProtocol>>, executor: Executor) {
    let mut matched = Instant::now();
    loop {
        let in_file = node.members.file_has_cluster_mode();
        let agreed = node.members.agreed_cluster_mode();
        if agreed != Some(!in_file) {
            matched = Instant::now();
        }
        let due = agreed.filter(|is_on| *is_on == in_file || matched.elapsed() >= SETTLES);
        if let Some(is_on) = due.filter(|is_on| *is_on != executor.wants_cluster_mode()) {
            executor.set_cluster_mode(is_on);
            info!(is_on, "the cluster has switched `cluster-mode`");
        }
        let differs = in_file != executor.wants_cluster_mode();
        *lock(&node.findings.of_cluster_mode) = differs.then(|| warning(&node, in_file));
        sleep(INTERVAL).await;
    }
}

fn warning(node: &Context<ChainProtocol>, in_file: bool) -> String {
    let when = match node.members.agreed_cluster_mode() {
        Some(_) => "most coordinators of chain 1 get that edit, or all nodes have it",
        None => "this node is restarted, or the coordinators of chain 1 agree at feature level 4",
    };
    format!("its cluster file says `cluster-mode = {in_file}`, which takes effect when {when}")
}
