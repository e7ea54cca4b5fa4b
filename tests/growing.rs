//! `chainring chains`: chains are added and removed, and keys move between them.

mod cluster_mode;
mod gateways;
mod losses;
mod spanning;
mod steps;

use crate::any_node::{ask, subscriber, with_long_deadline};
use crate::batches::client::Client;
use crate::harness::{
    Cluster, Protocol, Setup, Stop, answer, chainring, eventually, run, start, start_cluster,
};
use chainring_commands::move_state::{ChainsStatus, Role};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Starts one chain of so many nodes, and adds another.
pub fn grown(nodes: usize) -> Cluster {
    let mut cluster = with_long_deadline(Protocol::Chain, &["--nodes", &nodes.to_string()]);
    cluster.until_newest_level();
    grow(&mut cluster, nodes);
    cluster
}

fn grow(cluster: &mut Cluster, nodes: usize) {
    let old = cluster.resp.len();
    cluster.add_chain(nodes);
    (old..old + nodes).for_each(|node| cluster.restart(node));
    cluster.until_healthy();
    cluster.until_newest_level();
    cluster.until_gateways();
}

impl Cluster {
    /// Moves keys without looking for split commands.
    pub fn move_keys(&self, to: u32, keys: &str) {
        self.operate(&format!("chains move --force --to {to} {keys}")).unwrap();
    }

    /// Waits until the first node has a gateway to each chain of the cluster file.
    fn until_gateways(&self) {
        let file = std::fs::read_to_string(self.file()).unwrap();
        let count = chainring::config::Cluster::parse(&file).unwrap().chains().count();
        eventually("it has its gateways", || self.chains().chains.len() == count);
    }

    /// Returns the number of keys that each chain owns.
    fn sizes(&self) -> Vec<u64> {
        let mut sizes = None;
        eventually("all chains answer", || {
            sizes = self.chains().chains.iter().map(|it| Some(it.as_ref()?.keys)).collect();
            sizes.is_some()
        });
        sizes.unwrap()
    }

    fn chains(&self) -> ChainsStatus {
        serde_json::from_str(&ask(self, 0, "CHAINRING CHAINS")).unwrap()
    }

    /// Orders a move with these arguments of `CHAINRING MOVE`, and waits until its source sends.
    fn begin_move(&self, node: usize, arguments: &str) {
        eventually("the last move is over", || {
            self.chains().chains.remove(0).is_some_and(|it| it.orders.open.is_none())
        });
        eventually("the move is ordered", || {
            let reply = ask(self, node, &format!("CHAINRING MOVE {arguments}"));
            assert!(!reply.starts_with("-ERR"), "{reply}");
            !reply.starts_with("-UNKNOWN") && !reply.starts_with("-TRYAGAIN")
        });
        eventually("the move has begun", || {
            let sends = |role: &Role| matches!(role, Role::Sending(_));
            self.chains().chains.iter().flatten().any(|it| sends(&it.ownership.role))
        });
    }

    fn cancel_move(&self, node: usize) {
        eventually("it is cancelled", || !ask(self, node, "CHAINRING CANCELMOVE").starts_with('-'));
    }
}

fn fill(cluster: &Cluster, prefix: &str, count: u32) {
    let mut set = redis::cmd("MSET");
    (0..count).for_each(|number| _ = set.arg(format!("{prefix}{number}")).arg(number));
    answer(|| set.exec(&mut cluster.connect(0)));
}

/// Sends pipelines of `INCR` on a key that moves and one that stays, and checks each reply.
fn count(mut client: Client, counted: &AtomicU64, stop: &AtomicBool) {
    while !stop.load(Relaxed) {
        let next = counted.load(Relaxed) + 1;
        let expected = format!("{next}; {next}; {}; {}; {0}", next + 1, next + 1);
        client.is("INCR a:count; INCR b:count; INCR a:count; INCR b:count; GET a:count", &expected);
        counted.store(next + 1, Relaxed);
    }
}

#[test]
fn a_prefix_moves_to_a_new_chain() {
    let cluster = grown(1);
    fill(&cluster, "a:", 20);
    fill(&cluster, "b:", 10);
    cluster.move_keys(2, "--prefix a:");
    eventually("the keys have moved", || cluster.sizes() == [10, 20]);
    assert!(cluster.operate("chains --key a:1").unwrap().starts_with("chain 2,"));
    for node in [0, 1] {
        assert_eq!(ask(&cluster, node, "MGET a:7 b:3; DBSIZE"), "[7 3]; 30");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn keys_go_to_a_new_chain_and_back_while_a_client_counts_and_heads_are_killed() {
    let mut cluster = with_long_deadline(Protocol::Chain, &["--nodes", "3"]);
    cluster.until_newest_level();
    fill(&cluster, "a:", 3000);
    grow(&mut cluster, 3);
    assert_eq!(ask(&cluster, 4, "RENAME a:0 b:0; DBSIZE"), "OK; 3000");
    let (client, counted, stop) =
        (Client::of(&cluster, 2), AtomicU64::new(0), AtomicBool::default());
    std::thread::scope(|scope| {
        let (counter, _stop) = (scope.spawn(|| count(client, &counted, &stop)), Stop(&stop));
        let goes_on = || {
            let before = counted.load(Relaxed);
            eventually("it counts", || counter.is_finished() || counted.load(Relaxed) > before + 2);
        };
        goes_on();
        cluster.begin_move(2, "1 2 -1 a: 0 16383 SAFE 15000");
        [0, 3].into_iter().for_each(|head| cluster.kill(head));
        goes_on();
        [0, 3].into_iter().for_each(|head| cluster.restart(head));
        eventually("the keys have moved", || cluster.sizes() == [2, 3000]);
        goes_on();
        assert!(cluster.operate("chains --key a:1").unwrap().starts_with("chain 2,"));
        assert_eq!(ask(&cluster, 1, "MGET a:7 b:0; DBSIZE"), "[7 0]; 3002");
        assert!(ask(&cluster, 1, "RENAME a:7 b:7").starts_with("-CROSSSLOT"));
        cluster.until_healthy();
        cluster.operate("chains remove 2").unwrap();
        goes_on();
    });
    cluster.add();
    assert_eq!(ask(&cluster, 1, "RENAME a:7 b:7; DBSIZE"), "OK; 3002");
    cluster.restart(0);
    cluster.until_healthy();
    assert_eq!(ask(&cluster, 0, "GET a:count"), counted.load(Relaxed).to_string());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_move_that_would_split_a_script_is_refused_and_another_is_cancelled() {
    let cluster = grown(1);
    fill(&cluster, "a:", 10);
    for mode in ["--check --watch 5", "--watch 5"] {
        std::thread::scope(|scope| {
            let moving =
                scope.spawn(|| cluster.operate(&format!("chains move --to 2 --prefix a: {mode}")));
            eventually("it ends", || {
                ask(&cluster, 1, "EVAL redis.call('INCR','a:1') 1 b");
                moving.is_finished()
            });
            let said = moving.join().unwrap().unwrap_err();
            assert!(said.contains("CROSSSLOT") && said.contains("a:1"), "{said}");
        });
    }
    std::thread::scope(|scope| {
        let moving = scope.spawn(|| cluster.operate("chains move --to 2 --prefix a: --watch 600"));
        eventually("all is copied", || {
            assert!(!moving.is_finished(), "the move has ended");
            cluster.operate("chains").unwrap().contains("10 keys copied")
        });
        assert_eq!(ask(&cluster, 1, "DBSIZE; KEYS a:5"), "10; [a:5]");
        let back = cluster.operate("chains move --to 1 --prefix a:").unwrap_err();
        assert!(back.contains("another move is running"), "{back}");
        assert!(cluster.operate("chains cancel").unwrap().contains("is cancelled"));
        assert!(moving.join().unwrap().unwrap_err().contains("cancelled"));
    });
    assert_eq!(cluster.sizes(), [10, 0]);
    assert!(cluster.operate("chains remove 1").unwrap_err().contains("chain"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_move_right_after_a_cancelled_one_has_its_own_outcome() {
    let cluster = grown(1);
    // The order of the cancelled move stays open only briefly, so try several times.
    for (cancelled, next) in [("a", "a"), ("b", "b"), ("c", "c"), ("z", "d"), ("z", "e")] {
        fill(&cluster, next, 1);
        cluster.begin_move(0, &format!("1 2 -1 {cancelled} 0 16383 SAFE 600000"));
        cluster.cancel_move(0);
        let said = cluster.operate(&format!("chains move --to 2 --prefix {next} --watch 1"));
        assert!(said.unwrap().contains("about 1 key."));
    }
    assert_eq!(cluster.sizes(), [0, 5]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_move_waits_for_the_first_chain_and_then_has_its_own_outcome() {
    let mut cluster = grown(1);
    fill(&cluster, "a:", 1);
    cluster.move_keys(2, "--prefix a:");
    cluster.begin_move(0, "2 1 -1 a: 0 16383 SAFE 600000");
    cluster.kill(0);
    cluster.cancel_move(1);
    let log = cluster.dir.path().join("log-move");
    let line = "chains move --to 1 --prefix a: --watch 1 --config".split(' ');
    let mut moving = start(chainring().args(line).arg(cluster.file()), &log);
    eventually("it waits", || {
        std::fs::read_to_string(&log).unwrap().contains("Waiting for chain 1")
    });
    cluster.restart(0);
    assert!(moving.0.wait().unwrap().success());
    assert_eq!(cluster.sizes(), [1, 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_check_does_not_take_the_outcome_of_a_shorter_one() {
    let cluster = grown(1);
    cluster.begin_move(0, "1 2 -1 a: 0 16383 CHECK 120000");
    let said = cluster.operate("chains move --to 2 --prefix a: --check --watch 600").unwrap_err();
    assert!(said.contains("another move is running"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn blocked_clients_watches_subscribers_and_functions_outlast_a_move() {
    let cluster = grown(1);
    let library = "#!lua~name=l\nredis.register_function('f',function()~return~7~end)";
    assert_eq!(ask(&cluster, 0, &format!("FUNCTION LOAD {library}")), "l");
    ask(&cluster, 0, "CONFIG SET notify-keyspace-events K$; SET a:k old");
    let mut notified = subscriber(&cluster, 0, "subscribe __keyspace@0__:a:k");
    let mut poppers = [0, 1].map(|node| Client::of(&cluster, node));
    for (node, popper) in poppers.iter_mut().enumerate() {
        popper.send(&format!("BLPOP a:jobs{node} 0; PING"));
        eventually("it blocks", || Client::of(&cluster, node).info("blocked_clients") == 1);
    }
    let mut watcher = Client::of(&cluster, 0);
    watcher.is("WATCH a:k", "OK");
    cluster.move_keys(2, "--prefix a:");
    assert_eq!(ask(&cluster, 0, "SET a:k new; FCALL f 1 a:k"), "OK; 7");
    watcher.is("MULTI; SET a:k late; EXEC; GET a:k", "OK; QUEUED; nil; new");
    notified.hears("[message __keyspace@0__:a:k set]");
    for (node, popper) in poppers.iter_mut().enumerate() {
        ask(&cluster, 1 - node, &format!("RPUSH a:jobs{node} job"));
        popper.hears(&format!("[a:jobs{node} job]"));
        popper.hears("PONG");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_database_moves_with_its_deadlines_and_is_restored_into_its_chain() {
    let cluster = grown(1);
    ask(&cluster, 0, "SET k zero; SELECT 1; SET k one EX 1000; RPUSH l a b; SET soon 1 PX 1500");
    cluster.move_keys(2, "--db 1");
    eventually("the key expires in its new chain", || cluster.sizes() == [1, 2]);
    let said = ask(
        &cluster,
        0,
        "GET k; SELECT 1; GET k; LRANGE l 0 -1; EVAL return~redis.call('DBSIZE') 1 k",
    );
    assert_eq!(said, "zero; OK; one; [a b]; 2");
    assert!(ask(&cluster, 0, "SWAPDB 0 1").starts_with("-CROSSSLOT"));
    let [file, dir] = ["backup", "new"].map(|name| cluster.dir.path().join(name));
    cluster.operate(&format!("backup {}", file.display())).unwrap();
    let [file, new] = [&file, &dir].map(|path| path.to_str().unwrap());
    let restore = ["restore", file, "--dir", new, "--resp-port", "0", "--nodes", "4"];
    assert!(run(&restore).status.success());
    let (_restored, addresses, _said) = start_cluster(Protocol::Chain, &dir, 4);
    let mut connection = crate::harness::connect(addresses[0]);
    redis::cmd("SELECT").arg(1).exec(&mut connection).unwrap();
    let left: u32 = answer(|| redis::cmd("TTL").arg("k").query(&mut connection));
    assert!((1..=1000).contains(&left));
    let config = dir.join("cluster.toml");
    let placed = run(&["chains", "--key", "k", "--db", "1", "--config", config.to_str().unwrap()]);
    assert!(placed.stdout.starts_with(b"chain 2,"), "{placed:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_that_is_added_by_editing_the_file_serves_nothing() {
    let mut cluster = Cluster::start(1);
    let node = "[[node]]\nid = 2\nchain = 2\nudp = \"127.0.0.1:1\"\nresp = \"127.0.0.1:1\"\n\
        replica = 900\ngateway = [901, 902]\nlistener = [903, 904]\n";
    let widen = |line: &str| match line.split_once(" = ") {
        Some((key @ "gateway", id)) => format!("{key} = [{id}, 910]\n"),
        Some((key @ ("listener" | "door"), id)) => format!("{key} = [{id}, 911]\n"),
        _ => format!("{line}\n"),
    };
    cluster.give_file(0, |text| String::from_iter(text.lines().map(widen)) + node);
    let said = cluster.refused(0);
    assert!(said.contains("chainring chains add"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_blocked_client_outlasts_moves_that_are_more_than_a_deadline_apart() {
    const DEADLINE: Duration = Duration::from_secs(4);
    let mut cluster = grown(1);
    let deadline = format!("deadline = {}", DEADLINE.as_millis());
    cluster.restart_with(0, |text| text.replace("deadline = 60000", &deadline));
    cluster.until_healthy();
    let mut popper = Client::of(&cluster, 0);
    popper.send("BLPOP b:jobs 0");
    eventually("it blocks", || Client::of(&cluster, 0).info("blocked_clients") == 1);
    cluster.move_keys(2, "--prefix a:");
    std::thread::sleep(DEADLINE + DEADLINE / 4);
    cluster.move_keys(2, "--prefix b:");
    ask(&cluster, 1, "RPUSH b:jobs job");
    popper.hears("[b:jobs job]");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_script_without_keys_that_would_go_to_a_third_chain_stops_a_move() {
    let cluster = with_long_deadline(Protocol::Chain, &["--nodes", "3", "--chains", "3"]);
    cluster.until_newest_level();
    cluster.move_keys(2, "--db 1");
    std::thread::scope(|scope| {
        let line = "chains move --to 3 --db 1 --prefix a: --check --watch 5";
        let moving = scope.spawn(|| cluster.operate(line));
        eventually("it ends", || {
            ask(&cluster, 1, "SELECT 1; EVAL redis.call('INCR','b') 0");
            moving.is_finished()
        });
        assert!(moving.join().unwrap().unwrap_err().contains("names no key"));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn commands_with_a_file_that_lacks_a_chain_change_and_save_nothing() {
    let mut cluster = with_long_deadline(Protocol::Chain, &["--nodes", "1"]);
    cluster.until_newest_level();
    let elsewhere = tempfile::tempdir().unwrap();
    let [one, two, backup] = ["one", "two", "backup"].map(|name| elsewhere.path().join(name));
    std::fs::copy(cluster.file(), &one).unwrap();
    grow(&mut cluster, 1);
    std::fs::copy(cluster.file(), &two).unwrap();
    cluster.move_keys(2, "--prefix a:");
    let refusal = |words: &[&str], file: &Path| {
        let out = run(&[words, &["--config", file.to_str().unwrap()]].concat());
        assert!(!out.status.success());
        String::from_utf8(out.stderr).unwrap()
    };
    let said = refusal(&["backup", backup.to_str().unwrap()], &one);
    assert!(said.contains("chain 2 has keys") && !backup.exists(), "{said}");
    // Without the key, the command cannot know whether the chain is still the last one.
    assert!(refusal(&["chains", "remove", "2"], &two).contains("cluster.key"));
    assert!(cluster.operate("chains --key a:1").unwrap().starts_with("chain 2,"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_is_recovered_from_an_old_view_while_others_know_more_or_are_down() {
    let mut cluster = Cluster::made(&["--nodes", "9", "--chains", "3"]);
    cluster.until_healthy();
    let key = crate::any_node::key_of_chain(0, 3);
    eventually("it is written", || ask(&cluster, 0, &format!("SET {key} old")) == "OK");
    cluster.kill(2);
    ask(&cluster, 3, &format!("SET {key} new"));
    [0, 1, 6, 7, 8].into_iter().for_each(|node| cluster.kill(node));
    cluster.restart(2);
    eventually("the first chain is recovered", || {
        cluster.operate("recover --yes").unwrap_err().contains("not all chains are recovered")
    });
    eventually("chain 3 is given up", || cluster.operate("recover --accept-loss --yes").is_ok());
    assert_eq!(ask(&cluster, 2, &format!("GET {key}")), "old");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_check_says_what_it_has_seen_and_status_shows_it() {
    let (cluster, stop) = (grown(1), AtomicBool::new(false));
    fill(&cluster, "a*:", 50);
    fill(&cluster, "ab:", 7);
    let check =
        |keys| cluster.operate(&format!("chains move --to 2 {keys} --check --watch 3")).unwrap();
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        scope.spawn(|| {
            while !stop.load(Relaxed) {
                ask(&cluster, 0, "GET a*:1");
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        let used = check("--prefix a*:");
        assert!(used.contains("has 50 keys") && !used.contains("warning"), "{used}");
        let typo = check("--prefix a+:");
        assert!(typo.contains("check the spelling") && typo.contains("about 0 commands"), "{typo}");
    });
    cluster.move_keys(2, "--slots 0-99,200-299 --slots 400");
    assert_eq!(cluster.chains().map.rules().len(), 3);
    cluster.begin_move(0, "1 2 -1 a 0 16383 SAFE 120000");
    eventually("status shows the move", || cluster.words().contains("from chain 1 to chain 2"));
}

#[test]
fn moves_under_load_replay_as_steps_of_their_specification() {
    let options = &["--nodes", "4", "--chains", "2"];
    let mut cluster = Cluster::set_up(Setup { options, trace: true, ..Setup::default() });
    cluster.until_newest_level();
    let is_over = AtomicBool::new(false);
    let writes = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let _stop = Stop(&is_over);
        scope.spawn(|| {
            let mut client = Client::of(&cluster, 0);
            for n in (0..).take_while(|_| !is_over.load(Relaxed)) {
                client.ask(&format!("SET a:{} {n} PX {}", n % 20, 20 + n % 500));
                client.ask(&format!("RPUSH a:list{} {n}", n % 3));
                client.ask(&format!("DEL a:{}", n % 7));
                client.ask("INCR a:hot");
                writes.fetch_add(1, Relaxed);
            }
        });
        eventually("there are keys", || writes.load(Relaxed) > 20);
        for to in [2, 1] {
            cluster.move_keys(to, "--prefix a:");
        }
    });
    cluster.stop();
    let files = [0, 1, 2, 3].map(|node| cluster.trace_file(node).display().to_string());
    let out = run(&["replay", &files[0], &files[1], &files[2], &files[3]]);
    let said = String::from_utf8_lossy(&out.stdout) + String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success() && said.contains("moves: 2 checked, with "), "{said}");
    assert!(!said.contains("with 0 keys") && !said.contains("not checked, as"), "{said}");
    let json = run(&["replay", "--json", &files[0], &files[1], &files[2], &files[3]]).stdout;
    let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
    assert_eq!(json["refinement"]["moves"]["moves"], 2);
}
