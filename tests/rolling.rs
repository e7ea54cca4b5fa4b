//! An upgrade under load, one node after the other, between two builds that differ in a message.
//!
//! A second build would take minutes. So the older one is this program with a file `older-build`
//! in the node's directory: it then supports feature level 0, has no auditor, and logs an error for
//! each message of another node's auditor.

use crate::harness::{Cluster, Setup, Stop, answer, eventually};
use redis::Commands;
use rustix::process::Signal;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const NOT_UNDERSTOOD: &str = "a message that this version does not know";
const UNDERSTOOD: &str = "a message of the audit";

fn marker(dir: &Path, node: usize) -> PathBuf {
    dir.join(format!("node-{}/older-build", node + 1))
}

fn logged(cluster: &Cluster, node: usize, words: &str) -> usize {
    fs::read_to_string(cluster.log_file(node)).unwrap().matches(words).count()
}

/// Stops a node with SIGTERM, and gives it the older build or the newer one.
fn install(cluster: &Cluster, node: usize, is_older: bool) {
    let stops = logged(cluster, node, " stopped");
    cluster.process(node).signal(Signal::TERM);
    eventually("it has stopped", || logged(cluster, node, " stopped") > stops);
    let marker = marker(cluster.dir.path(), node);
    if is_older { fs::write(marker, "") } else { fs::remove_file(marker) }.unwrap();
}

/// Each node's level in use, and the level that it supports.
fn levels(cluster: &Cluster) -> [[Option<u64>; 2]; 3] {
    let health = cluster.report()["health"].take();
    let names = ["feature_level", "supported_feature_level"];
    ["1", "2", "3"].map(|node| names.map(|name| health[node][name].as_u64()))
}

/// Counts up, at one node after the other. Every count that was acknowledged has to stay.
fn count(nodes: &[SocketAddr], done: &AtomicBool, acknowledged: &AtomicU64) {
    for node in nodes.iter().cycle().take_while(|_| !done.load(Relaxed)) {
        let Ok(mut client) = chainring_client::connect(*node, Duration::from_secs(30)) else {
            continue;
        };
        for _ in 0..5 {
            let Ok(count) = client.incr::<_, _, u64>("count", 1) else { break };
            assert!(count > acknowledged.swap(count, Relaxed), "a write is lost at {count}");
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

#[test]
fn a_chain_is_upgraded_under_load_and_can_go_back_until_all_nodes_are() {
    let mut cluster = Cluster::set_up(Setup {
        options: &["--nodes", "3"],
        log: Some("info,chainring::node::chain::operate::audit=debug"),
        before_start: Some(|file| {
            (0..3).for_each(|node| fs::write(marker(file.parent().unwrap(), node), "").unwrap());
        }),
        ..Setup::default()
    });
    let (done, acknowledged, nodes) =
        (AtomicBool::new(false), AtomicU64::new(0), cluster.resp.clone());
    let step = |cluster: &mut Cluster, node, is_older| {
        install(cluster, node, is_older);
        cluster.restart(node);
        eventually("all are members", || cluster.words().starts_with("HEALTHY"));
        let before = acknowledged.load(Relaxed);
        eventually("all nodes take writes", || acknowledged.load(Relaxed) > before + 15);
    };
    std::thread::scope(|scope| {
        let _stop = Stop(&done);
        scope.spawn(|| count(&nodes, &done, &acknowledged));
        for (node, is_older) in [(0, false), (0, true), (0, false), (1, false)] {
            step(&mut cluster, node, is_older);
        }
        // Longer than a round of the audit, and than a look at the other nodes' levels.
        std::thread::sleep(Duration::from_millis(1200));
        assert_eq!(levels(&cluster), [[0, 1], [0, 1], [0, 0]].map(|it| it.map(Some)));
        assert!(cluster.words().contains("uses level 0 until all nodes are upgraded"));
        assert!((0..3).all(|node| logged(&cluster, node, UNDERSTOOD) == 0));

        step(&mut cluster, 2, false);
        eventually("all use the new level", || levels(&cluster) == [[Some(1); 2]; 3]);
        eventually("and its message", || (0..3).all(|it| logged(&cluster, it, UNDERSTOOD) > 0));
    });
    assert!((0..3).all(|node| logged(&cluster, node, NOT_UNDERSTOOD) == 0));
    for node in 0..3 {
        let count: u64 = answer(|| cluster.connect(node).get("count"));
        assert!(count >= acknowledged.load(Relaxed));
    }

    // The older build refuses the directory; and the cluster, if it has missed the change.
    let too_late = "the cluster uses feature level 1, and this program supports level 0";
    install(&cluster, 2, true);
    assert!(cluster.try_restart(2).unwrap_err().contains(too_late));
    fs::write(cluster.dir.path().join("node-3/level"), "0").unwrap();
    assert!(cluster.refused(2).contains(too_late));
}
