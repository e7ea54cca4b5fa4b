//! The commands of operators that the cluster carries out by itself, and their outcomes.
//!
//! A command submits one *operation* with a random id, and only watches it from then on. An equal
//! command joins the operation. There are two kinds:
//!
//! - An [`Operation`] changes the members or the coordinators of a chain or ring. Several may run.
//! - The [`Task`] moves keys or removes a chain. One runs at a time.
//!
//! Nodes propose the steps, and any of them may have an old version. So a step is agreed before it
//! is taken, and names the state that it changes. An operation ends only once that state has
//! passed. A late copy of a step then has no effect.

use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// The number of outcomes that are kept.
const OUTCOMES: usize = 32;

/// The most bytes of earlier tasks that are kept beside the last. Each message of the consensus
/// carries them.
const TASK_BYTES: usize = 4096;

/// The operations of a cluster. Nodes are known by the ids of their coordinators.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Operations {
    /// The changes of members and coordinators that are under way, oldest first.
    pub running: Vec<Operation>,
    /// For each chain, the newest view on which a step was agreed.
    pub views: BTreeMap<u32, Basis>,
    /// The move of keys, or the removal of a chain, that is under way.
    pub task: Option<Task>,
    /// The last outcomes with their ids, oldest first.
    pub ended: Vec<(u64, Outcome)>,
}

/// A change of the members or the coordinators of one chain or ring.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Operation {
    /// The random id of the command.
    pub id: u64,
    /// The chain, numbered from 1.
    pub chain: u32,
    /// What the operator wants.
    pub goal: Goal,
    /// How far it is.
    pub stage: Stage,
}

/// What an operator wants of a chain or ring.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Goal {
    /// The node becomes no member and no coordinator, and stays outside.
    Leave(Id),
    /// The node asks to be a member again.
    Stay(Id),
    /// These nodes become the coordinators.
    Coordinators {
        /// The nodes.
        wanted: BTreeSet<Id>,
        /// Those of them that were members when they were chosen, and get a role only as such.
        members: BTreeSet<Id>,
    },
}

/// How far a [`Goal::Leave`] is. The other goals stay in the first stage.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Stage {
    /// The operation has begun.
    Begun,
    /// The node has stored the order to leave.
    Told,
    /// The node is needed, and takes that order back.
    Withdrawing,
}

/// The view on which a step is taken.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Basis {
    /// Its epoch.
    pub epoch: u64,
    /// Its coordinators.
    pub coordinators: BTreeSet<Id>,
    /// The coordinators that nodes request for the next view, if the step changes them.
    pub change: Option<BTreeSet<Id>>,
}

/// A move of keys or the removal of a chain. Its steps depend on the placement of keys, which this
/// crate does not know, so `chainring_commands` chooses and encodes them.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Task {
    /// The random id of the command.
    pub id: u64,
    /// What the operator wants.
    pub wish: Vec<u8>,
    /// How far it is. This is empty at first.
    pub progress: Vec<u8>,
    /// How often it has changed.
    pub steps: u32,
    /// Whether an operator has cancelled it.
    pub is_cancelled: bool,
}

/// How an operation has ended.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Outcome {
    /// It has reached its goal.
    Done,
    /// The operation with this id had the same goal, and goes on for both.
    Joined(u64),
    /// A later command has asked for something else.
    Replaced,
    /// Too few members would remain without the node, so it stays.
    Needed,
    /// The node has left, but no member can take its role as a coordinator.
    NoSuccessor,
    /// This node is down, is leaving or has left, and so cannot be a coordinator.
    Unfit(Id),
    /// This node has been removed from the cluster.
    Removed(Id),
    /// Another task is under way.
    Busy,
    /// The task has ended with this progress.
    Task(Vec<u8>),
}

/// A change of the [`Operations`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Update {
    /// An operation begins. No step of it is taken on a view before this one.
    Begin(Operation, Basis),
    /// The operation with this id takes a step.
    Advance(u64, Basis, Step),
    /// A task begins with this id and wish.
    BeginTask(u64, Vec<u8>),
    /// The task with this id is cancelled.
    CancelTask(u64),
    /// A task takes a step.
    AdvanceTask {
        /// The task's id.
        id: u64,
        /// The task's [`Task::steps`] when the step was chosen.
        steps: u32,
        /// Its new progress.
        progress: Vec<u8>,
        /// Whether it ends.
        is_last: bool,
    },
}

/// A step of an [`Operation`].
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Step {
    /// It is in this stage from now on.
    Enter(Stage),
    /// It ends.
    End(Outcome),
}

/// What a command finds when it looks for its operation.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub enum Standing {
    /// It changes members or coordinators.
    Running(Stage),
    /// It is the task, with this progress.
    Task(Vec<u8>),
    /// It has ended.
    Ended(Outcome),
}

impl Goal {
    /// Returns the nodes that it names.
    pub fn nodes(&self) -> BTreeSet<Id> {
        match self {
            Goal::Leave(node) | Goal::Stay(node) => [*node].into(),
            Goal::Coordinators { wanted, .. } => wanted.clone(),
        }
    }

    /// Returns the node whose membership it changes.
    fn member(&self) -> Option<Id> {
        match self {
            Goal::Leave(node) | Goal::Stay(node) => Some(*node),
            Goal::Coordinators { .. } => None,
        }
    }
}

impl Basis {
    /// Returns the lowest epoch on which the next step may be taken.
    fn next_epoch(&self) -> u64 {
        self.epoch + u64::from(self.change.is_some())
    }
}

impl Operations {
    /// Finds an operation, or the one that it has joined. Returns `None` before it has begun, and
    /// once its outcome is dropped.
    pub fn standing(&self, id: u64) -> Option<Standing> {
        if let Some(operation) = self.running.iter().find(|it| it.id == id) {
            return Some(Standing::Running(operation.stage));
        }
        if let Some(task) = self.task.as_ref().filter(|it| it.id == id) {
            return Some(Standing::Task(task.progress.clone()));
        }
        match self.outcome(id)? {
            Outcome::Joined(other) => self.standing(*other),
            outcome => Some(Standing::Ended(outcome.clone())),
        }
    }

    fn outcome(&self, id: u64) -> Option<&Outcome> {
        self.ended.iter().find(|(other, _)| *other == id).map(|(_, outcome)| outcome)
    }

    /// Returns whether a view is new enough for a step.
    pub(super) fn is_current(&self, chain: u32, epoch: u64) -> bool {
        self.views.get(&chain).is_none_or(|view| epoch >= view.next_epoch())
    }

    /// Returns whether an update has an effect. One that has none is done already, or is outdated.
    pub fn is_changed_by(&self, update: &Update) -> bool {
        let task = self.task.as_ref();
        match update {
            Update::Begin(Operation { id, .. }, _) | Update::BeginTask(id, _) => {
                self.standing(*id).is_none()
            }
            Update::Advance(id, basis, _) => {
                self.running.iter().any(|it| it.id == *id && self.is_current(it.chain, basis.epoch))
            }
            Update::CancelTask(id) => task.is_some_and(|it| it.id == *id && !it.is_cancelled),
            Update::AdvanceTask { id, steps, .. } => {
                task.is_some_and(|it| (it.id, it.steps) == (*id, *steps))
            }
        }
    }

    /// Carries out an update. `removed` are the nodes that the cluster has removed.
    pub fn apply(&mut self, update: &Update, removed: &BTreeSet<Id>) {
        if self.is_changed_by(update) {
            match update {
                Update::Begin(operation, basis) => self.begin(operation, basis),
                Update::Advance(id, basis, step) => self.advance(*id, basis, step),
                Update::BeginTask(id, wish) => self.begin_task(*id, wish),
                Update::CancelTask(_) => self.change_task(|task| task.is_cancelled = true),
                Update::AdvanceTask { progress, is_last: false, .. } => {
                    self.change_task(|task| task.progress.clone_from(progress));
                }
                Update::AdvanceTask { id, progress, is_last: true, .. } => {
                    self.task = None;
                    self.drop_long_outcomes();
                    self.end(*id, Outcome::Task(progress.clone()));
                }
            }
        }
        self.drop_removed(removed);
    }

    /// Ends the operations that name a removed node. Also drops the views of a removed chain, since
    /// a later chain with its number begins with a low epoch.
    pub(super) fn drop_removed(&mut self, removed: &BTreeSet<Id>) {
        for Operation { id, goal, .. } in self.running.clone() {
            if let Some(node) = goal.nodes().intersection(removed).next() {
                self.end(id, Outcome::Removed(*node));
            }
        }
        self.views.retain(|_, view| !view.coordinators.is_subset(removed));
    }

    fn begin(&mut self, new: &Operation, basis: &Basis) {
        let is_rival =
            |it: &&Operation| (it.chain, it.goal.member()) == (new.chain, new.goal.member());
        if let Some(Operation { id, goal, .. }) = self.running.iter().find(is_rival).cloned() {
            if goal == new.goal {
                return self.end(new.id, Outcome::Joined(id));
            }
            self.end(id, Outcome::Replaced);
        }
        if self.is_current(new.chain, basis.epoch) {
            self.views.insert(new.chain, basis.clone());
        }
        self.running.push(new.clone());
    }

    fn advance(&mut self, id: u64, basis: &Basis, step: &Step) {
        let Some(operation) = self.running.iter_mut().find(|it| it.id == id) else { return };
        self.views.insert(operation.chain, basis.clone());
        match step {
            Step::Enter(stage) => operation.stage = *stage,
            Step::End(outcome) => self.end(id, outcome.clone()),
        }
    }

    fn begin_task(&mut self, id: u64, wish: &[u8]) {
        match &self.task {
            Some(task) if task.wish == wish && !task.is_cancelled => {
                self.end(id, Outcome::Joined(task.id));
            }
            Some(_) => self.end(id, Outcome::Busy),
            None => {
                let wish = wish.to_vec();
                let progress = Vec::new();
                self.task = Some(Task { id, wish, progress, steps: 0, is_cancelled: false });
            }
        }
    }

    fn change_task(&mut self, change: impl FnOnce(&mut Task)) {
        if let Some(task) = &mut self.task {
            task.steps += 1;
            change(task);
        }
    }

    /// Drops the outcomes of the oldest tasks, beyond [`TASK_BYTES`].
    fn drop_long_outcomes(&mut self) {
        let size =
            |outcome: &Outcome| if let Outcome::Task(bytes) = outcome { bytes.len() } else { 0 };
        let mut left: usize = self.ended.iter().map(|(_, outcome)| size(outcome)).sum();
        self.ended.retain(|(_, outcome)| {
            let is_kept = left <= TASK_BYTES || !matches!(outcome, Outcome::Task(_));
            left -= size(outcome);
            is_kept
        });
    }

    fn end(&mut self, id: u64, outcome: Outcome) {
        self.running.retain(|operation| operation.id != id);
        if self.ended.len() == OUTCOMES {
            self.ended.remove(0);
        }
        self.ended.push((id, outcome));
    }
}

#[cfg(test)]
pub(super) mod tests;
