//! The same on a ring, which executes commands on one key at a time.

use super::client::Client;
use crate::harness::{Cluster, Protocol, eventually, run};
use chainring::node::stores::Rescue;
use std::collections::BTreeSet;
use std::thread;

/// The year 2100.
const LATE: &str = "4102444800000";

/// A ring whose nodes agree on the time.
fn ring(cluster: Cluster) -> Cluster {
    for node in 0..cluster.resp.len() {
        eventually("it has the time", || Client::of(&cluster, node).ask("TIME").starts_with('['));
    }
    cluster
}

#[test]
fn a_ring_executes_commands_scripts_and_transactions_on_one_key() {
    let mut cluster = ring(Cluster::traced(Protocol::Ring, 3));
    let [mut one, mut other] = [0, 2].map(|node| Client::of(&cluster, node));
    one.is(&format!("SET k 1 PXAT {LATE}; INCR k; APPEND k 0; SETBIT b 1 1"), "OK; 2; 2; 0");
    other.is("GET k; PEXPIRETIME k; GETDEL b; GET b", &format!("20; {LATE}; @; nil"));
    other.is("EVAL return~redis.call('INCRBY',KEYS[1],ARGV[1]) 1 k 5; EVAL return~7 0", "25; 7");
    one.is("MSET a 1 b 2; MGET a k b; DEL a b c; EXISTS k a", "OK; [1 25 2]; 2; 1");
    one.is("MULTI; INCR k; PERSIST k; EXEC; TTL k; WAIT 1 0", "OK; QUEUED; QUEUED; [26 1]; -1; 1");

    one.is("WATCH k; GET k", "OK; 26");
    other.is("SET k 26", "OK");
    one.is("MULTI; SET k lost; EXEC", "OK; QUEUED; nil");
    one.is("WATCH k; MULTI; SET k won; EXEC; GET k", "OK; OK; QUEUED; [OK]; won");
    one.is("WATCH absent; MULTI; SET absent 1; EXEC", "OK; OK; QUEUED; [OK]");

    for line in [
        "LPUSH jobs a",
        "PUBLISH news a",
        "PUBSUB CHANNELS",
        "RENAME k new",
        "MSETNX new 1 newer 2",
        "EVAL return~redis.call('SET','new',1) 1 k",
        "EVAL return~redis.call('SET','new',1) 0",
        "MULTI; SET new 1; SET k 2; EXEC",
        "MULTI; SET k 1; SELECT 1; SET k 2; EXEC",
    ] {
        let refused = one.ask(line);
        assert!(refused.contains("-E") && refused.contains("needs a chain"), "{line}: {refused}");
    }
    other.is("MGET k new newer", "[won nil nil]");

    cluster.stop();
    let files = [0, 1, 2].map(|node| cluster.trace_file(node).to_str().unwrap().to_string());
    assert!(run(&["replay", &files[0], &files[1], &files[2]]).status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_lists_exports_and_flushes_databases_long_keys_and_deadlines() {
    let mut cluster = ring(Cluster::of(Protocol::Ring, 1));
    let (mut client, long) = (Client::of(&cluster, 0), "k".repeat(3000));
    client.is(&format!("SET {long} 0; SELECT 3; SET {long} 3 PXAT {LATE}"), "OK; OK; OK");
    client.is("SET brief 1 PX 1", "OK");
    thread::sleep(std::time::Duration::from_millis(5));
    client.is("KEYS *; DBSIZE; SELECT 0; KEYS *", &format!("[{long}]; 1; OK; [{long}]"));
    eventually("INFO has counted", || client.ask("INFO keyspace").contains("db3:keys=1,expires=1"));

    let path = |name: &str| cluster.dir.path().join(name).to_str().unwrap().to_string();
    let (live, disk, node, file) =
        (path("live"), path("disk"), path("node-1"), path("cluster.toml"));
    assert!(run(&["export", &live, "--config", &file]).status.success());
    cluster.stop();
    assert!(Rescue::open(node.as_ref()).is_err(), "pairs would lose the deadline");
    assert!(run(&["export", &disk, "--store", &node]).status.success());
    cluster.restart_all();
    let mut client = Client::of(&cluster, 0);
    for export in [live, disk] {
        client.is("SELECT 3; FLUSHDB; DBSIZE; SELECT 0; DBSIZE", "OK; OK; 0; OK; 1");
        client.is("SELECT 3; SET other 1; FLUSHALL; DBSIZE; SELECT 0", "OK; OK; OK; 0; OK");
        assert!(run(&["import", &export, "--config", &file]).status.success());
        let read = format!("GET {long}; SELECT 3; GET {long}; PEXPIRETIME {long}");
        client.is(&read, &format!("0; OK; 3; {LATE}"));
    }
}

/// `DBSIZE` counts due keys, and deletes none.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_deletes_due_keys_that_nobody_reads_also_after_a_restart() {
    let mut cluster = ring(Cluster::of(Protocol::Ring, 3));
    let mut client = Client::of(&cluster, 0);
    let write = |client: &mut Client, millis: u32| {
        let sets: Vec<_> = (0..40).map(|n| format!("SET {n} v PX {millis}")).collect();
        client.is(&sets.join("; "), &["OK"; 40].join("; "));
    };
    client.is("SET later v PX 600000; SET kept v", "OK; OK");
    write(&mut client, 50);
    eventually("they are gone", || client.ask("DBSIZE") == "2");
    write(&mut client, 1500);
    cluster.stop();
    cluster.restart_all();
    eventually("they are gone", || Client::of(&cluster, 1).ask("DBSIZE") == "2");
}

/// Gateways outbid each other, and build upon each other's proposals.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_increment_of_a_hot_key_gets_a_number_of_its_own() {
    let cluster = Cluster::of(Protocol::Ring, 3);
    let count = |number: usize| {
        let mut client = Client::of(&cluster, number % 3);
        (0..30).map(|_| client.ask("INCR hot; INCR hot")).collect::<Vec<_>>()
    };
    let replies: Vec<_> = thread::scope(|scope| {
        let clients: Vec<_> = (0..18).map(|number| scope.spawn(move || count(number))).collect();
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    });
    let replies = replies.iter().flat_map(|replies| replies.split("; "));
    let numbers: Vec<usize> = replies.clone().filter_map(|reply| reply.parse().ok()).collect();
    let unknown = replies.filter(|reply| reply.starts_with("-UNKNOWN")).count();
    let total: usize = Client::of(&cluster, 0).ask("GET hot").parse().unwrap();
    assert_eq!(BTreeSet::from_iter(&numbers).len(), numbers.len());
    assert!(numbers.len() > 500 && (numbers.len()..=numbers.len() + unknown).contains(&total));
}
