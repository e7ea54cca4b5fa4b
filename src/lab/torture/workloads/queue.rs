//! Two job queues. Workers take jobs from one with `BLPOP`, and move those of the other to a list
//! of taken jobs with `BLMOVE`.
//!
//! A `BLPOP` with an unknown outcome may have taken a job, so it excuses the loss of one. A moved
//! job stays in the store, so nothing excuses its loss.

mod judge;

pub use judge::judge;

use super::session::{Session, number};
use super::{Edn, Sent};
use redis::Value;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The list that jobs are moved to.
const TAKEN: &str = "{jobs}:taken";

/// How many of its jobs are read at a time.
const PAGE: usize = 1000;

/// How long the final reads may go without an answer.
const PATIENCE: Duration = Duration::from_secs(20);

/// A queue, by how jobs leave it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Queue {
    Popped,
    Moved,
}

impl Queue {
    fn key(self) -> &'static str {
        match self {
            Queue::Popped => "{jobs}:popped",
            Queue::Moved => "{jobs}:moved",
        }
    }
}

/// An operation, with what its reply said.
#[derive(Clone, Debug)]
pub enum Op {
    Push(Queue, u64),
    Take(Queue, Option<u64>),
    /// The list of taken jobs at the end, after both queues were found empty.
    Taken(Vec<u64>),
}

impl Edn for Op {
    fn edn(&self, with_reply: bool) -> (&'static str, String) {
        match self {
            Op::Push(queue, job) => ("enqueue", format!("[{:?} {job}]", queue.key())),
            Op::Take(queue, Some(job)) if with_reply => {
                ("dequeue", format!("[{:?} {job}]", queue.key()))
            }
            Op::Take(queue, _) => ("dequeue", format!("[{:?} nil]", queue.key())),
            Op::Taken(jobs) if with_reply => {
                ("drain", format!("[{TAKEN:?} {}]", format!("{jobs:?}").replace(',', "")))
            }
            Op::Taken(_) => ("drain", format!("[{TAKEN:?} nil]")),
        }
    }
}

/// Runs a producer or a worker until the run ends.
pub fn run(mut session: Session<'_>, is_producer: bool) -> Vec<(Sent, Op)> {
    let mut history = Vec::new();
    while session.goes_on() {
        let queue = session.dice.pick(&[Queue::Popped, Queue::Moved]);
        if is_producer {
            history.extend(push(&mut session, queue));
        } else {
            let timeout = session.dice.pick(&["0.01", "0.05", "0.3"]);
            history.extend(take(&mut session, queue, timeout));
        }
    }
    history
}

fn push(session: &mut Session<'_>, queue: Queue) -> Option<(Sent, Op)> {
    let job = session.shared.jobs.fetch_add(1, Relaxed);
    let (sent, length) =
        session.ask(redis::cmd("RPUSH").arg(queue.key()).arg(job), number::<u64>)?;
    // Workers have to find the queues empty often, or they would never block.
    session.pause(10 * length.unwrap_or(1).min(20));
    Some((sent, Op::Push(queue, job)))
}

fn take(session: &mut Session<'_>, queue: Queue, timeout: &str) -> Option<(Sent, Op)> {
    let mut command = redis::Cmd::new();
    match queue {
        Queue::Popped => command.arg(&["BLPOP", "{jobs}:none", queue.key(), timeout]),
        Queue::Moved => command.arg(&["BLMOVE", queue.key(), TAKEN, "LEFT", "RIGHT", timeout]),
    };
    let read = |reply: &Value| match (queue, reply) {
        (_, Value::Nil) => Some(None),
        (Queue::Popped, Value::Array(pair)) => match &pair[..] {
            [Value::BulkString(key), job] if key == queue.key().as_bytes() => number(job).map(Some),
            _ => None,
        },
        (Queue::Popped, _) => None,
        (Queue::Moved, job) => number(job).map(Some),
    };
    let (sent, job) = session.ask(&command, read)?;
    Some((sent, Op::Take(queue, job.flatten())))
}

/// Empties the queues and reads the taken jobs, when all other clients have ended. If the cluster
/// does not answer, the history ends without [`Op::Taken`].
pub fn drain(mut session: Session<'_>) -> Vec<(Sent, Op)> {
    let (mut history, mut answered) = (Vec::new(), Instant::now());
    let mut queues = vec![Queue::Popped, Queue::Moved];
    // Bound the pops by the number of jobs: a queue that needs more has duplicates.
    let mut left = session.shared.jobs.load(Relaxed) + 1;
    while let Some(queue) = queues.last().filter(|_| left > 0 && answered.elapsed() < PATIENCE) {
        let Some((sent, op)) = take(&mut session, *queue, "0.01") else { continue };
        if sent.outcome == super::Outcome::Done {
            answered = Instant::now();
            match op {
                Op::Take(_, None) => _ = queues.pop(),
                _ => left -= 1,
            }
        }
        history.push((sent, op));
    }
    let mut taken = Vec::new();
    while queues.is_empty() && answered.elapsed() < PATIENCE {
        let mut command = redis::cmd("LRANGE");
        command.arg(TAKEN).arg(taken.len()).arg(taken.len() + PAGE - 1);
        let read = |reply: &Value| reply.as_sequence()?.iter().map(number).collect();
        let Some((sent, Some(page))) = session.ask::<Vec<u64>>(&command, read) else { continue };
        answered = Instant::now();
        taken.extend(&page);
        if page.len() < PAGE {
            history.push((sent, Op::Taken(taken)));
            break;
        }
    }
    history
}
