//! `chainring chains`: lists a cluster's chains, adds and removes one, and moves keys.

mod check;
mod list;
mod moving;
mod removal;

use crate::cli::common::chains;
use crate::cli::common::file::{base_of, quoted};
use crate::cli::common::identity::Connecting;
use crate::cli::common::machines::{Machines, on_this_machine};
use crate::cli::common::members::{Change, Known, spread};
use crate::cli::common::newcomer::{add_chain, create_last_chain};
use crate::cli::common::zones;
use crate::cli::common::{Where, directories, plan};
use crate::cli::me;
use chainring::config::{Addresses, Protocol};
use chainring::internal::ClusterFile;
use clap::{Args, Subcommand};
use std::path::Path;
use std::process::ExitCode;

/// What to do with the chains.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ChainsArgs {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: Connecting<list::ListArgs>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Add a chain without keys.
    ///
    /// Start its nodes, and then move keys to it. The other nodes keep running.
    Add(Connecting<AddArgs>),
    /// Move keys to a chain while clients use them.
    ///
    /// The move goes on if a node fails. If this command is interrupted, run it again: the nodes
    /// finish only the part that is under way, from one chain.
    Move(Connecting<moving::MoveArgs>),
    /// Cancel the running move. The keys stay where they were.
    Cancel(Connecting<Where>),
    /// Move the keys of the last chain away, and forget its nodes.
    Remove(Connecting<removal::RemoveArgs>),
}

/// The nodes of a new chain.
#[derive(Args, Debug)]
struct AddArgs {
    /// Number of nodes, all on this machine. [default: 3]
    #[arg(long, conflicts_with = "hosts", value_parser = clap::value_parser!(u32).range(1..=100))]
    nodes: Option<u32>,
    #[command(flatten)]
    machines: Machines,
    /// Number of coordinators. [default: 3, or 1 with fewer than 3 nodes]
    #[arg(long, value_parser = ["1", "3", "5"])]
    coordinators: Option<String>,
    #[command(flatten)]
    cluster: Where,
}

/// Runs the subcommand, or lists the chains.
pub fn run(args: ChainsArgs) -> Result<ExitCode, String> {
    match args.command {
        None => list::run(&args.list.apply()),
        Some(Command::Add(args)) => add(&args.apply()),
        Some(Command::Move(args)) => moving::run(&args.apply()),
        Some(Command::Cancel(args)) => moving::cancel(&args.apply()),
        Some(Command::Remove(args)) => removal::run(&args.apply()),
    }
    .map(|()| ExitCode::SUCCESS)
}

fn add(args: &AddArgs) -> Result<(), String> {
    let file = &args.cluster.file();
    let base = base_of(file);
    let change = Change::begin(file)?;
    if change.file.protocol == Protocol::Chain {
        chains::await_gateways(&change.file)
            .map_err(|why| format!("no chain was added, because of {why}"))?;
    }
    let given = if args.machines.is_empty() { Vec::new() } else { args.machines.nodes(1, 1)? };
    let count = if given.is_empty() { args.nodes.unwrap_or(3) as usize } else { given.len() };
    let coordinators = args.coordinators.as_ref().and_then(|number| number.parse().ok());
    let coordinators = coordinators.unwrap_or(if count < 3 { 1 } else { 3 });
    if coordinators > count {
        return Err(format!(
            "--coordinators {coordinators} needs as many nodes, and there are {count}"
        ));
    }
    let (is_local, given) = (given.is_empty(), given.into_iter().map(|(_, addresses)| addresses));
    let mut addresses: Vec<_> = match is_local {
        true => on_this_machine(&change.file, args.machines.zones_of(count)?)?,
        false => given.collect(),
    };
    let tuning = change.file.tuning();
    addresses.iter_mut().try_for_each(|it| zones::fit(it, None, (&change.file, tuning)))?;
    let is_same = |chain: u32| {
        let nodes = Vec::from_iter(change.file.nodes_of(chain));
        let listed = || nodes.iter().map(|node| tuning.addresses(node));
        // Local ports differ from run to run.
        let is_unfinished = is_local
            && nodes.iter().any(|node| directories::is_being_added(node, base))
            && listed().map(|it| it.zone).eq(addresses.iter().map(|it| it.zone.clone()));
        (is_unfinished || listed().eq(addresses.clone()))
            && change.file.coordinators(chain).len() == coordinators
    };
    if let Some(chain) = unstarted_chain(&change, is_same)? {
        say!("Chain {chain} has these nodes already, and is in {}.", quoted(file));
        say_next_steps(file, &change.file, chain, is_local);
        change.file.nodes_of(chain).for_each(|node| directories::finish_adding(node, base));
        return Ok(());
    }
    addresses.iter().try_for_each(|new| check_ports(&change.file, new))?;
    let draft = add_chain(file, &change.file, addresses, coordinators)?;
    check_default_copies(file, &change.known, &draft)?;
    let grown = if is_local { create_last_chain(file, &draft)? } else { draft };
    let chain = grown.chains().count() as u32;
    if is_local {
        grown.nodes_of(chain).try_for_each(|node| directories::begin_adding(node, base))?;
    }
    let told = change.commit(&grown)?;
    say!("Chain {chain} is in {}. It has no keys yet.\n{}", quoted(file), spread(told));
    if told == 0 && chain > grown.first_chains() + 1 {
        say!(
            "note: if chain {} has been removed, the nodes refuse this file. Delete the new nodes \
             from it in that case, and add the chain while the cluster runs.",
            chain - 1
        );
    }
    plan::copies(grown.cluster()).iter().for_each(|note| say!("note: {note}"));
    say_next_steps(file, &grown, chain, is_local);
    grown.nodes_of(chain).for_each(|node| directories::finish_adding(node, base));
    Ok(())
}

/// Refuses the last chain of `draft` if a running node would expect more copies of it.
fn check_default_copies(path: &Path, known: &Known, draft: &ClusterFile) -> Result<(), String> {
    let Some((id, copies)) = known.higher_min_copies(draft, draft.chains().count() as u32) else {
        return Ok(());
    };
    Err(format!(
        "no chain was added, because node {id} uses a setting that {} lacks: put \
         `min-copies = {copies}` at the top of that file, and give the chain at least {copies} \
         nodes. If you have removed that line on purpose, restart the nodes first",
        quoted(path)
    ))
}

/// Finds the chain that an interrupted run of the same command has added. None of its nodes runs,
/// and it has no keys.
fn unstarted_chain(
    change: &Change<'_>,
    is_same: impl Fn(u32) -> bool,
) -> Result<Option<u32>, String> {
    let file = &change.file;
    let Some(chain) = file.chains().skip(file.first_chains() as usize).find(|it| is_same(*it))
    else {
        return Ok(None);
    };
    if file.nodes_of(chain).any(|node| change.known.answers(node.id)) {
        return Ok(None);
    }
    let (_, status) = chains::status(file).map_err(|refusal| {
        format!(
            "chain {chain} has these nodes already. Start the cluster, and try again: {}",
            refusal.why()
        )
    })?;
    Ok((!status.map.active().contains(&(chain - 1))).then_some(chain))
}

fn say_next_steps(path: &Path, grown: &ClusterFile, chain: u32, is_local: bool) {
    let me = me();
    let file = quoted(path);
    let elsewhere =
        ", each with a copy of this file and of cluster.key. They wait until all nodes run";
    let needs = if is_local { "" } else { elsewhere };
    say!("1. Start its nodes{needs}:");
    for node in grown.nodes_of(chain) {
        let start = format!("{me} node --config {file} --id {}", node.id);
        if is_local {
            say!("   {start}");
        } else {
            let host = grown.tuning().addresses(node).udp.host().to_string();
            say!("   {start} --init   # on {host}");
        }
    }
    say!("2. Move keys: {me} chains move --to {chain} --prefix PREFIX --check --config {file}");
}

/// Refuses the ports of a machine on which a node has them already.
fn check_ports(file: &ClusterFile, new: &Addresses) -> Result<(), String> {
    for node in &file.cluster().nodes {
        let old = file.tuning().addresses(node);
        let pairs = [(old.udp, &new.udp, "--udp-port"), (old.resp, &new.resp, "--resp-port")];
        if let Some((address, _, flag)) = pairs.iter().find(|(old, new, _)| old == *new) {
            return Err(format!(
                "node {} has the address {address} already: give the new nodes another {flag}",
                node.id
            ));
        }
    }
    Ok(())
}
