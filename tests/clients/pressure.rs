//! Input within the limits is slowed down, and gets no error.

use crate::harness::{Cluster, Protocol, Setup, eventually};
use redis::Commands;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

const MIB: usize = 1 << 20;

fn keys(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("large:{number}")).collect()
}

/// On a machine that runs other tests, one large value alone may take seconds.
fn with_a_long_deadline(file: &Path) {
    let text = std::fs::read_to_string(file).expect("a file of ours");
    std::fs::write(file, text.replace("deadline = 5000", "deadline = 30000"))
        .expect("a file of ours");
}

/// The most operations that node 0 has under way at once, while this is done.
fn most_under_way(cluster: &Cluster, work: impl FnOnce() + Send) -> u64 {
    let mut asked = cluster.connect(0);
    std::thread::scope(|scope| {
        let (working, mut most) = (scope.spawn(work), 0);
        while !working.is_finished() {
            let said: String = redis::cmd("CHAINRING").arg("STATUS").query(&mut asked).unwrap();
            let status: serde_json::Value = serde_json::from_str(&said).expect("JSON");
            let gateway = status.get("gateway").unwrap_or(&status["gateways"][0]);
            most = most.max(gateway["under_way"].as_u64().expect("a number"));
            std::thread::sleep(Duration::from_millis(10));
        }
        most
    })
}

fn large_values_get_no_error(protocol: Protocol) {
    let (options, before_start) = (&["--nodes", "3"], Some(with_a_long_deadline as fn(&Path)));
    let mut cluster =
        Cluster::set_up(Setup { protocol, options, before_start, ..Setup::default() });
    crate::limits::await_limits(&cluster);
    let (keys, value) = (keys(60), vec![b'x'; MIB]);
    let mut pipeline = redis::pipe();
    for key in &keys {
        pipeline.set(key, &value).ignore();
    }
    let mut connection = cluster.connect(0);
    let write = move || pipeline.exec(&mut connection).expect("60 writes in a pipeline");
    let most = most_under_way(&cluster, write);
    assert!((1..=8).contains(&most), "{most} MiB were under way, and the widest window has 8");
    let pairs: Vec<_> = keys.iter().map(|key| (key, &value)).collect();
    cluster.connect(1).mset::<_, _, ()>(&pairs).expect("one write of 60 values");
    // A node that has just started knows of no value from its clients.
    cluster.stop();
    cluster.restart_all();
    eventually("it serves", || cluster.connect(2).set::<_, _, ()>("small", 1).is_ok());
    std::thread::scope(|scope| {
        for key in &keys[..30] {
            let (mut connection, value) = (cluster.connect(2), &value);
            scope.spawn(move || assert!(connection.get::<_, Vec<u8>>(key).unwrap() == *value));
        }
    });
    assert_eq!(cluster.connect(0).del::<_, usize>(&keys).expect("one delete of 60 values"), 60);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn large_values_get_no_error_on_a_chain() {
    large_values_get_no_error(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn large_values_get_no_error_on_a_ring() {
    large_values_get_no_error(Protocol::Ring);
}

/// 150 clients ask for 8 MiB each, where all together may hold 64.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn slow_readers_stay_within_the_memory_budget() {
    let small = |file: &Path| {
        let text = std::fs::read_to_string(file).expect("a file of ours");
        let door = "[door]\nwaiting-mib = 16\nmemory-mib = 64\n\n[[node]]";
        std::fs::write(file, text.replacen("[[node]]", door, 1)).expect("a file of ours");
    };
    let options = &["--nodes", "1"];
    let cluster = Cluster::set_up(Setup { options, before_start: Some(small), ..Setup::default() });
    let mut other = cluster.connect(0);
    let mut figure = |name: &str| {
        let info: redis::InfoDict = redis::cmd("INFO").query(&mut other).expect("an answer");
        info.get::<usize>(name).expect("a figure")
    };
    let keys = keys(8);
    for key in &keys {
        cluster.connect(0).set::<_, _, ()>(key, vec![b'x'; MIB]).expect("a write");
    }
    let before = figure("used_memory_peak");
    let reads: String = keys.iter().map(|key| format!("GET {key}\r\n")).collect();
    let connect = |_| TcpStream::connect(cluster.resp[0]).expect("it listens");
    let mut readers: Vec<_> = (0..150).map(connect).collect();
    for reader in &mut readers {
        reader.write_all(reads.as_bytes()).expect("connected");
    }
    // They read nothing, so in the end some are closed.
    eventually("the budget is used up", || figure("evicted_clients") > 0);
    let grown = figure("used_memory_peak") - before;
    assert!(grown < 2 * 64 * MIB, "the node has grown by {} MiB", grown / MIB);
    let mut replies = vec![0; 8 * (MIB + "$1048576\r\n\r\n".len())];
    let served = readers.iter_mut().rev().position(|it| it.read_exact(&mut replies).is_ok());
    assert!(served.is_some() && replies.ends_with(b"xx\r\n"));
}
