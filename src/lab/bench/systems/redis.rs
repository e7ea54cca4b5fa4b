//! Redis with replicas, as durable as it gets: what is answered is synced on three disks.

use super::servers::{Program, free};
use super::streams::Streams;
use super::{Running, Speech, System};
use std::path::Path;

/// How many replicas there are beside the primary.
const REPLICAS: u32 = 2;

/// Redis, or a server that takes the same options.
#[derive(Clone, Copy)]
pub struct Server {
    name: &'static str,
    program: &'static str,
}

/// Redis itself.
pub const REDIS: Server = Server { name: "Redis", program: "redis-server" };

/// Valkey.
pub const VALKEY: Server = Server { name: "Valkey", program: "valkey-server" };

impl Server {
    /// Looks for its program.
    pub fn find(self) -> Result<Program, String> {
        Program::find(self.program, self.program, "v=")
    }

    /// Whether it is installed. Valkey's packages also install it as `redis-server`.
    pub fn is_installed(self) -> bool {
        self.find().is_ok_and(|program| self.name == VALKEY.name || program.product != VALKEY.name)
    }
}

/// Starts one server without persistence, as the fastest target for the load generator.
pub fn alone(dir: &Path) -> Result<System, String> {
    let program = REDIS.find()?;
    let address = free(1)?[0];
    let port = address.port().to_string();
    let words = ["--port", &port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"];
    let servers = program.start(dir, vec![words.map(str::to_string).to_vec()])?;
    Ok(System {
        name: "redis".to_string(),
        what: format!("Redis {}, one server without persistence", program.version),
        is_ours: false,
        speech: Speech::Resp { wait: None },
        doors: vec![address],
        copies: 1,
        processes: Running::Others(servers, Streams::over(None)),
    })
}

/// Starts a primary and its replicas.
pub fn start(server: Server, streams: Streams, dir: &Path) -> Result<System, String> {
    let program = server.find()?;
    let addresses = free(1 + REPLICAS as usize)?;
    let primary = streams.to(addresses[0])?.port().to_string();
    let arguments = addresses.iter().map(|address| {
        let port = address.port().to_string();
        let mut words = vec!["--port", &port, "--bind", "127.0.0.1", "--save", ""];
        words.extend(["--appendonly", "yes", "--appendfsync", "always"]);
        // An AOF rewrite would slow down some rounds and not others.
        words.extend(["--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0"]);
        if *address != addresses[0] {
            words.extend(["--replicaof", "127.0.0.1", &primary]);
        }
        words.into_iter().map(str::to_string).collect()
    });
    let servers = program.start(dir, arguments.collect())?;
    Ok(System {
        name: server.name.to_lowercase(),
        what: format!(
            "{} {}, a primary and {REPLICAS} replicas, appendfsync always: every write, or \
             pipeline with writes, is followed by WAIT {REPLICAS}; all clients are at the \
             primary, which reads from its memory",
            program.product, program.version
        ),
        is_ours: false,
        speech: Speech::Resp { wait: Some(REPLICAS) },
        doors: addresses[..1].to_vec(),
        copies: addresses.len(),
        processes: Running::Others(servers, streams),
    })
}
