//! `CLUSTER`: tells client libraries in cluster mode where to send commands.
//!
//! Such a library asks which node owns each of the 16,384 hash slots, sends each command to the
//! owner of its key's slot, and asks another node when the owner dies. Here every node serves every
//! key, so no node ever replies `MOVED` or `ASK`, and a client with an old map is only slower.
//! Failed nodes are omitted, which moves clients to a live node. All members report the same
//! masters, because libraries that ask several nodes follow the majority. (A non-member also lists
//! itself. A node that cannot reach a majority lists only the other nodes.)
//!
//! **By default there is one shard**, whose master is the live node with the lowest address.
//! Libraries combine all masters' replies to `DBSIZE`, `KEYS` and `SCAN`, and each node answers
//! these for the whole cluster. `CLUSTER NODES` is refused and `INFO` says `cluster_enabled:0`,
//! because some clients would switch to cluster mode by themselves, and then reject commands.
//!
//! **With `cluster-mode`, each chain is a shard**, whose master is its live node with the lowest
//! number. Commands without keys then cover one chain: see [`Scope`](crate::resp::scope::Scope).
//!
//! The reported addresses are the same as for [`SENTINEL`](super::sentinel).

use super::sentinel::{others, own};
use crate::address::Address;
use crate::resp::command::{Action, Call, Command, HELP, LOCAL, unknown_subcommand};
use crate::resp::executor::Executor;
use crate::resp::syntax::{Argument, Kind, map};
use crate::resp::words::check_length;
use chainring_commands::Reply;
use chainring_commands::internal::cold;
use chainring_commands::limits::KEY_BYTES;
use chainring_commands::shard_map::{SLOTS as SLOT_COUNT, slot};
use std::collections::BTreeMap;
use std::net::IpAddr;
use xxhash_rust::xxh3::xxh3_128;

const ROW: Command = Command { flags: LOCAL, group: "cluster", since: "3.0.0", ..Command::NEW };

pub(super) const CLUSTER: Command = Command {
    name: "CLUSTER",
    arity: -2,
    summary: "Tells client libraries in cluster mode where to send commands.",
    differs: Some((
        "CLUSTER",
        "one node has all slots, unless `cluster-mode` makes each chain a shard; every node serves \
         every key; no `MOVED` or `ASK`",
    )),
    subcommands: &[INFO, KEYSLOT, MYID, NODES, SHARDS, SLOTS, HELP],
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
    summary: "Returns a key's hash slot, which is the same as in Redis.",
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

const NODES: Command = Command {
    name: "NODES",
    arity: 2,
    summary: "With `cluster-mode`, returns a line for each live node. Otherwise it is unknown.",
    run: |call| match call.shared.mode.chains().and_then(Executor::slot_ranges) {
        Some(_) => Ok(Action::Reply(Reply::verbatim(Nodes::of(call).lines()))),
        None => Err(unknown_subcommand(call.command, call.words[1])),
    },
    ..ROW
};

const SHARDS: Command = Command {
    name: "SHARDS",
    arity: 2,
    since: "7.0.0",
    summary: "Returns the shards, each with its slots, its master and its other live nodes.",
    run: |call| Ok(Action::Reply(Nodes::of(call).shards())),
    ..ROW
};

const SLOTS: Command = Command {
    name: "SLOTS",
    arity: 2,
    summary: "Returns the ranges of slots, each with its live nodes, the master first.",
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

/// The cluster's topology as this node reports it.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Nodes {
    /// This node's address.
    own: Address,
    shards: Vec<Shard>,
    /// The number of the map of the keys.
    epoch: u32,
    /// Whether this node is cut off, or some slots have no chain that serves.
    has_failed: bool,
}

#[derive(Clone, Debug, Eq, PartialEq)]
struct Shard {
    /// The first and the last slot of each range.
    slots: Vec<(u16, u16)>,
    /// The nodes believed to be alive, if any are. The first is reported as the master.
    nodes: Vec<Address>,
}

impl Nodes {
    fn of(call: &Call<'_>) -> Self {
        let (executor, gone) = (call.shared.mode.chains(), call.unusable_nodes());
        let (own, is_cut_off, mut all) = (own(call), call.service.is_cut_off(), others(call));
        // The others do not list this node.
        let chains = executor.map(|it| it.node().nodes()).unwrap_or_default();
        let listed = call.service.doors().others;
        let own_id = chains.keys().copied().find(|id| listed.iter().all(|it| it.0 != *id));
        let mut live = all.clone();
        live.retain(|(node, _)| !gone.contains(node));
        all.push((own_id.unwrap_or(0), own.clone()));
        live.extend(all.last().filter(|_| !is_cut_off).cloned());
        let shards = match executor.and_then(Executor::slot_ranges) {
            Some(ranges) => by_chain(&ranges, &chains, [live, all].map(BTreeMap::from_iter)),
            None => vec![single(live)],
        };
        let epoch = executor.map_or(0, |it| it.events().maps.number());
        Nodes { own, shards, epoch, has_failed: is_cut_off || call.lacks_a_shard() }
    }

    /// Builds the reply to `CLUSTER SLOTS`.
    fn slots(&self) -> Reply {
        let node = |node: &Address| {
            let nothing_more = Reply::Map(Vec::new());
            Reply::Array(vec![ip(node), port(node), Reply::text(id(node)), nothing_more])
        };
        let served = self.shards.iter().filter(|shard| !shard.nodes.is_empty());
        let mut ranges =
            Vec::from_iter(served.flat_map(|it| it.slots.iter().map(move |range| (range, it))));
        cold::sort_by_key(&mut ranges, |(range, _)| **range);
        let entry = |(range, shard): (_, &Shard)| {
            Reply::Array(ends(range).into_iter().chain(shard.nodes.iter().map(node)).collect())
        };
        Reply::Array(ranges.into_iter().map(entry).collect())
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
        let shard = |shard: &Shard| {
            let nodes = shard.nodes.iter().enumerate().map(node).collect();
            let slots = shard.slots.iter().flat_map(ends).collect();
            map(vec![("slots", Reply::Array(slots)), ("nodes", Reply::Array(nodes))])
        };
        Reply::Array(self.shards.iter().map(shard).collect())
    }

    /// Builds the reply to `CLUSTER NODES`. There is no cluster bus, so its port is 0.
    fn lines(&self) -> String {
        let mut text = String::new();
        for (shard, node) in
            self.shards.iter().flat_map(|it| it.nodes.iter().map(move |node| (it, node)))
        {
            let (master, myself) =
                (&shard.nodes[0], if *node == self.own { "myself," } else { "" });
            let role =
                if node == master { "master -".into() } else { format!("slave {}", id(master)) };
            let (host, port, epoch) = (node.host(), node.port(), self.epoch);
            text += &format!("{} {host}:{port}@0 {myself}{role} 0 0 {epoch} connected", id(node));
            for (first, last) in shard.slots.iter().filter(|_| node == master) {
                text +=
                    &if first == last { format!(" {first}") } else { format!(" {first}-{last}") };
            }
            text.push('\n');
        }
        text
    }

    /// Builds the reply to `CLUSTER INFO`.
    fn info(&self) -> String {
        let (state, failed) = if self.has_failed { ("fail", SLOT_COUNT) } else { ("ok", 0) };
        let nodes: usize = self.shards.iter().map(|shard| shard.nodes.len()).sum();
        let size = self.shards.iter().filter(|shard| !shard.slots.is_empty()).count();
        let lines = [
            ("cluster_state", state.to_string()),
            ("cluster_slots_assigned", SLOT_COUNT.to_string()),
            ("cluster_slots_ok", (SLOT_COUNT - failed).to_string()),
            ("cluster_slots_pfail", "0".to_string()),
            ("cluster_slots_fail", failed.to_string()),
            ("cluster_known_nodes", nodes.to_string()),
            ("cluster_size", size.to_string()),
        ];
        lines.map(|(name, value)| format!("{name}:{value}\r\n")).concat()
    }
}

/// Makes one shard of all live nodes.
fn single(live: Vec<(u32, Address)>) -> Shard {
    let mut nodes = Vec::from_iter(live.into_iter().map(|(_, address)| address));
    cold::sort(&mut nodes);
    Shard { slots: vec![(0, SLOT_COUNT - 1)], nodes }
}

/// Makes a shard of each chain, from its `live` nodes. A chain that has none keeps its slots at its
/// dead ones, since a library that was told otherwise would never ask that chain again. Libraries
/// refuse a cluster with unserved slots, so those of an unknown chain go to the first shard.
fn by_chain(
    ranges: &[(u16, u16, u32)],
    chains: &BTreeMap<u32, usize>,
    [live, all]: [BTreeMap<u32, Address>; 2],
) -> Vec<Shard> {
    let mut shards = BTreeMap::new();
    for &chain in chains.values() {
        let among = |addresses: &BTreeMap<u32, Address>| {
            let own = addresses.iter().filter(|(node, _)| chains.get(node) == Some(&chain));
            Some(Vec::from_iter(own.map(|(_, it)| it.clone()))).filter(|nodes| !nodes.is_empty())
        };
        let has_slots = ranges.iter().any(|range| range.2 as usize == chain);
        if let Some(nodes) = among(&live).or_else(|| among(&all).filter(|_| has_slots)) {
            shards.insert(chain, Shard { slots: Vec::new(), nodes });
        }
    }
    for &(first, last, chain) in ranges {
        let chain = Some(chain as usize).filter(|chain| shards.contains_key(chain));
        let chain = chain.or(shards.keys().next().copied());
        chain
            .and_then(|it| shards.get_mut(&it))
            .into_iter()
            .for_each(|it| it.slots.push((first, last)));
    }
    shards.into_values().collect()
}

fn ends((first, last): &(u16, u16)) -> [Reply; 2] {
    [first, last].map(|slot| Reply::Integer((*slot).into()))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::tests::reply_to;

    fn address(text: &str) -> Address {
        text.parse().expect("an address")
    }

    fn live(nodes: &[u32]) -> Vec<(u32, Address)> {
        nodes.iter().map(|node| (*node, address(&format!("10.0.0.{node}:6379")))).collect()
    }

    #[test]
    fn the_lowest_address_is_the_master_of_a_single_shard() {
        let hosts = single(live(&[3, 1, 2])).nodes.into_iter().map(|at| at.host());
        assert_eq!(Vec::from_iter(hosts), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    }

    #[test]
    fn a_chain_without_live_nodes_keeps_its_slots_and_an_unknown_one_does_not() {
        let chains = BTreeMap::from([(1, 0), (2, 0), (3, 0), (4, 1)]);
        let ranges = [(0, 9, 1), (10, 10, 2), (11, 16383, 0)];
        let addresses = [live(&[2, 3]), live(&[1, 2, 3, 4])].map(BTreeMap::from_iter);
        let shards = by_chain(&ranges, &chains, addresses);
        let nodes = Nodes { own: address("10.0.0.3:6379"), shards, epoch: 7, has_failed: false };
        let lines = nodes.lines().replace(&id(&address("10.0.0.2:6379")), "TWO");
        let lines = Vec::from_iter(lines.lines().map(|line| line.split_once(' ').unwrap().1));
        let expected = [
            "10.0.0.2:6379@0 master - 0 0 7 connected 10 11-16383",
            "10.0.0.3:6379@0 myself,slave TWO 0 0 7 connected",
            "10.0.0.4:6379@0 master - 0 0 7 connected 0-9",
        ];
        assert_eq!(lines, expected);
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
