//! The released edits of a cluster file, which take and return its text.

use super::grow::said;
use super::{Addresses, Cluster, ClusterFile};
use std::path::Path;

fn edit(
    text: &str,
    change: impl FnOnce(&ClusterFile) -> Result<ClusterFile, String>,
) -> Result<String, String> {
    let file = ClusterFile::parse(text.to_string()).map_err(said)?;
    Ok(change(&file)?.text().to_string())
}

impl Cluster {
    /// The text of a cluster file that names the identity of a node's store. What else is in the
    /// text stays as it is.
    ///
    /// # Errors
    /// When there is no such node, or the text is invalid.
    pub fn with_store(text: &str, id: u32, identity: &str) -> Result<String, String> {
        edit(text, |file| file.with_store(id, identity))
    }

    /// The text of a cluster file without a node, whose numbers are never given out again. If the
    /// default of `min-copies` would drop without that node, the text gets the setting. What else
    /// is in the text stays as it is.
    ///
    /// # Errors
    /// When there is no such node, its chain needs it, or the text is invalid.
    pub fn forget(text: &str, id: u32) -> Result<String, String> {
        edit(text, |file| file.without_node(id))
    }

    /// Returns the text of a cluster file [with one more chain](ClusterFile::with_chain).
    ///
    /// # Errors
    /// When the result is invalid, or the chain is shorter than `min-copies`.
    #[doc(hidden)]
    pub fn add_chain(
        text: &str,
        addresses: Vec<Addresses>,
        coordinators: usize,
        (base, gap): (&Path, u32),
    ) -> Result<String, String> {
        edit(text, |file| file.with_chain(addresses, coordinators, (base, gap)))
    }

    /// Returns the text of a cluster file [without its last chain](ClusterFile::without_chain).
    ///
    /// # Errors
    /// When there is no such chain, or the text is invalid.
    #[doc(hidden)]
    pub fn remove_chain(text: &str, chain: u32) -> Result<String, String> {
        edit(text, |file| file.without_chain(chain))
    }
}
