//! The workload of simulated clients.

use super::dice::SeededRng;
use crate::history::History;
use chainring_model::kv::{Key, Op, Value};

/// Maximum number of operations on a key that are pending or have an unknown outcome, before
/// clients switch keys. Each one multiplies the possible linearizations.
const MAX_PENDING: usize = 5;

/// The mix of keys and operations in a workload.
pub(crate) struct OperationMix {
    /// The prefixes of the keys in use at any one time.
    pub names: &'static [&'static str],
    /// The number of consecutive operations that a client performs on one set of keys before it
    /// switches to new keys.
    pub same_keys: usize,
    /// Cumulative percentages of reads, reads of an older key, puts, increments, compare-and-swaps,
    /// creates and updates. The rest are deletes.
    pub below: [u64; 7],
}

impl OperationMix {
    /// Generates a client's operations. Written values are distinct multiples of 1,000.
    pub fn ops(&self, rng: &mut SeededRng, count: usize, value: &mut i64) -> Vec<(Key, Op)> {
        let mut fresh = || {
            *value += 1000;
            Value::from(*value)
        };
        let mut before = Value::from(0);
        let ops = (0..count).map(|place| {
            let age = place / self.same_keys;
            let name = rng.pick(self.names);
            let key = |age| Key::from(format!("{name}{age}").as_str());
            let drawn = rng.below(100);
            let op = match self.below.iter().take_while(|below| drawn >= **below).count() {
                0 => Op::Get,
                1 => return (key(rng.below(age as u64 + 1) as usize), Op::Get),
                2 => Op::Put(fresh()),
                3 => Op::Increment(1),
                4 => Op::CompareAndSwap { expected: before.clone(), new: fresh() },
                5 => Op::Create(fresh()),
                6 => Op::Update(fresh()),
                _ => Op::Delete,
            };
            if let Op::Put(value) | Op::Create(value) | Op::Update(value) = &op {
                before = value.clone();
            }
            (key(age), op)
        });
        ops.collect()
    }
}

/// Returns `key`, or a substitute if too many operations on it are pending.
pub(crate) fn uncontended_key(history: &History, mut key: Key, op: &Op) -> Key {
    let open = MAX_PENDING + usize::from(op.is_read());
    while history.open(&key) >= open {
        key = Key::from([&key, &b"'"[..]].concat());
    }
    key
}
