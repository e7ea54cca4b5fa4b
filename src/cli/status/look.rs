//! Determines a cluster's status, and polls again if one sample is inconclusive.

use super::absence::Absences;
use super::ask::{Answer, Probed, probe, refusal};
use super::health::{Health, Reply};
use super::report::Report;
use super::ring::RingReport;
use super::verdict::{SETTLES, State, Verdict};
use super::words::nodes;
use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::way;
use crate::cli::me;
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use chainring::status::{NodeStatus, RingNodeStatus};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;
use std::time::{Duration, Instant};

/// The polling interval.
const AGAIN: Duration = Duration::from_millis(100);

/// A cluster's current status.
pub struct Look {
    /// Healthy, degraded or down.
    pub state: State,
    /// The verdict, in one line.
    pub verdict: String,
    /// The full report.
    pub text: String,
    /// The number of a node that answers.
    pub answering: Option<u32>,
}

/// The commit index of each chain whose head has uncommitted writes.
pub type Waiting = BTreeMap<u32, u64>;

/// The operations that the reports of chains and rings share.
trait Survey: Display + Serialize {
    type Status: Clone + DeserializeOwned + Send;

    fn of(cluster: &ClusterFile, answers: &[Answer<Self::Status>]) -> Self;

    /// Whether its peers hear a node; `None` if none that watches it was asked.
    fn hears(&self, node: &NodeConfig) -> Option<bool>;

    fn verdict(&self, cluster: &ClusterFile, absent: &Absences) -> Verdict;

    /// Returns the chains that have one coordinator, and members enough for three.
    fn with_one_coordinator(&self) -> Vec<u32>;

    fn waiting(_answers: &[Answer<Self::Status>]) -> Waiting {
        Waiting::new()
    }

    /// Marks these chains as stalled: they have committed nothing for [`SETTLES`].
    fn stall(&mut self, _chains: Waiting) {}

    /// Keeps the nodes that an operator has taken out from counting as missing.
    fn excuse_leavers(&mut self, health: &Health);

    /// Notes the chains that have no keys.
    fn note_empty(&mut self, _health: &Health) {}

    /// Notes and returns the chains with a busy member. They are slow, and not stalled.
    fn note_busy(&mut self, _health: &Health) -> Vec<u32> {
        Vec::new()
    }
}

impl Survey for Report {
    type Status = NodeStatus;

    fn of(cluster: &ClusterFile, answers: &[Answer<NodeStatus>]) -> Self {
        Report::of(cluster, answers)
    }

    fn hears(&self, node: &NodeConfig) -> Option<bool> {
        let chain = self.chains.iter().find(|chain| chain.chain == node.chain)?;
        let place = chain.nodes.iter().find(|place| place.node == Some(node.id))?;
        let mut asked = chain.coordinators.iter().filter(|one| one.reachable).peekable();
        asked.peek()?;
        Some(place.role.is_in_view() && asked.all(|one| !one.suspects.contains(&node.id)))
    }

    fn verdict(&self, cluster: &ClusterFile, absent: &Absences) -> Verdict {
        Report::verdict(self, cluster, absent)
    }

    fn with_one_coordinator(&self) -> Vec<u32> {
        let chains = self.chains.iter().filter(|chain| chain.members().count() >= 3);
        chains.filter(|chain| chain.coordinators.len() == 1).map(|chain| chain.chain).collect()
    }

    fn waiting(answers: &[Answer<NodeStatus>]) -> Waiting {
        let replicas = || answers.iter().flatten().map(|node| &node.replica);
        let heads = replicas().filter(|it| it.view.members.first() == Some(&it.actor));
        let waiting = heads.filter_map(|head| {
            let chain = || replicas().filter(|replica| replica.chain == head.chain);
            let is_newest = chain().all(|replica| replica.view.epoch <= head.view.epoch);
            let members = chain().filter(|replica| head.view.members.contains(&replica.actor));
            let committed = members.map(|replica| replica.committed).max()?;
            (is_newest && head.received > committed).then_some((head.chain, committed))
        });
        waiting.collect()
    }

    fn stall(&mut self, chains: Waiting) {
        self.stalled = chains;
    }

    fn note_empty(&mut self, health: &Health) {
        let chains = self.chains.iter().map(|chain| chain.chain);
        self.empty = chains.filter(|chain| health.is_empty(*chain)).collect();
    }

    fn note_busy(&mut self, health: &Health) -> Vec<u32> {
        for chain in &self.chains {
            let mut members = chain.nodes.iter().filter(|place| place.role.is_member());
            if members.any(|place| place.node.is_some_and(|node| health.is_busy(node))) {
                self.busy.push(chain.chain);
            }
        }
        self.busy.clone()
    }

    fn excuse_leavers(&mut self, health: &Health) {
        for chain in &mut self.chains {
            let is_leaving = |node: Option<u32>| node.is_some_and(|node| health.is_leaving(node));
            chain.nodes.retain(|place| place.role.is_in_view() || !is_leaving(place.node));
        }
    }
}

impl Survey for RingReport {
    type Status = RingNodeStatus;

    fn of(cluster: &ClusterFile, answers: &[Answer<RingNodeStatus>]) -> Self {
        RingReport::of(cluster, answers)
    }

    fn hears(&self, node: &NodeConfig) -> Option<bool> {
        node.member?; // without one it takes no part in detecting failures
        let place = self.nodes.iter().find(|place| place.node == Some(node.id))?;
        let mut asked = self.coordinators.iter().filter(|one| one.reachable).peekable();
        asked.peek()?;
        let is_watched = place.is_in_view() && !place.is_given_up();
        Some(is_watched && asked.all(|one| !one.suspects.contains(&node.id)))
    }

    fn with_one_coordinator(&self) -> Vec<u32> {
        let members = self.nodes.iter().filter(|node| node.is_holder()).count();
        Vec::from_iter((members >= 3 && self.coordinators.len() == 1).then_some(1))
    }

    fn excuse_leavers(&mut self, health: &Health) {
        let nodes = self.nodes.iter().filter_map(|place| place.node);
        self.taken_out = nodes.filter(|node| health.is_leaving(*node)).collect();
    }

    fn verdict(&self, _: &ClusterFile, absent: &Absences) -> Verdict {
        RingReport::verdict(self, absent)
    }
}

/// Determines a cluster's status. `base` is the directory of its file, if known.
///
/// # Errors
/// When no node answers and one refuses this program, so that the status is unknown.
pub fn look(cluster: &ClusterFile, base: Option<&Path>, json: bool) -> Result<Look, Failure> {
    match cluster.protocol {
        Protocol::Chain => look_at::<Report>(cluster, base, json),
        Protocol::Ring => look_at::<RingReport>(cluster, base, json),
    }
}

fn look_at<R: Survey>(
    cluster: &ClusterFile,
    base: Option<&Path>,
    json: bool,
) -> Result<Look, Failure> {
    let start = Instant::now();
    let mut replies: Vec<Probed<Reply<R::Status>>> =
        way::for_each(cluster, |_, node| probe(cluster, node));
    let mut waited: Option<Waiting> = None;
    loop {
        refusal(cluster, &replies)?;
        let (answers, health) = Health::split(cluster, &replies);
        let mut report = R::of(cluster, &answers);
        report.excuse_leavers(&health);
        report.note_empty(&health);
        let mut absent = Absences::with_unlisted(health.unlisted_actors(cluster));
        for (node, reply) in cluster.nodes.iter().zip(&replies) {
            if let Err(failure) = reply {
                absent.add(node, failure.clone(), report.hears(node), base);
            }
        }
        let (mut waiting, busy) = (R::waiting(&answers), report.note_busy(&health));
        waiting.retain(|chain, _| !busy.contains(chain));
        if report.verdict(cluster, &absent).state == State::Down {
            waiting.clear(); // the verdict has the reason
        }
        if let Some(waited) = &waited {
            waiting.retain(|chain, committed| waited.get(chain) == Some(committed));
        }
        let is_open = !waiting.is_empty() || absent.rests_on_peers();
        if !is_open || waited.is_some() && start.elapsed() >= SETTLES {
            report.stall(waiting);
            let verdict = health.judged(cluster, report.verdict(cluster, &absent));
            let (state, answering) = (verdict.state, health.first_node());
            let open_to_all = cluster.users.is_empty() && !health.has_users();
            let mut warnings = health.warnings(cluster);
            warnings.extend(report.with_one_coordinator().into_iter().map(|chain| {
                format!(
                    "{} has one coordinator, which is a single point of failure: run `{} \
                     coordinators --count 3`",
                    cluster.name_of(chain),
                    me()
                )
            }));
            let said = Said { verdict, warnings, open_to_all, health, absent, report };
            let verdict = said.verdict.to_string();
            return Ok(Look { state, verdict, text: said.text(cluster, json), answering });
        }
        waited = Some(waiting);
        std::thread::sleep(AGAIN);
        // Do not retry nodes that timed out, or that would count another wrong password.
        let before: Vec<_> = replies.into_iter().map(Result::err).collect();
        replies = way::for_each(cluster, |at, node| match &before[at] {
            Some(failure) if !matches!(failure.cause, Cause::NotListening | Cause::Closed) => {
                Err(failure.clone())
            }
            _ => probe(cluster, node),
        });
    }
}

/// Lists the nodes of each zone, if there are any zones.
fn zones(cluster: &ClusterFile) -> Option<String> {
    let mut zones = BTreeMap::<String, BTreeSet<u32>>::new();
    for node in &cluster.nodes {
        cluster
            .zone(node)
            .into_iter()
            .for_each(|it| _ = zones.entry(it).or_default().insert(node.id));
    }
    let zones = Vec::from_iter(zones.iter().map(|(zone, of)| format!("{zone} has {}", nodes(of))));
    (!zones.is_empty()).then(|| format!("zones: {}", zones.join("; ")))
}

/// A report with its verdict, which is printed first.
#[derive(Serialize)]
struct Said<R> {
    verdict: Verdict,
    /// What an operator should know, though it does not change the verdict.
    warnings: Vec<String>,
    /// Whether there are no users.
    open_to_all: bool,
    /// What each node reports of itself.
    health: Health,
    /// What is known of each node that could not be asked.
    absent: Absences,
    #[serde(flatten)]
    report: R,
}

impl<R: Display + Serialize> Said<R> {
    fn text(&self, cluster: &ClusterFile, json: bool) -> String {
        if json {
            // Serializing these plain values to JSON cannot fail.
            return serde_json::to_string_pretty(self).unwrap_or_default();
        }
        let mut lines = vec![self.verdict.to_string(), self.report.to_string().trim_end().into()];
        lines.extend(self.health.operations().iter().map(|line| format!("  under way: {line}")));
        lines.extend(self.health.moves().iter().map(|line| format!("  {line}")));
        lines.extend(zones(cluster).map(|line| format!("  {line}")));
        lines.extend(self.health.links().iter().map(|line| format!("  {line}")));
        lines.extend(self.health.versions(cluster).iter().map(|line| format!("  {line}")));
        lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        if self.open_to_all {
            lines.push(format!(
                "no users: anyone who can connect has full access (`{} passwd` adds a user)",
                me()
            ));
        }
        lines.join("\n")
    }
}
