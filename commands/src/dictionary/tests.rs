use crate::Level;
use crate::layout::digest;
use crate::limits::VALUE_BYTES;
use crate::testing::{Store, at_each_level};
use crate::{Rows, Table};
use std::collections::{BTreeMap, BTreeSet};

at_each_level!(
    commands_read_few_rows_of_a_large_collection,
    small_collections_have_the_order_of_redis,
    a_scan_returns_each_lasting_member_once_while_the_set_grows_and_shrinks,
    a_field_and_its_value_may_both_have_the_greatest_length,
    random_members_are_spread_evenly,
    pops_take_each_member_once,
    huge_counts_end_quickly,
);

/// Runs `start` followed by `words`.
fn run_with(store: &mut Store, start: &str, words: impl IntoIterator<Item = String>) -> String {
    store.run_words(&start.split(' ').map(String::from).chain(words).collect::<Vec<_>>())
}

fn names(numbers: impl IntoIterator<Item = usize>) -> impl Iterator<Item = String> {
    numbers.into_iter().map(|number| format!("m{number}"))
}

/// The bulk strings of an answer.
fn bulks(answer: &str) -> Vec<String> {
    answer.split('"').skip(1).step_by(2).map(String::from).collect()
}

/// The next cursor and the items of a page.
fn page(store: &mut Store, line: &str) -> (u64, Vec<String>) {
    let mut items = bulks(&store.run(line));
    (items.remove(0).parse().unwrap(), items)
}

fn commands_read_few_rows_of_a_large_collection(level: Level) {
    let mut store = Store::at(level);
    assert_eq!(run_with(&mut store, "HSET h", names(0..4_000)), "2000");
    assert_eq!(run_with(&mut store, "SADD s", names(0..2_000)), "2000");
    store.check(&[("SADD few m1 m2 other", "3")]);
    for (line, most) in [
        ("HSET h a 1", 4),
        ("HGET h m0", 3),
        ("HDEL h m0", 4),
        ("HINCRBY h a 1", 4),
        ("HSCAN h 0", 13),
        ("SADD s a", 4),
        ("SMOVE s few m7", 12),
        ("SSCAN s 4503599627370496 COUNT 30", 33),
        ("SINTER s few", 10),
        ("SDIFF few s", 10),
        ("SINTERCARD 2 s s LIMIT 5", 14),
        ("SINTERSTORE s s few", 14),
    ] {
        let read = store.rows_read(line);
        assert!(read <= most, "{line}: {read}");
    }
}

fn small_collections_have_the_order_of_redis(level: Level) {
    let mut store = Store::at(level);
    store.check(&[
        ("HSET h z 1 3 2 a 3 1 4", "4"),
        ("HDEL h z", "1"),
        ("HSET h z 5 a 6", "1"),
        ("HGETALL h", r#"["3", "2", "a", "6", "1", "4", "z", "5"]"#),
        ("SADD s 10 -1 9", "3"),
        ("OBJECT ENCODING s", r#""intset""#),
        ("SADD s b 0 a", "3"),
        ("SSCAN s 0 COUNT 1", r#"["0", ["-1", "9", "10", "b", "0", "a"]]"#),
    ]);
    run_with(&mut store, "SADD integers", (0..512).rev().map(|number| number.to_string()));
    let ascending: Vec<_> = (0..512).map(|number| number.to_string()).collect();
    assert_eq!(page(&mut store, "SSCAN integers 0"), (0, ascending));
    run_with(&mut store, "SADD words", names(0..128));
    assert_eq!(page(&mut store, "SSCAN words 0"), (0, names(0..128).collect()));
    run_with(&mut store, "HSET pairs", names(0..1024));
    assert_eq!(page(&mut store, "HSCAN pairs 0"), (0, names(0..1024).collect()));
}

fn a_scan_returns_each_lasting_member_once_while_the_set_grows_and_shrinks(level: Level) {
    let mut store = Store::at(level);
    run_with(&mut store, "SADD s", names(0..400));
    let (mut seen, mut cursor) = (Vec::new(), 0);
    for round in 0.. {
        let (next, members) = page(&mut store, &format!("SSCAN s {cursor} COUNT 20"));
        seen.extend(members);
        assert!(next < 1 << 53);
        cursor = next;
        match round {
            _ if cursor == 0 && round > 9 => break,
            _ if cursor == 0 => panic!("the scan ended before the set shrank"),
            3 => assert_eq!(run_with(&mut store, "SADD s", names(400..800)), "400"),
            9 => assert_eq!(run_with(&mut store, "SREM s", names(100..800)), "700"),
            _ => {}
        }
    }
    let different: BTreeSet<_> = seen.iter().cloned().collect();
    assert_eq!(different.len(), seen.len());
    assert!(names(0..100).all(|name| different.contains(&name)));
}

#[test]
fn a_scan_pages_through_a_small_hash_that_no_reply_holds() {
    let mut store = Store::at(Level::ONE);
    for field in names(0..7) {
        store.run_words(&["HSET", "h", &field, &"v".repeat(VALUE_BYTES)]);
    }
    store.check(&[("HGETALL h", "TooLarge"), ("HSTRLEN h m3", "1048576")]);
    assert_eq!(store.rows_read("HKEYS h"), 2 + 7);
    let (mut cursor, mut pages) = (0, 0);
    while pages == 0 || cursor != 0 {
        let (next, items) = page(&mut store, &format!("HSCAN h {cursor} MATCH m[01]"));
        assert!(items.len() <= 2);
        (cursor, pages) = (next, pages + 1);
    }
    assert_eq!(pages, 7);
}

fn a_field_and_its_value_may_both_have_the_greatest_length(level: Level) {
    let (mut store, long) = (Store::at(level), "x".repeat(VALUE_BYTES));
    assert_eq!(store.run_words(&["HSET", "h", &long, &long]), "1");
    assert!(bulks(&store.run("HGETALL h")) == [&*long, &*long]);
}

#[test]
fn long_names_and_values_leave_no_rows_behind() {
    let mut store = Store::at(Level::ONE);
    let [short, a, b] = ["", "a", "b"].map(|end| "x".repeat(384) + end);
    let large = "v".repeat(1025);
    store.check(&[(&format!("HSET h {short} {large} {a} {large} {b} 1 last ''"), "4")]);
    assert_eq!(bulks(&store.run("HKEYS h")), [&*short, &a, &b, "last"]);
    assert_eq!(bulks(&store.run("HVALS h")), [&*large, &large, "1", ""]);
    assert_eq!(store.element_rows(), 8);
    store.check(&[(&format!("HSET h {short} 1"), "0"), (&format!("HDEL h {a} {b}"), "2")]);
    assert_eq!(store.element_rows(), 2);
    store.check(&[
        (&format!("SADD s {a} {b} {short}"), "3"),
        (&format!("SMOVE s t {a}"), "1"),
        ("SUNIONSTORE h s t", "3"),
        ("SDIFFSTORE h h s", "1"),
        ("SPOP h", &format!("{a:?}")),
        ("SINTERSTORE t t s", "0"),
    ]);
    assert_eq!(bulks(&store.run("SPOP s 2")), [b, short]);
    assert_eq!((store.rows.keys(), store.parts()), (0, 0));
}

fn random_members_are_spread_evenly(level: Level) {
    let mut store = Store::at(level);
    run_with(&mut store, "SADD s", names(0..50));
    for (line, rounds) in [("SRANDMEMBER s", 2_500), ("SRANDMEMBER s -2500", 1)] {
        let mut counts = BTreeMap::new();
        for member in (0..rounds).flat_map(|_| bulks(&store.run(line))) {
            *counts.entry(member).or_insert(0) += 1;
        }
        assert_eq!((counts.len(), counts.values().sum()), (50, 2_500));
        assert!(counts.values().all(|count| (15..=100).contains(count)), "{line}: {counts:?}");
    }
}

fn pops_take_each_member_once(level: Level) {
    let mut store = Store::at(level);
    run_with(&mut store, "SADD s", names(0..300));
    let mut popped: Vec<_> = (0..8).flat_map(|_| bulks(&store.run("SPOP s 40"))).collect();
    popped.sort_by_key(|name| name[1..].parse::<usize>().unwrap());
    assert_eq!(popped, names(0..300).collect::<Vec<_>>());
    assert_eq!((store.rows.keys(), store.parts()), (0, 0));
}

fn huge_counts_end_quickly(level: Level) {
    let mut store = Store::at(level);
    let refused = &store.out_of_work();
    store.check(&[
        ("SADD s a", "1"),
        ("HSET h a 1", "1"),
        ("SRANDMEMBER s -9223372036854775807", refused),
        ("HRANDFIELD h -4611686018427387903 WITHVALUES", refused),
        ("SRANDMEMBER s 9223372036854775807", r#"["a"]"#),
        ("SSCAN s 0 COUNT 9223372036854775807", r#"["0", ["a"]]"#),
        ("SSCAN s 18446744073709551615", r#"["0", []]"#),
        ("SPOP s 9223372036854775807", r#"["a"]"#),
    ]);
}

#[test]
fn the_stored_format_stays_the_same() {
    let (mut store, long, large) = (Store::at(Level::ONE), "x".repeat(385), "v".repeat(1025));
    store.check(&[(&format!("HSET h f v {long} {large}"), "2")]);
    let short_id = [&0x000e_e3c6_380c_09cd_u64.to_be_bytes()[..], b"\0f"].concat();
    let long_id =
        [&0x0019_8271_fab1_2578_u64.to_be_bytes()[..], &[1], &digest(long.as_bytes())].concat();
    let row = |tag: u8, id: &[u8], value: &[u8]| ([&[tag], id].concat(), value.to_vec());
    let expected = BTreeSet::from([
        row(b'e', &short_id, b"\0\0\0\0\0\0\0\0\0\0\0\x01v"),
        row(b'e', &long_id, b"\0\0\0\0\0\0\0\x01\0\0\x01\x81\0\0\x04\x01"),
        row(b'n', &long_id, long.as_bytes()),
        row(b'v', &long_id, large.as_bytes()),
    ]);
    assert_eq!(BTreeSet::from_iter(store.elements()), expected);
    store.check(&[("SADD s 7 a", "2"), ("SREM s 7", "1")]);
    let main = store.rows.get(Table::Keys, b"\0s").unwrap().value;
    assert!(main.ends_with([1_u64, 2, 1].map(u64::to_be_bytes).as_flattened()));
}

#[test]
fn only_a_hash_is_scanned_without_values() {
    Store::newest().check(&[
        ("HSET h novalues v", "1"),
        ("HSCAN h 0 COUNT 5 NOVALUES MATCH n*", r#"["0", ["novalues"]]"#),
        ("HSCAN h 0 MATCH novalues", r#"["0", ["novalues", "v"]]"#),
        ("SADD s m", "1"),
        ("SSCAN s 0 NOVALUES", "-ERR syntax error"),
    ]);
}
