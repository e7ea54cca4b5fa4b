//! Real processes: `chainring status` names why a node cannot be asked, and tells an operator to
//! start only nodes that do not run.

use crate::harness::keys::{PASSWORD, user};
use crate::harness::{Cluster, Protocol, Setup, chainring, eventually, output};
use redis::Commands;
use rustix::process::Signal;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;

/// The exit code of a command, and all that it said.
fn outcome(command: &mut Command) -> (i32, String) {
    let out = output(command);
    let said = [&out.stdout, &out.stderr].map(|said| String::from_utf8_lossy(said)).concat();
    (out.status.code().expect("it ends by itself"), said)
}

fn status(file: &Path) -> Command {
    let mut command = chainring();
    command.arg("status").arg("--config").arg(file);
    command
}

/// Waits until the first line of the status has these words and this exit code, and makes sure that
/// it does not say to start a node. Returns all of the status.
fn until_verdict(file: &Path, code: i32, words: &[&str]) -> String {
    let mut said = String::new();
    eventually(&format!("the verdict has {words:?}"), || {
        let ended;
        (ended, said) = outcome(&mut status(file));
        let first = said.lines().next().unwrap_or_default();
        ended == code && words.iter().all(|words| first.contains(words))
    });
    for advice in ["start it", "start them", "start node"] {
        assert!(!said.contains(advice), "{said}");
    }
    said
}

fn edit(file: &Path, change: impl FnOnce(String) -> String) {
    fs::write(file, change(fs::read_to_string(file).unwrap())).unwrap();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn nodes_that_peers_hear_are_not_missing_where_only_this_program_cannot_reach_them() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let cluster = Cluster::of(protocol, 3);
        let elsewhere = tempfile::tempdir().unwrap();
        let file = elsewhere.path().join("cluster.toml");
        fs::copy(cluster.file(), &file).unwrap();
        for at in &cluster.resp[1..] {
            let wrong = format!("resp = \"127.0.0.2:{}\"", at.port());
            edit(&file, |text| text.replace(&format!("resp = \"{at}\""), &wrong));
        }
        until_verdict(&file, 1, &["DEGRADED: 3 of 3", "nodes 2, 3: it runs and its peers hear it"]);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_that_commits_nothing_is_down_and_a_paused_node_is_called_that() {
    let cluster = Cluster::set_up(Setup {
        options: &["--nodes", "3"],
        // The paused tail stays a member.
        before_start: Some(|file| {
            edit(file, |text| text.replace("suspect = 1200", "suspect = 60000"));
        }),
        ..Setup::default()
    });
    until_verdict(&cluster.file(), 0, &["HEALTHY"]);
    cluster.process(2).signal(Signal::STOP);
    let mut client = TcpStream::connect(cluster.resp[0]).unwrap();
    client.write_all(b"SET k v\r\n").unwrap();
    let words = ["DOWN: writes are stalled: nothing has been committed", "node 3: ", "is paused"];
    until_verdict(&cluster.file(), 2, &words);
    cluster.process(2).signal(Signal::CONT);
    until_verdict(&cluster.file(), 0, &["HEALTHY"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_at_its_connection_limit_is_not_down() {
    let mut cluster = Cluster::start(1);
    cluster.restart_with(0, |text| text + "\n[door]\nconnections = 1\n");
    let mut only = cluster.connect(0);
    redis::cmd("PING").exec(&mut only).unwrap();
    until_verdict(&cluster.file(), 3, &["connection limit", "`connections` under [clients]"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_has_the_port_or_the_stores_of_a_node_is_named() {
    let mut cluster = Cluster::start(1);
    cluster.give_file(0, |text| {
        let other = |line: &str| {
            if line.starts_with("cluster = ") { "cluster = 7" } else { line }.to_string()
        };
        text.lines().map(other).collect::<Vec<_>>().join("\n")
    });
    until_verdict(&cluster.file_of(0), 2, &["is used by node 1 of cluster"]);

    cluster.kill(0);
    assert!(cluster.words().contains("start node 1\n"));
    // A node that starts has locked its stores, and does not listen yet.
    let stores = fs::read_dir(cluster.dir.path().join("node-1")).unwrap().flatten();
    let store = stores.filter_map(|store| File::open(store.path().join("data.mdb")).ok()).next();
    let store = store.expect("a node has a store");
    store.lock().unwrap();
    until_verdict(&cluster.file(), 2, &["node 1: ", "it is starting"]);
    drop(store);

    let listener = TcpListener::bind(cluster.resp[0]).unwrap();
    for (reply, words) in [
        ("HTTP/1.1 400 Bad Request\r\n\r\n", "another program answers"),
        ("-ERR unknown command 'CHAINRING'\r\n", "another program answers"),
        ("+OK\r\n", "another program answers"),
        ("", "closes the connection"),
    ] {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let (mut stream, _) = listener.accept().unwrap();
                assert!(stream.read(&mut [0; 256]).unwrap() > 0);
                stream.write_all(reply.as_bytes()).unwrap();
            });
            let (code, said) = outcome(&mut status(&cluster.file()));
            assert!(code == 2 && said.contains(words) && !said.contains("start node"), "{said}");
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_of_a_ring_that_answers_and_is_not_heard_is_not_to_be_started() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.restart_with(2, |text| format!("sealed = false\n{text}"));
    until_verdict(&cluster.file(), 1, &["node 3 runs, but its peers do not hear it"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_peer_of_another_wire_version_is_called_that() {
    let mut cluster = Cluster::start(3);
    let all = format!("all run version {} (wire ", env!("CARGO_PKG_VERSION"));
    eventually("all have answered", || cluster.words().contains(&all));
    cluster.kill(2);
    let nodes = chainring::config::Cluster::read(&cluster.file()).unwrap().nodes;
    let old = UdpSocket::bind(nodes[2].udp).unwrap();
    let log = || fs::read_to_string(cluster.log_file(0)).unwrap();
    let mut said = String::new();
    eventually("the status and the log say it", || {
        // The header of version 1, which is shorter than today's.
        old.send_to(b"CHRG\x01\x01\0\0\0\0\0\0\0\0\0\0\0\0", nodes[0].udp).unwrap();
        said = cluster.words();
        said.contains("datagrams from node 3 are refused, because they have another wire version")
            && log().contains("another version")
    });
    assert!(!said.contains("all run") && !said.contains("another program"), "{said}");
    assert!(!log().contains("another program"), "{}", log());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn users_that_differ_between_nodes_are_reported_without_names_or_hashes() {
    let mut cluster = Cluster::set_up(Setup {
        options: &["--nodes", "3"],
        before_start: Some(|file| user(file, "operator", &["--may", "admin"])),
        ..Setup::default()
    });
    cluster.restart_with(2, |text| text);
    let said = || {
        let mut status = status(&cluster.file());
        outcome(status.env("CHAINRING_USER", "operator").env("CHAINRING_PASSWORD", PASSWORD)).1
    };
    assert!(!said().contains("differ"));
    user(&cluster.file(), "payroll", &[]);
    eventually("the forgotten file is named", || {
        let said = said();
        assert!(!said.contains("payroll") && !said.contains("argon2"), "{said}");
        said.contains("as in this cluster file at nodes 1, 2") && said.contains(") at node 3")
    });
    fs::copy(cluster.file(), cluster.file_of(2)).unwrap();
    eventually("they are the same again", || !said().contains("differ"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_change_of_the_file_that_a_node_does_not_apply_is_reported() {
    let cluster = Cluster::start(1);
    cluster.give_file(0, |text| text); // for `status`; the node follows the first one
    let text = fs::read_to_string(cluster.file()).unwrap();
    let said = || outcome(&mut status(&cluster.file_of(0))).1;
    for (more, words) in [
        ("[tls]\ncertificate = \"a\"\nkey = \"b\"", "changed in [tls], which takes effect when"),
        ("[door]\nconnections = 99", "changed in [clients] (older name: [door]), which"),
        ("[[user]]\npassword = \"$argon2id$unfinished", "has an error"),
    ] {
        fs::write(cluster.file(), format!("{text}\n{more}\n")).unwrap();
        eventually(words, || said().contains(words));
        assert!(!said().contains("argon2"));
    }
    fs::remove_file(cluster.file()).unwrap();
    eventually("the file is missed", || said().contains("cannot read the cluster file"));
    fs::write(cluster.file(), text).unwrap();
    eventually("all is applied", || !said().contains("cluster file"));
    let mut client = cluster.connect(0);
    assert_eq!(client.get::<_, Option<String>>("k").unwrap(), None);
}
