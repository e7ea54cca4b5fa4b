//! `chainring coordinators`: shows or changes the nodes that decide views.
//!
//! The cluster adds, removes or replaces one at a time. The command returns when all of them know
//! the result. A later command replaces an earlier one, which says so.

pub mod change;
mod compat;
pub mod group;
pub mod removal;

use crate::cli::common::operations::{UNKNOWN_REPLY, Untaken};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, arguments};
use crate::cli::me;
use chainring::internal::ClusterFile;
use chainring_model::internal::metadata::{Goal, Outcome};
use change::{Change, Progress, await_coordinators, name_of};
use clap::Args;
use group::{AGAIN, Group};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};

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
    if let Some(number) = number.filter(|_| chains.len() > 1) {
        // A refusal for one chain must not come after another has changed.
        let check = |chain: &u32| {
            let group = Group::look(&cluster, *chain)?;
            group.needs_majority()?;
            choose(&group, &named, number).map(drop)
        };
        let refusal = |why| format!("{why}. Nothing was changed; --chain names a single chain");
        chains.iter().try_for_each(check).map_err(refusal)?;
    }
    for chain in chains {
        let mut group = Group::look(&cluster, chain)?;
        if let Some(number) = number {
            group.needs_majority()?;
            group = seat(group, &named, number, Duration::from_secs(args.timeout.into()))?;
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
fn chain_of(cluster: &ClusterFile, nodes: &[u32]) -> Result<Option<u32>, String> {
    let mut chains = BTreeSet::new();
    for id in nodes {
        chains.insert(cluster.node(*id).map_err(|error| error.to_string())?.chain);
    }
    if chains.len() > 1 {
        return Err("each chain has its own coordinators: name nodes of one chain".to_string());
    }
    Ok(chains.pop_first())
}

/// Makes the `named` nodes the coordinators, or else `number` nodes that are fit for that.
fn seat<'a>(
    mut group: Group<'a>,
    named: &[u32],
    number: usize,
    patience: Duration,
) -> Result<Group<'a>, String> {
    let Group { cluster, chain, .. } = group;
    let start = Instant::now();
    let mut unfit = Vec::new();
    let mut change = begin(&group, &choose(&group, named, number)?)?;
    loop {
        match change.progress(&group)? {
            Progress::Ended(Outcome::Done) => return await_coordinators(cluster, chain, patience),
            Progress::Ended(Outcome::Unfit(node) | Outcome::Removed(node)) if named.is_empty() => {
                unfit.extend(cluster.node_of_coordinator(node).map(|node| node.id));
                group.live.retain(|node| !unfit.contains(node));
                change = begin(&group, &choose(&group, named, number)?)?;
            }
            Progress::Ended(Outcome::Unfit(node) | Outcome::Removed(node)) => {
                return Err(format!(
                    "{} is down, is leaving or is no longer a member, so the coordinators are {}: \
                     name another node",
                    name_of(cluster, node),
                    Group::look(cluster, chain)?.names()
                ));
            }
            Progress::Ended(Outcome::Replaced) => {
                return Err("another command is changing the coordinators, and has replaced this \
                            one. Run it again when that has finished"
                    .into());
            }
            Progress::Ended(_) => return Err(UNKNOWN_REPLY.into()),
            Progress::Running(_) if start.elapsed() >= patience => {
                return Err(format!(
                    "the coordinators are {} after {} s, and have not finished the change{}. {}",
                    group.names(),
                    patience.as_secs(),
                    if group.seen.is_settled { "" } else { " (the ring is moving data)" },
                    change.advice()
                ));
            }
            Progress::Running(_) => {}
        }
        std::thread::sleep(AGAIN);
        group = Group::look(cluster, chain)?;
    }
}

fn begin<'a>(group: &Group<'a>, chosen: &[u32]) -> Result<Change<'a>, String> {
    let wanted =
        BTreeSet::from_iter(group.actors(chosen).into_iter().map(|id| Id::from(id as usize)));
    let members = wanted.intersection(&group.seen.members).copied().collect();
    Change::begin(group, Goal::Coordinators { wanted, members }).map_err(Untaken::why)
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
    alternate_zones(group.cluster, &mut nodes);
    nodes.truncate(number);
    Ok(nodes)
}

/// Reorders nodes so that their zones take turns.
fn alternate_zones(cluster: &ClusterFile, nodes: &mut [u32]) {
    let mut seen = BTreeMap::new();
    let turn = |id: &u32| {
        let zone = cluster.node(*id).ok().and_then(|node| cluster.zone(node));
        let earlier = seen.entry(zone).or_insert(0);
        std::mem::replace(earlier, *earlier + 1)
    };
    nodes.sort_by_cached_key(turn);
}

/// How long a command that removes a stopped node waits for a member to take its role.
const SUCCESSION: Duration = Duration::from_secs(10);

/// Says who takes the role of a coordinator that has just been forgotten. The members offer their
/// standbys by themselves. `before` is from before the removal.
pub fn report_successor(before: &Group<'_>, id: u32) {
    if !before.is_coordinator(id) {
        return;
    }
    if before.candidates().into_iter().all(|node| before.is_coordinator(node)) {
        return say!(
            "node {id} is a coordinator, and no member is free to take its role: the next node \
             that joins takes it."
        );
    }
    let start = Instant::now();
    while start.elapsed() < SUCCESSION {
        if let Ok(now) = Group::look(before.cluster, before.chain)
            && !now.is_coordinator(id)
            && now.has(&now.current())
        {
            let new = now.coordinators.iter().filter(|it| !before.current().contains(&it.actor));
            return new.take(1).for_each(|new| {
                say!("node {} has taken the role of node {id} as a coordinator.", new.node);
            });
        }
        std::thread::sleep(AGAIN);
    }
    say!(
        "node {id} is still a coordinator: a member takes its role when the data has been moved. \
         `{} status` shows it.",
        me()
    );
}
