//! Exit code 0 means that all was done: output was written, no flag was ignored, and an export
//! lacks nothing.

use crate::harness::{Cluster, Process, chainring, eventually, has_tool, output, run, start};
use chainring_client::{Connection, connect};
use std::fs::{self, File};
use std::io::Read;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

fn errors(out: &Output) -> String {
    String::from_utf8_lossy(&out.stderr).into_owned()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn output_that_cannot_be_written_fails_and_a_closed_pipe_is_quiet() {
    let cluster = Cluster::start(1);
    for (line, code) in [
        ("plan chain --host=a=127.0.0.1", 1),
        ("check --list", 1),
        ("completions bash", 1),
        ("man", 1),
        ("--version", 1),
        ("export -", 1),
        ("status", 3),
        ("status --watch", 3),
    ] {
        let mut command = chainring();
        command.args(line.split(' ')).current_dir(cluster.dir.path());
        let out = output(command.stdout(File::options().write(true).open("/dev/full").unwrap()));
        assert_eq!(out.status.code(), Some(code), "{line}");
        assert!(errors(&out).contains("No space left"), "{line}");

        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let out = output(command.stdout(writer));
        assert!(!errors(&out).contains("chainring:"), "{line}");
        assert_eq!(out.status.success(), line != "export -", "{line}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_would_be_ignored_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    for (line, code, why) in [
        ("check --list --seeds 7", 64, "--seeds has no effect without --simulate"),
        ("check --list --crashes 1", 64, "--crashes has no effect without --from"),
        ("check chain-one --replicas 2", 64, "--replicas has no effect without --walk or `chain`"),
        ("check --walk ring --max-memory 1GiB", 64, "--max-memory has no effect with --walk"),
        ("check --list --mutant any", 64, "--mutant has no effect with --list"),
        ("check --from trace --json", 64, "--json has no effect with --from"),
        ("check --simulate chain --trace --json", 64, "--trace has no effect with --json"),
        ("draw chain-one --rows 5", 64, "--rows has no effect without --simulate or --trace"),
        ("cluster chain --only-init --trace", 64, "--trace has no effect with --only-init"),
        ("bench --preset seed --seconds 1", 64, "--seconds has no effect with --preset=seed"),
        ("reform --all --accept-loss", 64, "--accept-loss has no effect without --from"),
        ("draw chain-one --path 0 --out run.png", 1, "cannot be .png"),
        ("bench --json same --html ./same", 1, "two outputs would be written to same"),
        ("torture chain --report nowhere/report.html", 1, "there is no directory nowhere"),
    ] {
        let out = output(chainring().args(line.split(' ')).current_dir(&dir));
        assert!(out.status.code() == Some(code) && errors(&out).contains(why), "{line}");
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
}

/// A Redis server of this test.
pub struct Redis {
    pub address: SocketAddr,
    /// Its port for the other servers of a cluster.
    bus: u16,
    pub connection: Connection,
    _process: Process,
}

impl Redis {
    pub fn start(dir: &Path, options: &[&str]) -> Self {
        let free = || {
            let listener =
                chainring::local::ports::somewhere(|port| TcpListener::bind(("127.0.0.1", port)));
            listener.unwrap()
        };
        let [address, bus] = [free(), free()].map(|listener| listener.local_addr().unwrap());
        let (port, bus) = (address.port().to_string(), bus.port());
        let mut command = Command::new("redis-server");
        command.current_dir(dir).args(["--bind", "127.0.0.1", "--save", "", "--port", &port]);
        command.args(["--cluster-port", &bus.to_string(), "--cluster-config-file", &port]);
        let process = start(command.args(options), &dir.join("log-redis"));
        let connect = || connect(address, Duration::from_secs(60));
        eventually("Redis listens", || connect().is_ok());
        Redis { address, bus, connection: connect().unwrap(), _process: process }
    }

    pub fn ask<T: redis::FromRedisValue>(&mut self, line: &str) -> redis::RedisResult<T> {
        let words: Vec<_> = line.split(' ').collect();
        redis::cmd(words[0]).arg(&words[1..]).query(&mut self.connection)
    }

    fn export(&self, options: &[&str]) -> Command {
        let mut command = chainring();
        command.args(["export", "-", "--from", &self.address.to_string()]).args(options);
        command.env_remove("REDISCLI_AUTH");
        command
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn an_export_of_a_redis_says_what_it_lacks_and_fails() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut redis = Redis::start(dir.path(), &[]);
    redis.ask::<()>("SET plain 1").unwrap();
    assert!(output(&mut redis.export(&[])).status.success());
    for line in ["SET session 1 EX 999", "RPUSH queue a", "SELECT 3", "MSET a 1 b 2 c 3"] {
        redis.ask::<()>(line).unwrap();
    }
    assert!(errors(&output(&mut redis.export(&[]))).contains("6 keys are in"));
    let out = output(&mut redis.export(&["--db", "3"]));
    assert!(out.status.success() && errors(&out).contains("3 keys are in"));
    assert!(!String::from_utf8_lossy(&out.stdout).contains("SELECT"));

    // This one tells no databases, and deadlines only as an older Redis does.
    let old = ["INFO", "PEXPIRETIME"].map(|name| ["--rename-command", name, ""]).concat();
    let mut old = Redis::start(dir.path(), &old);
    old.ask::<()>("SET session 1 PXAT 4102444850000").unwrap();
    for (options, code) in [(&[][..], 1), (&["--partial"], 0)] {
        let out = output(&mut old.export(options));
        assert!(out.status.code() == Some(code) && errors(&out).contains("refuses INFO"));
        assert!(String::from_utf8_lossy(&out.stdout).contains("PXAT\r\n$13\r\n41024448"));
    }

    redis.ask::<()>("CONFIG SET requirepass secret").unwrap();
    assert!(errors(&output(&mut redis.export(&[]))).contains("set REDISCLI_AUTH"));
    let with = |password| output(redis.export(&["--partial"]).env("REDISCLI_AUTH", password));
    assert!(errors(&with("'secret'")).contains("REDISCLI_AUTH, which has quotes around it"));
    assert!(with("secret\r").status.success());
    let out = run(&["export", "-", "--from", "http://:secret@127.0.0.1:1"]);
    assert!(errors(&out).contains("HOST:PORT") && !errors(&out).contains("secret"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn an_export_of_a_redis_cluster_has_all_shards() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut shards = [(); 2].map(|()| Redis::start(dir.path(), &["--cluster-enabled", "yes"]));
    shards[0].ask::<()>("CLUSTER ADDSLOTSRANGE 0 8191").unwrap();
    shards[1].ask::<()>("CLUSTER ADDSLOTSRANGE 8192 16383").unwrap();
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {}", shards[1].address.port(), shards[1].bus);
    shards[0].ask::<()>(&meet).unwrap();
    let mut written = 0;
    for shard in &mut shards {
        eventually("they are a cluster", || {
            shard.ask::<String>("CLUSTER INFO").unwrap().contains("cluster_state:ok")
        });
        written += (0..100).filter(|n| shard.ask::<()>(&format!("SET k{n} v")).is_ok()).count();
    }
    let out = output(&mut shards[0].export(&[]));
    assert_eq!(written, 100);
    assert!(out.status.success() && errors(&out).contains("100 keys are in"));

    // The export stalls on its full pipe in this value, while a slot moves.
    shards[0].ask::<()>("SETRANGE b 4000000 x").unwrap();
    let mut export = shards[0].export(&[]);
    let mut export = export.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    export.stdout.as_mut().unwrap().read_exact(&mut [0; 100_000]).unwrap();
    let assign =
        format!("CLUSTER SETSLOT 0 NODE {}", shards[1].ask::<String>("CLUSTER MYID").unwrap());
    shards[1].ask::<()>("CLUSTER BUMPEPOCH").unwrap();
    shards.iter_mut().rev().for_each(|shard| shard.ask(&assign).unwrap());
    let out = export.wait_with_output().unwrap();
    assert!(!out.status.success() && errors(&out).contains("have changed"), "{}", errors(&out));
}
