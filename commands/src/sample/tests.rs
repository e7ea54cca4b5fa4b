use crate::Level;
use crate::testing::{Store, at_each_level, show, split};
use std::collections::{BTreeMap, BTreeSet};

at_each_level!(
    every_member_has_the_same_chance,
    members_that_are_popped_together_come_from_the_whole_set,
    a_member_costs_about_sixteen_rows_on_average,
    a_large_sample_has_no_repeats_and_reads_a_part_of_the_set,
    members_with_bunched_hashes_are_all_picked,
    the_cost_of_a_pop_does_not_grow_with_the_set,
    a_script_can_pop_thousands_of_members,
);

/// Makes a set `s`, a hash `h` and a sorted set `z` of the numbers below `len`.
fn numbered(level: Level, len: usize) -> Store {
    let mut store = Store::at(level);
    for (start, width) in [("SADD s", 1), ("HSET h", 2), ("ZADD z", 2)] {
        let words: String = (0..len).map(|number| format!(" {number}").repeat(width)).collect();
        assert_eq!(store.run(&format!("{start}{words}")), len.to_string());
    }
    store
}

/// Makes only the set `s`.
fn set_of(level: Level, len: usize) -> Store {
    let mut store = Store::at(level);
    let line = (0..len).fold("SADD s".to_string(), |line, it| line + &format!(" {it}"));
    assert_eq!(store.run(&line), len.to_string());
    store
}

fn numbers(answer: &str) -> Vec<u64> {
    answer.split('"').skip(1).step_by(2).map(|word| word.parse().unwrap()).collect()
}

fn every_member_has_the_same_chance(level: Level) {
    let mut store = numbered(level, 200);
    for line in ["SRANDMEMBER s", "SRANDMEMBER s 50", "HRANDFIELD h -4", "ZRANDMEMBER z 4"] {
        let mut counts = [0.0_f64; 200];
        for member in std::iter::repeat_with(|| numbers(&store.run(line))).flatten().take(10_000) {
            counts[member as usize] += 1.0;
        }
        // For fair draws this has a mean of 199 and a standard deviation of 20.
        let chi_square: f64 = counts.iter().map(|count| (count - 50.0).powi(2) / 50.0).sum();
        assert!(chi_square < 270.0, "{line}: {chi_square}");
    }
}

fn members_that_are_popped_together_come_from_the_whole_set(level: Level) {
    for (len, pops) in [(52, &["SPOP s 5"][..]), (52, &["SPOP s"; 5]), (400, &["SPOP s 5"])] {
        let (mut store, mut pairs) = (numbered(level, len), BTreeSet::new());
        for _ in 0..1200 {
            let answers =
                store.execute(|run| pops.iter().for_each(|it| run.command(0, split(it), false, 0)));
            let hand = numbers(&show(&answers));
            let cards: String = hand.iter().map(|card| format!(" {card}")).collect();
            assert_eq!(store.run(&format!("SADD s{cards}")), "5");
            for one in &hand {
                pairs.extend(hand.iter().filter(|other| one < other).map(|other| (*one, *other)));
            }
        }
        let all = (len * (len - 1) / 2) as f64;
        let expected = all * (1.0 - (-12_000.0 / all).exp());
        assert!(pairs.len() as f64 > 0.98 * expected, "{len} {pops:?}: {}", pairs.len());
    }
}

fn a_member_costs_about_sixteen_rows_on_average(level: Level) {
    let mut store = numbered(level, 2000);
    for (line, members) in [
        ("HRANDFIELD h", 1),
        ("HRANDFIELD h -10 WITHVALUES", 10),
        ("SPOP s", 1),
        ("SRANDMEMBER s 40", 40),
        ("ZRANDMEMBER z", 1),
    ] {
        let rounds = 1000 / members;
        let read = (0..rounds).map(|seed| {
            store.header.seed = seed as u64;
            store.rows_read(line)
        });
        let average = read.sum::<usize>() / rounds;
        assert!(average <= 3 + 17 * members, "{line}: {average}");
    }
}

fn a_large_sample_has_no_repeats_and_reads_a_part_of_the_set(level: Level) {
    let mut store = set_of(level, 20_000);
    assert!(store.rows_read("SPOP s 6000") < 15_000);
    assert_eq!(BTreeSet::from_iter(numbers(&store.run("SPOP s 6000"))).len(), 6000);
    store.check(&[("SCARD s", "14000")]);
}

fn members_with_bunched_hashes_are_all_picked(level: Level) {
    let mut store = numbered(level, 2000);
    for member in &numbers(&store.run("SSCAN s 0 COUNT 60"))[1..] {
        store.run(&format!("SADD page {member}"));
    }
    let mut counts = BTreeMap::new();
    for member in (0..1800).flat_map(|_| numbers(&store.run("SRANDMEMBER page"))) {
        *counts.entry(member).or_insert(0) += 1;
    }
    assert!(counts.len() == 60 && counts.values().all(|count| *count < 120), "{counts:?}");
}

fn the_cost_of_a_pop_does_not_grow_with_the_set(level: Level) {
    for len in [100, 20_000] {
        let mut store = set_of(level, len);
        let read = (0..1000).map(|seed| {
            store.header.seed = seed;
            store.rows_read("SPOP s")
        });
        let average = read.sum::<usize>() / 1000;
        assert!(average <= 20, "{len}: {average}");
    }
}

fn a_script_can_pop_thousands_of_members(level: Level) {
    for (len, calls, count) in [(20_000, 150, 100), (10_000, 100, 100), (1000, 1000, 1)] {
        let script = format!(
            "for i = 1, {calls} do redis.call('SPOP', 's', {count}) end \
             return redis.call('SCARD', 's')"
        );
        let left = set_of(level, len).run_words(&["EVAL", &script, "0"]);
        assert_eq!(left, (len - calls * count).to_string());
    }
}
