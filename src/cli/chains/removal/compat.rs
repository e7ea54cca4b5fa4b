//! Removes a chain that is down and has no keys from a cluster below feature level 4. Its silent
//! nodes hold that level back, so the cluster cannot be asked to finish its upgrade first.

use crate::cli::common::chains::{self, Refusal};
use crate::cli::common::file;
use crate::cli::common::members::{Change, unconfirmed};
use crate::cli::common::moves::is_down_and_empty;
use crate::cli::common::operations::Untaken;
use chainring::internal::{ClusterFile, relay_members};
use chainring_commands::move_state::Status;
use std::path::Path;

/// Forgets the chain's nodes, if they are still those of `before`. Returns how many nodes know.
pub(super) fn remove(path: &Path, before: &ClusterFile, chain: u32) -> Result<usize, String> {
    let change = Change::begin(path)?;
    let cluster = &change.file;
    let rest = change.file.without_chain(chain)?;
    if !cluster.nodes_of(chain).any(|node| before.node(node.id).is_ok()) {
        return Err("it has other nodes by now".into());
    }
    // A move to the chain cannot be ordered while it is down.
    let (_, status) = chains::status(cluster).map_err(Refusal::why)?;
    let agrees = |it: &Status| {
        it.orders.open.is_none() && it.ownership.plan().is_none() && it.ownership.map == status.map
    };
    if !is_down_and_empty(&status, chain - 1) || !status.chains.iter().flatten().all(agrees) {
        return Err(Untaken::NoMetadata.why());
    }
    let mut members = rest.members();
    cluster.nodes_of(chain).for_each(|node| members.forget(node));
    let mut remaining =
        change.known.answering.iter().filter(|it| rest.cluster().node(it.0).is_ok());
    let (id, first) = remaining.next().ok_or("no other chain's node has sent its list of nodes")?;
    relay_members(first, &members).map_err(|why| unconfirmed(*id, why))?;
    let told = change.known.relay(&members);
    file::save(path, &rest).map(|()| told)
}
