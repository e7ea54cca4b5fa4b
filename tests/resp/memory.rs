//! A cluster in memory whose failures a test chooses, a server for it, and a client.

use chainring::resp::{
    Chains, Failure, Position, ReadSnapshot, Run, ScanPage, Server, Service, Terms,
};
use chainring_commands::inputs::{Clock, Inputs};
use chainring_commands::{
    Level, MemoryRows, Order, Rows, Table, describe, execute_with, read_with,
};
use chainring_model::chain::Reads;
use chainring_model::kv::{self, Effects, Key, Op, Outcome, Refusal, Value};
use rustix::time::{ClockId, clock_gettime};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

/// How commands reach the data.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Path {
    /// In runs, as in a node at the newest feature level. This many chains share one set of rows.
    Chains(u32),
    /// The same at feature level 1, as beside a node of release 0.1.8.
    LevelOne(u32),
    /// As single operations, as in a user's own `Service`.
    Operations,
}

/// Rows behind a lock. The prefix of a key chooses a failure of its operation, or of its whole run:
///
/// - `unknown:` a write ends as unknown, a read as unavailable
/// - `unsure:` reads work, writes end as unknown and do happen
/// - `away:` no replica can be asked
/// - `busy:` another client always comes between a read and a write (operations only)
/// - `full:` the disk is full (operations and split commands only)
///
/// While the key `no replica` exists, keys can be neither listed nor counted.
#[derive(Clone)]
pub struct Memory {
    path: Path,
    /// How long each request takes.
    delay: Duration,
    state: Arc<Mutex<State>>,
}

/// The data, and counts of the requests so far. A request is a run or an operation.
#[derive(Default)]
pub struct State {
    pub rows: MemoryRows,
    /// The index of the last entry.
    index: u64,
    /// The time that the last batch has used, in microseconds since 1970.
    micros: i64,
    /// The CPU time that the chains have spent on runs.
    chain_time: Duration,
    /// Large reads that a snapshot has answered.
    pub snapshot_reads: usize,
    /// Requests begun.
    pub calls: usize,
    /// Requests in flight now, and the most that ever were.
    pub flying: usize,
    pub most_flying: usize,
    flying_by_key: HashMap<Key, usize>,
    /// The most that ever were in flight on one key. All runs count for one key.
    pub most_by_key: usize,
    /// Pages listed.
    pub scans: usize,
    /// Whether the server says that it reaches no majority.
    pub is_cut_off: bool,
}

impl State {
    /// Writes a string, or deletes it.
    pub fn set(&mut self, key: impl AsRef<[u8]>, value: Option<&[u8]>) {
        self.rows.apply(self.index, &[(Table::Strings, key.as_ref().into(), value.map(Arc::from))]);
    }

    fn get(&self, key: &[u8]) -> Option<Value> {
        self.rows.get(Table::Strings, key).map(|row| Value::of(row.value))
    }

    fn can_list(&self) -> bool {
        self.get(b"no replica").is_none()
    }

    /// Calls `batch` with the rows, and with inputs like a node's: the clock is read now, and does
    /// not go back.
    fn with_inputs<T>(
        &mut self,
        level: Level,
        batch: impl FnOnce(Option<&Inputs>, &MemoryRows) -> T,
    ) -> T {
        let now = UNIX_EPOCH.elapsed().expect("it is after 1970").as_micros() as i64;
        Inputs::isolated(level, Some(Clock::after(self.micros, now)), |inputs| {
            let result = batch(inputs, &self.rows);
            self.micros = inputs.and_then(|it| it.clock.used()).unwrap_or(self.micros);
            result
        })
    }

    /// Does with a run what a chain does.
    fn execute(
        &mut self,
        level: Level,
        run: &Run,
        commit: &dyn Fn(u64, &Effects),
    ) -> Result<Value, Failure> {
        let text = describe(&run.bytes).expect("a run");
        let text = String::from_utf8_lossy(&text);
        self.scans += usize::from(text == "SCAN");
        let lists = ["SCAN", "DBSIZE", "FLUSHDB"].contains(&&*text);
        if text.contains(" away:") || lists && !self.can_list() {
            return Err(Failure::Unavailable);
        }
        if text.contains(" unknown:") {
            return Err(if run.reads.is_some() { Failure::Unavailable } else { Failure::Unknown });
        }
        if run.reads.is_some() {
            let read = self.with_inputs(level, |it, rows| read_with(it, &run.bytes, rows, 1 << 20));
            return Ok(read.into());
        }
        self.index += 1;
        let scripts: Vec<_> = run.scripts.iter().map(|script| &script[..]).collect();
        let (runs, index) = ([&run.bytes[..]], self.index);
        let done =
            self.with_inputs(level, |it, rows| execute_with(it, &runs, &scripts, index, rows));
        self.rows.apply(self.index, &done.writes);
        // Only the rows of keys matter to blocked and tracking clients.
        let rows = done.writes.into_iter().filter(|(table, ..)| *table != Table::Parts);
        let of = |table| if table == Table::Keys { kv::Table::Keys } else { kv::Table::Plain };
        let rows = rows.map(|(table, key, value)| (Key::of(of(table), key), value.map(Value::of)));
        let mut effects = Effects::new(rows.collect(), done.keys, Vec::new());
        effects.messages = done.messages.into_iter().map(Value::from).collect();
        commit(self.index, &effects);
        if text.contains(" unsure:") {
            Err(Failure::Unknown)
        } else {
            Ok(done.replies.concat().into())
        }
    }
}

fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("it is not negative")
}

impl Default for Memory {
    fn default() -> Self {
        Memory::new(Path::Chains(1))
    }
}

impl Memory {
    pub fn new(path: Path) -> Self {
        Memory::slow(path, Duration::ZERO)
    }

    pub fn slow(path: Path, delay: Duration) -> Self {
        Memory { path, delay, state: Arc::default() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test panics while it holds the lock")
    }

    /// Returns the CPU time of the server and its clients. That of the chains is left out: in a
    /// node, a spare thread serves the clients during a long step.
    pub fn server_time(&self) -> Duration {
        thread_time() - self.state().chain_time
    }

    fn snapshot(&self, level: Level) -> ReadSnapshot {
        let (memory, state) = (self.clone(), self.state());
        let rows = state.rows.clone();
        let read = move |run: &[u8]| {
            let mut state = memory.state();
            state.snapshot_reads += 1;
            state.with_inputs(level, |it, _| read_with(it, run, &rows, usize::MAX)).into()
        };
        ReadSnapshot { index: state.index, read: Box::new(read) }
    }

    /// Counts a request, and waits for the delay.
    async fn travel(&self, key: &Key) {
        {
            let state = &mut *self.state();
            state.calls += 1;
            state.flying += 1;
            state.most_flying = state.most_flying.max(state.flying);
            let here = state.flying_by_key.entry(key.clone()).or_default();
            *here += 1;
            state.most_by_key = state.most_by_key.max(*here);
        }
        if !self.delay.is_zero() {
            tokio::time::sleep(self.delay).await;
        }
        let mut state = self.state();
        state.flying -= 1;
        *state.flying_by_key.get_mut(key).expect("it was counted") -= 1;
    }
}

impl Service for Memory {
    fn chains(&self) -> Option<Chains> {
        let (level, count) = match self.path {
            Path::Chains(count) => (Level::NEWEST, count),
            Path::LevelOne(count) => (Level::ONE, count),
            Path::Operations => return None,
        };
        let memory = self.clone();
        let snapshot = Box::new(move || Some(memory.snapshot(level)));
        #[expect(clippy::disallowed_methods, reason = "each run has a share of the admission")]
        let (sender, mut runs) = mpsc::unbounded_channel();
        let (chains, commit) = Chains::detached_at(level, count, sender, snapshot);
        let (memory, commit) = (self.clone(), Arc::new(commit));
        tokio::spawn(async move {
            while let Some(run) = runs.recv().await {
                let (memory, commit) = (memory.clone(), Arc::clone(&commit));
                tokio::spawn(async move {
                    memory.travel(&Key::from("")).await;
                    let (mut state, begun) = (memory.state(), thread_time());
                    let answers = state.execute(level, &run, &*commit);
                    state.chain_time += thread_time() - begun;
                    // The client may have gone.
                    let _ = run.reply_to.send(answers);
                });
            }
        });
        Some(chains)
    }

    async fn call(&self, key: Key, op: Op, _: Reads) -> Outcome {
        assert_eq!(self.path, Path::Operations);
        self.travel(&key).await;
        let mut state = self.state();
        if key.starts_with(b"unknown:") {
            return if op.is_read() {
                Outcome::Refused(Refusal::Unavailable)
            } else {
                Outcome::Unknown
            };
        }
        if key.starts_with(b"away:") {
            return Outcome::Refused(Refusal::Unavailable);
        }
        if key.starts_with(b"busy:") && !op.is_read() {
            return Outcome::Refused(match op {
                Op::Create(_) => Refusal::Exists,
                _ => Refusal::Mismatch,
            });
        }
        let (next, outcome) = op.apply(state.get(&key).as_ref());
        let unsure = key.starts_with(b"unsure:") && !op.is_read();
        if !op.is_read() {
            state.set(&key[..], next.as_deref());
        }
        if unsure { Outcome::Unknown } else { outcome }
    }

    /// A slow service takes all the time that it may.
    fn deadline(&self) -> Duration {
        if self.delay.is_zero() { TIMEOUT } else { self.delay }
    }

    fn is_cut_off(&self) -> bool {
        self.state().is_cut_off
    }

    fn full(&self, key: &Key) -> Option<String> {
        key.starts_with(b"full:").then(|| "there is no room".to_string())
    }

    async fn scan(&self, from: Position, limit: usize) -> Option<ScanPage> {
        let mut state = self.state();
        state.scans += 1;
        if !state.can_list() {
            return None;
        }
        let from = from.after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let rows =
            state.rows.scan(Table::Strings, from, Bound::Unbounded, Order::Ascending, limit + 1);
        let mut rest = rows.iter().map(|(key, _)| Key::from(&key[..]));
        let keys: Vec<_> = rest.by_ref().take(limit).collect();
        let last = keys.last().cloned().filter(|_| rest.next().is_some());
        let next = last.map(|last| Position { part: 0, after: Some(last) });
        Some(ScanPage { keys, next })
    }

    async fn size(&self) -> Option<u64> {
        let state = self.state();
        state.can_list().then(|| state.rows.keys())
    }

    fn info(&self) -> Vec<(String, Vec<(String, String)>)> {
        vec![("Knobs".to_string(), vec![("knobs".to_string(), "3".to_string())])]
    }
}

/// A server that runs until it is told to stop.
pub struct TestServer {
    pub address: SocketAddr,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
}

impl TestServer {
    pub async fn open(service: Memory, terms: impl Into<Terms>) -> Self {
        let server = Server::bind("127.0.0.1:0", service, terms).await.expect("loopback");
        let address = server.local_addr().expect("bound");
        let (stop, stopped) = oneshot::channel();
        let serving = tokio::spawn(server.serve(async {
            // A test that forgot the server stops it too.
            let _ = stopped.await;
        }));
        TestServer { address, stop, serving }
    }

    pub async fn connect(&self) -> Client {
        Client(TcpStream::connect(self.address).await.expect("the server is open"))
    }

    /// Returns a number from `INFO`.
    pub async fn info(&self, name: &str) -> usize {
        let mut client = self.connect().await;
        client.send(b"INFO clients memory stats\r\nQUIT\r\n").await;
        let text = String::from_utf8(client.rest().await).expect("text");
        let line = text.lines().find_map(|line| line.strip_prefix(&format!("{name}:")));
        line.expect("it is there").parse().expect("a number")
    }

    /// Begins a shutdown; the handle ends with it.
    pub fn stop(self) -> JoinHandle<()> {
        let _ = self.stop.send(());
        self.serving
    }
}

/// A client that reads as little as a test wants.
pub struct Client(pub TcpStream);

/// After how long a test that hangs fails.
pub const TIMEOUT: Duration = Duration::from_secs(120);

impl Client {
    pub async fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.expect("connected");
    }

    /// Reads exactly as much as is expected, and compares.
    pub async fn expect(&mut self, expected: &[u8]) {
        let mut bytes = vec![0; expected.len()];
        let read = tokio::time::timeout(TIMEOUT, self.0.read_exact(&mut bytes)).await;
        read.expect("a reply in time").expect("a whole reply");
        assert!(bytes == expected, "{} is not {}", bytes.escape_ascii(), expected.escape_ascii());
    }

    /// Reads until `end` has come, or the connection ends.
    pub async fn until(&mut self, end: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let read = async {
            while end.is_empty() || !bytes.ends_with(end) {
                if self.0.read_buf(&mut bytes).await.unwrap_or(0) == 0 {
                    break;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, read).await.expect("a reply in time");
        bytes
    }

    /// Sends inline commands. Returns all that comes up to their last reply, with spaces for CRLF.
    pub async fn ask(&mut self, lines: &str) -> String {
        const MARK: &str = "$5\r\n-end-\r\n";
        self.send(format!("{lines}\r\nECHO -end-\r\n").as_bytes()).await;
        let replies = self.until(MARK.as_bytes()).await;
        let replies = String::from_utf8_lossy(&replies);
        replies.strip_suffix(MARK).expect("it stays open").replace("\r\n", " ").trim_end().into()
    }

    /// Reads until the connection ends.
    pub async fn rest(&mut self) -> Vec<u8> {
        self.until(b"").await
    }
}

/// Waits for a condition.
pub async fn eventually(mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect("the condition comes true");
}

/// A command as clients send it.
pub fn frame<A: AsRef<[u8]>>(arguments: &[A]) -> Vec<u8> {
    let mut frame = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        let argument = argument.as_ref();
        frame.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        frame.extend_from_slice(argument);
        frame.extend_from_slice(b"\r\n");
    }
    frame
}
