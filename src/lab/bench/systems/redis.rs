//! Redis with replicas, as durable as it gets: what is answered is synced on three disks.

use super::servers::{Program, free};
use super::{Running, Speech, System};
use std::path::Path;

/// How many replicas there are beside the primary.
const REPLICAS: u32 = 2;

/// Starts one server that keeps nothing: as fast as a server can be, for the load generator.
pub fn alone(dir: &Path) -> Result<System, String> {
    let program = Program::find("redis-server", "redis-server", "v=")?;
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
        processes: Running::Others(servers),
    })
}

/// Starts a primary and its replicas.
pub fn start(dir: &Path) -> Result<System, String> {
    let program = Program::find("redis-server", "redis-server", "v=")?;
    let addresses = free(1 + REPLICAS as usize)?;
    let primary = addresses[0].port().to_string();
    let arguments = addresses.iter().map(|address| {
        let port = address.port().to_string();
        let mut words = vec!["--port", &port, "--bind", "127.0.0.1", "--save", ""];
        words.extend(["--appendonly", "yes", "--appendfsync", "always"]);
        // A log that is written anew would cost time in some rounds and not in others.
        words.extend(["--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0"]);
        if port != primary {
            words.extend(["--replicaof", "127.0.0.1", &primary]);
        }
        words.into_iter().map(str::to_string).collect()
    });
    let servers = program.start(dir, arguments.collect())?;
    Ok(System {
        name: "redis".to_string(),
        what: format!(
            "Redis {}, a primary and {REPLICAS} replicas, appendfsync always: every write is followed by WAIT \
             {REPLICAS}; all clients are at the primary, which reads from its memory",
            program.version
        ),
        is_ours: false,
        speech: Speech::Resp { wait: Some(REPLICAS) },
        doors: addresses[..1].to_vec(),
        processes: Running::Others(servers),
    })
}
