//! The clients of a run that is enacted: real ones, each operation on a connection of its own.

use chainring_model::kv::{Key, Op, Outcome, Refusal, Value};
use chainring_proofs::history::search::{Call, Told, Verdict, judge};
use chainring_proofs::picture::Operation;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long a client waits for an answer at all.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long to wait for replies that arrived in the model.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// The operations that clients have started.
pub struct Clients {
    asked: Vec<Asked>,
    began: Instant,
}

/// An operation that a client has asked for.
struct Asked {
    key: Key,
    what: String,
    op: Op,
    began: u64,
    answer: JoinHandle<(u64, Result<Outcome, String>)>,
}

impl Clients {
    /// Creates an empty history.
    pub fn new() -> Self {
        Clients { asked: Vec::new(), began: Instant::now() }
    }

    /// Waits, with a timeout, until `count` operations have been answered.
    pub fn wait(&self, count: usize) {
        let until = Instant::now() + LAST_WORDS;
        let answered = || self.asked.iter().filter(|it| it.answer.is_finished()).count();
        while answered() < count && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Sends a client's operation, and awaits its reply in the background.
    pub fn call(
        &mut self,
        client: &str,
        address: SocketAddr,
        operation: &Operation,
    ) -> Result<(), String> {
        let Operation { key, op, what, .. } = operation;
        say!("     {client}: {what}");
        let (command, began) = (command(key, op)?, self.began);
        let connection = chainring_client::connect(address, PATIENCE);
        let mut connection = connection.map_err(|error| error.to_string())?;
        let (since, asked) = (nanos(began), op.clone());
        let answer = std::thread::spawn(move || {
            let answer = command.query(&mut connection).map_err(|error| error.to_string());
            (nanos(began), answer.and_then(|answer| outcome(&asked, answer)))
        });
        let (key, op, what) = (key.clone(), op.clone(), format!("{client}: {what}"));
        self.asked.push(Asked { key, what, op, began: since, answer });
        Ok(())
    }

    /// Returns whether the history of some key is not linearizable.
    pub fn are_wrong(self) -> bool {
        self.wait(self.asked.len());
        let mut keys = BTreeMap::<Key, Vec<Call>>::new();
        for Asked { key, what, op, began, answer } in self.asked {
            let answer = if answer.is_finished() { answer.join().ok() } else { None };
            let (ended, told) = match answer {
                Some((at, Ok(outcome))) => {
                    say!("{what}: {outcome:?}");
                    (Some(at), Told::Outcome(outcome))
                }
                Some((_, Err(error))) => {
                    say!("{what}: {error}");
                    (None, Told::Nothing)
                }
                None => {
                    say!("{what}: no answer yet");
                    (None, Told::Nothing)
                }
            };
            keys.entry(key).or_default().push(Call { op, began, ended, told });
        }
        keys.values().any(|calls| matches!(judge(calls), Verdict::Wrong(_)))
    }
}

fn nanos(since: Instant) -> u64 {
    since.elapsed().as_nanos() as u64 // five hundred years fit
}

/// Converts an operation to a Redis command.
fn command(key: &Key, op: &Op) -> Result<redis::Cmd, String> {
    let mut command = match op {
        Op::Get => redis::cmd("GET"),
        Op::Put(_) | Op::Create(_) | Op::Update(_) => redis::cmd("SET"),
        Op::Increment(_) => redis::cmd("INCRBY"),
        Op::Delete => redis::cmd("DEL"),
        Op::CompareAndSwap { .. } => {
            return Err("no Redis client asks for such an operation".to_string());
        }
    };
    command.arg(&**key);
    match op {
        Op::Put(value) => command.arg(&**value),
        Op::Create(value) => command.arg(&**value).arg("NX"),
        Op::Update(value) => command.arg(&**value).arg("XX"),
        Op::Increment(by) => command.arg(*by),
        Op::Get | Op::Delete | Op::CompareAndSwap { .. } => &mut command,
    };
    Ok(command)
}

/// Converts a Redis reply to an operation's outcome.
fn outcome(op: &Op, answer: redis::Value) -> Result<Outcome, String> {
    match (op, answer) {
        (Op::Create(_), redis::Value::Nil) => Ok(Outcome::Refused(Refusal::Exists)),
        (_, redis::Value::Nil) => Ok(Outcome::Refused(Refusal::Absent)),
        (_, redis::Value::Okay) | (Op::Delete, redis::Value::Int(1)) => Ok(Outcome::Done),
        (Op::Delete, redis::Value::Int(_)) => Ok(Outcome::Refused(Refusal::Absent)),
        (_, redis::Value::Int(number)) => Ok(Outcome::Number(number)),
        (_, redis::Value::BulkString(value)) => Ok(Outcome::Value(Value::from(value))),
        (_, other) => Err(format!("an answer that no such operation has: {other:?}")),
    }
}
