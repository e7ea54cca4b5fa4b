//! `chainring torture`, shortly: a cluster of each protocol lives through it, and what it says of
//! that can be read by others.

use crate::harness::{chainring, output, run};

/// Tortures a cluster for so many seconds, with more options, and returns what was said.
fn torture(protocol: &str, seconds: u32, more: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    let (history, report) = (file("history.edn"), file("report.html"));
    let minutes = (f64::from(seconds) / 60.0).to_string();
    let files = ["--history", history.as_str(), "--report", report.as_str()];
    let usual = ["torture", protocol, "--minutes", minutes.as_str()];
    let out = run(&[&usual[..], &files[..], more].concat());
    let said = String::from_utf8_lossy(&out.stdout).into_owned();
    let last = said.lines().last().unwrap_or_default();
    assert!(out.status.success() && last.starts_with("RIGHT: "), "{said}");

    let history = std::fs::read_to_string(&history).expect("the history is written");
    let count = |what: &str| history.lines().filter(|line| line.contains(what)).count();
    let ends = count(":type :ok,") + count(":type :fail,") + count(":type :info,");
    assert!(count(":process :nemesis,") > 0 && count(":f :write,") > 100, "{said}");
    assert_eq!(count(":type :invoke,") + count(":process :nemesis,"), ends, "each call ends");
    let report = std::fs::read_to_string(&report).expect("the report is written");
    assert!(report.starts_with("<!doctype html>") && report.ends_with("</html>\n"));
    assert!(report.contains("RIGHT: ") && !report.contains("http"), "it needs nothing else");
    assert!(report.contains(">client "), "operations are bars, client by client");
    said
}

/// Its nodes did what the checked handlers do, and in time.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_lives_through_torture() {
    let said = torture("chain", 12, &["--replay"]);
    assert!(said.contains(" steps of the nodes were executed again, and all agree; "), "{said}");
}

/// Its nodes write no traces, so that a full disk is noticed by their stores.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_lives_through_torture() {
    torture("ring", 12, &[]);
}

/// Beside each other, under jumping clocks too.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn transactions_queues_and_locks_live_through_torture() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let history = dir.path().join("history.edn").to_string_lossy().into_owned();
    let options = "torture chain --workload transactions,queue,locks --clients 4 --minutes 0.1 \
                   --replay --history";
    let out = run(&[options.split(' ').collect(), vec![history.as_str()]].concat());
    let said = String::from_utf8_lossy(&out.stdout);
    let right = "\nRIGHT: there is no violation in transactions, queue, locks, and";
    assert!(out.status.success() && said.contains(right), "{said}");
    assert!(said.contains("and all agree") && !said.contains("wrong clock 0"), "{said}");
    let history = std::fs::read_to_string(&history).expect("the history is written");
    for name in ["txn", "enqueue", "dequeue", "drain", "acquire"] {
        let is_it =
            |line: &str| line.contains(":type :ok,") && line.contains(&format!(":f :{name},"));
        assert!(history.lines().any(is_it), "{name}");
    }
}

/// A limit that no cluster can keep shows that a pause fails the run, and that nothing else does.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn caches_and_subscribers_of_two_chains_are_judged_beside_a_slow_disk() {
    let line = "torture chain --nodes 2 --chains 2 --workload caches,messages,pauses --clients 2 \
                --slow-disks only --minutes 0.06 --seed 1 --max-pause 0";
    let dir = tempfile::tempdir().expect("a temporary directory");
    let out = output(chainring().args(line.split(' ')).env("TMPDIR", dir.path()));
    let said = String::from_utf8_lossy(&out.stdout);
    for words in ["were stale by at most", "no gap and no repeat", "in the pauses workload"] {
        assert!(!out.status.success() && said.contains(words), "{said}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_short_soak_measures_a_node_that_is_never_killed() {
    for protocol in ["chain", "ring"] {
        let out = run(&["torture", protocol, "--soak", "--clients", "1", "--minutes", "0.2"]);
        let said = String::from_utf8_lossy(&out.stdout);
        assert!(out.status.success() && said.contains("| node 1, never killed  "), "{said}");
    }
}

/// The chain can spare only one of the two nodes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn of_two_leaves_at_once_the_refused_one_has_no_effect() {
    let options = "torture chain --clients 1 --minutes 0.05 --pairs leave";
    let out = run(&Vec::from_iter(options.split(' ')));
    let said = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success() && said.contains("` beside `leave "), "{said}");
}

/// What is typed wrongly gets a sentence, before anything is started.
#[test]
fn mistakes_get_a_sentence() {
    for (options, what) in [
        (&["--minutes", "0"][..], "choose from 0.05"),
        (&["--max-pause", "1"], "needs the workload `pauses`"),
        (&["--mutant", "no lease weight"], "no lease wait"),
        (&["--mutant", "no lease wait"], "--features mutants"),
        (&["--replay", "--mutant", "no lease wait"], "cannot be used with"),
        (&["--replay", "--program", "another"], "cannot be used with"),
    ] {
        let out = run(&[&["torture", "chain"], options].concat());
        let complained = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success() && complained.contains(what), "{options:?}: {complained}");
    }
    let out = run(&["torture", "ring", "--workload", "registers,queue"]);
    let complained = String::from_utf8_lossy(&out.stderr);
    assert!(!out.status.success() && complained.contains("--workload queue; torture a chain"));
    for (mutant, what) in
        [("no lease weight", "no lease wait"), ("no lease wait", "--features mutants")]
    {
        let out = run(&["enact", mutant]);
        let complained = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success() && complained.contains(what), "{mutant}: {complained}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_member_whose_data_has_differed_fails_the_run() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let (wrapper, program) = (dir.path().join("wrapper"), env!("CARGO_BIN_EXE_chainring"));
    let line = "its data differs from that of another member";
    let script = format!("#!/bin/sh\n[ $1 = node ] && echo {line} >&2\nexec '{program}' \"$@\"\n");
    std::fs::write(&wrapper, script).unwrap();
    std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755)).unwrap();
    let mut torture = crate::harness::chainring();
    torture.args(["torture", "chain", "--minutes", "0.05", "--program"]).arg(&wrapper);
    // This seed replaces nodes if the cluster is healthy in time. Their logs count too.
    torture.args(["--seed", "1421495108"]);
    let out = crate::harness::output(torture.current_dir(dir.path()).env("TMPDIR", dir.path()));
    let said = String::from_utf8_lossy(&out.stdout);
    let is_named = |node| said.contains(&format!("node {node} has differed"));
    assert!(!out.status.success() && (1..=3).all(is_named), "{said}");
}
