//! Adds a node to a cluster: chooses its ids and addresses, creates its stores, and tells the
//! others.
//!
//! A command that is run again after an interruption uses the stores that it had created, because
//! a node that is down now may have been told of them.

use super::directories;
use super::file::{base_of, explain, quoted};
use super::members::Change;
use chainring::address::Address;
use chainring::config::{Addresses, NodeConfig, UNRESOLVED};
use chainring::internal::ClusterFile;
use chainring::local::ports::somewhere;
use chainring::members::Members;
use clap::Args;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

/// Upper bound of the random gap before a new node's `Id`s. A thousand such gaps fit into a `u32`.
const GAPS: u32 = 1 << 22;

// Where a node listens, if not where it is reached. A doc comment here would become a command's
// help.
#[derive(Args, Clone, Copy, Debug, Default, PartialEq)]
pub struct Listen {
    /// Address to listen on for other nodes, such as 0.0.0.0:7000. [default: that of --udp]
    #[arg(long, value_name = "IP:PORT", value_parser = socket)]
    pub udp_listen: Option<SocketAddr>,
    /// Address to listen on for Redis clients, such as 0.0.0.0:6379. [default: that of --resp]
    #[arg(long, value_name = "IP:PORT", value_parser = socket)]
    pub resp_listen: Option<SocketAddr>,
}

fn socket(text: &str) -> Result<SocketAddr, &'static str> {
    text.parse().map_err(|_| "write an IP address and a port, such as 0.0.0.0:7000 or [::]:7000")
}

/// The options that the user gave for a new node.
#[derive(Clone, Debug, Default)]
pub struct Newcomer {
    pub chain: Option<u32>,
    pub udp: Option<Address>,
    pub resp: Option<Address>,
    pub listen: Listen,
    pub zone: Option<String>,
}

/// A node that was added.
pub struct Added {
    /// The cluster, including the new node.
    pub cluster: ClusterFile,
    pub node: NodeConfig,
    /// How many running nodes know of it.
    pub told: usize,
}

impl Added {
    /// Finds a node that this command has added earlier, and that has not been started yet.
    /// Tells the nodes that the earlier run did not reach.
    pub fn earlier(
        file: &Path,
        change: &Change<'_>,
        command: &str,
        is_wanted: impl Fn(&NodeConfig) -> bool,
    ) -> Option<Self> {
        let cluster = &change.file;
        let node = cluster.nodes.iter().find(|node| {
            let dir = node.directory(base_of(file));
            let list = directories::unused_list(cluster, &dir);
            list.is_some_and(|list| list.store_of(node).is_some())
                && directories::creator(cluster, &dir).is_some_and(|it| it == command)
                && is_wanted(node)
        })?;
        let told = change.known.relay(&change.known.members);
        directories::finish_adding(node, base_of(file));
        let added = Added { cluster: cluster.clone(), node: node.clone(), told };
        added.warn_of_min_copies(file, change);
        Some(added)
    }

    /// Warns if the new node would ask for fewer copies than a running one does.
    fn warn_of_min_copies(&self, file: &Path, change: &Change<'_>) {
        if let Some((id, copies)) = change.known.higher_min_copies(&self.cluster, self.node.chain) {
            say!(
                "warning: node {id} uses a setting that {} lacks: put `min-copies = {copies}` at \
                 the top of that file before you start the new node",
                quoted(file)
            );
        }
    }
}

impl Newcomer {
    /// Creates the node's stores, records `command` as their creator, and commits `before` with the
    /// node's table added.
    pub fn add(
        &self,
        file: &Path,
        change: &Change<'_>,
        before: &ClusterFile,
        command: &str,
    ) -> Result<Added, String> {
        let (base, wrong) = (base_of(file), |error| explain(&error, file));
        self.zone.iter().try_for_each(|_| super::chains::allow_zone(before))?;
        let mut addresses = self.addresses(before)?;
        let mut node = match self.take_leftovers(before, base)? {
            Some((node, earlier)) => {
                addresses.moves = earlier.moves;
                addresses.moves += u32::from(addresses != earlier);
                node
            }
            None => {
                let gap = fastrand::u32(..GAPS);
                change.file.newcomer(self.chain, UNRESOLVED, UNRESOLVED, base, gap)?
            }
        };
        let draft = before.with_node(&node, addresses.clone()).map_err(wrong)?;
        let dir = node.directory(base);
        // The file is written last, so that every node in it has stores.
        if let Some(identity) = &node.store {
            directories::set_creator(draft.cluster(), &dir, command)?;
            draft.members().record_store(node.id, identity, &dir)?;
        } else {
            node.store = Some(directories::create_stores(&draft, &node, base, command)?);
        }
        let grown = before.with_node(&node, addresses).map_err(wrong)?;
        directories::begin_adding(&node, base)?;
        let told = change.commit(&grown).map_err(|why| {
            format!("{why}. The next attempt reuses or removes the stores in {}", dir.display())
        })?;
        directories::finish_adding(&node, base);
        let node = grown.cluster().node(node.id).map_err(wrong)?.clone();
        let added = Added { cluster: grown, node, told };
        added.warn_of_min_copies(file, change);
        Ok(added)
    }

    /// Returns the node that an interrupted command has created, if it can still join. Removes the
    /// other stores that were created for a newcomer, never opened, and belong to no node.
    fn take_leftovers(
        &self,
        cluster: &ClusterFile,
        base: &Path,
    ) -> Result<Option<(NodeConfig, Addresses)>, String> {
        let highest =
            cluster.nodes.iter().map(|node| node.id).fold(cluster.given_out.node, u32::max);
        let mut reusable = None;
        for dir in directories::all(cluster, base) {
            if directories::creator(cluster, &dir).is_none_or(|command| command == "init") {
                continue;
            }
            let Some(id) = directories::number(&dir) else { continue };
            let list = Members::load(&dir)?;
            match list.as_ref().and_then(|list| list.config(id).zip(list.addresses(id))) {
                Some((node, addresses)) if id > highest => {
                    if self.chain.is_none_or(|chain| chain == node.chain) {
                        reusable = Some((node.clone(), addresses.clone()));
                    }
                }
                Some((node, _)) if cluster.node(id).is_ok_and(|it| it.replica == node.replica) => {}
                _ => directories::remove(&dir)?,
            }
        }
        Ok(reusable)
    }

    /// The addresses that were asked for, or free ones that the others can reach.
    fn addresses(&self, cluster: &ClusterFile) -> Result<Addresses, String> {
        let all_local = cluster.nodes.iter().all(|node| node.udp.ip().is_loopback());
        let local = all_local.then(|| SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into());
        let udp = self.udp.clone().or(local).ok_or(
            "not all nodes are on loopback addresses, so the new node needs an address that the \
             others can reach: give --udp",
        )?;
        let Listen { udp_listen, resp_listen } = self.listen;
        let usual = || usual_resp(cluster, &udp).filter(|_| resp_listen.is_none());
        let resp = self.resp.clone().or_else(usual).unwrap_or_else(|| udp.clone().with_port(0));
        let mut addresses = Addresses::new(
            with_port(udp, udp_listen, |at| UdpSocket::bind(at)?.local_addr())?,
            with_port(resp, resp_listen, |at| TcpListener::bind(at)?.local_addr())?,
        );
        (addresses.udp_listen, addresses.resp_listen) = (udp_listen, resp_listen);
        addresses.zone.clone_from(&self.zone);
        super::zones::fit(&mut addresses, None, (cluster, cluster.tuning()))?;
        Ok(addresses)
    }
}

/// Returns a cluster file with one more chain.
pub fn add_chain(
    path: &Path,
    before: &ClusterFile,
    addresses: Vec<Addresses>,
    coordinators: usize,
) -> Result<ClusterFile, String> {
    before.with_chain(addresses, coordinators, (base_of(path), fastrand::u32(..GAPS)))
}

/// Creates the stores of the last chain's nodes, and returns the file with their identities.
pub fn create_last_chain(path: &Path, draft: &ClusterFile) -> Result<ClusterFile, String> {
    let chain = draft.cluster().chains().count() as u32;
    let mut file = draft.clone();
    for node in draft.cluster().nodes_of(chain) {
        let identity = directories::create_stores(draft, node, base_of(path), "init")?;
        file = file.with_store(node.id, &identity)?;
    }
    Ok(file)
}

/// Returns the host of `udp` with the client port that all nodes use, if it is free there.
fn usual_resp(cluster: &ClusterFile, udp: &Address) -> Option<Address> {
    let others: Vec<_> = cluster.nodes.iter().map(|node| cluster.resp(node)).collect();
    let resp = udp.clone().with_port(others.first()?.port());
    let is_usual = others.iter().all(|other| other.port() == resp.port() && *other != resp);
    (is_usual && TcpListener::bind(resp.resolve().ok()?[0]).is_ok()).then_some(resp)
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
            let explain = |error: io::Error| match error.kind() {
                io::ErrorKind::AddrNotAvailable => format!(
                    "{ip} is not an address of this machine, so no free port can be found there: \
                     give --udp and --resp with their ports, or run the command on that machine"
                ),
                _ => format!("there is no free port: {error}"),
            };
            free.map_err(explain)?.port()
        }
        (port, _) => port,
    };
    Ok(address.with_port(port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_another_machine_needs_its_port() {
        let elsewhere = |_| Err(io::ErrorKind::AddrNotAvailable.into());
        let at = |port| Address::from(SocketAddr::from(([192, 0, 2, 1], port)));
        assert_eq!(with_port(at(7000), None, elsewhere), Ok(at(7000)));
        let why = with_port(at(0), None, elsewhere).unwrap_err();
        assert!(why.starts_with("192.0.2.1 is not an address of this machine"), "{why}");
    }
}
