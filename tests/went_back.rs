//! A node starts with an older copy of its disk, or with new stores: the other nodes know better.

use crate::harness::{Cluster, Protocol, Stop, answer, eventually, run};
use redis::Commands;
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

/// The directory of a node.
fn directory(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("node-{}", node + 1))
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Writes until these other nodes have saved that the disk of this one has grown.
fn write_until_seen(cluster: &Cluster, node: usize, others: &[usize]) -> usize {
    let begun = SystemTime::now();
    let mut connection = cluster.connect(node);
    let mut written = 0;
    eventually("the others have seen its disk grow", || {
        written += usize::from(connection.set::<_, _, ()>(format!("new:{written}"), "new").is_ok());
        let _: Result<(), _> = connection.set("old", "overwritten");
        others.iter().all(|other| {
            let file = directory(cluster, *other).join("past");
            file.metadata().unwrap().modified().unwrap() > begun
        })
    });
    written
}

/// The other nodes of a cluster of three.
fn others(node: usize) -> Vec<usize> {
    (0..3).filter(|other| *other != node).collect()
}

/// A disk that goes back.
#[derive(Clone, Copy, Debug)]
struct Rollback {
    protocol: Protocol,
    node: usize,
    /// The directory of one actor alone; or all that the node has.
    part: Option<&'static str>,
    /// Another node that is down when this one starts again.
    down: Option<usize>,
    /// Whether the others go on, and are written to meanwhile.
    under_load: bool,
}

impl Rollback {
    /// Rolls back all of a node's stores, with no load and no other node down.
    fn of(protocol: Protocol, node: usize) -> Self {
        Rollback { protocol, node, part: None, down: None, under_load: false }
    }

    /// Returns one of the 96 combinations of the fields.
    fn nth(mut number: usize) -> Self {
        let mut draw = |of| {
            let drawn = number % of;
            number /= of;
            drawn
        };
        let under_load = draw(2) == 1;
        let is_another_down = draw(2) == 1;
        let part = [None, Some("replica"), Some("gateway"), Some("coordinator")][draw(4)];
        let node = draw(3);
        let protocol = [Protocol::Chain, Protocol::Ring][draw(2)];
        let down = is_another_down.then_some((node + 1) % 3);
        Rollback { protocol, node, part, down, under_load }
    }

    /// A cluster with an older copy in the place of a node's directory, or of a part of it; and how
    /// many keys were written since the copy was made. The node is stopped, and all others are, or
    /// none.
    fn make(self) -> (Cluster, usize) {
        let Rollback { protocol, node, part, under_load, .. } = self;
        let mut cluster = Cluster::of(protocol, 3);
        let mut connection = cluster.connect(0);
        eventually("it is written", || connection.set::<_, _, ()>("old", "old").is_ok());
        cluster.stop();
        let (own, older) = (directory(&cluster, node), cluster.dir.path().join("older"));
        copy(&own, &older);
        cluster.restart_all();
        let written = write_until_seen(&cluster, node, &others(node));
        if under_load {
            cluster.kill(node);
        } else {
            cluster.stop();
        }
        let [own, older] = [own, older].map(|path| path.join(part.unwrap_or_default()));
        std::fs::remove_dir_all(&own).unwrap();
        copy(&older, &own);
        (cluster, written)
    }

    /// The node is refused, or it has everything from its journal; the others have everything.
    /// Returns why it is refused.
    fn is_harmless(self) -> Option<String> {
        let (mut cluster, written) = self.make();
        let node = self.node;
        let mut up = others(node);
        up.retain(|other| Some(*other) != self.down);
        match (self.under_load, self.down) {
            (true, Some(down)) => cluster.kill(down),
            (true, None) => {}
            (false, _) => up.iter().for_each(|other| cluster.restart(*other)),
        }
        let done = AtomicBool::new(false);
        let started = std::thread::scope(|scope| {
            let _stop = Stop(&done);
            if self.under_load {
                let (mut connection, done) = (cluster.connect(up[0]), &done);
                scope.spawn(move || {
                    while !done.load(Ordering::Relaxed) {
                        let _: Result<(), _> = connection.set("load", "load");
                    }
                });
            }
            if self.part.is_none() { Err(cluster.refused(node)) } else { cluster.try_restart(node) }
        });
        if let Some(down) = self.down {
            cluster.restart(down); // alone, the last one may have no majority
        }
        let serving = others(node).into_iter().chain(started.is_ok().then_some(node));
        serving.for_each(|node| has_everything(&cluster, node, written));
        started.err()
    }
}

/// Whether what was acknowledged is there, and newest, at the door of this node.
fn has_everything(cluster: &Cluster, node: usize, written: usize) {
    let mut connection = cluster.connect(node);
    let mut get = |key: &str| {
        let mut value = None;
        eventually("it is read", || {
            value = connection.get::<_, Option<String>>(key).ok();
            value.is_some()
        });
        value.flatten()
    };
    assert_eq!(get("old").as_deref(), Some("overwritten"));
    for key in (0..written).map(|n| format!("new:{n}")) {
        assert_eq!(get(&key).as_deref(), Some("new"), "{key}");
    }
}

/// The whole disk of a node is an older one.
fn an_older_copy_is_refused(protocol: Protocol, node: usize) {
    let said = Rollback::of(protocol, node).is_harmless().expect("it is refused");
    assert!(said.contains("refuses to serve: its disk was rolled back"), "{said}");
}

/// Of all disks and parts of disks, at rest and under load, with another node down or not. Some of
/// these are enough for every day; `CHAINRING_ROLLBACKS=all` tries each, for minutes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_part_of_a_disk_goes_back_unseen() {
    let all = std::env::var_os("CHAINRING_ROLLBACKS").is_some();
    for rollback in (0..96).filter(|number| all || number % 19 == 18).map(Rollback::nth) {
        let said = rollback.is_harmless();
        println!("{rollback:?}: {}", said.as_deref().unwrap_or("it serves"));
        assert!(rollback.part.is_some() || said.is_some());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_older_copy_of_a_heads_disk_is_refused() {
    an_older_copy_is_refused(Protocol::Chain, 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_older_copy_of_a_middles_disk_is_refused() {
    an_older_copy_is_refused(Protocol::Chain, 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_older_copy_of_a_tails_disk_is_refused() {
    an_older_copy_is_refused(Protocol::Chain, 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_older_copy_of_a_disk_of_a_ring_is_refused() {
    an_older_copy_is_refused(Protocol::Ring, 2);
}

/// A disk is lost, and `init` makes new stores under the old number, of which the cluster file
/// names none.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn new_stores_under_an_old_number_are_refused() {
    let mut cluster = Cluster::start(3);
    cluster.stop();
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with("store = "));
    std::fs::write(cluster.file(), lines.collect::<Vec<_>>().join("\n")).unwrap();
    cluster.restart_all();
    cluster.kill(1);
    std::fs::remove_dir_all(directory(&cluster, 1)).unwrap();
    let file = cluster.file();
    assert!(run(&["init", "--config", file.to_str().unwrap(), "--id", "2"]).status.success());
    let said = cluster.refused(1);
    assert!(said.contains("node 2 refuses to serve: node "), "{said}");
    assert!(said.contains("knows it with other stores"), "{said}");
}

/// The nodes that know better are down when the older copy starts, and when it starts once more.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_ends_when_it_learns_later_that_its_disk_went_back() {
    let (mut cluster, _) = Rollback::of(Protocol::Chain, 0).make();
    cluster.restart(0);
    cluster.kill(0);
    cluster.restart(0);
    cluster.restart(1);
    eventually("node 1 has ended", || {
        let log = std::fs::read_to_string(cluster.log_file(0)).unwrap_or_default();
        log.contains("node 1 refuses to serve: its disk was rolled back")
    });
}

/// A node that joins is told how far the disks of the others are, without a start of theirs.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_joined_knows_the_disks_of_the_others() {
    let mut cluster = Cluster::start(3);
    let file = cluster.file();
    assert!(run(&["join", "--config", file.to_str().unwrap()]).status.success());
    cluster.add();
    cluster.restart(3);
    (0..3).for_each(|node| _ = write_until_seen(&cluster, node, &[3]));
}

/// A running cluster, stopped by `stop` right after a write that the node's disk then lacks.
fn without_the_last_write(protocol: Protocol, node: usize, stop: fn(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::of(protocol, 3);
    answer(|| cluster.connect(node).set::<_, _, ()>("k", "old"));
    let (own, older) = (directory(&cluster, node), cluster.dir.path().join("older"));
    cluster.process(node).signal(Signal::STOP);
    copy(&own, &older);
    cluster.process(node).signal(Signal::CONT);
    // Two, so that every disk knows the first to be committed.
    for key in ["k", "other"] {
        answer(|| cluster.connect(node).set::<_, _, ()>(key, "new"));
    }
    stop(&mut cluster);
    std::fs::remove_dir_all(&own).unwrap();
    std::fs::rename(older, own).unwrap();
    cluster
}

/// The witnesses forget what they have seen, as if all had crashed before they heard of the write.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_member_that_lacks_a_committed_entry_ends_though_no_witness_knows() {
    for node in [0, 2] {
        let mut cluster = without_the_last_write(Protocol::Chain, node, Cluster::stop);
        // On a slow machine the pause for the copy gets the node removed, and it may catch up.
        if others(node).iter().any(|other| has_logged(&cluster, *other, "is removed")) {
            continue;
        }
        for other in others(node) {
            std::fs::remove_file(directory(&cluster, other).join("past")).unwrap();
        }
        let (first, second) = (others(node)[0], others(node)[1]);
        // One node alone removes no member.
        cluster.restart(first);
        let said = cluster.refused(node);
        assert!(said.contains("refuses to serve: its disk was rolled back"), "{said}");
        cluster.restart(second);
        assert_eq!(answer(|| cluster.connect(first).get::<_, String>("k")), "new");
    }
}

fn has_logged(cluster: &Cluster, node: usize, words: &str) -> bool {
    std::fs::read_to_string(cluster.log_file(node)).unwrap().contains(words)
}

/// A ring has only its witnesses to find that out.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_stops_tells_the_others_how_far_its_disk_is() {
    let mut cluster = without_the_last_write(Protocol::Ring, 0, Cluster::stop);
    cluster.restart(1);
    cluster.restart(2);
    let said = cluster.refused(0);
    assert!(said.contains("refuses to serve: its disk was rolled back"), "{said}");
}

/// The older copy runs first, and a client keeps asking it while a node that knows better starts.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_older_copy_answers_nothing_with_the_help_of_a_node_that_knows_better() {
    let (mut cluster, _) = Rollback::of(Protocol::Ring, 0).make();
    cluster.restart(0);
    let mut connection = cluster.connect(0);
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.restart(1));
        eventually("node 1 has ended", || {
            let answer = connection.get::<_, Option<String>>("old");
            let error = answer.expect_err("it has no quorum");
            error.is_io_error() || error.is_connection_dropped()
        });
    });
    eventually("it has said why", || has_logged(&cluster, 0, "its disk was rolled back"));
}
