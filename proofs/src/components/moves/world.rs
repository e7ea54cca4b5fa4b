//! The chains, their movers, an operator and the clients, beside one plain store that gets the same
//! commands.

use super::chain::{Answered, Chain, Conditions, Fault, Run, is_refused, report};
use super::refinement::Spec;
use super::setup::{Case, Event, LATER, Rule, SMALL_PAGES, Setup};
use crate::checker::intern::Interned;
use crate::sorted::VecSet;
use chainring_commands::internal::MoveLimits;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Outcome, Plan, Role, Status};
use chainring_commands::mover::{Request, Wish, first_step, next_step};
use chainring_commands::shard_map::{Base, ShardMap};

/// The key of the models that have only one.
pub(super) const KEY: &str = "k";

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

/// A `WATCH` of [`KEY`], with the answers of the chain and of the plain store.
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
            assert!(!super::checks::has_error(&answers), "{text}: {}", answers.escape_ascii());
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

    fn send(&mut self, setup: &Setup, at: usize, run: Run) -> Option<()> {
        let chains =
            if is_for_each_chain(run) { self.map().active().to_vec() } else { vec![at as u32] };
        (chains[0] as usize == at).then_some(())?;
        let mut answers = None;
        for at in chains.into_iter().map(|chain| chain as usize) {
            let before = self.chains[at];
            let conditions = self.conditions_of_clients(setup, at);
            answers = Some(self.chains[at].run(run, conditions)).filter(|it| !is_refused(it));
            if answers.is_none() {
                // Before the first seal, chain 0 has all keys and must refuse nothing.
                self.has_wrong_answer = at == 0 && self.known_map.number == 0;
                return self.has_wrong_answer.then_some(());
            }
            self.spec.iter_mut().for_each(|spec| spec.write(&before, &self.chains[at]));
            self.note_split(setup, &before, run);
        }
        self.compare(setup, at, run, answers?);
        Some(())
    }

    fn note_split(&mut self, setup: &Setup, chain: &Chain, run: Run) {
        let is_source = matches!(chain.status.ownership.role, Role::Sending(_));
        self.has_split |= is_source && self.case(setup).splitting.contains(&run);
    }

    /// Gives the plain store a run that a chain has executed, and compares their answers.
    fn compare(&mut self, setup: &Setup, at: usize, run: Run, answers: Answered) {
        let conditions = self.conditions_of_plain(setup, at);
        self.has_wrong_answer |= self.plain.run(run, conditions) != answers;
        self.sends += 1;
    }

    fn sweep(&mut self, setup: &Setup, at: usize) {
        let before = self.chains[at];
        let mut conditions = self.conditions(setup, at);
        if setup.lacks == Some(Rule::NotesSweeps) {
            conditions.fault.lost = b"MN";
        }
        self.chains[at].run(Run::Sweep, conditions);
        self.spec.iter_mut().for_each(|spec| spec.sweep(&before, &self.chains[at]));
    }

    /// Returns the order of the next move to the chain at this distance, if the chains allow it.
    fn order(&self, setup: &Setup, distance: u32) -> Option<Message> {
        let first = &self.chains[0].status;
        let it = self.case(setup).moves.get(first.orders.last as usize)?;
        let source = first.ownership.map.place(it.db.unwrap_or(0), it.prefix.as_bytes());
        let target = (source + distance) % setup.chains as u32;
        let wish = Wish { keys: it.keys(), source, target, mode: it.mode, watch_ms: it.watch_ms };
        let all = Vec::from_iter(self.chains.iter().map(|it| Status::clone(&it.status)));
        Some(Message::new((0, wish.order(&all).ok()?), 0))
    }

    fn happen(&mut self, setup: &Setup, event: Event) -> Option<()> {
        let status = self.chains[0].status;
        let plan = status.orders.open.as_ref();
        match event {
            Event::Cancel => {
                let Plan { source, after, .. } = plan?;
                let step = match self.chains[*source as usize].status.ownership.role {
                    Role::Sealed(..) if setup.lacks == Some(Rule::SealIsFinal) => {
                        Step::Reclaim(after.number)
                    }
                    _ => Step::Cancel(after.number, Outcome::Cancelled),
                };
                self.deliver(setup, None, Message::new((*source, step), 0))?;
            }
            // With only one tick, a source that began later would watch its commands for ever.
            Event::Tick if self.case(setup).moves[0].watch_ms > 0 => _ = status.ownership.plan()?,
            // A step stores the source's time, which the plain store would not learn.
            Event::Tick => (self.case(setup).skew == 0).then_some(())?,
            Event::Fill | Event::Replace => {}
            Event::Watch => self.watch(setup)?,
            Event::Import(at) => {
                // A chain imports by a key that it owns.
                let begin = ["IMPORT BEGIN stays '' 1 SHARED", "IMPORT BEGIN i '' 1 SHARED"];
                let begin = Run::Commands(begin[at]);
                let conditions = self.conditions(setup, at);
                self.chains[at].run(begin, conditions);
                self.chains[at].status.is_importing.then_some(())?;
            }
            Event::Close => {
                let last = setup.chains as u32 - 1;
                self.deliver(setup, None, Message::new((last, Step::Close), 0))?;
            }
            Event::Copy(at) => {
                // A chain 0 that has lost the order would need the operator to repeat it.
                plan.filter(|_| !self.has_recovered && self.copied.is_none())?;
                self.copied = Some(Copied { chain: self.chains[at], plain: self.plain });
            }
        }
        Some(())
    }

    fn watch(&mut self, setup: &Setup) -> Option<()> {
        let at = self.map().place(0, KEY.as_bytes()) as usize;
        let before = self.chains[at];
        let conditions = self.conditions(setup, at);
        let of_chain = self.chains[at].run(Run::Watch(KEY), conditions);
        (!is_refused(&of_chain)).then_some(())?;
        let of_plain = self.plain.run(Run::Watch(KEY), Conditions { map: 0, ..conditions });
        self.watch = Some(Watch { of_chain, of_plain });
        self.spec.iter_mut().for_each(|spec| spec.watch(&before, &self.chains[at]));
        Some(())
    }

    /// Takes a chain back to its copy, as a forced recovery does. A chain that owns the keys loses
    /// its later writes, so the plain store loses them too. After a seal, only runs without writes
    /// have a recovery, and a target has none once the source may have erased the keys.
    fn recover(&mut self, setup: &Setup) -> Option<()> {
        let Copied { chain, plain } = self.copied.take()?;
        let at = chain.status.ownership.chain as usize;
        let newest = if at == 0 { self.map() } else { &self.chains[at].status.ownership.map };
        self.has_undone_seal = newest.number > 0;
        let has_copy = at == 0
            || matches!(self.chains[0].status.ownership.role, Role::Sealed(..))
                && self.movers[0] == Mover::Idle;
        (!self.has_undone_seal || self.case(setup).sends == 0 && has_copy).then_some(())?;
        self.chains[at] = chain;
        self.movers[at] = Mover::Idle;
        self.has_recovered = true;
        if at == 0 {
            self.plain = plain;
            self.known_map = Interned::new(self.map().clone());
        }
        Some(())
    }

    fn ask_others(&mut self, at: usize, do_answer: bool) {
        let Mover::Asks(own) = self.movers[at] else { return };
        let plan = own.ownership.plan().cloned().map(Interned::new);
        let waits = |request| Mover::Waits(Message::new(request, 0), plan);
        self.movers[at] = self.first_step(own, do_answer).map_or(Mover::Idle, waits);
    }

    /// Returns what a mover begins with, by its own chain's earlier or present status.
    fn first_step(&self, own: Interned<Status>, do_others_answer: bool) -> Option<Request> {
        let status = |it: &Chain| do_others_answer.then(|| Status::clone(&it.status));
        let mut all = Vec::from_iter(self.chains.iter().map(status));
        all[own.ownership.chain as usize] = Some(Status::clone(&own));
        first_step(&own, &all)
    }

    fn run_mover(&mut self, setup: &Setup, at: usize, run: Option<Run>) -> Option<()> {
        let Mover::Waits(sent, plan) = self.movers[at] else { return None };
        let report = self.deliver(setup, run, sent)?;
        let spec = self.spec.as_ref().filter(|_| report.page.is_some());
        let through = spec.map_or(0, |spec| spec.end(sent.chain as u32));
        let next = next_step(plan.as_deref(), Step::clone(&sent.step), report);
        let waits = |request| Mover::Waits(Message::new(request, through), plan);
        self.movers[at] = next.map_or(Mover::Idle, waits);
        Some(())
    }

    /// Has a chain take a step, in one entry with a client's run if there is one.
    fn deliver(&mut self, setup: &Setup, run: Option<Run>, message: Message) -> Option<Report> {
        let Message { chain: at, step, through } = message;
        let before = self.chains[at];
        let mut conditions = self.conditions(setup, at);
        if matches!(*step, Step::Seal(..)) && conditions.limits == SMALL_PAGES {
            conditions.limits = MoveLimits::NODE;
        }
        let step = break_step(setup.lacks, step, &before, &mut conditions.fault);
        let (to_run, to_step) = self.chains[at].run_after(run, Run::Step(step), conditions);
        if let Some(run) = run {
            (!is_refused(&to_run) && !is_for_each_chain(run)).then_some(())?;
            self.note_split(setup, &before, run);
            self.compare(setup, at, run, to_run);
        }
        let after = &self.chains[at];
        self.spec.iter_mut().for_each(|spec| spec.take(&before, &step, through, after));
        Some(report(&to_step))
    }
}

/// Says whether a node sends a run to each chain that may have keys.
fn is_for_each_chain(run: Run) -> bool {
    match run {
        Run::Commands(text) => text.starts_with("FUNCTION"),
        run => matches!(run, Run::Flush | Run::Notifications(_)),
    }
}

/// Returns the step that a mutant's chain takes, and sets its fault.
fn break_step(
    lacks: Option<Rule>,
    step: Interned<Step>,
    chain: &Chain,
    fault: &mut Fault,
) -> Interned<Step> {
    match (lacks, &*step) {
        (Some(Rule::AppliesInOrder), Step::Apply(page)) => {
            let mut page = page.clone();
            page.from = chain.status.progress.position.clone();
            if page.to.note < page.from.note {
                page.to = page.from.clone();
            }
            return Interned::new(Step::Apply(page));
        }
        (Some(Rule::Erases), Step::Erase) => fault.keeps_keys = true,
        (Some(Rule::KeepsTime), Step::Apply(_)) => fault.lost = b"t",
        _ => {}
    }
    step
}
