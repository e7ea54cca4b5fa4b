//! The machines that new nodes run on, as the command line names them.

use super::zones;
use chainring::address::Address;
use chainring::config::{Addresses, Cluster};
use chainring::local::ports::somewhere;
use clap::Args;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

// A doc comment here would become a command's help.
#[derive(Args, Debug)]
pub struct Machines {
    /// A machine's host name, or NAME=ADDRESS with a label and the host name or IP address at which
    /// the others reach it. Repeat for each machine, in chain order.
    #[arg(long = "host", value_name = "HOST", value_parser = host)]
    hosts: Vec<Host>,
    /// The zone of each machine, in the same order. Nodes are then taken from the zones in turn.
    #[arg(long = "zone", value_name = "ZONE", value_parser = zones::parse)]
    zones: Vec<String>,
    /// TCP port for Redis clients, on every machine.
    #[arg(long, default_value_t = 6379)]
    pub resp_port: u16,
    /// UDP port for traffic between nodes, on every machine.
    #[arg(long, default_value_t = 7000)]
    pub udp_port: u16,
    /// Listen on this IP address on every machine, such as 0.0.0.0. [default: its own address]
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
}

/// A machine.
#[derive(Clone, Debug)]
struct Host {
    name: String,
    /// Without a port yet.
    address: Address,
}

impl Host {
    fn is_loopback(&self) -> bool {
        let is_local_name = self.address.host().rsplit('.').next() == Some("localhost");
        self.address.socket().map_or(is_local_name, |socket| socket.ip().is_loopback())
    }
}

fn host(text: &str) -> Result<Host, String> {
    let (name, address) = text.split_once('=').unwrap_or((text, text));
    if text.contains(',') {
        return Err("repeat --host for each machine".to_string());
    }
    if address.parse::<Address>().is_ok() {
        return Err(format!(
            "`{address}` has a port: set the ports for all machines with --udp-port and \
             --resp-port"
        ));
    }
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if name.is_empty() || !name.chars().all(is_plain) && name.parse::<IpAddr>().is_err() {
        return Err(format!(
            "`{name}` is not a valid machine name: use letters, digits, -, _ and ."
        ));
    }
    let address = match address.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => {
            return Err(format!("the others cannot send to {ip}: give the machine's own address"));
        }
        Ok(ip) => SocketAddr::new(ip, 0).into(),
        Err(_) => format!("{address}:0")
            .parse()
            .map_err(|_| format!("`{address}` is neither a host name nor an IP address"))?,
    };
    Ok(Host { name: name.to_string(), address })
}

impl Machines {
    /// Returns whether no machine is named.
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Lists the nodes of so many chains, each with the name of its machine. A machine runs `each`
    /// nodes, on consecutive ports, and is then a zone unless zones are given.
    ///
    /// The machines take turns, so that each chain is spread as far as it can be. If all chains
    /// would then start at one machine, each starts at the next, so that heads are spread too.
    pub fn nodes(&self, each: u16, chains: u32) -> Result<Vec<(String, Addresses)>, String> {
        self.check()?;
        let zones = self.zones_of(self.hosts.len())?;
        let (mut seen, mut hosts) = (BTreeMap::new(), Vec::from_iter(self.hosts.iter().zip(zones)));
        hosts.sort_by_cached_key(|(_, zone)| {
            *seen.entry(zone.clone()).and_modify(|n| *n += 1).or_insert(0)
        });
        let is_shared = each > 1 && hosts.len() > 1;
        let rounds_per_chain = u32::from(each) / chains;
        let mut nodes = Vec::new();
        for round in 0..each {
            let ports = [self.udp_port, self.resp_port].map(|port| port.checked_add(round));
            let [Some(udp), Some(resp)] = ports else {
                return Err("there are not enough ports for all nodes: choose lower ones".into());
            };
            let is_aligned = u32::from(each).is_multiple_of(chains);
            let first = if is_aligned { u32::from(round) / rounds_per_chain } else { 0 };
            for (host, zone) in hosts.iter().cycle().skip(first as usize).take(hosts.len()) {
                let at = |port| host.address.clone().with_port(port);
                let mut addresses = Addresses::new(at(udp), at(resp));
                [addresses.udp_listen, addresses.resp_listen] =
                    [udp, resp].map(|port| Some(SocketAddr::new(self.listen?, port)));
                let own_zone = is_shared.then(|| zones::of_host(&host.address));
                addresses.zone = zone.clone().or(own_zone);
                nodes.push((host.name.clone(), addresses));
            }
        }
        Ok(nodes)
    }

    /// Returns the zone of each of so many machines.
    pub fn zones_of(&self, count: usize) -> Result<Vec<Option<String>>, String> {
        self.zones.iter().try_for_each(|zone| zones::check_case(zone, &self.zones))?;
        match self.zones.len() {
            0 => Ok(vec![None; count]),
            given if given == count => Ok(self.zones.iter().cloned().map(Some).collect()),
            given => Err(format!(
                "--zone is given {given} times, and is needed once for each of {count}"
            )),
        }
    }

    fn check(&self) -> Result<(), String> {
        for (place, host) in self.hosts.iter().enumerate() {
            if self.hosts[..place].iter().any(|other| other.name == host.name) {
                return Err(format!(
                    "two machines are called {}: give each its own name",
                    host.name
                ));
            }
        }
        if let Some(local) = self.hosts.iter().find(|host| host.is_loopback())
            && let Some(remote) = self.hosts.iter().find(|host| !host.is_loopback())
        {
            return Err(format!(
                "{} cannot reach {}, which is a loopback address: give that machine's own address",
                remote.name,
                local.address.host()
            ));
        }
        Ok(())
    }
}

/// Finds free loopback ports for a node in each of these zones.
pub fn on_this_machine(
    cluster: &Cluster,
    zones: Vec<Option<String>>,
) -> Result<Vec<Addresses>, String> {
    if !cluster.nodes.iter().all(|node| node.udp.ip().is_loopback()) {
        return Err(
            "not all nodes are on loopback addresses, so name the new machines with --host".into(),
        );
    }
    let (local, none) = (
        |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
        |error| format!("there is no free port: {error}"),
    );
    // Keep each socket open until all ports are chosen, so that they differ.
    let mut sockets = Vec::new();
    let node = |zone| {
        let udp = somewhere(|port| UdpSocket::bind(local(port))).map_err(none)?;
        let tcp = somewhere(|port| TcpListener::bind(local(port))).map_err(none)?;
        let [udp_at, tcp_at] = [udp.local_addr(), tcp.local_addr()].map(|it| it.map_err(none));
        let mut addresses = Addresses::new(udp_at?.into(), tcp_at?.into());
        addresses.zone = zone;
        sockets.push((udp, tcp));
        Ok(addresses)
    };
    zones.into_iter().map(node).collect()
}
