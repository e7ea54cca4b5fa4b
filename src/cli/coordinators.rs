//! `chainring coordinators`: shows or changes the nodes that decide views.
//!
//! It adds, removes or replaces one at a time, and returns when all of them know the result. Of two
//! commands that undo each other's changes, one stops and says so.

pub mod group;
pub mod removal;

use crate::cli::common::plural::count;
use crate::cli::common::{Where, addresses, arguments};
use crate::cli::me;
use chainring::config::Cluster;
use clap::Args;
use group::Group;
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

/// Which nodes are to be coordinators.
#[derive(Args, Debug)]
pub struct CoordinatorsArgs {
    /// The ids of the nodes that are to be the coordinators: an odd number of nodes of one chain.
    #[arg(value_name = "NODE", value_delimiter = ',')]
    nodes: Vec<u32>,
    /// Have this odd number of coordinators. Those that answer are kept, unless another zone has
    /// none, and members are added.
    #[arg(long, conflicts_with = "nodes", value_name = "NUMBER")]
    count: Option<usize>,
    /// Only this chain. [default: every chain]
    #[arg(long, conflicts_with = "nodes")]
    chain: Option<u32>,
    /// Maximum number of seconds to wait for the change.
    #[arg(long, default_value_t = 60, value_parser = arguments::seconds)]
    timeout: u32,
    #[command(flatten)]
    cluster: Where,
}

/// Changes the coordinators if that is asked for, and prints them.
pub fn run(args: &CoordinatorsArgs) -> Result<ExitCode, String> {
    let cluster = args.cluster.read()?;
    let named: Vec<_> = args.nodes.iter().copied().collect::<BTreeSet<_>>().into_iter().collect();
    let number = args.count.or((!named.is_empty()).then_some(named.len()));
    if let Some(number) = number.filter(|number| number % 2 == 0) {
        return Err(format!(
            "choose an odd number of coordinators, not {number}: an even number tolerates no more \
             failures than one fewer"
        ));
    }
    let chains = match chain_of(&cluster, &named)?.or(args.chain) {
        Some(chain) => vec![chain],
        None => cluster.chains().collect(),
    };
    for chain in chains {
        let mut group = Group::look(&cluster, chain)?;
        if let Some(number) = number {
            group.needs_majority()?;
            let (members, chosen) = (group.members.clone(), choose(&group, &named, number)?);
            // A node that has left meanwhile gets no role.
            let wanted = |now: &Group<'_>| {
                let mut gone = members.difference(&now.members);
                match gone.find(|id| chosen.contains(id) && !now.is_coordinator(**id)) {
                    None => Ok(now.actors(&chosen)),
                    Some(_) if named.is_empty() => Ok(now.actors(&choose(now, &[], number)?)),
                    Some(id) => Err(format!("node {id} is no longer a member: name another node")),
                }
            };
            group = group.change(wanted, Duration::from_secs(args.timeout.into()))?;
        }
        say!("coordinators of {}: {}", cluster.name_of(chain), group.names());
    }
    if let [only] = named[..] {
        chainring::tell::complain(format_args!(
            "warning: node {only} is now the only coordinator, and a single point of failure. To \
             choose how many there are, run `{} coordinators --count NUMBER`",
            me()
        ));
    }
    Ok(ExitCode::SUCCESS)
}

/// The one chain that all these nodes are in.
fn chain_of(cluster: &Cluster, nodes: &[u32]) -> Result<Option<u32>, String> {
    let mut chains = BTreeSet::new();
    for id in nodes {
        chains.insert(cluster.node(*id).map_err(|error| error.to_string())?.chain);
    }
    if chains.len() > 1 {
        return Err("each chain has its own coordinators: name nodes of one chain".to_string());
    }
    Ok(chains.pop_first())
}

/// Returns the `named` nodes, or else picks `number` of them.
fn choose(group: &Group<'_>, named: &[u32], number: usize) -> Result<Vec<u32>, String> {
    if let Some(node) = named.iter().find(|node| !group.live.contains(node)) {
        return Err(format!("node {node} does not answer: start it, or name another node"));
    }
    let mut nodes = if named.is_empty() { group.candidates() } else { named.to_vec() };
    if nodes.len() < number {
        return Err(format!(
            "{} has {} to choose from, too few for {number} coordinators: add nodes first (`{} \
             join`)",
            group.cluster.name_of(group.chain),
            count(nodes.len(), "running node", "running nodes"),
            me()
        ));
    }
    addresses::alternate_zones(group.cluster, &[], &mut nodes);
    nodes.truncate(number);
    Ok(nodes)
}

/// How long a command that removes a stopped node waits for a member to take its role.
const SUCCESSION: Duration = Duration::from_secs(10);

/// Gives the role of a stopped coordinator, which is about to be forgotten, to a member that has
/// none. If that cannot be done now, the nodes do it later by themselves.
pub fn succeed(group: Group<'_>, id: u32) {
    if !group.is_coordinator(id) {
        return;
    }
    let free = |now: &Group<'_>| {
        let (taken, mut free): (Vec<_>, Vec<_>) =
            now.candidates().into_iter().partition(|it| now.is_coordinator(*it));
        addresses::alternate_zones(now.cluster, &taken, &mut free);
        free.first().copied()
    };
    if free(&group).is_none() {
        return say!(
            "node {id} is a coordinator, and no member is free to take its role: the next node \
             that joins takes it."
        );
    }
    let before = group.current();
    let wanted = |now: &Group<'_>| {
        if !now.is_coordinator(id) {
            return Ok(now.current());
        }
        let mut wanted = now.actors(&[free(now).ok_or("no member is free")?]);
        wanted.extend(now.coordinators.iter().filter(|one| one.node != id).map(|one| one.actor));
        Ok(wanted)
    };
    match group.change(wanted, SUCCESSION) {
        Ok(group) => {
            if let Some(new) = group.coordinators.iter().find(|it| !before.contains(&it.actor)) {
                say!("node {} has taken the role of node {id} as a coordinator.", new.node);
            }
        }
        Err(_) => say!(
            "node {id} is still a coordinator: a member takes its role when the data has been \
             moved. `{} status` shows it.",
            me()
        ),
    }
}
