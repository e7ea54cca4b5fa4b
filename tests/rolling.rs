//! An upgrade under load from an earlier release, one node at a time, at a round trip of 30 ms.
//!
//! `.ci/upgrade` builds each release, names it in `CHAINRING_PREVIOUS`, and runs these tests.

use crate::harness::{Cluster, Protocol, Setup, Stop, answer, chainring, eventually};
use redis::Commands;
use rustix::process::Signal;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Stops a node with SIGTERM.
fn stop(cluster: &Cluster, node: usize) {
    let stops = || fs::read_to_string(cluster.log_file(node)).unwrap().matches(" stopped").count();
    let before = stops();
    cluster.process(node).signal(Signal::TERM);
    eventually("it has stopped", || stops() > before);
}

/// Waits until three nodes use a feature level.
fn until_level(cluster: &Cluster, level: u32) {
    eventually("all nodes use the level", || {
        let health = cluster.report()["health"].take();
        ["1", "2", "3"].iter().all(|node| health[node]["feature_level"] == level)
    });
}

/// Returns the highest feature level that the first node's program supports.
fn supported_level(cluster: &Cluster) -> u32 {
    let mut level = None;
    eventually("it reports its level", || {
        level = cluster.report()["health"]["1"]["supported_feature_level"].as_u64();
        level.is_some()
    });
    level.unwrap().try_into().unwrap()
}

/// Counts up, at one node after the other. Every count that was acknowledged has to stay, and a
/// lock has to last for its lifetime less the margin.
fn count(nodes: &[SocketAddr], done: &AtomicBool, acknowledged: &AtomicU64) {
    let mut granted = None;
    for node in nodes.iter().cycle().take_while(|_| !done.load(Relaxed)) {
        let Ok(mut client) = chainring_client::connect(*node, Duration::from_secs(30)) else {
            continue;
        };
        for _ in 0..5 {
            let Ok(count) = client.incr::<_, _, u64>("count", 1) else { break };
            assert!(count > acknowledged.swap(count, Relaxed), "a write is lost at {count}");
            let sent = Instant::now();
            let lock =
                redis::cmd("SET").arg(&["lock", "held", "NX", "PX", "300"]).query(&mut client);
            if let Ok(redis::Value::Okay) = lock {
                let held = granted.replace(sent).map(|before| before.elapsed().as_millis());
                assert!(held.is_none_or(|held| held >= 200), "a lock ended after {held:?} ms");
            }
            _ = client.pset_ex::<_, _, ()>(format!("brief:{count}"), count, 200);
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

fn is_upgraded_under_load_and_can_go_back(protocol: Protocol) {
    let previous = std::env::var_os("CHAINRING_PREVIOUS").expect("run this through .ci/upgrade");
    let (previous, current) =
        (fs::canonicalize(previous).unwrap(), chainring().get_program().into());
    let dir = tempfile::tempdir().unwrap();
    let installed = dir.path().join("chainring");
    symlink(&previous, &installed).unwrap();
    let (options, program) = (&["--nodes", "3"], Some(installed.as_path()));
    let setup = Setup { protocol, options, program, ..Setup::default() };
    let (mut cluster, _links) = Cluster::set_up_on(setup, "regions");
    let old_level = supported_level(&cluster);
    until_level(&cluster, old_level);
    answer::<()>(|| cluster.connect(0).set_ex("lasting", 1, 3600));
    let (done, acknowledged, nodes) =
        (AtomicBool::new(false), AtomicU64::new(0), cluster.resp.clone());
    std::thread::scope(|scope| {
        let _stop = Stop(&done);
        scope.spawn(|| count(&nodes, &done, &acknowledged));
        for (node, build) in
            [(0, &current), (0, &previous), (0, &current), (1, &current), (2, &current)]
        {
            stop(&cluster, node);
            fs::remove_file(&installed).unwrap();
            symlink(build, &installed).unwrap();
            cluster.restart(node);
            eventually("all are members", || cluster.words().starts_with("HEALTHY"));
            until_level(&cluster, if node == 2 { supported_level(&cluster) } else { old_level });
            let before = acknowledged.load(Relaxed);
            eventually("all nodes take writes", || acknowledged.load(Relaxed) > before + 15);
        }
    });
    for node in 0..3 {
        let mut client = cluster.connect(node);
        assert!(answer::<u64>(|| client.get("count")) >= acknowledged.load(Relaxed));
        assert!((1..=3600).contains(&answer::<i64>(|| client.ttl("lasting"))));
        eventually("brief keys expire", || answer::<Vec<String>>(|| client.keys("*")).len() == 2);
    }
    let new_level = supported_level(&cluster);
    assert!(new_level >= old_level.max(2), "this build supports only level {new_level}");
    stop(&cluster, 0);
    fs::remove_file(&installed).unwrap();
    symlink(&previous, &installed).unwrap();
    if new_level > old_level {
        assert!(
            cluster.refused(0).contains(&format!("the cluster uses feature level {new_level}"))
        );
    } else {
        cluster.restart(0);
        eventually("all are members", || cluster.words().starts_with("HEALTHY"));
        assert!(answer::<u64>(|| cluster.connect(0).get("count")) >= acknowledged.load(Relaxed));
    }
}

#[test]
#[ignore = "needs a build of the previous release; .ci/upgrade runs it"]
fn a_chain_is_upgraded_under_load_and_can_go_back() {
    is_upgraded_under_load_and_can_go_back(Protocol::Chain);
}

#[test]
#[ignore = "needs a build of the previous release; .ci/upgrade runs it"]
fn a_ring_is_upgraded_under_load_and_can_go_back() {
    is_upgraded_under_load_and_can_go_back(Protocol::Ring);
}
