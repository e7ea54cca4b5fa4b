//! Whether a node places keys by their hash tags. Its stores record that when they are created, and
//! the cluster file cannot change it.

use super::{NodeError, stores};
use crate::config::{Cluster, NodeConfig, Tuning};
use std::path::Path;

/// Returns whether keys are placed by hash tags. The stores decide if the file has no `hash-tags`,
/// because a program that writes the file from a [`Cluster`] alone omits it.
pub(super) fn hash_tags(
    cluster: &Cluster,
    tuning: &Tuning,
    node: &NodeConfig,
    base: &Path,
) -> Result<bool, NodeError> {
    if cluster.chains().count() == 1 {
        return Ok(false);
    }
    match (stores::recorded_hash_tags(node, base), tuning.hash_tags()) {
        (Some(recorded), Some(file)) if recorded != file => Err(NodeError::Door(format!(
            "the stores in {} were created with hash-tags = {recorded}, but the cluster file says \
             {file}. That would look for keys in the wrong chain: write `hash-tags = {recorded}`. \
             To change the rule, export the keys and import them into a new cluster",
            node.directory(base).display()
        ))),
        (Some(true), None) => {
            tracing::warn!(
                "this cluster places keys by hash tags, but its file does not say so: write \
                 `hash-tags = true` at the top of the file before you add a node"
            );
            Ok(true)
        }
        // If the store cannot be read, opening it says why.
        (recorded, file) => Ok(recorded.or(file).unwrap_or(false)),
    }
}
