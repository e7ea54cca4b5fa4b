//! Stored data opens whole in every later release.
//!
//! `upgrade/` has an archive for each protocol and each released store format: a cluster of three
//! that the release wrote, and whose nodes were all killed under load. `upgrade/make.py` made them,
//! and describes what is in them.

use crate::any_node::ask;
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, run};
use chainring_runtime::store::FORMAT;
use chainring_runtime::transport::WIRE_VERSION;
use redis::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use xz2::read::XzDecoder;

/// Keys with their values; `None` for a key that was deleted.
type Content = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn archive(protocol: Protocol, format: impl Display) -> PathBuf {
    named_archive(&format!("{}-{format}", protocol.name()))
}

fn named_archive(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/upgrade/{name}.tar.xz"))
}

fn unpack(archive: &Path, dir: &Path) {
    let plain = XzDecoder::new(fs::File::open(archive).unwrap());
    tar::Archive::new(plain).unpack(dir).unwrap();
}

/// Puts a released cluster in the place of the new one that has this cluster file. Only the
/// addresses of the new one stay, since they are free.
fn replace(file: &Path, protocol: Protocol, format: impl Display) {
    replace_with(file, &archive(protocol, format));
}

fn replace_with(file: &Path, archive: &Path) {
    let dir = file.parent().expect("a directory");
    let is_address = |line: &str| line.starts_with("udp = ") || line.starts_with("resp = ");
    let new = fs::read_to_string(file).unwrap();
    let mut addresses = new.lines().filter(|line| is_address(line));
    fs::remove_dir_all(dir).unwrap();
    fs::create_dir(dir).unwrap();
    unpack(archive, dir);
    let old = fs::read_to_string(file).unwrap();
    let moved = |line| if is_address(line) { addresses.next().unwrap() } else { line };
    fs::write(file, old.lines().map(moved).collect::<Vec<_>>().join("\n") + "\n").unwrap();
    // The one step that docs/operating/upgrading.md asks for.
    if !dir.join("cluster.key").exists() {
        assert!(run(&["keygen", "--config", file.to_str().unwrap()]).status.success());
    }
}

/// The values that each key may have, by what the release acknowledged.
fn expected(dir: &Path) -> BTreeMap<Vec<u8>, Vec<Option<Vec<u8>>>> {
    let bytes = |text: String| text.chars().map(|c| u8::try_from(c).unwrap()).collect::<Vec<_>>();
    let keys: BTreeMap<String, Vec<Option<String>>> =
        serde_json::from_slice(&fs::read(dir.join("keys.json")).unwrap()).unwrap();
    let values = |values: Vec<Option<String>>| values.into_iter().map(|it| it.map(bytes)).collect();
    keys.into_iter().map(|(key, may)| (bytes(key), values(may))).collect()
}

/// What a node answers for these keys. It must list those that it has, and no others.
fn content(cluster: &Cluster, node: usize, keys: &[Vec<u8>]) -> Content {
    let connection = &mut cluster.connect(node);
    let values: Vec<Option<Vec<u8>>> = answer(|| redis::cmd("MGET").arg(keys).query(connection));
    let content: Content = keys.iter().cloned().zip(values).collect();
    let mut listed: BTreeSet<Vec<u8>> = answer(|| redis::cmd("KEYS").arg("*").query(connection));
    listed.retain(|key| !key.starts_with(b"typed:"));
    let there = content.iter().filter(|(_, value)| value.is_some()).map(|(key, _)| key.clone());
    assert_eq!(listed, there.collect(), "the keys that node {} lists", node + 1);
    content
}

/// The words of a reply, without its nesting.
fn words(reply: Value) -> Vec<String> {
    match reply {
        Value::Array(items) => items.into_iter().flat_map(words).collect(),
        other => vec![redis::from_redis_value(other).unwrap()],
    }
}

/// Reads the keys of other types than plain strings, if the archive in this directory has any. Says
/// how many commands that took.
fn read_types(cluster: &Cluster, node: usize, dir: &Path) -> usize {
    let Ok(reads) = fs::read(dir.join("reads.json")) else { return 0 };
    let reads: Vec<(String, String)> = serde_json::from_slice(&reads).unwrap();
    let connection = &mut cluster.connect(node);
    for (line, expected) in &reads {
        let line: Vec<_> = line.split(' ').collect();
        let reply = answer(|| redis::cmd(line[0]).arg(&line[1..]).query(connection));
        assert_eq!(words(reply).join(" "), *expected, "{line:?} at node {}", node + 1);
    }
    reads.len()
}

fn opens_whole(protocol: Protocol, replace: fn(&Path)) -> Cluster {
    let setup = Setup { protocol, before_start: Some(replace), ..Setup::default() };
    let mut cluster = Cluster::set_up(setup);
    let expected = expected(cluster.dir.path());
    assert!(expected.len() > 200, "the archive names {} keys", expected.len());
    let keys: Vec<_> = expected.keys().cloned().collect();
    let mut found = content(&cluster, 0, &keys);
    for (key, may) in &expected {
        let (name, value) = (key.escape_ascii(), &found[key]);
        assert!(may.contains(value), "{name} is {value:?}, and none of {may:?}");
    }
    for node in 1..3 {
        assert!(content(&cluster, node, &keys) == found, "node {} answers otherwise", node + 1);
    }

    // The first write converts the stores. They have to survive a crash just as well then.
    let connection = &mut cluster.connect(1);
    answer(|| redis::cmd("SET").arg("settled:0").arg("new").exec(connection));
    found.insert(b"settled:0".into(), Some(b"new".into()));
    (0..3).for_each(|node| cluster.kill(node));
    cluster.restart_all();
    assert!(content(&cluster, 2, &keys) == found, "the second start answers otherwise");
    cluster
}

#[test]
fn a_chain_of_format_1_opens_whole() {
    opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 1));
}

#[test]
fn a_ring_of_format_1_opens_whole() {
    opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 1));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_format_2_opens_whole() {
    opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 2));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_format_2_opens_whole() {
    opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 2));
}

/// The rest of the full stop in docs/operating/upgrading.md. From then on the cluster can be
/// upgraded one node at a time.
fn ends_the_full_stop(cluster: &Cluster) {
    let file = cluster.file();
    let status = run(&["status", "--wait", "healthy", "--config", file.to_str().unwrap()]);
    let versions = format!("all run version {} (wire {WIRE_VERSION}, ", env!("CARGO_PKG_VERSION"));
    assert!(status.status.success() && String::from_utf8_lossy(&status.stdout).contains(&versions));
    cluster.until_newest_level();
}

/// Format 3 is that of 8f49a4a, the first release.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_format_3_opens_whole() {
    ends_the_full_stop(&opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 3)));
}

/// So the test above also opens operations of a release that knew no batches.
#[test]
fn the_chain_of_format_3_has_entries_in_doubt() {
    let dir = tempfile::tempdir().unwrap();
    unpack(&archive(Protocol::Chain, 3), dir.path());
    let head = dir.path().join("node-1");
    let said = run(&["export", "-", "--store", head.to_str().unwrap()]).stderr;
    assert!(String::from_utf8_lossy(&said).contains("in flight are included (3)"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_format_3_opens_whole() {
    ends_the_full_stop(&opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 3)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_format_4_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 4));
    for node in 0..3 {
        assert!(read_types(&cluster, node, cluster.dir.path()) > 15);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_format_4_opens_whole() {
    opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 4));
}

#[test]
fn a_chain_of_format_5_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 5));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 15);
}

#[test]
fn a_ring_of_format_5_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 5));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_release_0_1_8_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, "5-dcc2888"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 15);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_release_0_1_8_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, "5-dcc2888"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_format_6_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 6));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 30);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_format_6_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 6));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_release_0_1_9_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, "6-1eeabf43"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 25);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_release_0_1_9_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, "6-1eeabf43"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
fn a_chain_of_format_7_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, 7));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 25);
}

#[test]
fn a_ring_of_format_7_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, 7));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_release_0_1_10_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, "7-1a0af7b7"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 25);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_release_0_1_10_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, "7-1a0af7b7"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_of_feature_level_4_opens_whole() {
    let cluster = opens_whole(Protocol::Chain, |file| replace(file, Protocol::Chain, "7-973beb17"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 25);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_of_feature_level_4_opens_whole() {
    let cluster = opens_whole(Protocol::Ring, |file| replace(file, Protocol::Ring, "7-973beb17"));
    assert!(read_types(&cluster, 1, cluster.dir.path()) > 8);
}

#[test]
fn two_chains_of_format_7_open_whole_in_the_middle_of_a_move() {
    finishes_its_move(|file| replace_with(file, &named_archive("moves-7")));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn two_chains_of_release_0_1_10_open_whole_in_the_middle_of_a_move() {
    finishes_its_move(|file| replace_with(file, &named_archive("moves-7-1a0af7b7")));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn two_chains_of_feature_level_4_keep_and_change_their_functions() {
    let cluster = finishes_its_move(|file| replace_with(file, &named_archive("moves-7-973beb17")));
    cluster.move_keys(2, "--prefix settled:");
    assert_eq!(ask(&cluster, 0, "FCALL seven 1 settled:1; FUNCTION FLUSH"), "7; OK");
    assert_eq!(ask(&cluster, 0, "FCALL seven 1 settled:1"), "-ERR Function not found");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_added_chain_opens_whole() {
    let (cluster, expected) = two_chains(|file| {
        replace_with(file, &named_archive("added-7-81863b48"));
        let list = fs::read_to_string(file.with_file_name("node-1/members.toml")).unwrap();
        assert!(list.contains("[[added-chain]]"), "{list}");
    });
    assert!(cluster.operate("chains").unwrap().contains("prefix \"settled:1\": chain 2"));
    let keys = Vec::from_iter(expected.keys().cloned());
    assert!(content(&cluster, 1, &keys) == expected);
    cluster.operate("chains remove 2").unwrap();
    assert!(content(&cluster, 0, &keys) == expected);
}

/// Starts an archive of two chains of one node, and checks the keys at the first.
fn two_chains(unpack: fn(&Path)) -> (Cluster, Content) {
    let cluster = Cluster::set_up(Setup {
        options: &["--nodes", "2", "--chains", "2"],
        before_start: Some(unpack),
        ..Setup::default()
    });
    let expected = expected(cluster.dir.path()).into_iter();
    let expected: Content = expected.map(|(key, mut may)| (key, may.remove(0))).collect();
    let keys: Vec<_> = expected.keys().cloned().collect();
    assert!(keys.len() > 100 && content(&cluster, 0, &keys) == expected);
    (cluster, expected)
}

fn finishes_its_move(unpack: fn(&Path)) -> Cluster {
    let (cluster, expected) = two_chains(unpack);
    let keys = Vec::from_iter(expected.keys().cloned());
    eventually("the move ends", || {
        cluster.operate("chains").unwrap().contains("prefix \"settled:\": chain 2")
    });
    assert!(content(&cluster, 1, &keys) == expected);
    cluster.move_keys(1, "--all");
    assert!(content(&cluster, 0, &keys) == expected);
    cluster
}

#[test]
fn the_last_release_has_its_archives() {
    let (_, commit) = crate::interface::releases::all().pop().unwrap();
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let exists = (1..=FORMAT).any(|it| archive(protocol, format!("{it}-{commit}")).exists());
        assert!(exists, "make the archives of {commit} by make.py, and open them in tests here");
    }
}

#[test]
fn every_store_format_has_its_archives() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        for archive in (1..=FORMAT).map(|format| archive(protocol, format)) {
            let archive = archive.as_path();
            assert!(archive.exists(), "make {archive:?} by make.py, and open it in a test here");
        }
    }
}

/// Brings a file of an archive into a new cluster. `command` gets that file, an option and the
/// cluster file. Says how many reads of other types have checked the result.
fn comes_back_whole(
    protocol: Protocol,
    format: impl Display,
    [command, name, option]: [&str; 3],
) -> usize {
    let (cluster, dir) = (Cluster::of(protocol, 1), tempfile::tempdir().unwrap());
    unpack(&archive(protocol, format), dir.path());
    let (backup, file) = (dir.path().join(name), cluster.file());
    assert!(
        run(&[command, backup.to_str().unwrap(), option, file.to_str().unwrap()]).status.success()
    );
    let settled = expected(dir.path()).into_iter().filter(|(key, _)| key.starts_with(b"settled:"));
    let settled: Content = settled.map(|(key, mut may)| (key, may.remove(0))).collect();
    let keys: Vec<_> = settled.keys().cloned().collect();
    assert!(keys.len() > 100 && content(&cluster, 0, &keys) == settled);
    read_types(&cluster, 0, dir.path())
}

#[test]
fn a_released_backup_is_imported_whole() {
    let import = ["import", "backup", "--config"];
    comes_back_whole(Protocol::Chain, 3, import);
    assert!(comes_back_whole(Protocol::Chain, 4, import) > 15);
    assert!(comes_back_whole(Protocol::Ring, 5, import) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_released_backup_of_one_moment_is_restored_whole() {
    let restore = ["restore", "moment", "--into"];
    assert!(comes_back_whole(Protocol::Chain, 5, restore) > 15);
    assert!(comes_back_whole(Protocol::Chain, 6, restore) > 30);
    assert!(comes_back_whole(Protocol::Chain, 7, restore) > 25);
    assert!(comes_back_whole(Protocol::Ring, 5, restore) > 8);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn exports_and_backups_of_release_0_1_8_come_back_whole() {
    for command in [["import", "backup", "--config"], ["restore", "moment", "--into"]] {
        assert!(comes_back_whole(Protocol::Chain, "5-dcc2888", command) > 15);
        assert!(comes_back_whole(Protocol::Ring, "5-dcc2888", command) > 8);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn exports_and_backups_of_release_0_1_9_come_back_whole() {
    for command in [["import", "backup", "--config"], ["restore", "moment", "--into"]] {
        assert!(comes_back_whole(Protocol::Chain, "6-1eeabf43", command) > 25);
        assert!(comes_back_whole(Protocol::Ring, "6-1eeabf43", command) > 8);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn exports_and_backups_of_versions_0_1_10_and_0_1_11_come_back_whole() {
    for command in [["import", "backup", "--config"], ["restore", "moment", "--into"]] {
        for format in ["7-1a0af7b7", "7-973beb17"] {
            assert!(comes_back_whole(Protocol::Chain, format, command) > 25);
            assert!(comes_back_whole(Protocol::Ring, format, command) > 8);
        }
    }
}

#[test]
fn the_version_says_which_nodes_and_stores_fit() {
    let said = |flag| String::from_utf8(run(&[flag]).stdout).unwrap();
    let program = format!("chainring {}", env!("CARGO_PKG_VERSION"));
    assert_eq!(said("-V"), format!("{program}\n"));
    let all = format!("{program} (wire version {WIRE_VERSION}, store format {FORMAT})\n");
    assert_eq!(said("--version"), all);
}
