//! `chainring init`, `chainring node` and `chainring replay`.
//!
//! `init --if-new` cannot tell a first start from a lost volume. So a node with such stores serves
//! only after every other node has recorded them, and exits if one knows earlier stores. Later
//! starts do not wait, nor does a cluster with `encrypted = false`. To start a new cluster while a
//! node is missing, use plain `init`, or delete the file `unconfirmed` in each stopped node's
//! directory.

mod identify;
mod notify;
mod parent;
mod refused;

use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::directories;
use crate::cli::common::file::{self, lock};
use crate::cli::common::members::Known;
use crate::cli::common::{network, unoptimized};
use chainring::config::{Cluster, KEY_FILE, NodeConfig};
use chainring::members::{Members, UNCONFIRMED};
use chainring::node::{Node, NodeError, NodeOptions, stores, trace};
use chainring::tell;
use clap::Args;
use identify::{Identified, WhichNode};
use notify::tell_service_manager;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Which node's stores to make.
#[derive(Args, Debug)]
pub struct StoresArgs {
    #[command(flatten)]
    node: WhichNode,
    /// Also write the store's identity into the cluster file, so that `init` refuses to run again
    /// after the disk is lost.
    #[arg(long)]
    write: bool,
    /// For a step that runs before every start: do nothing if the node has stores, and refuse if a
    /// running node knows that it had some. New stores serve once all other nodes have answered.
    #[arg(long)]
    if_new: bool,
}

/// Which node to run, and how.
#[derive(Args, Debug)]
pub struct NodeArgs {
    #[command(flatten)]
    node: WhichNode,
    /// First do what `init --if-new` does, for the first start of a node that `chains add` has
    /// added.
    #[arg(long)]
    init: bool,
    /// Record every step of the node's actors in this file, for `chainring replay`.
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Exit with this code instead of 1 if the node's stores are damaged, outdated or from another
    /// cluster, or if the node was removed. A restart cannot fix these, so a service manager should
    /// not retry.
    #[arg(long, value_name = "CODE", value_parser = clap::value_parser!(u8).range(1..))]
    refused_exit_code: Option<u8>,
    #[cfg(feature = "otlp")]
    #[command(flatten)]
    spans: crate::cli::common::otlp::OtlpArgs,
    /// End when the process that started this one does.
    #[arg(long, hide = true)]
    with_parent: bool,
}

/// What to replay.
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// Traces written by `chainring node --trace`. Give those of all nodes to also check the
    /// messages between them.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Returns the directory that the paths in a cluster file are relative to.
fn base(config: &Path) -> PathBuf {
    config.parent().unwrap_or(Path::new("")).to_path_buf()
}

/// Makes a node's stores.
pub fn init(args: &StoresArgs) -> Result<ExitCode, String> {
    create_stores(&args.node, args.write, args.if_new).map(|()| ExitCode::SUCCESS)
}

fn create_stores(which: &WhichNode, write: bool, if_new: bool) -> Result<(), String> {
    let config = &which.cluster.file();
    // The stores of several nodes of one file may be made at the same time.
    let _lock = if write { Some(lock(config)?) } else { None };
    let Identified { file: identified, node } = which.identify(config)?;
    let cluster = identified.cluster();
    let (node, base) = (&node, base(config));
    let dir = node.directory(&base);
    if directories::is_incomplete(cluster, &dir) {
        let stores = stores::names(cluster, node).into_iter().map(|name| dir.join(name));
        stores.filter(|store| store.exists()).try_for_each(|store| directories::remove(&store))?;
    }
    let has_stores = stores::is_initialised(cluster, node, &base);
    if node.store.is_some() && !has_stores {
        return Err(lost(config, &config.display().to_string(), node, &base));
    } else if if_new && has_stores {
        say!("node {} has its stores in {}", node.id, dir.display());
        return Ok(());
    } else if if_new {
        let known = Known::ask(config, &file::load(config)?).members;
        if known.store_of(node).is_some() || known.has_forgotten(node) {
            return Err(lost(config, "the cluster", node, &base));
        }
        // Nodes that know an earlier store of this node may be down.
        directories::mark(&dir, UNCONFIRMED, "")?;
    }
    make_key(cluster, node, &base)?;
    // An earlier `init --write` may have been interrupted before it wrote the file.
    let is_unrecorded = write && has_stores && node.store.is_none();
    let unused = directories::unused_list(cluster, &dir).filter(|_| is_unrecorded);
    let identity = match unused.as_ref().and_then(|list| list.store_of(node)) {
        Some(identity) => identity.to_string(),
        None => directories::create_stores(&identified, node, &base, "init")?,
    };
    say!("node {} has its stores in {}", node.id, dir.display());
    if write {
        let recorded = file::load(config)?.with_store(node.id, &identity)?;
        file::save(config, &recorded).map_err(|why| {
            format!("{why}. Add this to the node's [[node]] table yourself: store = \"{identity}\"")
        })?;
        say!("Recorded the store's identity in {}.", config.display());
    }
    say!("The node tells the others of it when it starts: store = \"{identity}\"");
    Ok(())
}

/// What to do about a node whose stores are not there, though `witness` records that it had some.
fn lost(config: &Path, witness: &str, node: &NodeConfig, base: &Path) -> String {
    format!(
        "node {} has no stores in {}, although {witness} records that it had: its disk is lost, \
         and it must not start empty. Restore the directory, or leave the node stopped and add a \
         replacement: `{} replace {} --config {}`",
        node.id,
        node.directory(base).display(),
        crate::cli::me(),
        node.id,
        crate::cli::common::file::quoted(config)
    )
}

/// Creates a missing cluster key, but only for the first node. The others need a copy, since nodes
/// with different keys cannot communicate.
fn make_key(cluster: &Cluster, node: &NodeConfig, base: &Path) -> Result<(), String> {
    let path = base.join(KEY_FILE);
    let is_first = cluster.nodes.first().is_some_and(|first| first.id == node.id);
    let is_shared = cluster.nodes.iter().any(|node| !node.udp.ip().is_loopback());
    if is_first && let Some(name) = cluster.make_key(base).map_err(|error| error.to_string())? {
        say!(
            "created {} with the key that nodes encrypt their traffic with, {name}",
            path.display()
        );
        if is_shared {
            say!("copy it to every other machine of the cluster, and nowhere else: `scp -p`");
        }
    } else if cluster.sealed && !path.exists() {
        say!(
            "note: {} is missing, and node {} does not start without it. `init` creates it on the \
             first node's machine: copy it from there",
            path.display(),
            node.id
        );
    }
    Ok(())
}

/// Runs a node until SIGTERM or Ctrl-C.
#[cfg(not(feature = "mutants"))]
pub fn run(args: &NodeArgs) -> Result<ExitCode, String> {
    run_with(args, |_, _| Ok(NodeOptions::default()))
}

/// Like [`run`], with extra options that are built from the cluster and the node's number.
pub fn run_with(
    args: &NodeArgs,
    options: impl FnOnce(&Cluster, u32) -> Result<NodeOptions, String>,
) -> Result<ExitCode, String> {
    chainring_runtime::internal::disable_huge_pages();
    if args.with_parent {
        parent::end_with_parent()
            .map_err(|error| format!("cannot arrange to exit with the parent process: {error}"))?;
    }
    if args.init {
        if file::load(&args.node.cluster.file())?.cluster().nodes.len() == 1 {
            return Err("--init needs other nodes, which would notice a lost disk: run `init \
                        --write` once, and start this node without --init"
                .into());
        }
        create_stores(&args.node, false, true)?;
    }
    let config = &args.node.cluster.file();
    let found = args.node.identify(config)?;
    let own_file = network::file_for(config, found.node.id)?;
    let Identified { file, node } =
        own_file.as_ref().map_or(Ok(found), |file| args.node.identify(file))?;
    let cluster = file.cluster().clone();
    let tuning = file.tuning().clone();
    let (node, base) = (&node, base(config));
    let dir = node.directory(&base);
    if directories::is_incomplete(&cluster, &dir) {
        return Err(format!("the `init` of node {} was interrupted: run it again", node.id));
    }
    if !stores::is_initialised(&cluster, node, &base) {
        if node.store.is_some() {
            return Err(lost(config, &config.display().to_string(), node, &base));
        }
        return Err(format!(
            "node {id} has no stores in {}. If it is new, create them: `{me} init --config {} --id \
             {id}`. If it has run before, its disk is lost, and it must not start empty: run `{me} \
             replace {id}`",
            dir.display(),
            crate::cli::common::file::quoted(config),
            id = node.id,
            me = crate::cli::me(),
        ));
    }
    directories::claim(&dir);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot start the runtime: {error}"))?;
    let mut options = options(&cluster, node.id)?;
    options.trace.clone_from(&args.trace);
    options.follow = Some(own_file.unwrap_or_else(|| config.clone()));
    #[cfg(feature = "otlp")]
    let tuning = args.spans.tune(tuning)?;
    let is_removed = || Members::load(&dir).iter().flatten().any(|it| it.has_forgotten(node));
    let failed = |error: NodeError| match args.refused_exit_code {
        Some(code) if refused::are_stores_refused(&error) || is_removed() => {
            tell::complain(format_args!("chainring: node {}: {error}", node.id));
            Ok(ExitCode::from(code))
        }
        _ => Err(format!("node {}: {error}", node.id)),
    };
    let serve = async {
        let mut signals = Signals::new()?;
        let running = tokio::select! {
            running = Node::start_with(&cluster, &tuning, node, &base, options) => running,
            never = notify::extend_start() => match never {},
            // Startup is crash-safe, so a signal may abandon it at any point.
            signal = signals.end() => {
                tracing::info!(node = node.id, "{signal}: stopped during startup");
                return Ok(ExitCode::SUCCESS);
            }
        };
        let running = match running {
            Ok(running) => running,
            Err(error) => return failed(error),
        };
        // A parent that waits for this line may have gone, or may not read.
        tell::say(format_args!("node {} serves {}", node.id, running.resp()));
        tracing::info!(node = node.id, resp = %running.resp(), udp = %running.udp(), "serving");
        if let Some(warning) = unoptimized::warning("the node is slow") {
            tracing::warn!("{warning}");
        }
        tell_service_manager("READY=1");
        let shutdown = async {
            let signal = signals.end().await;
            tracing::info!("{signal}: shutting down");
            tell_service_manager("STOPPING=1");
        };
        if let Err(error) = running.serve(shutdown).await {
            return failed(error);
        }
        tracing::info!(node = node.id, "stopped");
        Ok(ExitCode::SUCCESS)
    };
    let done = chainring_tools::block_on(&runtime, std::pin::pin!(serve));
    // A thread that hangs on a disk is not waited for.
    runtime.shutdown_background();
    done
}

/// The signals that a node handles.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    fn new() -> Result<Self, String> {
        let signals = [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()];
        let [Ok(terminate), Ok(interrupt), Ok(hangup)] = signals.map(signal) else {
            return Err("cannot wait for signals".to_string());
        };
        Ok(Signals { terminate, interrupt, hangup })
    }

    /// Waits for a signal that ends the node, and says which it was.
    async fn end(&mut self) -> &'static str {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return "SIGTERM",
                _ = self.interrupt.recv() => return "SIGINT",
                // Ignore SIGHUP, which a closing terminal or a log rotation may send.
                _ = self.hangup.recv() => tracing::info!(
                    "SIGHUP: nothing to do, since the log goes to standard error, and the cluster \
                     file and certificates are reloaded automatically"
                ),
            }
        }
    }
}

/// Executes traces again with `run`, which also returns the counts of the refinement check if this
/// build has it.
pub fn replay<T: std::fmt::Display + serde::Serialize>(
    args: &ReplayArgs,
    run: impl Fn(&[PathBuf]) -> Result<(trace::Replayed, Option<T>), String>,
) -> Result<ExitCode, String> {
    let (replayed, refinement) = run(&args.files)?;
    if args.json {
        let mut report = serde_json::json!(replayed);
        report["refinement"] = serde_json::json!(refinement);
        say!("{report:#}");
    } else if let Some(refinement) = refinement {
        say!("{replayed}\n{refinement}");
    } else {
        say!("{replayed}\nrefinement: not checked, because this build lacks the feature `lab`");
    }
    Ok(Claims::one("the recorded steps replay", Evidence::of(replayed.steps, false)).exit_code(1))
}
