//! What the nodes agree on: `cluster-mode`, zones and the restore that may write.

use crate::any_node::ask;
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, answer, chainring, eventually, run, start};
use redis::Commands;
use rustix::process::Signal;
use std::fs;

/// Starts three nodes, each with a file of its own.
fn with_own_files(protocol: Protocol, options: &[&str]) -> Cluster {
    let mut cluster = Cluster::create(Setup { protocol, options, ..Setup::default() });
    (0..cluster.resp.len()).for_each(|node| cluster.give_file(node, |text| text));
    (0..cluster.resp.len()).for_each(|node| cluster.restart(node));
    cluster.until_newest_level();
    cluster
}

fn edit(cluster: &Cluster, node: usize, change: impl FnOnce(String) -> String) {
    let path = cluster.file_of(node);
    chainring::config::write(&path, &change(fs::read_to_string(&path).unwrap())).unwrap();
}

fn is_in_cluster_mode(cluster: &Cluster, node: usize) -> bool {
    ask(cluster, node, "INFO server").contains("redis_mode:cluster")
}

/// Returns the version in which the last restore began, once the node has the metadata.
fn last_restore(cluster: &Cluster, node: usize) -> u64 {
    let ask = || redis::cmd("CHAINRING").arg("LASTRESTORE").query(&mut cluster.connect(node));
    answer::<(u64, bool, u64)>(ask).0
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn cluster_mode_follows_most_files_without_a_restart_and_outlasts_one() {
    let mut cluster = with_own_files(Protocol::Chain, &["--nodes", "3"]);
    let turn_on = |text| format!("cluster-mode = true\n{text}");
    edit(&cluster, 0, turn_on);
    let waits = "says `cluster-mode = true`, which takes effect when most coordinators";
    eventually("status names the file", || cluster.words().contains(waits));
    assert!((0..3).all(|node| !is_in_cluster_mode(&cluster, node)));

    edit(&cluster, 1, turn_on);
    eventually("all switch", || (0..3).all(|node| is_in_cluster_mode(&cluster, node)));
    let differs = "node 3: its cluster file says `cluster-mode = false`";
    eventually("status names the old file", || cluster.words().contains(differs));
    (0..3).for_each(|node| cluster.kill(node));
    cluster.restart(2);
    assert!(is_in_cluster_mode(&cluster, 2), "an unchanged file changes nothing");
    cluster.kill(2);
    edit(&cluster, 0, |text| text.replace("cluster-mode = true\n", ""));
    cluster.restart(0);
    assert!(!is_in_cluster_mode(&cluster, 0), "an edit and a restart need no majority");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_settles_on_one_zone_for_a_node_whose_files_differ() {
    let mut cluster = with_own_files(Protocol::Ring, &["--nodes", "4", "--zones", "3"]);
    let rezone = |zone: &'static str| {
        move |text: String| {
            let (others, last) = text.rsplit_once("zone-1").unwrap();
            format!("{others}{zone}{last}")
        }
    };
    edit(&cluster, 0, rezone("zone-3"));
    edit(&cluster, 3, rezone("zone-2"));
    cluster.restart(0);
    let said = "node 1: its cluster file gives node 4 the zone zone-3, but the cluster uses zone-2";
    eventually("status names the file", || cluster.words().contains(said));
    let restarts = |node| {
        let log = fs::read_to_string(cluster.log_file(node)).unwrap();
        log.matches("uses the new zones").count()
    };
    eventually("the coordinators follow", || restarts(1) > 0 && restarts(2) > 0);
    eventually("the ring is spread", || {
        let said = cluster.words();
        said.contains("HEALTHY") && !said.contains("without zone")
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_coordinator_that_has_taken_new_zones_replays() {
    let mut cluster = Cluster::traced(Protocol::Ring, 3);
    cluster.until_newest_level();
    for id in 1..=3 {
        cluster.operate(&format!("move {id} --zone z{id}")).unwrap();
    }
    eventually("all coordinators follow", || {
        let log = |node| fs::read_to_string(cluster.log_file(node)).unwrap();
        (0..3).all(|node| log(node).contains("uses the new zones"))
    });
    eventually("the ring is spread", || !cluster.words().contains("epoch 1"));
    cluster.stop();
    let traces = [0, 1, 2].map(|node| cluster.trace_file(node).display().to_string());
    let replayed = run(&["replay", &traces[0], &traces[1], &traces[2]]);
    assert!(replayed.status.success(), "{}", String::from_utf8_lossy(&replayed.stderr));
}

#[test]
fn a_new_restore_closes_the_connections_of_the_last_at_every_node() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let cluster = Cluster::of(protocol, 3);
        let first = last_restore(&cluster, 0);
        let begun = ask(&cluster, 0, &format!("CHAINRING BEGINRESTORE 7 {first}"));
        eventually("it spreads", || last_restore(&cluster, 1).to_string() == begun);
        let mut writer = cluster.connect(1);
        redis::cmd("CHAINRING").arg("USERESTORE").arg(7).exec(&mut writer).unwrap();
        assert!(cluster.words().contains("node 2: a restore is writing"), "{}", cluster.words());

        let refusal = "-BUSY another restore has begun since this one started";
        Client::of(&cluster, 1).is(&format!("CHAINRING BEGINRESTORE 8 {first}"), refusal);
        redis::cmd("PING").exec(&mut writer).unwrap();
        let later = ask(&cluster, 0, &format!("CHAINRING BEGINRESTORE 9 {begun}"));
        eventually("it spreads", || last_restore(&cluster, 1).to_string() == later);
        assert!(writer.set::<_, _, ()>("k", 1).is_err());
        Client::of(&cluster, 1).is("CHAINRING USERESTORE 7", refusal);
        assert_eq!(ask(&cluster, 0, "EXISTS k"), "0");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_that_resumes_after_another_one_undoes_no_write() {
    const KEYS: u32 = 20_000;
    let set_all = |cluster: &Cluster, value: &str| {
        let pairs = Vec::from_iter((0..KEYS).map(|key| (key, value)));
        pairs.chunks(1000).for_each(|page| answer(|| cluster.connect(0).mset(page)));
    };
    let old = Cluster::start(1);
    set_all(&old, "saved");
    let backup = old.dir.path().join("backup").display().to_string();
    old.operate(&format!("backup {backup}")).unwrap();

    let new = Cluster::start(1);
    let words = ["restore", &backup, "--into", &new.file().display().to_string()];
    let mut first = start(chainring().args(words), &new.dir.path().join("first"));
    let mut connection = new.connect(0);
    while answer::<u32>(|| redis::cmd("DBSIZE").query(&mut connection)) < 100 {
        assert!(first.0.try_wait().unwrap().is_none(), "it has ended before its pause");
    }
    first.signal(Signal::STOP);
    let marks: Vec<String> = answer(|| connection.keys("chainring:restoring:*:running"));
    // That spares the 20 s after which the mark expires.
    marks.iter().for_each(|mark| answer(|| connection.del(mark)));
    assert!(run(&words).status.success());
    set_all(&new, "newer");
    first.signal(Signal::CONT);
    assert!(!first.0.wait().unwrap().success());
    let said = fs::read_to_string(new.dir.path().join("first")).unwrap();
    assert!(said.contains("another restore has replaced this one"), "{said}");
    assert_eq!(ask(&new, 0, "DBSIZE"), KEYS.to_string(), "it has left no mark");
    let values: Vec<String> = answer(|| connection.mget(Vec::from_iter(0..KEYS)));
    assert_eq!(values.iter().filter(|value| *value != "newer").count(), 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_unfinished_restore_is_not_replaced_while_a_node_is_paused() {
    let old = Cluster::start(1);
    assert_eq!(ask(&old, 0, "SET k saved"), "OK");
    let backup = old.dir.path().join("backup").display().to_string();
    old.operate(&format!("backup {backup}")).unwrap();

    let mut new = Cluster::start(3);
    let begin = format!("CHAINRING BEGINRESTORE 7 {}", last_restore(&new, 0));
    assert!(ask(&new, 0, &begin).parse::<u64>().is_ok());
    new.process(2).signal(Signal::STOP);
    let words = ["restore", &backup, "--into", &new.file().display().to_string()];
    let refusal = String::from_utf8(run(&words).stderr).unwrap();
    assert!(refusal.contains("node 3 does not answer, and may still have writes"), "{refusal}");
    new.kill(2);
    assert!(run(&words).status.success());
    assert_eq!(ask(&new, 0, "GET k; DBSIZE"), "saved; 1");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_that_loses_its_node_goes_on_only_if_that_cannot_write_later() {
    const KEYS: u32 = 20_000;
    let old = Cluster::start(1);
    let mut pushes = redis::pipe();
    (0..KEYS).for_each(|key| _ = pushes.rpush(key, "saved").ignore());
    pushes.exec(&mut old.connect(0)).unwrap();
    let backup = old.dir.path().join("backup").display().to_string();
    old.operate(&format!("backup {backup}")).unwrap();

    for is_paused in [false, true] {
        let mut new = Cluster::start(3);
        new.until_newest_level();
        let words = ["restore", &backup, "--into", &new.file().display().to_string()];
        let mut restore = start(chainring().args(words), &new.dir.path().join("said"));
        let mut connection = new.connect(2);
        while answer::<u32>(|| redis::cmd("DBSIZE").query(&mut connection)) < 100 {
            assert!(restore.0.try_wait().unwrap().is_none(), "it has ended before the fault");
        }
        if is_paused {
            new.process(0).signal(Signal::STOP)
        } else {
            new.kill(0)
        }
        let has_succeeded = restore.0.wait().unwrap().success();
        let said = fs::read_to_string(new.dir.path().join("said")).unwrap();
        assert_eq!(has_succeeded, !is_paused, "{said}");
        if is_paused {
            assert!(said.contains("node 1 does not answer, and may still have writes"), "{said}");
            new.process(0).signal(Signal::CONT);
            let again = run(&words);
            assert!(again.status.success(), "{}", String::from_utf8_lossy(&again.stderr));
        }
        let mut lengths = redis::pipe();
        (0..KEYS).for_each(|key| _ = lengths.llen(key));
        let lengths: Vec<u32> = answer(|| lengths.query(&mut connection));
        assert_eq!(lengths.iter().filter(|length| **length != 1).count(), 0);
        assert_eq!(ask(&new, 2, "DBSIZE"), KEYS.to_string(), "it has left no mark");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_survivor_of_a_recovery_founds_the_metadata_again() {
    let mut cluster = Cluster::start(3);
    let first = last_restore(&cluster, 2);
    (0..2).for_each(|node| cluster.kill(node));
    eventually("it is recovered", || cluster.operate("recover --yes").is_ok());
    for id in 1..=2 {
        eventually("it is forgotten", || cluster.operate(&format!("forget {id}")).is_ok());
    }
    eventually("it is founded", || last_restore(&cluster, 2) > first);
    let begin = format!("CHAINRING BEGINRESTORE 7 {}", last_restore(&cluster, 2));
    assert!(ask(&cluster, 2, &begin).parse::<u64>().is_ok());
}
