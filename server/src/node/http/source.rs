//! The sources of the statistics that the HTTP port serves.

use crate::config::NodeConfig;
use crate::node::context::{Context, Operate};
use crate::node::observe::SeenView;
use crate::resp::{Histogram, ServerMetrics, Unready};
use chainring_commands::internal::cold;
use chainring_runtime::driver::Outbox;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Fields of `INFO`, by name.
pub(super) type Fields = BTreeMap<String, String>;

/// The sources of statistics: the node, its Redis server and its histogram of disk sync durations.
pub(super) struct Source {
    pub node: Arc<dyn NodeInfo>,
    pub server: ServerMetrics,
    pub syncs: Arc<Histogram>,
}

/// The HTTP port's interface to a node of either protocol.
pub(super) trait NodeInfo: Send + Sync {
    fn config(&self) -> &NodeConfig;
    /// Returns the fields of `INFO` that Redis does not have.
    fn fields(&self) -> Fields;
    /// Returns the id and the chain of each node of the cluster.
    fn nodes(&self) -> Vec<(u32, u32)>;
    /// Returns the latest views, newest first.
    fn views(&self) -> Vec<SeenView>;
    /// Returns whether a replica of this node's chain is busy with long work.
    fn is_busy(&self) -> bool;
    /// See [`Context::unready_before_probe`].
    fn unready_before_probe(&self) -> Option<Unready>;
    /// See [`Context::note_probe`].
    fn note_probe(&self, unready: Option<Unready>);
    /// See [`Operate::owners`].
    fn owners(&self, positions: u64) -> Vec<u32>;
    /// Sends `bytes` with the topic `tag` to each node in `others`. Delivery is not guaranteed.
    fn send(&self, others: &[u32], tag: u8, bytes: &[u8]);
}

impl Source {
    pub fn new<P: Operate>(
        node: Arc<Context<P>>,
        server: ServerMetrics,
        syncs: Arc<Histogram>,
    ) -> Self {
        Source { node, server, syncs }
    }

    /// Returns the `INFO` fields of the node and of its server.
    pub fn fields(&self) -> Fields {
        let mut fields = self.node.fields();
        fields.extend(self.server.fields());
        fields
    }
}

impl<P: Operate> NodeInfo for Context<P> {
    fn config(&self) -> &NodeConfig {
        &self.node
    }

    fn fields(&self) -> Fields {
        cold::map(self.sections().into_iter().flat_map(|(_, lines)| lines))
    }

    fn nodes(&self) -> Vec<(u32, u32)> {
        self.with_roster(|cluster| cluster.nodes.iter().map(|node| (node.id, node.chain)).collect())
    }

    fn views(&self) -> Vec<SeenView> {
        self.registry.views().all()
    }

    fn is_busy(&self) -> bool {
        let replicas: Vec<_> =
            self.with_roster(|it| it.nodes_of(self.node.chain).map(NodeConfig::replica).collect());
        self.activity.grace(&|id| replicas.contains(&id)).is_some()
    }

    fn unready_before_probe(&self) -> Option<Unready> {
        Context::unready_before_probe(self)
    }

    fn note_probe(&self, unready: Option<Unready>) {
        Context::note_probe(self, unready);
    }

    fn owners(&self, positions: u64) -> Vec<u32> {
        let replicas = P::owners(self, positions);
        let nodes: BTreeMap<_, _> =
            self.with_roster(|it| cold::map(it.nodes.iter().map(|it| (it.replica(), it.id))));
        replicas.iter().map(|replica| nodes.get(replica).copied().unwrap_or(0)).collect()
    }

    fn send(&self, others: &[u32], tag: u8, bytes: &[u8]) {
        let Some(transport) = self.transport.get() else { return };
        let witnesses: Vec<_> = self.with_roster(|cluster| {
            let others = cluster.nodes.iter().filter(|node| others.contains(&node.id));
            others.map(NodeConfig::witness).collect()
        });
        let mut post = transport.post();
        for witness in witnesses {
            post.send(self.node.witness(), witness, (tag, bytes.to_vec()));
        }
        post.flush();
    }
}
