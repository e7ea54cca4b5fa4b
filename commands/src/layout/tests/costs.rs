//! Pins what commands cost in format 6, in rows and bytes.

use crate::limits::{Limits, ROW_BYTES};
use crate::testing::{Store, split};
use crate::{Answer, Answers, RunWriter, recreate};

/// Checks the rows and bytes that each line reads, and those that it writes.
#[track_caller]
fn pin(store: &Store, pinned: &[(&str, [usize; 4])]) {
    let found = Vec::from_iter(pinned.iter().map(|(line, _)| (*line, store.cost(&[line]))));
    assert_eq!(found, pinned);
}

#[test]
fn a_small_collection_is_one_row() {
    let mut store = Store::newest();
    store.fill("HSET h", 0..20, |n| format!("field:{n} value:{n}"));
    store.fill("SADD s", 0..50, |n| format!("member:{n}"));
    store.fill("ZADD z", 0..50, |n| format!("{n} member:{n}"));
    store.fill("RPUSH l", 0..100, |n| format!("element:{n}"));
    store.run("XADD x 1 a b");
    assert_eq!(store.parts(), 0);
    pin(
        &store,
        &[
            ("HGETALL h", [1, 579, 0, 0]),
            ("HSET h a b", [2, 579, 1, 595]),
            ("DEL h", [3, 579, 2, 5]),
        ],
    );
    store.fill("RPUSH l", 0..5000, |n| format!("element:{n}"));
    store.run("LTRIM l 2000 2050");
    assert_eq!(store.parts(), 0);
}

#[test]
fn a_change_of_a_list_writes_one_path() {
    let mut store = Store::newest();
    store.fill("RPUSH l", 0..30_000, |n| format!("job:{n}"));
    pin(
        &store,
        &[
            ("RPUSH l a", [4, 421, 3, 469]),
            ("LPOP l", [4, 2087, 3, 2123]),
            ("LSET l 15000 a", [4, 2083, 2, 1952]),
            ("LRANGE l 15000 15099", [3, 2083, 0, 0]),
            ("LREM l 1 job:15000", [96, 173095, 3, 2115]),
            ("LINSERT l AFTER job:15000 a", [96, 173095, 3, 2131]),
            ("LTRIM l 29000 -1", [4, 2102, 39, 1335]),
            ("DEL l", [3, 38, 3, 18]),
        ],
    );
}

#[test]
fn a_rank_reads_one_path_and_a_trim_writes_few_rows() {
    let mut store = Store::newest();
    store.fill("ZADD z", 0..20_000, |n| format!("{n} job:{n}"));
    pin(
        &store,
        &[
            ("ZRANK z job:14000", [5, 3488, 0, 0]),
            ("ZCOUNT z 500 15000", [5, 4592, 0, 0]),
            ("ZRANGE z 9000 9099", [4, 4226, 0, 0]),
            ("ZADD z 20000 new", [6, 2984, 6, 3132]),
            ("ZPOPMIN z", [8, 5778, 5, 3643]),
            ("ZREMRANGEBYSCORE z 0 999", [12, 17446, 11, 707]),
            ("ZREMRANGEBYSCORE z 0 14999", [459, 611124, 456, 143736]),
        ],
    );
}

#[test]
fn the_index_of_a_sliding_window_stays_in_proportion() {
    let mut store = Store::newest();
    let add =
        |store: &mut Store, numbers| store.fill("ZADD z", numbers, |n| format!("{n} job:{n}"));
    add(&mut store, 0..1000);
    let before = store.parts();
    for start in (1000..9000).step_by(100) {
        add(&mut store, start..start + 100);
        store.check(&[("ZREMRANGEBYRANK z 0 99", "100")]);
        store.check(&[(&format!("ZSCORE z job:{}", start - 901), "nil")]);
        assert!(store.parts() < 2 * before, "{} after {before}", store.parts());
    }
}

#[test]
fn a_trim_of_a_stream_writes_few_rows() {
    let mut store = Store::newest();
    (1..=5000).for_each(|n| drop(store.run(&format!("XADD x {n} event done"))));
    pin(
        &store,
        &[
            ("XADD x MAXLEN 5000 * a b", [6, 3557, 6, 3645]),
            ("XRANGE x 2000 + COUNT 10", [3, 2512, 0, 0]),
            ("XTRIM x MINID 2500", [5, 2865, 43, 2127]),
        ],
    );
}

#[test]
fn a_command_on_a_long_string_touches_one_chunk_or_none() {
    let mut store = Store::newest();
    store.run_words(&["SET", "page", &"x".repeat(1_000_000)]);
    pin(
        &store,
        &[
            ("SETBIT page 4000000 1", [5, 40854, 2, 20464]),
            ("APPEND page a", [4, 20054, 2, 20081]),
            ("GETRANGE page 500000 500009", [3, 20438, 0, 0]),
            ("SETBIT new 536870911 1", [4, 0, 2, 1519]),
            ("STRLEN page", [2, 22, 0, 0]),
            ("EXPIRE page 9", [4, 22, 4, 76]),
            ("TTL page", [2, 22, 0, 0]),
            ("KEYS *", [1, 22, 0, 0]),
            ("RENAME page other", [5, 22, 3, 36]),
            ("DEL page", [3, 22, 51, 1037]),
        ],
    );
    assert!(
        store.run("SETBIT new 536870912 1").contains("67108865 bytes is longer than the limit")
    );
}

#[test]
fn a_write_converts_a_bounded_part_of_an_old_collection() {
    let mut store = Store::at(crate::Level::ONE);
    store.fill("RPUSH l", 0..3000, |n| n.to_string());
    store.fill("HSET h", 0..3000, |n| format!("{n} v"));
    store.fill("ZADD z", 0..3000, |n| format!("{n} {n}"));
    (1..=3000).for_each(|n| drop(store.run(&format!("XADD x {n} a b"))));
    assert_eq!(store.parts(), store.element_rows());
    store.upgrade();
    for line in ["RPUSH l a", "HINCRBY h a 1", "ZINCRBY z 1 a", "XADD x * a b"] {
        let [read, _, written, _] = store.cost(&[line]);
        assert!(read < 800 && written < 800, "{line}: {read}, {written}");
        let [.., written, _] = store.cost(&[line; 100]);
        assert!(written < 1800, "{line}: {written}");
        (0..60).for_each(|_| drop(store.run(line)));
    }
    assert_eq!(store.element_rows(), 0);
    store.check(&[("LLEN l", "3060"), ("HLEN h", "3001"), ("ZCARD z", "3001"), ("XLEN x", "3060")]);
}

/// Runs a line in which `BIG` stands for a long word, and returns the reply.
fn with_big(store: &mut Store, line: &str, big: &str) -> Vec<u8> {
    let words = split(line).into_iter().map(|word| if word == "BIG" { big } else { word });
    let answers = store.execute(|run: &mut RunWriter| run.command(0, words, false, 0));
    let Some(Answer::Reply(reply)) = Answers::new(&answers).next() else { panic!("{line}") };
    assert_ne!(reply[0], b'-', "{line}: {}", reply.escape_ascii());
    reply.to_vec()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_longest_elements_enter_old_collections_and_backups() {
    let (longest, name) = (Limits::CHAIN.value_bytes, ROW_BYTES + 1);
    for (old, write, read, len) in [
        ("SET k a", "SET k BIG", "GET k", longest),
        ("RPUSH k a b", "RPUSH k BIG", "LRANGE k 0 -1", longest),
        ("HSET k a b", "HSET k a BIG", "HGETALL k", longest),
        ("XADD k 1 a b", "XADD k 2 a BIG", "XRANGE k - +", longest),
        ("SADD k a", "SADD k BIG", "SMEMBERS k", name),
        ("ZADD k 1 a", "ZADD k 2 BIG", "ZRANGE k 0 -1", name),
    ] {
        let (mut store, mut copy) = (Store::at(crate::Level::ONE), Store::newest());
        let big = &"0123456".repeat(len / 7 + 1)[..len];
        store.run(old);
        store.upgrade();
        with_big(&mut store, write, big);
        let restored = recreate(&store.rows, |_, _, words| {
            copy.run_words(words);
            Ok(())
        });
        restored.unwrap();
        let reply = with_big(&mut copy, read, big);
        assert!((0..100).any(|at| reply[at..].starts_with(big.as_bytes())), "{write}");
        store.check(&[("DEL k", "1")]);
        assert_eq!(store.parts(), 0);
    }
}

#[test]
fn long_strings_are_told_from_keys_that_were_never_plain() {
    let mut store = Store::newest();
    store.check(&[("SET short v", "OK"), ("SETRANGE long 5000 v", "5001")]);
    assert_eq!(crate::long_strings(&store.rows), Some(vec![b"long".to_vec()]));
    assert_eq!(crate::read_string(&store.rows, b"long").unwrap()[4999..], *b"\0v");
    store.run("EXPIRE long 9");
    assert_eq!(crate::long_strings(&store.rows), None);
}

#[test]
fn single_additions_leave_small_leaves() {
    let mut store = Store::newest();
    store.fill("ZADD z", 0..3000, |n| format!("{n} job:{n}"));
    let line = |n: usize| format!("ZADD z {} new:{n}", n * 997 % 3000);
    let bytes = |store: &Store| (1..=50).map(|n| store.cost(&[&line(n)])[3]).sum::<usize>() / 50;
    let before = bytes(&store);
    (100..700).for_each(|n| drop(store.run(&line(n))));
    assert!(bytes(&store) < before / 2, "{} bytes after {before}", bytes(&store));
}
