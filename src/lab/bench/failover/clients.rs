//! The clients of a failover: each pushes a job and increments the counter, in turn.

use super::MACHINES;
use chainring_client::Connection;
use redis::FromRedisValue;
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// How long a client waits for a reply.
const PATIENCE: Duration = Duration::from_secs(3);

/// How long it waits before its next write.
const PAUSE: Duration = Duration::from_millis(5);

/// How often it asks its Sentinel which server is the primary.
const LOOK: Duration = Duration::from_millis(100);

/// How many jobs are read at a time.
const PAGE: usize = 1000;

/// What the Sentinels call the primary.
pub const NAME: &str = "primary";

/// Where the Sentinels are, and the ports by which they know the servers.
#[derive(Clone)]
pub struct Addresses {
    pub sentinels: Vec<SocketAddr>,
    pub announced: Vec<u16>,
}

impl Addresses {
    /// Which machine has the primary, according to the Sentinel of this one.
    pub fn primary(&self, machine: usize) -> Option<usize> {
        let words = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME];
        let (_, port): (String, u16) = ask(self.sentinels[machine], &words)?;
        self.announced.iter().position(|announced| *announced == port)
    }
}

/// Where clients connect, by machine.
pub struct Route {
    pub servers: Vec<SocketAddr>,
    /// Without Sentinels, each server takes writes.
    pub sentinels: Option<Addresses>,
}

/// The writes that were acknowledged.
#[derive(Default)]
pub struct Acknowledged {
    pub jobs: Vec<u64>,
    /// The replies to `INCR`.
    pub counts: Vec<u64>,
}

/// What the clients of one store share.
pub struct Scene {
    route: Route,
    /// Whether a write counts only when `WAIT` says that a replica has it.
    waits: bool,
    is_cut: AtomicBool,
    has_begun: AtomicBool,
    is_over: AtomicBool,
    jobs: AtomicU64,
}

/// Sends one command on a connection of its own; `None` for any error.
pub fn ask<T: FromRedisValue>(address: SocketAddr, words: &[&str]) -> Option<T> {
    let mut connection = chainring_client::connect(address, PATIENCE).ok()?;
    redis::Cmd::new().arg(words).query(&mut connection).ok()
}

impl Scene {
    /// Creates the shared state, with no client running.
    pub fn new(route: Route, waits: bool) -> Self {
        let (is_cut, has_begun, is_over, jobs) = Default::default();
        Scene { route, waits, is_cut, has_begun, is_over, jobs }
    }

    /// Runs the clients for as long as `script` takes.
    pub fn with_clients<T>(&self, script: impl FnOnce() -> T) -> (Acknowledged, T) {
        thread::scope(|scope| {
            let start = |client| scope.spawn(move || self.client(client % MACHINES));
            let clients: Vec<_> = (0..2 * MACHINES).map(start).collect();
            let result = script();
            self.is_over.store(true, Relaxed);
            let mut all = Acknowledged::default();
            for client in clients {
                let own = client.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                all.jobs.extend(own.jobs);
                all.counts.extend(own.counts);
            }
            (all, result)
        })
    }

    /// Whether a write was acknowledged.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Relaxed)
    }

    /// Sets whether clients reach only the machines on their side of the partition.
    pub fn separate_clients(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Relaxed);
    }

    /// The jobs and the counter that a machine has.
    pub fn contents(&self, machine: usize) -> Option<(HashSet<u64>, u64)> {
        let (server, mut jobs) = (self.route.servers[machine], Vec::<u64>::new());
        loop {
            let [from, to] = [jobs.len(), jobs.len() + PAGE - 1].map(|at| at.to_string());
            let page: Vec<u64> = ask(server, &["LRANGE", "jobs", &from, &to])?;
            jobs.extend(&page);
            if page.len() < PAGE {
                let counter: Option<u64> = ask(server, &["GET", "counter"])?;
                return Some((jobs.into_iter().collect(), counter.unwrap_or(0)));
            }
        }
    }

    fn reaches(&self, home: usize, machine: usize) -> bool {
        !self.is_cut.load(Relaxed) || (home == 0) == (machine == 0)
    }

    /// Asks the nearest reachable machine which machine takes writes.
    fn target(&self, home: usize) -> Option<usize> {
        let nearest = (home..home + MACHINES).map(|machine| machine % MACHINES);
        nearest.filter(|machine| self.reaches(home, *machine)).find_map(|machine| {
            match &self.route.sentinels {
                Some(sentinels) => sentinels.primary(machine),
                None => ask::<String>(self.route.servers[machine], &["PING"]).map(|_| machine),
            }
        })
    }

    fn client(&self, home: usize) -> Acknowledged {
        let mut acknowledged = Acknowledged::default();
        while !self.is_over.load(Relaxed) {
            thread::sleep(LOOK / 4);
            let Some(machine) = self.target(home) else { continue };
            let connected = chainring_client::connect(self.route.servers[machine], PATIENCE);
            let Ok(mut connection) = connected else { continue };
            let since = Instant::now();
            while since.elapsed() < LOOK && self.reaches(home, machine) {
                let job = self.jobs.fetch_add(1, Relaxed);
                let pushed = self.write(&mut connection, &["RPUSH", "jobs", &job.to_string()]);
                acknowledged.jobs.extend(pushed.map(|_| job));
                acknowledged.counts.extend(self.write(&mut connection, &["INCR", "counter"]));
            }
        }
        acknowledged
    }

    /// The reply to a write, if it is acknowledged.
    fn write(&self, connection: &mut Connection, words: &[&str]) -> Option<u64> {
        thread::sleep(PAUSE);
        let reply = redis::Cmd::new().arg(words).query(connection).ok()?;
        if self.waits && redis::cmd("WAIT").arg(1).arg(500).query::<u64>(connection).ok()? < 1 {
            return None;
        }
        self.has_begun.store(true, Relaxed);
        Some(reply)
    }
}
