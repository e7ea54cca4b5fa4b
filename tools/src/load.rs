//! The load generator: one thread, an epoll, and a connection a client.
//!
//! It shares the cores with the store that it measures, so it does little. Requests are copied from
//! templates. Answers are read only to find their end. A batch costs a connection one read and one
//! write, and no operation allocates memory. What the generator costs nevertheless is measured and
//! printed.
//!
//! In a closed loop a client asks as soon as it is answered. In an open one operations are due at a
//! given rate, and an operation's latency counts from when it was due: a store that stops for a
//! second has made late all that was due in that second.

mod poller;

use super::wire::{Answer, Command, Wire};
use fastrand::Rng;
use hdrhistogram::Histogram;
use poller::Poller;
use rustix::time::{ClockId, clock_gettime};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// What is asked, and by how many.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// How many connections there are.
    pub clients: usize,
    /// How many operations a client has under way.
    pub pipeline: usize,
    /// How many keys there are.
    pub keys: u64,
    /// How large their values are, in bytes.
    pub value: usize,
    /// How many of a hundred operations are reads.
    pub reads: u8,
    /// The only command that is sent, in place of reads and writes of strings.
    pub command: Option<Command>,
    /// Which node answers reads, where a store leaves that to a connection.
    pub read_policy: Option<&'static str>,
    /// How many operations are due a second; without it, one is due when one is answered.
    pub rate: Option<f64>,
    /// How long operations are carried out before they count.
    pub warm_up: Duration,
    /// When it is over.
    pub end: End,
    /// Where the dice begin.
    pub seed: u64,
}

/// When a run is over.
#[derive(Clone, Copy, Debug)]
pub enum End {
    /// After this time.
    After(Duration),
    /// When each client has carried out so many operations.
    Each(u64),
    /// When every key has been written once, in order.
    Filled,
}

/// What a run has come to.
#[derive(Clone, Debug)]
pub struct Taken {
    /// How long operations counted.
    pub time: Duration,
    /// How long this thread computed in that time.
    pub cpu: Duration,
    /// Latencies of reads, in nanoseconds.
    pub reads: Histogram<u64>,
    /// Latencies of writes.
    pub writes: Histogram<u64>,
    /// How many writes were answered, those before and after the counted time included.
    pub written: u64,
}

/// The moments of a run that are told.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Moment {
    /// From here on operations count.
    Begin,
    /// No operation counts any more.
    End,
}

/// Whether the user wants to end: a run ends with an error then.
pub static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// How long a door may say nothing.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long nothing is looked at but sockets.
const LOOK: Duration = Duration::from_millis(100);

/// How much is read at once, to begin with.
const BUFFER: usize = 16 << 10;

/// Puts this load on the doors of a store, clients spread over them in turn.
///
/// # Errors
/// When a door cannot be reached, breaks off, refuses an operation, or is silent for too long.
pub fn run(
    load: &Load,
    doors: &[SocketAddr],
    wire: &dyn Fn() -> Box<dyn Wire>,
    tell: &mut dyn FnMut(Moment),
) -> Result<Taken, String> {
    let mut clients = Vec::with_capacity(load.clients);
    for (number, door) in doors.iter().cycle().take(load.clients).enumerate() {
        clients.push(Client::connect(number as u64, *door, wire(), load)?);
    }
    let run = Run::new(load, clients);
    run.map_err(|error| format!("cannot wait for answers: {error}"))?.carry_out(tell)
}

/// A run under way.
struct Run<'a> {
    load: &'a Load,
    clients: Vec<Client>,
    poller: Poller,
    dice: Rng,
    start: Instant,
    /// Whether clients ask for more.
    is_open: bool,
    /// How many clients wait for answers.
    busy: usize,
    /// When something was last heard, in nanoseconds since the start.
    heard: u64,
    /// Of an open loop: the operation that is due next, counted over all clients.
    next: u64,
    record: Record,
}

/// What is remembered of operations.
struct Record {
    /// Whether operations count now.
    counts: bool,
    reads: Histogram<u64>,
    writes: Histogram<u64>,
    written: u64,
}

/// What a run goes on until.
#[derive(Clone, Copy)]
enum Until {
    /// This moment, in nanoseconds since the start.
    At(u64),
    /// No client waits for an answer.
    Quiet,
}

impl<'a> Run<'a> {
    fn new(load: &'a Load, clients: Vec<Client>) -> std::io::Result<Self> {
        let poller = Poller::new(clients.iter().map(|client| &client.stream))?;
        Ok(Run {
            load,
            clients,
            poller,
            dice: Rng::with_seed(load.seed),
            start: Instant::now(),
            is_open: true,
            busy: 0,
            heard: 0,
            next: 0,
            record: Record { counts: false, reads: latencies(), writes: latencies(), written: 0 },
        })
    }

    /// Nanoseconds since the start.
    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    fn carry_out(mut self, mut tell: impl FnMut(Moment)) -> Result<Taken, String> {
        if self.load.rate.is_none() {
            for place in 0..self.clients.len() {
                self.begin(place, 0)?;
            }
        }
        self.go_on(Until::At(self.load.warm_up.as_nanos() as u64))?;
        tell(Moment::Begin);
        let (from, before) = (self.now(), cpu());
        self.record.counts = true;
        self.go_on(match self.load.end {
            End::After(time) => Until::At(from + time.as_nanos() as u64),
            End::Each(_) | End::Filled => Until::Quiet,
        })?;
        self.record.counts = false;
        let (time, cpu) = (Duration::from_nanos(self.now() - from), cpu() - before);
        tell(Moment::End);
        // What is under way ends here, and not in the next run.
        self.is_open = false;
        self.go_on(Until::Quiet)?;
        let Record { reads, writes, written, .. } = self.record;
        Ok(Taken { time, cpu, reads, writes, written })
    }

    fn go_on(&mut self, until: Until) -> Result<(), String> {
        loop {
            let now = self.now();
            let is_over = match until {
                Until::At(moment) => now >= moment,
                Until::Quiet => self.busy == 0,
            };
            if is_over {
                return Ok(());
            }
            if IS_INTERRUPTED.load(Ordering::Relaxed) {
                return Err("interrupted".to_string());
            }
            if self.busy == 0 {
                self.heard = now;
            } else if now - self.heard > PATIENCE.as_nanos() as u64 {
                return Err(format!("no answer came for {} s", PATIENCE.as_secs()));
            }
            let due = self.begin_due(now)?;
            let moment = if let Until::At(moment) = until { moment } else { u64::MAX };
            let wait = due.min(moment).saturating_sub(now).min(LOOK.as_nanos() as u64);
            let waited = self.poller.wait(Duration::from_nanos(wait), self.load.rate.is_some());
            waited.map_err(|error| format!("cannot wait for answers: {error}"))?;
            while let Some((place, is_readable)) = self.poller.next_ready() {
                self.serve(place, is_readable)?;
            }
        }
    }

    /// Begins what is due in an open loop; when the next operation is.
    fn begin_due(&mut self, now: u64) -> Result<u64, String> {
        let Some(rate) = self.load.rate.filter(|_| self.is_open) else { return Ok(u64::MAX) };
        while due(self.next, rate) <= now {
            let place = (self.next % self.clients.len() as u64) as usize;
            // A client that still waits begins it when it is answered.
            if self.clients[place].open == 0 {
                self.begin(place, now)?;
            }
            self.next += 1;
        }
        Ok(due(self.next, rate))
    }

    /// Reads and writes what a connection has and takes.
    fn serve(&mut self, place: usize, is_readable: bool) -> Result<(), String> {
        let mut has_more = is_readable;
        while has_more {
            let client = &mut self.clients[place];
            has_more = client.read()?;
            let now = self.start.elapsed().as_nanos() as u64;
            if client.hear(now, &mut self.record)? {
                self.busy -= 1;
                self.heard = now;
                self.begin(place, now)?;
            }
        }
        self.clients[place].write()
    }

    /// Begins a client's next batch, if there is one.
    fn begin(&mut self, place: usize, now: u64) -> Result<(), String> {
        if self.is_open && self.clients[place].ask(now, self.load, &mut self.dice) {
            self.busy += 1;
            self.clients[place].write()?;
        }
        Ok(())
    }
}

impl Record {
    fn add(&mut self, asked: Asked, now: u64) {
        self.written += u64::from(asked.is_write);
        if self.counts {
            let latencies = if asked.is_write { &mut self.writes } else { &mut self.reads };
            latencies.saturating_record(now - asked.since);
        }
    }
}

/// No latency yet. A minute is the longest that is told from longer ones.
fn latencies() -> Histogram<u64> {
    // Constants that fit together: steps of 64 ns, and three digits.
    Histogram::new_with_bounds(100, 60_000_000_000, 3).expect("bounds that fit")
}

/// When an operation of an open loop is due, in nanoseconds since the start.
fn due(operation: u64, rate: f64) -> u64 {
    (operation as f64 * 1e9 / rate) as u64
}

/// How long this thread has computed.
fn cpu() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// A client: a connection, and what it has asked.
struct Client {
    number: u64,
    door: SocketAddr,
    stream: TcpStream,
    wire: Box<dyn Wire>,
    out: Vec<u8>,
    /// How much of `out` has been written.
    written: usize,
    input: Vec<u8>,
    /// How much of `input` has come and is not read.
    held: usize,
    batch: Vec<Asked>,
    /// How many operations of the batch are not answered.
    open: usize,
    /// How many operations were asked.
    asked: u64,
    /// How many may be.
    most: u64,
}

/// An operation that was asked.
#[derive(Clone, Copy)]
struct Asked {
    /// From when its latency counts.
    since: u64,
    is_write: bool,
}

impl Client {
    fn connect(
        number: u64,
        door: SocketAddr,
        mut wire: Box<dyn Wire>,
        load: &Load,
    ) -> Result<Self, String> {
        let connect = || -> std::io::Result<TcpStream> {
            let stream = TcpStream::connect_timeout(&door, PATIENCE)?;
            stream.set_nodelay(true)?;
            stream.set_nonblocking(true)?;
            Ok(stream)
        };
        let stream = connect().map_err(|error| format!("cannot connect to {door}: {error}"))?;
        let mut out = Vec::new();
        wire.greet(&mut out);
        Ok(Client {
            number,
            door,
            stream,
            wire,
            out,
            written: 0,
            input: vec![0; BUFFER],
            held: 0,
            batch: Vec::with_capacity(load.pipeline),
            open: 0,
            asked: 0,
            most: match load.end {
                End::After(_) => u64::MAX,
                End::Each(most) => most,
                End::Filled => load.keys.saturating_sub(number).div_ceil(load.clients as u64),
            },
        })
    }

    /// Makes the requests of the next batch; whether there are any.
    fn ask(&mut self, now: u64, load: &Load, dice: &mut Rng) -> bool {
        self.batch.clear();
        self.wire.begin();
        while self.batch.len() < load.pipeline && self.asked < self.most {
            let operation = self.asked * load.clients as u64 + self.number;
            let since = load.rate.map_or(now, |rate| due(operation, rate));
            if since > now {
                break;
            }
            let (key, is_write) = match load.end {
                End::Filled => (operation, true),
                _ => (dice.u64(0..load.keys), dice.u8(0..100) >= load.reads),
            };
            self.wire.ask(&mut self.out, key, is_write);
            self.batch.push(Asked { since, is_write });
            self.asked += 1;
        }
        self.open = self.batch.len();
        if self.open > 0 {
            self.wire.end(&mut self.out);
        }
        self.open > 0
    }

    /// Writes as much as the connection takes; the epoll tells when it takes more.
    fn write(&mut self) -> Result<(), String> {
        while self.written < self.out.len() {
            match self.stream.write(&self.out[self.written..]) {
                Ok(written) => self.written += written,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(format!("{} broke off: {error}", self.door)),
            }
        }
        self.out.clear();
        self.written = 0;
        Ok(())
    }

    /// Reads what has come, as much as there is room for; whether there may be more.
    fn read(&mut self) -> Result<bool, String> {
        if self.held == self.input.len() {
            self.input.resize(2 * self.held, 0);
        }
        loop {
            match self.stream.read(&mut self.input[self.held..]) {
                Ok(0) => return Err(format!("{} closed the connection", self.door)),
                Ok(read) => {
                    self.held += read;
                    return Ok(self.held == self.input.len());
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(format!("{} broke off: {error}", self.door)),
            }
        }
    }

    /// Takes the answers that are whole; whether they were the last of the batch.
    fn hear(&mut self, now: u64, record: &mut Record) -> Result<bool, String> {
        let was_open = self.open > 0;
        let mut read = 0;
        loop {
            let taken = self.wire.take(&self.input[read..self.held], &mut self.out);
            let taken = taken.map_err(|why| format!("{} answered: {why}", self.door))?;
            let Some((length, answer)) = taken else { break };
            read += length;
            let answered = match answer {
                Answer::None => continue,
                Answer::To(place) => self.batch.get(place..=place),
                Answer::ToWrites => Some(&self.batch[..]),
            };
            let is_answered = |asked: &&Asked| asked.is_write || answer != Answer::ToWrites;
            for asked in answered.unwrap_or_default().iter().filter(is_answered) {
                record.add(*asked, now);
                self.open = self.open.saturating_sub(1);
            }
        }
        self.input.copy_within(read..self.held, 0);
        self.held -= read;
        Ok(was_open && self.open == 0)
    }
}
