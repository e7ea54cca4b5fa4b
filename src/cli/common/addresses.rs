//! The host names of the cluster file that this process has read. A [`NodeConfig`] has no room for
//! them, and commands pass nothing else around.

use chainring::address::Address;
use chainring::config::{Cluster, NodeConfig, Tuning, UNRESOLVED};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Each node's `resp`, by its number and its replica.
static RESP: Mutex<BTreeMap<(u32, u32), Address>> = Mutex::new(BTreeMap::new());

/// Keeps the names of a cluster file.
pub(super) fn remember(cluster: &Cluster, tuning: &Tuning) {
    let named =
        cluster.nodes.iter().map(|node| ((node.id, node.replica), tuning.addresses(node).resp));
    RESP.lock().unwrap_or_else(PoisonError::into_inner).extend(named);
}

/// Where clients reach a node, as its cluster file says it.
pub fn resp(node: &NodeConfig) -> Address {
    let all = RESP.lock().unwrap_or_else(PoisonError::into_inner);
    let named = all.get(&(node.id, node.replica)).filter(|_| node.resp == UNRESOLVED);
    named.cloned().unwrap_or_else(|| node.resp.into())
}
