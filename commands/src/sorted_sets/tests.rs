//! What a comparison with Redis on small sets cannot show.

use super::member::CHUNK;
use crate::Answers;
use crate::Level;
use crate::testing::{Store, at_each_level};
use std::collections::BTreeMap;

at_each_level!(
    one_command_stores_or_removes_many_members,
    ranks_stay_exact_while_a_set_grows_and_shrinks,
    long_members_with_common_prefixes_keep_their_order,
    members_may_be_as_long_as_values,
    a_scan_returns_each_member_that_stays,
    random_members_of_a_large_set_are_spread,
    a_blocking_pop_waits_for_all_its_keys,
);

/// A store whose key `z` has the members `m0`, `m1`, ... with the scores 0, 1, ...
fn numbered(level: Level, members: u64) -> Store {
    let mut store = Store::at(level);
    for start in (0..members).step_by(15_000) {
        let pairs = (start..members.min(start + 15_000)).map(|n| format!(" {n} m{n}"));
        let added = store.run(&format!("ZADD z{}", pairs.collect::<String>()));
        assert_eq!(added, (members - start).min(15_000).to_string());
    }
    store
}

/// A seeded source of numbers below a bound.
fn numbers(mut state: u64) -> impl FnMut(usize) -> usize {
    move |bound| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    }
}

fn list<'a>(members: impl IntoIterator<Item = &'a str>) -> String {
    format!("{:?}", members.into_iter().collect::<Vec<_>>())
}

/// The bulk strings of a reply.
fn bulks(reply: &str) -> Vec<&str> {
    reply.split('"').skip(1).step_by(2).collect()
}

/// Checks the whole order of `z`, and some of its ranks and ranges, against the scores.
fn compare(
    store: &mut Store,
    scores: &BTreeMap<String, usize>,
    below: &mut impl FnMut(usize) -> usize,
) {
    let mut order: Vec<_> = scores.iter().map(|(member, score)| (*score, &member[..])).collect();
    order.sort_unstable();
    let members = |pairs: &[(usize, &str)]| list(pairs.iter().map(|pair| pair.1));
    assert!(store.run("ZRANGE z 0 -1") == members(&order), "the order differs");
    for _ in 0..order.len().min(6) {
        let (at, len) = (below(order.len()), order.len());
        let ((score, member), end) = (order[at], len.min(at + 3));
        assert_eq!(store.run_words(&["ZRANK", "z", member]), at.to_string());
        assert_eq!(store.run(&format!("ZRANGE z {at} {}", at + 2)), members(&order[at..end]));
        let line = format!("ZRANGE z +inf -inf BYSCORE REV LIMIT {} 1", len - 1 - at);
        assert_eq!(store.run(&line), list([member]));
        let higher = order.iter().filter(|pair| pair.0 > score).count();
        assert_eq!(store.run(&format!("ZCOUNT z ({score} +inf")), higher.to_string());
    }
}

#[test]
fn a_command_costs_what_it_touches() {
    let mut store = numbered(Level::ONE, 20_000);
    for (line, reply, most) in [
        ("ZSCORE z m10000", r#""10000""#, 4),
        ("ZADD z 10000.5 new", "1", 8),
        ("ZINCRBY z 5000 new", r#""15000.5""#, 8),
        ("ZREM z new", "1", 8),
        ("ZRANGE z 0 0", r#"["m0"]"#, 4),
        ("ZRANGE z -1 -1", r#"["m19999"]"#, 4),
        ("ZRANGEBYSCORE z (9000 +inf LIMIT 0 1", r#"["m9001"]"#, 4),
        ("ZRANK z m1", "1", 16),
        ("ZREVRANK z m19998", "1", 24),
        ("ZRANK z m10000", "10000", 700),
        ("ZRANGE z 10000 10000", r#"["m10000"]"#, 700),
        ("ZRANGEBYSCORE z 1 +inf LIMIT 9000 1", r#"["m9001"]"#, 700),
        ("ZCOUNT z 5000 (15000", "10000", 1400),
        ("ZPOPMIN z", r#"["m0", "0"]"#, 8),
        ("ZPOPMAX z", r#"["m19999", "19999"]"#, 8),
        ("ZADD one 1 m7", "1", 8),
        ("ZINTER 2 z one", r#"["m7"]"#, 8),
        ("ZDIFF 2 one z", "[]", 8),
        ("ZINTERCARD 2 z z LIMIT 1", "1", 80),
        ("ZREMRANGEBYSCORE z -inf +inf", "19998", 120),
    ] {
        let rows = store.rows_read(line);
        assert!(rows <= most, "{line} reads {rows} rows");
        assert_eq!(store.run(line), reply, "{line}");
    }
    store.run("DEL one");
    assert_eq!(store.parts(), 0);
}

#[test]
fn the_commands_of_an_entry_share_the_fences_that_they_split_and_join() {
    let (mut store, mut below) = (numbered(Level::ONE, 3000), numbers(3));
    let mut scores: BTreeMap<_, _> = (0..3000).map(|n| (format!("m{n}"), n)).collect();
    let lines: Vec<_> = (0..100).map(|n| format!("ZADD z {} m{}", n * 30, 2999 - n)).collect();
    let rows = store.rows_read_by(&Vec::from_iter(lines.iter().map(String::as_str)));
    assert!(rows < 120, "{rows} rows are read, where each command needs its member's");
    // All members move to one end, and then to the other.
    for from in [0, 2800, 0, 1500].into_iter().flat_map(|from| [from; 3]) {
        let moves = [(); 2000].map(|()| (format!("m{}", below(3000)), from + below(200)));
        let answers = store.execute(|run| {
            for (member, score) in &moves {
                run.command(0, ["ZADD", "z", &score.to_string(), member], false, 0);
            }
        });
        scores.extend(moves.into_iter().take(Answers::new(&answers).count()));
        compare(&mut store, &scores, &mut below);
    }
}

fn one_command_stores_or_removes_many_members(level: Level) {
    numbered(level, 25_001).check(&[
        ("ZRANGESTORE copy z 1 15000", "15000"),
        ("ZRANK copy m7001", "7000"),
        ("ZREMRANGEBYRANK z 1 25000", "25000"),
        ("ZRANGE z -1 -1", r#"["m0"]"#),
    ]);
}

fn ranks_stay_exact_while_a_set_grows_and_shrinks(level: Level) {
    let (mut store, mut scores, mut below) = (Store::at(level), BTreeMap::new(), numbers(1));
    for _ in 0..10 {
        let mut line = String::from("ZADD z");
        for _ in 0..700 {
            let (member, score) = (format!("m{}", below(6000)), below(300));
            line += &format!(" {score} {member}");
            scores.insert(member, score);
        }
        store.run(&line);
        compare(&mut store, &scores, &mut below);
    }
    while !scores.is_empty() {
        let gone: Vec<_> = scores.keys().filter(|_| below(2) == 0).cloned().collect();
        scores.retain(|member, _| gone.binary_search(member).is_err());
        store.run(&format!("ZREM z absent {}", gone.join(" ")));
        compare(&mut store, &scores, &mut below);
        if scores.len() < 20 && !scores.is_empty() {
            assert!(store.element_rows() <= 2 * scores.len() + 1, "fences are left");
        }
    }
    assert_eq!(store.parts(), 0);
}

fn long_members_with_common_prefixes_keep_their_order(level: Level) {
    let (mut store, mut scores, mut below) = (Store::at(level), BTreeMap::new(), numbers(2));
    let member = |below: &mut dyn FnMut(usize) -> usize| {
        let mut bytes = vec![b'm'; (CHUNK * below(6) + below(3)).saturating_sub(1)];
        let at = (CHUNK * below(6) + below(2)).saturating_sub(1);
        if let Some(byte) = bytes.get_mut(at) {
            *byte = b"amz"[below(3)];
        }
        String::from_utf8(bytes).unwrap()
    };
    for step in 0..500 {
        let chosen = member(&mut below);
        if below(500) > step {
            let is_new = scores.insert(chosen.clone(), 0).is_none();
            assert_eq!(store.run_words(&["ZADD", "z", "0", &chosen]), u8::from(is_new).to_string());
        } else {
            let was_there = scores.remove(&chosen).is_some();
            assert_eq!(store.run_words(&["ZREM", "z", &chosen]), u8::from(was_there).to_string());
        }
        let (min, max) = (member(&mut below), member(&mut below));
        let within = scores.keys().filter(|it| **it > min && **it <= max).map(String::as_str);
        let (min, max) = (format!("({min}"), format!("[{max}"));
        let count = store.run_words(&["ZLEXCOUNT", "z", &min, &max]);
        assert_eq!(count, within.clone().count().to_string());
        let last = store.run_words(&["ZREVRANGEBYLEX", "z", &max, &min, "LIMIT", "0", "2"]);
        assert_eq!(last, list(within.rev().take(2)));
        if step % 50 == 0 {
            compare(&mut store, &scores, &mut below);
        }
    }
    store.run("ZADD z 1 last");
    assert_eq!(store.run("ZREMRANGEBYSCORE z 0 0"), scores.len().to_string());
    assert_eq!(store.parts(), if level.packs_rows() { 0 } else { 2 });
}

#[test]
fn many_long_members_in_one_slot_make_no_command_expensive() {
    let (mut store, mut scores, prefix) =
        (Store::at(Level::ONE), BTreeMap::new(), "p".repeat(CHUNK));
    for member in
        (0..1100).map(|n| format!("{prefix}{n}")).chain((0..1100).map(|n| format!("q{n}")))
    {
        store.run_words(&["ZADD", "z", "0", &member]);
        scores.insert(member, 0);
    }
    compare(&mut store, &scores, &mut numbers(3));
    for line in ["ZPOPMIN z", &format!("ZADD z 0 {prefix}500a"), &format!("ZREM z {prefix}500")] {
        assert!(store.rows_read(line) <= 12);
    }
}

fn members_may_be_as_long_as_values(level: Level) {
    let mut store = Store::at(level);
    store.lower_limits();
    let [a, b] = ["a", "b"].map(|last| "x".repeat((1 << 20) - 1) + last);
    assert_eq!(store.run_words(&["ZADD", "z", "1", &b, "1", &a]), "2");
    assert_eq!(store.run_words(&["ZRANK", "z", &b]), "1");
    assert!(store.run("ZPOPMIN z") == list([&a[..], "1"]));
    assert!(store.run("ZSCAN z 0") == format!(r#"["0", {}]"#, list([&b[..], "1"])));
    assert!(store.run_words(&["ZADD", "z", "1", &(a + "x")]).starts_with("-ERR value of 1048577"));
}

fn a_scan_returns_each_member_that_stays(level: Level) {
    let mut store = numbered(level, 600);
    let (mut cursor, mut seen) = (String::from("0"), Vec::new());
    for page in 0.. {
        let line = format!("ZSCAN z {cursor} MATCH m* COUNT 20");
        assert!(store.rows_read(&line) < 30);
        let reply = store.run(&line);
        let words = bulks(&reply);
        cursor = words[0].into();
        assert!(cursor.parse::<u64>().unwrap() < 1 << 53);
        seen.extend(words[1..].chunks(2).map(|pair| pair[0][1..].parse::<u64>().unwrap()));
        store.run(&format!("ZADD z -1 other{page} {page} m{}", page * 7));
        if cursor == "0" {
            break;
        }
    }
    seen.sort_unstable();
    assert_eq!(seen, Vec::from_iter(0..600));
}

fn random_members_of_a_large_set_are_spread(level: Level) {
    let mut store = numbered(level, 200);
    let mut counts = BTreeMap::<String, u32>::new();
    for _ in 0..300 {
        let reply = store.run("ZRANDMEMBER z 20");
        let mut members = bulks(&reply);
        members.sort_unstable();
        members.dedup();
        assert_eq!(members.len(), 20);
        members.into_iter().for_each(|member| *counts.entry(member.into()).or_default() += 1);
    }
    assert_eq!(counts.len(), 200);
    assert!(counts.values().all(|count| *count < 100), "{counts:?}");
}

#[test]
fn a_command_that_is_too_large_changes_nothing() {
    let mut store = numbered(Level::ONE, 3);
    let pairs: String = (0..50_000).map(|n| format!(" 1 n{n}")).collect();
    assert_eq!(store.run(&format!("ZADD z{pairs}")), "TooLarge");
    store.check(&[("ZRANDMEMBER z -9223372036854775807", "TooLarge"), ("ZCARD z", "3")]);
    assert_eq!(store.element_rows(), 6);
}

fn a_blocking_pop_waits_for_all_its_keys(level: Level) {
    let mut store = Store::at(level);
    store.check(&[
        ("BZPOPMIN a b 0.25", "blocked 250 ms on a b"),
        ("BZMPOP 0 2 a b MAX COUNT 2", "blocked 0 ms on a b"),
        ("ZADD b 1 x 2 y", "2"),
        ("BZPOPMAX a b 0", r#"["b", "y", "2"]"#),
        ("BZMPOP 0 2 a b MAX COUNT 2", r#"["b", [["x", "1"]]]"#),
    ]);
    store.may_block = false;
    store.check(&[("BZPOPMIN a b 0", "nil-array"), ("BZMPOP 0 1 a MIN", "nil-array")]);
}

#[test]
fn rows_are_as_documented() {
    let mut store = Store::at(Level::ONE);
    store.run("ZADD z -2 ab");
    let score = [0x3f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    let hash = (0xa873_719c_24d5_735c_u64 >> 11).to_be_bytes();
    let member = ([&b"m"[..], &hash, b"\0ab"].concat(), score.to_vec());
    assert_eq!(store.elements(), [member, ([&b"o"[..], &score, b"ab"].concat(), Vec::new())]);
}
