//! Writes the keys on the disk of a stopped node.

use super::Export;
use chainring::node::stores::Rescue;
use chainring_tools::snapshot::Keys;
use std::io::Write;
use std::path::Path;

/// Writes them all, and returns what is known of the node.
pub(super) fn copy(dir: &Path, export: &mut Export<impl Write>) -> Result<Rescue, String> {
    let mut keys = Keys::new(&mut export.to);
    let found = Rescue::recreate(dir, |db, key, words| keys.take(db, key, words));
    found.and_then(|found| keys.end_string().map(|()| found)).map_err(|error| error.to_string())
}
