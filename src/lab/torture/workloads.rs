//! The workloads that only chains can run. Each has its clients, its history and its judge.

pub mod caches;
pub mod counters;
pub mod large;
mod listener;
pub mod locks;
pub mod messages;
pub mod moves;
pub mod pauses;
pub mod queue;
pub mod scripts;
pub mod session;
pub mod transactions;

use clap::ValueEnum;
use std::fmt::{self, Display, Formatter};

/// What clients do.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, ValueEnum)]
pub enum Workload {
    /// Reads, writes and counters, checked for linearizability key by key.
    Registers,
    /// Transactions, scripts and pipelines on several lists, checked for strict serializability.
    Transactions,
    /// Queues with blocking pops, checked for lost, repeated and invented jobs.
    Queue,
    /// Locks with expiry and fencing tokens, while one node's clock at a time jumps.
    Locks,
    /// Writes and reads of up to 72 MiB by at most three clients, checked for half-applied writes.
    Large,
    /// Caches with CLIENT TRACKING, checked for stale values.
    Caches,
    /// Subscribers, checked for missing and repeated messages.
    Messages,
    /// Long scripts by one client for each chain, checked for lost and repeated effects.
    Scripts,
    /// Small writes to each chain, which measure its longest pause.
    Pauses,
    /// Moves of the other workloads' keys between chains, with scans and backups that are checked
    /// for missing keys. Needs --chains.
    Moves,
}

impl Display for Workload {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// The outcome of a command.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Outcome {
    /// It took effect before its reply came.
    Done,
    /// It did not take effect, and never will.
    Refused,
    /// It may have taken effect, or may yet.
    Unknown,
}

/// Who sent a command when, and what became of it. Times are nanoseconds since the run began.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    /// The client's process number, which changes after each unknown outcome.
    pub process: u64,
    pub node: u32,
    pub began: u64,
    /// When the client stopped waiting.
    pub ended: u64,
    pub outcome: Outcome,
}

/// Formats an operation for `history.edn`.
pub trait Edn {
    /// Its `:f` and its `:value`, with or without what the reply said.
    fn edn(&self, with_reply: bool) -> (&'static str, String);
}

/// What the clients of these workloads saw. Each client's operations are together and in order.
#[derive(Default)]
pub struct Histories {
    pub transactions: Vec<(Sent, transactions::Transaction)>,
    pub queue: Vec<(Sent, queue::Op)>,
    pub locks: Vec<(Sent, locks::Op)>,
    pub large: Vec<(Sent, large::Op)>,
    pub caches: Vec<(Sent, counters::Op)>,
    pub messages: Vec<(Sent, counters::Op)>,
    pub scripts: Vec<(Sent, counters::Op)>,
    pub pauses: Vec<(Sent, counters::Op)>,
    pub moves: Vec<(Sent, moves::Op)>,
}

/// The result of checking one workload's history.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    /// What holds if there is no violation.
    pub summary: String,
    /// What is wrong with the history, a sentence each.
    pub violations: Vec<String>,
    /// Why the history is inconclusive, if it is.
    pub gap: Option<&'static str>,
}

impl Histories {
    /// Appends another client's histories.
    pub fn append(&mut self, mut other: Histories) {
        self.transactions.append(&mut other.transactions);
        self.queue.append(&mut other.queue);
        self.locks.append(&mut other.locks);
        self.large.append(&mut other.large);
        self.caches.append(&mut other.caches);
        self.messages.append(&mut other.messages);
        self.scripts.append(&mut other.scripts);
        self.pauses.append(&mut other.pauses);
        self.moves.append(&mut other.moves);
    }

    /// The operations of all workloads.
    pub fn all(&self) -> impl Iterator<Item = (&Sent, &dyn Edn)> {
        fn each<T: Edn>(ops: &[(Sent, T)]) -> impl Iterator<Item = (&Sent, &dyn Edn)> {
            ops.iter().map(|(sent, op)| (sent, op as &dyn Edn))
        }
        each(&self.transactions)
            .chain(each(&self.queue))
            .chain(each(&self.locks))
            .chain(each(&self.large))
            .chain(each(&self.caches))
            .chain(each(&self.messages))
            .chain(each(&self.scripts))
            .chain(each(&self.pauses))
            .chain(each(&self.moves))
    }

    /// Judges a workload, unless it is the registers. `max_pause` is in seconds.
    pub fn judge(&self, workload: Workload, max_pause: Option<u32>) -> Option<Finding> {
        match workload {
            Workload::Registers => None,
            Workload::Transactions => Some(transactions::judge(&self.transactions)),
            Workload::Queue => Some(queue::judge(&self.queue)),
            Workload::Locks => Some(locks::judge(&self.locks)),
            Workload::Large => Some(large::judge(&self.large)),
            Workload::Caches => Some(caches::judge(&self.caches)),
            Workload::Messages => Some(messages::judge(&self.messages)),
            Workload::Scripts => Some(scripts::judge(&self.scripts)),
            Workload::Pauses => Some(pauses::judge(&self.pauses, max_pause)),
            Workload::Moves => Some(moves::judge(&self.moves)),
        }
    }
}

/// Describes an operation for a violation's message.
fn described((sent, op): &(Sent, impl Edn)) -> String {
    let (name, value) = op.edn(sent.outcome == Outcome::Done);
    let [began, ended] = [sent.began, sent.ended].map(|nanos| nanos as f64 / 1e9);
    let outcome = match sent.outcome {
        Outcome::Done => "",
        Outcome::Refused => ", refused",
        Outcome::Unknown => ", outcome unknown",
    };
    format!("{name} {value} (node {}, {began:.6} s to {ended:.6} s{outcome})", sent.node)
}

#[cfg(test)]
impl Sent {
    /// Creates a command with these start and end times, in milliseconds.
    fn between(began: u64, ended: u64, outcome: Outcome) -> Self {
        Sent { process: 0, node: 1, began: began * 1_000_000, ended: ended * 1_000_000, outcome }
    }
}

#[cfg(test)]
impl Finding {
    /// Asserts that the first violation contains `words`, or that there is none if `words` is
    /// empty.
    #[track_caller]
    fn assert(&self, words: &str) {
        match self.violations.first() {
            Some(first) => assert!(!words.is_empty() && first.contains(words), "{self:?}"),
            None => assert_eq!(words, "", "nothing was found"),
        }
    }
}
