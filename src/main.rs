//! The program: parses the command line, and runs a command of `cli` or `lab`.

#[macro_use]
#[cfg_attr(not(feature = "lab"), allow(dead_code, reason = "only the lab uses some helpers"))]
mod cli;
#[cfg_attr(not(feature = "lab"), path = "no_lab.rs")]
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
    cluster, export, forget, import, join, keygen, node, passwd, plan, reform, relocate, shell,
    status, upkeep,
};
#[cfg(feature = "mutants")]
use lab::faulty::{NodeArgs, run as run_node};
use lab::{bench, check, demo, draw, enact, explore, prove, torture};
use std::process::ExitCode;
use std::sync::LazyLock;

/// What `--version` says: also which nodes this program can talk to, and which stores it writes.
static VERSIONS: LazyLock<String> = LazyLock::new(|| {
    format!("{} (wire version {WIRE_VERSION}, store format {FORMAT})", env!("CARGO_PKG_VERSION"))
});

/// What is said below the commands. It is not wrapped, so its lines are short.
const MORE: &str = "\
`chainring help COMMAND` explains a command. For a first try, run
`chainring cluster chain`, and then `redis-cli -p 6380`.

Environment:
  CHAINRING_USER           The user that commands log in as [default: default]
  CHAINRING_PASSWORD       That user's password
  CHAINRING_PASSWORD_FILE  A file with the password, not readable by other users
  CHAINRING_TLS_CERT       Client certificate, for nodes that set `client-ca`
  CHAINRING_TLS_KEY        Its private key
  CHAINRING_TLS_CA         CA certificates to verify the nodes with
  CHAINRING_LOG            error, warn, info, debug or trace [default: info]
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
    /// Prove the protocols' specifications at any size.
    ///
    /// Needs the SMT solver z3 or cvc5. The proofs are about the specifications. `check` and
    /// `replay` compare the actors' steps with them.
    Prove(prove::ProveArgs),
    /// Verify a certificate from `check` without searching again.
    VerifyCertificate(check::VerifyArgs),
    /// Step through the models in a browser.
    Explore(explore::ExploreArgs),
    /// Draw a run of a model or a cluster as a sequence diagram.
    Draw(draw::DrawArgs),
    /// Run a counterexample on real nodes.
    ///
    /// A mutant is a protocol with an injected bug. This takes real processes through the steps at
    /// which a mutant fails in its model, and reports whether clients see a wrong answer.
    #[command(name = "reproduce", visible_alias = "enact")]
    Enact(enact::EnactArgs),
    /// Start a cluster on this machine.
    ///
    /// Creates the cluster file and the stores if they do not exist, and runs each node as a child
    /// process until Ctrl-C.
    Cluster(cluster::ClusterArgs),
    /// Print a cluster file for several machines.
    Plan(plan::PlanArgs),
    /// Create a node's stores, once before its first start.
    Init(node::StoresArgs),
    /// Run one node of a cluster.
    Node(NodeArgs),
    /// Add a node to the cluster and create its stores.
    ///
    /// Run it on the new node's machine, which needs cluster.key, and either the cluster file or
    /// --from. The running nodes are told, and the new node joins when you start it.
    Join(Connecting<join::JoinArgs>),
    /// List the chains, add and remove one, and move keys between them.
    ///
    /// Without a subcommand, it shows each chain's keys, size and load.
    Chains(cli::chains::ChainsArgs),
    /// Give a node other addresses, or a zone.
    ///
    /// Stop the node, run this where its cluster file and cluster.key are, and start it again. The
    /// other nodes need no restart.
    Move(relocate::MoveArgs),
    /// Create or rotate the key that encrypts traffic between nodes.
    ///
    /// If a key exists, this adds a new one. Copy the key file to all machines, then finish the
    /// rotation with --retire. The cluster keeps serving.
    Keygen(Connecting<keygen::KeygenArgs>),
    /// Take a running node out of its chain or ring.
    ///
    /// If it is a coordinator, another member takes that role.
    Leave(Connecting<cli::leave::LeaveArgs>),
    /// Delete a stopped former member from the cluster file.
    Forget(Connecting<forget::ForgetArgs>),
    /// Put a new node in place of one whose disk is lost.
    ///
    /// Forgets the lost node, and creates the stores of a new one with a new id. When you start the
    /// new node, it copies the data. If the lost node was a coordinator, its role is filled again.
    Replace(Connecting<cli::replace::ReplaceArgs>),
    /// Show or change the nodes that decide the membership.
    ///
    /// The coordinators change one at a time, while the cluster serves.
    Coordinators(Connecting<cli::coordinators::CoordinatorsArgs>),
    /// Continue with the surviving nodes when most coordinators are lost.
    ///
    /// This bypasses consensus, and can lose acknowledged writes. Start every node that still has
    /// its disk first, and make sure that the lost nodes stay off.
    Recover(Connecting<cli::recover::RecoverArgs>),
    /// Remove nodes that are lost for good.
    ///
    /// Use this when a chain has fewer than `min-copies` live members, or a token range of a ring
    /// has lost most of its replicas. On a ring, and with --from, it can lose acknowledged writes.
    /// If a failed node still has its disk, restart it instead.
    #[command(name = "force-remove", visible_alias = "reform")]
    Reform(Connecting<reform::ReformArgs>),
    /// Add a user, or change a user's password.
    ///
    /// The password is read from the terminal or from standard input.
    Passwd(passwd::PasswdArgs),
    /// Write a backup of a running cluster.
    ///
    /// Each chain is saved as of one log index. A ring is saved key by key. If the cluster has
    /// users, this needs the `admin` permission.
    Backup(Connecting<export::backup::BackupArgs>),
    /// Create a new cluster from a backup.
    ///
    /// A backup that was cut short or changed is refused, and nothing is written.
    Restore(Connecting<import::restore::RestoreArgs>),
    /// Check a backup, or the stores of a stopped node.
    Verify(upkeep::VerifyArgs),
    /// Give the space of deleted data back to the file system.
    ///
    /// Stop one node, compact it, start it, and wait until the cluster is healthy before the next.
    Compact(upkeep::CompactArgs),
    /// Write all keys to a file.
    ///
    /// The keys come from a running cluster, a Redis-compatible server (--from), or the disk of a
    /// stopped node (--store).
    Export(Connecting<export::ExportArgs>),
    /// Load an export, the files of Redis, or a running Redis into a cluster.
    Import(Connecting<import::ImportArgs>),
    /// Show a cluster's health.
    ///
    /// The first word of the output is the verdict. The exit code is 0 for HEALTHY, 1 for DEGRADED,
    /// 2 for DOWN, and 3 if the state cannot be determined.
    Status(Connecting<status::StatusArgs>),
    /// Re-execute the traces of nodes and check every step.
    Replay(node::ReplayArgs),
    /// Measure throughput and latency on this machine.
    Bench(bench::BenchArgs),
    /// Check a chain, run it, kill a node and watch it recover.
    Demo,
    /// Inject faults into a cluster and check every answer.
    ///
    /// Kills, pauses and partitions the nodes of a local cluster under load, then checks that the
    /// history is linearizable.
    Torture(torture::TortureArgs),
    /// Print a shell completion script.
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
    log::init();
    let done = match command {
        Command::Check(args) => check::check(&args),
        Command::Prove(args) => prove::prove(&args),
        Command::VerifyCertificate(args) => check::verify(&args),
        Command::Explore(args) => explore::explore(&args),
        Command::Draw(args) => draw::draw(&args),
        Command::Enact(args) => enact::enact(&args),
        Command::Cluster(args) => cluster::run(&args),
        Command::Plan(args) => plan::run(&args),
        Command::Init(args) => node::init(&args),
        Command::Node(args) => run_node(&args),
        Command::Join(args) => join::run(&args.apply()),
        Command::Chains(args) => cli::chains::run(args),
        Command::Move(args) => relocate::run(&args),
        Command::Keygen(args) => keygen::run(&args.apply()),
        Command::Leave(args) => cli::leave::run(&args.apply()),
        Command::Forget(args) => forget::run(&args.apply()),
        Command::Replace(args) => cli::replace::run(&args.apply()),
        Command::Coordinators(args) => cli::coordinators::run(&args.apply()),
        Command::Recover(args) => cli::recover::run(&args.apply()),
        Command::Reform(args) => reform::run(&args.apply()),
        Command::Passwd(args) => passwd::run(&args),
        Command::Backup(args) => export::backup::run(&args.apply()),
        Command::Restore(args) => import::restore::run(&args.apply()),
        Command::Verify(args) => upkeep::verify(&args),
        Command::Compact(args) => upkeep::compact(&args),
        Command::Export(args) => export::run(&args.apply()),
        Command::Import(args) => import::run(&args.apply()),
        Command::Status(args) => status::run(&args.apply()),
        Command::Replay(args) => node::replay(&args, lab::replay::replay),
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

    #[test]
    fn the_help_lists_every_command_once() {
        let help = arguments::parse::<Cli>(["chainring", "-h"].map(Into::into)).unwrap_err();
        let help = help.to_string();
        for command in Cli::command().get_subcommands() {
            let name = command.get_name();
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name}: {help}");
        }
        assert!(help.lines().all(|line| line.len() <= 100), "{help}");
    }
}
