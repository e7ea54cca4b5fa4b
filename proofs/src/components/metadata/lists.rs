//! Two commands add or remove nodes at different nodes, and only one of them may succeed. They
//! stand for two `join`s that want one node number, or for two removals of which the data allows
//! one.

use super::cluster::Cluster;
use super::{Agreement, Rule, Scenario, World};
use chainring_model::internal::metadata::{List, Request};
use stateright::Property;

pub(super) const ONE_CHANGE: &str = "each change of the nodes is checked with all earlier ones";
const NO_EFFECT: &str = "a refused change of the nodes is in no list";

/// The commands. The first uses node 1, and the second node 2.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Lists([Phase; 2]);

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
enum Phase {
    /// Its node checks it next.
    #[default]
    Checks,
    /// It was checked with the list of this version.
    Submitted(u64),
    Taken,
    Refused,
}

/// The text of the list with a command's change.
const TEXTS: [&str; 2] = ["first", "second"];

fn list_at(cluster: &Cluster, command: usize) -> &List {
    &cluster.nodes[command + 1].metadata().list
}

impl Scenario for Lists {
    /// The command that takes its next step.
    type Step = usize;

    fn cluster(lacks: Option<Rule>) -> Cluster {
        let mut cluster = Cluster::settled(lacks);
        cluster.holds = 1;
        cluster
    }

    fn steps(&self, cluster: &Cluster) -> Vec<usize> {
        let may_go_on = |command: &usize| match self.0[*command] {
            Phase::Checks => true,
            Phase::Submitted(version) => list_at(cluster, *command).version != version,
            Phase::Taken | Phase::Refused => false,
        };
        (0..2).filter(may_go_on).collect()
    }

    fn take(&mut self, command: usize, cluster: &mut Cluster) {
        let List { version, text } = list_at(cluster, command).clone();
        let is_checked =
            self.0[command] == Phase::Checks || cluster.lacks != Some(Rule::ChecksAgain);
        self.0[command] = match text.as_str() {
            text if text == TEXTS[command] => Phase::Taken,
            text if !text.is_empty() && is_checked => Phase::Refused,
            _ => Phase::Submitted(version),
        };
        let request = Request::List(List { version, text: TEXTS[command].into() });
        let is_submitted = matches!(self.0[command], Phase::Submitted(_));
        cluster.nodes[command + 1].observed.commands =
            Vec::from_iter(is_submitted.then_some(request));
    }

    fn is_wanted(&self, cluster: &Cluster) -> bool {
        self.0 == [Phase::Checks; 2] || !list_at(cluster, 0).text.is_empty()
    }

    fn properties() -> Vec<Property<Agreement<Self>>> {
        vec![
            Property::always(ONE_CHANGE, |_, world: &World<Self>| {
                world.scenario.0 != [Phase::Taken; 2]
            }),
            Property::always(NO_EFFECT, |_, World { cluster, scenario }: &World<Self>| {
                let is_listed = |text| cluster.living().any(|it| it.1.metadata().list.text == text);
                (0..2).all(|it| scenario.0[it] != Phase::Refused || !is_listed(TEXTS[it]))
            }),
            Property::sometimes(
                "one change of the nodes refuses another",
                |_, world: &World<Self>| world.scenario.0 == [Phase::Refused, Phase::Taken],
            ),
        ]
    }
}
