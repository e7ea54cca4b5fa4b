//! Runs the models' [simplified state machine](crate::machine) on a single ring register.
//!
//! A [single command](single) works on any key. Other batches work on the key `y`.

use crate::machine::{INTACT, Snapshot, single};
use chainring_model::kv::{Batch, Key, Op, Table, Value};
use chainring_model::ring::{Executed, Machine};

/// The key whose values carry a write time, an expiry time and a name, as a node's values may. A
/// command that finds one of them missing replies with an error, which no history explains.
pub(super) const ANNOTATED_KEY: &str = "z";

/// The expiry time of [`ANNOTATED_KEY`], which no command reaches.
pub(super) const DEADLINE: i64 = 9;

/// The state machine with which a model's gateways execute batches on a register.
#[derive(Debug)]
pub(super) struct OfRegister;

impl Machine for OfRegister {
    fn execute(&self, batch: &Batch, key: &Key, version: u64, value: Option<&Value>) -> Executed {
        if let Some((_, op)) = single::parse(&batch.runs) {
            let (write, reply) = apply(key, &op, value);
            let write = write.map(|value| value.map(|value| stored(key, value, version + 1)));
            return Executed::new(write, vec![reply]);
        }
        let effects = INTACT.execute(batch, version + 1, &rows(version, value));
        let write = effects.write(&y()).map(|row| {
            row.map(|row| match row.strip_suffix(b"!") {
                Some(digits) => Value::from(digits).annotated(Some(0), None),
                None => row.clone(),
            })
        });
        Executed::new(write, effects.replies)
    }

    fn read(&self, batch: &Batch, key: &Key, value: Option<&Value>) -> Vec<Value> {
        if let Some((_, op)) = single::parse(&batch.runs) {
            return vec![apply(key, &op, value).1];
        }
        batch.runs.iter().map(|run| INTACT.read(run, usize::MAX, &rows(0, value))).collect()
    }
}

/// Returns a value as a single command stores it in this version of a register. The version stands
/// for the write time, so it shows which version the gateway has told the machine.
pub(super) fn stored(key: &Key, value: Value, version: u64) -> Value {
    if **key != *ANNOTATED_KEY.as_bytes() {
        return value;
    }
    value.annotated_at(Some(version.cast_signed()), Some(DEADLINE), Some(ANNOTATED_KEY.into()))
}

/// Applies a single command to the register of `key`. Returns the write, if any, and the reply.
fn apply(key: &Key, op: &Op, value: Option<&Value>) -> (Option<Option<Value>>, Value) {
    let bytes = value.map(|value| Value::of(value.clone().into_shared()));
    let version = value.and_then(Value::time).unwrap_or(0).cast_unsigned();
    if bytes.clone().map(|bytes| stored(key, bytes, version)).as_ref() != value {
        return (None, "error: a value without its annotations".into());
    }
    single::apply(op, bytes.as_ref())
}

fn y() -> Key {
    Key::of(Table::Keys, b"y".as_slice().into())
}

/// Converts a register to the state machine's rows. A trailing `!` marks a value that has an expiry
/// time.
fn rows(version: u64, value: Option<&Value>) -> Snapshot {
    let row = |value: &Value| {
        let mark: &[u8] = if value.deadline().is_some() { b"!" } else { b"" };
        (y(), (version, [value, mark].concat().into()))
    };
    Snapshot(value.map(row).into_iter().collect())
}
