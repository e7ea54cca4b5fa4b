//! What a configuration implies about the ballots of its gateways.

use super::{Config, CrashTargets};
use crate::ring::traffic::Traffic;

impl Config {
    /// Returns whether a node may have promised a ballot beyond the counter of a gateway that it
    /// refuses. If not, a late refusal changes nothing.
    pub(crate) fn may_outbid(&self) -> bool {
        let planted = self.planted.iter().map(|(_, register)| register);
        let mut planted = planted.chain(&self.before).chain(self.late.iter().map(|it| &it.2));
        // A restarted gateway counts from 0, and a restarted node refuses all below its ceiling.
        let restarts =
            self.crashes > 0 && (self.traffic.has_groups() || self.mortal != CrashTargets::Nodes);
        self.gateways() > 1 || restarts || planted.any(|it| it.n.max(it.promised) > 1)
    }

    /// Returns the replicas that some gateway asks first for the promises of a group.
    pub(crate) fn asked_first(&self) -> Vec<usize> {
        let clients = self.clients.iter().filter(|_| self.traffic.has_groups());
        let writers = clients.filter(|it| it.ops.iter().any(|(_, op)| Traffic::may_be_grouped(op)));
        writers.map(|client| client.gateway % self.nodes).collect()
    }
}
