//! Checks whether `replace` or `forget` may remove a node.
//!
//! The node that takes the change applies the same rule. This check comes before anything is
//! changed, sees the answers of all nodes, and also protects nodes of earlier releases.

use super::group::{AGAIN, Group, is_running};
use crate::cli::common::members::Change;
use crate::cli::status::{self, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use chainring::members::explain_objection;
use chainring::status::{RingCoordinatorStatus, RingNodeStatus};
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
            let answers = status::ask_each::<RingNodeStatus>(cluster)?;
            let view = ring_view(cluster, &RingReport::of(cluster, &answers));
            let view = view.decided_by(coordinators);
            let mut objections = against_removal(&view, node.replica(), answering);
            let asked = answers.iter().flatten().filter_map(|it| it.coordinator.as_ref());
            let mut current = asked.filter(|it| it.view.epoch == view.epoch);
            if let Some(is_needed) = current.find_map(|it| needs(it, node.replica, answering)) {
                objections.retain(|it| *it != Objection::Needed);
                objections.extend(is_needed.then_some(Objection::Needed));
            }
            objections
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

/// Rebuilds the old ring of the newest view. A member's tokens follow from its id. With zones
/// they also depend on earlier views, so this ring is only similar, and the nodes decide.
fn ring_view(cluster: &ClusterFile, report: &RingReport) -> ring::View {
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

/// Returns whether a replica is one of a silent majority of some key's replicas, if a coordinator's
/// status shows that. It is of the real ring, and so counts for more than [`ring_view`].
fn needs(status: &RingCoordinatorStatus, replica: u32, answering: &BTreeSet<Id>) -> Option<bool> {
    let RingCoordinatorStatus { view, suspects, lost_ranges, .. } = status;
    let is_silent = |actor: &u32| !answering.contains(&Id::from(*actor as usize));
    let mut silent = view.old.iter().map(|member| member.actor).filter(is_silent);
    let is_complete = view.lost.is_empty()
        && silent.all(|actor| suspects.contains(&actor))
        && lost_ranges.len() as u64 == status.without_majority;
    let copies = view.old.len().min(view.replicas.into());
    let mut of_replica = lost_ranges.iter().filter(|range| range.gone.contains(&replica));
    let is_majority = |gone: &[u32]| gone.iter().copied().filter(is_silent).count() * 2 > copies;
    is_complete.then(|| of_replica.any(|range| is_majority(&range.gone)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring::status::{RingLostStatus, RingViewStatus};

    /// Returns the status of a coordinator of five members, which finds one range without a
    /// majority.
    fn status(suspects: &[u32], gone: &[u32]) -> RingCoordinatorStatus {
        let ring = ring::Ring::with((1..=5).map(Id::from), 4, 3);
        RingCoordinatorStatus {
            actor: 9,
            view: RingViewStatus::from(&ring::View::stable(1, ring)),
            suspects: suspects.into(),
            joining: Vec::new(),
            leaving: Vec::new(),
            without_majority: 1,
            lost_ranges: vec![RingLostStatus { upto: "00aa".into(), gone: gone.into() }],
            deciding: false,
        }
    }

    #[test]
    fn a_complete_status_decides_whether_a_replica_is_needed() {
        let answering = BTreeSet::from([4, 5].map(Id::from));
        let complete = status(&[1, 2, 3], &[1, 2]);
        assert_eq!(needs(&complete, 1, &answering), Some(true));
        assert_eq!(needs(&complete, 3, &answering), Some(false));
        let wrongly_suspects = status(&[1, 2, 3, 4], &[1, 4]);
        assert_eq!(needs(&wrongly_suspects, 1, &answering), Some(false));

        assert_eq!(needs(&status(&[1, 2], &[1, 2]), 3, &answering), None);
        let shortened = RingCoordinatorStatus { without_majority: 2, ..complete.clone() };
        assert_eq!(needs(&shortened, 3, &answering), None);
        let mut forced = complete;
        forced.view.lost.push(2);
        assert_eq!(needs(&forced, 3, &answering), None);
    }
}
