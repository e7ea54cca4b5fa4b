//! The program: parses the command line, and runs a command of `cli` or `lab`.

#[macro_use]
mod cli;
mod lab;

use chainring::tell;
use chainring_runtime::store::FORMAT;
use chainring_runtime::transport::WIRE_VERSION;
use clap::{Parser, Subcommand};
use cli::common::identity::Connecting;
use cli::common::{arguments, log, output};
#[cfg(not(feature = "mutants"))]
use cli::node::{NodeArgs, run as run_node};
use cli::{
    cluster, export, forget, import, join, keygen, node, passwd, plan, reform, shell, status,
};
#[cfg(feature = "mutants")]
use lab::faulty::{NodeArgs, run as run_node};
use lab::{bench, check, demo, draw, enact, explore, torture};
use std::process::ExitCode;
use std::sync::LazyLock;

/// The checker lives from making and dropping small things.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// What `--version` says: also which nodes this program can talk to, and which stores it writes.
static VERSIONS: LazyLock<String> = LazyLock::new(|| {
    format!("{} (wire version {WIRE_VERSION}, store format {FORMAT})", env!("CARGO_PKG_VERSION"))
});

/// What is said below the commands. It is not wrapped, so its lines are short.
const MORE: &str = "\
Begin with `chainring demo`; or with `chainring cluster chain`, and then
`redis-cli -p 6380`.

Environment:
  CHAINRING_USER           The user that commands ask nodes as [default: default]
  CHAINRING_PASSWORD       That user's password
  CHAINRING_PASSWORD_FILE  Or a file with it, which only its owner and group may read
  CHAINRING_TLS_CERT       The certificate to show to nodes that have `client-ca`
  CHAINRING_TLS_KEY        Its key
  CHAINRING_TLS_CA         The authorities that sign the nodes' certificates
  CHAINRING_LOG            How much is logged: error, warn, info, debug or trace
                           [default: info]
  CHAINRING_LOG_FORMAT     text or json [default: text]";

/// A replicated key-value store whose replica code is exhaustively model-checked, and then run
/// unchanged.
#[derive(Parser, Debug)]
#[command(name = "chainring", version, long_version = VERSIONS.as_str(), about, after_help = MORE)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Model-check the protocols exhaustively.
    Check(check::CheckArgs),
    /// Verify what a check has found, without a search: by the file of `check --certificate`.
    VerifyCertificate(check::VerifyArgs),
    /// Open the models in a browser, and take their steps one by one.
    Explore(explore::ExploreArgs),
    /// Draw a run of a model, or of a traced cluster: the messages, and what came of them.
    Draw(draw::DrawArgs),
    /// Make real processes fail as a mutant does in its model, and see whether clients notice. A
    /// mutant is a protocol that lacks a mechanism.
    Enact(enact::EnactArgs),
    /// Start a cluster of processes on this machine, and serve Redis clients.
    Cluster(cluster::ClusterArgs),
    /// Print the cluster file of a new cluster on several machines.
    Plan(plan::PlanArgs),
    /// Make the stores of a node, once in its life.
    Init(node::StoresArgs),
    /// Run one node of a cluster.
    Node(NodeArgs),
    /// Add a node to a cluster, which may be running, and make the node's stores.
    Join(Connecting<join::JoinArgs>),
    /// Make the key that nodes seal their links with, or exchange it while they serve.
    Keygen(Connecting<keygen::KeygenArgs>),
    /// Take a node out of a running ring. A chain's node is stopped instead.
    Leave(Connecting<join::LeaveArgs>),
    /// Remove a node from the cluster file that is no member and does not run.
    Forget(Connecting<forget::ForgetArgs>),
    /// Give up nodes that will never come back, where a ring's ranges have lost their majority, or
    /// a chain has too few copies left.
    Reform(Connecting<reform::ReformArgs>),
    /// Make a user that clients come in as, or give one another password.
    Passwd(passwd::PasswdArgs),
    /// Write all keys of a running cluster, or of another store, to a file; or those on the disk of
    /// one node, where the cluster is lost.
    Export(Connecting<export::ExportArgs>),
    /// Write the keys of an exported file into a running cluster.
    Import(Connecting<import::ImportArgs>),
    /// Say how a running cluster is, first in a word: its exit code is 0 if it is healthy, 1 if
    /// degraded, 2 if down, 3 if that is not known.
    Status(Connecting<status::StatusArgs>),
    /// Execute again what nodes have recorded with --trace: every step must agree.
    Replay(node::ReplayArgs),
    /// Measure a cluster on this machine, beside other stores: speed, latencies, cost.
    Bench(bench::BenchArgs),
    /// Check the chain, start a cluster, break it and mend it: what this is, in seconds.
    Demo,
    /// Kill, stop and cut off the nodes of a cluster for minutes, and judge every answer.
    Torture(torture::TortureArgs),
    /// Print a script that completes this command line in a shell.
    Completions(shell::CompletionsArgs),
    /// Print the manual page, or write one for each command.
    Man(shell::ManArgs),
}

/// The exit code of a command line that makes no sense: 2 says that a cluster is down.
const MISTYPED: u8 = 64;

/// Runs the command that was typed.
fn main() -> ExitCode {
    let command = match arguments::parse::<Cli>(std::env::args_os()) {
        Ok(cli) => cli.command,
        Err(said) if said.use_stderr() => {
            let _ = said.print(); // its reader may have gone away
            return ExitCode::from(MISTYPED);
        }
        Err(help) => {
            output::printed(help.print());
            return end(Ok(ExitCode::SUCCESS), Some(ExitCode::FAILURE));
        }
    };
    let if_lost = match &command {
        // What a server prints is a log.
        Command::Cluster(args) if !args.only_init => None,
        Command::Status(_) => Some(ExitCode::from(status::UNKNOWN)),
        _ => Some(ExitCode::FAILURE),
    };
    // What cannot be written is dropped and counted, and nothing waits for it.
    tell::catch_panics();
    log::init(tell::log);
    let done = match command {
        Command::Check(args) => check::check(&args),
        Command::VerifyCertificate(args) => check::verify(&args),
        Command::Explore(args) => explore::explore(&args),
        Command::Draw(args) => draw::draw(&args),
        Command::Enact(args) => enact::enact(&args),
        Command::Cluster(args) => cluster::run(&args),
        Command::Plan(args) => plan::run(&args),
        Command::Init(args) => node::init(&args),
        Command::Node(args) => run_node(&args),
        Command::Join(args) => join::run(&args.apply()),
        Command::Keygen(args) => keygen::run(&args.apply()),
        Command::Leave(args) => join::leave(&args.apply()),
        Command::Forget(args) => forget::run(&args.apply()),
        Command::Reform(args) => reform::run(&args.apply()),
        Command::Passwd(args) => passwd::run(&args),
        Command::Export(args) => export::run(&args.apply()),
        Command::Import(args) => import::run(&args.apply()),
        Command::Status(args) => status::run(&args.apply()),
        Command::Replay(args) => node::replay(&args),
        Command::Bench(args) => bench::run(&args),
        Command::Demo => demo::run(),
        Command::Torture(args) => torture::run(&args),
        Command::Completions(args) => shell::completions::<Cli>(&args),
        Command::Man(args) => shell::man::<Cli>(&args),
    };
    end(done, if_lost)
}

/// Says what went wrong; the exit code, which is `if_lost` where output could not be written.
fn end(done: Result<ExitCode, String>, if_lost: Option<ExitCode>) -> ExitCode {
    let mut code = done.unwrap_or_else(|error| {
        if !output::is_closed() {
            tell::complain(format_args!("chainring: {error}"));
        }
        ExitCode::FAILURE
    });
    if let Some((why, failure)) = output::lost().zip(if_lost) {
        tell::complain(format_args!("chainring: {why}"));
        code = failure;
    }
    tell::finish();
    code
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_makes_sense() {
        Cli::command().debug_assert(); // which asserts little in a release build
        for command in Cli::command().get_subcommands() {
            let mut known = std::collections::BTreeSet::new();
            for arg in command.get_arguments() {
                assert!(known.insert(arg.get_id()), "{}: two {}", command.get_name(), arg.get_id());
            }
        }
    }
}
