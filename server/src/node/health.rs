//! Collects a node's problems and warnings.

mod info;
mod ready;
mod zones;

pub(crate) use info::yes_or_no;

use crate::mutex::lock;
use crate::node::context::{Context, Operate};
use crate::node::peers::CUT_OFF;
use crate::node::protocol::Role;
use crate::status::{MeasuredLink, NodeHealth, number};
use chainring_commands::internal::cold;
use chainring_runtime::store::{DATA, FORMAT};
use chainring_runtime::transport::WIRE_VERSION;
use serde::Serialize;
use std::fs;
use std::os::unix::fs::MetadataExt;

impl<P: Operate> Context<P> {
    /// Returns the node's current problems and warnings.
    pub fn health(&self) -> NodeHealth {
        let store = self.dir.join(Role::Replica.name()).join(DATA);
        let awaited_chains = lock(&self.findings.awaited_chains).clone();
        let mut health = NodeHealth {
            wire_version: Some(WIRE_VERSION.into()),
            store_version: Some(FORMAT),
            http: self.http,
            store_bytes: fs::metadata(store).ok().map(|file| file.blocks() * 512),
            is_busy: self.activity.grace(&|id| id == self.node.replica()).is_some(),
            heard_actors: self.answering().into_iter().flatten().map(number).collect(),
            links: self.measured_links(),
            zone: self.members.zone(self.node.id),
            moving: lock(&self.findings.moving).clone(),
            operations: self.operations(),
            taken_out: lock(&self.findings.taken_out).clone(),
            // A recovered chain's map may lack the keys that have moved to an awaited chain.
            chains_with_keys: &*lock(&self.findings.chains_with_keys) | &awaited_chains,
            awaited_chains,
            ..NodeHealth::default()
        };
        self.access.report(&mut health);
        health.problems.extend(self.reach().minority.is_some().then(|| CUT_OFF.to_string()));
        health.problems.extend(self.waiting_fetch());
        self.members.report(&mut health);
        self.level.report(&mut health);
        self.clocks.report(&mut health);
        lock(&self.slow).report(self.node.id, &mut health);
        let tuning = &self.members.tuning;
        health.warnings.extend(tuning.limits.and_then(|limits| limits.warning(tuning.busy())));
        health.warnings.extend(self.members.memory_warning.clone());
        let [problems, warnings] = lock(&self.findings.of_chains).clone();
        health.problems.extend(problems);
        health.warnings.extend(warnings);
        health.warnings.extend(lock(&self.findings.of_gateways).clone());
        health.warnings.extend(lock(&self.findings.of_cluster_mode).clone());
        health.problems.extend(health.awaited_chains.iter().map(|chain| {
            format!(
                "it does not use a chain that was forced to continue from older data, because keys \
                 may have moved to chain {chain}: start that chain, or run `chainring recover \
                 --accept-loss` if it is lost"
            )
        }));
        let restoring = "a restore is writing through it: keep clients away until that has ended";
        health.warnings.extend(self.members.metadata.is_restoring().then(|| restoring.into()));
        self.report_zones(&mut health);
        P::health(self, &mut health);
        health
    }

    fn measured_links(&self) -> Vec<MeasuredLink> {
        let Some(transport) = self.transport.get() else { return Vec::new() };
        let silent = transport.silent();
        let links = transport.links().into_iter().filter(|link| !silent.contains(&link.peer));
        let links = links.filter_map(|link| {
            Some(MeasuredLink {
                node: self.node_at(link.peer).filter(|node| *node != self.node.id)?,
                transport: if link.is_quic { MeasuredLink::QUIC } else { "udp" }.to_string(),
                round_trip_us: link.round_trip.as_micros() as u64,
                loss_ppm: link.loss.map(|share| (share * 1e6).round() as u64),
                is_full: !link.queue_delay.is_zero(),
            })
        });
        let mut links: Vec<_> = links.collect();
        cold::sort_by_key(&mut links, |link| link.node);
        links
    }

    /// Builds the reply to `CHAINRING STATUS`: the fields of `status`, and `health`.
    pub(crate) fn status_reply(&self, status: &impl Serialize) -> String {
        #[derive(Serialize)]
        struct Reply<'a, S> {
            #[serde(flatten)]
            status: &'a S,
            health: NodeHealth,
        }
        // Serializing numbers, strings and lists cannot fail.
        serde_json::to_string(&Reply { status, health: self.health() }).unwrap_or_default()
    }
}
