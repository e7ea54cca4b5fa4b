//! A slow checkpoint and a read from the disk delay only the commands that need them.

use crate::batches::client::Client;
use crate::harness::{self, Cluster, Protocol, answer, eventually, has_tool, output};
use redis::Commands;
use rustix::process::Signal;
use std::fs::{self, File};
use std::process::Command;

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_follower_whose_checkpoints_lag_slows_writes_down_and_stays_in_its_chain() {
    if !has_tool("cc", &["--version"]) {
        return;
    }
    let mut cluster = Cluster::of(Protocol::Chain, 3);
    let library = cluster.file().with_file_name("slow_store.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/disk/slow_store.c");
    let built = output(Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library));
    assert!(built.status.success(), "{built:?}");
    cluster.until_newest_level();
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 0));
    cluster.kill(2);
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 1));
    let _slow = harness::start(cluster.command(2).env("LD_PRELOAD", library), &cluster.log_file(2));
    cluster.until_role(1, 2, "tail");
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 2));
    let (epoch, mut connection) = (Client::of(&cluster, 0).info("epoch"), cluster.connect(0));
    // These fill the journal's first three files.
    for _ in 0..120 {
        let () = connection.set("k", "v".repeat(16_000)).unwrap();
    }
    assert_eq!(Client::of(&cluster, 0).info("epoch"), epoch);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn other_threads_read_cold_rows() {
    const ROWS: usize = 400;
    let value = |at: usize| format!("{at:3000}");
    for (protocol, is_hash) in
        [(Protocol::Chain, false), (Protocol::Chain, true), (Protocol::Ring, false)]
    {
        let words = |verb, at: usize| match is_hash {
            true => redis::cmd(&format!("H{verb}")).arg(("hash", at)).clone(),
            false => redis::cmd(verb).arg(at).clone(),
        };
        let (mut cluster, mut fill) = (Cluster::of(protocol, 1), redis::pipe());
        cluster.until_newest_level();
        (0..ROWS).for_each(|at| _ = fill.add_command(words("SET", at)).arg(value(at)));
        answer(|| fill.query::<()>(&mut cluster.connect(0)));
        cluster.stop();
        cluster.restart_all();
        let file = File::open(cluster.data_file(0, "replica")).unwrap();
        if rustix::fs::fstatfs(&file).unwrap().f_type == 0x0102_1994 {
            return println!("a tmpfs has no cold rows");
        }
        let mut connection = cluster.connect(0);
        eventually("rows are read ahead", || {
            evict(&cluster);
            for first in 0..20 {
                let (rows, mut reads) = ((first..ROWS).step_by(20), redis::pipe());
                rows.clone().for_each(|at| _ = reads.add_command(words("GET", at)));
                let found: Vec<String> = answer(|| reads.query(&mut connection));
                assert!(found.into_iter().eq(rows.map(value)));
            }
            let has_read =
                |it: &String| it.starts_with("prefetch") && !it.contains("read_bytes: 0");
            threads(&cluster, ["comm", "io"]).iter().any(has_read)
        });
    }
}

/// Returns the text of these files for each thread of the first node.
fn threads(cluster: &Cluster, files: [&str; 2]) -> Vec<String> {
    let tasks = fs::read_dir(format!("/proc/{}/task", cluster.process(0).0.id())).unwrap();
    let text = |task: fs::DirEntry| {
        files.iter().map(|file| fs::read_to_string(task.path().join(file)).ok()).collect()
    };
    tasks.flatten().filter_map(text).collect()
}

/// Drops the first node's rows from the page cache. A direct write does that even to mapped pages.
fn evict(cluster: &Cluster) {
    cluster.process(0).signal(Signal::STOP);
    eventually("it stops", || {
        threads(cluster, ["comm", "stat"]).iter().all(|it| it.contains(") T "))
    });
    let files =
        ["if", "of"].map(|it| format!("{it}={}", cluster.data_file(0, "replica").display()));
    let copied = output(Command::new("dd").args(files).args([
        "bs=8M",
        "count=1",
        "conv=notrunc",
        "oflag=direct",
    ]));
    cluster.process(0).signal(Signal::CONT);
    assert!(copied.status.success(), "{copied:?}");
}
