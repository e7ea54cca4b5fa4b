//! Determines how keys are spread over the chains that the cluster was created with. The stores
//! record that when they are created, and the cluster file cannot change it afterwards.

use super::{NodeError, stores};
use crate::config::{Cluster, NodeConfig, OTHER_CHAINS, Tuning};
use chainring_commands::shard_map::{Base, Hashing};
use std::path::Path;

/// Returns how keys are placed. If the cluster file does not say it, as a file generated from only
/// a [`Cluster`] does not, the value recorded in the stores applies.
pub(super) fn hashing(
    cluster: &Cluster,
    tuning: &Tuning,
    node: &NodeConfig,
    base: &Path,
) -> Result<Hashing, NodeError> {
    let (recorded, dir) = (stores::recorded_base(node, base), node.directory(base));
    if recorded.is_some_and(|Base { chains, .. }| chains != cluster.first_chains()) {
        return Err(NodeError::Door(format!(
            "for the stores in {}, {OTHER_CHAINS}",
            dir.display()
        )));
    }
    if cluster.first_chains() == 1 {
        return Ok(Hashing::Key);
    }
    match (recorded.map(|it| it.hashing), tuning.hashing()) {
        (Some(recorded), Some(file)) if recorded != file => Err(NodeError::Door(format!(
            "the stores in {} were created with {}, but the cluster file says {}. That would look \
             for keys in the wrong chain: write `{1}`. To change where keys are, use `chainring \
             chains move`",
            dir.display(),
            line(recorded),
            line(file)
        ))),
        (Some(recorded), None) if recorded != Hashing::Key => {
            warn!(
                "the cluster file does not say how this cluster places keys: write `{}` at the top \
                 of the file before you add a node",
                line(recorded)
            );
            Ok(recorded)
        }
        // An unreadable store is ignored here. The error is reported when the store is opened.
        (recorded, file) => Ok(recorded.or(file).unwrap_or_default()),
    }
}

/// Returns the line of a cluster file that chooses this placement.
fn line(hashing: Hashing) -> &'static str {
    match hashing {
        Hashing::Key => "hash-tags = false",
        Hashing::Tag => "hash-tags = true",
        Hashing::Slot => "hash-slots = true",
    }
}
