//! The settings that a node uses now, by its file, its list of nodes and the metadata.

use super::Membership;
use crate::config::{Addresses, Cluster, Settings, Tuning};
use crate::status::NodeHealth;
use chainring_commands::shard_map::Hashing;
use chainring_model::internal::metadata::Zone;
use stateright::actor::Id;
use std::collections::BTreeMap;

fn zone_in(addresses: &Addresses) -> Zone {
    Zone { name: addresses.zone.clone(), moves: addresses.moves }
}

impl Membership {
    /// Returns a chain's `min-copies`.
    pub fn copies(&self, chain: u32) -> usize {
        self.lock().applied.copies(chain)
    }

    /// Returns the settings that all nodes should have in common.
    pub fn settings(&self, hashing: Hashing) -> Settings {
        let applied = &self.lock().applied;
        applied.cluster().settings_with(applied.tuning(), hashing)
    }

    /// Returns those settings as a greeting has them.
    pub fn announced_settings(&self, hashing: Hashing) -> Settings {
        let applied = &self.lock().applied;
        applied.cluster().announced_settings(applied.tuning(), hashing)
    }

    /// Returns whether this node's file has `cluster-mode`.
    pub fn file_has_cluster_mode(&self) -> bool {
        self.lock().cluster_mode.unwrap_or(self.tuning.has_cluster_mode())
    }

    /// Returns the `cluster-mode` that the cluster has agreed on, if it applies to this node.
    pub fn agreed_cluster_mode(&self) -> Option<bool> {
        let own = self.own.coordinator_actor();
        self.metadata.current().cluster_mode_for(own, self.file_has_cluster_mode())
    }

    /// Returns the zone that this node's list gives each node, by the id of its coordinator.
    pub fn listed_zones(&self) -> BTreeMap<Id, Zone> {
        let state = self.lock();
        let mut zones = BTreeMap::new();
        for node in &state.applied.cluster().nodes {
            let zone = state.known.addresses(node.id).map(zone_in);
            zones.insert(node.coordinator_actor(), zone.unwrap_or_default());
        }
        zones
    }

    /// Returns a node's zone, which may change while it runs.
    pub fn zone(&self, id: u32) -> Option<String> {
        let known = &self.lock().known;
        let listed = zone_in(known.addresses(id)?);
        let coordinator = known.config(id)?.coordinator_actor();
        self.metadata.current().zone_of(coordinator, &listed).name.clone()
    }

    /// Returns all that the node's actors are built from, beside `cluster`.
    pub fn actors_tuning(&self, cluster: &Cluster) -> Tuning {
        let mut tuning = Tuning::default().with_deadline(self.tuning.deadline(cluster));
        for node in &cluster.nodes {
            let mut addresses = self.addresses(node.id).unwrap_or(self.tuning.addresses(node));
            addresses.zone = self.zone(node.id);
            tuning = tuning.with_addresses(node.id, addresses);
        }
        tuning.limits.get_or_insert_default().memory = Some(self.memory.0);
        tuning.default_copies.clone_from(&self.lock().applied.tuning().default_copies);
        tuning
    }

    /// Adds a warning for each zone in this node's file that the cluster does not use.
    pub(super) fn report_zones(&self, health: &mut NodeHealth) {
        let ids = Vec::from_iter(self.lock().applied.cluster().nodes.iter().map(|node| node.id));
        for id in ids {
            let listed = self.lock().known.addresses(id).and_then(|it| it.zone.clone());
            let used = self.zone(id);
            if listed != used {
                let advice = match listed {
                    Some(_) => format!("set it with `chainring move {id} --zone`"),
                    None => "add that line, or raise `moves` to take the zone away".into(),
                };
                let [listed, used] = [listed, used].map(|it| it.unwrap_or("none".into()));
                health.warnings.push(format!(
                    "its cluster file gives node {id} the zone {listed}, but the cluster uses \
                     {used}: {advice}"
                ));
            }
        }
    }
}
