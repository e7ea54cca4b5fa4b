//! Real processes: a node in a long step stays in its cluster, and a dead or hung one does not.

use crate::batches::client::Client;
use crate::harness::keys::{PASSWORD, user};
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, run};
use crate::limits::await_limits;
use crate::monitoring::{field, get, http, send};
use redis::{Commands, RedisResult};
use std::path::Path;
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// A script that touches data, and so runs until it is killed.
const ENDLESS: &str = "while true do redis.call('INCR', KEYS[1]) end";

const LIMITS: &str = "busy = '120s'\n[limits]\ncommand-work = 1000000000\nscript-time = '60s'";

/// Longer than these clusters' `suspect` and `deadline`.
const LONG: Duration = Duration::from_secs(2);

fn start(protocol: Protocol, trace: bool) -> Cluster {
    let before_start: Option<fn(&Path)> = Some(|file| {
        let text = std::fs::read_to_string(file).unwrap();
        let text = text.replace("deadline = 5000", &format!("deadline = 1200\n{LIMITS}"));
        std::fs::write(file, text).unwrap();
    });
    let options = &["--nodes", "3"];
    let setup = Setup { protocol, options, trace, before_start, ..Setup::default() };
    let cluster = Cluster::set_up(setup);
    cluster.until_newest_level();
    cluster
}

fn eval(cluster: &Cluster, node: usize, script: &'static str) -> JoinHandle<RedisResult<()>> {
    let mut connection = cluster.connect(node);
    spawn(move || redis::cmd("EVAL").arg(script).arg(1).arg("n").query(&mut connection))
}

/// Starts [`ENDLESS`] through one node, and waits until the node that executes it is busy.
fn occupy(cluster: &Cluster, through: usize, executor: usize) -> JoinHandle<RedisResult<()>> {
    let script = eval(cluster, through, ENDLESS);
    await_step(cluster, executor, 300);
    script
}

fn await_step(cluster: &Cluster, node: usize, millis: u64) {
    eventually("the step is long", || {
        field(cluster, node, "long_step_ms").unwrap().parse::<u64>().unwrap() > millis
    });
}

fn kill(cluster: &Cluster, node: usize, script: JoinHandle<RedisResult<()>>) {
    eventually("the script is killed", || {
        _ = send::<()>(&mut cluster.connect(node), "SCRIPT KILL");
        script.is_finished()
    });
    let error = script.join().unwrap().unwrap_err().to_string();
    assert!(error.contains("SCRIPT KILL"), "{error}");
}

fn a_long_step_fails_nothing(protocol: Protocol) {
    let mut cluster = start(protocol, true);
    let epoch = field(&cluster, 1, "epoch").unwrap();
    let script = occupy(&cluster, 0, 0);
    let queued = [0, 1].map(|node| {
        let mut connection = cluster.connect(node);
        spawn(move || connection.incr::<_, _, u64>(node, 1))
    });
    let long = spawn(|| sleep(LONG));
    assert_eq!(send(&mut cluster.connect(0), "PING"), Ok("PONG".to_string()));
    for probe in ["/health/live", "/health/ready"] {
        assert_eq!(get(http(&cluster, 0), probe).0, 200, "{probe}");
    }
    assert!(run(&["status", "--config", cluster.file().to_str().unwrap()]).status.success());
    long.join().unwrap();
    assert!(!script.is_finished(), "{:?}", script.join());
    kill(&cluster, 0, script);
    assert_eq!(queued.map(|write| write.join().unwrap()), [Ok(1), Ok(1)]);
    assert_eq!(answer(|| cluster.connect(0).get::<_, Option<u64>>("n")), None);
    assert_eq!(field(&cluster, 1, "epoch"), Some(epoch));
    cluster.stop();
    let files = [0, 1, 2].map(|node| cluster.trace_file(node).display().to_string());
    assert!(run(&["replay", &files[0], &files[1], &files[2]]).status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_long_step_of_a_chain_fails_nothing_and_replays() {
    a_long_step_fails_nothing(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_long_step_of_a_ring_fails_nothing_and_replays() {
    a_long_step_fails_nothing(Protocol::Ring);
}

/// The gateway runs the script of a new key when its timer ends the wait for the third promise.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_that_lacks_a_node_answers_during_a_long_script_on_a_new_key() {
    let mut cluster = start(Protocol::Ring, false);
    cluster.kill(2);
    let script = occupy(&cluster, 0, 0);
    assert_eq!(send(&mut cluster.connect(0), "PING"), Ok("PONG".to_string()));
    kill(&cluster, 0, script);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn status_calls_a_chain_healthy_whose_writes_wait_for_a_busy_tail() {
    let cluster = start(Protocol::Chain, false);
    let (mut reader, mut writer) = (cluster.connect(2), cluster.connect(0));
    let code = "#!lua name=l\nredis.register_function{function_name = 'f', flags = {'no-writes'}, \
                callback = function() while true do redis.call('GET', 'k') end end}";
    answer(|| redis::cmd("FUNCTION").arg(("LOAD", "REPLACE", code)).exec(&mut reader));
    let () = answer(|| writer.set("k", 1));
    // Such a read runs on the replica, and not on a snapshot.
    send::<()>(&mut reader, "CONFIG SET read-policy eventual").unwrap();
    let script = spawn(move || send(&mut reader, "FCALL_RO f 0"));
    await_step(&cluster, 2, 300);
    let write = spawn(move || writer.incr("n", 1));
    await_step(&cluster, 2, LONG.as_millis() as u64);
    let report = cluster.report();
    assert_eq!(report["verdict"]["state"], "healthy", "{report}");
    assert!(report.to_string().contains("\"is_busy\":true") && !write.is_finished(), "{report}");
    kill(&cluster, 0, script);
    assert_eq!(write.join().unwrap(), Ok(1));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_user_who_may_not_write_kills_no_script() {
    let cluster = start(Protocol::Chain, false);
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    let anybody = "\n[[user]]\nname = 'default'\npermissions = ['read', 'write', 'admin']\n";
    std::fs::write(cluster.file(), text + anybody).unwrap();
    user(&cluster.file(), "reader", &["--permissions", "read"]);
    let mut reader = cluster.connect(0);
    eventually("the user is known", || {
        reader = cluster.connect(0);
        send::<Vec<String>>(&mut reader, "ACL USERS").is_ok_and(|users| users.len() == 2)
    });
    redis::cmd("AUTH").arg(("reader", PASSWORD)).exec(&mut reader).unwrap();
    let mut try_to_kill = || {
        for line in ["SCRIPT KILL", "FUNCTION KILL"] {
            assert_eq!(send::<()>(&mut reader, line).unwrap_err().code(), Some("NOTBUSY"));
        }
    };
    try_to_kill();
    let script = occupy(&cluster, 0, 0);
    try_to_kill();
    kill(&cluster, 0, script);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_coordinator_of_a_busy_node_helps_to_remove_a_dead_one() {
    let mut cluster = start(Protocol::Chain, false);
    let script = occupy(&cluster, 1, 0);
    cluster.kill(2);
    eventually("the tail is replaced", || field(&cluster, 1, "chain_role").unwrap() == "tail");
    kill(&cluster, 1, script);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_head_that_dies_in_a_long_step_is_replaced() {
    let mut cluster = start(Protocol::Chain, false);
    let _script = occupy(&cluster, 0, 0);
    cluster.kill(0);
    eventually("the head is replaced", || field(&cluster, 1, "chain_role").unwrap() == "head");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_command_during_which_the_head_dies_is_refused_and_its_neighbours_are_not() {
    let mut cluster = start(Protocol::Chain, true);
    cluster.stop();
    // The deadline has to outlast the failover.
    cluster.give_file(2, |text| text.replace("deadline = 1200", "deadline = 30000"));
    cluster.restart_all();
    let mut client = Client::of(&cluster, 2);
    client.send(&format!("RPUSH l a; EVAL {} 1 n; RPUSH l b", ENDLESS.replace(' ', "~")));
    await_step(&cluster, 0, 500);
    cluster.kill(0);
    let replies = [(); 3].map(|()| client.next().unwrap());
    assert!(replies[1].starts_with("-ERR a node failed while it executed"), "{replies:?}");
    client.is("LRANGE l 0 -1; GET n", "[a b]; nil");
    cluster.stop();
    assert!(run(&["replay", &cluster.trace_file(1).display().to_string()]).status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_stopping_node_answers_a_script_that_outlasts_its_usual_wait() {
    let cluster = start(Protocol::Chain, false);
    let script = occupy(&cluster, 0, 0);
    cluster.process(0).signal(rustix::process::Signal::TERM);
    sleep(chainring::resp::Limits::default().drain_time + Duration::from_millis(500));
    kill(&cluster, 1, script);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_head_whose_step_exceeds_the_bound_is_replaced() {
    let mut cluster = start(Protocol::Chain, false);
    cluster.stop();
    // The script has the limits of the node through which it comes.
    cluster.give_file(0, |text| text.replace(LIMITS, "busy = 500\n[limits]\nscript-time = 250"));
    cluster.restart_all();
    cluster.until_role(1, 0, "head");
    let _script = eval(&cluster, 2, ENDLESS);
    eventually("the head is replaced", || field(&cluster, 2, "chain").unwrap() == "2 3");
    assert!(std::fs::read_to_string(cluster.log_file(0)).unwrap().contains("raise `busy`"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_transaction_is_ended_before_its_node_counts_as_hung() {
    let mut cluster = start(Protocol::Chain, true);
    cluster.stop();
    // Only the client's node has the low bound, so that a slow machine removes no head.
    cluster.give_file(2, |text| text.replace("'120s'", "'1500ms'"));
    cluster.restart_all();
    await_limits(&cluster);
    assert!(field(&cluster, 2, "warnings").unwrap().contains("scripts end after 750 ms"));
    let (connection, mut pipe) = (&mut cluster.connect(2), redis::pipe());
    let () = answer(|| connection.sadd("set", Vec::from_iter(0..10_000)));
    pipe.cmd("MULTI");
    // Each reads more than it writes, so that no machine reaches `command-size` first.
    (0..5000).for_each(|_| _ = pipe.zunionstore("union", &["set"; 8]));
    pipe.exec(connection).unwrap();
    let error = send::<()>(connection, "EXEC").unwrap_err().to_string();
    assert!(error.contains("limit of 1000 ms (two thirds of `busy`"), "{error}");
    assert!(!answer::<bool>(|| connection.exists("union")));
    cluster.stop();
    let files = [0, 1, 2].map(|node| cluster.trace_file(node).display().to_string());
    assert!(run(&["replay", &files[0], &files[1], &files[2]]).status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn fifty_endless_scripts_change_no_view_and_miss_no_deadline() {
    let mut cluster = start(Protocol::Chain, false);
    cluster.stop();
    (0..3).for_each(|node| cluster.give_file(node, |text| text.replace("'60s'", "100")));
    cluster.restart_all();
    let epoch = field(&cluster, 1, "epoch").unwrap();
    let script = "redis.call('INCR', KEYS[1]) while true do end";
    let scripts: Vec<_> = (0..50).map(|client| eval(&cluster, client % 3, script)).collect();
    // Twenty scripts take longer than the deadline, so the others have waited beyond it.
    eventually("twenty end", || scripts.iter().filter(|it| it.is_finished()).count() >= 20);
    for script in scripts.into_iter().filter(JoinHandle::is_finished) {
        let error = script.join().unwrap().unwrap_err();
        assert_eq!(error.code(), Some("ERR"), "{error}");
    }
    assert_eq!(field(&cluster, 1, "epoch"), Some(epoch));
}

/// Waiters are served in turn, so a long script can get in before most of them.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn blocked_clients_do_not_time_out_beside_their_elements() {
    const WAITERS: usize = 12;
    let (cluster, timeout) = (start(Protocol::Chain, false), 2 * LONG);
    eventually("the elements are pushed before any timeout", || {
        let (began, mut pusher) = (Instant::now(), Client::of(&cluster, 1));
        let waiters = [(); WAITERS].map(|()| cluster.connect(1)).map(|mut connection| {
            spawn(move || connection.blpop::<_, Option<[String; 2]>>("q", timeout.as_secs_f64()))
        });
        let are_blocked = || Client::of(&cluster, 1).info("blocked_clients") == WAITERS as u64;
        eventually("they wait", || are_blocked() || began.elapsed() > timeout);
        let blocked = Instant::now();
        pusher.ask(&format!("RPUSH q{}", " job".repeat(WAITERS)));
        let is_early = began.elapsed() < timeout;
        let script = occupy(&cluster, 0, 0);
        sleep(timeout.saturating_sub(blocked.elapsed()) + LONG / 4);
        kill(&cluster, 0, script);
        let served = waiters.map(|it| it.join().unwrap().unwrap().is_some());
        assert!(!is_early || served == [true; WAITERS], "{served:?}");
        pusher.ask("DEL q");
        is_early
    });
}
