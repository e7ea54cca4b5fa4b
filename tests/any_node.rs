//! Behind a load balancer each command may reach another node, which has to know the cursors,
//! scripts and subscribers of the others.

use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, eventually, run};
use crate::limits::{await_limits, extend};
use rustix::process::Signal;
use std::path::Path;

/// Sends commands on a new connection, again while they get `TRYAGAIN`.
pub fn ask(cluster: &Cluster, node: usize, line: &str) -> String {
    let mut reply = String::new();
    eventually(line, || {
        reply = Client::of(cluster, node).ask(line);
        !reply.contains("-TRYAGAIN")
    });
    reply
}

/// Starts a cluster with a long deadline. A new cluster's first write waits for several syncs in a
/// row. On a disk that other tests keep busy, those can outlast the usual deadline, and the write
/// then rightly gets `UNKNOWN`.
pub fn with_long_deadline(protocol: Protocol, options: &[&str]) -> Cluster {
    let before_start: Option<fn(&Path)> = Some(|file| extend(file, ""));
    let cluster = Cluster::set_up(Setup { protocol, options, before_start, ..Setup::default() });
    await_limits(&cluster);
    cluster
}

pub fn subscriber(cluster: &Cluster, node: usize, line: &str) -> Client {
    let mut client = Client::of(cluster, node);
    eventually(line, || client.ask(line) == format!("[{line} 1]"));
    client
}

/// Scans with each page at the next node, and calls `between` with that node and the page's number.
fn scan(cluster: &mut Cluster, command: &str, between: fn(&mut Cluster, usize, usize)) -> Vec<u32> {
    let count = if command == "SCAN" { 6 } else { 100 };
    let (mut cursor, mut names) = (0_u64, Vec::new());
    for (page, node) in (0..cluster.resp.len()).cycle().enumerate() {
        let reply = ask(cluster, node, &format!("{command} {cursor} MATCH k* COUNT {count}"));
        let mut words = reply.split([' ', '[', ']']).skip(1);
        cursor = words.next().unwrap().parse().expect(&reply);
        names.extend(words.filter_map(|word| word.strip_prefix('k')?.parse::<u32>().ok()));
        if cursor == 0 {
            assert!(page > 3, "{command}");
            break;
        }
        between(cluster, node, page);
    }
    names.sort();
    names
}

fn check_cursors_and_scripts(cluster: &mut Cluster) {
    let keys = String::from_iter((0..40).map(|n| format!(" k{n} v")));
    assert_eq!(ask(cluster, 0, &format!("MSET{keys}")), "OK");
    let sha = ask(cluster, 0, "SCRIPT LOAD return~7");
    let names = scan(cluster, "SCAN", |cluster, node, page| {
        if page < 2 {
            cluster.kill(node);
            cluster.restart(node);
            let line = "MULTI; EVALSHA 59b6ab2fbe0ee4b25733de0f62e6cda4899ef8e9 0; EXEC";
            assert_eq!(ask(cluster, node, line), "OK; QUEUED; [7]");
        }
    });
    assert_eq!(names, Vec::from_iter(0..40));
    let call = format!("SCRIPT EXISTS {sha}; EVALSHA_RO {sha} 1 k1");
    assert_eq!(ask(cluster, 1, &format!("{call}; SCRIPT FLUSH")), "[1]; 7; OK");
    let flushed = ask(cluster, 0, &call);
    assert!(flushed.starts_with("[0]; -NOSCRIPT"), "{flushed}");
    assert_eq!([ask(cluster, 0, "EVAL return~7 0"), ask(cluster, 1, &call)], ["7", "[1]; 7"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn cursors_and_scripts_outlive_their_node_on_a_ring() {
    check_cursors_and_scripts(&mut with_long_deadline(Protocol::Ring, &["--nodes", "3"]));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn cursors_and_scripts_outlive_their_node_on_two_chains() {
    let cluster = &mut with_long_deadline(Protocol::Chain, &["--nodes", "2", "--chains", "2"]);
    check_cursors_and_scripts(cluster);
    for (kind, before, after) in [("H", "", " 1"), ("S", "", ""), ("Z", " 1", "")] {
        let add = if kind == "H" { "SET" } else { "ADD" };
        let names = String::from_iter((0..600).map(|n| format!("{before} k{n}{after}")));
        assert_eq!(ask(cluster, 0, &format!("{kind}{add} {kind}{names}")), "600");
        let names = scan(cluster, &format!("{kind}SCAN {kind}"), |_, _, _| {});
        assert_eq!(names, Vec::from_iter(0..600));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn publish_counts_the_subscribers_of_live_nodes_and_replays() {
    let mut cluster = Cluster::traced(Protocol::Chain, 3);
    await_limits(&cluster);
    let lines = [(0, "subscribe c"), (1, "ssubscribe c"), (2, "subscribe c"), (2, "psubscribe ?")];
    let _subscribers = lines.map(|(node, line)| subscriber(&cluster, node, line));
    let mut client = Client::of(&cluster, 1);
    client.is("PUBLISH c m; SPUBLISH c m; PUBSUB NUMPAT; PUBSUB CHANNELS", "3; 1; 1; [c]");
    client.is("MULTI; PUBLISH c m; PUBSUB NUMSUB c; EXEC", "OK; QUEUED; QUEUED; [3 [c 2]]");
    client.is("EVAL return~redis.call('INCRBY','n',redis.call('PUBLISH','c','m')) 0", "3");
    cluster.kill(2);
    eventually("two are gone", || client.ask("PUBLISH c m; PUBSUB NUMSUB c") == "1; [c 1]");
    cluster.restart(2);
    assert_eq!(ask(&cluster, 2, "PUBSUB SHARDNUMSUB c"), "[c 1]");
    cluster.stop();
    let files = [0, 1, 2].map(|node| cluster.trace_file(node).to_str().unwrap().to_string());
    assert!(run(&["replay", &files[0], &files[1], &files[2]]).status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn messages_and_notifications_cross_chains() {
    let cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
    await_limits(&cluster);
    let (mut client, mut other) = (Client::of(&cluster, 0), Client::of(&cluster, 1));
    for (prefix, payload) in [("", "m".into()), ("s", "m".into()), ("", "m".repeat(600_000))] {
        client.is(&format!("{prefix}publish c before"), "0");
        other.is(&format!("{prefix}subscribe c"), &format!("[{prefix}subscribe c 1]"));
        client.is(&format!("{prefix}publish c {payload}"), "1");
        other.is(&format!("{prefix}unsubscribe"), &format!("[{prefix}message c {payload}]"));
        other.hears(&format!("[{prefix}unsubscribe c 0]"));
    }
    client.is("CONFIG SET notify-keyspace-events E$", "OK");
    other.is("CONFIG GET notify-*", "[notify-keyspace-events $E]");
    let mut subscribers = [0, 1].map(|node| subscriber(&cluster, node, "psubscribe *:set"));
    for key in [0, 1].map(|chain| key_of_chain(chain, 2)) {
        client.is(&format!("SET {key} v"), "OK");
        let event = format!("[pmessage *:set __keyevent@0__:set {key}]");
        subscribers.iter_mut().for_each(|subscriber| subscriber.hears(&event));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_message_waits_for_earlier_commands_for_other_chains() {
    let cluster = with_long_deadline(Protocol::Chain, &["--nodes", "3", "--chains", "3"]);
    let publish = "redis.call('PUBLISH','c','last')";
    let library = format!("#!lua~name=l\nredis.register_function('f',function()~{publish}~end)");
    assert_eq!(ask(&cluster, 0, &format!("FUNCTION LOAD REPLACE {library}")), "l");
    let mut subscriber = subscriber(&cluster, 0, "subscribe c");
    let keys = [0, 1, 2].map(|chain| key_of_chain(chain, 3));
    for (chain, line) in [
        (0, "PUBLISH c last".into()),
        (0, "MULTI; SELECT 1; PUBLISH c last; EXEC".into()),
        (1, format!("MULTI; DEL {}; PUBLISH c last; EXEC", keys[1])),
        (1, format!("EVAL {publish} 1 {}", keys[1])),
        (1, format!("FCALL f 1 {}", keys[1])),
    ] {
        cluster.process(2).signal(Signal::STOP);
        let mut client = Client::of(&cluster, 0);
        client.send(&format!("PING; DEL {}; {line}", keys[2]));
        client.hears("PONG");
        // A script takes two rounds if it is first tried as a read.
        for _ in 0..2 {
            ask(&cluster, 0, &format!("MULTI; DEL {}; PUBLISH c first; EXEC", keys[chain]));
            assert_eq!(subscriber.next().unwrap(), "[message c first]", "{line}");
        }
        cluster.process(2).signal(Signal::CONT);
        subscriber.hears("[message c last]");
    }
}

pub fn key_of_chain(chain: usize, chains: usize) -> String {
    let is_there =
        |key: &String| chainring::node::shard::place(&key.as_str().into(), chains) == chain;
    ('a'..='z').map(String::from).find(is_there).unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_subscriber_is_closed_only_if_another_chain_has_forgotten_its_messages() {
    let mut cluster = three_chains();
    let mut client = subscriber(&cluster, 1, "subscribe c");
    ask(&cluster, 0, "PUBLISH c first");
    client.hears("[message c first]");
    cluster.kill(0);
    cluster.restart(0);
    // A node that starts waits only briefly for the others' counts.
    eventually("it is counted", || ask(&cluster, 0, "PUBSUB NUMSUB c") == "[c 1]");
    assert_eq!(ask(&cluster, 0, "PUBLISH c heard"), "1");
    client.hears("[message c heard]");
    cluster.process(1).signal(Signal::STOP);
    // By then no request for messages is waiting.
    eventually("it is found silent", || ask(&cluster, 0, "PUBSUB NUMSUB c") == "[c 0]");
    ask(&cluster, 0, "PUBLISH c missed");
    ask(&cluster, 0, "PUBLISH other m");
    cluster.kill(0);
    cluster.restart(0);
    cluster.process(1).signal(Signal::CONT);
    ask(&cluster, 0, "PUBLISH c later");
    assert_eq!(client.next(), None);
}

/// Starts three chains of one node each. The loss of one leaves a majority, so none is cut off.
fn three_chains() -> Cluster {
    let cluster = Cluster::made(&["--nodes", "3", "--chains", "3"]);
    await_limits(&cluster);
    cluster
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn sentinel_clients_subscribe_while_another_chain_is_down() {
    let mut cluster = three_chains();
    // Only the second node has begun to read the other chains' messages.
    drop(subscriber(&cluster, 1, "subscribe c"));
    cluster.process(2).signal(Signal::STOP);
    let [mut events, mut early, mut relayed] = [0, 0, 1].map(|node| Client::of(&cluster, node));
    for (prefix, name) in [("", "+sdown"), ("", "switch-master"), ("p", "*")] {
        events.is(&format!("{prefix}subscribe {name}"), &format!("[{prefix}subscribe {name} 1]"));
        events.is(&format!("{prefix}unsubscribe"), &format!("[{prefix}unsubscribe {name} 0]"));
    }
    events.is("SUBSCRIBE +sdown", "[subscribe +sdown 1]");
    early.is("PSUBSCRIBE *", "[psubscribe * 1]");
    relayed.is("PSUBSCRIBE *", "[psubscribe * 1]");
    ask(&cluster, 0, "PUBLISH c during");
    early.hears("[pmessage * c during]");
    relayed.hears("[pmessage * c during]");

    cluster.process(2).signal(Signal::CONT);
    assert_eq!(early.next(), None, "it may have missed the third chain's messages");
    ask(&cluster, 2, &format!("MULTI; DEL {}; PUBLISH c after; EXEC", key_of_chain(2, 3)));
    relayed.hears("[pmessage * c after]");
    cluster.kill(2);
    events.is("UNSUBSCRIBE", "[unsubscribe +sdown 0]");
}
