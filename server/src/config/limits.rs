//! The limits of a node and of one command, transaction or script: the table `[limits]`.
//!
//! The default of `memory` is divided among the cluster's nodes that have the same host, unless the
//! node is alone in its cgroup. It ignores a cgroup's `memory.high`. Without a cgroup's limit, it
//! is enough for the sizes that `[limits]` sets.
//!
//! A node maps about 2 GiB besides its `memory` and its stores, and aborts if an allocation fails.
//! While a large value is written, each member of a chain needs about 3.5 times its size, and the
//! client's node one more copy unless it is the head. A large write needs further copies if it has
//! many short values, adds to a stream, comes from a script or travels without QUIC. A member with
//! less memory than the head holds fewer uncommitted bytes, so the rest of a burst must be resent.
//!
//! Below feature level 3, `memory` shrinks only the clients' buffers, and a command or reply that
//! exceeds them closes its connection. By default they hold at least 137 MiB of large commands and
//! replies.

use super::{Cluster, DoorConfig, NodeConfig, Protocol, Tuning, units};
use chainring_commands::limits::{Limits, Memory, READ_REPLY_BYTES};
use chainring_runtime::memory::{has_cgroup_to_itself, of_cgroup, of_machine};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The highest `memory`, in MiB. It also bounds the default, which a trace records as a setting.
const MOST_MEMORY: u32 = 16 << 20;

/// The table `[limits]`. Sizes are in bytes, and the time is in milliseconds.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct LimitsTable {
    #[serde(deserialize_with = "units::size", skip_serializing_if = "Option::is_none")]
    value_size: Option<u32>,
    #[serde(deserialize_with = "units::size", skip_serializing_if = "Option::is_none")]
    command_size: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    command_work: Option<u32>,
    #[serde(deserialize_with = "units::millis", skip_serializing_if = "Option::is_none")]
    script_time: Option<u32>,
    #[serde(deserialize_with = "units::size", skip_serializing_if = "Option::is_none")]
    script_memory: Option<u32>,
    /// In MiB.
    #[serde(deserialize_with = "units::optional_mib", skip_serializing_if = "Option::is_none")]
    pub memory: Option<u32>,
}

impl LimitsTable {
    /// Returns the limits, with the cluster's defaults for those that are not set.
    pub(crate) fn of(&self, cluster: &Cluster) -> Limits {
        let mut limits =
            if cluster.protocol == Protocol::Ring { Limits::RING } else { Limits::CHAIN };
        // A file that lowers `buffer-mib` is for a node with little memory.
        if cluster.door.waiting_mib < DoorConfig::default().waiting_mib {
            limits.command_bytes = cluster.door.limits().command_bytes.max(READ_REPLY_BYTES);
        }
        let or = |set: Option<u32>, usual| set.map_or(usual, |set| set as usize);
        limits.command_bytes = or(self.command_size, limits.command_bytes);
        // Whatever can be stored has to fit in a reply.
        limits.value_bytes = or(self.value_size, limits.value_bytes).min(limits.command_bytes / 2);
        limits.work = or(self.command_work, limits.work);
        limits.script_bytes = or(self.script_memory, limits.script_bytes);
        let time = self.script_time.map(|millis| Duration::from_millis(millis.into()));
        limits.script_time = time.unwrap_or(limits.script_time);
        limits
    }

    /// Returns a warning if the timeout `busy` lowers `script-time`. That is no mistake, since
    /// earlier releases start with such a file.
    pub(crate) fn warning(&self, busy: Duration) -> Option<String> {
        let most = busy.as_millis() / 2;
        let set = self.script_time.filter(|set| u128::from(*set) > most)?;
        Some(format!(
            "`script-time` is {set} ms, but scripts end after {most} ms, which is half of `busy`: \
             raise `busy` in [timeouts], or lower `script-time` in [limits]"
        ))
    }

    /// Returns the memory of node `id`, which runs in this process.
    pub(crate) fn memory_of(&self, cluster: &Cluster, tuning: &Tuning, id: u32) -> Memory {
        let machine = of_machine().unwrap_or(u64::MAX);
        let cgroup = of_cgroup().filter(|it| *it < machine);
        let is_alone = cgroup.is_some() && has_cgroup_to_itself();
        let nodes = if is_alone { 1 } else { nodes_beside(cluster, tuning, id) };
        self.memory_within(cluster.protocol, machine, cgroup, nodes)
    }

    /// Returns the setting or its default. Only under a cgroup's limit does the default lower a
    /// size that the file sets.
    fn memory_within(
        &self,
        protocol: Protocol,
        machine: u64,
        cgroup: Option<u64>,
        nodes: usize,
    ) -> Memory {
        let cgroup = cgroup.filter(|it| *it < machine);
        let all = cgroup.map_or(machine / 2, |it| it / 4 * 3);
        let offered = Memory(((all / nodes as u64) >> 20).min(MOST_MEMORY.into()) as u32);
        // A ring's value takes twice as much as a chain's.
        let copies = if protocol == Protocol::Ring { 2 } else { 1 };
        let value = copies * self.value_size.unwrap_or(0);
        let [command, script] = [self.command_size, self.script_memory].map(|it| it.unwrap_or(0));
        let needed = Memory::fitting(value, command, script);
        let default = if cgroup.is_some() { offered } else { offered.max(needed) };
        self.memory.map_or(default.max(Memory::LEAST), Memory)
    }

    /// Returns an error message if these settings are invalid.
    pub(super) fn mistake(&self, protocol: Protocol) -> Option<String> {
        let half = self.command_size.unwrap_or(Limits::CHAIN.command_bytes as u32) / 2;
        let value = match protocol {
            Protocol::Ring if half > 64 << 20 => (64 << 20, " bytes on a ring"),
            _ => (half, " bytes, which is half of command-size"),
        };
        // A log entry holds a command's writes and its reply, and has at most 768 MiB.
        let ranges = [
            ("command-size", self.command_size, 2 << 20, (360 << 20, " bytes")),
            ("value-size", self.value_size, 64 << 10, value),
            ("command-work", self.command_work, 140_000, (4_000_000_000, "")),
            ("script-time", self.script_time, 100, (600_000, " milliseconds")),
            ("script-memory", self.script_memory, 32 << 20, (2 << 30, " bytes")),
            ("memory", self.memory, Memory::LEAST.0, (MOST_MEMORY, " MiB")),
        ];
        ranges.into_iter().find_map(|(key, set, least, (most, unit))| {
            let set = set.filter(|set| !(least..=most).contains(set))?;
            Some(format!("{key} = {set} is not between {least} and {most}{unit}"))
        })
    }
}

/// Returns a warning if a node plans for more memory than this process can have.
pub(crate) fn memory_warning(memory: Memory) -> Option<String> {
    let offers = [(of_machine(), "this machine has"), (of_cgroup(), "its cgroup allows")];
    let (bytes, who) = offers.into_iter().filter_map(|(bytes, who)| Some((bytes?, who))).min()?;
    (u64::from(memory.0) << 20 > bytes).then(|| {
        format!(
            "`memory` is {} MiB, but {who} only {} MiB, so the node may be killed: lower `memory` \
             in [limits] (to {} MiB at the least), or give it more",
            memory.0,
            bytes >> 20,
            Memory::LEAST.0
        )
    })
}

/// Counts the nodes on the machine of node `id`, by their hosts as the cluster file names them.
fn nodes_beside(cluster: &Cluster, tuning: &Tuning, id: u32) -> usize {
    let host = |node: &NodeConfig| {
        let address = tuning.addresses(node).udp;
        match address.socket().map(|it| it.ip()) {
            Some(ip) if ip.is_unspecified() => None,
            Some(ip) if ip.is_loopback() => Some("localhost".to_string()),
            _ => Some(address.host().to_lowercase()),
        }
    };
    let Some(own) = cluster.node(id).ok().and_then(host) else { return 1 };
    cluster.nodes.iter().filter_map(host).filter(|it| *it == own).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_with_one_host_name_share_a_machine() {
        let node = |(id, host): (u32, &str)| {
            format!(
                "[[node]]\nid = {id}\nudp = '{host}:70{id}'\nresp = '127.0.0.1:80{id}'\n\
                 replica = {id}\ngateway = 1{id}\ndoor = 2{id}\n"
            )
        };
        let nodes =
            String::from_iter((1..).zip(["a", "a", "b", "localhost", "127.0.0.2"]).map(node));
        let text = format!("cluster = 1\nprotocol = 'chain'\n{nodes}");
        let (cluster, tuning) = (Cluster::parse(&text).unwrap(), Tuning::parse(&text).unwrap());
        assert_eq!([1, 3, 4].map(|id| nodes_beside(&cluster, &tuning, id)), [2, 1, 2]);
    }

    fn limits(protocol: &str, table: &str) -> Result<Limits, String> {
        let text = format!(
            "cluster = 1\nprotocol = '{protocol}'\n[limits]\n{table}\n[[node]]\nid = 1\n\
             udp = '127.0.0.1:1'\nresp = '127.0.0.1:2'\nreplica = 0\ngateway = 1\ndoor = 2\n"
        );
        let cluster = Cluster::parse(&text).map_err(|error| error.to_string())?;
        let rewritten = cluster.to_text_with(&Tuning::parse(&text).unwrap());
        Ok(Tuning::parse(&rewritten).unwrap().limits.unwrap().of(&cluster))
    }

    #[test]
    fn the_default_memory_follows_the_machine_and_the_limits_that_are_set() {
        for (table, cgroup, nodes, mib) in [
            ("", None, 4, 1024),
            ("", Some(u64::MAX), 1, 4096),
            ("", Some(1 << 30), 1, 768),
            ("", Some(1 << 30), 3, 384),
            ("command-size = '100MiB'", None, 4, 1657),
            ("script-memory = '128MiB'", Some(512 << 20), 1, 384),
            ("value-size = '56MiB'", None, 4, 1153),
            ("command-size = '100MiB'\nmemory = '512MiB'", None, 3, 512),
            ("memory = '64GiB'", None, 1, 65_536),
        ] {
            let table: LimitsTable = toml::from_str(table).unwrap();
            assert_eq!(table.memory_within(Protocol::Chain, 8 << 30, cgroup, nodes), Memory(mib));
        }
        let table: LimitsTable = toml::from_str("value-size = '56MiB'").unwrap();
        assert_eq!(table.memory_within(Protocol::Ring, 8 << 30, None, 4), Memory(2049));
        assert_eq!(table.memory_within(Protocol::Ring, u64::MAX, None, 1), Memory(MOST_MEMORY));
    }

    #[test]
    fn limits_have_defaults_and_ranges() {
        assert_eq!(
            [limits("chain", ""), limits("ring", "")],
            [Ok(Limits::CHAIN), Ok(Limits::RING)]
        );
        let small = limits("chain", "script-time = '2s'\n[clients]\nbuffer-mib = 16").unwrap();
        assert_eq!((small.command_bytes, small.value_bytes), (16 << 20, 8 << 20));
        assert_eq!(small.script_time.as_secs(), 2);
        assert_eq!(limits("chain", "value-size = '128 MiB'").unwrap().value_bytes, 128 << 20);
        for (protocol, table, why) in [
            ("chain", "value-size = '129 MiB'", "half of command-size"),
            ("chain", "memory = '100MiB'", "memory = 100 is not between 384 and"),
            ("ring", "value-size = '65 MiB'", "bytes on a ring"),
            ("chain", "script-time = 10", "script-time = 10 is not between 100 and"),
        ] {
            assert!(limits(protocol, table).unwrap_err().contains(why), "{table}");
        }
    }
}
