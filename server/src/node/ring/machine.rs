//! Implements the ring's per-key state machine with Redis commands, converting between the types of
//! the `model` and `commands` crates.

use crate::node::inputs::{Step, note_size, with_inputs};
use chainring_commands::limits::ENTRY_TARGET_BYTES;
use chainring_commands::register::{self, Held, Register};
use chainring_model::kv::{Batch, Key, Value};
use chainring_model::ring::{Executed, Machine};

/// The state machine with which a ring's gateway executes Redis commands.
#[derive(Debug)]
pub(super) struct Redis;

impl Machine for Redis {
    fn execute(&self, batch: &Batch, key: &Key, version: u64, value: Option<&Value>) -> Executed {
        let [runs, scripts] = [&batch.runs, &batch.shared]
            .map(|parts| parts.iter().map(|part| &part[..]).collect::<Vec<_>>());
        let register = Register::new(key, version, value.map(held));
        let (write, replies) =
            with_inputs(Step::Write, |inputs| register.execute_with(inputs, &runs, &scripts));
        let after = write.as_ref().unwrap_or(&register.held);
        let fetched = register.held.as_ref().map_or(0, |held| held.value.len());
        note_size(key, fetched, after.as_ref().map_or(0, |held| held.value.len()));
        let replies = replies.into_iter().map(Value::from).collect();
        Executed::new(write.map(|held| held.map(stored)), replies)
    }

    fn read(&self, batch: &Batch, key: &Key, value: Option<&Value>) -> Vec<Value> {
        let fetched = value.map_or(0, |value| value.len());
        note_size(key, fetched, fetched);
        let register = Register::new(key, 0, value.map(held));
        let mut room = ENTRY_TARGET_BYTES;
        let reply = |run: &Value| {
            let reply = with_inputs(Step::Read, |inputs| register.read_with(inputs, run, room));
            room = room.saturating_sub(reply.len());
            reply.into()
        };
        batch.runs.iter().map(reply).collect()
    }
}

/// Returns the Redis database number and key name for a stored key and its value.
pub(crate) fn named<'a>(key: &'a Key, value: &'a Value) -> (u8, &'a [u8]) {
    let (db, name) = register::name(key);
    (db, name.or(value.name().map(|name| &**name)).unwrap_or(key))
}

fn held(value: &Value) -> Held {
    let name = value.name().cloned().map(Value::into_shared);
    let mut held = Held::new(value.clone().into_shared(), value.deadline(), name);
    held.time = value.time();
    held
}

fn stored(held: Held) -> Value {
    Value::of(held.value).annotated_at(held.time, held.deadline, held.name.map(Value::of))
}
