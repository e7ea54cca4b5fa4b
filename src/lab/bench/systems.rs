//! Runs the measured stores, Chainring and others, as local processes.

mod etcd;
pub mod redis;
pub mod servers;
mod streams;

use super::load::{self, End, Load, Moment, Taken};
use super::measure::{self, Round, Usage, Wire};
use super::wire::{Commands, Grpc, KEY, Resp};
use crate::cli::common::file::{self, CLUSTER_FILE};
use crate::cli::common::plan::Plan;
use crate::lab::process::memory;
use chainring::config::{self, Cluster, Protocol, Tuning};
use chainring::local::links::Links;
use chainring::local::network::{Network, Traffic};
use chainring::local::processes::{How, Processes};
use clap::ValueEnum;
use redis::{REDIS, VALKEY};
use servers::Servers;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use streams::Streams;

/// What a cluster of ours can be compared with.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub enum Other {
    /// Three members with default settings.
    Etcd,
    /// A primary and two replicas, each with a synced log; every write waits for all three.
    Redis,
    /// Valkey, set up like Redis.
    Valkey,
    /// Redis and Valkey, whichever are installed. Under each load the faster one is the peer.
    Peers,
    /// A chain of three with `encrypted = false`, to show the cost of encryption (older name:
    /// unsealed).
    #[value(name = "unencrypted", alias = "unsealed")]
    Unsealed,
    /// A chain of three that records every step, to show the cost of tracing.
    Traced,
    /// A chain of three with `threads = 2` (older name: two-loops).
    #[value(name = "two-threads", alias = "two-loops")]
    TwoLoops,
}

impl Other {
    /// Returns `others`, with `peers` replaced by whichever of Redis and Valkey are installed.
    pub fn resolve(others: &[Other]) -> Vec<Other> {
        let mut all: Vec<_> = others.iter().copied().filter(|it| *it != Other::Peers).collect();
        if others.contains(&Other::Peers) {
            for (peer, server) in [(Other::Redis, REDIS), (Other::Valkey, VALKEY)] {
                if !all.contains(&peer) && server.is_installed() {
                    all.push(peer);
                }
            }
            // If neither is installed, starting Redis says what to install.
            if !all.contains(&Other::Redis) && !all.contains(&Other::Valkey) {
                all.push(Other::Redis);
            }
        }
        all
    }
}

/// How the nodes of a store are connected. The default is that of `chainring cluster`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wiring {
    /// Whether our nodes have datagrams that fit into Ethernet frames, and Linux's usual
    /// `net.core.rmem_max`.
    pub is_ordinary: bool,
    /// The simulated network between the nodes.
    pub network: Option<Network>,
}

/// A store that runs.
pub struct System {
    /// Its name in tables.
    pub name: String,
    /// A description of the store and its guarantees.
    pub what: String,
    /// Whether it is a Chainring cluster that the others are compared with.
    pub is_ours: bool,
    speech: Speech,
    doors: Vec<SocketAddr>,
    /// How many nodes store each write.
    copies: usize,
    processes: Running,
}

/// A store's client protocol.
#[derive(Clone, Copy, Debug)]
enum Speech {
    /// Redis's protocol. With `wait`, each batch of writes ends with a `WAIT` for that many
    /// replicas.
    Resp {
        wait: Option<u32>,
    },
    Grpc,
}

/// The processes of a store, and the relays between them; they end when this is dropped.
enum Running {
    /// With the `retain-bytes` of a chain; 0 for a ring.
    Ours(Processes, usize, Option<Links>),
    Others(Servers, Streams),
}

/// Maximum time until a started store serves.
const START_TIME: Duration = Duration::from_secs(60);

/// Maximum time until a removed node is a member again.
const REJOIN_TIME: Duration = Duration::from_secs(20);

/// How often a round is tried.
const ATTEMPTS: usize = 5;

impl System {
    /// Starts a Chainring cluster with its data in this directory.
    pub fn ours(
        protocol: Protocol,
        nodes: u32,
        wiring: Wiring,
        dir: &Path,
    ) -> Result<Self, String> {
        Self::of(&prepare((protocol, nodes), wiring, |_| (), dir)?, How::default(), wiring, dir)
    }

    /// Starts a cluster from another build of Chainring, for comparison.
    pub fn before(
        program: &Path,
        (protocol, nodes): (Protocol, u32),
        wiring: Wiring,
        dir: &Path,
    ) -> Result<Self, String> {
        let how = How { program: Some(program.to_path_buf()), ..How::default() };
        let system = Self::of(&prepare_by(program, (protocol, nodes), dir)?, how, wiring, dir)?;
        let what = format!("the same {} of {nodes}, run by {}", system.name, program.display());
        Ok(System { what, is_ours: false, ..system })
    }

    /// Starts a chain of three that differs from the usual one in its file, or in how it is run.
    fn variant(
        name: &str,
        (change, how): (fn(&mut Cluster), How),
        wiring: Wiring,
        dir: &Path,
    ) -> Result<Self, String> {
        let cluster = prepare((Protocol::Chain, 3), wiring, change, dir)?;
        Ok(System {
            name: name.to_string(),
            is_ours: false,
            ..Self::of(&cluster, how, wiring, dir)?
        })
    }

    /// Starts the nodes of this cluster.
    fn of(cluster: &Cluster, how: How, wiring: Wiring, dir: &Path) -> Result<Self, String> {
        let (protocol, nodes) = (cluster.protocol, cluster.nodes.len());
        let mut processes = Processes::new(dir, How { own_files: true, ..how });
        let links = wiring.network.map(|network| connect(network, &processes, dir)).transpose()?;
        processes.start(cluster.nodes.iter().map(|node| node.id))?;
        let synced = match protocol {
            Protocol::Chain => "every write is synced by all of them",
            Protocol::Ring => "every write is synced by a majority of its replicas",
        };
        let retains = if protocol == Protocol::Chain { cluster.retains() } else { 0 };
        let name = protocol.name().to_string();
        let what =
            format!("Chainring {}, a {name} of {nodes}: {synced}", env!("CARGO_PKG_VERSION"));
        Ok(System {
            name,
            what,
            is_ours: true,
            speech: Speech::Resp { wait: None },
            doors: cluster.nodes.iter().map(|node| node.resp).collect(),
            copies: match protocol {
                Protocol::Chain => nodes,
                Protocol::Ring => nodes.min(cluster.ring.replicas.into()),
            },
            processes: Running::Ours(processes, retains, links),
        })
    }

    /// Starts a store that `--against` names, with its data in `dir`: another product, or a variant
    /// of the chain.
    pub fn other(which: Other, wiring: Wiring, dir: &Path) -> Result<Self, String> {
        let how = How { trace: which == Other::Traced, ..How::default() };
        let variant = |name, change| Self::variant(name, (change, how), wiring, dir);
        let streams = Streams::over(wiring.network);
        match which {
            Other::Etcd => etcd::start(streams, dir),
            Other::Redis | Other::Peers => redis::start(REDIS, streams, dir),
            Other::Valkey => redis::start(VALKEY, streams, dir),
            Other::Unsealed => variant("unsealed", |it| it.sealed = false),
            Other::Traced => variant("traced", |_| ()),
            Other::TwoLoops => variant("two-loops", |it| it.loops = 2),
        }
    }

    /// Starts one Redis without persistence.
    pub fn redis_alone(dir: &Path) -> Result<Self, String> {
        redis::alone(dir)
    }

    /// Where clients connect.
    pub fn doors(&self) -> &[SocketAddr] {
        &self.doors
    }

    /// Waits until the store carries out operations, and writes every key once.
    pub fn fill(&mut self, keys: u64, value: usize) -> Result<(), String> {
        let doors = self.doors.len();
        let load = |clients, pipeline, keys| Load {
            clients,
            pipeline,
            keys,
            value,
            reads: 0,
            command: None,
            read_policy: None,
            rate: None,
            warm_up: Duration::ZERO,
            end: End::Filled,
            seed: 0,
        };
        let start = Instant::now();
        while let Err(why) = self.carry(&load(doors, 1, doors as u64), |_| ()) {
            let ended = match &mut self.processes {
                Running::Ours(..) => None,
                Running::Others(servers, _) => servers.ended(),
            };
            if let Some(why) = ended.or((start.elapsed() > START_TIME).then_some(why)) {
                return Err(format!("{} does not serve: {why}", self.name));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        self.carry(&load(64, 2, keys), |_| ()).map(drop)
    }

    /// Writes to a chain until its retained log has stopped growing. Other stores have none.
    pub fn fill_log(&self, usual: &Load) -> Result<(), String> {
        let Running::Ours(_, retains, _) = self.processes else { return Ok(()) };
        let (end, warm_up) = (End::Each(320), Duration::ZERO);
        let load = Load { clients: 50, pipeline: 16, reads: 0, rate: None, warm_up, end, ..*usual };
        let mut retained = 0;
        while retained < retains {
            self.carry(&load, |_| ()).map_err(|why| format!("{}: {why}", self.name))?;
            let before = std::mem::replace(&mut retained, self.retained_bytes()?);
            if retained <= before {
                break;
            }
        }
        Ok(())
    }

    /// The size of the first node's retained log.
    fn retained_bytes(&self) -> Result<usize, String> {
        let info = chainring_client::connect(self.doors[0], START_TIME)
            .and_then(|mut connection| ::redis::cmd("INFO").query::<String>(&mut connection))
            .map_err(|error| format!("{} does not answer INFO: {error}", self.name))?;
        let bytes =
            info.lines().find_map(|line| line.strip_prefix("retained_bytes:")?.parse().ok());
        bytes.ok_or_else(|| format!("{} reports no retained_bytes; remove --fill-log", self.name))
    }

    /// Whether it is Redis or Valkey with replicas.
    pub fn may_be_peer(&self) -> bool {
        matches!(self.speech, Speech::Resp { wait: Some(_) })
    }

    /// How many bytes its nodes have written to disk until now, if the system says.
    pub fn disk_bytes(&self) -> Option<u64> {
        self.pids().into_iter().map(measure::disk_bytes).sum()
    }

    /// The process numbers of its nodes.
    fn pids(&self) -> Vec<u32> {
        match &self.processes {
            Running::Ours(processes, ..) => processes.pids(),
            Running::Others(servers, _) => servers.pids(),
        }
    }

    /// Returns its nodes' resource use so far.
    pub fn usage(&self) -> Usage {
        Usage::of(&self.pids())
    }

    /// Returns what its simulated network has been given so far, if it has one.
    fn traffic(&self) -> Option<Traffic> {
        match &self.processes {
            Running::Ours(.., links) => links.as_ref().map(Links::traffic),
            Running::Others(_, streams) => streams.traffic(),
        }
    }

    /// Runs one round of a load, and returns its result. Repeats it if the members change.
    pub fn measure(&self, load: &Load) -> Result<Round, String> {
        for _ in 0..ATTEMPTS {
            let (epoch, round) = (self.complete_view()?, self.round(load)?);
            if self.complete_view()? == epoch {
                return Ok(round);
            }
        }
        Err(format!("{}: its members changed in {ATTEMPTS} rounds in a row", self.name))
    }

    /// Waits until all nodes of a cluster of ours are members, and returns the view's epoch.
    fn complete_view(&self) -> Result<Option<u64>, String> {
        let Running::Ours(..) = self.processes else { return Ok(None) };
        let epoch = || {
            let client = ::redis::Client::open(format!("redis://{}", self.doors[0])).ok()?;
            let mut connection = client.get_connection_with_timeout(REJOIN_TIME).ok()?;
            connection.set_read_timeout(Some(REJOIN_TIME)).ok()?;
            let info: ::redis::InfoDict = ::redis::cmd("INFO").query(&mut connection).ok()?;
            let members: String = info.get("chain").or_else(|| info.get("members"))?;
            info.get("epoch").filter(|_| members.split(' ').count() == self.pids().len())
        };
        let began = Instant::now();
        while began.elapsed() < REJOIN_TIME {
            if let Some(epoch) = epoch() {
                return Ok(Some(epoch));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Err(format!("{}: a node has ended, or is no longer a member", self.name))
    }

    fn round(&self, load: &Load) -> Result<Round, String> {
        let load = &self.prepare(load).map_err(|why| format!("{}: {why}", self.name))?;
        let pids = self.pids();
        let (mut before, mut after) = (Usage::default(), Usage::default());
        let (mut first, mut last) = (None, None);
        let taken = self.carry(load, |moment| match moment {
            Moment::Begin => (before, first) = (Usage::of(&pids), self.traffic()),
            Moment::End => (after, last) = (Usage::of(&pids), self.traffic()),
        });
        // A node without clients could end unnoticed. Only one that runs has memory.
        let has_ended = |pid: &&u32| memory(**pid).is_none();
        if let Some(pid) = pids.iter().find(has_ended).filter(|_| cfg!(target_os = "linux")) {
            return Err(format!("{}: the node with process id {pid} has ended", self.name));
        }
        // The size of what other commands write is not known.
        let each = if load.command.is_none() { (KEY + load.value) * (self.copies - 1) } else { 0 };
        let round = taken.and_then(|taken| {
            let useful_bytes = taken.writes.len() * each as u64;
            let traffic = last.zip(first).map(|(last, first)| last.since(first));
            let wire = traffic.map(|traffic| Wire { traffic, useful_bytes });
            Ok(Round { wire, ..Round::new(&taken, before, after)? })
        });
        round.map_err(|why| format!("{}: {why}", self.name))
    }

    /// Sends no more `WAIT` after writes.
    pub fn stop_waiting(&mut self) {
        if let Speech::Resp { wait: Some(replicas) } = self.speech {
            self.speech = Speech::Resp { wait: None };

            self.what = self.what.replace(&format!("WAIT {replicas}"), "no WAIT");
        }
    }

    /// Makes all clients connect to the first node.
    pub fn use_one_address(&mut self) {
        self.doors.truncate(1);
    }

    /// Writes the collection that a load reads or pops, and returns the load to measure.
    fn prepare(&self, load: &Load) -> Result<Load, String> {
        if let Some(read) = load.command.filter(|it| it.is_read()) {
            let (warm_up, end) = (Duration::ZERO, End::Each(1));
            let once = Load { clients: 1, rate: None, warm_up, end, ..*load };
            let wire = Commands::new(read, load.keys, load.value, None).filling();
            load::run(&once, &self.doors, &|| Box::new(wire.clone()), &mut |_| ())?;
        }
        let command = load.command.and_then(super::wire::Command::filled_by);
        if command.is_none() {
            return Ok(*load);
        }
        let load = Load { warm_up: Duration::ZERO, end: End::Filled, ..*load };
        self.carry(&Load { command, pipeline: 16, ..load }, |_| ()).map(|_| load)
    }

    /// Runs a load in the store's client protocol.
    fn carry(&self, load: &Load, mut tell: impl FnMut(Moment)) -> Result<Taken, String> {
        match self.speech {
            Speech::Resp { wait } => {
                if let Some(command) = load.command {
                    let wire = Commands::new(command, load.keys, load.value, wait);
                    return load::run(load, &self.doors, &|| Box::new(wire.clone()), &mut tell);
                }
                let resp = Resp::new(load.value, wait, load.read_policy);
                load::run(load, &self.doors, &|| Box::new(resp.clone()), &mut tell)
            }
            Speech::Grpc => {
                let grpc = Grpc::new(load.value);
                load::run(load, &self.doors, &|| Box::new(grpc.clone()), &mut tell)
            }
        }
    }
}

/// Lays links between the nodes of the cluster in `dir`, and gives each node its file.
fn connect(network: Network, processes: &Processes, dir: &Path) -> Result<Links, String> {
    let shared = file::load(&dir.join(CLUSTER_FILE))?;
    let links = Links::over(Some(network), fastrand::u64(..))?;
    links.lay(shared.cluster())?;
    for node in &shared.cluster().nodes {
        let file = processes.own_file(node.id);
        let written = config::write(&file, &links.rewrite(node.id, shared.text())?);
        written.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    }
    Ok(links)
}

/// Makes the file and the stores of a Chainring cluster, on free ports.
fn prepare(
    (protocol, nodes): (Protocol, u32),
    wiring: Wiring,
    change: fn(&mut Cluster),
    dir: &Path,
) -> Result<Cluster, String> {
    let plan = Plan { protocol, nodes: Some(nodes), resp_port: Some(0), ..Plan::default() };
    let (mut cluster, mut tuning) = (plan.prepare(dir)?.cluster().clone(), Tuning::default());
    change(&mut cluster);
    if wiring.is_ordinary {
        (cluster.mtu, tuning) = (1400, tuning.with_socket_buffer(208 << 10));
    }
    let file = dir.join(CLUSTER_FILE);
    let written = config::write(&file, &cluster.to_text_with(&tuning));
    written.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    Ok(cluster)
}

/// Has another build create the cluster file and the stores, since it may not read this build's
/// formats.
fn prepare_by(
    program: &Path,
    (protocol, nodes): (Protocol, u32),
    dir: &Path,
) -> Result<Cluster, String> {
    let mut command = Command::new(program);
    command.args(["cluster", protocol.name(), "--only-init", "--resp-port", "0", "--nodes"]);
    command.arg(nodes.to_string()).arg("--dir").arg(dir);
    let failed = |why: &str| {
        let program = program.display();
        format!("--before {program} made no cluster ({}). Name a build of chainring", why.trim())
    };
    let out = command.output().map_err(|error| failed(&error.to_string()))?;
    if !out.status.success() {
        return Err(failed(&format!("{} {}", out.status, String::from_utf8_lossy(&out.stderr))));
    }
    Ok(file::load(&dir.join(CLUSTER_FILE))?.cluster().clone())
}
