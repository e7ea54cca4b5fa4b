//! An incremental linearizability check, small enough to be part of a model's state.
//!
//! A history is linearizable if some order of its operations explains it, in which each takes
//! effect between its invocation and its return. Instead of searching for an order at the end,
//! follow every possible order from the beginning (Lowe, "Testing for Linearizability", 2017, calls
//! it just-in-time linearization): keep a set of pairs, each consisting of a possible current value
//! and the pending operations that produced it, with their outcomes. When an operation returns,
//! only the pairs remain in which it has taken effect with the outcome that the client saw. A
//! history is linearizable as long as one pair remains.
//!
//! The remaining pairs determine which continuations are linearizable. So a model's state needs
//! only them, and not the full history.

use super::batches;
use chainring_model::front::Exchange;
use chainring_model::kv::{Op, OpId, Outcome, Value};
use std::collections::{BTreeMap, BTreeSet};

/// An atomic client command on one key.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Command {
    /// A single operation or batch.
    Operation(Op),
    /// A get-and-set, which consists of several operations but must appear atomic.
    Exchange(Exchange),
}

/// All states of a key that are consistent with its history so far.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Linearizations {
    /// The operations that were invoked and have not returned, each with whether its client is
    /// still waiting.
    open: BTreeMap<OpId, (Command, bool)>,
    /// The possible states. Invariant: closed under applying any further pending operation.
    candidates: BTreeSet<Candidate>,
}

/// One possible state of a key, with the pending operations applied so far.
#[derive(Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct Candidate {
    value: Option<Value>,
    /// The pending operations that have taken effect, with their outcomes. The outcome is `None` if
    /// the client has abandoned the operation.
    done: BTreeMap<OpId, Option<Outcome>>,
}

impl From<Op> for Command {
    fn from(op: Op) -> Self {
        Command::Operation(op)
    }
}

impl Command {
    /// Returns the possible new values and outcomes. Only a batch has several, since it may stop
    /// early.
    fn apply(&self, current: Option<&Value>) -> Vec<(Option<Value>, Outcome)> {
        match self {
            Command::Operation(op) => match op.batch() {
                Some(batch) => batches::apply(batch, current),
                None => vec![op.apply(current)],
            },
            Command::Exchange(exchange) => vec![exchange.apply(current)],
        }
    }

    fn is_read(&self) -> bool {
        matches!(self, Command::Operation(op) if op.is_read())
    }
}

impl Default for Linearizations {
    /// Starts with an absent key.
    fn default() -> Self {
        Linearizations { open: BTreeMap::new(), candidates: BTreeSet::from([Candidate::default()]) }
    }
}

impl Linearizations {
    /// Starts with a key that holds `value`.
    pub fn holding(value: Value) -> Self {
        let candidate = Candidate { value: Some(value), ..Candidate::default() };
        Linearizations { candidates: BTreeSet::from([candidate]), ..Linearizations::default() }
    }

    /// Records an invocation. The operation may take effect from now on.
    pub fn invoke(&mut self, id: OpId, command: impl Into<Command>) {
        self.open.insert(id, (command.into(), true));
        let mut fresh: Vec<_> = self.candidates.iter().cloned().collect();
        while let Some(candidate) = fresh.pop() {
            let left = self.open.iter().filter(|(id, _)| !candidate.done.contains_key(id));
            for (id, (op, is_awaited)) in left {
                for (value, outcome) in op.apply(candidate.value.as_ref()) {
                    let mut next = Candidate { value, done: candidate.done.clone() };
                    next.done.insert(*id, is_awaited.then_some(outcome));
                    if self.candidates.insert(next.clone()) {
                        fresh.push(next);
                    }
                }
            }
        }
    }

    /// Records a return, keeping the states in which the operation took effect with this outcome.
    pub fn end(&mut self, id: OpId, outcome: &Outcome) {
        self.end_as(id, |done| batches::fits(done, outcome));
    }

    /// Records a return, keeping the states in which the operation took effect with an outcome that
    /// `fits`.
    pub fn end_as(&mut self, id: OpId, fits: impl Fn(&Outcome) -> bool) {
        self.open.remove(&id);
        let candidates = std::mem::take(&mut self.candidates).into_iter();
        self.candidates = candidates
            .filter_map(|mut candidate| {
                let done = candidate.done.remove(&id)?;
                done.as_ref().is_some_and(&fits).then_some(candidate)
            })
            .collect();
    }

    /// Records that a client abandoned an operation, which may take effect later or never.
    pub fn give_up(&mut self, id: OpId) {
        let Some((op, is_awaited)) = self.open.get_mut(&id) else { return };
        *is_awaited = false;
        let is_read = op.is_read(); // an abandoned read constrains nothing
        if is_read {
            self.open.remove(&id);
        }
        let candidates = std::mem::take(&mut self.candidates).into_iter();
        let forget = |mut candidate: Candidate| {
            if is_read {
                candidate.done.remove(&id);
            } else if let Some(outcome) = candidate.done.get_mut(&id) {
                *outcome = None;
            }
            candidate
        };
        self.candidates = candidates.map(forget).collect();
    }

    /// Counts the pending operations. The number of candidate states can grow with the number of
    /// their permutations.
    pub fn open(&self) -> usize {
        self.open.len()
    }

    /// Returns the value that the key may have if no pending operation has taken effect.
    pub(super) fn settled(&self) -> Option<&Value> {
        self.candidates.iter().find(|candidate| candidate.done.is_empty())?.value.as_ref()
    }

    /// Returns the pending operations, excluding get-and-set commands.
    pub(super) fn open_operations(&self) -> impl Iterator<Item = &Op> {
        self.open.values().filter_map(|(command, _)| match command {
            Command::Operation(op) => Some(op),
            Command::Exchange(_) => None,
        })
    }

    /// Returns whether the history is linearizable.
    pub fn is_possible(&self) -> bool {
        !self.candidates.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stateright::actor::Id;
    use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

    /// A register that adapts [`Op::apply`] to stateright's linearizability tester.
    #[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
    struct Register(Option<Value>);

    impl SequentialSpec for Register {
        type Op = Op;
        type Ret = Outcome;

        fn invoke(&mut self, op: &Op) -> Outcome {
            let (after, outcome) = op.apply(self.0.as_ref());
            self.0 = after;
            outcome
        }
    }

    /// A simple linear congruential random number generator.
    struct SeededRng(u64);

    impl SeededRng {
        fn below(&mut self, bound: usize) -> usize {
            self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
            (self.0 >> 33) as usize % bound
        }
    }

    fn any_op(rng: &mut SeededRng) -> Op {
        let value = |rng: &mut SeededRng| Value::from(["1", "2"][rng.below(2)]);
        match rng.below(9) {
            0..3 => Op::Get,
            3 => Op::Put(value(rng)),
            4 => Op::Increment(1),
            5 => Op::Create(value(rng)),
            6 => Op::Delete,
            7 => Op::Update(value(rng)),
            _ => Op::CompareAndSwap { expected: value(rng), new: value(rng) },
        }
    }

    /// Our verdict equals that of stateright's tester on every prefix of random three-client
    /// histories with correct, wrong and unknown outcomes.
    #[test]
    fn we_judge_as_stateright_does() {
        let (mut legal, mut illegal) = (0, 0);
        for seed in 0..3000 {
            let mut rng = SeededRng(seed);
            let mut ours = Linearizations::default();
            let mut theirs = LinearizabilityTester::new(Register(None));
            let mut truth = Register(None);
            let mut open: [Option<(OpId, Op, Option<Outcome>)>; 3] = [None, None, None];
            let mut threads = [0; 3];
            for seq in 0..12 {
                let client = rng.below(3);
                let thread = (client, threads[client]);
                match open[client].take() {
                    None => {
                        let gateway = Id::from(client);
                        let id = OpId { gateway, incarnation: 1, lane: 0, seq };
                        let op = any_op(&mut rng);
                        ours.invoke(id, op.clone());
                        theirs.on_invoke(thread, op.clone()).expect("the thread is idle");
                        open[client] = Some((id, op, None));
                    }
                    Some((id, op, None)) if rng.below(3) > 0 => {
                        let lie = rng.below(4) == 0;
                        let other = [None, Some(Value::from("1")), Some(Value::from("2"))];
                        let other = Register(other[rng.below(3)].clone());
                        let mut at = if lie { other } else { truth.clone() };
                        let outcome = at.invoke(&op);
                        if !lie {
                            truth = at;
                        }
                        open[client] = Some((id, op, Some(outcome)));
                    }
                    Some((id, ..)) if rng.below(6) == 0 => {
                        ours.give_up(id);
                        threads[client] += 1;
                    }
                    Some((id, op, outcome)) => {
                        let outcome = outcome.unwrap_or_else(|| truth.invoke(&op));
                        ours.end(id, &outcome);
                        theirs.on_return(thread, outcome).expect("the thread is busy");
                    }
                }
                assert_eq!(ours.is_possible(), theirs.is_consistent(), "{theirs:?}");
            }
            legal += usize::from(ours.is_possible());
            illegal += usize::from(!ours.is_possible());
        }
        assert!(legal > 1000 && illegal > 300, "{legal} legal ones and {illegal} others");
    }
}
