//! Transactions and scripts that rewrite tens of megabytes, and transactions that read all of it.
//!
//! A write counts up a version, and fills some strings and a hash with its own number. So a read
//! that finds two numbers, or too few bytes, has seen part of a write.

mod judge;

pub use judge::judge;

use super::session::{Session, number};
use super::{Edn, Sent};
use redis::{Cmd, Value};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

/// Maximum number of clients, since each holds a whole write or reply in memory.
pub const CLIENTS: u64 = 3;

const VERSION: &str = "{large}:version";
const HASH: &str = "{large}:hash";
const STRINGS: usize = 8;
const FIELDS: usize = 20_000;

/// The digits of a write's number.
const DIGITS: usize = 16;

/// The MiB of strings that writes have in turn. They exceed an ordinary message (8), a journal file
/// (32) and the window (64).
const SIZES: [usize; 6] = [10, 1, 10, 36, 1, 72];

/// Takes the version, the hash and the strings as keys. The arguments are the write's number, how
/// often a string repeats it, and the number of fields.
const SCRIPT: &str = "local value = string.rep(ARGV[1], ARGV[2]) \
    for i = 3, #KEYS do redis.call('SET', KEYS[i], value) end \
    for i = 1, ARGV[3] do redis.call('HSET', KEYS[2], i, ARGV[1]) end \
    return redis.call('INCR', KEYS[1])";

/// An operation. Its result fields are empty or 0 if no reply came.
#[derive(Clone, Debug)]
pub enum Op {
    Write {
        number: u64,
        version: u64,
    },
    /// `numbers` are those of the writes whose bytes were found.
    Read {
        version: u64,
        numbers: Vec<u64>,
        bytes: usize,
    },
}

impl Edn for Op {
    fn edn(&self, with_reply: bool) -> (&'static str, String) {
        match self {
            Op::Write { number, version } if with_reply => {
                ("fill", format!("{{:write {number} :version {version}}}"))
            }
            Op::Write { number, .. } => ("fill", format!("{{:write {number}}}")),
            Op::Read { version, numbers, bytes } if with_reply => {
                ("read-all", format!("{{:writes {numbers:?} :version {version} :bytes {bytes}}}"))
            }
            Op::Read { .. } => ("read-all", "nil".to_string()),
        }
    }
}

/// Returns how often each string of a write repeats its number.
fn repeats(number: u64) -> usize {
    (SIZES[number as usize % SIZES.len()] << 20) / STRINGS / DIGITS
}

/// Returns the total length of a write's values.
fn bytes_of(number: u64) -> usize {
    (repeats(number) * STRINGS + FIELDS) * DIGITS
}

fn strings() -> Vec<String> {
    (0..STRINGS).map(|at| format!("{{large}}:{at}")).collect()
}

/// Runs a client until the run ends.
pub fn run(mut session: Session<'_>) -> Vec<(Sent, Op)> {
    let mut history = Vec::new();
    while session.goes_on() && !takes_large_values(&mut session) {
        session.pause(200);
    }
    while session.goes_on() {
        history.extend(write(&mut session));
        session.pause(1000);
        history.extend(read(&mut session));
    }
    history
}

/// Returns whether the cluster has reached the feature level of large commands, which takes a new
/// one a moment.
fn takes_large_values(session: &mut Session<'_>) -> bool {
    let probe = redis::cmd("SETRANGE").arg("{large}:probe").arg(2 << 20).arg("x").clone();
    session.send(&[probe]).is_some_and(|it| matches!(it.replies[..], [Value::Int(_)]))
}

fn write(session: &mut Session<'_>) -> Option<(Sent, Op)> {
    let own = session.shared.fills.fetch_add(1, Relaxed);
    let digits = format!("{own:0DIGITS$}");
    let (sent, version) = if session.dice.below(2) == 0 {
        let mut script = redis::cmd("EVAL");
        script.arg(SCRIPT).arg(2 + STRINGS).arg(VERSION).arg(HASH).arg(strings());
        session.ask(script.arg(digits).arg(repeats(own)).arg(FIELDS), number)?
    } else {
        let (value, mut fill) = (digits.repeat(repeats(own)), redis::cmd("HSET"));
        fill.arg(HASH).arg((1..=FIELDS).map(|field| (field, &digits)).collect::<Vec<_>>());
        let mut commands = vec![Cmd::incr(VERSION, 1), fill];
        commands.extend(strings().iter().map(|key| Cmd::set(key, &value)));
        session.transact(commands, |reply| number(reply.as_sequence()?.first()?))?
    };
    Some((sent, Op::Write { number: own, version: version.unwrap_or(0) }))
}

fn read(session: &mut Session<'_>) -> Option<(Sent, Op)> {
    let mut commands = vec![Cmd::get(VERSION), Cmd::hvals(HASH)];
    commands.extend(strings().iter().map(Cmd::get));
    let (sent, found) = session.transact(commands, |reply| found(reply.as_sequence()?))?;
    let nothing = Op::Read { version: 0, numbers: Vec::new(), bytes: 0 };
    Some((sent, found.unwrap_or(nothing)))
}

/// Summarizes the replies to a read.
fn found(replies: &[Value]) -> Option<Op> {
    let [version, Value::Array(fields), strings @ ..] = replies else { return None };
    let version = if *version == Value::Nil { 0 } else { number(version)? };
    let (mut numbers, mut bytes) = (BTreeSet::new(), 0);
    for value in fields.iter().chain(strings).filter(|value| **value != Value::Nil) {
        let Value::BulkString(value) = value else { return None };
        let is_uniform = value.get(DIGITS..).is_some_and(|rest| value.starts_with(rest));
        for digits in value.chunks(DIGITS).take(if is_uniform { 1 } else { usize::MAX }) {
            numbers.insert(str::from_utf8(digits).ok()?.parse().ok()?);
        }
        bytes += value.len();
    }
    Some(Op::Read { version, numbers: numbers.into_iter().collect(), bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_finds_another_write_in_the_middle_of_a_string() {
        let value = |numbers: &[u64]| {
            let digits: String = numbers.iter().map(|it| format!("{it:0DIGITS$}")).collect();
            Value::BulkString(digits.into())
        };
        let replies = [value(&[5]), Value::Array(vec![value(&[7])]), value(&[7, 6, 7]), Value::Nil];
        assert_eq!(found(&replies).unwrap().edn(true).1, "{:writes [6, 7] :version 5 :bytes 64}");
    }
}
