//! Where a cluster of two chains places keys with a hash tag, and that this never changes.

use crate::harness::{Cluster, Setup, answer, eventually, run};
use redis::Commands;
use std::fs;
use std::path::Path;

const KEYS: u64 = 20;

const TWO_CHAINS: &[&str] = &["--nodes", "2", "--chains", "2"];

const LINE: &str = "hash-tags = true\n";

fn key(number: u64) -> String {
    format!("cart:{{user:7}}:{number}")
}

/// Writes keys that have the same tag, and returns how many of them the fuller chain holds.
fn fill(cluster: &Cluster) -> u64 {
    for number in 0..KEYS {
        answer(|| cluster.connect(number as usize % 2).set::<_, _, ()>(key(number), number));
    }
    let mut held = [0; 2];
    eventually("the chains have all keys", || {
        let keys = |chain| cluster.status(chain)["nodes"][0]["replica"]["keys"].as_u64();
        held = [1, 2].map(|chain| keys(chain).unwrap_or(0));
        held[0] + held[1] == KEYS
    });
    held[0].max(held[1])
}

fn assert_reads_all(cluster: &Cluster, node: usize) {
    for number in 0..KEYS {
        assert_eq!(answer(|| cluster.connect(node).get::<_, u64>(key(number))), number);
    }
}

/// Replaces the stores of both nodes with those of a file that does not have the key.
fn as_before_hash_tags(file: &Path) {
    let text = fs::read_to_string(file).unwrap().replace(LINE, "");
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with("store = ")).collect();
    fs::write(file, lines.join("\n")).unwrap();
    for id in ["1", "2"] {
        fs::remove_dir_all(file.with_file_name(format!("node-{id}"))).unwrap();
        assert!(run(&["init", "--config", file.to_str().unwrap(), "--id", id]).status.success());
    }
}

#[test]
fn a_new_cluster_keeps_the_keys_of_one_tag_together() {
    let mut cluster = Cluster::made(TWO_CHAINS);
    assert_eq!(fill(&cluster), KEYS);

    cluster.kill(0);
    cluster.give_file(0, |text| text.replace(LINE, "hash-tags = false\n"));
    assert!(cluster.refused(0).contains("were created with hash-tags = true"));
    cluster.give_file(0, |text| text.replace(LINE, ""));
    cluster.restart(0);
    assert_reads_all(&cluster, 0);

    assert!(run(&["join", "--config", cluster.file().to_str().unwrap()]).status.success());
    cluster.add();
    cluster.give_file(0, |text| text);
    cluster.restart(2);
    assert_reads_all(&cluster, 2);
}

#[test]
fn a_cluster_without_hash_tags_never_gets_them() {
    let before_start = Some(as_before_hash_tags as fn(&Path));
    let setup = Setup { options: TWO_CHAINS, before_start, ..Setup::default() };
    let mut cluster = Cluster::set_up(setup);
    assert!(fill(&cluster) < KEYS);

    cluster.kill(0);
    cluster.give_file(0, |text| format!("{LINE}{text}"));
    assert!(cluster.refused(0).contains("were created with hash-tags = false"));
    cluster.give_file(0, |text| text);
    cluster.restart(0);

    // A node that was created with the other rule is not heard.
    let text = fs::read_to_string(cluster.file()).unwrap();
    fs::write(cluster.file(), format!("{LINE}{text}")).unwrap();
    let join = run(&["join", "--chain", "2", "--config", cluster.file().to_str().unwrap()]);
    assert!(join.status.success(), "{}", String::from_utf8_lossy(&join.stderr));
    cluster.add();
    cluster.restart(2);
    eventually("status says why", || {
        let words = cluster.words();
        words.contains("hash-tags") && words.contains("has a different `cluster`")
    });
    assert_eq!(cluster.status(2)["epoch"], 1);
}
