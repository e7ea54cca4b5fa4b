//! The file in which the rollback detector keeps what it knows.

use chainring_model::witness::{Mark, Start};
use chainring_runtime::disk::{Disk, DiskError};
use chainring_runtime::internal::unlocked_disk;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::path::Path;

/// Name of the rollback detector's file in the node's directory.
pub(super) const FILE: &str = "past";

/// The contents of the detector's file. The rest of its memory comes from the journal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Positions {
    /// The node's most recent boots.
    pub starts: Vec<Start>,
    /// The latest known journal position of each other node.
    pub seen: BTreeMap<Id, Mark>,
}

/// Reads the file in a node's directory, if there is one, as a start does.
pub(super) fn verify(dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(FILE);
    if path.exists() {
        unlocked_disk::<Positions>(path)?.load()?;
    }
    Ok(())
}
