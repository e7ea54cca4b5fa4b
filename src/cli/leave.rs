//! `chainring leave`: takes a node out of its chain or the ring, by the steps of
//! [`chainring_model::leave`].
//!
//! If no member is free to take a coordinator's role, the coordinators become fewer. Several
//! commands may run at once: a node whose `leave` is refused stays a member, though on a ring it
//! may have handed its role on.
//!
//! On a ring without `--wait`, it returns early if the node is on its way out, or if enough members
//! remain after all requests so far. Otherwise it waits, and cancels its request after 30 s. A
//! later `leave` can overtake a request that is still pending.

mod look;
mod role;

use crate::cli::common::{Where, arguments};
use crate::cli::coordinators::group::{AGAIN, needs_coordinators};
use crate::cli::{me, status};
use chainring::config::{Cluster, NodeConfig, Protocol};
use chainring_model::leave::{Place, Seen, Step, next_step};
use clap::Args;
use look::Look;
use role::Role;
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

/// How long a change of the coordinators, or a chain's removal of a node, may take without
/// `--wait`.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long a ring's progress is reported without `--wait`.
const BRIEFLY: Duration = Duration::from_secs(2);

/// Takes a node out, and hands its role as a coordinator on. A node that has not joined yet stays
/// outside.
pub fn run(args: &LeaveArgs) -> Result<ExitCode, String> {
    let (cluster, id) = (&args.cluster.read()?, args.id);
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    needs_coordinators(cluster, node.chain)?;
    let patience = if args.wait { Duration::from_secs(args.timeout.into()) } else { PATIENCE };
    let is_ring = cluster.protocol == Protocol::Ring;
    let look = |has_told| match is_ring {
        true => look::ring(&args.cluster, cluster, id, has_told),
        false => look::chain(cluster, node, has_told),
    };
    let mut now = look(false)?;
    if now.refusal.is_none() && now.group.is_coordinator(id) {
        now.group.needs_majority()?;
    }
    let (was_in_view, mut start) = (now.is_in_view, Instant::now());
    let (mut role, mut has_told, mut said) = (Role::default(), false, None);
    loop {
        let seen = see(&now, &mut role, id);
        match next_step(seen, has_told) {
            Step::Finish => break,
            // An earlier command may have told the node, and been interrupted.
            Step::Refuse | Step::Withdraw => {
                return Err(withdraw(cluster, id, now.refusal.unwrap_or_default()));
            }
            Step::HandOver if start.elapsed() >= patience => {
                return Err(now.group.unfinished(patience, role.refused));
            }
            Step::HandOver => role.hand_over(&now.group, id)?,
            Step::Tell if !has_told => {
                // The node refuses if another one has just left.
                let refusal = |why| look(false).ok().and_then(|it| it.refusal).unwrap_or(why);
                belong(cluster, id, "LEAVE").map_err(refusal)?;
                (has_told, start) = (true, Instant::now());
            }
            Step::Tell if now.may_be_needed && start.elapsed() >= patience => {
                let refusal = format!(
                    "the ring cannot spare node {id} once its other changes have finished, so the \
                     node stays. Add another node first (`{} join`)",
                    me()
                );
                return Err(withdraw(cluster, id, refusal));
            }
            Step::Tell if now.may_be_needed => {}
            Step::Tell if start.elapsed() >= patience => {
                return Err(format!(
                    "node {id} is still in {} after {} s: check `{me} status`, and run this \
                     command again. `{me} join --id {id}` cancels the request",
                    cluster.name_of(node.chain),
                    patience.as_secs(),
                    me = me()
                ));
            }
            // The node may have restarted before it stored the request. The next view explains a
            // refusal.
            Step::Tell if !is_ring => drop(belong(cluster, id, "LEAVE")),
            Step::Tell if !args.wait && !seen.is_coordinator && start.elapsed() >= BRIEFLY => {
                say!("`{} leave {id} --wait` waits until it has left, and may be stopped.", me());
                return Ok(ExitCode::SUCCESS);
            }
            Step::Tell => {}
        }
        if let Some(waits) = now.waits.filter(|it| has_told && Some(it) != said.as_ref()) {
            say!("node {id} is leaving: {waits}.");
            said = Some(waits);
        }
        std::thread::sleep(AGAIN);
        now = look(has_told)?;
    }
    say!("{}", result(cluster, node, was_in_view));
    Ok(ExitCode::SUCCESS)
}

/// Sends a node the order `word`, which is `JOIN` or `LEAVE`.
pub fn belong(cluster: &Cluster, id: u32, word: &str) -> Result<(), String> {
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    status::order(cluster, node, &[word]).map_err(|why| {
        format!(
            "node {id} did not get the request: {why}. The node must be running to join or leave"
        )
    })
}

fn see(Look { group, is_in_view, refusal, .. }: &Look<'_>, role: &mut Role, id: u32) -> Seen {
    let place = match (is_in_view, refusal) {
        (false, _) => Place::Outside,
        (true, None) => Place::Spare,
        (true, Some(_)) => Place::Needed,
    };
    let is_coordinator = role.is_held(group, id);
    // A ring may move data for hours.
    let hands_over_first = group.cluster.protocol == Protocol::Ring
        && group.live.contains(&id)
        && !role.would_return(group, id);
    Seen { place, is_coordinator, hands_over_first }
}

/// Tells a node to stay after all, and returns the command's error.
fn withdraw(cluster: &Cluster, id: u32, refusal: String) -> String {
    match belong(cluster, id, "JOIN") {
        Ok(()) => refusal,
        Err(why) => format!(
            "{refusal}. If it was told to leave, run `{} join --id {id}` to undo that ({why})",
            me()
        ),
    }
}

fn result(cluster: &Cluster, node: &NodeConfig, was_in_view: bool) -> String {
    let (id, name, me) = (node.id, cluster.name_of(node.chain), me());
    match (cluster.protocol, was_in_view) {
        (Protocol::Chain, _) => {
            format!("node {id} has left {name}, and may be stopped. Then run `{me} forget {id}`.")
        }
        (Protocol::Ring, true) => format!(
            "node {id} is outside the ring. It still serves clients; stop it if it is not needed."
        ),
        (Protocol::Ring, false) => {
            format!("node {id} is not in the ring, and stays outside: stop it if it is not needed.")
        }
    }
}
