//! The only member of a chain is lost with its disk, and others hold older data: the way out, by an
//! operator's word.

use crate::harness::{Cluster, Protocol, Setup, chainring, eventually, role_of, run, start};
use crate::manual;
use redis::Commands;
use serde_json::{Value, json};
use std::io::Write;
use std::process::Stdio;

/// So many keys that a learner is not done when it has been seen to be one.
const KEYS: usize = 60_000;

/// Starts all again with one copy as the least, and nothing retained: a member that returns
/// copies everything.
fn restart_with_one_copy(cluster: &mut Cluster) {
    cluster.stop();
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    std::fs::write(cluster.file(), format!("min-copies = 1\nretain-bytes = 0\n{text}")).unwrap();
    cluster.restart_all();
}

fn fill(cluster: &Cluster) {
    let mut connection = cluster.connect(0);
    for first in (0..KEYS).step_by(500) {
        let pairs: Vec<_> = (first..first + 500).map(|n| (format!("fill:{n}"), n)).collect();
        eventually("it is written", || connection.mset::<_, _, ()>(&pairs).is_ok());
    }
}

fn value(connection: &mut chainring_client::Connection) -> Option<String> {
    connection.get("of").ok().flatten()
}

/// The members of the chain as node 1 knows them.
fn members(connection: &mut chainring_client::Connection) -> String {
    let info: String = redis::cmd("INFO").query(connection).unwrap_or_default();
    let line = info.lines().find_map(|line| line.strip_prefix("chain:"));
    line.unwrap_or_default().trim().to_string()
}

/// Returns whether node 1's view has a learner or a second member. It asks node 1 directly, since a
/// learner could finish while `chainring status` is still starting.
fn is_joined(connection: &mut chainring_client::Connection) -> bool {
    let status = redis::cmd("CHAINRING").arg("STATUS").query::<String>(connection);
    let status: Value = serde_json::from_str(&status.unwrap_or_default()).unwrap_or_default();
    let view = &status["replica"]["view"];
    view["learner"].is_number() || view["members"].as_array().is_some_and(|all| all.len() > 1)
}

/// Kills nodes 3 and 2, and restarts node 3. While that is a learner, node 1 acknowledges a write
/// alone and is killed. Returns false if node 3 caught up too early for that.
fn node_1_dies_alone(cluster: &mut Cluster) -> bool {
    let mut first = cluster.connect(0);
    cluster.kill(2);
    eventually("node 3 is left out", || members(&mut first) == "1 2");
    eventually("two have it", || first.set::<_, _, ()>("of", "two").is_ok());
    cluster.kill(1);
    cluster.restart(2);
    eventually("node 2 is left out", || !members(&mut first).contains('2'));
    // If node 1 died earlier, the coordinators might let node 2 learn first.
    eventually("node 3 has begun a state transfer, or was", || is_joined(&mut first));
    let is_told = first.set::<_, _, ()>("of", "one").is_ok();
    let is_alone = is_told && members(&mut first) == "1";
    cluster.kill(0);
    cluster.restart(1);
    if is_alone {
        return true;
    }
    cluster.restart(0);
    eventually("all are members", || {
        let status = cluster.status(1);
        (0..3).all(|node| ["head", "middle", "tail"].contains(&role_of(&status, node)))
    });
    false
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_begins_anew_from_older_data_by_an_operators_word() {
    let mut cluster = Cluster::start(3);
    restart_with_one_copy(&mut cluster);
    fill(&cluster);
    let mut tries = 1;
    while !node_1_dies_alone(&mut cluster) {
        tries += 1;
        assert!(tries < 5, "node 3 has learned everything each time");
    }
    let file = cluster.file();
    let on_cluster = |arguments: &[&str]| {
        let out = run(&[arguments, &["--config", file.to_str().unwrap()]].concat());
        let said = [out.stdout, out.stderr].concat();
        (out.status.success(), String::from_utf8_lossy(&said).into_owned())
    };
    let reform = |arguments: &[&str]| on_cluster(&[&["reform", "--yes"], arguments].concat());
    eventually("node 2 knows the view", || {
        let status = cluster.status(1);
        let second = status["nodes"].as_array().unwrap().iter().find(|it| it["node"] == 2).cloned();
        second.is_some_and(|it| it["replica"]["epoch"] == status["epoch"])
    });
    let (done, said) = reform(&["--from", "2"]);
    assert!(!done && said.contains("--accept-loss"), "{said}");
    let (done, said) = reform(&["--from", "3", "--accept-loss"]);
    assert!(!done && said.contains("node 3 has begun a state transfer"), "{said}");
    eventually("no coordinator hears node 1, and giving up all is no way out", || {
        let (done, said) = reform(&["--all"]);
        assert!(!done, "{said}");
        said.contains("--from NODE --accept-loss")
    });

    let late_log = cluster.dir.path().join("log-late");
    let mut late = chainring();
    late.args(["force-remove", "--from", "2", "--accept-loss", "--config"]).arg(&file);
    let mut late = start(late.stdin(Stdio::piped()), &late_log);
    let late_has_said = |words| std::fs::read_to_string(&late_log).unwrap().contains(words);
    eventually("a second command awaits its confirmation", || late_has_said("Type `remove`"));

    let (done, said) =
        on_cluster(&manual::re_bootstrap().iter().map(String::as_str).collect::<Vec<_>>());
    assert!(done && said.contains("re-bootstrapped: chain 1 is at epoch"), "{said}");
    assert!(said.contains("with the data that node 2 had at index"), "{said}");
    writeln!(late.0.stdin.take().unwrap(), "remove").unwrap();
    assert!(!late.0.wait().unwrap().success(), "it took another command's result for its own");
    assert!(late_has_said("has changed meanwhile"));
    let mut connection = cluster.connect(1);
    eventually("the older data is there", || value(&mut connection).as_deref() == Some("two"));
    let size: usize = redis::cmd("DBSIZE").query(&mut connection).unwrap();
    assert_eq!(size, KEYS + 1);
    eventually("it goes on", || connection.set::<_, _, ()>("of", "the new history").is_ok());
    let log = std::fs::read_to_string(cluster.log_file(1)).unwrap();
    assert!(log.contains("re-bootstrapped from older data by an operator"), "{log}");
    assert!(log.contains("an operator is re-bootstrapping the chain"), "{log}");

    // The lost one was not lost, and returns: with its disk, and with what only it had
    // acknowledged.
    cluster.restart(0);
    let mut first = cluster.connect(0);
    eventually("it serves", || value(&mut first).is_some());
    assert_eq!(value(&mut first).as_deref(), Some("the new history"));
    eventually("all are members", || {
        let status = cluster.status(1);
        (0..3).all(|node| ["head", "middle", "tail"].contains(&role_of(&status, node)))
    });
    assert_eq!(cluster.status(1)["allowed"], json!(3), "what was allowed grows with the chain");
    assert_eq!(value(&mut first).as_deref(), Some("the new history"));
    let log = std::fs::read_to_string(cluster.log_file(0)).unwrap();
    assert!(log.contains("full resync: this node has no committed prefix"), "{log}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_removal_that_is_confirmed_after_the_nodes_have_returned_is_refused() {
    let chain = (Protocol::Chain, &["--nodes", "2"][..], "min-copies = 2\n");
    let ring = (Protocol::Ring, &["--nodes", "2", "--replicas", "2"][..], "");
    for (protocol, options, setting) in [chain, ring] {
        let mut cluster = Cluster::create(Setup { protocol, options, ..Setup::default() });
        let text = std::fs::read_to_string(cluster.file()).unwrap();
        std::fs::write(cluster.file(), format!("{setting}{text}")).unwrap();
        cluster.restart_all();
        cluster.until_healthy();
        cluster.kill(1);
        let log = cluster.dir.path().join("log-late");
        let said = || std::fs::read_to_string(&log).unwrap();
        let mut late = chainring();
        late.args(["force-remove", "--all", "--config"]).arg(cluster.file());
        let mut late = start(late.stdin(Stdio::piped()), &log);
        eventually("it awaits its confirmation", || said().contains("Type `remove`"));
        cluster.restart(1);
        cluster.until_healthy();
        writeln!(late.0.stdin.take().unwrap(), "remove").unwrap();
        assert!(!late.0.wait().unwrap().success(), "{}", said());
        assert!(said().contains("the cluster has changed meanwhile"), "{}", said());
    }
}
