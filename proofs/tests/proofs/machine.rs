//! Tests of the batches that stand for single operations.

use chainring_model::kv::{Key, Op, OpId, Outcome, Value};
use chainring_proofs::history::linearizable::Linearizations;
use chainring_proofs::machine::{INTACT, Snapshot, single};

#[test]
fn a_batch_of_one_command_does_what_its_operation_does() {
    let (key, new) = (Key::from("k"), || Value::from("NX"));
    let swap = |expected: &str| Op::CompareAndSwap { expected: expected.into(), new: new() };
    let writes = [Op::Put(new()), Op::Create(new()), Op::Update(new()), swap("1"), swap("")];
    let others = [Op::Get, Op::Delete, Op::Increment(-2), Op::Increment(i64::MAX)];
    for op in writes.into_iter().chain(others) {
        let sent = single::batch(&key, &op).expect("it has no space");
        assert_eq!(single::operation(&sent), Some((key.clone(), op.clone())));
        assert_eq!((sent.is_read(), single::batch(&key, &sent)), (op.is_read(), None));
        for value in [None, Some(Value::from("1")), Some(Value::from(""))] {
            let rows = Snapshot(value.iter().map(|it| (key.clone(), (1, it.clone()))).collect());
            let effects = INTACT.execute(sent.batch().expect("a batch"), 2, &rows);
            let (next, outcome) = op.apply(value.as_ref());
            assert_eq!(effects.write(&key).unwrap_or(value.as_ref()), next.as_ref(), "{op:?}");
            assert_eq!(effects.keys, u64::from(next.is_some()), "{op:?}");
            assert_eq!(single::outcome(&effects.outcome()), Some(outcome));
        }
    }
    assert_eq!(single::batch(&key, &Op::Put("a NX".into())), None);
}

#[test]
fn the_outcome_of_an_operation_does_not_answer_a_batch() {
    let is_possible = |outcome: Outcome| {
        let id = OpId { gateway: 0.into(), incarnation: 1, lane: 0, seq: 1 };
        let mut key = Linearizations::default();
        key.invoke(id, single::batch(&"k".into(), &Op::Put("a".into())).expect("a batch"));
        key.end(id, &outcome);
        key.is_possible()
    };
    assert!(is_possible(Outcome::of_runs(vec![Some("+OK".into())])) && !is_possible(Outcome::Done));
}
