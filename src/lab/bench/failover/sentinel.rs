//! Three machines, each with a Redis and a Sentinel.

use super::clients::{Addresses, NAME, Route, ask};
use super::relay::{Relays, source};
use super::{MACHINES, Machines, until};
use crate::lab::bench::systems::redis::{REDIS, VALKEY};
use crate::lab::bench::systems::servers::{Program, Servers, free};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;

/// The running servers.
pub struct Sentinels {
    name: String,
    servers: Vec<SocketAddr>,
    addresses: Addresses,
    relays: Relays,
    /// The Redis servers, and the Sentinels.
    processes: [Servers; 2],
}

/// Redis, or Valkey where only that is installed.
pub fn program() -> Result<Program, String> {
    REDIS.find().or_else(|why| VALKEY.find().map_err(|_| why))
}

impl Sentinels {
    /// Starts them, and waits until each Sentinel knows all the others.
    pub fn start(dir: &Path) -> Result<Self, String> {
        let (program, relays) = (program()?, Relays::default());
        let mut servers = free(2 * MACHINES)?;
        let relay = |(at, server): (usize, &SocketAddr)| relays.to(at % MACHINES, *server);
        let announced = servers.iter().enumerate().map(relay).collect::<Result<Vec<_>, _>>();
        let mut announced = announced.map_err(|error| format!("cannot start a relay: {error}"))?;
        let (sentinels, ports) = (servers.split_off(MACHINES), announced.split_off(MACHINES));
        let primary = announced[0];
        let of_redis = (0..MACHINES).map(|at| {
            let follows =
                if at == 0 { String::new() } else { format!("replicaof 127.0.0.1 {primary}") };
            let rest = format!(
                "save \"\"\nappendonly yes\nappendfsync always\nrepl-diskless-sync-delay 0\n\
                 replica-announce-ip 127.0.0.1\nreplica-announce-port {}\n{follows}",
                announced[at]
            );
            Ok(vec![configure(dir, at, servers[at], &rest)?])
        });
        let mut redis =
            program.start(&dir.join("redis"), of_redis.collect::<Result<_, String>>()?)?;
        // A Sentinel asks the primary for its replicas at once, and then only every ten seconds.
        let online =
            |info: String| (info.matches("state=online").count() == MACHINES - 1).then_some(());
        until("the replicas of Redis did not connect", || {
            ask(servers[0], &["INFO"]).and_then(online)
        })
        .map_err(|why| redis.ended().unwrap_or(why))?;
        let of_sentinel = (0..MACHINES).map(|at| {
            let rest = format!(
                "sentinel announce-ip 127.0.0.1\nsentinel announce-port {}\n\
                 sentinel monitor {NAME} 127.0.0.1 {primary} 2\n\
                 sentinel down-after-milliseconds {NAME} 1000\n\
                 sentinel failover-timeout {NAME} 2000",
                ports[at]
            );
            Ok(vec![configure(dir, at, sentinels[at], &rest)?, "--sentinel".to_string()])
        });
        let of_sentinel = of_sentinel.collect::<Result<_, String>>()?;
        let mut watchers = program.start(&dir.join("sentinel"), of_sentinel)?;
        until("the Sentinels did not find each other", || sentinels.iter().try_for_each(knows_all))
            .map_err(|why| watchers.ended().unwrap_or(why))?;
        Ok(Sentinels {
            name: format!("{} {} with Sentinel", program.product, program.version),
            servers,
            addresses: Addresses { sentinels, announced },
            relays,
            processes: [redis, watchers],
        })
    }
}

/// Writes the configuration file of a server of a machine, and returns its path.
fn configure(
    dir: &Path,
    machine: usize,
    address: SocketAddr,
    rest: &str,
) -> Result<String, String> {
    let (port, source) = (address.port(), source(machine));
    let text = format!("port {port}\nbind 127.0.0.1\nbind-source-addr {source}\n{rest}\n");
    let file = dir.join(format!("{port}.conf"));
    let written = std::fs::create_dir_all(dir).and_then(|()| std::fs::write(&file, text));
    let path = written.and_then(|()| file.canonicalize());
    let path = path.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    Ok(path.to_string_lossy().into_owned())
}

/// `Some` if a Sentinel knows both replicas and both other Sentinels.
fn knows_all(sentinel: &SocketAddr) -> Option<()> {
    let known: HashMap<String, String> = ask(*sentinel, &["SENTINEL", "MASTER", NAME])?;
    let has_all = |field| known.get(field).and_then(|it| it.parse().ok()) == Some(MACHINES - 1);
    ["num-slaves", "num-other-sentinels"].into_iter().all(has_all).then_some(())
}

impl Machines for Sentinels {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn route(&self) -> Route {
        Route { servers: self.servers.clone(), sentinels: Some(self.addresses.clone()) }
    }

    fn kill(&mut self) -> Result<(), String> {
        self.processes.iter_mut().try_for_each(Servers::kill_first)
    }

    fn partition(&mut self, is_cut: bool) {
        self.relays.partition(is_cut);
    }

    /// The two other Sentinels are a majority, so the first will follow them.
    fn leader(&self) -> Option<usize> {
        self.addresses.primary(1).filter(|primary| self.addresses.primary(2) == Some(*primary))
    }
}
