//! A client's connection to a tortured cluster, and what all clients share.

use super::{Outcome, Sent};
use crate::lab::torture::nodes::Doors;
use chainring_client::Connection;
use chainring_proofs::simulate::dice::Dice;
use chainring_tools::pages::is_node_failure;
use redis::{Cmd, ConnectionLike, ErrorKind, RedisError, Value};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How long a client waits for an answer: some give up before a node would, and some after it.
const PATIENCE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(8)];

/// How often a sleeping client looks whether the run has ended.
const POLL: Duration = Duration::from_millis(20);

/// How many impossible answers are kept.
const STRANGE: usize = 20;

/// What all clients share.
pub struct Shared {
    start: Instant,
    pub seed: u64,
    /// The number of chains; 1 unless it is set.
    pub chains: u32,
    /// The cluster's directory; empty unless it is set.
    pub dir: PathBuf,
    pub stop: AtomicBool,
    /// How long each client waits for an answer at least.
    pub patience: Duration,
    /// The time between the operators' commands of a soak; zero in any other run.
    pub interval: Duration,
    /// The pause before each command of a client; zero unless it is set.
    pub pace: Duration,
    doors: Doors,
    /// What each connection sets `read-policy` to.
    read_policy: Option<String>,
    /// How many commands were answered, and how many clients there have been.
    pub answered: AtomicU64,
    processes: AtomicU64,
    /// How many values were made for appends, jobs and large writes.
    pub appends: AtomicU64,
    pub jobs: AtomicU64,
    pub fills: AtomicU64,
    /// Invalid replies, each of which fails the run.
    strange: Mutex<Vec<String>>,
}

impl Shared {
    /// Creates the shared state of a run that began at `start`.
    pub fn new(seed: u64, start: Instant, doors: Doors, read_policy: Option<String>) -> Self {
        let (stop, answered, processes, appends, jobs, fills, strange) = Default::default();
        Shared {
            start,
            seed,
            chains: 1,
            dir: PathBuf::new(),
            patience: Duration::ZERO,
            interval: Duration::ZERO,
            pace: Duration::ZERO,
            stop,
            doors,
            read_policy,
            answered,
            processes,
            appends,
            jobs,
            fills,
            strange,
        }
    }

    /// Nanoseconds since the run began.
    pub fn now(&self) -> u64 {
        // A run lasts a day at most.
        self.start.elapsed().as_nanos() as u64
    }

    /// When the run began, in milliseconds since 1970.
    pub fn epoch(&self) -> i64 {
        let read = || {
            let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            wall.saturating_sub(self.start.elapsed()).as_millis() as i64
        };
        // A pause between reading the two clocks gives too early a result, so take the later of
        // two.
        read().max(read())
    }

    /// Waits for `time`, or until the run ends.
    pub fn sleep(&self, time: Duration) {
        let start = Instant::now();
        while !self.stop.load(Relaxed) && start.elapsed() < time {
            thread::sleep(POLL);
        }
    }

    /// Waits before a command.
    pub fn pace(&self) {
        thread::sleep(self.pace);
    }

    /// Allocates a new process number for the history.
    pub fn process(&self) -> u64 {
        self.processes.fetch_add(1, Relaxed)
    }

    /// Connects to any node.
    pub fn connect(&self, dice: &mut Dice) -> Option<(u32, Connection)> {
        let patience = dice.pick(&PATIENCE).max(self.patience);
        let (node, door) = dice.pick(&self.doors.all());
        let mut connection = chainring_client::connect(door, patience).ok()?;
        if let Some(policy) = &self.read_policy {
            let set = redis::cmd("CONFIG").arg(&["SET", "read-policy", policy]).clone();
            set.exec(&mut connection).ok()?;
        }
        Some((node, connection))
    }

    /// Records an invalid reply.
    pub fn complain(&self, node: u32, command: &Cmd, answer: &str) {
        let packed = command.get_packed_command();
        let words = String::from_utf8_lossy(&packed).replace("\r\n", " ");
        let mut strange = self.strange.lock().unwrap_or_else(PoisonError::into_inner);
        if strange.len() < STRANGE {
            strange.push(format!("node {node} answered {words:.2000}with {answer:.2000}"));
        }
    }

    /// Returns the recorded invalid replies.
    pub fn complaints(&self) -> Vec<String> {
        self.strange.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// One client, which goes from node to node.
pub struct Session<'a> {
    pub shared: &'a Shared,
    pub dice: Dice,
    process: u64,
    connection: Option<(u32, Connection)>,
}

/// Commands that were sent together, and their replies.
pub struct Exchange {
    node: u32,
    began: u64,
    ended: u64,
    /// One for each command; none if the connection broke.
    pub replies: Vec<Value>,
}

/// Whether a reply says that its command did nothing, and never will.
pub fn is_refusal(reply: &Value) -> bool {
    let Value::ServerError(error) = reply else { return false };
    let lacks_room = error.details().is_some_and(|why| why.contains("because of: OOM"));
    // A new cluster has fixed limits on scripts until it has raised its feature level.
    let is_fixed = |why: &str| why.contains("script exceeded its") && !why.contains("[limits]");
    let is_early = error.details().is_some_and(is_fixed);
    // Torture kills nodes in the middle of scripts. A node that ends by itself fails the run.
    let is_fatal = is_node_failure(&error.clone().into());
    is_early
        || is_fatal
        || ["TRYAGAIN", "OOM"].contains(&error.code())
        || error.code() == "EXECABORT" && lacks_room
}

/// Whether a node has sent bytes that are no reply. A reply that is cut short is an error of I/O.
pub fn is_garbled(error: &RedisError) -> bool {
    error.kind() == ErrorKind::Parse
}

/// Parses an integer reply, or a string reply that holds a number.
pub fn number<T: TryFrom<i64>>(reply: &Value) -> Option<T> {
    let number = match reply {
        Value::Int(number) => *number,
        Value::BulkString(digits) => std::str::from_utf8(digits).ok()?.parse().ok()?,
        _ => return None,
    };
    number.try_into().ok()
}

impl<'a> Session<'a> {
    /// The client of this number.
    pub fn new(shared: &'a Shared, client: u64) -> Self {
        let dice = Dice::new(shared.seed.wrapping_mul(1_000_003).wrapping_add(client));
        Session { shared, dice, process: shared.process(), connection: None }
    }

    /// Whether the run goes on.
    pub fn goes_on(&self) -> bool {
        !self.shared.stop.load(Relaxed)
    }

    /// Waits for up to so many milliseconds.
    pub fn pause(&mut self, most: u64) {
        thread::sleep(Duration::from_micros(self.dice.below(most * 1000)));
    }

    /// Takes a new process number in the history.
    pub fn renumber(&mut self) {
        self.process = self.shared.process();
    }

    /// Sends commands as one pipeline; `None` if no node took the connection.
    pub fn send(&mut self, commands: &[Cmd]) -> Option<Exchange> {
        // Occasionally switch nodes even without a failure.
        let open = self.connection.take().filter(|_| self.dice.below(200) > 0);
        let Some((node, mut connection)) = open.or_else(|| self.shared.connect(&mut self.dice))
        else {
            self.pause(20);
            return None;
        };
        let packed: Vec<u8> =
            commands.iter().map(Cmd::get_packed_command).collect::<Vec<_>>().concat();
        self.shared.pace();
        let began = self.shared.now();
        let replies = connection.req_packed_commands(&packed, 0, commands.len());
        if let Some(error) = replies.as_ref().err().filter(|error| is_garbled(error)) {
            self.shared.complain(node, &commands[0], &error.to_string());
        }
        let (ended, replies) = (self.shared.now(), replies.unwrap_or_default());
        if replies.iter().any(is_refusal) {
            self.pause(20);
        } else if connection.is_open() {
            self.connection = Some((node, connection));
        }
        Some(Exchange { node, began, ended, replies })
    }

    /// Returns the outcome of one command of an exchange, and its reply as parsed by `read`. `read`
    /// returns `None` for an invalid reply.
    pub fn settle<T>(
        &mut self,
        exchange: &Exchange,
        (command, reply): (&Cmd, Option<&Value>),
        read: impl FnOnce(&Value) -> Option<T>,
    ) -> (Sent, Option<T>) {
        let Exchange { node, began, ended, .. } = *exchange;
        let (outcome, said) = match reply {
            None => (Outcome::Unknown, None),
            Some(reply) if is_refusal(reply) => (Outcome::Refused, None),
            Some(Value::ServerError(error)) if error.code() == "UNKNOWN" => {
                (Outcome::Unknown, None)
            }
            Some(reply) => match read(reply) {
                Some(said) => (Outcome::Done, Some(said)),
                None => {
                    self.shared.complain(node, command, &format!("{reply:?}"));
                    (Outcome::Unknown, None)
                }
            },
        };
        let sent = Sent { process: self.process, node, began, ended, outcome };
        match outcome {
            Outcome::Done => _ = self.shared.answered.fetch_add(1, Relaxed),
            Outcome::Unknown => self.renumber(),
            Outcome::Refused => {}
        }
        (sent, said)
    }

    /// Sends commands as a transaction and [settles](Self::settle) it; `None` if it was not sent.
    pub fn transact<T>(
        &mut self,
        mut commands: Vec<Cmd>,
        read: impl FnOnce(&Value) -> Option<T>,
    ) -> Option<(Sent, Option<T>)> {
        commands.insert(0, redis::cmd("MULTI"));
        commands.push(redis::cmd("EXEC"));
        let exchange = self.send(&commands)?;
        let reply = match exchange.replies.last() {
            // A command was refused when it was queued.
            Some(last @ Value::ServerError(error)) if error.code() == "EXECABORT" => {
                exchange.replies.iter().find(|reply| is_refusal(reply)).or(Some(last))
            }
            last => last,
        };
        Some(self.settle(&exchange, (&commands[commands.len() - 1], reply), read))
    }

    /// Sends one command and [settles](Self::settle) it; `None` if it was not sent.
    pub fn ask<T>(
        &mut self,
        command: &Cmd,
        read: impl FnOnce(&Value) -> Option<T>,
    ) -> Option<(Sent, Option<T>)> {
        let exchange = self.send(std::slice::from_ref(command))?;
        Some(self.settle(&exchange, (command, exchange.replies.first()), read))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_commands::NODE_FAILED;

    fn error(text: &str) -> Value {
        redis::parse_redis_value(format!("-{text}\r\n").as_bytes()).unwrap()
    }

    #[test]
    fn a_command_whose_node_was_killed_must_have_had_no_effect() {
        assert!(is_refusal(&error(NODE_FAILED)));
        assert!(!is_refusal(&error("ERR a node failed")));
        assert!(!is_refusal(&error("UNKNOWN the write may have taken effect")));
    }
}
