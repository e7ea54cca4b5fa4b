//! Scans and draws in collections that are partly or wholly converted.

use crate::testing::Store;
use std::collections::BTreeMap;

fn words(reply: &str) -> Vec<String> {
    reply.split('"').skip(1).step_by(2).map(String::from).collect()
}

fn old_sets(len: usize) -> Store {
    let mut store = Store::new();
    store.fill("SADD S", 0..len, |n| format!("m{n}"));
    store.fill("ZADD Z", 0..len, |n| format!("{n} m{n}"));
    store
}

#[test]
fn a_cursor_outlives_the_conversion() {
    let mut store = old_sets(1000);
    store.start_packing();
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
    store.start_packing();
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
            let mut store = Store::new();
            for id in 0..=600 {
                if id == start {
                    store.start_packing();
                }
                store.run(&format!("XADD x {id} a b"));
            }
            [store.run(&format!("XTRIM x {trim}")), store.run("XINFO STREAM x FULL")]
        });
        assert!(results.iter().all(|it| *it == results[4]), "{trim}: {results:?}");
    }
}
