use super::*;
use crate::kv::{Refusal, Table};

fn long(bytes: usize) -> Value {
    vec![b'v'; bytes].into()
}

/// Returns values of this total length, which share their memory.
pub fn values_of(bytes: usize) -> Vec<Value> {
    const EACH: usize = 1 << 20;
    [vec![long(bytes % EACH)], vec![long(EACH); bytes / EACH]].concat()
}

fn key(table: Table, bytes: usize) -> Key {
    Key::of(table, vec![b'k'; bytes].into())
}

fn writing(writes: Vec<(Key, Option<Value>)>) -> Effects {
    Effects::new(writes, 0, Vec::new())
}

#[test]
fn each_kind_of_payload_is_that_kind_alone_and_no_operation_on_a_key() {
    let mut effects = Effects::new(vec![("key".into(), Some(long(10)))], 1, vec![long(100)]);
    effects.messages.push(long(1000));
    for (op, kinds, bytes) in [
        (Op::of_batch(Batch::writing(vec![long(1)], vec![long(2)])), "batch", 3),
        (Op::of_batch(Batch::reading(vec![long(1), long(4)])), "batch read", 5),
        (Op::of_effects(effects), "effects", 1113),
        (Op::of_written(vec!["a".into(), "bc".into()]), "written", 3),
        (Op::Put(long(6)), "plain", 6),
        (Op::Get, "plain read", 0),
    ] {
        let all = [
            ("batch", op.batch().is_some()),
            ("effects", op.effects().is_some()),
            ("written", op.written().is_some()),
            ("plain", op.is_plain()),
            ("read", op.is_read()),
        ];
        let found: Vec<_> = all.iter().filter(|(_, is)| *is).map(|(kind, _)| *kind).collect();
        assert_eq!((&found.join(" ")[..], op.bytes()), (kinds, bytes));
        assert_eq!(op.check(&"".into()).is_ok(), op.is_plain(), "{op:?}");
    }
    assert_eq!(Op::Get.check(&key(Table::Keys, 1)), Err(Refusal::TooLarge));
}

#[test]
fn the_outcome_of_a_batch_has_its_replies_and_is_no_value_of_a_key() {
    let outcome = Effects::new(Vec::new(), 0, vec![long(2), long(3)]).outcome();
    assert_eq!(outcome.replies(), Some(&[Some(long(2)), Some(long(3))][..]));
    assert_eq!(outcome.reply_bytes(), 5);
    let plain = Outcome::Value(long(2));
    assert_eq!((plain.replies(), plain.reply_bytes()), (None, 0));
    let Outcome::Value(payload) = outcome else { panic!("{outcome:?}") };
    assert!(payload.is_empty() && payload != Value::from(""));
    assert!(!is_storable(&"key".into(), Some(&payload)) && !Op::Create(payload).is_plain());
}

#[test]
fn a_batch_and_its_effects_fit_up_to_their_bounds_exactly() {
    for (more, fits) in [(0, true), (1, false)] {
        let half = |more| values_of(LARGE_BATCH_BYTES / 2 + more);
        assert_eq!(Batch::writing(half(0), half(more)).fits(), fits);
        let effects = Effects { messages: half(more), ..Effects::new(Vec::new(), 0, half(0)) };
        assert_eq!(effects.fits(), fits);
        assert_eq!(writing(vec![("".into(), Some(long(MAX_ROW_BYTES + more)))]).fits(), fits);
        for (table, longest) in [(Table::Plain, MAX_KEY_BYTES), (Table::Parts, MAX_KEY_BYTES - 1)] {
            assert_eq!(writing(vec![(key(table, longest + more), None)]).fits(), fits);
        }
        let rows = (0..MAX_WRITES + more).map(|it| (it.to_be_bytes()[..].into(), None));
        let replying = Effects::new(Vec::new(), 0, values_of(MAX_BATCH_BYTES + more));
        for effects in [writing(rows.collect()), replying] {
            assert_eq!((effects.fits(), effects.is_large()), (true, !fits));
        }
    }
}

#[test]
fn writes_are_in_ascending_order_and_one_a_row() {
    let fits = |keys: [&str; 2]| writing(keys.map(|key| (key.into(), None)).into()).fits();
    assert!(fits(["a", "b"]) && !fits(["b", "a"]) && !fits(["a", "a"]));
}
