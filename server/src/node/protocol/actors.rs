//! Lists a node's actors and their roles.

use super::Protocol;
use crate::config::{Cluster, NodeConfig};
use crate::resp::DEADLINE;
use chainring_commands::limits::Memory;
use stateright::actor::Id;
use std::time::Duration;

/// Suffix of a store's [kind](ActorConfig::kind) in a cluster with hash tags.
pub(crate) const WITH_HASH_TAGS: &str = " with hash tags";

/// The job of an actor within its node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Role {
    /// Stores data.
    Replica,
    /// Takes part in consensus on membership views.
    Coordinator,
    /// Takes part in detecting failures.
    Member,
    /// Submits clients' operations to the replicas.
    Gateway,
}

/// The configuration of one of a node's actors, derived from the cluster file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActorConfig {
    pub id: Id,
    pub role: Role,
    /// The one-based number of the actor's chain.
    pub chain: u32,
    /// The id of the gateway's client. `None` for other roles.
    pub client: Option<Id>,
    /// The time that a gateway allows for an operation.
    pub deadline: Duration,
    /// The node's memory. The traces of earlier releases have none.
    pub memory: Option<Memory>,
}

/// Builds a node's actors with the default deadline, for callers that only inspect them.
pub(crate) fn actors<P: Protocol>(
    cluster: &Cluster,
    node: &NodeConfig,
) -> Vec<(ActorConfig, P::Actor)> {
    actors_with::<P>(cluster, node, DEADLINE, None)
}

/// Builds a node's actors for the driver or a replay, in the order of their stores in the journal.
pub(crate) fn actors_with<P: Protocol>(
    cluster: &Cluster,
    node: &NodeConfig,
    deadline: Duration,
    memory: Option<Memory>,
) -> Vec<(ActorConfig, P::Actor)> {
    let chain = node.chain;
    let config = |id, role| ActorConfig { id, role, chain, client: None, deadline, memory };
    let mut configs = vec![config(node.replica(), Role::Replica)];
    configs.extend(node.coordinator().map(|id| config(id, Role::Coordinator)));
    configs.extend(node.member().map(|id| config(id, Role::Member)));
    let gateways = node.gateways().zip(node.doors()).zip(cluster.chains());
    configs.extend(gateways.map(|((id, client), chain)| ActorConfig {
        id,
        role: Role::Gateway,
        chain,
        client: Some(client),
        deadline,
        memory,
    }));
    // The standby coordinator comes last, because the journals of earlier releases lack its store.
    if node.coordinator.is_none() && cluster.has_coordinators(chain) {
        configs.push(config(node.coordinator_actor(), Role::Coordinator));
    }
    configs.into_iter().map(|config| (config, P::actor(&config, cluster, node))).collect()
}

/// Returns a chain's gateways, which its coordinators notify of new views.
pub(crate) fn followers(cluster: &Cluster, chain: u32) -> Vec<Id> {
    let place = |chain: u32| (chain as usize).checked_sub(1);
    let gateway = |node: &NodeConfig| node.gateways().nth(place(chain)?);
    cluster.nodes.iter().filter_map(gateway).collect()
}

impl ActorConfig {
    /// Returns the name of the actor's store directory within the node's directory.
    pub fn directory(&self, cluster: &Cluster) -> String {
        match self.role {
            Role::Gateway if cluster.chains().count() > 1 => format!("gateway-{}", self.chain),
            role => role.name().to_string(),
        }
    }

    /// Returns the label recorded in the actor's store, so that no other store is mistaken for it.
    /// The label includes the number of chains and the use of hash tags, which determine where each
    /// key lives.
    pub fn kind(&self, cluster: &Cluster, hash_tags: bool) -> String {
        let tags = if hash_tags { WITH_HASH_TAGS } else { "" };
        let (role, id) = (self.role.name(), usize::from(self.id));
        match cluster.chains().count() {
            1 => format!("{role} {id}"),
            chains => format!("{role} {id} of chain {} of {chains}{tags}", self.chain),
        }
    }
}

/// Parses a store's [kind](ActorConfig::kind) into the actor's id and, if there are several chains,
/// its chain number and the number of chains.
pub(crate) fn read_kind(kind: &str) -> Option<(Id, Option<(u32, u32)>)> {
    let mut numbers = kind.split(' ').filter_map(|word| word.parse::<u32>().ok());
    let id = numbers.next()? as usize;
    Some((id.into(), numbers.next().zip(numbers.next())))
}

impl Role {
    /// Returns the name used in the label and directory of this role's store.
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
