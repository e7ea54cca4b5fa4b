//! The workload of a random walk: a few operations on a few keys.

use super::dice::SeededRng;
use chainring_model::kv::{Key, Op, Value};

/// The available keys. Each random walk uses the first one, two or three.
pub(crate) const KEYS: [&str; 3] = ["x", "y", "z"];

/// The byte lengths of long values. They slightly exceed the size limits of a chain's retained log
/// entry, a ring's one-round write, and one chunk of a state transfer, respectively.
const LONG: [usize; 3] = [300, 5_000, 263_000];

/// Generates the operations of one random walk. Each walk omits some kinds of operation, so that
/// operations which mask each other's bugs are also tested separately.
pub(crate) struct Workload {
    keys: &'static [&'static str],
    /// The kinds of operation to pick from. A kind is listed several times to make it more likely.
    kinds: Vec<Kind>,
    /// The length to which half of the values are padded, if this run has long values.
    long: Option<usize>,
    /// The possible initial value of key `x`, followed by all values generated so far.
    values: Vec<Value>,
}

#[derive(Clone, Copy)]
enum Kind {
    Get,
    Put,
    Delete,
    Increment,
    Create,
    Update,
    Swap,
    /// A compare-and-swap of a value with itself, which is how a node rewrites a key.
    Rewrite,
}

impl Workload {
    pub fn draw(rng: &mut SeededRng) -> Self {
        use Kind::*;
        let keys = &KEYS[..rng.pick(&[1, 1, 1, 2, 3])];
        let mut kinds = vec![Get, Get, Get, Delete, Delete, rng.pick(&[Put, Increment])];
        let others = [Put, Increment, Create, Update, Swap, Rewrite];
        kinds.extend(others.into_iter().filter(|_| rng.below(3) == 0));
        let long = match rng.below(500) {
            0..40 => Some(LONG[0]),
            40..50 => Some(LONG[1]),
            50 => Some(LONG[2]),
            _ => None,
        };
        Workload { keys, kinds, long, values: vec!["1".into()] }
    }

    /// Returns whether all keys and their values fit in one page of a ring's `Scan` reply.
    pub fn fits_one_page(&self) -> bool {
        self.keys.len() == 1 || self.long != Some(LONG[2])
    }

    /// Generates between 1 and `most` operations for one client.
    pub fn ops(&mut self, rng: &mut SeededRng, most: u64) -> Vec<(Key, Op)> {
        let count = rng.within(1..most + 1);
        (0..count).map(|_| (rng.pick(self.keys).into(), self.op(rng))).collect()
    }

    fn op(&mut self, rng: &mut SeededRng) -> Op {
        let expected = rng.pick(&self.values);
        match rng.pick(&self.kinds) {
            Kind::Get => Op::Get,
            Kind::Put => Op::Put(self.value(rng)),
            Kind::Delete => Op::Delete,
            Kind::Increment => Op::Increment(1),
            Kind::Create => Op::Create(self.value(rng)),
            Kind::Update => Op::Update(self.value(rng)),
            Kind::Swap => Op::CompareAndSwap { expected, new: self.value(rng) },
            Kind::Rewrite => Op::CompareAndSwap { new: expected.clone(), expected },
        }
    }

    /// Generates a value that no other operation writes.
    fn value(&mut self, rng: &mut SeededRng) -> Value {
        let mut bytes = (100 * self.values.len()).to_string().into_bytes();
        if let Some(long) = self.long.filter(|_| rng.below(2) == 0) {
            bytes.resize(long, b'.');
        }
        self.values.push(bytes.into());
        self.values[self.values.len() - 1].clone()
    }
}
