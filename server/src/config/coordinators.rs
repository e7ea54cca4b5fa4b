//! What a cluster file says about coordinators. It names those of the first view. Who they are
//! later is in the views: every node runs a coordinator, as a standby until a view names it.

use super::{Cluster, GivenOut, NodeConfig, RingConfig};
use chainring_model::{chain, ring};
use stateright::actor::Id;

/// An `Id` that no actor has. Derived coordinator ids count down from it.
const NOBODY: u32 = u32::MAX;

impl NodeConfig {
    /// The `Id` of the coordinator that runs in this node: the file's, or else one that is derived
    /// from the replica's. Whether it takes part in decisions is in the newest view.
    pub fn coordinator_actor(&self) -> Id {
        Id::from(self.coordinator.unwrap_or(mirrored(self.replica)) as usize)
    }
}

/// A derived coordinator's `Id` from its replica's, and the other way round.
fn mirrored(actor: u32) -> u32 {
    (NOBODY - 1).wrapping_sub(actor)
}

impl Cluster {
    /// Whether a node was forgotten. The file may then lack a part of the first view.
    pub(crate) fn has_forgotten(&self) -> bool {
        self.given_out != GivenOut::default()
    }

    /// Whether a chain has coordinators, although all that it began with may be forgotten.
    pub fn has_coordinators(&self, chain: u32) -> bool {
        // Nodes join and are forgotten only where there are coordinators.
        let is_only = (self.first_chains(), chain) == (1, 1);
        let has_changed = is_only || self.nodes_of(chain).any(|it| it.joins);
        !self.coordinators(chain).is_empty() || self.has_forgotten() && has_changed
    }

    /// The node in which a coordinator runs.
    pub fn node_of_coordinator(&self, coordinator: Id) -> Option<&NodeConfig> {
        self.nodes.iter().find(|node| node.coordinator_actor() == coordinator)
    }

    /// Whether a coordinator's node was forgotten. One that only a newer copy of the file names has
    /// a higher `Id` than this copy has given out.
    pub fn has_forgotten_coordinator(&self, coordinator: Id) -> bool {
        let actor = usize::from(coordinator) as u32; // a file's are of 32 bits
        self.node_of_coordinator(coordinator).is_none()
            && self.has_forgotten()
            && actor.min(mirrored(actor)) <= self.given_out.actor
    }

    /// Returns whether a replica's node was forgotten.
    pub(crate) fn has_forgotten_replica(&self, replica: Id) -> bool {
        self.nodes.iter().all(|node| node.replica() != replica)
            && self.has_forgotten()
            && usize::from(replica) <= self.given_out.actor as usize
    }

    /// Returns the view that a chain's new stores begin with. If forgotten nodes may be missing
    /// from the first view, this is a placeholder of epoch 0 that serves nothing and only names the
    /// coordinators to ask.
    pub(crate) fn starting_view(&self, chain: u32) -> chain::View {
        let is_newer = self.nodes_of(chain).all(|node| node.id > self.given_out.node);
        if !self.has_forgotten() || is_newer && chain > 1 || !self.has_coordinators(chain) {
            return self.first_view(chain);
        }
        chain::View::new(0, Vec::new()).decided_by(self.coordinator_actors(chain))
    }

    /// Returns the highest node id to record when a node is forgotten. It stays below the nodes of
    /// a younger chain, so that this chain keeps its [first view](Self::starting_view): its nodes
    /// may not have their stores yet.
    pub(super) fn highest_to_record(&self, forgotten: &NodeConfig) -> u32 {
        // The node's own chain must not look complete afterwards. Chain 1 never does.
        let own = self.nodes_of(forgotten.chain).filter(|node| node.chain > 1).map(|node| node.id);
        let covered = own.fold(forgotten.id.max(self.given_out.node), u32::max);
        let is_younger = |node: &&NodeConfig| {
            node.chain > self.first_chains() && !node.joins && node.id > covered
        };
        let younger = self.nodes.iter().filter(is_younger).map(|node| node.id).min();
        younger.map_or(self.highest().node, |first| first - 1)
    }

    /// Returns the view that a ring's new stores begin with. Its placeholder has one member that
    /// never answers, since an empty ring would need no answers for a quorum.
    pub(crate) fn starting_ring(&self) -> ring::View {
        if !self.has_forgotten() {
            return self.first_ring();
        }
        let RingConfig { tokens, replicas, .. } = self.ring;
        let ring = ring::Ring::with([Id::from(NOBODY as usize)], tokens, replicas);
        ring::View::stable(0, ring).decided_by(self.coordinator_actors(1))
    }

    /// The coordinators in the nodes of a chain, standbys included.
    pub(crate) fn coordinator_actors(&self, chain: u32) -> Vec<Id> {
        self.nodes_of(chain).map(NodeConfig::coordinator_actor).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> String {
        let node = |id: u32| {
            format!(
                "[[node]]\nid = {id}\nudp = \"127.0.0.1:700{id}\"\nresp = \"127.0.0.1:800{id}\"\n\
                 replica = {id}\ngateway = 1{id}\ndoor = 2{id}\n"
            )
        };
        let nodes = [node(1), "coordinator = 31\n".to_string(), node(2), node(3)].concat();
        format!("cluster = 1\nprotocol = \"chain\"\n{nodes}")
    }

    #[test]
    fn an_initial_member_is_forgotten_and_the_chain_keeps_its_copies() {
        let before = Cluster::parse(&three()).unwrap();
        let after = Cluster::parse(&Cluster::forget(&three(), 1).unwrap()).unwrap();
        assert_eq!(before.changes(&after).unwrap().forgotten, before.nodes[..1]);
        assert_eq!((after.copies(1), after.has_coordinators(1)), (2, true));
        assert_eq!((before.starting_view(1).epoch, after.starting_view(1).epoch), (1, 0));
        let settings = before.settings();
        assert!(after.settings().iter().all(|(name, value)| settings[name] == *value));
    }

    #[test]
    fn a_coordinator_of_a_newer_file_is_not_taken_for_a_forgotten_one() {
        let before = Cluster::parse(&three()).unwrap();
        let text = Cluster::forget(&Cluster::forget(&three(), 1).unwrap(), 2).unwrap();
        let after = Cluster::parse(&text).unwrap();
        let is_forgotten =
            |node: &NodeConfig| after.has_forgotten_coordinator(node.coordinator_actor());
        assert_eq!(before.nodes.iter().map(is_forgotten).collect::<Vec<_>>(), [true, true, false]);
        assert!(!is_forgotten(&NodeConfig { replica: 32, ..before.nodes[2].clone() }));
    }

    #[test]
    fn a_chain_without_coordinators_forgets_no_node() {
        let refused = Cluster::forget(&three().replace("coordinator = 31\n", ""), 1).unwrap_err();
        assert!(refused.contains("has no coordinators"), "{refused}");
    }
}
