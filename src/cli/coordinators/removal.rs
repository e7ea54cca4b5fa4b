//! Checks whether `replace` or `forget` may remove a node.
//!
//! The node that takes the change applies the same rule. This check comes before anything is
//! changed, sees the answers of all nodes, and also protects nodes of earlier releases.

use super::group::{AGAIN, Group, is_running};
use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::members::Change;
use crate::cli::status::{self, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use chainring::members::explain_objection;
use chainring::status::RingNodeStatus;
use chainring_model::roster::{Objection, against_removal};
use chainring_model::{chain, ring};
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long the coordinators may take to finish a view change.
const DECISION_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the node's chain or ring, if the node may be removed from it.
pub fn check<'a>(change: &'a Change<'_>, node: &NodeConfig) -> Result<Group<'a>, String> {
    let cluster = &change.file;
    if change.known.answers(node.id) || is_running(cluster, node)? {
        return Err(explain_objection(Objection::Running, cluster, node));
    }
    let (answering, start) = (status::answering(cluster), Instant::now());
    loop {
        let group = Group::look(cluster, node.chain)?;
        if let Some(objection) = objections(&group, node, &answering)?.first() {
            return Err(explain_objection(*objection, cluster, node));
        }
        // A view that a coordinator has accepted may be in use already, on the silent nodes.
        if !group.coordinators.iter().any(|coordinator| coordinator.deciding) {
            return Ok(group);
        }
        if start.elapsed() >= DECISION_TIMEOUT {
            return Err("the coordinators are deciding a membership change: try again".to_string());
        }
        std::thread::sleep(AGAIN);
    }
}

fn objections(
    group: &Group<'_>,
    node: &NodeConfig,
    answering: &BTreeSet<Id>,
) -> Result<Vec<Objection>, String> {
    let (cluster, coordinators) = (group.cluster, group.coordinator_ids());
    Ok(match cluster.protocol {
        Protocol::Chain => {
            let view = chain_view(cluster, node.chain)?.decided_by(coordinators);
            against_removal(&view, node.replica(), answering)
        }
        Protocol::Ring => {
            let view = ring_view(cluster)?.decided_by(coordinators);
            against_removal(&view, node.replica(), answering)
        }
    })
}

/// Rebuilds the members of a chain's newest view from the nodes' status.
fn chain_view(cluster: &ClusterFile, chain: u32) -> Result<chain::View, String> {
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let chain = &report.chains[chain as usize - 1];
    let members = chain.members().map(|member| Id::from(member.actor as usize));
    Ok(chain::View::new(chain.epoch, members.collect()))
}

/// Fetches the newest view of the ring from a node that has it.
fn ring_view(cluster: &ClusterFile) -> Result<ring::View, String> {
    let answers = status::ask_each::<RingNodeStatus>(cluster)?;
    let report = RingReport::of(cluster, &answers);
    let has_newest = |status: &&RingNodeStatus| {
        let decided = status.coordinator.as_ref().map(|it| it.view.epoch);
        status.replica.view.epoch == report.epoch || decided == Some(report.epoch)
    };
    let mut versions = BTreeSet::new();
    let current = answers.iter().flatten().filter(has_newest);
    for status in current.filter(|it| versions.insert(&it.version)) {
        let node = cluster.node(status.node).map_err(|error| error.to_string())?;
        let unread =
            |why| format!("cannot get the ring from node {}, so try again: {why}", node.id);
        match chains::ask::<String>(cluster, node, &command("RINGVIEW")) {
            Ok(json) => return serde_json::from_str(&json).map_err(|it| unread(it.to_string())),
            Err(Refusal::Old) => {}
            Err(refusal) => return Err(unread(refusal.why())),
        }
    }
    Ok(rebuilt_view(cluster, &report))
}

/// Rebuilds the old ring of the newest view, which releases before 0.1.11 do not hand out. A
/// member's tokens follow from its id. With zones they also depend on earlier views, so this ring
/// is only similar, and the nodes decide.
fn rebuilt_view(cluster: &ClusterFile, report: &RingReport) -> ring::View {
    let ids = |is_wanted: fn(&&status::NodeOfRing) -> bool| {
        report.nodes.iter().filter(is_wanted).map(|node| Id::from(node.actor as usize))
    };
    let members = ids(|node| node.is_holder() || node.is_given_up());
    let old = ring::Ring::with(members, cluster.ring.tokens, report.replicas);
    let mut zones = cluster.zones(cluster.tuning());
    zones.retain(|replica, _| old.has(*replica));
    let old = old.spread(&zones).filter(|it| it.members() == old.members()).unwrap_or(old);
    let lost = ids(|node| node.is_given_up()).collect();
    ring::View { lost, ..ring::View::stable(report.epoch, old) }
}
