//! Client libraries that others wrote, and an exporter, through each node of a chain and of a ring.
//!
//! The programs in `clients/` are run with packages that are installed into a temporary place:
//! redis-py in three of its major versions, Valkey GLIDE, ioredis and node-redis. What cannot be
//! installed here is said to be not tested, unless `CHAINRING_ALL_TOOLS` asks for it.
//!
//! The programs that are called `counts` lose the node that they talk to. What they say is in the
//! directory of their cluster, whose logs a test shows that fails.

mod caching;
mod deadline;
mod failover;
mod other_chains;
mod pressure;
mod restarts;
mod slots;

use self::failover::count_through_faults;
use self::restarts::keep_through_faults;
use crate::harness::keys::{PASSWORD, guarded};
use crate::harness::{Cluster, Protocol, eventually, has_tool, not_tested, start};
use redis::{Commands, FromRedisValue, Value, from_redis_value_ref};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// Packages of Python, as pip names them, each by itself in a folder; and what the programs that
/// use it are called.
const PYTHON: [(&str, &str); 4] = [
    ("redis==5.3.1", "redis_py"),
    ("redis==6.4.0", "redis_py"),
    ("redis==8.1.0", "redis_py"),
    ("valkey-glide==2.6.0", "valkey_glide"),
];

/// Packages of Node.js, together in a folder.
const NODE: [&str; 2] = ["ioredis@6", "redis@6"];

const PROTOCOLS: [Protocol; 2] = [Protocol::Chain, Protocol::Ring];

fn clusters() -> [Cluster; 2] {
    PROTOCOLS.map(|protocol| Cluster::of(protocol, 3))
}

/// Adds a cluster of two chains, between which half of the slots have moved.
fn clusters_and_two_chains() -> impl Iterator<Item = Cluster> {
    let grown = crate::growing::grown(1);
    grown.move_keys(2, "--slots 8192-16383");
    clusters().into_iter().chain([grown])
}

/// Runs a program to its end; what it said, if it failed.
fn run(command: &mut Command) -> Result<(), String> {
    let out = command.output().map_err(|why| format!("{command:?}: {why}"))?;
    let said = [out.stdout, out.stderr].map(|said| String::from_utf8_lossy(&said).into_owned());
    if out.status.success() {
        return Ok(());
    }
    Err(format!("{command:?} ended by {}:\n{}", out.status, said.concat()))
}

/// Installs packages; whether that was possible.
pub(crate) fn installs(what: &str, command: &mut Command) -> bool {
    run(command).map_err(|why| not_tested(&format!("{what} cannot be installed: {why}"))).is_ok()
}

/// The environment of programs that come in at a guarded door.
fn lets_in(command: &mut Command, cluster: &Cluster) {
    command.env("CHAINRING_USER", "app").env("CHAINRING_PASSWORD", PASSWORD);
    command.env("CERTIFICATE", cluster.dir.path().join("node.crt"));
}

fn program(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(name)
}

/// A program of Python that uses the packages in a folder.
fn python(packages: &Path, name: &str) -> Command {
    let mut python = Command::new("python3");
    python.env("PYTHONPATH", packages).arg(program(&format!("{name}.py")));
    python.env_remove("PYTHONDONTWRITEBYTECODE");
    python
}

fn ports(cluster: &Cluster) -> Vec<String> {
    cluster.resp.iter().map(|address| address.port().to_string()).collect()
}

/// The front doors from the lowest address on, and which node has that one.
fn in_order(cluster: &Cluster) -> (Vec<SocketAddr>, usize) {
    let mut doors = cluster.resp.clone();
    doors.sort_unstable();
    let first = cluster.resp.iter().position(|door| *door == doors[0]).expect("one of them");
    (doors, first)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn libraries_of_python() {
    if !has_tool("python3", &["-m", "pip", "--version"]) {
        return;
    }
    let clusters = Vec::from_iter(clusters_and_two_chains());
    let guarded = has_tool("openssl", &["version"]).then(|| guarded(Protocol::Chain));
    let mut installed = Vec::new();
    for (package, uses) in PYTHON {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut pip = Command::new("python3");
        let pip = pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
        if !installs(package, pip.args(["--no-compile", "--target"]).arg(dir.path()).arg(package)) {
            continue;
        }
        for cluster in &clusters {
            let mut python = python(dir.path(), uses);
            run(python.args(ports(cluster))).unwrap_or_else(|why| panic!("{package}: {why}"));
        }
        if let Some(cluster) = guarded.as_ref().filter(|_| uses == "redis_py") {
            let mut python = python(dir.path(), uses);
            lets_in(python.args(ports(cluster)), cluster);
            run(&mut python).unwrap_or_else(|why| panic!("{package}, by TLS: {why}"));
        }
        installed.push((dir, uses));
    }
    drop((clusters, guarded));
    let programs = |name: &str| {
        let program = |(dir, uses): &(TempDir, &str)| {
            let mut python = python(dir.path(), name);
            python.arg(uses);
            python
        };
        installed.iter().map(program).collect()
    };
    std::thread::scope(|scope| {
        scope.spawn(|| keep_through_faults(programs("keeps")));
        count_through_faults(|| programs("counts"));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn libraries_of_node() {
    if !has_tool("npm", &["--version"]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut npm = Command::new("npm");
    npm.args(["install", "--no-audit", "--no-fund", "--no-package-lock", "--prefix"])
        .arg(dir.path());
    if !installs("ioredis and node-redis", npm.args(NODE).current_dir(dir.path())) {
        return;
    }
    for cluster in clusters_and_two_chains() {
        let mut node = Command::new("node");
        let node = node.current_dir(dir.path()).arg(program("node.mjs")).args(ports(&cluster));
        run(node).unwrap_or_else(|why| panic!("{why}"));
    }
    if has_tool("openssl", &["version"]) {
        let cluster = guarded(Protocol::Ring);
        let mut node = Command::new("node");
        node.current_dir(dir.path()).arg(program("node.mjs")).args(ports(&cluster));
        lets_in(&mut node, &cluster);
        run(&mut node).unwrap_or_else(|why| panic!("by TLS: {why}"));
    }
    let programs = |name: &str| {
        let mut node = Command::new("node");
        node.current_dir(dir.path()).arg(program(name));
        vec![node]
    };
    std::thread::scope(|scope| {
        scope.spawn(|| keep_through_faults(programs("keeps.mjs")));
        count_through_faults(|| programs("counts.mjs"));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_library_of_rust() {
    for cluster in clusters_and_two_chains() {
        for address in &cluster.resp {
            let client = redis::Client::open(format!("redis://{address}")).expect("an address");
            let mut connection = client.get_connection().expect("a node");
            let _: () = connection.set("rs", "v").expect("a write");
            let (found, counted): (String, i64) = redis::pipe()
                .get("rs")
                .incr("rs:n", 1)
                .query(&mut connection)
                .expect("answers to a pipeline");
            assert_eq!((&found[..], counted), ("v", 1));
            let keys = connection.scan_match("rs*").expect("a scan");
            let mut keys: Vec<String> = keys.map(|key| key.expect("a key")).collect();
            keys.sort();
            assert_eq!(keys, ["rs", "rs:n"]);
            let deleted: i64 = connection.del(&["rs", "rs:n"]).expect("a delete");
            assert_eq!(deleted, 2);
        }
    }
}

/// A client that lists all nodes as its sentinels goes on when the one that it talks to dies.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn sentinels_name_a_node_that_lives() {
    let mut cluster = Cluster::of(Protocol::Chain, 3);
    let address = |cluster: &Cluster, node: usize| {
        let mut ask = redis::cmd("SENTINEL");
        ask.arg("get-master-addr-by-name").arg("anything");
        let found: (String, u16) = ask.query(&mut cluster.connect(node)).expect("an address");
        let others: Vec<Vec<String>> = redis::cmd("SENTINEL")
            .arg("sentinels")
            .arg("anything")
            .query(&mut cluster.connect(node))
            .expect("the other nodes");
        assert_eq!(others.len(), 2, "{others:?}");
        found
    };
    for (node, own) in cluster.resp.iter().enumerate() {
        assert_eq!(address(&cluster, node), (own.ip().to_string(), own.port()));
    }
    cluster.kill(0);
    let (host, port) = address(&cluster, 1);
    let found: SocketAddr = format!("{host}:{port}").parse().expect("an address");
    assert_eq!(found, cluster.resp[1]);
    eventually("the rest of the chain goes on", || {
        let mut connection = crate::harness::connect(found);
        redis::cmd("SET").arg("key").arg("value").query::<()>(&mut connection).is_ok()
    });
}

/// Clients of cluster mode hear the same from every node, and of none that is gone.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn nodes_agree_on_a_master_that_lives() {
    let told = |cluster: &Cluster, node: usize| -> Vec<SocketAddr> {
        let mut ask = redis::cmd("CLUSTER");
        let ranges: Vec<Vec<Value>> =
            ask.arg("SLOTS").query(&mut cluster.connect(node)).expect("one range of slots");
        let address = |node: &Value| {
            let (ip, port, ..): (String, u16, String, Value) = from_redis_value_ref(node).unwrap();
            format!("{ip}:{port}").parse().expect("an address")
        };
        ranges[0][2..].iter().map(address).collect()
    };
    for mut cluster in clusters() {
        let (doors, first) = in_order(&cluster);
        eventually("every node names all", || (0..3).all(|node| told(&cluster, node) == doors));
        cluster.kill(first);
        eventually("the others name those that are left", || {
            (0..3).filter(|node| *node != first).all(|node| told(&cluster, node)[..] == doors[1..])
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_flush_empties_the_cluster() {
    for cluster in clusters() {
        let mut connection = cluster.connect(0);
        let mut fill = redis::pipe();
        for number in 0..2500 {
            fill.set(format!("key:{number}"), number).ignore();
        }
        fill.query::<()>(&mut connection).expect("writes");
        fn ask<T: FromRedisValue>(cluster: &Cluster, node: usize, word: &str) -> T {
            redis::cmd(word).query(&mut cluster.connect(node)).expect("an answer")
        }
        assert_eq!(ask::<i64>(&cluster, 1, "DBSIZE"), 2500);
        assert_eq!(ask::<String>(&cluster, 2, "FLUSHALL"), "OK");
        for node in 0..3 {
            assert_eq!(ask::<i64>(&cluster, node, "DBSIZE"), 0);
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn an_exporter_shows_the_number_of_keys() {
    const EXPORTER: &str = "prometheus-redis-exporter";
    if !has_tool(EXPORTER, &["--version"]) {
        return;
    }
    for cluster in clusters() {
        let mut fill = redis::pipe();
        for number in 0..7 {
            fill.set(number, number).ignore();
        }
        fill.query::<()>(&mut cluster.connect(0)).expect("writes");
        for node in &cluster.resp {
            let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
            let free = free.expect("a free port").to_string();
            let mut exporter = Command::new(EXPORTER);
            exporter.args([
                "-redis.addr",
                &format!("redis://{node}"),
                "-web.listen-address",
                &free,
            ]);
            let _exporter = start(&mut exporter, &cluster.dir.path().join("log-exporter"));
            let mut shown = String::new();
            eventually("the exporter counts the keys", || {
                shown = metrics(&free).unwrap_or_default();
                shown.contains("redis_db_keys{db=\"db0\"} 7\n")
            });
            assert!(shown.contains("redis_up 1\n"), "{shown}");
        }
    }
}

/// What an exporter says.
fn metrics(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    let mut said = String::new();
    stream.read_to_string(&mut said)?;
    Ok(said)
}
