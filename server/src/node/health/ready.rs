//! Decides whether this node is ready for clients, and finds the other nodes that are.

use crate::mutex::lock;
use crate::node::context::{Context, Notice, Operate};
use crate::resp::{Peer, Unready};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// For how long a failed health probe counts, unless a later one succeeds.
const PROBE_MEMORY: Duration = Duration::from_secs(3);

impl<P: Operate> Context<P> {
    /// Returns why this node is not ready, unless it is.
    pub fn unready(&self) -> Option<Unready> {
        let probed = *lock(&self.findings.failed_probe);
        let probed = probed.filter(|(_, at)| at.elapsed() < PROBE_MEMORY);
        self.unready_before_probe().or(probed.map(|(unready, _)| unready))
    }

    /// Does the same from what the node knows without a health probe.
    pub fn unready_before_probe(&self) -> Option<Unready> {
        let is_cut_off = self.reach().minority.is_some();
        P::unready(self).filter(|_| !is_cut_off).or(is_cut_off.then_some(Unready::CutOff))
    }

    /// Records what a health probe has found.
    pub fn note_probe(&self, unready: Option<Unready>) {
        *lock(&self.findings.failed_probe) = unready.map(|unready| (unready, Instant::now()));
    }

    /// See [`Backend::peers`](crate::resp::Backend::peers).
    pub fn peers(&self) -> BTreeMap<u32, Peer> {
        let silent = self.silent_nodes();
        let mut peers = BTreeMap::new();
        for (node, notices) in self.notices().iter().filter(|(node, _)| !silent.contains(node)) {
            let is_ready = notices.get(Notice::Unready).is_none();
            peers.insert(*node, Peer { is_ready, committed: notices.get(Notice::Committed) });
        }
        peers
    }
}
