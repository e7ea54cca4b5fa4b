//! The chains, their movers, an operator and the clients, beside one plain store that gets the same
//! commands.

mod clients;
mod events;
mod movers;

use super::chain::{Answered, Chain, Conditions, Fault, Run, has_error};
use super::refinement::Spec;
use super::setup::{Case, Event, LATER, Rule, Setup};
use crate::checker::intern::Interned;
use crate::sorted::VecSet;
use chainring_commands::internal::MoveLimits;
use chainring_commands::move_state::step::Step;
use chainring_commands::move_state::{Plan, Role, Status};
use chainring_commands::mover::{Request, next_step};
use chainring_commands::shard_map::{Base, ShardMap};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Send(usize, Run),
    /// A client's run shares an entry with the step of this mover.
    SendWithStep(usize, Run),
    Sweep(usize),
    Order,
    Happen(Event),
    Replace(usize),
    Recover,
    AskOwn(usize),
    AskOthers(usize),
    AskInVain(usize),
    Deliver(usize, Message),
    DeliverLate(Message),
    /// The replaced mover gets the answer to its step, and sends the next.
    ContinueLate(Message),
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Mover {
    Idle,
    /// It has the status of its own chain, and not yet those of the others.
    Asks(Interned<Status>),
    /// It has sent a step, and remembers the plan of its own chain.
    Waits(Message, Option<Interned<Plan>>),
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) struct Message {
    pub chain: usize,
    pub step: Interned<Step>,
    /// For a page: where the specification's log ended when it was read.
    through: u8,
}

/// A `WATCH` of [`KEY`](super::setup::KEY), with the answers of the chain and of the plain store.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) struct Watch {
    pub of_chain: Answered,
    pub of_plain: Answered,
}

/// A chain's earlier rows, and those of the plain store at that time.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
struct Copied {
    chain: Chain,
    plain: Chain,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct World {
    /// The indexes of the run's case and limits in its [`Setup`].
    case: usize,
    limits: usize,
    pub chains: Vec<Chain>,
    pub plain: Chain,
    pub movers: Vec<Mover>,
    /// A step that may arrive at any time: that of a replaced mover, or a rival operator's order.
    late: Option<Message>,
    /// The plan of the replaced mover, while that may go on.
    late_plan: Option<Interned<Plan>>,
    /// The map with the highest number that a chain has ever had. Nodes keep it.
    pub known_map: Interned<ShardMap>,
    pub sends: u8,
    pub happened: VecSet<Event>,
    pub watch: Option<Watch>,
    copied: Option<Copied>,
    pub has_recovered: bool,
    /// Whether a chain has gone back to before its part in a sealed move. Until the movers have
    /// mended that, two chains may serve a key.
    pub has_undone_seal: bool,
    /// Whether the source of the present move has executed a run that the move would split.
    pub has_split: bool,
    /// Whether a client has got another answer than the plain store has given.
    pub has_wrong_answer: bool,
    pub spec: Option<Spec>,
}

impl Message {
    fn new((chain, step): Request, through: u8) -> Message {
        Message { chain: chain as usize, step: Interned::new(step), through }
    }

    pub fn name(&self) -> String {
        format!("{:?}", self.step).chars().take_while(char::is_ascii_alphabetic).collect()
    }
}

impl World {
    pub fn new(setup: &Setup, case: usize, limits: usize) -> World {
        let mut world = World {
            case,
            limits,
            chains: (0..setup.chains as u32).map(Chain::new).collect(),
            plain: Chain::new(0),
            movers: vec![Mover::Idle; setup.chains],
            late: None,
            late_plan: None,
            known_map: Interned::new(ShardMap::new(Base::ONE)),
            sends: 0,
            happened: VecSet::new(),
            watch: None,
            copied: None,
            has_recovered: false,
            has_undone_seal: false,
            has_split: false,
            has_wrong_answer: false,
            spec: None,
        };
        let case = &setup.cases[case];
        let old = case.old.iter().map(|text| (text, true));
        for (text, is_old) in old.chain(case.first.iter().map(|text| (text, false))) {
            let conditions = Conditions { is_old, ..world.conditions(setup, 0) };
            let answers = world.plain.run(Run::Commands(text), conditions);
            assert!(!has_error(&answers), "{text}: {}", answers.escape_ascii());
        }
        world.chains[0] = world.plain;
        world.spec = setup.is_refined.then(|| Spec::new(setup.chains, case, &world.plain));
        if setup.chains > 2 {
            world.late = world.order(setup, 2);
        }
        world
    }

    pub fn case(&self, setup: &Setup) -> &'static Case {
        &setup.cases[self.case]
    }

    pub fn limits(&self, setup: &Setup) -> MoveLimits {
        setup.limits[self.limits]
    }

    pub fn actions(&self, setup: &Setup) -> Vec<Action> {
        let case = self.case(setup);
        let runs = case.runs.iter().chain(case.splitting).filter(|_| self.sends < case.sends);
        let mut all = Vec::from_iter(self.late.map(Action::DeliverLate));
        all.extend(self.late_plan.and(self.late).map(Action::ContinueLate));
        all.push(Action::Order);
        all.extend(self.copied.map(|_| Action::Recover));
        let events = setup.events.iter().filter(|it| !self.happened.contains(it));
        let may_replace = events.clone().any(|it| *it == Event::Replace);
        all.extend(events.filter(|it| **it != Event::Replace).copied().map(Action::Happen));
        for (at, mover) in self.movers.iter().enumerate() {
            all.extend(runs.clone().map(|run| Action::Send(at, *run)));
            all.extend(setup.sweeps.then_some(Action::Sweep(at)));
            all.extend(self.next_of_mover(at));
            match mover {
                Mover::Idle => {}
                Mover::Asks(_) => all.push(Action::AskInVain(at)),
                Mover::Waits(sent, _) => {
                    all.extend(may_replace.then_some(Action::Replace(at)));
                    let shares = !setup.is_refined && !sent.step.is_read();
                    let runs = runs.clone().filter(|_| shares);
                    all.extend(runs.map(|run| Action::SendWithStep(at, *run)));
                }
            }
        }
        all
    }

    /// Returns what a mover does next if all chains answer it, unless it has nothing to do.
    pub fn next_of_mover(&self, at: usize) -> Option<Action> {
        match self.movers[at] {
            Mover::Idle => {
                self.first_step(self.chains[at].status, true).map(|_| Action::AskOwn(at))
            }
            Mover::Asks(_) => Some(Action::AskOthers(at)),
            Mover::Waits(sent, _) => Some(Action::Deliver(at, sent)),
        }
    }

    /// Takes an action, or returns `None` if it is refused.
    pub fn step(&mut self, setup: &Setup, action: Action) -> Option<()> {
        match action {
            Action::Send(at, run) => self.send(setup, at, run)?,
            Action::SendWithStep(at, run) => self.run_mover(setup, at, Some(run))?,
            Action::Sweep(at) => self.sweep(setup, at),
            Action::Order => {
                let done = self.chains[0].status.orders.last as usize;
                let order = self.order(setup, self.case(setup).moves.get(done)?.distance)?;
                self.deliver(setup, None, order)?;
            }
            Action::Happen(event) => {
                self.happen(setup, event)?;
                self.happened.insert(event);
            }
            Action::Replace(at) => {
                let Mover::Waits(sent, plan) = self.movers[at] else { return None };
                self.movers[at] = Mover::Idle;
                self.late = Some(sent);
                self.late_plan = plan.filter(|_| !setup.is_refined);
                self.happened.insert(Event::Replace);
            }
            Action::Recover => self.recover(setup)?,
            Action::AskOwn(at) => {
                self.movers[at] = Mover::Asks(self.chains[at].status);
                if !setup.asks_apart {
                    self.ask_others(at, true);
                }
            }
            Action::AskOthers(at) => self.ask_others(at, true),
            Action::AskInVain(at) => self.ask_others(at, false),
            Action::Deliver(at, _) => self.run_mover(setup, at, None)?,
            Action::DeliverLate(late) => _ = self.deliver(setup, None, late)?,
            Action::ContinueLate(late) => {
                let report = self.deliver(setup, None, late)?;
                let next = next_step(self.late_plan.as_deref(), Step::clone(&late.step), report)?;
                self.late = Some(Message::new(next, 0));
            }
        }
        if self.map().number > self.known_map.number {
            self.known_map = Interned::new(self.map().clone());
        }
        Some(())
    }

    /// Returns the newest map of any chain.
    pub fn map(&self) -> &ShardMap {
        let maps = self.chains.iter().map(|it| &it.status.ownership.map);
        maps.max_by_key(|map| map.number).expect("there is a chain")
    }

    /// Returns the conditions of an entry of this chain, which is sent by the newest map.
    pub fn conditions(&self, setup: &Setup, at: usize) -> Conditions {
        let now = if self.happened.contains(&Event::Tick) { LATER } else { 0 };
        Conditions {
            map: self.map().number,
            millis: now + if at == 0 { self.case(setup).skew } else { 0 },
            is_full: at == 1 && self.happened.contains(&Event::Fill),
            // Real seeds are random, so they differ after a recovery.
            seed: u64::from(self.has_recovered && setup.lacks != Some(Rule::NotesDiffer)) * 1000,
            limits: self.limits(setup),
            has_versions: setup.events.contains(&Event::Watch),
            ..Conditions::PLAIN
        }
    }

    /// Returns the conditions of a client's run, with the fault of a mutant.
    pub fn conditions_of_clients(&self, setup: &Setup, at: usize) -> Conditions {
        let conditions = self.conditions(setup, at);
        let faulty = |fault| Conditions { fault, ..conditions };
        match (setup.lacks, &self.chains[at].status.ownership.role) {
            (Some(Rule::NotesWrites), _) => faulty(Fault { lost: b"MN", ..Fault::NONE }),
            (Some(Rule::SealEndsOwnership), Role::Sealed(..)) => {
                Conditions { map: 0, ..faulty(Fault { hidden: b"m", ..Fault::NONE }) }
            }
            _ => conditions,
        }
    }

    /// Returns the conditions under which the plain store executes a run of this chain.
    pub fn conditions_of_plain(&self, setup: &Setup, at: usize) -> Conditions {
        Conditions { map: 0, seed: 0, ..self.conditions(setup, at) }
    }
}
