//! Whether a server stands in front of chains, a ring or a custom `Service`.

use super::backend::Unready;
use super::executor::Executor;
use super::service::DynService;
use std::collections::BTreeSet;

/// What executes a server's commands on keys.
#[derive(Clone, Debug)]
pub(super) enum Mode {
    /// One or more chains, each with a log of its keys' writes.
    Chains(Executor),
    /// A ring, where each key is a separate register.
    Ring(Executor),
    /// A custom [`Service`](super::Service), which takes single-key operations.
    Service,
}

impl Mode {
    /// Returns the mode for a result of [`Service::chains`](super::Service::chains).
    pub fn of(executor: Option<Executor>) -> Self {
        match executor {
            Some(executor) if executor.node().registers().is_some() => Mode::Ring(executor),
            Some(executor) => Mode::Chains(executor),
            None => Mode::Service,
        }
    }

    /// Returns the executor of the chains or the ring.
    pub fn executor(&self) -> Option<&Executor> {
        match self {
            Mode::Chains(executor) | Mode::Ring(executor) => Some(executor),
            Mode::Service => None,
        }
    }

    /// Returns the executor for features that only chains have.
    pub fn chains(&self) -> Option<&Executor> {
        match self {
            Mode::Chains(executor) => Some(executor),
            Mode::Ring(_) | Mode::Service => None,
        }
    }

    pub fn is_chains(&self) -> bool {
        matches!(self, Mode::Chains(_))
    }

    pub fn is_ring(&self) -> bool {
        matches!(self, Mode::Ring(_))
    }

    /// Returns whether each key needs its own request, so that order is kept only for each key.
    pub fn sends_by_key(&self) -> bool {
        matches!(self, Mode::Ring(_) | Mode::Service)
    }

    /// Lists the nodes that are dead, or cannot reach most of their chain.
    pub(super) fn unusable_nodes(&self, service: &dyn DynService) -> BTreeSet<u32> {
        let mut nodes = service.gone();
        nodes.extend(self.chains().iter().flat_map(|it| it.node().out_of_contact()));
        nodes
    }

    /// Returns why the server is not ready, unless it is.
    pub fn unready(&self, service: &dyn DynService) -> Option<Unready> {
        let of_node = self.executor().and_then(|executor| executor.node().unready());
        of_node.or_else(|| service.is_cut_off().then_some(Unready::CutOff))
    }

    /// Returns the node's commit index, which stands for Redis's replication offset.
    pub fn offset(&self) -> u64 {
        self.executor().map_or(0, |executor| executor.node().committed())
    }

    /// Returns the node's zone.
    pub fn zone(&self) -> Option<String> {
        self.executor()?.node().zone()
    }

    /// Returns what `INFO` and `HELLO` call the server's mode.
    pub fn name(&self) -> &'static str {
        self.chains().and_then(Executor::slot_ranges).map_or("standalone", |_| "cluster")
    }
}
