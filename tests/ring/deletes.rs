//! A ring under deletes: every tombstone goes, and purges keep no copy from being repaired.

use crate::harness::{Cluster, Protocol, answer, eventually};
use chainring::config::Cluster as File;
use chainring::node::stores::ring_replica;
use chainring_model::ring::{Key, Row};
use chainring_model::store::Store;
use std::ops::Bound;

/// A number that `INFO` of a node has.
pub(super) fn info(cluster: &Cluster, node: usize, field: &str) -> u64 {
    let info: String = answer(|| redis::cmd("INFO").query(&mut cluster.connect(node)));
    let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no {field} in {info}"))
}

/// Sends a command for each of so many keys through node 0, until none has failed.
fn for_keys(cluster: &Cluster, command: &str, prefix: &str, keys: usize) {
    for first in (0..keys).step_by(200) {
        let mut pipeline = redis::pipe();
        for n in first..keys.min(first + 200) {
            pipeline
                .cmd(command)
                .arg(format!("{prefix}:{n}"))
                .arg((command == "SET").then_some("v"));
        }
        answer(|| pipeline.exec(&mut cluster.connect(0)));
    }
}

/// How many registers of each stopped node hold a value, and how many hold none.
fn registers(cluster: &Cluster) -> Vec<(usize, usize)> {
    let file = File::read(&cluster.file()).expect("a file of ours");
    let count = |node| {
        let store = ring_replica(&file, node, cluster.dir.path()).expect("a store");
        let first = Key::Register(0, "".into());
        let rows = store.scan(Bound::Included(&first), Bound::Unbounded, usize::MAX).into_iter();
        let is_live = rows.filter_map(|(_, row)| match row {
            Row::Register(register) => Some(register.content.value.is_some()),
            _ => None,
        });
        let (live, dead): (Vec<_>, Vec<_>) = is_live.partition(|is_live| *is_live);
        (live.len(), dead.len())
    };
    file.nodes.iter().map(count).collect()
}

/// A node misses deletes, deletes that are refused, and writes of new keys. When it is back, the
/// purges raise its floor above these writes, so it cannot copy them all.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_tombstone_goes_and_every_live_key_gets_its_third_copy() {
    const DELETED: usize = 3000;
    const KEPT: usize = 2000;
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    for_keys(&cluster, "SET", "gone", DELETED);
    cluster.kill(2);
    for_keys(&cluster, "SET", "kept", KEPT);
    for_keys(&cluster, "DEL", "gone", DELETED);
    for_keys(&cluster, "DEL", "gone", DELETED / 2);
    let tombstones = |cluster: &Cluster, node| info(cluster, node, "tombstones");
    eventually("INFO counts the tombstones", || tombstones(&cluster, 1) == DELETED as u64);
    cluster.restart(2);
    eventually("all tombstones are purged", || (0..3).all(|node| tombstones(&cluster, node) == 0));
    eventually("the node that was away lacks nothing", || {
        let report = cluster.report();
        let copies = &report["nodes"][2]["copies"];
        let is_heard = copies["unheard"].as_array().is_some_and(Vec::is_empty);
        let is_purged = (0..3).all(|node| tombstones(&cluster, node) == 0);
        copies["compared_ms_ago"].is_u64() && is_heard && copies["behind"] == 0 && is_purged
    });
    cluster.stop();
    assert_eq!(registers(&cluster), [(KEPT, 0); 3]);
}
