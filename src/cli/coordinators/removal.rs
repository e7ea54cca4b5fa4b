//! Checks whether `replace` or `forget` may remove a node.
//!
//! The node that takes the change applies the same rule. This check comes before anything is
//! changed, sees the answers of all nodes, and also protects nodes of earlier releases.

use super::group::{AGAIN, Group, is_running, needs_coordinators};
use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::members::Change;
use crate::cli::status::{self, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::{ClusterFile, objection_word};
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
        let (group, objection) = look(cluster, node, &answering)?;
        if let Some(objection) = objection {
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

/// Returns a node's chain or ring, and the first objection to the node's removal.
fn look<'a>(
    cluster: &'a ClusterFile,
    node: &NodeConfig,
    answering: &BTreeSet<Id>,
) -> Result<(Group<'a>, Option<Objection>), String> {
    needs_coordinators(cluster, node.chain)?;
    match cluster.protocol {
        Protocol::Chain => {
            let answers = status::ask_each(cluster)?;
            let view = chain_view(&Report::of(cluster, &answers), node.chain);
            let group = Group::of_own_nodes(cluster, node.chain, answers)?;
            let view = view.decided_by(group.coordinator_ids());
            Ok((group, against_removal(&view, node.replica(), answering).first().copied()))
        }
        Protocol::Ring => {
            let report = RingReport::of(cluster, &status::ask_each(cluster)?);
            let group = Group::of_ring(cluster, &report)?;
            let objection = objection_of_ring(&group, &report, node.replica(), answering)?;
            Ok((group, objection))
        }
    }
}

/// Rebuilds the members of a chain's newest view from the nodes' status.
fn chain_view(report: &Report, chain: u32) -> chain::View {
    let chain = &report.chains[chain as usize - 1];
    let members = chain.members().map(|member| Id::from(member.actor as usize));
    chain::View::new(chain.epoch, members.collect())
}

/// Lets a node with the newest view judge, since a node's status lacks the ring's tokens.
fn objection_of_ring(
    group: &Group<'_>,
    report: &RingReport,
    replica: Id,
    answering: &BTreeSet<Id>,
) -> Result<Option<Objection>, String> {
    let cluster = group.cluster;
    let actors = Vec::from_iter([replica].iter().chain(answering).map(|id| usize::from(*id)));
    let question = command("OBJECTION").arg(group.epoch).arg(actors).take();
    let live = report.nodes.iter().filter(|it| it.unreachable.is_none());
    let nodes = live.filter_map(|it| Some((cluster.node(it.node?).ok()?, it.version.as_deref())));
    let ask = |node: &NodeConfig| {
        chains::ask::<Option<String>>(cluster, node, &question).map_err(|refusal| match refusal {
            Refusal::Error(code, why) => {
                Refusal::Error(code, format!("node {} said: {why}", node.id))
            }
            other => other,
        })
    };
    match first_answer(nodes, ask) {
        Ok(word) => word.as_deref().map(parse_objection).transpose(),
        Err(Refusal::Old) => {
            let view = rebuilt_view(cluster, report).decided_by(group.coordinator_ids());
            Ok(against_removal(&view, replica, answering).first().copied())
        }
        Err(it) => Err(format!("no node could check the removal, so try again: {}", it.why())),
    }
}

/// Asks nodes in turn until one answers, and skips the versions that lack the subcommand.
///
/// If none answers, it returns a node's silence, since that node may answer the next time. Failing
/// that it returns [`Refusal::Old`], and only then an error, because all upgraded nodes refuse if
/// only old ones have the newest view.
fn first_answer<'a, Node, T>(
    nodes: impl IntoIterator<Item = (Node, Option<&'a str>)>,
    mut ask: impl FnMut(Node) -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    let mut old_versions = BTreeSet::new();
    let mut silence = None;
    let mut error = Refusal::Silent("none answers".to_string());
    for (node, version) in nodes {
        if old_versions.contains(&version) {
            continue;
        }
        match ask(node) {
            Ok(answer) => return Ok(answer),
            Err(Refusal::Old) => _ = old_versions.insert(version),
            Err(refusal @ Refusal::Silent(_)) => silence = Some(refusal),
            Err(refusal) => error = refusal,
        }
    }
    Err(silence.unwrap_or(if old_versions.is_empty() { error } else { Refusal::Old }))
}

fn parse_objection(word: &str) -> Result<Objection, String> {
    let all = [Objection::Running, Objection::NoMajority, Objection::Needed];
    let found = all.into_iter().find(|objection| objection_word(*objection) == word);
    found.ok_or_else(|| format!("a node objects with {word:?}: run this with that node's program"))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the nodes that were asked, and the result. A node's name says how it replies.
    fn ask_in_turn(nodes: &[&'static str]) -> (Vec<&'static str>, Result<&'static str, String>) {
        let version = |node: &str| Some(if node == "old" { "0.1.10" } else { "0.1.11" });
        let mut asked = Vec::new();
        let result = first_answer(nodes.iter().map(|node| (*node, version(node))), |node| {
            asked.push(node);
            match node {
                "old" => Err(Refusal::Old),
                "silent" => Err(Refusal::Silent(node.into())),
                "behind" => Err(Refusal::Error("ERR".into(), node.into())),
                _ => Ok(node),
            }
        });
        (asked, result.map_err(Refusal::why))
    }

    #[test]
    fn nodes_are_asked_until_one_answers_and_only_one_of_an_old_version() {
        let (asked, result) = ask_in_turn(&["old", "silent", "old", "behind", "first", "second"]);
        assert_eq!(asked, ["old", "silent", "behind", "first"]);
        assert_eq!(result, Ok("first"));
    }

    #[test]
    fn the_ring_is_rebuilt_only_if_a_node_is_old_and_none_is_silent() {
        assert_eq!(ask_in_turn(&["old", "behind"]).1, Err(Refusal::Old.why()));
        assert_eq!(ask_in_turn(&["silent", "old", "behind"]).1, Err("silent".into()));
        assert_eq!(ask_in_turn(&["behind"]).1, Err("behind".into()));
    }
}
