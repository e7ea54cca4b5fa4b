//! Tests on valid, invalid and huge histories, and on unknown outcomes.

use super::*;
use crate::history::linearizable::Linearizations;
use crate::simulate::dice::SeededRng;
use chainring_model::kv::{OpId, Refusal};
use stateright::actor::Id;

fn put(value: &str) -> Op {
    Op::Put(value.into())
}

/// Builds a history of sequential calls. `None` is an unknown outcome.
fn in_turn(steps: &[(Op, Option<Response>)]) -> Vec<Call> {
    let call = |(place, (op, told)): (usize, &(Op, Option<Response>))| {
        let began = 2 * place as u64;
        let ended = told.as_ref().map(|_| began + 1);
        Call { op: op.clone(), began, ended, told: told.clone().unwrap_or(Response::Nothing) }
    };
    steps.iter().enumerate().map(call).collect()
}

fn done() -> Option<Response> {
    Some(Response::Outcome(Outcome::Done))
}

fn saw(value: &str) -> Option<Response> {
    Some(Response::Outcome(Outcome::Value(value.into())))
}

#[test]
fn a_wrong_history_is_wrong_from_its_first_wrong_answer_on() {
    let history = |read| {
        in_turn(&[
            (put("a"), done()),
            (put("b"), done()),
            (Op::Get, saw(read)),
            (Op::Get, saw("b")),
        ])
    };
    assert_eq!(judge(&history("b")), Verdict::Linearizable);
    assert_eq!(judge(&history("a")), Verdict::Wrong(2));
}

/// This history is linearizable only because an operation with an unknown outcome took effect long
/// after its client moved on.
#[test]
fn an_unknown_operation_may_explain_what_others_see_and_does_so_once() {
    let history = |unknown, last: &str| {
        in_turn(&[
            (put("a"), unknown),
            (put("b"), done()),
            (Op::Get, saw("b")),
            (Op::Get, saw("a")),
            (put("c"), done()),
            (Op::Get, saw(last)),
        ])
    };
    assert_eq!(judge(&history(None, "c")), Verdict::Linearizable);
    assert_eq!(judge(&history(done(), "c")), Verdict::Wrong(3));
    assert_eq!(judge(&history(None, "a")), Verdict::Wrong(5));

    let absent = Some(Response::Outcome(Outcome::Refused(Refusal::Absent)));
    let deleted = |unknown| {
        in_turn(&[
            (put("a"), done()),
            (Op::Delete, unknown),
            (Op::Get, saw("a")),
            (Op::Get, absent.clone()),
            (put("b"), done()),
            (Op::Get, absent.clone()),
        ])
    };
    assert_eq!(judge(&deleted(None)), Verdict::Wrong(5));
    assert_eq!(judge(&deleted(None)[..5]), Verdict::Linearizable);
}

#[test]
fn less_may_be_told_than_the_outcome() {
    let before = |value: Option<&str>| Some(Response::Before(value.map(Value::from)));
    let swap = Op::CompareAndSwap { expected: "b".into(), new: "c".into() };
    let history = |last| {
        in_turn(&[
            (put("a"), before(None)),
            (Op::Create("x".into()), before(Some("a"))),
            (put("b"), before(Some("a"))),
            (Op::Create("y".into()), Some(Response::Refused)),
            (Op::Delete, Some(Response::Nothing)),
            (swap.clone(), Some(Response::Refused)),
            (put("b"), before(None)),
            (swap.clone(), before(Some("b"))),
            (Op::Get, saw(last)),
        ])
    };
    assert_eq!(judge(&history("c")), Verdict::Linearizable);
    assert_eq!(judge(&history("b")), Verdict::Wrong(8));
}

/// A correct register, on which each operation takes effect at a random time between its call and
/// its return.
struct Key {
    rng: SeededRng,
    time: u64,
    value: Option<Value>,
    written: u64,
    calls: Vec<Call>,
}

impl Key {
    fn new(seed: u64) -> Self {
        Key { rng: SeededRng::new(seed), time: 0, value: None, written: 0, calls: Vec::new() }
    }

    /// Generates calls. `unknown` is the chance per step of abandoning a pending call, in parts per
    /// million.
    fn run(&mut self, clients: u64, calls: usize, unknown: u64, op: fn(&mut Self) -> Op) {
        /// A client's pending call: its index, and whether it has taken effect.
        type Busy = Option<(usize, bool)>;
        let mut busy: Vec<Busy> = vec![None; clients as usize];
        while self.calls.len() < calls {
            self.time += 1;
            let client = self.rng.below(clients) as usize;
            busy[client] = match busy[client] {
                None => {
                    let (op, began) = (op(self), self.time);
                    self.calls.push(Call { op, began, ended: None, told: Response::Nothing });
                    Some((self.calls.len() - 1, false))
                }
                Some(_) if self.rng.chance(unknown) => None,
                Some((place, false)) => {
                    let call = &mut self.calls[place];
                    let (value, outcome) = call.op.apply(self.value.as_ref());
                    (self.value, call.told) = (value, Response::Outcome(outcome));
                    Some((place, true))
                }
                Some((place, true)) => {
                    self.calls[place].ended = Some(self.time);
                    None
                }
            };
        }
        for call in self.calls.iter_mut().filter(|call| call.ended.is_none()) {
            call.told = Response::Nothing;
        }
    }

    /// Picks a random operation. Each value that it supplies for writing is unique.
    fn any_op(&mut self) -> Op {
        self.written += 1;
        let new = Value::from(format!("v{}", self.written).as_str());
        match self.rng.below(20) {
            0..8 => Op::Get,
            8..13 => Op::Put(new),
            13 => Op::Delete,
            14 => Op::Create(new),
            15 => Op::Update(new),
            16 => Op::Increment(1),
            _ => match self.value.clone() {
                Some(expected) => Op::CompareAndSwap { expected, new },
                None => Op::Get,
            },
        }
    }

    /// Picks a random operation whose arguments come from only three values, so that values repeat.
    fn narrow_op(&mut self) -> Op {
        let value = |rng: &mut SeededRng| Value::from(rng.pick(&["1", "2", "x"]));
        match self.rng.below(10) {
            0..3 => Op::Get,
            3 => Op::Put(value(&mut self.rng)),
            4 | 5 => Op::Increment(1),
            6 => Op::Create(value(&mut self.rng)),
            7 => Op::Delete,
            8 => Op::Update(value(&mut self.rng)),
            _ => {
                let expected = value(&mut self.rng);
                Op::CompareAndSwap { expected, new: value(&mut self.rng) }
            }
        }
    }
}

/// Checks linearizability with the checker that tracks every order.
fn follow(calls: &[Call]) -> bool {
    let id =
        |place: usize| OpId { gateway: Id::from(0), incarnation: 1, lane: 0, seq: place as u64 };
    let mut events: Vec<_> = (calls.iter().enumerate())
        .flat_map(|(place, call)| [(Some(call.began), false, place), (call.ended, true, place)])
        .filter(|(time, ..)| time.is_some())
        .collect();
    events.sort_unstable();
    let mut possible = Linearizations::default();
    for (_, is_end, place) in events {
        let Call { op, ended, told, .. } = &calls[place];
        match told {
            Response::Outcome(outcome) if is_end => possible.end(id(place), outcome),
            _ => possible.invoke(id(place), op.clone()),
        }
        if !is_end && ended.is_none() {
            possible.give_up(id(place));
        }
    }
    possible.is_possible()
}

/// Both checkers agree on short valid and invalid histories of three clients.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_search_says_what_following_every_order_does() {
    let (mut right, mut wrong) = (0, 0);
    for seed in 0..4000 {
        let mut key = Key::new(seed);
        let op = if seed % 2 == 0 { Key::any_op } else { Key::narrow_op };
        key.run(3, 9, 100_000, op);
        if seed % 4 < 3 {
            // Corrupt the history by giving one call another's reply.
            let (one, other) = (key.rng.below(9) as usize, key.rng.below(9) as usize);
            if key.calls[one].ended.is_some() && key.calls[other].ended.is_some() {
                key.calls[one].told = key.calls[other].told.clone();
            }
        }
        let follows = follow(&key.calls);
        let expected = if follows { &mut right } else { &mut wrong };
        *expected += 1;
        let verdict = judge(&key.calls);
        assert_eq!(verdict == Verdict::Linearizable, follows, "{seed}: {:#?}", key.calls);
        if let Verdict::Wrong(place) = verdict {
            let ended = key.calls[place].ended.expect("it was answered");
            assert!(!follow(&until(&key.calls, ended)), "{seed}: wrong from here on");
            assert!(follow(&until(&key.calls, ended - 1)), "{seed}: right up to here");
        }
    }
    assert!(right > 1000 && wrong > 500, "{right} right ones and {wrong} wrong ones");
}

/// Checks 100,000 operations by 16 clients on one key. About 1% have unknown outcomes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_huge_history_is_judged_within_seconds() {
    let mut key = Key::new(1);
    key.run(16, 100_000, 5_000, Key::any_op);
    assert_eq!(judge(&key.calls), Verdict::Linearizable);

    // Make one read in the middle return a stale value from about 100 operations earlier.
    let is_read = |call: &&Call| matches!(call.told, Response::Outcome(Outcome::Value(_)));
    let reads = (0..key.calls.len()).filter(|place| is_read(&&key.calls[*place]));
    let reads: Vec<_> = reads.collect();
    let (old, new) = (reads[reads.len() / 2 - 30], reads[reads.len() / 2]);
    key.calls[new].told = key.calls[old].told.clone();
    assert_eq!(judge(&key.calls), Verdict::Wrong(new));
}
