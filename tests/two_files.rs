//! Two copies of a cluster file: a `join` on each, so that two nodes have one number, or on one
//! alone.

use crate::harness::{Cluster, Protocol, answer, chainring, connect, eventually, run, start};
use chainring::config::Cluster as File;
use redis::Commands;
use std::fs;
use std::net::TcpStream;
use std::path::Path;

/// The newcomers of both copies are other nodes to every actor. So neither gets the place that the
/// other one has earned, and none answers that a key is absent which is there.
fn two_nodes_of_one_number(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol, 3);
    let mut connection = cluster.connect(0);
    eventually("it is written", || connection.set::<_, _, ()>("key", "value").is_ok());

    // Node 3 follows a copy of the file, to which another `join` adds a node 4 of its own. Running
    // nodes would give the second one another number.
    cluster.stop();
    let elsewhere = tempfile::tempdir().expect("a directory can be made");
    let copy = elsewhere.path().join("cluster.toml");
    fs::copy(cluster.file(), &copy).unwrap();
    fs::copy(cluster.dir.path().join("cluster.key"), elsewhere.path().join("cluster.key")).unwrap();
    let join = |file: &Path| run(&["join", "--config", file.to_str().unwrap()]);
    assert!(join(&cluster.file()).status.success() && join(&copy).status.success());
    cluster.give_file(2, |_| fs::read_to_string(&copy).unwrap());

    cluster.add();
    cluster.restart_all();
    let mut other = chainring();
    other.arg("node").arg("--config").arg(&copy).args(["--id", "4", "--with-parent"]);
    let _other = start(&mut other, &cluster.dir.path().join("log-4-of-the-copy"));
    let known = File::parse(&fs::read_to_string(&copy).unwrap()).unwrap();
    let other = known.node(4).unwrap().resp;
    eventually("the other node 4 serves", || TcpStream::connect(other).is_ok());

    let status = |file: &Path| {
        let out = run(&["status", "--config", file.to_str().unwrap()]);
        (out.status.code(), String::from_utf8_lossy(&out.stdout).into_owned())
    };
    eventually("one of the files lacks a node of the view, or keeps one out of it", || {
        let mut clients = [cluster.connect(3), connect(other)];
        for client in &mut clients {
            let read = client.get::<_, Option<String>>("key");
            assert!(!matches!(read, Ok(None)), "an empty node answers that the key is absent");
        }
        let said = [status(&cluster.file()), status(&copy)];
        let why = ["missing from this copy", "not heard by node"];
        said.iter().any(|(code, words)| *code == Some(1) && why.iter().any(|it| words.contains(it)))
    });
    // Nodes 1 and 2 hear a majority of each range's replicas. Node 3 may not: of a range that both
    // nodes 4 come into, it hears neither the one nor what the other has yet to fetch.
    let value: String = answer(|| cluster.connect(0).get("key"));
    assert_eq!(value, "value");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn two_nodes_of_one_number_are_two_nodes_to_a_chain() {
    two_nodes_of_one_number(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn two_nodes_of_one_number_are_two_nodes_to_a_ring() {
    two_nodes_of_one_number(Protocol::Ring);
}

/// The views that node 3 has stored name a node that its file lacks: it starts all the same, also
/// where all have stopped, and learns of that node from the others.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_starts_with_a_file_from_before_a_join() {
    let mut cluster = Cluster::start(3);
    let before = fs::read_to_string(cluster.file()).unwrap();
    assert!(run(&["join", "--config", cluster.file().to_str().unwrap()]).status.success());
    let log = cluster.log_file(2);
    let says = |what: &str| fs::read_to_string(&log).unwrap().contains(what);
    eventually("node 3 has read it", || says("a node was added to the cluster"));
    cluster.add();
    cluster.restart(3);
    eventually("node 3 has stored a view of it", || says("a new view: node 4 joins"));
    cluster.stop();

    cluster.give_file(2, |_| before);
    fs::remove_file(cluster.dir.path().join("node-3/members.toml")).unwrap();
    cluster.restart_all();
    eventually("all hear each other", || cluster.words().contains("4 of 4 copies"));
}
