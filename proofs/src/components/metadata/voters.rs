//! The coordinators change while the metadata is founded, and the first of them is lost.

use super::cluster::{Cluster, NODES, view};
use super::{Agreement, Rule, Scenario, World};
use chainring_model::internal::metadata::{Metadata, Voters};
use stateright::Property;
use stateright::actor::Id;

/// The coordinators of each view, from epoch 1 on.
const VIEWS: [&[usize]; 3] = [&[0], &[0, 1, 2], &[1]];

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Succession;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    /// This node learns the next view.
    Learn(usize),
    /// The others take node 0 to be silent, although it may still answer.
    Miss,
    /// It dies.
    Lose,
    /// The others learn that it is removed.
    Forget,
}

fn epoch_at(cluster: &Cluster, node: usize) -> u64 {
    cluster.nodes[node].observed.coordinators.epoch
}

/// Returns whether the others still list node 0.
fn is_listed(cluster: &Cluster) -> bool {
    cluster.nodes[1].observed.nodes.len() == NODES
}

fn newest(cluster: &Cluster) -> Voters {
    let epoch = (0..NODES).map(|node| epoch_at(cluster, node)).max().unwrap_or(1);
    view(epoch, VIEWS[epoch as usize - 1])
}

impl Scenario for Succession {
    type Step = Step;

    fn cluster(lacks: Option<Rule>) -> Cluster {
        let mut cluster = Cluster::new(view(1, VIEWS[0]), lacks);
        cluster.faults = 0;
        cluster
    }

    fn steps(&self, cluster: &Cluster) -> Vec<Step> {
        let learns = [1, 2].into_iter().filter(|it| epoch_at(cluster, *it) < VIEWS.len() as u64);
        let observed = &cluster.nodes[1].observed;
        let loss = match (observed.silent.is_empty(), cluster.nodes[0].is_dead) {
            (true, _) => Some(Step::Miss),
            (false, false) => (newest(cluster).epoch == VIEWS.len() as u64).then_some(Step::Lose),
            (false, true) => is_listed(cluster).then_some(Step::Forget),
        };
        learns.map(Step::Learn).chain(loss).collect()
    }

    fn take(&mut self, step: Step, cluster: &mut Cluster) {
        match step {
            Step::Learn(node) => {
                let epoch = epoch_at(cluster, node);
                cluster.nodes[node].observed.coordinators = view(epoch + 1, VIEWS[epoch as usize]);
            }
            Step::Miss => {
                let silent = if cluster.lacks == Some(Rule::FoundedAgain) { NODES } else { 0 };
                cluster.nodes[1..]
                    .iter_mut()
                    .for_each(|it| it.observed.silent = [silent.into()].into());
            }
            Step::Lose => cluster.nodes[0].is_dead = true,
            Step::Forget => {
                for node in &mut cluster.nodes {
                    node.observed.nodes.remove(&0.into());
                    node.observed.removed.insert(Id::from(0));
                }
            }
        }
    }

    fn spread(&self, cluster: &mut Cluster) {
        let newest = newest(cluster);
        cluster.nodes.iter_mut().for_each(|node| node.observed.coordinators = newest.clone());
    }

    fn is_wanted(&self, cluster: &Cluster) -> bool {
        cluster.living().all(|(_, node)| {
            let metadata = node.metadata();
            metadata.voters.nodes == newest(cluster).nodes
                && metadata.zones.len() == NODES - usize::from(!is_listed(cluster))
                && metadata.cluster_mode == Some(false)
        })
    }

    fn properties() -> Vec<Property<Agreement<Self>>> {
        vec![
            Property::sometimes("the first voters hand over twice", |_, world: &World<Self>| {
                let metadata = world.cluster.nodes[1].metadata();
                metadata.voters.epoch == 3 && metadata.restore.begun == first_version(1)
            }),
            Property::sometimes("new voters replace a lost one", |_, world: &World<Self>| {
                let [first, second, _] = &world.cluster.nodes;
                first.is_dead
                    && first.metadata().version > 0
                    && second.metadata().restore.begun == first_version(3)
            }),
        ]
    }
}

fn first_version(epoch: u64) -> u64 {
    Metadata::founded(view(epoch, &[])).version
}
