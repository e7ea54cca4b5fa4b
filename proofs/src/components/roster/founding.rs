//! A model of cluster bootstrap. Three nodes run `init --if-new` before each start. Two of them may
//! lose their volumes, once each and at any moment. Any node may restart, or fail to answer. A
//! client writes once.

use super::{List, System};
use chainring_commands::internal::cold;
use chainring_model::roster::{Record, Standing, standing};
use stateright::{Model, Property};
use std::collections::BTreeMap;

const READABLE: &str = "every majority that serves has the acknowledged write";
const TOLD: &str = "a node waits or stops only for its reason";

const MAJORITIES: [[usize; 2]; 3] = [[0, 1], [0, 2], [1, 2]];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rule {
    WaitForSilentPeers,
    WaitUntilRecorded,
    StopForAnotherStore,
    KeepFirstStore,
}

struct Founding {
    dropped: Option<Rule>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct Node {
    /// The store's identity: the number of volumes that the node has lost.
    store: u8,
    is_confirmed: bool,
    has_write: bool,
    list: List,
    /// What each peer has reported about this node's store id since the node started.
    records: BTreeMap<u32, Record>,
}

impl Node {
    fn new(number: usize, store: u8) -> Self {
        let mut list = List::of_file(3);
        list.nodes[number].store = Some(store);
        let peers = (0..3).filter(|peer| *peer != number as u32);
        let records = cold::map(peers.map(|peer| (peer, Record::Missing)));
        Node { store, is_confirmed: false, has_write: false, list, records }
    }

    fn forget_answers(&mut self) {
        self.records.values_mut().for_each(|record| *record = Record::Missing);
    }
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Ask { node: usize, peer: usize },
    Restart(usize),
    LoseVolume(usize),
    Write([usize; 2]),
}

impl Founding {
    fn on_answer(&self, node: &mut Node, number: usize, peer: usize, mut list: List) {
        let record = match (Record::of(list.nodes[number].store, node.store), self.dropped) {
            (Record::Missing, Some(Rule::WaitUntilRecorded)) => Record::Same,
            (record, _) => record,
        };
        node.records.insert(peer as u32, record);
        if self.dropped == Some(Rule::KeepFirstStore) {
            std::mem::swap(&mut node.list, &mut list);
        }
        node.list.merge(&list);
        let standing = standing(false, node.is_confirmed, &node.records);
        node.is_confirmed = match standing {
            Standing::Serves => true,
            Standing::Waits(_) => self.dropped == Some(Rule::WaitForSilentPeers),
            Standing::LostStore(_) => self.dropped == Some(Rule::StopForAnotherStore),
            Standing::Removed => false,
        };
        if !matches!(standing, Standing::Waits(_)) {
            node.forget_answers(); // it serves, or exits and is started again
        }
    }
}

impl Model for Founding {
    type State = [Node; 3];
    type Action = Action;

    fn init_states(&self) -> Vec<Self::State> {
        let nodes = [0, 1, 2].map(|number| Node::new(number, 0));
        let mut mixed = nodes.clone();
        mixed[2].is_confirmed = true; // by a plain `init`
        vec![nodes, mixed]
    }

    fn actions(&self, nodes: &Self::State, actions: &mut Vec<Action>) {
        for [a, b] in MAJORITIES {
            actions.extend([Action::Ask { node: a, peer: b }, Action::Ask { node: b, peer: a }]);
            if nodes[a].is_confirmed && nodes[b].is_confirmed && !is_written(nodes) {
                actions.push(Action::Write([a, b]));
            }
        }
        actions.extend((0..3).filter(|node| !nodes[*node].is_confirmed).map(Action::Restart));
        actions.extend((0..2).filter(|node| nodes[*node].store == 0).map(Action::LoseVolume));
    }

    fn next_state(&self, before: &Self::State, action: Action) -> Option<Self::State> {
        let mut nodes = before.clone();
        match action {
            Action::Ask { node, peer } => {
                self.on_answer(&mut nodes[node], node, peer, before[peer].list.clone());
            }
            Action::Restart(node) => nodes[node].forget_answers(),
            Action::LoseVolume(node) => nodes[node] = Node::new(node, 1),
            Action::Write(majority) => majority.iter().for_each(|it| nodes[*it].has_write = true),
        }
        Some(nodes)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(READABLE, |_, nodes| {
                let empty = nodes.iter().filter(|node| node.is_confirmed && !node.has_write);
                !is_written(nodes) || empty.count() < 2
            }),
            Property::<Self>::always(TOLD, |_, nodes| (0..3).all(|it| is_told_right(nodes, it))),
            Property::<Self>::sometimes("all nodes serve", |_, nodes| {
                nodes.iter().all(|node| node.is_confirmed)
            }),
            Property::<Self>::sometimes("the write survives two lost volumes", |_, nodes| {
                is_written(nodes) && nodes[0].store + nodes[1].store == 2
            }),
        ]
    }
}

/// Returns whether a node would learn its right standing, if any one peer answered it now.
fn is_told_right(nodes: &[Node; 3], number: usize) -> bool {
    let Node { store, is_confirmed, records, .. } = &nodes[number];
    records.keys().all(|&peer| {
        let recorded = nodes[peer as usize].list.nodes[number].store;
        let mut records = records.clone();
        records.insert(peer, Record::of(recorded, *store));
        let is_replaced = recorded.is_some_and(|it| it != *store) && !is_confirmed;
        let is_right = match standing(false, *is_confirmed, &records) {
            Standing::Serves => *is_confirmed || recorded == Some(*store),
            Standing::Waits(peers) => {
                let is_named = peers.contains(&peer) == recorded.is_none();
                is_named && !peers.is_empty() && !is_confirmed && !is_replaced
            }
            Standing::LostStore(by) => is_replaced && by == peer,
            Standing::Removed => false,
        };
        is_right && standing(true, *is_confirmed, &records) == Standing::Removed
    })
}

/// Returns whether the client's write is on any surviving disk.
fn is_written(nodes: &[Node]) -> bool {
    nodes.iter().any(|node| node.has_write)
}

pub(super) fn system() -> System {
    System::new(
        "roster-founding",
        "3 nodes, 2 lost volumes, any restarts, 1 write",
        |dropped| Founding { dropped },
        &[
            ("a new store does not wait for silent peers", Rule::WaitForSilentPeers, READABLE),
            ("any answer confirms a new store", Rule::WaitUntilRecorded, READABLE),
            ("a node serves from its second store", Rule::StopForAnotherStore, READABLE),
            ("a peer's record of a store is replaced", Rule::KeepFirstStore, READABLE),
        ],
    )
}
