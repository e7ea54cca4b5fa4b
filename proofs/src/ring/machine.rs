//! Runs the models' [simplified state machine](crate::machine) on a single ring register, which
//! holds the key `y`.

use crate::machine::{INTACT, Snapshot};
use chainring_model::kv::{Batch, Key, Table, Value};
use chainring_model::ring::{Executed, Machine};

/// The state machine with which a model's gateways execute batches on a register.
#[derive(Debug)]
pub(super) struct OfRegister;

impl Machine for OfRegister {
    fn execute(&self, batch: &Batch, _: &Key, version: u64, value: Option<&Value>) -> Executed {
        let effects = INTACT.execute(batch, version + 1, &rows(version, value));
        let write = effects.write(&y()).map(|row| {
            row.map(|row| match row.strip_suffix(b"!") {
                Some(digits) => Value::from(digits).annotated(Some(0), None),
                None => row.clone(),
            })
        });
        Executed::new(write, effects.replies)
    }

    fn read(&self, batch: &Batch, _: &Key, value: Option<&Value>) -> Vec<Value> {
        batch.runs.iter().map(|run| INTACT.read(run, usize::MAX, &rows(0, value))).collect()
    }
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
