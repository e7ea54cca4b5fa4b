//! Exports what no client may read, since it was stored before the cluster's `[limits]` were
//! lowered. It comes from the snapshots of `backup`, which have no limits.
//!
//! That needs the same user as `backup`.

use super::{Export, backup};
use crate::cli::common::chains;
use crate::cli::common::moves::is_down_and_empty;
use chainring::internal::ClusterFile;
use chainring_tools::snapshot;
use std::io::Write;

/// Writes what the export has found to be oversized.
pub(super) fn copy(cluster: &ClusterFile, export: &mut Export<impl Write>) -> Result<(), String> {
    let Some(oversized) = &mut export.oversized else { return Ok(()) };
    let (keys, has_functions) = (std::mem::take(&mut oversized.keys), oversized.has_functions);
    let what = match keys.first() {
        Some((_, key)) => format!("the key {}", key[..key.len().min(64)].escape_ascii()),
        None if has_functions => "the list of functions".into(),
        None => return Ok(()),
    };
    let failed = |why| {
        format!("{what} exceeds the cluster's [limits], so only a backup can read it, but {why}")
    };
    let is_wanted = |db, command: &[u8], key: &[u8]| match command {
        b"FUNCTION" => has_functions,
        _ => keys.contains(&(db, key.into())),
    };
    let status = (cluster.chains().count() > 1).then(|| chains::status(cluster).ok()).flatten();
    let is_needed =
        |chain: &u32| status.as_ref().is_none_or(|(_, it)| !is_down_and_empty(it, chain - 1));
    for chain in cluster.chains().filter(is_needed) {
        let nodes = Vec::from_iter(cluster.nodes_of(chain));
        let (mut connection, _) = backup::begin(cluster, chain, &nodes).map_err(failed)?;
        let copied = snapshot::copy(&mut connection, &mut export.to, Some(&is_wanted));
        copied.map_err(|failure| failure.explain(|error| failed(backup::explain(error))))?;
    }
    Ok(())
}
