//! An unoptimized program says once that it is slow, where that matters. An optimized one does not.

use crate::harness::{Cluster, chainring, eventually, run, start};
use chainring_tools::internal::IS_OPTIMIZED;
use std::fs;

/// How often a command that warns does so in this build.
const EXPECTED: usize = if IS_OPTIMIZED { 0 } else { 1 };

fn warnings(text: &str) -> usize {
    text.lines().filter(|it| it.contains("unoptimized") && it.contains("`--release`")).count()
}

/// Returns the number of warnings of a command, whose standard output must have none.
fn warnings_of(line: &str) -> usize {
    let out = run(&Vec::from_iter(line.split(' ')));
    assert_eq!(warnings(&String::from_utf8_lossy(&out.stdout)), 0, "{line}");
    warnings(&String::from_utf8_lossy(&out.stderr))
}

#[test]
fn the_profile_of_plain_cargo_is_unoptimized_and_release_is_not() {
    let program = chainring();
    let folder = std::path::Path::new(program.get_program()).parent().expect("a folder");
    assert_eq!(IS_OPTIMIZED, folder.ends_with("release") || folder.ends_with("dist"), "{folder:?}");
}

#[test]
fn only_a_long_search_begins_with_a_warning() {
    for short in ["check chain-reads", "check --list", "check spec --list", "check chain-raeds"] {
        assert_eq!(warnings_of(short), 0, "{short}");
    }
    for long in [
        "check chain-failover --json --max-time 1",
        "check chain --replicas 1",
        "check spec-recent",
        "check --walk chain --runs 1 --replicas 1",
    ] {
        assert_eq!(warnings_of(long), EXPECTED, "{long}");
    }
}

#[test]
fn bench_warns_before_it_measures() {
    let bench = "bench --seconds 0.1 --rounds 1 --keys 10 --clients 1 --reads 0 --nodes 1";
    assert_eq!(warnings_of(bench), EXPECTED);
}

#[test]
fn a_node_warns_in_its_log() {
    let mut cluster = Cluster::start(1);
    cluster.stop();
    assert_eq!(warnings(&fs::read_to_string(cluster.log_file(0)).unwrap()), EXPECTED);
}

#[test]
fn a_local_cluster_warns_once_for_all_its_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("said");
    let mut command = chainring();
    command.args(["cluster", "ring", "--resp-port", "0", "--dir"]).arg(dir.path().join("data"));
    let _cluster = start(&mut command, &log);
    let said = || fs::read_to_string(&log).unwrap();
    eventually("it is ready", || said().contains("ready\n"));
    assert_eq!(warnings(&said()), EXPECTED);
}
