//! One member of a chain holds another value than the others, with right checksums.

use crate::harness::{Cluster, Protocol, Stop, answer, eventually};
use chainring_model::chain::{Key, Row};
use chainring_model::kv;
use chainring_model::store::Store;
use chainring_runtime::disk::Disks;
use chainring_runtime::journal::{Journal, JournalOptions};
use chainring_runtime::store::{LmdbDisk, LmdbOptions, whose};
use redis::Commands;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A running chain in which `k` is 100, and whose last node has a wrong row at this key.
fn diverged(nodes: usize, key: kv::Key) -> Cluster {
    damaged(Cluster::start(nodes), key)
}

fn damaged(mut cluster: Cluster, key: kv::Key) -> Cluster {
    let nodes = cluster.resp.len();
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 100));
    cluster.stop();
    let node = cluster.dir.path().join(format!("node-{nodes}"));
    let mut dirs = ["replica", "coordinator", "gateway"].map(|actor| node.join(actor));
    if nodes == 2 {
        dirs.swap(1, 2); // the journal names a standby coordinator last
    }
    let disks = dirs.iter().filter(|dir| dir.exists()).map(|dir| {
        let (number, kind) = whose(dir).unwrap();
        LmdbDisk::<Key, Row>::open(dir, number, &kind, LmdbOptions::default()).unwrap()
    });
    let options = JournalOptions::default();
    let mut journal = Journal::open(&node.join("journal"), disks.collect(), options).unwrap();
    let mut store = journal.load(0).unwrap().unwrap();
    store.put(Key::Data(key), Row::Data { index: 1, value: "7".into() });
    journal.commit(&mut vec![(0, store)]).unwrap();
    drop(journal);
    cluster.restart_all();
    cluster
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_member_that_differs_from_two_others_does_a_full_resync() {
    let cluster = diverged(3, "k".into());
    eventually("status says that it does not serve", || {
        let words = cluster.words();
        let is_said = words.contains("node 3: its data differs from that of the other members");
        assert!(!is_said || !words.contains("HEALTHY"), "{words}");
        is_said || words.contains("a full resync has replaced it")
    });
    eventually("it is replaced", || {
        let words = cluster.words();
        words.contains("HEALTHY") && words.contains("node 3: its data differed")
    });
    for node in 0..3 {
        assert_eq!(answer(|| cluster.connect(node).get::<_, u32>("k")), 100);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn two_members_that_differ_are_reported_and_both_stay() {
    let cluster = diverged(2, kv::Key::of(kv::Table::Parts, [0xfe].into()));
    let mut words = String::new();
    eventually("status says that they differ", || {
        words = cluster.words();
        words.contains("the chain cannot tell which is right")
    });
    assert!(!words.contains("HEALTHY"), "{words}");
    assert_eq!(cluster.status(1)["epoch"], 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_copy_of_the_wrong_member_does_not_outvote_the_right_one() {
    let mut cluster = diverged(2, "k".into());
    let is_disputed = |cluster: &Cluster| cluster.words().contains("cannot tell which is right");
    eventually("status says that they differ", || is_disputed(&cluster));
    cluster.operate("join").unwrap();
    cluster.add();
    cluster.restart(2);
    cluster.until_role(1, 2, "tail");
    // Members compare a store this small every second, and two rounds decide.
    let joined = std::time::Instant::now();
    while joined.elapsed().as_secs() < 10 {
        let words = cluster.words();
        assert!(
            !words.contains("data differed") && !words.contains("the other members"),
            "{words}"
        );
        std::thread::sleep(std::time::Duration::from_millis(200));
    }
    eventually("the conflict is still reported", || is_disputed(&cluster));
    let mut head = cluster.connect(0);
    redis::cmd("CONFIG").arg(("SET", "read-policy", "eventual")).exec(&mut head).unwrap();
    assert_eq!(answer(|| head.get::<_, u32>("k")), 100);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_damaged_tail_is_found_while_clients_write_over_a_long_link() {
    let (cluster, _links) = Cluster::on_network(Protocol::Chain, "rtt=60ms");
    let (cluster, stop) = (damaged(cluster, "k".into()), AtomicBool::default());
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        for _ in 0..32 {
            scope.spawn(|| {
                let mut connection = cluster.connect(0);
                while !stop.load(Relaxed) {
                    _ = connection.incr::<_, _, ()>("other", 1);
                }
            });
        }
        eventually("it is found", || cluster.words().contains("node 3: its data differ"));
    });
}
