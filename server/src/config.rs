//! The cluster file: which nodes are in the cluster, and where.
//!
//! ```toml
//! cluster = 42            # datagrams and stores of other clusters are refused
//! protocol = "chain"      # or "ring"
//!
//! [[node]]                # nodes stand in their chain in the order of this file
//! id = 1
//! udp = "127.0.0.1:7001"  # for traffic between nodes
//! resp = "127.0.0.1:6380" # where Redis clients connect
//! replica = 0             # the `Id`s of its actors, as traces and proofs print them
//! gateway = 3             # with several chains a list, one for each: [3, 6]
//! listener = 6            # the same
//! coordinator = 9         # optional: it is one of its chain's first coordinators
//! ```
//!
//! `docs/configuration.md` lists every key. Some have two names, such as `listener` and `door`:
//! both are read, and the fields here and [`Cluster::to_text`] use the older one.
//!
//! A duration or a size is a plain number in the unit of its key, or a string with a unit:
//! `suspect = "0.3s"`, `retain-bytes = "64MiB"`.
//!
//! This file treats a ring as a single chain, whose `replica`s have no order.
//!
//! A chain whose nodes have no coordinators keeps its members for ever. Keys are spread by
//! [`shard`](crate::node::shard) over the chains that the cluster was created with, and `gateway`
//! and `listener` have an id for each of those. `chainring chains` adds others, and moves keys.
//!
//! An invalid file is refused with an error that names the line.

mod chains;
mod check;
pub(crate) mod cluster_file;
mod compat;
mod coordinators;
mod document;
mod door;
mod file;
mod grow;
mod hints;
mod http;
mod keys;
mod limits;
mod names;
#[cfg(feature = "otlp")]
mod otlp;
#[cfg(test)]
mod reference;
mod restrictions;
mod ring;
mod settings;
mod table;
mod timeouts;
mod tls;
mod tuning;
pub(crate) mod units;
pub(crate) mod user;
mod zones;

pub(crate) use cluster_file::ClusterFile;
#[doc(hidden)]
pub use document::Document;
pub use door::DoorConfig;
pub use file::write;
pub use grow::Changes;
pub(crate) use grow::OTHER_CHAINS;
pub(crate) use http::Http;
pub use keys::{KEY_FILE, KeysError, read as read_keys, write as write_keys};
pub(crate) use limits::memory_warning;
#[cfg(feature = "otlp")]
pub(crate) use otlp::Otlp;
pub(crate) use restrictions::Restrictions;
pub use ring::{OnQuorumLoss, RingConfig};
pub use settings::Settings;
pub(crate) use table::NodeTable;
pub use table::{Addresses, UNRESOLVED};
pub use timeouts::TimeoutsConfig;
pub use tls::TlsConfig;
pub use tuning::Tuning;
pub use user::UserConfig;

use crate::files;
use chainring_commands::shard_map::Hashing;
use chainring_model::{chain, ring as model_ring};
use names::Names;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use thiserror::Error;
use toml::Spanned;
use tuning::TimeoutsTable;
use xxhash_rust::xxh3::xxh3_64;

/// The most [loops](Cluster::loops) that a node can have.
pub const MOST_LOOPS: u32 = 64;

/// A validated cluster file.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Cluster {
    /// The cluster's number.
    pub cluster: u64,
    /// What its nodes run.
    pub protocol: Protocol,
    /// The largest datagram, in bytes of payload.
    pub mtu: usize,
    /// Number of event-loop threads, from 1 to [`MOST_LOOPS`]. The first runs the actors, and any
    /// others serve client connections. It may differ between nodes.
    pub loops: u32,
    /// How many copies a chain keeps, where that is not the default.
    pub min_copies: Option<u32>,
    /// The timeouts that override the defaults.
    pub timeouts: TimeoutsConfig,
    /// Size of a chain replica's retained log, if not the default; see [`retains`](Self::retains).
    pub retain_bytes: Option<u32>,
    /// Whether traffic between nodes is encrypted with the cluster key. That is the default, and
    /// can be turned off only if all nodes are on loopback addresses.
    pub sealed: bool,
    /// How a ring places keys. A cluster of chains has the default.
    pub ring: RingConfig,
    /// The highest node and actor ids ever assigned, recorded when a node is forgotten.
    pub given_out: GivenOut,
    /// The limits of the client listeners.
    pub door: DoorConfig,
    /// The client listeners' TLS settings, if they use TLS.
    pub tls: Option<TlsConfig>,
    /// The users that clients log in as. Without any, every client may do everything.
    pub users: Vec<UserConfig>,
    /// The nodes; those of a chain in its order.
    pub nodes: Vec<NodeConfig>,
}

/// The highest ids that were assigned when a node was last forgotten, possibly without the nodes of
/// a younger chain. Ids are never reused, since a new store would then get the messages meant for
/// the old one.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct GivenOut {
    /// The highest number of a node.
    #[serde(default)]
    pub node: u32,
    /// The highest `Id` of an actor.
    #[serde(default)]
    pub actor: u32,
}

/// What the nodes of a cluster run.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// Chain replication.
    #[default]
    Chain,
    /// A quorum ring.
    Ring,
}

/// One node of a cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The node's number; what `chainring node --id` takes.
    pub id: u32,
    /// The chain that its replica is in, from 1.
    #[serde(default = "first_chain", skip_serializing_if = "is_first_chain")]
    pub chain: u32,
    /// Its address for traffic between nodes; [`UNRESOLVED`] if the file has a host name.
    pub udp: SocketAddr,
    /// Where Redis clients connect; [`UNRESOLVED`] if the file has a host name.
    pub resp: SocketAddr,
    /// The `Id` of its replica.
    pub replica: u32,
    /// The `Id`s of its gateways, one for each chain that the cluster was created with.
    pub gateway: PerChain,
    /// The `Id`s of its client listener, as client of each gateway.
    #[serde(alias = "listener")]
    pub door: PerChain,
    /// The `Id` of its coordinator, if it has one: of the same chain as the replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coordinator: Option<u32>,
    /// The `Id` of its failure detector, which only a ring's node may have.
    #[serde(default, alias = "failure-detector", skip_serializing_if = "Option::is_none")]
    pub member: Option<u32>,
    /// Whether it is not in the first view of its chain, and has to join.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joins: bool,
    /// The identity of its replica's store, as `chainring init` prints it. The node refuses any
    /// other store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// Its data directory, relative to the cluster file. The default is `node-ID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dir: Option<PathBuf>,
}

/// `Id`s of actors that a node has for each chain. In a file with one chain it is a number, not a
/// list.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(untagged, expecting = "an actor id, or a list with one actor id for each chain")]
pub enum PerChain {
    /// The id in a cluster with one chain.
    One(u32),
    /// One id for each chain, in the order of the chains.
    Each(Vec<u32>),
}

/// Why a cluster file is refused.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// When the file cannot be read.
    #[error("cannot read the cluster file {}: {source}", path.display())]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file's contents are invalid.
    #[error("the cluster file is wrong in line {line}: {what}")]
    Wrong {
        /// The line number, from 1.
        line: usize,
        /// What is wrong, and what to do.
        what: String,
    },
    /// When the file has no such node.
    #[error("the cluster file has no node {id}; it has {known}")]
    NoNode {
        /// The requested node id.
        id: u32,
        /// The node ids that the file has.
        known: String,
    },
}

/// A cluster file as parsed, before validation.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct File {
    cluster: u64,
    protocol: Protocol,
    #[serde(default = "default_mtu", deserialize_with = "units::bytes")]
    mtu: Spanned<usize>,
    #[serde(default, rename = "socket-buffer", skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "units::optional_bytes")]
    socket_buffer: Option<Spanned<u32>>,
    #[serde(default, alias = "threads", skip_serializing_if = "Option::is_none")]
    loops: Option<Spanned<u32>>,
    #[serde(default, rename = "min-copies", skip_serializing_if = "Option::is_none")]
    min_copies: Option<Spanned<u32>>,
    #[serde(default, rename = "default-min-copies", skip_serializing_if = "Option::is_none")]
    default_copies: Option<Spanned<Vec<u32>>>,
    #[serde(default, rename = "retain-bytes", skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "units::optional_bytes")]
    retain_bytes: Option<Spanned<u32>>,
    #[serde(default, rename = "hash-tags", skip_serializing_if = "Option::is_none")]
    hash_tags: Option<Spanned<bool>>,
    #[serde(default, rename = "hash-slots", skip_serializing_if = "Option::is_none")]
    hash_slots: Option<Spanned<bool>>,
    #[serde(default, rename = "cluster-mode", skip_serializing_if = "Option::is_none")]
    cluster_mode: Option<Spanned<bool>>,
    #[serde(default, rename = "answer-as-redis", skip_serializing_if = "Option::is_none")]
    answer_as_redis: Option<bool>,
    #[serde(default, alias = "encrypted", skip_serializing_if = "Option::is_none")]
    sealed: Option<Spanned<bool>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<Http>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timeouts: Option<Spanned<TimeoutsTable>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ring: Option<Spanned<RingConfig>>,
    #[serde(default, rename = "given-out", skip_serializing_if = "Option::is_none")]
    #[serde(alias = "highest-ids")]
    given_out: Option<GivenOut>,
    #[serde(default, alias = "clients", skip_serializing_if = "Option::is_none")]
    door: Option<Spanned<DoorConfig>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    limits: Option<Spanned<limits::LimitsTable>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tls: Option<TlsConfig>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    user: Vec<Spanned<user::UserTable>>,
    #[serde(default)]
    node: Vec<Spanned<NodeTable>>,
}

/// Returns the default `min-copies` of a chain that began with so many members.
pub(crate) fn default_copies(first_members: usize) -> usize {
    if first_members >= 3 { 2 } else { 1 }
}

fn default_mtu() -> Spanned<usize> {
    Spanned::new(0..0, 1400)
}

fn first_chain() -> u32 {
    1
}

fn is_first_chain(chain: &u32) -> bool {
    *chain == first_chain()
}

impl File {
    fn parse(text: &str) -> Result<Self, ConfigError> {
        let wrong = |span: Range<usize>, what: String| {
            let before = text.get(..span.start).unwrap_or(text);
            ConfigError::Wrong { line: before.matches('\n').count() + 1, what }
        };
        let file: File = toml::from_str(text).map_err(|error| {
            let span = error.span().unwrap_or(0..0);
            wrong(span.clone(), hints::explain(text, span.start, error.message()))
        })?;
        check::file(&file, text.len(), &Names::of(text))
            .map_err(|(span, what)| wrong(span, what))?;
        Ok(file)
    }
}

impl Protocol {
    /// Returns the protocol's name in the cluster file.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Chain => "chain",
            Protocol::Ring => "ring",
        }
    }
}

impl Cluster {
    /// Reads and checks a cluster file.
    ///
    /// # Errors
    /// When it cannot be read, or is invalid.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let failed = |source| ConfigError::Read { path: path.to_path_buf(), source };
        Self::parse(&files::read_text(path).map_err(failed)?)
    }

    /// Checks the text of a cluster file.
    ///
    /// # Errors
    /// When it is invalid: [`ConfigError::Wrong`].
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        File::parse(text).map(Self::of)
    }

    fn of(file: File) -> Self {
        Cluster {
            cluster: file.cluster,
            protocol: file.protocol,
            mtu: file.mtu.into_inner(),
            loops: file.loops.map_or(1, Spanned::into_inner),
            min_copies: file.min_copies.map(Spanned::into_inner),
            timeouts: file.timeouts.map(|table| table.get_ref().config()).unwrap_or_default(),
            retain_bytes: file.retain_bytes.map(Spanned::into_inner),
            sealed: file.sealed.is_none_or(Spanned::into_inner),
            ring: file.ring.map(Spanned::into_inner).unwrap_or_default(),
            given_out: file.given_out.unwrap_or_default(),
            door: file.door.map(Spanned::into_inner).unwrap_or_default(),
            tls: file.tls,
            users: file.user.iter().map(|table| table.get_ref().config()).collect(),
            nodes: file.node.into_iter().map(|table| table.into_inner().node).collect(),
        }
    }

    /// Renders this cluster as a cluster file, without the settings of a [`Tuning`].
    pub fn to_text(&self) -> String {
        self.to_text_with(&Tuning::default())
    }

    /// Renders this cluster and `tuning` as a cluster file.
    pub fn to_text_with(&self, tuning: &Tuning) -> String {
        let unspanned = 0..0;
        let timeouts = TimeoutsTable::of(self.timeouts, tuning);
        let ring = (self.protocol == Protocol::Ring).then_some(self.ring);
        let door = (self.door != DoorConfig::default()).then_some(self.door);
        let file = File {
            cluster: self.cluster,
            protocol: self.protocol,
            mtu: Spanned::new(unspanned.clone(), self.mtu),
            socket_buffer: tuning.socket_buffer().map(|it| Spanned::new(unspanned.clone(), it)),
            loops: (self.loops != 1).then(|| Spanned::new(unspanned.clone(), self.loops)),
            min_copies: self.min_copies.map(|copies| Spanned::new(unspanned.clone(), copies)),
            default_copies: (!tuning.default_copies.is_empty())
                .then(|| Spanned::new(unspanned.clone(), tuning.default_copies.clone())),
            timeouts: timeouts.map(|timeouts| Spanned::new(unspanned.clone(), timeouts)),
            retain_bytes: self.retain_bytes.map(|bytes| Spanned::new(unspanned.clone(), bytes)),
            answer_as_redis: tuning.answer_as_redis,
            hash_tags: tuning.hash_tags().map(|tags| Spanned::new(unspanned.clone(), tags)),
            hash_slots: tuning.hash_slots.map(|it| Spanned::new(unspanned.clone(), it)),
            cluster_mode: tuning.cluster_mode.map(|it| Spanned::new(unspanned.clone(), it)),
            sealed: (!self.sealed).then(|| Spanned::new(unspanned.clone(), false)),
            http: tuning.http,
            ring: ring.map(|ring| Spanned::new(unspanned.clone(), ring)),
            given_out: (self.given_out != GivenOut::default()).then_some(self.given_out),
            door: door.map(|door| Spanned::new(unspanned.clone(), door)),
            limits: tuning.limits.map(|limits| Spanned::new(unspanned.clone(), limits)),
            tls: self.tls.clone(),
            user: (self.users.iter())
                .map(|user| Spanned::new(unspanned.clone(), user::UserTable::new(user, tuning)))
                .collect(),
            node: (self.nodes.iter())
                .map(|node| NodeTable::new(node, tuning.addresses(node)))
                .map(|table| Spanned::new(unspanned.clone(), table))
                .collect(),
        };
        // Serializing these plain values to TOML cannot fail.
        toml::to_string(&file).unwrap_or_default()
    }

    /// How many bytes of committed entries a replica of a chain retains. It keeps which rows each
    /// entry touched, so that a member that was away copies only what it missed. An entry counts
    /// for its key and 64 bytes, whatever its value is: 16 MiB, the default, are some 200,000
    /// entries. With 0 every member that returns copies everything. Each node may have another
    /// number.
    pub fn retains(&self) -> usize {
        self.retain_bytes.map_or(16 << 20, |bytes| bytes as usize)
    }

    /// The node of this number.
    ///
    /// # Errors
    /// When there is none.
    pub fn node(&self, id: u32) -> Result<&NodeConfig, ConfigError> {
        let node = self.nodes.iter().find(|node| node.id == id);
        node.ok_or_else(|| {
            let known: Vec<_> = self.nodes.iter().map(|node| node.id.to_string()).collect();
            ConfigError::NoNode { id, known: known.join(", ") }
        })
    }

    /// The numbers of the chains.
    pub fn chains(&self) -> impl Iterator<Item = u32> {
        1..=self.nodes.iter().map(|node| node.chain).max().unwrap_or(0)
    }

    /// The nodes of a chain, in order, those that joined it later included.
    pub fn nodes_of(&self, chain: u32) -> impl Iterator<Item = &NodeConfig> {
        self.nodes.iter().filter(move |node| node.chain == chain)
    }

    /// The replicas that a chain begins with, in order.
    pub fn first_members(&self, chain: u32) -> Vec<Id> {
        let members = self.nodes_of(chain).filter(|node| !node.joins);
        members.map(NodeConfig::replica).collect()
    }

    /// The coordinators that a chain begins with.
    pub fn coordinators(&self, chain: u32) -> Vec<Id> {
        self.nodes_of(chain).filter_map(NodeConfig::coordinator).collect()
    }

    /// Returns a chain's `min-copies`. No view has fewer members while others may come back, and a
    /// shorter chain takes no writes. The default is two, or one if the chain began with fewer than
    /// three nodes.
    ///
    /// The value may differ between nodes: each coordinator votes by its own, and a head applies
    /// its own to writes. So a rolling restart can change it, and
    /// [`wire_number`](Self::wire_number) does not cover it. A file with `default-min-copies` needs
    /// [`Tuning::copies`] instead.
    pub fn copies(&self, chain: u32) -> usize {
        self.min_copies.map_or(self.usual_copies(chain), |copies| copies as usize)
    }

    /// Returns a chain's default `min-copies`.
    pub fn usual_copies(&self, chain: u32) -> usize {
        default_copies(self.first_members(chain).len())
    }

    /// The view that a chain begins with.
    pub fn first_view(&self, chain: u32) -> chain::View {
        chain::View::new(1, self.first_members(chain)).decided_by(self.coordinators(chain))
    }

    /// The view that a ring begins with.
    pub fn first_ring(&self) -> model_ring::View {
        let RingConfig { tokens, replicas, .. } = self.ring;
        let ring = model_ring::Ring::with(self.first_members(1), tokens, replicas);
        model_ring::View::stable(1, ring).decided_by(self.coordinators(1))
    }

    /// The number that the cluster's datagrams carry.
    ///
    /// Leases are safe only if every coordinator waits longer than any member's lease, and a ring's
    /// nodes must agree on key placement. The number depends on these settings, so nodes that
    /// differ in them refuse each other's datagrams. Changing them needs a full stop.
    pub fn wire_number(&self) -> u64 {
        let agreed = match self.protocol {
            Protocol::Chain => {
                let views = self.timeouts.views();
                [views.lease, views.grant].map(|time| time.as_micros().to_le_bytes()).concat()
            }
            Protocol::Ring => self.ring.agreed(),
        };
        self.cluster ^ xxh3_64(&agreed)
    }

    /// Like [`wire_number`](Self::wire_number), for a node that places keys in this way.
    pub(crate) fn wire_number_with(&self, hashing: Hashing) -> u64 {
        self.wire_number()
            ^ match hashing {
                Hashing::Key => 0,
                Hashing::Tag => xxh3_64(b"hash-tags"),
                Hashing::Slot => xxh3_64(b"hash-slots"),
            }
    }
}

impl NodeConfig {
    /// The `Id` of its replica.
    pub fn replica(&self) -> Id {
        id(self.replica)
    }

    /// The `Id`s of its gateways, one for each chain.
    pub fn gateways(&self) -> impl Iterator<Item = Id> {
        self.gateway.iter().map(id)
    }

    /// The `Id`s of its client listener, one for each chain.
    pub fn doors(&self) -> impl Iterator<Item = Id> {
        self.door.iter().map(id)
    }

    /// The `Id` of its coordinator, if the first view names that.
    pub fn coordinator(&self) -> Option<Id> {
        self.coordinator.map(id)
    }

    /// The `Id` of its failure detector.
    pub fn member(&self) -> Option<Id> {
        self.member.map(id)
    }

    /// The `Id`s of all the node's actors.
    pub fn actors(&self) -> impl Iterator<Item = Id> {
        let one = [self.replica(), self.coordinator_actor()].into_iter().chain(self.member());
        one.chain(self.gateways()).chain(self.doors()).chain([self.witness()])
    }

    /// The `Id` of its witness, the actor that detects rolled-back disks. It is outside the range
    /// that cluster files assign.
    pub fn witness(&self) -> Id {
        Id::from(1 << 32 | self.id as usize)
    }

    /// Returns the number of the node that runs this witness.
    pub fn of_witness(witness: Id) -> u32 {
        usize::from(witness) as u32 // the lower half
    }

    /// Where its data is, for a cluster file in the directory `base`.
    pub fn directory(&self, base: &Path) -> PathBuf {
        match &self.dir {
            Some(dir) => files::resolve(base, dir),
            None => base.join(format!("node-{}", self.id)),
        }
    }
}

fn id(number: u32) -> Id {
    Id::from(number as usize)
}

impl PerChain {
    /// The numbers, in the order of the chains.
    pub fn iter(&self) -> impl Iterator<Item = u32> {
        let numbers = match self {
            PerChain::One(number) => std::slice::from_ref(number),
            PerChain::Each(numbers) => numbers,
        };
        numbers.iter().copied()
    }
}

impl FromIterator<u32> for PerChain {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        match numbers.into_iter().collect::<Vec<_>>()[..] {
            [one] => PerChain::One(one),
            ref several => PerChain::Each(several.to_vec()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: &str = r#"cluster = 42
protocol = "chain"

[[node]]
id = 1
udp = "127.0.0.1:7001"
resp = "127.0.0.1:6380"
replica = 0
gateway = 2
door = 4

[[node]]
id = 2
udp = "127.0.0.1:7002"
resp = "127.0.0.1:6381"
replica = 1
gateway = 3
door = 5
"#;

    #[test]
    fn what_is_written_is_what_was_read() {
        let cluster = Cluster::parse(TWO).unwrap();
        assert_eq!(cluster.nodes.len(), 2);
        assert_eq!(cluster.mtu, 1400);
        assert_eq!(Cluster::parse(&cluster.to_text()).unwrap(), cluster);
        assert_eq!(cluster.node(2).unwrap().directory(Path::new("/x")), Path::new("/x/node-2"));
        let error = cluster.node(3).unwrap_err().to_string();
        assert_eq!(error, "the cluster file has no node 3; it has 1, 2");
    }

    #[test]
    fn chains_have_their_nodes_views_and_coordinators() {
        let node = |id: u32, rest: &str| {
            let (udp, resp) = (7000 + id, 8000 + id);
            format!(
                "[[node]]\nid = {id}\nudp = \"10.0.0.1:{udp}\"\nresp = \"10.0.0.1:{resp}\"\n\
                 replica = {id}\ngateway = [1{id}, 2{id}]\ndoor = [3{id}, 4{id}]\n{rest}\n"
            )
        };
        let nodes = [
            node(1, "coordinator = 51"),
            node(2, "chain = 2"),
            node(3, "joins = true"),
            node(4, "chain = 1\ncoordinator = 54"),
            node(5, "coordinator = 55"),
        ];
        let head = "cluster = 42\nprotocol = \"chain\"\n[timeouts]\nsuspect = 900\n";
        let text = format!("{head}{}", nodes.concat());
        let cluster = Cluster::parse(&text).unwrap();
        assert_eq!(Cluster::parse(&cluster.to_text()).unwrap(), cluster);
        assert_eq!(cluster.chains().collect::<Vec<_>>(), [1, 2]);
        let ids = |ids: &[usize]| ids.iter().copied().map(Id::from).collect::<Vec<_>>();
        let first = chain::View::new(1, ids(&[1, 4, 5])).decided_by(ids(&[51, 54, 55]));
        assert_eq!(cluster.first_view(1), first);
        assert_eq!(cluster.first_view(2), chain::View::new(1, ids(&[2])));
        assert_eq!(cluster.nodes_of(1).map(|node| node.id).collect::<Vec<_>>(), [1, 3, 4, 5]);
        let all = ids(&[1, 51, 11, 21, 31, 41, 1 << 32 | 1]);
        assert_eq!(cluster.nodes[0].actors().collect::<Vec<_>>(), all);
        assert_eq!(cluster.timeouts.suspect, Some(900));

        // `suspect` may differ between nodes, but lease times may not.
        let other = |from: &str, to: &str| Cluster::parse(&text.replace(from, to)).unwrap();
        let number = cluster.wire_number();
        assert_eq!(other("suspect = 900", "suspect = 800").wire_number(), number);
        assert_ne!(other("suspect = 900", "grant = 301").wire_number(), number);
        assert_ne!(other("suspect = 900", "lease = 249").wire_number(), number);
        assert_ne!(other("cluster = 42", "cluster = 43").wire_number(), number);

        for (from, to, what) in [
            ("coordinator = 55", "", "chain 1 has 2 coordinators"),
            ("chain = 2", "chain = 2\njoins = true", "chain 2 has no initial member"),
        ] {
            let error = Cluster::parse(&text.replace(from, to)).unwrap_err().to_string();
            assert!(error.contains(what), "{error}");
        }
    }

    #[test]
    fn a_ring_has_a_table_of_its_own() {
        let ring = TWO.replace("\"chain\"", "\"ring\"\n[ring]\ntokens = 8\nreplicas = 2");
        let cluster = Cluster::parse(&ring).unwrap();
        assert_eq!(Cluster::parse(&cluster.to_text()).unwrap(), cluster);
        let first = cluster.first_ring();
        assert_eq!((first.old.tokens.len(), first.old.replicas), (16, 2));
        assert_eq!(cluster.ring.gives_up_after(), None);

        let other = |more: &str| Cluster::parse(&ring.replace("replicas = 2", more)).unwrap();
        let gives_up = other("replicas = 2\non-quorum-loss = \"reform\"\nreform-after = 3");
        assert_eq!(gives_up.ring.gives_up_after(), Some(std::time::Duration::from_secs(3)));
        assert_eq!(gives_up.wire_number(), cluster.wire_number());
        assert_ne!(other("replicas = 3").wire_number(), cluster.wire_number());
        assert_ne!(other("recent = 3").wire_number(), cluster.wire_number());

        for (from, to, what) in [
            ("\"ring\"", "\"chain\"", "protocol is not \"ring\""),
            ("tokens = 8", "tokens = 0", "tokens = 0 is not between"),
            ("replicas = 2", "replicas = 10", "replicas = 10 is not between"),
            ("replicas = 2", "recent = 0", "recent = 0 is not between"),
            ("replicas = 2", "on-quorum-loss = \"pray\"", "unknown variant `pray`"),
            ("door = 4", "door = 4\nchain = 2", "a ring has no chains"),
        ] {
            let error = Cluster::parse(&ring.replace(from, to)).unwrap_err().to_string();
            assert!(error.contains(what), "{error}");
        }
    }

    #[test]
    fn the_front_doors_have_a_table_of_their_own() {
        assert!(!Cluster::parse(TWO).unwrap().to_text().contains("[door]"));
        let table = "\"chain\"\n[door]\nconnections = 50\nwaiting-mib = 8\nmemory-mib = 32";
        let cluster = Cluster::parse(&TWO.replace("\"chain\"", table)).unwrap();
        assert_eq!(Cluster::parse(&cluster.to_text()).unwrap(), cluster);
        let limits = cluster.door.limits();
        assert_eq!((limits.connections, limits.waiting_bytes), (50, 8 << 20));
        assert_eq!((limits.memory_bytes, limits.command_bytes), (32 << 20, 8 << 20));
        assert_eq!(cluster.wire_number(), Cluster::parse(TWO).unwrap().wire_number());
    }

    #[test]
    fn the_deployment_example_is_a_cluster() {
        let text = include_str!("../../examples/deploy/cluster/cluster.toml");
        let cluster = Cluster::parse(text).unwrap();
        assert_eq!(cluster.nodes.len(), 3);
        assert_eq!(cluster.first_view(1).coordinators.len(), 3);
        let data = cluster.nodes[0].directory(Path::new("/etc/chainring"));
        assert_eq!(data, Path::new("/var/lib/chainring/node-1"));
    }

    #[test]
    fn mistakes_are_named_with_their_line() {
        for (from, to, line, what) in [
            ("id = 2", "id = 1", 12, "an earlier node already has id = 1"),
            ("replica = 1", "replica = 4", 12, "replica = 4 is already the door of node 1"),
            ("7002", "7001", 12, "udp = \"127.0.0.1:7001\" is already used by node 1"),
            ("127.0.0.1:6381", "127.0.0.1:6380", 12, "node 1: give one of them another port"),
            (
                "127.0.0.1:7002\"\nresp = \"127.0.0.1:6381",
                "10.0.0.2:7002\"\nresp = \"127.0.0.1:6380",
                12,
                "Write its own address, as in \"10.0.0.2:6380\"",
            ),
            ("udp = \"127.0.0.1:7002\"", "udp = \"0.0.0.0:7002\"", 12, "not an address that other"),
            ("gateway = 3", "gatewy = 3", 17, "unknown field `gatewy`"),
            ("\"127.0.0.1:6381\"", "\"localhost\"", 15, "invalid address: write a host name"),
            ("protocol = \"chain\"", "protocol = \"raft\"", 2, "unknown variant `raft`"),
            ("cluster = 42", "cluster = 42\nmtu = 9", 2, "mtu = 9 is not between"),
            ("cluster = 42", "cluster = 42\nloops = 0", 2, "loops = 0 is not between 1 and 64"),
            ("cluster = 42", "cluster = 42\nmin-copies = 0", 2, "needs at least 1 copy"),
            ("cluster = 42", "cluster = 42\nmin-copies = 3", 2, "chain 1 can have (2)"),
            ("cluster = 42", "cluster = ", 1, ""),
            (
                "\n\n[[node]]\nid = 1\nudp = \"127",
                "\nsealed = false\n[[node]]\nid = 1\nudp = \"10",
                3,
                "is always encrypted",
            ),
            ("gateway = 3", "gateway = [3, 7]", 12, "one gateway id for each chain (1), but has 2"),
            ("gateway = 3", "gateway = [3, 3]", 12, "gateway = 3 is already the gateway of node 2"),
            ("gateway = 3", "gateway = \"3\"", 17, "an actor id, or a list with one"),
            ("door = 5", "door = 5\nchain = 0", 12, "chains are numbered from 1"),
            ("door = 4", "door = 4\njoins = true\ncoordinator = 9", 4, "cannot have a coordinator"),
            (
                "door = 4",
                "door = 4\ncoordinator = 1",
                13,
                "replica = 1 is already the coordinator of node 1",
            ),
            ("\"chain\"", "\"chain\"\n[timeouts]\nlease = 900", 3, "is not less than grant = 300"),
            ("\"chain\"", "\"chain\"\n[timeouts]\nleash = 9", 4, "unknown field `leash`"),
            ("\"chain\"", "\"chain\"\n[door]\nconections = 9", 4, "unknown field `conections`"),
            ("\"chain\"", "\"chain\"\n[door]\nconnections = 0", 3, "connections = 0 is not"),
            ("\"chain\"", "\"chain\"\n[door]\nwaiting-mib = 1", 3, "waiting-mib = 1 is not"),
            ("\"chain\"", "\"chain\"\n[door]\nmemory-mib = 255", 3, "not between 256 and"),
            ("\"chain\"", "\"chain\"\n[door]\nunfinished-after = 0", 3, "after = 0 is not"),
        ] {
            let text = TWO.replacen(from, to, 1);
            let error = Cluster::parse(&text).unwrap_err().to_string();
            let begins = format!("the cluster file is wrong in line {line}: ");
            assert!(error.starts_with(&begins) && error.contains(what), "{error}");
        }
        let empty = Cluster::parse("cluster = 1\nprotocol = \"chain\"\n").unwrap_err();
        assert!(empty.to_string().contains("there is no [[node]]"), "{empty}");
    }
}
