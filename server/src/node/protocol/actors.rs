//! Lists a node's actors and their roles.

use super::Protocol;
use crate::config::{Cluster, NodeConfig, Tuning};
use crate::resp::DEADLINE;
use chainring_commands::limits::Memory;
use chainring_commands::shard_map::Hashing;
use stateright::actor::Id;
use std::time::Duration;

/// Returns the suffix of a store's [kind](ActorConfig::kind) that says how keys are placed.
pub(crate) fn suffix(hashing: Hashing) -> &'static str {
    match hashing {
        Hashing::Key => "",
        Hashing::Tag => " with hash tags",
        Hashing::Slot => " with hash slots",
    }
}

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
    actors_with::<P>(cluster, &Tuning::default(), node, DEADLINE, None)
}

/// Builds a node's actors for the driver or a replay, in the order of their stores in the journal.
pub(crate) fn actors_with<P: Protocol>(
    cluster: &Cluster,
    tuning: &Tuning,
    node: &NodeConfig,
    deadline: Duration,
    memory: Option<Memory>,
) -> Vec<(ActorConfig, P::Actor)> {
    let chain = node.chain;
    let config = |id, role| ActorConfig { id, role, chain, client: None, deadline, memory };
    let mut configs = vec![config(node.replica(), Role::Replica)];
    configs.extend(node.coordinator().map(|id| config(id, Role::Coordinator)));
    configs.extend(node.member().map(|id| config(id, Role::Member)));
    let gateways = cluster.gateways_of(node).zip(cluster.chains());
    let mut gateways = gateways.map(|((id, client), chain)| ActorConfig {
        chain,
        client: Some(client),
        ..config(id, Role::Gateway)
    });
    configs.extend(gateways.by_ref().take(cluster.first_chains() as usize));
    // A journal can get further stores only at its end. Those of earlier releases lack the standby
    // coordinator's, and a chain may be added at any time.
    if node.coordinator.is_none() && cluster.has_coordinators(chain) {
        configs.push(config(node.coordinator_actor(), Role::Coordinator));
    }
    configs.extend(gateways);
    configs.into_iter().map(|config| (config, P::actor(&config, (cluster, tuning), node))).collect()
}

/// Returns a chain's gateways, which its coordinators notify of new views.
pub(crate) fn followers(cluster: &Cluster, chain: u32) -> Vec<Id> {
    let place = |chain: u32| (chain as usize).checked_sub(1);
    let gateway = |node: &NodeConfig| Some(cluster.gateways_of(node).nth(place(chain)?)?.0);
    cluster.nodes.iter().filter_map(gateway).collect()
}

impl ActorConfig {
    /// Returns the name of the actor's store directory within the node's directory.
    pub fn directory(&self, cluster: &Cluster) -> String {
        match self.role {
            Role::Gateway if (cluster.first_chains(), self.chain) != (1, 1) => {
                format!("gateway-{}", self.chain)
            }
            role => role.name().to_string(),
        }
    }

    /// Returns the label recorded in the actor's store, so that no other store is mistaken for it.
    /// The label includes the number of the first chains and their `hashing`, which determine where
    /// each key lives until it moves.
    pub fn kind(&self, cluster: &Cluster, hashing: Hashing) -> String {
        let (role, id) = (self.role.name(), usize::from(self.id));
        match (cluster.first_chains(), self.chain) {
            (1, 1) => format!("{role} {id}"),
            (chains, chain) => {
                format!("{role} {id} of chain {chain} of {chains}{}", suffix(hashing))
            }
        }
    }

    /// Returns whether this is the gateway to a chain that was added to the cluster.
    pub fn is_added_gateway(&self, cluster: &Cluster) -> bool {
        self.role == Role::Gateway && self.chain > cluster.first_chains()
    }
}

/// Parses a store's [kind](ActorConfig::kind) into the actor's id and, if there are several chains,
/// its chain number and the number of chains that the cluster was created with.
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
