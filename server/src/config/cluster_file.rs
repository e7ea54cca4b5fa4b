//! A cluster file that has been parsed and checked.

use super::grow::said;
use super::{Addresses, Cluster, ConfigError, Document, File, NodeConfig, Tuning};
use crate::address::Address;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};

/// The text of a cluster file, and what it means.
///
/// Each edit returns another checked file, in which the comments and the layout stay. Edits of
/// nodes, chains, users and member lists are in the modules of those. It dereferences to its
/// [`Cluster`], which has no room for host names and zones.
#[derive(Clone, Debug)]
pub struct ClusterFile {
    text: String,
    cluster: Cluster,
    tuning: Tuning,
    /// The directory from which the certificates' paths in `cluster` were resolved, if any.
    base: Option<PathBuf>,
}

impl Deref for ClusterFile {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl ClusterFile {
    /// Checks the text of a cluster file.
    ///
    /// # Errors
    /// When it is invalid.
    pub fn parse(text: String) -> Result<Self, ConfigError> {
        let file = File::parse(&text)?;
        let tuning = Tuning::of(&file);
        Ok(ClusterFile { text, cluster: Cluster::of(file), tuning, base: None })
    }

    /// Renders the settings that a program has given to a node. They are not checked.
    pub(crate) fn render(cluster: &Cluster, tuning: &Tuning) -> Self {
        let text = cluster.to_text_with(tuning);
        ClusterFile { text, cluster: cluster.clone(), tuning: tuning.clone(), base: None }
    }

    /// Resolves the certificates' paths from this directory, also after edits. The text stays.
    #[must_use]
    pub fn in_directory(mut self, base: &Path) -> Self {
        self.cluster.tls = self.cluster.tls.map(|tls| tls.at(base));
        self.base = Some(base.to_path_buf());
        self
    }

    /// Returns the text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the nodes and most settings.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the other settings.
    pub fn tuning(&self) -> &Tuning {
        &self.tuning
    }

    /// Returns where clients reach a node, as the file says it.
    pub fn resp(&self, node: &NodeConfig) -> Address {
        self.tuning.addresses(node).resp
    }

    /// Returns a node's zone, if it has one.
    pub fn zone(&self, node: &NodeConfig) -> Option<String> {
        self.tuning.addresses(node).zone
    }

    /// Returns a chain's `min-copies`.
    pub fn copies(&self, chain: u32) -> usize {
        self.tuning.copies(&self.cluster, chain)
    }

    /// Returns whether the file has a key that releases before 0.1.11 refuse.
    pub fn has_default_copies(&self) -> bool {
        !self.tuning.default_copies.is_empty()
    }

    /// Sets or removes `cluster-mode`.
    ///
    /// # Errors
    /// When the result is invalid.
    pub fn with_cluster_mode(&self, is_on: bool) -> Result<Self, String> {
        self.edit(|document| {
            match is_on {
                true => document.insert("cluster-mode", toml_edit::value(true)),
                false => document.remove("cluster-mode"),
            };
            Ok(())
        })
    }

    /// Gives a node other addresses.
    ///
    /// # Errors
    /// When there is no such node, or the result is invalid.
    pub fn with_addresses(&self, id: u32, addresses: &Addresses) -> Result<Self, String> {
        self.edit(|document| document.node(id).map(|table| addresses.write(table)))
    }

    /// Gives these nodes other addresses for the traffic between nodes.
    pub(crate) fn with_udp_addresses(&self, all: &[(u32, SocketAddr)]) -> Result<Self, String> {
        self.edit(|document| {
            for (id, udp) in all {
                document.node(*id)?["udp"] = toml_edit::value(udp.to_string());
            }
            Ok(())
        })
    }

    /// Sets `mtu`.
    pub(crate) fn with_mtu(&self, mtu: u16) -> Result<Self, String> {
        self.edit(|document| {
            document["mtu"] = toml_edit::value(i64::from(mtu));
            Ok(())
        })
    }

    /// Changes the document, and checks the result.
    pub(crate) fn edit(
        &self,
        change: impl FnOnce(&mut Document) -> Result<(), String>,
    ) -> Result<Self, String> {
        let mut document = Document::parse(&self.text)?;
        change(&mut document)?;
        self.with_text(document.to_string()).map_err(said)
    }

    /// Checks an edited text of this file.
    pub(crate) fn with_text(&self, text: String) -> Result<Self, ConfigError> {
        let file = Self::parse(text)?;
        Ok(self.base.as_deref().into_iter().fold(file, Self::in_directory))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "cluster = 1\nprotocol = 'chain' # ours\n\
        [tls]\ncertificate = 'c.pem'\nkey = 'k.pem'\n\
        [[node]]\nid = 1\nudp = '127.0.0.1:1'\nresp = '127.0.0.1:2' # clients\n\
        replica = 0\ngateway = 1\ndoor = 2\n";

    fn file() -> ClusterFile {
        ClusterFile::parse(FILE.to_string()).unwrap()
    }

    #[test]
    fn cluster_mode_is_set_and_removed_however_it_is_written() {
        let on = file().with_cluster_mode(true).unwrap();
        assert!(on.tuning().has_cluster_mode());
        assert_eq!(on.with_cluster_mode(false).unwrap().text(), FILE);
        let terse = ClusterFile::parse(format!("cluster-mode=true\n{FILE}")).unwrap();
        assert_eq!(terse.with_cluster_mode(false).unwrap().text(), FILE);
    }

    #[test]
    fn an_edit_keeps_comments_and_the_directory_and_is_checked() {
        let file = file().in_directory(Path::new("/etc"));
        let at = |resp: &str| Addresses::new("127.0.0.1:1".parse().unwrap(), resp.parse().unwrap());
        let moved = file.with_addresses(1, &at("127.0.0.1:3")).unwrap();
        assert_eq!(moved.cluster().nodes[0].resp.port(), 3);
        assert!(moved.text().contains("\"127.0.0.1:3\" # clients\n"), "{}", moved.text());
        assert!(moved.text().contains("key = 'k.pem'"), "{}", moved.text());
        assert_eq!(moved.cluster().tls.as_ref().unwrap().key, Path::new("/etc/k.pem"));
        assert!(file.with_addresses(2, &at("127.0.0.1:3")).unwrap_err().contains("no node 2"));
        assert!(file.edit(|it| it.tables("node").map(|all| all.clear())).is_err());
    }
}
