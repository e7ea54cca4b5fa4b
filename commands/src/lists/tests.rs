use crate::Level;
use crate::limits::VALUE_BYTES;
use crate::testing::{Store, at_each_level, show, split};
use crate::{Rows, RunWriter, Table};

at_each_level!(
    lrem_closes_the_gaps_of_every_pattern,
    an_emptied_list_leaves_no_rows,
    blocking_commands_name_the_keys_that_they_wait_for,
    a_waiting_command_needs_a_write_only_once_there_is_an_element,
    a_move_notifies_the_push_before_the_pop,
);

/// A store with the list `k` of the numbers below `len`.
fn numbers(level: Level, len: usize) -> Store {
    let mut store = Store::at(level);
    let words = ["RPUSH".into(), "k".into()].into_iter().chain((0..len).map(|n| n.to_string()));
    assert_eq!(store.run_words(&words.collect::<Vec<_>>()), len.to_string());
    store
}

/// How many rows a line would write or delete. It must succeed.
fn rows_written(store: &Store, line: &str) -> usize {
    let mut run = RunWriter::new(&store.header);
    run.command(0, split(line), false, 0);
    let executed = store.effects(&[run.as_bytes()]);
    let answer = show(&executed.replies[0]);
    assert!(!answer.starts_with('-') && answer != "TooLarge", "{line}: {answer}");
    executed.writes.len()
}

#[test]
fn commands_touch_few_rows_of_a_long_list() {
    let store = numbers(Level::ONE, 20_000);
    for (line, most_read, most_written) in [
        ("LPUSH k a", 4, 2),
        ("RPUSH k a", 4, 2),
        ("LPOP k", 4, 2),
        ("RPOP k 10", 14, 11),
        ("LINDEX k 10000", 3, 0),
        ("LSET k 10000 a", 4, 2),
        ("LRANGE k 10000 10099", 102, 0),
        ("LMOVE k k LEFT RIGHT", 4, 3),
        ("LPOS k 19998 RANK -1", 12, 0),
        ("LPOS k absent MAXLEN 100", 102, 0),
        ("LINSERT k AFTER 4 a", 20, 7),
        ("LREM k 1 4", 20, 6),
        ("LREM k -1 19995", 20, 6),
        ("LTRIM k 1 -2", 4, 3),
        ("LTRIM k 5000 -5000", 4, 2),
        ("LTRIM k 1 0", 4, 4),
        // These search the whole list, but move only what is beyond the element.
        ("LINSERT k BEFORE 19995 a", 20_020, 7),
        ("LREM k 0 19995", 20_020, 6),
    ] {
        let (read, written) = (store.rows_read(line), rows_written(&store, line));
        assert!(read <= most_read && written <= most_written, "{line}: {read}, {written}");
    }
}

fn lrem_closes_the_gaps_of_every_pattern(level: Level) {
    for (pattern, count) in (0..1 << 6).flat_map(|it| [-2, 0, 2].map(|count| (it, count))) {
        let name = |at: usize| if pattern >> at & 1 == 1 { "x".into() } else { at.to_string() };
        let mut expected: Vec<String> = (0..6).map(name).collect();
        let mut store = Store::at(level);
        store.run(&format!("RPUSH k {}", expected.join(" ")));
        store.run(&format!("LREM k {count} x"));
        for _ in 0..if count == 0 { 6 } else { 2 } {
            let mut found = (0..expected.len()).filter(|at| expected[*at] == "x");
            let found = if count < 0 { found.next_back() } else { found.next() };
            found.map(|at| expected.remove(at));
        }
        assert_eq!(store.run("LRANGE k 0 -1"), format!("{expected:?}"));
        assert_eq!(store.parts(), if level.packs_rows() { 0 } else { expected.len() });
    }
}

#[test]
fn sweeps_after_a_long_cut_spare_what_is_pushed_meanwhile() {
    let mut store = numbers(Level::ONE, 9_000);
    store.check(&[("LTRIM k 4000 4001", "OK"), ("LPUSH k a", "3"), ("RPUSH k b", "4")]);
    assert_eq!(show(&store.execute(RunWriter::sweep)), "1");
    store.check(&[("LINSERT k AFTER a c", "5"), ("LMOVE k k LEFT RIGHT", r#""a""#)]);
    assert_eq!(store.element_rows(), 5);
    store.check(&[("LRANGE k 0 -1", r#"["c", "4000", "4001", "b", "a"]"#), ("LPUSH k d", "6")]);
    assert_eq!(rows_written(&store, "LPUSH k e"), 2);
}

fn an_emptied_list_leaves_no_rows(level: Level) {
    for lines in [
        &["LTRIM k 1 0"][..],
        &["LPOP k 5000"],
        &["LTRIM k 0 0", "RPOP k"],
        &["LTRIM k 2000 2000", "LREM k 0 2000"],
    ] {
        let mut store = numbers(level, 3_000);
        lines.iter().for_each(|line| drop(store.run(line)));
        assert_eq!((store.run("LLEN k").as_str(), store.parts()), ("0", 0), "{lines:?}");
    }
}

#[test]
fn a_change_that_moves_too_much_is_refused_whole() {
    let mut store = Store::at(Level::ONE);
    for letter in 'a'..='o' {
        let element =
            if letter == 'h' { "h".into() } else { letter.to_string().repeat(VALUE_BYTES) };
        store.run_words(&["RPUSH", "k", &element]);
    }
    let before = store.rows.clone();
    store.check(&[("LREM k 1 h", "TooLarge"), ("LINSERT k AFTER h x", "TooLarge")]);
    assert!(store.rows == before);
    store.check(&[("LPOS k h", "7"), ("LTRIM k 7 -1", "OK"), ("LREM k 1 h", "1")]);
}

fn blocking_commands_name_the_keys_that_they_wait_for(level: Level) {
    let mut store = Store::at(level);
    store.check(&[
        ("BLPOP a b 0.25", "blocked 250 ms on a b"),
        ("BRPOP a 0", "blocked 0 ms on a"),
        ("BLMPOP 1 2 a b LEFT COUNT 3", "blocked 1000 ms on a b"),
        ("BLMOVE a b LEFT RIGHT 0.0001", "blocked 1 ms on a"),
        ("BRPOPLPUSH a b 2", "blocked 2000 ms on a"),
        ("RPUSH b 1 2 3", "3"),
        ("BRPOP a b 0", r#"["b", "3"]"#),
        ("BLMOVE b a LEFT LEFT 0", r#""1""#),
        ("BLMPOP 0 2 b a LEFT COUNT 3", r#"["b", ["2"]]"#),
    ]);
    store.may_block = false;
    store.check(&[("BLPOP b 0", "nil-array"), ("BRPOPLPUSH b a 0", "nil")]);
}

fn a_waiting_command_needs_a_write_only_once_there_is_an_element(level: Level) {
    let store = numbers(level, 1);
    let try_read = |words: &[&str]| {
        let mut run = RunWriter::new(&store.header);
        run.command(0, words, true, 0);
        show(&store.read(run.as_bytes(), 1 << 20))
    };
    assert_eq!(try_read(&["BLPOP", "a", "0"]), "blocked 0 ms on a");
    assert_eq!(try_read(&["BRPOPLPUSH", "a", "b", "0"]), "blocked 0 ms on a");
    assert_eq!(try_read(&["BLPOP", "a", "k", "0"]), "NeedsWrite");
}

fn a_move_notifies_the_push_before_the_pop(level: Level) {
    let mut store = numbers(level, 1);
    store.notify_all();
    store.run("RPOPLPUSH k k");
    store.run("LMOVE k to LEFT RIGHT");
    let events = ["lpush k", "rpop k", "rpush to", "lpop k", "del k"];
    assert_eq!(store.messages, events.map(|event| format!("__keyevent@0__:{event}")));
}

#[test]
fn a_copy_leaves_out_the_rows_that_wait_for_a_sweep() {
    let mut store = numbers(Level::ONE, 3_000);
    store.check(&[("LTRIM k 1500 1501", "OK"), ("COPY k copy", "1"), ("RENAME k moved", "OK")]);
    store.check(&[("RPUSH copy a", "3"), ("RPUSH moved b", "3")]);
    assert_eq!(store.element_rows(), 6);
    store.check(&[("LINDEX copy 2", r#""a""#), ("LINDEX moved 2", r#""b""#)]);
}

#[test]
fn the_stored_format_stays_the_same() {
    let mut store = Store::at(Level::ONE);
    store.check(&[("RPUSH k b", "1"), ("LPUSH k a", "2")]);
    let row = |position: u64, element: &[u8]| (position.to_be_bytes().to_vec(), element.to_vec());
    assert_eq!(store.elements(), [row((1 << 63) - 1, b"a"), row(1 << 63, b"b")]);
    let main = store.rows.get(Table::Keys, b"\0k").unwrap().value;
    assert!(main.ends_with(b"\0\0\0\0\0\0\0\x02\x7f\xff\xff\xff\xff\xff\xff\xff\0"));
}
