//! `chainring status`: queries every node, and combines the replies into one report.

mod absence;
mod ask;
mod health;
mod links;
mod look;
mod report;
mod ring;
mod verdict;
mod words;

use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::file::base_of;
use crate::cli::common::{Where, arguments, output, way};
use ask::PATIENCE;
use chainring::config::Protocol;
use chainring::internal::ClusterFile;
use chainring::tell;
use clap::{Args, ValueEnum};
use look::{Look, look};
use std::io::{IsTerminal, stdout};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use verdict::State;

pub use ask::{Answer, answering, ask_all, ask_each, order, probe, tell};
pub use report::{Chain, Coordinator, NodeOfChain, Report};
#[cfg(test)]
pub use report::{Replica, Role};
pub use ring::{NodeOfRing, RingReport};

/// The message for an actor that is in the view, but not in the cluster file.
const NOT_HERE: &str = "it is missing from this copy of the cluster file: unless it was replaced, \
     use a newer copy, or put the current cluster.key beside this one";

/// Which cluster to ask, and how to say it.
#[derive(Args, Debug)]
pub struct StatusArgs {
    #[command(flatten)]
    cluster: Where,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    /// Wait until the cluster reaches this state, then print its status; see --timeout.
    #[arg(long, value_name = "STATE")]
    wait: Option<Wanted>,
    /// Maximum number of seconds for --wait. After that, print the current status and return its
    /// exit code.
    #[arg(long, requires = "wait", default_value_t = 60, value_parser = arguments::seconds)]
    timeout: u32,
    /// Print the status every second until interrupted.
    #[arg(long, conflicts_with = "wait")]
    watch: bool,
}

/// What is waited for.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Wanted {
    /// The verdict is HEALTHY.
    Healthy,
    /// The verdict is HEALTHY or DEGRADED.
    Serving,
}

/// The exit code if the cluster file is unreadable, or no node accepts this program.
pub const UNKNOWN: u8 = 3;

/// How often a cluster is looked at again.
const AGAIN: Duration = Duration::from_secs(1);

/// How often `--wait` says what it is waiting for.
const PROGRESS: Duration = Duration::from_secs(2);

/// Prints the status of a cluster; the exit code is the verdict's.
pub fn run(args: &StatusArgs) -> Result<ExitCode, String> {
    let start = Instant::now();
    let mut known = None;
    let mut shown = start;
    loop {
        // Reread the file, since nodes may join or be forgotten. If that fails, as while it is
        // being copied, use the previous contents.
        let read = args.cluster.read().or_else(|why| known.take().ok_or(why));
        // An unreadable password or certificate makes the status unknown, not down.
        let cluster = match read.and_then(|cluster| way::to(&cluster).map(|_| cluster)) {
            Ok(cluster) => cluster,
            Err(why) => {
                tell::complain(format_args!("chainring: {why}"));
                return Ok(ExitCode::from(UNKNOWN));
            }
        };
        let seen = look(&cluster, Some(base_of(&args.cluster.file())), args.json);
        let is_late = start.elapsed() >= Duration::from_secs(args.timeout.into());
        let Look { state, verdict, text, answering } = match seen {
            Ok(seen) => seen,
            Err(Failure { cause, why }) => {
                // Do not retry a wrong password. A certificate error or a connection limit may go
                // away.
                let goes_on =
                    cause != Cause::Password && (args.watch || args.wait.is_some() && !is_late);
                let why = format!("chainring: no node accepts this program's connection; {why}");
                if !goes_on {
                    tell::complain(format_args!("{why}"));
                    return Ok(ExitCode::from(UNKNOWN));
                }
                if args.watch && !print(args, &why) {
                    return Ok(ExitCode::from(UNKNOWN));
                }
                known = Some(cluster);
                std::thread::sleep(AGAIN);
                continue;
            }
        };
        let is_over = match args.wait {
            Some(Wanted::Healthy) => state == State::Healthy || is_late,
            Some(Wanted::Serving) => state < State::Down || is_late,
            None => true,
        };
        if is_over {
            let asked = answering.filter(|_| !args.json && cluster.protocol == Protocol::Ring);
            let text = text + &asked.and_then(|node| keys(&cluster, node)).unwrap_or_default();
            let is_read = print(args, &text);
            if !args.watch || !is_read {
                return Ok(state.code());
            }
        } else if shown.elapsed() >= PROGRESS {
            shown = Instant::now();
            tell::complain(format_args!("waiting for {} s: {verdict}", start.elapsed().as_secs()));
        }
        known = Some(cluster);
        std::thread::sleep(AGAIN);
    }
}

/// Prints a report. Returns whether the output is still open.
fn print(args: &StatusArgs, text: &str) -> bool {
    let clear = if args.watch && stdout().is_terminal() { "\x1b[2J\x1b[H" } else { "" };
    output::line(format_args!("{clear}{text}"))
}

/// Returns a line with a ring's key count, as this node recently counted it. Counting lists all
/// keys and reads those on which replicas differ, so only the text output has it. Programs poll
/// often, and can use `INFO keyspace`.
fn keys(cluster: &ClusterFile, node: u32) -> Option<String> {
    let node = cluster.node(node).ok()?;
    let mut connection = way::connect(cluster, node, PATIENCE).ok()?.ok()?;
    let said: String = redis::cmd("INFO").arg("keyspace").query(&mut connection).ok()?;
    let keys = said.split_once("keys=")?.1.split(',').next()?;
    Some(format!("\nkeys in the ring: {keys}"))
}

/// Returns whether a cluster is healthy, and its status as text.
pub fn is_healthy(cluster: &ClusterFile) -> (bool, String) {
    match look(cluster, None, false) {
        Ok(Look { state, text, .. }) => (state == State::Healthy, text),
        Err(failure) => (false, failure.why),
    }
}
