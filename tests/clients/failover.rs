//! A node that is cut off sends its clients elsewhere, and no recipe sends a write twice.

use super::in_order;
use crate::harness::{Cluster, PATIENCE, Process, Protocol, eventually, run, start};
use chainring::config::Cluster as File;
use chainring::local::links::Links;
use redis::{Commands, Value};
use rustix::process::Signal;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

/// Three nodes whose links can be cut. `settings` go at the top of their files.
pub(super) fn linked(protocol: Protocol, settings: &str) -> (Cluster, Links) {
    link(Cluster::of(protocol, 3), settings)
}

/// Restarts a cluster with links that can be cut, and further settings.
pub(super) fn link(mut cluster: Cluster, settings: &str) -> (Cluster, Links) {
    let file = File::read(&cluster.file()).expect("a file of ours");
    let links = Links::new(1).expect("a thread");
    links.lay(&file).expect("free ports");
    cluster.stop();
    for node in 0..cluster.resp.len() {
        let own = links.file_of(node as u32 + 1, &file).expect("links to all");
        cluster.give_file(node, |_| format!("{settings}\n{own}"));
    }
    cluster.restart_all();
    (cluster, links)
}

/// The links from the other nodes to this one, and from it to them.
pub(super) fn links_of(node: usize) -> [Vec<(u32, u32)>; 2] {
    let node = node as u32 + 1;
    let others = (1..=3).filter(|other| *other != node);
    [others.clone().map(|it| (it, node)).collect(), others.map(|it| (node, it)).collect()]
}

/// What a node answers on a new connection, as text.
fn said(cluster: &Cluster, node: usize, line: &str) -> String {
    let mut command = redis::Cmd::new();
    for word in line.split(' ') {
        command.arg(word);
    }
    match command.query::<Value>(&mut cluster.connect(node)) {
        Ok(value) => format!("{value:?}"),
        Err(error) => error.code().unwrap_or("closed").to_string(),
    }
}

/// The first node can still hear the others, and they do not hear it.
fn a_node_without_a_majority_sends_clients_away(protocol: Protocol) {
    let (cluster, links) = linked(protocol, "");
    eventually("it serves", || cluster.connect(0).set::<_, _, ()>("key", "value").is_ok());
    let mut idle = TcpStream::connect(cluster.resp[0]).expect("it listens");
    idle.set_read_timeout(Some(PATIENCE)).expect("a socket");
    let mut eventual = cluster.connect(0);
    let policy = ["SET", "read-policy", "eventual"];
    redis::cmd("CONFIG").arg(&policy).exec(&mut eventual).expect("a policy");
    let [_, outwards] = links_of(0);
    outwards.iter().for_each(|(from, to)| links.cut(*from, *to));

    assert_eq!(idle.read(&mut [0]).expect("it is closed in time"), 0);
    let own = cluster.resp[0].port().to_string();
    for (line, expected) in [
        ("PING", "MASTERDOWN"),
        ("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "nil"),
        ("SENTINEL MASTERS", "array([])"),
        ("SENTINEL CKQUORUM mymaster", "NOQUORUM"),
        ("CLUSTER INFO", "cluster_state:fail"),
        ("CLUSTER SLOTS", &cluster.resp[1].port().to_string()),
        ("ROLE", "slave"),
        ("INFO replication", "role:slave"),
        ("INFO chainring", "ready:no"),
    ] {
        let said = said(&cluster, 0, line);
        assert!(said.contains(expected), "{line}: {said}");
        assert!(!said.contains(&format!("int({own})")), "{line}: {said}");
    }
    redis::cmd("PING").exec(&mut eventual).expect("it stays");
    let words = cluster.words();
    assert!(words.contains("node 1: it cannot reach a majority"), "{words}");
    eventually("the others serve", || cluster.connect(1).set::<_, _, ()>("more", 1).is_ok());
    assert!(said(&cluster, 1, "ROLE").contains("master"));
    let (file, keys) = (cluster.file(), cluster.dir.path().join("keys"));
    let [file, keys] = [&file, &keys].map(|path| path.to_str().expect("text"));
    assert!(run(&["export", "--config", file, keys]).status.success());

    outwards.iter().for_each(|(from, to)| links.mend(*from, *to));
    eventually("it is ready again", || said(&cluster, 0, "PING").contains("PONG"));
    assert!(said(&cluster, 0, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster").contains(&own));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_of_a_chain_without_a_majority_sends_clients_away() {
    a_node_without_a_majority_sends_clients_away(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_of_a_ring_without_a_majority_sends_clients_away() {
    a_node_without_a_majority_sends_clients_away(Protocol::Ring);
}

/// What happens to the node that clients talk to.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Freeze,
    Cut,
}

/// Runs programs that count by `INCR`, on a new cluster for each fault. They say `ready` when all
/// their clients count, `moved` when all that can do so at another node, and `counted` after the
/// end of their input. They fail if a counter is above the number of its calls.
pub(super) fn count_through_faults(programs: impl Fn() -> Vec<Command> + Sync) {
    let faults = [
        (Protocol::Chain, Fault::Kill),
        (Protocol::Ring, Fault::Freeze),
        (Protocol::Chain, Fault::Cut),
    ];
    std::thread::scope(|scope| {
        for (protocol, fault) in faults {
            let programs = &programs;
            scope.spawn(move || count_through(protocol, fault, programs()));
        }
    });
}

fn count_through(protocol: Protocol, fault: Fault, programs: Vec<Command>) {
    let (mut cluster, links) = linked(protocol, "");
    // The lowest address is the master of cluster mode, and the first of the sentinels.
    let (doors, first) = in_order(&cluster);
    let mut clients = Vec::new();
    for (number, mut program) in programs.into_iter().enumerate() {
        let log = cluster.dir.path().join(format!("log-client-{number}"));
        program.args(doors.iter().map(|door| door.port().to_string())).stdin(Stdio::piped());
        clients.push((start(&mut program, &log), log));
    }
    clients.iter_mut().for_each(|(client, log)| until_it_says(client, log, "ready"));
    match fault {
        Fault::Kill => cluster.kill(first),
        Fault::Freeze => cluster.process(first).signal(Signal::STOP),
        Fault::Cut => links_of(first).concat().iter().for_each(|(from, to)| links.cut(*from, *to)),
    }
    for (client, _) in &mut clients {
        writeln!(client.0.stdin.as_mut().expect("it is piped"), "{fault:?}").expect("it reads");
    }
    clients.iter_mut().for_each(|(client, log)| until_it_says(client, log, "moved"));
    // What was sent to the node meanwhile is carried out now.
    links_of(first).concat().iter().for_each(|(from, to)| links.mend(*from, *to));
    if let Fault::Freeze = fault {
        cluster.process(first).signal(Signal::CONT);
        eventually("it serves", || cluster.connect(first).set::<_, _, ()>("awake", 1).is_ok());
    }
    for (client, _) in &mut clients {
        drop(client.0.stdin.take());
    }
    clients.iter_mut().for_each(|(client, log)| until_it_says(client, log, "counted"));
}

pub(super) fn until_it_says(client: &mut Process, log: &Path, word: &str) {
    eventually(&format!("a client says {word}"), || {
        let ended = client.0.try_wait().expect("it was started");
        let has_said = fs::read_to_string(log).is_ok_and(|said| said.lines().any(|it| it == word));
        assert!(has_said || ended.is_none(), "it has ended by {ended:?}");
        has_said
    });
}
