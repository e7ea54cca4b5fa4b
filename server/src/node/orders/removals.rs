//! Validates a request to remove a node, using this node's view and the set of responsive peers.

use crate::config::{NodeConfig, UNRESOLVED};
use crate::members::explain_objection;
use crate::node::context::{Context, Operate};
use chainring_model::roster::against_removal;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::sync::Arc;

impl<P: Operate> Context<P> {
    /// Registers the callback with which `Membership` validates requests to remove a node.
    pub fn check_removals(self: &Arc<Self>) {
        let context = Arc::downgrade(self);
        self.members.check_with(Arc::new(move |node| {
            context.upgrade().ok_or("this node is stopping")?.check_removal(node)
        }));
    }

    /// Returns the replicas and coordinators of this node and of the peers that answer its
    /// handshakes. Returns `None` in an unencrypted cluster, which has no handshakes.
    pub fn answering(&self) -> Option<BTreeSet<Id>> {
        let silent = self.transport.get()?.silent();
        let answers = |node: &&NodeConfig| {
            node.id == self.node.id || node.udp != UNRESOLVED && !silent.contains(&node.udp)
        };
        self.with_roster(|cluster| {
            let nodes = cluster.nodes.iter().filter(answers);
            let actors = nodes.flat_map(|node| [node.replica(), node.coordinator_actor()]);
            cluster.sealed.then(|| actors.collect())
        })
    }

    fn check_removal(&self, node: &NodeConfig) -> Result<(), String> {
        let Some(answering) = self.answering() else { return Ok(()) };
        let view = self.newest_view(node.chain).ok_or("this node is starting")?;
        match against_removal(&view, node.replica(), &answering).first() {
            Some(objection) => Err(self.with_roster(|it| explain_objection(*objection, it, node))),
            None => Ok(()),
        }
    }
}
