//! Clients of a tortured cluster, and what they saw.

use super::asks::{Ask, Habits, Key};
use super::nodes::Doors;
use chainring_client::Connection;
use chainring_proofs::history::search::{Call, Told};
use redis::ConnectionLike;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// An operation on one key, as its client saw it.
pub struct Seen {
    /// The client, which is another one after each outcome that it does not know.
    pub process: u64,
    /// The node that it asked.
    pub node: u32,
    pub key: Key,
    /// Times are in nanoseconds since the run began.
    pub call: Call,
    /// Whether the node said that it did nothing, and never would.
    pub is_refused: bool,
}

/// What all clients share.
pub struct Shared {
    start: Instant,
    seed: u64,
    stop: AtomicBool,
    doors: Doors,
    /// How many commands were answered, and how many clients there have been.
    answered: AtomicU64,
    processes: AtomicU64,
    /// Answers that no node may give: each is an error of its own.
    strange: Mutex<Vec<String>>,
}

/// Clients that go on until they are stopped.
pub struct Clients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<Vec<Seen>>>,
}

/// How many commands are answered until clients go on to other keys: few enough that the histories
/// of most keys are short.
const SAME_KEYS: u64 = 50_000;

/// How long a client waits for an answer: some give up before a node would, and some after it.
const PATIENCE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(8)];

impl Clients {
    /// Starts so many clients of these nodes.
    pub fn start(clients: u64, seed: u64, start: Instant, doors: Doors) -> Result<Self, String> {
        let shared = Arc::new(Shared {
            start,
            seed,
            stop: AtomicBool::new(false),
            doors,
            answered: AtomicU64::new(0),
            processes: AtomicU64::new(clients),
            strange: Mutex::default(),
        });
        let mut threads = Vec::new();
        for number in 0..clients {
            let shared = Arc::clone(&shared);
            let thread = thread::Builder::new().name(format!("client-{number}"));
            let thread = thread.spawn(move || Client::new(number, &shared).run());
            threads.push(
                thread.map_err(|error| format!("cannot start a thread for a client: {error}"))?,
            );
        }
        Ok(Clients { shared, threads })
    }

    /// How many commands were answered so far.
    pub fn answered(&self) -> u64 {
        self.shared.answered.load(Ordering::Relaxed)
    }

    /// Stops them; what they saw, and which answers no node may give.
    pub fn stop(mut self) -> (Vec<Seen>, Vec<String>) {
        self.shared.stop.store(true, Ordering::Relaxed);
        let threads = std::mem::take(&mut self.threads).into_iter();
        let mut strange = Vec::new();
        let mut seen = Vec::new();
        for thread in threads {
            match thread.join() {
                Ok(its) => seen.extend(its),
                Err(_) => strange.push("a client of this program panicked".to_string()),
            }
        }
        strange.append(&mut self.shared.strange.lock().unwrap_or_else(PoisonError::into_inner));
        (seen, strange)
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

struct Client<'a> {
    shared: &'a Shared,
    habits: Habits,
    process: u64,
    /// The node that it is connected to.
    connection: Option<(u32, Connection)>,
    seen: Vec<Seen>,
}

/// What became of a command.
enum End {
    Answered(Vec<Told>),
    /// When it has changed nothing, and told nothing.
    Refused,
    /// When it may have taken effect, or may yet.
    Unknown,
}

impl<'a> Client<'a> {
    fn new(number: u64, shared: &'a Shared) -> Self {
        let habits = Habits::new(shared.seed, number);
        Client { shared, habits, process: number, connection: None, seen: Vec::new() }
    }

    fn run(mut self) -> Vec<Seen> {
        while !self.shared.stop.load(Ordering::Relaxed) {
            // Now and then it goes on with another node, though nothing is wrong.
            if self.habits.dice().below(200) == 0 {
                self.connection = None;
            }
            let Some((node, mut connection)) = self.connection.take().or_else(|| self.connect())
            else {
                thread::sleep(Duration::from_millis(10));
                continue;
            };
            let age = self.shared.answered.load(Ordering::Relaxed) / SAME_KEYS;
            let ask = self.habits.ask(age);
            let began = self.now();
            let reply = ask.command.query::<redis::Value>(&mut connection);
            let ended = self.now();
            let end = self.end(&ask, node, reply);
            self.record(node, ask, [began, ended], &end);
            if connection.is_open() && !matches!(end, End::Refused) {
                self.connection = Some((node, connection));
            }
        }
        self.seen
    }

    fn now(&self) -> u64 {
        // A run lasts minutes.
        self.shared.start.elapsed().as_nanos() as u64
    }

    fn connect(&mut self) -> Option<(u32, Connection)> {
        let dice = self.habits.dice();
        let patience = dice.pick(&PATIENCE);
        let (node, door) = dice.pick(&self.shared.doors.all());
        Some((node, chainring_client::connect(door, patience).ok()?))
    }

    fn end(&self, ask: &Ask, node: u32, reply: redis::RedisResult<redis::Value>) -> End {
        let strange = match reply {
            Ok(reply) => match ask.told(&reply) {
                Some(told) => return End::Answered(told),
                None => format!("{reply:?}"),
            },
            Err(error) => match error.code() {
                Some("TRYAGAIN" | "OOM") => return End::Refused,
                Some("UNKNOWN") | None => return End::Unknown,
                Some(_) => error.to_string(),
            },
        };
        let packed = ask.command.get_packed_command();
        let words = String::from_utf8_lossy(&packed).replace("\r\n", " ");
        let strange = format!("node {node} answered {words}with {strange}");
        self.shared.strange.lock().unwrap_or_else(PoisonError::into_inner).push(strange);
        End::Unknown
    }

    fn record(&mut self, node: u32, ask: Ask, [began, ended]: [u64; 2], end: &End) {
        let process = self.process;
        let is_refused = matches!(end, End::Refused);
        let (ended, told) = match end {
            End::Refused => (Some(ended), vec![Told::Nothing; ask.ops.len()]),
            End::Unknown => {
                self.process = self.shared.processes.fetch_add(1, Ordering::Relaxed);
                (None, vec![Told::Nothing; ask.ops.len()])
            }
            End::Answered(told) => {
                self.shared.answered.fetch_add(1, Ordering::Relaxed);
                (Some(ended), told.clone())
            }
        };
        for ((key, op), told) in ask.ops.into_iter().zip(told) {
            self.habits.learn(key, &told);
            let call = Call { op, began, ended, told };
            self.seen.push(Seen { process, node, key, call, is_refused });
        }
    }
}
