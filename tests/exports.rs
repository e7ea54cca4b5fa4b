//! Keys as files: out of one cluster, into another.

use crate::harness::{Cluster, Protocol, answer, chainring, has_tool, not_tested, output, run};
use chainring_client::Connection;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

type Content = BTreeMap<Vec<u8>, Vec<u8>>;

fn content() -> Content {
    let mut content: Content =
        (0..500).map(|n| (format!("key:{n}").into(), format!("value {n}").into())).collect();
    content.insert(b"\r\n\0 \xff".into(), b"$1\r\n\0\xff".into());
    content.insert("empty".into(), Vec::new());
    content.insert("long".into(), vec![b'x'; 1 << 20]);
    content
}

fn write(connection: &mut Connection, content: &Content) {
    for (key, value) in content {
        answer(|| redis::cmd("SET").arg(key).arg(value).exec(connection));
    }
}

/// What a cluster holds, by its own listing.
fn read(connection: &mut Connection) -> Content {
    let keys: Vec<Vec<u8>> = redis::cmd("KEYS").arg("*").query(connection).unwrap();
    let mut value = |key| redis::cmd("GET").arg(key).query(connection).unwrap();
    keys.into_iter().map(|key| (key.clone(), value(key))).collect()
}

fn complaint(out: &Output) -> String {
    assert!(!out.status.success());
    String::from_utf8_lossy(&out.stderr).into_owned()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_cluster_gets_the_keys_of_another_by_a_file() {
    let (mut chain, content) = (Cluster::start(3), content());
    write(&mut chain.connect(1), &content);
    let file = chain.dir.path().join("keys");
    let file = file.to_str().unwrap();
    let chain_file = chain.file();
    chain.kill(0); // the first node that is asked
    let export = ["export", file, "--config", chain_file.to_str().unwrap()];
    let exported = run(&export);
    assert!(exported.status.success());
    let said = String::from_utf8_lossy(&exported.stderr);
    assert!(said.contains(&format!("{} keys are in {file}", content.len())), "{said}");
    assert!(complaint(&run(&export)).contains("already exists"));
    chain.stop();

    let ring = Cluster::of(Protocol::Ring, 3);
    let ring_file = ring.file();
    let import = |file: &str, options: &[&str]| {
        let cluster = ["import", file, "--config", ring_file.to_str().unwrap()];
        run(&[&cluster, options].concat())
    };
    // Of a file that was cut off nothing is written.
    let whole = fs::read(file).unwrap();
    let cut = format!("{file}.cut");
    fs::write(&cut, &whole[..whole.len() - 10]).unwrap();
    assert!(complaint(&import(&cut, &[])).contains("is not whole: after key 503"));
    assert_eq!(read(&mut ring.connect(0)), Content::new());

    assert!(import(file, &[]).status.success());
    assert_eq!(read(&mut ring.connect(2)), content);
    // No value is written over by mistake.
    redis::cmd("SET").arg("key:7").arg("mine").exec(&mut ring.connect(0)).unwrap();
    assert!(complaint(&import(file, &[])).contains("pass --replace"));
    let mine: String = redis::cmd("GET").arg("key:7").query(&mut ring.connect(0)).unwrap();
    assert_eq!(mine, "mine");
    assert!(import(file, &["--replace"]).status.success());
    assert_eq!(read(&mut ring.connect(0)), content);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_key_that_does_not_fit_keeps_no_other_out() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let ring = Cluster::of(Protocol::Ring, 1);
    let mut redis = crate::outputs::Redis::start(ring.dir.path(), &[]);
    for key in ["a", &"x".repeat(70_000), "z"] {
        redis.ask::<()>(&format!("SET {key} 1")).unwrap();
    }
    let file = ring.dir.path().join("keys");
    let (file, ring_file) = (file.to_str().unwrap(), ring.file());
    assert!(run(&["export", file, "--from", &redis.address.to_string()]).status.success());
    let said = complaint(&run(&["import", file, "--config", ring_file.to_str().unwrap()]));
    assert!(said.contains("xxx: ") && said.contains("1 key was refused"), "{said}");
    let there: Vec<_> = read(&mut ring.connect(0)).into_keys().collect();
    assert_eq!(there, [b"a", b"z"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn an_export_asks_a_redis_for_no_more_than_it_has_room_for() {
    if !has_tool("redis-server", &["--version"]) {
        return not_tested("redis-server is missing (`apt-get install redis-server`)");
    }
    let dir = tempfile::tempdir().unwrap();
    let mut redis = crate::outputs::Redis::start(dir.path(), &[]);
    // Each of these has 3 MB of the sign `~`.
    let fill = "for i = 1, 30 do local value = i .. string.rep('~', 1e5) \
                redis.call('SET', 'string' .. i, value) redis.call('APPEND', 'long', value) \
                redis.call('RPUSH', 'list' .. i, value) redis.call('RPUSH', 'list', value) \
                redis.call('HSET', 'hash', i, value) redis.call('SADD', 'set', value) \
                redis.call('ZADD', 'sorted', i, value) \
                redis.call('XADD', 'stream', '*', 'f', value) end";
    redis::cmd("EVAL").arg(fill).arg(0).exec(&mut redis.connection).unwrap();
    let used: u64 = redis.ask::<redis::InfoDict>("INFO").unwrap().get("used_memory").unwrap();
    redis.ask::<()>(&format!("CONFIG SET maxmemory {}", used + (2 << 20))).unwrap();
    // Redis closes a connection whose replies pass this limit, however briefly.
    let limit = ["SET", "client-output-buffer-limit", "normal 2mb 0 0"];
    redis::cmd("CONFIG").arg(&limit).exec(&mut redis.connection).unwrap();
    for rights in ["+memory", "-memory"] {
        redis.ask::<()>(&format!("ACL SETUSER default {rights}")).unwrap();
        let out = run(&["export", "-", "--from", &redis.address.to_string()]);
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        assert_eq!(out.stdout.iter().filter(|byte| **byte == b'~').count(), 8 * 3_000_000);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn an_export_fails_if_its_source_evicts_keys_meanwhile() {
    if !has_tool("redis-server", &["--version"]) {
        return not_tested("redis-server is missing (`apt-get install redis-server`)");
    }
    let dir = tempfile::tempdir().unwrap();
    let mut redis =
        crate::outputs::Redis::start(dir.path(), &["--maxmemory-policy", "volatile-lru"]);
    for line in ["SETRANGE large 8000000 x", "SET session 1 EX 999"] {
        redis.ask::<()>(line).unwrap();
    }
    let mut export = chainring();
    export.args(["export", "-", "--from", &redis.address.to_string()]);
    let mut export = export.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The export cannot end before its output is read.
    export.stdout.as_mut().unwrap().read_exact(&mut [0; 4096]).unwrap();
    for line in ["CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"] {
        redis.ask::<()>(line).unwrap();
    }
    let said = complaint(&export.wait_with_output().unwrap());
    assert!(said.contains("the server evicted 1 key meanwhile"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn other_programs_give_and_take_keys() {
    if !has_tool("redis-cli", &["--version"]) {
        return not_tested("redis-cli is missing (`apt-get install redis-tools`)");
    }
    let (cluster, content) = (Cluster::start(1), content());
    write(&mut cluster.connect(0), &content);
    let file = cluster.dir.path().join("keys");
    // As any store that speaks Redis' protocol.
    let address = cluster.resp[0].to_string();
    assert!(run(&["export", file.to_str().unwrap(), "--from", &address]).status.success());
    let other = Cluster::start(1);
    let port = other.resp[0].port().to_string();
    let mut pipe = Command::new("redis-cli");
    let piped = output(pipe.args(["-p", &port, "--pipe"]).stdin(File::open(&file).unwrap()));
    let said = String::from_utf8_lossy(&piped.stdout);
    assert!(said.contains("errors: 0, replies: 504"), "{said}");
    assert_eq!(read(&mut other.connect(0)), content);
}

fn directory(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("node-{}", node + 1))
}

/// Nodes are lost, and their disks with them.
fn burn(cluster: &mut Cluster, nodes: &[usize]) {
    nodes.iter().for_each(|node| cluster.kill(*node));
    nodes.iter().for_each(|node| fs::remove_dir_all(directory(cluster, *node)).unwrap());
}

/// Exports the disk of a node.
fn rescue(directory: &Path, file: &Path) -> Output {
    let [directory, file] = [directory, file].map(|path| path.to_str().unwrap());
    run(&["export", file, "--store", directory])
}

/// What a new cluster has that gets the keys on the disk of a node; and what was said of them.
fn rescued(directory: &Path, file: &Path) -> (Content, String) {
    let exported = rescue(directory, file);
    assert!(exported.status.success());
    let cluster = Cluster::start(1);
    let (file, cluster_file) = (file.to_str().unwrap(), cluster.file());
    assert!(run(&["import", file, "--config", cluster_file.to_str().unwrap()]).status.success());
    let said = String::from_utf8_lossy(&exported.stderr).into_owned();
    (read(&mut cluster.connect(0)), said)
}

/// Two of three nodes are lost, and with them the majority of the coordinators. The one that is
/// left was the head, which is the last to hear what is committed.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_last_disk_of_a_chain_has_every_acknowledged_write() {
    let (mut chain, mut content) = (Cluster::start(3), content());
    let (left, file) = (directory(&chain, 0), chain.dir.path().join("keys"));
    let mut connection = chain.connect(0);
    write(&mut connection, &content);
    assert!(complaint(&rescue(&left, &file)).contains("has it open"));
    let no_node = complaint(&rescue(chain.dir.path(), &file));
    assert!(no_node.contains("Give a node's data directory"), "{no_node}");
    assert!(!file.exists());

    answer(|| redis::cmd("DEL").arg("key:7").exec(&mut connection));
    content.remove(&b"key:7"[..]);
    burn(&mut chain, &[1, 2]);
    chain.kill(0);
    let (found, said) = rescued(&left, &file);
    assert!(found == content, "{} keys of {}", found.len(), content.len());
    assert!(said.contains(&format!("{} keys are in", content.len())), "{said}");
    assert!(said.contains("It was a member"), "{said}");
}

/// One of three nodes is lost before anything is written. So the other two have all of it.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_last_disk_of_a_ring_has_the_keys_of_its_node() {
    let (mut ring, mut content) = (Cluster::of(Protocol::Ring, 3), content());
    let (left, file) = (directory(&ring, 1), ring.dir.path().join("keys"));
    burn(&mut ring, &[2]);
    let mut connection = ring.connect(0);
    write(&mut connection, &content);
    answer(|| redis::cmd("DEL").arg("key:7").exec(&mut connection));
    content.remove(&b"key:7"[..]);
    burn(&mut ring, &[0]);
    ring.kill(1);
    let (found, said) = rescued(&left, &file);
    assert!(found == content, "{} keys of {}", found.len(), content.len());
    assert!(said.contains("It was in the ring"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_export_writes_nothing_and_needs_no_chain_that_can_write() {
    let mut cluster = Cluster::create(Default::default());
    let text = fs::read_to_string(cluster.file()).unwrap();
    fs::write(cluster.file(), format!("min-copies = 3\n{text}")).unwrap();
    cluster.restart_all();
    write(&mut cluster.connect(0), &content());
    cluster.kill(2);
    for command in ["export", "backup"] {
        let file = cluster.dir.path().join(command);
        cluster.operate(&format!("{command} {}", file.display())).unwrap();
    }
}
