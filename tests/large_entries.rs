//! Requests, entries and replies above the codec's 16 MiB reach every copy, and stay there.

use crate::harness::{Cluster, Protocol, answer, eventually, run};
use crate::limits::await_limits;
use chainring_model::chain::{Key, Msg, Row, msg::Changes};
use chainring_model::kv::LARGE_WRITES;
use chainring_runtime::codec;
use redis::Commands;

fn value(seed: u8, mebibytes: usize) -> Vec<u8> {
    let pattern: Vec<_> = (0..251).map(|byte| byte ^ seed).collect();
    pattern.repeat((mebibytes << 20).div_ceil(pattern.len()))[..mebibytes << 20].to_vec()
}

/// Writes a value while the third node is down, and restarts that node. Once `await_copy` returns,
/// checks that the value survives a kill of all nodes.
fn write_behind_a_node(protocol: Protocol, mebibytes: usize, await_copy: fn(&Cluster)) {
    let (mut cluster, value) = (Cluster::of(protocol, 3), value(1, mebibytes));
    await_limits(&cluster);
    let () = answer(|| cluster.connect(0).set("key", "short"));
    cluster.kill(2);
    let () = answer(|| cluster.connect(0).set("key", "without the third node"));
    let () = answer(|| cluster.connect(1).set("key", &value));
    cluster.restart(2);
    await_copy(&cluster);
    (0..3).for_each(|node| cluster.kill(node));
    assert!(run(&["verify", cluster.dir.path().join("node-3").to_str().unwrap()]).status.success());
    cluster.restart_all();
    assert!(answer(|| cluster.connect(2).get::<_, Vec<u8>>("key")) == value);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_returning_member_catches_up_with_a_large_entry() {
    write_behind_a_node(Protocol::Chain, 34, |cluster| drop(cluster.until_role(1, 2, "tail")));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_returning_replica_of_a_ring_gets_a_large_value() {
    write_behind_a_node(Protocol::Ring, 16, |cluster| {
        eventually("the value has arrived", || {
            let info: String = redis::cmd("INFO").query(&mut cluster.connect(2)).unwrap();
            let count = info.lines().find_map(|line| line.split_once("large_received:"));
            count.unwrap().1 != "0"
        });
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_trace_with_a_large_entry_replays() {
    let mut cluster = Cluster::traced(Protocol::Chain, 2);
    await_limits(&cluster);
    let () = answer(|| cluster.connect(1).set("key", value(2, 17)));
    cluster.stop();
    let [first, second] = [0, 1].map(|node| cluster.trace_file(node));
    assert!(run(&["replay", first.to_str().unwrap(), second.to_str().unwrap()]).status.success());
}

/// A node accepts 96 bytes of weight for each byte of a large message, and 16 GiB in all.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_shortest_rows_of_a_transfer_are_light_enough() {
    let row = (Key::Tombstone("abc".into()), Row::Tombstone { index: 1 });
    let changes = Changes { since: 1, from: 1, changes: vec![vec![row; 1000]] };
    let bytes = codec::encode(&Msg::Changes(changes)).unwrap();
    let (_, weight) = codec::decode_message::<Msg>(&bytes).unwrap();
    assert!(weight < 96 * bytes.len() && weight / 1000 * LARGE_WRITES < 12 << 30, "{weight}");
}
