//! `chainring chains remove`.
//!
//! A chain without keys need not be running. Requests that are still on their way to the emptied
//! chain get 3 s to finish, and then fail.

use super::moving::{carry_out, check_gateways};
use crate::cli::common::Where;
use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::members::{Change, spread};
use crate::cli::common::moves::{Move, is_down_and_empty, settle};
use chainring::config::KEY_FILE;
use chainring::internal::ClusterFile;
use chainring_commands::move_state::{ChainsStatus, Mode, Status};
use chainring_commands::shard_map::Selection;
use clap::Args;
use std::path::Path;
use std::time::Duration;

/// Which chain is removed.
#[derive(Args, Debug)]
pub struct RemoveArgs {
    /// The last chain, which `chains add` has added.
    chain: u32,
    /// The chain that gets its keys.
    #[arg(long, value_name = "CHAIN", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    to: u32,
    #[command(flatten)]
    cluster: Where,
}

/// How long nodes get to learn the new map, and to finish the requests that they have sent by the
/// old one.
const DRAINING: Duration = Duration::from_secs(3);

/// Empties the chain, closes it, and forgets its nodes.
pub fn run(args: &RemoveArgs) -> Result<(), String> {
    let (file, RemoveArgs { chain, to, .. }) = (&args.cluster.file(), args);
    let cluster = &begin(file, *chain)?.0.cluster().clone();
    // Another command may have removed the chain, and given its number to a new one.
    let begin_again = || {
        let (change, rest) = begin(file, *chain)?;
        let is_same = change.cluster().nodes_of(*chain).any(|node| cluster.node(node.id).is_ok());
        let replaced = || format!("chain {chain} stays, because it has other nodes by now");
        is_same.then_some((change, rest)).ok_or_else(replaced)
    };
    if to == chain {
        return Err("--to has to name another chain".to_string());
    }
    let (_, status) = chains::status(cluster).map_err(Refusal::why)?;
    if chains::healths(cluster).any(|health| health.awaited_chains.contains(chain)) {
        return Err(format!(
            "chain {chain} stays, because it may have keys that a recovered chain does not know \
             of: start it, or run `{} recover --accept-loss` if it is lost",
            crate::cli::me()
        ));
    }
    if status.map.active().contains(&(chain - 1)) {
        check_gateways(cluster, *to)?;
        // Keys that come together split no command.
        let (keys, mode, watch) = (Selection::ALL, Mode::Force, Duration::ZERO);
        carry_out(cluster, &Move { keys, source: chain - 1, target: to - 1, mode, watch })?;
    }
    let stays_open = needs_no_closing(&status, chain - 1);
    if !stays_open {
        settle(cluster)?;
        // Ask again, since a chain may have been added during the move.
        begin_again()?;
        let (node, _) = chains::status(cluster).map_err(Refusal::why)?;
        let closed = chains::ask::<()>(cluster, node, command("CLOSECHAIN").arg(chain));
        closed.map_err(|refusal| format!("chain {chain} stays: {}", refusal.why()))?;
        std::thread::sleep(DRAINING);
    }
    let (change, rest) = begin_again()?;
    if stays_open && !needs_no_closing(&chains::status(cluster).map_err(Refusal::why)?.1, chain - 1)
    {
        return Err(format!("chain {chain} stays, because it has started: run this again"));
    }
    let told = change.commit_unchecked(&rest)?;
    let nodes = Vec::from_iter(change.cluster().nodes_of(*chain).map(|node| node.id.to_string()));
    say!("Chain {chain} is removed from {}.\n{}", file.display(), spread(told));
    say!("Its nodes ({}) stop, and their directories can be deleted.", nodes.join(", "));
    Ok(())
}

/// Asks the running nodes for their members. Returns the cluster file without the chain, if
/// that is still the last one.
fn begin(file: &Path, chain: u32) -> Result<(Change<'_>, ClusterFile), String> {
    let change = Change::begin(file)?;
    let rest = change.file.without_chain(chain)?;
    let mut others = change.cluster().nodes.iter().filter(|node| node.chain != chain);
    if !others.any(|node| change.known.answers(node.id)) {
        return Err(format!(
            "chain {chain} stays, because no other chain's node has sent its list of nodes. They \
             must run, and this needs their {KEY_FILE} and their UDP ports"
        ));
    }
    Ok((change, rest))
}

/// Returns whether the last chain does not answer, and those that do agree that it has no keys and
/// is getting none. A move to it cannot be ordered while it is down.
fn needs_no_closing(status: &ChainsStatus, last: u32) -> bool {
    let agrees = |it: &Status| {
        it.orders.open.is_none() && it.ownership.plan().is_none() && it.ownership.map == status.map
    };
    is_down_and_empty(status, last) && status.chains.iter().flatten().all(agrees)
}
