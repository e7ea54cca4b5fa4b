//! `SLOWLOG`, the statistics in `INFO`, and `MEMORY USAGE`, as Redis's tools read them.

use super::{field, http, metric, send};
use crate::harness::{Cluster, Protocol, answer, eventually, has_tool, output};
use std::process::Command;

/// An id, a time, microseconds, the words, the client's address and its name.
type Entry = (u64, u64, u64, Vec<String>, String, String);

/// A number in a field like `calls=3,usec=7`.
fn part(field: &str, name: &str) -> f64 {
    let mut parts = field.split(',').filter_map(|part| part.split_once('='));
    parts.find(|(its, _)| *its == name).expect(field).1.parse().unwrap()
}

fn counts(cluster: &Cluster, command: &str) -> Option<[f64; 3]> {
    let stats = field(cluster, 0, &format!("cmdstat_{command}"))?;
    Some(["calls", "rejected_calls", "failed_calls"].map(|name| part(&stats, name)))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn commands_and_errors_are_counted_until_they_are_reset() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let cluster = Cluster::of(protocol, 1);
        let mut client = cluster.connect(0);
        answer(|| send::<()>(&mut client, "SET word text"));
        send::<()>(&mut client, "CONFIG RESETSTAT").unwrap();
        let mut pipeline = redis::pipe();
        for number in 0..300 {
            pipeline.set(number, "value").get("word").get("absent");
        }
        pipeline.exec(&mut client).unwrap();
        for line in ["INCR word", "GET", "NO-SUCH-COMMAND"] {
            send::<()>(&mut client, line).unwrap_err();
        }
        assert_eq!(counts(&cluster, "set"), Some([300.0, 0.0, 0.0]));
        assert_eq!(counts(&cluster, "get"), Some([600.0, 1.0, 0.0]));
        assert_eq!(counts(&cluster, "incr"), Some([1.0, 0.0, 1.0]));
        assert_eq!(counts(&cluster, "config|resetstat"), Some([1.0, 0.0, 0.0]));
        assert_eq!(field(&cluster, 0, "errorstat_ERR").unwrap(), "count=3");
        assert_eq!(field(&cluster, 0, "total_error_replies").unwrap(), "3");
        let latency = field(&cluster, 0, "latency_percentiles_usec_set").unwrap();
        assert!(0.0 < part(&latency, "p50") && part(&latency, "p50") <= part(&latency, "p99.9"));

        send::<()>(&mut client, "CONFIG RESETSTAT").unwrap();
        assert_eq!((counts(&cluster, "set"), field(&cluster, 0, "errorstat_ERR")), (None, None));
        let series = "chainring_command_duration_seconds_count{command=\"get\"}";
        assert_eq!(metric(http(&cluster, 0), series), 600.0);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_slow_log_has_slow_commands_but_no_passwords_and_no_time_spent_blocked() {
    let cluster = Cluster::start(1);
    let mut client = cluster.connect(0);
    answer(|| send::<()>(&mut client, "SET key value"));
    for line in ["CLIENT SETNAME worker", "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 3"]
    {
        send::<()>(&mut client, line).unwrap();
    }
    send::<()>(&mut client, "AUTH secret").unwrap_err();
    send::<()>(&mut client, &format!("SET key {}", "x".repeat(130))).unwrap();
    send::<()>(&mut client, "BLPOP nothing 2").unwrap();
    let entries: Vec<Entry> = send(&mut client, "SLOWLOG GET -1").unwrap();
    let cut = format!("SET key {}... (2 more bytes)", "x".repeat(128));
    let commands: Vec<_> = entries.iter().map(|entry| entry.3.join(" ")).collect();
    assert_eq!(commands, ["BLPOP nothing 2", &cut, "AUTH (redacted)"]);
    let (id, _, blocked, _, address, name) = &entries[0];
    assert!(*id == entries[1].0 + 1 && address.starts_with("127.0.0.1:") && name == "worker");
    assert!(*blocked < 2_000_000 && entries[1].2 > 0, "{entries:?}");
    assert_eq!(counts(&cluster, "blpop"), Some([1.0, 0.0, 0.0]));

    for (threshold, length) in [(-1, 0), (60_000_000, 0), (1, 1)] {
        send::<()>(&mut client, "CONFIG SET slowlog-log-slower-than -1").unwrap();
        send::<()>(&mut client, "SLOWLOG RESET").unwrap();
        let set = format!("CONFIG SET slowlog-log-slower-than {threshold}");
        send::<()>(&mut client, &set).unwrap();
        send::<()>(&mut client, "DEL key").unwrap();
        let entries: Vec<Entry> = send(&mut client, "SLOWLOG GET").unwrap();
        assert_eq!(entries.iter().filter(|entry| entry.3[0] == "DEL").count(), length);
    }
    for line in ["CONFIG SET slowlog-max-len 10001", "SLOWLOG GET -2"] {
        send::<()>(&mut client, line).unwrap_err();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_member_counts_the_keys_that_expire_and_no_others() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.connect(0);
    for line in ["SET deleted v EX 1000", "DEL deleted", "SET kept v EX 1000"] {
        answer(|| send::<()>(&mut client, line));
    }
    for key in ["a", "b", "c"] {
        send::<()>(&mut client, &format!("SET {key} v PX 1")).unwrap();
    }
    let expired = |cluster: &Cluster, node| field(cluster, node, "expired_keys").unwrap();
    eventually("three have expired", || (0..3).all(|node| expired(&cluster, node) == "3"));
    cluster.stop();
    cluster.restart_all();
    answer(|| send::<()>(&mut cluster.connect(0), "SET kept v"));
    assert_eq!(expired(&cluster, 0), "0");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn redis_cli_finds_the_largest_key_by_memory_usage() {
    if !has_tool("redis-cli", &["--version"]) {
        return;
    }
    let cluster = Cluster::start(1);
    let mut client = cluster.connect(0);
    answer(|| send::<()>(&mut client, "RPUSH small a b c d"));
    send::<()>(&mut client, &format!("RPUSH large {}", "x".repeat(5000))).unwrap();
    assert!((5000..5200).contains(&send::<u64>(&mut client, "MEMORY USAGE large").unwrap()));
    let port = cluster.resp[0].port().to_string();
    let said = output(Command::new("redis-cli").args(["-p", &port, "--memkeys"])).stdout;
    let said = String::from_utf8_lossy(&said);
    assert!(said.lines().any(|it| it.contains("list found") && it.contains("large")), "{said}");
}
