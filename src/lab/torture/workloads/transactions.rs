//! Transactions that append unique values to lists and read them whole.
//!
//! A list shows the order of all appends to it, and `RPUSH` replies with the place of its value. So
//! the history tells which transaction depends on which, as in Elle (Kingsbury and Alvaro, 2020).

mod judge;

pub use judge::judge;

use super::session::{Session, number};
use super::{Edn, Sent};
use redis::{Cmd, Value};
use std::sync::atomic::Ordering::Relaxed;

/// How many lists are in use at a time.
const LISTS: u64 = 4;

/// After so many appends, clients go on to new lists: reads stay short.
const SAME_LISTS: u64 = 32 * LISTS;

/// Takes a list and an argument for each step: a value to append, or `r` to read.
const SCRIPT: &str = "local replies = {} \
    for i, key in ipairs(KEYS) do \
      if ARGV[i] == 'r' then replies[i] = redis.call('LRANGE', key, 0, -1) \
      else replies[i] = redis.call('RPUSH', key, ARGV[i]) end \
    end \
    return replies";

/// A step of a transaction. Its result fields are empty or 0 if no reply came.
#[derive(Clone, Debug)]
pub enum Step {
    /// `length` is that of the list afterwards.
    Append {
        list: u32,
        value: u32,
        length: u32,
    },
    Read {
        list: u32,
        values: Box<[u32]>,
    },
}

/// Steps that take effect at one moment: a `MULTI`, a script or a single command.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub steps: Vec<Step>,
    /// Whether it was sent in one pipeline behind the one before it in the history.
    pub is_pipelined: bool,
}

impl Step {
    fn list(&self) -> u32 {
        let (Step::Append { list, .. } | Step::Read { list, .. }) = self;
        *list
    }

    fn key(&self) -> String {
        format!("{{list}}:{}", self.list())
    }

    fn command(&self) -> Cmd {
        match self {
            Step::Append { value, .. } => redis::cmd("RPUSH").arg(self.key()).arg(value).clone(),
            Step::Read { .. } => redis::cmd("LRANGE").arg(self.key()).arg(0).arg(-1).clone(),
        }
    }

    /// Returns this step with its result filled in from `reply`.
    fn answered(&self, reply: &Value) -> Option<Step> {
        Some(match (self, reply) {
            (Step::Append { list, value, .. }, Value::Int(1..)) => {
                Step::Append { list: *list, value: *value, length: number(reply)? }
            }
            (Step::Read { list, .. }, Value::Array(values)) => Step::Read {
                list: *list,
                values: values.iter().map(number).collect::<Option<_>>()?,
            },
            _ => return None,
        })
    }
}

impl Edn for Transaction {
    fn edn(&self, with_reply: bool) -> (&'static str, String) {
        let step = |step: &Step| match step {
            Step::Append { list, value, .. } => format!("[:append {list} {value}]"),
            Step::Read { list, values } if with_reply => {
                format!("[:r {list} {}]", format!("{values:?}").replace(',', ""))
            }
            Step::Read { list, .. } => format!("[:r {list} nil]"),
        };
        ("txn", format!("[{}]", self.steps.iter().map(step).collect::<Vec<_>>().join(" ")))
    }
}

/// Runs a client until the run ends.
pub fn run(mut session: Session<'_>) -> Vec<(Sent, Transaction)> {
    let mut history = Vec::new();
    while session.goes_on() {
        let only_reads = session.dice.below(3) == 0;
        let steps: Vec<_> =
            (0..session.dice.within(1..5)).map(|_| draw(&mut session, only_reads)).collect();
        match session.dice.below(6) {
            0..2 => history.extend(multi(&mut session, steps)),
            2 if only_reads => history.extend(script(&mut session, "EVAL_RO", steps)),
            2..4 => history.extend(script(&mut session, "EVAL", steps)),
            _ => history.extend(pipeline(&mut session, steps)),
        }
        session.pause(2);
    }
    history
}

fn draw(session: &mut Session<'_>, only_reads: bool) -> Step {
    let (dice, appends) = (&mut session.dice, &session.shared.appends);
    let first = appends.load(Relaxed) / SAME_LISTS * LISTS;
    let list = (first + dice.below(LISTS)) as u32;
    match dice.below(40) {
        // Read an old list, to check that its writes have survived.
        0 => Step::Read { list: dice.below(first) as u32, values: Box::default() },
        drawn if only_reads || drawn < 16 => Step::Read { list, values: Box::default() },
        _ => Step::Append { list, value: appends.fetch_add(1, Relaxed) as u32, length: 0 },
    }
}

/// Returns the steps with their results filled in from an array of replies.
fn answered(steps: &[Step], reply: &Value) -> Option<Vec<Step>> {
    let replies = reply.as_sequence().filter(|replies| replies.len() == steps.len())?;
    steps.iter().zip(replies).map(|(step, reply)| step.answered(reply)).collect()
}

fn multi(session: &mut Session<'_>, steps: Vec<Step>) -> Option<(Sent, Transaction)> {
    let commands = steps.iter().map(Step::command).collect();
    let (sent, said) = session.transact(commands, |reply| answered(&steps, reply))?;
    Some((sent, Transaction { steps: said.unwrap_or(steps), is_pipelined: false }))
}

fn script(session: &mut Session<'_>, name: &str, steps: Vec<Step>) -> Option<(Sent, Transaction)> {
    let mut command = redis::cmd(name);
    command.arg(SCRIPT).arg(steps.len()).arg(steps.iter().map(Step::key).collect::<Vec<_>>());
    for step in &steps {
        match step {
            Step::Append { value, .. } => command.arg(value),
            Step::Read { .. } => command.arg("r"),
        };
    }
    let (sent, said) = session.ask(&command, |reply| answered(&steps, reply))?;
    Some((sent, Transaction { steps: said.unwrap_or(steps), is_pipelined: false }))
}

/// Sends each step as a command of its own, all at once.
fn pipeline(session: &mut Session<'_>, steps: Vec<Step>) -> Vec<(Sent, Transaction)> {
    let commands: Vec<_> = steps.iter().map(Step::command).collect();
    let Some(exchange) = session.send(&commands) else { return Vec::new() };
    let settle = |(at, step): (usize, Step)| {
        // In a history, a process may have only one operation in flight.
        if at > 0 {
            session.renumber();
        }
        let asked = (&commands[at], exchange.replies.get(at));
        let (sent, said) = session.settle(&exchange, asked, |reply| step.answered(reply));
        (sent, Transaction { steps: vec![said.unwrap_or(step)], is_pipelined: at > 0 })
    };
    steps.into_iter().enumerate().map(settle).collect()
}
