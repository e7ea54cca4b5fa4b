//! A `[[node]]` table as it is written: a [`NodeConfig`], and its [`Addresses`].

use super::document::append_node;
use super::names::Names;
use super::{Cluster, ConfigError, NodeConfig, PerChain, first_chain, is_first_chain};
use crate::address::Address;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Deref;
use std::path::PathBuf;

/// What a [`NodeConfig`] has in place of an address with a host name: reading a cluster file asks
/// no resolver. [`Tuning::addresses`](super::Tuning::addresses) has the name.
pub const UNRESOLVED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// Where a node is reached, and where it listens.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Addresses {
    /// Where other nodes reach it.
    pub udp: Address,
    /// Where Redis clients reach it.
    pub resp: Address,
    /// Where it listens for other nodes, if not at `udp`.
    pub udp_listen: Option<SocketAddr>,
    /// Where it listens for clients, if not at `resp`.
    pub resp_listen: Option<SocketAddr>,
    /// The zone of its machine: a name for the nodes that may fail together.
    pub zone: Option<String>,
    /// How often the addresses were changed. When two tables of a node are merged, the higher count
    /// wins.
    pub moves: u32,
}

impl Addresses {
    /// Creates the addresses of a node that listens where it is reached.
    pub fn new(udp: Address, resp: Address) -> Self {
        Addresses { udp, resp, udp_listen: None, resp_listen: None, zone: None, moves: 0 }
    }

    /// Returns the addresses in a [`NodeConfig`].
    pub(super) fn of(node: &NodeConfig) -> Self {
        Addresses::new(node.udp.into(), node.resp.into())
    }

    /// Writes them into a node's table, and keeps its other lines and its comments.
    pub(crate) fn write(&self, table: &mut toml_edit::Table) {
        let text = |socket: SocketAddr| socket.to_string().into();
        let values: [(_, Option<toml_edit::Value>); 6] = [
            ("udp", Some(self.udp.to_string().into())),
            ("resp", Some(self.resp.to_string().into())),
            ("udp-listen", self.udp_listen.map(text)),
            ("resp-listen", self.resp_listen.map(text)),
            ("zone", self.zone.as_deref().map(Into::into)),
            ("moves", (self.moves > 0).then(|| i64::from(self.moves).into())),
        ];
        for (key, value) in values {
            match (value, table.get_mut(key).and_then(toml_edit::Item::as_value_mut)) {
                (Some(mut value), Some(old)) => {
                    *value.decor_mut() = old.decor().clone();
                    *old = value;
                }
                (Some(value), None) => drop(table.insert(key, value.into())),
                (None, _) => drop(table.remove(key)),
            }
        }
    }
}

/// A node of a cluster file.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(from = "Written", into = "Written")]
pub(crate) struct NodeTable {
    pub node: NodeConfig,
    pub addresses: Addresses,
}

impl NodeTable {
    pub fn new(node: &NodeConfig, addresses: Addresses) -> Self {
        let [udp, resp] = [&addresses.udp, &addresses.resp].map(|it| it.socket());
        let (udp, resp) = (udp.unwrap_or(UNRESOLVED), resp.unwrap_or(UNRESOLVED));
        NodeTable { node: NodeConfig { udp, resp, ..node.clone() }, addresses }
    }

    /// The text of a cluster file with this table at its end. It is not checked.
    pub fn appended_to(&self, text: &str) -> String {
        #[derive(Serialize)]
        struct Tables<'a> {
            node: [&'a NodeTable; 1],
        }
        // Serializing these plain values to TOML cannot fail.
        let table = toml::to_string(&Tables { node: [self] }).unwrap_or_default();
        append_node(text, &Names::of(text).in_node(table))
    }
}

impl Deref for NodeTable {
    type Target = NodeConfig;

    fn deref(&self) -> &NodeConfig {
        &self.node
    }
}

impl Cluster {
    /// As [`append`](Self::append), with these addresses in place of the node's.
    ///
    /// # Errors
    /// When the result is invalid.
    pub fn append_at(
        text: &str,
        node: &NodeConfig,
        addresses: Addresses,
    ) -> Result<(Cluster, String), ConfigError> {
        let text = NodeTable::new(node, addresses).appended_to(text);
        Ok((Cluster::parse(&text)?, text))
    }
}

/// The keys of the table. `flatten` cannot refuse unknown keys, so this repeats [`NodeConfig`].
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Written {
    id: u32,
    #[serde(default = "first_chain", skip_serializing_if = "is_first_chain")]
    chain: u32,
    udp: Address,
    resp: Address,
    udp_listen: Option<SocketAddr>,
    resp_listen: Option<SocketAddr>,
    zone: Option<String>,
    moves: Option<u32>,
    replica: u32,
    gateway: PerChain,
    #[serde(alias = "listener")]
    door: PerChain,
    coordinator: Option<u32>,
    #[serde(alias = "failure-detector")]
    member: Option<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    joins: bool,
    store: Option<String>,
    dir: Option<PathBuf>,
}

impl From<Written> for NodeTable {
    fn from(it: Written) -> Self {
        let node = NodeConfig {
            id: it.id,
            chain: it.chain,
            udp: UNRESOLVED,
            resp: UNRESOLVED,
            replica: it.replica,
            gateway: it.gateway,
            door: it.door,
            coordinator: it.coordinator,
            member: it.member,
            joins: it.joins,
            store: it.store,
            dir: it.dir,
        };
        let (udp_listen, resp_listen) = (it.udp_listen, it.resp_listen);
        let moves = it.moves.unwrap_or(0);
        NodeTable::new(
            &node,
            Addresses { udp: it.udp, resp: it.resp, udp_listen, resp_listen, zone: it.zone, moves },
        )
    }
}

impl From<NodeTable> for Written {
    fn from(NodeTable { node, addresses }: NodeTable) -> Self {
        Written {
            id: node.id,
            chain: node.chain,
            udp: addresses.udp,
            resp: addresses.resp,
            udp_listen: addresses.udp_listen,
            resp_listen: addresses.resp_listen,
            zone: addresses.zone,
            moves: Some(addresses.moves).filter(|moves| *moves > 0),
            replica: node.replica,
            gateway: node.gateway,
            door: node.door,
            coordinator: node.coordinator,
            member: node.member,
            joins: node.joins,
            store: node.store,
            dir: node.dir,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Tuning;

    const FILE: &str = "cluster = 1\nprotocol = 'chain'\n\
        [[node]]\nid = 1\nudp = 'a.example:7000'\nresp = 'a.example:6379'\n\
        resp-listen = '0.0.0.0:6379'\nreplica = 0\ngateway = 1\ndoor = 2\n\
        [[node]]\nid = 2\nudp = 'b.example:7000'\nresp = '10.0.0.2:6379'\n\
        resp-listen = '0.0.0.0:6379'\nmoves = 2\nreplica = 3\ngateway = 4\ndoor = 5\n";

    #[test]
    fn names_are_kept_beside_the_cluster_and_written_again() {
        let (cluster, tuning) = (Cluster::parse(FILE).unwrap(), Tuning::parse(FILE).unwrap());
        assert_eq!((cluster.nodes[1].udp, cluster.nodes[1].resp.port()), (UNRESOLVED, 6379));
        let addresses = tuning.addresses(&cluster.nodes[1]);
        assert_eq!((addresses.udp.host().as_str(), addresses.moves), ("b.example", 2));
        let text = cluster.to_text_with(&tuning);
        assert_eq!(Cluster::parse(&text).unwrap(), cluster);
        assert_eq!(Tuning::parse(&text).unwrap(), tuning);
    }

    #[test]
    fn wrong_addresses_are_refused() {
        for (from, to, what) in [
            ("b.example:7000", "A.example:7000", "\"a.example:7000\" is already used by node 1"),
            ("b.example:7000", "b.example:0", "not an address that other nodes can send to"),
            ("'a.example:6379", "'a.example:0", "needs a port"),
            ("moves = 2", "udp-listen = '0.0.0.0:0'", "needs a port"),
            ("moves = 2", "udp-listen = 'b.example:7000'", "a node listens at an IP address"),
            ("cluster = 1", "cluster = 1\nencrypted = false", "node 1 is at a.example:7000"),
        ] {
            let said = Cluster::parse(&FILE.replacen(from, to, 1)).unwrap_err().to_string();
            assert!(said.contains(what), "{said}");
        }
    }
}
