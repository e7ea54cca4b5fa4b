//! Nodes are lost in a cluster that has grown.

use super::grow;
use crate::any_node::ask;
use crate::batches::client::Client;
use crate::harness::{Cluster, chainring, eventually, start};
use chainring::local::ports::somewhere;
use std::fs;
use std::net::{TcpListener, UdpSocket};

/// Returns a cluster whose chain 1 was recovered from node 3, which had missed the move of `cart:`
/// to node 4. Only node 3 runs.
fn recovered_from_before_a_move() -> Cluster {
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    grow(&mut cluster, 1);
    assert_eq!(ask(&cluster, 0, "SET cart:1 old; SET other 1"), "OK; OK");
    cluster.kill(2);
    eventually("they move", || {
        cluster.operate("chains move --to 2 --prefix cart: --force").is_ok()
    });
    [0, 1, 3].into_iter().for_each(|node| cluster.kill(node));
    cluster.restart(2);
    eventually("it is recovered", || {
        cluster.operate("recover --yes").unwrap_err().contains("waits for the other chains")
    });
    eventually("status says why", || cluster.words().contains("may have moved to chain 2"));
    cluster
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_recovered_chain_serves_only_once_it_knows_which_keys_have_moved() {
    let mut cluster = recovered_from_before_a_move();
    cluster.restart(2);
    assert!(Client::of(&cluster, 2).ask("SET cart:1 lost").starts_with("-TRYAGAIN"));
    let refusal = cluster.operate("chains remove 2").unwrap_err();
    assert!(refusal.contains("recover --accept-loss"), "{refusal}");
    let status = cluster.words();
    assert!(status.starts_with("DOWN") && !status.contains("it has no keys"), "{status}");
    cluster.kill(2);
    std::fs::write(cluster.dir.path().join("node-3/recoveries.json"), "").unwrap();
    cluster.restart(2);
    assert!(Client::of(&cluster, 2).ask("SET cart:1 lost").starts_with("-TRYAGAIN"));
    cluster.restart(3);
    eventually("it serves", || Client::of(&cluster, 2).ask("APPEND cart:1 er") == "5");
    assert_eq!(ask(&cluster, 3, "GET cart:1; GET other"), "older; 1");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_operator_gives_up_the_chain_that_a_recovered_one_waits_for() {
    let cluster = recovered_from_before_a_move();
    cluster.operate("recover --accept-loss --yes").unwrap();
    eventually("it serves", || Client::of(&cluster, 2).ask("GET cart:1") == "old");
    eventually("it is removed", || cluster.operate("chains remove 2").is_ok());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_lost_node_is_replaced_beside_a_short_chain_and_each_keeps_its_copies() {
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    cluster.restart_with(1, |text| text);
    cluster.until_healthy();
    grow(&mut cluster, 1);
    cluster.kill(2);
    eventually("it is replaced", || cluster.operate("replace 3").is_ok());
    let file = fs::read_to_string(cluster.file()).unwrap();
    assert!(file.contains("default-min-copies = [2, 1]"), "{file}");
    let mut node = chainring();
    node.args(["node", "--id", "5", "--config"]).arg(cluster.file());
    let _new = start(&mut node, &cluster.dir.path().join("log-new"));
    cluster.until_healthy();
    cluster.restart(1);
    cluster.until_healthy();
    let chains = cluster.report()["chains"].clone();
    assert_eq!([0, 1].map(|chain| chains[chain]["min_copies"].as_u64()), [Some(2), Some(1)]);
    let file = fs::read_to_string(cluster.file()).unwrap();
    fs::write(cluster.file(), file.replace("default-min-copies = [2, 1]", "")).unwrap();
    eventually("the edit is refused", || cluster.words().contains("min-copies, which needs a re"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_lost_first_coordinator_of_an_added_chain_is_replaced() {
    let mut cluster = Cluster::start(1);
    cluster.until_newest_level();
    grow(&mut cluster, 2);
    cluster.move_keys(2, "--prefix cart:");
    assert_eq!(ask(&cluster, 0, "SET cart:1 full"), "OK");
    cluster.kill(1);
    eventually("it is recovered", || cluster.operate("recover --yes").is_ok());
    cluster.operate("replace 2").unwrap();
    let mut node = chainring();
    node.args(["node", "--id", "4", "--config"]).arg(cluster.file());
    let _new = start(&mut node, &cluster.dir.path().join("log-new"));
    cluster.until_healthy();
    cluster.operate("leave 3 --wait").unwrap();
    eventually("the new node has the key", || Client::of(&cluster, 0).ask("GET cart:1") == "full");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_number_of_coordinators_that_one_chain_lacks_changes_no_chain() {
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    grow(&mut cluster, 1);
    cluster.operate("coordinators 1").unwrap();
    assert!(cluster.operate("coordinators --count 3").unwrap_err().contains("too few for 3"));
    assert!(cluster.operate("coordinators").unwrap().contains("of chain 1: node 1\n"));
}

#[test]
fn a_lone_node_does_not_create_its_stores_as_it_starts() {
    let mut cluster = Cluster::start(1);
    cluster.kill(0);
    let refusal = cluster.operate("node --init --id 1").unwrap_err();
    assert!(refusal.contains("--init needs other nodes"), "{refusal}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_with_an_old_file_learns_of_a_chain_that_is_added_after_a_replacement() {
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    cluster.restart_with(1, |text| text);
    cluster.until_healthy();
    cluster.operate("coordinators 1").unwrap();
    cluster.kill(2);
    eventually("it is forgotten", || cluster.operate("forget 3").is_ok());
    // With hosts, the command creates no stores.
    let udp = somewhere(|port| UdpSocket::bind(("0.0.0.0", port))?.local_addr()).unwrap().port();
    let resp = somewhere(|port| TcpListener::bind(("0.0.0.0", port))?.local_addr()).unwrap().port();
    let hosts = "--host 127.0.0.2 --host 127.0.0.3";
    let said = cluster.operate(&format!("chains add {hosts} --udp-port {udp} --resp-port {resp}"));
    assert!(said.unwrap().contains("--id 4 --init   # on 127.0.0.2"));
    let _new = ["4", "5"].map(|id| {
        let mut node = chainring();
        node.args(["node", "--init", "--id", id, "--config"]).arg(cluster.file());
        start(&mut node, &cluster.dir.path().join(format!("log-new-{id}")))
    });
    cluster.until_healthy();
    cluster.move_keys(2, "--prefix a:");
    assert_eq!(ask(&cluster, 1, "INCR a:1"), "1");
}
