//! The default limits on sizes, just below and just above their figures, on nodes with 4 GiB.
//!
//! CI skips these tests, because they need an idle machine:
//!
//! ```text
//! cargo test --release --test program limits::defaults -- --ignored --test-threads 1
//! ```

use super::{MIB, await_limits, refusal, set_memory};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup};
use chainring_client::Connection;
use redis::{Commands, RedisResult, cmd};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::path::Path;

/// Runs `test` on three nodes whose memory is capped. None may end, and the view has to stay.
fn with_capped_memory(protocol: Protocol, test: impl FnOnce(&mut Connection)) {
    let enough = |file: &Path| set_memory(file, "4GiB");
    let cluster =
        Cluster::set_up(Setup { protocol, before_start: Some(enough), ..Setup::default() });
    await_limits(&cluster);
    for node in 0..3 {
        let cap = Rlimit { current: Some(4 << 30), maximum: Some(4 << 30) };
        prlimit(Some(Pid::from_child(cluster.process(node).0)), Resource::Data, cap).unwrap();
    }
    let epoch = |node| Client::of(&cluster, node).info("epoch");
    let before = [0, 1, 2].map(epoch);
    test(&mut cluster.connect(1));
    assert_eq!([0, 1, 2].map(epoch), before);
}

#[track_caller]
fn assert_refused(result: RedisResult<()>, figure: impl ToString, setting: &str) {
    let why = refusal(result);
    assert!(why.contains(&figure.to_string()) && why.contains(setting), "{why}");
}

#[test]
#[ignore = "needs an idle machine with 12 GiB of memory"]
fn a_value() {
    for (protocol, limit) in [(Protocol::Chain, 64 * MIB), (Protocol::Ring, 16 * MIB)] {
        with_capped_memory(protocol, |connection| {
            let long = Vec::from_iter((0..=limit).map(|at| (at % 251) as u8));
            let () = connection.set("k", &long[1..]).unwrap();
            assert_refused(connection.set("k", &long), limit, "`value-size`");
            assert!(connection.get::<_, Vec<u8>>("k").unwrap() == long[1..]);
        });
    }
}

#[test]
#[ignore = "needs an idle machine with 12 GiB of memory"]
fn the_writes_and_the_reply_of_a_command() {
    with_capped_memory(Protocol::Chain, |connection| {
        let script = "local value = ARGV[2]:rep(2^20)
            for key = 1, ARGV[1] do redis.call('SET', key, value) end";
        let fill = |keys: usize, byte: &str| cmd("EVAL").arg((script, 0, keys, byte)).take();
        fill(255, "a").exec(connection).unwrap();
        assert_refused(fill(257, "b").exec(connection), 256 * MIB, "`command-size`");
        let values: Vec<Vec<u8>> = connection.mget(Vec::from_iter(1..=255)).unwrap();
        assert!(values == vec![vec![b'a'; MIB]; 255]);
        assert_refused(connection.mget(&[1; 257]), 256 * MIB, "`command-size`");
    });
}

#[test]
#[ignore = "needs an idle machine with 12 GiB of memory"]
fn the_memory_of_a_script() {
    with_capped_memory(Protocol::Chain, |connection| {
        let () = connection.set("k", vec![0_u8; MIB]).unwrap();
        let script = "local kept = {}
            redis.call('SET', 'size', ARGV[1])
            for at = 1, ARGV[1] do kept[at] = redis.call('GETRANGE', 'k', at, -1) end";
        let keep = |mebibytes: usize| cmd("EVAL").arg((script, 0, mebibytes)).take();
        keep(505).exec(connection).unwrap();
        assert_refused(keep(515).exec(connection), "512 MiB", "`script-memory`");
        assert_eq!(connection.get("size"), Ok(505));
    });
}

#[test]
#[ignore = "needs an idle machine with 12 GiB of memory"]
fn two_million_elements_are_written_read_and_removed() {
    with_capped_memory(Protocol::Chain, |connection| {
        let all = Vec::from_iter(0..2_000_000_u32);
        let pairs = Vec::from_iter(all.iter().flat_map(|it| [*it; 2]));
        for (write, arguments, read, remove) in [
            ("SADD", &all, &["SMEMBERS", "k"][..], "SREM"),
            ("HSET", &pairs, &["HVALS", "k"], "HDEL"),
            ("ZADD", &pairs, &["ZRANGE", "k", "0", "-1"], "ZREM"),
        ] {
            assert_eq!(cmd(write).arg(("k", arguments)).query(connection), Ok(all.len()));
            let mut found: Vec<u32> = redis::Cmd::new().arg(read).query(connection).unwrap();
            found.sort_unstable();
            assert!(found == all, "{read:?}");
            assert_eq!(cmd(remove).arg(("k", &all)).query(connection), Ok(all.len()));
        }
        assert_eq!(connection.rpush("k", &all), Ok(all.len()));
        assert!(cmd("LPOP").arg(("k", all.len())).query(connection) == Ok(all));
    });
}
