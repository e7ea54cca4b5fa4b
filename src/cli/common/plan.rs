//! The cluster file of `chainring cluster`: made once, with free ports and its nodes' stores, and
//! from then on only read.

use crate::cli::common::directories;
use crate::cli::common::file::{CLUSTER_FILE, load, parse};
use chainring::config::{
    Cluster, DoorConfig, GivenOut, KEY_FILE, NodeConfig, PerChain, Protocol, RingConfig,
    TimeoutsConfig, Tuning, write,
};
use chainring::internal::ClusterFile;
use chainring::local::ports::{keep, somewhere};
use chainring::node::stores;
use chainring_runtime::internal::create_dir_durably;
use clap::ValueEnum;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

/// The protocols that a cluster can run.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum ProtocolName {
    /// Chain replication.
    Chain,
    /// A quorum ring.
    Ring,
}

impl From<ProtocolName> for Protocol {
    fn from(name: ProtocolName) -> Self {
        match name {
            ProtocolName::Chain => Protocol::Chain,
            ProtocolName::Ring => Protocol::Ring,
        }
    }
}

/// The requested shape of a cluster. Unset fields keep the existing value, or get the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plan {
    /// What its nodes run.
    pub protocol: Protocol,
    /// Of a ring: how many replicas a key has.
    pub replicas: Option<u8>,
    /// Of a ring: how many tokens a node has.
    pub tokens: Option<u32>,
    /// How many nodes; 3 by default.
    pub nodes: Option<u32>,
    /// How many chains; 1 by default.
    pub chains: Option<u32>,
    /// How many coordinators each chain has; by default 3, or 1 where there are less than 3 nodes.
    pub coordinators: Option<u32>,
    /// The first node's port for Redis clients; 0 for any that are free; 6380 by default.
    pub resp_port: Option<u16>,
    /// Whether keys are placed by slot, and each chain is a shard for clients in cluster mode.
    pub cluster_mode: bool,
    /// How many zones the nodes are said to be in, in turn; none by default.
    pub zones: Option<u32>,
}

/// A cluster that was either read from disk, or planned and not written yet.
#[derive(Debug)]
pub struct Draft {
    cluster: Cluster,
    is_fresh: bool,
    plan: Plan,
}

/// The default client port of the first node.
const RESP_PORT: u16 = 6380;

const OF_A_RING: &str = "--replicas and --tokens apply only to a ring; remove them";

impl Plan {
    /// Reads the cluster that is in the directory, or makes one there.
    pub fn prepare(&self, dir: &Path) -> Result<ClusterFile, String> {
        self.draft(dir)?.settle(dir)
    }

    /// Reads the cluster in `dir`, or plans a new one. It writes nothing, so an error leaves no
    /// files.
    pub fn draft(&self, dir: &Path) -> Result<Draft, String> {
        if dir.exists() && !dir.is_dir() {
            return Err(format!("{} is a file; choose another --dir", dir.display()));
        }
        let file = dir.join(CLUSTER_FILE);
        if file.exists() {
            let existing = load(&file)?;
            let cluster = existing.cluster().clone();
            let tuning = existing.tuning();
            if self.cluster_mode && !tuning.has_cluster_mode()
                || self.zones.is_some() && cluster.zones(tuning).is_empty()
            {
                return Err(format!(
                    "--cluster-mode and --zones apply only to a new cluster, and {} holds one \
                     without: see docs/operating/growing.md",
                    dir.display()
                ));
            }
            self.compare(&cluster, dir)?;
            return Ok(Draft { cluster, is_fresh: false, plan: *self });
        }
        let mut cluster = self.make()?;
        choose_ports(&mut cluster, self.resp_port.unwrap_or(RESP_PORT))?;
        Ok(Draft { cluster, is_fresh: true, plan: *self })
    }

    /// Builds a new cluster, without ports. Replicas get the first `Id`s, then gateways, listeners,
    /// coordinators and failure detectors. The nodes of a chain are consecutive.
    pub fn make(&self) -> Result<Cluster, String> {
        let (nodes, chains) = (self.nodes.unwrap_or(3), self.chains.unwrap_or(1));
        let ring = match self.protocol {
            Protocol::Chain if self.replicas.is_some() || self.tokens.is_some() => {
                return Err(OF_A_RING.to_string());
            }
            Protocol::Ring if self.cluster_mode => {
                return Err("--cluster-mode does not apply to a ring; remove it".to_string());
            }
            Protocol::Ring if chains != 1 => {
                return Err("--chains does not apply to a ring; remove it".to_string());
            }
            _ => {
                let usual = RingConfig::default();
                let tokens = self.tokens.unwrap_or(usual.tokens);
                RingConfig { tokens, replicas: self.replicas.unwrap_or(usual.replicas), ..usual }
            }
        };
        if nodes < chains {
            return Err(format!(
                "{chains} chains need at least {chains} nodes, but --nodes is {nodes}; give more \
                 nodes"
            ));
        }
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let actors = |from: u32, node: u32| -> PerChain {
            (0..chains).map(|chain| from + chain * nodes + node).collect()
        };
        let mut coordinators = (nodes + 2 * nodes * chains)..;
        let members = nodes * 2 + 2 * nodes * chains;
        let mut made: Vec<NodeConfig> = Vec::new();
        for chain in 0..chains {
            let length = nodes / chains + u32::from(chain < nodes % chains);
            let deciding = self.coordinators.unwrap_or(if length < 3 { 1 } else { 3 });
            if deciding > length {
                return Err(format!(
                    "--coordinators {deciding} needs at least {deciding} nodes in each chain or \
                     ring, but {} has {length}; give more nodes, or fewer coordinators",
                    match self.protocol {
                        Protocol::Chain => format!("chain {}", chain + 1),
                        Protocol::Ring => "the ring".to_string(),
                    }
                ));
            }
            for place in 0..length {
                let number = made.len() as u32; // at most `nodes`
                made.push(NodeConfig {
                    id: number + 1,
                    chain: chain + 1,
                    udp: any,
                    resp: any,
                    replica: number,
                    gateway: actors(nodes, number),
                    door: actors(nodes + nodes * chains, number),
                    coordinator: if place < deciding { coordinators.next() } else { None },
                    member: match self.protocol {
                        Protocol::Chain => None,
                        Protocol::Ring => Some(members + number),
                    },
                    joins: false,
                    store: None,
                    dir: None,
                });
            }
        }
        Ok(Cluster {
            cluster: fresh_number()?,
            protocol: self.protocol,
            mtu: 16 << 10,
            loops: 1,
            min_copies: None,
            timeouts: TimeoutsConfig::default(),
            ring,
            retain_bytes: None,
            sealed: true,
            given_out: GivenOut::default(),
            door: DoorConfig::default(),
            tls: None,
            users: Vec::new(),
            nodes: made,
        })
    }

    /// Returns a new cluster's tuning. Several chains get hash tags, unless they get slots.
    pub fn tuning(&self, cluster: &Cluster) -> Tuning {
        let mut tuning = match cluster.chains().count() {
            _ if self.cluster_mode => Tuning::default().with_cluster_mode(),
            1 => Tuning::default(),
            _ => Tuning::default().with_hash_tags(true),
        };
        for (node, zone) in cluster.nodes.iter().zip((1..=self.zones.unwrap_or(0)).cycle()) {
            let mut addresses = tuning.addresses(node);
            addresses.zone = Some(format!("zone-{zone}"));
            tuning = tuning.with_addresses(node.id, addresses);
        }
        tuning
    }

    /// Refuses options that contradict the existing cluster.
    fn compare(&self, cluster: &Cluster, dir: &Path) -> Result<(), String> {
        if cluster.protocol != self.protocol {
            return Err(format!(
                "{} holds a cluster that runs a {}, not a {}; choose another --dir",
                dir.display(),
                cluster.protocol.name(),
                self.protocol.name()
            ));
        }
        if cluster.protocol == Protocol::Chain && (self.replicas.is_some() || self.tokens.is_some())
        {
            return Err(OF_A_RING.to_string());
        }
        let coordinators = |chain| {
            cluster.nodes_of(chain).filter(|node| node.coordinator.is_some()).count() as u32
        };
        let chains = cluster.chains().count() as u32;
        let deciding = cluster.chains().map(coordinators).max().unwrap_or(0);
        for (option, what, there, wanted) in [
            ("nodes", "nodes", cluster.nodes.len() as u32, self.nodes),
            ("chains", "chains", chains, self.chains),
            ("coordinators", "coordinators per chain", deciding, self.coordinators),
            (
                "replicas",
                "replicas per key",
                cluster.ring.replicas.into(),
                self.replicas.map(u32::from),
            ),
            ("tokens", "tokens per node", cluster.ring.tokens, self.tokens),
        ] {
            if let Some(wanted) = wanted.filter(|wanted| *wanted != there) {
                return Err(format!(
                    "{} holds a cluster of {there} {what}, not {wanted}; leave --{option} out, or \
                     choose another --dir",
                    dir.display()
                ));
            }
        }
        let first = cluster.nodes.first().map_or(0, |node| node.resp.port());
        match self.resp_port {
            Some(wanted) if wanted != 0 && wanted != first => Err(format!(
                "{} holds a cluster whose node 1 serves Redis clients at port {first}, not {wanted}; leave \
                 --resp-port out, or write other ports into {} while none of its nodes runs",
                dir.display(),
                dir.join(CLUSTER_FILE).display()
            )),
            _ => Ok(()),
        }
    }
}

impl Draft {
    /// Applies `change`, unless the cluster already exists on disk.
    pub fn changed(mut self, change: impl FnOnce(&mut Cluster)) -> Self {
        if self.is_fresh {
            change(&mut self.cluster);
        }
        self
    }

    /// Makes the file and the stores, if they are not there, or else sees whether the ports are
    /// free.
    pub fn settle(self, dir: &Path) -> Result<ClusterFile, String> {
        let Draft { mut cluster, is_fresh, plan } = self;
        let file = dir.join(CLUSTER_FILE);
        let make_key = || cluster.make_key(dir).map_err(|error| error.to_string());
        if !is_fresh {
            are_free(&cluster, &file)?;
            if let Some(name) = make_key()? {
                say!(
                    "created {}: nodes encrypt their traffic with the key in it, {name}",
                    dir.join(KEY_FILE).display()
                );
            }
            // The draft may be from before the caller locked the directory.
            return load(&file);
        }
        if file.exists() {
            return Err(format!(
                "{} was just created by another process; try again",
                file.display()
            ));
        }
        create_dir_durably(dir)
            .map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
        make_key()?;
        directories::begin_cluster(&cluster, dir)?;
        let tuning = plan.tuning(&cluster);
        // The file is written last, so that a directory with a file has all its stores.
        for number in 0..cluster.nodes.len() {
            let node = &cluster.nodes[number];
            let identity = stores::init_with(&cluster, &tuning, node, dir)
                .map_err(|error| error.to_string())?;
            cluster.nodes[number].store = Some(identity.to_string());
        }
        let text = cluster.to_text_with(&tuning);
        write(&file, &text).map_err(|error| format!("cannot write {}: {error}", file.display()))?;
        directories::finish_cluster(&cluster, dir);
        parse(text, &file)
    }
}

/// Returns a warning if a cluster has only one copy of a key, or fewer than its file asks for.
pub fn copies(cluster: &Cluster) -> Option<String> {
    if cluster.protocol == Protocol::Chain {
        let is_alone = |chain: &u32| cluster.nodes_of(*chain).count() == 1;
        let alone: Vec<_> = cluster.chains().filter(is_alone).map(|it| it.to_string()).collect();
        let have = match &alone[..] {
            [] => return None,
            [chain] => format!("chain {chain} has one node"),
            chains => format!("chains {} have one node each", chains.join(", ")),
        };
        return Some(format!(
            "{have}: acknowledged writes are on a single disk until another node joins"
        ));
    }
    let nodes = cluster.nodes.iter().filter(|node| !node.joins).count();
    let wanted = usize::from(cluster.ring.replicas);
    (cluster.protocol == Protocol::Ring && nodes < wanted).then(|| {
        format!(
            "with {nodes} node{} there {} of a key, not {wanted}, and {} must be up; there will \
             be {wanted} when more nodes join",
            if nodes == 1 { "" } else { "s" },
            if nodes == 1 { "is 1 copy".to_string() } else { format!("are {nodes} copies") },
            nodes / 2 + 1
        )
    })
}

/// Sees whether the ports of a cluster that was made before are free.
fn are_free(cluster: &Cluster, file: &Path) -> Result<(), String> {
    let taken = |node: &NodeConfig, what: &str, address: SocketAddr, error: io::Error| {
        format!(
            "node {} cannot bind {what} {address}, its address in {} ({error}). Perhaps it runs \
             already. Otherwise free the port, or change the address in the file while all nodes \
             are stopped",
            node.id,
            file.display()
        )
    };
    for node in &cluster.nodes {
        UdpSocket::bind(node.udp).map_err(|error| taken(node, "UDP", node.udp, error))?;
        TcpListener::bind(node.resp).map_err(|error| taken(node, "TCP", node.resp, error))?;
        [node.udp, node.resp].iter().for_each(|address| keep(address.port()));
    }
    Ok(())
}

/// Gives every node a free UDP port, and the ports for Redis clients from `resp_port` on.
fn choose_ports(cluster: &mut Cluster, resp_port: u16) -> Result<(), String> {
    let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let none = |error| format!("there is no free port: {error}");
    // Keep each socket open until all ports are chosen, so that they differ.
    let (mut udp, mut tcp) = (Vec::new(), Vec::new());
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        let socket = somewhere(|port| UdpSocket::bind(local(port))).map_err(none)?;
        node.udp = socket.local_addr().map_err(none)?;
        udp.push(socket);
        let listener = if resp_port == 0 {
            somewhere(|port| TcpListener::bind(local(port))).map_err(none)?
        } else {
            let port = u16::try_from(number).ok().and_then(|n| resp_port.checked_add(n)).ok_or(
                format!(
                    "--resp-port {resp_port} leaves no ports for all nodes; choose a lower one"
                ),
            )?;
            TcpListener::bind(local(port)).map_err(|error| {
                format!(
                    "port {port} for Redis clients is taken ({error}); choose another --resp-port"
                )
            })?
        };
        node.resp = listener.local_addr().map_err(none)?;
        tcp.push(listener);
    }
    Ok(())
}

/// A number that no other cluster has, small enough for TOML.
fn fresh_number() -> Result<u64, String> {
    let number =
        getrandom::u64().map_err(|error| format!("cannot generate a random number: {error}"))?;
    Ok(number >> 1)
}
