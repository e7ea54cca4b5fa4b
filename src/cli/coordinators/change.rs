//! Has a chain or the ring change its members or coordinators.

use super::compat::Walk;
use super::group::{AGAIN, Group};
use crate::cli::common::operations::{Submission, Submitted, UNKNOWN_REPLY, Untaken};
use crate::cli::me;
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use chainring_model::internal::metadata::{Goal, Outcome, Stage, Standing};
use stateright::actor::Id;
use std::time::{Duration, Instant};

/// How long the voters may be silent. Nodes take about 2 s to notice that they are back.
const PATIENCE: Duration = Duration::from_secs(6);

/// An operation that is under way.
pub enum Change<'a> {
    /// The cluster takes its steps.
    Submitted(Submitted<'a>),
    /// This program takes them, because the cluster has no metadata.
    Walked(Walk),
}

/// How far a [`Change`] is.
pub enum Progress {
    Running(Stage),
    Ended(Outcome),
}

/// Submits an operation to one of these nodes, once that knows the epoch.
pub fn submit<'a>(
    cluster: &'a ClusterFile,
    nodes: &[&'a NodeConfig],
    epoch: u64,
    goal: &Goal,
) -> Result<Submitted<'a>, Untaken> {
    // Serializing numbers cannot fail.
    let arguments = [epoch.to_string(), serde_json::to_string(goal).unwrap_or_default()];
    Submission::new(cluster, "BEGINCHANGE", &arguments).send(nodes, PATIENCE)
}

impl<'a> Change<'a> {
    /// Begins an operation. A node that is to leave gets it itself.
    pub fn begin(group: &Group<'a>, goal: Goal) -> Result<Self, Untaken> {
        let cluster = group.cluster;
        let is_asked = |node: &&NodeConfig| match goal {
            Goal::Leave(id) | Goal::Stay(id) => node.coordinator_actor() == id,
            Goal::Coordinators { .. } => group.live.contains(&node.id),
        };
        let nodes = Vec::from_iter(cluster.nodes_of(group.chain).filter(is_asked));
        match submit(cluster, &nodes, group.epoch, &goal) {
            Err(Untaken::NoMetadata) => Ok(Change::Walked(Walk::begin(group, goal))),
            submitted => submitted.map(Change::Submitted),
        }
    }

    /// Returns how far it is. `group` is what the nodes have just said.
    pub fn progress(&mut self, group: &Group<'_>) -> Result<Progress, String> {
        let standing = match self {
            Change::Submitted(submitted) => submitted.standing()?,
            Change::Walked(walk) => walk.step(group)?,
        };
        match standing {
            None => Ok(Progress::Running(Stage::Begun)),
            Some(Standing::Running(stage)) => Ok(Progress::Running(stage)),
            Some(Standing::Ended(outcome)) => Ok(Progress::Ended(outcome)),
            Some(Standing::Task(_)) => Err(UNKNOWN_REPLY.into()),
        }
    }

    /// Says what an operator does about an operation that has taken too long.
    pub fn advice(&self) -> String {
        match self {
            Change::Submitted(_) => format!("It goes on, and `{} status` shows it", me()),
            Change::Walked(_) => format!("Check `{} status`, and run this command again", me()),
        }
    }
}

/// Returns the chain or ring once its coordinators know their view, so that others may be stopped.
pub fn await_coordinators<'a>(
    cluster: &'a ClusterFile,
    chain: u32,
    patience: Duration,
) -> Result<Group<'a>, String> {
    let start = Instant::now();
    loop {
        let group = Group::look(cluster, chain)?;
        if group.has(&group.current()) {
            return Ok(group);
        }
        if start.elapsed() >= patience {
            return Err(format!(
                "the coordinators are {}, and not all of them know that: check `{} status`",
                group.names(),
                me()
            ));
        }
        std::thread::sleep(AGAIN);
    }
}

/// Names the node of a coordinator for a message.
pub fn name_of(cluster: &ClusterFile, coordinator: Id) -> String {
    let node = cluster.node_of_coordinator(coordinator);
    node.map_or("a node".to_string(), |node| format!("node {}", node.id))
}
