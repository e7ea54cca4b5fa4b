//! Several commands change the members and coordinators of a chain at once, as
//! [operations](chainring_model::internal::metadata::Operations).
//!
//! Consensus is atomic here: the `metadata` models check it for versions, and the chain's models
//! for views. One node may keep an old version or an old view for any time. A request to change the
//! coordinators takes effect at any time in its epoch. No command takes a step after its first, so
//! killing or pausing one changes nothing.

use super::System;
use chainring_model::internal::metadata::{
    Basis, Goal, Group, Operation, Operations, Order, Outcome, Stage, Standing, Step, Update,
};
use stateright::actor::Id;
use stateright::{Model, Property};
use std::collections::BTreeSet;

const NODES: usize = 4;

/// How many rounds of all nodes the operations may need to end.
const ROUNDS: usize = 16;

const LEFT: &str = "a node whose leave is done is no member and no coordinator";
const NO_REQUEST: &str = "a node whose leave is refused has no order to leave";
const SERVES: &str = "no member is left with an order to leave";
const QUIET: &str = "the coordinators change only while an operation runs";
const SEATED: &str = "the last choice of coordinators takes effect";
const ONE_OUTCOME: &str = "each operation ends once, and all end";

pub(super) fn system() -> System {
    System::new(
        "operations-members",
        "4 members, 1 or 3 coordinators; 2 or 3 of `leave`, `join --id` and `coordinators` at \
         once, 1 `leave` without an operation; 1 node has an old version or view, or is suspected",
        |lacks| Changes { lacks },
        &[
            ("coordinators are changed before that is agreed", Rule::AgreesFirst, QUIET),
            ("an operation ends before its last change", Rule::AwaitsChange, QUIET),
            ("a refused operation is not withdrawn", Rule::Withdraws, NO_REQUEST),
            ("an order without an operation is not withdrawn", Rule::WithdrawsAlone, SERVES),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    AgreesFirst,
    AwaitsChange,
    Withdraws,
    WithdrawsAlone,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Command {
    Leave(usize),
    /// An order to leave that has no operation.
    Tell(usize),
    Stay(usize),
    Seat(&'static [usize]),
}

/// The first coordinators, the number of members that must stay, and the commands.
const CASES: [(&[usize], usize, &[Command]); 7] = [
    (&[0, 1, 2], 3, &[Command::Leave(0), Command::Leave(1)]),
    (&[0, 1, 2], 2, &[Command::Leave(0), Command::Leave(1)]),
    (&[0], 2, &[Command::Leave(0), Command::Leave(1), Command::Leave(2)]),
    (&[0], 3, &[Command::Leave(0), Command::Stay(0)]),
    (&[0], 3, &[Command::Leave(0), Command::Tell(1)]),
    (&[0], 3, &[Command::Leave(1), Command::Seat(&[1])]),
    (&[0], 3, &[Command::Seat(&[1, 2, 3]), Command::Seat(&[0])]),
];

fn ids(nodes: &[usize]) -> BTreeSet<Id> {
    nodes.iter().copied().map(Id::from).collect()
}

struct Changes {
    lacks: Option<Rule>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct View {
    epoch: u64,
    members: BTreeSet<Id>,
    coordinators: BTreeSet<Id>,
}

/// What a node that has fallen behind still has. `None` is a part in which it has caught up.
#[derive(Clone, Debug, Hash, PartialEq)]
struct Lag {
    node: usize,
    operations: Option<Operations>,
    view: Option<View>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct World {
    case: usize,
    /// The commands that have begun, in that order.
    begun: Vec<usize>,
    operations: Operations,
    view: View,
    /// Whether each replica has an order to leave.
    told: [bool; NODES],
    /// The coordinators that are requested in this epoch.
    requested: BTreeSet<BTreeSet<Id>>,
    lag: Option<Lag>,
    /// Whether a node may still fall behind, or be suspected.
    may_fail: bool,
    has_changed_unasked: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Begin(usize),
    Round(usize),
    /// The coordinators remove or add this member.
    Toggle(usize),
    Seat(BTreeSet<Id>),
    FallBehind(usize),
    /// The coordinators remove the last node, which no command has told to leave.
    Suspect,
    LearnVersion,
    LearnView,
}

impl World {
    fn commands(&self) -> &'static [Command] {
        CASES[self.case].2
    }

    fn group(&self, node: usize) -> Group {
        let lag = self.lag.as_ref().filter(|lag| lag.node == node);
        let view = lag.and_then(|lag| lag.view.as_ref()).unwrap_or(&self.view);
        Group {
            chain: 2,
            epoch: view.epoch,
            coordinators: view.coordinators.clone(),
            members: view.members.clone(),
            in_view: view.members.clone(),
            least: CASES[self.case].1,
            is_settled: true,
            silent: BTreeSet::new(),
            unsteady: BTreeSet::new(),
            is_leaving: self.told[node],
            serves_while_leaving: false,
        }
    }

    fn begin(&mut self, index: usize) {
        self.begun.push(index);
        let (at, goal) = match self.commands()[index] {
            Command::Tell(node) => {
                self.told[node] = true;
                return;
            }
            Command::Leave(node) => (node, Goal::Leave(node.into())),
            Command::Stay(node) => (node, Goal::Stay(node.into())),
            Command::Seat(nodes) => {
                (0, Goal::Coordinators { wanted: ids(nodes), members: ids(nodes) })
            }
        };
        let operation = Operation { id: index as u64, chain: 2, goal, stage: Stage::Begun };
        self.operations.apply(&Update::Begin(operation, self.group(at).basis()), &BTreeSet::new());
    }

    fn round(&mut self, node: usize, lacks: Option<Rule>) {
        let lag = self.lag.as_ref().filter(|lag| lag.node == node);
        let known = lag.and_then(|lag| lag.operations.as_ref()).unwrap_or(&self.operations);
        let is_heeded = *known == self.operations;
        let serves_while_leaving = lacks == Some(Rule::WithdrawsAlone);
        let group = Group { serves_while_leaving, ..self.group(node) };
        let next = known.next_steps(node.into(), &group, &[]);
        for order in next.orders {
            match order {
                Order::Belong(is_wanted) => self.told[node] = !is_wanted,
                Order::Coordinators(epoch, wanted) => self.request(epoch, wanted),
            }
        }
        for mut update in next.updates {
            self.break_update(&mut update, lacks);
            if is_heeded {
                self.operations.apply(&update, &BTreeSet::new());
            }
        }
    }

    /// Changes an update as a mutant does.
    fn break_update(&mut self, update: &mut Update, lacks: Option<Rule>) {
        let Update::Advance(_, Basis { epoch, change, .. }, step) = update else { return };
        let requested = match lacks {
            Some(Rule::AgreesFirst) => change.clone(),
            Some(Rule::AwaitsChange) => change.take(),
            Some(Rule::Withdraws) if *step == Step::Enter(Stage::Withdrawing) => {
                *step = Step::End(Outcome::Needed);
                None
            }
            _ => None,
        };
        requested.into_iter().for_each(|wanted| self.request(*epoch, wanted));
    }

    fn request(&mut self, epoch: u64, wanted: BTreeSet<Id>) {
        self.requested.extend((epoch == self.view.epoch).then_some(wanted));
    }

    /// Lists what the coordinators may decide.
    fn decisions(&self) -> Vec<Action> {
        let members = &self.view.members;
        let may_toggle = |node: &usize| match members.contains(&Id::from(*node)) {
            true => self.told[*node] && members.len() > CASES[self.case].1,
            false => !self.told[*node],
        };
        let toggles = (0..NODES).filter(may_toggle).map(Action::Toggle);
        toggles.chain(self.requested.iter().cloned().map(Action::Seat)).collect()
    }

    fn take(&mut self, action: Action, lacks: Option<Rule>) {
        match action {
            Action::Begin(index) => self.begin(index),
            Action::Round(node) => self.round(node, lacks),
            Action::Toggle(node) => {
                self.view.members = &self.view.members ^ &ids(&[node]);
                self.next_epoch();
            }
            Action::Seat(wanted) => {
                self.has_changed_unasked |= self.operations.running.is_empty();
                self.view.coordinators = wanted;
                self.next_epoch();
            }
            Action::FallBehind(node) => {
                let operations = Some(self.operations.clone());
                self.lag = Some(Lag { node, operations, view: Some(self.view.clone()) });
                self.may_fail = false;
            }
            Action::Suspect => {
                self.take(Action::Toggle(NODES - 1), lacks);
                self.may_fail = false;
            }
            Action::LearnVersion => self.lag.iter_mut().for_each(|lag| lag.operations = None),
            Action::LearnView => self.lag.iter_mut().for_each(|lag| lag.view = None),
        }
        self.lag.take_if(|lag| lag.operations.is_none() && lag.view.is_none());
    }

    fn next_epoch(&mut self) {
        self.view.epoch += 1;
        self.requested.clear();
    }

    /// Returns the state after every node has caught up, and has taken its next steps.
    fn settled(&self, lacks: Option<Rule>) -> World {
        let mut world = World { lag: None, ..self.clone() };
        for _ in 0..ROUNDS {
            let before = world.clone();
            (0..NODES).for_each(|node| world.round(node, lacks));
            world.decisions().into_iter().take(1).for_each(|action| world.take(action, lacks));
            if world == before {
                break;
            }
        }
        world
    }

    fn has_ended_each_operation(&self) -> bool {
        let is_operation = |index: &&usize| !matches!(self.commands()[**index], Command::Tell(_));
        self.operations.running.is_empty()
            && self.operations.ended.len() == self.begun.iter().filter(is_operation).count()
    }

    /// Lists the commands that have this outcome, unless a later one has asked for the opposite.
    fn ended(&self, outcome: Outcome) -> Vec<Command> {
        let wanted = Some(Standing::Ended(outcome));
        let mut all = Vec::new();
        for index in &self.begun {
            let command = self.commands()[*index];
            all.retain(|earlier| match (*earlier, command) {
                (Command::Leave(one), Command::Stay(other)) => one != other,
                (Command::Seat(nodes), Command::Leave(node)) => !nodes.contains(&node),
                (Command::Seat(_), Command::Seat(_)) => false,
                _ => true,
            });
            all.extend((self.operations.standing(*index as u64) == wanted).then_some(command));
        }
        all
    }

    fn is_outside(&self, node: usize) -> bool {
        !self.view.members.union(&self.view.coordinators).any(|it| *it == Id::from(node))
    }
}

impl Model for Changes {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let first = |case: usize| World {
            case,
            begun: Vec::new(),
            operations: Operations::default(),
            view: View { epoch: 1, members: ids(&[0, 1, 2, 3]), coordinators: ids(CASES[case].0) },
            told: [false; NODES],
            requested: BTreeSet::new(),
            lag: None,
            may_fail: CASES[case].2.len() < 3,
            has_changed_unasked: false,
        };
        (0..CASES.len()).map(first).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let waiting = (0..world.commands().len()).filter(|index| !world.begun.contains(index));
        actions.extend(waiting.map(Action::Begin));
        actions.extend((0..NODES).map(Action::Round).chain(world.decisions()));
        actions.extend((0..2).filter(|_| world.may_fail).map(Action::FallBehind));
        let has_spare = world.view.members.len() > CASES[world.case].1;
        actions.extend((world.may_fail && has_spare).then_some(Action::Suspect));
        actions.extend([Action::LearnVersion, Action::LearnView]);
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        world.take(action, self.lacks);
        Some(world).filter(|world| world != before)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Changes>;
        vec![
            Claim::always(LEFT, |_, world| {
                let stays =
                    |it: &Command| matches!(it, Command::Leave(it) if !world.is_outside(*it));
                !world.ended(Outcome::Done).iter().any(stays)
            }),
            Claim::always(NO_REQUEST, |_, world| {
                let is_told = |it: &Command| matches!(it, Command::Leave(it) if world.told[*it]);
                !world.ended(Outcome::Needed).iter().any(is_told)
            }),
            Claim::always(QUIET, |_, world| !world.has_changed_unasked),
            Claim::always(SEATED, |_, world| {
                world.ended(Outcome::Done).iter().all(|command| match command {
                    Command::Seat(nodes) => world.view.coordinators == ids(nodes),
                    _ => true,
                })
            }),
            Claim::always(ONE_OUTCOME, |model, world| {
                world.settled(model.lacks).has_ended_each_operation()
            }),
            Claim::always(SERVES, |model, world| {
                let World { view, told, .. } = world.settled(model.lacks);
                view.members.iter().all(|member| !told[usize::from(*member)])
            }),
            Claim::sometimes("a leave is refused", |_, it| !it.ended(Outcome::Needed).is_empty()),
            Claim::sometimes("a node that leaves gets no role", |_, world| {
                !world.ended(Outcome::Unfit(1.into())).is_empty()
            }),
            Claim::sometimes("three coordinators become one", |_, world| {
                world.case == 1 && world.view.coordinators.len() == 1
            }),
        ]
    }
}
