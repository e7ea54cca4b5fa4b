//! Copies of a ring: a node that missed writes gets them, no node leaves a ring that cannot spare
//! it, and what gives up data asks a majority.

use crate::harness::{Cluster, Protocol, Setup, eventually, run};
use chainring::config::Cluster as File;
use chainring::node::stores::ring_replica;
use chainring_model::ring::place::position;
use chainring_model::ring::{Key, Row};
use chainring_model::store::Store;
use serde_json::Value;
use std::time::{Duration, Instant};

/// Of each key, how many of its replicas' stores hold this value.
fn copies(cluster: &Cluster, keys: &[String], value: &str) -> Vec<usize> {
    let file = File::read(&cluster.file()).expect("a file of ours");
    let view = file.first_ring();
    let stores: Vec<_> = (0..cluster.resp.len())
        .map(|node| {
            let node = file.node(node as u32 + 1).expect("a node of the file");
            ring_replica(&file, node, cluster.dir.path()).expect("a store")
        })
        .collect();
    let holds = |node: usize, key: &String| match stores[node]
        .get(&Key::Register(position(key.as_bytes()), key.as_str().into()))
    {
        Some(Row::Register(register)) => {
            register.content.value.is_some_and(|held| held[..] == *value.as_bytes())
        }
        _ => false,
    };
    let of_key = |key: &String| {
        let replicas = view.replicas(position(key.as_bytes())).into_iter();
        replicas.filter(|replica| holds(usize::from(*replica), key)).count()
    };
    keys.iter().map(of_key).collect()
}

/// The place of a node (from 0) in what `chainring status --json` says.
fn place(report: &Value, node: usize) -> Value {
    let places = report["nodes"].as_array().expect("a list");
    let place = places.iter().find(|place| place["node"] == node + 1);
    place.expect("every node has a place").clone()
}

/// One of three is killed, sixty keys are written, and it starts again at once: it gets what it has
/// missed, without any read.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_missed_writes_gets_them_without_any_read() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    let keys: Vec<_> = (0..60).map(|n| format!("key:{n}")).collect();
    let mut connection = cluster.connect(0);
    let mut write = |value: &str| {
        let mut writes = redis::pipe();
        for key in &keys {
            writes.set(key, value).ignore();
        }
        writes.query::<()>(&mut connection)
    };
    write("old").expect("all nodes are there");
    cluster.kill(2);
    write("new").expect("two of three are there");
    // The gateway's node may still have those writes in its queue for the dead node.
    cluster.restart(0);
    cluster.restart(2);
    let mut report = Value::Null;
    eventually("the node has compared everything, and lacks nothing", || {
        report = cluster.report();
        let copies = &place(&report, 2)["copies"];
        let is_whole = copies["unheard"].as_array().is_some_and(Vec::is_empty);
        report["stable"] == true
            && copies["compared_ms_ago"].is_u64()
            && copies["behind"] == 0
            && is_whole
    });
    let copied = place(&report, 2)["copies"]["copied"].as_u64();
    assert!(copied > Some(0), "it has missed writes: {report}");
    assert_eq!(report["copies_missing"], 0);
    assert_eq!(
        report["epoch"], 1,
        "nobody was replaced, so it was no newcomer that fetched: {report}"
    );
    cluster.stop();
    assert_eq!(copies(&cluster, &keys, "new"), vec![3; keys.len()]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn nobody_leaves_a_ring_that_cannot_spare_it() {
    let cluster = Cluster::of(Protocol::Ring, 3);
    let file = cluster.file();
    let out = run(&["leave", "2", "--config", file.to_str().expect("text")]);
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success(), "{said}");
    assert!(said.contains("node 2 stays") && said.contains("join"), "{said}");
    // The node that is told refuses, too, whatever told it.
    let told = redis::cmd("CHAINRING").arg("LEAVE").exec(&mut cluster.connect(1));
    let error = told.expect_err("it is refused").to_string();
    assert!(error.contains("a ring of 3 nodes that keeps 3 copies of each key"), "{error}");
    let report = cluster.report();
    assert_eq!(place(&report, 1)["wants_to_leave"], false, "nothing was begun: {report}");
}

/// With two of three coordinators out of reach, the one that is left may be the one that is cut
/// off.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_a_minority_of_the_coordinators_says_gives_nobody_up() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.kill(1);
    cluster.kill(2);
    eventually("the last one is alone", || cluster.report()["claimed"].as_u64() > Some(0));
    let words = cluster.words();
    assert!(words.contains("2 of 3 coordinators could not be asked"), "{words}");
    assert!(words.contains("restart them"), "{words}");
    assert!(!words.contains("NO MAJORITY"), "{words}");
    let file = cluster.file();
    let out = run(&["reform", "--all", "--yes", "--config", file.to_str().expect("text")]);
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success() && said.contains("nothing was removed"), "{said}");
    assert!(
        said.contains("node 2: ") && said.contains("node 3: "),
        "whom it could not ask: {said}"
    );
}

/// Node 1 looks for the others where they are not. It is alone, and holds all ranges to be lost;
/// the others can be asked, and know better.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_coordinator_that_is_cut_off_gives_nobody_up() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.restart_with(0, |text| {
        // Another address of the loopback device, at which no node listens.
        let moved = text.replace("udp = \"127.0.0.1:", "udp = \"127.0.0.2:");
        moved.replacen("udp = \"127.0.0.2:", "udp = \"127.0.0.1:", 1)
    });
    eventually("it is alone", || cluster.report()["claimed"].as_u64() > Some(0));
    let file = cluster.file_of(0);
    let out = run(&["reform", "--all", "--yes", "--config", file.to_str().expect("text")]);
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success() && said.contains("every range has a majority"), "{said}");
    let report = cluster.report();
    assert_eq!(report["without_majority"], 0, "{report}");
    assert!((0..3).all(|node| place(&report, node)["role"] == "member"), "{report}");
}

/// Two of five are gone, and ranges wait for them. The file of one of the three coordinators says
/// to give them up: nothing comes of it, until that of a second one says so, too.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn one_file_among_others_gives_nobody_up() {
    let reforms = |text: String| {
        let waits = "on-quorum-loss = \"wait\"\nreform-after = 10\n";
        text.replace(waits, "on-quorum-loss = \"reform\"\nreform-after = 1\n")
    };
    let mut cluster = Cluster::of(Protocol::Ring, 5);
    cluster.restart_with(0, reforms);
    cluster.kill(3);
    cluster.kill(4);
    let roles = |cluster: &Cluster| {
        let report = cluster.report();
        [3, 4].map(|node| place(&report, node)["role"].clone())
    };
    eventually("others are to take over", || roles(&cluster) == ["leaving", "leaving"]);
    eventually("one coordinator would give them up", || {
        let log = std::fs::read_to_string(cluster.log_file(0)).expect("it has a log");
        log.contains("votes to remove the failed nodes")
    });
    // It tells the others several times a second.
    let told = Instant::now();
    while told.elapsed() < Duration::from_secs(3) {
        assert_eq!(roles(&cluster), ["leaving", "leaving"]);
    }
    cluster.restart_with(1, reforms);
    eventually("they are given up", || roles(&cluster) == ["outside", "outside"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn files_that_differ_in_what_is_given_up_are_told_of() {
    let mut cluster = Cluster::set_up(Setup {
        protocol: Protocol::Ring,
        options: &["--nodes", "3"],
        on_quorum_loss: Some("on-quorum-loss = \"reform\"\nreform-after = 30\n"),
        ..Setup::default()
    });
    assert_eq!(cluster.report()["differences"].as_object().map(|all| all.len()), Some(0));
    let text = std::fs::read_to_string(cluster.file()).expect("a file of ours");
    let other = text.replace("on-quorum-loss = \"reform\"", "on-quorum-loss = \"wait\"");
    assert_ne!(text, other);
    std::fs::write(cluster.file(), other).expect("it can be written");
    cluster.kill(2);
    cluster.restart(2);
    let mut words = String::new();
    eventually("the difference is told", || {
        words = cluster.words();
        words.contains("DIFFER in on-quorum-loss")
    });
    assert!(words.contains("reform after 30 s at node 1, node 2; wait at node 3"), "{words}");
}
