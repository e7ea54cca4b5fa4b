//! What became of operations, for the log: under the target `chainring::operations`.
//!
//! At level *info* the proposer, which is the gateway that an operation came in through, says what
//! a quorum has made of it. At level *debug* each replica says what it has done for it. A replica
//! is not told what the client wants, only what the register is to hold, so it says what that
//! changes: it has *created*, *updated* or *deleted*, or accepted the register unchanged because
//! the operation was refused (or was a read that had to complete a write).
//!
//! This is what observers see of steps. Nothing in the actors knows of it, and where the target is
//! off it costs a look at a flag.

use super::StepOf;
use chainring_commands::{Answer, Answers, register};
use chainring_model::kv::{Key, Op, Outcome, Refusal};
use chainring_model::ring::msg::{Accept, Invoke, Prepare, Promise, Read, Return, Vote};
use chainring_model::ring::{Ballot, Content, Msg};
use chainring_runtime::driver::Event;
use stateright::actor::Command;
use std::collections::HashMap;
use tracing::Level;

/// The target.
const TARGET: &str = "chainring::operations";

/// How many operations are remembered, and then forgotten.
const REMEMBERED: usize = 8192;

/// What is remembered of operations under way.
#[derive(Default)]
pub(crate) struct Notes {
    /// Of a gateway: what each lane is about.
    invoked: HashMap<u32, (u64, Key, Op)>,
    /// Of a node: whether the key was there when it promised a ballot.
    was_there: HashMap<Ballot, bool>,
}

impl Notes {
    /// A gateway has made a step.
    pub(super) fn gateway(&mut self, step: &StepOf<'_>) {
        if !is_on() {
            return;
        }
        if let Event::Deliver { msg: Msg::Invoke(Invoke { id, key, op }), .. } = step.event {
            self.invoked.insert(id.lane, (id.seq, key.clone(), op.clone()));
        }
        for command in step.out {
            let Command::Send(_, Msg::Return(Return { id, outcome })) = command else { continue };
            let Some((seq, key, op)) = self.invoked.remove(&id.lane) else { continue };
            if seq != id.seq {
                continue;
            }
            for (what, why) in results(&op, outcome) {
                match why {
                    None => tracing::info!(target: TARGET, op = ?id, ?key, "{what} success"),
                    Some(why) => tracing::info!(target: TARGET, op = ?id, ?key, why, "{what} fail"),
                }
            }
        }
    }

    /// A node has made a step.
    pub(super) fn node(&mut self, step: &StepOf<'_>) {
        if !is_on_for_nodes() {
            return;
        }
        let Event::Deliver { msg, .. } = step.event else { return };
        let (Msg::Read(Read { id, key, .. })
        | Msg::Prepare(Prepare { id, key, .. })
        | Msg::Accept(Accept { id, key, .. })) = msg
        else {
            return;
        };
        let replica = usize::from(step.id);
        let answer = step.out.iter().find_map(|command| match command {
            Command::Send(_, answer) => Some(answer),
            _ => None,
        });
        let fail = |what: &str, why: &str| {
            tracing::debug!(target: TARGET, replica, op = ?id, ?key, why, "{what} fail");
        };
        let done = |what: &str| {
            tracing::debug!(target: TARGET, replica, op = ?id, ?key, "{what} success");
        };
        match (msg, answer) {
            (Msg::Read(_), Some(Msg::Vote(Vote { value: Some(_), .. }))) => done("read"),
            (Msg::Read(_), Some(Msg::Vote(Vote { value: None, .. }))) => fail("read", "absent"),
            (_, Some(Msg::Promise(Promise { ballot, content, .. }))) => {
                self.promised(*ballot, content);
            }
            (Msg::Accept(Accept { ballot, content, rider, .. }), Some(Msg::Accepted(_))) => {
                let was_there = self.was_there.remove(ballot);
                if let Some(rider) = rider {
                    self.promised(*rider, content);
                }
                let is_its_own = content.recent.last().is_some_and(|(last, _)| last == id);
                match (is_its_own, was_there, &content.value) {
                    (true, _, None) => done("delete"),
                    (true, Some(false), Some(_)) => done("create"),
                    (true, Some(true), Some(_)) => done("update"),
                    (true, None, Some(_)) => done("write"),
                    (false, _, None) => fail("operation", "absent"),
                    (false, _, Some(_)) => fail("operation", "unchanged"),
                }
            }
            (_, Some(Msg::Refuse(_))) => fail("operation", "a higher ballot was promised"),
            (_, Some(_)) => fail("operation", "another epoch"),
            (_, None) => fail("operation", "not a replica of this key, or still fetching it"),
        }
    }

    /// A node that holds this content has promised a ballot.
    fn promised(&mut self, ballot: Ballot, content: &Content) {
        if self.was_there.len() >= REMEMBERED {
            self.was_there.clear();
        }
        self.was_there.insert(ballot, content.value.is_some());
    }
}

/// Whether gateways say what became of operations.
pub(super) fn is_on() -> bool {
    tracing::enabled!(target: TARGET, Level::INFO)
}

/// Whether nodes say what they have done for them.
pub(super) fn is_on_for_nodes() -> bool {
    tracing::enabled!(target: TARGET, Level::DEBUG)
}

/// What an operation, or each executed command of a batch, is called, and why it failed.
fn results(op: &Op, outcome: &Outcome) -> Vec<(&'static str, Option<&'static str>)> {
    let Some(batch) = op.batch() else { return vec![(word(op), reason(outcome))] };
    let mut results = Vec::new();
    for (place, run) in batch.runs.iter().enumerate() {
        let commands = register::commands(run).into_iter().map(|words| command(&words));
        let Some(replies) = outcome.replies() else {
            results.extend(commands.map(|(what, _)| (what, reason(outcome))));
            continue;
        };
        let reply = replies.get(place).and_then(Option::as_deref).unwrap_or_default();
        for ((what, if_not), answer) in commands.zip(Answers::new(reply)) {
            match answer {
                Answer::Reply([b'-', ..]) => results.push((what, Some("an error reply"))),
                Answer::Reply(b"$-1\r\n" | b"_\r\n" | b":0\r\n") => results.push((what, if_not)),
                Answer::NeedsWrite => {}
                _ => results.push((what, None)),
            }
        }
    }
    results
}

/// What a command is called, and why it has failed if its reply is nil or 0.
fn command(words: &[&[u8]]) -> (&'static str, Option<&'static str>) {
    let name = chainring_commands::lookup(words[0]).map_or("transaction", |spec| spec.name());
    let has = |option: &[u8]| words.iter().skip(3).any(|word| word.eq_ignore_ascii_case(option));
    match name {
        "get" | "mget" | "exists" => ("read", Some("absent")),
        "del" | "unlink" => ("delete", Some("absent")),
        "setnx" => ("create", Some("exists")),
        "set" | "getset" if name == "getset" || has(b"get") => ("write", None),
        "set" if has(b"nx") => ("create", Some("exists")),
        "set" if has(b"xx") => ("update", Some("absent")),
        "set" if has(b"ifeq") => ("compare-and-swap", Some("mismatch")),
        "set" | "mset" => ("write", None),
        "incr" | "incrby" | "decr" | "decrby" => ("increment", None),
        name => (name, None),
    }
}

/// What an operation is called.
pub(super) fn word(op: &Op) -> &'static str {
    match op {
        Op::Get => "read",
        Op::Put(_) if op.is_read() => "read",
        Op::Put(_) => "write",
        Op::Create(_) => "create",
        Op::Update(_) => "update",
        Op::Delete => "delete",
        Op::CompareAndSwap { .. } => "compare-and-swap",
        Op::Increment(_) => "increment",
    }
}

/// Why it failed, if it did.
fn reason(outcome: &Outcome) -> Option<&'static str> {
    Some(match outcome {
        Outcome::Value(_) | Outcome::Done | Outcome::Number(_) => return None,
        Outcome::Unknown => {
            "unknown: the deadline passed, or too many later operations came first, so it may or \
             may not have happened"
        }
        Outcome::Refused(Refusal::Absent) => "absent",
        Outcome::Refused(Refusal::Exists) => "exists",
        Outcome::Refused(Refusal::Mismatch) => "mismatch",
        Outcome::Refused(Refusal::NotANumber) => "not a number",
        Outcome::Refused(Refusal::Overflow) => "overflow",
        Outcome::Refused(Refusal::TooLarge) => "too large",
        Outcome::Refused(Refusal::Unavailable) => "unavailable: no quorum before the deadline",
    })
}
