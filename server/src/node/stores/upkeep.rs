//! Verifies and compacts the stores of a stopped node. The stores record their cluster and actor,
//! so no cluster file is needed.

use super::added::identity_in;
use super::{DiskOf, DisksOf, JOURNAL, Rescue, StoresError, options};
use crate::config;
use crate::members::Members;
use crate::node::chain::ChainProtocol;
use crate::node::level::NodeLevel;
use crate::node::members::load_metadata;
use crate::node::past;
use crate::node::protocol::{Protocol, Role};
use crate::node::ring::RingProtocol;
use chainring_runtime::disk::DiskError;
use chainring_runtime::store::{Check, DATA, LmdbOptions, whose};
use std::path::Path;
use std::{fs, io, panic};

/// Verifies every page and row of the stores in a node's directory, and their journal, and reads
/// every key. Returns a summary of the node's state and the number of keys. No data is changed.
///
/// # Errors
/// When the node runs, or one of its files is damaged, missing or older than the others.
pub fn verify(dir: &Path) -> io::Result<(Rescue, u64)> {
    let (mut keys, mut last) = (0, None);
    // Reading a row that cannot be decoded panics, so catch the panic.
    let read = panic::catch_unwind(panic::AssertUnwindSafe(|| {
        Rescue::recreate(dir, |db, key, _| {
            keys += u64::from(last.replace((db, key.to_vec())) != last);
            Ok(())
        })
    }));
    let mut rescue =
        read.map_err(|_| io::Error::other("a row of the replica cannot be read"))??;
    // The iterator would keep the replica's store open.
    rescue.pairs = Box::new(std::iter::empty());
    match rescue.protocol {
        config::Protocol::Chain => verify_others::<ChainProtocol>(dir, rescue.cluster),
        config::Protocol::Ring => verify_others::<RingProtocol>(dir, rescue.cluster),
    }
    .map_err(io::Error::other)?;
    NodeLevel::open(dir).and_then(|_| past::verify(dir)).map_err(io::Error::other)?;
    Members::load(dir).map_err(io::Error::other)?;
    load_metadata(dir).map_err(io::Error::other)?;
    Ok((rescue, keys))
}

/// Verifies all stores other than the replica's, and checks that no store is missing.
fn verify_others<P: Protocol>(dir: &Path, cluster: u64) -> Result<(), StoresError> {
    let journal = dir.join(JOURNAL);
    // A node that has never run has no journal.
    let mut missing = if journal.exists() { DisksOf::<P>::stores(&journal)? } else { Vec::new() };
    let unreadable = |source| DiskError::Io { what: "list", path: dir.into(), source };
    for entry in fs::read_dir(dir).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if let Some(retired) = identity_in(&path.file_name().unwrap_or_default().to_string_lossy())
        {
            missing.retain(|store| *store != retired);
        } else if path.join(DATA).exists() {
            let is_verified = path.ends_with(Role::Replica.name());
            let check = if is_verified { Check::Identity } else { Check::Rows };
            let options = LmdbOptions { check, ..LmdbOptions::default() };
            let disk = DiskOf::<P>::open(&path, cluster, &whose(&path)?.1, options)?;
            if !is_verified {
                DisksOf::<P>::look(&journal, &disk)?;
            }
            missing.retain(|store| *store != disk.identity());
        }
    }
    let Some(store) = missing.first() else { return Ok(()) };
    let what = format!("it names the store {store}, which is missing from {}", dir.display());
    Err(DiskError::Damaged { path: journal, what }.into())
}

/// Gives the space of deleted data in a node's directory back to the file system. Returns the
/// length of the replica's file before and after.
///
/// # Errors
/// When the node is running, the replica's store is damaged, or the disk lacks space for a copy of
/// the rows. The store is left unchanged on error.
pub fn compact(dir: &Path) -> Result<(u64, u64), StoresError> {
    let (path, options) = (dir.join(Role::Replica.name()), options(Role::Replica));
    let protocol = Rescue::look(dir)?.0.protocol;
    Ok(match protocol {
        config::Protocol::Chain => DiskOf::<ChainProtocol>::compact(&path, options)?,
        config::Protocol::Ring => DiskOf::<RingProtocol>::compact(&path, options)?,
    })
}
