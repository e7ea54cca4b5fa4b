//! The stores of gateways to chains that were added to the cluster.
//!
//! A node creates such a store when it learns of the chain, and retires it when it learns of the
//! removal, or else at its next start. The store must never be replaced while its chain exists,
//! since the gateway would then use old ids for new operations. So its label names the chain's
//! newest replica at that time, by which the node can tell later that the chain is gone.

use super::DiskOf;
use crate::config::Cluster;
use crate::node::protocol::Protocol;
use chainring_runtime::disk::DiskError;
use chainring_runtime::store::{DATA, Identity, LmdbOptions, whose};
use std::fs::{self, File};
use std::path::Path;

const BESIDE: &str = ", made beside replica ";

/// The start of the name of a retired store's directory. The store's identity follows.
const RETIRED: &str = "retired-";

/// Returns the label of a new store.
pub(super) fn label(kind: &str, cluster: &Cluster, chain: u32) -> String {
    format!("{kind}{BESIDE}{}", cluster.newest_replica(chain))
}

/// Returns the label of the store at `path` if it is of this kind, and otherwise the kind.
pub(super) fn recorded_label(kind: String, path: &Path) -> String {
    let recorded = whose(path).ok().map(|(_, label)| label);
    recorded.filter(|it| it.split_once(BESIDE).is_some_and(|it| it.0 == kind)).unwrap_or(kind)
}

/// Sets aside the stores for chains that have been removed, and lists all that were set aside.
/// The stores for the first `kept` chains are not looked at, so they may be open.
pub(crate) fn retire<P: Protocol>(
    cluster: &Cluster,
    kept: u32,
    dir: &Path,
) -> Result<Vec<Identity>, DiskError> {
    let failed = |what, source| DiskError::Io { what, path: dir.into(), source };
    // A missing directory is reported when its stores are opened.
    let entries = Vec::from_iter(fs::read_dir(dir).into_iter().flatten().flatten());
    let mut retired = Vec::new();
    for path in entries.iter().map(fs::DirEntry::path).filter(|it| it.join(DATA).exists()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        retired.extend(identity_in(&name));
        let chain = name.strip_prefix("gateway-").and_then(|number| number.parse().ok());
        let Some(chain) = chain.filter(|chain| *chain > kept) else { continue };
        let (_, label) = whose(&path)?;
        let replica = label.split_once(BESIDE).and_then(|(_, replica)| replica.parse().ok());
        if replica.is_some_and(|replica| cluster.has_removed_chain(chain, replica)) {
            let options = LmdbOptions::default();
            let store = DiskOf::<P>::open(&path, cluster.cluster, &label, options)?.identity();
            let renamed = fs::rename(&path, dir.join(format!("{RETIRED}{:032x}", store.0)));
            let synced = renamed.and_then(|()| File::open(dir)?.sync_all());
            synced.map_err(|source| failed("retire a store in", source))?;
            retired.push(store);
        }
    }
    Ok(retired)
}

/// Returns the identity of the retired store whose directory has this name.
pub(super) fn identity_in(name: &str) -> Option<Identity> {
    u128::from_str_radix(name.strip_prefix(RETIRED)?, 16).ok().map(Identity)
}
