//! `chainring recover`: continues with the surviving nodes when most coordinators are lost.
//!
//! It imposes a view with new coordinators and the same members. These coordinators then remove the
//! lost members as `force-remove` does. If it is interrupted between the two steps, the next run
//! takes the second.
//!
//! It is refused while a majority of the coordinators answers, a member holds a lease, or a
//! survivor hears a node that would count as lost. A chain without a running node is left out, and
//! the exit code is then 1. On a ring, each key keeps the write with the highest ballot, also among
//! the copies of an unfinished rebalancing.

mod leavers;

use crate::cli::common::Where;
use crate::cli::common::chains::{self, OLD_PLACEMENT, Refusal, command};
use crate::cli::common::confirm::{confirm, unchanged};
use crate::cli::common::members::UNTIL_SILENT;
use crate::cli::coordinators::group::{AGAIN, Group, command_for_count, is_running};
use crate::cli::me;
use crate::cli::status::{self, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use chainring_commands::Level;
use chainring_model::coordinator::RECOVERY_GAP;
use chainring_model::internal::metadata::odd;
use clap::Args;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Which cluster to recover.
#[derive(Args, Debug)]
pub struct RecoverArgs {
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// After a recovery, let the chain serve although another chain does not answer. If that one
    /// returns with keys that had moved to it, the writes of those keys in the meantime are lost.
    /// If no node of chain 1 is left, this also lets the other chains change their nodes.
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    cluster: Where,
}

/// How long each of the two steps may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// Recovers each chain, or the ring, that has no majority of its coordinators.
pub fn run(args: &RecoverArgs) -> Result<ExitCode, String> {
    let cluster = args.cluster.read()?;
    if args.accept_loss {
        return accept_loss(&cluster, args.yes);
    }
    let chains = cluster.chains().filter(|chain| cluster.has_coordinators(*chain));
    let (mut groups, mut silent) = (Vec::new(), Vec::new());
    for chain in chains {
        match Group::look(&cluster, chain) {
            Ok(group) => groups.push(group),
            Err(why) => silent.push(why),
        }
    }
    groups.retain(|group| !group.has_majority() || is_half_recovered(group));
    if let Some(why) = silent.first().filter(|_| groups.is_empty()) {
        return Err(why.clone());
    }
    if groups.is_empty() {
        return Err(format!(
            "nothing to recover: a majority of the coordinators answers. For lost nodes, use `{me} \
             replace` or `{me} force-remove`",
            me = me()
        ));
    }
    let answering = status::answering(&cluster);
    for group in &groups {
        is_lost(group, &answering)?;
        say!(
            "{}: surviving: {}; lost: {}; new coordinators: {}.",
            cluster.name_of(group.chain),
            names(group.live.iter().copied()),
            names(lost(group)),
            names(successors(group))
        );
    }
    say!("If a lost node still has its disk, start it instead: this command bypasses consensus.");
    say!("{}", risk(cluster.protocol));
    if cluster.protocol == Protocol::Ring {
        let ring = RingReport::of(&cluster, &status::ask_each(&cluster)?);
        if let Some(warning) = ring.loss_of_keys(|it| it.unreachable.is_some()) {
            say!("{warning}");
        }
    }
    let waits = !silent.is_empty() && chains::level(&cluster).is_some_and(Level::moves_keys);
    if waits {
        say!("{OLD_PLACEMENT}");
    }
    say!(
        "The lost nodes must stay off: together they could serve clients as a second cluster, \
         whose writes would be LOST."
    );
    let recheck = |old: &Group<'_>| unchanged(Group::look(&cluster, old.chain)?.epoch == old.epoch);
    if !args.yes {
        confirm(&["recover"], "nothing was changed", || groups.iter().try_for_each(recheck))?;
    }
    let mut problems = Vec::new();
    let recovered = recover_each(&cluster, groups, waits, &mut problems);
    problems.extend(recovered.err());
    problems
        .extend(silent.first().map(|why| format!("not all chains are recovered, because {why}")));
    if problems.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(problems.join("; ")) }
}

/// Takes both steps for each group, until one fails. What does not stop that goes to `problems`.
fn recover_each(
    cluster: &ClusterFile,
    groups: Vec<Group<'_>>,
    waits: bool,
    problems: &mut Vec<String>,
) -> Result<(), String> {
    let to_recover = BTreeSet::from_iter(groups.iter().map(|group| group.chain));
    for group in groups {
        let (chain, lost) = (group.chain, lost(&group));
        let (before, group) = match group.has_majority() {
            true => {
                (odd(cluster.nodes_of(chain).count().min(3)).max(group.coordinators.len()), group)
            }
            // An interrupted change can have left an even number.
            false => (group.coordinators.len() | 1, impose(group)?),
        };
        say!("the coordinators of {} are {}.", cluster.name_of(chain), group.names());
        problems.extend(leavers::keep(&group));
        remove_members(cluster, chain, &lost)?;
        if chain == 1 {
            problems.extend(leavers::keep_in_other_chains(cluster, &to_recover)?);
        }
        if cluster.protocol == Protocol::Ring
            && let Some(advice) =
                RingReport::of(cluster, &status::ask_each(cluster)?).upgrade_advice()
        {
            say!("warning: {advice}.");
        }
        say!(
            "{} {}. Run `{me} replace` for each lost node, and then `{}`.",
            cluster.name_of(chain),
            if waits { "waits for the other chains" } else { "serves again" },
            command_for_count(chain, before),
            me = me()
        );
    }
    Ok(())
}

/// Tells the running nodes not to wait for silent chains before they use a recovered one, and not
/// for chain 1 before they change their nodes.
fn accept_loss(cluster: &ClusterFile, is_sure: bool) -> Result<ExitCode, String> {
    let look = || BTreeSet::from_iter(chains::healths(cluster).flat_map(|it| it.awaited_chains));
    let awaited = look();
    let lacks_first = || {
        let answering = status::answering(cluster);
        let is_silent = cluster.nodes_of(1).all(|node| !answering.contains(&node.replica()));
        is_silent && !answering.is_empty()
    };
    let is_first_lost = lacks_first();
    if awaited.is_empty() && !is_first_lost {
        return Err(format!(
            "no node waits for a chain, so nothing was changed. To recover a chain, run `{} \
             recover` first",
            me()
        ));
    }
    for chain in &awaited {
        say!(
            "Keys that have moved to chain {chain} may be served with older values, and writes to"
        );
        say!("them are LOST if chain {chain} returns.");
    }
    if is_first_lost {
        say!("Without chain 1, the other chains add and remove nodes without agreeing on that.");
        say!("Change one node at a time, or acknowledged writes can be LOST.");
    }
    if !is_sure {
        let recheck = || unchanged(look() == awaited && lacks_first() == is_first_lost);
        confirm(&["recover"], "nothing was changed", recheck)?;
    }
    let answering = status::answering(cluster);
    for node in cluster.nodes.iter().filter(|node| answering.contains(&node.replica())) {
        tell(cluster, node, "ACCEPTLOSS")?;
        if is_first_lost {
            tell(cluster, node, "GIVEUPVOTERS")?;
        }
    }
    say!("The running nodes use all chains that answer. Repeat this for nodes that start later.");
    Ok(ExitCode::SUCCESS)
}

/// Sends a subcommand to a running node. That may need a moment to miss the nodes that this
/// program misses.
fn tell(cluster: &ClusterFile, node: &NodeConfig, name: &str) -> Result<(), String> {
    let start = Instant::now();
    loop {
        match chains::ask::<()>(cluster, node, &command(name)) {
            Err(Refusal::Silent(why)) => {
                return Err(format!("{why}. It runs, and still waits: run this again"));
            }
            Ok(()) | Err(Refusal::Old) => return Ok(()),
            Err(Refusal::Error(code, _))
                if code == "TRYAGAIN" && start.elapsed() < UNTIL_SILENT =>
            {
                std::thread::sleep(AGAIN);
            }
            Err(Refusal::Error(_, why)) => return Err(format!("node {}: {why}", node.id)),
            Err(Refusal::Login(why)) => return Err(why),
        }
    }
}

/// Returns whether an interrupted run may have imposed the coordinators: the epoch has jumped, they
/// all answer, and writes wait for members that are down.
///
/// A later outage can look the same. Then this command does what `force-remove --all` does, and
/// cancels each `leave`.
fn is_half_recovered(group: &Group<'_>) -> bool {
    group.epoch > RECOVERY_GAP
        && group.coordinators.iter().all(|one| group.live.contains(&one.node))
        && matches!(awaited(group.cluster, group.chain, &lost(group)), Ok(Some(_)))
}

fn risk(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Chain => {
            "If the lost nodes had removed the surviving ones from the chain, the writes that were \
             acknowledged since are LOST."
        }
        Protocol::Ring => {
            "Each key keeps the write with the highest ballot on the surviving disks. Acknowledged \
             writes that only the lost nodes had are LOST."
        }
    }
}

/// The nodes of the file that do not answer.
fn lost(group: &Group<'_>) -> Vec<u32> {
    let nodes = group.cluster.nodes_of(group.chain).map(|node| node.id);
    nodes.filter(|node| !group.live.contains(node)).collect()
}

/// An error if there is a sign that the coordinators are not lost.
fn is_lost(group: &Group<'_>, answering: &BTreeSet<Id>) -> Result<(), String> {
    let cluster = group.cluster;
    if !group.has_majority() {
        group.refuse_if_heard(answering)?;
    }
    for node in cluster.nodes_of(group.chain).filter(|node| !group.live.contains(&node.id)) {
        if answering.contains(&node.replica()) || is_running(cluster, node)? {
            return Err(format!(
                "node {} is running, and does not answer: `{} status` shows why. Nothing was \
                 changed",
                node.id,
                me()
            ));
        }
    }
    let listed = cluster.nodes.iter().flat_map(|it| [it.replica(), it.coordinator_actor()]);
    if !answering.is_subset(&listed.collect()) {
        return Err("a running node is missing from this cluster file: use the current file and \
                    key. Nothing was changed"
            .to_string());
    }
    if cluster.protocol == Protocol::Ring && group.seen.in_view.is_subset(&group.seen.silent) {
        return Err("no member of the ring answers, and other nodes have none of its keys: start \
                    a member, or restore a backup. Nothing was changed"
            .to_string());
    }
    if cluster.protocol == Protocol::Ring || group.has_majority() {
        return Ok(());
    }
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let mut members = report.chains[group.chain as usize - 1].members();
    match members.find(|it| it.replica.as_ref().is_some_and(|it| it.lease == Some(true))) {
        Some(_) => Err(format!(
            "a member of {} has a lease, so most coordinators run, although they cannot be reached \
             from here. Nothing was changed",
            cluster.name_of(group.chain)
        )),
        None => Ok(()),
    }
}

/// The nodes that become the coordinators: an odd number, and no more than there were.
fn successors(group: &Group<'_>) -> Vec<u32> {
    if group.has_majority() {
        return group.coordinators.iter().map(|one| one.node).collect();
    }
    let mut nodes = group.candidates();
    let others: Vec<_> = group.live.iter().copied().filter(|it| !nodes.contains(it)).collect();
    nodes.extend(others);
    nodes.truncate(odd(nodes.len().min(group.coordinators.len())));
    nodes
}

/// Imposes the new coordinators, and waits until they know it.
fn impose(mut group: Group<'_>) -> Result<Group<'_>, String> {
    let (wanted, epoch) = (group.actors(&successors(&group)), group.epoch);
    let start = Instant::now();
    // A `leave` that has waited may change the coordinators again before this command looks.
    let has_moved_on = |it: &Group<'_>| it.epoch > epoch + RECOVERY_GAP && it.has_majority();
    while !group.has(&wanted) && !has_moved_on(&group) {
        // Repeating the order is safe: from one epoch, every node derives the same view.
        if group.epoch == epoch {
            group.order("RECOVER", &wanted)?;
        }
        if start.elapsed() >= PATIENCE {
            return Err(format!(
                "the new coordinators have not taken over within {} s: check `{} status`",
                PATIENCE.as_secs(),
                me()
            ));
        }
        std::thread::sleep(AGAIN);
        group = Group::look(group.cluster, group.chain)?;
    }
    Ok(group)
}

/// Force-removes the lost members, as far as writes wait for them.
fn remove_members(cluster: &ClusterFile, chain: u32, lost: &[u32]) -> Result<(), String> {
    let start = Instant::now();
    while let Some(replicas) = awaited(cluster, chain, lost)? {
        if start.elapsed() >= PATIENCE {
            return Err(format!(
                "the lost members were not removed within {} s: run `{} force-remove --all`",
                PATIENCE.as_secs(),
                me()
            ));
        }
        if !replicas.is_empty() {
            // A node refuses while it knows another epoch, and is told again.
            let _ = Group::look(cluster, chain)?.order("FORCEREMOVE", &replicas);
        }
        std::thread::sleep(AGAIN);
    }
    Ok(())
}

/// The replicas of lost nodes that writes wait for; an empty set if that is not known yet, and
/// `None` if they wait for none.
fn awaited(
    cluster: &ClusterFile,
    chain: u32,
    lost: &[u32],
) -> Result<Option<BTreeSet<u32>>, String> {
    // A member that the file lacks was forgotten.
    let is_lost = |node: Option<u32>| node.is_none_or(|node| lost.contains(&node));
    if cluster.protocol == Protocol::Ring {
        let ring = RingReport::of(cluster, &status::ask_each(cluster)?);
        let gone = || ring.nodes.iter().filter(|it| it.is_holder() && is_lost(it.node));
        if !ring.judged || gone().any(|it| !it.suspected) {
            return Ok(Some(BTreeSet::new()));
        }
        return Ok((ring.without_majority > 0).then(|| gone().map(|it| it.actor).collect()));
    }
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let members = || report.chains[chain as usize - 1].members();
    if members().all(|it| is_lost(it.node)) {
        return Err(format!(
            "no member of {} survives, only nodes with older data. To continue from one of them, \
             see `{} help force-remove`",
            cluster.name_of(chain),
            me()
        ));
    }
    let gone: BTreeSet<_> = members().filter(|it| is_lost(it.node)).map(|it| it.actor).collect();
    Ok((!gone.is_empty()).then_some(gone))
}

fn names(nodes: impl IntoIterator<Item = u32>) -> String {
    let nodes: Vec<_> = nodes.into_iter().map(|node| format!("node {node}")).collect();
    if nodes.is_empty() { "only forgotten nodes".to_string() } else { nodes.join(", ") }
}
