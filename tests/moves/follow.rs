//! What `import --follow` must not lose or hide, and libraries that the cluster has already.

use super::ask;
use crate::harness::{Cluster, Process, chainring, eventually, has_tool, run, start};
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
        let (mut command, log) =
            (chainring(), cluster.dir.path().join(format!("log-import-{}", source.address.port())));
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_resumed_import_knows_what_its_snapshot_left_out() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    ["SELECT 16", "RPUSH far a b"].iter().for_each(|line| redis.ask::<()>(line).unwrap());
    Import::start(&redis, &cluster, "--follow --partial").says("clients can be switched");
    let resumed = Import::start(&redis, &cluster, "--follow").says("Resuming");
    assert!(!resumed.says("Caught up, but 1 key or command was left out").stop().succeeds());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn beside_a_paused_node_an_import_is_resumed_but_does_not_begin() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let cluster = Cluster::start(3);
    cluster.until_newest_level();
    let redis = source(&cluster);
    cluster.process(2).signal(Signal::STOP);
    let refused = Import::start(&redis, &cluster, "--follow");
    assert!(!refused.says("node 3 may still have its writes").succeeds());
    cluster.process(2).signal(Signal::CONT);
    Import::start(&redis, &cluster, "--follow").says("Caught up");
    cluster.process(2).signal(Signal::STOP);
    Import::start(&redis, &cluster, "--follow").says("Resuming");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
    // A finished move is final.
    empty.ask::<()>("RENAME new newer").unwrap();
    assert!(!Import::start(&empty, &cluster, "--follow").says("the move is over").succeeds());
    assert_eq!(ask::<Vec<String>>(connection, "KEYS *"), ["new"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_lagging_replica_in_place_of_the_source_deletes_nothing() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let (connection, mut replica) = (&mut cluster.connect(0), source(&cluster));
    write(&mut replica, &[&format!("REPLICAOF 127.0.0.1 {}", redis.address.port())]);
    write(&mut redis, &["SET old 1"]);
    eventually("the replica has the key", || replica.ask::<u64>("EXISTS old") == Ok(1));
    let import = Import::start(&redis, &cluster, "--follow").says("Caught up");
    write(&mut replica, &["CLIENT PAUSE 600000 WRITE"]);
    write(&mut redis, &["SET new 1"]);
    eventually("the cluster has both keys", || ask::<u64>(connection, "EXISTS old new") == 2);
    drop(import);
    let refused = Import::start(&replica, &cluster, "--follow");
    assert!(!refused.says("If the source is a replica, name its primary").succeeds());
    assert_eq!(ask::<u64>(connection, "EXISTS old new"), 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_key_that_is_renewed_while_the_source_lags_does_not_expire() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let (connection, mut replica) = (&mut cluster.connect(0), source(&cluster));
    write(&mut replica, &[&format!("REPLICAOF 127.0.0.1 {}", redis.address.port())]);
    write(&mut redis, &["SET first 1"]);
    eventually("the replica has the key", || replica.ask::<u64>("EXISTS first") == Ok(1));
    let _import = Import::start(&replica, &cluster, "--follow").says("Caught up");
    write(&mut redis, &["MULTI", "SET session 1 EX 3", "SET timer 1 EX 6", "EXEC", "WAIT 1 0"]);
    write(&mut replica, &["CLIENT PAUSE 600000 WRITE"]);
    assert_eq!(redis.ask::<u64>("PERSIST session"), Ok(1));
    eventually("the first deadline is long past", || {
        write(&mut redis, &["INCR traffic"]);
        redis.ask::<u64>("EXISTS timer") == Ok(0)
    });
    write(&mut replica, &["CLIENT UNPAUSE"]);
    write(&mut redis, &["SET last 1"]);
    eventually("the cluster has caught up", || ask::<u64>(connection, "EXISTS last") == 1);
    assert_eq!(ask::<i64>(connection, "TTL session"), -1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_flush_empties_all_chains_or_none() {
    let Some((mut redis, cluster)) = set_up("2") else { return };
    let import = Import::start(&redis, &cluster, "--follow").says("Caught up");
    let (connection, set) = (&mut cluster.connect(0), "MSET a 1 b 1 c 1 d 1 e 1 f 1");
    write(&mut redis, &[set, "FLUSHALL", "WAIT 1 0"]);
    assert_eq!(ask::<Vec<String>>(connection, "KEYS *").len(), 0);
    redis::cmd("INCR").arg("own").exec(connection).unwrap();
    write(&mut redis, &[set, "WAIT 1 0", "FLUSHALL"]);
    assert!(!import.succeeds());
    assert_eq!(ask::<Vec<String>>(connection, "KEYS *").len(), 7);
}

fn write(redis: &mut Redis, lines: &[&str]) {
    lines.iter().for_each(|line| redis.ask::<()>(line).unwrap());
}

fn await_state(cluster: &Cluster, state: &str) {
    eventually(state, || field(cluster, 0, "import_state").as_deref() == Some(state));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_conflict_ends_the_import_and_is_shown_until_that_is_abandoned() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    write(&mut redis, &["SET session old"]);
    let import = Import::start(&redis, &cluster, "--follow").says("Caught up");
    assert!(!Import::start(&source(&cluster), &cluster, "--follow").succeeds());
    await_state(&cluster, "following");
    ask::<()>(&mut cluster.connect(0), "SET session renewed");
    write(&mut redis, &["PEXPIRE session 1"]);
    assert!(!import.says("a key that a client of the cluster wrote").succeeds());
    for options in ["--follow --replace", "--replace"] {
        assert!(!Import::start(&redis, &cluster, options).says("--abandon` first").succeeds());
    }
    assert_eq!(ask::<String>(&mut cluster.connect(0), "GET session"), "renewed");
    await_state(&cluster, "failed");
    assert!(field(&cluster, 0, "warnings").unwrap().contains("--abandon"));
    let file = cluster.file().display().to_string();
    assert!(run(&["import", "--abandon", "--config", &file]).status.success());
    await_state(&cluster, "none");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_move_finishes_only_at_a_quiet_primary_and_resumes_until_then() {
    let Some((mut redis, cluster)) = set_up("2") else { return };
    let (mut replica, mut orders) = (source(&cluster), 0);
    write(&mut replica, &[&format!("REPLICAOF 127.0.0.1 {}", redis.address.port())]);
    write(&mut redis, &["MSET a 1 b 1", "WAIT 1 0"]);
    let mut import = Import::start(&redis, &cluster, "--follow").says("Caught up").stop();
    eventually("the importer exits", || {
        orders = redis.ask("INCR orders").unwrap();
        import.0.0.try_wait().unwrap().is_some()
    });
    assert!(!import.says("still being written to").succeeds());

    for line in ["DEL a", "SET own 1 EX 999"] {
        ask::<()>(&mut cluster.connect(0), line);
    }
    write(&mut redis, &["CONFIG SET repl-ping-replica-period 999"]);
    let import = Import::start(&redis, &cluster, "--follow").says("Resuming").says("Caught up");
    write(&mut redis, &["SET c 1", "WAIT 2 0"]);
    write(&mut replica, &["REPLICAOF NO ONE", "INCR orders"]);
    assert!(!import.stop().says("has left the source").succeeds());
    let repeated = Import::start(&redis, &cluster, "--follow").says("min-replicas-to-write");
    assert!(!repeated.says("Resuming").stop().says("has left the source").succeeds());
    assert!(Import::start(&replica, &cluster, "--follow").says("Resuming").stop().succeeds());
    assert_eq!(ask::<u64>(&mut cluster.connect(0), "GET orders"), orders + 1_u64);
    await_state(&cluster, "finished");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_that_is_ahead_skips_what_it_has_and_a_missing_key_is_noticed() {
    let Some((mut redis, cluster)) = set_up("2") else { return };
    let connection = &mut cluster.connect(0);
    Import::start(&redis, &cluster, "--follow").says("Caught up");
    write(&mut redis, &["MSET a 1 b 1 c 1 d 1 e 1 f 1"]);
    // One chain claims to have that command, and lacks it.
    let info: redis::InfoDict = redis.ask("INFO replication").unwrap();
    let place = ["master_replid", "master_repl_offset"].map(|it| info.get::<String>(it).unwrap());
    let (from, ..): (String, (), (), ()) = ask(connection, "IMPORT STATE a");
    let to = format!("x {} 0", place.join(" "));
    redis::cmd("IMPORT").arg(("APPLY", "a", from, to, 0)).exec(connection).unwrap();
    write(&mut redis, &["INCR a"]);
    let import = Import::start(&redis, &cluster, "--follow").says("Resuming").stop();
    assert!(!import.says("database 0 has 6 keys at the source").succeeds());
    assert_eq!(ask::<u8>(connection, "GET a"), 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_comparison_names_each_kind_of_difference() {
    let Some((mut redis, _dir)) = super::filled() else { return };
    let cluster = Cluster::start(1);
    assert!(Import::start(&redis, &cluster, "").succeeds());
    assert!(Import::start(&redis, &cluster, "--compare").says("16 keys are equal").succeeds());
    let changes = [
        ("DEL plain", "`plain` is only in the cluster"),
        ("SET new 1", "`new` is not in the cluster"),
        ("PEXPIREAT session 4102444800001", "`session` has another deadline"),
        ("RPOPLPUSH queue queue", "`queue` has another value"),
        ("HSET hash field-7 8", "`hash` has another value"),
        ("SREM set member-7", "`set` has another value"),
        ("ZADD scores 0.2 tenth", "`scores` has another value"),
        ("XACK events workers 5-7", "`events` has another value"),
    ];
    write(&mut redis, &changes.map(|(line, _)| line));
    let import = Import::start(&redis, &cluster, "--compare").says("8 keys or libraries differ");
    assert!(!changes.iter().fold(import, |import, (_, text)| import.says(text)).succeeds());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_check_finds_out_without_a_snapshot_whether_the_source_can_be_followed() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    assert!(Import::start(&redis, &cluster, "--follow --check").succeeds());
    assert!(redis.ask::<String>("INFO stats").unwrap().contains("sync_full:0"));
    write(&mut redis, &["ACL SETUSER default -psync"]);
    assert!(!Import::start(&redis, &cluster, "--follow --check").says("+psync").succeeds());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_load_that_is_sent_again_reaches_an_importing_chain() {
    use crate::batches::client::Client;
    let Some((redis, mut cluster)) = set_up("2") else { return };
    cluster.until_newest_level();
    let _import = Import::start(&redis, &cluster, "--follow");
    await_state(&cluster, "following");
    cluster.kill(1);
    let load = "FUNCTION LOAD #!lua~name=l\nredis.register_function('f',function()~return~1~end)";
    let call = |chain| format!("FCALL f 1 {}", crate::any_node::key_of_chain(chain, 2));
    eventually("the first chain has it", || {
        Client::of(&cluster, 0).ask(load);
        Client::of(&cluster, 0).ask(&call(0)) == "1"
    });
    cluster.restart(1);
    eventually("it is answered", || Client::of(&cluster, 0).ask(load).contains("already exists"));
    eventually("the second chain has it", || Client::of(&cluster, 0).ask(&call(1)) == "1");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_plain_copy_of_a_replica_fails_unless_that_has_all_of_its_primary() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let mut replica = source(&cluster);
    write(&mut replica, &[&format!("REPLICAOF 127.0.0.1 {}", redis.address.port())]);
    write(&mut redis, &["SET old 1", "WAIT 1 0"]);
    assert!(Import::start(&replica, &cluster, "").says("is a replica of").succeeds());
    write(&mut replica, &["CLIENT PAUSE 600000 WRITE"]);
    write(&mut redis, &["SET new 1"]);
    let stale = Import::start(&replica, &cluster, "--replace");
    assert!(!stale.says("lacks its newest writes").succeeds());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_source_that_hides_its_functions_is_not_taken_to_have_none() {
    let Some((mut redis, cluster)) = set_up("1") else { return };
    let code = "#!lua name=l\nredis.register_function('f', function() end)";
    redis::cmd("FUNCTION").arg(("LOAD", code)).exec(&mut redis.connection).unwrap();
    write(&mut redis, &["ACL SETUSER default -function"]);
    assert!(!Import::start(&redis, &cluster, "").says("functions are left out").succeeds());
}
