//! Several runs of [`chainring leave`](chainring_model::leave) at once.
//!
//! A command reads the view in one step, and acts in a later one. The coordinators are a stand-in,
//! which changes the view atomically. They may remove any member while enough remain, as if they
//! suspected it, and they add any node that was not told to leave. From feature level 4 on, the
//! node that leaves takes a command's steps, and hands its role on last: see
//! [`operations`](super::operations).

use super::System;
use chainring_model::leave::{Place, Seen, Step, next_step};
use stateright::{Model, Property};

const NODES: usize = 4;

const MAY_STOP: &str = "a node that has left is no member and no coordinator";
const NO_REQUEST: &str = "a refused command leaves no request behind";
const NEEDED: &str = "a command fails only for a needed node, and withdraws only its own request";
const ROLE: &str = "a role is handed on first exactly where the command may end early";

pub(super) fn systems() -> Vec<System> {
    let chain = System::new(
        "leaving-chain",
        "3 commands at once on 4 members, of which 2 must stay; 1 coordinator",
        |lacks| Leaving { commands: 3, coordinators: 1, hands_over_first: false, lacks },
        &[
            ("a refused leave is not withdrawn", Rule::Withdraws, NO_REQUEST),
            ("leave does not tell a node that is outside", Rule::TellsOutside, MAY_STOP),
            ("leave hands over in any epoch", Rule::NamesEpoch, MAY_STOP),
            ("leave chooses the coordinators once", Rule::ChoosesAnew, MAY_STOP),
        ],
    );
    let ring = System::new(
        "leaving-ring",
        "2 commands at once on 4 members, of which 3 must stay; 3 coordinators, handed on first",
        |lacks| Leaving { commands: 2, coordinators: 3, hands_over_first: true, lacks },
        &[("leave checks the role only at first", Rule::ChecksRoleLast, MAY_STOP)],
    );
    vec![chain, ring]
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    Withdraws,
    TellsOutside,
    NamesEpoch,
    ChoosesAnew,
    ChecksRoleLast,
}

struct Leaving {
    /// So many of the first nodes have a command. All but one of them can be spared.
    commands: usize,
    coordinators: usize,
    hands_over_first: bool,
    lacks: Option<Rule>,
}

/// A node, with the command that takes it out.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
struct Node {
    is_member: bool,
    is_coordinator: bool,
    is_told: bool,
    command: Command,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Command {
    Reads,
    Takes(Step),
    HandsTo(usize),
    Ended(Step),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Decide(usize, Command),
    Act(usize),
    Remove(usize),
    Add(usize),
}

type Nodes = [Node; NODES];

impl Leaving {
    fn place(&self, nodes: &Nodes, id: usize) -> Place {
        match nodes.iter().filter(|node| !node.is_member).count() {
            _ if !nodes[id].is_member => Place::Outside,
            outside if outside + 1 < self.commands => Place::Spare,
            _ => Place::Needed,
        }
    }

    /// Returns what a command may decide on reading the view.
    fn decisions(&self, nodes: &Nodes, id: usize) -> Vec<Command> {
        let (Node { is_coordinator, is_told, .. }, place) = (nodes[id], self.place(nodes, id));
        let seen = Seen { place, is_coordinator, hands_over_first: self.hands_over_first };
        let step = match (next_step(seen, is_told), self.lacks) {
            (Step::Withdraw, Some(Rule::Withdraws)) => Step::Refuse,
            (Step::Tell, Some(Rule::TellsOutside)) => next_step(seen, true),
            (Step::HandOver, Some(Rule::ChecksRoleLast)) if is_told => Step::Finish,
            (step, _) => step,
        };
        if step != Step::HandOver {
            return vec![Command::Takes(step)];
        }
        let is_free = |node: Node| {
            !node.is_coordinator && (node.is_member || self.lacks == Some(Rule::ChoosesAnew))
        };
        (0..NODES).filter(|other| is_free(nodes[*other])).map(Command::HandsTo).collect()
    }

    /// Returns whether `holds` is true of all that the commands may decide on reading this view.
    fn all_decisions(&self, nodes: &Nodes, holds: impl Fn(Node, Place, Command) -> bool) -> bool {
        (0..self.commands).filter(|id| nodes[*id].command == Command::Reads).all(|id| {
            let place = self.place(nodes, id);
            self.decisions(nodes, id).into_iter().all(|it| holds(nodes[id], place, it))
        })
    }
}

impl Model for Leaving {
    type State = Nodes;
    type Action = Action;

    fn init_states(&self) -> Vec<Nodes> {
        vec![std::array::from_fn(|id| Node {
            is_member: true,
            is_coordinator: id < self.coordinators,
            is_told: false,
            command: Command::Reads,
        })]
    }

    fn actions(&self, nodes: &Nodes, actions: &mut Vec<Action>) {
        for (id, node) in nodes.iter().enumerate().take(self.commands) {
            match node.command {
                Command::Reads => {
                    let decisions = self.decisions(nodes, id).into_iter();
                    actions.extend(decisions.map(|it| Action::Decide(id, it)));
                }
                Command::Takes(_) | Command::HandsTo(_) => actions.push(Action::Act(id)),
                Command::Ended(_) => {}
            }
            match self.place(nodes, id) {
                Place::Spare => actions.push(Action::Remove(id)),
                Place::Outside if !node.is_told => actions.push(Action::Add(id)),
                Place::Outside | Place::Needed => {}
            }
        }
    }

    fn next_state(&self, before: &Nodes, action: Action) -> Option<Nodes> {
        let mut nodes = *before;
        match action {
            Action::Decide(id, command) => nodes[id].command = command,
            Action::Remove(id) => nodes[id].is_member = false,
            Action::Add(id) => nodes[id].is_member = true,
            Action::Act(id) => match std::mem::replace(&mut nodes[id].command, Command::Reads) {
                Command::HandsTo(other) => {
                    (nodes[id].is_coordinator, nodes[other].is_coordinator) = (false, true);
                }
                Command::Takes(Step::Tell) => nodes[id].is_told = true,
                Command::Takes(step) => {
                    nodes[id].is_told &= step != Step::Withdraw;
                    nodes[id].command = Command::Ended(step);
                }
                Command::Reads | Command::Ended(_) => return None,
            },
        }
        // In a new epoch, the changes that name an earlier one have no effect.
        let view = |nodes: &Nodes| nodes.map(|node| (node.is_member, node.is_coordinator));
        if view(&nodes) != view(before) && self.lacks != Some(Rule::NamesEpoch) {
            let outdated = nodes.iter_mut().filter(|it| matches!(it.command, Command::HandsTo(_)));
            outdated.for_each(|node| node.command = Command::Reads);
        }
        Some(nodes)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(MAY_STOP, |_, nodes| {
                ended(nodes, Step::Finish).all(|node| !node.is_member && !node.is_coordinator)
            }),
            Property::always(NO_REQUEST, |_, nodes| {
                ended(nodes, Step::Refuse).chain(ended(nodes, Step::Withdraw)).all(|it| !it.is_told)
            }),
            Property::always(NEEDED, |model: &Self, nodes| {
                model.all_decisions(nodes, |node, place, decision| match decision {
                    Command::Takes(Step::Refuse) => place == Place::Needed,
                    Command::Takes(Step::Withdraw) => place == Place::Needed && node.is_told,
                    _ => place != Place::Needed,
                })
            }),
            Property::always(ROLE, |model: &Self, nodes| {
                model.all_decisions(nodes, |node, _, decision| {
                    let is_first = model.hands_over_first && node.is_member && !node.is_told;
                    match decision {
                        Command::HandsTo(_) => node.is_coordinator && (is_first || !node.is_member),
                        Command::Takes(Step::Tell) => !(node.is_coordinator && is_first),
                        _ => true,
                    }
                })
            }),
            Property::sometimes("one is withdrawn, and the others leave", |model: &Self, nodes| {
                ended(nodes, Step::Withdraw).count() == 1
                    && ended(nodes, Step::Finish).count() == model.commands - 1
            }),
            Property::sometimes("a node that is outside hands its role on", |_, nodes: &Nodes| {
                nodes.iter().any(|it| !it.is_member && matches!(it.command, Command::HandsTo(_)))
            }),
        ]
    }
}

/// Lists the nodes whose commands have ended with this step.
fn ended(nodes: &Nodes, step: Step) -> impl Iterator<Item = &Node> {
    nodes.iter().filter(move |node| node.command == Command::Ended(step))
}
