//! What the comparison with Redis cannot see: bounds, slices, time, reads and failures.

use super::*;
use crate::Level;
use crate::limits::{KEY_BYTES, VALUE_BYTES};
use crate::testing::{Store, at_each_level, header, show, split};
use crate::{Answer, Answers, MemoryRows, Order, Row, RunWriter, Version};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

at_each_level!(
    the_time_of_a_header_grows_with_each_item_and_run_and_stays_in_its_millisecond,
    a_read_stops_at_a_write_a_message_or_a_due_key,
    no_read_shows_a_key_as_gone_before_it_is_deleted,
    a_listing_deletes_many_due_keys_a_slice_at_a_time,
    a_command_that_fails_still_deletes_the_due_key_that_it_saw,
    without_a_clock_nothing_expires,
    without_a_clock_an_item_that_needs_one_is_refused_whole_on_chain_and_ring,
    a_script_that_answers_tryagain_by_itself_has_changed_nothing,
    sweeps_delete_due_keys_in_slices_and_spare_renewed_ones,
    sweeps_take_larger_slices_once_they_lag,
    pops_in_one_entry_share_their_reads_and_answer_as_they_do_alone,
    a_pop_from_a_set_that_was_added_to_or_made_anew_picks_from_the_whole_set,
    listings_and_flushes_go_through_both_tables_of_one_database,
    watch_sees_expiry_and_a_key_that_came_and_went,
    watch_ends_its_entry,
    a_full_disk_refuses_only_growth,
    a_full_disk_refuses_no_half_of_a_transaction,
    set_ifeq_compares_and_swaps,
    randomkey_reaches_every_key_that_the_user_may_see,
    damaged_runs_never_panic,
    a_panic_of_a_command_is_its_error_and_one_of_the_store_is_not,
);

fn run_of(store: &Store, lines: &[&str]) -> Vec<u8> {
    let mut run = RunWriter::new(&store.header);
    lines.iter().for_each(|line| run.command(store.db, split(line), true, 0));
    run.into_bytes()
}

fn reading(store: &Store, lines: &[&str]) -> String {
    show(&store.read(&run_of(store, lines), READ_REPLY_BYTES))
}

fn fill(store: &mut Store, keys: std::ops::Range<usize>, options: &str) {
    let lines: Vec<_> = keys.map(|number| format!("SET key:{number} v {options}")).collect();
    for lines in lines.chunks(500) {
        let db = store.db;
        let answers =
            store.execute(|run| lines.iter().for_each(|it| run.command(db, split(it), false, 0)));
        assert_eq!(Answers::new(&answers).count(), lines.len());
    }
}

/// Follows the positions of a listing or a flush. Returns the names and the number of pages.
fn pages(
    store: &mut Store,
    write: impl Fn(&mut RunWriter, Option<&[u8]>),
) -> (Vec<Vec<u8>>, usize) {
    let (mut names, mut after, mut count) = (Vec::new(), None::<Vec<u8>>, 1);
    loop {
        let answers = store.execute(|run| write(run, after.as_deref()));
        let Some(Answer::Page(page)) = Answers::new(&answers).next() else { panic!("no page") };
        names.extend(page.names.iter().map(|name| name.to_vec()));
        let Some(next) = page.next else { return (names, count) };
        (after, count) = (Some(next.to_vec()), count + 1);
    }
}

fn watch(store: &mut Store, key: &str) -> Version {
    let answers = store.execute(|run| run.watch(0, [key]));
    let Some(Answer::Watched(versions)) = Answers::new(&answers).next() else { panic!("refused") };
    versions[0]
}

fn is_aborted(store: &mut Store, key: &str, version: Version) -> bool {
    show(&store.execute(|run| run.exec(0, [(0, key, version)], 0))) == "nil-array"
}

fn the_time_of_a_header_grows_with_each_item_and_run_and_stays_in_its_millisecond(level: Level) {
    let mut store = Store { is_node: false, ..Store::at(level) };
    store.header.now = store.now;
    let mut micros = |seed, count| -> Vec<u64> {
        store.header.seed = seed;
        let answers = store.read(&run_of(&store, &vec!["TIME"; count]), READ_REPLY_BYTES);
        let numbers = Answers::new(&answers).map(|answer| {
            let Answer::Reply(reply) = answer else { panic!("{answer:?}") };
            let lines: Vec<_> = str::from_utf8(reply).unwrap().lines().collect();
            assert_eq!(lines[2], "1000");
            lines[4].parse().unwrap()
        });
        numbers.collect()
    };
    assert_eq!([micros(7_100, 3), micros(3_105, 2)], [vec![100, 101, 102], vec![105, 106]]);
    let late = micros(499, 600);
    assert!(late[..501].is_sorted_by(|one, next| one < next) && late[599] == 999, "{late:?}");
}

fn a_read_stops_at_a_write_a_message_or_a_due_key(level: Level) {
    let mut store = Store::at(level);
    store.check(&[("SET a 1", "OK"), ("SET due 1 PX 5", "OK")]);
    assert_eq!(reading(&store, &["GET a", "SET a 2", "GET a"]), "\"1\"; NeedsWrite");
    assert_eq!(reading(&store, &["PUBLISH c m"]), "NeedsWrite");
    store.advance(5);
    assert_eq!(reading(&store, &["PTTL due"]), "0");
    store.advance(1);
    assert_eq!(reading(&store, &["DBSIZE", "GET due"]), "2; NeedsWrite");
    store.header.hides_due = true;
    assert_eq!(reading(&store, &["GET due", "KEYS *"]), "nil; [\"a\"]");
    let run = run_of(&store, &["GET a", "GET a", "GET a"]);
    let one = store.read(&run, 1);
    assert_eq!(show(&one), "\"1\"");
    assert_eq!(store.read(&run, one.len()), one);
    assert_eq!(show(&store.read(&run, one.len() + 1)), "\"1\"; \"1\"");
}

fn no_read_shows_a_key_as_gone_before_it_is_deleted(level: Level) {
    let check = |write: &dyn Fn(&mut RunWriter), name: &str| {
        let mut store = Store::at(level);
        store.run("SET k 1 PX 5");
        let [early, late] = [0, 6].map(|ms| {
            store.advance(ms);
            let mut run = RunWriter::new(&store.header);
            write(&mut run);
            show(&store.read(run.as_bytes(), READ_REPLY_BYTES))
        });
        store.execute(write);
        assert!(late == early || late == "NeedsWrite" && store.rows.keys() == 0, "{name}: {late}");
    };
    check(&|run| run.list(0, None, 10, None), "a page");
    check(&|run| run.list(0, None, 1, Some(b"string")), "a page of one type");
    check(&|run| run.watch(0, ["k"]), "WATCH");
    check(&RunWriter::keyspace, "INFO");
    let specs = crate::all().flat_map(|spec| spec.subcommands().iter().chain([spec]));
    for spec in specs.filter(|spec| spec.is_read_only() && spec.name() != "time") {
        for arguments in ["", "0", "k", "1 k", "k 0", "k 0 1", "STREAMS k 0"] {
            let line = format!("{} {arguments}", spec.name().replace('|', " "));
            check(&|run| run.command(0, split(&line), false, 0), &line);
        }
    }
}

fn a_listing_deletes_many_due_keys_a_slice_at_a_time(level: Level) {
    let mut store = Store::at(level);
    fill(&mut store, 0..2000, "PX 10");
    store.run("PEXPIRE key:999 100");
    store.advance(11);
    let (names, count) = pages(&mut store, |run, after| run.list(0, after, u32::MAX, None));
    assert!(names == [b"key:999"] && count > 1 && store.rows.keys() == 1, "{count}");
}

fn a_command_that_fails_still_deletes_the_due_key_that_it_saw(level: Level) {
    let mut store = Store::at(level);
    store.run("SET k 1 PX 5");
    store.notify_all();
    store.advance(6);
    store.check(&[("RENAME k other", "-ERR no such key"), ("DBSIZE", "0")]);
    assert_eq!(store.messages, ["__keyevent@0__:expired k"]);
}

fn without_a_clock_nothing_expires(level: Level) {
    let mut store = Store::at(level);
    store.run("SET k v PXAT 1");
    store.now = None;
    assert_eq!(show(&store.execute(RunWriter::sweep)), "0");
    store.check(&[("GET k", "\"v\""), ("PEXPIREAT k 2", "1"), ("PEXPIRETIME k", "2")]);
    for line in ["SET k v EX 5", "EXPIRE k 5", "TTL k"] {
        assert!(store.run(line).starts_with("-TRYAGAIN"), "{line}");
    }
}

fn without_a_clock_an_item_that_needs_one_is_refused_whole_on_chain_and_ring(level: Level) {
    let refused = "1; -TRYAGAIN the nodes do not agree on the time yet; check their clocks; 2";
    let check = |write: &dyn Fn(&mut RunWriter)| {
        let mut run = RunWriter::new(&header(level));
        run.command(0, ["INCR", "k"], false, 0);
        write(&mut run);
        run.command(0, ["INCR", "k"], false, 0);
        let (runs, shown) = ([run.as_bytes()], run.as_bytes().escape_ascii());
        let chain = execute(&runs, &[], 1, &MemoryRows::default());
        let (held, replies) = crate::register::Register::new(b"k", 0, None).execute(&runs, &[]);
        assert_eq!([show(&chain.replies[0]), show(&replies[0])], [refused; 2], "{shown}");
        assert!(chain.messages.is_empty() && *held.flatten().unwrap().value == *b"2", "{shown}");
    };
    for line in ["EXPIRE k 9", "SET k 7 PX 9", "SETEX k 9 7", "GETEX k EX 9", "TIME"] {
        let scripts = [
            "redis.call(unpack(ARGV))",
            "redis.pcall(unpack(ARGV))",
            "pcall(redis.call, unpack(ARGV))",
            "xpcall(function() redis.call(unpack(ARGV)) end, tostring)",
            "coroutine.resume(coroutine.create(function() redis.call(unpack(ARGV)) end))",
            "string.rep(1, 1e6) redis.pcall(unpack(ARGV))",
        ]
        .map(|call| format!("EVAL 'redis.call(\"INCR\", KEYS[1]) {call} return 1' 1 k {line}"));
        for step in scripts.iter().map(String::as_str).chain([line]) {
            check(&|run| run.command(0, split(step), false, 0));
            check(&|run| {
                run.exec(0, None::<(u8, &str, _)>, 4);
                for step in ["INCR k", "PUBLISH c m", step, "INCR k"] {
                    run.command(0, split(step), false, 0);
                }
            });
        }
    }
}

fn a_script_that_answers_tryagain_by_itself_has_changed_nothing(level: Level) {
    for (end, exists) in [
        ("return redis.error_reply('TRYAGAIN later')", "0"),
        ("error({err = 'TRYAGAIN'})", "0"),
        ("return redis.error_reply('BUSY later')", "1"),
    ] {
        let mut store = Store::at(level);
        let script = format!("redis.call('INCR', 'k') {end}");
        assert!(store.run_words(&["EVAL", &script, "0"]).starts_with('-'));
        store.check(&[("EXISTS k", exists)]);
    }
}

fn sweeps_delete_due_keys_in_slices_and_spare_renewed_ones(level: Level) {
    let mut store = Store::at(level);
    fill(&mut store, 0..2000, "PX 10");
    store.check(&[("PEXPIRE key:1 100", "1"), ("PERSIST key:2", "1"), ("MOVE key:3 4", "1")]);
    store.advance(11);
    assert_eq!(show(&store.execute(RunWriter::sweep)), "1");
    store.element_rows();
    assert_eq!(
        show(&store.execute(RunWriter::keyspace)),
        r#""db0:keys=2,expires=1,avg_ttl=0\r\n""#
    );
    let mut run = RunWriter::new(&store.header);
    run.sweep();
    assert_eq!(show(&store.read(run.as_bytes(), READ_REPLY_BYTES)), "0");
}

fn sweeps_take_larger_slices_once_they_lag(level: Level) {
    let mut store = Store::at(level);
    fill(&mut store, 0..2000, "PX 10");
    let mut swept_after = |millis| {
        let before = store.rows.keys();
        store.advance(millis);
        store.execute(RunWriter::sweep);
        before - store.rows.keys()
    };
    let (gentle, still, full) = (swept_after(11), swept_after(44_000), swept_after(1000));
    assert!((30..150).contains(&gentle) && still == gentle, "{gentle}, {still}");
    assert!(full > 6 * gentle, "{full}");
}

fn add(store: &mut Store, command: &str, key: &str, count: usize) {
    let mut words = vec![command.to_string(), key.to_string()];
    for number in 0..count {
        words.extend(vec![number.to_string(); if command == "ZADD" { 2 } else { 1 }]);
    }
    assert_eq!(store.run_words(&words), count.to_string());
}

#[test]
fn garbage_goes_in_small_slices_unless_it_could_pile_up() {
    let swept = |lines: &[&str], full| {
        let mut store = Store::at(Level::ONE);
        ["a", "b", "c", "d", "e"].into_iter().for_each(|key| add(&mut store, "RPUSH", key, 3000));
        lines.iter().for_each(|line| drop(store.run(line)));
        let before = store.elements().len();
        store.header.full = full;
        store.execute(RunWriter::sweep);
        before - store.elements().len()
    };
    let small = swept(&["DEL a b c d"], None);
    assert!((100..200).contains(&small), "{small}");
    for (line, full) in [("DEL a b c d e", None), ("LTRIM a 0 0", None), ("DEL a", Some("full"))] {
        assert!(swept(&[line], full) > 6 * small, "{line}");
    }
}

#[test]
fn a_small_slice_takes_many_large_elements() {
    let (mut store, element) = (Store::at(Level::ONE), "e".repeat(32 << 10));
    (0..100).for_each(|_| drop(store.run_words(&["RPUSH", "a", &element])));
    store.run("DEL a");
    store.execute(RunWriter::sweep);
    assert!(store.elements().len() <= 92, "{}", store.elements().len());
}

fn pops_in_one_entry_share_their_reads_and_answer_as_they_do_alone(level: Level) {
    let mut store = Store::at(level);
    add(&mut store, "ZADD", "z", 5000);
    add(&mut store, "SADD", "s", 5000);
    for (pop, most) in [("ZPOPMIN z", 80), ("ZPOPMAX z", 80)] {
        let read = store.rows_read_by(&[pop; 12]);
        assert!(read <= most, "{pop}: {read}");
    }
    // Enough of them to empty blocks at both ends.
    for (pop, first, step) in [("ZPOPMIN", 0, 1), ("ZPOPMAX", 4999, -1)] {
        for done in (0..1500).step_by(20) {
            let answers =
                store.execute(|run| (0..20).for_each(|_| run.command(0, [pop, "z"], false, 0)));
            let numbers = (done..done + 20).map(|popped| first + step * popped);
            let expected: Vec<_> = numbers.map(|it| format!("[\"{it}\", \"{it}\"]")).collect();
            assert_eq!(show(&answers), expected.join("; "));
        }
    }
    store.check(&[("ZRANK z 2500", "1000"), ("ZREVRANK z 1500", "1999"), ("ZCARD z", "2000")]);
    store.execute(|run| (0..500).for_each(|_| run.command(0, ["SPOP", "s"], false, 0)));
    assert_eq!(store.run("SCARD s"), "4500");
}

fn a_pop_from_a_set_that_was_added_to_or_made_anew_picks_from_the_whole_set(level: Level) {
    let mut store = Store::at(level);
    add(&mut store, "SADD", "s", 100);
    for refill in ["redis.call('sadd', 't', it)", "redis.call('copy', 's', 't', 'replace')"] {
        let script = format!(
            "redis.call('copy', 's', 't', 'replace') for i = 1, 12 do \
             local it = redis.call('spop', 't') {refill} redis.call('sadd', 'seen', it) end \
             local seen = redis.call('scard', 'seen') redis.call('del', 'seen') return seen"
        );
        let seen = |_| store.run_words(&["EVAL", &script, "0"]).parse::<usize>().unwrap();
        // Twelve fair draws find 11.4 of 100 members, and 8.6 of 16 neighbours.
        let seen: usize = (0..20).map(seen).sum();
        assert!(seen > 210, "{refill}: {seen}");
    }
}

fn listings_and_flushes_go_through_both_tables_of_one_database(level: Level) {
    let (mut store, long) = (Store::at(level), "k".repeat(KEY_BYTES));
    fill(&mut store, 0..1500, "");
    fill(&mut store, 1500..2500, "EX 9");
    store.run_words(&["SET", &long, "v"]);
    store.run("SET due v PXAT 1");
    store.db = 1;
    fill(&mut store, 0..7, "");
    let (mut names, count) = pages(&mut store, |run, after| run.list(0, after, 100, None));
    assert_eq!((names.len(), count), (2501, 26));
    names.sort();
    names.dedup();
    assert!(names.len() == 2501 && names.contains(&long.into_bytes()));
    assert_eq!(pages(&mut store, |run, after| run.list(1, after, 1, Some(b"STRING"))).0.len(), 7);
    assert_eq!(pages(&mut store, |run, after| run.list(1, after, 9, Some(b"list"))).0.len(), 0);
    assert!(pages(&mut store, |run, after| run.flush(Some(0), after)).1 > 1);
    assert_eq!((store.rows.keys(), store.run("DBSIZE")), (7, "7".into()));
    store.db = 0;
    fill(&mut store, 0..3, "");
    pages(&mut store, |run, after| run.flush(None, after));
    assert_eq!(store.rows.keys(), 0);
}

fn watch_sees_expiry_and_a_key_that_came_and_went(level: Level) {
    let mut store = Store::at(level);
    store.run("SET k v PX 5");
    let present = watch(&mut store, "k");
    assert!(!is_aborted(&mut store, "k", present));
    store.advance(6);
    assert!(is_aborted(&mut store, "k", present));
    store.run("SET k v PXAT 1");
    let absent = watch(&mut store, "k");
    store.run("DEL k");
    assert!(!is_aborted(&mut store, "k", absent));
    store.check(&[("SET k v", "OK"), ("DEL k", "1")]);
    assert!(is_aborted(&mut store, "k", absent));
}

fn watch_ends_its_entry(level: Level) {
    let store = Store::at(level);
    let mut first = RunWriter::new(&store.header);
    first.command(0, ["SET", "k", "1"], false, 0);
    first.watch(0, ["k"]);
    let executed = store.effects(&[first.as_bytes(), &run_of(&store, &["SET k 2"])]);
    let answered: Vec<_> = executed.replies.iter().map(|it| Answers::new(it).count()).collect();
    assert_eq!(answered, [2, 0]);
}

#[test]
fn an_item_is_too_large_only_by_itself() {
    let (store, value) = (Store::at(Level::ONE), "v".repeat(VALUE_BYTES - 100));
    let mset =
        |keys| (0..keys).fold("MSET".to_string(), |line, key| format!("{line} {key} {value}"));
    let small = format!("SET small {}", &value[..100_000]);
    let answers = |lines: &[&str]| {
        let executed = store.effects(&[&run_of(&store, lines)]);
        (show(&executed.replies[0]), executed.writes.len(), executed.keys)
    };
    assert_eq!(answers(&[&mset(6), "GET 0"]), ("OK".into(), 6, 6));
    assert_eq!(answers(&[&small, &mset(6)]), ("OK".into(), 1, 1));
    assert_eq!(answers(&[&small, &mset(7), "GET 0"]), ("OK; TooLarge".into(), 1, 1));
    assert_eq!(answers(&[&small, &small, "SETRANGE b 200000 x", "GET 0"]).0, "OK; OK; 200001");
}

#[test]
fn long_keys_values_and_replies_are_refused() {
    let (mut store, long) = (Store::at(Level::ONE), "v".repeat(VALUE_BYTES + 1));
    let refused = "bytes is longer than the limit of 1048576 bytes; nothing was stored";
    let refused = format!("-ERR value of 1048577 {refused}");
    assert_eq!(store.run_words(&["MSET", "a", "1", "k", &long]), refused);
    assert!(store.run_words(&["MSET", "a", "1", &long[..=KEY_BYTES], "v"]).starts_with("-ERR key"));
    assert_eq!(store.run_words(&["SET", "k", &long[1..]]), "OK");
    for line in ["APPEND k x", "SETRANGE k 1048576 x", "SETBIT k 8388608 1"] {
        assert_eq!(store.run(line), refused);
    }
    store.check(&[("DBSIZE", "1"), ("LCS k k", "TooLarge"), ("MGET k k k k k k k", "TooLarge")]);
    assert_eq!(reading(&store, &[&format!("MGET{}", " k".repeat(13))]), "TooLarge");
}

fn a_full_disk_refuses_only_growth(level: Level) {
    let mut store = Store::at(level);
    store.run("SET k v");
    store.header.full = Some("a disk is full");
    store.check(&[("SET k w", "-OOM command not allowed while a disk is full"), ("DEL k", "1")]);
}

fn a_full_disk_refuses_no_half_of_a_transaction(level: Level) {
    let mut store = Store::at(level);
    store.run("RPUSH todo job other");
    store.header.full = Some("a disk is full");
    let mut exec = |steps: [&[&str]; 2]| {
        show(&store.execute(|run| {
            run.exec(0, [] as [(u8, &str, Version); 0], 2);
            steps.iter().for_each(|words| run.command(0, *words, false, 0));
        }))
    };
    let pop: &[&str] = &["LPOP", "todo"];
    let refused = "-EXECABORT Transaction discarded because of: OOM command not allowed while a \
                   disk is full";
    for push in [
        &["RPUSH", "doing", "job"][..],
        &["EVAL", "return redis.call('rpush', 'doing', 'job')", "0"],
        &["EVAL", "return redis.pcall('rpush', 'doing', 'job')", "0"],
        &["EVAL", "#!lua\nreturn redis.call('rpush', 'doing', 'job')", "0"],
    ] {
        assert_eq!([exec([pop, push]), exec([push, pop])], [refused; 2], "{push:?}");
    }
    let count = ["EVAL", "return redis.call('llen', 'todo')", "0"];
    assert_eq!(exec([pop, &count]), "[\"job\", 1]");
}

fn set_ifeq_compares_and_swaps(level: Level) {
    Store::at(level).check(&[
        ("SET k new IFEQ old", "nil"),
        ("SET k old", "OK"),
        ("SET k new IFEQ other GET", "\"old\""),
        ("SET k new IFEQ old EX 7", "OK"),
        ("TTL k", "7"),
        ("SET k v IFEQ new NX", "-ERR syntax error"),
        ("GET k", "\"new\""),
    ]);
    let needs_read =
        |line| crate::lookup(b"set").is_some_and(|it| it.needs_read(&split_bytes(line)));
    assert!(needs_read("SET k v NX get") && !needs_read("SET k GET IFEQ GET"));
}

fn split_bytes(line: &str) -> Vec<&[u8]> {
    split(line).into_iter().map(str::as_bytes).collect()
}

fn randomkey_reaches_every_key_that_the_user_may_see(level: Level) {
    let mut store = Store::at(level);
    store.check(&[
        ("MSET '' 1 a 1 ab 1 b 1", "OK"),
        ("SET c 1 EX 9", "OK"),
        ("SET d 1 PXAT 1", "OK"),
    ]);
    let drawn = |store: &mut Store| {
        let names: std::collections::BTreeSet<_> =
            (0..300).map(|_| store.run("RANDOMKEY")).collect();
        names.into_iter().collect::<String>()
    };
    assert_eq!(drawn(&mut store), r#""""a""ab""b""c""#);
    store.header.rights.patterns = Some(vec![b"a*"]);
    assert_eq!(drawn(&mut store), r#""a""ab""#);
}

fn damaged_runs_never_panic(level: Level) {
    let store = Store::at(level);
    let mut run = RunWriter::new(&store.header);
    run.exec(0, [(1, "k", Version(0))], 2);
    run.command(0, ["SET", "k", "v"], false, 0);
    run.literal(b"+OK\r\n");
    run.list(2, Some(b"\x01\x02k"), 3, Some(b"set"));
    run.flush(None, Some(b""));
    run.watch(0, ["k"]);
    let run = run.into_bytes();
    assert_eq!(store.effects(&[&run[..run.len() - 1]]).replies, [b""]);
    for (at, byte) in (0..run.len()).flat_map(|at| [0, 1, 2, 16, 255].map(|byte| (at, byte))) {
        let mut damaged = run.clone();
        damaged[at] = byte;
        store.effects(&[&damaged, &run[..at]]);
        store.read(&damaged, 100);
    }
}

struct Failing;

impl Rows for Failing {
    fn get(&self, _: Table, _: &[u8]) -> Option<Row> {
        panic!("the disk has failed")
    }

    fn scan(
        &self,
        _: Table,
        _: Bound<&[u8]>,
        _: Bound<&[u8]>,
        _: Order,
        _: usize,
    ) -> Vec<(Bytes, Row)> {
        Vec::new()
    }

    fn keys(&self) -> u64 {
        0
    }
}

fn a_panic_of_a_command_is_its_error_and_one_of_the_store_is_not(level: Level) {
    let (rows, header) = (MemoryRows::default(), header(level));
    let mut context = Context::new(&rows, Some(1), &header, &[]);
    context.buffer.start_item();
    let result: Result = undoing(&mut context, |context| {
        dispatch(context, &split_bytes("SET k v"))?;
        panic!("a bug")
    });
    assert!(matches!(result, Err(Error::Reply(_))));
    assert_eq!((context.buffer.keys(), context.buffer.into_writes()), (0, Vec::new()));

    let run = run_of(&Store::at(level), &["GET k"]);
    let panic = catch_unwind(AssertUnwindSafe(|| execute(&[&run], &[], 1, &Failing)));
    assert_eq!(panic.expect_err("it unwinds").downcast_ref(), Some(&"the disk has failed"));
}

#[test]
fn long_arguments_stay_in_their_runs_and_later_commands_read_them() {
    let store = Store::newest();
    let long = String::from_iter((0..10_000).map(|number| format!("{number:05}")));
    let runs = [
        run_of(&store, &[&format!("SET a {long}"), &format!("SET gone {long}")]),
        run_of(&store, &[&format!("HSET h f {long}"), "SET gone 1", "SETRANGE a 0 0"]),
        run_of(&store, &["COPY h copy", "GET a", "HGET copy f"]),
    ];
    let runs = runs.each_ref().map(|run| &run[..]);
    let done = store.with_inputs(|inputs| execute_ref(inputs, &runs, &[], 1, &store.rows));
    assert_eq!(show(&done.replies[2]).matches(&long).count(), 2);
    let mut shared = [0; 3];
    for (.., value) in &done.writes {
        if let Some(RowValue::InRun(run, range)) = value {
            shared[*run as usize] += range.len();
        }
    }
    assert_eq!(shared, [long.len() - 20_416, long.len(), 0], "SETRANGE copies one chunk");
}
