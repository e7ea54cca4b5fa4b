//! The host names and zones of the cluster file that this process has read. A [`NodeConfig`] has no
//! room for them, and commands pass nothing else around.

use chainring::address::Address;
use chainring::config::{Addresses, Cluster, NodeConfig, Tuning, UNRESOLVED};
use chainring::internal::ClusterFile;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Each node's addresses, by its number and its replica.
static ALL: Mutex<BTreeMap<(u32, u32), Addresses>> = Mutex::new(BTreeMap::new());

/// Keeps the names of a cluster file.
pub fn remember(file: &ClusterFile) {
    let nodes = file.cluster().nodes.iter();
    let named = nodes.map(|node| ((node.id, node.replica), file.tuning().addresses(node)));
    ALL.lock().unwrap_or_else(PoisonError::into_inner).extend(named);
}

fn of(node: &NodeConfig) -> Option<Addresses> {
    ALL.lock().unwrap_or_else(PoisonError::into_inner).get(&(node.id, node.replica)).cloned()
}

/// Where clients reach a node, as its cluster file says it.
pub fn resp(node: &NodeConfig) -> Address {
    let named = of(node).filter(|_| node.resp == UNRESOLVED);
    named.map_or_else(|| node.resp.into(), |it| it.resp)
}

/// Returns a node's zone, if it has one.
pub fn zone(node: &NodeConfig) -> Option<String> {
    of(node)?.zone
}

/// Returns a tuning that has the addresses and zones of a cluster's nodes.
pub fn tuning(cluster: &Cluster) -> Tuning {
    let known = cluster.nodes.iter().filter_map(|node| Some((node.id, of(node)?)));
    known.fold(Tuning::default(), |tuning, (id, addresses)| tuning.with_addresses(id, addresses))
}

/// Reorders nodes so that their zones take turns.
pub fn alternate_zones(cluster: &Cluster, nodes: &mut [u32]) {
    let mut seen = BTreeMap::new();
    let turn = |id: &u32| {
        let earlier = seen.entry(cluster.node(*id).ok().and_then(zone)).or_insert(0);
        std::mem::replace(earlier, *earlier + 1)
    };
    nodes.sort_by_cached_key(turn);
}
