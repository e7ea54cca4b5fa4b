//! `chainring cluster`: a cluster of processes on this machine.
//!
//! It also stops on SIGHUP, even under `nohup`; `setsid` keeps it running. Even an idle cluster
//! uses a few percent of a core.

use crate::cli::common::file::{CLUSTER_FILE, USUAL_DIR};
use crate::cli::common::network::{NetworkArgs, Simulation};
use crate::cli::common::plan::{Plan, ProtocolName, copies};
use crate::cli::common::unoptimized;
use crate::cli::status;
use chainring::config::{Cluster, NodeConfig};
use chainring::internal::ClusterFile;
use chainring::local::processes::{How, Processes};
use chainring::members::Members;
use chainring::node::stores;
use chainring::tell;
use clap::Args;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Which cluster to start, and where.
#[derive(Args, Debug)]
pub struct ClusterArgs {
    /// The replication protocol.
    protocol: ProtocolName,
    /// Number of nodes. Fixed once the cluster exists. [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    nodes: Option<u32>,
    /// Number of chains to shard the keys over. `chains add` adds more later. [default: 1]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    chains: Option<u32>,
    /// Place keys by Redis's hash slots, and present each chain as a shard of Redis Cluster.
    #[arg(long)]
    cluster_mode: bool,
    /// Put the nodes into so many zones in turn, to try the loss of one.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    zones: Option<u32>,
    /// Number of coordinators in each chain, or in the ring. They decide membership, and a majority
    /// of them must be up. [default: 3, or 1 with fewer than 3 nodes]
    #[arg(long, value_parser = ["1", "3", "5"])]
    coordinators: Option<String>,
    /// Ring only: copies of each key. Fixed once the cluster exists. [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9))]
    replicas: Option<u8>,
    /// Ring only: tokens (virtual nodes) for each node. Fixed once the cluster exists. [default:
    /// 64]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=4096))]
    tokens: Option<u32>,
    /// Directory for the cluster file and the nodes' data.
    #[arg(long, default_value = USUAL_DIR)]
    dir: PathBuf,
    /// Redis port of the first node; the others use the following ports. 0 picks free ports. An
    /// existing cluster keeps the ports in its file. [default: 6380]
    #[arg(long)]
    resp_port: Option<u16>,
    /// Record each node's steps in `trace-N` in the directory, for `chainring replay`.
    #[arg(long)]
    trace: bool,
    #[command(flatten)]
    simulated: NetworkArgs,
    #[cfg(feature = "otlp")]
    #[command(flatten)]
    spans: crate::cli::common::otlp::OtlpArgs,
    /// Create the cluster file and the stores, but start no nodes.
    #[arg(long, conflicts_with = "network")]
    pub only_init: bool,
}

/// Starts the cluster, and waits until Ctrl-C, SIGTERM, or the end of its last node.
pub fn run(args: &ClusterArgs) -> Result<ExitCode, String> {
    let plan = Plan {
        protocol: args.protocol.into(),
        replicas: args.replicas,
        tokens: args.tokens,
        nodes: args.nodes,
        chains: args.chains,
        coordinators: args.coordinators.as_ref().and_then(|number| number.parse().ok()),
        resp_port: args.resp_port,
        cluster_mode: args.cluster_mode,
        zones: args.zones,
    };
    let how = How { trace: args.trace, ..How::default() };
    #[cfg(feature = "otlp")]
    let how = How { options: args.spans.for_nodes()?, ..how };
    let draft = plan.draft(&args.dir)?;
    let _lock = lock(&args.dir)?;
    let cluster = draft.settle(&args.dir)?;
    if let Some(note) = copies(&cluster) {
        say!("note: {note}");
    }
    if args.only_init {
        say!("the cluster is in {}", args.dir.join(CLUSTER_FILE).display());
        return Ok(ExitCode::SUCCESS);
    }
    let nodes = with_stores(&cluster, &args.dir)?;
    unoptimized::warn("the nodes are slow");
    let network = args.simulated.network;
    let mut simulation = network.map(|it| Simulation::start(it, &args.dir)).transpose()?;
    let mut processes = Processes::new(&args.dir, how);
    let nodes = start(&mut processes, nodes)?;
    let id_of =
        |node: &&NodeConfig| Some(format!("{} (node {})", processes.child(node.id)?.id(), node.id));
    let ids = Vec::from_iter(nodes.iter().filter_map(id_of));
    let page = page(&cluster, nodes[0], &processes);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot wait for signals: {error}"))?;
    runtime.block_on(async {
        // Install the handlers before printing "ready", since a script may signal right after it.
        let signals = [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()];
        let [Ok(mut terminate), Ok(mut interrupt), Ok(mut hangup)] = signals.map(signal) else {
            return Err("cannot wait for signals".to_string());
        };
        // The cluster keeps running even if nobody reads this output.
        tell::say("ready");
        for node in nodes {
            let (id, resp) = (node.id, node.resp);
            tell::say(format_args!("  node {id} at {resp}: redis-cli -p {}", resp.port()));
        }
        page.into_iter().for_each(tell::say);
        network.iter().for_each(|it| tell::say(format_args!("simulated network: {it}")));
        tell::say(format_args!("data in {}; Ctrl-C stops the cluster", args.dir.display()));
        tell::say(format_args!("process ids: {}", ids.join(", ")));
        let mut look = tokio::time::interval(Duration::from_millis(100));
        loop {
            tokio::select! {
                _ = terminate.recv() => break,
                _ = interrupt.recv() => break,
                _ = hangup.recv() => break, // its terminal has gone
                _ = look.tick() => processes.bound_logs(),
            }
            if let Some(Err(why)) = simulation.as_mut().map(Simulation::follow) {
                tell::say(format_args!("the nodes keep their previous cluster file: {why}"));
            }
            for (id, status) in processes.reap() {
                if cluster.node(id).is_ok_and(|node| is_removed(node, &args.dir)) {
                    tell::say(format_args!("node {id} is no longer in the cluster, and has ended"));
                    continue;
                }
                tell::say(format_args!(
                    "node {id} exited ({status}); restart it with `{} node --config {} --id \
                     {id}`, and stop it separately afterwards",
                    crate::cli::me(),
                    crate::cli::common::file::quoted(&args.dir.join(CLUSTER_FILE))
                ));
            }
            if processes.is_empty() {
                say_who_is_left(&cluster, network.is_some());
                return Err(format!(
                    "all nodes have exited; their logs are in {}",
                    args.dir.display()
                ));
            }
        }
        processes.stop();
        simulation.iter().for_each(|it| tell::say(it.traffic()));
        say_who_is_left(&cluster, network.is_some());
        Ok(ExitCode::SUCCESS)
    })
}

/// Returns whether a node has been told that the cluster has forgotten it. That may be before the
/// cluster file is written.
fn is_removed(node: &NodeConfig, dir: &Path) -> bool {
    Members::load(&node.directory(dir)).is_ok_and(|it| it.is_some_and(|it| it.has_forgotten(node)))
}

/// Starts the nodes, reports those that fail, and returns the rest. It fails if none starts.
fn start<'a>(
    processes: &mut Processes,
    nodes: Vec<&'a NodeConfig>,
) -> Result<Vec<&'a NodeConfig>, String> {
    let starting = processes.spawn_all(nodes.iter().map(|node| node.id))?;
    let (mut serving, mut failed) = (Vec::new(), Vec::new());
    for (node, (id, said)) in nodes.into_iter().zip(starting) {
        match processes.wait_for(id, &said) {
            Ok(()) => serving.push(node),
            Err(why) => failed.push(why),
        }
    }
    if serving.is_empty() {
        return Err(failed.join("\n"));
    }
    failed.iter().for_each(|why| say!("{why}"));
    Ok(serving)
}

/// Says where a node's live page is, unless its HTTP port is off.
fn page(cluster: &ClusterFile, node: &NodeConfig, processes: &Processes) -> Option<String> {
    let Ok(text) = status::tell::<String>(cluster, node, &["STATUS"]) else {
        // The node may require a password.
        return Some(format!("live page: see {}", processes.log(node.id).display()));
    };
    let said: serde_json::Value = serde_json::from_str(&text).ok()?;
    Some(format!("live page: http://{}/", said["health"]["http"].as_str()?))
}

/// Returns the nodes that have their stores. A node that has lost its disk must not start empty,
/// but the others can still serve.
fn with_stores<'a>(cluster: &'a Cluster, dir: &Path) -> Result<Vec<&'a NodeConfig>, String> {
    let (here, lost): (Vec<_>, Vec<_>) =
        cluster.nodes.iter().partition(|node| stores::is_initialised(cluster, node, dir));
    if here.is_empty() {
        return Err(format!(
            "no node of the cluster in {} has its data there: restore the directory, or create a \
             new cluster with another --dir",
            dir.display()
        ));
    }
    for node in lost {
        say!(
            "node {} has lost its data, which was in {}: the others start without it. `{} replace \
             {} --config {}` adds a replacement",
            node.id,
            node.directory(dir).display(),
            crate::cli::me(),
            node.id,
            crate::cli::common::file::quoted(&dir.join(CLUSTER_FILE))
        );
    }
    Ok(here)
}

/// Reports the nodes that outlive this process because they were started by hand.
fn say_who_is_left(cluster: &ClusterFile, is_simulated: bool) {
    // The cluster file may have gained nodes since it was read.
    if is_simulated {
        tell::say(format_args!(
            "the simulated network has ended: a node that was started separately reaches no other \
             node until you restart it"
        ));
    }
    for node in &cluster.nodes {
        let answer: Result<String, String> = status::tell(cluster, node, &["STATUS"]);
        let Ok(text) = answer else { continue };
        let said: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
        if said["cluster"] == cluster.cluster && said["node"] == node.id {
            tell::say(format_args!(
                "node {} is still running: it was started separately (`{} node`), so stop it \
                 separately",
                node.id,
                crate::cli::me()
            ));
        }
    }
}

/// Locks a cluster's directory, so that no second process starts its nodes or overwrites their
/// stores.
fn lock(dir: &Path) -> Result<File, String> {
    if dir.exists() && !dir.is_dir() {
        return Err(format!("{} is a file; choose another --dir", dir.display()));
    }
    let path = dir.join("cluster.lock");
    let failed = |error| format!("cannot lock {}: {error}", path.display());
    fs::create_dir_all(dir).map_err(failed)?;
    let file = File::options().create(true).append(true).open(&path).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(format!(
            "another `chainring cluster` runs the cluster in {}; stop it first, or choose another \
             --dir",
            dir.display()
        )),
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}
