//! `chainring chains remove`.
//!
//! A chain without keys need not be running. Requests that are still on their way to the emptied
//! chain get 3 s to finish, and then fail.

mod compat;

use super::moving::{check_gateways, say_moved};
use crate::cli::common::Where;
use crate::cli::common::chains::{self, Refusal};
use crate::cli::common::members::{Change, spread};
use crate::cli::common::moves;
use crate::cli::common::operations::Untaken;
use chainring::config::KEY_FILE;
use chainring::internal::ClusterFile;
use chainring::internal::replica_of_chain;
use chainring_commands::internal::task::{self, Sources, Wish};
use chainring_commands::move_state::Mode;
use chainring_commands::shard_map::Selection;
use clap::Args;
use std::path::Path;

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

/// Has the cluster empty the chain, close it and forget its nodes. Then updates the cluster file.
pub fn run(args: &RemoveArgs) -> Result<(), String> {
    let RemoveArgs { chain, to, .. } = *args;
    let file = &args.cluster.file();
    let Some(cluster) = &read(file, chain)? else {
        say!("Chain {chain} was removed already, and is no longer in {}.", file.display());
        return Ok(());
    };
    if to == chain {
        return Err("--to has to name another chain".to_string());
    }
    let (_, status) = chains::status(cluster).map_err(Refusal::why)?;
    if chains::healths(cluster).any(|health| health.awaited_chains.contains(&chain)) {
        return Err(task::awaited(chain - 1));
    }
    let has_keys = status.map.active().contains(&(chain - 1));
    if has_keys {
        check_gateways(cluster, to)?;
    }
    let wish = Wish {
        keys: vec![Selection::ALL],
        sources: Sources::Removed { chain: chain - 1, replica: replica_of_chain(cluster, chain) },
        target: if to < chain { to - 1 } else { 0 },
        // Keys that come together split no command.
        mode: Mode::Force,
        watch_ms: 0,
    };
    let stays = |why| format!("chain {chain} stays: {why}");
    let told = match moves::submit(cluster, &wish) {
        Ok(task) => {
            moves::follow(cluster, &wish, task, |done| say_moved(&wish, done))?;
            let change = Change::begin(file)?;
            // This program may have been paused since the task ended.
            if change.file.nodes_of(chain).any(|node| cluster.node(node.id).is_err()) {
                return Err(format!(
                    "chain {chain} was removed, but a new chain has its number, and stays"
                ));
            }
            change.known.relay(&change.known.members)
        }
        Err(Untaken::NoMetadata) if !has_keys => {
            let failed = |why| format!("the removal of chain {chain} is not complete: {why}");
            compat::remove(file, cluster, chain).map_err(failed)?
        }
        Err(untaken) => return Err(stays(untaken.why())),
    };
    let nodes = Vec::from_iter(cluster.nodes_of(chain).map(|node| node.id.to_string()));
    say!("Chain {chain} is removed from {}.\n{}", file.display(), spread(told));
    say!("Its nodes ({}) stop, and their directories can be deleted.", nodes.join(", "));
    Ok(())
}

/// Returns the cluster with the nodes that the running ones know, if the chain is its last. Returns
/// `None` if only the file still had the chain.
fn read(file: &Path, chain: u32) -> Result<Option<ClusterFile>, String> {
    let change = Change::begin(file)?;
    let has_chain = |cluster: &ClusterFile| cluster.nodes_of(chain).next().is_some();
    if has_chain(&change.as_read) && !has_chain(&change.file) {
        return Ok(None);
    }
    change.file.without_chain(chain)?;
    let mut others = change.file.nodes.iter().filter(|node| node.chain != chain);
    if !others.any(|node| change.known.answers(node.id)) {
        return Err(format!(
            "chain {chain} stays, because no other chain's node has sent its list of nodes. They \
             must run, and this needs their {KEY_FILE} and their UDP ports"
        ));
    }
    Ok(Some(change.file.clone()))
}
