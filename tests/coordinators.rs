//! Lost nodes are replaced, coordinators too; their number grows and shrinks; and a cluster is
//! recovered when most of them are lost.

mod mistakes;

use crate::harness::{Cluster, Protocol, Setup, Stop, answer, connect, eventually, run};
use chainring::config::Cluster as File;
use chainring_model::kv::{Op, Outcome, Refusal};
use chainring_proofs::history::search::{Call, Told, Verdict, judge};
use redis::Commands;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How many keys are written before anything is lost.
const KEYS: usize = 100;

const ABSENT: Outcome = Outcome::Refused(Refusal::Absent);

/// Runs a command on the cluster: whether it succeeded, and all that it said.
fn command(cluster: &Cluster, words: &str) -> (bool, String) {
    let file = cluster.file();
    let words: Vec<_> = words.split(' ').chain(["--config", file.to_str().unwrap()]).collect();
    let out = run(&words);
    (out.status.success(), String::from_utf8([out.stdout, out.stderr].concat()).unwrap())
}

#[track_caller]
fn succeeds(cluster: &Cluster, words: &str, what: &str) {
    let (is_done, said) = command(cluster, words);
    assert!(is_done && said.contains(what), "{words}: {said}");
}

#[track_caller]
fn fails(cluster: &Cluster, words: &str, what: &str) {
    let (is_done, said) = command(cluster, words);
    assert!(!is_done && said.contains(what), "{words}: {said}");
}

fn file(cluster: &Cluster) -> File {
    File::read(&cluster.file()).unwrap()
}

fn lose(cluster: &mut Cluster, id: u32) {
    cluster.kill(id as usize - 1);
    std::fs::remove_dir_all(cluster.dir.path().join(format!("node-{id}"))).unwrap();
}

fn start_newest(cluster: &mut Cluster) {
    let id = file(cluster).nodes.last().unwrap().id;
    cluster.restart(id as usize - 1);
}

/// Waits until the cluster is healthy, and its verdict has these words.
fn until_healthy(cluster: &Cluster, what: &str) {
    let mut before = String::new();
    eventually(&format!("it is healthy with {what}"), || {
        let said = cluster.words();
        let verdict = said.lines().next().unwrap_or_default();
        if before != verdict {
            println!("{said}");
            before = verdict.to_string();
        }
        std::thread::sleep(Duration::from_millis(50));
        verdict.starts_with("HEALTHY") && verdict.contains(what)
    });
}

fn fill(cluster: &Cluster) {
    let mut connection = cluster.connect(0);
    (0..KEYS).for_each(|n| answer(|| connection.set::<_, _, ()>(format!("fill:{n}"), n)));
}

/// All keys are read through the last node of the file, and one more is written.
fn serves_all(cluster: &Cluster) {
    let mut connection = connect(file(cluster).nodes.last().unwrap().resp);
    for n in 0..KEYS {
        assert_eq!(answer(|| connection.get::<_, Option<usize>>(format!("fill:{n}"))), Some(n));
    }
    answer(|| connection.set::<_, _, ()>("more", 1));
}

/// Writes and reads one key through each node in turn until it is stopped.
fn client(
    number: usize,
    nodes: &[SocketAddr],
    (start, stop, answered): (Instant, &AtomicBool, &AtomicU64),
) -> Vec<Call> {
    let now = || start.elapsed().as_nanos() as u64;
    let mut calls = Vec::new();
    for (n, node) in nodes.iter().cycle().enumerate().skip(number) {
        std::thread::sleep(Duration::from_millis(10));
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let Ok(mut connection) = chainring_client::connect(*node, Duration::from_secs(10)) else {
            continue;
        };
        let (began, value) = (now(), format!("{number}-{n}"));
        let (op, said) = if n % 2 == 0 {
            let said = connection.set::<_, _, ()>("judged", &value).map(|()| Outcome::Done);
            (Op::Put(value.as_str().into()), said)
        } else {
            let said = connection.get::<_, Option<String>>("judged");
            (Op::Get, said.map(|it| it.map_or(ABSENT, |it| Outcome::Value(it.as_str().into()))))
        };
        match said {
            Ok(outcome) => {
                calls.push(Call { op, began, ended: Some(now()), told: Told::Outcome(outcome) });
                answered.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) if op.is_read() || error.code() == Some("TRYAGAIN") => {}
            Err(_) => calls.push(Call { op, began, ended: None, told: Told::Nothing }),
        }
    }
    calls
}

/// Under load, each node in turn loses its disk and is replaced at the same address: once, or as
/// often as `CHAINRING_ROUNDS` says.
fn replaces_all(protocol: Protocol, nodes: u32, whole: &str) {
    let rounds = std::env::var("CHAINRING_ROUNDS").map_or(1, |it| it.parse().expect("a number"));
    let mut cluster = Cluster::of(protocol, nodes as usize);
    fill(&cluster);
    let (addresses, start) = (cluster.resp.clone(), Instant::now());
    let (stop, answered) = (AtomicBool::new(false), AtomicU64::new(0));
    let calls: Vec<_> = std::thread::scope(|scope| {
        let (stopping, addresses, shared) = (Stop(&stop), &addresses, (start, &stop, &answered));
        let clients = [0, 1, 2].map(|n| scope.spawn(move || client(n, addresses, shared)));
        for id in 1..=nodes * rounds {
            lose(&mut cluster, id);
            succeeds(&cluster, &format!("replace {id}"), &format!("node {} replaces", id + nodes));
            start_newest(&mut cluster);
            until_healthy(&cluster, whole);
            let before = answered.load(Ordering::Relaxed);
            eventually("clients are served", || answered.load(Ordering::Relaxed) > before + 10);
        }
        drop(stopping);
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    });
    assert_eq!(judge(&calls), Verdict::Linearizable);
    // The nodes start again with the coordinators that they have stored; the file names none.
    assert!(file(&cluster).coordinators(1).is_empty());
    let newest = || (nodes * rounds..nodes * (rounds + 1)).map(|node| node as usize);
    newest().for_each(|node| cluster.kill(node));
    newest().for_each(|node| cluster.restart(node));
    serves_all(&cluster);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_node_of_a_chain_is_replaced_under_load() {
    replaces_all(Protocol::Chain, 3, "3 of 3 copies, 3 of 3 coordinators");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_node_of_a_ring_is_replaced_under_load() {
    replaces_all(Protocol::Ring, 5, "5 of 5 nodes, 3 of 3 coordinators");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_forgotten_coordinator_is_missed_until_a_node_joins() {
    let mut cluster = Cluster::start(3);
    fails(&cluster, "replace 2", "node 2 is running");
    fails(&cluster, "recover --yes", "nothing to recover");
    lose(&mut cluster, 2);
    cluster.until_role(1, 1, "removed");
    succeeds(&cluster, "forget 2", "node 2 is a coordinator, and no member is free");
    let said = cluster.words();
    assert!(said.starts_with("DEGRADED: 2 of 2 copies, 2 of 3 coordinators"), "{said}");
    assert!(said.contains("the next member that joins takes its role"), "{said}");
    succeeds(&cluster, "join", "node 4");
    start_newest(&mut cluster);
    until_healthy(&cluster, "3 of 3 copies, 3 of 3 coordinators");
    succeeds(&cluster, "coordinators", "coordinators of chain 1: node 1, node 3, node 4\n");
}

/// Node 1 is down meanwhile, and then finds coordinators of which it knows none.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_coordinators_grow_from_one_to_five_and_shrink_again() {
    let mut cluster = Cluster::made(&["--nodes", "5", "--coordinators", "1"]);
    fill(&cluster);
    fails(&cluster, "coordinators --count 2", "an odd number");
    fails(&cluster, "coordinators --count 7", "too few for 7");
    succeeds(&cluster, "coordinators --count 3", ": node 1, node 2, node 3\n");
    succeeds(&cluster, "coordinators --count 5", ": node 1, node 2, node 3, node 4, node 5\n");
    until_healthy(&cluster, "5 of 5 coordinators");
    succeeds(&cluster, "coordinators 1,2,3", ": node 1, node 2, node 3\n");
    cluster.kill(0);
    fails(&cluster, "coordinators 1", "node 1 does not answer");
    succeeds(&cluster, "coordinators 5", ": node 5\nwarning: node 5 is now the only coordinator");
    for node in [1, 2] {
        succeeds(&cluster, &format!("leave {}", node + 1), "may be stopped");
        cluster.kill(node);
        succeeds(&cluster, &format!("forget {}", node + 1), "was removed");
    }
    cluster.restart(0);
    until_healthy(&cluster, "3 of 3 copies, 1 of 1 coordinator");
    serves_all(&cluster);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_leaves_a_chain_hands_its_role_on_and_stays_out() {
    let mut cluster = Cluster::start(4);
    until_healthy(&cluster, "4 of 4 copies");
    succeeds(&cluster, "leave 1", "the coordinators are node 2, node 3, node 4");
    cluster.restart(0);
    until_healthy(&cluster, "3 of 3 copies, 3 of 3 coordinators");
    assert!(cluster.words().contains("it was told to leave its chain"));
    succeeds(&cluster, "leave 2", " coordinators --count 3`");
    fails(&cluster, "leave 3", "fewer running members than min-copies (2)");
    succeeds(&cluster, "join --id 1", "will be a member");
    until_healthy(&cluster, "3 of 3 copies, 1 of 1 coordinator");
    let log = std::fs::read_to_string(cluster.log_file(0)).unwrap();
    assert_eq!(log.matches("this node's `leave` is cancelled").count(), 1, "{log}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_that_leaves_a_ring_hands_its_role_on() {
    let cluster = Cluster::of(Protocol::Ring, 4);
    succeeds(&cluster, "leave 2 --wait", "the coordinators are node 1, node 3, node 4");
    until_healthy(&cluster, "3 of 3 nodes, 3 of 3 coordinators");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn coordinators_that_leave_a_ring_at_once_keep_no_role_and_one_stays() {
    let options = &["--nodes", "5", "--tokens", "4"];
    let cluster = &Cluster::set_up(Setup { protocol: Protocol::Ring, options, ..Setup::default() });
    let results = std::thread::scope(|scope| {
        let leave = |id| scope.spawn(move || command(cluster, &format!("leave {id} --wait")));
        [1, 2, 3].map(leave).map(|it| it.join().unwrap())
    });
    let refused = Vec::from_iter((1..).zip(&results).filter(|(_, it)| !it.0));
    let [(id, (_, said))] = refused[..] else { panic!("{results:?}") };
    assert!(said.contains(&format!("node {id} stays")), "{said}");
    succeeds(cluster, "coordinators", &format!(": node {id}, node 4, node 5"));
    eventually("its request is withdrawn", || !cluster.words().contains("wants to leave"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_is_recovered_from_one_member() {
    let mut cluster = Cluster::start(3);
    fill(&cluster);
    [1, 2].into_iter().for_each(|id| lose(&mut cluster, id));
    fails(&cluster, "replace 1", "recover` if they are lost for good");
    eventually("the last lease ends", || command(&cluster, "recover").1.contains("must stay off"));
    succeeds(&cluster, "recover --yes", "chain 1 serves again");
    serves_all(&cluster);
    for id in [1, 2] {
        succeeds(&cluster, &format!("replace {id}"), "Start it");
        start_newest(&mut cluster);
    }
    until_healthy(&cluster, "3 of 3 copies");
    succeeds(&cluster, "coordinators --count 3", ": node 3, node 4, node 5\n");
    serves_all(&cluster);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_is_not_recovered_from_a_node_that_has_left() {
    let mut cluster = Cluster::of(Protocol::Ring, 4);
    cluster.until_healthy();
    cluster.operate("leave 4 --wait").unwrap();
    [1, 2, 3].into_iter().for_each(|id| lose(&mut cluster, id));
    let refusal = || cluster.operate("recover --yes").unwrap_err();
    eventually("it is refused", || refusal().contains("no member of the ring answers"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn recover_warns_before_it_gives_up_all_replicas_of_some_keys() {
    let mut cluster = Cluster::of(Protocol::Ring, 4);
    cluster.until_healthy();
    [1, 2, 3].into_iter().for_each(|id| lose(&mut cluster, id));
    eventually("it warns", || command(&cluster, "recover").1.contains("ANY SUCH KEY IS LOST"));
}

/// Each key has three replicas among five nodes, so every key has one on a surviving disk.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_is_recovered_from_the_surviving_disks() {
    let mut cluster = Cluster::of(Protocol::Ring, 5);
    fill(&cluster);
    eventually("every replica has every key", || {
        (0..5).all(|node| {
            let said: String = redis::cmd("INFO").query(&mut cluster.connect(node)).unwrap();
            said.contains("keys_behind:0\r")
        })
    });
    [1, 2].into_iter().for_each(|id| lose(&mut cluster, id));
    succeeds(&cluster, "recover --yes", "the highest ballot on the surviving disks");
    until_healthy(&cluster, "3 of 3 nodes, 3 of 3 coordinators");
    serves_all(&cluster);
}
