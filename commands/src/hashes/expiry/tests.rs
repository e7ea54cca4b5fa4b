use crate::testing::{Store, show, split};
use crate::{RunWriter, recreate};

fn with_hash() -> Store {
    let mut store = Store::newest();
    store.check(&[("HSET h a 1 b 2 c 3", "3"), ("HPEXPIRE h 1500 FIELDS 2 a x", "[1, -2]")]);
    store
}

#[test]
fn deadlines_are_set_read_kept_and_cleared() {
    with_hash().check(&[
        ("HTTL h FIELDS 3 a b x", "[2, -1, -2]"),
        ("HEXPIRE h 9 GT FIELDS 2 a b", "[1, 0]"),
        ("HEXPIRE h 10 LT FIELDS 2 a b", "[0, 1]"),
        ("HEXPIRE h 0 NX FIELDS 3 a c c", "[0, 2, -2]"),
        ("HINCRBY h a 1", "2"),
        ("HSET h b 5", "0"),
        ("HPEXPIRETIME h FIELDS 2 a b", "[1009000, -1]"),
        ("HSETEX h FNX FIELDS 2 a 1 d 1", "0"),
        ("HSETEX h FXX KEEPTTL FIELDS 1 a 7", "1"),
        ("HPERSIST h FIELDS 2 a a", "[1, -1]"),
        ("HGETEX h PX 5 FIELDS 2 a x", r#"["7", nil]"#),
        ("HSETEX h PX 6 FIELDS 1 d 4", "1"),
        ("HPTTL h FIELDS 2 a d", "[5, 6]"),
        ("HSETEX h FIELDS 1 d 4", "1"),
        ("HGETEX h PERSIST FIELDS 1 a", r#"["7"]"#),
        ("HPTTL h FIELDS 2 a d", "[-1, -1]"),
        ("HGETDEL h FIELDS 4 a a b d", r#"["7", nil, "5", "4"]"#),
        ("EXISTS h", "0"),
        ("HTTL h FIELDS 2 a", "-ERR The `numfields` parameter must match the number of arguments"),
        (
            "HPEXPIREAT h 70368744177664 FIELDS 1 a",
            "-ERR invalid expire time in 'hpexpireat' command",
        ),
    ]);
}

#[test]
fn a_due_field_is_deleted_by_a_write_or_hidden_from_a_read_that_asks_for_that() {
    let mut store = with_hash();
    store.notify_all();
    store.advance(1500);
    store.check(&[("HLEN h", "3")]);
    store.advance(1);
    for (hides_due, expected) in [(false, "NeedsWrite"), (true, r#"["b", "c"]"#)] {
        store.header.hides_due = hides_due;
        let mut run = RunWriter::new(&store.header);
        run.command(0, split("HKEYS h"), false, 0);
        assert_eq!(show(&store.read(run.as_bytes(), 100)), expected);
    }
    store.check(&[("HINCRBY h a 5", "5"), ("HTTL h FIELDS 1 a", "[-1]")]);
    assert_eq!(store.messages, ["__keyevent@0__:hexpired h", "__keyevent@0__:hincrby h"]);
}

#[test]
fn sweeps_expire_fields_in_slices_also_of_an_old_hash_and_its_copies() {
    let mut store = Store::at(crate::Level::ONE);
    store.fill("HSET h", 0..1000, |n| format!("{n} v"));
    assert!(store.run("HEXPIRE h 1 FIELDS 1 0").contains("feature level 2"));
    store.upgrade();
    store.fill("HEXPIRE h 1 FIELDS 1000", 0..1000, |n| n.to_string());
    store.check(&[("COPY h copy DB 3", "1"), ("RENAME h other", "OK")]);
    store.advance(1001);
    assert_eq!(show(&store.execute(RunWriter::sweep)), "1");
    store.check(&[("DBSIZE", "1")]);
    assert_eq!((store.parts(), store.run("DBSIZE")), (0, "0".into()));
}

#[test]
fn a_backup_has_the_deadlines_of_fields() {
    let (mut store, mut copy) = (with_hash(), Store::newest());
    store.check(&[("HEXPIRE h 7 FIELDS 1 c", "[1]"), ("EXPIRE h 5", "1")]);
    let restored = recreate(&store.rows, |_, _, words| {
        copy.run_words(words);
        Ok(())
    });
    restored.unwrap();
    copy.check(&[("HPTTL h FIELDS 3 a b c", "[1500, -1, 7000]"), ("TTL h", "5")]);
}

#[test]
fn sweeps_end_the_refusal_of_a_hash_with_more_due_fields_than_a_command_may_delete() {
    let mut store = with_hash();
    store.fill("HSETEX h PX 1 FIELDS 1000", 0..1000, |n| format!("{n} v"));
    store.header.limits.as_mut().unwrap().work = 500;
    store.advance(2);
    assert!(store.run("HLEN h").contains("`command-work`"));
    store.parts();
    store.check(&[("HLEN h", "3")]);
}
