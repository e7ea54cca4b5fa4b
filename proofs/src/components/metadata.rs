//! Three nodes agree on the [metadata](chainring_model::internal::metadata), while operators edit
//! files, add or remove nodes, change the coordinators or run restores.
//!
//! A step fires one timer, and delivers all messages that follow from it. A fault holds back the
//! rest of such an exchange from any message on, cuts a node off, or restarts one.

mod cluster;
mod lists;
mod restores;
mod settings;
mod voters;

use super::System;
use cluster::{Cluster, Move};
use lists::Lists;
use restores::Restores;
use settings::{Modes, Zones};
use stateright::{Model, Property};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use voters::Succession;

const ONE_VALUE: &str = "each version of the metadata has one value";
const SETTLES: &str = "the metadata becomes what is wanted, and stops changing";

pub(super) fn systems() -> Vec<System> {
    let mode = System::new(
        "metadata-mode",
        "3 voters; each file gets `cluster-mode`, and one loses it again; 1 node is cut off or \
         restarts",
        Agreement::<Modes>::lacking,
        &[("the last edit of cluster-mode wins", Rule::FilesByMajority, settings::ONE_FILE)],
    );
    let zones = System::new(
        "metadata-zones",
        "3 voters; a zone is edited in two files, and changed by 1 move that spreads late; 1 node \
         is cut off or restarts",
        Agreement::<Zones>::lacking,
        &[
            ("each file decides every zone", Rule::OwnFileDecides, SETTLES),
            ("coordinators use the zones of their own lists", Rule::ZonesAgreed, SETTLES),
        ],
    );
    let voters = System::new(
        "metadata-voters",
        "3 nodes without metadata; 3 views that each node learns late; the first voter falls \
         silent, dies and is removed",
        Agreement::<Succession>::lacking,
        &[("lost voters are never replaced", Rule::FoundedAgain, SETTLES)],
    );
    let restores = System::new(
        "metadata-restores",
        "3 voters; 2 restores at different nodes; 1 exchange is held back, and 1 node is cut off or \
         restarts",
        Agreement::<Restores>::lacking,
        &[
            ("a voter forgets its vote", Rule::VoteSaved, ONE_VALUE),
            ("a restore replaces any other", Rule::NamesPredecessor, restores::ONE_SUCCESSOR),
            ("a restore writes before all nodes know it", Rule::AwaitsNodes, restores::ALONE),
        ],
    );
    let lists = System::new(
        "metadata-lists",
        "3 voters; 2 commands that exclude each other add or remove nodes; 1 exchange is held \
         back, and 1 node is cut off or restarts",
        Agreement::<Lists>::lacking,
        &[("a change of the nodes is checked only once", Rule::ChecksAgain, lists::ONE_CHANGE)],
    );
    vec![mode, zones, voters, restores, lists]
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Rule {
    FilesByMajority,
    OwnFileDecides,
    ZonesAgreed,
    FoundedAgain,
    VoteSaved,
    NamesPredecessor,
    AwaitsNodes,
    ChecksAgain,
}

/// What the operators do to a cluster.
trait Scenario: Clone + Debug + Default + Hash + Send + Sync + 'static {
    type Step: Clone + Debug + PartialEq + Send + Sync;

    /// Returns the cluster before the first step.
    fn cluster(lacks: Option<Rule>) -> Cluster;

    fn steps(&self, cluster: &Cluster) -> Vec<Self::Step>;

    fn take(&mut self, step: Self::Step, cluster: &mut Cluster);

    /// Lets all nodes learn what has happened outside the metadata.
    fn spread(&self, _: &mut Cluster) {}

    /// Returns whether a settled cluster is as the operators want it.
    fn is_wanted(&self, cluster: &Cluster) -> bool;

    fn properties() -> Vec<Property<Agreement<Self>>>;
}

struct Agreement<S> {
    lacks: Option<Rule>,
    scenario: PhantomData<S>,
}

#[derive(Clone, Debug, Hash)]
struct World<S> {
    cluster: Cluster,
    scenario: S,
}

#[derive(Clone, Debug, PartialEq)]
enum Action<Step> {
    Nodes(Move),
    Operator(Step),
}

impl<S> Agreement<S> {
    fn lacking(lacks: Option<Rule>) -> Self {
        Agreement { lacks, scenario: PhantomData }
    }
}

impl<S: Scenario> Model for Agreement<S> {
    type State = World<S>;
    type Action = Action<S::Step>;

    fn init_states(&self) -> Vec<World<S>> {
        vec![World { cluster: S::cluster(self.lacks), scenario: S::default() }]
    }

    fn actions(&self, world: &World<S>, actions: &mut Vec<Self::Action>) {
        actions.extend(world.cluster.moves().into_iter().map(Action::Nodes));
        actions.extend(world.scenario.steps(&world.cluster).into_iter().map(Action::Operator));
    }

    fn next_state(&self, before: &World<S>, action: Self::Action) -> Option<World<S>> {
        let mut world = before.clone();
        match action {
            Action::Nodes(step) => world.cluster.make(step),
            Action::Operator(step) => world.scenario.take(step, &mut world.cluster),
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = vec![
            Property::always(ONE_VALUE, |_, world: &World<S>| !world.cluster.has_forked),
            Property::always(SETTLES, |_, world: &World<S>| {
                let mut cluster = world.cluster.clone();
                world.scenario.spread(&mut cluster);
                cluster.settles() && world.scenario.is_wanted(&cluster)
            }),
        ];
        all.extend(S::properties());
        all
    }
}
