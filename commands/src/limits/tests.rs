//! Each limit just below and just above its figure, and what else a run with limits changes.

use super::Limits;
use crate::buffer::{Buffer, Cursor};
use crate::inputs::{Clock, Inputs};
use crate::testing::{Store, show, split};
use crate::{Bytes, Interrupts, KillSwitch, MemoryRows, Order, RunWriter, Table};
use crate::{Executed, Level, Row, Rows, execute_with, script_sha};
use std::ops::Bound::{self, Unbounded};
use std::sync::Arc;
use std::time::Duration;

const USUAL: Limits = Limits::CHAIN;

fn store(limits: Limits) -> Store {
    let mut store = Store::newest();
    store.header.limits = Some(limits);
    store
}

fn run_of(store: &Store, lines: &[&str]) -> RunWriter {
    let mut run = RunWriter::new(&store.header);
    lines.iter().for_each(|line| run.command(0, split(line), false, 0));
    run
}

/// Executes a run, and returns its effects and the recorded interrupts.
fn interrupted(
    run: &RunWriter,
    rows: &dyn Rows,
    interrupts: Interrupts,
) -> (Executed, Vec<(u64, u8)>) {
    let (clock, receivers) = (&Clock::new(None), &Default::default());
    let inputs = Inputs { level: Level::NEWEST, clock, interrupts: &interrupts, receivers };
    (execute_with(Some(&inputs), &[run.as_bytes()], &[], 1, rows), interrupts.into_recorded())
}

fn reading(store: &Store, lines: &[&str]) -> String {
    show(&store.read(run_of(store, lines).as_bytes(), usize::MAX))
}

fn exec(store: &mut Store, lines: &[&str]) -> String {
    show(&store.execute(|run| {
        run.exec(0, None::<(u8, &str, _)>, lines.len());
        lines.iter().for_each(|line| run.command(0, split(line), false, 0));
    }))
}

/// Expects a transaction to be refused with this text, and to change nothing.
#[track_caller]
fn refused(store: &mut Store, lines: &[&str], why: &str) {
    let before = store.rows.clone();
    let reply = exec(store, lines);
    assert!(reply.starts_with("-ERR") && reply.contains(why), "{reply:.200}");
    assert!(store.rows == before);
}

#[test]
fn a_value_may_have_exactly_its_limit() {
    for limits in [Limits::CHAIN, Limits::RING] {
        let (mut store, most) = (store(limits), limits.value_bytes);
        let (long, error) = (vec![b'v'; most + 1], format!("-{}", limits.value_error(most + 1)));
        for command in ["SET k", "RPUSH l", "HSET h f", "XADD x 1-1 f"] {
            let mut run = |value| {
                store.run_words(&Vec::from_iter(
                    command.split(' ').map(str::as_bytes).chain([value]),
                ))
            };
            assert_eq!(run(&long), error);
            assert!(!run(&long[1..]).starts_with('-'), "{command}");
        }
        store.check(&[("APPEND k v", &error), ("STRLEN k", &most.to_string())]);
    }
}

#[test]
fn a_reply_may_have_exactly_its_limit() {
    let mut store = store(Limits { command_bytes: 1009, ..USUAL });
    store.check(&[("SETRANGE k 499 v", "500")]);
    let echo = |bytes| format!("ECHO {}", "v".repeat(bytes));
    assert_eq!(store.run(&echo(1000)).len(), 1002);
    assert_eq!(reading(&store, &[&echo(1000)]).len(), 1002);
    let error = "-ERR the command exceeds the limit of 1009 bytes of reply (`command-size` in \
                 [limits]); nothing was changed";
    assert_eq!([store.run(&echo(1001)), reading(&store, &[&echo(1001)])], [error; 2]);
    refused(&mut store, &["SET a 1", "GET k", "GET k"], "bytes of reply");
}

#[test]
fn writes_may_have_exactly_their_limit() {
    // A row counts with its key and 12 bytes more.
    let mut store = store(Limits { command_bytes: 2 * (1 + 12) + 5, ..USUAL });
    refused(&mut store, &["MSET a 123 b 456"], "31 bytes of writes (`command-size`");
    store.check(&[("MSET a 123 b 45", "OK")]);
}

#[test]
fn work_may_reach_exactly_its_limit() {
    let mut store = store(Limits { work: 100, ..USUAL });
    assert!(exec(&mut store, &["PING"; 100]).starts_with("[PONG"));
    refused(&mut store, &["PING"; 101], "100 units of work (`command-work`");
    refused(&mut store, &["INCR n"; 100], "100 units of work");
}

#[test]
fn a_command_stops_reading_long_before_its_work_is_spent() {
    let mut store = store(Limits { command_bytes: 1 << 20, ..USUAL });
    store.check(&[("SETRANGE k 499999 v", "500000")]);
    refused(&mut store, &[&format!("MGET{}", " k".repeat(1000))], "bytes of data read");
    store.check(&[(r#"EVAL 'for i = 1, 20 do redis.call("get", "k") end' 0"#, "nil")]);
}

#[test]
fn a_script_may_keep_its_limit_of_memory_and_drop_far_more() {
    let mut store = store(Limits { script_bytes: 32 << 20, ..USUAL });
    let keep = |count| {
        format!(
            "EVAL 'local s, t = ARGV[1]:rep(2^20), {{}} for i = 1, 100 do \
             t[i % {count}] = s .. i end return 1' 0 x"
        )
    };
    store.check(&[(&keep(24), "1")]);
    refused(&mut store, &["SET a 1", &keep(32)], "32 MiB of memory (`script-memory`");
}

#[test]
fn a_collection_keeps_what_coroutines_and_library_functions_use() {
    let script = "local s, seen = ARGV[1]:rep(2^19), {} local function waste(n) \
                  local name = tostring({}) assert(not seen[name]) seen[name] = true \
                  return #(s .. name) - 2^19 .. n end \
                  return coroutine.wrap(function() \
                  return (s:sub(1, 99):gsub(ARGV[1], waste)) end)()";
    let reply = store(USUAL).run_words(&["EVAL", script, "0", "x"]);
    assert_eq!(reply, format!("{:?}", "17x".repeat(99)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_script_earns_steps_only_by_touching_data() {
    let mut store = store(USUAL);
    store.check(&[("SETRANGE k 49999 v", "50000")]);
    let count = |call, to| format!(r#"EVAL 'redis.call("{call}", "k") for i = 1, {to} do end' 0"#);
    store.check(&[(&count("echo", 9_999_000), "nil"), (&count("get", 10_500_000), "nil")]);
    refused(&mut store, &["SET a 1", &count("echo", 10_000_000)], "10000000 steps beyond");
    refused(&mut store, &[&count("get", 11_000_000)], "(`script-time` in [limits])");
    store.check(&[("SETRANGE k 69999 v", "70000"), (&count("get", 20_000_000), "nil")]);
}

/// An empty store that sends `SCRIPT KILL` whenever it is read.
struct Killing(Arc<KillSwitch>);

impl Rows for Killing {
    fn get(&self, _: Table, _: &[u8]) -> Option<Row> {
        self.0.kill();
        None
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

#[test]
fn an_interrupted_script_changes_nothing_and_is_replayed_alike() {
    let endless = r#"EVAL 'for n = 1, 1e9 do pcall(redis.call, "incr", n) end' 0"#;
    let search = format!(r#"EVAL 'ARGV[1]:find(".-.-.-b")' 0 {}"#, "a".repeat(1 << 20));
    for (script, millis, why) in [
        (endless, 50, "50 ms of CPU time (`script-time`"),
        (endless, 4_000_000, "SCRIPT KILL"),
        (&search, 10, "10 ms of CPU time"),
        (&search, 10_000, "10 ms (two thirds of `busy`"),
    ] {
        let time = if why.contains("`busy`") { Duration::from_millis(10) } else { USUAL.time };
        let store = store(Limits { script_time: Duration::from_millis(millis), time, ..USUAL });
        let run = run_of(&store, &["SET a 1", script]);
        let rows = Killing(Arc::default());
        let execute = |interrupts| interrupted(&run, &rows, interrupts);
        let (done, recorded) = execute(Interrupts::by(Arc::clone(&rows.0)));
        assert!(show(&done.replies[0]).contains(why), "{}", show(&done.replies[0]));
        assert_eq!((done.writes.len(), rows.0.kill()), (1, false));
        assert_eq!(execute(Interrupts::replaying(recorded)).0, done);
    }
}

#[test]
fn an_overdue_command_changes_nothing_and_is_replayed_alike() {
    let mut store = store(USUAL);
    let mut execute = |time, interrupts| {
        store.header.limits = Some(Limits { time, ..USUAL });
        let run = run_of(&store, &["SET a 1", &format!("MSET{}", " k v".repeat(50_000))]);
        interrupted(&run, &store.rows, interrupts)
    };
    let (done, recorded) = execute(Duration::ZERO, Interrupts::default());
    assert!(show(&done.replies[0]).contains("limit of 0 ms (two thirds of `busy`"));
    assert_eq!(done.writes.len(), 1);
    assert_eq!(execute(USUAL.time, Interrupts::replaying(recorded)).0.writes, done.writes);
    assert_eq!(execute(Duration::ZERO, Interrupts::replaying(Vec::new())).0.writes.len(), 2);
}

#[test]
fn a_script_is_read_until_it_writes() {
    let mut store = store(USUAL);
    store.check(&[("SET k 7", "OK")]);
    let body = b"return select(2, pcall(redis.pcall, ARGV[1], 'k'))";
    let sha = script_sha(body);
    let call = |name| format!("EVALSHA {} 0 {name}", sha.escape_ascii());
    let mut run = run_of(&store, &[&call("get"), &call("incr"), "PING"]);
    run.script(&[&sha[..], body].concat());
    assert_eq!(show(&store.read(run.as_bytes(), 999)), r#""7"; NeedsWrite"#);
}

#[test]
fn a_brief_read_leaves_large_work_to_its_sender() {
    let mut store = store(USUAL);
    store.check(&[("SETRANGE k 999999 v", "1000000")]);
    let (large, long) = ("MGET k k k k k", "EVAL 'for i = 1, 3e5 do end' 0");
    assert_eq!(reading(&store, &[long]), "nil");
    store.header.is_brief = true;
    for line in [large, long] {
        assert_eq!(reading(&store, &["PING", line, "PING"]), "PONG; TooLarge");
    }
    let logged =
        |lines: &[&str]| store.effects(&[run_of(&store, lines).as_bytes()]).replies.remove(0);
    assert_eq!(show(&logged(&["SET a 1", long, large])), "OK; nil; TooLarge");
}

#[test]
fn a_brief_write_with_a_large_reply_changes_nothing() {
    let mut store = store(USUAL);
    store.header.is_brief = true;
    store.check(&[("SETRANGE k 4999999 v", "5000000"), ("GETDEL k", "TooLarge")]);
    assert_eq!(exec(&mut store, &["INCR n", "GET k"]), "TooLarge");
    store.header.is_brief = false;
    assert!(exec(&mut store, &["INCR n", "GETDEL k"]).starts_with("[1, \""));
}

#[test]
fn a_row_that_is_rewritten_keeps_one_old_value_for_each_mark() {
    let (rows, value) = (MemoryRows::default(), Bytes::from(&b"often"[..]));
    let mut buffer = Buffer::new(&rows, Some(1), Level::NEWEST, USUAL);
    buffer.start_item();
    buffer.write(Table::Parts, b"k", Some(b"first"[..].into())).unwrap();
    let script = buffer.mark();
    for _ in 0..9 {
        let command = buffer.mark();
        (0..3).for_each(|_| buffer.write(Table::Parts, b"k", Some(value.clone())).unwrap());
        buffer.release(command);
    }
    assert_eq!(Arc::strong_count(&value), 2);
    let command = buffer.mark();
    buffer.write(Table::Parts, b"k", None).unwrap();
    for (mark, expected) in [(command, b"often"), (script, b"first")] {
        buffer.undo(mark);
        assert_eq!(buffer.view(Table::Parts, b"k", |value| value == expected), Ok(Some(true)));
    }
}

#[test]
fn a_visit_sees_stored_rows_as_the_entry_leaves_them() {
    let mut rows = MemoryRows::default();
    rows.apply(1, &Vec::from_iter((0..99).map(|n| (Table::Parts, [n].into(), Some([n].into())))));
    let mut buffer = Buffer::new(&rows, Some(2), Level::NEWEST, USUAL);
    buffer.start_item();
    let visit = |buffer: &mut Buffer, order| {
        let mut seen = Vec::new();
        let each = |key: &[u8], value: &[u8]| {
            seen.push(value[0]);
            Ok(key != [50])
        };
        Cursor::new(Table::Parts, Unbounded, Unbounded, order).visit(buffer, each).unwrap();
        seen
    };
    assert_eq!(visit(&mut buffer, Order::Ascending), Vec::from_iter(0..=50));
    assert_eq!(visit(&mut buffer, Order::Descending), Vec::from_iter((50..99).rev()));
    buffer.write(Table::Parts, &[0], None).unwrap();
    assert_eq!(visit(&mut buffer, Order::Ascending), Vec::from_iter(1..=50));
}
