//! `chainring force-remove` (also `reform`): removes permanently lost nodes from a ring, or from a
//! chain that has too few copies left.
//!
//! On a ring, only nodes that the coordinators suspect are removed, and `--all` waits up to 20 s
//! for that. A named range's unreachable replicas are removed from the whole ring. Keys that a
//! survivor has already fetched in a rebalancing are kept, unless it has missed a change of view
//! since. Before any removal, a ring of five or more begins to take over the ranges of two failed
//! nodes, and one that returns gets them back at once.

mod anew;
mod chain;

use crate::cli::common::Where;
use crate::cli::common::confirm::{confirm, unchanged};
use crate::cli::me;
use crate::cli::status::{self, Answer, NodeOfRing, RingReport};
use chainring::config::Protocol;
use chainring::internal::ClusterFile;
use chainring::status::RingNodeStatus;
use clap::Args;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// What to give up.
#[derive(Args, Debug)]
pub struct ReformArgs {
    /// For a chain, the id of the node to remove. For a ring, the token range whose failed replicas
    /// to remove, as `chainring status` prints it (at least its first four digits).
    #[arg(value_name = "RANGE|NODE")]
    range: Option<String>,
    /// Remove every failed node, in all ranges or chains.
    #[arg(long, conflicts_with = "range")]
    all: bool,
    /// Chain only: re-bootstrap the chain from this node's older data, after its only member was
    /// lost with its disk.
    #[arg(long, value_name = "NODE", conflicts_with_all = ["range", "all"], requires = "accept_loss")]
    from: Option<u32>,
    /// With --from: accept losing writes that were acknowledged after that node left the chain.
    #[arg(long, requires = "from")]
    accept_loss: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    cluster: Where,
}

/// Minimum digits in a range's name, which tells it apart from a node number.
const FEWEST_DIGITS: usize = 4;

/// What confirms a removal. Scripts of earlier releases answer `give up`.
const CONFIRMATIONS: &[&str] = &["remove", "give up"];

/// How long the coordinators may take to decide.
const PATIENCE: Duration = Duration::from_secs(20);

/// Interval at which the order is repeated and its result checked.
const AGAIN: Duration = Duration::from_millis(500);

/// Tells the coordinators to force-remove the lost nodes, and waits for their decision.
pub fn run(args: &ReformArgs) -> Result<ExitCode, String> {
    let cluster = args.cluster.read()?;
    match (cluster.protocol, args.from) {
        (Protocol::Ring, Some(_)) => {
            return Err(format!(
                "--from applies only to chains; for a ring use `{} force-remove --all`",
                me()
            ));
        }
        (Protocol::Chain, Some(node)) => return anew::run(args, &cluster, node),
        _ => {}
    }
    if cluster.protocol != Protocol::Ring {
        return chain::run(args, &cluster);
    }
    if !args.all && args.range.is_none() {
        return Err(format!(
            "say what to remove: `{me} force-remove --all`, or a range that `{me} status` lists",
            me = me()
        ));
    }
    let before = once_suspected(args.all, || look(&args.cluster, &cluster), unsuspected)?;
    if let Some(why) = before.cannot_judge() {
        return Err(format!(
            "nothing was removed, because a majority of the coordinators must be reachable: \
             {why}. {}",
            if_they_are_lost()
        ));
    }
    if before.without_majority == 0 {
        return Err(format!(
            "nothing to remove: according to a majority of the coordinators, every range has a \
             majority of its replicas (suspected: {})",
            list(&before.suspects())
        ));
    }
    let (nodes, replicas) = match &args.range {
        Some(range) if range.len() < FEWEST_DIGITS => {
            return Err(format!(
                "`{range}` is not a range: on a ring, give at least {FEWEST_DIGITS} digits of a \
                 range to remove its failed replicas, or --all to remove every failed node. Node \
                 ids are not accepted"
            ));
        }
        Some(range) => who_is_gone(&before, range)?,
        None => all_that_are_gone(&before)?,
    };
    announce(&before, &nodes, &replicas);
    if !args.yes {
        confirm(CONFIRMATIONS, "nothing was removed", || {
            let now = look(&args.cluster, &cluster)?;
            let is_back = |it: &NodeOfRing| {
                it.unreachable.is_none() && it.node.is_some_and(|node| nodes.contains(&node))
            };
            unchanged(now.without_majority > 0 || !now.nodes.iter().any(is_back))
        })?;
    }
    // The coordinator that proposes the view removes only the nodes that it suspects itself.
    let start = Instant::now();
    while start.elapsed() < PATIENCE / 2 && !all_suspect(&look(&args.cluster, &cluster)?, &nodes) {
        std::thread::sleep(AGAIN);
    }
    let epoch = before.epoch.to_string();
    // Nodes of every release know the older name.
    let order: Vec<_> =
        ["REFORM", &epoch].into_iter().chain(replicas.iter().map(String::as_str)).collect();
    let start = Instant::now();
    let mut refused = None;
    while start.elapsed() < PATIENCE {
        for node in &cluster.nodes {
            // An unreachable node is no error: any other node passes the order to the same
            // coordinators.
            refused = status::order(&cluster, node, &order).err().or(refused);
        }
        std::thread::sleep(AGAIN);
        let now = look(&args.cluster, &cluster)?;
        if now.epoch > before.epoch {
            if let Some(advice) = now.upgrade_advice() {
                say!("warning: {advice}.");
            }
            return given_up(&now, &replicas);
        }
    }
    Err(format!(
        "the coordinators did not decide within {} s: a majority of them must be up{}",
        PATIENCE.as_secs(),
        refused.map(|why| format!(" (a node said: {why})")).unwrap_or_default()
    ))
}

/// Says what a removal from a ring would lose.
fn announce(ring: &RingReport, nodes: &[u32], replicas: &[String]) {
    let gone = list(nodes);
    say!(
        "{} of {} ranges have no majority. To be removed: {gone}.",
        ring.without_majority,
        ring.ranges
    );
    say!("If any of them can be restarted, do that instead: its disk has the acknowledged writes.");
    say!(
        "This removes them permanently, from every range. Acknowledged writes that only they had \
         are LOST,"
    );
    say!(
        "and clients that reach only them can read stale values until those nodes learn of the \
         removal."
    );
    let is_removed = |it: &status::NodeOfRing| replicas.contains(&it.actor.to_string());
    if let Some(warning) = ring.loss_of_keys(is_removed) {
        say!("{warning}");
    }
    for (node, why) in &ring.unasked {
        say!("Node {node} could not be asked: {why}");
    }
}

/// Returns a status report. With `all`, it first waits up to [`PATIENCE`] until the coordinators
/// suspect every unreachable member, since nodes that fail together are suspected one by one.
fn once_suspected<Report>(
    all: bool,
    look: impl Fn() -> Result<Report, String>,
    unsuspected: fn(&Report) -> Vec<u32>,
) -> Result<Report, String> {
    let (start, mut report) = (Instant::now(), look()?);
    let mut silent = if all { unsuspected(&report) } else { Vec::new() };
    if !silent.is_empty() {
        say!("No answer from {}. Waiting for the coordinators to notice.", list(&silent));
    }
    while !silent.is_empty() && start.elapsed() < PATIENCE {
        std::thread::sleep(AGAIN);
        report = look()?;
        silent = unsuspected(&report);
    }
    if !silent.is_empty() {
        say!("Not to be removed, because the coordinators still hear it: {}.", list(&silent));
    }
    Ok(report)
}

/// The members of a ring that do not answer, and that its coordinators may yet suspect.
fn unsuspected(ring: &RingReport) -> Vec<u32> {
    let members = ring.nodes.iter().filter(|place| ring.judged && place.is_holder());
    let silent = members.filter(|place| place.unreachable.is_some() && !place.suspected);
    silent.filter_map(|place| place.node).collect()
}

/// Returns whether every coordinator that answers suspects all of these nodes.
fn all_suspect(ring: &RingReport, nodes: &[u32]) -> bool {
    let mut asked = ring.coordinators.iter().filter(|coordinator| coordinator.reachable);
    asked.all(|coordinator| nodes.iter().all(|node| coordinator.suspects.contains(node)))
}

/// Reports which of these replicas were removed. One that a coordinator still hears stays.
fn given_up(now: &RingReport, replicas: &[String]) -> Result<ExitCode, String> {
    let is_named = |place: &&NodeOfRing| replicas.contains(&place.actor.to_string());
    let (back, lost): (Vec<_>, Vec<_>) =
        now.nodes.iter().filter(is_named).partition(|place| place.is_holder());
    let names = |places: &[&NodeOfRing]| {
        list(&places.iter().filter_map(|place| place.node).collect::<Vec<_>>())
    };
    if lost.is_empty() {
        return Err(format!(
            "the ring moved to epoch {} with {} still in it, and nothing was removed: check `{} \
             status`, and try again",
            now.epoch,
            names(&back),
            me()
        ));
    }
    say!(
        "removed: {}. The ring is at epoch {} and is re-replicating the remaining data;",
        names(&lost),
        now.epoch
    );
    say!("`{} status` shows the progress.", me());
    let (back, silent): (Vec<_>, Vec<_>) =
        back.into_iter().partition(|place| place.unreachable.is_none());
    if !back.is_empty() {
        say!("{} came back in time, and stays.", names(&back));
    }
    if !silent.is_empty() {
        return Err(format!(
            "{} does not answer, but stays, because a coordinator did not suspect it. If `{} \
             status` still lists ranges without a majority, run this command again",
            names(&silent),
            me()
        ));
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns all lost nodes and their replicas. The order lists them, so a node that fails later is
/// not removed.
fn all_that_are_gone(ring: &RingReport) -> Result<(Vec<u32>, Vec<String>), String> {
    let gone: Vec<_> =
        ring.nodes.iter().filter(|place| place.suspected && place.is_holder()).collect();
    if gone.is_empty() {
        return Err(
            "no node is suspected by a majority of the coordinators: wait until one is, or name a \
             range"
                .to_string(),
        );
    }
    let replicas = gone.iter().map(|place| place.actor.to_string()).collect();
    Ok((gone.iter().filter_map(|place| place.node).collect(), replicas))
}

/// Returns a range's lost nodes, and their replica ids as arguments of the order.
fn who_is_gone(ring: &RingReport, range: &str) -> Result<(Vec<u32>, Vec<String>), String> {
    let wanted = range.to_ascii_lowercase();
    let mut matching = ring.lost_ranges.iter().filter(|lost| lost.upto.starts_with(&wanted));
    let Some(found) = matching.next() else {
        return Err(format!(
            "no range without a majority ends at `{range}`; such ranges include: {}",
            ring.names_of_lost()
        ));
    };
    if matching.next().is_some() {
        return Err(format!(
            "several ranges without a majority begin with `{range}`: give more digits"
        ));
    }
    // An order with an empty list would remove all lost nodes.
    if found.gone.is_empty() {
        return Err(format!(
            "the range that ends at `{}` has all of its current replicas, and waits for joining \
             nodes: `{} status` shows when others replace them",
            found.upto,
            me()
        ));
    }
    let places = ring.nodes.iter().filter(|place| found.gone.contains(&place.actor));
    let nodes = places.filter_map(|place| place.node).collect();
    Ok((nodes, found.gone.iter().map(u32::to_string).collect()))
}

/// Returns the advice for a permanently lost majority of the coordinators.
fn if_they_are_lost() -> String {
    format!("If that majority is lost permanently, run `{} recover`", me())
}

fn look(place: &Where, cluster: &ClusterFile) -> Result<RingReport, String> {
    let answers: Vec<Answer<RingNodeStatus>> = status::ask_all(place, cluster)?;
    Ok(RingReport::of(cluster, &answers))
}

fn list(nodes: &[u32]) -> String {
    if nodes.is_empty() {
        return "none".to_string();
    }
    let nodes: Vec<_> = nodes.iter().map(|node| format!("node {node}")).collect();
    nodes.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring::status::RingLostStatus;

    #[test]
    fn a_range_names_those_it_has_lost_and_never_nobody() {
        let lost = |upto: &str, gone: &[u32]| RingLostStatus {
            upto: upto.to_string(),
            gone: gone.to_vec(),
        };
        let ring = RingReport {
            cluster: 1,
            epoch: 7,
            stable: false,
            replicas: 3,
            copies: 3,
            can_spare_one: true,
            ranges: 4,
            ranges_moving: 1,
            ranges_left: 1,
            without_majority: 3,
            lost_ranges: vec![lost("0a1", &[3, 4]), lost("0a2", &[4, 5]), lost("0b", &[])],
            unasked: Default::default(),
            judged: true,
            claimed: 0,
            copies_missing: 0,
            taken_out: Default::default(),
            links: Default::default(),
            nodes: Vec::new(),
            coordinators: Vec::new(),
        };
        let named = |range| who_is_gone(&ring, range).map(|(_, replicas)| replicas);
        assert_eq!(named("0A1"), Ok(vec!["3".to_string(), "4".to_string()]));
        assert!(named("0a").is_err_and(|why| why.contains("give more digits")));
        assert!(named("0b").is_err_and(|why| why.contains("waits for joining nodes")));
        assert!(named("c").is_err_and(|why| why.contains("0a1, 0a2, 0b")));
    }
}
