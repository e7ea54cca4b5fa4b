//! Commands that a chain executes in batches, through real nodes. What each command means is
//! compared with Redis in the crate `chainring-commands`; here is what the node adds to that.

pub mod client;
mod machines;
mod needs;
mod ring;
mod waiting;

use crate::harness::keys::{PASSWORD, user};
use crate::harness::{Cluster, Stop, eventually};
use client::Client;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn pipelines_keep_their_order_across_keys_and_no_mget_is_torn() {
    let (cluster, stop) = (Cluster::start(3), AtomicBool::new(false));
    Client::of(&cluster, 0).is("MSET data 0 flag 0 a 0 b 0", "OK");
    thread::scope(|scope| {
        let _stop = Stop(&stop);
        scope.spawn(|| {
            let mut writer = Client::of(&cluster, 0);
            for n in (1..).take_while(|_| !stop.load(Relaxed)) {
                let line = format!("SET data -1; SET data {n}; SET flag {n}; MSET a {n} b {n}");
                writer.is(&line, "OK; OK; OK; OK");
            }
        });
        let mut readers = [0, 1, 2].map(|node| Client::of(&cluster, node));
        let mut flag = 0;
        while flag < 200 {
            for reader in &mut readers {
                let read = reader.ask("GET flag; GET data; MGET a b").replace(['[', ']', ';'], "");
                let read: Vec<i64> = read.split(' ').map(|it| it.parse().unwrap()).collect();
                assert!(flag <= read[0] && read[0] <= read[1] && read[2] == read[3], "{read:?}");
                flag = read[0];
            }
        }
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_pipeline_on_one_key_is_one_entry() {
    let cluster = Cluster::start(3);
    let mut client = Client::of(&cluster, 0);
    client.is("SET n 0; GET n", "OK; 0");
    let committed = |client: &mut Client| client.info("committed");
    let before = committed(&mut client);
    assert!(client.ask(&["INCR n"; 100].join("; ")).ends_with("99; 100"));
    client.is("GET n", "100");
    assert!(committed(&mut client) - before <= 2, "the SET may not have been counted yet");
}

/// rsmq orders its messages by the microseconds of `TIME`.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn time_keeps_the_order_of_a_connections_transactions() {
    let cluster = Cluster::start(1);
    let (mut client, mut times) = (Client::of(&cluster, 0), Vec::new());
    eventually("it has the time", || client.ask("TIME").starts_with('['));
    for _ in 0..20 {
        let replies = client.ask(&["MULTI; TIME; EXEC"; 10].join("; "));
        let replies = replies.split("; ").filter_map(|reply| reply.strip_prefix("[["));
        times.extend(replies.map(|reply| {
            let (seconds, micros) = reply.trim_end_matches(']').split_once(' ').unwrap();
            (seconds.parse::<u64>().unwrap(), micros.parse::<u64>().unwrap())
        }));
    }
    assert!(times.len() == 200 && times.is_sorted_by(|one, next| one < next), "{times:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_command_larger_than_a_batch_keeps_its_place() {
    let cluster = Cluster::start(1);
    crate::limits::await_limits(&cluster);
    let (mut client, value) = (Client::of(&cluster, 0), "v".repeat(1 << 20));
    let pairs: String = (0..13).map(|key| format!(" {key} {value}")).collect();
    client.is(&format!("SET 12 old; MSET{pairs}; STRLEN 12"), "OK; OK; 1048576");
    let keys: String = (0..13).map(|key| format!(" {key}")).collect();
    let copies: String = (0..13).map(|key| format!("COPY {key} {key} DB 1; ")).collect();
    client.ask(&format!("{copies}SELECT 1"));
    let replies = client.ask(&format!("MGET{keys}; SET 12 new; GET 12"));
    assert!(replies == format!("[{}]; OK; new", [&value[..]; 13].join(" ")));
    client.is(&format!("RPUSH list{pairs}; LLEN list"), "26; 26");
}

#[test]
fn transactions_are_watched_across_nodes() {
    let cluster = Cluster::start(3);
    let (mut one, mut other) = (Client::of(&cluster, 1), Client::of(&cluster, 2));
    one.is("SET k 1; WATCH k; MULTI; INCR k; EXEC", "OK; OK; OK; QUEUED; [2]");
    one.is("WATCH k; SET k 2; MULTI; INCR k; EXEC; GET k", "OK; OK; OK; QUEUED; nil; 2");
    one.is("WATCH absent", "OK");
    other.is("SET absent 1; DEL absent", "OK; 1");
    one.is("MULTI; INCR k; EXEC; MULTI; INCR k; EXEC", "OK; QUEUED; nil; OK; QUEUED; [3]");
    let replies = one.ask("MULTI; INCR k; HELLO; INCR k; EXEC; GET k");
    assert!(replies.contains("-EXECABORT") && replies.ends_with("; 3"), "{replies}");
    one.ask("MULTI; SELECT 2; SET k two; CLIENT GETNAME");
    one.is("EXEC; GET k; DBSIZE; KEYS *; FLUSHDB; DBSIZE", "[OK OK nil]; two; 1; [k]; OK; 0");
    other.is("GET k", "3");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn databases_are_flushed_in_a_transaction_and_swapped_by_administrators() {
    let cluster = Cluster::start(1);
    let (mut client, mut waiter) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
    client.is("SET old 1; MULTI; FLUSHALL; RPUSH new a b", "OK; OK; QUEUED; QUEUED");
    client.is("EXEC; KEYS *", "[OK 2]; [new]");
    waiter.is("SELECT 1", "OK");
    waiter.send("BLPOP new 0");
    client.is("WATCH new; SWAPDB 0 1; MULTI; DBSIZE; EXEC", "OK; OK; OK; QUEUED; nil");
    waiter.hears("[new a]");

    user(&cluster.file(), "app", &["--may", "read,write"]);
    eventually("the user is there", || {
        client = Client::of(&cluster, 0);
        let login = format!("AUTH app {}", PASSWORD.replace(' ', "~"));
        client.try_ask(&login).is_some_and(|reply| reply == "OK")
    });
    for line in ["SWAPDB 0 1", "MULTI; FLUSHALL; EXEC", "EVAL redis.call('FLUSHALL') 0"] {
        assert!(client.ask(line).contains("has no permissions to run"), "{line}");
    }
    assert!(client.ask("CONFIG SET maxmemory 1").starts_with("-NOPERM"));
    client.is("SELECT 1; LLEN new", "OK; 1");
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_above_maxmemory_refuses_what_adds_data() {
    let cluster = Cluster::start(1);
    let (mut client, mut operator) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
    client.is("SET k 1; MULTI; DEL k; SELECT 1; SET other 1", "OK; OK; QUEUED; QUEUED; QUEUED");
    operator.is("CONFIG SET maxmemory 1kb; CONFIG GET maxmemory", "OK; [maxmemory 1024]");
    assert!(client.ask("EXEC").starts_with("-EXECABORT Transaction discarded because of: OOM"));
    for line in ["INCR k", "EVAL return(redis.call('INCR','k')) 0"] {
        assert!(client.ask(line).starts_with("-OOM command not allowed when used memory"));
    }
    client.is("GET k; DEL k", "1; 1");
    operator.is("CONFIG SET maxmemory 100gb; SET k 2", "OK; OK");
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn sustained_writes_do_not_grow_the_journal_towards_maxmemory() {
    let cluster = Cluster::start(1);
    let mut client = Client::of(&cluster, 0);
    client.is("CONFIG SET maxmemory 500mb", "OK");
    let write = format!("SET k {}", "v".repeat(256 << 10));
    (0..1600).for_each(|_| client.is(&write, "OK"));
    let files = std::fs::read_dir(cluster.dir.path().join("node-1/journal")).unwrap();
    let longest = files.map(|file| file.unwrap().metadata().unwrap().len()).max();
    assert!(longest < Some(40 << 20), "{longest:?}");
}

#[test]
fn keys_expire_unread_and_survive_a_change_of_head_until_then() {
    let mut cluster = Cluster::start(3);
    let mut client = Client::of(&cluster, 2);
    eventually("the nodes agree on the time", || client.ask("SET stays v EX 1000") == "OK");
    client.is("RPUSH goes a b; PEXPIRE goes 200", "2; 1");
    cluster.kill(0);
    eventually("the new head has swept", || client.ask("DBSIZE") == "1");
    assert!((900..=1000).contains(&client.ask("TTL stays").parse().unwrap()));
}

#[test]
fn scripts_are_known_at_each_node_and_keep_to_their_users_rights() {
    let cluster = Cluster::start(2);
    let (mut one, mut other) = (Client::of(&cluster, 0), Client::of(&cluster, 1));
    let script = "return(redis.call('INCR',ARGV[1]))";
    let sha = one.ask(&format!("SCRIPT LOAD {script}"));
    other.is(&format!("SCRIPT EXISTS {sha}"), "[1]");
    one.is(&format!("EVALSHA {sha} 0 n"), "1");
    other.is(&format!("EVAL {script} 0 n; MULTI; EVALSHA {sha} 0 n; EXEC"), "2; OK; QUEUED; [3]");

    user(&cluster.file(), "app", &["--may", "read,write", "--keys", "app:*"]);
    eventually("the user is there", || {
        one = Client::of(&cluster, 0);
        one.try_ask(&format!("AUTH app {}", PASSWORD.replace(' ', "~")))
            .is_some_and(|reply| reply == "OK")
    });
    one.is(&format!("EVALSHA {sha} 0 app:n"), "1");
    assert!(one.ask(&format!("EVALSHA {sha} 0 n")).contains("No permissions to access a key"));
    assert!(one.ask("MULTI; INCR n; EXEC").contains("-NOPERM"));
    one.is("MULTI; KEYS *; EXEC", "OK; QUEUED; [[app:n]]");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn several_chains_split_plain_commands_and_refuse_atomic_work_across_them() {
    let cluster = Cluster::made(&["--nodes", "4", "--chains", "2"]);
    let mut client = Client::of(&cluster, 0);
    let place = |key: &str| chainring::node::shard::place(&key.into(), 2);
    let other = ('d'..='z').map(String::from).find(|key| place(key) != place("a")).unwrap();
    // In these lines `@` is a key of the other chain than that of `a`.
    let mut ask = |line: &str| client.ask(&line.replace('@', &other));
    assert_eq!(ask("SELECT 3; MSET a 1 @ 2; MGET @ a none; DBSIZE"), "OK; OK; [2 1 nil]; 2");
    for line in ["RENAME a @", "MULTI; INCR a; INCR @; EXEC", "WATCH a @; UNWATCH"] {
        assert!(ask(line).contains("-CROSSSLOT"), "{line}");
    }
    let stray = ask("EVAL return(redis.call('SET','@','x')) 1 a");
    assert!(stray.contains("another chain"), "{stray}");
    assert_eq!(ask("RENAME a {a}b; EVAL return(redis.call('GET','{a}b')) 1 a"), "OK; 1");
    assert_eq!(ask("EXISTS {a}b @ a; DEL {a}b @ a"), "2; 2");
    assert!(ask("SWAPDB 0 1").contains("one chain"));
}
