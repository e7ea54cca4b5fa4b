//! Reads of many keys, which travel between a ring's nodes in groups.

use super::deletes::info;
use crate::harness::{Cluster, Protocol, answer, eventually};
use redis::Commands;

/// More keys than one group takes.
const KEYS: usize = 600;

fn keys() -> Vec<String> {
    (0..KEYS).map(|n| format!("key:{n}")).collect()
}

/// Every tenth key is absent, and every hundredth value is too long for a group.
fn values(round: usize) -> Vec<Option<String>> {
    let value =
        |n: usize| format!("{round}:{n}:{}", "v".repeat(if n % 100 == 1 { 9000 } else { 0 }));
    (0..KEYS).map(|n| (n % 10 != round).then(|| value(n))).collect()
}

fn write(cluster: &Cluster, node: usize, round: usize) {
    let mut pipeline = redis::pipe();
    for (key, value) in keys().iter().zip(values(round)) {
        match value {
            Some(value) => pipeline.set(key, value),
            None => pipeline.del(key),
        };
    }
    answer(|| pipeline.exec(&mut cluster.connect(node)));
}

/// Reads all keys at a node, until some were read in groups.
fn reads(cluster: &Cluster, node: usize, round: usize) {
    let before = info(cluster, node, "keys_read_in_groups");
    eventually("keys are read in groups", || {
        let found: Vec<Option<String>> = answer(|| cluster.connect(node).mget(keys()));
        assert_eq!(found, values(round));
        info(cluster, node, "keys_read_in_groups") > before
    });
}

/// With four nodes, each is a replica of only some keys. The one that returns has old values.
#[test]
fn groups_read_the_newest_values_while_a_replica_is_down_or_behind() {
    for nodes in [3, 4] {
        let mut cluster = Cluster::of(Protocol::Ring, nodes);
        cluster.until_newest_level();
        write(&cluster, 0, 0);
        reads(&cluster, 1, 0);
        cluster.kill(2);
        write(&cluster, 0, 2);
        reads(&cluster, 1, 2);
        cluster.restart(2);
        reads(&cluster, 2, 2);
    }
}

#[test]
fn a_key_that_has_expired_is_not_read_in_a_group() {
    let cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_newest_level();
    write(&cluster, 0, 0);
    reads(&cluster, 0, 0);
    let mut connection = cluster.connect(0);
    answer(|| connection.pset_ex::<_, _, ()>("brief", "v", 1));
    std::thread::sleep(std::time::Duration::from_millis(2)); // the time itself is the condition
    let found: Vec<Option<String>> = answer(|| connection.mget(&["key:2", "brief", "key:3"]));
    assert_eq!(found, [values(0)[2].clone(), None, values(0)[3].clone()]);
}

#[cfg(feature = "lab")]
#[test]
fn the_votes_on_a_group_replay_as_reads_of_its_keys() {
    let mut cluster = Cluster::traced(Protocol::Ring, 3);
    cluster.until_newest_level();
    write(&cluster, 0, 0);
    reads(&cluster, 1, 0);
    cluster.stop();
    let traces = (0..3).map(|node| cluster.trace_file(node));
    let out = crate::harness::output(crate::harness::chainring().arg("replay").args(traces));
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}
