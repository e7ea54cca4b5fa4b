//! Two runs of `chainring restore`, of which each may pause at any step.

use super::cluster::Cluster;
use super::{Agreement, Rule, Scenario, World};
use chainring_model::internal::metadata::{Request, Restore};
use stateright::Property;

pub(super) const ALONE: &str = "only one restore can write at a time";
pub(super) const ONE_SUCCESSOR: &str = "of two restores that start together only one writes";
const NO_EFFECT: &str = "a refused restore never becomes the running one";

/// The commands. The first uses node 1, and the second node 2.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Restores([Run; 2]);

#[derive(Clone, Copy, Debug, Default, Hash)]
struct Run {
    phase: Phase,
    /// The version in which the last restore had begun when this one started.
    after: u64,
    /// Whether that restore had not ended.
    replaces: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
enum Phase {
    #[default]
    Unstarted,
    Started,
    Submitted,
    Refused,
    /// It has begun in this version, and waits for the other nodes.
    Begun(u64),
    Writing,
    Ended,
}

fn restore_at(cluster: &Cluster, run: usize) -> Restore {
    cluster.nodes[run + 1].metadata().restore
}

fn is_running(cluster: &Cluster, run: usize) -> bool {
    restore_at(cluster, run).running == Some(run as u64)
}

impl Restores {
    /// Returns the next phase of a command, unless it has to wait.
    fn next_phase(&self, run: usize, cluster: &Cluster) -> Option<Phase> {
        let node = &cluster.nodes[run + 1];
        match self.0[run].phase {
            Phase::Unstarted => Some(Phase::Started),
            Phase::Started => Some(Phase::Submitted),
            Phase::Submitted if node.metadata().is_changed_by(&node.observed.commands[0]) => None,
            Phase::Submitted if is_running(cluster, run) => {
                Some(Phase::Begun(restore_at(cluster, run).begun))
            }
            Phase::Submitted => Some(Phase::Refused),
            Phase::Begun(version) => {
                let is_known = cluster.living().all(|it| it.1.metadata().restore.begun >= version);
                let waits = self.0[run].replaces && cluster.lacks != Some(Rule::AwaitsNodes);
                (is_known || !waits).then_some(Phase::Writing)
            }
            Phase::Writing => (run == 0).then_some(Phase::Ended),
            Phase::Refused | Phase::Ended => None,
        }
    }

    fn can_write(&self, run: usize, cluster: &Cluster) -> bool {
        self.0[run].phase == Phase::Writing && is_running(cluster, run)
    }

    fn has_written(&self, run: usize) -> bool {
        matches!(self.0[run].phase, Phase::Writing | Phase::Ended)
    }
}

impl Scenario for Restores {
    /// The command that takes its next step.
    type Step = usize;

    fn cluster(lacks: Option<Rule>) -> Cluster {
        let mut cluster = Cluster::settled(lacks);
        cluster.holds = 1;
        cluster
    }

    fn steps(&self, cluster: &Cluster) -> Vec<usize> {
        (0..2).filter(|run| self.next_phase(*run, cluster).is_some()).collect()
    }

    fn take(&mut self, run: usize, cluster: &mut Cluster) {
        let Some(phase) = self.next_phase(run, cluster) else { return };
        let Restore { begun, running } = restore_at(cluster, run);
        let id = run as u64;
        let own = &mut self.0[run];
        own.phase = phase;
        if phase == Phase::Started {
            own.after = begun;
            own.replaces = running.is_some();
        }
        let after = if cluster.lacks == Some(Rule::NamesPredecessor) { begun } else { own.after };
        cluster.nodes[run + 1].observed.commands = match phase {
            Phase::Submitted => vec![Request::BeginRestore { id, after }],
            Phase::Ended => vec![Request::EndRestore(id)],
            _ => Vec::new(),
        };
    }

    fn is_wanted(&self, cluster: &Cluster) -> bool {
        self.0[0].phase != Phase::Ended || !is_running(cluster, 0)
    }

    fn properties() -> Vec<Property<Agreement<Self>>> {
        vec![
            Property::always(ALONE, |_, World { cluster, scenario }: &World<Self>| {
                !(0..2).all(|run| scenario.can_write(run, cluster))
            }),
            Property::always(ONE_SUCCESSOR, |_, World { scenario, .. }: &World<Self>| {
                scenario.0[0].after != scenario.0[1].after
                    || !(0..2).all(|run| scenario.has_written(run))
            }),
            Property::always(NO_EFFECT, |_, World { cluster, scenario }: &World<Self>| {
                (0..2).all(|it| scenario.0[it].phase != Phase::Refused || !is_running(cluster, it))
            }),
            Property::sometimes("a restore replaces one that writes", |_, world: &World<Self>| {
                world.scenario.0[0].phase == Phase::Writing
                    && world.scenario.can_write(1, &world.cluster)
            }),
        ]
    }
}
