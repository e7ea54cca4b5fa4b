//! The settings of a cluster file that a [`Cluster`] does not hold.
//!
//! A node logs a message if it gets a smaller receive buffer than `socket-buffer`. Packets to a
//! dead machine on its subnet take up about 40 kB of the send buffer, which all links share.

use super::{
    Addresses, Cluster, ConfigError, File, Http, NodeConfig, Protocol, TimeoutsConfig, units,
};
use crate::resp::DEADLINE;
use chainring_commands::internal::cold;
use chainring_commands::limits::Memory;
use chainring_commands::shard_map::Hashing;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use toml::Spanned;

/// What `socket-buffer` may be, in bytes.
pub(super) const SOCKET_BUFFERS: RangeInclusive<u32> = 128 << 10..=1 << 30;

/// What `deadline` and `busy` may be, in milliseconds.
const DEADLINES: RangeInclusive<u32> = 100..=600_000;

/// The settings of a cluster file beside those of its [`Cluster`]. Each node's file may have
/// another deadline.
///
/// ```
/// # use chainring_server as chainring;
/// use chainring::config::{Cluster, Tuning};
/// use std::time::Duration;
///
/// let text = r#"
///     cluster = 1
///     protocol = "chain"
///     timeouts = { deadline = "1.5s" }
///     [[node]]
///     id = 1
///     udp = "127.0.0.1:7001"
///     resp = "127.0.0.1:6380"
///     replica = 0
///     gateway = 1
///     door = 2
/// "#;
/// let (cluster, tuning) = (Cluster::parse(text)?, Tuning::parse(text)?);
/// assert_eq!(tuning.deadline(&cluster), Duration::from_millis(1500));
/// # Ok::<(), chainring::config::ConfigError>(())
/// ```
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Tuning {
    /// In milliseconds.
    deadline: Option<u32>,
    /// In milliseconds.
    busy: Option<u32>,
    hash_tags: Option<bool>,
    pub(super) hash_slots: Option<bool>,
    pub(crate) cluster_mode: Option<bool>,
    /// The default `min-copies` with which the first so many chains began.
    pub(crate) default_copies: Vec<u32>,
    pub(crate) answer_as_redis: Option<bool>,
    /// In bytes.
    socket_buffer: Option<u32>,
    /// The addresses that a [`NodeConfig`] cannot hold, such as host names, by node.
    addresses: BTreeMap<u32, Addresses>,
    /// The channel patterns of the users that have any, by name.
    pub(super) channels: BTreeMap<String, Vec<String>>,
    pub(crate) limits: Option<super::limits::LimitsTable>,
    pub(crate) http: Option<Http>,
    /// From the command line, not from the file.
    #[cfg(feature = "otlp")]
    pub(crate) otlp: Option<super::Otlp>,
}

impl Tuning {
    /// Parses the tuning from the text of a cluster file.
    ///
    /// # Errors
    /// As for [`Cluster::parse`].
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        Ok(Self::of(&File::parse(text)?))
    }

    pub(super) fn of(file: &File) -> Self {
        let timeouts = file.timeouts.as_ref().map(Spanned::get_ref);
        let tables = file.node.iter().map(Spanned::get_ref);
        let tables = tables.filter(|table| table.addresses != Addresses::of(table));
        let users = file.user.iter().map(Spanned::get_ref);
        Tuning {
            channels: cold::map(
                users.filter_map(|it| Some((it.name.clone(), it.channels.clone()?))),
            ),
            deadline: timeouts.and_then(|it| it.deadline),
            busy: timeouts.and_then(|it| it.busy),
            hash_tags: file.hash_tags.clone().map(Spanned::into_inner),
            hash_slots: file.hash_slots.clone().map(Spanned::into_inner),
            cluster_mode: file.cluster_mode.clone().map(Spanned::into_inner),
            default_copies: file
                .default_copies
                .clone()
                .map(Spanned::into_inner)
                .unwrap_or_default(),
            socket_buffer: file.socket_buffer.clone().map(Spanned::into_inner),
            addresses: cold::map(tables.map(|table| (table.id, table.addresses.clone()))),
            answer_as_redis: file.answer_as_redis,
            limits: file.limits.clone().map(Spanned::into_inner),
            http: file.http,
            #[cfg(feature = "otlp")]
            otlp: None,
        }
    }

    /// Takes the settings of a newer file, and keeps those from the command line.
    pub(crate) fn update(&mut self, newer: &Tuning) {
        #[cfg(feature = "otlp")]
        let newer = &Tuning { otlp: self.otlp.clone(), ..newer.clone() };
        self.clone_from(newer);
    }

    /// Sets the size of the UDP socket buffers, from 128 KiB to 1 GiB.
    #[must_use]
    pub fn with_socket_buffer(mut self, bytes: u32) -> Self {
        self.socket_buffer = Some(bytes.clamp(*SOCKET_BUFFERS.start(), *SOCKET_BUFFERS.end()));
        self
    }

    /// The size of the UDP socket buffers that a node asks for, if it is set.
    pub(crate) fn socket_buffer(&self) -> Option<u32> {
        self.socket_buffer
    }

    /// A node's addresses as the file has them, host names included.
    pub fn addresses(&self, node: &NodeConfig) -> Addresses {
        self.addresses.get(&node.id).cloned().unwrap_or_else(|| Addresses::of(node))
    }

    /// Sets the [addresses](Self::addresses) of node `id`.
    #[must_use]
    pub fn with_addresses(mut self, id: u32, addresses: Addresses) -> Self {
        self.addresses.insert(id, addresses);
        self
    }

    /// Returns the most bytes of a string, element or field. The default of `memory` depends on
    /// the nodes' machines, and does not count.
    #[doc(hidden)]
    pub fn value_bytes(&self, cluster: &Cluster) -> usize {
        let table = self.limits.unwrap_or_default();
        let mut limits = table.of(cluster);
        limits.memory = table.memory.map(Memory);
        limits.longest_value(cluster.protocol == Protocol::Ring)
    }

    /// Whether several chains place a key by its [hash tag](crate::node::shard):
    /// `hash-tags`, if the file says it. Stores record this when they are
    /// [created](crate::node::stores::init_with), and without it they have no hash tags.
    pub fn hash_tags(&self) -> Option<bool> {
        self.hash_tags
    }

    /// Sets [`hash-tags`](Self::hash_tags).
    #[must_use]
    pub fn with_hash_tags(mut self, hash_tags: bool) -> Self {
        self.hash_tags = Some(hash_tags);
        self
    }

    /// Sets `hash-slots` and `cluster-mode`, for a new cluster whose clients spread their load.
    #[must_use]
    pub fn with_cluster_mode(mut self) -> Self {
        (self.hash_tags, self.hash_slots, self.cluster_mode) = (None, Some(true), Some(true));
        self
    }

    /// Returns whether `cluster-mode` is set.
    pub fn has_cluster_mode(&self) -> bool {
        self.cluster_mode == Some(true)
    }

    /// Returns a chain's `min-copies`, also if the file has `default-min-copies`.
    pub fn copies(&self, cluster: &Cluster, chain: u32) -> usize {
        cluster.min_copies.map_or(self.usual_copies(cluster, chain), |copies| copies as usize)
    }

    /// Returns a chain's default `min-copies`.
    pub(crate) fn usual_copies(&self, cluster: &Cluster, chain: u32) -> usize {
        let recorded = self.default_copies.get((chain as usize).wrapping_sub(1));
        recorded.map_or(cluster.usual_copies(chain), |copies| *copies as usize)
    }

    /// Returns how the file says that keys are spread over the first chains, if it does.
    #[doc(hidden)]
    pub fn hashing(&self) -> Option<Hashing> {
        match (self.hash_slots, self.hash_tags) {
            (Some(true), _) => Some(Hashing::Slot),
            (_, tags) => tags.map(|tags| if tags { Hashing::Tag } else { Hashing::Key }),
        }
    }

    /// Makes the node send spans of one operation in `one_in` to the OpenTelemetry collector at
    /// `url`, as OTLP over HTTP. The cluster file has no key for this.
    ///
    /// # Errors
    /// When the URL is not like `http://localhost:4318`.
    #[cfg(feature = "otlp")]
    pub fn with_otlp(mut self, url: &str, one_in: std::num::NonZeroU32) -> Result<Self, String> {
        self.otlp = Some(super::Otlp::parse(url, one_in)?);
        Ok(self)
    }

    /// Sets the deadline, in whole milliseconds from 0.1 s to 10 minutes.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Duration) -> Self {
        let millis = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
        self.deadline = Some(millis.clamp(*DEADLINES.start(), *DEADLINES.end()));
        self
    }

    /// How long an operation may take once it was sent: `deadline` in `[timeouts]`. Then a write
    /// answers `UNKNOWN`, and a read `TRYAGAIN`.
    ///
    /// The default is 2.5 s, which is less than client libraries wait. On a chain it is at least
    /// twice `suspect` and twice `grant`, so that an operation outlasts the removal of a member.
    pub fn deadline(&self, cluster: &Cluster) -> Duration {
        let views = cluster.timeouts.views();
        match (self.deadline, cluster.protocol) {
            (Some(millis), _) => Duration::from_millis(millis.into()),
            (None, Protocol::Chain) => {
                let longest = Duration::from_millis((*DEADLINES.end()).into());
                (views.suspect.start.max(views.grant) * 2).clamp(DEADLINE, longest)
            }
            (None, Protocol::Ring) => DEADLINE,
        }
    }

    /// Returns how long a node may work on one step before it counts as hung.
    pub(crate) fn busy(&self) -> Duration {
        Duration::from_millis(self.busy.unwrap_or(30_000).into())
    }

    /// Lists the settings that a node reads only at its start, and whether a `file` changes each.
    pub(crate) fn changes(&self, file: &Tuning) -> [(&'static str, bool); 6] {
        // A key that the file omits is no change: an embedding program may have set it.
        let differs = |own, new: Option<u32>| new.is_some() && own != new;
        [
            ("`deadline`", differs(self.deadline, file.deadline)),
            ("`socket-buffer`", differs(self.socket_buffer, file.socket_buffer)),
            ("`busy`", self.busy() != file.busy()),
            ("`http`", file.http.is_some() && self.http != file.http),
            ("`answer-as-redis`", self.answer_as_redis != file.answer_as_redis),
            ("[limits]", self.limits.unwrap_or_default() != file.limits.unwrap_or_default()),
        ]
    }

    /// The deadline, if it is set.
    pub(crate) fn explicit_deadline(&self) -> Option<Duration> {
        self.deadline.map(|millis| Duration::from_millis(millis.into()))
    }
}

/// The table `[timeouts]`: the keys of [`TimeoutsConfig`], `deadline` and `busy`.
#[derive(Clone, Copy, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TimeoutsTable {
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    heartbeat: Option<u32>,
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    lease: Option<u32>,
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    grant: Option<u32>,
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    suspect: Option<u32>,
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    deadline: Option<u32>,
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    busy: Option<u32>,
}

impl TimeoutsTable {
    /// Builds the table from these settings, unless it would be empty.
    pub(super) fn of(timeouts: TimeoutsConfig, tuning: &Tuning) -> Option<Self> {
        let TimeoutsConfig { heartbeat, lease, grant, suspect } = timeouts;
        let Tuning { deadline, busy, .. } = *tuning;
        let table = TimeoutsTable { heartbeat, lease, grant, suspect, deadline, busy };
        (table != TimeoutsTable::default()).then_some(table)
    }

    /// Returns the timeouts that a [`Cluster`] holds.
    pub(super) fn config(&self) -> TimeoutsConfig {
        let TimeoutsTable { heartbeat, lease, grant, suspect, .. } = *self;
        TimeoutsConfig { heartbeat, lease, grant, suspect }
    }

    /// Returns an error message if these settings are invalid.
    pub(super) fn mistake(&self) -> Option<String> {
        let wrong =
            |key, millis: Option<u32>| Some(key).zip(millis.filter(|it| !DEADLINES.contains(it)));
        match wrong("deadline", self.deadline).or(wrong("busy", self.busy)) {
            Some((key, millis)) => Some(format!(
                "{key} = {millis} is not between {} and {} milliseconds; for seconds write \
                 the unit, as in \"2s\"",
                DEADLINES.start(),
                DEADLINES.end()
            )),
            None => self.config().mistake(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(protocol: &str, timeouts: &str) -> String {
        format!(
            "cluster = 1\nprotocol = \"{protocol}\"\n[timeouts]\n{timeouts}\n[[node]]\nid = 1\n\
             udp = \"127.0.0.1:1\"\nresp = \"127.0.0.1:2\"\nreplica = 0\ngateway = 1\ndoor = 2\n"
        )
    }

    #[test]
    fn the_memory_lowers_the_longest_value() {
        for (protocol, mib) in [("chain", 16), ("ring", 8)] {
            let text = file(protocol, "[limits]\nmemory = '512MiB'");
            let (cluster, tuning) = (Cluster::parse(&text).unwrap(), Tuning::parse(&text).unwrap());
            assert_eq!(tuning.value_bytes(&cluster), mib << 20);
        }
    }

    #[test]
    fn the_deadline_is_short_unless_failures_are_found_late() {
        for (protocol, timeouts, millis) in [
            ("chain", "", 2500),
            ("chain", "suspect = 1200", 2500),
            ("chain", "suspect = '5s'", 10_000),
            ("ring", "suspect = '5s'", 2500),
            ("chain", "suspect = '5s'\ndeadline = 800", 800),
            ("ring", "deadline = '0.8s'", 800),
        ] {
            let text = file(protocol, timeouts);
            let (cluster, tuning) = (Cluster::parse(&text).unwrap(), Tuning::parse(&text).unwrap());
            assert_eq!(tuning.deadline(&cluster).as_millis(), millis, "{text}");
            assert_eq!(Tuning::parse(&cluster.to_text_with(&tuning)).unwrap(), tuning);
            let rewritten = Cluster::with_store(&text, 1, &"ab".repeat(16)).unwrap();
            assert_eq!(Tuning::parse(&rewritten).unwrap(), tuning);
        }
        let refused = Cluster::parse(&file("chain", "deadline = 2")).unwrap_err().to_string();
        assert!(refused.contains("deadline = 2 is not between 100 and"), "{refused}");
    }
}
