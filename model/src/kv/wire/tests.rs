use super::*;
use crate::chain;
use crate::kv::{Batch, Effects};
use serde::de::DeserializeOwned;
use std::fmt::Debug;

fn row(table: Table, name: &str) -> Key {
    Key::of(table, name.as_bytes().into())
}

fn encoded(value: &impl Serialize) -> Option<Vec<u8>> {
    bincode::serde::encode_to_vec(value, bincode::config::standard()).ok()
}

/// Serializes a value, and checks that it deserializes unchanged.
#[track_caller]
fn bytes<T: Debug + DeserializeOwned + PartialEq + Serialize>(value: T) -> Vec<u8> {
    let bytes = encoded(&value).expect("it is serialized");
    let read = bincode::serde::decode_from_slice(&bytes, bincode::config::standard());
    assert_eq!(read.ok(), Some((value, bytes.len())));
    bytes
}

#[test]
fn values_without_batches_keep_their_released_bytes() {
    let v = || Value::from("v");
    for (op, wanted) in [
        (Op::Get, &b"\x00"[..]),
        (Op::Put(v()), b"\x01\x01v"),
        (Op::Create(v()), b"\x02\x01v"),
        (Op::Update(v()), b"\x03\x01v"),
        (Op::Delete, b"\x04"),
        (Op::CompareAndSwap { expected: v(), new: "w".into() }, b"\x05\x01v\x01w"),
        (Op::Increment(1), b"\x06\x02"),
    ] {
        assert_eq!(bytes(op), wanted);
    }
    for (outcome, wanted) in [
        (Outcome::Value(v()), &b"\x00\x01v"[..]),
        (Outcome::Done, b"\x01"),
        (Outcome::Number(1), b"\x02\x02"),
        (Outcome::Refused(Refusal::Absent), b"\x03\x00"),
        (Outcome::Unknown, b"\x04"),
    ] {
        assert_eq!(bytes(outcome), wanted);
    }
    assert_eq!(bytes(chain::Key::Data("k".into())), b"\x05\x01k");
    assert_eq!(bytes(chain::Key::Tombstone("k".into())), b"\x08\x01k");
    assert_eq!(bytes(chain::Key::Term), b"\x09");
}

#[test]
fn batches_and_the_tables_of_keys_come_back_as_they_were() {
    let keys = [Table::Plain, Table::Keys, Table::Parts].map(|table| row(table, "k"));
    let writes = keys.clone().into_iter().zip([Some("v".into()), None, Some("".into())]);
    let mut effects = Effects::new(writes.collect(), 2, vec!["r".into()]);
    effects.messages.push("m".into());
    let wanted =
        b"\x07\x01\x03\x00\x01k\x01\x01v\x01\x01k\x00\x02\x01k\x01\x00\x02\x01\x01r\x01\x01m";
    assert_eq!(bytes(Op::of_effects(effects)), wanted);
    assert_eq!(bytes(Op::of_written(keys.to_vec())), b"\x07\x02\x03\x00\x01k\x01\x01k\x02\x01k");
    assert_eq!(bytes(Outcome::of_runs(vec![None, Some("r".into())])), b"\x05\x03\x02\x00\x01\x01r");
    bytes(Op::of_batch(Batch::writing(vec!["run".into()], vec!["script".into()])));
    bytes(Op::of_batch(Batch::reading(vec!["run".into()])));
    assert_eq!(bytes(chain::Key::Data(keys[1].clone())), b"\x0a\x01\x01k");
    assert_eq!(bytes(chain::Key::Tombstone(keys[2].clone())), b"\x0b\x02\x01k");
}

#[test]
fn values_that_would_not_round_trip_are_not_serialized() {
    let Op::Put(payload) = Op::of_written(Vec::new()) else { panic!("a payload is in a put") };
    assert_eq!((encoded(&row(Table::Keys, "k")), encoded(&payload)), (None, None));
}

#[test]
fn a_register_without_a_deadline_has_the_bytes_that_it_always_had() {
    let content = |value| crate::ring::Content { version: 3, value, recent: Vec::new() };
    assert_eq!(bytes(content(None)), [3, 0, 0]);
    assert_eq!(bytes(content(Some("v".into()))), [3, 1, 1, b'v', 0]);
    let annotated = Value::from("v").annotated(Some(1), Some("k".into()));
    assert_eq!(bytes(content(Some(annotated.clone()))), [3, 2, 1, b'v', 1, 2, 1, 1, b'k', 0]);
    assert_eq!(Op::Put(annotated).bytes(), 1);
}

#[test]
fn the_proposals_of_a_batch_stay_in_their_gateway() {
    let op = Op::of_batch(Batch::writing(vec!["run".into()], Vec::new()));
    let proposed = op.with_proposal(Outcome::Done).with_proposal(Outcome::Unknown);
    assert_eq!(proposed.proposals(), (&op, &[Outcome::Done, Outcome::Unknown][..]));
    assert_eq!((proposed.bytes(), encoded(&proposed)), (3, None));
}
