//! The cluster's time, under clocks that are wrong and nodes that stop.

use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, eventually, run};
use rustix::process::Signal;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const YEAR_MS: i64 = 365 * 86_400_000;

const WRITE_AND_TIME: &str = "redis.call('INCR',KEYS[1])~return~redis.call('TIME')";

/// Sets the wall clock of a node ahead. `file` is the cluster file.
pub fn shift(file: &Path, node: usize, millis: i64) {
    let path = file.with_file_name(format!("node-{}", node + 1)).join("clock-shift");
    chainring::config::write(&path, &millis.to_string()).unwrap();
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// Returns the reply to `TIME` at the end of `reply`, in microseconds.
fn micros(reply: &str) -> Option<i64> {
    let (seconds, micros) = reply.rsplit_once('[')?.1.trim_end_matches(']').split_once(' ')?;
    Some(seconds.parse::<i64>().ok()? * 1_000_000 + micros.parse::<i64>().ok()?)
}

fn info(cluster: &Cluster, node: usize, field: &str) -> String {
    let info: String = redis::cmd("INFO").query(&mut cluster.connect(node)).unwrap();
    let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.unwrap().to_string()
}

/// Returns whether a node has a time. Fails if that is off by more than half the margin.
fn has_time(cluster: &Cluster, node: usize) -> bool {
    let (before, time, after) = (now(), info(cluster, node, "cluster_time_ms"), now());
    let is_right = |time| (before - 50..=after + 50).contains(&time);
    assert!(time.is_empty() || time.parse().is_ok_and(is_right), "{time} at {before}");
    !time.is_empty()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn one_clock_that_is_a_year_ahead_is_named_and_ignored() {
    let before_start = Some((|file| shift(file, 0, YEAR_MS)) as fn(&Path));
    let mut cluster = Cluster::set_up(Setup { before_start, ..Setup::default() });
    let named = "the clock of node 1 is 365 days ahead, so expiry ignores it";
    for node in 0..3 {
        eventually("the node has a time", || has_time(&cluster, node));
        eventually("INFO names the clock", || info(&cluster, node, "warnings").contains(named));
        let log = || std::fs::read_to_string(cluster.log_file(node)).unwrap();
        eventually("the log names the clock", || log().contains(named));
    }
    eventually("status names the clock", || {
        let words = cluster.words();
        words.contains("HEALTHY") && words.contains(named)
    });

    shift(&cluster.file(), 1, -YEAR_MS);
    eventually("no two clocks agree", || info(&cluster, 2, "warnings").contains("node 2 is 365"));
    assert!(has_time(&cluster, 2), "a running node keeps its time");
    cluster.restart_all();
    eventually("it has no time", || info(&cluster, 2, "problems").contains("no key expires"));
    assert!(!has_time(&cluster, 2) && cluster.words().contains("DEGRADED"));
    let mut client = Client::of(&cluster, 2);
    eventually("the chain takes writes", || client.ask("SET other 1") == "OK");
    client.is("MULTI; INCR n; EXPIRE n 9; SELECT 1", "OK; QUEUED; QUEUED; QUEUED");
    for line in
        ["EXEC", "XADD s * f v", "EVAL redis.call('INCR','n')~redis.pcall('EXPIRE','n',9) 0"]
    {
        assert!(client.ask(line).starts_with("-TRYAGAIN"), "{line}");
    }
    let replies = client.ask("INCR n; EXPIRE n 9");
    assert!(replies.starts_with("1; -UNKNOWN in a pipeline"), "{replies}");
    Client::of(&cluster, 2).is("GET n", "1");

    (0..2).for_each(|node| shift(&cluster.file(), node, 0));
    eventually("all agree", || has_time(&cluster, 2) && info(&cluster, 2, "warnings").is_empty());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_time_is_there_through_a_failover_and_after_a_restart() {
    let mut cluster = Cluster::start(3);
    eventually("the node has a time", || has_time(&cluster, 1));
    cluster.kill(0);
    eventually("the head is replaced", || {
        assert!(has_time(&cluster, 1));
        info(&cluster, 1, "chain_role") == "head"
    });
    cluster.restart(1);
    eventually("the node has a time", || has_time(&cluster, 1));

    // One of three is no majority.
    cluster.kill(2);
    cluster.restart(1);
    assert!(!has_time(&cluster, 1));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_serves_alone_uses_its_own_clock() {
    assert!(has_time(&Cluster::start(1), 0));
    let mut two = Cluster::start(2);
    two.kill(1);
    two.restart(0);
    eventually("the node has a time", || has_time(&two, 0));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_slow_clock_does_not_move_the_time_while_another_node_is_down() {
    let mut cluster = Cluster::start(3);
    eventually("the nodes have a time", || has_time(&cluster, 0) && has_time(&cluster, 1));
    cluster.kill(2);
    shift(&cluster.file(), 1, -4000);
    for node in 0..2 {
        eventually("it has compared", || info(&cluster, node, "warnings").contains("4 seconds"));
        assert!(has_time(&cluster, node));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_sole_coordinator_that_starts_first_waits_for_other_clocks() {
    let mut cluster = Cluster::made(&["--nodes", "3", "--coordinators", "1"]);
    eventually("the key is set", || Client::of(&cluster, 0).ask("SET k v EX 3600") == "OK");
    (0..3).for_each(|node| cluster.kill(node));
    shift(&cluster.file(), 0, YEAR_MS);
    cluster.restart(0);
    let started = Instant::now();
    eventually("it has been alone for many rounds", || {
        assert!(!has_time(&cluster, 0));
        started.elapsed() > Duration::from_secs(1)
    });
    (1..3).for_each(|node| cluster.restart(node));
    eventually("the key is renewed", || Client::of(&cluster, 0).ask("EXPIRE k 3600") == "1");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn restarted_nodes_adopt_the_time_of_a_running_one() {
    let mut cluster = Cluster::start(3);
    eventually("the node has a time", || has_time(&cluster, 1));
    cluster.kill(2);
    shift(&cluster.file(), 0, YEAR_MS);
    cluster.restart(0);
    eventually("the time is adopted", || has_time(&cluster, 0));
    eventually("a lock is taken", || Client::of(&cluster, 1).ask("SET lock 1 PX 50") == "OK");
    eventually("it ends", || Client::of(&cluster, 1).ask("GET lock") == "nil");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn nodes_of_two_chains_do_not_confirm_each_others_clock() {
    let mut cluster = Cluster::made(&["--nodes", "6", "--chains", "2"]);
    (0..6).for_each(|node| cluster.kill(node));
    for node in [0, 3] {
        shift(&cluster.file(), node, YEAR_MS);
        cluster.restart(node);
    }
    cluster.restart(1);
    eventually("it has compared", || {
        !has_time(&cluster, 0) && info(&cluster, 0, "problems").contains("node 2")
    });
    cluster.restart(2);
    eventually("it has the right time", || has_time(&cluster, 0));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_command_waits_for_the_time() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let before_start = Some((|file| shift(file, 1, YEAR_MS)) as fn(&Path));
        let options = &["--nodes", "2"];
        let cluster =
            Cluster::set_up(Setup { protocol, options, before_start, ..Setup::default() });
        let (mut client, mut other) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
        eventually("it takes writes", || client.ask("SET n 0") == "OK");
        eventually("it has no time", || info(&cluster, 0, "problems").contains("no key expires"));
        let sent = Instant::now();
        client.send("EVAL redis.call('INCR',KEYS[1])~return~redis.call('EXPIRE',KEYS[1],99) 1 n");
        (0..3).for_each(|_| other.is("INCRBY n 0", "0"));
        shift(&cluster.file(), 1, 0);
        let reply = client.next().unwrap();
        // A busy machine may use up the wait.
        let gave_up = reply.starts_with("-TRYAGAIN") && sent.elapsed() >= Duration::from_secs(1);
        assert!(reply == "1" || gave_up, "{reply}");
        other.is("GET n", if gave_up { "0" } else { "1" });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_delayed_command_gets_the_time_of_its_execution() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let cluster = Cluster::of(protocol, 3);
        let mut client = Client::of(&cluster, 2);
        eventually("a delayed command is answered", || {
            (0..2).for_each(|node| cluster.process(node).signal(Signal::STOP));
            std::thread::sleep(Duration::from_millis(50));
            client.send(&format!("EVAL {WRITE_AND_TIME} 1 key{}", now()));
            std::thread::sleep(Duration::from_millis(200));
            let resumed = now();
            (0..2).for_each(|node| cluster.process(node).signal(Signal::CONT));
            let time = micros(&client.next().unwrap());
            time.inspect(|time| assert!(time / 1000 >= resumed - 50, "{time} {resumed}")).is_some()
        });
    }
}

/// Sets all clocks, and waits until each node's `TIME` follows them.
fn shift_all(cluster: &Cluster, millis: i64, mut meanwhile: impl FnMut()) {
    (0..3).for_each(|node| shift(&cluster.file(), node, millis));
    for node in 0..3 {
        let mut client = Client::of(cluster, node);
        eventually("the node follows the clocks", || {
            meanwhile();
            let time = micros(&client.ask("TIME"));
            time.is_some_and(|time| (time / 1000 - millis - now()).abs() <= 50)
        });
    }
}

fn follows_all_clocks_and_replays(protocol: Protocol) {
    let mut cluster = Cluster::traced(protocol, 3);
    shift_all(&cluster, YEAR_MS, || ());
    cluster.until_newest_level();
    let (mut clients, mut last) = ([0, 1, 2].map(|node| Client::of(&cluster, node)), 0);
    // Nodes follow this small step back at different moments.
    shift_all(&cluster, YEAR_MS - 300, || {
        let replies = clients.iter_mut().map(|it| it.ask(&format!("EVAL {WRITE_AND_TIME} 1 k")));
        for time in replies.filter_map(|reply| micros(&reply)) {
            assert!(time > std::mem::replace(&mut last, time), "the time went back to {time}");
        }
    });
    assert!(last / 1000 > now() + YEAR_MS / 2);

    shift_all(&cluster, 0, || ());
    eventually("the key is set", || clients[0].ask("SET k v PX 50") == "OK");
    eventually("the key expires", || clients[1].ask("GET k") == "nil");
    cluster.stop();
    let traces = [0, 1, 2].map(|node| cluster.trace_file(node).display().to_string());
    let replay = run(&["replay", &traces[0], &traces[1], &traces[2]]);
    assert!(replay.status.success(), "{}", String::from_utf8_lossy(&replay.stderr));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chains_time_waits_out_a_small_step_back_and_follows_a_correction_of_a_year() {
    follows_all_clocks_and_replays(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_rings_time_waits_out_a_small_step_back_and_follows_a_correction_of_a_year() {
    follows_all_clocks_and_replays(Protocol::Ring);
}

/// The fourth node is down, so the head's start takes a second, in which commands reach it.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_head_that_has_just_restarted_shows_no_expired_key() {
    fn keep_the_head(file: &Path) {
        let text = std::fs::read_to_string(file).unwrap();
        std::fs::write(file, format!("min-copies = 3\n{text}")).unwrap();
    }
    let options = &["--nodes", "4"];
    let mut cluster =
        Cluster::set_up(Setup { options, before_start: Some(keep_the_head), ..Setup::default() });
    cluster.kill(3);
    eventually("the key is set", || Client::of(&cluster, 1).ask("SET k v PX 300") == "OK");
    let expired = now() + 400;
    cluster.kill(0);
    eventually("it has expired", || now() > expired);
    let clients = Vec::from_iter((0..70).map(|_| Client::of(&cluster, 1)));
    let replies = std::thread::scope(|scope| {
        scope.spawn(|| cluster.restart(0));
        let send = |mut client: Client| {
            std::thread::sleep(Duration::from_millis(20));
            client.send("EXISTS k");
            client
        };
        let clients = Vec::from_iter(clients.into_iter().map(send));
        Vec::from_iter(clients.into_iter().filter_map(|mut client| client.next()))
    });
    assert!(!replies.contains(&"1".into()), "{replies:?}");
    eventually("it is deleted", || Client::of(&cluster, 1).ask("EXISTS k") == "0");
}
