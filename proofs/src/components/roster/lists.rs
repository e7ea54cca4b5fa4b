//! A model of three lists of nodes that merge in any order.
//!
//! Two operators may give the same number to different nodes, at lists that have not met. A node
//! moves, its store is recorded, and it is removed, each at any list that has it.

use super::{List, Listed, System};
use stateright::{Model, Property};

const FINAL: &str = "a removal from the list is final";
const COMPLETE: &str = "a merge loses no node";
const NEWEST: &str = "a list has the newest address and the first store";

/// Each node's number and replica id. The last two share a number.
const NODES: [(u32, u32); 3] = [(2, 1), (1, 2), (1, 3)];

pub(super) fn system() -> System {
    System::new(
        "roster-lists",
        "3 lists and 3 nodes, of which 2 have one number; 4 additions, moves, stores or removals; \
         any merges",
        |is_replaced: Option<()>| Lists { replaces: is_replaced.is_some() },
        &[("a peer's list replaces the node's own", (), COMPLETE)],
    )
}

struct Lists {
    replaces: bool,
}

#[derive(Clone, Debug, Default, Hash)]
struct World {
    lists: [List; 3],
    /// The number of changes so far.
    changes: u8,
    /// The property that the last merge has broken.
    broken: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Add,
    Move,
    RecordStore,
    Remove,
}

#[derive(Clone, Debug)]
enum Action {
    Change { list: usize, node: usize, change: Change },
    Merge { into: usize, from: usize },
}

fn find(list: &List, id: u32) -> Option<&Listed> {
    list.nodes.iter().find(|node| node.id == id)
}

/// Returns the property that `merged` breaks as the result of merging `other` into `own`.
fn judge(own: &List, other: &List, merged: &List) -> Option<&'static str> {
    if merged.removed != &own.removed | &other.removed {
        return Some(FINAL);
    }
    if !merged.nodes.is_sorted_by(|one, next| one.number < next.number) {
        return Some(COMPLETE);
    }
    NODES.iter().find_map(|&(number, id)| {
        let known = Vec::from_iter([own, other].into_iter().filter_map(|list| find(list, id)));
        let Some(node) = find(merged, id) else {
            let is_taken = |it: &Listed| it.number == number && find(own, it.id).is_some();
            let may_lack = merged.removed.contains(&id) || merged.nodes.iter().any(is_taken);
            return (!known.is_empty() && !may_lack).then_some(COMPLETE);
        };
        if merged.removed.contains(&id) {
            return Some(FINAL);
        }
        // Of two addresses with the same count, a list keeps its own.
        let newest = known.iter().rev().max_by_key(|it| it.moves).map(|it| (it.moves, it.address));
        let store = known.iter().find_map(|it| it.store);
        (newest != Some((node.moves, node.address)) || store != node.store).then_some(NEWEST)
    })
}

impl Model for Lists {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let (number, id) = NODES[0];
        let list = List { nodes: vec![Listed::new(number, id)], ..List::default() };
        vec![World { lists: [(); 3].map(|()| list.clone()), ..World::default() }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for into in 0..3 {
            let others = (0..3).filter(|from| world.lists[*from] != world.lists[into]);
            actions.extend(others.map(|from| Action::Merge { into, from }));
        }
        for list in (0..2).filter(|_| world.changes < 4) {
            // Each of the first two lists has a newcomer of its own.
            actions.push(Action::Change { list, node: list + 1, change: Change::Add });
            for change in [Change::Move, Change::RecordStore, Change::Remove] {
                actions.push(Action::Change { list, node: list + 1, change });
                actions.push(Action::Change { list, node: 0, change });
            }
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = World { broken: None, ..before.clone() };
        match action {
            Action::Merge { into, from } => {
                let (own, other) = (&before.lists[into], &before.lists[from]);
                if self.replaces {
                    world.lists[into].nodes.clear();
                }
                world.lists[into].merge(other);
                world.broken = judge(own, other, &world.lists[into]);
            }
            Action::Change { list: at, node, change } => {
                let (list, (number, id)) = (&mut world.lists[at], NODES[node]);
                let place = list.nodes.iter().position(|node| node.id == id);
                match (change, place) {
                    (Change::Add, None) if !list.removed.contains(&id) => {
                        list.nodes.iter().all(|node| node.number != number).then_some(())?;
                        list.nodes.insert(0, Listed::new(number, id));
                    }
                    (Change::Move, Some(place)) => {
                        list.nodes[place].moves += 1;
                        list.nodes[place].address = at as u8;
                    }
                    (Change::RecordStore, Some(place)) if list.nodes[place].store.is_none() => {
                        list.nodes[place].store = Some(at as u8);
                    }
                    (Change::Remove, Some(place)) => {
                        list.nodes.remove(place);
                        list.removed.insert(id);
                    }
                    _ => return None,
                }
                world.changes += 1;
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(FINAL, |_, it| it.broken != Some(FINAL)),
            always(COMPLETE, |_, it| it.broken != Some(COMPLETE)),
            always(NEWEST, |_, it| it.broken != Some(NEWEST)),
            sometimes("two lists give one number to different nodes", |_, it| {
                find(&it.lists[0], 2).is_some() && find(&it.lists[1], 3).is_some()
            }),
        ]
    }
}
