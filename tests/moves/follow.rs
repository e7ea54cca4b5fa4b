//! What `import --follow` must not lose or hide, and libraries that the cluster has already.

use super::ask;
use crate::harness::{Cluster, Process, chainring, eventually, has_tool, start};
use crate::limits::await_limits;
use crate::monitoring::field;
use crate::outputs::Redis;
use rustix::process::Signal;
use std::fs;
use std::path::PathBuf;

/// Starts a source, and a cluster with one node for each chain.
fn set_up(chains: &str) -> Option<(Redis, Cluster)> {
    has_tool("redis-server", &["--version"]).then(|| {
        let cluster = Cluster::made(&["--nodes", chains, "--chains", chains]);
        await_limits(&cluster);
        (source(&cluster), cluster)
    })
}

fn source(cluster: &Cluster) -> Redis {
    Redis::start(cluster.dir.path(), &["--repl-diskless-sync-delay", "0", "--databases", "17"])
}

/// A running `import`, and its output. Dropping it kills the process.
struct Import(Process, PathBuf);

impl Import {
    fn start(source: &Redis, cluster: &Cluster, options: &str) -> Self {
        let (mut command, log) = (chainring(), cluster.dir.path().join("log-import"));
        fs::write(&log, "").unwrap();
        command.args(["import", "--from", &source.address.to_string(), "--config"]);
        Import(start(command.arg(cluster.file()).args(options.split_whitespace()), &log), log)
    }

    fn says(self, text: &str) -> Self {
        eventually(text, || fs::read_to_string(&self.1).unwrap().contains(text));
        self
    }

    fn succeeds(mut self) -> bool {
        self.0.0.wait().unwrap().success()
    }

    fn stop(self) -> Self {
        self.0.signal(Signal::INT);
        self
    }
}

#[test]
fn a_resumed_import_knows_what_its_snapshot_left_out() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    ["SELECT 16", "RPUSH far a b"].iter().for_each(|line| redis.ask::<()>(line).unwrap());
    Import::start(&redis, &cluster, "--follow --partial").says("clients can be switched");
    let resumed = Import::start(&redis, &cluster, "--follow").says("Resuming");
    assert!(!resumed.says("Caught up, but 1 key or command was left out").stop().succeeds());
}

#[test]
fn an_empty_server_in_place_of_the_source_deletes_nothing() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let connection = &mut cluster.connect(0);
    redis.ask::<()>("SET only copy").unwrap();
    Import::start(&redis, &cluster, "--follow").says("Caught up");
    let mut empty = source(&cluster);
    let refused = Import::start(&empty, &cluster, "--follow");
    assert!(!refused.says("the cluster may have the only copy").succeeds());
    assert_eq!(ask::<String>(connection, "GET only"), "copy");

    ask::<()>(connection, "FLUSHALL");
    empty.ask::<()>("SET new 1").unwrap();
    assert!(Import::start(&empty, &cluster, "--follow").says("Caught up").stop().succeeds());
    // The same log has all that was imported from it.
    empty.ask::<()>("RENAME new newer").unwrap();
    assert!(Import::start(&empty, &cluster, "--follow").says("Caught up").stop().succeeds());
    assert_eq!(ask::<Vec<String>>(connection, "KEYS *"), ["newer"]);
}

#[test]
fn a_flush_empties_all_chains_or_none() {
    let Some((mut redis, cluster)) = set_up("2") else { return };
    let import = Import::start(&redis, &cluster, "--follow").says("Caught up");
    for left in [0, 7] {
        for line in ["MSET a 1 b 1 c 1 d 1 e 1 f 1", "FLUSHALL", "WAIT 1 0"] {
            redis.ask::<()>(line).unwrap();
        }
        assert_eq!(ask::<Vec<String>>(&mut cluster.connect(0), "KEYS *").len(), left);
        redis::cmd("INCR").arg("own").exec(&mut cluster.connect(0)).unwrap();
    }
    assert!(!import.stop().succeeds());
}

#[test]
fn an_idle_source_is_asked_more_often_than_the_cluster_is_written_to() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let _import = Import::start(&redis, &cluster, "--follow").says("lag: none");
    let committed = || field(&cluster, 0, "committed").unwrap().parse::<u64>().unwrap();
    let before = committed();
    redis.ask::<()>("CONFIG RESETSTAT").unwrap();
    let mut own_calls = 0..;
    eventually("the lag has been measured ten times", || {
        let stats: String = redis.ask("INFO commandstats").unwrap();
        let calls = stats.split_once("cmdstat_info:calls=").and_then(|it| it.1.split(',').next());
        calls.map_or(0, |it| it.parse().unwrap()) >= own_calls.next().unwrap() + 10
    });
    assert!(committed() < before + 5);
}

#[test]
fn a_library_is_overwritten_only_with_replace() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let connection = &mut cluster.connect(0);
    for (server, result) in [(&mut *connection, 1), (&mut redis.connection, 2)] {
        let code =
            format!("#!lua name=l\nredis.register_function('f', function() return {result} end)");
        redis::cmd("FUNCTION").arg(("LOAD", code)).exec(server).unwrap();
    }
    for options in ["", "--follow"] {
        assert!(!Import::start(&redis, &cluster, options).says("pass --replace").succeeds());
        assert_eq!(ask::<u8>(connection, "FCALL f 0"), 1);
    }
    assert!(Import::start(&redis, &cluster, "--replace").succeeds());
    assert_eq!(ask::<u8>(connection, "FCALL f 0"), 2);
}

#[test]
fn the_source_neither_fails_over_to_the_importer_nor_waits_for_it_to_shut_down() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let _import = Import::start(&redis, &cluster, "--follow").says("Caught up");
    for line in ["SET k v", "WAIT 1 0", "FAILOVER TIMEOUT 2000"] {
        redis.ask::<()>(line).unwrap();
    }
    eventually("the failover finds no replica", || {
        let info: String = redis.ask("INFO replication").unwrap();
        assert!(info.contains("role:master"), "{info}");
        info.contains("no-failover")
    });
    redis.ask::<()>("CONFIG SET shutdown-timeout 600").unwrap();
    assert!(!redis.ask::<()>("SHUTDOWN").unwrap_err().is_timeout());
}
