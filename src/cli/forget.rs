//! `chainring forget`: removes a node that is no member from the cluster file.
//!
//! If the node was still a coordinator, a member that is not yet one takes over, if there is any.
//! When the first nodes of a chain are forgotten, it writes `min-copies` into the file, so that its
//! default does not drop. `join` followed by `forget` has the same result as `replace`.

use crate::cli::common::Where;
use crate::cli::common::file::base_of;
use crate::cli::common::members::{Change, spread};
use crate::cli::coordinators::{removal, report_successor};
use crate::cli::me;
use crate::cli::status::{self, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use clap::Args;
use std::process::ExitCode;

/// Which node.
#[derive(Args, Debug)]
pub struct ForgetArgs {
    /// The node's id.
    id: u32,
    #[command(flatten)]
    cluster: Where,
}

/// Removes a node from the cluster file, if it is certain that it is no member.
pub fn run(args: &ForgetArgs) -> Result<ExitCode, String> {
    let (file, id) = (args.cluster.file(), args.id);
    let base = base_of(&file);
    let change = Change::begin(&file)?;
    if change.has_removed(id) {
        change.known.relay(&change.known.members); // the earlier run may have told only one node
        say!("node {id} was removed already, and is not in {}.", file.display());
        return Ok(ExitCode::SUCCESS);
    }
    let node = change.file.node(id).map_err(|error| error.to_string())?;
    let without = change.file.without_node(id)?;
    let group = removal::check(&change, node)?;
    if is_member(&change.file, node)? {
        return Err(format!(
            "node {id} is a member of {}, or about to be one, so it cannot be forgotten. Wait \
             until `{me} status` shows that it is not a member, or run `{me} replace {id}`",
            change.file.name_of(node.chain),
            me = me()
        ));
    }
    let told = change.commit(&without)?;
    report_successor(&group, id);
    say!("node {id} was removed from {}; its ids will not be reused.", file.display());
    say!("{}", spread(told));
    let directory = node.directory(base);
    if directory.exists() {
        say!("The data in {} is unused: you can delete it.", directory.display());
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns whether a node is in the newest view, or has asked to join a ring.
fn is_member(cluster: &ClusterFile, node: &NodeConfig) -> Result<bool, String> {
    Ok(match cluster.protocol {
        Protocol::Chain => {
            let chains = Report::of(cluster, &status::ask_each(cluster)?).chains;
            let mut nodes = chains.iter().flat_map(|chain| &chain.nodes);
            nodes.any(|it| it.node == Some(node.id) && it.role.is_in_view())
        }
        Protocol::Ring => {
            let nodes = RingReport::of(cluster, &status::ask_each(cluster)?).nodes;
            nodes.iter().any(|it| it.node == Some(node.id) && (it.is_in_view() || it.wants_to_join))
        }
    })
}
