//! Reads and writes of many keys, which travel between a ring's nodes in groups.

use super::deletes::info;
use super::logged;
use crate::harness::{Cluster, Protocol, Setup, answer, eventually};
use chainring_model::ring::{Ballot, Key, Memory, Row};
use chainring_model::store::Store;
use chainring_runtime::disk::Disks;
use chainring_runtime::journal::{Journal, JournalOptions};
use chainring_runtime::store::{LmdbDisk, LmdbOptions, whose};
use redis::Commands;
use std::io::{Read, Write};
use std::net::TcpStream;

/// More keys than one group takes.
const KEYS: usize = 600;

fn keys() -> Vec<String> {
    (0..KEYS).map(|n| format!("key:{n}")).collect()
}

/// Every tenth key is absent, and every hundredth value is too long for a group.
fn values(round: usize) -> Vec<Option<String>> {
    let value =
        |n: usize| format!("{round}:{n}:{}", "v".repeat(if n % 100 == 1 { 9000 } else { 0 }));
    (0..KEYS).map(|n| (n % 10 != round).then(|| value(n))).collect()
}

fn write(cluster: &Cluster, node: usize, round: usize) {
    let mut pipeline = redis::pipe();
    for (key, value) in keys().iter().zip(values(round)) {
        match value {
            Some(value) => pipeline.set(key, value),
            None => pipeline.del(key),
        };
    }
    answer(|| pipeline.exec(&mut cluster.connect(node)));
}

/// Reads all keys at a node, until some were read in groups.
fn reads(cluster: &Cluster, node: usize, round: usize) {
    let before = info(cluster, node, "keys_read_in_groups");
    eventually("keys are read in groups", || {
        let found: Vec<Option<String>> = answer(|| cluster.connect(node).mget(keys()));
        assert_eq!(found, values(round));
        info(cluster, node, "keys_read_in_groups") > before
    });
}

/// With four nodes, each is a replica of only some keys. The one that returns has old values.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn groups_read_the_newest_values_while_a_replica_is_down_or_behind() {
    for nodes in [3, 4] {
        let mut cluster = Cluster::of(Protocol::Ring, nodes);
        cluster.until_newest_level();
        write(&cluster, 0, 0);
        reads(&cluster, 1, 0);
        cluster.kill(2);
        write(&cluster, 0, 2);
        reads(&cluster, 1, 2);
        cluster.restart(2);
        reads(&cluster, 2, 2);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_key_that_has_expired_is_not_read_in_a_group() {
    let cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_newest_level();
    write(&cluster, 0, 0);
    reads(&cluster, 0, 0);
    let mut connection = cluster.connect(0);
    answer(|| connection.pset_ex::<_, _, ()>("brief", "v", 1));
    std::thread::sleep(std::time::Duration::from_millis(2)); // the time itself is the condition
    let found: Vec<Option<String>> = answer(|| connection.mget(&["key:2", "brief", "key:3"]));
    assert_eq!(found, [values(0)[2].clone(), None, values(0)[3].clone()]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_log_of_operations_has_each_key_of_a_group() {
    let log = Some("info,chainring::operations=debug");
    let cluster = Cluster::set_up(Setup { protocol: Protocol::Ring, log, ..Setup::default() });
    cluster.until_newest_level();
    let mut rounds = 0;
    eventually("keys are written in groups", || {
        rounds += 1;
        write(&cluster, 0, 0);
        info(&cluster, 0, "keys_written_in_groups") > 0
    });
    let written = values(0).iter().flatten().count();
    // The gateway names the command, and each replica of a majority names the change.
    eventually("writes are logged", || logged(&cluster, "write success") >= rounds * written);
    eventually("replicas have logged", || logged(&cluster, "create success") >= 2 * written);
    reads(&cluster, 0, 0);
    eventually("reads are logged", || logged(&cluster, "read success") >= 3 * written);
}

/// Four times as many writes wait as the gateway has request slots.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn writes_that_wait_for_request_slots_still_travel_in_groups() {
    const CLIENTS: usize = 64;
    const DEPTH: usize = 64;
    let cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_newest_level();
    // While the disk stalls a node forms no groups, so one round may not do.
    eventually("nearly all writes of a round are in groups", || {
        let before = info(&cluster, 0, "keys_written_in_groups");
        let clients = Vec::from_iter((0..CLIENTS).map(|client| {
            let mut socket = TcpStream::connect(cluster.resp[0]).unwrap();
            let sets = (0..DEPTH).map(|n| format!("SET key:{client}:{n} v\r\n"));
            socket.write_all(format!("{}QUIT\r\n", String::from_iter(sets)).as_bytes()).unwrap();
            socket
        }));
        for mut socket in clients {
            socket.read_to_end(&mut Vec::new()).unwrap();
        }
        let grouped = info(&cluster, 0, "keys_written_in_groups") - before;
        grouped as usize >= CLIENTS * DEPTH * 9 / 10
    });
}

/// Increments every key once, and returns which increments were acknowledged, with their results.
fn increment_all(mut connection: impl redis::ConnectionLike) -> Vec<Option<u64>> {
    let mut pipeline = redis::pipe();
    keys().iter().for_each(|key| _ = pipeline.incr(key, 1));
    let replies = pipeline.ignore_errors().query::<Vec<redis::Value>>(&mut connection);
    let number = |it| if let redis::Value::Int(number) = it { Some(number as u64) } else { None };
    replies.expect("the client's node runs").into_iter().map(number).collect()
}

/// Two nodes compete for every key, while the third loses its promises in crashes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn groups_write_each_key_once_while_a_replica_crashes() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_newest_level();
    let mut results = vec![Vec::new(); KEYS];
    let mut rounds = 0;
    eventually("all keys were written in groups several times", || {
        rounds += 1;
        let writers = [0, 1].map(|node| cluster.connect(node));
        let writers = writers.map(|connection| std::thread::spawn(|| increment_all(connection)));
        cluster.kill(2);
        cluster.restart(2);
        for replies in writers.map(|writer| writer.join().unwrap()) {
            results.iter_mut().zip(replies).for_each(|(all, reply)| all.extend(reply));
        }
        info(&cluster, 0, "keys_written_in_groups") >= 4 * KEYS as u64
    });
    let counts: Vec<u64> = answer(|| cluster.connect(2).mget(keys()));
    for (mut results, count) in results.into_iter().zip(counts) {
        results.sort();
        assert!(!results.is_empty() && results.is_sorted_by(|one, next| one < next), "{results:?}");
        assert!(results.last() <= Some(&count) && count <= 2 * rounds, "{results:?}, {count}");
    }
}

/// Returns the fence with which a node that is not running would start.
fn fence(cluster: &Cluster, node: usize) -> Option<Ballot> {
    let node = cluster.dir.path().join(format!("node-{}", node + 1));
    let disks = ["replica", "coordinator", "member", "gateway"].map(|actor| {
        let (number, kind) = whose(&node.join(actor)).unwrap();
        LmdbDisk::<Key, Row>::open(&node.join(actor), number, &kind, LmdbOptions::default())
            .unwrap()
    });
    let journal = Journal::open(&node.join("journal"), disks.into(), JournalOptions::default());
    let mut journal = journal.unwrap();
    let store = journal.load(0).unwrap().unwrap();
    Memory::ceiling_in(|key| store.get(key))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn only_a_crash_leaves_a_fence() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_newest_level();
    for node in [0, 2] {
        eventually("keys are written in groups", || {
            write(&cluster, node, 0);
            info(&cluster, node, "keys_written_in_groups") > 0
        });
    }
    cluster.kill(2);
    cluster.stop();
    assert_eq!(fence(&cluster, 0), Some(Ballot::default()));
    assert!(fence(&cluster, 2) > Some(Ballot::default()));
}

#[cfg(feature = "lab")]
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn groups_and_a_lost_promise_replay_as_steps_of_the_specification() {
    let mut cluster = Cluster::traced(Protocol::Ring, 3);
    cluster.until_newest_level();
    write(&cluster, 0, 0);
    reads(&cluster, 1, 0);
    // A refused write leaves a promise in memory.
    assert!(!answer(|| cluster.connect(0).set_nx::<_, _, bool>("key:2", "v")));
    cluster.kill(2);
    cluster.restart(2);
    write(&cluster, 2, 2);
    cluster.stop();
    let traces = (0..3).map(|node| cluster.trace_file(node));
    let out = crate::harness::output(crate::harness::chainring().arg("replay").args(traces));
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}
