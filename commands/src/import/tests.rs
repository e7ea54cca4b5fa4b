//! Tests `IMPORT` beside clients and expiry.

use crate::import_state::{ImportState, ROW};
use crate::layout::ELEMENT;
use crate::layout::tests::growth;
use crate::testing::{Store, show, split};
use crate::{Level, Rows, RunWriter, Table};

const EXPIRED: &str = "-LAPSED an imported key has expired while the import was interrupted";
const ENDED: &str = "-LAPSED the import has ended, or the cluster was flushed";
const CONFLICT: &str = "-CONFLICT the source has used a key that a client of the cluster wrote";

fn begun() -> Store {
    let mut store = Store::newest();
    store.check(&[("IMPORT BEGIN k '' a EXCLUSIVE", "OK")]);
    store
}

#[test]
fn a_batch_is_applied_once_and_its_failures_are_counted() {
    begun().check(&[
        (
            "IMPORT APPLY k a b 0 0 2 INCR n 16 2 INCR n",
            r#"["INCR n: ERR DB index is out of range"]"#,
        ),
        ("IMPORT APPLY k a b 0 0 2 INCR n 16 2 INCR n", "[]"),
        ("IMPORT APPLY k b c 0 0 2 INCR n 0 3 INCR n", "-ERR syntax error"),
        ("IMPORT APPLY k b c 0 1 2 INCR n", "[]"),
        ("IMPORT APPLY k a b 0 0 2 INCR n", "-BUSY another import has taken over"),
        ("IMPORT BEGIN k '' a EXCLUSIVE", "-BUSY another import has taken over"),
        ("IMPORT STATE k", r#"["c", 1, 0, 1]"#),
        ("GET n", r#""1""#),
    ]);
}

#[test]
fn an_import_cannot_publish() {
    let refusal = r#"["PUBLISH c: ERR an import publishes no messages"]"#;
    begun().check(&[("IMPORT APPLY k a b 0 0 3 PUBLISH c m", refusal)]);
}

#[test]
fn keys_and_fields_expire_by_the_time_of_the_log_until_the_import_is_abandoned() {
    let mut store = begun();
    store.check(&[
        ("IMPORT APPLY k a b 0 0 5 SET s v PXAT 50 0 3 SADD t v 0 3 PEXPIREAT t 70", "[]"),
        ("IMPORT APPLY k b c 0 0 4 HSET h f v 0 6 HPEXPIREAT h 70 FIELDS 1 f", "[]"),
    ]);
    store.element_rows();
    store.check(&[
        ("IMPORT APPLY k c d 60 0 2 PERSIST s 0 5 SET u v PXAT 59", "[]"),
        ("EXISTS s t h", "3"),
        ("PTTL t", "0"),
        ("HPTTL h FIELDS 1 f", "[0]"),
        ("EXISTS u", "0"),
    ]);
    store.advance(super::LEASE + 1);
    store.check(&[("HGET h f", "nil"), ("EXISTS s t", "1"), ("IMPORT APPLY k d e 60", EXPIRED)]);
}

#[test]
fn no_first_write_comes_between_a_lock_and_its_end() {
    let refusal = "-TRYAGAIN an import is emptying the cluster; nothing was changed";
    for is_abandoned in [false, true] {
        let mut store = begun();
        store.check(&[
            ("IMPORT LOCK k a b", "0"),
            ("INCR own", refusal),
            ("IMPORT APPLY k b c 0 0 1 FLUSHALL", "[]"),
            ("INCR own", refusal),
        ]);
        match is_abandoned {
            true => store.advance(super::LEASE + 1),
            false => store.check(&[("IMPORT UNLOCK k c d", "0")]),
        }
        store.check(&[("INCR own", "1")]);
    }
    let lock = ("IMPORT LOCK k a b", "1");
    begun().check(&[("INCR own", "1"), lock, lock, ("INCR own", "2")]);
}

#[test]
fn the_writes_of_clients_are_never_flushed() {
    let refusal = "ERR the cluster has data that is not from the source";
    begun().check(&[
        ("IMPORT APPLY k a b 0 0 1 FLUSHALL 0 3 SET s v", "[]"),
        ("SORT l", "[]"),
        ("GEORADIUS g 1 1 1 km", "[]"),
        ("IMPORT BEGIN k b a EXCLUSIVE", "OK"),
        ("IMPORT CLEAR k a c", "0"),
        ("SET own 1", "OK"),
        ("IMPORT APPLY k c d 0 1 1 FLUSHDB 0 3 SWAPDB 1 2", "[]"),
        ("IMPORT BEGIN k d e EXCLUSIVE", &format!("-{refusal}")),
        ("IMPORT CLEAR k d e", &format!("-{refusal}")),
        ("IMPORT BEGIN k d e SHARED", "-CONFLICT clients have written during an unfinished import"),
        ("IMPORT ABANDON k", "OK"),
        ("IMPORT BEGIN k '' e EXCLUSIVE", &format!("-{refusal}")),
        ("IMPORT BEGIN k '' e SHARED", "OK"),
        ("IMPORT APPLY k e f 0 0 1 FLUSHALL", &format!(r#"["FLUSHALL: {refusal}"]"#)),
        ("INCR own", "2"),
    ]);
}

#[test]
fn a_batch_that_uses_a_key_of_a_client_is_undone_and_ends_the_import() {
    let library = "FUNCTION LOAD '#!lua name=l\nredis.register_function(\"f\", function() end)'";
    for (client, source) in [
        ("EXPIRE s 99", "0 2 DEL s"),
        ("DEL s", "0 3 SET s v"),
        ("DEL absent", "0 3 SET absent v"),
        ("UNLINK none absent", "0 3 SET absent v"),
        ("SINTERSTORE absent none", "0 3 SET absent v"),
        ("ZUNIONSTORE absent 1 none", "0 3 SET absent v"),
        ("ZRANGESTORE absent none 0 1", "0 3 SET absent v"),
        ("SORT none STORE absent", "0 3 SET absent v"),
        ("GEORADIUS none 1 1 1 km STORE absent", "0 3 SET absent v"),
        ("BITOP OR absent none", "0 3 SET absent v"),
        ("SADD t a", "0 2 DEL t"),
        ("SMOVE t t a", "0 3 SREM t a"),
        ("SMOVE t same a", "0 3 SREM same a"),
        ("GETEX s PERSIST", "0 3 EXPIRE s 9"),
        ("BITFIELD s SET u8 0 49", "0 3 SET s 2"),
        ("SPOP t", "0 3 SUNIONSTORE u t"),
        ("RENAME s r", "0 2 DEL r"),
        ("RENAME s r", "0 2 INCR s"),
        ("MOVE s 3", "3 2 DEL s"),
        ("COPY s s DB 3", "0 3 MOVE s 3"),
        ("SET wa 1", "0 6 SORT t BY w* STORE u"),
        ("SET t text", "0 3 SADD t c"),
        ("EVAL 'redis.call(\"INCR\", \"n\")' 0", "0 2 INCR n"),
        ("DEL s", "0 1 FLUSHDB"),
        ("SET n 1", "5 1 FLUSHALL"),
        ("MOVE s 3", "0 3 SWAPDB 2 3"),
        (library, "0 3 FUNCTION DELETE l"),
        (library, "0 2 FUNCTION FLUSH"),
    ] {
        let mut store = begun();
        store.check(&[("IMPORT APPLY k a b 0 0 3 SET s 1 0 4 SADD t a b 0 3 SADD same a", "[]")]);
        assert!(!store.run(client).starts_with('-'), "{client}");
        store.check(&[("IMPORT APPLY k b c 0 0 2 INCR other 9 3 SET s 1", "[]")]);
        let reply = store.run(&format!("IMPORT APPLY k c d 0 0 2 INCR other {source}"));
        assert!(reply.starts_with(CONFLICT), "{client}, {source}: {reply}");
        store.check(&[("GET other", r#""1""#), ("IMPORT END k c 'd log complete'", CONFLICT)]);
        assert_eq!(store.element_rows(), 0);
    }
}

#[test]
fn every_command_that_changes_a_key_tells_the_import() {
    let (plain, mut importing) = (growth::store(400), growth::store(400));
    importing.check(&[("IMPORT BEGIN k '' a SHARED", "OK")]);
    let several_streams = "XREADGROUP GROUP new c COUNT 1 STREAMS x x > >";
    let mut writers = 0;
    for line in growth::lines(growth::BOUNDED).chain([several_streams]) {
        let mut run = RunWriter::new(&plain.header);
        run.command(0, split(line), false, 0);
        let writes = |store: &Store| store.effects(&[run.as_bytes()]).writes;
        if writes(&plain).iter().any(|it| it.0 != Table::Parts || it.1[0] == ELEMENT) {
            let row =
                writes(&importing).into_iter().find(|it| it.0 == Table::Parts && *it.1 == *ROW);
            let import = row.and_then(|it| ImportState::decode(&it.2?));
            assert!(import.is_some_and(|it| it.has_client_writes()), "{line}");
            writers += 1;
        }
    }
    assert!(writers > 90, "only {writers} commands have written");
}

#[test]
fn a_write_after_a_failure_is_not_overwritten_by_the_next_import() {
    let refusal = "-CONFLICT clients have written during an unfinished import";
    for kind in ["EXCLUSIVE", "SHARED"] {
        for (client, reply) in [("GET n", "OK"), ("SET n 2", refusal)] {
            let mut store = Store::newest();
            store.check(&[
                (&format!("IMPORT BEGIN k '' a {kind}"), "OK"),
                ("IMPORT APPLY k a b 0 0 3 SET n 1 0 5 SET s v PXAT 50", "[]"),
            ]);
            store.advance(super::LEASE + 1);
            store.element_rows();
            store.check(&[("IMPORT APPLY k b c 0", EXPIRED)]);
            store.run(client);
            store.check(&[("IMPORT BEGIN k b c SHARED", reply)]);
            assert_eq!(store.element_rows(), 0);
        }
    }
}

#[test]
fn a_script_is_no_read_if_the_import_has_to_know_of_its_write() {
    for (call, is_recorded) in [
        ("'DEL', 'k'", true),
        ("'SREM', 'k', 1", true),
        ("'FLUSHDB'", true),
        ("'LPOP', 'k'", false),
    ] {
        let needs_write = [Store::newest(), begun()].map(|store| {
            let mut run = RunWriter::new(&store.header);
            run.command(0, ["EVAL", &format!("redis.call({call})"), "0"], false, 0);
            show(&store.read(run.as_bytes(), 100))
        });
        assert_eq!(needs_write, ["nil", if is_recorded { "NeedsWrite" } else { "nil" }], "{call}");
    }
}

#[test]
fn reads_and_refused_writes_leave_a_key_to_the_import() {
    let mut store = begun();
    store.check(&[("IMPORT APPLY k a b 0 0 3 SET s v", "[]")]);
    let pops = ["LPOP l", "LPOP l 2", "BLPOP l 0", "SPOP l 2", "ZPOPMIN l", "LMPOP 1 l LEFT"];
    for line in ["GET s", "SET s w NX", "INCR s", "COPY s t"].into_iter().chain(pops) {
        store.run(line);
    }
    store.check(&[("IMPORT APPLY k b c 0 0 2 DEL s 0 3 RPUSH l a", "[]")]);
}

#[test]
fn the_keys_of_clients_expire_on_time_and_are_not_counted() {
    let mut store = begun();
    let batch = "IMPORT APPLY k a b 0 0 5 MSET s 1 t 1 0 5 SET due 7 PXAT 5";
    store.check(&[(batch, "[]"), ("SET lock 1 PX 10", "OK"), ("PEXPIRE s 10", "1")]);
    store.advance(11);
    store.check(&[("EXISTS lock s due", "1"), ("INCR due", "1"), ("MOVE t 1", "1")]);
    assert!(store.run("IMPORT INSPECT k").contains(", 3, [2, 1, 0, 0, "));
    store.check(&[("SET lock 1 PX 10", "OK")]);
    store.advance(super::LEASE);
    store.check(&[("GET lock", "nil"), ("IMPORT APPLY k b c 0", "[]")]);
}

#[test]
fn only_progress_delays_expiry() {
    for (next, left) in [("'c log 7' 5", "0"), ("'c log 8' 5", "1"), ("'c log 7' 6", "1")] {
        let mut store = begun();
        store.check(&[("IMPORT APPLY k a 'b log 7' 5 0 5 SET s v PXAT 50", "[]")]);
        store.advance(super::LEASE + 1);
        store.check(&[(&format!("IMPORT APPLY k 'b log 7' {next}"), "[]"), ("EXISTS s", left)]);
    }
}

#[test]
fn an_expired_field_and_a_flush_by_a_client_end_an_import() {
    let flushed = "-CONFLICT a client has flushed or swapped a database of the cluster";
    for (line, reply) in [("HLEN h", EXPIRED), ("SWAPDB 0 1", flushed), ("FLUSHALL", ENDED)] {
        let mut store = begun();
        let batch = "IMPORT APPLY k a b 0 0 6 HSET h f v g v 0 6 HPEXPIREAT h 70 FIELDS 1 f";
        store.check(&[(batch, "[]"), ("IMPORT END k b c", "OK")]);
        store.run(line);
        store.check(&[("IMPORT APPLY k c d 0", reply)]);
    }
}

#[test]
fn at_level_2_the_first_write_of_a_client_ends_the_import() {
    Store::at(Level::TWO).check(&[
        ("IMPORT BEGIN k '' a EXCLUSIVE", "OK"),
        ("IMPORT APPLY k a b 0 0 3 SET s 1", "[]"),
        ("INCR s", "2"),
        ("IMPORT APPLY k b c 0 0 2 DEL s", ENDED),
        ("IMPORT ABANDON k", "OK"),
        ("IMPORT STATE k", r#"["", 0, 0, 0]"#),
    ]);
}

#[test]
fn a_count_that_cuts_through_equal_distances_is_named() {
    let unknown = r#"["GEORADIUS g: ERR the source\'s order of equal distances is unknown"]"#;
    begun().check(&[
        ("IMPORT APPLY k a b 0 0 11 GEOADD g 1 1 a 1 1 b 1 1.1 c", "[]"),
        ("IMPORT APPLY k b c 0 0 10 GEORADIUS g 1 1 99 km COUNT 1 STORE m", unknown),
        ("IMPORT APPLY k c d 0 0 10 GEORADIUS g 1 1 99 km COUNT 2 STORE m", "[]"),
        ("ZRANGE m 0 -1", r#"["a", "b"]"#),
    ]);
}

#[test]
fn a_late_deadline_of_a_field_is_lowered_and_an_open_order_is_named() {
    let unknown = r#"["SORT l: ERR the source\'s order of equal ALPHA weights is unknown"]"#;
    begun().check(&[
        ("IMPORT APPLY k a b 0 0 4 HSET h f v 0 6 HEXPIREAT h 253402300799 FIELDS 1 f", "[]"),
        ("HPEXPIRETIME h FIELDS 1 f", "[70368744177663]"),
        ("IMPORT APPLY k b c 0 0 5 RPUSH l a a b 0 7 SORT l BY w* ALPHA STORE m", unknown),
        ("IMPORT APPLY k c d 0 0 3 SET wa x 0 7 SORT l BY w* ALPHA STORE m", "[]"),
    ]);
}

#[test]
fn rows_keep_their_bytes() {
    let old = b"\0\0\0\0\0\0\0\x05\0\0\0\0\0\x10\x2c\xa0\0\0\0\0\0\0\0\x01\x01\0b";
    let guard = b"\xff\0\0\0\0\0\0\0\x01\0\0\0\0\x01\x01\0";
    let keys = [(b"\0s".into(), vec![]), (vec![255, 0], (1_u128 << 64).to_be_bytes().into())];
    for (level, start, keys) in [(Level::TWO, &[][..], &[][..]), (Level::THREE, guard, &keys)] {
        let mut store = Store::at(level);
        store.check(&[("IMPORT BEGIN k '' a SHARED", "OK"), ("IMPORT APPLY k a b 5 0 0", "[]")]);
        store.run("SET s v");
        let row = store.rows.get(Table::Parts, b"i").unwrap().value.to_vec();
        assert_eq!(row, [start, old].concat());
        assert_eq!(ImportState::decode(&row).unwrap().encode(), row);
        assert_eq!(store.elements(), keys);
    }
}
