//! Libraries restore their subscriptions and caches by themselves, whatever befalls their node.

use super::failover::{linked, links_of, until_it_says};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, eventually, role_of, start};
use rustix::process::Signal;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Runs programs like `keeps.py` at the head of a chain, and has them check all after each fault.
pub(super) fn keep_through_faults(programs: Vec<Command>) {
    let (mut cluster, links) = linked(Protocol::Chain, "answer-as-redis = true");
    cluster.until_newest_level();
    let mut clients = Vec::new();
    for (number, mut program) in programs.into_iter().enumerate() {
        let log = cluster.dir.path().join(format!("log-client-{number}"));
        program.arg(cluster.resp[0].port().to_string()).stdin(Stdio::piped());
        clients.push((start(&mut program, &log), log));
    }
    let mut check = |word: &str| {
        for (client, _) in &mut clients {
            writeln!(client.0.stdin.as_ref().unwrap(), "{word}").unwrap();
        }
        clients.iter_mut().for_each(|(client, log)| until_it_says(client, log, word));
    };
    check("started");

    cluster.kill(0);
    cluster.restart(0);
    check("restarted");

    cluster.process(0).signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(1));
    cluster.process(0).signal(Signal::CONT);
    check("paused");

    let own_links = links_of(0).concat();
    own_links.iter().for_each(|(from, to)| links.cut(*from, *to));
    eventually("it knows that it is cut off", || {
        Client::of(&cluster, 0).ask("INFO").contains("in_contact:no")
    });
    own_links.iter().for_each(|(from, to)| links.mend(*from, *to));
    check("cut-off");

    cluster.stop();
    cluster.restart_all();
    check("all-restarted");
}

#[test]
fn a_node_that_stops_empties_the_caches_of_its_clients() {
    let cluster = Cluster::start(1);
    let [mut quitting, mut staying] = [0, 0].map(|node| Client::of(&cluster, node));
    for client in [&mut quitting, &mut staying] {
        client.ask("HELLO 3");
        client.is("CLIENT TRACKING ON", "OK");
    }
    quitting.is("QUIT", "OK");
    assert_eq!(quitting.next(), None);
    cluster.process(0).signal(Signal::TERM);
    staying.hears(">[invalidate nil]");
    assert_eq!(staying.next(), None);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_stays_outside_its_chain_holds_up_no_subscriber() {
    fn delay_syncs(file: &Path, millis: &str) {
        fs::write(file.with_file_name("node-3").join("sync-delay"), millis).unwrap();
    }
    let before_start = Some((|file| delay_syncs(file, "0")) as fn(&Path));
    let cluster =
        Cluster::set_up(Setup { options: &["--nodes", "3"], before_start, ..Setup::default() });
    cluster.until_newest_level();
    delay_syncs(&cluster.file(), "3000");
    eventually("it knows that it is no member", || {
        Client::of(&cluster, 0).ask("SET k v");
        let is_member = ["head", "middle", "tail"].contains(&role_of(&cluster.status(1), 2));
        !is_member && Client::of(&cluster, 2).ask("INFO").contains("ready:no")
    });
    // These are the patterns of node-redis, which sends no command until they are confirmed.
    let mut sentinel = Client::of(&cluster, 2);
    sentinel.is("PSUBSCRIBE switch-master [-+]sdown", "[psubscribe switch-master 1]");
    for line in ["SUBSCRIBE news", "PSUBSCRIBE *"] {
        assert_eq!(Client::of(&cluster, 2).try_ask(line), None, "{line}");
    }
    // ioredis sends no command to a server that is loading.
    assert!(Client::of(&cluster, 2).ask("INFO").contains("\nloading:0"));
    sentinel.hears("[psubscribe [-+]sdown 2]");
    sentinel.is("PING", "[pong ]");
    delay_syncs(&cluster.file(), "0");
    assert_eq!(sentinel.next(), None, "it would miss the messages on `switch-master`");
}
