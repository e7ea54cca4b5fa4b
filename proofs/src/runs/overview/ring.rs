//! The overview of one key of a ring.

use super::{Node, Overview, holding, listed};
use crate::ring::actor::Actor;
use crate::ring::world::access::{SystemOf, pending};
use crate::ring::world::{Access, StoredNode, decided, installed};
use chainring_model::ring::place::position;
use chainring_model::ring::{ActorState, Ballot, Phase, View};
use stateright::actor::Id;

type System = SystemOf<Actor>;

/// Describes a ring, with each node's register of `key`. Returns `None` if no actor has a view.
pub(crate) fn of_ring(system: &System, key: &str, names: &[String]) -> Option<Overview> {
    let stores = system.actor_storages.iter().flatten();
    let views = stores.filter_map(|store| installed(store).or_else(|| decided(store)));
    let (view, at) = (views.max_by_key(|view| view.epoch)?, position(key.as_bytes()));
    let [old, new] = [&view.old, &view.new].map(|ring| {
        let mut replicas = ring.replicas(at);
        replicas.sort();
        listed(replicas, names)
    });
    let others =
        pending(system).map(|(id, it)| (listed([id.gateway], names), phase(&it.phase, names)));
    Some(Overview {
        view: view_in_words(view.epoch, key, view.is_stable(), [&old, &new]),
        nodes: system.nodes().iter().map(|disk| node(system, view, disk, key, names)).collect(),
        key: Some((key.to_string(), at)),
        others: others.collect(),
    })
}

pub(super) fn view_in_words(
    epoch: u64,
    key: &str,
    is_stable: bool,
    [old, new]: [&str; 2],
) -> String {
    match is_stable {
        true => format!("Epoch {epoch}: {key} is on {new}"),
        false => format!("Epoch {epoch}, a joint view: {key} moves from {old} to {new}"),
    }
}

fn node(system: &System, newest: &View, disk: &StoredNode, key: &str, names: &[String]) -> Node {
    let (id, at) = (disk.id, position(key.as_bytes()));
    let running = match &system.actor_states[usize::from(id)].role {
        ActorState::Node(state) => Some(state),
        _ => None,
    };
    let memory = running.and_then(|state| StoredNode::of(id, &state.store));
    let stored = memory.as_ref().unwrap_or(disk);
    let in_memory = running.and_then(|state| state.memory.register(at, &key.into()));
    let register = in_memory.cloned().unwrap_or_else(|| stored.register(&key.into()));
    let mut tokens = newest.new.tokens.iter().chain(&*newest.old.tokens);
    let mut fields = vec![
        ("epoch", stored.view.epoch.to_string()),
        ("promised", ballot(register.promised, names)),
        ("accepted", ballot(register.accepted, names)),
    ];
    if stored.floors.ballot != Ballot::default() {
        fields.push(("floor", ballot(stored.floors.ballot, names)));
    }
    let fence = running.map(|state| state.memory.fence()).unwrap_or_default();
    if fence != Ballot::default() {
        fields.push(("fence", ballot(fence, names)));
    }
    Node {
        name: listed([id], names),
        role: role(newest, at, id),
        believed_role: role(&stored.view, at, id),
        is_replica: newest.is_replica(at, id),
        is_down: memory.is_none(),
        token: tokens.find(|(_, owner)| **owner == id).map(|(token, _)| *token),
        values: match &register.content.value {
            Some(value) => format!("{key} = {}", value.escape_ascii()),
            None if register.accepted == Ballot::default() => String::new(),
            None => "tombstone".to_string(),
        },
        log: Vec::new(),
        fields,
        flags: holding(&[
            ("copy, no vote", !register.voted),
            ("promise in memory", in_memory.is_some()),
            ("fetching", stored.fetching),
            ("not synced", stored != disk),
        ]),
    }
}

fn role(view: &View, at: u64, id: Id) -> &'static str {
    let is_replica = [&view.old, &view.new].map(|ring| ring.replicas(at).contains(&id));
    role_of(is_replica, view.members().contains(&id))
}

/// Names a role, given whether the node is among the old and among the new replicas.
pub(super) fn role_of(is_replica: [bool; 2], is_member: bool) -> &'static str {
    match is_replica {
        [true, true] => "replica",
        [true, false] => "old replica",
        [false, true] => "new replica",
        _ if is_member => "no replica",
        _ => "not a member",
    }
}

/// Formats a ballot as its epoch, its number and its gateway.
fn ballot(ballot: Ballot, names: &[String]) -> String {
    match names.get(usize::from(ballot.gateway)).filter(|name| name.starts_with('g')) {
        _ if ballot == Ballot::default() => "none".to_string(),
        Some(gateway) => format!("{}:{} {gateway}", ballot.epoch, ballot.n),
        None => format!("{}:{}", ballot.epoch, ballot.n), // from before the run
    }
}

fn phase(phase: &Phase, names: &[String]) -> String {
    match phase {
        Phase::Reading { votes } => {
            format!("reads; answers: {}", listed(votes.keys().copied(), names))
        }
        Phase::Preparing { ballot: it, promised, .. } => {
            format!(
                "prepares {}; promises: {}",
                ballot(*it, names),
                listed(promised.clone(), names)
            )
        }
        Phase::Accepting { ballot: it, accepted, .. } => {
            format!("proposes {}; votes: {}", ballot(*it, names), listed(accepted.clone(), names))
        }
        Phase::Waiting => "was refused, and waits".to_string(),
    }
}
