//! `CLUSTER`: lets client libraries in cluster mode find a live node.
//!
//! A cluster-mode client library asks which node owns each of the 16,384 hash slots, sends each
//! command to the owner of its key's slot, and asks another node when the owner dies. Here every
//! node serves every key, so the reply is a single range of all slots, with one node as master and
//! the others as replicas. Failed nodes are omitted, which moves clients to a live node.
//!
//! - **Only one master is reported**, because libraries combine all masters' replies to `DBSIZE`,
//!   `KEYS` and `SCAN`, and each node answers these for the whole cluster.
//! - **All members report the same master**: the live member with the lowest address. Libraries
//!   that ask several nodes follow the majority. (A non-member also lists itself. A node that
//!   cannot reach a majority lists only the other nodes.)
//! - **The other nodes are reported as replicas**, to which a library may send reads. They serve
//!   reads and writes just like the master: no node ever replies `MOVED` or `ASK`.
//!
//! `CLUSTER NODES` is omitted on purpose: if it succeeds, some clients switch to cluster mode
//! automatically, and then reject commands that they otherwise accept.
//!
//! The reported addresses are the same as for [`SENTINEL`](super::sentinel). `INFO` still reports
//! `cluster_enabled:0`, because some programs use that field to decide whether to use hash slots.

use super::sentinel::{others, own};
use crate::address::Address;
use crate::resp::command::{Action, Call, Command, HELP, LOCAL};
use crate::resp::syntax::{Argument, Kind, map};
use crate::resp::words::check_length;
use chainring_commands::Reply;
use chainring_commands::limits::KEY_BYTES;
use std::collections::BTreeSet;
use std::net::IpAddr;
use xxhash_rust::xxh3::xxh3_128;

const ROW: Command = Command { flags: LOCAL, group: "cluster", since: "3.0.0", ..Command::NEW };

pub(super) const CLUSTER: Command = Command {
    name: "CLUSTER",
    arity: -2,
    summary: "Lets client libraries in cluster mode find a live node.",
    differs: Some((
        "CLUSTER",
        "one node has all slots, the others are its replicas, and every node serves every key; no \
         `MOVED` or `ASK`",
    )),
    subcommands: &[INFO, KEYSLOT, MYID, SHARDS, SLOTS, HELP],
    ..ROW
};

const INFO: Command = Command {
    name: "INFO",
    arity: 2,
    summary: "Returns the cluster's state and size. The state is `fail` on a node that cannot \
        reach a majority.",
    run: |call| Ok(Action::Reply(Reply::verbatim(Nodes::of(call).info()))),
    ..ROW
};

const KEYSLOT: Command = Command {
    name: "KEYSLOT",
    arity: 3,
    summary: "Returns the hash slot that Redis would use for a key. Chainring does not use slots.",
    arguments: &[Argument::new("key", Kind::Text)],
    run: |call| {
        check_length("key", call.words[2], KEY_BYTES)?;
        Ok(Action::Reply(Reply::Integer(slot(call.words[2]).into())))
    },
    ..ROW
};

const MYID: Command = Command {
    name: "MYID",
    arity: 2,
    summary: "Returns this node's 40-digit id.",
    run: |call| Ok(Action::Reply(Reply::text(id(&own(call))))),
    ..ROW
};

const SHARDS: Command = Command {
    name: "SHARDS",
    arity: 2,
    since: "7.0.0",
    summary: "Returns the live nodes as one shard: a master with all slots, and its replicas.",
    run: |call| Ok(Action::Reply(Nodes::of(call).shards())),
    ..ROW
};

const SLOTS: Command = Command {
    name: "SLOTS",
    arity: 2,
    summary: "Returns the live nodes as the owners of slots 0 to 16383, the master first.",
    run: |call| Ok(Action::Reply(Nodes::of(call).slots())),
    ..ROW
};

pub(super) const READONLY: Command = Command {
    name: "READONLY",
    summary: "Returns `OK` and has no effect: every node accepts reads and writes.",
    run: |_| Ok(Action::Reply(Reply::OK)),
    ..ROW
};

pub(super) const READWRITE: Command = Command {
    name: "READWRITE",
    summary: "The same as READONLY.",
    run: |_| Ok(Action::Reply(Reply::OK)),
    ..ROW
};

/// The number of hash slots in Redis Cluster.
const SLOT_COUNT: u16 = 16_384;

/// The cluster's topology as this node reports it.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Nodes {
    /// This node's address.
    own: Address,
    /// The nodes believed to be alive. The first is reported as the master.
    all: Vec<Address>,
    is_cut_off: bool,
}

impl Nodes {
    fn of(call: &Call<'_>) -> Self {
        let mut gone = call.service.gone();
        gone.extend(call.shared.mode.chains().iter().flat_map(|it| it.node().out_of_contact()));
        let mut nodes = Nodes::live(own(call), others(call), &gone);
        if call.service.is_cut_off() {
            nodes.is_cut_off = true;
            nodes.all.retain(|node| *node != nodes.own);
        }
        nodes
    }

    /// Lists this node and the others that are not in `gone`, sorted by address.
    fn live(own: Address, others: Vec<(u32, Address)>, gone: &BTreeSet<u32>) -> Self {
        let others = others.into_iter().filter(|(node, _)| !gone.contains(node));
        let mut all: Vec<_> = others.map(|(_, address)| address).chain([own.clone()]).collect();
        all.sort_unstable();
        Nodes { own, all, is_cut_off: false }
    }

    /// Builds the reply to `CLUSTER SLOTS`.
    fn slots(&self) -> Reply {
        if self.all.is_empty() {
            return Reply::Array(Vec::new());
        }
        let node = |node: &Address| {
            let nothing_more = Reply::Map(Vec::new());
            Reply::Array(vec![ip(node), port(node), Reply::text(id(node)), nothing_more])
        };
        let range = range().into_iter().chain(self.all.iter().map(node));
        Reply::Array(vec![Reply::Array(range.collect())])
    }

    /// Builds the reply to `CLUSTER SHARDS`.
    fn shards(&self) -> Reply {
        let node = |(number, node): (usize, &Address)| {
            map(vec![
                ("id", Reply::text(id(node))),
                ("port", port(node)),
                ("ip", ip(node)),
                ("endpoint", ip(node)),
                ("role", Reply::text(if number == 0 { "master" } else { "replica" })),
                ("replication-offset", Reply::Integer(0)),
                ("health", Reply::text("online")),
            ])
        };
        let nodes = self.all.iter().enumerate().map(node).collect();
        let slots = Reply::Array(range().into());
        Reply::Array(vec![map(vec![("slots", slots), ("nodes", Reply::Array(nodes))])])
    }

    /// Builds the reply to `CLUSTER INFO`.
    fn info(&self) -> String {
        let (state, failed) = if self.is_cut_off { ("fail", SLOT_COUNT) } else { ("ok", 0) };
        let lines = [
            ("cluster_state", state.to_string()),
            ("cluster_slots_assigned", SLOT_COUNT.to_string()),
            ("cluster_slots_ok", (SLOT_COUNT - failed).to_string()),
            ("cluster_slots_pfail", "0".to_string()),
            ("cluster_slots_fail", failed.to_string()),
            ("cluster_known_nodes", self.all.len().to_string()),
            ("cluster_size", "1".to_string()),
        ];
        lines.map(|(name, value)| format!("{name}:{value}\r\n")).concat()
    }
}

/// Returns the first and the last slot.
fn range() -> [Reply; 2] {
    [Reply::Integer(0), Reply::Integer((SLOT_COUNT - 1).into())]
}

fn ip(node: &Address) -> Reply {
    Reply::text(node.host())
}

fn port(node: &Address) -> Reply {
    Reply::Integer(node.port().into())
}

/// Derives a node's id of 40 hex digits from its address, so that all nodes agree on it.
fn id(node: &Address) -> String {
    let host = match node.socket().map(|socket| socket.ip()) {
        Some(IpAddr::V4(ip)) => ip.to_ipv6_mapped().into(),
        Some(IpAddr::V6(ip)) => ip.into(),
        None => xxh3_128(node.host().as_bytes()),
    };
    format!("{host:032x}{:08x}", node.port())
}

/// Computes Redis's slot of a key: the CRC-16/XMODEM of its hash tag, or of the whole key if it has
/// none.
fn slot(key: &[u8]) -> u16 {
    let of_braces = || {
        let begin = key.iter().position(|byte| *byte == b'{')? + 1;
        let length = key[begin..].iter().position(|byte| *byte == b'}')?;
        (length > 0).then(|| &key[begin..begin + length])
    };
    let add_bit = |sum: u16| if sum & 0x8000 == 0 { sum << 1 } else { (sum << 1) ^ 0x1021 };
    let add =
        |sum: u16, byte: &u8| (0..8).fold(sum ^ (u16::from(*byte) << 8), |sum, _| add_bit(sum));
    of_braces().unwrap_or(key).iter().fold(0, add) % SLOT_COUNT
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::tests::reply_to;

    fn address(text: &str) -> Address {
        text.parse().expect("an address")
    }

    /// Returns the topology that node 2 of a three-node cluster reports when the nodes in `gone`
    /// have failed.
    fn reported(gone: &[u32]) -> Nodes {
        let others = [(1, "10.0.0.1:6379"), (3, "10.0.0.3:6379")];
        let others = others.map(|(node, at)| (node, address(at))).to_vec();
        Nodes::live(address("10.0.0.2:6379"), others, &gone.iter().copied().collect())
    }

    #[test]
    fn the_lowest_address_is_the_master_until_it_is_gone() {
        let all = |gone: &[u32]| -> Vec<String> {
            reported(gone).all.iter().map(|at| at.host()).collect()
        };
        assert_eq!(all(&[]), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
        assert_eq!(all(&[1]), ["10.0.0.2", "10.0.0.3"]);
        assert_eq!(all(&[1, 3]), ["10.0.0.2"]);
    }

    /// The expected hash slots are Redis's replies for the same keys.
    #[test]
    fn slots_are_those_of_redis() {
        let slots = [("foo", 12182), ("123456789", 12739), ("a{foo}b", 12182), ("{}foo", 9500)];
        for (key, slot) in slots {
            assert_eq!(reply_to(&format!("CLUSTER KEYSLOT {key}")), format!("Integer({slot})"));
        }
    }
}
