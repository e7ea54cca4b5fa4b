//! Operators edit the nodes' files one by one, and move a node to another zone.

use super::cluster::{Cluster, NODES};
use super::{Agreement, Rule, Scenario, World};
use chainring_model::internal::metadata::{Request, Zone};
use stateright::Property;
use stateright::actor::Id;

pub(super) const ONE_FILE: &str = "one file alone does not change cluster-mode";

/// How often each file's `cluster-mode` has been edited.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Modes([u8; NODES]);

impl Scenario for Modes {
    /// The node whose file is edited.
    type Step = usize;

    fn cluster(lacks: Option<Rule>) -> Cluster {
        Cluster::settled(lacks)
    }

    fn steps(&self, _: &Cluster) -> Vec<usize> {
        (0..NODES).filter(|node| self.0[*node] < [1, 1, 2][*node]).collect()
    }

    fn take(&mut self, node: usize, cluster: &mut Cluster) {
        self.0[node] += 1;
        cluster.nodes[node].observed.cluster_mode ^= true;
    }

    fn is_wanted(&self, cluster: &Cluster) -> bool {
        let files = cluster.nodes.each_ref().map(|node| node.observed.cluster_mode);
        let majority = files.iter().filter(|is_on| **is_on).count() * 2 > NODES;
        cluster.living().all(|(id, node)| {
            node.metadata().cluster_mode_for(id.into(), files[id]) == Some(majority)
        })
    }

    fn properties() -> Vec<Property<Agreement<Self>>> {
        vec![
            Property::always(ONE_FILE, |_, world: &World<Self>| {
                !is_on_somewhere(world)
                    || world.scenario.0.iter().filter(|edits| **edits > 0).count() > 1
            }),
            Property::sometimes("cluster-mode is on against a file", |_, world: &World<Self>| {
                is_on_somewhere(world) && world.scenario.0[0] == 0
            }),
        ]
    }
}

fn is_on_somewhere(world: &World<Modes>) -> bool {
    world.cluster.living().any(|(_, node)| node.metadata().cluster_mode == Some(true))
}

/// The node whose zone changes.
const MOVED: usize = 2;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Zones;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    /// The zone is edited in this node's file.
    Edit(usize),
    /// This node hears of the move.
    Move(usize),
}

fn listed(cluster: &Cluster, node: usize) -> &Zone {
    &cluster.nodes[node].observed.nodes[&MOVED.into()]
}

fn set_listed(cluster: &mut Cluster, node: usize, zone: Zone) {
    let observed = &mut cluster.nodes[node].observed;
    if cluster.lacks == Some(Rule::OwnFileDecides) {
        observed.commands = vec![Request::Zone(MOVED.into(), zone.clone())];
    }
    observed.nodes.insert(MOVED.into(), zone);
}

fn moved() -> Zone {
    Zone { name: Some("moved".into()), moves: 1 }
}

impl Scenario for Zones {
    type Step = Change;

    fn cluster(lacks: Option<Rule>) -> Cluster {
        Cluster::settled(lacks)
    }

    fn steps(&self, cluster: &Cluster) -> Vec<Change> {
        let edits = [1, MOVED].into_iter().filter(|node| listed(cluster, *node).name.is_none());
        let moves = [0, MOVED].into_iter().filter(|node| listed(cluster, *node).moves == 0);
        edits.map(Change::Edit).chain(moves.map(Change::Move)).collect()
    }

    fn take(&mut self, change: Change, cluster: &mut Cluster) {
        match change {
            Change::Edit(node) => {
                set_listed(cluster, node, Zone { name: Some(format!("file {node}")), moves: 0 });
            }
            Change::Move(node) => set_listed(cluster, node, moved()),
        }
    }

    fn is_wanted(&self, cluster: &Cluster) -> bool {
        let has_moved = (0..NODES).any(|node| listed(cluster, node).moves > 0);
        let own = listed(cluster, MOVED);
        let unmoved = if own.name.is_some() { own } else { listed(cluster, 1) };
        let wanted = if has_moved { &moved() } else { unmoved };
        cluster.living().all(|(id, node)| match cluster.lacks {
            Some(Rule::ZonesAgreed) => listed(cluster, id) == wanted,
            _ => node.metadata().zone_of(Id::from(MOVED), listed(cluster, id)) == wanted,
        })
    }

    fn properties() -> Vec<Property<Agreement<Self>>> {
        vec![Property::sometimes(
            "a node uses a zone that its file lacks",
            |_, world: &World<_>| {
                let own = listed(&world.cluster, 1);
                let used = world.cluster.nodes[1].metadata().zone_of(MOVED.into(), own);
                own.name.is_some() && used.name.is_some() && used != own
            },
        )]
    }
}
