//! Keys of every type, with deadlines and databases, through `export` and `import`. A real Redis
//! makes them, and is what they are compared with.

mod follow;
mod large;

use crate::harness::{
    Cluster, Protocol, answer, chainring, eventually, has_tool, output, run, start,
};
use crate::limits::await_limits;
use crate::outputs::Redis;
use chainring::node::stores::Rescue;
use chainring_client::Connection;
use redis::Value;
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output};
use tempfile::TempDir;

/// The year 2100.
const DEADLINE: &str = "4102444800000";

/// Words are separated by spaces. `N` stands for each number of a long collection.
fn lines() -> Vec<String> {
    let each = |element: &str| {
        (0..2100).map(|n| element.replace('N', &n.to_string())).collect::<Vec<_>>().join(" ")
    };
    let mut lines = vec![
        "SET plain 1".to_string(),
        format!("SET session \r\n\0 PXAT {DEADLINE}"),
        format!("SET {} long-key", "k".repeat(3000)),
        format!("RPUSH queue {}", each("job-N")),
        format!("PEXPIREAT queue {DEADLINE}"),
        format!("RPUSH heavy {}", ["a", "b", "c"].map(|it| it.repeat(600_000)).join(" ")),
        format!("HSET hash {}", each("field-N N")),
        format!("SADD set {}", each("member-N")),
        format!("ZADD scores inf top -inf bottom 0.1 tenth 1e300 huge {}", each("N.5 member-N")),
    ];
    lines.extend((1..1100).map(|n| format!("XADD events {n}-7 n {n} n again")));
    let rest = [
        "XDEL events 1099-7 3-7",
        "XGROUP CREATE events workers 0",
        "XGROUP CREATE events late $",
        "XGROUP CREATECONSUMER events workers idle",
        "XREADGROUP GROUP workers ann COUNT 1050 STREAMS events >",
        "XACK events workers 2-7",
        "XCLAIM events workers bob 0 4-7",
        "XGROUP CREATE empty readers $ MKSTREAM",
        "XDEL events 5-7 1000-7",
        "XADD trimmed 5-5 a b",
        "XGROUP CREATE trimmed readers 0",
        "XREADGROUP GROUP readers ann STREAMS trimmed >",
        "XTRIM trimmed MAXLEN 0",
        // As in a stream from Redis 6, the count lacks the message that was trimmed.
        "XSETID trimmed 5-5 ENTRIESADDED 0",
        "SELECT 15",
        "SET plain other",
        "RPUSH queue only",
        "HSET hash a  ",
        "SADD set 1 2",
        "ZADD scores 1 a",
        "SELECT 0",
    ];
    lines.extend(rest.map(|line| line.strip_suffix(' ').unwrap_or(line).to_string()));
    lines
}

/// A Redis that has all these keys, and a directory for files. `None` if a tool is missing.
fn filled() -> Option<(Redis, TempDir)> {
    let has_tools = ["redis-server", "redis-cli"].iter().all(|it| has_tool(it, &["--version"]));
    let dir = tempfile::tempdir().ok().filter(|_| has_tools)?;
    let mut redis = Redis::start(dir.path(), &[]);
    lines().iter().for_each(|line| redis.ask::<()>(line).unwrap());
    Some((redis, dir))
}

fn ask<T: redis::FromRedisValue>(connection: &mut Connection, line: &str) -> T {
    let words: Vec<_> = line.split(' ').collect();
    answer(|| redis::cmd(words[0]).arg(&words[1..]).query(connection))
}

/// All of a stream but for its times and its encoding.
fn stream(connection: &mut Connection, key: &str) -> String {
    let mut info: BTreeMap<String, Value> = ask(connection, &format!("XINFO STREAM {key}"));
    info.retain(|name, _| !name.starts_with("radix") && name != "recorded-first-entry-id");
    let entries: Value = ask(connection, &format!("XRANGE {key} - +"));
    let mut said = format!("{info:?} {entries:?}");
    for mut group in ask::<Vec<BTreeMap<String, Value>>>(connection, &format!("XINFO GROUPS {key}"))
    {
        group.remove("lag");
        let name: String = redis::from_redis_value_ref(&group["name"]).unwrap();
        let pending: Vec<(String, String, i64, u64)> =
            ask(connection, &format!("XPENDING {key} {name} - + 5000"));
        let pending: Vec<_> = pending.iter().map(|(id, by, _, count)| (id, by, count)).collect();
        said += &format!("{group:?} {pending:?}");
    }
    said
}

/// What each key of a server holds, and its deadline.
fn contents(connection: &mut Connection) -> BTreeMap<(u8, String), (String, i64)> {
    let mut contents = BTreeMap::new();
    for db in (0..16).rev() {
        ask::<()>(connection, &format!("SELECT {db}"));
        for key in ask::<Vec<String>>(connection, "KEYS *") {
            let sorted = |mut words: Vec<String>| {
                words.sort();
                words.join(" ")
            };
            let held = match ask::<String>(connection, &format!("TYPE {key}")).as_str() {
                "string" => ask(connection, &format!("GET {key}")),
                "list" => ask::<Vec<String>>(connection, &format!("LRANGE {key} 0 -1")).join(" "),
                "set" => sorted(ask(connection, &format!("SMEMBERS {key}"))),
                "hash" => {
                    let all: HashMap<String, String> = ask(connection, &format!("HGETALL {key}"));
                    sorted(all.iter().map(|(field, value)| format!("{field}={value}")).collect())
                }
                "zset" => {
                    let line = format!("ZRANGE {key} 0 -1 WITHSCORES");
                    format!("{:?}", ask::<Vec<(String, f64)>>(connection, &line))
                }
                _ => stream(connection, &key),
            };
            let deadline = ask(connection, &format!("PEXPIRETIME {key}"));
            contents.insert((db, key), (held, deadline));
        }
    }
    contents
}

fn assert_same(redis: &mut Redis, other: &mut Connection) {
    let (expected, found) = (contents(&mut redis.connection), contents(other));
    assert_eq!(expected.len(), 16);
    assert!(found.keys().eq(expected.keys()), "{:?}", found.keys());
    for (name, it) in &expected {
        assert!(found[name] == *it, "{name:?} is {:.500}, not {:.500}", found[name].0, it.0);
    }
}

fn export(file: &Path, options: &[&str]) {
    let out = run(&[&["export", file.to_str().unwrap()], options].concat());
    assert!(out.status.success());
}

fn import(file: &Path, cluster: &Cluster, options: &[&str]) -> Output {
    let config = cluster.file();
    let words = ["import", file.to_str().unwrap(), "--config", config.to_str().unwrap()];
    run(&[&words, options].concat())
}

/// A new Redis that has got a file by `redis-cli --pipe`.
fn piped(file: &Path, errors: usize) -> Redis {
    let redis = Redis::start(file.parent().unwrap(), &[]);
    let mut pipe = Command::new("redis-cli");
    pipe.args(["-p", &redis.address.port().to_string(), "--pipe"]);
    let out = output(pipe.stdin(File::open(file).unwrap()));
    assert!(String::from_utf8_lossy(&out.stdout).contains(&format!("errors: {errors},")));
    redis
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_export_of_a_redis_goes_back_into_a_redis() {
    let Some((mut redis, dir)) = filled() else { return };
    let file = dir.path().join("keys");
    export(&file, &["--from", &redis.address.to_string()]);
    assert_same(&mut redis, &mut piped(&file, 0).connection);
    // The long list has three pieces, and so has the heavy one.
    let text = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
    assert_eq!(text.matches("*1002\r\n$5\r\nRPUSH\r\n$5\r\nqueue").count(), 2);
    assert_eq!(text.matches("*3\r\n$5\r\nRPUSH\r\n$5\r\nheavy").count(), 3);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_refuses_what_it_cannot_hold_before_it_writes() {
    let Some((redis, dir)) = filled() else { return };
    let (file, ring) = (dir.path().join("keys"), Cluster::of(Protocol::Ring, 1));
    export(&file, &["--from", &redis.address.to_string()]);
    let out = import(&file, &ring, &[]);
    let said = String::from_utf8_lossy(&out.stderr);
    let parts = ["nothing was imported", "12 keys are collections"];
    assert!(!out.status.success() && parts.iter().all(|part| said.contains(part)));
    assert_eq!(ask::<Vec<String>>(&mut ring.connect(0), "KEYS *"), [""; 0]);

    assert!(import(&file, &ring, &["--partial"]).status.success());
    assert_eq!(ask::<u32>(&mut ring.connect(0), "DBSIZE"), 3);
    assert_eq!(ask::<String>(&mut ring.connect(0), "PEXPIRETIME session"), DEADLINE);
    assert_eq!(ask::<Vec<String>>(&mut ring.connect(0), "MGET plain session"), ["1", "\r\n\0"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_type_moves_into_a_chain_and_out_of_it() {
    let Some((mut redis, dir)) = filled() else { return };
    let [first, live, stored] = ["first", "live", "stored"].map(|name| dir.path().join(name));
    export(&first, &["--from", &redis.address.to_string()]);
    let mut chain = Cluster::start(1);
    assert!(import(&first, &chain, &[]).status.success());
    // A second import replaces collections, and adds nothing to them.
    assert!(import(&first, &chain, &["--replace"]).status.success());
    assert_same(&mut redis, &mut chain.connect(0));

    export(&live, &["--config", chain.file().to_str().unwrap()]);
    assert_same(&mut redis, &mut piped(&live, 0).connection);

    chain.kill(0);
    let node = chain.dir.path().join("node-1");
    export(&stored, &["--store", node.to_str().unwrap()]);
    let other = Cluster::start(1);
    assert!(import(&stored, &other, &[]).status.success());
    assert_same(&mut redis, &mut other.connect(0));
    // Redis refuses the pending entries whose message was deleted, and takes all else.
    for line in ["XACK events workers 5-7 1000-7", "XACK trimmed readers 5-5"] {
        ask::<()>(&mut redis.connection, line);
    }
    assert_same(&mut redis, &mut piped(&stored, 3).connection);
    // `Rescue::open` yields only keys with string values, so it must refuse a store with other
    // types.
    assert!(Rescue::open(&node).is_err_and(|why| why.to_string().contains("Rescue::recreate")));
}

/// A second `RPUSH` of the same elements would show in the list.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_list_is_imported_once_when_the_node_dies_in_its_middle() {
    let Some((mut redis, dir)) = filled() else { return };
    redis.ask::<()>("FLUSHALL").unwrap();
    let jobs: Vec<_> = (0..100_000).map(|n| n.to_string()).collect();
    redis.ask::<()>(&format!("RPUSH queue {}", jobs.join(" "))).unwrap();
    let file = dir.path().join("keys");
    export(&file, &["--from", &redis.address.to_string()]);
    let mut chain = Cluster::start(3);
    let mut command = chainring();
    command.arg("import").arg(&file).arg("--config").arg(chain.file());
    let mut import = start(&mut command, &chain.dir.path().join("log-import"));
    let connection = &mut chain.connect(2);
    eventually("it has begun", || ask::<u32>(connection, "LLEN queue") > 0);
    chain.kill(0);
    assert!(import.0.wait().unwrap().success());
    assert!(ask::<Vec<String>>(connection, "LRANGE queue 0 -1") == jobs);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_collection_with_an_element_that_is_too_long_is_named_and_left_out_whole() {
    let Some((mut redis, dir)) = filled() else { return };
    redis.ask::<()>("FLUSHALL").unwrap();
    redis.ask::<()>(&format!("RPUSH queue first {} last", "x".repeat(65 << 20))).unwrap();
    redis.ask::<()>("RPUSH other a").unwrap();
    let (file, chain) = (dir.path().join("keys"), Cluster::start(1));
    export(&file, &["--from", &redis.address.to_string()]);
    let out = import(&file, &chain, &[]);
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(!out.status.success() && said.contains("queue: it has a value that is longer"));
    assert_eq!(ask::<Vec<String>>(&mut chain.connect(0), "KEYS *"), ["other"]);
}

/// Redis 6.2 dumped these streams, with groups at the IDs 1 to 5. The first has the entries 2 to 4,
/// and the second none. The expected counts are those of Redis 7.4.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_groups_of_a_redis_6_stream_get_an_estimate_of_entries_read() {
    let groups = Vec::from_iter((1..=5).flat_map(|id| [0xc0, id, id, 0, 0, 0]));
    let entries = b"\x0f\x01\x10\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\xc3.>\x07>\0\0\0\x19\0\x03\x01\
        @\0\x07\x81f\x02\0\x01\x03\x01\0 \x01\x05\x81v\x02\x04\x01\x02 \x14\xe0\0\n\0\x02\xe0\x01\n\
        @\"@ \x01\x01\xff\x03";
    let cluster = Cluster::start(1);
    await_limits(&cluster);
    let connection = &mut cluster.connect(0);
    for (start, checksum, expected) in [
        (&entries[..], b"\x0e\xdd;\x85\xc6\x8d\xb1\xad", [Some(0), Some(1), None, Some(3), None]),
        (b"\x0f\0\0", b"GCL\xddG\xa6\xbdE", [Some(0); 5]),
    ] {
        let payload = [start, b"\x04\0\x05", &groups, b"\t\0", checksum].concat();
        redis::cmd("RESTORE").arg(("s", 0, payload, "REPLACE")).exec(connection).unwrap();
        let shown: Vec<HashMap<String, Value>> = ask(connection, "XINFO GROUPS s");
        let read = Vec::from_iter(shown.iter().map(|group| group["entries-read"].clone()));
        assert_eq!(read, expected.map(|count| count.map_or(Value::Nil, Value::Int)));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_log_that_would_not_apply_whole_is_refused_before_it_writes() {
    let cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
    await_limits(&cluster);
    let file = cluster.dir.path().join("log.aof");
    let import = |lines: &[&str], option: &str| {
        let packed = |line: &&str| {
            redis::Cmd::new().arg(Vec::from_iter(line.split('|'))).get_packed_command()
        };
        fs::write(&file, Vec::from_iter(lines.iter().flat_map(packed))).unwrap();
        let out = import(&file, &cluster, &[option]);
        (out.status.success(), String::from_utf8([out.stdout, out.stderr].concat()).unwrap())
    };
    let library = "FUNCTION|LOAD|#!lua name=l\nredis.register_function('f', function() end)";
    for _ in 0..2 {
        assert!(import(&["INCR|n", library], "--replace").0);
    }
    for (line, option, why) in [
        ("FLUSHDB", "--replace", "needs an empty cluster"),
        ("SUNIONSTORE|a|b|c|d|e|f|g", "--check", "keys of several chains"),
        ("EVAL|return redis.call('incr', 'n')|0", "--check", "in place of their writes"),
    ] {
        let (succeeded, said) = import(&["INCR|n", line, "INCR|n"], option);
        assert!(!succeeded && said.contains(why), "{said}");
    }
    assert_eq!(ask::<u8>(&mut cluster.connect(0), "GET n"), 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_library_that_is_too_long_and_a_setting_are_named() {
    let Some((mut redis, _dir)) = filled() else { return };
    redis.ask::<()>("CONFIG SET notify-keyspace-events Ex").unwrap();
    let code = "#!lua name=l\nredis.register_function('f', function() end)".to_string();
    let code = code + &" ".repeat(chainring_commands::SCRIPT_BYTES);
    redis::cmd("FUNCTION").arg(("LOAD", code)).exec(&mut redis.connection).unwrap();
    let (cluster, source) = (Cluster::start(1), redis.address.to_string());
    let file = cluster.file().display().to_string();
    for (option, succeeds) in [("--check", false), ("--partial", true)] {
        let out = run(&["import", "--from", &source, "--config", &file, option]);
        assert_eq!(out.status.success(), succeeds);
        let said = String::from_utf8([out.stdout, out.stderr].concat()).unwrap();
        let parts = ["16 keys", "above 256 KiB", "CONFIG SET notify-keyspace-events \"xE\""];
        assert!(parts.iter().all(|part| said.contains(part)), "{said}");
    }
}
