//! Adds a node to a cluster: chooses its ids and addresses, creates its stores, and tells the
//! others.

use super::file::{base_of, explain};
use super::members::Change;
use chainring::address::Address;
use chainring::config::{Addresses, Cluster, NodeConfig, Tuning, UNRESOLVED};
use chainring::local::ports::somewhere;
use chainring::node::stores;
use clap::Args;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

/// Of how many gaps before the `Id`s of a newcomer one is drawn. There is room for a thousand of
/// the longest.
const GAPS: u32 = 1 << 22;

// Where a node listens, if not where it is reached. A doc comment here would become a command's
// help.
#[derive(Args, Clone, Copy, Debug, Default, PartialEq)]
pub struct Listen {
    /// Address to listen on for other nodes, such as 0.0.0.0:7000. [default: that of --udp]
    #[arg(long, value_name = "IP:PORT")]
    pub udp_listen: Option<SocketAddr>,
    /// Address to listen on for Redis clients, such as 0.0.0.0:6379. [default: that of --resp]
    #[arg(long, value_name = "IP:PORT")]
    pub resp_listen: Option<SocketAddr>,
}

/// What is asked for a new node. The rest is chosen.
#[derive(Clone, Debug, Default)]
pub struct Newcomer {
    pub chain: Option<u32>,
    pub udp: Option<Address>,
    pub resp: Option<Address>,
    pub listen: Listen,
}

/// A node that was added.
pub struct Added {
    /// With the node.
    pub cluster: Cluster,
    pub node: NodeConfig,
    /// How many running nodes know of it.
    pub told: usize,
}

impl Newcomer {
    /// Creates the node's stores, and commits `text` with its table.
    pub fn add(&self, file: &Path, change: &Change<'_>, text: &str) -> Result<Added, String> {
        let (base, wrong) = (base_of(file), |error| explain(&error, file));
        let (cluster, tuning) = (Cluster::parse(text), Tuning::parse(text));
        let (cluster, tuning) = (cluster.map_err(wrong)?, tuning.map_err(wrong)?);
        let addresses = self.addresses(&cluster)?;
        let gap = fastrand::u32(..GAPS);
        let mut node = cluster.newcomer(self.chain, UNRESOLVED, UNRESOLVED, base, gap)?;
        let (grown, _) = Cluster::append_at(text, &node, addresses.clone()).map_err(wrong)?;
        // The file is written last, so that every node in it has stores.
        let identity = stores::init_with(&grown, &tuning, &node, base);
        node.store = Some(identity.map_err(|error| error.to_string())?.to_string());
        let (cluster, text) = Cluster::append_at(text, &node, addresses).map_err(wrong)?;
        let told = change.commit(&text).map_err(|why| {
            format!(
                "{why}. The new node's stores in {} are unused: delete them, and try again",
                node.directory(base).display()
            )
        })?;
        let node = cluster.node(node.id).map_err(wrong)?.clone();
        Ok(Added { cluster, node, told })
    }

    /// The addresses that were asked for, or free ones that the others can reach.
    fn addresses(&self, cluster: &Cluster) -> Result<Addresses, String> {
        let all_local = cluster.nodes.iter().all(|node| node.udp.ip().is_loopback());
        let local = all_local.then(|| SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into());
        let udp = self.udp.clone().or(local).ok_or(
            "not all nodes are on loopback addresses, so the new node needs an address that the \
             others can reach: give --udp",
        )?;
        let Listen { udp_listen, resp_listen } = self.listen;
        let resp = self.resp.clone().unwrap_or_else(|| udp.clone().with_port(0));
        let mut addresses = Addresses::new(
            with_port(udp, udp_listen, |at| UdpSocket::bind(at)?.local_addr())?,
            with_port(resp, resp_listen, |at| TcpListener::bind(at)?.local_addr())?,
        );
        (addresses.udp_listen, addresses.resp_listen) = (udp_listen, resp_listen);
        Ok(addresses)
    }
}

/// An address with a port: its own, the one that the node listens on, or a free one.
fn with_port(
    address: Address,
    listen: Option<SocketAddr>,
    bind: fn(SocketAddr) -> io::Result<SocketAddr>,
) -> Result<Address, String> {
    let port = match (address.port(), listen) {
        (0, Some(listen)) => listen.port(),
        (0, None) => {
            let ip = address.resolve().map_err(|error| error.to_string())?[0].ip();
            let free = somewhere(|port| bind(SocketAddr::new(ip, port)));
            free.map_err(|error| format!("there is no free port: {error}"))?.port()
        }
        (port, _) => port,
    };
    Ok(address.with_port(port))
}
