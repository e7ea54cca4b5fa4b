//! `chainring torture`: real processes, clients that record their histories, and a nemesis that
//! injects faults.
//!
//! Models check the protocols in small systems. This tests the real program, with its disks and
//! sockets, while processes are killed or paused and links fail. A pass proves nothing, but a
//! history that is not linearizable is always a bug.

mod asks;
mod chart;
mod clients;
mod edn;
mod nemesis;
pub(super) mod nodes;
mod operator;
mod pairs;
mod planned;
mod report;
mod soak;
mod usage;
mod verdict;
mod watch;
mod workloads;

use crate::cli::common::network::NetworkArgs;
use crate::cli::common::output::{self, File};
use crate::cli::common::plan::{Plan, ProtocolName};
use crate::cli::common::unoptimized;
use crate::cli::status;
use crate::lab::mutant;
use crate::lab::replay::Refinement;
use chainring::config::Protocol;
use chainring::local::processes::How;
use chainring::node::trace::Replayed;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::simulate::dice::Dice;
use clap::Args;
use clients::{Clients, Seen};
use nemesis::{Act, Nemesis, SlowDisks};
use nodes::{Nodes, Setup};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use verdict::Verdict;
use watch::Watch;
use workloads::session::Shared;
use workloads::{Histories, Workload};

/// What to torture, and for how long.
#[derive(Args, Debug)]
pub struct TortureArgs {
    /// The replication protocol.
    #[arg(required_unless_present = "plan")]
    protocol: Option<ProtocolName>,
    /// Run the timed faults and operators' commands in this file, which also describes the cluster
    /// and its clients. This needs the simulator in Chainring's repository: `cargo xtask search`.
    #[arg(long, value_name = "FILE", conflicts_with_all = NOT_WITH_A_PLAN)]
    plan: Option<PathBuf>,
    /// With --plan: the program of the earlier version, which the plan upgrades from.
    #[arg(long, value_name = "FILE", requires = "plan", conflicts_with = "protocol")]
    earlier: Option<PathBuf>,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=15))]
    nodes: u32,
    /// Number of chains, among which the nodes are divided.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=5))]
    chains: u32,
    #[command(flatten)]
    simulated: NetworkArgs,
    /// Make disks slow: each sync takes up to 4 s, for up to 20 s.
    #[arg(long, value_name = "WHEN")]
    slow_disks: Option<SlowDisks>,
    /// With the workload `pauses`: fail if a chain acknowledges no write for longer than this.
    #[arg(long, value_name = "SECONDS")]
    max_pause: Option<u32>,
    /// What the clients do. Several workloads run at the same time; a ring runs only `registers`.
    #[arg(long, value_delimiter = ',', default_value = "registers")]
    workload: Vec<Workload>,
    /// The clients' read policy. `eventual` allows stale reads, so it should be judged WRONG.
    #[arg(long, value_name = "POLICY", value_parser = ["any", "tail", "eventual"])]
    read_policy: Option<String>,
    /// Number of clients of each workload, each with one command or pipeline in flight.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=64))]
    clients: u64,
    /// Duration in minutes; fractions are allowed.
    #[arg(long, default_value_t = 1.0, value_parser = minutes)]
    minutes: f64,
    /// Instead of injecting faults, run every pair of these operators' commands at once, however
    /// long that takes. [default: all commands]
    #[arg(long, value_name = "COMMAND", value_delimiter = ',', num_args = 0..=1)]
    #[arg(conflicts_with = "network")]
    pairs: Option<Vec<pairs::Command>>,
    /// Look for leaks: inject one fault a minute, never kill one node of each chain, and add a load
    /// whose keys keep changing. Fail unless memory, threads, descriptors and disk use level off.
    #[arg(long, conflicts_with_all = ["pairs", "replay", "slow_disks"])]
    soak: bool,
    /// Random seed for the clients' operations and the faults. [default: a new one each time]
    #[arg(long)]
    seed: Option<u64>,
    /// The program to run the nodes with. [default: this program]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Run the nodes with this injected bug; `chainring check --mutants --list` prints the names.
    /// Needs a program built with `--features mutants`.
    #[arg(long, value_name = "NAME")]
    mutant: Option<String>,
    /// Record traces on all nodes and replay them afterwards; any mismatch, mistimed timer or
    /// invalid call fails the run. The nodes must run this program. With a full disk a node usually
    /// fails on its trace before its stores, so also run without --replay.
    #[arg(long, conflicts_with_all = ["mutant", "program"])]
    replay: bool,
    /// With --replay: also fail if a node takes a kind of step that no model takes.
    #[arg(long, requires = "replay")]
    coverage: bool,
    /// Write an HTML report of the run to this file.
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Write the clients' history to this file, in the format of Jepsen's `history.edn`.
    #[arg(long, value_name = "FILE.edn")]
    history: Option<PathBuf>,
}

/// The arguments that a plan makes pointless.
const NOT_WITH_A_PLAN: [&str; 17] = [
    "protocol",
    "nodes",
    "chains",
    "network",
    "slow_disks",
    "max_pause",
    "workload",
    "read_policy",
    "clients",
    "minutes",
    "pairs",
    "soak",
    "mutant",
    "replay",
    "coverage",
    "report",
    "history",
];

/// Maximum time for the cluster to become healthy after the last fault.
const HEAL: Duration = Duration::from_secs(30);

/// How long clients continue once the cluster is healthy.
const AFTERWARDS: Duration = Duration::from_secs(1);

/// The time between two faults of a soak, and between its moves and backups.
const SOAK_INTERVAL: Duration = Duration::from_secs(60);

/// The pause before each command of a soak, which lets hours of history fit into memory.
const SOAK_PACE: Duration = Duration::from_millis(20);

impl TortureArgs {
    /// Returns the protocol of a run without a plan, which always names one.
    fn protocol(&self) -> Protocol {
        self.protocol.map_or(Protocol::Chain, Protocol::from)
    }
}

fn minutes(text: &str) -> Result<f64, String> {
    let minutes = text.parse().map_err(|_| "not a number".to_string())?;
    if (0.05..=1440.0).contains(&minutes) {
        Ok(minutes)
    } else {
        Err("choose from 0.05 (3 s) to 1440 (a day)".to_string())
    }
}

/// Everything that is known of a run.
struct Run {
    workloads: Vec<Workload>,
    /// The history of the registers, and those of the other workloads.
    seen: Vec<Seen>,
    histories: Histories,
    acts: Vec<Act>,
    views: Vec<(u64, watch::Sight)>,
    /// The time to become healthy, or the cluster's status if it did not.
    healed: Result<Duration, String>,
    /// The statistics of replaying the nodes' traces, if there are traces and the replay succeeded.
    replayed: Option<(Replayed, Option<Refinement>)>,
    /// What else went wrong.
    complaints: Vec<String>,
    /// Whether the nodes have recorded their steps.
    is_traced: bool,
    /// How many exits of nodes were judged.
    exits: usize,
}

/// Tortures a cluster, and judges what its clients saw.
pub fn run(args: &TortureArgs) -> Result<ExitCode, String> {
    check(args)?;
    let seed = match args.seed {
        Some(seed) => seed,
        None => {
            u64::from(getrandom::u32().map_err(|error| format!("cannot generate a seed: {error}"))?)
        }
    };
    if let Some(plan) = &args.plan {
        return planned::run(plan, seed, args.program.as_deref(), args.earlier.as_deref());
    }
    // Create the output files first, so that a bad path fails before the run.
    let [history, page] = output::both([args.history.as_deref(), args.report.as_deref()])?;
    let dir = tempfile::Builder::new().prefix("chainring-torture-").tempdir();
    let dir = dir.map_err(|error| format!("no temporary directory: {error}"))?;
    unoptimized::warn("a run may fail only for being slow");
    say!("{}, in {}", again(args, seed), dir.path().display());
    let run = torture(args, seed, dir.path())?;
    let (operations, views) =
        (grouped(run.seen.len() + run.histories.all().count()), run.views.len());
    say!("{operations} operations, {views} views, {}", nemesis::counted(&run.acts));
    let verdict = Verdict::of(&run, args.max_pause);
    // Keep the directory of a failed run.
    let kept = (!verdict.is_right()).then(|| dir.keep());
    let beside = |name: &str| kept.as_ref().map(|dir| dir.join(name));
    let or_beside = |file: Option<File>, name| {
        file.map(Ok).or_else(|| beside(name).map(|path| File::create(&path))).transpose()
    };
    if let Some(mut file) = or_beside(history, "history.edn")? {
        edn::write(&mut file, &run.seen, &run.histories, &run.acts)
            .map_err(|error| error.to_string())?;
        file.finish()?;
    }
    if let Some(file) = or_beside(page, "report.html")? {
        let path = file.path().to_path_buf();
        file.finish_with(report::page(&again(args, seed), &run, &verdict))?;
        say!("the report is {}", path.display());
    }
    if let Some(dir) = &kept {
        let traces = if args.replay { "traces, " } else { "" };
        say!("stores, logs, {traces}history and report are in {}", dir.display());
        say!("again: {}", again(args, seed));
    }
    say!("{verdict}");
    Ok(verdict.claims.exit_code(1))
}

/// Refuses options that do not go together.
fn check(args: &TortureArgs) -> Result<(), String> {
    if args.max_pause.is_some() && !args.workload.contains(&Workload::Pauses) {
        return Err("--max-pause needs the workload `pauses`; add it to --workload".to_string());
    }
    if args.workload.contains(&Workload::Moves) && args.chains < 2 {
        return Err("--workload moves needs several chains; add --nodes 6 --chains 2".to_string());
    }
    if args.pairs.is_some() && args.nodes < 3 {
        return Err("--pairs needs three coordinators; give at least 3 --nodes".to_string());
    }
    if args.protocol() == Protocol::Chain {
        return Ok(());
    }
    match args.workload.iter().find(|workload| **workload != Workload::Registers) {
        Some(workload) => Err(format!(
            "a ring lacks the commands of --workload {workload}; torture a chain, or remove the \
             option"
        )),
        None if args.read_policy.is_some() => {
            Err("--read-policy applies only to chains; remove the option".to_string())
        }
        None => Ok(()),
    }
}

/// Returns the command that repeats this run's operations and faults, though not their timing.
fn again(args: &TortureArgs, seed: u64) -> String {
    let TortureArgs { nodes, clients, minutes, program, mutant, replay, .. } = args;
    let protocol = args.protocol().name();
    let program = program.as_ref().map(|file| format!(" --program {}", file.display()));
    let mutant = mutant.as_ref().map(|name| format!(" --mutant {name:?}"));
    let replay = match (replay, args.coverage) {
        (_, true) => " --replay --coverage",
        (true, _) => " --replay",
        _ => "",
    };
    let mut options = String::new();
    if args.workload != [Workload::Registers] {
        let names: Vec<_> = args.workload.iter().map(Workload::to_string).collect();
        options = format!(" --workload {}", names.join(","));
    }
    if let Some(commands) = &args.pairs {
        let names: Vec<_> = commands.iter().map(pairs::Command::to_string).collect();
        options += format!(" --pairs {}", names.join(",")).trim_end();
    }
    options.extend(args.soak.then_some(" --soak"));
    options.extend(args.read_policy.iter().map(|policy| format!(" --read-policy {policy}")));
    options.extend((args.chains > 1).then(|| format!(" --chains {}", args.chains)));
    options.extend(args.slow_disks.map(|when| format!(" --slow-disks {when:?}").to_lowercase()));
    options.extend(args.simulated.network.map(|network| format!(" --network {network}")));
    options.extend(args.max_pause.map(|seconds| format!(" --max-pause {seconds}")));
    format!(
        "{} torture {protocol} --nodes {nodes} --clients {clients} --minutes {minutes} \
         --seed {seed}{options}{}{}{replay}",
        crate::cli::me(),
        program.unwrap_or_default(),
        mutant.unwrap_or_default()
    )
}

/// How the nodes are run.
fn how(args: &TortureArgs) -> Result<How, String> {
    let options = match &args.mutant {
        Some(name) => mutant::options(args.program.as_deref(), name)?,
        None => Vec::new(),
    };
    Ok(How { trace: args.replay, program: args.program.clone(), options, ..How::default() })
}

fn torture(args: &TortureArgs, seed: u64, dir: &Path) -> Result<Run, String> {
    let protocol = args.protocol();
    let (nodes, chains) = (Some(args.nodes), Some(args.chains).filter(|chains| *chains > 1));
    let plan = Plan { protocol, nodes, chains, resp_port: Some(0), ..Plan::default() };
    // Nodes start up to 3 s apart for each minute of the run, so that a short run stays short.
    let (max_stagger, mut rng) = ((args.minutes.min(5.0) * 3000.0) as u64, Dice::new(seed));
    let pause = || Duration::from_millis(rng.below(max_stagger));
    let network = args.simulated.network;
    let setup = Setup { uses_links: args.pairs.is_none(), network, has_fixed_memory: args.soak };
    let mut nodes = Nodes::start_staggered(&plan, dir, how(args)?, seed, setup, pause)?;
    await_level(&nodes)?;
    let start = Instant::now();
    let mut workloads = args.workload.clone();
    workloads.sort_unstable();
    workloads.dedup();
    let mut shared = Shared::new(seed, start, nodes.doors.clone(), args.read_policy.clone());
    (shared.chains, shared.dir) = (args.chains, dir.into());
    // Clients that gave up sooner would take slow answers for a pause, and pile up further writes.
    shared.patience = Duration::from_secs(args.max_pause.unwrap_or(0).into());
    let time = Duration::from_secs_f64(args.minutes * 60.0);
    let interval = if args.soak { SOAK_INTERVAL.min(time / 4) } else { Duration::ZERO };
    shared.interval = interval;
    shared.pace = SOAK_PACE.min(interval);
    let mut clients = Clients::start(&workloads, args.clients, shared)?;
    if args.soak {
        clients.add_soak(protocol == Protocol::Chain)?;
    }
    let watch = Watch::start(&nodes.cluster, start)?;
    let mut nemesis = Nemesis::new(seed, start, max_stagger, args.slow_disks);
    // It takes two right clocks to outvote a wrong one.
    if args.nodes / args.chains >= 3 && args.slow_disks != Some(SlowDisks::Only) && !args.soak {
        nemesis.shift_clocks();
    }
    if let Some(commands) = &args.pairs {
        nemesis.complaints.extend(pairs::run(&mut nodes, commands, start, &mut nemesis.acts).err());
    } else if args.soak {
        nemesis.soak(&mut nodes, time, interval);
    } else {
        nemesis.torture(&mut nodes, time);
    }
    let mut complaints = std::mem::take(&mut nemesis.complaints);
    let healed = heal(&mut nodes, &clients, &mut complaints);
    complaints.extend(nodes.ended());
    let (seen, histories, strange) = clients.stop();
    complaints.extend(strange);
    let views = watch.stop(&nodes.cluster);
    complaints.extend(nodes.stop());
    if network.is_some() {
        say!("{}", nodes.links.traffic());
    }
    let replayed = args.replay.then(|| nodes.replay(args.coverage)).transpose();
    let replayed = replayed.unwrap_or_else(|why| {
        complaints.push(why);
        None
    });
    Ok(Run {
        workloads,
        seen,
        histories,
        acts: nemesis.acts,
        views,
        healed,
        replayed,
        complaints,
        is_traced: args.replay,
        exits: nodes.exits,
    })
}

/// Waits until a new cluster has raised its feature level, without which it refuses some commands.
fn await_level(nodes: &Nodes) -> Result<(), String> {
    let is_raised = |answer: &status::Answer<serde_json::Value>| {
        let health = answer.as_ref().map(|status| &status["health"]);
        health.is_ok_and(|it| it["feature_level"] == it["supported_feature_level"])
    };
    let start = Instant::now();
    while !status::ask_each(&nodes.cluster)?.iter().all(is_raised) {
        if start.elapsed() >= HEAL {
            return Err("the new nodes did not agree on a feature level: see their logs".into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Waits until `status` says HEALTHY and each chain takes a write. Returns how long that took.
fn heal(
    nodes: &mut Nodes,
    clients: &Clients,
    complaints: &mut Vec<String>,
) -> Result<Duration, String> {
    let start = Instant::now();
    loop {
        // This restarts a node that was slow to exit after its disk was full.
        complaints.extend(nodes.ended());
        let (is_healthy, mut said) = status::is_healthy(&nodes.cluster);
        if is_healthy {
            let healed = start.elapsed();
            if clients.can_write() {
                std::thread::sleep(AFTERWARDS);
                return Ok(healed);
            }
            said += ", but a write failed";
        }
        if start.elapsed() >= HEAL {
            return Err(said);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}
