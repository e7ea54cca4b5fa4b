//! Commands without keys, which concern all chains of a cluster.

use crate::harness::{Cluster, answer, eventually};
use redis::{Commands, Value, from_redis_value_ref};
use std::collections::BTreeSet;

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_random_key_comes_from_any_chain() {
    let cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
    let mut connection = cluster.connect(0);
    let random =
        || -> Option<String> { answer(|| redis::cmd("RANDOMKEY").query(&mut cluster.connect(0))) };
    assert_eq!(random(), None);
    let keys = BTreeSet::from_iter((0..8).map(|number| format!("key:{number}")));
    for key in &keys {
        answer(|| connection.set::<_, _, ()>(key, 1));
        assert_eq!(random().as_ref(), Some(key));
        answer(|| connection.del::<_, ()>(key));
    }
    keys.iter().for_each(|key| answer(|| connection.set(key, 1)));
    let mut seen = BTreeSet::new();
    eventually("every key was chosen", || {
        seen.extend(random());
        seen == keys
    });
}

/// The second chain cannot remove its dead member, so its view still has it.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_node_of_a_chain_without_a_majority_is_named_as_a_master() {
    let mut cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
    let ports = |cluster: &Cluster| -> BTreeSet<u16> {
        let ranges: Vec<Vec<Value>> =
            answer(|| redis::cmd("CLUSTER").arg("SLOTS").query(&mut cluster.connect(0)));
        let port = |node| from_redis_value_ref::<(String, u16, String, Value)>(node).unwrap().1;
        ranges[0][2..].iter().map(port).collect()
    };
    let [own, other] = [0, 1].map(|node| cluster.resp[node].port());
    eventually("both nodes are named", || ports(&cluster) == [own, other].into());
    cluster.kill(1);
    eventually("only the live one is named", || ports(&cluster) == [own].into());
    cluster.restart(1);
    eventually("both are named again", || ports(&cluster) == [own, other].into());
}
