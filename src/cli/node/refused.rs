//! Identifies the failures that a restart cannot fix, so that a service manager need not retry.

use chainring::node::NodeError;
use chainring::node::stores::StoresError;
use chainring_runtime::disk::DiskError;
use chainring_runtime::driver::DriverError;

/// Whether the node's stores are there and must not be used. Stores that are missing altogether
/// are not refused: their file system may be mounted a moment later.
pub fn are_stores_refused(error: &NodeError) -> bool {
    match error {
        NodeError::Stores(StoresError::Disk(disk))
        | NodeError::Driver(DriverError::Load { source: disk, .. }) => {
            matches!(disk, DiskError::Damaged { .. } | DiskError::Foreign { .. })
        }
        NodeError::Stores(_) | NodeError::WentBack { .. } | NodeError::OtherStores { .. } => true,
        _ => false,
    }
}
