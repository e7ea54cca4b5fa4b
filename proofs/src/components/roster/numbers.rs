//! A model of the numbers that commands give to new nodes.
//!
//! Each machine has a cluster file. A command first updates its file from the agreed list, and may
//! be held up for any time before it tells the cluster of its change. A `join` skips a number if a
//! directory of that name is left over. A node of an offline `join` meets the same checks when a
//! peer passes it on, so it counts as one whose command was held up.

use super::{List, Listed, System};
use chainring_model::internal::numbers::{is_unused, overtaken, reused};
use stateright::{Model, Property};

const TAKEN: &str = "every cluster file takes each node that has joined";

const MACHINES: usize = 3;
const COMMANDS: u32 = 4;

pub(super) fn system() -> System {
    System::new(
        "roster-numbers",
        "1 node and 3 cluster files; 4 joins, removals or replacements that overlap in any way; a \
         join may skip a number",
        Numbers,
        &[
            ("a node joins with a removed node's number", Check::Reused, TAKEN),
            ("a node joins below a listed node's number", Check::Overtaken, TAKEN),
        ],
    )
}

/// The check that a mutant leaves out.
#[derive(Clone, Copy, PartialEq)]
enum Check {
    Reused,
    Overtaken,
}

struct Numbers(Option<Check>);

/// A list with the highest number that its removals have recorded.
#[derive(Clone, Debug, Hash)]
struct File {
    list: List,
    highest: u32,
}

#[derive(Clone, Debug, Hash)]
struct Machine {
    file: File,
    /// The file as the running command would leave it.
    change: Option<File>,
}

#[derive(Clone, Debug, Hash)]
struct World {
    agreed: File,
    machines: Vec<Machine>,
    commands: u32,
}

#[derive(Clone, Copy, Debug)]
enum Command {
    Join { skipped: u32 },
    Remove { number: u32 },
    Replace { number: u32 },
}

#[derive(Clone, Debug)]
enum Action {
    Begin(usize, Command),
    Tell(usize),
}

impl File {
    fn last_number(&self) -> u32 {
        self.list.nodes.last().map_or(0, |node| node.number).max(self.highest)
    }

    fn merge(&mut self, other: &File) {
        self.list.merge(&other.list);
        self.highest = self.highest.max(other.highest);
    }

    /// Returns the file once it has taken over the agreed list.
    fn updated(&self, agreed: &File) -> File {
        let mut file = self.clone();
        file.merge(agreed);
        let is_taken =
            |it: &Listed| self.list.nodes.contains(it) || is_unused(it.number, self.highest);
        file.list.nodes.retain(is_taken);
        file
    }

    /// Returns the file after a command. A new node's replica gets the id `replica`.
    fn after(&self, command: Command, replica: u32) -> Option<File> {
        let mut file = self.clone();
        match command {
            Command::Join { skipped } => {
                file.list.nodes.push(Listed::new(self.last_number() + 1 + skipped, replica));
            }
            Command::Remove { number } => {
                let place = file.list.nodes.iter().position(|node| node.number == number)?;
                file.list.removed.insert(file.list.nodes.remove(place).id);
                file.highest = self.last_number();
            }
            Command::Replace { number } => {
                let rest = self.after(Command::Remove { number }, replica)?;
                file = rest.after(Command::Join { skipped: 0 }, replica)?;
            }
        }
        Some(file)
    }
}

impl Numbers {
    fn accepts(&self, File { list, highest }: &File, told: &[Listed]) -> bool {
        let own = (&list.nodes[..], &list.removed);
        let passes = |check, found: Option<u32>| found.is_none() || self.0 == Some(check);
        let has_rival = |node: &Listed| {
            let is_rival = |it: &Listed| it.number == node.number && it.id != node.id;
            !list.removed.contains(&node.id) && list.nodes.iter().any(is_rival)
        };
        !told.iter().any(has_rival)
            && passes(Check::Reused, reused(own, *highest, told))
            && passes(Check::Overtaken, overtaken(own, told))
    }
}

impl Model for Numbers {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let agreed = File { list: List::of_file(1), highest: 0 };
        let machines = vec![Machine { file: agreed.clone(), change: None }; MACHINES];
        vec![World { agreed, machines, commands: 0 }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for (at, machine) in world.machines.iter().enumerate() {
            if machine.change.is_some() {
                actions.push(Action::Tell(at));
            } else if world.commands < COMMANDS {
                let joins = [0, 1].map(|skipped| Command::Join { skipped });
                let nodes = &world.agreed.list.nodes;
                let removable = nodes.iter().filter(|_| nodes.len() > 1);
                let removals = removable.map(|it| Command::Remove { number: it.number });
                let replacement = nodes.last().map(|it| Command::Replace { number: it.number });
                let commands = removals.chain(replacement).chain(joins);
                actions.extend(commands.map(|command| Action::Begin(at, command)));
            }
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Begin(at, command) => {
                world.commands += 1;
                let machine = &mut world.machines[at];
                machine.file = machine.file.updated(&world.agreed);
                machine.change = Some(machine.file.after(command, world.commands)?);
            }
            Action::Tell(at) => {
                let change = world.machines[at].change.take()?;
                if self.accepts(&world.agreed, &change.list.nodes) {
                    world.agreed.merge(&change);
                    world.machines[at].file = change;
                }
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TAKEN, |_, World { agreed, machines, .. }| {
                machines.iter().all(|it| it.file.updated(agreed).list.nodes == agreed.list.nodes)
            }),
            Property::<Self>::sometimes(
                "a node joins after a removal",
                |_, World { agreed, .. }| {
                    agreed.highest > 0 && agreed.last_number() > agreed.highest
                },
            ),
        ]
    }
}
