//! Logs the outcomes of operations under the target `chainring::operations`.
//!
//! At level *info*, the gateway that proposed an operation logs its outcome. At level *debug*, each
//! replica logs its own part. A replica sees only the register's new content and not the client's
//! request, so it logs the change: *create*, *update*, *delete*, or unchanged because the operation
//! was refused or was a read that had to complete a write.
//!
//! The log is derived from observed steps, so the actors are not involved. While the target is off,
//! it costs one check of a flag.

use super::StepOf;
use chainring_commands::{Answer, Answers, register};
use chainring_model::internal::KeyStep;
use chainring_model::kv::{Key, Op, OpId, Outcome, Refusal};
use chainring_model::ring::msg::{Accept, Invoke, Prepare, Promise, Read, Return, Vote};
use chainring_model::ring::{Ballot, Content, Message};
use chainring_runtime::driver::Event;
use stateright::actor::Command;
use std::collections::HashMap;
use tracing::Level;

const TARGET: &str = "chainring::operations";

/// Maximum number of ballots tracked for logging. The map is cleared when it reaches this size.
const MAX_BALLOTS: usize = 8192;

/// Details of operations in flight, kept until their outcome is logged.
#[derive(Default)]
pub(crate) struct ObserverState {
    /// The sequence number, key and operation in each of the gateway's request slots.
    invoked: HashMap<u32, (u64, Key, Op)>,
    /// Whether the key existed when the replica promised each ballot.
    existed: HashMap<Ballot, bool>,
}

impl ObserverState {
    /// Logs the operations that a gateway returns in this step.
    pub(super) fn gateway(&mut self, step: &StepOf<'_>) {
        if !is_on() {
            return;
        }
        if let Event::Deliver { msg, .. } = step.event {
            for Invoke { id, key, op } in msg.invocations() {
                self.invoked.insert(id.lane, (id.seq, key.clone(), op.clone()));
            }
        }
        for command in step.out {
            let Command::Send(_, msg) = command else { continue };
            for Return { id, outcome } in msg.returns() {
                let Some((seq, key, op)) = self.invoked.remove(&id.lane) else { continue };
                if seq == id.seq {
                    log_outcome(*id, &key, &op, outcome);
                }
            }
        }
    }

    /// Logs how a replica answers each read, prepare or accept in this step.
    pub(super) fn node(&mut self, step: &StepOf<'_>) {
        if !is_on_for_nodes() {
            return;
        }
        let Event::Deliver { msg, .. } = step.event else { return };
        let sent = step.out.iter().filter_map(|command| match command {
            Command::Send(dst, answer) => Some((*dst, answer)),
            _ => None,
        });
        // Reads and promises change no content, so the state after the step serves as well.
        let singles = KeyStep::split(step.state, Some(msg), sent);
        // A group of another epoch gets one answer for all its keys.
        let mut all_answers = singles.iter().flat_map(|it| &it.sent).map(|(_, answer)| answer);
        let of_epoch = all_answers.find(|it| matches!(it, Message::Views(_)));
        for KeyStep { received, sent } in &singles {
            let mut answers = sent.iter().map(|(_, answer)| answer);
            let answer = answers.rfind(|it| !matches!(it, Message::Outbid(_))).or(of_epoch);
            if let Some(msg) = received {
                self.answered(step.id.into(), msg, answer);
            }
        }
    }

    /// Logs a replica's answer to the message of one key.
    fn answered(&mut self, replica: usize, msg: &Message, answer: Option<&Message>) {
        let (Message::Read(Read { id, key, .. })
        | Message::Prepare(Prepare { id, key, .. })
        | Message::Accept(Accept { id, key, .. })) = msg
        else {
            return;
        };
        let fail = |what: &str, why: &str| {
            tracing::debug!(target: TARGET, replica, op = ?id, ?key, why, "{what} fail");
        };
        let done = |what: &str| {
            tracing::debug!(target: TARGET, replica, op = ?id, ?key, "{what} success");
        };
        match (msg, answer) {
            (Message::Read(_), Some(Message::Vote(Vote { value: Some(_), .. }))) => done("read"),
            (Message::Read(_), Some(Message::Vote(Vote { value: None, .. }))) => {
                fail("read", "absent")
            }
            (_, Some(Message::Promise(Promise { ballot, content, .. }))) => {
                self.promised(*ballot, content);
            }
            (
                Message::Accept(Accept { ballot, content, rider, .. }),
                Some(Message::Accepted(_)),
            ) => {
                let existed = self.existed.remove(ballot);
                if let Some(rider) = rider {
                    self.promised(*rider, content);
                }
                let is_its_own = content.recent.last().is_some_and(|(last, _)| last == id);
                match (is_its_own, existed, &content.value) {
                    (true, _, None) => done("delete"),
                    (true, Some(false), Some(_)) => done("create"),
                    (true, Some(true), Some(_)) => done("update"),
                    (true, None, Some(_)) => done("write"),
                    (false, _, None) => fail("operation", "absent"),
                    (false, _, Some(_)) => fail("operation", "unchanged"),
                }
            }
            (_, Some(Message::Refuse(_))) => fail("operation", "a higher ballot was promised"),
            (_, Some(_)) => fail("operation", "another epoch"),
            (_, None) => fail("operation", "not a replica of this key, or still fetching it"),
        }
    }

    /// Records whether the key existed when the replica promised `ballot`.
    fn promised(&mut self, ballot: Ballot, content: &Content) {
        if self.existed.len() >= MAX_BALLOTS {
            self.existed.clear();
        }
        self.existed.insert(ballot, content.value.is_some());
    }
}

/// Logs the outcome of an operation, or of each command of a batch.
fn log_outcome(id: OpId, key: &Key, op: &Op, outcome: &Outcome) {
    if !is_on() {
        return;
    }
    for (what, why) in results(op, outcome) {
        match why {
            None => tracing::info!(target: TARGET, op = ?id, ?key, "{what} success"),
            Some(why) => tracing::info!(target: TARGET, op = ?id, ?key, why, "{what} fail"),
        }
    }
}

/// Returns whether gateways log the outcomes of operations.
pub(super) fn is_on() -> bool {
    tracing::enabled!(target: TARGET, Level::INFO)
}

/// Returns whether replicas log their part in operations.
pub(super) fn is_on_for_nodes() -> bool {
    tracing::enabled!(target: TARGET, Level::DEBUG)
}

/// Returns the log name and failure reason of an operation, or of each executed command of a batch.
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

/// Returns a command's log name, and the failure that a reply of nil or 0 stands for.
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

/// Returns an operation's name for logs and spans.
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

/// Returns the reason for a failed outcome, or `None` for success.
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
