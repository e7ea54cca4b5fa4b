//! The logic between a client's socket and a gateway, as state machines without I/O.
//!
//! A node runs these modules, and `chainring check connection reader` model-checks them:
//!
//! | module | decides |
//! |---|---|
//! | `queue` | the order of a connection's commands, their route, and retries of blocking pops |
//! | `resend` | which commands are resent in another batch, under a new operation id |
//! | `delivery` | when subscribers are disconnected, and when a subscription may change |
//! | `backlog`, `reader` | how messages and changes cross chains, and when caches are emptied |
//!
//! `admission` decides when a large command has the memory to run: see `chainring check memory`.
//!
//! The items in this file are for servers that send single operations, whereas nodes send batches.
//! `chainring check front` model-checks them.
//!
//! - [`Queues`] starts the commands of a connection on one key in the order sent, each after the
//!   previous command has ended. (A write with an unknown outcome has ended, and may take effect
//!   later.) No server in this repository uses it.
//! - [`Exchange`] is a get-and-set (`SET … GET`) for a program's own `Service`. No operation both
//!   writes and returns the old value, which replicas would have to remember. So an exchange takes
//!   several operations.
//!
//! # Why an exchange is atomic
//!
//! An exchange reads the key, and then writes only if the key still holds what was read
//! ([`Op::CompareAndSwap`], or [`Op::Create`] if the key was absent). If another write intervened,
//! the exchange restarts. The write that succeeds is one linearizable operation, and at the instant
//! at which it takes effect the key holds exactly what the client is told. The key may have changed
//! and changed back since the read; that makes no difference, since the reply contains only a
//! value. If nothing is to be written, because a condition is not met, the read is the
//! linearization point.
//!
//! Each write but the last was definitely refused. So an exchange that keeps losing races can be
//! abandoned, and has changed nothing. If the outcome of a write is *unknown*, the exchange ends,
//! and its outcome is unknown, too. Another attempt could follow a write that did happen, write
//! twice, and return its own value as the old value.

#[doc(hidden)]
pub mod admission;
#[doc(hidden)]
pub mod backlog;
#[doc(hidden)]
pub mod delivery;
#[doc(hidden)]
pub mod queue;
#[doc(hidden)]
pub mod reader;
#[doc(hidden)]
pub mod resend;
#[doc(hidden)]
pub mod routing;
#[doc(hidden)]
pub mod rules;

use crate::kv::{Key, Op, Outcome, Refusal, Value};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use std::collections::{BTreeMap, VecDeque};

/// A connection's commands that are waiting for an earlier command on the same key.
///
/// Invariant: a key has a queue exactly while one of its commands is executing.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Queues<T>(BTreeMap<Key, VecDeque<T>>);

/// A get-and-set: an update that returns the key's previous value.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Exchange(pub Op);

/// The next step of a get-and-set.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Next {
    /// Send this operation.
    Ask(Op),
    /// Restart or give up: another write intervened, and this attempt changed nothing.
    Again,
    /// The get-and-set has finished with this outcome.
    End(Outcome),
}

impl<T> Default for Queues<T> {
    fn default() -> Self {
        Queues(BTreeMap::new())
    }
}

impl<T> Queues<T> {
    /// Adds a command on a key. Returns the command if it can start now, and queues it otherwise.
    pub fn enter(&mut self, key: Key, command: T, mechanisms: &impl Mechanisms) -> Option<T> {
        let in_turn = mechanisms.keeps(Rule::KeysInTurn);
        match self.0.get_mut(&key).filter(|_| in_turn) {
            Some(queue) => {
                queue.push_back(command);
                None
            }
            None => {
                self.0.insert(key, VecDeque::new());
                Some(command)
            }
        }
    }

    /// Ends the running command on a key, and returns the next one to start.
    pub fn leave(&mut self, key: &Key) -> Option<T> {
        let next = self.0.get_mut(key).and_then(VecDeque::pop_front);
        if next.is_none() {
            self.0.remove(key);
        }
        next
    }

    /// Drops the waiting commands for which `wanted` returns `false`.
    pub fn retain(&mut self, mut wanted: impl FnMut(&T) -> bool) {
        for queue in self.0.values_mut() {
            queue.retain(&mut wanted);
        }
    }
}

impl Exchange {
    /// The first operation of each attempt.
    pub const FIRST: Op = Op::Get;

    /// Applies the get-and-set atomically, like [`Op::apply`]. Returns the key's new value, and its
    /// previous value as the outcome of a read.
    pub fn apply(&self, current: Option<&Value>) -> (Option<Value>, Outcome) {
        (self.0.apply(current).0, Op::Get.apply(current).1)
    }

    /// Returns the next step after the operation `last` has ended with `outcome`.
    pub fn next(&self, last: &Op, outcome: Outcome, mechanisms: &impl Mechanisms) -> Next {
        match (last, outcome) {
            (Op::Get, found @ (Outcome::Value(_) | Outcome::Refused(Refusal::Absent))) => {
                self.write(found)
            }
            // Nothing was written yet.
            (Op::Get, Outcome::Unknown) => Next::End(Outcome::Refused(Refusal::Unavailable)),
            (Op::Get, other) => Next::End(other),
            (write, Outcome::Done) => Next::End(replaced(write)),
            (write, Outcome::Refused(Refusal::Exists | Refusal::Absent | Refusal::Mismatch)) => {
                match mechanisms.keeps(Rule::ExchangeRepeats) {
                    true => Next::Again,
                    false => Next::End(replaced(write)),
                }
            }
            (_, Outcome::Unknown) if !mechanisms.keeps(Rule::UnknownEndsExchange) => Next::Again,
            (_, other) => Next::End(other),
        }
    }

    /// Returns the step that follows the initial read, usually a conditional write. There is no
    /// compare-and-delete operation, so an update that would delete the key ends after the read.
    fn write(&self, found: Outcome) -> Next {
        let before = if let Outcome::Value(value) = &found { Some(value) } else { None };
        let (after, outcome) = self.0.apply(before);
        let new = after.filter(|_| !matches!(outcome, Outcome::Refused(_)));
        let write = new.map(|new| match before.cloned() {
            None => Op::Create(new),
            Some(expected) => Op::CompareAndSwap { expected, new },
        });
        write.map_or(Next::End(found), Next::Ask)
    }
}

/// Returns the value that a successful conditional write replaced, as the outcome of a read.
fn replaced(write: &Op) -> Outcome {
    let [_, expected] = write.values();
    expected.cloned().map_or(Outcome::Refused(Refusal::Absent), Outcome::Value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mechanism::Intact;

    /// Runs a get-and-set to completion without concurrent writers.
    fn alone(exchange: &Exchange, mut value: Option<Value>) -> (Option<Value>, Outcome) {
        let mut op = Exchange::FIRST;
        loop {
            let (after, outcome) = op.apply(value.as_ref());
            value = after;
            op = match exchange.next(&op, outcome, &Intact) {
                Next::Ask(op) => op,
                Next::Again => panic!("no other write came between"),
                Next::End(outcome) => return (value, outcome),
            };
        }
    }

    #[test]
    fn an_exchange_does_what_it_means() {
        let (a, b) = (Value::from("a"), Value::from("b"));
        let swap =
            |expected: &Value| Op::CompareAndSwap { expected: expected.clone(), new: b.clone() };
        let updates =
            [Op::Put(b.clone()), Op::Create(b.clone()), Op::Update(b.clone()), swap(&a), swap(&b)];
        for exchange in updates.map(Exchange) {
            for before in [None, Some(&a)] {
                let meant = exchange.apply(before);
                assert_eq!(alone(&exchange, before.cloned()), meant, "{exchange:?} on {before:?}");
            }
        }
    }

    #[test]
    fn an_exchange_whose_condition_is_not_met_ends_with_its_read() {
        let (exchange, found) = (Exchange(Op::Create("b".into())), Outcome::Value("a".into()));
        assert_eq!(exchange.next(&Exchange::FIRST, found.clone(), &Intact), Next::End(found));
    }

    #[test]
    fn an_exchange_that_lost_begins_again_and_one_that_is_unknown_ends() {
        let exchange = Exchange(Op::Put("b".into()));
        let after = |last: &Op, outcome| exchange.next(last, outcome, &Intact);
        let create = Op::Create("b".into());
        assert_eq!(after(&create, Outcome::Refused(Refusal::Exists)), Next::Again);
        assert_eq!(after(&create, Outcome::Unknown), Next::End(Outcome::Unknown));
        let away = Outcome::Refused(Refusal::Unavailable);
        assert_eq!(after(&Op::Get, Outcome::Unknown), Next::End(away.clone()));
        assert_eq!(after(&create, away.clone()), Next::End(away));
    }

    #[test]
    fn commands_on_a_key_begin_one_after_the_other() {
        let mut queues = Queues::default();
        let [x, y] = ["x", "y"].map(Key::from);
        let mut enter = |key: &Key, command| queues.enter(key.clone(), command, &Intact);
        let begun = [enter(&x, 1), enter(&x, 2), enter(&y, 3), enter(&x, 4)];
        assert_eq!(begun, [Some(1), None, Some(3), None]);
        queues.retain(|command| *command != 2);
        assert_eq!([queues.leave(&x), queues.leave(&x), queues.leave(&y)], [Some(4), None, None]);
        assert_eq!(queues, Queues::default());
    }
}
