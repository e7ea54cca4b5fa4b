//! Caches and subscribers at a node that cannot follow a chain.

use super::failover::{link, linked};
use crate::any_node::{ask, key_of_chain, subscriber, with_long_deadline};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, eventually};
use chainring::local::links::Links;
use chainring_runtime::transport::Faults;
use rustix::process::Signal;
use std::time::Duration;

const EMPTIED: &str = ">[invalidate nil]";

fn two_chains(nodes: &str) -> (Cluster, Links) {
    let (cluster, links) = link(Cluster::made(&["--nodes", nodes, "--chains", "2"]), "");
    cluster.until_newest_level();
    (cluster, links)
}

fn tracker(cluster: &Cluster, node: usize, line: &str) -> Client {
    let mut client = Client::of(cluster, node);
    client.ask("HELLO 3");
    eventually(line, || reply(&mut client, line).0 == "OK");
    client
}

/// Returns the reply to a command, and whether an invalidation came before it.
fn reply(client: &mut Client, line: &str) -> (String, bool) {
    let (mut reply, mut is_invalidated) = (client.ask(line), false);
    while reply.starts_with(">[invalidate") {
        (reply, is_invalidated) = (client.next().expect("it stays open"), true);
    }
    (reply, is_invalidated)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_busy_node_that_loses_another_chain_empties_caches_and_closes_subscribers() {
    let ((cluster, links), [far, near]) = (two_chains("2"), [0, 1].map(|it| key_of_chain(it, 2)));
    let mut in_first_chain = subscriber(&cluster, 0, "subscribe c");
    let mut subscriber = subscriber(&cluster, 1, "subscribe c");
    let mut cache = tracker(&cluster, 1, "CLIENT TRACKING ON");
    assert_eq!(reply(&mut cache, &format!("GET {far}")).0, "nil");
    links.cut(1, 2);
    eventually("the cache is emptied", || {
        ask(&cluster, 1, &format!("EVAL redis.call('DEL',KEYS[1])for~i=1,2e7~do~end 1 {near}"));
        std::thread::sleep(Duration::from_millis(250));
        reply(&mut cache, "PING").1
    });
    assert_eq!(subscriber.next(), None);
    // Time passes until the second chain has been silent for longer than the first one was.
    reply(&mut cache, "PING");
    eventually("the cache is emptied again", || reply(&mut cache, "PING").1);
    ask(&cluster, 0, "PUBLISH c m");
    assert_eq!(in_first_chain.next().as_deref(), Some("[message c m]"));
    links.mend(1, 2);
    eventually("it tracks single keys again", || {
        reply(&mut cache, &format!("GET {far}"));
        ask(&cluster, 0, &format!("INCR {far}"));
        cache.next() == Some(format!(">[invalidate [{far}]]"))
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_cache_lacks_no_own_write_to_another_chain() {
    let ((cluster, links), key) = (two_chains("2"), key_of_chain(1, 2));
    let (mut cache, mut writes) = (tracker(&cluster, 0, "CLIENT TRACKING ON"), 0);
    let delay_for = Duration::from_millis(20)..Duration::from_millis(40);
    links.misbehave(&Faults { delay: 0.3, delay_for, ..Faults::default() });
    eventually("enough writes are answered", || {
        reply(&mut cache, &format!("GET {key}"));
        let (said, is_invalidated) = reply(&mut cache, &format!("SET {key} {writes}"));
        if said == "OK" {
            assert!(is_invalidated || reply(&mut cache, "PING").1, "write {writes}");
            writes += 1;
        }
        writes == 30
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_reaches_only_another_chain_closes_its_subscribers() {
    let (cluster, links) = two_chains("3");
    let mut subscribers = ["any", "eventual"].map(|policy| {
        let mut client = subscriber(&cluster, 1, "subscribe c");
        client.is(&format!("CONFIG SET read-policy {policy}"), "OK");
        client
    });
    links.cut(1, 2);
    assert_eq!(subscribers.each_mut().map(Client::next), [None, None]);
    assert!(ask(&cluster, 1, "PING").starts_with("-MASTERDOWN"));
    assert_eq!(ask(&cluster, 2, "PING"), "PONG");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_write_that_waits_does_not_hold_invalidations_back() {
    let cluster = with_long_deadline(Protocol::Chain, &["--nodes", "2", "--chains", "2"]);
    let mut cache = tracker(&cluster, 0, "CLIENT TRACKING ON");
    cluster.process(1).signal(Signal::STOP);
    cache.is(&format!("SET {} new", key_of_chain(1, 2)), EMPTIED);
    cluster.process(1).signal(Signal::CONT);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn noloop_hides_no_write_with_an_unknown_outcome() {
    let (cluster, _links) = linked(Protocol::Chain, "min-copies = 3");
    cluster.until_newest_level();
    eventually("it is written", || ask(&cluster, 2, "SET k old") == "OK");
    let mut cache = tracker(&cluster, 2, "CLIENT TRACKING ON NOLOOP");
    cluster.process(1).signal(Signal::STOP);
    assert!(reply(&mut cache, "SET k new").0.starts_with("-UNKNOWN"));
    assert!(reply(&mut cache, "PING").1, "the write may have happened");
    eventually("it is cached", || reply(&mut cache, "GET k").0 == "old");
    cluster.process(1).signal(Signal::CONT);
    eventually("the write happens", || ask(&cluster, 2, "GET k") == "new");
    eventually("it is invalidated", || reply(&mut cache, "PING").1);
}
