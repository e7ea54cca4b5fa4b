//! `chainring bench`: how fast a cluster is, beside other stores on the same machine.
//!
//! Every store gets the same keys and operations, and every write has a new value. Clients are
//! spread over the nodes, except that Redis clients all use the primary, with one `WAIT` for each
//! pipeline of writes. With `--rate`, latency counts from when a command was due. Without
//! `--ordinary-network` or `--network`, nodes send datagrams of 16 KiB.
//!
//! Disk bytes are the `write_bytes` of `/proc/PID/io` of all nodes, divided by the writes. Stores
//! commit in bulk, so that figure needs some 100,000 writes. With `--network`, one column divides
//! all bytes between nodes by the useful ones: each written key and value, once for each copy but
//! the first. Another has the share of bytes that full queues dropped. A comparison with other
//! stores under `loss` is refused.
//!
//! These commands answer further questions:
//!
//! - One key that all clients write: `bench --against peers --protocol chain,ring --load hot-key`.
//! - A longer chain: `bench --nodes 1,2,3,5,7 --clients 1,64 --reads 0,100 --seconds 1`.
//! - A large store: `bench --load writes --fill-log --keys 1000000`.
//! - Tracing, and a second thread: `bench --against traced,two-threads --clients 64 --reads 0,100`.
//! - What a failover loses: `bench --preset failover --seconds 0.8`, with Redis 7.0 or Valkey.
//! - The writes of `redis-benchmark -r`: `cargo xtask measure speed commands`. Those on collections
//!   all use one key, and most `SADD`s find their member present, which Redis does not sync.
//! - A command's instructions and allocations, with valgrind:
//!   `xtask/instructions target/release/chainring chain profiles '-c 64 -t set'`.
//! - A command's rows: `cargo run --release -p chainring-commands --example costs`.

mod bullmq;
mod chart;
mod failover;
mod generator;
mod machine;
mod measure;
mod named;
mod peer;
mod report;
mod seed;
mod systems;
mod turns;

use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::network::NetworkArgs;
use crate::cli::common::output::{self, File};
use crate::cli::common::plan::ProtocolName;
use crate::cli::common::unoptimized;
use chainring_tools::{load, wire};
use clap::{Args, ValueEnum};
use failover::Losses;
use generator::Comparison;
use load::{End, IS_INTERRUPTED, Load};
use machine::Watch;
use measure::Usage;
use named::Named;
use report::{Case, Report, Settings, Store};
use seed::Experiment;
use serde::Serialize;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use systems::{Other, System, Wiring};
use tokio::signal::unix::{SignalKind, signal};
use turns::{Entrant, in_turn, progress};
use wire::Command;

/// What is measured, and how.
#[derive(Args, Debug)]
pub struct BenchArgs {
    /// The Chainring protocols to measure.
    #[arg(long, value_delimiter = ',', default_value = "chain")]
    protocol: Vec<ProtocolName>,
    /// Other systems or variants to compare with.
    #[arg(long, value_delimiter = ',')]
    against: Vec<Other>,
    /// Another build of this program to compare with. It runs each Chainring cluster too.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "preset")]
    before: Option<PathBuf>,
    /// Numbers of clients; each is measured separately.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64,256")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    clients: Vec<u32>,
    /// Measure these loads, in place of --clients, --reads and --pipeline.
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["clients", "reads", "pipeline"])]
    #[arg(conflicts_with = "preset")]
    load: Vec<Named>,
    /// Measure these commands, in place of --reads. A round of pops first adds as many elements as
    /// --keys says, and lasts until they are gone.
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["load", "reads", "preset"])]
    commands: Vec<Command>,
    /// Send Redis and Valkey no WAIT, as most applications do. They then answer when one disk has a
    /// write, and a chain when all have it.
    #[arg(long, conflicts_with = "preset")]
    no_wait: bool,
    /// Connect all clients to the first node, as an application with one address does. In a chain
    /// that is the head.
    #[arg(long, conflicts_with = "preset")]
    one_address: bool,
    /// Before measuring, write to each chain until its retained log is full, as it is in a cluster
    /// that has run for a while.
    #[arg(long, conflicts_with = "preset")]
    fill_log: bool,
    /// Run Chainring's nodes with the `mtu` of Ethernet (1400) and Linux's usual limit on socket
    /// buffers (208 KiB), in place of the larger ones for loopback.
    #[arg(long, conflicts_with_all = ["preset", "before"])]
    ordinary_network: bool,
    #[command(flatten)]
    simulated: NetworkArgs,
    /// Value size in bytes.
    #[arg(long, default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    value: u32,
    /// Percentages of reads; each is measured separately.
    #[arg(long, value_delimiter = ',', default_value = "0,50,95,100")]
    #[arg(value_parser = clap::value_parser!(u8).range(..=100))]
    reads: Vec<u8>,
    /// Number of keys.
    #[arg(long, default_value_t = 10_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    keys: u64,
    /// Number of rounds for each system and load. The systems alternate.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Sizes of the Chainring clusters; each is measured separately.
    #[arg(long, value_delimiter = ',', default_value = "3")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100))]
    nodes: Vec<u32>,
    /// Number of operations that each client keeps in flight.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pipeline: u32,
    /// Send this many operations per second in total (open loop). Without it, each client sends its
    /// next operation when it gets a reply.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Length of a round in seconds, after a warm-up of a quarter of that.
    #[arg(long, default_value_t = 2.0, value_parser = seconds)]
    seconds: f64,
    /// Run a predefined experiment. --keys, --value and --rounds still apply.
    #[arg(long, conflicts_with_all = ["protocol", "against", "clients", "reads", "nodes", "rate"])]
    #[arg(conflicts_with = "network")]
    preset: Option<Preset>,
    /// Also write all measurements to this file, as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write an HTML page with charts to this file.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Where to create the temporary data directory. This selects the disk that is measured.
    /// [default: the system's temporary directory]
    #[arg(long)]
    dir: Option<PathBuf>,
}

/// What else can be measured.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Preset {
    /// Strong, apportioned and weak reads on chains of 2, 5 and 10 nodes, with 0 to 50 % updates
    /// and 25 clients of 500 operations each (older name: seed).
    #[value(name = "read-policies", alias = "seed")]
    Seed,
    /// The load generator compared with redis-benchmark, against one Redis without persistence.
    Generator,
    /// What a chain and Redis with Sentinel, with and without WAIT, lose of a queue and a counter
    /// under a kill and a partition. A fault lasts five times --seconds.
    Failover,
    /// BullMQ adds and processes --keys jobs on a chain, and on Redis and Valkey if installed. It
    /// needs `npm install bullmq ioredis` in the working directory.
    Bullmq,
}

/// Parses the length of a round.
fn seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.ok_or("write a number from 0.1 to 3600".to_string())
}

/// Starts the stores, measures them in turn, and prints what they have shown.
pub fn run(args: &BenchArgs) -> Result<ExitCode, String> {
    check(args)?;
    // Create the output files first, so that a bad path fails before the run.
    let [json, html] = output::both([args.json.as_deref(), args.html.as_deref()])?;
    let written = Written { json, html };
    unoptimized::warn("its figures say nothing about Chainring's speed");
    heed_signals()?;
    let dir = match &args.dir {
        Some(dir) => tempfile::tempdir_in(dir),
        None => tempfile::tempdir(),
    };
    let dir = dir.map_err(|error| format!("cannot make a directory for the stores: {error}"))?;
    let dir = dir.path();
    let watch = Watch::begin(dir)?;
    match args.preset {
        None => {
            let report = compare(args, watch, dir)?;
            written.write(&report, || report.page())?;
            let measured = report.cases.iter().flat_map(|case| &case.rounds).flatten().count();
            let wanted = args.loads().len() * report.stores.len() * args.rounds as usize;
            let evidence = Evidence::of(if measured < wanted { 0 } else { measured }, false);
            Ok(Claims::one("each store was measured in each round", evidence).exit_code(1))
        }
        Some(Preset::Seed) => {
            let size = (args.keys, args.value as usize);
            let experiment = Experiment::run(watch, size, args.rounds, dir)?;
            written.write(&experiment, || experiment.page())?;
            Ok(ExitCode::SUCCESS)
        }
        Some(Preset::Generator) => {
            let comparison = Comparison::run(watch, &args.load(), args.rounds, dir)?;
            written.write(&comparison, || Err(NO_PAGE.to_string()))?;
            Ok(ExitCode::SUCCESS)
        }
        Some(Preset::Bullmq) => {
            let queues = bullmq::Queues::run(watch, args.keys, args.rounds, dir)?;
            written.write(&queues, || Err(NO_PAGE.to_string()))?;
            Ok(ExitCode::SUCCESS)
        }
        Some(Preset::Failover) => {
            let losses = Losses::run(Duration::from_secs_f64(5.0 * args.seconds), dir)?;
            written.write(&losses, || Err(NO_PAGE.to_string()))?;
            Ok(losses.claims().exit_code(1))
        }
    }
}

impl BenchArgs {
    /// Returns the base load from which the measured ones are derived.
    fn load(&self) -> Load {
        Load {
            clients: 1,
            pipeline: self.pipeline as usize,
            keys: self.keys,
            value: self.value as usize,
            reads: 0,
            command: None,
            read_policy: None,
            rate: self.rate.map(f64::from),
            warm_up: Duration::from_secs_f64(self.seconds / 4.0),
            end: End::After(Duration::from_secs_f64(self.seconds)),
            seed: 0,
        }
    }

    /// All loads that are measured, those with the same share of reads together.
    fn loads(&self) -> Vec<Load> {
        if !self.load.is_empty() {
            let mut loads: Vec<_> = self.load.iter().map(|named| named.load(self.load())).collect();
            loads.sort_by_key(|load| load.reads);
            return loads;
        }
        let kinds: Vec<_> = match &self.commands[..] {
            [] => self.reads.iter().map(|reads| (*reads, None)).collect(),
            commands => {
                commands.iter().map(|it| (100 * u8::from(it.is_read()), Some(*it))).collect()
            }
        };
        let mut loads = Vec::new();
        for (reads, command) in kinds {
            let load =
                |clients: &u32| Load { reads, command, clients: *clients as usize, ..self.load() };
            loads.extend(self.clients.iter().map(load));
        }
        loads
    }
}

/// The error for `--html` with a preset that writes no page.
const NO_PAGE: &str = "this preset writes no HTML page; remove --html";

/// Refuses options that a store does not support, or that would fail only after the measurement.
fn check(args: &BenchArgs) -> Result<(), String> {
    if !matches!(args.preset, None | Some(Preset::Seed)) && args.html.is_some() {
        return Err(NO_PAGE.to_string());
    }
    if let Some(program) = args.before.as_ref().filter(|program| !program.is_file()) {
        let program = program.display();
        return Err(format!(
            "--before {program}: there is no such file. Name a build of chainring"
        ));
    }
    if args.rate.is_some() && args.commands.iter().any(|it| it.filled_by().is_some()) {
        return Err("a round of pops lasts until the elements are gone; remove --rate".to_string());
    }
    let uses_tcp =
        |it: &Other| matches!(it, Other::Etcd | Other::Redis | Other::Valkey | Other::Peers);
    if args.simulated.network.is_some_and(|it| it.is_lossy()) && args.against.iter().any(uses_tcp) {
        return Err(
            "--network cannot lose the packets of the other store's TCP, so the comparison \
                    would be unfair; remove `loss` or --against, or run xtask/field/field.py from \
                    Chainring's sources"
                .to_string(),
        );
    }
    if args.against.contains(&Other::Etcd) {
        if !args.commands.is_empty() {
            return Err("etcd has none of --commands; remove it from --against".to_string());
        }
        let pipeline = args.loads().iter().map(|load| load.pipeline).max().unwrap_or(1);
        let value = args.value as usize;
        let (largest, batch) = (wire::LARGEST_VALUE, wire::LARGEST_BATCH);
        if value > largest || (value + wire::REQUEST) * pipeline > batch {
            return Err(format!(
                "the load generator sends etcd values of at most {largest} bytes, and {batch} bytes at once on a \
                 connection; choose a smaller --value or --pipeline"
            ));
        }
    }
    Ok(())
}

/// Puts every load on every store.
fn compare(args: &BenchArgs, watch: Watch, dir: &Path) -> Result<Report, String> {
    let systems = start(args, dir)?;
    let stores = idle(&systems, Duration::from_secs_f64(5.0 * args.seconds));
    let entrants = systems.iter();
    let entrants = entrants.map(|system| Entrant { name: &system.name, system, read_policy: None });
    let entrants: Vec<_> = entrants.collect();
    let mut cases = Vec::new();
    for load in args.loads() {
        // A store may write to its disk after its turn, so this is counted over all rounds.
        let before: Vec<_> = systems.iter().map(System::disk_bytes).collect();
        let rounds = in_turn(&entrants, &load, args.rounds)?;
        let since =
            |(system, before): (&System, Option<u64>)| system.disk_bytes()?.checked_sub(before?);
        let disk_bytes: Vec<_> = systems.iter().zip(before).map(since).collect();
        cases.push(Case::new(&load, &stores, rounds, &disk_bytes));
    }
    let settings = Settings {
        keys: args.keys,
        value: args.value as usize,
        pipeline: args.pipeline as usize,
        rate: args.rate,
        rounds: args.rounds,
        seconds: args.seconds,
        fill_log: args.fill_log,
        ordinary_network: args.ordinary_network,
        network: args.simulated.network,
        one_address: args.one_address,
    };
    drop(systems);
    Ok(Report { machine: watch.end(), settings, stores, cases })
}

/// Starts the stores, and writes every key to each.
fn start(args: &BenchArgs, dir: &Path) -> Result<Vec<System>, String> {
    // Detect a store that is not installed before starting the clusters.
    let place = |number: usize| dir.join(number.to_string());
    let wiring = Wiring { is_ordinary: args.ordinary_network, network: args.simulated.network };
    let others = Other::resolve(&args.against).into_iter().enumerate();
    let others = others.map(|(number, other)| System::other(other, wiring, &place(number)));
    let others = others.collect::<Result<Vec<_>, _>>()?;
    let mut systems = Vec::new();
    for protocol in &args.protocol {
        for nodes in &args.nodes {
            let dir = place(others.len() + systems.len());
            let mut system = System::ours((*protocol).into(), *nodes, wiring, &dir)?;
            if args.nodes.len() > 1 {
                system.name = format!("{} of {nodes}", system.name);
            }
            let name = format!("{} before", system.name);
            systems.push(system);
            if let Some(program) = &args.before {
                let dir = place(others.len() + systems.len());
                let mut before =
                    System::before(program, ((*protocol).into(), *nodes), wiring, &dir)?;
                before.name = name;
                systems.push(before);
            }
        }
    }
    systems.extend(others);
    for system in &mut systems {
        progress(format_args!("{}: writing {} keys", system.name, args.keys));
        system.fill(args.keys, args.value as usize)?;
        if args.no_wait {
            system.stop_waiting();
        }
        if args.one_address {
            system.use_one_address();
        }
        if args.fill_log {
            progress(format_args!("{}: filling the retained log", system.name));
            system.fill_log(&args.load())?;
        }
    }
    Ok(systems)
}

/// Measures the stores' CPU use while they are idle for `time`.
fn idle(systems: &[System], time: Duration) -> Vec<Store> {
    progress(format_args!("measuring idle CPU for {time:?}"));
    let before: Vec<_> = systems.iter().map(System::usage).collect();
    let start = Instant::now();
    while start.elapsed() < time && !IS_INTERRUPTED.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(50));
    }
    let used = |(system, before): (&System, Usage)| {
        let cpu = system.usage().cpu.saturating_sub(before.cpu);
        Store::new(system, 100.0 * cpu.as_secs_f64() / start.elapsed().as_secs_f64())
    };
    systems.iter().zip(before).map(used).collect()
}

/// The files that a report goes to, beside standard output.
struct Written {
    json: Option<File>,
    html: Option<File>,
}

impl Written {
    /// Prints a report, and writes the JSON and HTML files if they were requested.
    fn write(
        self,
        report: &(impl Display + Serialize),
        page: impl FnOnce() -> Result<String, String>,
    ) -> Result<(), String> {
        say!("{report}");
        if let Some(file) = self.json {
            // Serializing these plain values to JSON cannot fail.
            let text = serde_json::to_string_pretty(report).unwrap_or_default();
            file.finish_with(text + "\n")?;
        }
        if let Some(file) = self.html {
            file.finish_with(page()?)?;
        }
        Ok(())
    }
}

/// Makes Ctrl-C and SIGTERM stop the run cleanly, so that the stores and their directory are
/// removed.
fn heed_signals() -> Result<(), String> {
    let failed = |error| format!("cannot wait for signals: {error}");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let (mut interrupt, mut terminate) = {
        let _entered = runtime.enter();
        (
            signal(SignalKind::interrupt()).map_err(failed)?,
            signal(SignalKind::terminate()).map_err(failed)?,
        )
    };
    std::thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
    });
    Ok(())
}
