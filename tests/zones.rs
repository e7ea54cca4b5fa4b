//! Nodes in zones, of which any one may be lost.

use crate::harness::{Cluster, Protocol, Setup, answer, eventually, run};
use chainring::config::NodeConfig;
use redis::Commands;
use std::collections::BTreeSet;

const KEYS: u32 = 200;

fn six_nodes(protocol: Protocol, options: &[&str]) -> Cluster {
    let options = &[&["--nodes", "6"], options].concat();
    let cluster = Cluster::set_up(Setup { protocol, options, ..Setup::default() });
    cluster.until_newest_level();
    let mut connection = cluster.connect(0);
    (0..KEYS).for_each(|key| answer(|| connection.set(key, 0)));
    cluster
}

/// Asks why the first of two silent replicas may not be removed, while all coordinators answer.
fn objection(cluster: &Cluster, silent: [usize; 2]) -> Option<String> {
    let nodes = chainring::config::Cluster::read(&cluster.file()).unwrap().nodes;
    let silent = silent.map(|node| nodes[node].replica());
    let actors = |node: &NodeConfig| [node.replica(), node.coordinator_actor()];
    let answering = nodes.iter().flat_map(actors).filter(|actor| !silent.contains(actor));
    let ids = Vec::from_iter([silent[0]].into_iter().chain(answering).map(usize::from));
    redis::cmd("CHAINRING").arg("OBJECTION").arg(0).arg(ids).query(&mut cluster.connect(0)).unwrap()
}

/// Kills the nodes of each zone in turn, and reads and writes every key without them.
fn lose_each_zone(cluster: &mut Cluster) {
    for zone in 0..3 {
        eventually("no zone is needed", || {
            let said = cluster.words();
            said.contains("HEALTHY") && !said.contains("without zone")
        });
        let nodes = [zone, zone + 3];
        nodes.iter().for_each(|node| cluster.kill(*node));
        let mut connection = cluster.connect((zone + 1) % 3);
        for key in 0..KEYS {
            assert_eq!(answer(|| connection.get::<_, usize>(key)), zone, "key {key}");
            answer(|| connection.set::<_, _, ()>(key, zone + 1));
        }
        nodes.iter().for_each(|node| cluster.restart(*node));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn two_chains_serve_all_keys_without_any_zone() {
    lose_each_zone(&mut six_nodes(Protocol::Chain, &["--chains", "2", "--zones", "3"]));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_serves_all_keys_without_any_zone() {
    lose_each_zone(&mut six_nodes(Protocol::Ring, &["--zones", "3"]));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_that_serves_gets_zones() {
    let mut cluster = six_nodes(Protocol::Ring, &[]);
    cluster.until_newest_level();
    for node in 0..6 {
        cluster.operate(&format!("move {} --zone z{}", node + 1, node % 3)).unwrap();
    }
    eventually("status has the zones", || cluster.words().contains("z2 has nodes 3, 6"));
    eventually("no key has two replicas in one zone", || {
        (0..3).all(|zone| objection(&cluster, [zone, zone + 3]).is_none())
    });
    for node in 0..6 {
        let is_needed = |other| objection(&cluster, [node, other]).as_deref() == Some("needed");
        let has_keys = (0..6).filter(|other| *other != node).any(is_needed);
        assert!(has_keys, "node {} has no keys", node + 1);
    }
    lose_each_zone(&mut cluster);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn status_names_the_zone_that_a_chain_needs() {
    let cluster = Cluster::made(&["--nodes", "3", "--zones", "2"]);
    eventually("status names it", || {
        let said = cluster.words();
        assert!(!said.contains("without zone zone-2"), "{said}");
        said.contains("without zone zone-1, chain 1 has no majority")
    });
}

/// A node that has never answered may be of a release that cannot read zones.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_zone_is_refused_until_all_nodes_have_agreed_on_their_level() {
    let mut cluster = Cluster::create(Setup::default());
    (0..2).for_each(|node| cluster.restart(node));
    assert!(cluster.operate("move 1 --zone a").unwrap_err().contains("feature level 3"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn status_shows_the_zones_and_a_capital_letter_makes_no_new_one() {
    let cluster = Cluster::made(&["--nodes", "3", "--zones", "2"]);
    cluster.until_newest_level();
    assert!(cluster.words().contains("zones: zone-1 has nodes 1"), "{}", cluster.words());
    let refused = cluster.operate("move 2 --zone Zone-1").unwrap_err();
    assert!(refused.contains("differs from the zone zone-1 only in case"), "{refused}");
    for node in [1, 3] {
        let respelled = cluster.operate(&format!("move {node} --zone Zone-1")).unwrap();
        assert!(respelled.contains(&format!("node {node} is in zone Zone-1")), "{respelled}");
    }
}

#[test]
fn plan_spreads_each_chain_and_its_coordinators_over_the_machines() {
    for (hosts, each, chains) in [(3, 2, 1), (3, 3, 3), (3, 4, 3), (4, 3, 4), (5, 2, 3)] {
        let hosts = String::from_iter((1..=hosts).map(|it| format!(" --host 10.0.0.{it}")));
        let line = format!("plan chain --nodes-per-host {each} --chains {chains}{hosts}");
        let text = String::from_utf8(run(&Vec::from_iter(line.split(' '))).stdout).unwrap();
        let file = chainring::config::Cluster::parse(&text).unwrap();
        for chain in file.chains() {
            let deciding = file.nodes_of(chain).filter(|node| node.coordinator.is_some());
            assert_eq!(BTreeSet::from_iter(deciding.map(|it| it.udp.ip())).len(), 3, "{line}");
        }
        assert_eq!(text.matches("zone = \"10.0.0.1\"").count(), each, "{line}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn status_names_a_machine_that_has_two_of_three_nodes() {
    fn spread(file: &std::path::Path) {
        let text = std::fs::read_to_string(file).unwrap();
        std::fs::write(file, text.replacen("udp = \"127.0.0.1", "udp = \"127.0.0.2", 1)).unwrap();
    }
    let cluster = Cluster::set_up(Setup { before_start: Some(spread), ..Setup::default() });
    eventually("status names it", || {
        cluster.words().contains("without the machine 127.0.0.1, chain 1 has no majority")
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_new_zone_keeps_a_listening_address_that_only_the_nodes_own_file_has() {
    let mut cluster = Cluster::start(2);
    cluster.until_newest_level();
    let line = format!("resp = \"{}\"\n", cluster.resp[1]);
    let listen = format!("resp-listen = \"{}\"\n", cluster.resp[1]);
    cluster.restart_with(1, |text| text.replace(&line, &format!("{line}{listen}")));
    cluster.until_healthy();
    cluster.operate("move 2 --zone z").unwrap();
    assert!(std::fs::read_to_string(cluster.file()).unwrap().contains(&listen));
}
