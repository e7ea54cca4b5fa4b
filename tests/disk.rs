//! What becomes of a node whose disk is taken away under it, and of a cluster with a disk that is
//! nearly full.

#[cfg(target_os = "linux")]
mod slow;

use crate::harness::{self, Cluster, Process, Protocol, answer, eventually, has_tool, output};
use crate::monitoring::field;
use redis::Value;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use std::fs;
use std::os::unix::fs::FileExt;
use std::process::Command;
use std::time::Duration;

macro_rules! for_both_protocols {
    ($($(#[$attribute:meta])* $test:ident)*) => {
        mod chain {
            $(#[test] $(#[$attribute])* fn $test() { super::$test(super::Protocol::Chain); })*
        }
        mod ring {
            $(#[test] $(#[$attribute])* fn $test() { super::$test(super::Protocol::Ring); })*
        }
    };
}

for_both_protocols! {
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    a_node_whose_directory_is_removed_ends_and_acknowledges_nothing
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    a_node_that_does_nothing_notices_it_as_well
    #[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
    a_sync_that_fails_ends_the_node_and_its_clients_hear_of_it
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    a_flipped_bit_ends_the_node_and_hides_no_key
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    deleting_a_lock_file_lets_no_second_node_in
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    while_a_disk_is_nearly_full_keys_are_read_and_deleted_through_every_node
}

/// Starts the only node of a cluster, with its log in a file.
fn start(protocol: Protocol) -> (Cluster, Process) {
    start_with(protocol, |_, _| {})
}

/// Like [`start`], but lets `change` modify the node's command first.
fn start_with(
    protocol: Protocol,
    change: impl FnOnce(&Cluster, &mut Command),
) -> (Cluster, Process) {
    let mut cluster = Cluster::of(protocol, 1);
    cluster.stop();
    let mut command = cluster.command(0);
    change(&cluster, &mut command);
    let node = harness::start(&mut command, &cluster.log_file(0));
    eventually("it serves", || {
        chainring_client::connect(cluster.resp[0], Duration::from_secs(5)).is_ok_and(
            |mut connection| {
                redis::cmd("SET").arg("a").arg("1").query::<()>(&mut connection).is_ok()
            },
        )
    });
    (cluster, node)
}

/// Asserts that the node closed the connection, and did not let the command run into its deadline.
fn assert_disconnected(error: &redis::RedisError) {
    assert!(error.is_connection_dropped(), "{error:?}");
}

/// Waits for the node to exit, and returns its exit code and its log.
fn end(cluster: &Cluster, node: &mut Process) -> (Option<i32>, String) {
    let mut ended = None;
    eventually("the node ends", || {
        ended = node.0.try_wait().expect("a child");
        ended.is_some()
    });
    let log = fs::read_to_string(cluster.log_file(0)).expect("a file of ours");
    (ended.and_then(|status| status.code()), log)
}

fn a_node_whose_directory_is_removed_ends_and_acknowledges_nothing(protocol: Protocol) {
    let (cluster, mut node) = start(protocol);
    let mut connection = cluster.connect(0);
    let mut set = |value: u32| redis::cmd("SET").arg("a").arg(value).query::<()>(&mut connection);
    set(2).expect("it serves");
    fs::remove_dir_all(cluster.dir.path().join("node-1")).expect("it is there");
    let error = set(3).expect_err("acknowledged on a disk that is gone");
    // If a late save of the last write has stopped the actors, this one is refused unsent.
    if error.code() != Some("TRYAGAIN") {
        assert_disconnected(&error);
    }
    let (code, log) = end(&cluster, &mut node);
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("removed, moved or replaced"), "{log}");
}

fn a_node_that_does_nothing_notices_it_as_well(protocol: Protocol) {
    let (cluster, mut node) = start(protocol);
    let away = cluster.dir.path().join("elsewhere");
    fs::rename(cluster.dir.path().join("node-1"), away).expect("it is there");
    let (code, log) = end(&cluster, &mut node);
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("removed, moved or replaced"), "{log}");
}

/// Preloads `failing_sync.c`, and returns the file that switches the fault of `variable` on.
fn preload(cluster: &Cluster, command: &mut Command, variable: &str) -> std::path::PathBuf {
    let library = cluster.dir.path().join("failing_sync.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/disk/failing_sync.c");
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source);
    assert!(output(&mut compile).status.success());
    let file = cluster.dir.path().join("the-disk-fails");
    command.env("LD_PRELOAD", library).env(variable, &file);
    file
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn large_values_do_not_keep_a_slow_disk_in_the_chain() {
    if !has_tool("cc", &["--version"]) {
        return;
    }
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    cluster.kill(2);
    cluster.until_role(1, 1, "tail");
    let mut command = cluster.command(2);
    let switch = preload(&cluster, &mut command, "SLOW_SYNC");
    let _node = harness::start(&mut command, &cluster.log_file(2));
    cluster.until_role(1, 2, "tail");
    let set =
        || redis::cmd("SET").arg("page").arg(vec![0_u8; 1_200_000]).exec(&mut cluster.connect(0));
    answer(set);
    fs::write(switch, "").expect("a directory of ours");
    harness::eventually("the member is removed", || {
        set().is_ok()
            && crate::monitoring::field(&cluster, 0, "chain").is_some_and(|it| !it.contains('3'))
    });
}

/// A preloaded library makes every sync fail with EIO.
fn a_sync_that_fails_ends_the_node_and_its_clients_hear_of_it(protocol: Protocol) {
    if !has_tool("cc", &["--version"]) {
        return;
    }
    let mut switch = None;
    let (cluster, mut node) = start_with(protocol, |cluster, command| {
        switch = Some(preload(cluster, command, "FAILING_SYNC"));
    });
    let mut connection = cluster.connect(0);
    let mut set = |value: u32| redis::cmd("SET").arg("a").arg(value).query::<()>(&mut connection);
    set(2).expect("it serves");
    fs::write(switch.expect("it was started"), "").expect("a directory of ours");
    assert_disconnected(&set(3).expect_err("acknowledged without a sync"));
    let (code, log) = end(&cluster, &mut node);
    assert_eq!(code, Some(1), "{log}");
    let sentence = log.lines().find(|line| line.contains("Input/output error"));
    assert!(sentence.is_some_and(|line| line.contains("node-1")), "it says which file: {log}");
}

/// Under a chain the key is read. Under a ring it is not, and the scrub finds it.
fn a_flipped_bit_ends_the_node_and_hides_no_key(protocol: Protocol) {
    const KEY: &[u8] = b"account:0250";
    let mut cluster = Cluster::of(protocol, 1);
    answer(|| redis::cmd("SET").arg(KEY).arg(100).query::<()>(&mut cluster.connect(0)));
    // After a clean stop the key is in the store alone.
    cluster.stop();
    let mut node = harness::start(&mut cluster.command(0), &cluster.log_file(0));
    let get = || {
        let connected = chainring_client::connect(cluster.resp[0], Duration::from_secs(5));
        redis::cmd("GET").arg(KEY).query::<Option<u32>>(&mut connected.ok()?).ok()
    };
    eventually("it serves", || get() == Some(Some(100)));
    let file = cluster.data_file(0, "replica");
    let bytes = fs::read(&file).expect("it is there");
    let file = fs::File::options().write(true).open(file).expect("it is there");
    for (at, _) in bytes[..1 << 20].windows(KEY.len()).enumerate().filter(|(_, it)| *it == KEY) {
        file.write_all_at(b"p", (at + KEY.len() - 1) as u64).expect("a file of ours");
    }
    if matches!(protocol, Protocol::Chain) {
        assert_eq!(get(), None, "the node has answered");
    }
    let (code, log) = end(&cluster, &mut node);
    assert!(code.is_some_and(|code| code != 0), "{log}");
    assert!(log.contains("is damaged") && log.contains("data.mdb"), "{log}");
}

fn deleting_a_lock_file_lets_no_second_node_in(protocol: Protocol) {
    let (cluster, mut node) = start(protocol);
    for part in fs::read_dir(cluster.dir.path().join("node-1")).expect("it is there") {
        let part = part.expect("it is there").path();
        if part.is_dir() && !part.ends_with("journal") {
            fs::remove_file(part.join("owner.lock")).expect("it is there");
        }
    }
    let second = output(&mut cluster.command(0));
    let said = String::from_utf8_lossy(&second.stderr);
    assert_eq!(second.status.code(), Some(1), "{said}");
    assert!(said.contains("another process has it open"), "{said}");
    assert!(node.0.try_wait().expect("a child").is_none(), "the first one ended");
}

/// A file size limit on node 2 simulates its disk. The limit is above what the node really uses.
fn while_a_disk_is_nearly_full_keys_are_read_and_deleted_through_every_node(protocol: Protocol) {
    let cluster = Cluster::of(protocol, 3);
    let limit = |current| {
        let pid = Pid::from_child(cluster.process(1).0);
        let limit = Rlimit { current, ..getrlimit(Resource::Fsize) };
        prlimit(Some(pid), Resource::Fsize, limit).expect("a child");
    };
    let ask = |node: usize, line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        redis::cmd(words[0]).arg(&words[1..]).query::<Value>(&mut cluster.connect(node))
    };
    let is_refused = |node: usize, line: &str| match ask(node, line) {
        Err(error) if error.code() == Some("OOM") => {
            assert!(error.to_string().contains("the disk of node 2 is nearly full"), "{error}");
            true
        }
        _ => false,
    };
    answer(|| ask(0, "MSET a 1 b 2 c 3"));
    limit(Some(200 << 20));
    for node in 0..3 {
        eventually("the door hears of the disk", || is_refused(node, "SET d 4"));
        for line in ["INCR a", "MSET a 5 e 5", "GETSET a 5"] {
            assert!(is_refused(node, line), "{line} at node {}", node + 1);
        }
        let key = ["a", "b", "c"][node];
        let (mut anew, mut client) = (redis::pipe(), cluster.connect(node));
        anew.cmd("MULTI").del(key).set(key, 9).exec(&mut client).expect("they are queued");
        let refusal = redis::cmd("EXEC").exec(&mut client).unwrap_err().to_string();
        assert!(refusal.contains("discarded because of: OOM"), "{refusal}");
        let set = "redis.call('SET',KEYS[1],9)";
        assert!(is_refused(node, &format!("EVAL {set} 1 {key}")));
        // A script that has written goes on to its end.
        answer(|| ask(node, &format!("EVAL redis.call('DEL',KEYS[1]){set} 1 {key}")));
        assert_ne!(answer(|| ask(node, &format!("GET {key}"))), Value::Nil);
        answer(|| ask(node, &format!("DEL {key}")));
        assert_eq!(answer(|| ask(node, &format!("GET {key}"))), Value::Nil);
    }
    let said = cluster.words();
    assert!(said.starts_with("DEGRADED") && said.contains("the disk of node 2 is"), "{said}");

    limit(getrlimit(Resource::Fsize).current);
    eventually("there is room again", || ask(0, "SET d 4").is_ok());
    eventually("all is well", || cluster.words().starts_with("HEALTHY"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_nearly_full_node_takes_a_failed_ones_keys_only_when_it_has_room() {
    let mut cluster = Cluster::of(Protocol::Ring, 4);
    let pid = Pid::from_child(cluster.process(1).0);
    let limit = |current| {
        let limit = Rlimit { current, ..getrlimit(Resource::Fsize) };
        prlimit(Some(pid), Resource::Fsize, limit).expect("a child");
    };
    limit(Some(350 << 20));
    let room = || field(&cluster, 1, "room_bytes").and_then(|it| it.parse::<u64>().ok());
    eventually("it has little room", || room().is_some_and(|room| room <= 350 << 20));
    cluster.kill(3);
    let shows = |node, name, value| field(&cluster, node, name).as_deref() == Some(value);
    let has_all = |node| shows(node, "epoch", "2") && shows(node, "ranges_to_fetch", "0");
    eventually("the others have fetched", || has_all(0) && has_all(2) && shows(1, "epoch", "2"));
    eventually("it says why", || cluster.words().contains("fetches no more keys"));
    assert!(!has_all(1));
    answer(|| redis::cmd("SET").arg(("k", 1)).exec(&mut cluster.connect(1)));

    cluster.restart(3);
    eventually("its return ends the change", || {
        field(&cluster, 1, "epoch").is_some_and(|it| it != "2")
    });
    cluster.kill(3);
    limit(getrlimit(Resource::Fsize).current);
    eventually("the keys have moved", || field(&cluster, 1, "members").as_deref() == Some("1 2 3"));
}
