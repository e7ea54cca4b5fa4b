//! `CLUSTER`: tells client libraries in cluster mode where to send commands.
//!
//! Such a library asks which node owns each of the 16,384 hash slots, sends each command to the
//! owner of its key's slot, and asks another node when the owner dies. Here every node serves every
//! key, so no node ever replies `MOVED` or `ASK`, and a client with an old map is only slower.
//! Failed nodes are omitted, which moves clients to a live node. A node that is
//! [not ready](Unready) is a master only if no other node of its shard is. All members report the
//! same masters, because libraries that ask several nodes follow the majority. (A node that cannot
//! reach a majority lists only the other nodes.)
//!
//! **By default there is one shard**, whose master is the ready node with the lowest address.
//! Libraries combine all masters' replies to `DBSIZE`, `KEYS` and `SCAN`, and each node answers
//! these for the whole cluster. `CLUSTER NODES` is refused and `INFO` says `cluster_enabled:0`,
//! because some clients would switch to cluster mode by themselves, and then reject commands.
//!
//! **With `cluster-mode`, each chain is a shard**, whose master is its ready node with the lowest
//! number. Commands without keys then cover one chain: see [`Scope`](crate::resp::scope::Scope).
//!
//! The reported addresses are the same as for [`SENTINEL`](super::sentinel).

use super::sentinel::{others, own};
use crate::address::Address;
use crate::resp::backend::Unready;
use crate::resp::command::{Action, Call, Command, CommandResult, HELP, LOCAL};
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
    summary: "With `cluster-mode`, returns a line for each live node. Otherwise it is refused.",
    run: |call| match call.shared.mode.chains().and_then(Executor::slot_ranges) {
        Some(_) => Ok(Action::Reply(Reply::verbatim(Nodes::of(call).lines()))),
        None => Err(Reply::error(
            "ERR unknown subcommand 'NODES' unless the cluster file has `cluster-mode = true`: use \
             CLUSTER SLOTS or CLUSTER SHARDS, or see docs/operating/growing.md",
        )),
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
    summary: "Marks the connection as a cluster client's, whose `PUBSUB` counts each subscriber at \
        one node only. The node still accepts reads and writes.",
    run: |call| set_readonly(call, true),
    ..ROW
};

pub(super) const READWRITE: Command = Command {
    name: "READWRITE",
    summary: "Undoes READONLY.",
    run: |call| set_readonly(call, false),
    ..ROW
};

fn set_readonly(call: &mut Call<'_>, is_readonly: bool) -> CommandResult {
    call.settings.is_readonly = is_readonly;
    Ok(Action::Reply(Reply::OK))
}

/// Returns whether this node reports itself as a master.
pub(super) fn is_master(call: &Call<'_>) -> bool {
    let Nodes { own, shards, .. } = Nodes::of(call);
    shards.iter().any(|shard| shard.nodes.first().is_some_and(|node| node.address == own))
}

/// The cluster's topology as this node reports it.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Nodes {
    /// This node's address.
    own: Address,
    shards: Vec<Shard>,
    /// The number of the map of the keys.
    epoch: u32,
    /// The number of slots whose chain has no node that serves.
    failed_slots: u16,
}

#[derive(Clone, Debug, Eq, PartialEq)]
struct Shard {
    /// The first and the last slot of each range.
    slots: Vec<(u16, u16)>,
    /// The nodes believed to be alive, if any are. The first is reported as the master.
    nodes: Vec<Node>,
}

#[derive(Clone, Debug, Eq, PartialEq)]
struct Node {
    address: Address,
    health: Health,
    /// Its commit index, as far as this node knows.
    offset: u64,
}

/// A node's state in the words of `CLUSTER SHARDS`, from best to worst.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Health {
    Online,
    Loading,
    Failed,
}

impl Nodes {
    fn of(call: &Call<'_>) -> Self {
        let executor = call.shared.mode.chains();
        let chains = executor.map(|it| it.node().nodes()).unwrap_or_default();
        // The others do not list this node.
        let listed = call.service.doors().others;
        let own_id = chains.keys().copied().find(|id| listed.iter().all(|it| it.0 != *id));
        let unready = call.shared.mode.unready(&**call.service);
        let mut all = other_nodes(call);
        let health = match unready {
            None => Health::Online,
            Some(Unready::CutOff) => Health::Failed,
            Some(_) => Health::Loading,
        };
        let own = own(call);
        let offset = call.shared.mode.offset();
        all.push((own_id.unwrap_or(0), Node { address: own.clone(), health, offset }));
        let ranges = executor.and_then(Executor::slot_ranges);
        let shards = match &ranges {
            Some(ranges) => by_chain(ranges, &chains, &cold::map(all)),
            None => vec![single(all)],
        };
        let is_cut_off = unready == Some(Unready::CutOff);
        let failed_slots = if is_cut_off { SLOT_COUNT } else { call.unserved_slots() };
        let epoch = executor.map_or(0, |it| it.events().maps.number());
        Nodes { own, shards, epoch, failed_slots }
    }

    /// Builds the reply to `CLUSTER SLOTS`, which cannot tell a node's health. So it has only the
    /// nodes that are as well as their master.
    fn slots(&self) -> Reply {
        let node = |Node { address, .. }: &Node| {
            let nothing_more = Reply::Map(Vec::new());
            Reply::Array(vec![ip(address), port(address), Reply::text(id(address)), nothing_more])
        };
        let served = self.shards.iter().filter(|shard| !shard.nodes.is_empty());
        let mut ranges =
            Vec::from_iter(served.flat_map(|it| it.slots.iter().map(move |range| (range, it))));
        cold::sort_by_key(&mut ranges, |(range, _)| **range);
        let entry = |(range, shard): (_, &Shard)| {
            let best = shard.nodes.iter().filter(|it| it.health == shard.nodes[0].health);
            Reply::Array(ends(range).into_iter().chain(best.map(node)).collect())
        };
        Reply::Array(ranges.into_iter().map(entry).collect())
    }

    /// Builds the reply to `CLUSTER SHARDS`.
    fn shards(&self) -> Reply {
        let node = |(number, Node { address, health, offset }): (usize, &Node)| {
            let health = match health {
                Health::Online => "online",
                Health::Loading => "loading",
                Health::Failed => "fail",
            };
            map(vec![
                ("id", Reply::text(id(address))),
                ("port", port(address)),
                ("ip", ip(address)),
                ("endpoint", ip(address)),
                ("role", Reply::text(if number == 0 { "master" } else { "replica" })),
                ("replication-offset", Reply::Integer(offset.cast_signed())),
                ("health", Reply::text(health)),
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
        for shard in &self.shards {
            for node in &shard.nodes {
                text += &self.line(shard, node);
            }
        }
        text
    }

    fn line(&self, shard: &Shard, Node { address, health, .. }: &Node) -> String {
        let master = &shard.nodes[0].address;
        let myself = if *address == self.own { "myself," } else { "" };
        let role = if address == master { "master" } else { "slave" };
        let its_master = if address == master { "-".to_string() } else { id(master) };
        let (fail, link) = match health {
            Health::Failed => (",fail", "disconnected"),
            Health::Online | Health::Loading => ("", "connected"),
        };
        let at = format!("{} {}:{}@0", id(address), address.host(), address.port());
        let mut text = format!("{at} {myself}{role}{fail} {its_master} 0 0 {} {link}", self.epoch);
        for (first, last) in shard.slots.iter().filter(|_| address == master) {
            text += &if first == last { format!(" {first}") } else { format!(" {first}-{last}") };
        }
        text + "\n"
    }

    /// Builds the reply to `CLUSTER INFO`.
    fn info(&self) -> String {
        let failed = self.failed_slots;
        let nodes: usize = self.shards.iter().map(|shard| shard.nodes.len()).sum();
        let size = self.shards.iter().filter(|shard| !shard.slots.is_empty()).count();
        let lines = [
            ("cluster_state", if failed > 0 { "fail" } else { "ok" }.to_string()),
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

/// Lists the other nodes, each with its number.
fn other_nodes(call: &Call<'_>) -> Vec<(u32, Node)> {
    let unusable = call.unusable_nodes();
    let peers = call.executor().map(|it| it.node().peers()).unwrap_or_default();
    // Without cluster mode, nodes announce no index, and this node's stands for theirs.
    let own_offset = call.shared.mode.offset();
    let node = |(id, address)| {
        let peer = peers.get(&id);
        let health = match peer {
            _ if unusable.contains(&id) => Health::Failed,
            Some(peer) if !peer.is_ready => Health::Loading,
            Some(_) | None => Health::Online,
        };
        let offset = peer.and_then(|peer| peer.committed).unwrap_or(own_offset);
        (id, Node { address, health, offset })
    };
    others(&**call.service).into_iter().map(node).collect()
}

/// Makes one shard of all live nodes.
fn single(all: Vec<(u32, Node)>) -> Shard {
    let mut nodes = Vec::from_iter(all.into_iter().map(|(_, node)| node));
    nodes.retain(|node| node.health != Health::Failed);
    cold::sort_by_key(&mut nodes, |node| (node.health, node.address.clone()));
    Shard { slots: vec![(0, SLOT_COUNT - 1)], nodes }
}

/// Makes a shard of each chain, from its live nodes. A chain that has none keeps its slots at its
/// dead ones, since a library that was told otherwise would never ask that chain again. Libraries
/// refuse a cluster with unserved slots, so those of an unknown chain go to the first shard.
fn by_chain(
    ranges: &[(u16, u16, u32)],
    chains: &BTreeMap<u32, usize>,
    all: &BTreeMap<u32, Node>,
) -> Vec<Shard> {
    let mut shards = BTreeMap::new();
    for &chain in chains.values() {
        let own = all.iter().filter(|(node, _)| chains.get(node) == Some(&chain));
        let mut nodes = Vec::from_iter(own.map(|(_, node)| node.clone()));
        cold::sort_by_key(&mut nodes, |node| node.health);
        let has_slots = ranges.iter().any(|range| range.2 as usize == chain);
        if !has_slots || nodes.iter().any(|node| node.health != Health::Failed) {
            nodes.retain(|node| node.health != Health::Failed);
        }
        if !nodes.is_empty() {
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
    use super::Health::{Failed, Loading, Online};
    use super::*;
    use crate::resp::commands::tests::reply_to;

    fn address(text: &str) -> Address {
        text.parse().expect("an address")
    }

    fn nodes(healths: &[(u32, Health)]) -> Vec<(u32, Node)> {
        let node = |&(number, health): &(u32, Health)| {
            let address = address(&format!("10.0.0.{number}:6379"));
            (number, Node { address, health, offset: 9 })
        };
        healths.iter().map(node).collect()
    }

    #[test]
    fn the_ready_node_with_the_lowest_address_is_the_master_of_a_single_shard() {
        let all = nodes(&[(4, Online), (1, Failed), (2, Loading), (3, Online)]);
        let hosts = single(all).nodes.into_iter().map(|node| node.address.host());
        assert_eq!(Vec::from_iter(hosts), ["10.0.0.3", "10.0.0.4", "10.0.0.2"]);
    }

    #[test]
    fn a_chain_without_live_nodes_keeps_its_slots_and_an_unknown_one_does_not() {
        let chains = BTreeMap::from([(1, 0), (2, 0), (3, 0), (4, 1)]);
        let ranges = [(0, 9, 1), (10, 10, 2), (11, 16383, 0)];
        let all = nodes(&[(1, Failed), (2, Online), (3, Online), (4, Failed)]);
        let shards = by_chain(&ranges, &chains, &BTreeMap::from_iter(all));
        let nodes = Nodes { own: address("10.0.0.3:6379"), shards, epoch: 7, failed_slots: 10 };
        let lines = nodes.lines().replace(&id(&address("10.0.0.2:6379")), "TWO");
        let lines = Vec::from_iter(lines.lines().map(|line| line.split_once(' ').unwrap().1));
        let expected = [
            "10.0.0.2:6379@0 master - 0 0 7 connected 10 11-16383",
            "10.0.0.3:6379@0 myself,slave TWO 0 0 7 connected",
            "10.0.0.4:6379@0 master,fail - 0 0 7 disconnected 0-9",
        ];
        assert_eq!(lines, expected);
        assert!(nodes.info().contains("cluster_slots_ok:16374\r\n"));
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
