//! Tests of the models' machine, and of the batches that stand for single operations.

use chainring_model::kv::{Batch, Key, Op, OpId, Outcome, Table, Value};
use chainring_model::machine::{Order, Range, Rows};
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

/// Rows in which `get_with` finds the number 7 at every key, and `get` finds nothing.
struct Lent;

impl Rows for Lent {
    fn get(&self, _: &Key) -> Option<(u64, Value)> {
        None
    }

    fn get_with(&self, _: Table, _: &[u8], each: &mut dyn FnMut(u64, &[u8])) {
        each(1, b"7");
    }

    fn scan(&self, _: Range<'_>, _: Order, _: usize) -> Vec<(Key, u64, Value)> {
        Vec::new()
    }

    fn keys(&self) -> u64 {
        3
    }
}

#[test]
fn the_machine_reads_rows_as_a_node_does() {
    for (run, reply) in [("get x", "7"), ("GET k", "$7")] {
        assert_eq!(INTACT.read(&run.into(), usize::MAX, &Lent), reply.into());
    }
    for (run, reply) in [("incr x", "8"), ("INCRBY k 1", ":8")] {
        let effects = INTACT.execute(&Batch::writing(vec![run.into()], Vec::new()), 2, &Lent);
        assert_eq!((effects.replies, effects.keys), (vec![reply.into()], 3));
    }
}
