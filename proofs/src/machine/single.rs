//! Batches of a single command, which do what one [`Op`] does.
//!
//! A model is written with operations, and sends each as such a batch. The actors then take the
//! steps that they take in a node, and the history is still checked key by key.
//!
//! | operation | command | reply, unless it is refused |
//! |---|---|---|
//! | get | `GET K` | `$V` |
//! | put; create; update | `SET K V`; `SET K V NX`; `SET K V XX` | `+OK` |
//! | compare-and-swap | `SET K V IFEQ OLD` | `+OK` |
//! | delete | `DEL K` | `+OK` |
//! | increment | `INCRBY K N` | `:SUM` |
//!
//! A refused command writes nothing, and replies with the reason, as in `-Absent`.

use chainring_model::kv::{Batch, Effects, Key, Op, Outcome, Refusal, Value};
use chainring_model::machine::{Rows, copy_row};

/// The refusals that [`Op::apply`] returns.
const REFUSALS: [Refusal; 5] =
    [Refusal::Absent, Refusal::Exists, Refusal::Mismatch, Refusal::NotANumber, Refusal::Overflow];

/// Returns the words of the command that does what `op` does.
pub(crate) fn command(key: &Key, op: &Op) -> Vec<Vec<u8>> {
    let number;
    let words: &[&[u8]] = match op {
        Op::Get => &[b"GET", key],
        Op::Put(value) => &[b"SET", key, value],
        Op::Create(value) => &[b"SET", key, value, b"NX"],
        Op::Update(value) => &[b"SET", key, value, b"XX"],
        Op::CompareAndSwap { expected, new } => &[b"SET", key, new, b"IFEQ", expected],
        Op::Delete => &[b"DEL", key],
        Op::Increment(by) => {
            number = Value::from(*by);
            &[b"INCRBY", key, &number]
        }
    };
    words.iter().map(|word| word.to_vec()).collect()
}

/// Returns the batch that does what `op` does. Returns `None` if `op` is already a batch, or if its
/// key or a value contains a space.
pub fn batch(key: &Key, op: &Op) -> Option<Op> {
    let words = command(key, op);
    if !op.is_plain() || words.iter().any(|word| word.contains(&b' ')) {
        return None;
    }
    let runs = vec![words.join(&b' ').into()];
    let batch = if op.is_read() { Batch::reading(runs) } else { Batch::writing(runs, Vec::new()) };
    Some(Op::of_batch(batch))
}

/// Replaces an operation on a chain with its [`batch`].
pub(crate) fn convert_for_chain(key: &mut Key, op: &mut Op) {
    if let Some(batch) = batch(key, op) {
        (*key, *op) = (Batch::chain_key(), batch);
    }
}

/// Replaces an operation on a ring with its [`batch`].
pub(crate) fn convert_for_ring(key: &Key, op: &mut Op) {
    if let Some(batch) = batch(key, op) {
        *op = batch;
    }
}

/// Returns the key and the operation, if `op` is a batch of a single command.
pub fn operation(op: &Op) -> Option<(Key, Op)> {
    parse(&op.batch()?.runs)
}

/// Returns the key and the operation, if these runs are a single command.
pub(crate) fn parse(runs: &[Value]) -> Option<(Key, Op)> {
    let [run] = runs else { return None };
    let (key, op) = match run.split(|byte| *byte == b' ').collect::<Vec<_>>()[..] {
        [b"GET", key] => (key, Op::Get),
        [b"SET", key, value] => (key, Op::Put(value.into())),
        [b"SET", key, value, b"NX"] => (key, Op::Create(value.into())),
        [b"SET", key, value, b"XX"] => (key, Op::Update(value.into())),
        [b"SET", key, new, b"IFEQ", expected] => {
            (key, Op::CompareAndSwap { expected: expected.into(), new: new.into() })
        }
        [b"DEL", key] => (key, Op::Delete),
        [b"INCRBY", key, by] => (key, Op::Increment(Value::from(by).as_number()?)),
        _ => return None,
    };
    Some((key.into(), op))
}

/// Applies an operation to a value. Returns the write, if there is one, and the reply.
pub(crate) fn apply(op: &Op, value: Option<&Value>) -> (Option<Option<Value>>, Value) {
    let (next, outcome) = op.apply(value);
    let (writes, reply) = match outcome {
        Outcome::Value(value) => (false, [b"$", &value[..]].concat()),
        Outcome::Done => (true, b"+OK".to_vec()),
        Outcome::Number(sum) => (true, format!(":{sum}").into_bytes()),
        Outcome::Refused(refusal) => (false, format!("-{refusal:?}").into_bytes()),
        Outcome::Unknown => unreachable!("an operation that is applied has an outcome"),
    };
    (writes.then_some(next), reply.into())
}

/// Executes an operation on a chain's rows.
pub(super) fn execute(key: Key, op: &Op, rows: &dyn Rows) -> Effects {
    let before = copy_row(rows, &key).map(|(_, value)| value);
    let (write, reply) = apply(op, before.as_ref());
    let exists = write.as_ref().unwrap_or(&before).is_some();
    let keys = (rows.keys() + u64::from(exists)).saturating_sub(before.is_some().into());
    Effects::new(write.map(|value| (key, value)).into_iter().collect(), keys, vec![reply])
}

/// Returns the operation's outcome, if `replies` answers a batch of a single command.
pub fn outcome(replies: &Outcome) -> Option<Outcome> {
    let [Some(reply)] = replies.replies()? else { return None };
    match reply.split_first()? {
        (b'$', value) => Some(Outcome::Value(value.into())),
        (b'+', b"OK") => Some(Outcome::Done),
        (b':', sum) => Value::from(sum).as_number().map(Outcome::Number),
        (b'-', reason) => {
            let is_named = |refusal: &Refusal| format!("{refusal:?}").as_bytes() == reason;
            REFUSALS.into_iter().find(is_named).map(Outcome::Refused)
        }
        _ => None,
    }
}

/// Decodes the reply to a batch of a single command, and returns any other outcome as it is.
pub(crate) fn decoded(told: &Outcome) -> Outcome {
    outcome(told).unwrap_or_else(|| told.clone())
}
