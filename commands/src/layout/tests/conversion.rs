//! Scans and draws in collections that are partly or wholly converted.

use crate::testing::Store;
use crate::{Order::Ascending, Rows, Table};
use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;

fn words(reply: &str) -> Vec<String> {
    reply.split('"').skip(1).step_by(2).map(String::from).collect()
}

fn old_sets(len: usize) -> Store {
    let mut store = Store::at(crate::Level::ONE);
    store.fill("SADD S", 0..len, |n| format!("m{n}"));
    store.fill("ZADD Z", 0..len, |n| format!("{n} m{n}"));
    store
}

#[test]
fn a_cursor_outlives_the_conversion() {
    let mut store = old_sets(1000);
    store.upgrade();
    for (scan, write) in [("SSCAN S", "SADD S"), ("ZSCAN Z", "ZADD Z 0")] {
        let (mut seen, mut cursor) = (Vec::new(), "0".to_string());
        while seen.is_empty() || cursor != "0" {
            let mut page = words(&store.run(&format!("{scan} {cursor} COUNT 30")));
            cursor = page.remove(0);
            page.retain(|word| word.starts_with('m'));
            assert!(page.len() <= 60);
            seen.extend(page.iter().map(|word| word[1..].parse::<usize>().unwrap()));
            store.run(&format!("{write} new{cursor}"));
        }
        seen.sort_unstable();
        assert_eq!(seen, Vec::from_iter(0..1000));
    }
    assert_eq!(store.element_rows(), 0);
}

#[test]
fn each_member_is_drawn_equally_often() {
    let mut store = old_sets(201);
    store.upgrade();
    store.check(&[("SREM S m0", "1"), ("ZREM Z m0", "1")]);
    assert!(store.element_rows() > 100);
    store.check(&[("SUNIONSTORE new S", "200")]);
    for line in ["SRANDMEMBER S 20", "ZRANDMEMBER Z -20", "SRANDMEMBER new 20"] {
        let mut counts = BTreeMap::new();
        for word in (0..300).flat_map(|_| words(&store.run(line))) {
            *counts.entry(word).or_insert(0_f64) += 1.0;
        }
        // Fair draws exceed this value of chi squared less than once in a thousand seeds.
        let deviation: f64 = counts.values().map(|count| (count - 30.0).powi(2) / 30.0).sum();
        assert!(counts.len() == 200 && deviation < 270.0, "{line}: {deviation}");
    }
}

#[test]
fn an_approximate_trim_takes_the_same_entries_in_every_layout() {
    for trim in ["MAXLEN ~ 50", "MINID ~ 250", "MINID ~ 590", "MINID 555", "MAXLEN ~ 0 LIMIT 550"] {
        let results = [0, 300, 599, 600, 601].map(|start| {
            let mut store = Store::at(crate::Level::ONE);
            for id in 0..=600 {
                if id == start {
                    store.upgrade();
                }
                store.run(&format!("XADD x {id} a b"));
            }
            [store.run(&format!("XTRIM x {trim}")), store.run("XINFO STREAM x FULL")]
        });
        assert!(results.iter().all(|it| *it == results[4]), "{trim}: {results:?}");
    }
}

/// Compares an old collection with a packed one. A capital letter stands for a long element.
#[test]
fn a_long_element_converts_no_more_of_an_old_collection_than_a_short_one() {
    type Words = fn(usize) -> String;
    let cases: [(_, Words, _, _); 4] = [
        (
            "rpush k",
            |n| n.to_string(),
            "lrange k 0 -1",
            "rpush k A x B y C z A; lset k -3 B; lset k -1 w; linsert k before y C; lrem k 1 x; \
             lindex k -5; lpos k B rank -2; lrem k -1 C; rpop k 3; ltrim k 2000 -1",
        ),
        (
            "hset k",
            |n| format!("{n} v"),
            "hgetall k",
            "hset k c A d B e A B v A v; hset k c B d x; hdel k e A; hget k c",
        ),
        ("sadd k", |n| n.to_string(), "smembers k", "sadd k A B C; srem k A; sismember k C"),
        (
            "zadd k",
            |n| format!("{n} {n}"),
            "zrange k 0 -1",
            "zadd k 9999 C 9999 B 9999 A; zrank k C; zincrby k 1 A; zpopmax k",
        ),
    ];
    let long = |len: usize, end: &str| "0123456".repeat(len / 7) + end;
    let long = [long(2_200_000, "a"), long(1 << 20, "12345"), long(2_200_000, "c")];
    for (add, words, list, lines) in cases {
        let mut stores = [Store::at(crate::Level::ONE), Store::newest()];
        for store in &mut stores {
            store.fill(add, 0..4000, words);
            store.upgrade();
        }
        let compare = |stores: &mut [Store; 2], line: &str| {
            let words = line.split(' ').map(|word| "ABC".find(word).map_or(word, |at| &long[at]));
            let run = |it: &mut Store| it.execute(|run| run.command(0, words.clone(), false, 0));
            let [old, new] = stores.each_mut().map(run);
            assert!(old == new, "{line}");
        };
        lines.split("; ").chain([list]).for_each(|line| compare(&mut stores, line));
        assert!(stores[0].element_rows() > 200, "{add}");
        (20_000..20_150).for_each(|n| compare(&mut stores, &format!("{add} {}", words(n))));
        compare(&mut stores, list);
        assert_eq!(stores[0].element_rows(), 0, "{add}");
        let [old, new] = stores.map(|store| {
            let rows = store.rows.scan(Table::Parts, Unbounded, Unbounded, Ascending, usize::MAX);
            rows.iter().filter(|(_, row)| row.value.len() > 4096).count()
        });
        assert!(old == new && new > 0, "{add}: {old} pieces in place of {new}");
    }
}
