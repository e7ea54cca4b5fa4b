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
        if let Some(objection) = objection(&group, node.replica(), &answering)? {
            return Err(explain_objection(objection, cluster, node));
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

fn objection(
    group: &Group<'_>,
    replica: Id,
    answering: &BTreeSet<Id>,
) -> Result<Option<Objection>, String> {
    match group.cluster.protocol {
        Protocol::Chain => {
            let view = chain_view(group.cluster, group.chain)?.decided_by(group.coordinator_ids());
            Ok(against_removal(&view, replica, answering).first().copied())
        }
        Protocol::Ring => objection_of_ring(group, replica, answering),
    }
}

/// Rebuilds the members of a chain's newest view from the nodes' status.
fn chain_view(cluster: &ClusterFile, chain: u32) -> Result<chain::View, String> {
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let chain = &report.chains[chain as usize - 1];
    let members = chain.members().map(|member| Id::from(member.actor as usize));
    Ok(chain::View::new(chain.epoch, members.collect()))
}

/// Lets a node with the newest view judge, since a node's status lacks the ring's tokens.
fn objection_of_ring(
    group: &Group<'_>,
    replica: Id,
    answering: &BTreeSet<Id>,
) -> Result<Option<Objection>, String> {
    let cluster = group.cluster;
    let actors = Vec::from_iter([replica].iter().chain(answering).map(|id| usize::from(*id)));
    let question = command("OBJECTION").arg(group.epoch).arg(actors).take();
    let mut has_old_node = false;
    let mut has_silent_node = false;
    let mut failure = String::new();
    for node in cluster.nodes.iter().filter(|node| group.live.contains(&node.id)) {
        match chains::ask::<Option<String>>(cluster, node, &question) {
            Ok(word) => return word.as_deref().map(parse_objection).transpose(),
            Err(Refusal::Old) => has_old_node = true,
            Err(Refusal::Silent(why)) => {
                has_silent_node = true;
                failure = why;
            }
            Err(Refusal::Error(_, why)) => failure = format!("node {} said: {why}", node.id),
        }
    }
    if has_silent_node || !has_old_node {
        return Err(format!("no node could check the removal, so try again: {failure}"));
    }
    let report = RingReport::of(cluster, &status::ask_each(cluster)?);
    let view = rebuilt_view(cluster, &report).decided_by(group.coordinator_ids());
    Ok(against_removal(&view, replica, answering).first().copied())
}

fn parse_objection(word: &str) -> Result<Objection, String> {
    match word {
        "running" => Ok(Objection::Running),
        "no-majority" => Ok(Objection::NoMajority),
        "needed" => Ok(Objection::Needed),
        _ => Err(format!("a node objects with {word:?}: run this with that node's program")),
    }
}

/// Rebuilds the old ring of the newest view, for nodes of releases before 0.1.11. A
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
