//! An operator names the wrong node, is interrupted, or has an old cluster file; machines return.

use super::{command, fails, file, lose, start_newest, succeeds, until_healthy};
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, output, run, start};
use chainring::config::Cluster as File;
use chainring::local::ports::somewhere;
use chainring::members::{Members, Remote};
use chainring_runtime::transport::Requester;
use redis::Commands;
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

fn text(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.file()).unwrap()
}

fn log(cluster: &Cluster, node: usize) -> String {
    fs::read_to_string(cluster.log_file(node)).unwrap()
}

/// Waits until `status` prints all these parts.
fn until_status(cluster: &Cluster, parts: &[&str]) {
    eventually(&format!("`status` says {parts:?}"), || {
        let printed = cluster.words();
        parts.iter().all(|part| printed.contains(part))
    });
}

/// Repeats a command until it prints `what`. Nodes take time to notice a peer's crash or return,
/// and refuse for another reason until then.
fn until_prints(cluster: &Cluster, args: &str, should_succeed: bool, what: &str) {
    eventually(&format!("`{args}` says {what:?}"), || {
        let (has_succeeded, printed) = command(cluster, args);
        println!("{printed}");
        assert_eq!(has_succeeded, should_succeed && printed.contains(what));
        printed.contains(what)
    });
}

fn free_address() -> SocketAddr {
    let bind = |port| UdpSocket::bind(TcpListener::bind(("127.0.0.1", port))?.local_addr()?);
    somewhere(bind).unwrap().local_addr().unwrap()
}

fn get(cluster: &Cluster, node: usize) -> Option<u32> {
    answer(|| cluster.connect(node).get("k"))
}

/// Returns node 1, and a list that removes a node, for a request that no command has checked.
fn removal(cluster: &Cluster, id: u32) -> (Remote, Members) {
    let file = file(cluster);
    let requester = Requester::new(file.keys(cluster.dir.path()).unwrap());
    let node = Remote::ask(&requester, &file.nodes[0].udp.into(), Duration::from_secs(60)).unwrap();
    let mut list = Members::of_file(&File::forget(&text(cluster), id).unwrap()).unwrap();
    list.forget(file.node(id).unwrap());
    (node, list)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_replaced_node_that_is_switched_on_again_does_not_serve() {
    let mut cluster = Cluster::start(2);
    cluster.give_file(0, |text| text);
    cluster.kill(0);
    until_status(&cluster, &["for good, run `recover`"]);
    eventually("the last lease ends", || command(&cluster, "recover --yes").0);
    until_status(&cluster, &["node 1 is down: `replace` it"]);
    succeeds(&cluster, &format!("replace 1 --udp {0} --resp {0}", free_address()), "node 3");
    assert!(cluster.refused(0).contains("has forgotten this node"));
    cluster.kill(1); // it remembers that with no node to ask
    let again = output(cluster.command(0).args(["--refused-exit-code", "78"]));
    assert_eq!(again.status.code(), Some(78));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_last_copy_of_a_write_is_not_replaced() {
    let (protocol, options) = (Protocol::Ring, &["--coordinators", "1"][..]);
    let mut cluster = Cluster::set_up(Setup { protocol, options, ..Setup::default() });
    cluster.kill(0);
    let () = answer(|| cluster.connect(1).set("k", 1));
    lose(&mut cluster, 2);
    cluster.kill(2);
    cluster.restart(0);
    until_prints(&cluster, "replace 3", false, "node 3 may have the last copy");
    let (node, list) = removal(&cluster, 3);
    assert!(node.tell(&list).unwrap_err().contains("node 3 may have the last copy"));
    cluster.restart(2);
    until_prints(&cluster, "replace --id 2", true, "node 4 replaces node 2");
    assert_eq!(get(&cluster, 0), Some(1));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_replacement_on_another_machine_fails_if_it_can_tell_no_node() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    until_healthy(&cluster, "3 of 3 nodes");
    cluster.kill(2);
    let elsewhere = tempfile::tempdir().unwrap();
    let copy = elsewhere.path().join("cluster.toml");
    let key = cluster.file().with_file_name("cluster.key");
    fs::copy(key, copy.with_file_name("cluster.key")).unwrap();
    let silent = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let nodes = file(&cluster).nodes;
    let unreachable = nodes.iter().zip(&silent).fold(text(&cluster), |text, (node, socket)| {
        let [old, new] =
            [node.udp, socket.local_addr().unwrap()].map(|it| format!("udp = \"{it}\""));
        text.replace(&old, &new)
    });
    fs::write(&copy, unreachable).unwrap();
    let from = nodes[0].udp.to_string();
    let done = run(&["replace", "3", "--from", &from, "--config", copy.to_str().unwrap()]);
    let said = String::from_utf8_lossy(&done.stderr);
    assert!(!done.status.success() && said.contains("nothing was replaced"), "{said}");
    assert!(File::read(&copy).unwrap().node(3).is_ok());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn nodes_refuse_to_give_up_a_peer_that_they_hear() {
    let cluster = Cluster::of(Protocol::Ring, 3);
    until_healthy(&cluster, "3 of 3 nodes");
    let (node, list) = removal(&cluster, 3);
    assert!(node.tell(&list).unwrap_err().contains("node 3 is running"));
    let own = usize::from(file(&cluster).nodes[0].coordinator_actor());
    let epoch = cluster.report()["epoch"].as_u64();
    let order = redis::cmd("CHAINRING").arg("RECOVER").arg(epoch).arg(own).take();
    assert!(order.exec(&mut cluster.connect(0)).unwrap_err().to_string().contains("hears most"));

    // This machine has no key, and reaches only the client port of node 1.
    let closed = |text: String, at: &SocketAddr| {
        text.replace(&format!("resp = \"{at}"), &format!("resp = \"{}", free_address()))
    };
    let copy = cluster.resp[1..].iter().fold(text(&cluster), closed);
    let is_refused = |words: [&str; 2], why: &str| {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("cluster.toml"), &copy).unwrap();
        let out = run(&[words[0], words[1], "--dir", dir.path().to_str().unwrap()]);
        assert!(!out.status.success() && String::from_utf8_lossy(&out.stderr).contains(why));
    };
    std::thread::scope(|scope| {
        scope.spawn(|| is_refused(["replace", "3"], "node 3 is running"));
        scope.spawn(|| is_refused(["recover", "--yes"], "cannot be asked from here"));
        scope.spawn(|| is_refused(["coordinators", "1"], "cannot be asked from here"));
        fs::write(cluster.file(), File::forget(&text(&cluster), 3).unwrap()).unwrap();
        let refuses = |node| log(&cluster, node).contains("removes a node, but node 3 is running");
        eventually("no node takes the edited file", || (0..3).all(refuses));
    });

    // A removal that another node has accepted is final, and stops a node that serves.
    node.relay(&list).unwrap();
    eventually("it says why it stops", || log(&cluster, 2).contains("has forgotten this node"));
    eventually("it has stopped", || TcpStream::connect(cluster.resp[2]).is_err());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_replace_is_finished_and_an_older_file_harms_no_node() {
    let mut cluster = Cluster::start(3);
    let (old, path) = (text(&cluster), cluster.file());
    lose(&mut cluster, 3);
    assert!(cluster.refused(2).contains(" replace 3 --config"));
    for _ in 0..2 {
        until_prints(&cluster, "replace 3", true, "node 4 replaces node 3");
        assert!(file(&cluster).node(4).is_ok() && !cluster.dir.path().join("node-5").exists());
        fs::write(&path, &old).unwrap(); // as if it was killed before it wrote the file
    }
    cluster.restart(3);
    until_healthy(&cluster, "3 of 3 copies, 3 of 3 coordinators");

    let keyless = tempfile::tempdir().unwrap();
    fs::write(keyless.path().join("cluster.toml"), &old).unwrap();
    cluster.kill(1);
    let status = || run(&["status", "--dir", keyless.path().to_str().unwrap()]).stdout;
    eventually("node 4 counts, although the file lacks it", || {
        let said = String::from_utf8(status()).unwrap();
        said.starts_with("DEGRADED: 2 of") && said.contains("lacks a running node")
    });
    cluster.kill(0);
    cluster.restart(3); // with no node to ask
    succeeds(&cluster, "forget 3", "was removed already");
    fails(&cluster, "replace 3", "was removed already");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_join_or_init_leaves_nothing_behind() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let (old, dir) = (text(&cluster), cluster.dir.path().join("node-2"));
    let join = |cluster: &Cluster| {
        fs::write(cluster.file(), &old).unwrap();
        succeeds(cluster, "join", "node 2 is in");
        file(cluster).nodes[1].store.clone()
    };
    let cut_short = || {
        fs::remove_file(dir.join("members.toml")).unwrap();
        fs::remove_dir_all(dir.join("replica")).unwrap();
    };
    let first = join(&cluster);
    assert_eq!(join(&cluster), first, "a node that is down may know these stores");
    cut_short();
    let second = join(&cluster);
    assert_ne!(second, first);
    cluster.restart(0);
    assert_eq!(join(&cluster), second, "node 1 knows them");

    let line = format!("store = \"{}\"", second.unwrap());
    fs::write(cluster.file(), text(&cluster).replace(&line, "")).unwrap();
    cut_short();
    fails(&cluster, "node 2", "was interrupted: run it again");
    succeeds(&cluster, "init --id 2", "has its stores");
    succeeds(&cluster, "init --id 2 --write", "Recorded");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_first_start_can_be_repeated_and_other_stores_are_kept() {
    let temporary = tempfile::tempdir().unwrap();
    let (dir, path) = (temporary.path(), temporary.path().to_str().unwrap());
    let args =
        |n| ["cluster", "chain", "--only-init", "--resp-port=0", "--dir", path, "--nodes", n];
    let mut first = start(crate::harness::chainring().args(args("100")), &dir.join("log"));
    eventually("a store exists", || {
        fs::read_dir(dir.join("node-1")).is_ok_and(|it| it.count() > 2)
    });
    first.kill();
    assert!(run(&args("3")).status.success() && !dir.join("node-4").exists());
    fs::remove_file(dir.join("cluster.toml")).unwrap();
    for _ in 0..2 {
        assert!(String::from_utf8_lossy(&run(&args("3")).stderr).contains("there is a store"));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn nodes_with_empty_volumes_wait_for_the_node_that_knows_better() {
    let mut cluster = Cluster::start(3);
    let without_stores = text(&cluster).replace("\nstore = ", "\n# ");
    let wipe = |cluster: &mut Cluster, ids: &[u32]| {
        (0..3).for_each(|node| cluster.kill(node));
        fs::write(cluster.file(), &without_stores).unwrap();
        for id in ids {
            fs::remove_dir_all(cluster.dir.path().join(format!("node-{id}"))).unwrap();
            fs::remove_file(cluster.log_file(*id as usize - 1)).unwrap();
            succeeds(cluster, &format!("init --if-new --id {id}"), "has its stores");
        }
    };
    wipe(&mut cluster, &[1, 2, 3]);
    cluster.restart_all();
    until_healthy(&cluster, "3 of 3 copies");
    let () = answer(|| cluster.connect(2).set("k", 1));

    wipe(&mut cluster, &[1, 2]);
    let mut empty = [0, 1].map(|node| start(&mut cluster.command(node), &cluster.log_file(node)));
    for node in [0, 1] {
        eventually("it waits", || log(&cluster, node).contains("this node has new stores"));
        assert!(TcpStream::connect(cluster.resp[node]).is_err());
    }
    cluster.restart(2);
    for node in [0, 1] {
        eventually("it exits", || empty[node].0.try_wait().unwrap().is_some());
        assert!(log(&cluster, node).contains("knows it with other stores"));
    }
    until_prints(&cluster, "recover --yes", true, "serves again");
    assert_eq!(get(&cluster, 2), Some(1));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_interrupted_recover_is_finished_and_the_ring_misses_its_copies() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    [2, 3].into_iter().for_each(|id| lose(&mut cluster, id));
    let own = usize::from(file(&cluster).nodes[0].coordinator_actor());
    eventually("node 1 misses the others", || {
        let epoch = cluster.report()["epoch"].as_u64();
        let first_step = redis::cmd("CHAINRING").arg("RECOVER").arg(epoch).arg(own).take();
        first_step.exec(&mut cluster.connect(0)).is_ok()
    });
    eventually("it takes over", || command(&cluster, "coordinators").1.ends_with(": node 1\n"));
    until_prints(&cluster, "recover --yes", true, "the ring serves again");
    let advice = "nodes 2, 3 are down: `replace` them";
    until_status(&cluster, &["DEGRADED: 1 of 1 node", "keys have 1 of 3 copies", advice]);
    fails(&cluster, "recover --yes", "nothing to recover");
    for id in [2, 3] {
        until_prints(&cluster, &format!("replace {id}"), true, "Start it");
        start_newest(&mut cluster);
    }
    until_healthy(&cluster, "3 of 3 nodes");
    until_status(&cluster, &[" coordinators --count 3`"]);
    succeeds(&cluster, "coordinators --count 3", "node 1, node 4, node 5");
    cluster.kill(4); // an earlier recovery is no reason for another
    fails(&cluster, "recover --yes", "nothing to recover");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_replaced_node_leaves_a_ring_that_restarts_before_it_detects_the_failure() {
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    until_healthy(&cluster, "3 of 3 nodes");
    lose(&mut cluster, 3);
    until_prints(&cluster, "replace 3", true, "replaces node 3");
    (0..2).for_each(|node| cluster.kill(node));
    (0..2).for_each(|node| cluster.restart(node));
    start_newest(&mut cluster);
    until_healthy(&cluster, "3 of 3 nodes");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_with_keys_in_another_database_is_not_restored_into() {
    let cluster = Cluster::of(Protocol::Ring, 1);
    let (backup, into) = (cluster.dir.path().join("backup"), cluster.file());
    succeeds(&cluster, &format!("backup {}", backup.display()), "");
    let mut connection = cluster.connect(0);
    redis::cmd("SELECT").arg(15).exec(&mut connection).unwrap();
    let () = answer(|| connection.set("k", 1));
    let restore = || run(&["restore", backup.to_str().unwrap(), "--into", into.to_str().unwrap()]);
    assert!(String::from_utf8_lossy(&restore().stderr).contains("run FLUSHALL"));
    answer(|| redis::cmd("FLUSHALL").exec(&mut connection));
    assert!(restore().status.success());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_incomplete_restore_into_a_cluster_can_be_run_again() {
    let cluster = Cluster::start(1);
    let (backup, into) = (cluster.dir.path().join("backup"), cluster.file());
    let mut connection = cluster.connect(0);
    let notify = redis::cmd("CONFIG").arg(&["SET", "notify-keyspace-events", "KA"]).take();
    answer(|| notify.exec(&mut connection));
    answer(|| redis::pipe().atomic().del("list").rpush("list", &[1, 2]).exec(&mut connection));
    succeeds(&cluster, &format!("backup {}", backup.display()), "");
    answer(|| redis::cmd("FLUSHALL").exec(&mut connection));

    let original = text(&cluster);
    let permit = |more: &str| {
        let user = format!("[[user]]\nname = 'default'\npermissions = ['read', 'write'{more}]");
        fs::write(&into, format!("{original}\n{user}\n")).unwrap();
        let is_admin = || redis::cmd("ACL").arg("USERS").exec(&mut cluster.connect(0)).is_ok();
        eventually("the node has the permissions", || is_admin() != more.is_empty());
    };
    let restore = || run(&["restore", backup.to_str().unwrap(), "--into", into.to_str().unwrap()]);
    permit(""); // the last step needs `admin`
    assert!(String::from_utf8_lossy(&restore().stderr).contains("run this command again"));
    let markers: Vec<String> = answer(|| cluster.connect(0).keys("chainring:restoring:*"));
    assert!(answer::<i64>(|| cluster.connect(0).ttl(&markers[0])) > 0);
    permit(", 'admin'");
    assert!(restore().status.success());
    assert_eq!(answer::<Vec<String>>(|| cluster.connect(0).keys("*")), ["list"]);
    assert_eq!(answer::<Vec<u32>>(|| cluster.connect(0).lrange("list", 0, -1)), [1, 2]);
    assert!(!restore().status.success(), "a complete cluster is not overwritten");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn addresses_that_nobody_can_reach_are_refused() {
    let mut cluster = Cluster::start(2);
    cluster.stop();
    let before = text(&cluster);
    for to in ["--resp 0.0.0.0:6379", "--resp [::]:1", "--resp 127.0.0.1:0", "--udp 127.0.0.1:0"] {
        fails(&cluster, &format!("move 1 {to}"), "node 1 stays: nobody can reach");
    }
    assert_eq!(text(&cluster), before);
}
