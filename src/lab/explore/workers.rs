//! The processes that run stateright's Explorer, one for each model that is open.
//!
//! stateright's server serves one model, cannot be stopped, and panics if its port is taken; and
//! what its search has seen stays in memory. So each runs in a child process, on a loopback port of
//! its own, and only a few run at a time.

use super::address::Model;
use crate::lab::draw::states;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Maximum number of workers. Beyond it, the least recently used one is stopped.
pub const MOST: usize = 4;

/// How many ports are tried: another program may take one before a worker binds it.
const TRIES: usize = 3;

/// How long a worker may take to start, and to answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// How many bytes an answer may have.
const LONGEST: u64 = 256 << 20;

/// The workers that run, the most recently used one last.
pub struct Workers {
    running: Mutex<Vec<Worker>>,
    max_states: usize,
}

struct Worker {
    /// The title of its model.
    title: String,
    addr: SocketAddr,
    process: Child,
}

/// Runs a worker: serves the Explorer until the parent process exits.
pub fn work(model: &Model, addr: SocketAddr, max_states: usize) -> ExitCode {
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(0);
    });
    match model {
        Model::Actors(variant) => variant.serve(addr, max_states),
        Model::Plain(plain) => {
            let specification = plain.specification;
            let draw = Box::new(move |run: &_| states::of_last_step(specification, run));
            plain.model().serve(addr, max_states, draw);
        }
    }
    ExitCode::FAILURE
}

impl Workers {
    /// Creates an empty pool, whose searches pause after `max_states` states.
    pub fn new(max_states: usize) -> Self {
        Workers { running: Mutex::default(), max_states }
    }

    /// After how many states a search pauses.
    pub fn max_states(&self) -> usize {
        self.max_states
    }

    /// Sends a request to the Explorer of a model, and returns the status and body of its answer.
    pub fn ask(&self, model: &Model, method: &str, route: &str) -> io::Result<(u16, String)> {
        let mut stream = self.connect(model)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let request = format!("{method} /{route} HTTP/1.0\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.take(LONGEST).read_to_string(&mut answer)?;
        let parsed = answer.split_once("\r\n\r\n").and_then(|(head, body)| {
            Some((head.split(' ').nth(1)?.parse().ok()?, body.to_string()))
        });
        parsed.ok_or_else(|| io::Error::other("it stopped before it answered"))
    }

    fn connect(&self, model: &Model) -> io::Result<TcpStream> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain_mut(Worker::is_running);
        let title = model.title();
        let worker = match running.iter().position(|worker| worker.title == title) {
            Some(place) => running.remove(place),
            None => {
                if running.len() >= MOST {
                    running.remove(0);
                }
                Worker::start(model, self.max_states)?
            }
        };
        let stream = TcpStream::connect_timeout(&worker.addr, PATIENCE)?;
        running.push(worker);
        Ok(stream)
    }
}

impl Worker {
    fn start(model: &Model, max_states: usize) -> io::Result<Self> {
        for _ in 0..TRIES {
            let addr = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
            let mut command = Command::new(std::env::current_exe()?);
            let (name, mutant) = model.names();
            command.args(["explore", name, "--worker"]);
            command.args(["--addr", &addr.to_string(), "--max-states", &max_states.to_string()]);
            command.args(mutant.into_iter().flat_map(|it| ["--mutant", it]));
            // stateright serves a folder `ui` in place of its own pages, if it finds one, and logs
            // each file that it serves.
            command.current_dir("/").env("CHAINRING_LOG", "warn");
            let process = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
            let mut worker = Worker { title: model.title(), addr, process };
            if worker.listens()? {
                return Ok(worker);
            }
        }
        Err(io::Error::other("its process ends at once; the terminal of `explore` says why"))
    }

    /// Waits until it listens, or has ended.
    fn listens(&mut self) -> io::Result<bool> {
        let start = Instant::now();
        while self.is_running() {
            if TcpStream::connect(self.addr).is_ok() {
                return Ok(self.is_running());
            }
            if start.elapsed() > PATIENCE {
                return Err(io::Error::other("it did not start in time"));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(false)
    }

    fn is_running(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill(); // it may have ended
        let _ = self.process.wait();
    }
}
