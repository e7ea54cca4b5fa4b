//! A ring is `HEALTHY` only if each of its nodes answers and has its keys.

use crate::harness::{Cluster, Protocol, answer, eventually};
use redis::Commands;

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_dead_node_is_missed_until_an_operator_takes_it_out() {
    let mut cluster = Cluster::of(Protocol::Ring, 5);
    cluster.until_healthy();
    cluster.kill(4);
    let members = || {
        let info: redis::InfoDict = answer(|| redis::cmd("INFO").query(&mut cluster.connect(0)));
        info.get::<String>("members").unwrap().split(' ').count()
    };
    eventually("the ring has removed it", || members() == 4);
    assert!(cluster.words().starts_with("DEGRADED: 4 of 5 nodes"), "{}", cluster.words());
    cluster.operate("forget 5").unwrap();
    cluster.until_healthy();

    cluster.operate("leave 4").unwrap();
    cluster.until_healthy();
    eventually("its peers know", || cluster.report()["health"]["1"]["taken_out"][0] == 4);
    cluster.kill(3);
    cluster.until_healthy();
    assert!(cluster.words().contains("node 4 was taken out"), "{}", cluster.words());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_replica_has_the_writes_that_it_missed_when_the_ring_is_healthy() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_healthy();
    cluster.kill(2);
    let mut connection = cluster.connect(0);
    for first in (0..5000).step_by(500) {
        let mut writes = redis::pipe();
        (first..first + 500).for_each(|key| _ = writes.set(key, key));
        answer(|| writes.exec(&mut connection));
    }
    cluster.restart(2);
    cluster.until_healthy();
    assert_eq!(answer(|| connection.get::<_, u32>(7)), 7);
    cluster.stop();
    let dir = cluster.dir.path().join("node-3");
    assert_eq!(chainring::node::stores::verify(&dir).unwrap().1, 5000);
}
