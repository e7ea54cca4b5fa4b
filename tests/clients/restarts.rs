//! Libraries restore their subscriptions and caches by themselves, whatever befalls their node.

use super::failover::{linked, links_of, until_it_says};
use crate::batches::client::Client;
use crate::harness::{Protocol, eventually, start};
use rustix::process::Signal;
use std::io::Write;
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
