//! The cluster's time, under clocks that are wrong and nodes that stop.

use crate::batches::client::Client;
use crate::harness::{Cluster, Setup, eventually};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

const YEAR_MS: i64 = 365 * 86_400_000;

/// Sets the wall clock of a node ahead, from its next look on. `file` is the cluster file.
pub fn shift(file: &Path, node: usize, millis: i64) {
    let path = file.with_file_name(format!("node-{}", node + 1)).join("clock-shift");
    chainring::config::write(&path, &millis.to_string()).unwrap();
}

fn info(cluster: &Cluster, node: usize, field: &str) -> String {
    let info: String = redis::cmd("INFO").query(&mut cluster.connect(node)).unwrap();
    let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.unwrap().to_string()
}

/// Whether a node has a time. Fails if that is not the time of this machine.
fn has_time(cluster: &Cluster, node: usize) -> bool {
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    let (before, time, after) = (now(), info(cluster, node, "cluster_time_ms"), now());
    let is_right = |time| (before - 2000..after + 2000).contains(&time);
    assert!(time.is_empty() || time.parse().is_ok_and(is_right), "{time} at {before}");
    !time.is_empty()
}

#[test]
fn one_clock_that_is_a_year_ahead_is_named_and_ignored() {
    let before_start = Some((|file| shift(file, 0, YEAR_MS)) as fn(&Path));
    let cluster = Cluster::set_up(Setup { before_start, ..Setup::default() });
    let named = "the clock of node 1 is 365 days ahead, so expiry ignores it";
    for node in 0..3 {
        eventually("the node has a time", || has_time(&cluster, node));
        eventually("INFO names the clock", || info(&cluster, node, "warnings").contains(named));
        let log = || std::fs::read_to_string(cluster.log_file(node)).unwrap();
        eventually("the log names the clock", || log().contains(named));
    }
    eventually("status names the clock", || {
        let words = cluster.words();
        words.contains("HEALTHY") && words.contains(named)
    });

    shift(&cluster.file(), 1, -YEAR_MS);
    eventually("no two clocks agree", || !has_time(&cluster, 2));
    assert!(info(&cluster, 2, "problems").contains("no key expires"));
    assert!(cluster.words().contains("DEGRADED"));
    let mut client = Client::of(&cluster, 2);
    client.is("MULTI; INCR n; EXPIRE n 9; SELECT 1", "OK; QUEUED; QUEUED; QUEUED");
    for line in ["EXEC", "EVAL redis.call('INCR','n')~redis.pcall('EXPIRE','n',9) 0"] {
        assert!(client.ask(line).starts_with("-TRYAGAIN"), "{line}");
    }
    let replies = client.ask("INCR n; EXPIRE n 9");
    assert!(replies.starts_with("1; -UNKNOWN in a pipeline"), "{replies}");
    Client::of(&cluster, 2).is("GET n", "1");

    (0..2).for_each(|node| shift(&cluster.file(), node, 0));
    eventually("all agree", || has_time(&cluster, 2) && info(&cluster, 2, "warnings").is_empty());
}

#[test]
fn the_time_is_there_through_a_failover_and_after_a_restart() {
    let mut cluster = Cluster::start(3);
    eventually("the node has a time", || has_time(&cluster, 1));
    cluster.kill(0);
    eventually("the head is replaced", || {
        assert!(has_time(&cluster, 1));
        info(&cluster, 1, "chain_role") == "head"
    });
    cluster.restart(1);
    eventually("the node has a time", || has_time(&cluster, 1));

    // One of three is no majority.
    cluster.kill(2);
    cluster.restart(1);
    assert!(!has_time(&cluster, 1));
}

#[test]
fn a_node_that_serves_alone_has_a_time_from_its_start() {
    assert!(has_time(&Cluster::start(1), 0));
    let mut two = Cluster::start(2);
    two.kill(1);
    two.restart(0);
    assert!(has_time(&two, 0));
}
