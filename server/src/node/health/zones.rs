//! Finds the zones and machines whose loss would stop this node's chain or ring, or lose a write.

use crate::config::NodeConfig;
use crate::node::context::{Context, Harm, Operate};
use crate::status::NodeHealth;
use chainring_model::coordinator::View as _;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

impl<P: Operate> Context<P> {
    /// Lists the nodes of this node's chain or ring by zone. Those without one are left out.
    pub fn nodes_by_zone(&self) -> BTreeMap<String, Vec<NodeConfig>> {
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for node in self.with_roster(|it| Vec::from_iter(it.nodes_of(self.node.chain).cloned())) {
            if let Some(zone) = self.members.zone(node.id) {
                zones.entry(zone).or_default().push(node);
            }
        }
        zones
    }

    /// Lists the nodes of this node's chain or ring that share a machine. A cluster on one machine
    /// has no redundancy to lose.
    fn nodes_by_host(&self) -> BTreeMap<String, Vec<NodeConfig>> {
        let mut hosts = BTreeMap::<_, Vec<_>>::new();
        for node in self.with_roster(|it| it.nodes.clone()) {
            hosts.entry(self.members.host(node.id).unwrap_or_default()).or_default().push(node);
        }
        let is_spread = hosts.len() > 1;
        hosts.retain(|_, nodes| {
            nodes.retain(|node| node.chain == self.node.chain);
            is_spread && nodes.len() > 1
        });
        hosts
    }

    /// Adds a warning for each zone and each machine that the cluster depends on.
    pub(super) fn report_zones(&self, health: &mut NodeHealth) {
        // Names that differ only in case are surely meant as one.
        let mut zones = BTreeMap::<String, Vec<NodeConfig>>::new();
        for (zone, nodes) in self.nodes_by_zone() {
            zones.entry(zone.to_lowercase()).or_default().extend(nodes);
        }
        if !zones.is_empty() && self.members.zone(self.node.id).is_none() {
            let text =
                "it has no zone, although other nodes do: set one with `chainring move --zone`";
            health.warnings.push(text.to_string());
        }
        let mut named = BTreeSet::new();
        for (zone, nodes) in zones {
            let zone = self.members.zone(nodes[0].id).unwrap_or(zone);
            let warnings = self.cost_of_losing(&format!("zone {zone}"), &nodes, "zones");
            named.extend(nodes.iter().filter(|_| !warnings.is_empty()).map(|node| node.id));
            health.warnings.extend(warnings);
        }
        for (host, nodes) in self.nodes_by_host() {
            if !nodes.iter().all(|node| named.contains(&node.id)) {
                let what = format!("the machine {host}");
                health.warnings.extend(self.cost_of_losing(&what, &nodes, "machines"));
            }
        }
    }

    /// Says what happens if these nodes fail together. `kind` names such groups.
    fn cost_of_losing(&self, what: &str, nodes: &[NodeConfig], kind: &str) -> Vec<String> {
        let Some(view) = self.newest_view(self.node.chain) else { return Vec::new() };
        let name = self.with_roster(|cluster| cluster.name_of(self.node.chain));
        let mut warnings = Vec::new();
        let replicas: BTreeSet<Id> = nodes.iter().map(NodeConfig::replica).collect();
        if let Some(harm) = P::harm(self, &view, &replicas) {
            let also = if matches!(harm, Harm::Loses) { " and may lose writes" } else { "" };
            let advice = match self.members.zone(nodes[0].id) {
                Some(_) => P::SPREAD_ADVICE,
                None => "give each machine a zone with `chainring move --zone`, or add machines",
            };
            warnings.push(format!("without {what}, {name} stops{also}: {advice}"));
        }
        let is_here = |id: &&Id| nodes.iter().any(|node| node.coordinator_actor() == **id);
        let here = view.coordinators().iter().filter(is_here).count();
        if here > 0 && 2 * here >= view.coordinators().len() {
            warnings.push(format!(
                "without {what}, {name} has no majority of its coordinators: choose them from \
                 three {kind} with `chainring coordinators`"
            ));
        }
        warnings
    }
}
