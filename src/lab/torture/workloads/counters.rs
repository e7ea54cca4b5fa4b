//! Counters in every chain, on which the workloads of caches, messages, scripts and pauses build.

use super::session::{Session, number};
use super::{Edn, Sent};
use chainring_commands::Placement;
use redis::Cmd;

/// A second, in the unit of a history.
pub const SECOND: u64 = 1_000_000_000;

/// An operation on the counter of one chain.
#[derive(Clone, Debug)]
pub enum Op {
    /// An increment, and its result if a reply came.
    Count { chain: u32, value: Option<u64> },
    /// A value that was still in a client's cache after a `PING`.
    Cached { chain: u32, value: u64 },
    /// A subscription, the values that it got, and when its last answered `PING` was sent.
    Listen { chain: u32, values: Vec<u64>, until: u64 },
}

impl Edn for Op {
    fn edn(&self, with_reply: bool) -> (&'static str, String) {
        let (name, chain, reply) = match self {
            Op::Count { chain, value } => ("count", chain, value.map(|it| it.to_string())),
            Op::Cached { chain, value } => ("read-cache", chain, Some(value.to_string())),
            Op::Listen { chain, values, .. } => {
                let ends = values.first().zip(values.last());
                ("listen", chain, ends.map(|(first, last)| format!("[{first} {last}]")))
            }
        };
        let reply = reply.as_deref().filter(|_| with_reply).unwrap_or("nil");
        (name, format!("{{:chain {} :value {reply}}}", chain + 1))
    }
}

/// Returns a key with this name for each chain.
pub fn keys(name: &str, chains: u32) -> Vec<String> {
    let placement = Placement { chains, hash_tags: true };
    let all = || (0..u32::MAX).map(|tag| format!("{name}:{{{tag}}}"));
    let of = |chain| all().find(|key| placement.place(key.as_bytes()) == chain);
    (0..chains).filter_map(of).collect()
}

/// Increments a chain's counter by `command` until the run ends, with pauses of up to `millis`.
pub fn count(mut session: Session<'_>, chain: u32, command: &Cmd, millis: u64) -> Vec<(Sent, Op)> {
    let mut history = Vec::new();
    while session.goes_on() {
        let counted = session.ask(command, number);
        history.extend(counted.map(|(sent, value)| (sent, Op::Count { chain, value })));
        session.pause(millis);
    }
    history
}

/// The acknowledged increments of one chain with their results, in the order of their replies.
pub struct Writes(pub Vec<(Sent, u64)>);

impl Writes {
    /// Returns those of each chain.
    pub fn of(history: &[(Sent, Op)]) -> Vec<Writes> {
        let mut all = Vec::new();
        for (sent, op) in history {
            let (Op::Count { chain, .. } | Op::Cached { chain, .. } | Op::Listen { chain, .. }) =
                op;
            all.resize_with(all.len().max(*chain as usize + 1), || Writes(Vec::new()));
            if let Op::Count { value: Some(value), .. } = op {
                all[*chain as usize].0.push((*sent, *value));
            }
        }
        all.iter_mut().for_each(|writes| writes.0.sort_by_key(|(sent, _)| sent.ended));
        all
    }

    /// Returns a function that finds when a value was first known to be overwritten.
    pub fn overwritten(&self) -> impl Fn(u64) -> Option<u64> + use<> {
        let mut rising = self.0.clone();
        rising.dedup_by(|later, earlier| later.1 <= earlier.1);
        move |value| Some(rising.get(rising.partition_point(|it| it.1 <= value))?.0.ended)
    }
}

/// Returns an increment in the first chain between two times in milliseconds.
#[cfg(test)]
pub fn counted(began: u64, ended: u64, value: u64) -> (Sent, Op) {
    (Sent::between(began, ended, super::Outcome::Done), Op::Count { chain: 0, value: Some(value) })
}
