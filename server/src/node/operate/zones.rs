//! Finds the zones whose loss would stop this node's chain or ring, or lose a write.

use super::{Context, Operate};
use crate::config::NodeConfig;
use crate::status::NodeHealth;
use chainring_model::coordinator::View as _;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// What a view cannot do without some of its members.
#[derive(Clone, Copy)]
pub(crate) enum Harm {
    /// Too few copies are left for writes.
    Stops,
    /// Acknowledged writes may be only at those members.
    Loses,
}

impl<P: Operate> Context<P> {
    /// Lists the nodes of this node's chain or ring by zone. Those without one are left out.
    pub(super) fn nodes_by_zone(&self) -> BTreeMap<String, Vec<NodeConfig>> {
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for node in self.with_roster(|it| Vec::from_iter(it.nodes_of(self.node.chain).cloned())) {
            if let Some(zone) = self.members.zone(node.id) {
                zones.entry(zone).or_default().push(node);
            }
        }
        zones
    }

    /// Adds a warning for each zone that the cluster depends on.
    pub(super) fn report_zones(&self, health: &mut NodeHealth) {
        let zones = self.nodes_by_zone();
        let Some(view) = self.newest_view(self.node.chain).filter(|_| !zones.is_empty()) else {
            return;
        };
        let name = self.with_roster(|cluster| cluster.name_of(self.node.chain));
        if self.members.zone(self.node.id).is_none() {
            let text =
                "it has no zone, although other nodes do: set one with `chainring move --zone`";
            health.warnings.push(text.to_string());
        }
        for (zone, nodes) in zones {
            let replicas: BTreeSet<Id> = nodes.iter().map(NodeConfig::replica).collect();
            if let Some(harm) = P::harm(self, &view, &replicas) {
                let also = if matches!(harm, Harm::Loses) { " and may lose writes" } else { "" };
                let advice = P::SPREAD_ADVICE;
                health.warnings.push(format!("without zone {zone}, {name} stops{also}: {advice}"));
            }
            let is_here = |id: &&Id| nodes.iter().any(|node| node.coordinator_actor() == **id);
            let here = view.coordinators().iter().filter(is_here).count();
            if here > 0 && 2 * here >= view.coordinators().len() {
                health.warnings.push(format!(
                    "without zone {zone}, {name} has no majority of its coordinators: choose them \
                     from three zones with `chainring coordinators`"
                ));
            }
        }
    }
}
