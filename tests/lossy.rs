//! Large values over links that lose, double and reorder; and links that stay cut.

use crate::harness::{Cluster, Protocol, Setup, answer, eventually, role_of};
use crate::limits::await_limits;
use chainring::config::Cluster as File;
use chainring::local::links::Links;
use chainring_runtime::transport::Faults;
use redis::Commands;
use std::time::{Duration, Instant};

/// Three nodes whose links misbehave so.
fn linked(protocol: Protocol, faults: &Faults) -> (Cluster, Links) {
    relayed(Cluster::of(protocol, 3), faults)
}

pub fn relayed(mut cluster: Cluster, faults: &Faults) -> (Cluster, Links) {
    let file = File::read(&cluster.file()).expect("a file of ours");
    let links = Links::new(1).expect("a thread");
    links.lay(&file).expect("free ports");
    links.misbehave(faults);
    (0..3).for_each(|node| cluster.kill(node));
    for node in 0..3 {
        let own = links.file_of(node as u32 + 1, &file).expect("links to all");
        cluster.give_file(node, |_| own);
    }
    cluster.restart_all();
    (cluster, links)
}

/// A ballot takes 0.6 s here, and a proposer waits 0.2 s at first.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_view_is_decided_over_slow_links() {
    let (mut cluster, links) = linked(Protocol::Chain, &Faults::default());
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 1));
    let delay_for = Duration::from_millis(150)..Duration::from_millis(151);
    links.misbehave(&Faults { delay: 1.0, delay_for, ..Faults::default() });
    cluster.kill(2);
    cluster.until_role(1, 1, "tail");
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 2));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_sole_coordinator_removes_a_member_that_only_its_predecessor_cannot_reach() {
    let cluster = Cluster::made(&["--nodes", "3", "--coordinators", "1"]);
    let (cluster, links) = relayed(cluster, &Faults::default());
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 1));
    links.cut(2, 3);
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 2));
}

/// No write is under way, so no neighbour can report it.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_member_that_receives_nothing_is_removed_and_comes_back() {
    let (cluster, links) = linked(Protocol::Chain, &Faults::default());
    cluster.until_role(1, 2, "tail");
    (1..3).for_each(|other| links.cut(other, 3));
    cluster.until_role(1, 1, "tail");
    (1..3).for_each(|other| links.mend(other, 3));
    cluster.until_role(1, 1, "middle");
}

/// With Linux's usual socket buffers, each hop of this value takes longer than a client's deadline,
/// and than the transport's timeout.
fn a_slow_transfer_completes(protocol: Protocol) {
    let usual_buffers = |file: &std::path::Path| {
        let text = std::fs::read_to_string(file).unwrap();
        let is_kept = |line: &&str| !line.starts_with("mtu") && !line.starts_with("socket-buffer");
        let rest = Vec::from_iter(text.lines().filter(is_kept)).join("\n");
        std::fs::write(file, format!("socket-buffer = 212992\n{rest}\n")).unwrap();
    };
    let setup = Setup { protocol, before_start: Some(usual_buffers), ..Setup::default() };
    let (cluster, links) = relayed(Cluster::set_up(setup), &Faults::default());
    await_limits(&cluster);
    answer(|| cluster.connect(0).set::<_, _, ()>("small", 1));
    let delay_for = Duration::from_millis(40)..Duration::from_micros(40_001);
    links.misbehave(&Faults { delay: 1.0, delay_for, ..Faults::default() });
    let value: Vec<u8> = (0..4 << 20).map(|place: u32| (place % 251) as u8).collect();
    let mut connection = cluster.connect(0);
    assert_eq!(connection.set("large", &value), Ok(()));
    assert_eq!(connection.set("small", &value[..5000]), Ok(()));
    links.misbehave(&Faults::default());
    assert!(answer(|| cluster.connect(2).get::<_, Vec<u8>>("large")) == value);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_large_value_passes_a_distant_chain() {
    a_slow_transfer_completes(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_large_value_passes_a_distant_ring() {
    a_slow_transfer_completes(Protocol::Ring);
}

fn a_mebibyte_survives(protocol: Protocol) {
    let faults = Faults {
        drop: 0.02,
        duplicate: 0.02,
        delay: 0.1,
        delay_for: Duration::ZERO..Duration::from_millis(5),
        ..Faults::default()
    };
    let (cluster, _links) = linked(protocol, &faults);
    let mut connections = [0, 1, 2].map(|node| cluster.connect(node));
    let value: Vec<u8> = (0..1 << 20).map(|place: u32| (place % 251) as u8).collect();
    for round in 0..3 {
        let key = format!("big:{round}");
        // Where this machine has much else to do, a deadline may pass.
        eventually("it is written", || connections[round].set::<_, _, ()>(&key, &value).is_ok());
        for connection in &mut connections {
            let mut read = Vec::new();
            eventually("it is read", || {
                connection.get::<_, Vec<u8>>(&key).map(|found| read = found).is_ok()
            });
            assert!(read == value, "{} bytes came back", read.len());
        }
    }
    // An increment that is unknown may count, at once or later: none is repeated.
    let (mut acknowledged, mut unknown) = (0_usize, 0);
    eventually("fifty are counted", || {
        match connections[acknowledged % 3].incr::<_, _, usize>("counter", 1) {
            Ok(counted) => {
                acknowledged += 1;
                let most = acknowledged + unknown;
                assert!((acknowledged..=most).contains(&counted), "{counted}, at most {most}");
            }
            Err(error) if error.code() == Some("TRYAGAIN") => {}
            Err(error) => {
                assert_eq!(error.code(), Some("UNKNOWN"), "{error}");
                unknown += 1;
            }
        }
        acknowledged == 50
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_mebibyte_survives_a_chain_whose_links_lose_two_percent_and_reorder() {
    a_mebibyte_survives(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_mebibyte_survives_a_ring_whose_links_lose_two_percent_and_reorder() {
    a_mebibyte_survives(Protocol::Ring);
}

/// The links of a running cluster, whose `mtu` is 16,384, get an IP MTU of 1280.
fn writes_pass_a_narrow_path(protocol: Protocol) {
    let setup = Setup { protocol, log: Some("warn"), ..Setup::default() };
    let (cluster, links) = relayed(Cluster::set_up(setup), &Faults::default());
    let mut connections = [0, 1, 2].map(|node| cluster.connect(node));
    let mut write = |node: usize, length: usize| {
        let value = vec![node as u8; length];
        // Where this machine has much else to do, a deadline may pass.
        eventually("it is written", || connections[node].set::<_, _, ()>("key", &value).is_ok());
        let read: Vec<u8> = answer(|| connections[(node + 1) % 3].get("key"));
        assert!(read == value, "{} bytes came back", read.len());
    };
    // Otherwise the earlier transport may carry the first write, and then probes the path too.
    await_limits(&cluster);
    write(0, 100_000);
    links.narrow(1232);
    for (node, length) in [(0, 2000), (1, 1 << 20), (2, 1300), (0, 1)] {
        write(node, length);
    }
    let mut pipeline = redis::pipe();
    for n in 0..200 {
        pipeline.set(n, [0; 50].as_slice());
    }
    eventually("packed writes pass", || pipeline.exec(&mut connections[1]).is_ok());
    eventually("the log says so", || {
        let log = std::fs::read_to_string(cluster.log_file(0)).expect("a file of ours");
        // QUIC's search ends within 20 bytes of the limit.
        let is_near = |line: &str| (1213..=1232).any(|it| line.contains(&format!("passes={it} ")));
        log.lines().any(|line| line.contains("smaller than `mtu`") && is_near(line))
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn writes_of_any_size_pass_a_chain_whose_links_drop_long_datagrams() {
    writes_pass_a_narrow_path(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn writes_of_any_size_pass_a_ring_whose_links_drop_long_datagrams() {
    writes_pass_a_narrow_path(Protocol::Ring);
}

/// The members of the chain, as nodes from 0, and the epoch.
fn members(cluster: &Cluster) -> (Vec<usize>, Option<u64>) {
    let status = cluster.status(1);
    let is_member = |node: &usize| ["head", "middle", "tail"].contains(&role_of(&status, *node));
    ((0..3).filter(is_member).collect(), status["epoch"].as_u64())
}

/// Whichever link it is, one of its two nodes is left out, and stays out until the link is whole.
/// Clients are served at both members meanwhile, and operators are told.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_comes_to_rest_where_a_link_stays_cut() {
    /// A node that had to wait once, and no longer, would be back by then.
    const REST: Duration = Duration::from_secs(4);
    let (cluster, links) = linked(Protocol::Chain, &Faults::default());
    let mut connections = [0, 1, 2].map(|node| cluster.connect(node));
    for ends in [[0, 1], [0, 2], [1, 2]] {
        eventually("all are members", || members(&cluster).0.len() == 3);
        let [one, other] = ends.map(|node| node as u32 + 1);
        links.cut(one, other);
        links.cut(other, one);
        // Where this machine has much else to do, a member may be suspected that is only slow.
        eventually("two members are left, and serve", || {
            let (left, epoch) = members(&cluster);
            let is_whole = !ends.iter().all(|node| left.contains(node));
            let start = Instant::now();
            let mut serves = left.len() == 2 && is_whole;
            while serves && start.elapsed() < REST {
                std::thread::sleep(Duration::from_millis(100));
                serves = left.iter().all(|node| {
                    let connection = &mut connections[*node];
                    connection.set::<_, _, ()>("key", *node).is_ok()
                        && connection.get::<_, usize>("key").is_ok_and(|found| found == *node)
                });
            }
            serves && members(&cluster).1 == epoch
        });
        eventually("status says why", || cluster.words().contains("not heard by node"));
        let log = |node| std::fs::read_to_string(cluster.log_file(node)).unwrap_or_default();
        eventually("a log says why", || {
            (0..3).any(|node| log(node).contains("cannot rejoin, because node"))
        });
        links.mend(one, other);
        links.mend(other, one);
    }
    eventually("all are members", || members(&cluster).0.len() == 3);
}
