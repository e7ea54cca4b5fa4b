//! `chainring leave`: has the cluster take a node out of its chain or the ring.
//!
//! If no member is free to take a coordinator's role, the coordinators become fewer. Several
//! commands may run at once: a node whose `leave` is refused stays a member. On a ring without
//! `--wait`, the command returns once the node is on its way out. If another member fails after
//! that, the ring may still keep the node.

mod look;

use crate::cli::common::operations::{UNKNOWN_REPLY, Untaken};
use crate::cli::common::{Where, arguments};
use crate::cli::coordinators::change::{self, Change, Progress, await_coordinators};
use crate::cli::coordinators::group::{AGAIN, command_for_count, needs_coordinators};
use crate::cli::{me, status};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use chainring_model::internal::metadata::{Goal, Outcome, Stage, Standing, odd};
use clap::Args;
use look::Look;
use serde_json::Value;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Which node is to leave.
#[derive(Args, Debug)]
pub struct LeaveArgs {
    /// The node's id.
    id: u32,
    /// Wait until the node has left a ring, and print progress. On a chain, it always waits.
    #[arg(long)]
    wait: bool,
    /// Maximum number of seconds for --wait.
    #[arg(long, requires = "wait", default_value_t = 600, value_parser = arguments::seconds)]
    timeout: u32,
    #[command(flatten)]
    cluster: Where,
}

/// How long the command waits without `--wait`.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long a ring's progress is reported without `--wait`.
const BRIEFLY: Duration = Duration::from_secs(2);

/// Takes a node out, and hands its role as a coordinator on. A node that has not joined yet stays
/// outside.
pub fn run(args: &LeaveArgs) -> Result<ExitCode, String> {
    let cluster = &args.cluster.read()?;
    let id = args.id;
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    needs_coordinators(cluster, node.chain)?;
    let first = Look::at(&args.cluster, cluster, node)?;
    first.needs_node(node)?;
    if first.is_spare && first.group.is_coordinator(id) {
        first.group.needs_majority()?;
    }
    let change = Change::begin(&first.group, Goal::Leave(node.coordinator_actor()));
    let change = change.map_err(|untaken| explain(id, untaken))?;
    let Some(outcome) = follow(args, cluster, node, change)? else {
        say!("`{} leave {id} --wait` waits until it has left, and may be stopped.", me());
        return Ok(ExitCode::SUCCESS);
    };
    match outcome {
        Outcome::Done => report(node, &first).map(|()| ExitCode::SUCCESS),
        Outcome::Needed => Err(Look::at(&args.cluster, cluster, node).unwrap_or(first).refusal),
        Outcome::Replaced => {
            Err(format!("node {id} stays, because it was told to join meanwhile, or was needed"))
        }
        Outcome::NoSuccessor => {
            Err(format!("node {id} is a coordinator, and no other member can take its role"))
        }
        Outcome::Removed(_) => Err(format!("node {id} was removed from the cluster meanwhile")),
        _ => Err(UNKNOWN_REPLY.into()),
    }
}

/// Shows the progress of the operation, and returns its outcome unless it is not waited for.
fn follow(
    args: &LeaveArgs,
    cluster: &ClusterFile,
    node: &NodeConfig,
    mut change: Change<'_>,
) -> Result<Option<Outcome>, String> {
    let id = node.id;
    let start = Instant::now();
    let may_return = cluster.protocol == Protocol::Ring && !args.wait;
    let mut said = None;
    loop {
        let now = Look::at(&args.cluster, cluster, node)?;
        if let Some(waits) = now.waits.filter(|it| now.is_spare && Some(it) != said.as_ref()) {
            say!("node {id} is leaving: {waits}.");
            said = Some(waits);
        }
        let is_told = match change.progress(&now.group)? {
            Progress::Running(stage) => stage == Stage::Told,
            Progress::Ended(outcome) => return Ok(Some(outcome)),
        };
        let goes_on = matches!(change, Change::Submitted(_)) || !now.group.is_coordinator(id);
        if may_return && is_told && goes_on && !now.may_be_needed && start.elapsed() >= BRIEFLY {
            return Ok(None);
        }
        // A ring may move data for long before this program can hand the role on.
        let is_long = args.wait || may_return && is_told;
        let patience = if is_long { Duration::from_secs(args.timeout.into()) } else { PATIENCE };
        if start.elapsed() >= patience {
            let what = if now.is_in_view { "in" } else { "a coordinator of" };
            return Err(format!(
                "node {id} is still {what} {} after {} s. {}. `{} join --id {id}` cancels it",
                cluster.name_of(node.chain),
                patience.as_secs(),
                change.advice(),
                me()
            ));
        }
        std::thread::sleep(AGAIN);
    }
}

/// Tells a node to be a member again, which ends its `leave` if that is under way.
pub fn bring_back(cluster: &ClusterFile, id: u32) -> Result<(), String> {
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    let mut stay = match change::submit(cluster, &[node], 0, &Goal::Stay(node.coordinator_actor()))
    {
        Ok(stay) => stay,
        // A chain may need its member while the voters are down.
        Err(Untaken::NoMetadata | Untaken::NotYet(_)) => return belong(cluster, id, "JOIN"),
        Err(untaken) => return Err(explain(id, untaken)),
    };
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        match stay.standing()? {
            Some(Standing::Ended(Outcome::Done)) => return Ok(()),
            Some(Standing::Ended(_)) => {
                return Err(format!("another command has taken node {id} out meanwhile"));
            }
            _ => std::thread::sleep(AGAIN / 4),
        }
    }
    Err(format!("node {id} has not taken the request yet, which goes on: see `{} status`", me()))
}

/// Sends a node the order `word`, which is `JOIN` or `LEAVE`.
pub fn belong(cluster: &ClusterFile, id: u32, word: &str) -> Result<(), String> {
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    status::probe::<Value>(cluster, node).map_err(|it| explain(id, Untaken::Silent(it.why)))?;
    status::tell(cluster, node, &[word]).map_err(|why| explain(id, Untaken::Refused(why)))
}

fn explain(id: u32, untaken: Untaken) -> String {
    match untaken {
        Untaken::Silent(why) => format!(
            "node {id} did not get the request: {why}. The node must be running to join or leave"
        ),
        untaken => format!("node {id} did not take the request: {}", untaken.why()),
    }
}

/// Says that the node has left. `before` is from the start of the command.
fn report(node: &NodeConfig, before: &Look<'_>) -> Result<(), String> {
    let cluster = before.group.cluster;
    let id = node.id;
    let me = me();
    let group = await_coordinators(cluster, node.chain, PATIENCE)?;
    // This program may have been paused since the operation ended.
    if group.is_coordinator(id) || group.seen.members.contains(&node.coordinator_actor()) {
        return Err(format!("node {id} had left, but another command has brought it back"));
    }
    if before.group.is_coordinator(id) {
        say!("node {id} has handed its role on; the coordinators are {}.", group.names());
        let count = odd(before.group.coordinators.len());
        if group.coordinators.len() < count {
            say!("When more nodes have joined, run `{}`.", command_for_count(node.chain, count));
        }
    }
    let name = cluster.name_of(node.chain);
    match (cluster.protocol, before.is_in_view) {
        (Protocol::Chain, _) => {
            say!("node {id} has left {name}, and may be stopped. Then run `{me} forget {id}`.");
        }
        (Protocol::Ring, true) => say!(
            "node {id} is outside the ring. It still serves clients; stop it if it is not needed."
        ),
        (Protocol::Ring, false) => {
            say!("node {id} is not in the ring, and stays outside: stop it if it is not needed.");
        }
    }
    Ok(())
}
