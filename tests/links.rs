//! A node that hears no other, or whose file says other things, is not alone without a word: logs
//! on both sides, `status` and `INFO` name the peer, what is wrong and what to do.

use crate::harness::{Cluster, eventually};
use std::net::UdpSocket;
use std::time::Duration;

fn log(cluster: &Cluster, node: usize) -> String {
    std::fs::read_to_string(cluster.log_file(node)).unwrap_or_default()
}

fn until_logged(cluster: &Cluster, node: usize, words: &[&str]) {
    let has = |log: &str| log.lines().any(|line| words.iter().all(|word| line.contains(word)));
    eventually(&format!("node {} says {words:?}", node + 1), || has(&log(cluster, node)));
}

fn until_shown(cluster: &Cluster, words: &[&str]) {
    let has = |text: &str| text.lines().any(|line| words.iter().all(|word| line.contains(word)));
    eventually(&format!("status says {words:?}"), || has(&cluster.words()));
}

/// Where a node's actors hear each other, as the file says it.
fn udp(cluster: &Cluster, node: usize) -> String {
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    let udp = text.lines().filter_map(|line| line.strip_prefix("udp = "));
    udp.map(|at| at.trim_matches('"').to_string()).nth(node).unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_lower_min_copies_is_said_on_both_sides() {
    let mut cluster = Cluster::start(3);
    cluster.restart_with(2, |text| text.replacen("\n[", "\nmin-copies = 1\n\n[", 1));
    for node in [0, 1] {
        let words = ["the cluster file of node 3 has min-copies = 1, but this node's has 2"];
        until_logged(&cluster, node, &words);
        let words = format!("the cluster file of node {} has min-copies = 2, but this", node + 1);
        until_logged(&cluster, 2, &[&words]);
    }
    let words = cluster.words();
    let differ = "DIFFER in min-copies: 1 at node 3; 2 at node 1, node 2";
    assert!(words.starts_with("DEGRADED: ") && words.contains(differ), "{words}");
    let info: String = redis::cmd("INFO").query(&mut cluster.connect(0)).unwrap();
    assert!(info.contains("settings_differ:node 3 min-copies 1 here 2"), "{info}");

    // One that cannot be asked has told the others.
    cluster.kill(2);
    until_shown(&cluster, &[differ]);
    std::fs::remove_file(cluster.file_of(2)).unwrap();
    cluster.restart(2);
    until_logged(&cluster, 0, &["the cluster file of node 3 agrees on min-copies again"]);
    eventually("status is content", || !cluster.words().contains("DIFFER"));
    assert_eq!(log(&cluster, 0).matches("node 3 has min-copies = 1").count(), 1);
}

/// Nodes that do not agree on leases refuse each other's datagrams, and yet say why.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn another_lease_isolates_a_node_and_both_sides_say_so() {
    let mut cluster = Cluster::start(3);
    let (first, third) = (udp(&cluster, 0), udp(&cluster, 2));
    cluster.restart_with(2, |text| text.replace("lease = 1000", "lease = 900"));
    let says = "the cluster file of node 3 has lease = 900 ms, but this node's has 1000 ms";
    until_logged(&cluster, 0, &[says]);
    until_logged(&cluster, 2, &["the cluster file of node 1 has lease = 1000 ms"]);
    let refused = "carry another cluster id, or incompatible settings";
    let of = format!("datagrams of node 3, from {third}");
    until_logged(&cluster, 0, &[&of, refused, "give all nodes the same file"]);
    let of = format!("datagrams of node 1, from {first}");
    until_logged(&cluster, 2, &[&of, refused]);
    until_shown(&cluster, &["node 1 counted", "of node 3", refused]);
    until_shown(&cluster, &["DIFFER in lease: 1000 ms at node 1, node 2; 900 ms at node 3"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_wrong_address_is_named_where_it_stands_and_strangers_are_counted() {
    let mut cluster = Cluster::start(3);
    let first = udp(&cluster, 0);
    // As if node 1 had moved, to an address that no way leads to from the loopback device.
    cluster.restart_with(2, |text| text.replace(&first, "192.0.2.1:7001"));
    let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
    let from = stranger.local_addr().unwrap().to_string();
    let noise = || {
        stranger.send_to(b"whatever it is that others say", &first).unwrap();
        std::thread::sleep(Duration::from_millis(200));
    };
    let of = format!("datagrams of node 1, from {first}");
    until_logged(&cluster, 2, &[&of, "do not come from the sender's address", "write the same"]);
    until_logged(&cluster, 2, &["datagrams for node 1", "192.0.2.1:7001", "there is no route"]);
    let of_none =
        format!("datagrams from {from}, which is not in the cluster file, come from another");
    eventually("node 1 names the stranger", || {
        noise();
        log(&cluster, 0).contains(&of_none)
    });
    until_shown(&cluster, &["node 3 counted", "of node 1", "sender's address"]);
    until_shown(&cluster, &["node 1 counted", &of_none]);
    for (node, what) in [(0, &of_none), (2, &of)] {
        assert_eq!(log(&cluster, node).matches(what).count(), 1, "once a peer and kind");
    }
}
