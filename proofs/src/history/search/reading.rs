//! Preprocesses a history for the search: which operations must take effect, and by when.

use super::{Call, Response};
use chainring_model::kv::{Op, Outcome, Value};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A preprocessed history, ordered by the operations' return times.
pub struct History {
    /// The operations that must take effect, each by a deadline.
    pub known: Vec<Known>,
    /// The returns of the `known` operations, in time order.
    pub returns: Vec<Return>,
    /// The operations with unknown outcomes, grouped into classes of identical operations.
    pub unknown: Vec<Unknown>,
    /// The compare-and-swaps with unknown outcomes, as start time and new value, keyed by expected
    /// value. Covers only expected values that are written at most once, so at most one swap per
    /// value can succeed.
    pub swaps: HashMap<Value, Vec<(u64, Value)>>,
    /// The sum of the absolute amounts of all increments with unknown outcomes.
    pub steps: u64,
    /// For each value with a single writer, the start time of its last reader.
    pub needed: HashMap<Value, u64>,
    /// For each value with a single writer, the interval in which the key must have held it.
    intervals: Vec<(u64, u64)>,
}

/// An operation that has to take effect.
pub struct Known {
    pub call: Call,
    /// Whether the operation is known to have changed nothing.
    pub is_read_only: bool,
    /// The numeric value that the operation found or expected, if any.
    pub number: Option<i64>,
    /// The operation's bit in a set of pending operations.
    pub bit: u128,
}

/// A class of equal operations with unknown outcomes.
pub struct Unknown {
    pub op: Op,
    /// The operations' start times, ascending. Never empty.
    pub began: Vec<u64>,
}

/// The event in which an operation returns to its client.
pub struct Return {
    pub time: u64,
    /// The index of the returning operation in [`History::known`].
    pub of: usize,
    /// The operations pending just before this return, including the returning one.
    pub open: Vec<usize>,
}

impl History {
    /// Preprocesses the calls. Returns `None` if too many are pending at once.
    pub fn of(calls: &[Call]) -> Option<History> {
        let seen = ValueIndex::of(calls);
        let (mut known, mut unknown) = (Vec::new(), BTreeMap::<Op, Vec<u64>>::new());
        let mut swaps = HashMap::<Value, Vec<(u64, Value)>>::new();
        for call in calls {
            let alone = seen.alone(call);
            if call.ended.is_some() {
                known.push(call.clone());
                continue;
            }
            if let Some(by) = alone.and_then(|value| value.first) {
                // The write took effect before its first reader returned. (A read that returned
                // before the write was invoked is still detected as a violation.)
                known.push(Call { ended: Some(by.max(call.began)), ..call.clone() });
                continue;
            }
            let is_unobserved = alone.is_some_and(|value| !value.is_asked_for);
            let op = if is_unobserved { unseen(&call.op) } else { call.op.clone() };
            if let Op::CompareAndSwap { expected, new } = &op
                && seen.writers(expected) < 2
            {
                swaps.entry(expected.clone()).or_default().push((call.began, new.clone()));
            } else if op != Op::Get {
                unknown.entry(op).or_default().push(call.began);
            }
        }
        let unknown = unknown.into_iter().map(|(op, mut began)| {
            began.sort_unstable();
            Unknown { op, began }
        });
        let unknown: Vec<_> = unknown.collect();
        let steps = unknown.iter().map(|Unknown { op, began }| {
            let Op::Increment(by) = op else { return 0 };
            by.unsigned_abs().saturating_mul(began.len() as u64)
        });
        let steps = steps.fold(0, u64::saturating_add);
        let intervals = seen.intervals(&known);
        let (known, returns) = in_order(known)?;
        let once = seen.values.into_iter().filter(|(_, value)| value.writers == 1);
        let needed = once.filter_map(|(value, seen)| Some((value, seen.last?))).collect();
        Some(History { known, returns, unknown, swaps, steps, needed, intervals })
    }

    /// Returns whether the key must have held two values at once, which refutes the history without
    /// a search (Gibbons & Korach, "Testing Shared Memories", SIAM J. Comput. 1997).
    pub fn has_two_values_at_once(&self) -> bool {
        self.intervals.windows(2).any(|pair| pair[1].0 < pair[0].1)
    }
}

/// Assigns each operation a bit that no concurrent operation uses, and lists the operations pending
/// at each return. Returns `None` if the bits run out.
fn in_order(calls: Vec<Call>) -> Option<(Vec<Known>, Vec<Return>)> {
    let ended = |call: &Call| call.ended.unwrap_or(u64::MAX);
    // If a return and an invocation have the same timestamp, sort the invocation first: the two
    // operations may have been concurrent.
    let mut events: Vec<_> = (calls.iter().enumerate())
        .flat_map(|(of, call)| [(call.began, false, of), (ended(call), true, of)])
        .collect();
    events.sort_unstable();
    let (mut open, mut returns) = (BTreeSet::new(), Vec::new());
    let (mut taken, mut bits) = (0_u128, vec![0_u128; calls.len()]);
    for (time, is_return, of) in events {
        if is_return {
            returns.push(Return { time, of, open: open.iter().copied().collect() });
            open.remove(&of);
            taken &= !bits[of];
        } else {
            bits[of] = 1_u128.checked_shl(taken.trailing_ones())?;
            taken |= bits[of];
            open.insert(of);
        }
    }
    let known = calls.into_iter().zip(bits).map(|(call, bit)| {
        let number = match (&call.op, &call.told) {
            (Op::Increment(by), Response::Outcome(Outcome::Number(sum))) => sum.checked_sub(*by),
            (Op::CompareAndSwap { expected, .. }, _) => expected.as_number(),
            _ => saw(&call).and_then(Value::as_number),
        };
        Known { is_read_only: call.is_read_only(), number, call, bit }
    });
    Some((known.collect(), returns))
}

/// The writers and readers of each value.
struct ValueIndex {
    values: HashMap<Value, ValueUses>,
}

/// A summary of one value's writers and readers.
#[derive(Default)]
struct ValueUses {
    /// The number of operations that could write the value.
    writers: usize,
    /// The earliest return of an operation that read the value.
    first: Option<u64>,
    /// The latest start of an operation that read the value.
    last: Option<u64>,
    /// Whether a compare-and-swap expects the value.
    is_asked_for: bool,
}

impl ValueIndex {
    fn of(calls: &[Call]) -> ValueIndex {
        let mut values = HashMap::<Value, ValueUses>::new();
        for call in calls {
            let [new, expected] = call.op.values();
            if let Some(new) = new {
                // An increment could also produce a numeric value, so such a value never counts as
                // having a single writer.
                let writers = if new.as_number().is_some() { 2 } else { 1 };
                values.entry(new.clone()).or_default().writers += writers;
            }
            if let Some(expected) = expected {
                values.entry(expected.clone()).or_default().is_asked_for = true;
            }
            let (Some(ended), Some(value)) = (call.ended, saw(call)) else { continue };
            let value = values.entry(value.clone()).or_default();
            value.first = Some(value.first.map_or(ended, |first| first.min(ended)));
            value.last = value.last.max(Some(call.began));
        }
        ValueIndex { values }
    }

    /// Counts the operations that could write a value.
    fn writers(&self, value: &Value) -> usize {
        self.values.get(value).map_or(0, |value| value.writers)
    }

    /// Returns the summary of the value that `call` writes, if it is the only writer.
    fn alone(&self, call: &Call) -> Option<&ValueUses> {
        let [new, _] = call.op.values();
        self.values.get(new?).filter(|value| value.writers == 1)
    }

    /// Returns, in time order, the interval in which each single-writer value must have been
    /// present: from its write or first read to its last read.
    fn intervals(&self, known: &[Call]) -> Vec<(u64, u64)> {
        let intervals = known.iter().filter(|call| !call.is_read_only()).filter_map(|call| {
            let ValueUses { first, last, .. } = self.alone(call)?;
            Some((call.ended?.min((*first)?), (*last)?))
        });
        let mut intervals: Vec<_> = intervals.filter(|(from, to)| from < to).collect();
        intervals.sort_unstable();
        intervals
    }
}

/// Returns the value that the key held when a call took effect, as far as its client knows.
fn saw(call: &Call) -> Option<&Value> {
    match (&call.told, &call.op) {
        (Response::Outcome(Outcome::Value(value)) | Response::Before(Some(value)), _) => {
            Some(value)
        }
        (Response::Outcome(Outcome::Done), Op::CompareAndSwap { expected, .. }) => Some(expected),
        _ => None,
    }
}

/// Replaces an operation's new value with a placeholder, since values that nobody read or expected
/// are interchangeable.
fn unseen(op: &Op) -> Op {
    let unseen = || Value::from("(never seen)");
    match op {
        Op::Put(_) => Op::Put(unseen()),
        Op::Create(_) => Op::Create(unseen()),
        Op::Update(_) => Op::Update(unseen()),
        Op::CompareAndSwap { expected, .. } => {
            Op::CompareAndSwap { expected: expected.clone(), new: unseen() }
        }
        Op::Get | Op::Delete | Op::Increment(_) => op.clone(),
    }
}
