//! Determines whether Redis hash tags decide which chain holds a key. The setting is recorded when
//! the stores are created, and the cluster file cannot change it afterwards.

use super::{NodeError, stores};
use crate::config::{Cluster, NodeConfig, Tuning};
use std::path::Path;

/// Returns whether keys are placed by hash tags. If the cluster file omits `hash-tags`, as a file
/// generated from only a [`Cluster`] does, the value recorded in the stores applies.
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
            warn!(
                "this cluster places keys by hash tags, but its file does not say so: write \
                 `hash-tags = true` at the top of the file before you add a node"
            );
            Ok(true)
        }
        // An unreadable store is ignored here. The error is reported when the store is opened.
        (recorded, file) => Ok(recorded.or(file).unwrap_or(false)),
    }
}
