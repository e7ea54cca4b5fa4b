//! Clients of a tortured cluster, and what they saw.

use super::asks::{Ask, Habits, Key};
use super::soak;
use super::workloads::session::{Session, Shared, is_garbled, number};
use super::workloads::{Histories, Workload, large, locks, queue, transactions};
use super::workloads::{caches, counters, messages, moves, pauses, scripts};
use chainring_client::Connection;
use chainring_proofs::history::search::{Call, Told};
use redis::ConnectionLike;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// An operation on one key, as its client saw it.
pub struct Seen {
    /// The client's process number, which changes after each unknown outcome.
    pub process: u64,
    /// The node that it asked.
    pub node: u32,
    pub key: Key,
    /// Times are in nanoseconds since the run began.
    pub call: Call,
    /// Whether the node replied that the operation definitely had no effect.
    pub is_refused: bool,
}

/// Clients that go on until they are stopped.
pub struct Clients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<(Vec<Seen>, Histories)>>,
    has_queue: bool,
}

/// How many commands are answered until clients go on to other keys: few enough that the histories
/// of most keys are short.
const SAME_KEYS: u64 = 50_000;

impl Clients {
    /// Starts `each` clients for every workload.
    pub fn start(workloads: &[Workload], each: u64, shared: Shared) -> Result<Self, String> {
        let has_queue = workloads.contains(&Workload::Queue);
        let mut clients = Clients { shared: Arc::new(shared), threads: Vec::new(), has_queue };
        let chains = u64::from(clients.shared.chains);
        let count = |workload| match workload {
            Workload::Large => each.min(large::CLIENTS),
            Workload::Caches | Workload::Messages => chains + each,
            Workload::Scripts => chains,
            Workload::Moves => moves::CLIENTS,
            Workload::Pauses => chains * pauses::CLIENTS,
            _ => each,
        };
        let all = workloads.iter().flat_map(|it| (0..count(*it) as u32).map(|place| (*it, place)));
        for (number, (workload, place)) in (0..).zip(all) {
            clients.spawn(move |shared| run(workload, number, place, shared))?;
        }
        Ok(clients)
    }

    /// Starts the further clients of a [soak]. They keep no history.
    pub fn add_soak(&mut self, has_collections: bool) -> Result<(), String> {
        (0..soak::CLIENTS as u32).try_for_each(|place| {
            let number = self.threads.len() as u64;
            self.spawn(move |shared| {
                soak::run(Session::new(shared, number), place, has_collections);
                Default::default()
            })
        })
    }

    fn spawn(
        &mut self,
        client: impl FnOnce(&Shared) -> (Vec<Seen>, Histories) + Send + 'static,
    ) -> Result<(), String> {
        let shared = Arc::clone(&self.shared);
        let thread = thread::Builder::new().name(format!("client-{}", self.threads.len()));
        let thread = thread.spawn(move || client(&shared));
        let thread = thread.map_err(|error| format!("cannot start a thread for a client: {error}"));
        thread.map(|thread| self.threads.push(thread))
    }

    /// Returns whether a write to each chain is acknowledged, within a few attempts.
    pub fn can_write(&self) -> bool {
        let mut session = Session::new(&self.shared, self.shared.process());
        counters::keys("healed", self.shared.chains).iter().all(|key| {
            let command = redis::Cmd::incr(key, 1);
            (0..5).any(|_| matches!(session.ask(&command, number::<u64>), Some((_, Some(_)))))
        })
    }

    /// Stops the clients and drains the queues. Returns the histories, and any invalid replies.
    pub fn stop(mut self) -> (Vec<Seen>, Histories, Vec<String>) {
        self.shared.stop.store(true, Ordering::Relaxed);
        let threads = std::mem::take(&mut self.threads);
        let last = Session::new(&self.shared, threads.len() as u64);
        let (mut seen, mut histories, mut strange) = (Vec::new(), Histories::default(), Vec::new());
        for thread in threads {
            match thread.join() {
                Ok((registers, others)) => {
                    seen.extend(registers);
                    histories.append(others);
                }
                Err(_) => strange.push("a client of this program panicked".to_string()),
            }
        }
        if self.has_queue {
            histories.queue.extend(queue::drain(last));
        }
        strange.extend(self.shared.complaints());
        (seen, histories, strange)
    }
}

/// Runs one client until the run ends. `place` counts the clients of its workload.
fn run(workload: Workload, number: u64, place: u32, shared: &Shared) -> (Vec<Seen>, Histories) {
    let (mut seen, mut histories) = (Vec::new(), Histories::default());
    let session = || Session::new(shared, number);
    match workload {
        Workload::Registers => seen = Client::new(number, shared).run(),
        Workload::Transactions => histories.transactions = transactions::run(session()),
        Workload::Queue => histories.queue = queue::run(session(), number.is_multiple_of(2)),
        Workload::Locks => histories.locks = locks::run(session()),
        Workload::Large => histories.large = large::run(session()),
        Workload::Caches => histories.caches = caches::run(session(), place),
        Workload::Messages => histories.messages = messages::run(session(), place),
        Workload::Scripts => histories.scripts = scripts::run(session(), place),
        Workload::Pauses => histories.pauses = pauses::run(session(), place),
        Workload::Moves => histories.moves = moves::run(session(), place),
    }
    (seen, histories)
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

/// The outcome of a command.
enum End {
    Answered(Vec<Told>),
    /// It changed nothing, and returned no data.
    Refused,
    /// When it may have taken effect, or may yet.
    Unknown,
}

impl<'a> Client<'a> {
    fn new(number: u64, shared: &'a Shared) -> Self {
        let habits = Habits::new(shared.seed, number);
        Client { shared, habits, process: shared.process(), connection: None, seen: Vec::new() }
    }

    fn run(mut self) -> Vec<Seen> {
        while !self.shared.stop.load(Ordering::Relaxed) {
            // Occasionally switch nodes even without a failure.
            if self.habits.dice().below(200) == 0 {
                self.connection = None;
            }
            let Some((node, mut connection)) =
                self.connection.take().or_else(|| self.shared.connect(self.habits.dice()))
            else {
                thread::sleep(Duration::from_millis(10));
                continue;
            };
            self.shared.pace();
            let age = self.shared.answered.load(Ordering::Relaxed) / SAME_KEYS;
            let ask = self.habits.ask(age);
            let began = self.shared.now();
            let reply = ask.command.query::<redis::Value>(&mut connection);
            let ended = self.shared.now();
            let end = self.end(&ask, node, reply);
            self.record(node, ask, [began, ended], &end);
            if connection.is_open() && !matches!(end, End::Refused) {
                self.connection = Some((node, connection));
            }
        }
        self.seen
    }

    fn end(&self, ask: &Ask, node: u32, reply: redis::RedisResult<redis::Value>) -> End {
        let strange = match reply {
            Ok(reply) => match ask.told(&reply) {
                Some(told) => return End::Answered(told),
                None => format!("{reply:?}"),
            },
            Err(error) => match error.code() {
                Some("TRYAGAIN" | "OOM") => return End::Refused,
                Some("UNKNOWN") | None if !is_garbled(&error) => return End::Unknown,
                _ => error.to_string(),
            },
        };
        self.shared.complain(node, &ask.command, &strange);
        End::Unknown
    }

    fn record(&mut self, node: u32, ask: Ask, [began, ended]: [u64; 2], end: &End) {
        let process = self.process;
        let is_refused = matches!(end, End::Refused);
        let (ended, told) = match end {
            End::Refused => (Some(ended), vec![Told::Nothing; ask.ops.len()]),
            End::Unknown => {
                self.process = self.shared.process();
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

#[cfg(test)]
mod tests {
    use super::super::nodes::Doors;
    use super::*;
    use std::io::Write;
    use std::net::TcpListener;
    use std::process::{Command, Stdio};
    use std::time::Instant;

    /// One Redis is strictly serializable, so a violation here is an error of a client or a judge.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
    fn the_judges_accept_what_one_redis_does() {
        let bind = |port| TcpListener::bind(("127.0.0.1", port));
        let address = chainring::local::ports::somewhere(bind).unwrap().local_addr().unwrap();
        let workloads = [Workload::Transactions, Workload::Queue, Workload::Locks];
        let mut redis = Command::new("redis-server");
        redis.args(["--bind", "127.0.0.1", "--save", "", "--port", &address.port().to_string()]);
        let Ok(mut redis) = redis.stdout(Stdio::null()).spawn() else {
            assert!(std::env::var_os("CHAINRING_ALL_TOOLS").is_none(), "redis-server is missing");
            let skipped = "\nNOT TESTED: the judges against Redis: install redis-server";
            _ = writeln!(std::io::stderr(), "{skipped}");
            return;
        };
        let (start, doors) = (Instant::now(), Doors::of(address));
        let clients = Clients::start(&workloads, 4, Shared::new(1, start, doors, None)).unwrap();
        let answered = || clients.shared.answered.load(Ordering::Relaxed);
        while answered() < 2000 && start.elapsed() < Duration::from_secs(60) {
            thread::sleep(Duration::from_millis(20));
        }
        let (_, histories, complaints) = clients.stop();
        redis.kill().and_then(|()| redis.wait()).unwrap();
        assert_eq!(complaints, [""; 0]);
        for finding in workloads.map(|workload| histories.judge(workload, None).unwrap()) {
            assert!(finding.violations.is_empty() && finding.gap.is_none(), "{finding:?}");
        }
    }
}
