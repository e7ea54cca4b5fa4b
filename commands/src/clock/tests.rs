use crate::inputs::{Clock, Inputs};
use crate::register::Register;
use crate::testing::{header, show, split};
use crate::{Header, Level, MemoryRows, NO_TIME, Rows, RunWriter, Table};
use crate::{execute_with, read_with};

const YEAR_MS: i64 = 365 * 86_400_000;

/// Encodes commands that a node has stamped long ago.
fn run(level: Level, lines: &str) -> Vec<u8> {
    let mut run = RunWriter::new(&Header { now: Some(1), ..header(level) });
    lines.split("; ").for_each(|line| run.command(0, split(line), false, 0));
    run.into_bytes()
}

/// Executes batches on a chain and on a ring, each at a time in milliseconds, and compares their
/// replies. Returns the times that both have stored.
#[track_caller]
fn check(level: Level, batches: &[(Option<i64>, &str, &str)]) -> [Option<i64>; 2] {
    let (mut rows, mut held) = (MemoryRows::default(), None);
    for (index, (millis, lines, expected)) in (1..).zip(batches) {
        let (micros, run) = (millis.map(|it| it * 1000), run(level, lines));
        let chain =
            Inputs::isolated(level, micros, |it| execute_with(it, &[&run], &[], index, &rows));
        assert!(chain.writes.is_sorted());
        rows.apply(index, &chain.writes);
        let register = Register::new(b"k", index, held);
        let (write, replies) =
            Inputs::isolated(level, micros, |it| register.execute_with(it, &[&run], &[]));
        held = write.unwrap_or(register.held);
        assert_eq!([show(&chain.replies[0]), show(&replies[0])], [*expected; 2], "{lines}");
    }
    let row = rows.get(Table::Parts, b"t");
    [row.map(|it| i64::from_be_bytes((*it.value).try_into().unwrap())), held.and_then(|it| it.time)]
}

#[test]
fn a_lifetime_begins_when_its_command_is_executed() {
    let lock = "SET k v NX PX 100";
    check(
        Level::NEWEST,
        &[(Some(5000), lock, "OK"), (Some(5100), lock, "nil"), (Some(5101), lock, "OK")],
    );
    let run = run(Level::NEWEST, "TIME; PING; TIME");
    Inputs::isolated(Level::NEWEST, Some(7_000_999), |inputs| {
        let times = read_with(inputs, &run, &MemoryRows::default(), 999);
        assert_eq!(show(&times), r#"["7", "999"]; PONG; ["7", "1000"]"#);
        assert_eq!(inputs.unwrap().clock.used(), Some(7_001_001));
    });
}

#[test]
fn time_does_not_go_back_when_a_node_with_an_earlier_time_executes() {
    let batches = [
        (Some(5000), "INCR k; TIME", r#"1; ["5", "0"]"#),
        (Some(4950), "SET k 7", "OK"),
        (Some(4960), "PEXPIRE k 100; PEXPIRETIME k; TIME", r#"1; 5100; ["5", "1"]"#),
    ];
    assert_eq!(check(Level::NEWEST, &batches), [Some(5_000_002); 2]);
    assert_eq!([1_000_000, 1_000_001].map(|last| Clock::after(last, 0)), [1_000_000, 0]);
}

#[test]
fn keys_expire_after_the_time_was_a_year_ahead() {
    let set = "SET k v PX 100";
    check(
        Level::NEWEST,
        &[(Some(YEAR_MS), set, "OK"), (Some(5), set, "OK"), (Some(106), "GET k", "nil")],
    );
}

#[test]
fn the_time_is_stored_only_if_it_is_used_and_all_nodes_understand_that() {
    assert_eq!(check(Level::NEWEST, &[(Some(5), "SET k 1; INCR k", "OK; 2")]), [None; 2]);
    assert_eq!(check(Level::ONE, &[(Some(5), "SET k 1 PX 9", "OK")]), [None; 2]);
}

#[test]
fn without_a_time_a_run_ends_so_that_the_refused_item_can_be_sent_again() {
    let batches = [
        (Some(5), "SET k 0 PX 9", "OK"),
        (None, "INCR k; EXPIRE k 9; INCR k", "1"),
        (None, "EXPIRE k 9; INCR k", &format!("-{NO_TIME}")),
        (None, "INCR k", "2"),
    ];
    check(Level::NEWEST, &batches);
}
