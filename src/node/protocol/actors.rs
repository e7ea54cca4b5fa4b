//! The actors of a node, and what each is there for.

use super::Protocol;
use crate::config::{Cluster, NodeConfig};
use crate::resp::DEADLINE;
use stateright::actor::Id;
use std::time::Duration;

/// How the [kind](ActorConfig::kind) of a store ends in a cluster with hash tags.
pub(crate) const WITH_HASH_TAGS: &str = " with hash tags";

/// What an actor of a node is there for.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Role {
    /// It holds data.
    Replica,
    /// It takes part in deciding views.
    Coordinator,
    /// It takes part in detecting failures.
    Member,
    /// Operations come in through it.
    Gateway,
}

/// One actor of a node, as the cluster file has it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActorConfig {
    pub id: Id,
    pub role: Role,
    /// Of which chain.
    pub chain: u32,
    /// Of a gateway: its client.
    pub door: Option<Id>,
    /// Of a gateway: how long an operation may take.
    pub deadline: Duration,
}

/// The actors of a node, for what does not run them.
pub(crate) fn actors<P: Protocol>(
    cluster: &Cluster,
    node: &NodeConfig,
) -> Vec<(ActorConfig, P::Actor)> {
    actors_with::<P>(cluster, node, DEADLINE)
}

/// The actors of a node, in the order of their stores in the journal: what the driver runs, and
/// what a replay runs again.
pub(crate) fn actors_with<P: Protocol>(
    cluster: &Cluster,
    node: &NodeConfig,
    deadline: Duration,
) -> Vec<(ActorConfig, P::Actor)> {
    let chain = node.chain;
    let config = |id, role| ActorConfig { id, role, chain, door: None, deadline };
    let mut configs = vec![config(node.replica(), Role::Replica)];
    configs.extend(node.coordinator().map(|id| config(id, Role::Coordinator)));
    configs.extend(node.member().map(|id| config(id, Role::Member)));
    let gateways = node.gateways().zip(node.doors()).zip(cluster.chains());
    configs.extend(gateways.map(|((id, door), chain)| ActorConfig {
        id,
        role: Role::Gateway,
        chain,
        door: Some(door),
        deadline,
    }));
    // Last, because the journals of earlier releases lack its store.
    if node.coordinator.is_none() && cluster.has_coordinators(chain) {
        configs.push(config(node.coordinator_actor(), Role::Coordinator));
    }
    configs.into_iter().map(|config| (config, P::actor(&config, cluster, node))).collect()
}

/// The gateways of a chain: its coordinators tell them of views.
pub(crate) fn followers(cluster: &Cluster, chain: u32) -> Vec<Id> {
    let place = |chain: u32| (chain as usize).checked_sub(1);
    let gateway = |node: &NodeConfig| node.gateways().nth(place(chain)?);
    cluster.nodes.iter().filter_map(gateway).collect()
}

impl ActorConfig {
    /// The directory of its store, in the node's.
    pub fn directory(&self, cluster: &Cluster) -> String {
        match self.role {
            Role::Gateway if cluster.chains().count() > 1 => format!("gateway-{}", self.chain),
            role => role.name().to_string(),
        }
    }

    /// What its store is for, as the store says itself: no other actor's store is taken for its
    /// own. It names the number of chains and whether there are hash tags, since the place of every
    /// key follows from these.
    pub fn kind(&self, cluster: &Cluster, hash_tags: bool) -> String {
        let tags = if hash_tags { WITH_HASH_TAGS } else { "" };
        let (role, id) = (self.role.name(), usize::from(self.id));
        match cluster.chains().count() {
            1 => format!("{role} {id}"),
            chains => format!("{role} {id} of chain {} of {chains}{tags}", self.chain),
        }
    }
}

/// What the [kind](ActorConfig::kind) of a store says: the `Id` of its actor, and of several chains
/// which one that is of, and how many there are.
pub(crate) fn read_kind(kind: &str) -> Option<(Id, Option<(u32, u32)>)> {
    let mut numbers = kind.split(' ').filter_map(|word| word.parse::<u32>().ok());
    let id = numbers.next()? as usize;
    Some((id.into(), numbers.next().zip(numbers.next())))
}

impl Role {
    /// As its store and the directory of that are called.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Role::Replica => "replica",
            Role::Coordinator => "coordinator",
            Role::Member => "member",
            Role::Gateway => "gateway",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_says_which_actor_and_of_several_chains_which() {
        assert_eq!(read_kind("replica 7"), Some((Id::from(7), None)));
        assert_eq!(read_kind("replica 7 of chain 2 of 3"), Some((Id::from(7), Some((2, 3)))));
        assert_eq!(read_kind("replica"), None);
    }
}
