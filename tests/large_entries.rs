//! Requests, entries and replies above the codec's 16 MiB reach every copy, and stay there.

use crate::harness::{Cluster, Protocol, answer, eventually, run};
use crate::limits::await_limits;
use redis::Commands;

fn value(seed: u8, mebibytes: usize) -> Vec<u8> {
    let pattern: Vec<_> = (0..251).map(|byte| byte ^ seed).collect();
    pattern.repeat((mebibytes << 20).div_ceil(pattern.len()))[..mebibytes << 20].to_vec()
}

/// Writes a value while a node is down, and checks that the node gets it from the others.
fn write_behind_a_node(cluster: &mut Cluster, mebibytes: usize) {
    await_limits(cluster);
    let () = answer(|| cluster.connect(0).set("key", "short"));
    cluster.kill(2);
    let () = answer(|| cluster.connect(0).set("key", "without the third node"));
    let value = value(1, mebibytes);
    let () = answer(|| cluster.connect(1).set("key", &value));
    cluster.restart(2);
    assert!(answer(|| cluster.connect(2).get::<_, Vec<u8>>("key")) == value);
    let file = cluster.file();
    let passes = |command| run(&[command, "--config", file.to_str().unwrap()]).status.success();
    eventually("the copies agree", || passes("status") && passes("verify"));
    (0..3).for_each(|node| cluster.kill(node));
    cluster.restart_all();
    assert!(answer(|| cluster.connect(2).get::<_, Vec<u8>>("key")) == value);
}

#[test]
fn a_returning_member_catches_up_with_a_large_entry() {
    write_behind_a_node(&mut Cluster::start(3), 34);
}

#[test]
fn a_ring_repairs_a_large_value() {
    write_behind_a_node(&mut Cluster::of(Protocol::Ring, 3), 16);
}

#[test]
fn a_trace_with_a_large_entry_replays() {
    let mut cluster = Cluster::traced(Protocol::Chain, 2);
    await_limits(&cluster);
    let () = answer(|| cluster.connect(1).set("key", value(2, 17)));
    cluster.stop();
    let [first, second] = [0, 1].map(|node| cluster.trace_file(node));
    assert!(run(&["replay", first.to_str().unwrap(), second.to_str().unwrap()]).status.success());
}
