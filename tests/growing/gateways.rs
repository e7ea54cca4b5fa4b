//! Running nodes follow the chains that are added and removed.

use super::{fill, grow, grown};
use crate::any_node::{ask, subscriber};
use crate::batches::client::Client;
use crate::harness::{Cluster, Process, Protocol, answer, chainring, eventually, run, start};

/// Adds a chain of one node, and starts that node. Its id need not follow the others'.
fn add_running_chain(cluster: &mut Cluster, id: u32) -> Process {
    cluster.add_chain(1);
    let mut node = chainring();
    node.args(["node", "--id", &id.to_string(), "--config"]).arg(cluster.file());
    start(&mut node, &cluster.dir.path().join(format!("log-added-{id}")))
}

#[test]
fn chains_that_never_ran_change_no_answer_and_are_removed() {
    let mut cluster = crate::any_node::with_long_deadline(Protocol::Chain, &["--nodes", "2"]);
    cluster.until_newest_level();
    fill(&cluster, "a:", 3);
    cluster.add_chain(1);
    cluster.add_chain(1);
    cluster.until_gateways();
    assert_eq!(ask(&cluster, 0, "SET k 1; WAIT 1 0; DBSIZE"), "OK; 1; 4");
    assert_eq!(cluster.report()["verdict"]["state"], "degraded");
    let backup = cluster.dir.path().join("backup");
    assert!(cluster.operate(&format!("backup {}", backup.display())).unwrap().contains("4 keys"));
    let taken = cluster.resp[0].port();
    let refused = cluster.operate(&format!("chains add --host 127.0.0.1 --resp-port {taken}"));
    assert!(refused.unwrap_err().contains("another --resp-port"));
    for chain in [3, 2] {
        cluster.operate(&format!("chains remove {chain}")).unwrap();
    }
    cluster.add();
    cluster.until_healthy();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_addition_of_a_chain_is_completed_by_repeating_it() {
    let mut cluster = Cluster::start(1);
    cluster.until_newest_level();
    let before = std::fs::read_to_string(cluster.file()).unwrap();
    let add = "chains add --host 127.0.0.2";
    assert!(cluster.operate(add).unwrap().contains("Chain 2 is in"));
    chainring::config::write(&cluster.file(), &before).unwrap();
    let said = cluster.operate(add).unwrap();
    let other = cluster.operate(&format!("{add} --host 127.0.0.3"));
    assert!(other.unwrap_err().contains("node 2 has the address"));
    assert!(said.contains("Chain 2 has these nodes") && said.contains("--id 2 --init"), "{said}");
    assert_eq!(std::fs::read_to_string(cluster.file()).unwrap().matches("[[node]]").count(), 2);
    cluster.kill(0);
    let said = cluster.operate(add).unwrap_err();
    assert!(said.contains("chain 2 has these nodes already"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_addition_of_a_local_chain_is_completed_too() {
    let cluster = Cluster::start(1);
    cluster.until_newest_level();
    let before = std::fs::read_to_string(cluster.file()).unwrap();
    let add = |more: &str| cluster.operate(&format!("chains add --nodes 1 {more}"));
    assert!(add("--zone east").unwrap().contains("Chain 2 is in"));
    // That is how a command leaves things if it is killed after it has told the nodes.
    chainring::config::write(&cluster.file(), &before).unwrap();
    std::fs::write(cluster.file().with_file_name("node-2/being-added"), "").unwrap();
    assert!(add("--coordinators 3").unwrap_err().contains("needs as many nodes"));
    assert!(add("--zone west").unwrap().contains("Chain 3 is in"));
    assert!(add("--zone east").unwrap().contains("Chain 2 has these nodes"));
    assert!(add("--zone east").unwrap().contains("Chain 4 is in"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_join_is_completed_only_by_one_with_its_zone() {
    let cluster = Cluster::start(1);
    cluster.until_newest_level();
    let join = |zone: &str| cluster.operate(&format!("join --zone {zone}")).unwrap();
    assert!(join("east").contains("node 2 is in"));
    std::fs::write(cluster.file().with_file_name("node-2/being-added"), "").unwrap();
    assert!(join("west").contains("node 3 is in"));
    assert!(join("east").contains("node 2 is in"));
    assert!(join("east").contains("node 4 is in"));
}

/// Returns a stopped cluster whose chain 2 was removed, and its file from before that.
fn stopped_after_a_removal() -> (Cluster, String) {
    let mut cluster = Cluster::start(1);
    cluster.until_newest_level();
    cluster.operate("chains add --host 127.0.0.2").unwrap();
    cluster.until_gateways();
    let old = std::fs::read_to_string(cluster.file()).unwrap();
    cluster.operate("chains remove 2").unwrap();
    cluster.kill(0);
    (cluster, old)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_old_file_of_a_stopped_cluster_does_not_bring_a_removed_chain_back() {
    let (cluster, old) = stopped_after_a_removal();
    chainring::config::write(&cluster.file(), &old).unwrap();
    let said = cluster.operate("chains add --host 127.0.0.3").unwrap();
    assert!(said.contains("Chain 2 is in") && said.contains("--id 3 --init"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_refuses_a_file_that_adds_a_chain_after_a_removed_one() {
    let (mut cluster, old) = stopped_after_a_removal();
    let elsewhere = tempfile::tempdir().unwrap();
    let copy = elsewhere.path().join("cluster.toml");
    chainring::config::write(&copy, &old).unwrap();
    let add = ["chains", "add", "--host", "127.0.0.3", "--config", copy.to_str().unwrap()];
    let said = String::from_utf8(crate::harness::run(&add).stdout).unwrap();
    assert!(said.contains("if chain 2 has been removed, the nodes refuse this file"), "{said}");
    std::fs::copy(&copy, cluster.file()).unwrap();
    let refusal = cluster.try_restart(0).unwrap_err();
    assert!(refusal.contains("had missed the removal of chain 2"), "{refusal}");
    chainring::config::write(&cluster.file(), &old).unwrap();
    cluster.restart(0);
    cluster.until_healthy();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_is_added_and_removed_twice_while_a_subscriber_listens() {
    let mut cluster = crate::any_node::with_long_deadline(Protocol::Chain, &["--nodes", "1"]);
    cluster.until_newest_level();
    let mut listener = subscriber(&cluster, 0, "subscribe news");
    for id in [2, 3] {
        let mut added = add_running_chain(&mut cluster, id);
        cluster.until_healthy();
        cluster.operate("chains move --to 2 --prefix b: --watch 2").unwrap();
        let script = "EVAL redis.call('publish','news',redis.call('incr','b:1')) 1 b:1";
        assert_eq!(ask(&cluster, 0, script), "nil");
        listener.hears(&format!("[message news {}]", id - 1));
        cluster.operate("chains remove 2").unwrap();
        assert!(added.0.wait().unwrap().success());
        cluster.add();
        cluster.until_gateways();
        assert_eq!(ask(&cluster, 0, "PUBLISH news alone"), "1");
        listener.hears("[message news alone]");
        assert!(!cluster.words().contains("datagrams"), "{}", cluster.words());
    }
    let _added = add_running_chain(&mut cluster, 4);
    cluster.until_healthy();
    cluster.move_keys(2, "--prefix b:");
    assert_eq!(ask(&cluster, 0, "INCR b:1"), "3");
    // A gateway that had lost its count of starts would get the reply to that command again.
    cluster.restart(0);
    assert_eq!(ask(&cluster, 0, "INCR b:1"), "4");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_has_missed_a_new_chain_learns_of_it_from_the_others() {
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    fill(&cluster, "a:", 10);
    for id in [4, 5] {
        cluster.give_file(2, |text| text);
        cluster.kill(2);
        if id == 5 {
            cluster.operate("chains remove 2").unwrap();
        }
        let _added = add_running_chain(&mut cluster, id);
        eventually("they move", || {
            cluster.operate("chains move --to 2 --prefix a: --force").is_ok()
        });
        cluster.restart(2);
        assert_eq!(ask(&cluster, 2, "GET a:1; DBSIZE"), "1; 10");
        eventually("they return", || cluster.operate("chains move --to 1 --all --force").is_ok());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_client_that_is_blocked_on_a_removed_chain_gets_its_element() {
    let cluster = grown(1);
    cluster.move_keys(2, "--prefix b:");
    let mut popper = Client::of(&cluster, 0);
    popper.send("BLPOP b:jobs 0");
    eventually("it blocks", || Client::of(&cluster, 0).info("blocked_clients") == 1);
    cluster.operate("chains remove 2").unwrap();
    ask(&cluster, 0, "RPUSH b:jobs job");
    popper.hears("[b:jobs job]");
}

#[test]
fn the_steps_of_a_gateway_that_was_added_are_replayed() {
    let mut cluster = Cluster::traced(Protocol::Chain, 1);
    cluster.until_newest_level();
    grow(&mut cluster, 1);
    cluster.move_keys(2, "--prefix a:");
    answer(|| redis::cmd("SET").arg(("a:1", 1)).exec(&mut cluster.connect(0)));
    cluster.stop();
    let files = [0, 1].map(|node| cluster.trace_file(node).display().to_string());
    let out = run(&["replay", &files[0], &files[1]]);
    let said = String::from_utf8_lossy(&out.stdout) + String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success() && said.contains("2 starts of nodes"), "{said}");
}
