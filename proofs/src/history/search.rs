//! A linearizability check for long histories of one key, which searches for one valid order.
//!
//! [`Linearizations`](super::linearizable::Linearizations) tracks *every* order, as a model's state
//! must, so it suits only a few operations. A recorded run has 100,000 operations on a key, and one
//! order is enough. This is the search of Wing & Gong ("Testing and Verifying Concurrent Objects",
//! JPDC 1993) with Lowe's improvements ("Testing for Linearizability", 2017): it is depth first,
//! applies an operation only when a return requires it, and visits no configuration twice. A
//! configuration is the next return, the value, and the *pending* operations already applied, so
//! its size does not grow with the history. (`todc-utils` and the ports of `porcupine` keep a bit
//! per operation in every configuration, which takes over a gigabyte here.)
//!
//! Two rules avoid trying all orders of concurrent writes:
//!
//! - An operation whose reply shows that it changed nothing is applied as soon as the value
//!   matches, since waiting gains nothing.
//! - A value that was written once cannot be overwritten before its last reader has begun. Among
//!   concurrent writes, those that explain the next return are tried first, starting with the one
//!   whose value is needed for the shortest time.
//!
//! An operation with an unknown outcome may take effect at any time after it began, or never. If
//! another operation read a value that only it writes, it had taken effect by then. The rest fall
//! into a few classes, since values that nobody read are interchangeable. The number applied from
//! each class is part of a configuration and would multiply the number of configurations, so it is
//! tracked only when necessary: see `Counting`.

mod reading;
#[cfg(test)]
mod tests;

use chainring_model::kv::{Op, Outcome, Value};
use reading::{History, Known, Unknown};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::rc::Rc;

// An alias for compatibility with earlier releases.
pub use self::Response as Told;

/// An operation as its client saw it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Call {
    /// The requested operation.
    pub op: Op,
    /// The time of the invocation, on a clock that all clients share.
    pub began: u64,
    /// The time of the reply, or `None` if the outcome is unknown.
    pub ended: Option<u64>,
    /// The information in the reply.
    pub told: Response,
}

/// The information that a reply gives about its operation.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Response {
    /// The exact outcome.
    Outcome(Outcome),
    /// The operation changed nothing, for an unknown reason.
    Refused,
    /// The reply gives the key's previous value, but does not say whether the operation changed it.
    Before(Option<Value>),
    /// The reply says only that the operation took effect. Also used for an operation that never
    /// returned.
    Nothing,
}

/// The result of a linearizability check.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Verdict {
    /// Some order of the operations explains all replies.
    Linearizable,
    /// No order explains all replies. Holds the index of the first call whose reply is
    /// inexplicable.
    Wrong(usize),
    /// The search gave up: after ten million configurations, or because more than [`OPEN`]
    /// operations were pending at once.
    GivenUp,
}

/// Maximum number of configurations to search.
const MAX_CONFIGURATIONS: usize = 10_000_000;

/// Maximum number of concurrently pending operations.
pub const OPEN: usize = u128::BITS as usize;

/// Checks whether the history of one initially absent key is linearizable. The calls may be in any
/// order.
pub fn judge(calls: &[Call]) -> Verdict {
    match explains(calls) {
        Some(true) => return Verdict::Linearizable,
        None => return Verdict::GivenUp,
        Some(false) => {}
    }
    // Every prefix of a linearizable history is linearizable, so bisect for the first wrong reply.
    let answers = (0..calls.len()).filter_map(|place| Some((calls[place].ended?, place)));
    let mut answers: Vec<_> = answers.collect();
    answers.sort_unstable();
    let is_right = |(time, _): &(u64, usize)| explains(&until(calls, *time)) != Some(false);
    let first = answers.partition_point(is_right);
    // If the search gave up on a prefix, an earlier reply than the one reported may be wrong too.
    answers.get(first).map_or(Verdict::GivenUp, |(_, place)| Verdict::Wrong(*place))
}

/// Returns the history up to `time`. Calls that had not returned by then get an unknown outcome.
fn until(calls: &[Call], time: u64) -> Vec<Call> {
    let begun = calls.iter().filter(|call| call.began <= time);
    let at_that_time = |call: &Call| match call.ended {
        Some(ended) if ended <= time => call.clone(),
        _ => Call { ended: None, told: Response::Nothing, ..call.clone() },
    };
    begun.map(at_that_time).collect()
}

/// Returns whether the calls have a linearization, or `None` if the search gave up.
fn explains(calls: &[Call]) -> Option<bool> {
    let history = History::of(calls)?;
    if history.has_two_values_at_once() {
        return Some(false);
    }
    let finds = |counting| Search::new(&history, counting).run();
    if finds(Counting::Approximate)? {
        return Some(true);
    }
    if history.unknown.is_empty() || !finds(Counting::Unlimited)? {
        return Some(false);
    }
    finds(Counting::Exact)
}

impl Call {
    /// Returns whether the client knows that the call changed nothing.
    fn is_read_only(&self) -> bool {
        match &self.told {
            Response::Refused | Response::Outcome(Outcome::Refused(_)) => true,
            Response::Before(before) => self.op.apply(before.as_ref()).0 == *before,
            Response::Outcome(_) | Response::Nothing => self.op.is_read(),
        }
    }

    /// Returns the value after the call, or `None` if its reply is inconsistent with `before`.
    fn apply(&self, before: Option<&Value>) -> Option<Option<Value>> {
        let (after, outcome) = self.op.apply(before);
        let fits = match &self.told {
            Response::Outcome(told) => outcome == *told,
            Response::Refused => matches!(outcome, Outcome::Refused(_)),
            Response::Before(told) => told.as_ref() == before,
            Response::Nothing => true,
        };
        fits.then_some(after)
    }
}

/// How the search tracks the operations with unknown outcomes that it has applied.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Counting {
    /// Applies each unknown-outcome operation at most once, but merges configurations that differ
    /// only in how many such operations they have applied. Any linearization found is valid, but
    /// the search may miss an existing one.
    Approximate,
    /// Applies each unknown-outcome operation any number of times. If this finds no linearization,
    /// none exists.
    Unlimited,
    /// Counts the applied unknown-outcome operations exactly, so the search is sound and complete.
    Exact,
}

/// A key's current value, as an index into `Search::values`. Index 0 means that the key is absent.
type State = u32;

/// For each class of identical unknown-outcome operations, the number applied so far.
type Used = Rc<[u32]>;

/// A node of the linearization search: a position in the history, the key's value, and the
/// operations applied.
#[derive(Clone)]
struct Configuration {
    /// The index in `History::returns` of the next return event to linearize.
    next: usize,
    /// A bit set of the pending operations already applied.
    done: u128,
    state: State,
    used: Used,
}

/// A backtracking point of the search. Its untried steps are sorted with the most promising last.
struct Branch {
    place: Configuration,
    untried: Vec<(Step, State)>,
}

/// The operation to apply next.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Step {
    Known(usize),
    /// The next unused operation from the class at this index in `History::unknown`.
    Unknown(usize),
    /// A compare-and-swap that has an unknown outcome and expects the key's current value.
    Swap,
}

struct Search<'a> {
    history: &'a History,
    counting: Counting,
    values: Vec<Option<Value>>,
    numbers: HashMap<Value, State>,
    /// For each value with a single writer, the invocation time of its last reader. The value
    /// cannot be overwritten before then.
    needed: Vec<u64>,
    /// The visited configurations, each with its counts of applied unknown-outcome operations.
    seen: HashMap<(usize, u128, State), Vec<Used>>,
    configurations: usize,
}

impl<'a> Search<'a> {
    fn new(history: &'a History, counting: Counting) -> Self {
        Search {
            history,
            counting,
            values: vec![None],
            numbers: HashMap::new(),
            needed: vec![0],
            seen: HashMap::new(),
            configurations: 0,
        }
    }

    /// Returns whether a linearization exists, or `None` if the search gives up.
    fn run(&mut self) -> Option<bool> {
        let used = self.history.unknown.iter().map(|_| 0).collect();
        let mut place = Configuration { next: 0, done: 0, state: 0, used };
        self.advance(&mut place);
        let mut branches = vec![self.branch(place)];
        while let Some(Branch { place, untried }) = branches.last_mut() {
            if place.next == self.history.returns.len() {
                return Some(true);
            }
            let Some((step, state)) = untried.pop() else {
                branches.pop();
                continue;
            };
            let mut place = Configuration { state, ..place.clone() };
            match step {
                Step::Known(of) => place.done |= self.history.known[of].bit,
                Step::Unknown(kind) if self.counting != Counting::Unlimited => {
                    Rc::make_mut(&mut place.used)[kind] += 1;
                }
                Step::Unknown(_) | Step::Swap => {}
            }
            self.advance(&mut place);
            if self.mark_visited(&place) {
                self.configurations += 1;
                if self.configurations > MAX_CONFIGURATIONS {
                    return None;
                }
                branches.push(self.branch(place));
            }
        }
        Some(false)
    }

    /// Skips ahead to the next return whose operation has not been applied.
    fn advance(&mut self, place: &mut Configuration) {
        while let Some(next) = self.history.returns.get(place.next) {
            let value = self.values[place.state as usize].as_ref();
            for of in &next.open {
                let Known { call, is_read_only, bit, .. } = &self.history.known[*of];
                if *is_read_only && place.done & bit == 0 && call.apply(value).is_some() {
                    place.done |= bit;
                }
            }
            let bit = self.history.known[next.of].bit;
            if place.done & bit == 0 {
                return;
            }
            place.done &= !bit;
            place.next += 1;
        }
    }

    /// Marks a configuration as visited, and returns whether it is new. It is not new if an
    /// otherwise equal configuration was visited with at least as many unknown-outcome operations
    /// still unused.
    fn mark_visited(&mut self, place: &Configuration) -> bool {
        let seen = self.seen.entry((place.next, place.done, place.state)).or_default();
        let is_as_good = |used: &Used| used.iter().zip(&*place.used).all(|(one, it)| one <= it);
        let is_exact = self.counting == Counting::Exact;
        let mark_visited = !seen.iter().any(|used| !is_exact || is_as_good(used));
        if mark_visited {
            seen.push(Rc::clone(&place.used));
        }
        mark_visited
    }

    /// Returns the operations with unknown outcomes that could change the value now.
    fn unknown(&self, place: &Configuration, value: Option<&Value>) -> Vec<(Step, Option<Value>)> {
        let (history, time) = (self.history, self.history.returns[place.next].time);
        let mut steps = Vec::new();
        for (kind, Unknown { op, began }) in history.unknown.iter().enumerate() {
            let began = began.get(place.used[kind] as usize); // index 0 under `Counting::Unlimited`
            let (after, outcome) = op.apply(value);
            let helps = if let Outcome::Number(sum) = outcome {
                value.is_none() || self.can_increment_help(place, sum)
            } else {
                after.as_ref() != value
            };
            if helps && began.is_some_and(|began| *began <= time) {
                steps.push((Step::Unknown(kind), after));
            }
        }
        let swaps = value.and_then(|value| history.swaps.get(value)).into_iter().flatten();
        let begun = swaps.filter(|(began, _)| *began <= time);
        steps.extend(begun.map(|(_, new)| (Step::Swap, Some(new.clone()))));
        steps
    }

    /// Ranks the operations that may be applied next.
    fn branch(&mut self, place: Configuration) -> Branch {
        let history = self.history;
        let Some(next) = history.returns.get(place.next) else {
            return Branch { place, untried: Vec::new() };
        };
        if self.needed[place.state as usize] > next.time {
            return Branch { place, untried: Vec::new() };
        }
        let value = self.values[place.state as usize].clone();
        let asked = &history.known[next.of].call;
        let mut ranked = Vec::new();
        for of in &next.open {
            let Known { call, is_read_only, bit, .. } = &history.known[*of];
            if *is_read_only || place.done & bit != 0 {
                continue;
            }
            if let Some(after) = call.apply(value.as_ref()) {
                let helps = *of == next.of || asked.apply(after.as_ref()).is_some();
                let state = self.number(after);
                let needed = self.needed[state as usize];
                ranked.push(((!helps, false, needed, *of != next.of), Step::Known(*of), state));
            }
        }
        for (step, after) in self.unknown(&place, value.as_ref()) {
            let helps = asked.apply(after.as_ref()).is_some();
            ranked.push(((!helps, true, 0, true), step, self.number(after)));
        }
        ranked.sort_unstable_by_key(|(rank, step, _)| Reverse((*rank, *step)));
        let untried = ranked.into_iter().map(|(_, step, state)| (step, state)).collect();
        Branch { place, untried }
    }

    /// Returns whether it is worth applying an unknown-outcome increment that yields `sum`. This
    /// check keeps the search from incrementing forever. Increments are useful only to reach a
    /// number that a pending operation observed, or to leave a number that it expected but did not
    /// find. So the distance from `sum` to such a number must not exceed the total of all
    /// unknown-outcome increments.
    fn can_increment_help(&self, place: &Configuration, sum: i64) -> bool {
        let history = self.history;
        let open = history.returns[place.next].open.iter().map(|of| &history.known[*of]);
        let mut numbers = open.filter(|it| place.done & it.bit == 0).filter_map(|it| it.number);
        numbers.any(|number| number.abs_diff(sum) <= history.steps)
    }

    fn number(&mut self, value: Option<Value>) -> State {
        let Some(value) = value else { return 0 };
        if let Some(number) = self.numbers.get(&value) {
            return *number;
        }
        let number = self.values.len() as State; // bounded by the search's limit
        self.needed.push(self.history.needed.get(&value).copied().unwrap_or(0));
        self.values.push(Some(value.clone()));
        self.numbers.insert(value, number);
        number
    }
}
