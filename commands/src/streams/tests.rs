//! What a comparison with Redis on short streams cannot show.

use crate::Level;
use crate::RunWriter;
use crate::testing::{Store, at_each_level, show, split};

at_each_level!(
    a_command_costs_what_it_touches,
    large_entries_come_whole_and_one_at_a_time,
    long_names_with_a_common_prefix_stay_apart_and_in_order,
    a_blocked_read_goes_on_from_the_id_that_was_last,
    an_idle_worker_writes_only_to_create_its_consumer,
    idle_times_follow_the_clock_and_none_is_made_up_without_one,
    streams_share_a_bounded_reply,
    every_stream_gets_its_turn_if_one_entry_fills_the_reply,
);

/// A store whose key `s` has the entries 1-0, 2-0, ... and the group `g`.
fn numbered(level: Level, entries: u64) -> Store {
    let mut store = Store::at(level);
    store.run("XGROUP CREATE s g 0 MKSTREAM");
    for start in (0..entries).step_by(500) {
        store.execute(|run| {
            for id in start + 1..=entries.min(start + 500) {
                run.command(0, ["XADD", "s", &id.to_string(), "f", "v"], false, 0);
            }
        });
    }
    assert_eq!(store.run("XLEN s"), entries.to_string());
    store
}

/// The answer of a member that is not the head, which may not write.
fn try_read(store: &Store, line: &str) -> String {
    let mut run = RunWriter::new(&store.header);
    run.command(0, split(line), true, 0);
    show(&store.read(run.as_bytes(), usize::MAX))
}

fn count_entries(reply: &str) -> usize {
    reply.matches(r#"["f", "#).count()
}

fn a_command_costs_what_it_touches(level: Level) {
    let mut store = numbered(level, 2000);
    store.run("XREADGROUP GROUP g busy COUNT 1500 STREAMS s >");
    for (line, reply) in [
        ("XADD s MAXLEN 2000 2001 f v", r#""2001-0""#),
        ("XTRIM s MINID 3", "1"),
        ("XDEL s 3 1000", "2"),
        ("XREVRANGE s + - COUNT 1", r#"[["2001-0", ["f", "v"]]]"#),
        ("XREAD STREAMS s 2000", r#"[["s", [["2001-0", ["f", "v"]]]]]"#),
        ("XREADGROUP GROUP g c COUNT 1 STREAMS s >", r#"[["s", [["1501-0", ["f", "v"]]]]]"#),
        ("XREADGROUP GROUP g c STREAMS s 0", r#"[["s", [["1501-0", ["f", "v"]]]]]"#),
        ("XPENDING s g - + 10 c", r#"[["1501-0", "c", 0, 2]]"#),
        ("XPENDING s g", r#"[1501, "1-0", "1501-0", [["busy", "1500"], ["c", "1"]]]"#),
        ("XAUTOCLAIM s g c 0 700 COUNT 1 JUSTID", r#"["701-0", ["700-0"], []]"#),
        ("XACK s g 700", "1"),
        ("XGROUP DELCONSUMER s g c", "1"),
    ] {
        let rows = store.rows_read(line);
        assert!(rows <= 12, "{line} reads {rows} rows");
        assert_eq!(store.run(line), reply, "{line}");
    }
    assert!(store.rows_read("XGROUP DESTROY s g") < 60);
    store.check(&[
        ("XGROUP DESTROY s g", "1"),
        ("XGROUP CREATE s g 0", "OK"),
        ("XPENDING s g", "[0, nil, nil, nil-array]"),
        ("COPY s copy", "1"),
    ]);
    // Each has its entries, its counters and its new group.
    let entries = if level.packs_rows() { 0 } else { 1997 };
    assert_eq!(store.element_rows(), 2 * (entries + 2));
    store.run("DEL s copy");
    assert_eq!(store.parts(), 0);
}

#[test]
fn a_long_backlog_is_consumed_and_trimmed_in_bounded_steps() {
    let mut store = numbered(Level::ONE, 21_000);
    assert_eq!(count_entries(&store.run("XREAD STREAMS s 0")), 10_000);
    assert_eq!(count_entries(&store.run("XREADGROUP GROUP g a STREAMS s >")), 10_000);
    assert!(store.run("XAUTOCLAIM s g b 0 0 COUNT 99999").starts_with(r#"["5001-0", "#));
    store.check(&[("XGROUP DESTROY s g", "1"), ("XGROUP CREATE s g 0", "OK")]);
    let value = "v".repeat(2000);
    store.run(&format!("XADD s 21001 f {value}"));
    store.check(&[
        ("XTRIM s MAXLEN ~ 2 LIMIT 5", "0"),
        ("XTRIM s MAXLEN 20996", "5"),
        ("XTRIM s MINID ~ 150", "95"),
        ("XTRIM s MAXLEN ~ 20850", "0"),
        ("XTRIM s MAXLEN ~ 2", "10000"),
        ("XTRIM s MINID 21000", "10899"),
        ("XRANGE s - +", &format!(r#"[["21000-0", ["f", "v"]], ["21001-0", ["f", "{value}"]]]"#)),
    ]);
    let entries = store.elements().into_iter().filter(|(suffix, _)| suffix[0] == b'e');
    assert!(entries.count() > 10_000, "the exact trim leaves its rows to sweeps");
    assert_eq!(store.element_rows(), 3 + 2);
    assert_eq!(store.run("XTRIM s MAXLEN 0"), "2");
    assert_eq!(store.element_rows(), 2);
}

fn large_entries_come_whole_and_one_at_a_time(level: Level) {
    let (mut store, value) = (numbered(level, 0), "v".repeat(1 << 20));
    for id in ["1", "2"] {
        store.run_words(&["XADD", "s", id, "f", &value, "g", &value]);
    }
    let entry = |id| format!(r#"[["{id}-0", ["f", "{value}", "g", "{value}"]]]"#);
    for id in [1, 2] {
        assert!(
            store.run("XREADGROUP GROUP g c STREAMS s >") == format!(r#"[["s", {}]]"#, entry(id))
        );
    }
    assert!(store.run("XAUTOCLAIM s g c 0 0") == format!(r#"["2-0", {}, []]"#, entry(1)));
    store.lower_limits();
    let refused = store.run_words(&[&["XADD", "s", "*"][..], &[&value[..]; 6]].concat());
    assert!(refused.starts_with("-ERR stream entry of 6291552 bytes"), "{refused}");
    store.check(&[("XDEL s 1", "1"), ("XTRIM s MAXLEN 0", "1"), ("XGROUP DESTROY s g", "1")]);
    assert_eq!(store.element_rows(), 1);
}

fn long_names_with_a_common_prefix_stay_apart_and_in_order(level: Level) {
    let mut store = numbered(level, 4);
    let names = ["a", "b", "c", "d"].map(|last| "n".repeat(600) + last);
    for name in names.iter().rev() {
        assert_eq!(store.run(&format!("XGROUP CREATE s {name} 0")), "OK");
        store.run(&format!("XREADGROUP GROUP g {name} COUNT 1 STREAMS s >"));
    }
    for line in ["XINFO GROUPS s", "XINFO CONSUMERS s g", "XPENDING s g"] {
        let reply = store.run(line);
        let listed: Vec<_> = reply.split('"').filter(|word| word.len() > 600).collect();
        assert_eq!(listed, names, "{line}");
    }
}

fn a_blocked_read_goes_on_from_the_id_that_was_last(level: Level) {
    numbered(level, 7).check(&[
        (
            "XREAD BLOCK 50 STREAMS s t $ $",
            "blocked 50 ms on s t as XREAD BLOCK 50 STREAMS s t 7-0 0-0",
        ),
        ("XREAD BLOCK 0 STREAMS s 7", "blocked 0 ms on s"),
        ("XREAD STREAMS s $", "nil-array"),
    ]);
}

fn an_idle_worker_writes_only_to_create_its_consumer(level: Level) {
    let (mut store, line) = (numbered(level, 0), "XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
    assert_eq!(try_read(&store, line), "NeedsWrite");
    store.check(&[(line, "blocked 0 ms on s"), ("XGROUP CREATECONSUMER s g c", "0")]);
    store.advance(1000);
    assert_eq!(try_read(&store, line), "blocked 0 ms on s");
    store.check(&[("XADD s 1 f v", r#""1-0""#), ("XDEL s 1", "1")]);
    assert_eq!(try_read(&store, line), "blocked 0 ms on s");
    store.run("XADD s 2 f v");
    assert_eq!(try_read(&store, line), "NeedsWrite");
    assert_eq!(count_entries(&store.run(line)), 1);
    store.run("XGROUP DESTROY s g");
    assert!(try_read(&store, line).starts_with("-NOGROUP"));
}

fn idle_times_follow_the_clock_and_none_is_made_up_without_one(level: Level) {
    let mut store = numbered(level, 0);
    store.check(&[("XADD s * f v", r#""1000000-0""#), ("XADD s * f v", r#""1000000-1""#)]);
    store.run("XREADGROUP GROUP g a COUNT 1 STREAMS s >");
    store.advance(-5);
    store.check(&[("XADD s * f v", r#""1000000-2""#)]);
    store.advance(104);
    store.check(&[
        ("XPENDING s g - + 9", r#"[["1000000-0", "a", 99, 1]]"#),
        ("XCLAIM s g b 100 1000000-0 JUSTID", "[]"),
        ("XCLAIM s g b 99 1000000-0 JUSTID IDLE 7", r#"["1000000-0"]"#),
        ("XPENDING s g IDLE 7 - + 9", r#"[["1000000-0", "b", 7, 1]]"#),
    ]);
    store.now = None;
    let before = store.rows.clone();
    for line in [
        "XADD s * f v",
        "XREADGROUP GROUP g a STREAMS s >",
        "XREADGROUP GROUP g b STREAMS s 0",
        "XCLAIM s g a 0 1000000-0 TIME 1000000",
        "XAUTOCLAIM s g a 1 0",
        "XGROUP CREATECONSUMER s g new",
        "XPENDING s g - + 9",
        "XINFO CONSUMERS s g",
    ] {
        assert!(store.run(line).starts_with("-TRYAGAIN") && store.rows == before, "{line}");
    }
    store.check(&[("XADD s 1000000-* f v", r#""1000000-3""#), ("XACK s g 1000000-0", "1")]);
    assert_eq!(count_entries(&store.run("XREAD STREAMS s 0")), 4);

    // A library's caller needs no time.
    store.is_node = false;
    store.check(&[("XADD s * f v", r#""1000000-4""#), ("XADD new * f v", r#""0-1""#)]);
    assert_eq!(count_entries(&store.run("XREADGROUP GROUP g a STREAMS s >")), 4);
}

#[test]
fn rows_are_as_documented() {
    let mut store = numbered(Level::ONE, 1);
    store.run("XREADGROUP GROUP g c STREAMS s >");
    let (one, time) = (&1_u64.to_be_bytes()[..], &1_000_000_u64.to_be_bytes()[..]);
    let id = &[one, &[0; 8]].concat()[..];
    let row = |suffix: &[&[u8]], value: &[&[u8]]| (suffix.concat(), value.concat());
    let rows = [
        row(&[b"e\0\0\0\0\0", id], &[b"\0\0\0\0\x02\0\0\0\x01f\0\0\0\x01v"]),
        row(&[b"gg"], &[one, one, one, one, one, id, b"g"]),
        row(&[b"n"], &[one, one]),
        row(&[b"r", one, b"c", one], &[time, time, one, b"c"]),
        row(&[b"r", one, b"nc"], &[one]),
        row(&[b"r", one, b"p", id], &[one, time, one]),
        row(&[b"r", one, b"q", one, id], &[]),
    ];
    assert_eq!(store.elements(), rows);
}

/// Gives each stream the group `g`, and `count` entries with `values` values of `bytes` each.
fn with_backlogs(
    level: Level,
    keys: &[&str],
    count: usize,
    (values, bytes): (usize, usize),
) -> Store {
    let (mut store, value) = (Store::at(level), "v".repeat(bytes));
    for key in keys {
        store.run(&format!("XGROUP CREATE {key} g 0 MKSTREAM"));
        let words = [vec!["XADD", key, "*"], ["f", &value].repeat(values)].concat();
        (0..count).for_each(|_| drop(store.run_words(&words)));
    }
    store
}

fn streams_share_a_bounded_reply(level: Level) {
    let mut store = with_backlogs(level, &["a", "b", "c"], 12, (1, 300_000));
    store.run("XTRIM c MAXLEN 2");
    for (line, counts) in [
        ("XREAD STREAMS a b c 0 0 0", &[4, 4, 2][..]),
        ("XREAD STREAMS a c 0 0", &[8, 2]),
        ("XREADGROUP GROUP g w STREAMS a b c > > >", &[4, 4, 2]),
        ("XREADGROUP GROUP g w STREAMS a b c > > >", &[5, 5]),
        ("XREADGROUP GROUP g w STREAMS a b c 0 0 0", &[4, 4, 2]),
    ] {
        let reply = store.run(line);
        let served: Vec<_> = reply.split(", [[").skip(1).map(count_entries).collect();
        assert_eq!(served, counts, "{line}");
    }
}

fn every_stream_gets_its_turn_if_one_entry_fills_the_reply(level: Level) {
    let mut store = with_backlogs(level, &["a", "b"], 1, (2, 800_000));
    for start in [r#"[["a""#, r#"[["b""#] {
        assert!((0..20).any(|_| store.run("XREAD STREAMS a b 0 0").starts_with(start)), "{start}");
    }
    let many = format!("XREAD STREAMS{}{}", " a".repeat(100), " 0".repeat(100));
    assert_eq!(count_entries(&store.run(&many)), 1);
}

#[test]
fn more_groups_and_consumers_than_a_command_can_list_are_recreated() {
    // Long names reach the limit on work with few rows.
    let name = |number| format!("{number:03}{}", "n".repeat(1_000_000));
    for (start, end, listing) in [
        (&["XGROUP", "CREATECONSUMER", "s", "g"][..], &[][..], "XINFO CONSUMERS s g"),
        (&["XGROUP", "CREATE", "s"], &["0"], "XINFO GROUPS s"),
    ] {
        let mut store = numbered(Level::ONE, 1);
        (0..75).for_each(|number| drop(store.run_words(&[start, &[&name(number)], end].concat())));
        assert_eq!(try_read(&store, listing), "TooLarge");
        let mut count = 0;
        let emit = |_, _: &[u8], words: &[&[u8]]| {
            count += i32::from(words.get(start.len()) == Some(&name(count).as_bytes()));
            Ok(())
        };
        crate::recreate(&store.rows, emit).unwrap();
        assert_eq!(count, 75, "{listing}");
    }
}

#[test]
fn a_pending_entry_is_recreated_although_its_message_was_deleted() {
    let mut store = numbered(Level::ONE, 3);
    store.run("XGROUP CREATE s late 0");
    store.run("XREADGROUP GROUP late reader STREAMS s >");
    store.run("XTRIM s MAXLEN 1");
    let mut copy = numbered(Level::ONE, 1);
    copy.run("DEL s");
    let emit = |_, _: &[u8], words: &[&[u8]]| {
        copy.run_words(words);
        Ok(())
    };
    crate::recreate(&store.rows, emit).unwrap();
    assert_eq!(copy.run("XPENDING s late"), store.run("XPENDING s late"));
    assert_eq!(copy.run("XLEN s"), store.run("XLEN s"));
}
