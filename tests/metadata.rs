//! What the nodes agree on: `cluster-mode`, zones and the restore that may write.

use crate::any_node::ask;
use crate::batches::client::Client;
use crate::harness::keys::{PASSWORD, user};
use crate::harness::{
    Cluster, Process, Protocol, Setup, answer, chainring, eventually, output, run, start,
};
use chainring_client::Connection;
use redis::Commands;
use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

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
pub fn last_restore(cluster: &Cluster, node: usize) -> u64 {
    let ask = || redis::cmd("CHAINRING").arg("LASTRESTORE").query(&mut cluster.connect(node));
    answer::<(u64, bool, u64)>(ask).0
}

/// Begins a restore in place of the last one, and returns the version in which it began.
fn begin_restore(cluster: &Cluster, node: usize, id: u64) -> u64 {
    let mut begin = redis::cmd("CHAINRING");
    begin.arg("BEGINRESTORE").arg(id).arg(last_restore(cluster, node));
    answer(|| begin.query(&mut cluster.connect(node)))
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
        let begun = begin_restore(&cluster, 0, 7);
        eventually("it spreads", || last_restore(&cluster, 1) == begun);
        let mut writer = cluster.connect(1);
        redis::cmd("CHAINRING").arg("USERESTORE").arg(7).exec(&mut writer).unwrap();
        eventually("status warns", || cluster.words().contains("node 2: a restore is writing"));

        let refusal = "-BUSY another restore has begun since this one started";
        Client::of(&cluster, 1).is(&format!("CHAINRING BEGINRESTORE 8 {first}"), refusal);
        redis::cmd("PING").exec(&mut writer).unwrap();
        let later = begin_restore(&cluster, 0, 9);
        eventually("it spreads", || last_restore(&cluster, 1) == later);
        assert!(writer.set::<_, _, ()>("k", 1).is_err());
        Client::of(&cluster, 1).is("CHAINRING USERESTORE 7", refusal);
        assert!(!answer::<bool>(|| cluster.connect(0).exists("k")));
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
    await_some_keys(&mut first, &mut connection);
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

const LISTS: u32 = 20_000;

/// Returns a cluster of short lists, whose folder has the file `backup`.
fn backup_of_lists() -> Cluster {
    let old = Cluster::start(1);
    let mut pushes = redis::pipe();
    (0..LISTS).for_each(|key| _ = pushes.rpush(format!("k{key}"), "saved").ignore());
    pushes.exec(&mut old.connect(0)).unwrap();
    old.operate(&format!("backup {}", old.dir.path().join("backup").display())).unwrap();
    old
}

fn restore(old: &Cluster, file: &Path) -> Command {
    let mut restore = chainring();
    restore.arg("restore").arg(old.dir.path().join("backup")).arg("--into").arg(file);
    restore
}

/// Writes a copy of the cluster file in which a node is behind a forwarder.
fn with_forwarder(cluster: &Cluster, node: usize) -> PathBuf {
    let line = format!("resp = \"{}\"", cluster.resp[node]);
    let text = fs::read_to_string(cluster.file()).unwrap();
    let path = cluster.dir.path().join("forwarded.toml");
    let text = text.replace(&line, &format!("{line}\nresp-listen = \"127.0.0.1:7\""));
    chainring::config::write(&path, &text).unwrap();
    path
}

fn await_some_keys(writer: &mut Process, watcher: &mut Connection) {
    while answer::<u32>(|| redis::cmd("DBSIZE").query(watcher)) < 100 {
        assert!(writer.0.try_wait().unwrap().is_none(), "it has ended before the fault");
    }
}

/// Runs a restore, with a fault once it has written some keys. Returns what it has said.
fn with_fault(
    restore: &mut Command,
    watcher: &mut Connection,
    fault: impl FnOnce(),
) -> Result<String, String> {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut restore = start(restore, log.path());
    await_some_keys(&mut restore, watcher);
    fault();
    let has_succeeded = restore.0.wait().unwrap().success();
    let said = fs::read_to_string(log.path()).unwrap();
    if has_succeeded { Ok(said) } else { Err(said) }
}

fn assert_restored(connection: &mut Connection) {
    let mut lengths = redis::pipe();
    (0..LISTS).for_each(|key| _ = lengths.llen(format!("k{key}")));
    let lengths: Vec<u32> = answer(|| lengths.query(connection));
    assert_eq!(lengths.iter().filter(|length| **length != 1).count(), 0);
    assert_eq!(answer::<u32>(|| redis::cmd("DBSIZE").query(connection)), LISTS, "a mark is left");
}

fn refusal_of(mut restore: Command) -> String {
    let ended = output(&mut restore);
    assert!(!ended.status.success());
    String::from_utf8(ended.stderr).unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_unfinished_restore_is_not_replaced_while_a_node_may_be_paused() {
    let old = backup_of_lists();
    let mut new = Cluster::start(3);
    begin_restore(&new, 0, 7);
    new.process(2).signal(Signal::STOP);
    let paused = refusal_of(restore(&old, &new.file()));
    new.kill(2);
    for refusal in [paused, refusal_of(restore(&old, &with_forwarder(&new, 2)))] {
        assert!(refusal.contains("node 3 may still have writes"), "{refusal}");
    }
    assert!(output(&mut restore(&old, &new.file())).status.success());
    assert_restored(&mut new.connect(0));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_unfinished_restore_is_not_replaced_without_the_voters() {
    let old = Cluster::start(1);
    assert_eq!(ask(&old, 0, "SET k saved"), "OK");
    old.operate(&format!("backup {}", old.dir.path().join("backup").display())).unwrap();
    let options = &["--coordinators", "1"];
    let mut new = Cluster::set_up(Setup { protocol: Protocol::Ring, options, ..Setup::default() });
    let begun = begin_restore(&new, 0, 7);
    eventually("it spreads", || last_restore(&new, 1) == begun);
    new.kill(0);
    let refusal = refusal_of(restore(&old, &new.file()));
    assert!(refusal.contains("majority"), "{refusal}");
    assert_eq!(ask(&new, 1, "EXISTS k"), "0");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_that_loses_its_node_goes_on_only_if_that_cannot_write_later() {
    let old = backup_of_lists();
    for is_paused in [false, true] {
        let mut new = Cluster::start(3);
        new.until_newest_level();
        let mut connection = new.connect(2);
        let ended = with_fault(&mut restore(&old, &new.file()), &mut connection, || {
            if is_paused { new.process(0).signal(Signal::STOP) } else { new.kill(0) }
        });
        assert_eq!(ended.is_err(), is_paused, "{ended:?}");
        if let Err(said) = ended {
            assert!(said.contains("node 1 may still have writes"), "{said}");
            new.process(0).signal(Signal::CONT);
            let again = output(&mut restore(&old, &new.file()));
            assert!(again.status.success(), "{}", String::from_utf8_lossy(&again.stderr));
        }
        assert_restored(&mut connection);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_that_loses_a_connection_waits_for_no_other_node() {
    let old = backup_of_lists();
    let mut new = Cluster::start(3);
    new.until_newest_level();
    new.kill(2);
    let mut restore = restore(&old, &with_forwarder(&new, 2));
    let mut connection = new.connect(1);
    let cut = || assert_ne!(ask(&new, 0, "CLIENT KILL TYPE normal"), "0");
    with_fault(&mut restore, &mut connection, cut).unwrap();
    assert_restored(&mut connection);
}

/// The login of a user who may write only some keys, and whose restores thus get no entry.
const APP: [(&str, &str); 2] = [("CHAINRING_USER", "app"), ("CHAINRING_PASSWORD", PASSWORD)];

/// Returns a cluster with the user of [`APP`], and a connection to node 3 that may do everything.
fn with_app() -> (Cluster, Connection) {
    let cluster = Cluster::start(3);
    user(&cluster.file(), "root", &[]);
    user(&cluster.file(), "app", &["--keys", "k*"]);
    let log_in = |node: usize, name: &str| {
        let mut connection = cluster.connect(node);
        redis::cmd("AUTH").arg(name).arg(PASSWORD).exec(&mut connection).map(|()| connection)
    };
    eventually("the users are there", || (0..3).all(|node| log_in(node, "app").is_ok()));
    let connection = log_in(2, "root").unwrap();
    (cluster, connection)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_without_an_entry_in_the_metadata_does_not_begin_beside_a_paused_node() {
    let old = backup_of_lists();
    let (new, mut connection) = with_app();
    new.process(1).signal(Signal::STOP);
    let mut restore = restore(&old, &new.file());
    restore.envs(APP);
    let refusal = refusal_of(restore);
    assert!(refusal.contains("node 2 may still have its writes"), "{refusal}");
    assert_eq!(answer::<u32>(|| redis::cmd("DBSIZE").query(&mut connection)), 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_without_an_entry_in_the_metadata_waits_for_its_lost_node_too() {
    let old = backup_of_lists();
    let (mut new, mut connection) = with_app();
    let mut restore = restore(&old, &with_forwarder(&new, 0));
    restore.envs(APP);
    let said = with_fault(&mut restore, &mut connection, || new.kill(0)).unwrap_err();
    assert!(said.contains("may not write all keys"), "{said}");
    assert!(said.contains("node 1 may still have writes"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_import_is_not_repeated_while_its_node_is_paused() {
    let old = backup_of_lists();
    let mut new = Cluster::start(3);
    let mut connection = new.connect(2);
    let import = format!("import {} --replace", old.dir.path().join("backup").display());
    let mut first = chainring();
    first.args(import.split(' ')).arg("--config").arg(new.file());
    let mut first = start(&mut first, &new.dir.path().join("first"));
    await_some_keys(&mut first, &mut connection);
    new.process(0).signal(Signal::STOP);
    drop(first);

    let risk = "node 1 may still have its writes";
    let refusal = new.operate(&import).unwrap_err();
    assert!(refusal.contains("nothing was imported") && refusal.contains(risk), "{refusal}");
    assert!(answer::<u32>(|| redis::cmd("DBSIZE").query(&mut connection)) < LISTS);
    new.kill(0);
    assert!(!new.operate(&import).unwrap().contains(risk));
    assert_restored(&mut connection);

    let forwarded = with_forwarder(&new, 0);
    let warned = output(chainring().args(import.split(' ')).arg("--config").arg(forwarded));
    let said = String::from_utf8(warned.stderr).unwrap();
    assert!(warned.status.success() && said.contains(risk), "{said}");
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
    begin_restore(&cluster, 2, 7);
}
