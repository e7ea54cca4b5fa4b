//! `backup`, `restore`, `verify` and `compact`, and the change of a password.

use crate::batches::client::Client;
use crate::harness::keys::{PASSWORD, user};
use crate::harness::start_cluster;
use crate::harness::{Cluster, Protocol, Stop, answer, chainring, connect, eventually, output};
use chainring::local::ports::somewhere;
use chainring_client::Connection;
use std::fs;
use std::io::Write;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// How many accounts there are, unless `CHAINRING_BACKUP_KEYS` has a number.
const ACCOUNTS: u64 = 10_000;

/// Runs the program in a directory. Returns all that it said, as an error if it failed.
fn run_in(dir: &Path, line: &str) -> Result<String, String> {
    outcome(chainring().current_dir(dir).args(line.split(' ')))
}

fn outcome(command: &mut Command) -> Result<String, String> {
    let out = output(command);
    let said = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
    if out.status.success() { Ok(said) } else { Err(said) }
}

fn ask(connection: &mut Connection, line: &str) -> redis::Value {
    let mut command = redis::Cmd::new();
    command.arg(Vec::from_iter(line.split(' ')));
    answer(|| command.query(connection))
}

/// The names of the accounts, a thousand at a time.
fn accounts(count: u64) -> impl Iterator<Item = Vec<String>> {
    let page = move |first| (first..count.min(first + 1000)).map(|n| format!("a:{n}")).collect();
    (0..count).step_by(1000).map(page)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_backup_under_transfers_is_of_one_moment() {
    let count = std::env::var("CHAINRING_BACKUP_KEYS").map_or(ACCOUNTS, |it| it.parse().unwrap());
    let (cluster, stop, transfers) = (Cluster::start(3), AtomicBool::new(false), AtomicU64::new(0));
    let (dir, mut connection) = (cluster.dir.path(), cluster.connect(0));
    for names in accounts(count) {
        let pairs: Vec<_> = names.iter().map(|name| (name, 100)).collect();
        answer(|| redis::cmd("MSET").arg(&pairs).exec(&mut connection));
    }
    let (mut before, mut after) = (0, 0);
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        for mut connection in [0, 1].map(|node| cluster.connect(node)) {
            let (stop, transfers) = (&stop, &transfers);
            scope.spawn(move || {
                while !stop.load(Relaxed) {
                    let [from, to] = [(); 2].map(|()| format!("a:{}", fastrand::u64(..count)));
                    let (mut transfer, amount) = (redis::pipe(), fastrand::i64(1..100));
                    transfer.atomic().decr(from, amount).incr(to, amount).incr("transfers", 1);
                    // One that fails has happened whole or not at all.
                    transfers.fetch_add(transfer.exec(&mut connection).is_ok().into(), Relaxed);
                }
            });
        }
        eventually("transfers are made", || transfers.load(Relaxed) >= 20);
        before = transfers.load(Relaxed);
        let said = run_in(dir, "backup --dir . --node 1 bank").unwrap();
        after = transfers.load(Relaxed);
        assert!(said.contains("Chain 1 is as of log index"), "{said}");
    });
    assert!(after > before, "the chain serves during a backup");
    assert!(run_in(dir, "verify bank").unwrap().contains(&format!("{} keys", count + 1)));
    run_in(dir, "restore bank --dir new --resp-port 0 --nodes 2").unwrap();

    let (_restored, addresses, _said) = start_cluster(Protocol::Chain, &dir.join("new"), 2);
    let (mut connection, mut sum) = (connect(addresses[1]), 0);
    for names in accounts(count) {
        let balances: Vec<i64> = answer(|| redis::cmd("MGET").arg(&names).query(&mut connection));
        sum += balances.iter().sum::<i64>();
    }
    assert_eq!(sum, 100 * count as i64);
    let saved: u64 = answer(|| redis::cmd("GET").arg("transfers").query(&mut connection));
    assert!(saved >= before, "it has every write that was acknowledged before it began");
}

#[test]
fn all_types_and_deadlines_of_several_chains_are_restored_into_a_running_cluster() {
    let (old, new) = (Cluster::made(&["--nodes", "2", "--chains", "2"]), Cluster::start(1));
    let (dir, long) = (old.dir.path(), "k".repeat(600));
    let writes = format!(
        "SET s v; SET {long} v PXAT 99999999999999; SELECT 7; RPUSH l a b a; HSET h f v; \
         SADD set m; ZADD z 1.5 m; XADD x 1-1 f v; XGROUP CREATE x g 0; \
         XREADGROUP GROUP g c STREAMS x >; PEXPIREAT h 88888888888888; \
         CONFIG SET notify-keyspace-events Ex"
    );
    let mut client = Client::of(&old, 0);
    eventually("both chains serve", || client.ask("DBSIZE") == "0");
    assert!(!client.ask(&writes).contains("; -"));
    let said = run_in(dir, "backup --dir . all").unwrap();
    assert!(said.contains("7 keys") && said.contains("the chains are of different ones"), "{said}");
    assert!(run_in(dir, "backup --dir . all").is_err(), "no file is replaced");

    let restore = format!("restore all --into {}", new.file().display());
    run_in(dir, &restore).unwrap();
    let reads = format!(
        "SELECT 0; GET s; PEXPIRETIME {long}; SELECT 7; LRANGE l 0 -1; HGETALL h; PEXPIRETIME h; \
         SMEMBERS set; ZSCORE z m; XRANGE x - +; XPENDING x g; DBSIZE; CONFIG GET notify-*"
    );
    assert_eq!(Client::of(&new, 0).ask(&reads), client.ask(&reads));
    assert!(run_in(dir, &restore).unwrap_err().contains("the cluster has keys"));
    let as_ring = run_in(dir, "restore all --dir ring --protocol ring --resp-port 0").unwrap_err();
    assert!(as_ring.contains("nothing was restored") && !dir.join("ring").exists(), "{as_ring}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn one_chain_is_backed_up_while_the_other_is_down() {
    for (down, saved) in [(1, 2), (2, 1)] {
        let mut cluster = Cluster::made(&["--nodes", "2", "--chains", "2"]);
        let mut connection = cluster.connect(0);
        (0..20).for_each(|number| drop(ask(&mut connection, &format!("SET key:{number} v"))));
        let keys = |chain| cluster.status(chain)["nodes"][0]["replica"]["keys"].as_u64();
        eventually("both count their keys", || {
            keys(1).zip(keys(2)).is_some_and(|(a, b)| a + b == 20)
        });
        let keys = keys(saved).unwrap();
        cluster.kill(down - 1);
        let dir = cluster.dir.path();

        let refusal = run_in(dir, "backup --dir . file").unwrap_err();
        assert!(refusal.contains("--chain NUMBER"), "{refusal}");
        let refusal = run_in(dir, "backup --dir . file --chain 3").unwrap_err();
        assert!(refusal.contains("there is no chain 3"), "{refusal}");
        let other = format!("backup --dir . file --chain {saved} --node {down}");
        assert!(run_in(dir, &other).unwrap_err().contains("which --chain leaves out"));
        let refusal = run_in(dir, "force-remove --dir . --all").unwrap_err();
        assert!(refusal.contains(&format!("no coordinator of chain {down} answers")), "{refusal}");

        run_in(dir, &format!("backup --dir . file --chain {saved}")).unwrap();
        let said = run_in(dir, "restore file --dir new --nodes 1 --resp-port 0").unwrap();
        assert!(said.contains(&format!("Restored {keys} keys")), "{said}");
        assert!(said.contains(&format!("keys of chain {down} are not in this backup")), "{said}");
    }
}

#[test]
fn a_backup_that_is_cut_short_or_changed_is_refused_and_nothing_is_written() {
    let cluster = Cluster::start(1);
    let (dir, mut client) = (cluster.dir.path(), Client::of(&cluster, 0));
    client.is("SET k v; CONFIG SET notify-keyspace-events Ex", "OK; OK");
    run_in(dir, "backup --dir . whole").unwrap();
    client.is("FLUSHALL; CONFIG SET notify-keyspace-events ", "OK; OK");
    let whole = fs::read(dir.join("whole")).unwrap();
    let mut changed = whole.clone();
    changed[20] ^= 1;
    // Without its last member, the file is still valid gzip, and a whole export.
    let export = whole.windows(4).rposition(|bytes| bytes == b"\x1f\x8b\x08\x10").unwrap();
    for bytes in [&changed, &whole[..whole.len() - 1], &whole[..export], &[]] {
        fs::write(dir.join("bad"), bytes).unwrap();
        for line in ["verify bad", "restore bad --dir new/data", "restore bad --into cluster.toml"]
        {
            assert!(run_in(dir, line).unwrap_err().contains("changed"), "{line}");
        }
    }
    assert!(!dir.join("new").exists());
    client.is("DBSIZE", "0");
    assert!(run_in(dir, "restore whole --dir .").unwrap_err().contains("is not empty"));

    let (piped, mut input) = std::io::pipe().unwrap();
    input.write_all(&whole).unwrap();
    drop(input);
    outcome(chainring().args(["restore", "-", "--into"]).arg(cluster.file()).stdin(piped)).unwrap();
    client.is("GET k; CONFIG GET notify-keyspace-events", "v; [notify-keyspace-events xE]");
    run_in(dir, "import whole --replace --dir .").unwrap();
}

fn an_operator_takes_a_backup(protocol: Protocol, moment: &str) {
    let cluster = Cluster::of(protocol, 1);
    let dir = cluster.dir.path();
    ask(&mut cluster.connect(0), "SET k v");
    user(&cluster.file(), "app", &[]);
    user(&cluster.file(), "partial", &["--may", "admin", "--keys", "a*"]);
    user(&cluster.file(), "operator", &["--may", "admin"]);
    let run_as = |name: &str, line: &str| {
        let login = [("CHAINRING_USER", name), ("CHAINRING_PASSWORD", PASSWORD)];
        outcome(chainring().current_dir(dir).envs(login).args(line.split(' ')))
    };
    eventually("the users are there", || run_as("operator", "status --dir .").is_ok());
    for name in ["app", "partial"] {
        assert!(run_as(name, "backup --dir . file").unwrap_err().contains("`admin` permission"));
    }
    assert!(run_as("operator", "backup --dir . file").unwrap().contains(moment));
    fs::create_dir(dir.join("new")).unwrap();
    run_as("operator", "restore file --dir new --resp-port 0").unwrap();
    let (_restored, addresses, _said) = start_cluster(protocol, &dir.join("new"), 3);
    assert_eq!(ask(&mut connect(addresses[0]), "GET k"), redis::Value::BulkString(b"v".into()));
}

#[test]
fn an_operator_backs_up_a_chain_without_the_right_to_read() {
    an_operator_takes_a_backup(Protocol::Chain, "as of log index");
}

#[test]
fn an_operator_backs_up_a_ring_without_the_right_to_read() {
    an_operator_takes_a_backup(Protocol::Ring, "no single moment");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_starts_with_each_damaged_file_that_verify_passes() {
    let mut cluster = crate::growing::grown(1);
    let dir = cluster.dir.path().to_path_buf();
    cluster.move_keys(2, "--prefix a");
    cluster.stop();
    let paths = fs::read_dir(dir.join("node-1")).unwrap().map(|entry| entry.unwrap().path());
    let files = Vec::from_iter(paths.filter(|path| path.is_file()));
    assert!(files.len() >= 5, "{files:?}");
    for file in files {
        let intact = fs::read(&file).unwrap();
        fs::write(&file, Vec::from_iter(intact.iter().map(|byte| byte ^ 64))).unwrap();
        if run_in(&dir, "verify node-1").is_ok() {
            cluster.try_restart(0).unwrap_or_else(|why| panic!("{}: {why}", file.display()));
            cluster.stop();
        }
        fs::write(&file, intact).unwrap();
    }
}

#[test]
fn a_stopped_node_is_verified_and_its_damage_is_found() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let mut cluster = Cluster::of(protocol, 1);
        let dir = cluster.dir.path().to_path_buf();
        ask(&mut cluster.connect(0), "MSET a 1 b 2");
        assert!(run_in(&dir, "verify node-1").unwrap_err().contains("has it open"));
        cluster.until_newest_level();
        cluster.stop();
        assert!(run_in(&dir, "verify node-1").unwrap().contains("is intact, and has 2 keys"));
        for name in ["past", "level", "metadata"] {
            let file = dir.join("node-1").join(name);
            let intact = fs::read(&file).unwrap();
            fs::write(&file, Vec::from_iter(intact.iter().map(|byte| byte ^ 64))).unwrap();
            assert!(run_in(&dir, "verify node-1").unwrap_err().contains(name));
            fs::write(&file, intact).unwrap();
        }
        let gateway = cluster.data_file(0, "gateway");
        let length = fs::metadata(&gateway).unwrap().len();
        fs::write(&gateway, vec![7; length as usize]).unwrap();
        assert!(run_in(&dir, "verify node-1").unwrap_err().contains("gateway"));
        fs::remove_dir_all(dir.join("node-1/gateway")).unwrap();
        assert!(run_in(&dir, "verify node-1").unwrap_err().contains("which is missing"));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_compacted_node_has_a_smaller_file_and_all_its_keys() {
    let mut cluster = Cluster::start(1);
    let (dir, file) = (cluster.dir.path().to_path_buf(), cluster.data_file(0, "replica"));
    let (mut connection, size) = (cluster.connect(0), || fs::metadata(&file).unwrap().len());
    let (first, mut keys) = (size(), 0);
    eventually("the file has grown", || {
        keys += 1;
        ask(&mut connection, &format!("SET large:{keys} {}", "x".repeat(1_000_001)));
        size() > first
    });
    for key in 2..=keys {
        ask(&mut connection, &format!("DEL large:{key}"));
    }
    // A start writes what is left in the journal to the store.
    cluster.restart_all();
    Client::of(&cluster, 0).is("RPUSH l a b", "2");
    assert!(run_in(&dir, "compact node-1").unwrap_err().contains("has it open"));
    cluster.stop();
    assert!(run_in(&dir, "compact node-1").unwrap().contains("has shrunk"));
    assert_eq!(size(), first);
    assert!(run_in(&dir, "compact node-1").unwrap().contains("no space to give back"));
    assert!(run_in(&dir, "verify node-1").unwrap().contains("has 2 keys"));
    cluster.restart_all();
    Client::of(&cluster, 0).is("STRLEN large:1; RPUSH l c; LPOP l", "1000001; 3; a");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_user_has_two_passwords_while_clients_change_over() {
    let cluster = Cluster::start(1);
    let passwd = |option: &str, password: &str| {
        let (typed, mut input) = std::io::pipe().unwrap();
        writeln!(input, "{password}").unwrap();
        drop(input);
        let mut command = chainring();
        command.args(["passwd", "app", "--write", option, "--config"]).arg(cluster.file());
        outcome(command.stdin(typed))
    };
    let login = |password: &str| {
        let mut client = Client::of(&cluster, 0);
        (client.try_ask(&format!("AUTH app {password}"))? == "OK").then_some(client)
    };
    assert!(passwd("--add", "old").unwrap_err().contains("has no password"));
    passwd("--may=read,write,admin", "old").unwrap();
    eventually("the user is there", || login("old").is_some());
    let mut old = login("old").unwrap();
    assert!(passwd("--retire", "").unwrap_err().contains("only one password"));

    passwd("--add", "new").unwrap();
    eventually("both are valid", || login("new").is_some());
    let mut new = login("new").unwrap();
    assert!(login("old").is_some() && login("other").is_none());
    old.is("SET k v; ACL USERS", "OK; [app]");
    assert!(passwd("--add", "third").unwrap_err().contains("already has two"));

    passwd("--retire", "").unwrap();
    eventually("its connection is closed", || old.try_ask("PING").is_none());
    new.is("GET k", "v");
    assert!(login("old").is_none() && login("new").is_some());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_restore_is_hidden_from_clients_and_runs_alone() {
    let cluster = Cluster::start(1);
    let dir = cluster.dir.path();
    let mut push = redis::cmd("RPUSH");
    push.arg("list").arg(vec!["x".repeat(1000); 1000]);
    (0..8).for_each(|_| push.exec(&mut cluster.connect(0)).unwrap());
    run_in(dir, "backup saved").unwrap();

    let free = somewhere(|port| TcpListener::bind(("127.0.0.1", port))?.local_addr()).unwrap();
    std::thread::scope(|scope| {
        let line = format!("restore saved --dir new --nodes 1 --resp-port {}", free.port());
        let restore = scope.spawn(move || run_in(dir, &line));
        eventually("it ends", || {
            let connection = chainring_client::connect(free, Duration::from_secs(1));
            assert!(!connection.is_ok_and(|mut it| redis::cmd("PING").exec(&mut it).is_ok()));
            restore.is_finished()
        });
        restore.join().unwrap().unwrap();
    });
    assert!(fs::read_to_string(dir.join("new/cluster.toml")).unwrap().contains(&free.to_string()));

    let new = Cluster::start(1);
    let line = format!("restore saved --into {}", new.file().display());
    let restored = std::thread::scope(|scope| {
        [(); 2].map(|()| scope.spawn(|| run_in(dir, &line))).map(|it| it.join().unwrap().is_ok())
    });
    assert!(restored.contains(&true));
    assert_eq!(ask(&mut new.connect(0), "LLEN list"), redis::Value::Int(8000));
    assert_eq!(ask(&mut new.connect(0), "DBSIZE"), redis::Value::Int(1));
}

#[test]
fn a_restore_fails_if_a_library_is_refused() {
    let (cluster, new) = (Cluster::start(1), Cluster::start(1));
    [&cluster, &new].iter().for_each(|it| it.until_newest_level());
    let load = "FUNCTION LOAD #!lua~name=l\nredis.register_function('f',function()~end)";
    Client::of(&cluster, 0).is(load, "l");
    Client::of(&new, 0).is(&load.replace("name=l", "name=other"), "other");
    run_in(cluster.dir.path(), "backup saved").unwrap();
    let line = format!("restore saved --into {}", new.file().display());
    assert!(run_in(cluster.dir.path(), &line).unwrap_err().contains("1 library was refused"));
}
