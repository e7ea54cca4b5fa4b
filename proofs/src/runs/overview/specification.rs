//! The overview of a state of a specification itself.

use super::{LogEntry, Node, Overview, holding};
use chainring_commands::internal::cold;
use chainring_spec::logic::Logic;
use chainring_spec::{Snapshot, chain, purge, ring};

/// The fields of a chain's replica that its card shows, as that of a model does.
const OF_CHAIN: [&str; 4] = ["epoch", "term", "matched", "committed"];

/// The same for a ring's node.
const OF_RING: [&str; 4] = ["epoch", "promised", "accepted", "floor"];

/// Describes a state. Returns `None` if its specification has no nodes.
pub fn of_specification(snapshot: &Snapshot) -> Option<Overview> {
    let card = |(letter, fields): (char, Vec<_>)| Node {
        name: letter.to_string(),
        is_replica: true,
        fields: fields.into_iter().map(without_repetition).collect(),
        ..Node::default()
    };
    let mut nodes: Vec<_> = snapshot.nodes().into_iter().map(card).collect();
    if let Some(state) = snapshot.chain() {
        return Some(of_chain(&state, nodes));
    } else if let Some(state) = snapshot.ring() {
        return Some(of_ring(&state, nodes));
    } else if let Some(state) = snapshot.purge() {
        return Some(of_purge(&state, nodes));
    }
    for node in &mut nodes {
        let main = node.fields.iter().position(|(name, _)| ["row", "view"].contains(name));
        let main = main.map(|place| node.fields.remove(place));
        node.values = main.map(|(name, value)| format!("{name}: {value}")).unwrap_or_default();
    }
    (!nodes.is_empty()).then(|| Overview { view: "The nodes".into(), nodes, ..Overview::default() })
}

fn of_chain(state: &chain::State, mut nodes: Vec<Node>) -> Overview {
    let role = |epoch, id| {
        let (position, end) = (state.position[(epoch, id)], state.end[epoch]);
        let (is_head, is_learner) = (position.0 == 0, state.learner[(epoch, id)]);
        super::chain::role_of(is_head, position == end, position <= end, is_learner)
    };
    for (node, id) in nodes.iter_mut().zip(state.each::<chain::Node>()) {
        let (epoch, committed) = (state.epoch[id], state.committed[id]);
        (node.role, node.believed_role) = (role(state.newest, id), role(epoch, id));
        node.is_replica = state.position[(state.newest, id)] <= state.end[state.newest];
        if committed.0 > 0 {
            node.values = format!("applied up to {}", committed.0);
        }
        // The specification's log means nothing at or below the commit index.
        for index in state.each::<chain::Index>().filter(|it| committed < *it) {
            let entry = state.log[(id, index)];
            let is_synced = index <= state.disk_last[id] && state.disk_log[(id, index)] == entry;
            node.log.extend((index <= state.last[id]).then(|| LogEntry {
                index: index.0.into(),
                text: format!("entry {}", entry.0),
                status: if is_synced { "on disk" } else { "in memory" },
            }));
        }
        let is_tail = state.position[(epoch, id)] == state.end[epoch];
        node.flags = holding(&[
            ("in doubt", is_tail && state.doubt[id] > committed),
            ("handed over", state.handed_over[id]),
        ]);
        keep_numbers(node, &OF_CHAIN);
    }
    let mut placed: Vec<_> = state.each::<chain::Node>().zip(nodes).collect();
    cold::sort_by_key(&mut placed, |(id, it)| {
        (!it.is_replica, it.role != "learner", state.position[(state.newest, *id)])
    });
    let nodes: Vec<_> = placed.into_iter().map(|(_, node)| node).collect();
    let members = names(&nodes, |_, node| node.is_replica);
    let others = state.each::<chain::Op>().filter(|op| state.invoked[*op]).map(|op| {
        let result = state.each::<chain::Index>().find(|index| state.result[(op, *index)]);
        operation(op.0, result.map(|index| format!("index {}", index.0)))
    });
    let view = format!("Epoch {}: the chain is {members}", state.newest.0);
    Overview { view, nodes, key: None, others: others.collect() }
}

fn of_ring(state: &ring::State, mut nodes: Vec<Node>) -> Overview {
    let groups = |epoch| [state.old[epoch], state.new[epoch]];
    let role =
        |epoch, id| super::ring::role_of(groups(epoch).map(|it| state.includes[(it, id)]), true);
    for (node, id) in nodes.iter_mut().zip(state.each::<ring::Node>()) {
        (node.role, node.believed_role) = (role(state.newest, id), role(state.epoch[id], id));
        node.is_replica = groups(state.newest).iter().any(|it| state.includes[(*it, id)]);
        node.flags =
            holding(&[("copy, no vote", state.is_copy[id]), ("fetching", state.fetching[id])]);
        let accepted = state.accepted[id];
        register(node, id.0, accepted.0, state.is_tombstone[accepted]);
    }
    let [old, new] = groups(state.newest)
        .map(|group| names(&nodes, |rank, _| state.includes[(group, ring::Node(rank))]));
    let view = super::ring::view_in_words(state.newest.0.into(), "x", old == new, [&old, &new]);
    let others = state.each::<ring::Op>().filter(|op| state.invoked[*op]).map(|op| {
        let result = state.each::<ring::Ballot>().find(|ballot| state.result[(op, *ballot)]);
        operation(op.0, result.map(|ballot| format!("ballot {}", ballot.0)))
    });
    Overview { view, nodes, key: Some(("x".into(), 0)), others: others.collect() }
}

fn of_purge(state: &purge::State, mut nodes: Vec<Node>) -> Overview {
    for (node, id) in nodes.iter_mut().zip(state.each::<purge::Node>()) {
        (node.role, node.believed_role) = ("replica", "replica");
        node.flags = holding(&[("copy, no vote", state.is_copy[id])]);
        let accepted = state.accepted[id];
        register(node, id.0, accepted.0, state.is_tombstone[accepted]);
    }
    let view = format!("x is on {}", names(&nodes, |_, _| true));
    Overview { view, nodes, key: Some(("x".into(), 0)), others: Vec::new() }
}

/// Puts a node on the ring, in the order of the letters, and shows what it has accepted.
fn register(node: &mut Node, rank: u8, accepted: u8, is_tombstone: bool) {
    node.token = Some(u64::from(rank) + 1);
    node.values = match accepted {
        0 => String::new(),
        _ if is_tombstone => "tombstone".to_string(),
        _ => format!("value of ballot {accepted}"),
    };
    node.fields.retain(|(name, _)| OF_RING.contains(name));
}

/// Leaves out the sort of a field that is named after it.
fn without_repetition((name, value): (&'static str, String)) -> (&'static str, String) {
    (name, value.trim_start_matches(&format!("{name} ")).to_string())
}

/// Keeps only these fields, and only the number of each value.
fn keep_numbers(node: &mut Node, names: &[&'static str]) {
    let number = |name: &&'static str| {
        let (_, value) = node.fields.iter().find(|(it, _)| it == name)?;
        Some((*name, value.rsplit(' ').next()?.to_string()))
    };
    node.fields = names.iter().filter_map(number).collect();
}

fn operation(op: u8, result: Option<String>) -> (String, String) {
    (format!("op {op}"), result.map_or("has begun".into(), |it| format!("has ended with {it}")))
}

/// Lists the names of the nodes that pass a test, which gets each one's place too.
fn names(nodes: &[Node], test: impl Fn(u8, &Node) -> bool) -> String {
    let chosen = (0..).zip(nodes).filter(|(place, node)| test(*place, node));
    let names: Vec<_> = chosen.map(|(_, node)| &*node.name).collect();
    if names.is_empty() { "none".to_string() } else { names.join(", ") }
}
