//! The cluster carries out operators' commands by itself, and agrees on its list of nodes.

use crate::any_node::ask;
use crate::growing::grown;
use crate::harness::{Cluster, Process, Protocol, Setup, answer, chainring, eventually, start};
use chainring::config::Cluster as File;
use chainring::members::{Members, Remote};
use chainring_commands::move_state::ChainsStatus;
use chainring_runtime::transport::Requester;
use rustix::process::Signal;
use std::fs;
use std::time::Duration;

fn file(cluster: &Cluster) -> File {
    File::read(&cluster.file()).unwrap()
}

fn begin(cluster: &Cluster, line: &str) -> Process {
    let mut command = chainring();
    command.args(line.split(' ')).arg("--config").arg(cluster.file());
    start(&mut command, &cluster.dir.path().join("log-command"))
}

/// Starts a command, and kills it once `status` shows it.
fn abandon(cluster: &Cluster, line: &str, shown: &str) {
    let mut command = begin(cluster, line);
    eventually("status shows it", || cluster.words().contains(&format!("under way: {shown}")));
    command.kill();
}

fn until_idle(cluster: &Cluster) {
    eventually("nothing is under way", || !cluster.words().contains("under way"));
}

/// Submits an operation as a command does that is killed at once.
fn submit(cluster: &Cluster, node: usize, id: u64, goal: &str) {
    let begin = redis::cmd("CHAINRING").arg(("BEGINCHANGE", id, 0, goal)).take();
    answer(|| begin.exec(&mut cluster.connect(node)));
}

fn actor(cluster: &Cluster, node: usize) -> usize {
    file(cluster).nodes[node].coordinator_actor().into()
}

#[test]
fn a_node_leaves_and_hands_its_role_on_without_its_command() {
    let cluster = Cluster::made(&["--nodes", "3", "--coordinators", "1"]);
    submit(&cluster, 0, 7, &format!(r#"{{"Leave":{}}}"#, actor(&cluster, 0)));
    eventually("it is done", || ask(&cluster, 1, "CHAINRING OUTCOME 7").contains("Done"));
    assert!(cluster.operate("coordinators").unwrap().ends_with(": node 3\n"));
    assert!(cluster.operate("leave 2").unwrap_err().contains("so node 2 stays"));
    cluster.operate("join --id 1").unwrap();
    eventually("it is back", || cluster.words().contains("3 of 3 copies"));
}

#[test]
fn malformed_operations_are_refused() {
    let cluster = Cluster::start(1);
    submit(&cluster, 0, 1, &format!(r#"{{"Stay":{}}}"#, actor(&cluster, 0)));
    let wish = |sources: &str| {
        let keys = r#"[{"db":null,"prefix":[],"slots":[0,16383]}]"#;
        format!(r#"{{"keys":{keys},"sources":{sources},"target":0,"mode":"Force","watch_ms":0}}"#)
    };
    let first = wish(r#"{"Removed":{"chain":0,"replica":0}}"#);
    for (words, code) in [
        (&["BEGINCHANGE", "2", "0", "leave"][..], "ERR"),
        (&["BEGINCHANGE", "2", "0", r#"{"Coordinators":{"wanted":[],"members":[]}}"#], "ERR"),
        (&["BEGINCHANGE", "2", "0", r#"{"Leave":123456}"#], "TRYAGAIN"),
        (&["BEGINTASK", "2", &first], "ERR"),
    ] {
        let refusal = redis::cmd("CHAINRING").arg(words).exec(&mut cluster.connect(0)).unwrap_err();
        assert_eq!(refusal.code(), Some(code), "{words:?}");
    }
    assert!(ask(&cluster, 0, "CHAINRING OUTCOME 2").ends_with(" null]"));
    let refusal = cluster.operate("chains move --to 2 --all").unwrap_err();
    assert!(refusal.contains("there is no chain 2"), "{refusal}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_change_of_coordinators_outlasts_a_restart_of_all_nodes() {
    let mut cluster = Cluster::made(&["--nodes", "5", "--coordinators", "1"]);
    let wanted = [2, 3, 4].map(|node| actor(&cluster, node));
    submit(&cluster, 1, 7, &format!(r#"{{"Coordinators":{{"wanted":{wanted:?},"members":[]}}}}"#));
    (0..5).for_each(|node| cluster.kill(node));
    cluster.restart_all();
    eventually("it is done", || ask(&cluster, 4, "CHAINRING OUTCOME 7").contains("Done"));
    eventually("they are the coordinators", || {
        cluster.operate("coordinators").unwrap().ends_with(": node 3, node 4, node 5\n")
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_killed_move_goes_on_with_all_its_ranges_and_a_repeated_one_joins_it() {
    let cluster = grown(1);
    let line = "chains move --to 2 --slots 0-99,200-299 --watch 4";
    abandon(&cluster, line, "chains move --to 2, of ");
    let other = cluster.operate("chains remove 2").unwrap_err();
    assert!(other.contains("another move is running"), "{other}");
    assert_eq!(cluster.operate(line).unwrap().matches("Moved ").count(), 2);

    abandon(&cluster, "chains move --to 2 --slots 400,500 --watch 600", "chains move");
    assert!(cluster.operate("chains cancel").unwrap().contains("is cancelled"));
    until_idle(&cluster);
    let status: ChainsStatus = serde_json::from_str(&ask(&cluster, 0, "CHAINRING CHAINS")).unwrap();
    assert_eq!(Vec::from_iter(status.map.rules().iter().map(|it| it.keys.slots.0)), [0, 200]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_is_removed_although_its_command_and_the_first_head_are_killed() {
    let mut cluster = grown(3);
    assert_eq!(ask(&cluster, 0, "SET a:1 kept"), "OK");
    cluster.move_keys(2, "--prefix a:");
    abandon(&cluster, "chains remove 2", "chains remove 2 --to 1");
    cluster.kill(0);
    for node in 3..6 {
        let log = || fs::read_to_string(cluster.log_file(node)).unwrap();
        eventually("its node stops", || log().contains("this node's chain has been removed"));
    }
    until_idle(&cluster);
    assert_eq!(ask(&cluster, 1, "GET a:1"), "kept");
    assert!(cluster.operate("chains remove 2").unwrap().contains("was removed already"));
}

/// Returns a node, and a list in which another node is forgotten.
fn removal(cluster: &Cluster, at: usize, id: u32) -> (Remote, Members) {
    let file = file(cluster);
    let requester = Requester::new(file.keys(cluster.dir.path()).unwrap());
    let node = Remote::ask(&requester, &file.nodes[at].udp.into(), Duration::from_secs(60));
    let text = File::forget(&fs::read_to_string(cluster.file()).unwrap(), id).unwrap();
    let mut list = Members::of_file(&text).unwrap();
    list.forget(file.node(id).unwrap());
    (node.unwrap(), list)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_node_is_added_or_removed_without_the_voters() {
    let mut cluster = Cluster::made(&["--nodes", "6", "--chains", "2"]);
    cluster.until_healthy();
    let last = file(&cluster).nodes_of(2).last().unwrap().id;
    let first = Vec::from_iter(file(&cluster).nodes_of(1).map(|node| node.id as usize - 1));
    let at = file(&cluster).nodes_of(2).next().unwrap().id as usize - 1;
    submit(&cluster, at, 1, &format!(r#"{{"Stay":{}}}"#, actor(&cluster, at)));
    [first[0], first[1], last as usize - 1].into_iter().for_each(|node| cluster.kill(node));
    let (node, list) = removal(&cluster, at, last);
    eventually("it misses the voters", || {
        node.tell(&list).unwrap_err().contains("no majority of the coordinators of chain 1")
    });
    assert!(cluster.operate("join --chain 2").unwrap_err().contains("--accept-loss"));
    assert_eq!(file(&cluster).nodes.len(), 6);
    cluster.restart(first[0]);
    eventually("it is agreed", || node.tell(&list).is_ok());
    assert!(cluster.operate(&format!("forget {last}")).unwrap().contains("was removed already"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn commands_work_below_the_feature_level_of_the_metadata() {
    let options = &["--nodes", "5"][..];
    let mut cluster = Cluster::create(Setup { options, ..Setup::default() });
    (0..4).for_each(|node| cluster.restart(node));
    eventually("node 5 is left out", || cluster.words().contains("4 of 5 copies"));
    assert!(cluster.operate("leave 1").unwrap().contains("are node 2, node 3, node 4"));
    assert!(cluster.operate("coordinators --count 1").unwrap().contains(": node 2\n"));
    cluster.operate("leave 3").unwrap();
    assert!(cluster.operate("leave 4").unwrap_err().contains("so node 4 stays"));
    cluster.operate("join --id 3").unwrap();
    assert_eq!(cluster.report()["health"]["2"]["feature_level"], 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_unencrypted_cluster_takes_commands_right_after_a_recovery() {
    let setup = Setup { protocol: Protocol::Chain, options: &["--nodes", "5"], ..Setup::default() };
    let mut cluster = Cluster::create(setup);
    let text = fs::read_to_string(cluster.file()).unwrap();
    fs::write(cluster.file(), format!("encrypted = false\n{text}")).unwrap();
    cluster.restart_all();
    submit(&cluster, 4, 1, &format!(r#"{{"Stay":{}}}"#, actor(&cluster, 4)));
    (0..2).for_each(|node| cluster.kill(node));
    eventually("it is recovered", || cluster.operate("recover --yes").is_ok());
    assert!(cluster.operate("coordinators 5").unwrap().contains(": node 5\n"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_is_repaired_once_the_first_one_is_given_up() {
    let mut cluster = Cluster::made(&["--nodes", "6", "--chains", "2"]);
    submit(&cluster, 3, 1, &format!(r#"{{"Stay":{}}}"#, actor(&cluster, 3)));
    [0, 1, 2, 5].into_iter().for_each(|node| cluster.kill(node));
    cluster.operate("recover --accept-loss --yes").unwrap();
    assert!(cluster.operate("replace 6").unwrap().contains("node 7 replaces node 6"));
    assert!(cluster.operate("coordinators 4").unwrap().contains(": node 4\n"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_paused_leave_does_not_say_that_a_node_which_is_back_may_be_stopped() {
    let cluster = Cluster::made(&["--nodes", "4"]);
    submit(&cluster, 2, 1, &format!(r#"{{"Stay":{}}}"#, actor(&cluster, 2)));
    let mut leave = begin(&cluster, "leave 3");
    eventually("it has begun", || ask(&cluster, 2, "CHAINRING STATUS").contains("leave 3"));
    leave.signal(Signal::STOP);
    until_idle(&cluster);
    cluster.operate("join --id 3").unwrap();
    eventually("it is back", || cluster.words().contains("4 of 4 copies"));
    leave.signal(Signal::CONT);
    assert!(!leave.0.wait().unwrap().success());
    let said = fs::read_to_string(cluster.dir.path().join("log-command")).unwrap();
    assert!(said.contains("another command has brought it back"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_leave_fails_if_the_ring_needs_the_node_for_one_that_has_just_crashed() {
    let mut cluster = Cluster::of(Protocol::Ring, 4);
    submit(&cluster, 3, 1, &format!(r#"{{"Stay":{}}}"#, actor(&cluster, 3)));
    until_idle(&cluster);
    cluster.kill(2);
    let said = cluster.operate("leave 4").unwrap_err();
    assert!(said.contains("node 4 stays"), "{said}");
}
