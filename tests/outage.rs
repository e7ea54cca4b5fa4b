//! A chain of two loses a member that `min-copies` keeps, and the third node returns: it goes on by
//! itself. And a clean restart is no false suspicion.

use crate::harness::{Cluster, answer, eventually, role_of};
use redis::Commands;
use rustix::process::Signal;
use std::io::Write;
use std::net::TcpStream;

/// Nodes 1 and 2 are the chain, `k` is 1, and node 3 is down.
fn chain_of_two() -> Cluster {
    let mut cluster = Cluster::start(3);
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 0));
    cluster.kill(2);
    cluster.until_role(1, 1, "tail");
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 1));
    cluster
}

/// The chain has a node beside node 3, and all that was acknowledged.
fn goes_on(cluster: &Cluster, survivor: usize, value: &str) {
    eventually("the third node is the tail of two", || {
        let status = cluster.status(1);
        role_of(&status, survivor) == "head" && role_of(&status, 2) == "tail"
    });
    answer(|| cluster.connect(survivor).set::<_, _, ()>("other", 1));
    for node in [survivor, 2] {
        assert_eq!(answer(|| cluster.connect(node).get::<_, String>("k")), value);
    }
}

fn has_uncommitted(cluster: &Cluster, node: usize) -> bool {
    let status: String =
        answer(|| redis::cmd("CHAINRING").arg("STATUS").query(&mut cluster.connect(node)));
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    status["replica"]["received"].as_u64() > status["replica"]["committed"].as_u64()
}

/// The head has an entry that the tail never got. It becomes a tail in doubt, and teaches.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_two_goes_on_when_its_tail_dies_under_a_write() {
    let mut cluster = chain_of_two();
    cluster.kill(1);
    let mut client = TcpStream::connect(cluster.resp[0]).unwrap();
    client.write_all(b"*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n").unwrap();
    eventually("the head has logged it", || has_uncommitted(&cluster, 0));
    cluster.restart(2);
    goes_on(&cluster, 0, "2");
}

/// The tail is killed until it starts with entries of which only the head knows the fate.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_two_goes_on_when_its_head_dies_while_its_tail_restarts() {
    let mut cluster = chain_of_two();
    for attempt in 0..5 {
        let mut client = TcpStream::connect(cluster.resp[0]).unwrap();
        let writes = (0..1000).map(|n| format!("*3\r\n$3\r\nSET\r\n$4\r\n{n:04}\r\n$1\r\nv\r\n"));
        client.write_all(writes.collect::<String>().as_bytes()).unwrap();
        let key = format!("{:04}", 100 * attempt);
        eventually("some are written", || cluster.connect(1).exists(&key).unwrap_or(false));
        cluster.process(0).signal(Signal::STOP);
        cluster.kill(1);
        cluster.restart(1);
        if has_uncommitted(&cluster, 1) {
            break;
        }
        cluster.process(0).signal(Signal::CONT);
    }
    cluster.kill(0);
    cluster.restart(2);
    goes_on(&cluster, 1, "1");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_restarts_after_its_removal_counts_no_false_suspicion() {
    let mut cluster = Cluster::start(3);
    cluster.kill(2);
    cluster.until_role(1, 1, "tail");
    cluster.restart(2);
    cluster.until_role(1, 2, "tail");
    let info: String = answer(|| redis::cmd("INFO").query(&mut cluster.connect(2)));
    assert!(info.contains("coordinator_false_suspicions:0\r\n"), "{info}");
}
