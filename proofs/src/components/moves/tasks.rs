//! `chains move` and `chains remove` run at once as [tasks](chainring_commands::internal::task),
//! and an operator cancels.
//!
//! Consensus on the metadata is atomic here, and a mover runs until it has to ask again. A head of
//! chain 0 that has been replaced may take steps by an old progress at any time. The chains have no
//! keys, since the other models follow those.

use super::chain::{Chain, Conditions, Run, report};
use crate::checker::intern::Interned;
use crate::components::System;
use chainring_commands::internal::task::{Facts, Next, Progress, Sources, Stage, Wish};
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Mode, Role, Status};
use chainring_commands::mover::{first_step, next_step};
use chainring_commands::shard_map::{Selection, ShardMap};
use chainring_model::internal::metadata::{Operations, Outcome, Task, Update};
use stateright::{Model, Property};
use std::collections::BTreeSet;

/// How many rounds of the head and the movers a task may need to end.
const ROUNDS: usize = 60;

const QUIET: &str = "no move is ordered and no chain is closed after its task has ended";
const MOVED: &str = "a task succeeds only with all its keys, and a move fails only without them";
const EMPTY: &str = "a removed chain has no keys";
const ENDS: &str = "each task ends";

pub(super) fn system() -> System {
    System::new(
        "move-tasks",
        "2 chains; a move of 2 prefixes, a removal of the target and 1 cancellation; 1 earlier \
         head has an old progress; the target may be down",
        |lacks| Tasks { lacks },
        &[
            ("a move is ordered before that is agreed", Rule::SavesFirst, QUIET),
            ("a cancelled task does not wait for its order", Rule::AwaitsOrder, QUIET),
            ("a chain that is down is removed with its keys", Rule::KnowsKeys, EMPTY),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    SavesFirst,
    AwaitsOrder,
    KnowsKeys,
}

struct Tasks {
    lacks: Option<Rule>,
}

/// Returns the wish of command 0 or 1.
fn wish(command: u64) -> Wish {
    let prefix = |prefix: &str| Selection { prefix: prefix.into(), ..Selection::ALL };
    let (keys, sources, target) = match command {
        0 => (vec![prefix("a"), prefix("b")], Sources::All, 1),
        _ => (vec![Selection::ALL], Sources::Removed { chain: 1, replica: 0 }, 0),
    };
    Wish { keys, sources, target, mode: Mode::Force, watch_ms: 0 }
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct World {
    chains: [Chain; 2],
    operations: Operations,
    /// The task as an earlier head has it.
    old: Option<Task>,
    may_cancel: bool,
    is_down: bool,
    is_removed: bool,
    has_acted_late: bool,
    has_wrong_outcome: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Begin(u64),
    Cancel,
    Head,
    NewHead,
    OldHead,
    Mover(usize),
    /// Chain 1 stops, or starts again.
    Toggle,
}

impl World {
    fn statuses(&self) -> Vec<Option<Status>> {
        let status = |at: usize| self.runs(at).then(|| Status::clone(&self.chains[at].status));
        (0..if self.is_removed { 1 } else { 2 }).map(status).collect()
    }

    fn runs(&self, chain: usize) -> bool {
        chain == 0 || !self.is_down && !self.is_removed
    }

    fn map(&self) -> &ShardMap {
        let maps = self.chains.iter().map(|it| &it.status.ownership.map);
        maps.max_by_key(|map| map.number).expect("there is a chain")
    }

    fn deliver(&mut self, chain: u32, step: &Step) -> Option<Report> {
        self.runs(chain as usize).then_some(())?;
        let conditions = Conditions { map: self.map().number, ..Conditions::PLAIN };
        let run = Run::Step(Interned::new(step.clone()));
        Some(report(&self.chains[chain as usize].run(run, conditions)))
    }

    fn run_mover(&mut self, at: usize) -> Option<()> {
        let all = self.statuses();
        let own = all.get(at)?.as_ref()?;
        let mut next = first_step(own, &all);
        while let Some((chain, step)) = next {
            let report = self.deliver(chain, &step)?;
            next = next_step(own.ownership.plan(), step, report);
        }
        Some(())
    }

    /// Takes a step as a head that has this task.
    fn run_head(&mut self, task: &Task, lacks: Option<Rule>) -> Option<()> {
        let wish = wish(task.id);
        let next = self.choose(&wish, task, lacks)?;
        let is_late = self.operations.task.as_ref().is_none_or(|it| it.id != task.id);
        let before = (self.chains, self.is_removed);
        let advance = |progress: &Progress, is_last| {
            let Task { id, steps, .. } = *task;
            Update::AdvanceTask { id, steps, progress: progress.encode(), is_last }
        };
        match next {
            Next::Take(chain, step) => drop(self.deliver(chain, &step)),
            Next::Forget { .. } => self.is_removed = true,
            Next::Save(progress) => {
                if let (Some(Rule::SavesFirst), Stage::Moving { last, plan, .. }) =
                    (lacks, progress.stage.clone())
                {
                    self.deliver(0, &Step::Order(last, *plan));
                }
                self.update(&advance(&progress, false));
            }
            Next::End(progress) => {
                let update = advance(&progress, true);
                let has_all = |keys| self.map().owners(keys) == [wish.target].into();
                let is_wrong = match progress.stage {
                    Stage::Choosing => !wish.keys.iter().all(has_all),
                    _ => wish.removed().is_none() && wish.keys.iter().all(has_all),
                };
                self.has_wrong_outcome |= is_wrong && self.operations.is_changed_by(&update);
                self.update(&update);
            }
        }
        self.has_acted_late |= is_late && (self.chains, self.is_removed) != before;
        Some(())
    }

    /// Returns the next step. A mutant hides a fact from the code.
    fn choose(&self, wish: &Wish, task: &Task, lacks: Option<Rule>) -> Option<Next> {
        let mut progress = Progress::decode(&task.progress)?;
        let mut chains = self.statuses();
        match lacks {
            Some(Rule::AwaitsOrder) if task.is_cancelled => progress.stage = Stage::Choosing,
            Some(Rule::KnowsKeys) if self.is_down => {
                chains[0] = Some(Status::clone(&Chain::new(0).status))
            }
            _ => {}
        }
        let facts = Facts {
            chains: &chains,
            is_cancelled: task.is_cancelled,
            is_removed: self.is_removed && wish.removed().is_some(),
            is_awaited: false,
        };
        wish.next(&progress, facts)
    }

    fn update(&mut self, update: &Update) {
        self.operations.apply(update, &BTreeSet::new());
    }

    fn take(&mut self, action: Action, lacks: Option<Rule>) -> Option<()> {
        match action {
            Action::Begin(id) => self.update(&Update::BeginTask(id, wish(id).encode())),
            Action::Cancel => {
                self.update(&Update::CancelTask(self.operations.task.as_ref()?.id));
                self.may_cancel = false;
            }
            Action::Head => self.run_head(&self.operations.task.clone()?, lacks)?,
            Action::NewHead => self.old = Some(self.operations.task.clone()?),
            Action::OldHead => self.run_head(&self.old.clone()?, lacks)?,
            // A mover that loses a chain has still taken its earlier steps.
            Action::Mover(at) => _ = self.run_mover(at),
            Action::Toggle => self.is_down = !self.is_down,
        }
        Some(())
    }

    fn ends(mut self, lacks: Option<Rule>) -> bool {
        self.is_down = false;
        (0..ROUNDS).any(|_| {
            for action in [Action::Head, Action::Mover(0), Action::Mover(1)] {
                self.take(action, lacks);
            }
            self.operations.task.is_none()
        })
    }

    /// Returns how a command's task has ended.
    fn outcome(&self, command: u64) -> Option<Progress> {
        match self.operations.ended.iter().find(|(id, _)| *id == command)? {
            (_, Outcome::Task(progress)) => Progress::decode(progress),
            _ => None,
        }
    }
}

impl Model for Tasks {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            chains: [0, 1].map(Chain::new),
            operations: Operations::default(),
            old: None,
            may_cancel: true,
            is_down: false,
            is_removed: false,
            has_acted_late: false,
            has_wrong_outcome: false,
        }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        use Action::{Begin, Cancel, Head, Mover, NewHead, OldHead, Toggle};
        actions.extend([Begin(0), Begin(1), Head, OldHead, Mover(0), Mover(1), Toggle]);
        actions.extend(world.may_cancel.then_some(Cancel));
        actions.extend(world.old.is_none().then_some(NewHead));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        world.take(action, self.lacks)?;
        Some(world).filter(|world| world != before)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Tasks>;
        vec![
            Claim::always(QUIET, |_, world| !world.has_acted_late),
            Claim::always(MOVED, |_, world| !world.has_wrong_outcome),
            Claim::always(EMPTY, |_, it| !it.is_removed || !it.map().active().contains(&1)),
            Claim::always(ENDS, |model, world| world.clone().ends(model.lacks)),
            Claim::sometimes("a chain is emptied and removed", |_, world| {
                let has_moved =
                    |command| world.outcome(command).is_some_and(|it| !it.done.is_empty());
                world.is_removed && has_moved(0) && has_moved(1)
            }),
            Claim::sometimes("a chain is removed while it is down", |_, world| {
                world.is_removed && world.chains[1].status.ownership.role != Role::Closed
            }),
            Claim::sometimes("a task is cancelled after its first move", |_, world| {
                world.outcome(0).is_some_and(|it| it.done.len() == 1)
            }),
        ]
    }
}
