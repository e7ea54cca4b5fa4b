//! Nodes that are far apart, on links that lose nothing.

use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, role_of, run};
use crate::lossy::relayed;
use chainring::local::links::Links;
use chainring_runtime::transport::Faults;
use redis::Commands;
use std::path::Path;
use std::thread::scope;
use std::time::Duration;

/// Starts three traced nodes with this round trip between them.
fn distant(protocol: Protocol, round_trip_ms: u64) -> (Cluster, Links) {
    let delay = Duration::from_millis(round_trip_ms / 2);
    let delay_for = delay..delay + Duration::from_micros(1);
    let faults = Faults { delay: 1.0, delay_for, ..Faults::default() };
    // A member that returns then copies all rows.
    let retain_nothing: fn(&Path) = |file| {
        let text = std::fs::read_to_string(file).unwrap();
        std::fs::write(file, format!("retain-bytes = 0\n{text}")).unwrap();
    };
    let before_start = matches!(protocol, Protocol::Chain).then_some(retain_nothing);
    let setup = Setup { protocol, trace: true, before_start, ..Setup::default() };
    let (cluster, links) = relayed(Cluster::set_up(setup), &faults);
    cluster.until_newest_level();
    // These writes outlast the first measurements.
    for key in 0..1500 / round_trip_ms {
        answer(|| cluster.connect(0).set::<_, _, ()>(key, 1));
    }
    (cluster, links)
}

fn assert_replays(mut cluster: Cluster) {
    cluster.stop();
    let files = [0, 1, 2].map(|node| cluster.trace_file(node));
    let files = files.each_ref().map(|file| file.to_str().unwrap());
    let out = run(&[&["replay"], &files[..]].concat());
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_distant_chain_sends_entries_and_a_learners_rows_about_once() {
    const VALUE: usize = 16 << 10;
    const CLIENTS: usize = 32;
    const WRITES: usize = 4;
    let (mut cluster, _links) = distant(Protocol::Chain, 80);
    let sent = |cluster: &Cluster| {
        Client::of(cluster, 0).info("bytes_sent") + Client::of(cluster, 1).info("bytes_sent")
    };
    let write = |cluster: &Cluster| {
        scope(|threads| {
            for client in 0..CLIENTS {
                let mut connection = cluster.connect(0);
                threads.spawn(move || {
                    for key in client * WRITES..(client + 1) * WRITES {
                        answer(|| connection.set::<_, _, ()>(key, &[7_u8; VALUE][..]));
                    }
                });
            }
        });
    };
    let copies = |bytes| bytes as f64 / (VALUE * CLIENTS * WRITES) as f64;
    let before = sent(&cluster);
    write(&cluster);
    let each_link = copies(sent(&cluster) - before) / 2.0;
    assert!((1.0..1.5).contains(&each_link), "entries crossed each link {each_link} times");

    cluster.kill(2);
    cluster.until_role(1, 2, "removed");
    let before = sent(&cluster);
    cluster.restart(2);
    eventually("it is the tail again", || {
        _ = cluster.connect(0).incr::<_, _, ()>("visits", 1);
        role_of(&cluster.status(1), 2) == "tail"
    });
    let rows = copies(sent(&cluster) - before);
    assert!((1.0..1.5).contains(&rows), "its rows were sent {rows} times");
    assert_replays(cluster);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn distant_writers_of_one_key_take_turns() {
    let (cluster, _links) = distant(Protocol::Ring, 30);
    let mut counts = scope(|threads| {
        let writers = [0, 1, 2].map(|node| {
            let mut connection = cluster.connect(node);
            threads.spawn(move || [(); 20].map(|()| connection.incr("visits", 1).unwrap()))
        });
        let counts: [[u32; 20]; 3] = writers.map(|writer| writer.join().unwrap());
        assert!(counts.iter().all(|own| own[4] <= 40), "a writer starves: {counts:?}");
        counts.concat()
    });
    counts.sort_unstable();
    assert_eq!(counts, Vec::from_iter(1..=60));
    assert_replays(cluster);
}
