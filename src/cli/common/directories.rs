//! The data directories on this machine, and the stores that interrupted commands left in them.

use chainring::config::{Cluster, NodeConfig};
use chainring::internal::ClusterFile;
use chainring::members::Members;
use chainring::node::stores;
use chainring_runtime::internal::create_dir_durably;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// Marks a directory whose stores a command has created, until its node first starts. It has the
/// cluster's number and the command.
const CREATED_BY: &str = "created-by";

/// Marks a directory of a new cluster on this machine, until the cluster file is written.
const UNFINISHED: &str = "unfinished";

/// Marks a directory of a node that is added to a cluster, until its command has succeeded. Running
/// nodes may know of its stores, so they are never removed for this marker.
const BEING_ADDED: &str = "being-added";

/// Returns the data directories of a cluster's nodes, and all called `node-N` beside them.
pub fn all(cluster: &Cluster, base: &Path) -> BTreeSet<PathBuf> {
    let mut all: BTreeSet<_> = cluster.nodes.iter().map(|node| node.directory(base)).collect();
    let parents: BTreeSet<_> = all.iter().filter_map(|dir| dir.parent()).chain([base]).collect();
    let entries = parents.into_iter().flat_map(fs::read_dir).flatten().flatten();
    let found: Vec<_> = entries.map(|it| it.path()).filter(|it| number(it).is_some()).collect();
    all.extend(found);
    all
}

/// Returns the `N` of a directory that is called `node-N`.
pub fn number(dir: &Path) -> Option<u32> {
    dir.file_name()?.to_str()?.strip_prefix("node-")?.parse().ok()
}

/// Creates a node's stores, and returns their identity. The list of members is written last, so
/// stores that have one are complete.
pub fn create_stores(
    file: &ClusterFile,
    node: &NodeConfig,
    base: &Path,
    command: &str,
) -> Result<String, String> {
    let cluster = file.cluster();
    let dir = node.directory(base);
    if !stores::is_initialised(cluster, node, base) {
        set_creator(cluster, &dir, command)?;
    }
    let identity = stores::init_with(cluster, file.tuning(), node, base);
    let identity = identity.map_err(|error| error.to_string())?.to_string();
    file.members().record_store(node.id, &identity, &dir)?;
    Ok(identity)
}

/// Records which command a directory's new stores belong to.
pub fn set_creator(cluster: &Cluster, dir: &Path, command: &str) -> Result<(), String> {
    mark(dir, CREATED_BY, &format!("{} {command}\n", cluster.cluster))
}

/// Writes a marker file durably, and creates its directory.
pub fn mark(dir: &Path, name: &str, text: &str) -> Result<(), String> {
    let path = dir.join(name);
    let write = || {
        create_dir_durably(dir)?;
        fs::write(&path, text)?;
        [&path, dir].iter().try_for_each(|it| File::open(it)?.sync_all())
    };
    write().map_err(|error| format!("cannot create {}: {error}", path.display()))
}

/// Returns the command that created a directory's stores, if no node has ever opened them.
pub fn creator(cluster: &Cluster, dir: &Path) -> Option<String> {
    let text = chainring::files::read_text(&dir.join(CREATED_BY)).ok()?;
    let command = text.trim_end().strip_prefix(&format!("{} ", cluster.cluster))?;
    (!stores::were_opened(dir)).then(|| command.to_string())
}

/// Returns whether a command was interrupted while it created a directory's stores.
pub fn is_incomplete(cluster: &Cluster, dir: &Path) -> bool {
    creator(cluster, dir).is_some() && Members::load(dir) == Ok(None)
}

/// Records that a node is about to use its stores.
pub fn claim(dir: &Path) {
    unmark(dir, CREATED_BY);
}

/// Returns the member list in a directory whose stores are complete and were never opened.
pub fn unused_list(cluster: &Cluster, dir: &Path) -> Option<Members> {
    creator(cluster, dir).and_then(|_| Members::load(dir).ok()?)
}

/// Removes a directory that an interrupted command has left.
pub fn remove(dir: &Path) -> Result<(), String> {
    fs::remove_dir_all(dir).map_err(|error| format!("cannot remove {}: {error}", dir.display()))
}

/// Prepares the directories of a new cluster, and removes those that an interrupted attempt has
/// left. A directory that has anything else in it is not marked, and so never removed.
pub fn begin_cluster(cluster: &Cluster, base: &Path) -> Result<(), String> {
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
    for dir in all(cluster, base) {
        if dir.join(UNFINISHED).exists() && !stores::were_opened(&dir) {
            // The stores go before the marker, since this may be interrupted too.
            let mut stores = entries(&dir).map(|it| it.path()).filter(|it| it.is_dir());
            stores.try_for_each(|store| remove(&store))?;
            remove(&dir)?;
        }
    }
    let dirs = cluster.nodes.iter().map(|node| node.directory(base));
    dirs.filter(|dir| entries(dir).next().is_none()).try_for_each(|dir| mark(&dir, UNFINISHED, ""))
}

/// Records that a new cluster has its file.
pub fn finish_cluster(cluster: &Cluster, base: &Path) {
    cluster.nodes.iter().for_each(|node| unmark(&node.directory(base), UNFINISHED));
}

/// Records that the command which adds a node may still be interrupted.
pub fn begin_adding(node: &NodeConfig, base: &Path) -> Result<(), String> {
    mark(&node.directory(base), BEING_ADDED, "")
}

/// Returns whether the command that added a node was interrupted, and the node has never run.
pub fn is_being_added(node: &NodeConfig, base: &Path) -> bool {
    let dir = node.directory(base);
    dir.join(BEING_ADDED).exists() && !stores::were_opened(&dir)
}

/// Records that the command which adds a node has succeeded.
pub fn finish_adding(node: &NodeConfig, base: &Path) {
    unmark(&node.directory(base), BEING_ADDED);
}

/// Removes a marker. If it stays, the node's journal shows that it is out of date.
fn unmark(dir: &Path, name: &str) {
    let _ = fs::remove_file(dir.join(name));
}
