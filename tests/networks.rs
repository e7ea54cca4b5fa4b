//! Clusters on simulated networks: what they send, and `chainring cluster --network`.

use crate::harness::{self, Cluster, Protocol, answer, chainring, eventually, output};
use chainring::local::network::Traffic;
use redis::Commands;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;

const VALUE: usize = 16 << 10;
const CLIENTS: usize = 16;
const WRITES: usize = 12;

/// Lets clients write at the head of a chain of three. Returns what the network was given.
fn traffic_of_writes(network: &str) -> Traffic {
    let (cluster, links) = Cluster::on_network(Protocol::Chain, network);
    cluster.until_newest_level();
    cluster.until_role(1, 0, "head");
    let write = |count: usize| {
        std::thread::scope(|scope| {
            for key in 0..CLIENTS {
                let mut client = cluster.connect(0);
                scope.spawn(move || {
                    let mut value = vec![0; VALUE];
                    for _ in 0..count {
                        fastrand::fill(&mut value);
                        answer(|| client.set::<_, _, ()>(key, &value));
                    }
                });
            }
        });
    };
    // A sender finds the rate by exceeding it once.
    write(2);
    let before = links.traffic();
    write(WRITES);
    links.traffic().since(before)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn entries_cross_a_long_link_about_once() {
    let traffic = traffic_of_writes("regions");
    let ratio = traffic.offered_bytes as f64 / (2 * CLIENTS * WRITES * VALUE) as f64;
    assert!((1.0..1.35).contains(&ratio), "{ratio:.2} bytes for a useful byte: {traffic}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_sender_does_not_flood_a_narrow_link() {
    let traffic = traffic_of_writes("narrow,rate=20Mbit,queue=30kB");
    assert!(traffic.offered_bytes as usize > 2 * CLIENTS * WRITES * VALUE, "{traffic}");
    assert!(traffic.overflow_percent() < 5.0, "{traffic}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_joins_a_simulated_network_by_the_usual_commands_and_the_cluster_outlives_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let command = |words: &str| {
        let mut command = chainring();
        command.args(words.split(' ')).arg("--dir").arg(dir.path());
        command
    };
    let start = |words, log: &str| harness::start(&mut command(words), &dir.path().join(log));
    let said = || fs::read_to_string(dir.path().join("log-cluster")).expect("it was created");
    let mut cluster =
        start("cluster chain --nodes 2 --resp-port 0 --network regions", "log-cluster");
    eventually("it is ready", || said().contains("network: rtt=30ms"));
    assert!(output(&mut command("join")).status.success());
    let mut newcomer = start("node --id 3", "log-3");
    eventually("the newcomer is a member, and as distant as the others", || {
        let out = output(&mut command("status --json"));
        let report: Value = serde_json::from_slice(&out.stdout).expect("JSON");
        let links = ["1", "2", "3"].map(|node| report["health"][node]["links"].as_array());
        let links = links.into_iter().flatten().flatten();
        let long = links.filter(|link| link["round_trip_us"].as_u64() >= Some(25_000));
        out.status.success() && long.count() == 6
    });
    newcomer.kill();
    cluster.signal(Signal::TERM);
    assert!(cluster.0.wait().expect("a child").success());
    assert!(said().contains("the network was offered"), "{}", said());
    assert!(!dir.path().join("network-3.toml").exists());

    let _cluster = start("cluster chain", "log-cluster");
    assert!(output(&mut command("status --wait healthy")).status.success());
}
