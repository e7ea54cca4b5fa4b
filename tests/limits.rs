//! The limits of `[limits]`, large reads and long scripts, on real clusters.

mod defaults;
#[cfg(target_os = "linux")]
mod memory;

use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, run};
use redis::{Commands, RedisResult, cmd};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

const MIB: usize = 1 << 20;

/// Waits until the limits of the cluster file are in use at all nodes.
pub fn await_limits(cluster: &Cluster) {
    for node in 0..cluster.resp.len() {
        // The script is refused either way, but only the new error names a setting.
        let mut connection = cluster.connect(node);
        eventually("the limits are in use", || {
            let script = cmd("EVAL").arg(("string.rep('xx', 2^31 - 1)", 0)).exec(&mut connection);
            refusal(script).contains("`script-memory`")
        });
    }
}

/// Gives a cluster file a long deadline, and further tables.
pub fn extend(file: &Path, tables: &str) {
    let text = fs::read_to_string(file).unwrap().replace("deadline = 5000", "deadline = 60000");
    fs::write(file, format!("{text}\n{tables}\n")).unwrap();
}

/// Gives the nodes of a cluster file this much memory.
pub fn set_memory(file: &Path, memory: &str) {
    let text = fs::read_to_string(file).unwrap();
    fs::write(file, format!("{text}\n[limits]\nmemory = '{memory}'\n")).unwrap();
}

fn one_node(protocol: Protocol, change: fn(&Path)) -> Cluster {
    let (options, before_start) = (&["--nodes", "1"], Some(change));
    let cluster = Cluster::set_up(Setup { protocol, options, before_start, ..Setup::default() });
    await_limits(&cluster);
    cluster
}

fn start(protocol: Protocol, trace: bool) -> Cluster {
    let limit =
        |file: &Path| extend(file, "[limits]\nvalue-size = '3 MiB'\ncommand-size = '20 MiB'");
    let cluster =
        Cluster::set_up(Setup { protocol, trace, before_start: Some(limit), ..Setup::default() });
    await_limits(&cluster);
    cluster
}

fn refusal(result: RedisResult<()>) -> String {
    result.unwrap_err().to_string()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn long_scripts_that_turn_out_to_write_do_not_fail_each_other() {
    let cluster = one_node(Protocol::Chain, |file| {
        let text = fs::read_to_string(file).unwrap();
        fs::write(file, text.replace("deadline = 5000", "deadline = 1000")).unwrap();
    });
    let connection = &mut cluster.connect(0);
    answer(|| cluster.connect(0).set::<_, _, ()>("input", "x".repeat(100_000)));
    let work = "redis.call('GET', 'input') for _ = 1, ARGV[1] + 0 do end";
    // Together the scripts have to outlast the deadline, on any machine.
    let turns = (19..31).map(|bits| 1_u32 << bits).find(|turns| {
        let began = Instant::now();
        cmd("EVAL_RO").arg((work, 0, *turns)).exec(connection).unwrap();
        began.elapsed() > Duration::from_millis(150)
    });
    let mut script = cmd("EVAL");
    script.arg((format!("{work} return redis.call('INCR', 'done')"), 0, turns.unwrap()));
    let (script, patience) = (&script, Duration::from_secs(120));
    let workers = [(); 20].map(|()| chainring_client::connect(cluster.resp[0], patience).unwrap());
    std::thread::scope(|scope| {
        for mut worker in workers {
            scope.spawn(move || script.exec(&mut worker).unwrap());
        }
    });
    assert_eq!(connection.get("done"), Ok(20));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_value_may_be_as_long_as_the_setting_says() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let (cluster, long) = (start(protocol, false), vec![7_u8; 3 * MIB + 1]);
        let () = cluster.connect(1).set("k", &long[1..]).unwrap();
        for result in [cluster.connect(1).set("k", &long), cluster.connect(1).append("k", "v")] {
            assert!(refusal(result).contains("limit of 3145728 bytes (`value-size` in [limits])"));
        }
        assert!(cluster.connect(2).get::<_, Vec<u8>>("k").unwrap() == long[1..]);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn large_reads_see_earlier_writes_and_keep_their_place_in_a_pipeline() {
    let cluster = start(Protocol::Chain, false);
    for node in 0..3 {
        let value = vec![node as u8; MIB];
        let () = cluster.connect((node + 1) % 3).set("k", &value).unwrap();
        let mut pipe = redis::pipe();
        pipe.mget(&["k"; 19]).append("k", "v").ignore().mget(&["k"; 5]).del("k").ignore();
        let (before, after): (Vec<Vec<u8>>, Vec<Vec<u8>>) =
            pipe.query(&mut cluster.connect(node)).unwrap();
        assert!(
            before == vec![value.clone(); 19] && after == vec![[&value, &b"v"[..]].concat(); 5]
        );
    }
    let (mut connection, value) = (cluster.connect(0), vec![0_u8; MIB]);
    let () = connection.set("k", &value).unwrap();
    assert!(refusal(connection.mget(&["k"; 20])).contains("20971520 bytes of reply"));
    let mut arguments = vec![&value[..]; 20];
    arguments[0] = &value["SMISMEMBERs".len()..];
    cmd("SMISMEMBER").arg("s").arg(&arguments).exec(&mut connection).unwrap();
    let longer = cmd("SMISMEMBER").arg("s2").arg(&arguments).exec(&mut connection);
    assert!(refusal(longer).contains("20971520 bytes of arguments (`command-size`"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_long_transaction_keeps_the_order_of_all_kinds_of_steps() {
    let (cluster, key) = (start(Protocol::Chain, false), "k".repeat(400));
    let (mut pipe, mut expected) = (redis::pipe(), Vec::new());
    for round in 0..6 {
        pipe.cmd("SELECT").arg(round % 2).ignore().cmd("CLIENT").arg("ID").ignore();
        (0..499).for_each(|_| _ = pipe.incr(&key, 1));
        pipe.cmd("EVAL").arg(("return redis.call('incr', KEYS[1])", 1, &key));
        expected.extend((1..=500).map(|count| round / 2 * 500 + count));
    }
    assert_eq!(pipe.atomic().query::<Vec<u32>>(&mut cluster.connect(1)).unwrap(), expected);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn scripts_that_read_are_not_logged_and_many_keys_are_one_entry() {
    let cluster = start(Protocol::Chain, false);
    let mut connection = cluster.connect(2);
    let committed = || Client::of(&cluster, 2).info("committed");
    let (before, keys) = (committed(), Vec::from_iter(0..10_001));
    let () = connection.mset(&Vec::from_iter(keys.iter().map(|key| (key, 7)))).unwrap();
    let script = |name, verb| cmd(name).arg(("return redis.call(ARGV[1], 1)", 0, verb)).take();
    for name in ["EVAL", "EVAL_RO"] {
        assert_eq!(script(name, "get").query(&mut connection), Ok(7));
        let inside = redis::pipe().atomic().add_command(script(name, "get")).query(&mut connection);
        assert_eq!(inside, Ok((7,)));
    }
    assert_eq!(script("EVAL", "incr").query(&mut connection), Ok(8));
    assert_eq!(connection.del(&keys), Ok(keys.len()));
    eventually("the tail reports the writes", || committed() >= before + 3);
    assert_eq!(committed(), before + 3);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn calls_of_a_function_with_no_writes_are_not_logged() {
    let cluster = start(Protocol::Chain, false);
    let mut connection = cluster.connect(2);
    let committed = || Client::of(&cluster, 2).info("committed");
    let code = "#!lua name=l\nlocal function f(_, verb) return redis.call(verb[1], 'n') end \
                redis.register_function('incr', f) \
                redis.register_function{function_name='get', callback=f, flags={'no-writes'}}";
    let before = committed();
    cmd("FUNCTION").arg(("LOAD", code)).exec(&mut connection).unwrap();
    for (name, expected) in [("incr", 1), ("get", 1), ("get", 1), ("get", 1), ("incr", 2)] {
        assert_eq!(cmd("FCALL").arg((name, 0, name)).query(&mut connection), Ok(expected));
    }
    eventually("the tail reports the writes", || committed() >= before + 3);
    assert_eq!(committed(), before + 3);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn any_node_kills_a_script_and_the_trace_replays() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let mut cluster = start(protocol, true);
        let kill = |node| cmd("SCRIPT").arg("KILL").exec(&mut cluster.connect(node));
        // A loop that reads an absent key would soon end by itself.
        let () = cluster.connect(0).set("n", 0).unwrap();
        for (verb, killer) in [("incr", 0), ("incr", 2), ("get", 1), ("get", 2)] {
            assert_eq!(kill(killer).unwrap_err().code(), Some("NOTBUSY"));
            let script = format!("while true do redis.call('{verb}', KEYS[1]) end");
            let mut connection = cluster.connect(1);
            let running =
                std::thread::spawn(move || cmd("EVAL").arg((script, 1, "n")).exec(&mut connection));
            eventually("the script is killed", || kill(killer).is_ok());
            let why = refusal(running.join().unwrap());
            assert!(why.contains("killed by SCRIPT KILL"), "{why}");
        }
        assert_eq!(cluster.connect(0).get("n"), Ok(0));
        cluster.stop();
        let files = [0, 1, 2].map(|node| cluster.trace_file(node).display().to_string());
        let out = run(&["replay", &files[0], &files[1], &files[2]]);
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn lowered_limits_ask_for_a_restart_and_hide_nothing_from_an_export() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let mut cluster = one_node(protocol, |file| extend(file, ""));
        let mut lines = vec![("SET string", 6)];
        if matches!(protocol, Protocol::Chain) {
            lines.extend([("RPUSH list first", 2), ("HSET hash f", 2), ("XADD stream 1 f", 2)]);
        }
        for (line, size) in &lines {
            let words = Vec::from_iter(line.split(' '));
            let write = redis::Cmd::new().arg(words).arg(vec![b'~'; size * MIB]).take();
            write.exec(&mut cluster.connect(0)).unwrap();
        }
        let text = fs::read_to_string(cluster.file()).unwrap();
        fs::write(cluster.file(), text + "\n[limits]\ncommand-size = '2 MiB'\n").unwrap();
        let warning = "has changed in [limits]";
        eventually("status warns", || cluster.report().to_string().contains(warning));
        cluster.stop();
        cluster.restart_all();
        await_limits(&cluster);
        assert!(refusal(cluster.connect(0).get("string")).contains("`command-size`"));

        let [file, config] =
            [cluster.dir.path().join("keys"), cluster.file()].map(|it| it.display().to_string());
        let out = run(&["export", &file, "--config", &config]);
        let said = String::from_utf8_lossy(&out.stderr);
        assert!(out.status.success() && said.starts_with(&format!("{} key", lines.len())));
        let bytes = fs::read(&file).unwrap().into_iter().filter(|byte| *byte == b'~').count();
        assert_eq!(bytes, lines.iter().map(|(_, size)| size * MIB).sum::<usize>());
        assert!(run(&["import", &file, "--check"]).status.success());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_export_has_more_functions_than_fit_into_a_reply() {
    let cluster = one_node(Protocol::Chain, |file| set_memory(file, "384MiB"));
    let (mut connection, padding) = (cluster.connect(0), "-".repeat(200_000));
    for at in 0..60 {
        let code =
            format!("#!lua name=l{at}\nredis.register_function('f{at}', function() end){padding}");
        redis::cmd("FUNCTION").arg(("LOAD", code)).exec(&mut connection).unwrap();
    }
    let file = cluster.dir.path().join("keys");
    cluster.operate(&format!("export {}", file.display())).unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap().matches("#!lua name=").count(), 60);
    let again = cluster.operate(&format!("import {}", file.display())).unwrap_err();
    assert!(again.contains("the cluster has libraries"), "{again}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn pops_with_large_replies_wait_for_memory_and_lose_nothing() {
    assert!((0..3).any(|_| large_pops_are_seen_waiting()), "no pop was seen to wait");
}

/// A pop waits for slow clients for ten seconds. Returns `false` if the test looked too late.
fn large_pops_are_seen_waiting() -> bool {
    let little_memory = |file: &Path| extend(file, "[clients]\nmemory-mib = 64\nbuffer-mib = 16");
    let cluster = one_node(Protocol::Chain, little_memory);
    let length = || answer(|| cluster.connect(0).llen::<_, u8>("jobs"));
    (0..12).for_each(|job: u8| cluster.connect(0).rpush("jobs", vec![job; 7 * MIB]).unwrap());
    let pops = ["LPOP jobs\r\nQUIT\r\n", "BLPOP jobs 0\r\nQUIT\r\n"].repeat(6);
    let began = Instant::now();
    let clients = Vec::from_iter(pops.iter().map(|pop| {
        let mut client = TcpStream::connect(cluster.resp[0]).unwrap();
        client.write_all(pop.as_bytes()).unwrap();
        client
    }));
    eventually("unread replies fill half of the memory", || length() <= 7);
    // Pops that did not wait would take turns with these writes.
    (0..24).for_each(|round| cluster.connect(0).set("later", round).unwrap());
    let are_waiting = length() > 0;
    assert!(are_waiting || began.elapsed() >= Duration::from_secs(10), "no pop has waited");
    let readers = Vec::from_iter(clients.into_iter().map(|mut client| {
        std::thread::spawn(move || {
            let mut reply = Vec::new();
            client.read_to_end(&mut reply).unwrap();
            reply[7 * MIB]
        })
    }));
    let jobs = BTreeSet::from_iter(readers.into_iter().map(|reader| reader.join().unwrap()));
    assert!(jobs.into_iter().eq(0..12));
    are_waiting
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn scripts_that_are_found_late_count_for_the_size_of_a_transaction() {
    let cluster =
        one_node(Protocol::Chain, |file| extend(file, "[limits]\ncommand-size = '6 MiB'"));
    let (mut client, mut other) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
    let scripts = Vec::from_iter((0..25).map(|n| format!("--{n}{}", "x".repeat(250_000))));
    // A long transaction looks its scripts up as their calls arrive.
    client.is(&format!("MULTI; SET k {}", "v".repeat(MIB)), "OK; QUEUED");
    for script in &scripts {
        let sha = chainring_commands::script_sha(script.as_bytes()).escape_ascii().to_string();
        client.is(&format!("EVALSHA {sha} 0"), "QUEUED");
        other.is(&format!("SCRIPT LOAD {script}"), &sha);
    }
    let reply = client.ask("EXEC");
    assert!(reply.contains("more than one command may"), "{reply}");
    client.is("EXISTS k", "0");
}
